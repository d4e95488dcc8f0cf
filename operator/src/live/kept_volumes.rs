//! Whether the kept volumes of a group that the manifest omits were drained.
//!
//! **Invariant:** the record is on the PVC, which outlives the group and the cluster. It says `false` before the
//! group accepts a send, and `true` only once its messages were drained or given up.

use super::objects::Parts;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use rmq_operator_api::keys::{ANNOTATION_DRAINED, LABEL_GROUP};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The volumes that may hold messages and that no group serves, each after the index of its group.
pub(crate) fn undrained(parts: Parts<'_>) -> BTreeSet<(i32, String)> {
    let is_drained =
        |claim: &PersistentVolumeClaim| match claim.annotations().get(ANNOTATION_DRAINED) {
            Some(value) => value == "true",
            // Earlier operators kept no record, but drained every group that this very cluster gave up.
            None => claim.creation_timestamp() >= parts.cluster.creation_timestamp(),
        };
    let is_served =
        |index| index < parts.cluster.spec.brokers.groups || parts.group(index).is_some();
    claims(parts)
        .into_iter()
        .filter(|(index, claim)| !is_served(*index) && !is_drained(claim))
        .map(|(index, claim)| (index, claim.name_any()))
        .collect()
}

pub(crate) fn claims(parts: Parts<'_>) -> Vec<(i32, Arc<PersistentVolumeClaim>)> {
    let all = &parts.context.stores.claims;
    all.of_cluster(parts.namespace(), &parts.cluster.name_any())
        .into_iter()
        .filter(|claim| claim.metadata.deletion_timestamp.is_none())
        .filter_map(|claim| Some((claim.labels().get(LABEL_GROUP)?.parse().ok()?, claim)))
        .collect()
}
