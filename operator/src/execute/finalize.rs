//! The finalizer of a cluster: whether a deletion comes to us first.
//!
//! **Invariant:** nobody else's entry is lost. Ours is added by the API server, whatever others write meanwhile;
//! it is taken out with the version that was read. What a deletion does is decided by the plan.

use crate::build::Kind;
use crate::runtime::context::{Context, ReconcileError};
use kube::ResourceExt as _;
use rmq_operator_api::RocketMQCluster;
use rmq_operator_api::keys::{FINALIZER_CLUSTER, MANAGER_OBJECTS};
use serde_json::json;

/// Sees to it that a deletion comes here first.
pub(super) async fn add(
    context: &Context,
    cluster: &RocketMQCluster,
) -> Result<(), ReconcileError> {
    if cluster.finalizers().contains(&FINALIZER_CLUSTER.into()) {
        return Ok(());
    }
    // With its UID: a cluster that is gone is not made again by this.
    let part = json!({"metadata": {"uid": cluster.uid(), "finalizers": [FINALIZER_CLUSTER]}});
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let object = (Kind::RocketMQCluster, name.as_str());
    let writer = &context.writer;
    writer
        .apply_part(&namespace, object, MANAGER_OBJECTS, part)
        .await?;
    context.metrics.wrote("RocketMQCluster");
    Ok(())
}

/// Lets the object go; what it owns is collected after it.
pub(super) async fn release(
    context: &Context,
    cluster: &RocketMQCluster,
) -> Result<(), ReconcileError> {
    let (kind, without) = (Kind::RocketMQCluster, (FINALIZER_CLUSTER, false));
    if context.set_finalizer(kind, cluster, without).await? {
        context.metrics.wrote("RocketMQCluster");
    }
    Ok(())
}
