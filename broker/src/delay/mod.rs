//! Delayed delivery by level: messages rest in `SCHEDULE_TOPIC_XXXX`, one queue per level, and move
//! to their real topic when their time has come (`ScheduleMessageService`).
//!
//! Progress stands in `delayOffset.json`. **Invariant:** progress moves only past messages that were
//! appended to their target or can never be, and into the file once the disk has those; after a crash or a
//! power cut a message may come twice, never not at all.

mod deliver;
mod rest;
mod table;
mod waiting;

use std::sync::Arc;

use parking_lot::Mutex;
use rmq_protocol::{body::DelayOffsets, remoting::request_code};
use rmq_types::{CommitLogOffset, system::SCHEDULE_TOPIC};

use crate::{
    files::{LoadError, PersistError},
    metadata::{Changes, TakeOverError},
    shared::{Promotion, ReplicatedTable, Scheduler, Shared, Stamp, Subsystem, wait_for_delivery},
};

pub(crate) use rest::rest;
pub(crate) use table::{ADDED_BYTES, DelayTable, queue_of};

const FILE: &str = "delayOffset.json";

/// The delay levels of a broker.
#[derive(Debug)]
pub(crate) struct Delays {
    shared: Arc<Shared>,
    pub(crate) table: DelayTable,
    scheduler: Scheduler,
    counted: Mutex<waiting::Counted>,
    /// Held from the check of the role until a delivery is counted as progress.
    delivering: Mutex<()>,
}

impl Delays {
    pub(crate) fn new(shared: Arc<Shared>, table: DelayTable) -> Self {
        Self {
            shared,
            table,
            scheduler: Scheduler::default(),
            counted: Mutex::default(),
            delivering: Mutex::default(),
        }
    }
}

impl Subsystem for Delays {
    fn thread_name(&self) -> Option<&'static str> {
        Some("schedule")
    }

    fn run(&self) {
        deliver::run(self);
    }

    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        self.truncate();
        Ok(())
    }

    fn fence(&self) {
        wait_for_delivery(&self.delivering);
    }

    fn close(&self) {
        self.fence();
    }

    fn wake(&self) {
        self.scheduler.wake();
    }

    fn checkpoint(&self) -> Result<(), PersistError> {
        self.table.flush(&self.shared.store)
    }

    fn stop(&self) {
        self.scheduler.stop();
    }
}

impl ReplicatedTable for Delays {
    fn name(&self) -> &'static str {
        FILE
    }

    fn queue_changes(&self, out: &Changes) {
        if let Some(table) = self.table.take_news() {
            out.push(FILE, table.to_json());
        }
    }

    fn apply(&self, change: &[u8], _at: CommitLogOffset) -> Result<(), TakeOverError> {
        self.restore(change)
    }

    fn snapshot(&self, out: &Changes) {
        out.push(FILE, self.table.snapshot().to_json());
    }

    fn request_code(&self) -> Option<i32> {
        Some(request_code::GET_ALL_DELAY_OFFSET)
    }

    fn restore(&self, whole: &[u8]) -> Result<(), TakeOverError> {
        self.table.take_over(DelayOffsets::from_json(whole)?);
        Ok(())
    }

    fn merge(&self, whole: &[u8], _is_complete: bool) -> Result<(), TakeOverError> {
        self.table
            .merge(&DelayOffsets::from_json(whole)?, self.shared.now());
        Ok(())
    }

    fn truncate(&self) {
        *self.counted.lock() = waiting::Counted::default();
        self.table.clip(&self.shared.store);
    }

    fn positions(&self) -> Vec<(Box<str>, u32, i64)> {
        let levels = self.table.snapshot().offset_table.into_iter();
        levels
            .filter_map(|(level, offset)| Some((SCHEDULE_TOPIC.into(), queue_of(level)?, offset)))
            .collect()
    }

    fn stamp(&self) -> Option<(&'static str, Stamp)> {
        Some(("delays", Stamp::Number(self.table.written_at())))
    }
}
