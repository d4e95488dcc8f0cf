//! The retention of topics, on every member. `shared/retention` says what is in force.
//!
//! | file | what it owns |
//! |---|---|
//! | `starts` | the start offsets of queues whose expired messages are still on the volume |
//! | `holds` | the log that delayed messages and pop checkpoints need |
//! | `change` | which changes are refused, and which are guarded |
//!
//! A retention is an attribute of the topic, so it is replicated and restored with it. On every member, this module
//! searches the volume once a second for the first retained message of each queue whose cutoff has moved, and publishes
//! those offsets in `shared/retention.rs`. With an archive, it also holds the log under delayed messages and pop
//! checkpoints.
//!
//! **Invariant:** a retention deletes nothing from a volume and writes nothing to the log. Each member derives the
//! same offsets from the replicated topics and its clock.

pub(crate) mod change;
mod holds;
mod starts;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;

use crate::{
    files::LoadError,
    shared::{Promotion, ReplicatedTable, Scheduler, Shared, Subsystem},
};
use starts::Search;

const ROUND: Duration = Duration::from_secs(1);

pub(crate) struct Retentions {
    shared: Arc<Shared>,
    delays: Arc<dyn ReplicatedTable>,
    search: Mutex<Search>,
    scheduler: Scheduler,
}

impl Retentions {
    /// Hides what has expired before the first request is served.
    pub(crate) fn open(shared: Arc<Shared>, delays: Arc<dyn ReplicatedTable>) -> Self {
        for config in shared.tables.topics().snapshot().1 {
            if change::lite_millis(&shared.settings.get(), &config).is_some() {
                tracing::warn!(
                    topic = %config.topic_name,
                    "lite topics keep their messages for fileReservedTime, which is less than their parent's retention"
                );
            }
        }
        let retentions = Self {
            shared,
            delays,
            search: Mutex::default(),
            scheduler: Scheduler::default(),
        };
        retentions.refresh();
        retentions
    }

    /// Brings start offsets and holds up to date. May wait for the disk.
    pub(crate) fn refresh(&self) {
        let mut search = self.search.lock();
        holds::update(&self.shared, self.delays.as_ref());
        search.round(&self.shared);
    }

    /// A change of role may have truncated the log.
    fn doubt_starts(&self) {
        let store = &self.shared.store;
        let end_of = |topic: &str, queue| store.next_queue_offset(topic, queue).unwrap_or(0);
        self.shared.reads.starts.truncate(end_of);
        self.scheduler.wake();
    }
}

impl Subsystem for Retentions {
    fn thread_name(&self) -> Option<&'static str> {
        Some("retention")
    }

    fn run(&self) {
        self.scheduler.wake_in(ROUND);
        while self.scheduler.wait() {
            self.refresh();
            self.scheduler.wake_in(ROUND);
        }
    }

    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        self.doubt_starts();
        Ok(())
    }

    fn follow(&self) {
        self.doubt_starts();
    }

    fn settings_changed(&self) {
        self.refresh();
    }

    fn stop(&self) {
        self.scheduler.stop();
    }
}
