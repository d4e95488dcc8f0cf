//! What controllers add to a survey: who they are, and what they decided about each group.
//!
//! **Invariant:** only groups that can have controllers cost a question more, and silent controllers
//! leave the survey as it is.

use rmq_protocol::body::{LogTrust, PastElection, ReplicaIdentity, ReplicasInfo};
use rmq_types::BrokerName;

use crate::{AdminClient, BrokerRuntime, GroupSight, Survey};

impl AdminClient {
    /// Asks the `given` controllers, or else those that brokers of the survey name. With `all_groups`,
    /// groups that only the controllers know are added if a member runs.
    pub(crate) async fn add_decisions(
        &self,
        survey: &mut Survey,
        given: &[String],
        all_groups: bool,
    ) {
        let addresses = match given {
            [] => self.named_controllers(survey).await,
            given => given.to_vec(),
        };
        if addresses.is_empty() {
            return;
        }
        let controllers = self.controllers_at(&addresses);
        survey.controllers = controllers.look().await;
        if survey.controllers.iter().all(|one| one.belief.is_err()) {
            return;
        }
        let names = survey.groups.iter();
        let names: Vec<BrokerName> = names
            .filter_map(|group| BrokerName::parse(&group.broker).ok())
            .collect();
        let mut decided = match controllers.groups(&names).await {
            Ok(decided) => decided,
            Err(error) => return tracing::debug!(%error, "skipping the controllers"),
        };
        if all_groups && let Ok(all) = controllers.groups(&[]).await {
            for (name, group) in all {
                if members(&group).any(|(member, _)| member.alive) {
                    survey.add_unregistered("", &name);
                    decided.entry(name).or_insert(group);
                }
            }
        }
        for group in &mut survey.groups {
            group.decided = decided.remove(&group.broker);
        }
    }

    async fn named_controllers(&self, survey: &Survey) -> Vec<String> {
        let asked = survey.groups.iter().filter(|group| group.may_be_ruled());
        let asked: Vec<String> = asked.filter_map(GroupSight::somebody).collect();
        self.controllers_of(asked).await
    }
}

/// Every registered id, and whether it is in the in-sync set.
fn members(group: &ReplicasInfo) -> impl Iterator<Item = (&ReplicaIdentity, bool)> {
    let set = group.in_sync_replicas.iter().map(|member| (member, true));
    set.chain(group.not_in_sync_replicas.iter().map(|one| (one, false)))
}

/// The elections that another member won than the one before, oldest first, with the ids of both. One that follows
/// a time without a master gets the cause with which that time began.
pub(crate) fn master_changes(group: &ReplicasInfo) -> Vec<(i64, i64, PastElection)> {
    let mut last = None;
    let mut pending = None;
    let changes = group.elections.iter().filter_map(|election| {
        pending = pending.or(election.cause);
        let to = election.master_broker_id?;
        let cause = pending.take();
        let from = last.replace(to).filter(|from| *from != to)?;
        Some((from, to, PastElection { cause, ..*election }))
    });
    changes.collect()
}

impl GroupSight {
    /// The id of the master at the controllers. A master that serves while they are away, or while they
    /// rebuild their state, counts too.
    #[must_use]
    pub fn master_id(&self) -> Option<i64> {
        let elected = self.decided.as_ref().and_then(|one| one.master_broker_id);
        elected.or_else(|| {
            self.master_runtime()
                .filter(|it| it.serving_set.is_some())?
                .controller_id
        })
    }

    /// The members of a group with controllers, by id, each with whether it is in sync with a master.
    /// While the controllers are away, these are the members that answer.
    #[must_use]
    pub fn replicas(&self) -> Vec<(ReplicaIdentity, bool)> {
        let own_set = self
            .master_runtime()
            .and_then(|it| it.serving_set.as_deref());
        let own_set = own_set.unwrap_or_default();
        let mut all: Vec<(ReplicaIdentity, bool)> = match &self.decided {
            Some(decided) => members(decided)
                .map(|(member, in_set)| {
                    let in_sync = match decided.master_broker_id {
                        Some(_) => in_set,
                        None => own_set.contains(&member.broker_id),
                    };
                    let trust = member.log.map(|log| log.trust);
                    let out = matches!(trust, Some(LogTrust::Diverged | LogTrust::Foreign));
                    (member.clone(), in_sync && !out && !member.replaced)
                })
                .collect(),
            None => (self.members.iter())
                .filter_map(|member| {
                    let broker_id = member.runtime.as_ref().ok()?.controller_id?;
                    let identity = ReplicaIdentity {
                        alive: true,
                        broker_address: member.addr.clone(),
                        broker_id,
                        broker_name: self.broker.clone(),
                        ..ReplicaIdentity::default()
                    };
                    Some((identity, own_set.contains(&broker_id)))
                })
                .collect(),
        };
        all.sort_by_key(|(member, _)| member.broker_id);
        all
    }

    /// The elections that another member won than the one before, oldest first, with the ids of both.
    #[must_use]
    pub fn master_changes(&self) -> Vec<(i64, i64, PastElection)> {
        self.decided.iter().flat_map(master_changes).collect()
    }

    /// What the registered member at an address reports.
    #[must_use]
    pub fn runtime_at(&self, addr: &str) -> Option<&BrokerRuntime> {
        let member = self.members.iter().find(|member| member.addr == addr)?;
        member.runtime.as_ref().ok()
    }

    /// A broker that is alone, master and without an epoch has no controller.
    fn may_be_ruled(&self) -> bool {
        self.epoch.is_some() || self.members.len() > 1 || self.master().is_none()
    }

    /// A member that answers.
    fn somebody(&self) -> Option<String> {
        let mut members = self.members.iter();
        let found = members.find(|member| member.runtime.is_ok())?;
        Some(found.addr.clone())
    }
}
