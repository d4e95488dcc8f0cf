//! When a group's pod template departs from the manifest; see [`crate::build::scheduling`].
//!
//! **Invariant:** a departure that has begun is read back from the StatefulSet, so it lasts while a pod is away.

use super::objects::ClusterHandle;
use crate::build::scheduling::{BaseRevision, NodeChoice};
use crate::build::{GroupFacts, broker};
use crate::model::{Component, PodSeen, StuckReason};
use crate::spec::ha_keys;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use rmq_types::{Clock as _, SystemClock};

/// The revision that the pods of a set should have. None until Kubernetes has read the newest template.
pub(crate) fn update_revision(set: &StatefulSet) -> Option<String> {
    let status = set.status.as_ref()?;
    if status.observed_generation < set.metadata.generation {
        return None;
    }
    let halted = super::fallback::recorded(set).map(|it| it.halted);
    let base = halted.or_else(|| recorded_base(set).map(|base| base.revision));
    base.or_else(|| status.update_revision.clone())
}

fn recorded_base(set: &StatefulSet) -> Option<BaseRevision> {
    BaseRevision::of(set.spec.as_ref()?.template.metadata.as_ref()?)
}

/// Some if the spread is to leave the temporary member out. The manifest's own template is applied first, because
/// only Kubernetes can name its revision.
pub(super) fn base_revision(
    handle: ClusterHandle<'_>,
    index: i32,
    owner: &OwnerReference,
    facts: &GroupFacts,
) -> Option<BaseRevision> {
    let temporary = handle.temporary(index)?;
    let build = handle.build();
    let set = handle.stateful_set(&build.names().group(index))?;
    let hash = BaseRevision::hash_of(&broker::template(&build, index, facts));
    if let Some(base) = recorded_base(&set) {
        return (base.hash == hash).then_some(base);
    }
    let members = handle.group(index)?.status?.members.into_iter();
    let scheduled = members.filter(|member| member.node.is_some());
    if !temporary.misleads_spread(&scheduled.map(|it| (it.ordinal, it.zone)).collect()) {
        return None;
    }
    let plain = broker::stateful_set(&build, index, owner, facts);
    let live = serde_json::to_value(&*set).ok()?;
    let writer = &handle.context.writer;
    let is_applied = writer.is_same(handle.namespace(), &plain, &live);
    let revision = update_revision(&set).filter(|_| is_applied)?;
    Some(BaseRevision { revision, hash })
}

/// The nodes of a single broker that the manifest sends elsewhere, and that has yet to join its new controllers. It
/// must restart for that, which it can only do where its volume is.
pub(super) fn former_nodes(handle: ClusterHandle<'_>, index: i32) -> Option<NodeChoice> {
    let status = handle.group(index)?.status?;
    let runs_alone = status.opened && status.epoch == 0 && status.members.len() <= 1;
    if !runs_alone || ha_keys::controllers(&handle.cluster.spec) == 0 {
        return None;
    }
    let build = handle.build();
    let former = match handle.pod(&build.names().broker_pod(index, 0)) {
        Ok(pod) => {
            let stuck = PodSeen::of(&pod, &[], SystemClock.now()).stuck;
            // The edit may be what gives it a node.
            if stuck.is_some_and(|stuck| stuck.reason == StuckReason::Unschedulable) {
                return None;
            }
            NodeChoice::of(pod.spec.as_ref()?)
        }
        Err(_) => applied_nodes(handle, index)?,
    };
    let wanted = broker::template(&build, index, &GroupFacts::default()).spec?;
    (!former.is_within(&NodeChoice::of(&wanted))).then_some(former)
}

/// Whether a restart would put the broker back on its [`former_nodes`].
pub(crate) fn returns_to_its_node(handle: ClusterHandle<'_>, index: i32) -> bool {
    former_nodes(handle, index).is_some_and(|former| Some(former) == applied_nodes(handle, index))
}

fn applied_nodes(handle: ClusterHandle<'_>, index: i32) -> Option<NodeChoice> {
    let set = handle.stateful_set(&handle.set_name(Component::Group(index)))?;
    Some(NodeChoice::of(set.spec.as_ref()?.template.spec.as_ref()?))
}
