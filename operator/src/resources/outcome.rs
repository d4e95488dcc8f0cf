//! The result of applying one object to the masters of a cluster.

use super::retention::{Applied, Hold};
use crate::model::consent::add_request;
use rmq_admin::AskError;
use rmq_operator_api::{ConditionReason, ManagedSetting, PendingConfirmation};

/// The reason and message of a `Ready` condition that is false before any broker was asked.
pub(crate) type NotApplied = (ConditionReason, String);

/// For `map_err`, on a spec that cannot be applied.
pub(crate) fn invalid(why: String) -> NotApplied {
    (ConditionReason::InvalidSpec, why)
}

/// What came of one object on every broker.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Groups that have it as it is written.
    pub(crate) applied: Vec<String>,
    /// Why others have not.
    pub failed: Vec<String>,
    /// Groups that have it otherwise, and it is to be left so.
    pub differs: Vec<String>,
    /// What groups wait to have confirmed.
    pub held: Vec<String>,
    /// The changes that wait for a confirmation, with their tokens.
    pub(crate) confirmations: Vec<PendingConfirmation>,
    /// A broker refused it.
    pub(crate) refused: bool,
    /// What is still to come on groups that it, or a part of it, shall leave.
    pub(crate) pending: Vec<String>,
}

impl Outcome {
    /// Notes whether a broker has the object as it is written.
    pub(crate) fn record(&mut self, broker: String, applied: Result<impl Into<Applied>, AskError>) {
        match applied.map(Into::into) {
            Ok(Applied::Yes) => self.applied.push(broker),
            Ok(Applied::Differs) => self.differs.push(broker),
            Ok(Applied::Held(holds)) => self.hold(&broker, holds),
            Err(error) => {
                self.refused |= error.code().is_some();
                self.failed.push(format!("{broker}: {error}"));
            }
        }
    }

    fn hold(&mut self, broker: &str, holds: Vec<Hold>) {
        let mut messages = Vec::new();
        for Hold {
            message,
            mut request,
        } in holds
        {
            messages.push(message);
            request.loss = format!("{broker}: {}", request.loss);
            add_request(&mut self.confirmations, request);
        }
        self.held.push(format!("{broker}: {}", messages.join("; ")));
    }

    /// Whether every group has the object's settings.
    pub(crate) fn is_applied(&self) -> bool {
        !self.applied.is_empty() && self.outstanding() == 0
    }

    /// The groups, if it succeeded on all of them.
    pub(crate) fn into_complete(self) -> Result<Vec<String>, String> {
        if self.failed.is_empty() {
            Ok(self.applied)
        } else {
            Err(self.failed.join("; "))
        }
    }

    fn outstanding(&self) -> usize {
        self.failed.len() + self.differs.len() + self.held.len()
    }

    /// The optional settings that brokers may have from an object: those that are `set` in its spec, and those
    /// recorded `before` until every group has dropped them. A retention that no group took is not the operator's.
    pub(crate) fn managed(
        &self,
        before: &[ManagedSetting],
        set: &[(ManagedSetting, bool)],
    ) -> Vec<ManagedSetting> {
        let reached_any = !self.applied.is_empty();
        let is_done = self.is_applied();
        let managed = set.iter().filter(|(setting, is_set)| {
            let is_taken = *is_set && (reached_any || *setting == ManagedSetting::Quota);
            is_taken || (before.contains(setting) && !is_done)
        });
        managed.map(|(setting, _)| *setting).collect()
    }

    pub(crate) fn summary(&self) -> String {
        let all = self.applied.len() + self.outstanding();
        format!("{}/{all}", self.applied.len())
    }

    /// Status, reason and text of the condition `Ready`.
    pub(crate) fn verdict(&self) -> (bool, ConditionReason, String) {
        if self.outstanding() == 0 && self.pending.is_empty() {
            let all = self.applied.len();
            let text = format!("applied to all {all} broker groups");
            return (true, ConditionReason::Applied, text);
        }
        let mut told = [&self.held[..], &self.failed[..]].concat();
        told.extend(
            self.differs
                .iter()
                .map(|broker| format!("{broker} has different settings (managed: AdoptOnly)")),
        );
        told.extend_from_slice(&self.pending);
        let reason = if self.refused {
            ConditionReason::RefusedByBroker
        } else if self.held.is_empty() {
            ConditionReason::PartlyApplied
        } else {
            ConditionReason::RetentionNotConfirmed
        };
        (false, reason, told.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_that_lacks_the_object_is_named() {
        let mut outcome = Outcome {
            applied: vec!["broker-0".to_owned()],
            ..Outcome::default()
        };
        assert!(outcome.verdict().0);
        outcome.failed.push("broker-1: no answer".to_owned());
        let (status, reason, text) = outcome.verdict();
        assert_eq!((status, reason), (false, ConditionReason::PartlyApplied));
        assert!(text.contains("broker-1"), "{text}");
        assert_eq!(outcome.summary(), "1/2");
    }
}
