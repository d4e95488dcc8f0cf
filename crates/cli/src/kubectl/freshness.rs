//! Whether an operator still keeps a cluster's status up to date.
//!
//! A status at rest is never written, so its age says nothing. The operator's Lease does.
//!
//! **Invariant:** a Lease is called stale only after it was seen to stand still, never by comparing two hosts' clocks.

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client, ResourceExt as _};
use rmq_operator_api::RocketMQCluster;
use rmq_operator_api::keys::ANNOTATION_NAMESPACES;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// More than two of the operator's renewals.
const RENEWED_WITHIN: Duration = Duration::from_secs(5);
const READ_EVERY: Duration = Duration::from_millis(500);

/// See the module. Each text is the reason.
#[derive(Debug, PartialEq, Eq)]
enum Freshness {
    Current,
    Stale(String),
    Unknown(String),
}

/// Adds to a cluster's `screen` what makes it doubtful.
pub(super) async fn marked(client: &Client, cluster: &RocketMQCluster, screen: String) -> String {
    let Some(status) = &cluster.status else {
        return screen;
    };
    let name = cluster.name_any();
    let freshness = match status
        .operator_lease
        .as_ref()
        .and_then(|it| it.split_once('/'))
    {
        Some((namespace, lease)) => {
            let leases = Api::<Lease>::namespaced(client.clone(), namespace);
            let read = async || leases.get_opt(lease).await;
            let title = format!("the Lease {lease} in namespace {namespace}");
            judge(read, &title, &cluster.namespace().unwrap_or_default()).await
        }
        None => Freshness::Unknown("it names no Lease of an operator".to_owned()),
    };
    match freshness {
        Freshness::Stale(why) => format!(
            "warning: the status of {name} is stale: {why}\n\
             Check the operator. `kubectl rmq admin {name} -- status` asks the servers themselves.\n\n\
             Last reported for {screen}"
        ),
        Freshness::Unknown(why) => {
            format!("{screen}\n\nnote: cannot check that this status is current: {why}")
        }
        Freshness::Current if status.observed_generation < cluster.metadata.generation => {
            format!("{screen}\n\nnote: this status is from before the latest edit")
        }
        Freshness::Current => screen,
    }
}

/// Reads a Lease until it shows that its holder runs, or has had the time to.
async fn judge(
    read: impl AsyncFn() -> kube::Result<Option<Lease>>,
    title: &str,
    namespace: &str,
) -> Freshness {
    let began = Instant::now();
    let mut first = None;
    loop {
        let lease = match read().await {
            Ok(Some(lease)) => lease,
            Ok(None) => return Freshness::Stale(format!("{title} does not exist")),
            Err(kube::Error::Api(status)) if status.is_forbidden() => {
                return Freshness::Unknown(format!("you need the right to get {title}"));
            }
            Err(error) => return Freshness::Unknown(format!("cannot read {title}: {error}")),
        };
        let watched = lease.annotations().get(ANNOTATION_NAMESPACES);
        if watched.is_some_and(|all| !all.is_empty() && !all.split(',').any(|it| it == namespace)) {
            return Freshness::Stale(format!(
                "the holder of {title} no longer watches namespace {namespace}"
            ));
        }
        let spec = lease.spec.unwrap_or_default();
        let renewed = spec.renew_time.map(|it| it.0);
        let is_held = spec.holder_identity.is_some_and(|it| !it.is_empty());
        let age = renewed.map(|at| jiff::Timestamp::now().duration_since(at).unsigned_abs());
        let is_recent = age.is_some_and(|it| it < RENEWED_WITHIN);
        if is_held && (is_recent || renewed != *first.get_or_insert(renewed)) {
            return Freshness::Current;
        }
        if began.elapsed() >= RENEWED_WITHIN {
            let since = renewed
                .map(|at| format!(" since {at:.0}"))
                .unwrap_or_default();
            return Freshness::Stale(format!("no operator has renewed {title}{since}"));
        }
        sleep(READ_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The Lease of an operator whose clock is years behind, and that renews it or not.
    async fn judged(holder: &str, renews: bool, namespaces: &str) -> Freshness {
        let began = Instant::now();
        let read = async || {
            let second = if renews {
                began.elapsed().as_secs() / 2
            } else {
                0
            };
            let lease = json!({
                "metadata": {"annotations": {ANNOTATION_NAMESPACES: namespaces}},
                "spec": {"holderIdentity": holder, "renewTime": format!("2020-01-01T00:00:0{second}.000000Z")},
            });
            Ok(Some(serde_json::from_value(lease).unwrap()))
        };
        judge(read, "the Lease", "mq").await
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_is_renewed_is_current_whatever_the_clocks_say() {
        assert_eq!(judged("a", true, "").await, Freshness::Current);
        assert_eq!(judged("a", true, "shop,mq").await, Freshness::Current);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_stands_still_or_was_given_back_is_stale() {
        let why = "no operator has renewed the Lease since 2020-01-01T00:00:00Z";
        for holder in ["a", ""] {
            assert_eq!(
                judged(holder, false, "").await,
                Freshness::Stale(why.to_owned())
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_operator_that_runs_for_other_namespaces_does_not_count() {
        let why = "the holder of the Lease no longer watches namespace mq";
        assert_eq!(
            judged("a", true, "mq2").await,
            Freshness::Stale(why.to_owned())
        );
    }

    #[tokio::test]
    async fn a_lease_that_may_not_be_read_is_neither_current_nor_stale() {
        let refusal = kube::core::Status::failure("no", "Forbidden").with_code(403);
        let read = async || Err(kube::Error::Api(Box::new(refusal.clone())));
        let why = "you need the right to get the Lease".to_owned();
        assert_eq!(
            judge(read, "the Lease", "mq").await,
            Freshness::Unknown(why)
        );
    }
}
