//! Having brokers verify their logs now, and waiting for the result.
//!
//! **Invariant:** a result is that of a whole pass: a broker that restarted meanwhile is an error, never
//! "no damage".

use std::time::Duration;

use rmq_protocol::{
    body::Verification,
    header::{VERIFY_LOG, VerifyLog},
};
use tokio::time::sleep;

use crate::{
    AdminClient, AskError, BrokerRef, Scope, Target, TargetError, answers::in_parallel,
    client::request,
};

const POLL_EVERY: Duration = Duration::from_millis(200);
/// Polls in a row that may fail before a broker is given up.
const FAILURES_MAX: u32 = 3;

/// Why a broker's log was not verified to its end.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The broker did not answer, or refused.
    #[error(transparent)]
    Ask(#[from] AskError),
    /// It forgot the pass.
    #[error("the broker restarted while verifying its log; run the command again")]
    Restarted,
    /// The pass failed there.
    #[error("{0}")]
    Pass(String),
}

/// How logs are verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerifyOptions {
    /// How fast each broker reads.
    pub bytes_per_second: u64,
    /// Give up the damaged ranges of which no member has a good copy. Their messages are lost for good.
    pub discard_lost: bool,
}

/// How the verification of one broker stands.
#[derive(Debug)]
pub struct Verified {
    /// The broker.
    pub target: Target,
    /// Its last report.
    pub outcome: Result<Verification, VerifyError>,
    failures: u32,
}

impl Verified {
    fn is_running(&self) -> bool {
        self.outcome.as_ref().is_ok_and(|report| report.running)
    }

    /// Takes the response to a poll.
    fn update(&mut self, polled: Result<Verification, AskError>) {
        let pass = self.outcome.as_ref().ok().map(|report| report.pass);
        match polled {
            Err(error) if error.is_retryable() && self.failures < FAILURES_MAX => {
                self.failures += 1;
            }
            Err(error) => self.outcome = Err(error.into()),
            Ok(report) if Some(report.pass) != pass => self.outcome = Err(VerifyError::Restarted),
            Ok(report) => (self.outcome, self.failures) = (checked(report), 0),
        }
    }
}

fn checked(mut report: Verification) -> Result<Verification, VerifyError> {
    report
        .error
        .take()
        .map(VerifyError::Pass)
        .map_or(Ok(report), Err)
}

impl AdminClient {
    /// Every registered member, replicas included, of all groups or of the one that `only` names. An
    /// address means that broker alone, registered or not. A missing group is one target without an address.
    pub async fn group_members(
        &self,
        only: Option<&BrokerRef>,
    ) -> Result<Vec<Target>, TargetError> {
        let group = match only {
            Some(broker @ BrokerRef::Addr(_)) => {
                return self.targets(&Scope::Brokers(vec![broker.clone()])).await;
            }
            Some(BrokerRef::Name(name)) => Some(name),
            None => None,
        };
        let (addr, info) = self.expected_brokers().await?;
        let groups = &info.broker_addr_table;
        let wanted = groups
            .values()
            .filter(|data| group.is_none_or(|name| *name == data.broker_name));
        let members: Vec<_> = wanted.flat_map(Target::members).collect();
        match group {
            _ if !members.is_empty() => Ok(members),
            Some(name) if !groups.is_empty() => Err(TargetError::NoSuchBroker {
                name: name.clone(),
                known: groups.keys().cloned().collect(),
            }),
            _ => Err(TargetError::NoBroker { addr }),
        }
    }

    /// Has each broker verify its whole log and try to repair what it finds. Calls
    /// `progress` while any of them is still at it. A pass goes on if the caller stops waiting.
    pub async fn verify_logs(
        &self,
        targets: Vec<Target>,
        options: VerifyOptions,
        mut progress: impl FnMut(&[Verified]),
    ) -> Vec<Verified> {
        let start = &VerifyLog {
            start: true,
            bytes_per_second: Some(i64::try_from(options.bytes_per_second).unwrap_or(i64::MAX)),
            discard_lost: options.discard_lost,
        };
        let mut all = in_parallel(targets, |target| async move {
            let report = self.verification(&target, start).await;
            Verified {
                target,
                outcome: report.map_err(VerifyError::from).and_then(checked),
                failures: 0,
            }
        })
        .await;
        while all.iter().any(Verified::is_running) {
            progress(&all);
            sleep(POLL_EVERY).await;
            all = in_parallel(all, |mut one| async move {
                if one.is_running() {
                    let poll = VerifyLog {
                        start: false,
                        bytes_per_second: None,
                        discard_lost: false,
                    };
                    one.update(self.verification(&one.target, &poll).await);
                }
                one
            })
            .await;
        }
        all
    }

    async fn verification(
        &self,
        target: &Target,
        header: &VerifyLog,
    ) -> Result<Verification, AskError> {
        let request = request(VERIFY_LOG, header);
        self.fetch(target.address()?, request, Verification::from_json)
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running(pass: u64) -> Verified {
        let report = Verification {
            pass,
            running: true,
            ..Verification::default()
        };
        Verified {
            target: Target::master(&rmq_protocol::body::BrokerData::default()),
            outcome: Ok(report),
            failures: 0,
        }
    }

    #[test]
    fn a_broker_that_forgot_its_pass_is_not_reported_as_intact() {
        let mut broker = running(7);
        broker.update(Ok(Verification::default()));
        assert!(matches!(broker.outcome, Err(VerifyError::Restarted)));
    }

    #[test]
    fn a_broker_is_given_up_only_after_several_polls_in_a_row_have_failed() {
        let mut broker = running(7);
        for _ in 0..=FAILURES_MAX {
            assert!(broker.is_running());
            broker.update(Err(AskError::NoMaster { broker: "a".into() }));
        }
        assert!(matches!(broker.outcome, Err(VerifyError::Ask(_))));
    }
}
