//! Steps that the controllers take: who becomes master.
//!
//! **Invariant:** the controllers decide. What is asked of them names the member and ends within their
//! own deadlines; an operator that dies meanwhile leaves a fence that ends by itself.

use super::{Executor, StepError};
use rmq_admin::switchover::Outcome;
use rmq_admin::{Controllers, Elect};
use rmq_types::BrokerName;

impl Executor<'_> {
    /// The controllers of the cluster, at the pods that are there: also while a manifest that is not
    /// carried out would stop them.
    pub(super) fn controllers(&self) -> Controllers {
        let addresses = self.handle.controller_addresses();
        self.admin().controllers_at(&addresses)
    }

    pub(super) fn broker_name(&self, group: i32) -> Result<BrokerName, StepError> {
        let name = self.handle.build().names().broker_name(group);
        Ok(BrokerName::parse(&name)?)
    }

    fn broker_id(&self, group: i32, ordinal: i32) -> Result<i64, StepError> {
        let seen = self.observed.groups.get(&group);
        let broker = seen.and_then(|seen| seen.broker(ordinal));
        let id = broker.map(|broker| broker.broker_id).filter(|id| *id > 0);
        id.ok_or_else(|| {
            StepError::NotThere(format!(
                "the controllers have no broker ID for member {ordinal} of group {group}"
            ))
        })
    }

    pub(super) async fn switch_over(&self, group: i32, ordinal: i32) -> Result<(), StepError> {
        let name = self.broker_name(group)?;
        let id = self.broker_id(group, ordinal)?;
        let (admin, controllers) = (self.admin(), self.controllers());
        let report = Box::pin(admin.switch_over(&controllers, &name, Some(id))).await;
        match report.outcome {
            Outcome::Completed | Outcome::AlreadyMaster => {
                let (epoch, pause) = (report.epoch, report.pause_millis);
                tracing::info!(%name, id, epoch, pause, "switchover completed");
                Ok(())
            }
            Outcome::Refused(reasons) => Err(StepError::Switchover(reasons.join("; "))),
            Outcome::RolledBack { step, why } => Err(StepError::Switchover(format!(
                "the switchover was rolled back and the old master continues: {step}: {why}"
            ))),
            Outcome::Unverified { why } => Err(StepError::Switchover(format!(
                "an election was held, but its result is unverified: {why}"
            ))),
        }
    }

    pub(super) async fn force_master(
        &self,
        group: i32,
        ordinal: i32,
        epoch: i64,
    ) -> Result<(), StepError> {
        let wanted = Elect {
            id: Some(self.broker_id(group, ordinal)?),
            expected_epoch: i32::try_from(epoch).ok(),
            acknowledge_data_loss: true,
        };
        let name = self.broker_name(group)?;
        let elected = self.controllers().elect(&name, &wanted).await?;
        tracing::warn!(%name, id = elected.id, epoch = elected.epoch, "elected by force; messages may be lost");
        Ok(())
    }
}
