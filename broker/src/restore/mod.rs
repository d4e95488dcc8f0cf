//! Filling an empty store folder from an archive: once, or without end as a standby.
//!
//! | file | what it owns |
//! |---|---|
//! | `start` | what a starting broker does before it opens its store |
//! | `guards` | whether the restore has happened already, and whether its name is free |
//! | `offline` | the same restore without a broker |
//! | `job` | one folder's restore: plan, copy, finish |
//! | `source` | from what the user asked for to a plan |
//! | `filling` | which part of which plan a folder holds |
//! | `download` | objects into log files, several at a time |
//! | `folder`, `marker` | the log files, and the file that says how far the restore is |
//! | `progress` | status and metrics |
//!
//! This module runs inside the start, before the store opens. It stores its plan in `restore.json`, writes several
//! objects at a time into the log files, and records how much is durable; `app/rebuild.rs` then derives queues and
//! tables in one pass. A standby replaces its plan at every poll, and `filling.rs` decides what it keeps. Before a
//! restore begins, `guards.rs` asks the controllers and the cluster's own archive whether it has happened already;
//! before it ends, it asks the NameServers whether the name is free. The other members of a group open their stores
//! only once the controllers name a master, so the restored member does not wait for `expectedMembers` at the first
//! election.
//!
//! **Invariant:** the source is only read. The marker is on the disk before the first byte of the log, and never
//! claims a byte that is not; no broker opens a folder whose marker is not complete.

mod download;
mod error;
mod filling;
mod folder;
mod guards;
mod job;
mod marker;
mod offline;
mod progress;
mod source;
mod start;

pub use error::RestoreError;
pub use marker::restored_from;
pub(crate) use marker::{missed_times, origin, took_over};
pub use offline::RestoreOptions;
pub(crate) use offline::into_folder;
pub use progress::Progress;
pub(crate) use start::before_start;

/// Rebuilds queues and tables in a folder that holds only a log, and returns notes for the user. Blocks.
pub(crate) type Rebuild = fn(
    &crate::config::Settings,
    &rmq_archive::Base,
) -> Result<Vec<String>, crate::error::StartError>;
