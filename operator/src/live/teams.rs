//! The teams of a running cluster: their objects, their usage and their users.

use super::acls::ensure_access_control;
use super::declared::{Stored, objects, rank};
use super::masters::{every_master, on_every_master};
use super::objects::Parts;
use crate::resources::outcome::Outcome;
use crate::resources::user::disable_at;
use crate::runtime::context::key;
use crate::teams::inventory::Inventory;
use crate::teams::{AdmissionError, Declared, grants};
use rmq_operator_api::TeamStatus;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;

/// Locks the cluster's inventory, and refreshes it if it is stale.
pub(crate) async fn inventory(parts: Parts<'_>) -> OwnedMutexGuard<Inventory> {
    let by_cluster = &parts.context.teams;
    let shared = Arc::clone(by_cluster.lock().entry(key(parts.cluster)).or_default());
    let mut inventory = shared.lock_owned().await;
    inventory.track(&parts.cluster.spec.teams);
    if inventory.is_stale() {
        let admin = parts.identified_admin().await;
        let has_users = ensure_access_control(parts).is_ok();
        Box::pin(inventory.refresh(&admin, every_master(parts), has_users)).await;
    }
    inventory
}

/// An object as it is to be applied. Those of the cluster's owner pass unchanged.
pub(crate) async fn admit<K: Declared>(object: &K, parts: Parts<'_>) -> Result<K, AdmissionError> {
    if !object.needs_grant() {
        return Ok(object.clone());
    }
    let grant = grants::in_force(parts.cluster, object.own_namespace())?;
    inventory(parts).await.admit(grant, object)
}

/// The teams' `selected` objects that are granted, manage their names and are not being deleted, the oldest first.
pub(crate) fn granted_objects<K: Stored>(
    parts: Parts<'_>,
    selected: impl Fn(&K) -> bool,
) -> Vec<K> {
    let manages_name = |object: &K| {
        manager_of::<K>(parts, object.stored_name())
            .is_some_and(|manager| rank(&manager) == rank(object))
    };
    objects(parts, None, |object: &K| {
        object.needs_grant()
            && selected(object)
            && object.meta().deletion_timestamp.is_none()
            && grants::is_granted(object, parts.cluster)
            && manages_name(object)
    })
}

/// The object that manages `name` on the brokers.
pub(crate) fn manager_of<K: Stored>(parts: Parts<'_>, name: &str) -> Option<K> {
    let competes = |object: &K| grants::may_name(object, parts.cluster);
    objects(parts, Some(name), competes).into_iter().next()
}

/// The status of each grant in the spec.
pub(crate) async fn statuses(parts: Parts<'_>) -> Vec<TeamStatus> {
    let options = &parts.context.options;
    let mut statuses = Vec::new();
    for grant in &parts.cluster.spec.teams {
        let inventory = inventory(parts).await;
        let message = grant
            .namespaces
            .iter()
            .find(|namespace| !options.serves(parts.namespace(), namespace))
            .map(|namespace| format!("cannot see {namespace}: add it to the chart's watch.teams"))
            .or_else(|| inventory.failure().cloned())
            .or_else(|| grants::warning(parts.cluster));
        statuses.push(TeamStatus {
            prefix: grant.prefix.clone(),
            namespaces: grant.namespaces.clone(),
            used: inventory.used(grant),
            message,
        });
    }
    statuses
}

/// Disables the `selected` users on every master. Super users are never disabled.
pub(crate) async fn disable_users(parts: Parts<'_>, selected: &impl Fn(&str) -> bool) -> Outcome {
    let admin = &parts.identified_admin().await;
    on_every_master(parts, |master| disable_at(admin, master, selected)).await
}
