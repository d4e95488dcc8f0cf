//! Teams' grants on Kubernetes: their objects, their ledger, their status and their withdrawal.
//!
//! **Invariant:** a grant is in force only while both the spec and the status have it. It leaves the status only
//! when its users are disabled on every group, so a withdrawal depends on no object of the team.

use super::broker_object::on_every_master;
use super::lifecycle::{BrokerResource, NotApplied, in_force, objects_in};
use super::{acl_policy::ensure_access_control, user::unless_unsupported};
use crate::run::cluster::objects::Parts;
use crate::run::runtime::context::key;
use crate::teams::{Claim, Declared, Ledger, grant_of};
use rmq_admin::{AdminClient, AskError};
use rmq_operator_api::{
    ConditionReason, RocketMQCluster, TeamGrant, TeamStatus, User, team_problems,
};
use rmq_protocol::body::{QuotaKind, UserInfo};
use std::{sync::Arc, time::Duration};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

/// What the operator remembers of one cluster's teams. A restart reads it from the brokers again.
#[derive(Default)]
pub(crate) struct Books {
    reading: Mutex<Reading>,
    /// Held while a team's part of an ACL is read and replaced.
    pub(super) acl_edit: Mutex<()>,
}

#[derive(Default)]
struct Reading {
    ledger: Ledger,
    due: Option<Instant>,
    was_ever_complete: bool,
    failure: Option<String>,
}

impl Books {
    pub(super) fn of(parts: Parts<'_>) -> Arc<Self> {
        Arc::clone(
            parts
                .context
                .teams
                .lock()
                .entry(key(parts.cluster))
                .or_default(),
        )
    }

    async fn recent(&self, parts: Parts<'_>) -> MutexGuard<'_, Reading> {
        let mut it = self.reading.lock().await;
        if it.due.is_none_or(|due| due <= Instant::now()) {
            let (admin, found) = (&parts.identified_admin().await, &Mutex::new(Vec::new()));
            let has_users = ensure_access_control(parts).is_ok();
            let read = |master: String| async move {
                let claims = holdings(admin, &master, has_users).await?;
                found.lock().await.extend(claims);
                Ok(())
            };
            let failure = on_every_master(parts, read).await.into_complete().err();
            let found = std::mem::take(&mut *found.lock().await);
            it.ledger.read(found, failure.is_none());
            it.was_ever_complete |= failure.is_none();
            it.due =
                Some(Instant::now() + Duration::from_secs(if failure.is_none() { 30 } else { 5 }));
            it.failure =
                failure.map(|why| format!("cannot count what the team holds on {why:.200}"));
        }
        it
    }
}

async fn holdings(admin: &AdminClient, at: &str, has_users: bool) -> Result<Vec<Claim>, AskError> {
    let mut found = Vec::new();
    for (name, it) in admin.topic_configs_at(at).await? {
        found.push(Claim::topic(
            &name,
            it.read_queue_nums.max(it.write_queue_nums),
        ));
    }
    for (name, it) in admin.groups_at(at).await? {
        found.push(Claim::group(&name, it.retry_queue_nums));
    }
    if has_users {
        let quotas = unless_unsupported(admin.quotas_at(at).await)?;
        for user in admin.users_at(at).await? {
            let key = (QuotaKind::User, user.username);
            found.push(Claim::user(&key.1, quotas.get(&key)));
        }
    }
    Ok(found)
}

pub(super) fn not_granted(why: String) -> NotApplied {
    (ConditionReason::NotGranted, why)
}

/// The grant in force for a namespace.
pub(super) fn grant<'a>(
    cluster: &'a RocketMQCluster,
    namespace: &str,
) -> Result<&'a TeamGrant, NotApplied> {
    let grant = grant_of(&cluster.spec.teams, namespace).map_err(not_granted)?;
    let mut accepted = cluster.status.iter().flat_map(|it| &it.teams);
    if accepted.any(|it| {
        it.prefix == grant.prefix
            && !it.withdrawn
            && it.namespaces.iter().any(|name| name == namespace)
    }) {
        return Ok(grant);
    }
    let why =
        "the grant is not in force yet: if this lasts, ask the cluster's owner to check its status";
    Err(not_granted(why.to_owned()))
}

/// A team's object as it is to be applied.
pub(super) async fn admit<K: Declared>(object: &K, parts: Parts<'_>) -> Result<K, NotApplied> {
    let (grant, books) = (grant(parts.cluster, object.origin())?, Books::of(parts));
    let mut reading = Box::pin(books.recent(parts)).await;
    if !reading.was_ever_complete
        && let Some(claim) = object.confined(grant).map_err(not_granted)?.claim()
        && !reading.ledger.covers(&claim)
    {
        return Err((
            ConditionReason::Unreachable,
            reading.failure.clone().unwrap_or_default(),
        ));
    }
    reading.ledger.admit(grant, object).map_err(not_granted)
}

/// The teams' `selected` objects that keep to their prefixes and are not being deleted.
pub(crate) fn guests<K: BrokerResource>(parts: Parts<'_>, selected: impl Fn(&K) -> bool) -> Vec<K> {
    if parts.cluster.spec.teams.is_empty() {
        return Vec::new();
    }
    let cluster = (
        parts.build().names().cluster().to_owned(),
        parts.namespace(),
    );
    let all = K::store(&parts.context.stores).state();
    all.iter()
        .filter_map(|it| it.0.as_ref().ok())
        .filter(|it| selected(it) && it.is_guest() && it.meta().deletion_timestamp.is_none())
        .filter(|it| it.cluster_ref() == (cluster.0.as_str(), Some(cluster.1)))
        .filter_map(|it| it.confined(grant(parts.cluster, it.origin()).ok()?).ok())
        .collect()
}

/// The objects with this name in the namespaces of the team that owns the name.
pub(super) fn named<K: BrokerResource>(parts: Parts<'_>, name: &str) -> Vec<K> {
    let teams = parts.cluster.spec.teams.iter();
    let owners = teams
        .filter(|it| name.starts_with(&it.prefix))
        .flat_map(|it| &it.namespaces);
    owners
        .filter(|it| grant(parts.cluster, it).is_ok_and(|it| name.starts_with(&it.prefix)))
        .flat_map(|namespace| objects_in(parts, namespace, |it: &K| it.common().name == name))
        .collect()
}

/// Accepts new grants, disables the users of withdrawn ones, and returns `status.teams`.
pub(crate) async fn align(parts: Parts<'_>) -> Vec<TeamStatus> {
    let (cluster, options) = (parts.cluster, &parts.context.options);
    let mut before = cluster
        .status
        .as_ref()
        .map(|it| it.teams.clone())
        .unwrap_or_default();
    if cluster.is_paused() || !team_problems(cluster).is_empty() {
        return before;
    }
    let mut after = Vec::new();
    for grant in &cluster.spec.teams {
        let books = Books::of(parts);
        let reading = Box::pin(books.recent(parts)).await;
        let unseen = grant
            .namespaces
            .iter()
            .find(|it| !options.serves(parts.namespace(), it));
        let unseen = unseen.map(|it| {
            format!("the operator does not watch {it}: add it to watch.teams in its chart")
        });
        after.push(TeamStatus {
            prefix: grant.prefix.clone(),
            namespaces: grant.namespaces.clone(),
            used: reading.ledger.used(grant),
            withdrawn: false,
            message: unseen.or_else(|| reading.failure.clone()),
        });
        before.retain(|it| {
            it.prefix != grant.prefix
                || it
                    .namespaces
                    .iter()
                    .any(|it| !grant.namespaces.contains(it))
        });
    }
    if !before.is_empty() {
        // A user that a new grant covers goes on working.
        let mut next = Box::new(cluster.clone());
        next.status.get_or_insert_default().teams.clone_from(&after);
        if let Err(why) = Box::pin(withdraw(
            Parts {
                cluster: &next,
                ..parts
            },
            &before,
        ))
        .await
        {
            for mut team in before {
                team.withdrawn = true;
                team.message = Some(format!("cannot disable its users on {why:.200}"));
                after.push(team);
            }
        }
    }
    after
}

async fn withdraw(parts: Parts<'_>, teams: &[TeamStatus]) -> Result<Vec<String>, String> {
    let is_meant = &|name: &str| teams.iter().any(|it| name.starts_with(&it.prefix));
    let selected = |user: &User| is_meant(user.username());
    let spared = &[in_force(parts, selected), guests(parts, selected)].concat();
    let admin = &parts.identified_admin().await;
    let sweep = |master: String| async move {
        for user in unless_unsupported(admin.users_at(&master).await)? {
            let name = user.username.as_str();
            let is_super = user.user_type.as_deref() == Some("Super");
            if is_meant(name) && !is_super && spared.iter().all(|it| it.username() != name) {
                disable(admin, &master, name).await?;
            }
        }
        Ok(())
    };
    on_every_master(parts, sweep).await.into_complete()
}

pub(super) async fn disable(admin: &AdminClient, master: &str, name: &str) -> Result<(), AskError> {
    let change = UserInfo {
        username: name.to_owned(),
        user_status: Some("disable".to_owned()),
        ..UserInfo::default()
    };
    admin.put_user_at(master, &change).await.map(drop)
}
