//! The first round of a cluster's reconcile: its Secrets, and then the security stage of its pod templates.
//!
//! It comes first because the rest cannot be observed without it: the operator needs the certificate to reach the
//! servers, and the stage to build the objects that it compares. An ordinary rollout carries each stage out.
//!
//! **Invariant:** templates are built only from a stage that is stored in the status.

use crate::execute::{Executor, StepError};
use crate::live::objects::ClusterHandle;
use crate::live::servers::Servers;
use crate::model::{Desired, Observed, Obstacle, SecuritySeen};
use crate::observe::security::{add_accounts, add_handshakes, add_secrets, stages};
use crate::plan;
use crate::runtime::context::ReconcileError;
use rmq_operator_api::{LinkStage, Problem, internal_tls_conflicts};

/// Returns none after storing a new stage, which ends this reconcile.
pub(crate) async fn reconcile(
    handle: ClusterHandle<'_>,
    desired: &Desired,
) -> Result<Option<SecuritySeen>, ReconcileError> {
    let mut observed = Box::<Observed>::default();
    observed.security = stages(handle);
    if observed.security.manages_secrets(desired) {
        reconcile_secrets(handle, desired, &mut observed).await;
        Box::pin(add_handshakes(handle, &mut observed.security)).await;
        add_accounts(handle, &mut observed.security);
    }
    let Some(step) = plan::security::stage(&observed.security, desired) else {
        return Ok(Some(observed.security));
    };
    let execution = Executor::new(handle, desired, &observed).run(&[step]).await;
    execution.into_api_result().map(|()| None)
}

async fn reconcile_secrets(handle: ClusterHandle<'_>, desired: &Desired, observed: &mut Observed) {
    add_secrets(handle, &mut observed.security).await;
    let Some(step) = plan::security::secrets(&observed.security, desired) else {
        return;
    };
    let execution = Executor::new(handle, desired, observed).run(&[step]).await;
    // No watch reports a Secret, so no other reconcile would follow from the write.
    add_secrets(handle, &mut observed.security).await;
    if let Some(failure) = execution.failed_changes().next() {
        observed.security.obstacle = Some(match &failure.error {
            StepError::Secret(error) => error.into(),
            error => Obstacle::Secret(error.to_string()),
        });
    }
}

/// The fields of a manifest that the TLS of its running servers rules out.
pub(crate) fn problems(handle: ClusterHandle<'_>) -> Vec<Problem> {
    let mut conflicts = internal_tls_conflicts(&handle.cluster.spec);
    if handle.build().stage().links == LinkStage::Disabled || Servers::of(handle).is_new() {
        conflicts.clear();
    }
    conflicts
}
