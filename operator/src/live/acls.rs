//! A user's ACL: the sum of its User and of the AclPolicies that name it.

use super::declared::{objects, rank};
use super::objects::Parts;
use super::teams;
use crate::resources::outcome::NotApplied;
use crate::security::accounts::acl;
use crate::teams::Declared as _;
use rmq_operator_api::{AccessControl, AclPolicy, ConditionReason, User};
use rmq_protocol::body::PolicyInfo;

/// Keeps one team from filling the ACL of another's user.
pub(crate) const TEAM_ENTRIES_MAX: usize = 500;

/// The whole ACL of a user, without the objects that are being deleted.
pub(crate) fn acl_of(username: &str, parts: Parts<'_>) -> Result<Vec<PolicyInfo>, NotApplied> {
    let mut users = teams::named::<User>(parts, username);
    users.truncate(1);
    users.retain(|it| it.metadata.deletion_timestamp.is_none());
    users.retain(|it| !it.is_guest() || teams::is_granted(it, parts.cluster));
    let policies = objects(parts, Some(username), |it: &AclPolicy| {
        it.metadata.deletion_timestamp.is_none()
            && (!it.is_guest() || (teams::is_granted(it, parts.cluster) && fits(it, parts)))
    });
    acl(username, &users, &policies).map_err(|why| (ConditionReason::InvalidSpec, why))
}

/// Whether a policy and the older ones of its namespace for the same user keep to [`TEAM_ENTRIES_MAX`].
pub(crate) fn fits(policy: &AclPolicy, parts: Parts<'_>) -> bool {
    let counts = |it: &AclPolicy| it.origin() == policy.origin() && rank(it) <= rank(policy);
    let all = objects(parts, Some(policy.stored_name()), counts);
    let all = all.iter().flat_map(|it| &it.spec.permissions);
    let entries: usize = all.map(|it| it.topics.len() + it.groups.len()).sum();
    entries <= TEAM_ENTRIES_MAX
}

/// Without access control, brokers have no key to store passwords with.
pub(crate) fn ensure_access_control(parts: Parts<'_>) -> Result<(), NotApplied> {
    if parts.build().stage().access_control == AccessControl::Disabled {
        let why = "it is applied once the cluster runs with spec.security.accessControl Audit or Enforced";
        return Err((ConditionReason::AccessControlDisabled, why.to_owned()));
    }
    Ok(())
}
