//! What the parts of an open store share: files, tables, positions and the refusal state.
//!
//! **Invariant:** `durable <= log_end`; both only grow, except where the log is cut ([`crate::cut`]),
//! which nothing is appended to meanwhile. Once poisoned, a store refuses appends for as
//! long as it is open. The order of the locks is that of [`rmq_locks::rank`]. The appender's lock is held
//! across the disk: a write to the log may wait for it, and so may making room.

use std::{
    io,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicI64, AtomicU8, AtomicU64, Ordering, fence},
    },
};

use rmq_locks::{Mutex, rank};
use rmq_types::{AgreedClock, CommitLogOffset};

use crate::{
    append::Appender,
    bell::Bell,
    checkpoint::{Checkpoint, Inventory},
    cold::ColdLog,
    error::AppendError,
    flush_timer::FlushTimer,
    gather::Batch,
    health::Health,
    held::{Arrived, Held},
    holds::Holds,
    index::Index,
    integrity::Integrity,
    light::Light,
    log::{Chain, Segment},
    mmap::Writer,
    notify::{self, Notifications},
    options::{FlushMode, StoreListener, StoreOptions},
    queue::table::Table,
    storage::Disk,
    tuning::Tuned,
};

/// The disk is fuller than allowed.
pub(crate) const OVER_LIMIT: u8 = 1;
/// The disk had no room for the log.
pub(crate) const NO_SPACE: u8 = 2;
/// A flush failed.
pub(crate) const POISONED: u8 = 4;
/// The store was shut down.
pub(crate) const SHUT_DOWN: u8 = 8;
/// The end of the log is being cut.
pub(crate) const CUTTING: u8 = 16;
/// Only a master's log is taken.
pub(crate) const CLOSED: u8 = 32;
/// The folder is gone, replaced or read-only.
pub(crate) const UNUSABLE: u8 = 64;
/// Only a master's log and the broker's own records are taken.
pub(crate) const SEALED: u8 = 128;

/// [`Core::bound`] while reads have none.
pub(crate) const UNBOUND: u64 = u64::MAX;

/// [`Core::appending_since`] between appends.
pub(crate) const NOT_APPENDING: i64 = i64::MAX;

/// An open store.
pub(crate) struct Core {
    pub(crate) options: StoreOptions,
    pub(crate) tuned: Tuned,
    listener: Arc<dyn StoreListener>,
    pub(crate) notifications: Notifications,
    pub(crate) clock: Arc<AgreedClock>,
    pub(crate) disk: Disk,
    pub(crate) chain: Chain,
    pub(crate) table: Table,
    pub(crate) appender: Mutex<Appender, rank::StoreAppend>,
    pub(crate) index: Index,
    pub(crate) light: Light,
    pub(crate) integrity: Integrity,
    pub(crate) health: Health,
    pub(crate) flush_timer: FlushTimer,
    pub(crate) batch: Batch,
    pub(crate) holds: Holds,
    pub(crate) cold: ColdLog,
    /// Behind the last record.
    pub(crate) log_end: AtomicU64,
    /// Behind the last byte that a master sent, which may lie inside a record; meaningless where it is
    /// below `log_end`.
    pub(crate) received: AtomicU64,
    /// Messages from here on are not shown to readers; [`UNBOUND`] if all may be. Begins and ceases to
    /// bound under the appender's lock.
    pub(crate) bound: AtomicU64,
    pub(crate) held: Mutex<Held, rank::StoreFiles>,
    /// Store time of the last record, milliseconds; beside the appender, whose lock a stalled disk
    /// holds.
    pub(crate) last_stored_at: AtomicI64,
    /// When the append that holds the lock began, milliseconds; [`NOT_APPENDING`] between appends.
    pub(crate) appending_since: AtomicI64,
    /// Nanoseconds for which appends of messages have held the lock.
    pub(crate) append_nanos: AtomicU64,
    /// Everything below is on the disk.
    pub(crate) durable: AtomicU64,
    /// Up to here queue entries are in their files and on the disk.
    pub(crate) queues_durable: AtomicU64,
    /// The file after the last one, made ahead.
    pub(crate) next: Mutex<Option<Arc<Segment>>, rank::StoreFiles>,
    pub(crate) preparer: Bell,
    pub(crate) flusher: Bell,
    pub(crate) hasher: Bell,
    pub(crate) indexer: Bell,
    /// Percent in use of the fuller disk, the folder's or the log's, as last seen.
    pub(crate) disk_used: AtomicU8,
    /// The same of the log's disk alone.
    pub(crate) log_disk_used: AtomicU8,
    /// Percent of the inodes in use, on the disk that has fewer left.
    pub(crate) inodes_used: AtomicU8,
    /// One flush of the log at a time; holds the emptied buffer of arrivals for the next round.
    flushing: Mutex<Arrived, rank::StoreFlush>,
    /// One round of queue writes at a time.
    pub(crate) rounds: Mutex<crate::upkeep::Rounds, rank::StoreRound>,
    pub(crate) tombstones: Mutex<crate::folder::Tombstones, rank::StoreDeletions>,
    refusals: AtomicU8,
    poison: OnceLock<String>,
}

/// The parts recovery made.
pub(crate) struct Parts {
    pub(crate) chain: Chain,
    pub(crate) table: Table,
    pub(crate) appender: Appender,
    pub(crate) index: Index,
    pub(crate) light: Light,
    pub(crate) integrity: Integrity,
    pub(crate) log_end: u64,
    pub(crate) queues_durable: u64,
    pub(crate) rounds: crate::upkeep::Rounds,
    pub(crate) tombstones: crate::folder::Tombstones,
}

impl std::fmt::Debug for Core {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Core")
            .field("root", &self.options.root)
            .finish_non_exhaustive()
    }
}

impl Core {
    pub(crate) fn new(
        options: StoreOptions,
        listener: Arc<dyn StoreListener>,
        clock: Arc<AgreedClock>,
        parts: Parts,
    ) -> Self {
        Self {
            disk: Disk(options.faults.clone()),
            tuned: Tuned::new(&options),
            options,
            listener,
            notifications: Notifications::default(),
            clock,
            chain: parts.chain,
            table: parts.table,
            last_stored_at: AtomicI64::new(parts.appender.last_stored_at),
            appending_since: AtomicI64::new(NOT_APPENDING),
            append_nanos: AtomicU64::new(0),
            appender: Mutex::new(parts.appender),
            index: parts.index,
            light: parts.light,
            integrity: parts.integrity,
            health: Health::default(),
            flush_timer: FlushTimer::default(),
            batch: Batch::default(),
            holds: Holds::default(),
            cold: ColdLog::default(),
            log_end: AtomicU64::new(parts.log_end),
            received: AtomicU64::new(parts.log_end),
            bound: AtomicU64::new(UNBOUND),
            held: Mutex::default(),
            durable: AtomicU64::new(parts.log_end),
            queues_durable: AtomicU64::new(parts.queues_durable),
            next: Mutex::new(None),
            preparer: Bell::default(),
            flusher: Bell::default(),
            hasher: Bell::default(),
            indexer: Bell::default(),
            disk_used: AtomicU8::new(0),
            log_disk_used: AtomicU8::new(0),
            inodes_used: AtomicU8::new(0),
            flushing: Mutex::new(Vec::new()),
            rounds: Mutex::new(parts.rounds),
            tombstones: Mutex::new(parts.tombstones),
            refusals: AtomicU8::new(0),
            poison: OnceLock::new(),
        }
    }

    /// The listener, which the caller is about to call.
    #[cfg_attr(debug_assertions, track_caller)]
    pub(crate) fn listener(&self) -> &dyn StoreListener {
        rmq_locks::assert_none_held_from::<rank::StoreRebuild>();
        &*self.listener
    }

    /// Behind the last record.
    pub(crate) fn end(&self) -> u64 {
        self.log_end.load(Ordering::Acquire)
    }

    /// Publishes the end of the log after an append. The caller holds the appender's lock.
    pub(crate) fn advance_end(&self, end: u64) {
        debug_assert!(
            self.appender.is_locked(),
            "the log grows without the appender's lock"
        );
        debug_assert!(end >= self.end(), "an append moves the end of the log back");
        self.log_end.store(end, Ordering::Release);
    }

    /// Behind the last byte there is, also of a record that a master sent in part.
    pub(crate) fn received(&self) -> u64 {
        self.end().max(self.received.load(Ordering::Acquire))
    }

    /// Messages below may be read (`CommitLog.getConfirmOffset`).
    pub(crate) fn confirmed(&self) -> u64 {
        let bound = self.bound.load(Ordering::Acquire);
        bound.min(match self.options.flush {
            FlushMode::Sync => self.durable.load(Ordering::Acquire),
            FlushMode::Async { .. } => self.end(),
        })
    }

    /// The last end of a record that may be read, for whoever waits until all of them were seen: a bound
    /// may lie inside a record.
    pub(crate) fn readable(&self) -> u64 {
        let confirmed = self.confirmed();
        if self.bound.load(Ordering::Acquire) == UNBOUND {
            return confirmed;
        }
        self.held.lock().upto.min(confirmed)
    }

    /// Why an append would be refused now.
    pub(crate) fn refusal(&self) -> Option<AppendError> {
        self.refusal_but(0)
    }

    /// The same without some reasons. A seal is no fault, and concerns only new messages.
    pub(crate) fn refusal_but(&self, passed_over: u8) -> Option<AppendError> {
        self.refusal_of_message(passed_over | SEALED)
    }

    /// The same with the seal.
    pub(crate) fn refusal_of_message(&self, passed_over: u8) -> Option<AppendError> {
        let bits = self.refusals.load(Ordering::Acquire) & !passed_over;
        if bits == 0 {
            return None;
        }
        Some(if bits & SHUT_DOWN != 0 {
            AppendError::ShutDown
        } else if bits & POISONED != 0 {
            AppendError::Poisoned(self.poison.get().cloned().unwrap_or_default())
        } else if bits & UNUSABLE != 0 {
            AppendError::Allocate(self.health.first().unwrap_or_default())
        } else if bits & CUTTING != 0 {
            AppendError::Cutting
        } else if bits & CLOSED != 0 {
            AppendError::Closed
        } else if bits & SEALED != 0 {
            AppendError::Sealed
        } else {
            AppendError::DiskFull
        })
    }

    /// Whether a refusal is in force.
    pub(crate) fn refuses(&self, bit: u8) -> bool {
        self.refusals.load(Ordering::Acquire) & bit != 0
    }

    /// Puts a refusal in force or takes it back; `true` if that changed anything.
    pub(crate) fn set_refusal(&self, bit: u8, on: bool) -> bool {
        let before = if on {
            self.refusals.fetch_or(bit, Ordering::AcqRel)
        } else {
            self.refusals.fetch_and(!bit, Ordering::AcqRel)
        };
        (before & bit != 0) != on
    }

    /// The log met a full disk: refuse until the preparer finds room.
    pub(crate) fn note_full(&self) {
        if self.set_refusal(NO_SPACE, true) {
            tracing::warn!(
                root = %self.options.root.display(),
                "the disk is full or has no free inodes; refusing new messages until there is room"
            );
        }
    }

    /// Refuses appends until the store is opened again. The caller may hold locks, so the listener hears of it later.
    pub(crate) fn poison(&self, reason: &str) {
        let _ = self.poison.set(reason.to_string());
        if self.set_refusal(POISONED, true) {
            tracing::error!(reason, "the store has failed; refusing new messages");
            self.notifications
                .queue(|events| events.poison = Some(reason.to_owned()));
            self.flusher.ring();
        }
    }

    /// After a round of appends that ended at `end`.
    pub(crate) fn appended(&self, end: u64) {
        notify::deliver(self);
        if !self.batch.is_forming() {
            self.listener().appended(CommitLogOffset::new(end));
        }
        self.wake_threads_at(end);
    }

    /// Wakes the store's threads that wait for the log to reach `end`.
    pub(crate) fn wake_threads_at(&self, end: u64) {
        fence(Ordering::SeqCst);
        self.bells().into_iter().for_each(|bell| bell.reached(end));
        self.batch.wake_if_complete();
    }

    /// After a cut: the threads wait for offsets of the log as it was.
    pub(crate) fn wake_threads(&self) {
        self.bells().into_iter().for_each(Bell::ring);
    }

    fn bells(&self) -> [&Bell; 4] {
        [&self.flusher, &self.preparer, &self.hasher, &self.indexer]
    }

    /// Adds the file that follows the last one, made ahead or made now, to the chain. The lock is held
    /// throughout, so that the preparer cannot make the same file at the same time.
    pub(crate) fn next_segment(&self, base: u64) -> io::Result<(Arc<Segment>, Writer)> {
        let mut next = self.next.lock();
        let segment = match next.take().filter(|next| next.base == base) {
            Some(segment) => segment,
            None => Arc::new(Segment::create(
                self.chain.dir(),
                base,
                self.chain.segment_bytes(),
                self.options.log_way(),
            )?),
        };
        let writer = segment
            .writer()
            .ok_or_else(|| io::Error::other("the next log file already has a writer"))?;
        self.chain.push(Arc::clone(&segment));
        Ok((segment, writer))
    }

    /// Forces everything appended so far to the disk and tells the listener. The caller must hold no lock of the store.
    pub(crate) fn flush_log(&self) -> io::Result<()> {
        self.flush_below(u64::MAX)
    }

    /// The same for what lies below `limit`, which may be inside a record with async flush.
    pub(crate) fn flush_below(&self, limit: u64) -> io::Result<()> {
        let flushed = self.flush_quietly(limit);
        notify::deliver(self);
        flushed
    }

    /// Like [`Self::flush_below`], for a caller that holds a lock of the store. The flusher tells the listener.
    pub(crate) fn flush_under_lock(&self, limit: u64) -> io::Result<()> {
        let flushed = self.flush_quietly(limit);
        if self.notifications.has_events() {
            self.flusher.ring();
        }
        flushed
    }

    fn flush_quietly(&self, limit: u64) -> io::Result<()> {
        // Replicas must not wait for a batch that this flush acknowledges.
        self.batch.end_wait();
        let mut spare = self.flushing.lock();
        let from = self.durable.load(Ordering::Acquire);
        if limit <= from {
            return Ok(());
        }
        // With sync flush, who waits for a message is told after this flush: none may be left out of it.
        let limit = match self.options.flush {
            FlushMode::Sync => u64::MAX,
            FlushMode::Async { .. } => limit,
        };
        let (target, mut pending) = {
            let mut appender = self.appender.lock();
            let empty = std::mem::take(&mut *spare);
            (
                appender.at().min(limit),
                std::mem::replace(&mut appender.pending, empty),
            )
        };
        if target <= from {
            return Ok(());
        }
        if self.refuses(POISONED) {
            return Err(io::Error::other("the store has failed"));
        }
        if let Err(error) = self.flush_timer.time(|| self.sync_range(from, target)) {
            // After a failed sync the kernel may drop the pages: trying again would lie.
            self.poison(&format!("commit log sync failed: {error}"));
            return Err(error);
        }
        debug_assert!(
            target <= self.end(),
            "the durable offset passes the end of the log"
        );
        self.durable.store(target, Ordering::Release);
        self.notifications.queue(|events| {
            events.has_flushed = true;
            events.arrived.append(&mut pending);
        });
        *spare = pending;
        Ok(())
    }

    /// Writes the checkpoint for a log that begins at `log_min`.
    pub(crate) fn save_checkpoint(
        &self,
        checkpoint: &mut Checkpoint,
        log_min: u64,
    ) -> io::Result<()> {
        checkpoint.inventory = Some(Inventory {
            log_min,
            file_bytes: self.chain.segment_bytes(),
            index_entries: self.index.synced_entries(),
        });
        checkpoint.light_from = self.light.index().first_record();
        self.disk
            .before(crate::storage::DiskAction::WriteCheckpoint)?;
        checkpoint.save(&self.options.root)
    }

    /// Keeps the log from being flushed while the guard lives; waits for a flush that is under way.
    pub(crate) fn hold_flushes(&self) -> impl Sized + '_ {
        self.flushing.lock()
    }

    /// Forces a range of the log to the disk.
    pub(crate) fn sync_range(&self, from: u64, to: u64) -> io::Result<()> {
        let mut at = from;
        while at < to {
            let Some(segment) = self.chain.find(at) else {
                // A disk that is nearly full loses files that were not flushed yet.
                if at < self.chain.min() {
                    at = self.chain.min();
                    continue;
                }
                return Err(io::Error::other(format!("no log file holds offset {at}")));
            };
            let end = to.min(segment.end());
            self.disk.before(crate::storage::DiskAction::SyncLog)?;
            segment.sync(at - segment.base, end - segment.base)?;
            self.disk.log_synced(at, end);
            at = end;
        }
        Ok(())
    }
}
