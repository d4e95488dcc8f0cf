//! Reads how far a cluster has come with TLS and access control.

use crate::live::accounts;
use crate::live::objects::ClusterHandle;
use crate::live::secret::time;
use crate::live::security::Secrets;
use crate::live::servers::Servers;
use crate::model::{Obstacle, SecuritySeen};
use crate::runtime::context::key;
use crate::security::stage;
use rmq_operator_api::{AccessControl, LinkStage, SecurityStatus, internal_tls_conflicts};

/// The stages of the status, the pods and the spec. It costs no request.
pub(crate) fn stages(handle: ClusterHandle<'_>) -> SecuritySeen {
    let spec = &handle.cluster.spec;
    let servers = Servers::of(handle);
    let running: Vec<_> = servers.stages().collect();
    let is_new = servers.is_new();
    let status = handle.cluster.status.as_ref();
    let stored = status.and_then(|status| status.security.clone());
    // A restore from a backup loses the status. The templates still say what runs.
    let status = stored.unwrap_or_else(|| {
        let stage = running.first().copied().unwrap_or_default();
        SecurityStatus {
            stage,
            verified: stage.links >= LinkStage::Dial,
            ..SecurityStatus::default()
        }
    });
    let tls_by_default = if is_new {
        handle.context.stores.supports_security() && internal_tls_conflicts(spec).is_empty()
    } else {
        status.stage.links != LinkStage::Disabled
    };
    let mut seen = SecuritySeen {
        stored: handle.build().stage(),
        target: stage::target(spec, tls_by_default),
        rolling: running.iter().any(|stage| *stage != status.stage),
        requested: spec.security.is_some(),
        servers_ready: servers.are_ready(),
        secrets_outdated: false,
        obstacle: None,
        is_new,
        running,
        status,
    };
    if !seen.uses_tls() {
        seen.status = SecurityStatus::default();
    }
    seen
}

/// Adds the state of the Secrets, and loads the operator's own certificate from them.
pub(crate) async fn add_secrets(handle: ClusterHandle<'_>, seen: &mut SecuritySeen) {
    let secrets = Secrets::compare(handle, seen).await;
    seen.secrets_outdated = secrets.certificate.is_some() || !secrets.updates.is_empty();
    if let Some(material) = &secrets.installed {
        seen.status.certificate_expires_at = Some(time(material.expires_at()));
        seen.status.trusted_cas = material.ca_fingerprints().into_iter().collect();
    }
    seen.obstacle = match secrets.error {
        Some(error) => Some(Obstacle::from(&error)),
        None => secrets.waiting.map(Obstacle::Waiting),
    };
}

/// Adds whether the servers complete a TLS handshake, once they have their Secrets.
pub(crate) async fn add_handshakes(handle: ClusterHandle<'_>, seen: &mut SecuritySeen) {
    if matches!(seen.obstacle, Some(Obstacle::Secret(_))) || seen.loss().is_some() {
        return;
    }
    // At `Accept` no server depends on TLS yet, so it is checked until the cluster moves on.
    seen.status.verified &= seen.status.stage.links >= LinkStage::Dial;
    if seen.status.verified {
        return;
    }
    let servers = Servers::of(handle);
    if let Some(tls) = handle.context.admin.identity(&key(handle.cluster)) {
        match servers.handshake(&tls).await {
            Ok(pods) => seen.status.verified = pods > 0,
            Err(why) => {
                seen.obstacle = Some(Obstacle::Waiting(format!("no TLS connection to {why}")));
            }
        }
    }
}

/// Adds a User or AclPolicy whose clients the next stage would lock out.
pub(crate) fn add_accounts(handle: ClusterHandle<'_>, seen: &mut SecuritySeen) {
    let enforces_next = seen.next_stage().is_some_and(|next| {
        next.access_control == AccessControl::Enforced
            && stage::is_stricter(next, seen.status.stage)
    });
    if enforces_next && seen.obstacle.is_none() {
        seen.obstacle = accounts::first_unready(handle).map(|object| {
            Obstacle::Waiting(format!("access control is enforced once {object} is Ready"))
        });
    }
}
