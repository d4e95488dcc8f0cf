//! Teams' grants on Kubernetes: their objects, their ledger, their status and their withdrawal.
//!
//! **Invariant:** a grant is in force only while both the spec and the status have it. It leaves the status only
//! when its users are disabled on every group, so a withdrawal depends on no object of the team.

use super::acls::ensure_access_control;
use super::declared::{Stored, in_force, objects, rank};
use super::masters::on_every_master;
use super::objects::Parts;
use crate::resources::outcome::{NotApplied, Outcome};
use crate::resources::user::{disable_at, unless_unsupported};
use crate::runtime::context::key;
use crate::teams::inventory::{Books, TeamTables};
use crate::teams::{Declared, grant_of, ledger, warning};
use rmq_operator_api::ConditionReason::{NotGranted, Unreachable};
use rmq_operator_api::{RocketMQCluster, TeamGrant, TeamStatus, User, team_problems};
use rmq_protocol::body::QuotaKind;
use std::collections::HashMap;
use std::{sync::Arc, time::Duration};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

/// The books, with a recent reading of the masters.
pub(crate) async fn books(parts: Parts<'_>) -> OwnedMutexGuard<Books> {
    let all = &parts.context.teams;
    let books = Arc::clone(all.lock().entry(key(parts.cluster)).or_default());
    let mut it = books.lock_owned().await;
    for grant in &parts.cluster.spec.teams {
        if it.prefixes.insert(grant.prefix.clone()) {
            it.tables.clear();
            it.due = None;
            it.was_ever_read = false;
        }
    }
    if it.due.is_some_and(|due| Instant::now() < due) {
        return it;
    }
    let (admin, found) = (&parts.identified_admin().await, &Mutex::new(Vec::new()));
    let supers = &Mutex::new(Vec::new());
    let tables = &Mutex::new(HashMap::new());
    let before = &*it;
    let read = |master: String| async move {
        let mut found = found.lock().await;
        let mut known = before.tables.get(&master).cloned().unwrap_or_default();
        known.refresh(admin, &master, &before.prefixes).await?;
        tables.lock().await.insert(master.clone(), known);
        if ensure_access_control(parts).is_ok() {
            let mut quotas = unless_unsupported(admin.quotas_at(&master).await)?;
            for user in admin.users_at(&master).await? {
                if user.user_type.as_deref() == Some("Super") {
                    supers.lock().await.push(user.username.clone());
                }
                let quota = quotas.remove(&(QuotaKind::User, user.username.clone()));
                found.push((user.username, ledger::of_user(quota.unwrap_or_default())));
            }
        }
        Ok(())
    };
    let outcome = on_every_master(parts, read).await;
    let (found, is_complete) = (found.lock().await.split_off(0), outcome.failed.is_empty());
    let tables = std::mem::take(&mut *tables.lock().await);
    it.ledger.read(
        tables.values().flat_map(TeamTables::amounts).chain(found),
        is_complete,
    );
    it.tables = tables;
    it.supers.retain(|_| outcome.applied.is_empty());
    it.supers.append(&mut *supers.lock().await);
    it.was_ever_read |= !outcome.applied.is_empty();
    it.due = Some(Instant::now() + Duration::from_secs(if is_complete { 30 } else { 5 }));
    it.failure = (outcome.into_complete().err()).map(|it| format!("no figures from {it:.200}"));
    it
}

/// The grant in force for the namespace `name`.
pub(crate) fn grant<'a>(of: &'a RocketMQCluster, name: &str) -> Result<&'a TeamGrant, NotApplied> {
    let grant = grant_of(&of.spec.teams, name).map_err(|why| (NotGranted, why))?;
    let mut accepted = of.status.iter().flat_map(|it| &it.teams);
    if accepted.any(|it| it.prefix == grant.prefix && it.namespaces.iter().any(|it| it == name)) {
        return Ok(grant);
    }
    let why = "the grant is not in force yet: ask the cluster's owner to check its status";
    Err((NotGranted, why.to_owned()))
}

/// Whether a team's object keeps to a grant in force, its ceilings apart.
pub(crate) fn is_granted(object: &impl Declared, cluster: &RocketMQCluster) -> bool {
    grant(cluster, object.origin()).is_ok_and(|it| object.confined(it).is_ok())
}

/// An object as it is to be applied.
pub(crate) async fn admit<K: Declared>(object: &K, parts: Parts<'_>) -> Result<K, NotApplied> {
    if !object.is_guest() {
        return Ok(object.clone());
    }
    let grant = grant(parts.cluster, object.origin())?;
    let mut books = Box::pin(books(parts)).await;
    if !books.was_ever_read {
        return Err((Unreachable, books.failure.clone().unwrap_or_default()));
    }
    if K::kind(&()) == "User" && books.supers.iter().any(|it| it == object.stored_name()) {
        return Err((NotGranted, "a Super user has this name: rename it".into()));
    }
    (books.ledger.admit(grant, object)).map_err(|why| (NotGranted, why))
}

/// The teams' `selected` objects that are granted, manage their names and are not being deleted, the oldest first.
pub(crate) fn guests<K: Stored>(parts: Parts<'_>, selected: impl Fn(&K) -> bool) -> Vec<K> {
    let mut all = objects(parts, None, |it: &K| it.is_guest() && selected(it));
    all.retain(|it| it.meta().deletion_timestamp.is_none() && is_granted(it, parts.cluster));
    all.retain(|it| named::<K>(parts, it.stored_name()).first().map(rank) == Some(rank(it)));
    all
}

/// The objects with this name in the namespaces of the cluster and of the name's team. The first manages it.
pub(crate) fn named<K: Stored>(parts: Parts<'_>, name: &str) -> Vec<K> {
    objects(parts, Some(name), |it: &K| may_name(it, parts.cluster))
}

/// Whether an object lies in the namespace of the cluster, or in one of its name's team.
pub(crate) fn may_name(object: &impl Declared, cluster: &RocketMQCluster) -> bool {
    let (name, origin) = (object.stored_name(), object.origin());
    let teams = cluster.status.iter().flat_map(|it| &it.teams);
    let mut teams = teams.filter(|it| name.starts_with(&it.prefix));
    !object.is_guest() || teams.any(|it| it.namespaces.iter().any(|it| it == origin))
}

/// Brings `status.teams` up to date: accepts new grants, and disables the users of withdrawn ones.
pub(crate) async fn align(parts: Parts<'_>, teams: &mut Vec<TeamStatus>) {
    let (cluster, options) = (parts.cluster, &parts.context.options);
    if cluster.is_paused() || !team_problems(cluster).is_empty() {
        return;
    }
    let mut withdrawn = std::mem::take(teams);
    for grant in &cluster.spec.teams {
        let books = Box::pin(books(parts)).await;
        let is_unseen = |it: &&String| !options.serves(parts.namespace(), it);
        let unseen = grant.namespaces.iter().find(is_unseen);
        let unseen = unseen.map(|it| format!("cannot see {it}: add it to the chart's watch.teams"));
        teams.push(TeamStatus {
            prefix: grant.prefix.clone(),
            namespaces: grant.namespaces.clone(),
            used: books.ledger.used(grant),
            message: unseen
                .or_else(|| books.failure.clone())
                .or(warning(cluster)),
        });
        let stays = |name: &String| grant.namespaces.contains(name);
        withdrawn.retain(|it| it.prefix != grant.prefix || !it.namespaces.iter().all(stays));
    }
    for mut team in withdrawn {
        let outcome = Box::pin(withdraw(parts, &team.prefix)).await;
        if let Err(why) = outcome.into_complete() {
            team.message = Some(format!("withdrawn, but still enabled on {why:.200}"));
            teams.push(team);
        }
    }
}

async fn withdraw(parts: Parts<'_>, prefix: &str) -> Outcome {
    let selected = |user: &User| user.username().starts_with(prefix);
    let spared = &[in_force(parts, selected), guests(parts, selected)].concat();
    let is_spared = |name: &str| spared.iter().any(|it| it.username() == name);
    disable_all(parts, &|name| name.starts_with(prefix) && !is_spared(name)).await
}

pub(crate) async fn disable_all(parts: Parts<'_>, is_meant: &impl Fn(&str) -> bool) -> Outcome {
    let admin = &parts.identified_admin().await;
    on_every_master(parts, |master| disable_at(admin, master, is_meant)).await
}
