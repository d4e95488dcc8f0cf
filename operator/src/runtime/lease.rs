//! Leader election by a Lease of the API server.
//!
//! **Invariant:** clocks of machines are never compared: a lease of somebody else counts as free
//! only after this process has itself seen it unchanged for as long as it is valid. A leader that
//! could not renew in time has lost, whatever the reason, and stops its work. This is
//! coordination, not fencing: every write of the operator is safe if two operators overlap.

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Client, Error as ApiError, ResourceExt as _};
use rmq_operator_api::keys::ANNOTATION_NAMESPACES;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How long a lease is valid without being renewed.
pub(crate) const VALID: Duration = Duration::from_secs(15);
/// A leader that has not renewed for this long has lost. Shorter than [`VALID`], so that it has
/// stopped before another begins.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// How long a standby waits for one call. With [`RENEW_DEADLINE`] it is shorter than [`VALID`], so a lease
/// that was taken slowly is still valid until its first renewal is due.
const CALL_DEADLINE: Duration = Duration::from_secs(4);
/// Between two renewals.
const PERIOD: Duration = Duration::from_secs(2);
/// Between two reads of a standby.
const STANDBY_PERIOD: Duration = Duration::from_secs(1);
/// A leader whose lease stays unchanged for this long has missed a renewal. That is about the time in which the
/// controllers replace a master that was on the same node.
const RENEWAL_LATE: Duration = Duration::from_secs(3);

/// What a standby knows of the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Leader {
    /// No other operator was seen to hold the lease.
    #[default]
    Unknown,
    Renews,
    /// It has missed a renewal, and its lease is still valid.
    Late,
}

/// Why somebody is not, or no longer, the leader.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// The lease could not be renewed in time.
    #[error("lost the lease {name}: {reason}")]
    Lost {
        /// Its name.
        name: String,
        /// What happened.
        reason: String,
    },
    /// The operator may not use Leases.
    #[error("cannot use the lease {name}: {source}")]
    Refused {
        /// Its name.
        name: String,
        /// What the server said.
        source: ApiError,
    },
}

/// One who wants to lead.
pub(crate) struct Candidate {
    api: Api<Lease>,
    name: String,
    identity: String,
    /// The value of [`ANNOTATION_NAMESPACES`].
    namespaces: String,
    leader: watch::Sender<Leader>,
}

/// What to do about a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// There is none: make it.
    Create,
    /// It is free: take it.
    Take,
    /// It is ours: renew it.
    Renew,
    /// Somebody else has it.
    Wait,
}

fn evaluate(lease: Option<&LeaseSpec>, identity: &str, unchanged_for: Duration) -> Verdict {
    let Some(lease) = lease else {
        return Verdict::Create;
    };
    let holder = lease.holder_identity.as_deref().unwrap_or_default();
    let valid = lease
        .lease_duration_seconds
        .and_then(|seconds| u64::try_from(seconds).ok())
        .map_or(VALID, Duration::from_secs);
    if holder == identity {
        Verdict::Renew
    } else if holder.is_empty() || unchanged_for > valid {
        Verdict::Take
    } else {
        Verdict::Wait
    }
}

impl Candidate {
    pub(crate) fn new(client: Client, namespace: &str, name: &str, identity: &str) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            name: name.to_owned(),
            identity: identity.to_owned(),
            namespaces: String::new(),
            leader: watch::Sender::default(),
        }
    }

    /// The same for an operator that watches only these namespaces. Its lease says nothing of the others.
    pub(crate) fn watching(self, namespaces: &[String]) -> Self {
        Self {
            namespaces: namespaces.join(","),
            ..self
        }
    }

    /// Follows what [`Self::lead`] sees while it waits.
    pub(crate) fn leader(&self) -> watch::Receiver<Leader> {
        self.leader.subscribe()
    }

    /// Waits until this one leads.
    pub(crate) async fn lead(&self) -> Result<(), LeaseError> {
        let mut seen: Option<String> = None;
        let mut since = Instant::now();
        loop {
            match timeout(CALL_DEADLINE, self.look()).await {
                Ok(Ok(lease)) => {
                    let version = lease
                        .as_ref()
                        .and_then(|l| l.metadata.resource_version.clone());
                    if version != seen {
                        (seen, since) = (version, Instant::now());
                    }
                    let spec = lease.as_ref().and_then(|lease| lease.spec.as_ref());
                    let verdict = evaluate(spec, &self.identity, since.elapsed());
                    if verdict == Verdict::Wait {
                        let is_late = since.elapsed() >= RENEWAL_LATE;
                        self.leader.send_replace(if is_late {
                            Leader::Late
                        } else {
                            Leader::Renews
                        });
                    } else {
                        let written = timeout(CALL_DEADLINE, self.write(lease, verdict));
                        if matches!(written.await, Ok(Ok(()))) {
                            tracing::info!(lease = self.name, identity = self.identity, "leading");
                            self.leader.send_replace(Leader::Unknown);
                            return Ok(());
                        }
                    }
                }
                Err(_) => tracing::warn!(lease = self.name, "timed out reading the lease"),
                Ok(Err(error)) => {
                    if let ApiError::Api(status) = &error
                        && status.is_forbidden()
                    {
                        let (name, source) = (self.name.clone(), error);
                        return Err(LeaseError::Refused { name, source });
                    }
                    tracing::warn!(lease = self.name, %error, "cannot read the lease");
                }
            }
            tokio::time::sleep(STANDBY_PERIOD).await;
        }
    }

    /// Renews for ever; comes back only when the lease is lost.
    pub(crate) async fn keep(&self) -> LeaseError {
        let mut renewed = Instant::now();
        loop {
            tokio::time::sleep(PERIOD).await;
            let asked = Instant::now();
            let left = RENEW_DEADLINE.saturating_sub(renewed.elapsed());
            let reason = match timeout(left, self.renew()).await {
                Ok(Ok(true)) => {
                    renewed = asked;
                    continue;
                }
                Ok(Ok(false)) => return self.lost("another replica holds it"),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "the API server did not respond in time".to_owned(),
            };
            if renewed.elapsed() + PERIOD >= RENEW_DEADLINE {
                return self.lost(&reason);
            }
            tracing::warn!(
                lease = self.name,
                reason,
                "cannot renew the lease; retrying"
            );
        }
    }

    /// Gives the lease back, so that another need not wait; a failure costs only that wait.
    pub(crate) async fn release(&self) {
        let given_back = async {
            if let Some(mut lease) = self.look().await?
                && let Some(spec) = &mut lease.spec
                && spec.holder_identity.as_deref() == Some(&self.identity)
            {
                spec.holder_identity = None;
                self.api
                    .replace(&self.name, &PostParams::default(), &lease)
                    .await?;
            }
            Ok::<(), ApiError>(())
        };
        match timeout(PERIOD, given_back).await {
            Ok(Ok(())) => tracing::info!(lease = self.name, "released the lease"),
            Ok(Err(error)) => {
                tracing::debug!(lease = self.name, %error, "cannot release the lease");
            }
            Err(_) => tracing::debug!(lease = self.name, "timed out releasing the lease"),
        }
    }

    async fn look(&self) -> Result<Option<Lease>, ApiError> {
        self.api.get_opt(&self.name).await
    }

    /// Whether it is still ours.
    async fn renew(&self) -> Result<bool, ApiError> {
        let lease = self.look().await?;
        let spec = lease.as_ref().and_then(|lease| lease.spec.as_ref());
        match evaluate(spec, &self.identity, Duration::ZERO) {
            verdict @ (Verdict::Renew | Verdict::Take | Verdict::Create) => {
                self.write(lease, verdict).await.map(|()| true)
            }
            Verdict::Wait => Ok(false),
        }
    }

    async fn write(&self, lease: Option<Lease>, verdict: Verdict) -> Result<(), ApiError> {
        let now = MicroTime(Timestamp::now());
        let old = lease.as_ref().and_then(|lease| lease.spec.clone());
        let old = old.unwrap_or_default();
        let mut spec = LeaseSpec {
            acquire_time: old.acquire_time,
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: i32::try_from(VALID.as_secs()).ok(),
            lease_transitions: old.lease_transitions.or(Some(0)),
            renew_time: Some(now.clone()),
            ..LeaseSpec::default()
        };
        if verdict != Verdict::Renew {
            spec.acquire_time = Some(now);
            spec.lease_transitions = spec.lease_transitions.map(|turns| turns.saturating_add(1));
        }
        let params = PostParams::default();
        let exists = lease.is_some();
        let mut lease = lease.unwrap_or_default();
        lease.metadata.name = Some(self.name.clone());
        lease.spec = Some(spec);
        let annotations = lease.annotations_mut();
        annotations.insert(ANNOTATION_NAMESPACES.to_owned(), self.namespaces.clone());
        if exists {
            // With the resource version that was read: whoever writes second is refused.
            self.api
                .replace(&self.name, &params, &lease)
                .await
                .map(drop)
        } else {
            self.api.create(&params, &lease).await.map(drop)
        }
    }

    fn lost(&self, reason: &str) -> LeaseError {
        LeaseError::Lost {
            name: self.name.clone(),
            reason: reason.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::mock::pair;
    use serde_json::{Value, json};

    fn spec(holder: Option<&str>) -> LeaseSpec {
        LeaseSpec {
            holder_identity: holder.map(str::to_owned),
            lease_duration_seconds: Some(15),
            ..LeaseSpec::default()
        }
    }

    #[test]
    fn a_lease_is_taken_only_when_it_is_free_or_was_seen_still_for_its_whole_time() {
        let long = Duration::from_secs(16);
        let short = Duration::from_secs(15);
        assert_eq!(evaluate(None, "a", short), Verdict::Create);
        assert_eq!(evaluate(Some(&spec(None)), "a", short), Verdict::Take);
        assert_eq!(evaluate(Some(&spec(Some("a"))), "a", long), Verdict::Renew);
        assert_eq!(evaluate(Some(&spec(Some("b"))), "a", short), Verdict::Wait);
        assert_eq!(evaluate(Some(&spec(Some("b"))), "a", long), Verdict::Take);
    }

    fn lease(holder: &str) -> Value {
        json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"name": "l", "resourceVersion": "7"},
            "spec": {"holderIdentity": holder, "leaseDurationSeconds": 15, "leaseTransitions": 2},
        })
    }

    #[tokio::test]
    async fn a_free_lease_is_taken_with_the_version_that_was_read() {
        let (client, mut server) = pair();
        let namespaces = ["mq".to_owned(), "shop".to_owned()];
        let candidate = Candidate::new(client, "ns", "l", "a").watching(&namespaces);
        let serve = async {
            let asked = server.answer(200, lease("")).await;
            assert_eq!(
                asked.path,
                "/apis/coordination.k8s.io/v1/namespaces/ns/leases/l"
            );
            let asked = server.answer(200, lease("a")).await;
            assert_eq!(asked.method, "PUT");
            assert_eq!(asked.body["metadata"]["resourceVersion"], "7");
            assert_eq!(asked.body["spec"]["holderIdentity"], "a");
            assert_eq!(asked.body["spec"]["leaseTransitions"], 3);
            let annotations = &asked.body["metadata"]["annotations"];
            assert_eq!(annotations[ANNOTATION_NAMESPACES], "mq,shop");
        };
        let (led, ()) = tokio::join!(candidate.lead(), serve);
        led.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_whose_lease_has_another_holder_has_lost() {
        let (client, mut server) = pair();
        let candidate = Candidate::new(client, "ns", "l", "a");
        let (lost, _) = tokio::join!(candidate.keep(), server.answer(200, lease("b")));
        assert!(lost.to_string().contains("another replica"), "{lost}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_gets_no_answer_has_lost_before_its_lease_ends() {
        let (client, server) = pair();
        let candidate = Candidate::new(client, "ns", "l", "a");
        let begun = Instant::now();
        let lost = candidate.keep().await;
        assert!(lost.to_string().contains("in time"), "{lost}");
        assert!(begun.elapsed() < VALID);
        drop(server);
    }

    #[tokio::test(start_paused = true)]
    async fn a_standby_whose_requests_stall_asks_again_and_takes_over() {
        let (client, mut server) = pair();
        let candidate = Candidate::new(client, "ns", "l", "a");
        let serve = async {
            let stalled_read = server.take().await;
            server.answer(200, lease("")).await;
            let stalled_write = server.take().await;
            server.answer(200, lease("")).await;
            server.answer(200, lease("a")).await;
            drop((stalled_read, stalled_write));
        };
        let both = async { tokio::join!(candidate.lead(), serve) };
        timeout(VALID, both).await.unwrap().0.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_standby_calls_the_leader_late_only_while_it_misses_renewals() {
        let (client, mut server) = pair();
        let candidate = Candidate::new(client, "ns", "l", "a");
        let mut leader = candidate.leader();
        let serve = async {
            let mut late = Vec::new();
            // The version at each read, a second apart.
            for (read, version) in [1, 1, 2, 2, 2, 3, 3, 3, 3, 3, 4].into_iter().enumerate() {
                let mut held = lease("b");
                held["metadata"]["resourceVersion"] = json!(version.to_string());
                server.answer(200, held).await;
                leader.changed().await.unwrap();
                late.extend((*leader.borrow() == Leader::Late).then_some(read));
            }
            late
        };
        tokio::select! {
            led = candidate.lead() => panic!("it leads: {led:?}"),
            late = serve => assert_eq!(late, [8, 9]),
        }
    }

    #[tokio::test]
    async fn an_operator_that_may_not_use_leases_says_so() {
        let (client, mut server) = pair();
        let candidate = Candidate::new(client, "ns", "l", "a");
        let (led, _) = tokio::join!(candidate.lead(), server.refuse(403, "Forbidden"));
        assert!(matches!(led, Err(LeaseError::Refused { .. })));
    }
}
