//! What a store does as a member of a broker group: its log is copied, taken over, cut and bounded.
//!
//! **Invariant:** a thin handle: `part`, `cut` and `held` do the work. Knows no epochs and no peers.

use rmq_types::{CommitLogOffset, light::is_light};

use crate::{
    any_queue::AnyQueue,
    boot,
    core::{CLOSED, SEALED},
    cut,
    error::{AppendPartError, CutError, ReadAtError},
    held,
    part::{self, LogBounds, LogPart},
    queue::{table::QUEUES_MAX, unit::Unit},
    store::MessageStore,
};

/// No queue begins behind this: its files could not be named.
const QUEUE_BEGINS_MAX: u64 = 1 << 55;

impl MessageStore {
    /// First byte of the log, first byte of its newest file, and its end. Takes no lock that an append
    /// needs.
    pub fn log_bounds(&self) -> LogBounds {
        part::bounds(self.core())
    }

    /// Bytes of the log from `from` on, as a replica needs them to have the same log, fillers at the
    /// ends of files included: at most `max`, of one file, and none of a record that is not whole.
    /// Empty at the end of the log. Readers cost appenders nothing, however far behind they are. Bytes
    /// that were not appended recently are verified, which may wait for the disk, and end before damage.
    ///
    /// # Errors
    /// [`ReadAtError::Outside`] below the first and behind the last byte; [`ReadAtError::Damaged`] if the
    /// byte at `from` belongs to a damaged record.
    pub fn log_part(&self, from: CommitLogOffset, max: usize) -> Result<LogPart, ReadAtError> {
        part::read(self.core(), from.get(), max)
    }

    /// Takes a master's bytes: `at` must be the end of the log, or anywhere where a file of the master
    /// begins if this log is empty. A part may begin and end inside a record and reach over the end of a
    /// file. Whole records get their queue entries, keys and arrivals as if they had been appended here;
    /// their queue offsets are their own. The beginning of a record waits in memory: it counts as the
    /// end of the log, but is durable and survives a crash only when the rest came.
    ///
    /// The limit on the disk's use does not hold here, only its end does.
    ///
    /// # Errors
    /// What came before the fault is in the log: ask [`Self::log_bounds`] where to go on.
    pub fn append_part(&self, at: CommitLogOffset, bytes: &[u8]) -> Result<(), AppendPartError> {
        part::append(self.core(), at.get(), bytes)
    }

    /// Makes the log end at `to`, on the disk, with queues, index, checkpoint and all else that was made
    /// from what goes; then takes appends there. Inside a record, what is left of it waits for
    /// [`Self::append_part`] to bring the rest. Bytes that somebody holds stay as they are. A crash
    /// before it returned leaves the old log or the cut one; a crash later never brings anything back.
    /// Waits for the disk; appends are refused meanwhile.
    ///
    /// # Errors
    /// Once anything was cut, a failure poisons the store, and the next start ends the cut.
    pub fn cut(&self, to: CommitLogOffset) -> Result<(), CutError> {
        cut::cut(self.core(), to.get())
    }

    /// Whether the log has no message that is younger than files are kept for.
    pub fn is_expired(&self) -> bool {
        let core = self.core();
        let newest = core.appender.lock().last_stored_at;
        let age = core.clock.agreed().age_of(newest);
        core.end() == core.chain.min() || age > core.tuned.get().reserved_for.as_millis() as i64
    }

    /// Deletes every message and queue: the log is that of a new store, and may begin anywhere. Nobody
    /// may append meanwhile. A crash leaves the new log, or a rest of the old one, perhaps without a
    /// message, which is to be cleared again.
    ///
    /// # Errors
    /// As [`Self::cut`].
    pub fn clear(&self) -> Result<(), CutError> {
        cut::clear(self.core())
    }

    /// Takes messages, or refuses them with [`AppendError::Closed`]: a broker that is not master gets
    /// its log from [`Self::append_part`] alone. When `false` was said, nothing is under way any more.
    ///
    /// [`AppendError::Closed`]: crate::AppendError::Closed
    pub fn take_appends(&self, taken: bool) {
        let core = self.core();
        core.set_refusal(CLOSED, !taken);
        drop(core.appender.lock());
    }

    /// Refuses messages with [`AppendError::Sealed`], or takes them again. A master's log and
    /// [`Self::append_to_reserve`] are still taken. No message is under way when this returns.
    ///
    /// [`AppendError::Sealed`]: crate::AppendError::Sealed
    pub fn seal_appends(&self, sealed: bool) {
        let core = self.core();
        core.set_refusal(SEALED, sealed);
        drop(core.appender.lock());
    }

    /// Before this broker becomes master: forgets the beginning of a record whose rest never came, and
    /// gives the end of the log. Everything whole has its queue entries already; messages appended from
    /// now on continue their queues.
    ///
    /// # Errors
    /// If the store is poisoned or shut down.
    pub fn seal(&self) -> Result<CommitLogOffset, CutError> {
        cut::seal(self.core()).map(CommitLogOffset::new)
    }

    /// Where a queue ended when the log ended at `at`; `None` if there is no such queue. May wait for the
    /// disk.
    pub fn queue_end_at(&self, topic: &str, queue_id: u32, at: CommitLogOffset) -> Option<i64> {
        let core = self.core();
        Some(AnyQueue::get(core, topic, queue_id)?.visible(core, at.get()) as i64)
    }

    /// Before this broker becomes master: lets a queue that has no message go on at `index`. Its messages
    /// were deleted before this log began, so the log does not say how many there were. A queue that has
    /// or had messages here stays as it is. Light queues need [`Self::extend_light_queues`].
    ///
    /// # Errors
    /// If files that the queue left cannot be removed.
    pub fn begin_queue(&self, topic: &str, queue_id: u32, index: i64) -> std::io::Result<()> {
        let table = &self.core().table;
        let index = u64::try_from(index).unwrap_or(0).min(QUEUE_BEGINS_MAX);
        if queue_id >= QUEUES_MAX || index == 0 || is_light(topic) {
            return Ok(());
        }
        let Some(queue) = table.of_record(topic, queue_id) else {
            return Ok(());
        };
        table.with_io(|| queue.begin_at(&table.files, index))
    }

    /// In a restored log: adds blank entries until a queue ends at `end`, because its last records are not in the
    /// log. Unlike [`Self::begin_queue`], this reaches the queue's files. Nobody may append meanwhile.
    ///
    /// # Errors
    /// If files that the queue left cannot be removed.
    pub fn extend_queue(&self, topic: &str, queue_id: u32, end: i64) -> std::io::Result<()> {
        let core = self.core();
        let end = u64::try_from(end).unwrap_or(0).min(QUEUE_BEGINS_MAX);
        if queue_id >= QUEUES_MAX || end == 0 || is_light(topic) {
            return Ok(());
        }
        let queue = core.table.of_record(topic, queue_id);
        let Some(queue) = queue.filter(|queue| queue.next() < end) else {
            return Ok(());
        };
        core.table
            .with_io(|| queue.begin_at(&core.table.files, end - 1))?;
        queue.fill_until(end, Unit::BLANK);
        core.appender.lock().dirty.push(queue);
        Ok(())
    }

    /// Adds deletions from before the start of this log to [`Self::deleted_topics`].
    ///
    /// # Errors
    /// If they cannot be saved.
    pub fn note_earlier_deletions(&self, topics: Vec<(String, u64)>) -> std::io::Result<()> {
        self.core().tombstones.lock().add_expired(topics)
    }

    /// The topics that were deleted within this log, and the last ones before it, each with the end of the log then.
    pub fn deleted_topics(&self) -> Vec<(String, CommitLogOffset)> {
        let tombstones = self.core().tombstones.lock();
        let each = tombstones.all();
        each.map(|(topic, below)| (topic.to_owned(), CommitLogOffset::new(below)))
            .collect()
    }

    /// Follows a master that deleted a topic when its log ended at `at`. A queue with a later message
    /// began anew with a topic of the same name and stays, so this may be done late and more than once.
    /// Says whether the topic had queues and has none now.
    ///
    /// # Errors
    /// If the deletion cannot be noted, or files cannot be removed.
    pub fn delete_topic_below(&self, topic: &str, at: CommitLogOffset) -> std::io::Result<bool> {
        let core = self.core();
        let table = &core.table;
        let mut tombstones = core.tombstones.lock();
        // No message may come between the look at a queue and its end.
        let _appender = core.appender.lock();
        let ids = table.ids(topic).into_iter();
        let (old, new): (Vec<_>, Vec<_>) = ids
            .filter_map(|id| table.get(topic, id))
            .partition(|queue| queue.last_offset() < Some(at.get()));
        // Also without old queues, because messages for the topic may be waiting elsewhere in the log.
        if tombstones.below(topic).max(core.chain.min()) < at.get() {
            tombstones.add(topic, at.get())?;
        }
        if old.is_empty() {
            return Ok(false);
        }
        if new.is_empty() {
            table.detach(topic);
            return table.delete_files(topic).map(|_| true);
        }
        for queue in old {
            table.with_io(|| queue.restart(&table.files, 0))?;
        }
        Ok(false)
    }

    /// Shows readers only messages that end at or below `confirmed` (and may be read by the flush rule);
    /// `None` takes the bound away. A bound that stands never moves back, except with [`Self::cut`].
    /// Messages that come into sight are told to [`StoreListener::arrived`] in this call, which must
    /// therefore not be made where a lock is held that the listener takes. Of a jump over more than
    /// 64 MiB of log the last 64 are told.
    ///
    /// [`StoreListener::arrived`]: crate::StoreListener::arrived
    pub fn bound_reads(&self, confirmed: Option<CommitLogOffset>) {
        held::bound(self.core(), confirmed.map(CommitLogOffset::get));
    }

    /// Says that the log has again everything that was acknowledged, after
    /// [`RecoveryReport::may_lack_acknowledged`](crate::RecoveryReport::may_lack_acknowledged).
    pub fn set_whole(&self) -> std::io::Result<()> {
        let options = &self.core().options;
        boot::set_lacking(&options.root, options.flush, false)
    }

    /// Says that the log may lack acknowledged messages from now on, as the next starts will report until
    /// [`Self::set_whole`]: before a cut that may take some.
    pub fn set_lacking(&self) -> std::io::Result<()> {
        let options = &self.core().options;
        boot::set_lacking(&options.root, options.flush, true)
    }
}
