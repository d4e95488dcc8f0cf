//! Which grant applies to a namespace.
//!
//! **Invariant:** a grant is in force only while both the spec and the status have it. It leaves the status only
//! when its users are disabled on every group, so a withdrawal depends on no object of the team.

use super::{AdmissionError, Declared};
use rmq_operator_api::{AccessControl, RocketMQCluster, TeamGrant, TeamStatus};

/// The grant that `spec.teams` has for a namespace.
pub fn grant_of<'a>(
    teams: &'a [TeamGrant],
    namespace: &str,
) -> Result<&'a TeamGrant, AdmissionError> {
    teams
        .iter()
        .find(|grant| lists(&grant.namespaces, namespace))
        .ok_or_else(|| AdmissionError::NoGrant {
            namespace: namespace.to_owned(),
        })
}

/// The grant in force for a namespace.
pub(crate) fn in_force<'a>(
    cluster: &'a RocketMQCluster,
    namespace: &str,
) -> Result<&'a TeamGrant, AdmissionError> {
    let grant = grant_of(&cluster.spec.teams, namespace)?;
    if accepted_for(cluster, namespace).any(|team| team.prefix == grant.prefix) {
        Ok(grant)
    } else {
        Err(AdmissionError::GrantNotAccepted)
    }
}

/// Whether a team's object keeps to the rules of a grant in force. Ceilings are not checked.
pub(crate) fn is_granted(object: &impl Declared, cluster: &RocketMQCluster) -> bool {
    in_force(cluster, object.own_namespace()).is_ok_and(|grant| object.confined(grant).is_ok())
}

/// Whether an object may compete for its name: it belongs to the cluster's owner, or to the team that owns the name.
pub(crate) fn may_name(object: &impl Declared, cluster: &RocketMQCluster) -> bool {
    let owns_name = |team: &TeamStatus| object.stored_name().starts_with(&team.prefix);
    !object.needs_grant() || accepted_for(cluster, object.own_namespace()).any(owns_name)
}

/// Why the brokers do not keep a cluster's teams apart.
pub fn warning(cluster: &RocketMQCluster) -> Option<String> {
    let security = cluster.spec.security.as_ref();
    let is_enforced = security
        .is_some_and(|spec| spec.authorization && spec.access_control == AccessControl::Enforced);
    let text = "only accessControl: Enforced, with authorization, keeps teams' clients apart";
    (!is_enforced && !cluster.spec.teams.is_empty()).then(|| text.to_owned())
}

fn accepted_for<'a>(
    cluster: &'a RocketMQCluster,
    namespace: &str,
) -> impl Iterator<Item = &'a TeamStatus> {
    let accepted = cluster.status.iter().flat_map(|status| &status.teams);
    accepted.filter(move |team| lists(&team.namespaces, namespace))
}

fn lists(namespaces: &[String], namespace: &str) -> bool {
    namespaces.iter().any(|listed| listed == namespace)
}
