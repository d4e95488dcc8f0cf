//! The store's own threads: flush, queue writes, disk watch, clean-up (page preparation: `prepare`).
//!
//! **Invariant:** none of them holds a lock that appends need while it waits for the disk; a panic in
//! one poisons the store. All end when the store is shut down.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{Arc, atomic::Ordering},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use rmq_locks::{Condvar, Mutex};

use crate::{
    checkpoint::Checkpoint,
    core::{Core, OVER_LIMIT, UNBOUND},
    gather::Gatherer,
    health::{self, Source},
    integrity, light, notify,
    options::FlushMode,
    prepare,
    storage::DiskAction,
    tails::Tails,
};

/// Entries that may wait in memory before queues are written early.
const WAITING_UNITS_MAX: usize = 4_000_000;
/// Queue writes take at most one part in so many of the time: with very many queues rounds are rarer.
const ROUND_SHARE: u32 = 20;
/// Longest time between two rounds of queue writes, which bounds the walk after a crash.
const ROUND_PAUSE_MAX: Duration = Duration::from_mins(1);
/// Queue files that are forced one by one; beyond it the whole file system is.
pub(crate) const SYNC_FILES_MAX: usize = 64;
/// Steps of a flush interval.
const FLUSH_STEPS: u32 = 5;
/// Parts of a step while the log grows: a flush holds a core for as long as it has pages to hand over.
const FLUSH_STEP_PARTS: u32 = 3;
/// Shortest step, and part of one.
const FLUSH_STEP_MIN: Duration = Duration::from_millis(10);
/// Largest block in which the page cache keeps and writes a file.
pub(crate) const FOLIO_MAX: u64 = 2 * 1024 * 1024;
/// Queues written between two pauses.
const PACE_QUEUES: usize = 128;
/// Between two looks of the index while the log grows: what came meanwhile is a short piece of work.
const INDEX_PAUSE: Duration = Duration::from_millis(20);
/// Log that is worth waking the index for. A lookup indexes the rest itself.
const INDEX_BYTES: u64 = 512 * 1024;
/// Longest sleep of a thread that waits for the log to grow.
pub(crate) const REST: Duration = Duration::from_secs(1);
/// Checksums are written this many times between two rounds of queue writes.
const CHECKSUM_STEPS: u32 = 100;
/// Between two probes that force a write to the disk.
const PROBE_PAUSE: Duration = Duration::from_secs(5);
/// A record counts as recently appended for at least this long, and at most twice as long.
const FRESH_FOR: Duration = Duration::from_mins(3);

/// State of the rounds that write queues and checkpoint.
#[derive(Debug, Default)]
pub(crate) struct Rounds {
    pub(crate) checkpoint: Checkpoint,
    unsynced: Unsynced,
}

/// Entries that earlier rounds wrote and did not bring to the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Unsynced {
    /// None.
    #[default]
    Nothing,
    /// A round ended between its writes and its sync: the next sync must cover all files.
    Written,
    /// A sync failed: the kernel may have dropped the pages, so no later sync proves anything, and the
    /// checkpoint stays where it is until the next start walks the log from there.
    Lost,
}

impl Rounds {
    pub(crate) fn new(checkpoint: Checkpoint) -> Self {
        Self {
            checkpoint,
            unsynced: Unsynced::Nothing,
        }
    }
}

/// Lets a thread wait for time or for the end.
#[derive(Debug, Default)]
pub(crate) struct Stop {
    stopped: Mutex<bool>,
    changed: Condvar,
}

impl Stop {
    /// Waits; `true` once stopped.
    pub(crate) fn wait(&self, time: Duration) -> bool {
        let mut stopped = self.stopped.lock();
        self.changed
            .wait_while_for(&mut stopped, |stopped| !*stopped, time);
        *stopped
    }

    /// One that is set from the start.
    fn stopped() -> Self {
        let stop = Self::default();
        stop.set();
        stop
    }

    pub(crate) fn is_set(&self) -> bool {
        *self.stopped.lock()
    }

    fn set(&self) {
        *self.stopped.lock() = true;
        self.changed.notify_all();
    }
}

/// The running threads.
#[derive(Debug, Default)]
pub(crate) struct Threads {
    stop: Arc<Stop>,
    handles: Vec<JoinHandle<()>>,
}

impl Threads {
    /// Starts them.
    pub(crate) fn start(core: &Arc<Core>) -> io::Result<Self> {
        let mut threads = Self::default();
        threads.spawn("store-flush", core, flush_loop)?;
        threads.spawn("store-prepare", core, prepare::run)?;
        threads.spawn("store-upkeep", core, upkeep_loop)?;
        threads.spawn("store-probe", core, probe_loop)?;
        threads.spawn("store-checksums", core, checksum_loop)?;
        threads.spawn("store-light", core, light::rebuild_loop)?;
        if core.options.index_enabled {
            threads.spawn("store-index", core, index_loop)?;
        }
        Ok(threads)
    }

    fn spawn(
        &mut self,
        name: &'static str,
        core: &Arc<Core>,
        body: fn(&Core, &Stop),
    ) -> io::Result<()> {
        let (core, stop) = (Arc::clone(core), Arc::clone(&self.stop));
        let handle = thread::Builder::new().name(name.into()).spawn(move || {
            if catch_unwind(AssertUnwindSafe(|| body(&core, &stop))).is_err() {
                core.poison(&format!("thread {name} panicked"));
                notify::deliver(&core);
            }
        })?;
        self.handles.push(handle);
        Ok(())
    }

    /// Ends them and waits.
    pub(crate) fn stop(&mut self) {
        self.stop.set();
        for handle in self.handles.drain(..) {
            handle.thread().unpark();
            let _ = handle.join();
        }
    }
}

fn flush_loop(core: &Core, stop: &Stop) {
    match core.options.flush {
        FlushMode::Async { .. } => flush_behind(core, stop),
        FlushMode::Sync => flush_each_batch(core, stop),
    }
    // Poisoned or not, the error was reported where it happened.
    let _ = core.flush_log();
}

fn flush_each_batch(core: &Core, stop: &Stop) {
    let mut gatherer = Gatherer::new(core);
    while !stop.is_set() {
        gatherer.await_batch();
        await_unflushed(core, stop);
        gatherer.note_flush();
        if core.flush_log().is_err() && stop.wait(Duration::from_secs(1)) {
            break;
        }
    }
}

fn await_unflushed(core: &Core, stop: &Stop) {
    let next = || core.durable.load(Ordering::Acquire) + 1;
    while !stop.is_set() {
        notify::deliver(core);
        if core.flusher.wait(&core.log_end, next(), REST) {
            return;
        }
    }
}

/// Waits for `pause`, or until the flush interval is no longer `interval`. Returns whether the store is stopping.
fn pause_flusher(core: &Core, stop: &Stop, pause: Duration, interval: Duration) -> bool {
    let mut left = pause;
    while !left.is_zero() && core.tuned.get().flush_interval == interval {
        notify::deliver(core);
        if stop.wait(left.min(REST)) {
            return true;
        }
        left = left.saturating_sub(REST);
    }
    stop.is_set()
}

/// Flushes in small steps what lies behind the writer's own block of the file: an append that stores
/// into pages which are just being written waits for them, all other appends wait for it, and a flush
/// of a whole interval at once keeps the disk from everybody else. A writer that stays in its block for
/// an interval is slow, and is flushed with it.
fn flush_behind(core: &Core, stop: &Stop) {
    let mut since = None;
    loop {
        await_unflushed(core, stop);
        let interval = core.tuned.get().flush_interval;
        let step = (interval / FLUSH_STEPS).max(FLUSH_STEP_MIN).min(interval);
        let part = (step / FLUSH_STEP_PARTS).max(FLUSH_STEP_MIN).min(step);
        if pause_flusher(core, stop, part, interval) {
            return;
        }
        let end = core.end();
        if core.durable.load(Ordering::Acquire) >= end {
            since = None;
            continue;
        }
        let (seen, at) = *since.get_or_insert((end, Instant::now()));
        let behind = end / FOLIO_MAX * FOLIO_MAX;
        let due = at.elapsed() + step >= interval && seen > behind;
        // Errors are reported where they happen.
        let _ = core.flush_below(if due { end } else { behind });
        if due || seen <= behind {
            since = None;
        } else {
            let left = interval.saturating_sub(at.elapsed() + step + part);
            core.flusher
                .wait(&core.log_end, behind + FOLIO_MAX, left.min(REST));
        }
    }
}

fn upkeep_loop(core: &Core, stop: &Stop) {
    let tick = Duration::from_secs(1).min(core.options.queue_flush_interval);
    let mut last_round = Instant::now();
    let mut pause = core.options.queue_flush_interval;
    let (mut ticks, mut indexed) = (0u64, 0);
    let mut last_probe = Instant::now();
    while !stop.wait(tick) {
        ticks += 1;
        if last_probe.elapsed() >= Duration::from_secs(1) {
            last_probe = Instant::now();
            health::probe(core, false);
        }
        let waiting = core.appender.lock().dirty_units;
        if waiting > WAITING_UNITS_MAX || last_round.elapsed() >= pause {
            let started = Instant::now();
            // A failure is reported as an I/O fault, and the entries stay in memory.
            let _ = write_paced(core, false, stop);
            last_round = Instant::now();
            pause = (started.elapsed() * ROUND_SHARE).clamp(
                core.options.queue_flush_interval,
                ROUND_PAUSE_MAX.max(core.options.queue_flush_interval),
            );
        }
        if ticks.is_multiple_of(10) {
            // Keys land on all pages of the hash table, and each would fault again at once.
            let seen = core.index.seen();
            if std::mem::replace(&mut indexed, seen) == seen || ticks.is_multiple_of(60) {
                core.index.release();
            }
        }
        if ticks.is_multiple_of(10) || crate::expire::is_waiting(core) {
            crate::expire::run(core, false);
        }
    }
}

/// On a thread of its own, so that it shows a hung volume whatever the others wait for.
fn probe_loop(core: &Core, stop: &Stop) {
    while !stop.wait(PROBE_PAUSE) {
        health::probe_write(core);
    }
}

fn checksum_loop(core: &Core, stop: &Stop) {
    let step = (core.options.queue_flush_interval / CHECKSUM_STEPS).max(FLUSH_STEP_MIN);
    let mut aging = (Instant::now(), core.end());
    let (mut pause, mut before) = (step, 0);
    while !stop.wait(pause) {
        // With sync flush, checksums wait until their records are on the disk.
        let (durable, end) = (core.durable.load(Ordering::Acquire), core.end());
        let is_quiet = std::mem::replace(&mut before, end) == end && durable >= end;
        if !core.health.has(Source::Folder) {
            integrity::persist(core, false);
            light::write_entries(core);
        }
        if aging.0.elapsed() >= FRESH_FOR {
            core.integrity.verify_below(aging.1.min(core.end()));
            aging = (Instant::now(), core.end());
        }
        let rests = is_quiet && core.integrity.has_full_allowance();
        let has_rested = rests && !core.hasher.wait(&core.log_end, end + 1, REST);
        pause = if has_rested { Duration::ZERO } else { step };
    }
}

pub(crate) fn used_percent(core: &Core, folder: &Path) -> Option<u8> {
    rmq_locks::disk_access();
    core.disk.used_percent(folder).or_else(|| {
        let stat = rustix::fs::statvfs(folder).ok()?;
        let used = stat.f_blocks.saturating_sub(stat.f_bfree);
        let reachable = used.saturating_add(stat.f_bavail).max(1);
        Some((used.saturating_mul(100) / reachable).min(100) as u8)
    })
}

/// Reads how full the disks are: the log's folder may be a link to one of its own. Log files are deleted
/// by that one; appends need room on both.
pub(crate) fn check_disk(core: &Core) {
    crate::inodes::check(core);
    let log = used_percent(core, core.chain.dir());
    if let Some(log) = log {
        core.log_disk_used.store(log, Ordering::Relaxed);
    }
    let Some(percent) = log.max(used_percent(core, &core.options.root)) else {
        return;
    };
    core.disk_used.store(percent, Ordering::Relaxed);
    let limit = core.tuned.get().disk_full_percent;
    let full = percent > limit;
    if core.set_refusal(OVER_LIMIT, full) {
        if full {
            tracing::warn!(
                percent,
                limit,
                "disk usage exceeds diskSpaceWarningLevelRatio; refusing new messages"
            );
        } else {
            tracing::info!(percent, limit, "disk usage is within the limit again");
        }
    }
}

/// Writes the entries that wait, forces them to the disk and moves the checkpoint. The log goes first:
/// no entry may reach the disk before its record. Nothing is done if nothing changed, unless `always`.
pub(crate) fn write_queues(core: &Core, always: bool) -> io::Result<()> {
    write_paced(core, always, &Stop::stopped())
}

fn write_paced(core: &Core, always: bool, pace: &Stop) -> io::Result<()> {
    let written = write_round(core, &mut core.rounds.lock(), always, pace);
    notify::deliver(core);
    written
}

/// [`write_queues`] for a caller that holds the lock of the rounds.
pub(crate) fn write_queues_in(core: &Core, rounds: &mut Rounds) -> io::Result<()> {
    write_round(core, rounds, true, &Stop::stopped())
}

fn write_round(core: &Core, rounds: &mut Rounds, always: bool, pace: &Stop) -> io::Result<()> {
    if core.health.has(Source::Folder) {
        // Whatever stands at that path now may be another store's.
        return Err(io::Error::other(core.health.first().unwrap_or_default()));
    }
    let always = always || core.health.has(Source::Queues);
    let written = try_round(core, rounds, always, pace).and_then(|()| light::save_if_due(core));
    core.health.note(Source::Queues, &written);
    written
}

fn try_round(core: &Core, rounds: &mut Rounds, always: bool, pace: &Stop) -> io::Result<()> {
    let (dirty, end, time) = {
        let mut appender = core.appender.lock();
        appender.dirty_units = 0;
        appender.round = appender.round.wrapping_add(1);
        let dirty = std::mem::take(&mut appender.dirty);
        (dirty, appender.at(), appender.last_stored_at)
    };
    if !always && dirty.is_empty() && core.queues_durable.load(Ordering::Acquire) == end {
        // In a group the last messages are confirmed some time after they were written.
        let confirmed = core.confirmed() as i64;
        if core.bound.load(Ordering::Acquire) == UNBOUND || confirmed <= rounds.checkpoint.confirm {
            return Ok(());
        }
        rounds.checkpoint.confirm = confirmed;
        return core.save_checkpoint(&mut rounds.checkpoint, core.chain.min());
    }
    await_flush(core, end, pace);
    let written = core
        .flush_under_lock(end)
        .and_then(|()| write_dirty(core, &mut rounds.unsynced, &dirty, end, pace));
    if let Err(error) = written {
        let mut appender = core.appender.lock();
        for queue in dirty {
            if queue.has_tail() {
                appender.dirty.push(queue);
            }
        }
        return Err(error);
    }
    debug_assert!(
        core.durable.load(Ordering::Acquire) >= end,
        "queue entries are on the disk before their records"
    );
    integrity::persist(core, true);
    core.queues_durable.store(end, Ordering::Release);
    rounds.checkpoint.log_time = time;
    rounds.checkpoint.queue_time = time;
    rounds.checkpoint.queues_below = Some(end);
    rounds.checkpoint.confirm = core.confirmed() as i64;
    core.index.checkpoint(&mut rounds.checkpoint);
    let log_min = core.chain.min();
    core.save_checkpoint(&mut rounds.checkpoint, log_min)?;
    Tails::of(&core.table, log_min..end).save_if_room(&core.options.root)
}

/// Leaves the log up to `end` to the flusher, which gets there within its interval and disturbs nobody.
fn await_flush(core: &Core, end: u64, pace: &Stop) {
    let interval = core.tuned.get().flush_interval;
    if core.options.flush == FlushMode::Sync || interval >= core.options.queue_flush_interval {
        return;
    }
    let began = Instant::now();
    while core.durable.load(Ordering::Acquire) < end
        && began.elapsed() < interval * 2
        && !pace.wait(interval / FLUSH_STEPS)
    {}
}

/// Making files for very many queues costs seconds of a core: every so many queues, twice the time that
/// they took is left to others, unless `pace` is stopped.
fn write_dirty(
    core: &Core,
    unsynced: &mut Unsynced,
    dirty: &[Arc<crate::queue::Queue>],
    end: u64,
    pace: &Stop,
) -> io::Result<()> {
    let owed = *unsynced;
    let mut files = Vec::new();
    let mut count = 0usize;
    let mut started = Instant::now();
    for (index, queue) in dirty.iter().enumerate() {
        if index % PACE_QUEUES == PACE_QUEUES - 1 {
            pace.wait(started.elapsed() * 2);
            started = Instant::now();
        }
        core.disk.before(DiskAction::WriteQueue)?;
        let written = core.table.with_io(|| queue.flush(&core.table.files, end))?;
        if *unsynced == Unsynced::Nothing && !written.is_empty() {
            *unsynced = Unsynced::Written;
        }
        count += written.len();
        if files.len() < SYNC_FILES_MAX {
            files.extend(written);
        }
    }
    if *unsynced == Unsynced::Nothing {
        return Ok(());
    }
    let all = owed != Unsynced::Nothing || count > SYNC_FILES_MAX;
    if let Err(error) = sync_queues(core, &files, all) {
        *unsynced = Unsynced::Lost;
        return Err(error);
    }
    if *unsynced == Unsynced::Lost {
        return Err(io::Error::other(
            "an earlier sync of the queue files failed; the checkpoint will not advance until \
             the broker restarts",
        ));
    }
    *unsynced = Unsynced::Nothing;
    Ok(())
}

fn sync_queues(core: &Core, files: &[std::fs::File], all: bool) -> io::Result<()> {
    core.disk.before(DiskAction::SyncQueue)?;
    if all {
        crate::platform::sync_tree(core.table.files.dir())?;
        core.disk.all_synced();
        return Ok(());
    }
    files.iter().try_for_each(std::fs::File::sync_data)
}

fn index_loop(core: &Core, stop: &Stop) {
    while !stop.is_set() {
        let mark = core.end() + INDEX_BYTES;
        let followed = core.index.follow(core, || stop.is_set());
        core.health.note(Source::Index, &followed);
        if followed.is_err() && stop.wait(Duration::from_secs(1)) {
            break;
        }
        if core.indexer.wait(&core.log_end, mark, REST / 2) && stop.wait(INDEX_PAUSE) {
            break;
        }
    }
}
