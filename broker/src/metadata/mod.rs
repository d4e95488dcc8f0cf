//! What a broker knows besides messages: topics, groups, offsets, request modes.
//!
//! Kept in memory, written in Java's own file forms under `config/`. **Invariant:** a change is on
//! disk (in a journal beside the file) before it is answered, so no acknowledged topic or group is
//! lost to a crash; a broken file falls back to its `.bak`, never silently to an empty table.

mod changes;
mod forbidden;
mod groups;
mod health;
mod journal;
mod light;
mod offsets;
mod request_modes;
mod restore;
mod system_topics;
mod table;
mod topics;

pub(crate) use changes::{Change, Changes};
pub(crate) use groups::{GroupProblem, PRIORITY_FACTOR, change_group_attributes};
pub(crate) use health::WriteHealth;
pub(crate) use light::{Extents, LightOffsets};
pub(crate) use offsets::{OffsetTable, Pending, QueueProgress, UNKNOWN_READERS, committed_in};
pub(crate) use request_modes::RequestModes;
pub(crate) use restore::restore_topics;
pub(crate) use rmq_protocol::body::{PERM_READ, PERM_WRITE};
pub(crate) use system_topics::PERM_INHERIT;
pub(crate) use system_topics::{add_system_topics, align_template, system_topics};
pub(crate) use table::{Changed, ConfigTable, Kind, Row, RowValue, StoredQuota, TakeOverError};
pub(crate) use topics::{TopicProblem, check_attributes, check_settings};

/// In the response to code 43, ours: this member's tables are known to lack changes.
pub(crate) const INCOMPLETE_FIELD: &str = "rmqTablesIncomplete";
