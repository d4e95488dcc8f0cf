//! Members that an earlier manifest had: they run once more, until their group can do without them.
//!
//! **Invariant:** they are stopped and forgotten only when a member that stays is master and the others are in
//! sync. Their data is kept. A run that ends earlier leaves the rest to the next one.

use super::{CATCH_UP, ELECTION_PATIENCE, LocalCluster, STOP_PATIENCE, StartError};
use crate::crew::Crew;
use crate::plan::{MEMBERS_MAX, ProcessPlan};
use crate::{folder, found};
use rmq_admin::Controllers;
use rmq_admin::switchover::Outcome;
use rmq_protocol::body::{LogTrust, ReplicaIdentity, ReplicasInfo};
use rmq_types::BrokerName;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(100);

impl LocalCluster {
    /// The members beyond the manifest's that have not left their groups yet.
    pub(super) fn former_members(&self) -> Vec<ProcessPlan> {
        // Until a restore ends, only the first member of a group has anything.
        if self.plan.controllers.is_empty() || self.archive.source().is_some() {
            return Vec::new();
        }
        let groups = self.plan.brokers.chunk_by(|a, b| a.group == b.group);
        let possible = groups.flat_map(|members| {
            let ordinals = members.len()..MEMBERS_MAX as usize;
            ordinals.filter_map(move |ordinal| members.first()?.sibling(ordinal))
        });
        possible
            .filter(|it| found::is_member(&it.dir, &self.plan.cluster) && !folder::has_left(it))
            .collect()
    }

    /// Moves the masters away from the former members, stops those, and has the controllers forget them.
    pub(super) async fn dismiss_former_members(
        &mut self,
        waiting: &mut dyn FnMut(&str),
    ) -> Result<(), StartError> {
        let former = self.former_brokers.members.iter();
        let former: Vec<_> = former.map(|it| it.plan.clone()).collect();
        let groups = former
            .iter()
            .filter_map(|it| BrokerName::parse(it.group.as_ref()?).ok());
        let addresses = self.others.controllers.iter().map(ToString::to_string);
        let controllers = self.admin().controllers_at(&addresses.collect::<Vec<_>>());
        let mut leaving = Vec::new();
        for group in groups.collect::<BTreeSet<_>>() {
            waiting(&format!("the members that leave {group} to hand over"));
            leaving.push((self.hand_over(&controllers, &group, waiting).await?, group));
        }
        self.former_brokers
            .stop(Instant::now() + STOP_PATIENCE)
            .await;
        self.former_brokers = Crew::new();
        // Without ids, the whole group would be forgotten.
        for (ids, group) in leaving.iter().filter(|(ids, _)| !ids.is_empty()) {
            let forget = async || controllers.forget(group, ids).await;
            self.insist(waiting, forget).await?;
        }
        Ok(former.iter().try_for_each(folder::mark_left)?)
    }

    /// Returns the ids that the group no longer needs. It waits for as long as the members that stay make progress.
    async fn hand_over(
        &mut self,
        controllers: &Controllers,
        group: &BrokerName,
        waiting: &mut dyn FnMut(&str),
    ) -> Result<Vec<i64>, StartError> {
        let (mut copied, mut since) = (Vec::new(), Instant::now());
        loop {
            self.until(waiting, |state| state.address.is_some()).await?;
            let known = controllers.groups(std::slice::from_ref(group)).await;
            let info = known.ok().and_then(|mut all| all.remove(group.as_str()));
            let info = info.unwrap_or_default();
            let staying = running(&self.brokers, group, &info);
            let logs = staying.iter().flatten().filter_map(|it| {
                let is_behind = !info.in_sync_replicas.contains(it);
                it.log.map(|log| (log.start, is_behind.then_some(log.end)))
            });
            let logs: Vec<_> = logs.collect();
            if logs != copied {
                (copied, since) = (logs, Instant::now());
            }
            let why = match self.successors(group, &info, since.elapsed()) {
                Err(why) => why.to_owned(),
                Ok(ids) if info.master_broker_id.is_some_and(|id| ids.contains(&id)) => {
                    let others = members(&info).filter(|it| !staying.contains(&Some(*it)));
                    return Ok(others.map(|it| it.broker_id).collect());
                }
                Ok(ids) => {
                    let (admin, to) = (self.admin(), ids.first().copied());
                    match admin.switch_over(controllers, group, to).await.outcome {
                        Outcome::Completed | Outcome::AlreadyMaster => continue,
                        Outcome::Refused(reasons) => reasons.join("; "),
                        Outcome::RolledBack { step, why } => format!("while {step}: {why}"),
                        Outcome::Unverified { why } => why,
                    }
                }
            };
            if since.elapsed() >= ELECTION_PATIENCE {
                let group = group.to_string();
                return Err(StartError::Shrink { group, why });
            }
            sleep(POLL).await;
        }
    }

    /// The members that stay and may be master, once all of them have the log. They last copied any `idle` ago.
    fn successors(
        &self,
        group: &BrokerName,
        info: &ReplicasInfo,
        idle: Duration,
    ) -> Result<Vec<i64>, &'static str> {
        let staying = running(&self.brokers, group, info);
        if staying.contains(&None) || running(&self.former_brokers, group, info).contains(&None) {
            return Err("a member has not reported to the controllers");
        }
        if info.master_broker_id.is_none() {
            return Err("it has no master");
        }
        let candidates = staying.into_iter().flatten().take(self.plan.candidates);
        let checked = candidates.map(|member| {
            let log = member.log.unwrap_or_default();
            // A log stays short by the files that have expired, because those are not copied.
            let is_whole =
                log.trust == LogTrust::Trusted && (log.short_by == 0 || idle >= CATCH_UP);
            (is_whole && info.in_sync_replicas.contains(member)).then_some(member.broker_id)
        });
        checked
            .collect::<Option<_>>()
            .ok_or("a member that would stay is not in sync")
    }
}

fn members(info: &ReplicasInfo) -> impl Iterator<Item = &ReplicaIdentity> {
    info.in_sync_replicas
        .iter()
        .chain(&info.not_in_sync_replicas)
}

/// What the controllers have heard from each of a crew's processes in a group.
fn running<'a>(
    crew: &Crew,
    group: &BrokerName,
    info: &'a ReplicasInfo,
) -> Vec<Option<&'a ReplicaIdentity>> {
    let processes = crew.members.iter();
    let own = processes.filter(|it| it.plan.group.as_deref() == Some(group.as_str()));
    let heard = own.map(|process| {
        let address = process.state.borrow().address?.to_string();
        members(info).find(|it| it.broker_address == address && it.log.is_some())
    });
    heard.collect()
}
