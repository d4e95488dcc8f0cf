//! Asks the groups about their migration, and now and then their consumers about their NameServers.
//!
//! **Invariant:** a cluster without a migration causes no request. The time at which consumers were last asked is in
//! the status, so a restart of the operator does not ask them sooner.

use super::archive::{lack, master_address};
use crate::build::Kind;
use crate::build::migrate::{entry, record};
use crate::live::addresses::broker_address;
use crate::live::migration::migrates;
use crate::live::objects::ClusterHandle;
use crate::model::units::timestamp;
use crate::model::{GroupMigrationSeen, GroupSeen, MigrationSeen, Observed};
use crate::spec::migrate_keys::CREDENTIAL_FILES;
use futures::future::join_all;
use rmq_admin::OldConsumers;
use rmq_types::{Clock as _, SystemClock};
use std::time::Duration;
use tokio::time::timeout;

const CONSUMERS_EVERY_MILLIS: i64 = 120_000;
/// A reconcile waits for the consumers this long at most.
const CONSUMERS_DEADLINE: Duration = Duration::from_secs(10);

/// Adds its report to each group that migrates.
pub(super) async fn add(handle: ClusterHandle<'_>, observed: &mut Observed) {
    let mut calls = Vec::new();
    for (index, group) in &mut observed.groups {
        if migrates(handle, *index) {
            calls.push(ask(handle, *index, group));
        }
    }
    join_all(calls).await;
}

async fn ask(handle: ClusterHandle<'_>, index: i32, group: &mut GroupSeen) {
    let names = handle.build().names();
    // Members that were silent a moment ago would cost another deadline.
    let members: Vec<String> = (group.known_brokers())
        .filter_map(|(ordinal, _)| handle.pod(&names.broker_pod(index, ordinal)).ok())
        .filter_map(|pod| broker_address(&pod).ok())
        .collect();
    let admin = handle.admin();
    let found = admin
        .group_migration(&group.broker_name, &members, None)
        .await;
    group.migration = Some(GroupMigrationSeen {
        report: found.report,
        was_promoted: entry(handle.cluster, index).is_some_and(|it| it.promoted_at.is_some()),
    });
}

pub(crate) async fn look(handle: ClusterHandle<'_>, observed: &Observed) -> MigrationSeen {
    let mut seen = MigrationSeen::default();
    let Some(source) = &handle.cluster.spec.migrate_from else {
        return seen;
    };
    if let Some(name) = &source.credentials_secret {
        let lack = lack(handle, Kind::Secret, name, &CREDENTIAL_FILES).await;
        seen.secret_lack = lack.map(|why| format!("spec.migrateFrom.credentialsSecret: {why}"));
    }
    let last = record(handle.cluster).and_then(|it| it.consumers.as_ref()?.checked_at.as_ref());
    let now = SystemClock.now();
    if last.is_none_or(|at| now.since(timestamp(at)) >= CONSUMERS_EVERY_MILLIS) {
        seen.consumers = consumers(handle, observed, &source.name_servers).await;
    }
    seen
}

/// None while no group has taken over.
async fn consumers(
    handle: ClusterHandle<'_>,
    observed: &Observed,
    old: &[String],
) -> Option<OldConsumers> {
    let (mut masters, mut unknown) = (Vec::new(), Vec::new());
    for (index, group) in observed
        .groups
        .iter()
        .filter(|(_, it)| it.migration.is_some())
    {
        let name = &group.broker_name;
        match master_address(handle, observed, *index) {
            _ if group.follows() => unknown.push(format!("{name} has not cut over")),
            Ok(address) => masters.push(address),
            Err(why) => unknown.push(format!("{name}: {why}")),
        }
    }
    let mut groups = observed.groups.values();
    if !groups.any(|it| it.migration.is_some() && !it.follows()) {
        return None;
    }
    let admin = handle.admin();
    let asked = timeout(
        CONSUMERS_DEADLINE,
        Box::pin(admin.old_consumers(&masters, old)),
    )
    .await;
    if asked.is_err() {
        let why =
            "the consumers did not all respond in time; run rocketmq migrate status --consumers";
        unknown.push(why.to_owned());
    }
    let mut found = asked.unwrap_or_default();
    unknown.append(&mut found.unknown);
    Some(OldConsumers { unknown, ..found })
}
