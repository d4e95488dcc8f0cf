//! The steps that write a cluster's Secrets and its security stage.
//!
//! **Invariant:** Secrets are written in order, each over the version that was compared. So no server gets a
//! certificate whose CA was not stored.

use super::{Executor, StepError};
use crate::live::objects::ClusterHandle;
use crate::live::secret::{SecretError, SecretUpdate};
use crate::live::security::Secrets;
use crate::live::servers::Servers;
use kube::Resource as _;
use rmq_operator_api::{SecurityStage, SecurityStatus};

impl Executor<'_> {
    /// Compares again, because neither a step nor the observed state may hold a key.
    pub(super) async fn apply_secrets(&self) -> Result<(), StepError> {
        let handle = self.handle;
        let secrets = Secrets::compare(handle, &self.observed.security).await;
        if let Some(request) = &secrets.certificate {
            let cluster = handle.cluster.object_ref(&());
            let applied = handle.context.ensure(handle.namespace(), request, &cluster);
            applied.await.map_err(|error| SecretError::Unusable {
                name: request.name.clone(),
                problem: format!(
                    "cannot request it from cert-manager, which must be installed: {error}"
                ),
            })?;
        }
        for update in secrets.updates {
            Box::pin(write_secret(handle, update)).await?;
        }
        secrets.error.map_or(Ok(()), |error| Err(error.into()))
    }

    pub(super) async fn set_security_stage(&self, stage: SecurityStage) -> Result<(), StepError> {
        let ClusterHandle { context, cluster } = self.handle;
        let before = cluster.status.as_ref();
        let mut status = before.cloned().unwrap_or_default();
        status.security = Some(SecurityStatus {
            stage,
            ..self.observed.security.status.clone()
        });
        context.write_status(cluster, before, &status).await?;
        Ok(())
    }
}

pub(crate) async fn write_secret(
    handle: ClusterHandle<'_>,
    mut update: SecretUpdate<'_>,
) -> Result<(), SecretError> {
    let has_replaced = update.stored.put(&update.edited).await?;
    if has_replaced && update.refreshes_pods {
        Servers::of(handle).refresh(&update.stored).await;
    }
    if let Some((reason, text)) = &update.event {
        let cluster = handle.cluster.object_ref(&());
        let events = &handle.context.events;
        events.tell(&cluster, *reason, text).await;
    }
    Ok(())
}
