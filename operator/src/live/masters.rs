//! The master of each broker group, as the group's status names it.

use super::addresses::broker_address;
use super::objects::ClusterHandle;
use crate::build::migrate;
use crate::model::units::timestamp;
use crate::resources::brokers::{Host, Master};
use crate::resources::outcome::Outcome;
use crate::runtime::context::Context;
use kube::ResourceExt as _;
use rmq_admin::AskError;
use rmq_operator_api::{DrainPhase, GroupMigrationStatus, Phase, RocketMQCluster};
use std::collections::BTreeSet;

/// The master of every group of a cluster, as its status names it: any member may be it.
pub(crate) fn masters(context: &Context, cluster: &RocketMQCluster) -> Vec<Master> {
    let handle = ClusterHandle { context, cluster };
    let all = 0..group_count(handle);
    all.map(|index| master(handle, index)).collect()
}

/// The masters of the groups that are being removed and not drained yet.
pub(crate) fn masters_that_go(context: &Context, cluster: &RocketMQCluster) -> Vec<Master> {
    let handle = ClusterHandle { context, cluster };
    let going = undrained(handle).split_off(&group_count(handle));
    going.into_iter().map(|at| master(handle, at)).collect()
}

/// Whether the status says that the current spec is not applied, because it is invalid or waits for a confirmation.
pub(crate) fn is_on_hold(cluster: &RocketMQCluster) -> bool {
    cluster.status.as_ref().is_some_and(|status| {
        status.phase == Some(Phase::Invalid)
            && status.observed_generation == cluster.metadata.generation
    })
}

/// How many groups stay. A spec on hold removes none, so the groups that it omits still take sends.
fn group_count(handle: ClusterHandle<'_>) -> i32 {
    let serves = |index| {
        let status = handle.group(index).and_then(|group| group.status);
        status.is_some_and(|status| status.drain.is_none())
    };
    let mut count = handle.cluster.spec.brokers.groups;
    while is_on_hold(handle.cluster) && serves(count) {
        count += 1;
    }
    count
}

fn master(handle: ClusterHandle<'_>, index: i32) -> Master {
    Master {
        index,
        broker: handle.build().names().broker_name(index),
        address: master_address(handle, index).and_then(|address| {
            let entry = migrate::entry(handle.cluster, index);
            if entry.is_some_and(GroupMigrationStatus::follows) {
                return Err("it takes no changes before its cut-over".to_owned());
            }
            Ok(address)
        }),
    }
}

/// Groups that have a `BrokerGroup` and may have messages.
pub(crate) fn undrained(handle: ClusterHandle<'_>) -> BTreeSet<i32> {
    let stores = &handle.context.stores;
    let name = handle.cluster.name_any();
    let groups = stores.groups.of_cluster(handle.namespace(), &name);
    let undrained = groups.iter().filter_map(|group| {
        let group = group.0.as_ref().ok()?;
        let drain = group.status.as_ref().and_then(|s| s.drain.as_ref());
        let drained = drain.is_some_and(|drain| drain.phase >= DrainPhase::Drained);
        (!drained).then_some(group.spec.index)
    });
    undrained.collect()
}

/// Where the master that a group's status names listens.
pub(crate) fn master_address(handle: ClusterHandle<'_>, index: i32) -> Result<String, String> {
    let status = handle.group(index).and_then(|group| group.status);
    let master = status.and_then(|status| status.current_master);
    let pod = master.ok_or("it has no master")?.pod;
    broker_address(&*handle.pod(&pod)?).map_err(|reason| format!("pod {pod}: {reason}"))
}

/// The master of every group that clients may still use, or will after its cut-over.
pub(crate) fn every_master(handle: ClusterHandle<'_>) -> Vec<Master> {
    let mut indexes = undrained(handle);
    indexes.extend(0..handle.cluster.spec.brokers.groups);
    let master = |index| Master {
        index,
        broker: handle.build().names().broker_name(index),
        address: master_address(handle, index),
    };
    indexes.into_iter().map(master).collect()
}

/// Sends a request about users to [`every_master`].
pub(crate) async fn on_every_master<F>(
    handle: ClusterHandle<'_>,
    request: impl Fn(String) -> F,
) -> Outcome
where
    F: Future<Output = Result<(), AskError>>,
{
    let mut outcome = Outcome::default();
    for master in every_master(handle) {
        let broker = master.broker;
        match master.address {
            Ok(address) => outcome.record(broker, Box::pin(request(address)).await.map(|()| true)),
            Err(why) => outcome.failed.push(format!("{broker}: {why}")),
        }
    }
    outcome
}

/// The groups that a topic's fixed list of queues may name.
pub(crate) fn hosts(handle: ClusterHandle<'_>) -> Vec<Host> {
    let mut indexes = undrained(handle);
    indexes.extend(0..handle.cluster.spec.brokers.groups);
    let count = group_count(handle);
    let host = |index| {
        let status = handle.group(index).and_then(|it| it.status);
        let status = status.unwrap_or_default();
        Host {
            index,
            broker: handle.cluster.spec.brokers.broker_name(index),
            address: master_address(handle, index).ok().filter(|_| status.opened),
            leaves: index >= count || status.drain.is_some(),
            cordoned_since: status
                .drain
                .filter(|_| index < count)
                .map(|it| timestamp(&it.since)),
        }
    };
    indexes.into_iter().map(host).collect()
}
