//! Commit log, consume queues, light queues, key index, flush and recovery, in the folder format of RocketMQ 5.x.
//!
//! Layer 2: files and the store's own threads, behind [`MessageStore`]. Reads no configuration; time
//! comes from the clock it is given. **Invariant:** `unsafe` stands in `mmap` only. The bytes on the
//! disk are described in FORMAT.md.
//!
//! With async flush a record is stored into a mapping whose pages were made ready ahead. With sync flush the records of
//! a group go to the file in one write call, because a flush of a mapping writes whole folios, which may be megabytes,
//! while a write marks only the blocks that it changed.
//!
//! With async flush the log is flushed in small steps, behind the folio that is being written. With sync flush zeros
//! are written and forced to the disk ahead of the records, so that a small flush changes no metadata of the file. A
//! flush may also wait briefly for more messages.
//!
//! A replica's log takes whole records only: the beginning of one waits in memory for its rest. The truncation offset
//! is checkpointed before data is deleted, and recovery finishes an interrupted truncation.
#![warn(missing_docs)]

mod any_queue;
mod append;
mod bell;
mod boot;
mod checkpoint;
mod cold;
mod core;
mod cut;
mod digest;
mod dispatch;
pub mod dledger;
mod error;
mod expire;
mod extent;
mod flush_timer;
mod folder;
mod gather;
mod health;
mod held;
mod holds;
mod index;
mod inodes;
mod integrity;
mod light;
mod log;
mod mmap;
mod name_map;
mod notify;
mod options;
mod part;
mod platform;
mod prepare;
mod queue;
mod read;
mod recent_starts;
mod recover;
mod refill;
mod replicated;
mod saved;
mod storage;
mod store;
mod tails;
mod told;
mod tuning;
mod upkeep;

pub use append::{Append, Appended};
pub use error::{
    AppendError, AppendPartError, CutError, ErrorClass, OpenError, ReadAtError, RepairError,
};
pub use expire::Cleaned;
pub use flush_timer::FlushTimes;
pub use holds::{Demand, Hold};
pub use index::{Found, KeyQuery};
pub use inodes::{NO_INODES, inodes_used_percent};
pub use integrity::{
    copy::LogCopy,
    damage::{DamageReport, DamagedRange},
    offline::{VerifyReport, verify_folder},
    repair::fill_lost,
    scan::ScrubStep,
};
pub use light::{LightQueue, LightState, fuzz as light_fuzz};
pub use mmap::{RecordSlice, name_service::use_built_in_name_services};
pub use name_map::NameMap;
pub use options::{
    Arrival, FlushMode, NoListener, ReadLimits, RecoveryProgress, StoreListener, StoreOptions,
    TagsCodeOf, physical_memory,
};
pub use part::{LogBounds, LogPart};
pub use platform::cgroup::container_memory;
pub use read::{Boundary, Patience, ReadOutcome, ReadRequest, ReadStatus, RecordFilter};
pub use recover::RecoveryReport;
pub use saved::SavedTail;
pub use storage::{DiskAction, FaultHook};
pub use store::{MessageStore, NotWritable, QueueBounds, StoreState};
pub use tuning::Tuning;
