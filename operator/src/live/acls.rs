//! A user's ACL: the sum of its User and of the AclPolicies that name it.

use super::declared::{objects, rank};
use super::objects::ClusterHandle;
use super::teams;
use crate::resources::outcome::NotApplied;
use crate::security::accounts::acl;
use crate::teams::{Declared, grants};
use rmq_operator_api::{AccessControl, AclPolicy, ConditionReason, User};
use rmq_protocol::body::PolicyInfo;

/// Keeps one team from filling the ACL of another's user.
pub(crate) const TEAM_ENTRIES_MAX: usize = 500;

/// The whole ACL of a user, without the objects that are being deleted.
pub(crate) fn acl_of(
    username: &str,
    handle: ClusterHandle<'_>,
) -> Result<Vec<PolicyInfo>, NotApplied> {
    let user = teams::manager_of::<User>(handle, username).filter(|user| counts(user, handle));
    let policies = objects(handle, Some(username), |policy: &AclPolicy| {
        counts(policy, handle) && (!policy.needs_grant() || fits(policy, handle))
    });
    acl(username, user.as_slice(), &policies).map_err(|why| (ConditionReason::InvalidSpec, why))
}

fn counts(object: &impl Declared, handle: ClusterHandle<'_>) -> bool {
    object.meta().deletion_timestamp.is_none()
        && (!object.needs_grant() || grants::is_granted(object, handle.cluster))
}

/// Whether a policy and the older ones of its namespace for the same user keep to [`TEAM_ENTRIES_MAX`].
pub(crate) fn fits(policy: &AclPolicy, handle: ClusterHandle<'_>) -> bool {
    let precedes = |other: &AclPolicy| {
        other.own_namespace() == policy.own_namespace() && rank(other) <= rank(policy)
    };
    let entries: usize = objects(handle, Some(policy.stored_name()), precedes)
        .iter()
        .flat_map(|other| &other.spec.permissions)
        .map(|permission| permission.topics.len() + permission.groups.len())
        .sum();
    entries <= TEAM_ENTRIES_MAX
}

/// Without access control, brokers have no key to store passwords with.
pub(crate) fn ensure_access_control(handle: ClusterHandle<'_>) -> Result<(), NotApplied> {
    if handle.build().stage().access_control == AccessControl::Disabled {
        let why = "it is applied once the cluster runs with spec.security.accessControl Audit or Enforced";
        return Err((ConditionReason::AccessControlDisabled, why.to_owned()));
    }
    Ok(())
}
