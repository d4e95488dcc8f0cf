//! The condition `Secured`.
//!
//! **Invariant:** it is true only while every pod denies requests without credentials, and no Secret that
//! this depends on is lost.

use super::Facts;
use super::conditions::{Conditions, Truth};
use crate::model::Obstacle;
use rmq_operator_api::{AccessControl, ConditionReason as R, ConditionType, LinkStage};

pub(super) fn condition(facts: &Facts<'_>, conditions: &mut Conditions<'_>) {
    let seen = &facts.observed.security;
    let (stage, transition) = (seen.status.stage, seen.transition());
    let is_enforced = stage.access_control == AccessControl::Enforced
        && seen.status.verified
        && !seen.rolling
        && seen.loss().is_none();
    let (reason, message) = match (&seen.obstacle, &transition) {
        _ if is_enforced => (
            R::Enforced,
            "clients need credentials, and servers authenticate each other",
        ),
        (Some(Obstacle::Secret(why) | Obstacle::Lost(why) | Obstacle::LostCa(why)), _) => {
            (R::SecretUnavailable, why.as_str())
        }
        (Some(Obstacle::Waiting(why)), Some(_)) | (None, Some(why)) => {
            (R::Transitioning, why.as_str())
        }
        (_, None) => match stage.access_control {
            AccessControl::Enforced => (
                R::Transitioning,
                "no server has completed a TLS handshake yet",
            ),
            AccessControl::Audit => (
                R::AuditOnly,
                "the cluster is open: requests that would be denied are only logged",
            ),
            AccessControl::Disabled if stage.links == LinkStage::Disabled => (
                R::Open,
                "the cluster is open: whoever reaches it can read, write, administer and act as a server; \
                 see spec.security",
            ),
            AccessControl::Disabled if !seen.requested => (
                R::Open,
                "the cluster is open: replication and elections use mutual TLS, but whoever reaches it can read, \
                 write, administer and register a broker; see spec.security",
            ),
            AccessControl::Disabled => (
                R::Open,
                "the cluster is open: servers authenticate each other, but any client can read, write and \
                 administer; see spec.security.accessControl",
            ),
        },
    };
    conditions.set(
        ConditionType::Secured,
        Truth::of(is_enforced),
        reason,
        message,
    );
}
