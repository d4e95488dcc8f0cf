//! The topics and consumer groups of each broker group, as hashes.
//!
//! **Invariant:** one member of a group is asked, and it sends a table only if that has changed. What is remembered
//! counts only after the member has confirmed it in this reconcile.

use super::ask::{BrokerToAsk, twice};
use super::readers::{address, witness};
use crate::live::objects::ClusterHandle;
use crate::live::topics;
use crate::model::{Answer, GroupSeen};
use crate::runtime::context::key;
use futures::StreamExt as _;
use rmq_admin::AdminClient;
use std::collections::BTreeMap;

/// Groups that are asked at the same time. Each may send whole tables.
const AT_ONCE: usize = 4;

/// Gives one member of each group its `metadata`.
pub(super) async fn add(
    handle: ClusterHandle<'_>,
    admin: &AdminClient,
    brokers: &[BrokerToAsk],
    groups: &mut BTreeMap<i32, GroupSeen>,
) {
    let memory = &handle.context.tables;
    let cluster = handle.cluster.cluster_name();
    let mut known = memory
        .lock()
        .get(&key(handle.cluster))
        .cloned()
        .unwrap_or_default();
    known.retain(|index, _| groups.contains_key(index));
    let mut reads = Vec::new();
    for (&index, group) in &*groups {
        if let Some(ordinal) = witness(group)
            && let Some(at) = address(brokers, index, Some(ordinal))
        {
            let name = group.broker_name.clone();
            let last = known.get(&index).cloned().unwrap_or_default();
            reads.push(async move {
                let read = || admin.metadata_hashes(&at, cluster, &name, last.clone());
                (index, ordinal, twice(read).await)
            });
        }
    }
    let placed = topics::placed(handle.context, handle.cluster);
    let mut responses = futures::stream::iter(reads).buffer_unordered(AT_ONCE);
    while let Some((index, ordinal, read)) = responses.next().await {
        match read {
            Ok(hashes) => {
                if let Some(group) = groups.get_mut(&index)
                    && let Some(Answer::Known(member)) = group.brokers.get_mut(&ordinal)
                {
                    member.metadata = Some(hashes.by_name(&placed));
                }
                known.insert(index, hashes);
            }
            Err(error) => {
                tracing::warn!(group = index, %error, "cannot read the topics and consumer groups");
            }
        }
    }
    memory.lock().insert(key(handle.cluster), known);
}
