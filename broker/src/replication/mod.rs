//! This broker as a member of its group: the threads, sockets and files around the machines of `rmq-replica`.
//!
//! | file | what it owns |
//! |---|---|
//! | `run` | the replication thread |
//! | `role` | what each action of the role machine means for the store and the features |
//! | `controllers` | heartbeats to the controllers, and joining the group |
//! | `vouch` | the lease that replicas give while no controller responds |
//! | `health` | samples of the volume and the timers, by which the controllers judge this member |
//! | `capabilities` | what the other members can do |
//! | `start` | opening a member, and handing over before a shutdown |
//! | `membership`, `epoch_file` | the files that name the volume's group, and say where each epoch begins |
//! | `port`, `transport` | who may connect, and a link's bytes with or without TLS |
//! | `to_replica`, `to_master` | the master's and the replica's end of a link |
//! | `uplink` | a replica's acknowledgements, which its flushing thread writes |
//! | `link_thread` | the thread of the links to replicas, and its stand-in while it is blocked |
//! | `behind` | a replica whose log ends before its master's begins |
//! | `compare` | whether two logs hold the same records, whatever their epochs say |
//! | `setback` | the pause and the log line after a link that failed for a lasting reason |
//! | `requests` | the requests of controllers, replicas and tools |
//! | `status`, `safety` | the state of replication, and whether this broker may be stopped |
//! | `metadata` | how a replica applies the changes of topics, groups and offsets |
//! | `migration` | the state of a migration at a replica, and a master that begins to serve after one |
//! | `lock_log` | queue locks, which the next master reads from the log |
//!
//! Heartbeats go to every controller twice a second. The leader's response names the master and its epoch, and gives
//! the master a lease of 3 s. While no controller responds, the master gets that lease from its replicas.
//!
//! A send checks the lease with one atomic load, and is appended. Its response waits in `shared/commit.rs` until the
//! master's machine has heard from enough replicas, and readers see nothing beyond that offset. Bytes go from the log's
//! mapping to the socket, and from the socket into the replica's log. Changes of topics, groups and offsets are records
//! of a system topic in the same log. A replica applies them in that order, and changes no table by itself.
//!
//! The state that other threads share is in `shared/role`. A broker without controllers has none of this.
//!
//! **Invariant:** only the replication thread changes the role or performs the actions of a replica's machine.

mod behind;
mod capabilities;
pub(crate) mod compare;
mod controllers;
mod epoch_file;
mod health;
mod link_thread;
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
mod uplink;
mod vouch;

use std::time::Duration;

pub(crate) use controllers::has_group_begun;
pub(crate) use lock_log::record_locks;
pub(crate) use membership::remembered_members;
#[cfg(test)]
pub(crate) use metadata::TableCopy;
pub(crate) use metadata::{
    CHANGES_FIELD, FOR_REPLICA_FIELD, check_tables, fetch_queue_ends, mark, replay, store_mark,
};
pub(crate) use migration::copy_migration;
pub(crate) use requests::{
    LOG_MIN_FIELD, epoch_cache, exchange_ha, fence, ha_status, light_page, member, report_now,
    role_changed,
};
pub(crate) use safety::{recovery, restart_safety};
pub(crate) use start::{Running, await_successor, listen, open, start};
pub(crate) use status::standing;
#[cfg(test)]
pub(crate) use to_replica::serve_plain;
pub(crate) use vouch::vouch;

/// A broker of the group whose computer acknowledges nothing for so long is dialled anew.
pub(crate) const UNACKED_MAX: Duration = Duration::from_secs(5);
