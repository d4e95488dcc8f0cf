//! The Secrets of a cluster, and the next stage of its TLS and access control.
//!
//! **Invariant:** the stage advances only when no pod is left at an earlier one. A Secret that cannot be provided
//! stops the advance and nothing else.

use super::Draft;
use crate::model::{Change, Desired, Obstacle, SecuritySeen, Step};
use crate::security::stage::is_stricter;
use rmq_operator_api::{LinkStage, SecurityStage};

pub(crate) fn secrets(seen: &SecuritySeen, desired: &Desired) -> Option<Step> {
    (seen.secrets_outdated && seen.manages_secrets(desired)).then_some(Step::ApplySecrets)
}

/// Asks for consent to a new CA in place of a lost one.
pub(super) fn request(draft: &mut Draft<'_>) {
    let seen = &draft.observed.security;
    if matches!(seen.obstacle, Some(Obstacle::LostCa(_))) {
        let trusted = seen.status.trusted_cas.iter().cloned().collect();
        let loss =
            "clients that verify the servers are locked out unless they load the new CA in time";
        draft.request(&Change::ReplaceCa { trusted }, loss);
    }
}

pub(crate) fn stage(seen: &SecuritySeen, desired: &Desired) -> Option<Step> {
    let stage = advance(seen, desired).unwrap_or(seen.status.stage);
    (stage != seen.stored).then_some(Step::SetSecurityStage(stage))
}

fn advance(seen: &SecuritySeen, desired: &Desired) -> Option<SecurityStage> {
    if desired.faulty || desired.old_server.is_some() || !seen.manages_secrets(desired) {
        return None;
    }
    if seen.is_new {
        return Some(seen.target);
    }
    let next = seen.next_stage()?;
    let is_supported = seen.status.verified || next.links == LinkStage::Accept;
    let is_prepared = seen.obstacle.is_none() && is_supported && seen.servers_ready;
    (is_prepared || !is_stricter(next, seen.status.stage)).then_some(next)
}
