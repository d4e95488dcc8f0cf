//! The part of the log that is on the disk only: where it ends, and reading ahead in it.
//!
//! Touching that part costs a thread much even if the page is there by now: the kernel reads ahead on the time of
//! whoever touches it, half a megabyte at once. So readers that do not wait stay out of all of it, and those that
//! wait read ahead themselves, in steps between which other threads may run. A range that is back in memory, with the
//! log well beyond it, counts as cached again.
//!
//! **Invariant:** all of this is advice. A wrong guess costs time, and never changes what a waiting read returns.

use std::{
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};

use crate::{
    MessageStore,
    core::Core,
    read::{NEAR, ReadOutcome, ReadRequest},
};

/// The log is read ahead in such parts. A queue whose messages lie further apart is left to the kernel.
const PART: u64 = 256 * 1024;
/// How far ahead of a reader.
const AHEAD: u64 = 2 * 1024 * 1024;
/// What one system call requests.
const STEP: usize = 64 * 1024;
/// How far ahead of a reader its queue is read.
const AHEAD_ENTRIES: i64 = 1024;
/// Further than the kernel reads ahead, and less than [`NEAR`].
const BEYOND_KERNEL: u64 = 24 * 1024 * 1024;
/// The log is sampled at multiples of this, which the unwritten end of a segment rarely covers.
const SAMPLED: u64 = 4 * 1024 * 1024;
const REMEMBERED_PARTS: usize = 1024;
/// For at most so long, a part that was found in memory is taken to be there.
const FOUND_MILLIS: u128 = 100;

#[derive(Debug)]
pub(crate) struct ColdLog {
    /// Behind the newest byte that was found missing. Older pages leave memory first.
    end: AtomicU64,
    /// The numbers of the parts that were read ahead lately, each in the slot of its remainder.
    requested: Box<[AtomicU64]>,
    /// Likewise those that were found in memory, with the period in which they were.
    found: Box<[AtomicU64]>,
    since: Instant,
}

impl Default for ColdLog {
    fn default() -> Self {
        let none = |_| AtomicU64::new(u64::MAX);
        Self {
            end: AtomicU64::new(0),
            requested: (0..REMEMBERED_PARTS).map(none).collect(),
            found: (0..REMEMBERED_PARTS).map(none).collect(),
            since: Instant::now(),
        }
    }
}

impl ColdLog {
    pub(crate) fn contains(&self, offset: u64) -> bool {
        offset < self.end.load(Ordering::Relaxed)
    }

    /// Notes that the log before `end` was not in memory.
    pub(crate) fn extend_to(&self, end: u64) {
        self.end.fetch_max(end, Ordering::Relaxed);
    }

    /// What `probe` says of a part of the log, unless it said yes a moment ago. A probe is a system call, and the
    /// readers of scattered messages would make one for each.
    pub(crate) fn is_cached(&self, part: u64, now: Instant, probe: impl FnOnce() -> bool) -> bool {
        let period = now.duration_since(self.since).as_millis() / FOUND_MILLIS;
        let mark = (period as u64) << 32 | u64::from(part as u32);
        let slot = &self.found[part as usize % REMEMBERED_PARTS];
        if slot.load(Ordering::Relaxed) == mark {
            return true;
        }
        let is_cached = probe();
        if is_cached {
            slot.store(mark, Ordering::Relaxed);
        }
        is_cached
    }

    /// The parts to request for a reader that has passed `messages` in `log`, without those requested before.
    fn parts_after(&self, log: &Range<u64>, messages: u64) -> impl Iterator<Item = u64> {
        let is_dense = log.end.saturating_sub(log.start) < messages.saturating_mul(PART);
        let ahead = if is_dense { AHEAD } else { 0 };
        (log.end / PART..(log.end + ahead) / PART).filter(|part| {
            let slot = &self.requested[*part as usize % REMEMBERED_PARTS];
            slot.swap(*part, Ordering::Relaxed) != *part
        })
    }
}

impl MessageStore {
    /// Asks the disk for the log that the read after this one will need. Not for a thread that others wait for.
    pub fn read_ahead(&self, request: &ReadRequest<'_>, outcome: &ReadOutcome) {
        let offset_of = |index| {
            let found = self.log_offset_of(request.topic, request.queue_id, index);
            Some(found.ok()??.get())
        };
        let (Some(first), Some(next)) = (offset_of(request.offset), offset_of(outcome.next)) else {
            return;
        };
        let core = self.core();
        let is_on = core.tuned.get().read_limits.read_ahead;
        if let Some(segment) = core.chain.find(next) {
            segment.region.allow_read_ahead(is_on);
        }
        if is_on {
            // An io thread reads the entries before it knows that their records are cold.
            offset_of(outcome.next.saturating_add(AHEAD_ENTRIES));
            let messages = outcome.next.abs_diff(request.offset);
            for part in core.cold.parts_after(&(first..next), messages) {
                request_part(core, part * PART);
            }
        }
    }
}

/// Whether the log well beyond `at` is on the disk only. A reader that began on a cached page finds each later one
/// cached too, because the kernel reads ahead of it. Only one part in four is worth the system call.
pub(crate) fn is_cold_beyond(core: &Core, at: u64) -> bool {
    let far = (at + BEYOND_KERNEL).next_multiple_of(SAMPLED);
    let is_cold = (at / PART).is_multiple_of(4) && is_missing(core, far);
    if is_cold {
        core.cold.extend_to(far);
    }
    is_cold
}

/// Whether log that was on the disk only is in memory from `at` to further than the kernel reads ahead. The reader
/// that brings it back never finds it so, and those that follow do.
pub(crate) fn is_cached_again(core: &Core, at: u64) -> bool {
    let samples = at.div_ceil(SAMPLED)..=(at + BEYOND_KERNEL).div_ceil(SAMPLED);
    !samples.rev().any(|it| is_missing(core, it * SAMPLED))
}

fn is_missing(core: &Core, at: u64) -> bool {
    let segment = core.chain.find(at);
    segment.is_some_and(|it| !it.region.is_resident((at - it.base) as usize))
}

fn request_part(core: &Core, start: u64) {
    let Some(segment) = core.chain.find(start) else {
        return;
    };
    let end = segment.end().min(start + PART);
    let (from, to) = (
        (start - segment.base) as usize,
        (end - segment.base) as usize,
    );
    // Its last page, because the kernel would take a miss at the first for a sequential read.
    if end + NEAR > core.end() || segment.region.is_cached(to - 1) {
        return;
    }
    core.cold.extend_to(end);
    core.integrity.verify_below(end);
    for at in (from..to).step_by(STEP) {
        segment.region.request(at, STEP.min(to - at));
        std::thread::yield_now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_ahead_of_a_reader_is_requested_once() {
        let cold = ColdLog::default();
        let parts = |log: Range<u64>| cold.parts_after(&log, 32).collect::<Vec<_>>();
        assert_eq!(parts(0..1000), [0, 1, 2, 3, 4, 5, 6, 7]);
        assert!(parts(1000..2000).is_empty());
        assert_eq!(parts(2000..2 * PART), [8, 9]);
    }

    #[test]
    fn a_part_that_was_in_memory_is_probed_again_only_after_a_while() {
        let cold = ColdLog::default();
        let now = cold.since;
        let later = now + std::time::Duration::from_millis(FOUND_MILLIS as u64);
        assert!(!cold.is_cached(7, now, || false));
        assert!(!cold.is_cached(7, now, || false));
        assert!(cold.is_cached(7, now, || true));
        assert!(cold.is_cached(7, now, || false));
        assert!(!cold.is_cached(7 + REMEMBERED_PARTS as u64, now, || false));
        assert!(!cold.is_cached(7, later, || false));
    }

    #[test]
    fn nothing_is_read_ahead_between_messages_that_lie_far_apart() {
        let cold = ColdLog::default();
        assert_eq!(cold.parts_after(&(0..32 * PART), 32).count(), 0);
        assert_eq!(cold.parts_after(&(7..7), 0).count(), 0);
    }
}
