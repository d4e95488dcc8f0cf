//! This broker as a member of its group: the shell around `rmq-replica`.
//!
//! | file | what it owns |
//! |---|---|
//! | `state` | role, machine, and what every thread may ask of them without a lock |
//! | `view` | what the controllers say of the group |
//! | `role` | becoming master or replica, with all that starts and stops with it |
//! | `membership` | the volume's record of its group, and fencing an epoch |
//! | `vouch` | the lease that replicas give while no controller answers |
//! | `start` | opening a member, and leaving the group in order |
//! | `run` | the thread: its port, its links, what is due |
//! | `to_replica`, `to_master` | a link, seen from either end |
//! | `behind` | a replica whose log ends before its master's begins |
//! | `epoch_file` | where each epoch begins, on the disk |
//! | `release` | answers and reads that wait for replicas |
//! | `duties` | which requests only a master takes |
//! | `requests` | what controllers, replicas and tools ask |
//! | `status`, `safety` | how it stands, and whether it may be stopped |
//! | `metadata` | topics, groups, offsets and the rest, as a replica takes them over |
//! | `lock_log` | queue locks, as the next master takes them over |
//! | `old_queues` | where queues ended whose messages are all older than this log |
//!
//! **Invariant:** roles change on the replication thread alone, which also does every action of a
//! replica and reports it before anything else happens there. The machine's lock is never held while
//! something is waited for. A broker without controllers has none of this.

mod behind;
mod duties;
mod epoch_file;
mod lock_log;
mod membership;
mod metadata;
mod old_queues;
mod options;
mod release;
mod requests;
mod role;
mod run;
mod safety;
mod start;
mod state;
mod status;
mod to_master;
mod to_replica;
mod view;
mod vouch;

use std::time::Duration;

pub(crate) use lock_log::record_locks;
pub(crate) use membership::remembered_members;
pub(crate) use metadata::{FOR_REPLICA_FIELD, mark, note_progress, replicate, store_mark};
pub(crate) use options::Options;
pub(crate) use requests::{
    QUEUE_ENDS, epoch_cache, exchange_ha, fence, ha_status, queue_ends, report_now, role_changed,
};
pub(crate) use safety::{recovery, restart_safety};
pub(crate) use start::{Running, listen, open, start};
pub(crate) use state::{Heard, Proposal, Replication, Report};
pub(crate) use status::standing;
pub(crate) use view::View;
pub(crate) use vouch::vouch;

/// A broker of the group whose computer acknowledges nothing for so long is dialled anew.
pub(crate) const UNACKED_MAX: Duration = Duration::from_secs(5);
