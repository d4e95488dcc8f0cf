//! Which groups migrate, and when `migrateFrom` may come and go.
//!
//! In a migration the brokers do the work. `GroupSeen::follows` makes a group neither writable nor readable, which
//! keeps it out of the roster, the route checks and switchovers. It is opened once it copies, so that its promotion
//! waits for no operator. `migrate_keys.rs` turns the spec into broker keys.
//!
//! **Invariant:** the groups' files say what their brokers were told, so a lost status changes neither answer.

use super::addresses::file;
use super::objects::ClusterHandle;
use crate::build::migrate::entry;
use crate::spec::migrate_keys::NAME_SERVERS;
use rmq_operator_api::{Field, GroupMigrationPhase, Problem, Reason};

/// Whether the file of a group makes it migrate; none if it has no file yet.
fn is_told(handle: ClusterHandle<'_>, index: i32) -> Option<bool> {
    let keys = file(handle, index, &handle.build().names().broker_pod(index, 0))?;
    Some(keys.contains_key(NAME_SERVERS))
}

/// Whether a group migrates or is about to.
pub(crate) fn migrates(handle: ClusterHandle<'_>, index: i32) -> bool {
    let spec = &handle.cluster.spec;
    spec.brokers.given_name(index).is_some()
        && is_told(handle, index).unwrap_or(spec.migrate_from.is_some())
}

/// Why `migrateFrom` cannot be added or removed now.
pub(crate) fn problem(handle: ClusterHandle<'_>) -> Option<Problem> {
    let spec = &handle.cluster.spec;
    let says = (0..spec.brokers.groups).find_map(|index| {
        let name = spec.brokers.given_name(index)?;
        let known = entry(handle.cluster, index);
        let is_over = known.is_some_and(|it| it.promoted_at.is_some() && !it.phase.is_cutting_over());
        let is_plain = known.is_some_and(|it| it.phase == GroupMigrationPhase::NotMigrating);
        match (spec.migrate_from.is_some(), is_told(handle, index)?) {
            (true, false) if !is_over => Some(format!(
                "a migration needs empty volumes, but {name} was created without one: remove migrateFrom, \
                 or delete the cluster and its PVCs and create it again"
            )),
            (false, true) if !is_over && !is_plain => Some(format!(
                "{name} has not completed its cut-over: put migrateFrom back, or give the migration up by \
                 aborting any cut-over and then deleting the cluster and its PVCs"
            )),
            _ => None,
        }
    })?;
    Some(Problem {
        field: Field::Spec("migrateFrom".to_owned()),
        reason: Reason::Program { says },
    })
}
