//! What the brokers' users lose when a grant is withdrawn, and regain when it returns.
//!
//! **Invariant:** a mark is written before the change that it records and removed after the one that it asks for, so
//! a step may end after any request. Super users, and those that a permitted object declares, keep their status.

use crate::live::acls::{edit_acl_at, marks_at, rights_of};
use crate::live::masters::on_every_master;
use crate::live::objects::ClusterHandle;
use crate::live::teams::manager_of;
use crate::model::{MarkKind, TeamMark};
use crate::resources::outcome::Outcome;
use crate::resources::user::{is_enabled, set_enabled};
use crate::teams::{Declared as _, grants};
use rmq_admin::{AdminClient, AskError};
use rmq_operator_api::User;
use std::collections::BTreeSet;

/// Ends the accounts and shares of the namespaces that have lost this prefix.
pub(super) async fn withdraw(handle: ClusterHandle<'_>, prefix: &str) -> Outcome {
    let admin = &handle.identified_admin().await;
    on_every_master(handle, |master| withdraw_at(handle, admin, master, prefix)).await
}

async fn withdraw_at(
    handle: ClusterHandle<'_>,
    admin: &AdminClient,
    master: String,
    prefix: &str,
) -> Result<(), AskError> {
    let teams = &handle.cluster.spec.teams;
    let is_lost = |mark: &TeamMark| {
        mark.prefix == prefix && mark.kind != MarkKind::Suspended && !mark.is_granted(teams)
    };
    let mut lost = marks_at(admin, &master).await?;
    lost.retain(|(_, mark)| is_lost(mark));
    let suspension = suspension(handle, prefix, &lost);
    for user in admin.users_at(&master).await? {
        let name = user.username.as_str();
        if !name.starts_with(prefix)
            || !is_enabled(&user)
            || user.user_type.as_deref() == Some("Super")
        {
            continue;
        }
        let was_declared = lost
            .iter()
            .any(|(user, mark)| user == name && mark.kind == MarkKind::Declared);
        match manager_of::<User>(handle, name) {
            Some(object)
                if !object.needs_grant() || grants::is_granted(&object, handle.cluster) =>
            {
                continue;
            }
            Some(object) if grants::in_force(handle.cluster, object.own_namespace()).is_err() => {}
            _ if was_declared => {}
            _ if suspension.is_empty() => continue,
            _ => {
                edit_acl_at(admin, &master, name, |acl| {
                    acl.marks.extend(suspension.clone());
                })
                .await?;
            }
        }
        set_enabled(admin, &master, name, false).await?;
    }
    for (name, mark) in &lost {
        if mark.kind == MarkKind::Declared {
            edit_acl_at(admin, &master, name, |acl| {
                acl.marks.retain(|it| it != mark);
            })
            .await?;
        } else if let Ok(rights) = rights_of(name, handle) {
            // Otherwise an object of the owner is invalid and reports that. The mark stays, so this step is repeated.
            edit_acl_at(admin, &master, name, |acl| acl.give(&rights)).await?;
        }
    }
    Ok(())
}

/// The marks for the undeclared users under a prefix. There are none while one of its namespaces keeps the grant.
fn suspension(
    handle: ClusterHandle<'_>,
    prefix: &str,
    lost: &[(String, TeamMark)],
) -> BTreeSet<TeamMark> {
    let teams = &handle.cluster.spec.teams;
    let grant = teams.iter().find(|grant| grant.prefix == prefix);
    let stays =
        |namespace: &String| grant.is_some_and(|grant| grant.namespaces.contains(namespace));
    let accepted = handle.cluster.status.iter().flat_map(|it| &it.teams);
    let mut departed: Vec<&String> = accepted
        .filter(|team| team.prefix == prefix && !team.namespaces.iter().any(stays))
        .flat_map(|team| &team.namespaces)
        .collect();
    if grant.is_none() {
        departed.extend(lost.iter().map(|(_, mark)| &mark.namespace));
    }
    let mark = |namespace: &String| TeamMark {
        kind: MarkKind::Suspended,
        prefix: prefix.to_owned(),
        namespace: namespace.clone(),
    };
    departed.into_iter().map(mark).collect()
}

/// Enables the users that the withdrawal of this prefix suspended.
pub(super) async fn resume(handle: ClusterHandle<'_>, prefix: &str) -> Outcome {
    let admin = &handle.identified_admin().await;
    let is_suspension =
        &|mark: &TeamMark| mark.kind == MarkKind::Suspended && mark.prefix == prefix;
    on_every_master(handle, |master| async move {
        for (name, mark) in marks_at(admin, &master).await? {
            if !is_suspension(&mark) || !mark.is_granted(&handle.cluster.spec.teams) {
                continue;
            }
            if manager_of::<User>(handle, &name).is_none_or(|user| user.spec.enabled) {
                set_enabled(admin, &master, &name, true).await?;
            }
            edit_acl_at(admin, &master, &name, |acl| {
                acl.marks.retain(|it| !is_suspension(it));
            })
            .await?;
        }
        Ok(())
    })
    .await
}
