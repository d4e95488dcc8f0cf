//! Verifies records of an open store and records the damage it meets: for look-ups, for replicas and for
//! the scrub.
//!
//! **Invariant:** damage is recorded only at a position known to be the start of a record, never at an
//! offset that a client or a peer merely named.

use std::{io, ops::Range, sync::atomic::Ordering};

use rmq_types::CommitLogOffset;

use super::{
    check::{Checked, Checker, Framed, View},
    entries,
    sums::Pending,
};
use crate::{
    core::Core,
    cut,
    error::ReadAtError,
    health::Source,
    light::Verifier,
    log::{self, Segment},
    mmap::RecordSlice,
    read::NEAR,
    upkeep::FOLIO_MAX,
};

/// Replicas whose position is remembered.
const COPIES_MAX: usize = 16;
/// Most log that the scrub maps at once.
pub(super) const SCRUB_PIECE: u64 = 4 * 1024 * 1024;

/// More than a disk reads ahead.
const READ_AHEAD: u64 = 16 * 1024 * 1024;

/// What one call of the scrub did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubStep {
    /// Where to continue.
    pub next: CommitLogOffset,
    /// It reached the end of the log.
    pub done: bool,
    /// Bytes it passed.
    pub bytes: u64,
    /// Sound records among them.
    pub records: u64,
}

/// What a scan found at a record boundary.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step<'a> {
    Record(Framed<'a>),
    Filler,
    Damaged,
}

/// One pass over records of the log as it was when the pass began.
#[derive(Debug)]
pub(crate) struct Scan<'a> {
    core: &'a Core,
    pub(crate) checker: Checker<'a>,
    generation: u64,
    pub(crate) end: u64,
}

impl<'a> Scan<'a> {
    pub(crate) fn new(core: &'a Core) -> Self {
        let generation = core.integrity.generation();
        Self {
            core,
            checker: Checker::new(&core.integrity.sums),
            generation,
            end: core.end(),
        }
    }

    /// Whether the log was neither truncated nor repaired since the scan began.
    pub(crate) fn is_current(&self) -> bool {
        self.core.integrity.generation() == self.generation
    }

    /// Verifies the entry at the record boundary `at`, and returns it with the next boundary.
    pub(crate) fn step<'s>(&mut self, segment: &'s Segment, at: u64) -> (Step<'s>, u64) {
        if let Some(known) = self.core.integrity.damage.containing(at) {
            return (Step::Damaged, known.end);
        }
        let view = View::of(segment);
        let checked = self.checker.check(view, at);
        match checked {
            Checked::Sound(framed) => return (Step::Record(framed), framed.range().end),
            Checked::Filler => return (Step::Filler, segment.end()),
            _ => {}
        }
        let limit = self.end.min(segment.end()).max(at + 1);
        let next = checked
            .end()
            .or_else(|| self.checker.next_sound(view, at + 1..limit))
            .unwrap_or(limit);
        self.note(segment, at..next);
        (Step::Damaged, next)
    }

    /// Reads a piece of the log into memory, and returns whether it was on the disk only.
    pub(super) fn load(&self, segment: &Segment, piece: &Range<u64>) -> io::Result<bool> {
        let cold = is_cold(segment, piece, self.end);
        if cold {
            self.core.integrity.verify_below(self.end - NEAR);
        }
        fetch(self.core, segment, piece.clone())?;
        Ok(cold)
    }

    /// Records damage.
    pub(crate) fn note(&self, segment: &Segment, range: Range<u64>) {
        let integrity = &self.core.integrity;
        integrity.verify_below(range.end);
        integrity.damage.change(|all| {
            if self.is_current() && range.end <= self.end && range.start >= self.core.chain.min() {
                all.add(range, segment.base..segment.end());
            }
        });
    }

    /// A record boundary at or below `offset`, found without believing the bytes at `offset`.
    fn boundary(&mut self, segment: &Segment, offset: u64) -> u64 {
        let view = View::of(segment);
        let near = cut::nearest_start(self.core, segment, offset + 1).unwrap_or(segment.base);
        match self.checker.check(view, near) {
            // The queue entry may be what is damaged.
            Checked::Unreadable => segment.base,
            _ => near,
        }
    }

    /// Verifies from the boundary `at` through `wanted`. Returns the start of the first damage that
    /// reaches into `wanted`, or else the first boundary at or above its end.
    fn sound_end(&mut self, segment: &Segment, mut at: u64, wanted: Range<u64>) -> u64 {
        while at < wanted.end {
            let (step, next) = self.step(segment, at);
            if matches!(step, Step::Damaged) && next > wanted.start {
                break;
            }
            at = next;
        }
        at
    }
}

impl Drop for Scan<'_> {
    fn drop(&mut self) {
        if let Some(error) = &self.checker.slots.error {
            self.core.health.fail(Source::Read, error);
        }
    }
}

/// The verified record that starts at `offset`, which may be any number.
pub(crate) fn record_at(core: &Core, offset: u64) -> Result<RecordSlice, ReadAtError> {
    let at = CommitLogOffset::new(offset);
    let mut scan = Scan::new(core);
    let segment = core.chain.find(offset).ok_or(ReadAtError::Outside(at))?;
    if core.integrity.damage.containing(offset).is_some() {
        return Err(ReadAtError::Damaged(at));
    }
    let slice = log::record_in(&segment, offset)?;
    if let Checked::Sound(_) = scan.checker.check(View::of(&segment), offset) {
        return Ok(slice);
    }
    // A message body can imitate a record, so only a walk from a true boundary proves damage.
    let from = scan.boundary(&segment, offset);
    if scan.sound_end(&segment, from, offset..offset + 1) > offset {
        return Err(ReadAtError::NoRecord(at));
    }
    Err(ReadAtError::Damaged(at))
}

/// How far the bytes of `range`, which may begin and end inside records, are sound.
pub(crate) fn sound_until(
    core: &Core,
    segment: &Segment,
    range: Range<u64>,
) -> Result<u64, ReadAtError> {
    let damaged = ReadAtError::Damaged(CommitLogOffset::new(range.start));
    if core.integrity.damage.containing(range.start).is_some() {
        return Err(damaged);
    }
    let mut scan = Scan::new(core);
    let verified = {
        let mut copied = core.integrity.copied.lock();
        let place = copied.iter().position(|rest| rest.start == range.start);
        place.and_then(|place| copied.remove(place))
    };
    let from = verified.map_or_else(|| scan.boundary(segment, range.start), |rest| rest.end);
    let sound = scan.sound_end(segment, from, range.start..range.end.min(scan.end));
    if sound <= range.start {
        return Err(damaged);
    }
    let end = sound.min(range.end);
    let mut copied = core.integrity.copied.lock();
    if scan.is_current() {
        copied.truncate(COPIES_MAX - 1);
        copied.push_front(end..sound);
    }
    Ok(end)
}

/// Verifies about `max_bytes` from `from` on, with the queue entries and keys of those records, and stores
/// checksums for sound records that have none.
pub(crate) fn scrub(core: &Core, from: u64, max_bytes: u64) -> io::Result<ScrubStep> {
    super::persist(core, false);
    let mut scan = Scan::new(core);
    let start = from.max(core.chain.min()).min(scan.end);
    let upto = start.saturating_add(max_bytes.max(1)).min(scan.end);
    let (mut at, mut records, mut light) = (start, 0, Verifier::new(core));
    let mut ahead = entries::ReadAhead::default();
    if start == core.chain.min() {
        core.index.begin_pass();
    }
    if let Some(segment) = core.chain.find(at).filter(|_| at < upto) {
        fetch(core, &segment, at..at + 1)?;
        // The caller's position may be from before a truncation.
        if let Checked::Unreadable = scan.checker.check(View::of(&segment), at)
            && core.integrity.damage.containing(at).is_none()
        {
            at = scan.boundary(&segment, at);
        }
    }
    while at < upto && scan.is_current() {
        let Some(segment) = core.chain.find(at) else {
            // It expired meanwhile.
            at = at.max(core.chain.min());
            break;
        };
        let piece = at..upto.min(segment.end()).min(at + SCRUB_PIECE);
        let cold = scan.load(&segment, &piece)?;
        let mut missing = Vec::new();
        while at < piece.end {
            let (step, next) = scan.step(&segment, at);
            if let Step::Record(framed) = step {
                records += 1;
                let owned = entries::check(core, &scan, &framed, &mut ahead)?;
                if scan.is_current() {
                    light.check(&framed.record);
                }
                if owned && scan.is_current() {
                    core.index.verify(&framed.record)?;
                }
                if owned && !framed.summed && next <= core.durable.load(Ordering::Acquire) {
                    missing.push((at, framed.sum));
                }
            }
            at = next;
        }
        unload(&segment, &piece, cold);
        adopt(&scan, &missing);
    }
    super::persist(core, false);
    Ok(ScrubStep {
        next: CommitLogOffset::new(at),
        done: at >= scan.end,
        bytes: at.saturating_sub(start),
        records,
    })
}

/// Unmaps a piece that was [loaded](Scan::load), and drops it from the page cache if it was `cold`.
pub(super) fn unload(segment: &Segment, piece: &Range<u64>, cold: bool) {
    // The page cache drops only whole blocks, and the piece may begin inside one.
    let block = ((piece.start - segment.base) / FOLIO_MAX * FOLIO_MAX) as usize;
    let len = (piece.end - segment.base) as usize - block;
    segment.region.release(block, len);
    if cold {
        segment.region.evict(block, len);
    }
}

/// Whether a piece of the log was on the disk only, so that the scrub should not leave it in the page
/// cache. The scrub's own read-ahead has usually brought the piece in, so a later page is asked too.
fn is_cold(segment: &Segment, piece: &Range<u64>, log_end: u64) -> bool {
    let ahead = (piece.end + READ_AHEAD).min(segment.end() - 1);
    let cached = |at: u64| segment.region.is_cached((at - segment.base) as usize);
    piece.end + NEAR < log_end && !(cached(piece.start) && cached(ahead))
}

/// Reads a range ahead, so that a bad sector is an error here and not a signal later.
pub(crate) fn fetch(core: &Core, segment: &Segment, range: Range<u64>) -> io::Result<()> {
    let position = (range.start - segment.base) as usize;
    let len = (range.end - range.start) as usize;
    let fetched = segment.region.fetch(position, len);
    fetched.inspect_err(|error| core.health.fail(Source::Read, error))
}

fn adopt(scan: &Scan<'_>, sums: &[Pending]) {
    let core = scan.core;
    let _backlog = core.integrity.backlog.lock();
    if scan.is_current()
        && let Err(error) = super::write(core, sums)
    {
        core.health.fail(Source::Checksums, &error);
    }
}
