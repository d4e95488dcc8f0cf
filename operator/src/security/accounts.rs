//! `User` and `AclPolicy` objects in the form that brokers take.
//!
//! **Invariant:** permissions are checked by the brokers' own code, so an invalid one is reported before it is sent.

use super::passwords::Passwords;
use rmq_operator_api::{AclPolicy, Permission, PermissionDecision, User, UserType};
use rmq_protocol::body::{PolicyEntryInfo, PolicyInfo, UserInfo};

/// The ACL of `username`: the permissions of those `users` and `policies` that name it.
pub fn acl(
    username: &str,
    users: &[User],
    policies: &[AclPolicy],
) -> Result<Vec<PolicyInfo>, String> {
    let users = users.iter().filter(|user| user.username() == username);
    let policies = policies
        .iter()
        .filter(|policy| policy.spec.user == username);
    let permissions = users
        .flat_map(|user| &user.spec.permissions)
        .chain(policies.flat_map(|policy| &policy.spec.permissions));
    let mut entries = Vec::new();
    for permission in permissions {
        entries.extend(entries_of(permission)?);
    }
    let policy = (!entries.is_empty()).then_some(PolicyInfo {
        policy_type: None,
        entries,
    });
    let acl = rmq_auth::Acl::new(policy.as_slice())
        .map_err(|error| format!("the permissions of user {username} are invalid: {error}"))?;
    Ok(acl.policies())
}

fn entries_of(permission: &Permission) -> Result<Vec<PolicyEntryInfo>, String> {
    let topics = permission.topics.iter().map(|name| format!("Topic:{name}"));
    let groups = permission.groups.iter().map(|name| format!("Group:{name}"));
    let cluster = permission.cluster.then(|| "Cluster:*".to_owned());
    let decision = match permission.decision {
        PermissionDecision::Allow => "Allow",
        PermissionDecision::Deny => "Deny",
    };
    let entry = |resource| PolicyEntryInfo {
        resource,
        actions: permission.actions.iter().map(ToString::to_string).collect(),
        source_ips: permission.source_ips.clone(),
        decision: decision.to_owned(),
    };
    let entries: Vec<_> = topics.chain(groups).chain(cluster).map(entry).collect();
    if entries.is_empty() {
        return Err(rmq_operator_api::rules::PERMISSION_NEEDS_RESOURCE.to_owned());
    }
    Ok(entries)
}

/// The user as brokers should have it at `now`.
pub fn user_info(user: &User, passwords: &Passwords, now: i64) -> UserInfo {
    let overlap = passwords.overlap(user, now);
    let kind = match user.spec.kind {
        UserType::Normal => "Normal",
        UserType::Super => "Super",
    };
    let status = if user.spec.enabled {
        "enable"
    } else {
        "disable"
    };
    UserInfo {
        username: user.username().to_owned(),
        password: Some(passwords.newest().to_owned()),
        user_type: Some(kind.to_owned()),
        user_status: Some(status.to_owned()),
        previous_password: overlap.as_ref().map(|overlap| overlap.password.to_owned()),
        previous_password_expires_at: overlap.map(|overlap| overlap.until.saturating_mul(1000)),
    }
}
