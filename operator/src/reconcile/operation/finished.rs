//! What becomes of an operation after its end.
//!
//! **Invariant:** neither applying its manifest again nor restoring it from a backup repeats it. The object is the
//! record that it ran, so it expires only if its name was generated: no manifest can bring that name back.

use super::{Standing, passed};
use crate::build::Kind;
use crate::reconcile::broker_object::with_stalled;
use crate::runtime::context::{Context, ReconcileError};
use crate::runtime::control::Again;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::PropagationPolicy;
use rmq_operator_api::keys::ANNOTATION_OUTCOME;
use rmq_operator_api::{ConditionReason, Operation, OperationPhase};
use serde_json::json;
use std::time::Duration;

pub(super) async fn keep_or_expire(
    operation: &Operation,
    context: &Context,
    finished: Timestamp,
) -> Result<Again, ReconcileError> {
    let namespace = operation.namespace().unwrap_or_default();
    let name = operation.name_any();
    let ttl = operation.spec.ttl_after_finished.get();
    let expires = has_generated_name(operation);
    let left = ttl.saturating_sub(passed(Timestamp::now(), finished));
    if expires && left.is_zero() {
        let uid = operation.uid().unwrap_or_default();
        let policy = PropagationPolicy::Background;
        let writer = &context.writer;
        writer
            .delete(&namespace, Kind::Operation, &name, &uid, policy)
            .await?;
        return Ok(context.succeeded(operation, None));
    }
    // An earlier release wrote only `Ready`, with which Flux and Argo CD would wait for ever.
    if let Some(old) = &operation.status
        && old.phase == Some(OperationPhase::Failed)
        && let [ready] = old.conditions.as_slice()
    {
        let mut status = old.clone();
        status.conditions = with_stalled(ready.clone(), Some(ConditionReason::Failing));
        context.write_status(operation, Some(old), &status).await?;
    }
    // Backup tools restore annotations, and drop the status.
    if !operation.annotations().contains_key(ANNOTATION_OUTCOME) {
        let phase = operation.status.as_ref().and_then(|status| status.phase);
        // With the UID, so that a new operation of the same name is not marked.
        let metadata = json!({"uid": operation.uid(), "annotations": {ANNOTATION_OUTCOME: phase}});
        let patch = json!({"metadata": metadata});
        context
            .writer
            .merge(&namespace, Kind::Operation, &name, &patch)
            .await?;
    }
    Ok(context.succeeded(operation, expires.then(|| left + Duration::from_secs(1))))
}

/// A manifest may have both fields, and then `name` counts. The API server appends five characters to at most 58.
fn has_generated_name(operation: &Operation) -> bool {
    let Some(prefix) = operation.metadata.generate_name.as_deref() else {
        return false;
    };
    let name = operation.name_any();
    let suffix = name.strip_prefix(prefix.get(..58).unwrap_or(prefix));
    suffix.is_some_and(|suffix| suffix.len() == 5)
}

/// How the operation ended of which this one is a copy.
pub(super) fn earlier_outcome(operation: &Operation) -> Option<Standing> {
    let outcome = operation.annotations().get(ANNOTATION_OUTCOME);
    let outcome = outcome.filter(|_| !operation.has_started())?;
    let text = format!(
        "this is a copy of an operation that has ended; to run it again, create one without the \
         annotation {ANNOTATION_OUTCOME}"
    );
    Some(match OperationPhase::from_word(outcome) {
        Some(OperationPhase::Succeeded) => Standing::Succeeded(text),
        _ => Standing::Failed(ConditionReason::NotReady, text),
    })
}
