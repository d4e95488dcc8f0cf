//! This broker as a member of its group: the shell around `rmq-replica`.
//!
//! | file | what it owns |
//! |---|---|
//! | `controllers` | heartbeats to the controllers, and joining the group |
//! | `capabilities` | what the releases of the other members can do |
//! | `role` | becoming master or replica, with all that starts and stops with it |
//! | `membership` | the volume's record of its group, and fencing an epoch |
//! | `vouch` | the lease that replicas give while no controller answers |
//! | `start` | opening a member, and leaving the group in order |
//! | `run` | the thread: its port, its links, what is due |
//! | `port`, `transport` | who may connect, and a link's bytes with or without TLS |
//! | `to_replica`, `to_master` | a link, seen from either end |
//! | `behind` | a replica whose log ends before its master's begins |
//! | `compare` | whether two logs hold the same records, whatever their epochs say |
//! | `setback` | the pause and the log line after a link that failed for a lasting reason |
//! | `epoch_file` | where each epoch begins, on the disk |
//! | `requests` | what controllers, replicas and tools ask |
//! | `status`, `safety` | how it stands, and whether it may be stopped |
//! | `metadata` | the replicated tables, as a replica takes them over |
//! | `migration` | the state of a migration at a replica, and a master that begins to serve after one |
//! | `lock_log` | queue locks, as the next master takes them over |
//!
//! **Invariant:** roles change on the replication thread alone, which also does every action of a
//! replica and reports it before anything else happens there. The machine's lock is never held while
//! something is waited for. A broker without controllers has none of this.

mod behind;
mod capabilities;
pub(crate) mod compare;
mod controllers;
mod epoch_file;
mod lock_log;
mod membership;
mod metadata;
mod migration;
mod port;
mod requests;
mod role;
mod run;
mod safety;
mod setback;
mod start;
mod status;
mod to_master;
mod to_replica;
mod transport;
mod vouch;

use std::time::Duration;

pub(crate) use controllers::has_group_begun;
pub(crate) use lock_log::record_locks;
pub(crate) use membership::remembered_members;
pub(crate) use metadata::{FOR_REPLICA_FIELD, check_tables, mark, replay, store_mark};
pub(crate) use migration::copy_migration;
pub(crate) use requests::{
    LOG_MIN_FIELD, QUEUE_ENDS, epoch_cache, exchange_ha, fence, ha_status, light_page, queue_ends,
    report_now, role_changed,
};
pub(crate) use safety::{recovery, restart_safety};
pub(crate) use start::{Running, listen, open, start};
pub(crate) use status::standing;
pub(crate) use vouch::vouch;

/// A broker of the group whose computer acknowledges nothing for so long is dialled anew.
pub(crate) const UNACKED_MAX: Duration = Duration::from_secs(5);
