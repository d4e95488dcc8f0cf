//! Taking over from Java brokers: how far each group is, cutting over, and aborting.
//!
//! A group that follows a static master is in no route, so it is found through its members or its controllers.
//!
//! **Invariant:** a group or a member that does not respond is listed with the reason.

mod consumers;
#[cfg(test)]
mod tests;
mod view;

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::{CutOver, MigrationPhase, MigrationStatus, ReplicasInfo},
    header::{ABORT_CUT_OVER, CUT_OVER, GET_MIGRATION_STATUS},
    remoting::Command,
};
use rmq_types::BrokerName;

use self::view::{Member, Seen};
pub use self::{
    consumers::{OldConsumer, OldConsumers},
    view::{GroupMigration, MigrationRoute, MigrationView},
};
use crate::{
    AdminClient, AskError, Cause, ControllerError, Controllers, Report, answers::in_parallel,
    split_addresses, switchover::Outcome,
};

/// Why a cut-over was not begun or not aborted.
#[derive(Debug, thiserror::Error)]
pub enum CutOverError {
    /// The group's master refused, or did not respond.
    #[error(transparent)]
    Master(#[from] AskError),
    /// No member that leads the group responds. This may pass.
    #[error("the master of {group} cannot be asked: {why}")]
    Unreachable {
        /// The group.
        group: String,
        /// What happened.
        why: String,
    },
    /// The request does not apply to the group.
    #[error("{group}: {why}")]
    Refused {
        /// The group.
        group: String,
        /// The cause and the remedy.
        why: String,
    },
}

impl CutOverError {
    /// True when the same request may succeed a little later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Master(error) => error.is_retryable(),
            Self::Unreachable { .. } => true,
            Self::Refused { .. } => false,
        }
    }
}

impl AdminClient {
    /// What one broker reports; `None` if it does not migrate. Not for Java 4.5, which does not respond.
    pub async fn migration_status(&self, addr: &str) -> Result<Option<MigrationStatus>, AskError> {
        let request = Command::request(GET_MIGRATION_STATUS);
        match self.fetch(addr, request, MigrationStatus::from_json).await {
            Ok(status) => Ok(Some(status).filter(|it| it.phase != MigrationPhase::None)),
            Err(error) if error.is_unsupported() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// One group, for a caller that knows its members. The controllers add the other members, Java's included.
    pub async fn group_migration(
        &self,
        name: &str,
        members: &[String],
        controllers: Option<&Controllers>,
    ) -> GroupMigration {
        let mut decided = None;
        if let (Some(controllers), Ok(group)) = (controllers, BrokerName::parse(name)) {
            // The members that were given can still be asked while the controllers are away.
            let groups = controllers.groups(&[group]).await;
            let info = groups.ok().and_then(|mut groups| groups.remove(name));
            decided = info.map(|info| (controllers.addresses().to_vec(), info));
        }
        self.ask_members(name, members, decided).await
    }

    /// The groups of the brokers at these addresses. Their controllers name the other members.
    pub async fn migration_at(&self, brokers: &[String]) -> MigrationView {
        let configs = in_parallel(brokers.to_vec(), |addr| async move {
            (self.broker_config(&addr).await, addr)
        });
        let mut found = BTreeMap::<String, (Vec<String>, Vec<String>)>::new();
        let mut silent = Vec::new();
        for (config, addr) in configs.await {
            let config = match config {
                Ok(config) => config,
                Err(error) => {
                    silent.push(GroupMigration::silent(&addr, error.into()));
                    continue;
                }
            };
            let value = |key: &str| config.get(key).map_or("", String::as_str);
            let (members, controllers) = found.entry(value("brokerName").to_owned()).or_default();
            members.push(addr);
            if value("enableControllerMode") == "true" {
                *controllers = split_addresses(value("controllerAddr"));
            }
        }
        let groups = in_parallel(found.into_iter().collect(), |(name, found)| async move {
            let (members, controllers) = found;
            let controllers = (!controllers.is_empty()).then(|| self.controllers_at(&controllers));
            self.group_migration(&name, &members, controllers.as_ref())
                .await
        });
        let mut groups = groups.await;
        // A dead member of a group that was found is listed with that group.
        silent.retain(|one| !groups.iter().any(|it| it.members.contains(&one.name)));
        groups.append(&mut silent);
        MigrationView { groups }
    }

    /// The named groups of these controllers, or all of them. Java's controllers list only named groups.
    pub async fn migration_under(
        &self,
        controllers: &Controllers,
        names: &[BrokerName],
    ) -> Result<MigrationView, ControllerError> {
        let known = controllers.groups(names).await?;
        let unknown = names.iter().filter(|it| !known.contains_key(it.as_str()));
        let why = "the controllers have no such broker group";
        let unknown: Vec<_> = unknown
            .map(|name| GroupMigration::silent(name.as_str(), why.into()))
            .collect();
        let groups = in_parallel(known.into_iter().collect(), |(name, info)| async move {
            let decided = (controllers.addresses().to_vec(), info);
            self.ask_members(&name, &[], Some(decided)).await
        });
        let mut groups = groups.await;
        groups.extend(unknown);
        Ok(MigrationView { groups })
    }

    /// Begins the cut-over of a group, which its master then carries on. Repeating it changes nothing.
    /// Under a Java master in controller mode this is a switchover, which is over when it returns.
    pub async fn cut_over(
        &self,
        group: &GroupMigration,
        wanted: &CutOver,
    ) -> Result<MigrationStatus, CutOverError> {
        let status = group.status_to_change()?;
        match &group.route {
            MigrationRoute::Follower { master } => {
                let request = Command::request(CUT_OVER).with_body(wanted.to_json());
                Ok(self
                    .fetch(master, request, MigrationStatus::from_json)
                    .await?)
            }
            _ if status.phase == MigrationPhase::Completed => Ok(status.clone()),
            MigrationRoute::Switchover {
                controllers,
                to: Some(to),
            } => {
                let name = BrokerName::parse(&group.name);
                let name = name.map_err(|error| group.refusal(error.to_string()))?;
                let controllers = self.controllers_at(controllers);
                let report = self.switch_over(&controllers, &name, Some(*to)).await;
                let why = match report.outcome {
                    Outcome::Completed | Outcome::AlreadyMaster => {
                        return Ok(view::switched_over(&status.source));
                    }
                    Outcome::Refused(reasons) => reasons.join("; "),
                    Outcome::RolledBack { step, why } => format!("while {step}: {why}"),
                    Outcome::Unverified { why } => format!("an election was held, but {why}"),
                };
                Err(group.refusal(format!("the switchover did not complete: {why}")))
            }
            _ => Err(group.refusal("no new member is in sync yet; wait for the phase Following")),
        }
    }

    /// Has a group's master undo its cut-over, which it refuses from the promotion on.
    pub async fn abort_cut_over(
        &self,
        group: &GroupMigration,
    ) -> Result<MigrationStatus, CutOverError> {
        let status = group.status_to_change()?;
        match &group.route {
            MigrationRoute::Follower { master } => {
                let request = Command::request(ABORT_CUT_OVER);
                Ok(self
                    .fetch(master, request, MigrationStatus::from_json)
                    .await?)
            }
            _ if status.phase == MigrationPhase::Completed => Err(group.refusal(
                "the switchover is over; to go back, run `rocketmq admin switchover` with the id of a Java broker",
            )),
            _ => Ok(status.clone()),
        }
    }

    async fn ask_members(
        &self,
        name: &str,
        given: &[String],
        decided: Option<(Vec<String>, ReplicasInfo)>,
    ) -> GroupMigration {
        let mut addresses: BTreeSet<String> = given.iter().cloned().collect();
        if let Some((_, info)) = &decided {
            let all = info.in_sync_replicas.iter();
            let all = all.chain(&info.not_in_sync_replicas);
            let present = all.filter(|member| !member.replaced);
            addresses.extend(present.map(|member| member.broker_address.clone()));
        }
        let members = in_parallel(addresses.into_iter().collect(), |addr| async move {
            let seen = self.ask_member(&addr).await;
            let seen = seen.map_err(Cause::from);
            Member { addr, seen }
        });
        view::judge(name, &members.await, decided.as_ref())
    }

    async fn ask_member(&self, addr: &str) -> Result<Seen, AskError> {
        let runtime = self.runtime(addr).await?;
        let is_java = runtime.rmq_version.is_none();
        let status = if is_java {
            None
        } else {
            self.migration_status(addr).await?
        };
        Ok(Seen {
            is_java,
            log_end: runtime.log_end.unwrap_or(0).max(0).unsigned_abs(),
            status,
        })
    }
}

impl GroupMigration {
    fn status_to_change(&self) -> Result<&MigrationStatus, CutOverError> {
        match &self.report {
            Report::Given(status) => Ok(status),
            Report::Absent => Err(self.refusal(
                "the group does not migrate; name a new broker, started with migrateNamesrvAddr or spec.migrateFrom, \
                 and not the old master",
            )),
            Report::Silent(why) => Err(CutOverError::Unreachable {
                group: self.name.clone(),
                why: why.to_string(),
            }),
        }
    }

    fn refusal(&self, why: impl Into<String>) -> CutOverError {
        CutOverError::Refused {
            group: self.name.clone(),
            why: why.into(),
        }
    }
}
