//! The first part of a cluster's reconcile: its Secrets, and the stage that its pod templates get.
//!
//! An ordinary rollout carries each stage out. Pods mount a copy of the issued certificate, which follows a new CA in
//! three steps, confirmed by handshakes. The decisions are in `operator/src/security`, which `rocketmq up` shares.
//!
//! **Invariant:** templates are built only from a stage that is stored in the status, and that stage advances only
//! when no pod is left at an earlier one. A Secret that cannot be provided stops the advance and nothing else.

use crate::live::objects::Parts;
use crate::live::secret::{SecretError, now, time};
use crate::live::servers::Servers;
use crate::live::{accounts, certificates};
use crate::model::{Desired, Obstacle, SecuritySeen};
use crate::runtime::context::{ReconcileError, key};
use crate::security::stage;
use kube::Resource as _;
use rmq_operator_api::{
    AccessControl, EventReason, LinkStage, Problem, SecurityStage, SecurityStatus,
    internal_tls_conflicts,
};

/// The fields of a manifest that the TLS of its running servers rules out.
pub(crate) fn problems(parts: Parts<'_>) -> Vec<Problem> {
    let mut conflicts = internal_tls_conflicts(&parts.cluster.spec);
    if parts.build().stage().links == LinkStage::Disabled || Servers::of(parts).is_new() {
        conflicts.clear();
    }
    conflicts
}

/// The stage at which the cluster will come to rest.
pub(crate) fn final_stage(parts: Parts<'_>) -> SecurityStage {
    starting_point(parts, &Servers::of(parts)).target
}

fn starting_point(parts: Parts<'_>, servers: &Servers<'_>) -> SecuritySeen {
    let spec = &parts.cluster.spec;
    let stored = parts
        .cluster
        .status
        .as_ref()
        .and_then(|status| status.security.clone());
    // A restore from a backup loses the status. The templates still say what runs.
    let status = stored.unwrap_or_else(|| {
        let stage = servers.stages().next().unwrap_or_default();
        SecurityStatus {
            stage,
            verified: stage.links >= LinkStage::Dial,
            ..SecurityStatus::default()
        }
    });
    let tls_by_default = if servers.is_new() {
        parts.context.stores.supports_security() && internal_tls_conflicts(spec).is_empty()
    } else {
        status.stage.links != LinkStage::Disabled
    };
    SecuritySeen {
        target: stage::target(spec, tls_by_default),
        rolling: servers.stages().any(|stage| stage != status.stage),
        requested: spec.security.is_some(),
        obstacle: None,
        status,
    }
}

/// Provides the Secrets and decides on the stage. Returns none after storing a new stage, which ends this reconcile.
pub(crate) async fn reconcile(
    parts: Parts<'_>,
    desired: &Desired,
) -> Result<Option<SecuritySeen>, ReconcileError> {
    let servers = Servers::of(parts);
    let mut seen = starting_point(parts, &servers);
    if seen.status.stage.links.max(seen.target.links) == LinkStage::Disabled {
        seen.status = SecurityStatus::default();
    } else if !desired.paused && !desired.is_let_go() {
        // A mistake elsewhere in the manifest must not let the certificate of a running cluster expire.
        if (!desired.faulty || seen.status.verified)
            && let Err(error) = Box::pin(provide(parts, &servers, &mut seen)).await
        {
            seen.obstacle = Some(Obstacle::Secret(error.to_string()));
        }
        if !desired.faulty {
            seen.status.stage = decide(parts, &servers, &mut seen);
        }
    }
    if seen.status.stage == parts.build().stage() {
        return Ok(Some(seen));
    }
    let (context, cluster) = (parts.context, parts.cluster);
    let note = format!(
        "pod templates now have {}",
        stage::describe(seen.status.stage)
    );
    let mut status = cluster.status.clone().unwrap_or_default();
    status.security = Some(seen.status);
    context
        .write_status(cluster, cluster.status.as_ref(), &status)
        .await?;
    context
        .events
        .tell(
            &cluster.object_ref(&()),
            EventReason::SecurityStageChanged,
            &note,
        )
        .await;
    Ok(None)
}

async fn provide(
    parts: Parts<'_>,
    servers: &Servers<'_>,
    seen: &mut SecuritySeen,
) -> Result<(), SecretError> {
    if !parts.context.stores.supports_security() {
        return Err(SecretError::NotInstalled);
    }
    let installed = Box::pin(certificates::reconcile(parts, servers, now())).await?;
    let status = &mut seen.status;
    status.certificate_expires_at = Some(time(installed.material.expires_at()));
    status.trusted_cas = installed.material.ca_fingerprints().into_iter().collect();
    seen.obstacle = installed.waiting.map(Obstacle::Waiting);
    if status.stage.access_control.max(seen.target.access_control) != AccessControl::Disabled {
        let is_in_use = status.verified && status.stage.access_control != AccessControl::Disabled;
        accounts::provide_users_key(parts, is_in_use).await?;
        accounts::publish_admins(parts).await?;
    }
    // At `Accept` the image may still be any, so it is checked until the cluster moves on.
    status.verified &= status.stage.links >= LinkStage::Dial;
    if status.verified {
        return Ok(());
    }
    if servers.image_lacks_tls().await {
        seen.obstacle = Some(Obstacle::UnsupportedImage);
    } else if let Some(tls) = parts.context.admin.identity(&key(parts.cluster)) {
        match servers.handshake(&tls).await {
            Ok(pods) => status.verified = pods > 0,
            Err(why) => {
                seen.obstacle = Some(Obstacle::Waiting(format!("no TLS connection to {why}")));
            }
        }
    }
    Ok(())
}

/// The stage for the pod templates from now on.
fn decide(parts: Parts<'_>, servers: &Servers<'_>, seen: &mut SecuritySeen) -> SecurityStage {
    let current = seen.status.stage;
    if servers.is_new() {
        return seen.target;
    }
    if seen.keeps_plain_image() {
        // From here, a later rollout to an image with TLS works beside the old pods.
        return SecurityStage {
            links: LinkStage::Accept,
            ..SecurityStage::default()
        };
    }
    let next = stage::next(current, seen.target);
    // Pods that are at `next` already are those that a change which is now taken back never reached.
    if servers
        .stages()
        .any(|stage| stage != current && stage != next)
    {
        return current;
    }
    if !stage::is_stricter(next, current) {
        return next;
    }
    if next.access_control == AccessControl::Enforced && seen.obstacle.is_none() {
        seen.obstacle = accounts::first_unready(parts).map(|object| {
            Obstacle::Waiting(format!("access control is enforced once {object} is Ready"))
        });
    }
    let is_supported = seen.status.verified || next.links == LinkStage::Accept;
    if seen.obstacle.is_none() && is_supported && servers.are_ready() {
        next
    } else {
        current
    }
}
