//! The Topics that name the broker groups that they are on.

use super::declared::objects;
use super::objects::ClusterHandle;
use super::teams::granted_objects;
use crate::runtime::context::Context;
use crate::teams::Declared as _;
use kube::ResourceExt as _;
use rmq_operator_api::{RocketMQCluster, Topic};
use std::collections::BTreeSet;

/// Topics of a cluster that are meant for some groups only: no group gets them because another has them.
pub(crate) fn placed(context: &Context, cluster: &RocketMQCluster) -> BTreeSet<String> {
    of_placed(context, cluster, |topic| {
        Some(topic.topic_name().to_owned())
    })
}

/// A `Topic` that would be on no group once group `index` has gone.
pub(crate) fn homeless(context: &Context, cluster: &RocketMQCluster, index: i32) -> Option<String> {
    let goes = |group: &i32| *group >= cluster.spec.brokers.groups;
    if !goes(&index) {
        return None;
    }
    let mut names = of_placed(context, cluster, |topic| {
        let groups = &topic.spec.groups;
        let team = topic
            .needs_grant()
            .then(|| format!(" in {}", topic.own_namespace()));
        let title = topic.name_any() + &team.unwrap_or_default();
        (groups.contains(&index) && groups.iter().all(goes)).then_some(title)
    });
    names.pop_first()
}

fn of_placed(
    context: &Context,
    cluster: &RocketMQCluster,
    name: impl Fn(&Topic) -> Option<String>,
) -> BTreeSet<String> {
    let handle = ClusterHandle { context, cluster };
    let is_placed = |topic: &Topic| !topic.spec.groups.is_empty();
    let own = objects(handle, None, |topic: &Topic| {
        !topic.needs_grant() && is_placed(topic)
    });
    own.iter()
        .chain(&granted_objects(handle, is_placed))
        .filter_map(name)
        .collect()
}
