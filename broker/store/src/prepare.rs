//! The thread that makes log pages ready ahead of the writer, and takes those behind it out of the
//! page tables.
//!
//! **Invariant:** an append meets a page that was never touched only when it has caught up with this
//! thread; then it makes the pages itself. What is made ahead follows the pace of the appends.
//! With sync flush, zeros are written and forced to the disk ahead: the flush of a group then changes
//! no metadata and waits for no journal. While flushes are large, only disk space is taken ahead, because writing
//! every byte twice would cost more than the journal does.

use std::{
    io,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use crate::{
    core::{Core, NO_SPACE},
    health::Source,
    log::Segment,
    options::FlushMode,
    storage,
    upkeep::{REST, Stop, check_disk},
};

/// Log behind the writer that readers may keep in the page tables; the writer's own pages leave them
/// when they are flushed.
const KEEP_MAPPED: u64 = 32 * 1024 * 1024;
/// How often log that readers mapped again is taken out of the page tables.
const RELEASE_ALL: Duration = Duration::from_secs(10);
/// Log prepared in one step: some tenths of a millisecond, after which whoever waits for the
/// processor gets it. A longer one holds a thread that serves clients up for its whole time slice.
const PREPARE_STEP: u64 = 64 * 1024;
/// Zeros that are forced to the disk at once: a flush of records waits behind them.
const SETTLE_STEP: u64 = 1024 * 1024;
/// Most that is made ahead.
const AHEAD_MAX: u64 = 128 * 1024 * 1024;
/// Disk space is taken this many times as far ahead as pages are made: the file system may have to read
/// its maps first, and an append that has caught up must not wait for that.
const SPACE_AHEAD: u64 = 4;
/// Appends of this many milliseconds are made ahead: longer than the file system's journal makes
/// an allocation wait on a disk that is busy.
const AHEAD_MILLIS: u64 = 500;
/// Shortest time over which the pace is taken.
const PACE_MILLIS: u64 = 100;
/// Appends after which as much is made ready again. Megabytes at once take a core for tens of
/// milliseconds, in all members of a group at the same moment, since their logs are the same.
const TOP_UP: u64 = 2 * PREPARE_STEP;
/// From this average size of a flush on, no zeros are written ahead with sync flush. A cloud volume transfers this
/// much in about the time that it needs for the journal.
const LARGE_FLUSH: u64 = 256 * 1024;
/// Flushes count as large for this long after they were, so that a short lull does not bring megabytes of zeros.
const LARGE_FOR: Duration = Duration::from_secs(1);

/// The loop of the thread.
pub(crate) fn run(core: &Core, stop: &Stop) {
    let mut released = Released {
        below: 0,
        all_at: Instant::now(),
    };
    let mut pace = Pace::new(Progress::of(core), core.options.flush);
    let mut disk_seen = Instant::now();
    while !stop.is_set() {
        if disk_seen.elapsed() >= Duration::from_secs(1) {
            check_disk(core);
            disk_seen = Instant::now();
        }
        // Read first: this round says nothing about an append that finds the disk full further on.
        let was_full = core.refuses(NO_SPACE);
        let progress = Progress::of(core);
        let end = progress.end;
        let ahead = pace.ahead(progress, core.options.prepare_bytes);
        let makes_pages = !pace.has_large_flushes();
        if let Err(error) = prepare(core, end, ahead, makes_pages) {
            if storage::is_full(&error) {
                core.note_full();
            } else {
                core.health.fail(Source::Log, &error);
            }
            // The failure may have poisoned the store, and the flusher may hang on the same volume.
            crate::notify::deliver(core);
            if stop.wait(Duration::from_secs(1)) {
                break;
            }
            continue;
        }
        core.health.clear(Source::Log);
        if was_full && core.set_refusal(NO_SPACE, false) {
            tracing::info!("disk space is available again; accepting new messages");
        }
        released.advance(core);
        let top_up = match core.options.flush {
            FlushMode::Async { .. } => TOP_UP,
            FlushMode::Sync => SETTLE_STEP,
        };
        let again = end + top_up.min(ahead / 2).max(1);
        core.preparer.wait(&core.log_end, again, REST);
    }
}

/// Takes disk space ahead of the writer, in this file and the next. With `makes_pages`, it also makes the nearer pages
/// ready.
fn prepare(core: &Core, end: u64, ahead: u64, makes_pages: bool) -> io::Result<()> {
    let Some(segment) = core.chain.find(end) else {
        return Ok(());
    };
    let from = end - segment.base;
    // A log that is hardly used, as on a laptop, is not worth megabytes of memory.
    let pages = from + ahead.min(SETTLE_STEP.saturating_add(end.saturating_mul(8)));
    // Whole steps, each of which the page cache keeps as one block.
    let pages = pages.next_multiple_of(PREPARE_STEP.min(core.options.prepare_bytes.max(1)));
    let pages = if makes_pages { pages } else { from };
    let space = from + ahead * SPACE_AHEAD;
    // In large pieces, however little is topped up: each is an entry of the file system's journal.
    let space = space - space % core.options.prepare_bytes.max(1);
    segment.allocate(from, space.min(segment.len()), &core.disk)?;
    step(core, &segment, from, pages.min(segment.len()))?;
    let space = space.saturating_sub(segment.len());
    if space > 0
        && let Some(next) = next_of(core, &segment)?
    {
        next.allocate(0, space.min(next.len()), &core.disk)?;
        let pages = pages.saturating_sub(segment.len());
        step(core, &next, 0, pages.min(next.len()))?;
    }
    Ok(())
}

/// The file that will follow `segment`, made now if there is none; `None` if `segment` is not the last
/// one any more.
fn next_of(core: &Core, segment: &Segment) -> io::Result<Option<Arc<Segment>>> {
    let mut next = core.next.lock();
    if let Some(made) = next.as_ref().filter(|next| next.base == segment.end()) {
        return Ok(Some(Arc::clone(made)));
    }
    let last = core.chain.last();
    if last.is_none_or(|last| last.base != segment.base) {
        return Ok(None);
    }
    let made = Segment::create(
        core.chain.dir(),
        segment.end(),
        segment.len(),
        core.options.log_way(),
    )?;
    let made = Arc::new(made);
    *next = Some(Arc::clone(&made));
    Ok(Some(made))
}

fn step(core: &Core, segment: &Segment, from: u64, upto: u64) -> io::Result<()> {
    // In steps, so that an append that has caught up waits for no more than one.
    let margin = (upto - from) / 4;
    let mut at = segment.ready().max(from);
    let mut settled = at;
    while at < upto {
        at = (at + 1).next_multiple_of(PREPARE_STEP).min(upto);
        segment.prepare(from, at, &core.disk)?;
        if at - settled >= SETTLE_STEP || at == upto {
            // The kernel tells of a failed write once: it may have been one of records.
            segment
                .settle(settled, at, &core.disk)
                .inspect_err(|error| core.poison(&format!("commit log sync failed: {error}")))?;
            settled = at;
        }
        // On a busy computer a yield costs a time slice of everybody who waits: not while appends are
        // about to catch up.
        if segment.base + at > core.end() + margin {
            thread::yield_now();
        }
    }
    Ok(())
}

/// How far the log has come at a moment.
#[derive(Clone, Copy)]
struct Progress {
    at: Instant,
    end: u64,
    flushes: u64,
}

impl Progress {
    fn of(core: &Core) -> Self {
        Self {
            at: Instant::now(),
            end: core.end(),
            flushes: core.flush_timer.count(),
        }
    }
}

/// How fast the log grows.
struct Pace {
    since: Progress,
    ahead: u64,
    flush: FlushMode,
    /// When flushes were last seen to be large. Only synchronous ones count: an async log needs its pages in any case.
    large_at: Option<Instant>,
}

impl Pace {
    fn new(since: Progress, flush: FlushMode) -> Self {
        Self {
            since,
            ahead: 0,
            flush,
            large_at: None,
        }
    }

    fn has_large_flushes(&self) -> bool {
        self.large_at
            .is_some_and(|at| self.since.at - at < LARGE_FOR)
    }

    /// Bytes to make ready ahead of the writer: at least `least`. Grows at once, and shrinks by at most half
    /// in a second.
    fn ahead(&mut self, now: Progress, least: u64) -> u64 {
        let millis = now.at.duration_since(self.since.at).as_millis() as u64;
        if millis >= PACE_MILLIS {
            let grown = now.end.saturating_sub(self.since.end);
            let wanted = grown.saturating_mul(AHEAD_MILLIS) / millis;
            // Otherwise the end of large flushes would be followed by as many zeros as they would have needed.
            let kept = if self.has_large_flushes() {
                0
            } else {
                self.ahead - self.ahead / 2 * millis.min(1000) / 1000
            };
            let average_flush = grown / (now.flushes - self.since.flushes).max(1);
            if self.flush == FlushMode::Sync && average_flush >= LARGE_FLUSH {
                self.large_at = Some(now.at);
            }
            self.since = now;
            self.ahead = wanted.max(kept).min(AHEAD_MAX);
        }
        self.ahead.max(least)
    }
}

/// Which log was taken out of the page tables.
struct Released {
    below: u64,
    all_at: Instant,
}

impl Released {
    /// Takes log that is behind the writer out of the page tables, so that this process's memory does
    /// not grow with the log; readers map it again by looking at it.
    fn advance(&mut self, core: &Core) {
        let keep = core.end().saturating_sub(KEEP_MAPPED);
        let all = self.all_at.elapsed() >= RELEASE_ALL;
        if !all && keep < self.below + KEEP_MAPPED / 4 {
            return;
        }
        // Not under the chain's lock, which a new log file needs.
        let segments = core.chain.segments().clone();
        for segment in segments {
            let upto = keep.min(segment.end());
            let from = if all {
                segment.base
            } else {
                self.below.max(segment.base)
            };
            if upto > from {
                let start = (from - segment.base) as usize;
                segment.region.release(start, (upto - from) as usize);
            }
        }
        self.below = self.below.max(keep);
        if all {
            self.all_at = Instant::now();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress(start: Instant, millis: u64, end: u64) -> Progress {
        Progress {
            at: start + Duration::from_millis(millis),
            end,
            flushes: 0,
        }
    }

    #[test]
    fn what_is_made_ahead_grows_with_the_pace_and_stays_within_bounds() {
        let start = Instant::now();
        let interval = Duration::from_millis(500);
        let mut pace = Pace::new(progress(start, 0, 0), FlushMode::Async { interval });
        let mut ahead = |second: u64, end| pace.ahead(progress(start, second * 1000, end), 1024);
        assert_eq!(ahead(1, 0), 1024);
        assert_eq!(ahead(2, u64::MAX / 2), AHEAD_MAX);
        let at_rest: Vec<_> = (3..64).map(|second| ahead(second, u64::MAX / 2)).collect();
        assert_eq!(at_rest[0], AHEAD_MAX / 2);
        assert_eq!(at_rest.last(), Some(&1024));
        assert_eq!(ahead(64, 0), 1024, "a log that was cut is no pace");
    }

    #[test]
    fn one_large_append_is_no_pace() {
        let start = Instant::now();
        let mut pace = Pace::new(progress(start, 0, 0), FlushMode::Sync);
        let mut ahead = |millis| pace.ahead(progress(start, millis, 1 << 20), 1024);
        assert_eq!(ahead(1), 1024);
        assert_eq!(ahead(AHEAD_MILLIS), 1 << 20);
    }

    #[test]
    fn flushes_count_as_large_until_their_average_has_been_small_for_a_second() {
        let start = Instant::now();
        let mut pace = Pace::new(progress(start, 0, 0), FlushMode::Sync);
        let mut are_large = |millis: u64, flushes| {
            let now = progress(start, millis, millis * LARGE_FLUSH);
            pace.ahead(Progress { flushes, ..now }, 1024);
            pace.has_large_flushes()
        };
        assert!(!are_large(500, 501));
        assert!(are_large(1000, 1001));
        assert!(are_large(1500, 2000));
        assert!(!are_large(2000, 3000));
    }

    #[test]
    fn the_end_of_large_flushes_is_followed_by_few_zeros() {
        let start = Instant::now();
        let mut pace = Pace::new(progress(start, 0, 0), FlushMode::Sync);
        let mut ahead = |millis, flushes| {
            let now = progress(start, millis, 1 << 30);
            pace.ahead(Progress { flushes, ..now }, 1024)
        };
        assert_eq!(ahead(1000, 10), AHEAD_MAX);
        assert_eq!(ahead(2000, 10), 1024);
    }
}
