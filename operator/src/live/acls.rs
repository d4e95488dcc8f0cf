//! A user's ACL: the sum of its User and of the AclPolicies that name it.
//!
//! **Invariant:** rights follow from the objects and grants of this moment, whichever object is being reconciled.

use super::declared::{Stored as _, objects, rank};
use super::objects::ClusterHandle;
use super::teams;
use crate::model::{MarkKind, TeamMark};
use crate::resources::outcome::NotApplied;
use crate::security::accounts::acl;
use crate::teams::acl::{Holder, MARK, Rights, Share, UserAcl};
use crate::teams::{Declared, grants};
use kube::ResourceExt as _;
use rmq_admin::{AdminClient, AskError};
use rmq_operator_api::keys::FINALIZER_BROKER_OBJECT;
use rmq_operator_api::{AccessControl, AclPolicy, ConditionReason, User};
use rmq_protocol::body::PolicyInfo;
use std::slice::from_ref;

/// Keeps one team from filling the ACL of another's user.
pub(crate) const TEAM_ENTRIES_MAX: usize = 500;

/// The whole ACL of a user, without the objects that are being deleted.
pub(crate) fn acl_of(
    username: &str,
    handle: ClusterHandle<'_>,
) -> Result<Vec<PolicyInfo>, NotApplied> {
    let user = teams::manager_of::<User>(handle, username).filter(|user| counts(user, handle));
    sum(username, user.as_slice(), handle)
}

fn sum(
    username: &str,
    users: &[User],
    handle: ClusterHandle<'_>,
) -> Result<Vec<PolicyInfo>, NotApplied> {
    let policies = objects(handle, Some(username), |policy: &AclPolicy| {
        counts(policy, handle) && (!policy.needs_grant() || fits(policy, handle))
    });
    acl(username, users, &policies).map_err(|why| (ConditionReason::InvalidSpec, why))
}

/// What to give a user whose `User`, if it has one, is not being applied.
pub(crate) fn rights_of(username: &str, handle: ClusterHandle<'_>) -> Result<Rights, NotApplied> {
    let holder = holder_of(username, handle);
    let mut policies = match holder {
        // A `User` that was never admitted gives nothing.
        Holder::Nobody { .. } => sum(username, &[], handle)?,
        Holder::Owner | Holder::Team { .. } => acl_of(username, handle)?,
    };
    Ok(Rights {
        username: username.to_owned(),
        entries: policies.pop().unwrap_or_default().entries,
        holder,
    })
}

fn holder_of(username: &str, handle: ClusterHandle<'_>) -> Holder {
    let cluster = handle.cluster;
    let user = teams::manager_of::<User>(handle, username);
    if let Some(user) = user.filter(|it| it.metadata.deletion_timestamp.is_none()) {
        if !user.needs_grant() {
            return Holder::Owner;
        }
        let was_admitted = user.finalizers().contains(&FINALIZER_BROKER_OBJECT.into());
        if was_admitted
            && let Some(mark) = grants::mark(cluster, user.own_namespace(), MarkKind::Declared)
        {
            let is_refused = !grants::is_granted(&user, cluster);
            return Holder::Team { mark, is_refused };
        }
    }
    let policies = objects(handle, Some(username), |_: &AclPolicy| true);
    if policies.iter().any(|policy| !policy.needs_grant()) {
        return Holder::Owner;
    }
    let teams = cluster.status.iter().flat_map(|status| &status.teams);
    Holder::Nobody {
        shares: policies.iter().filter_map(|it| share(it, handle)).collect(),
        granted: teams
            .flat_map(|team| &team.namespaces)
            .filter_map(|namespace| grants::mark(cluster, namespace, MarkKind::Shared))
            .collect(),
    }
}

fn share(policy: &AclPolicy, handle: ClusterHandle<'_>) -> Option<Share> {
    let mark = grants::mark(handle.cluster, policy.own_namespace(), MarkKind::Shared)?;
    let entries = acl(&policy.spec.user, &[], from_ref(policy))
        .ok()?
        .pop()?
        .entries;
    let applied = if may_be_on_brokers(policy, handle) {
        entries
    } else {
        Vec::new()
    };
    Some(Share { mark, applied })
}

/// In doubt it is, because a share that cannot be revoked is worse than an equal entry of the owner that ends with it.
fn may_be_on_brokers(policy: &AclPolicy, handle: ClusterHandle<'_>) -> bool {
    let was_admitted = policy
        .finalizers()
        .contains(&FINALIZER_BROKER_OBJECT.into());
    // With these, it has waited for its grant or its cluster, and this is its first write.
    let waits = [
        ConditionReason::NotGranted,
        ConditionReason::ClusterNotFound,
    ]
    .map(|it| it.to_string());
    let was_tried = policy
        .conditions()
        .iter()
        .any(|it| it.type_ == "Ready" && !waits.contains(&it.reason));
    was_admitted && (was_tried || !grants::is_granted(policy, handle.cluster))
}

/// Reads a user's ACL from one master, and writes it back if `edit` changes it.
pub(crate) async fn edit_acl_at(
    admin: &AdminClient,
    master: &str,
    username: &str,
    edit: impl FnOnce(&mut UserAcl),
) -> Result<(), AskError> {
    let stored = admin.acl_at(master, username).await?;
    let mut acl = UserAcl::new(stored.clone());
    edit(&mut acl);
    let edited = acl.policies();
    if edited == stored {
        return Ok(());
    }
    admin.replace_acl_at(master, username, &edited).await
}

/// The marks on one master, each with the name of its user.
pub(crate) async fn marks_at(
    admin: &AdminClient,
    master: &str,
) -> Result<Vec<(String, TeamMark)>, AskError> {
    let mut marks = Vec::new();
    for acl in admin.acls_containing_at(master, MARK).await? {
        if let Some(username) = acl.subject.strip_prefix("User:") {
            let of_user = UserAcl::new(acl.policies).marks.into_iter();
            marks.extend(of_user.map(|mark| (username.to_owned(), mark)));
        }
    }
    Ok(marks)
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
