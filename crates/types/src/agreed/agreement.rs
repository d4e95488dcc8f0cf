//! Deciding which time counts. Each clock is held as its offset from the monotonic one, which only a step changes.
//!
//! **Invariant:** the time that is certain leaps forward only when most other clocks agree, or when the host's clock
//! has run for [`WAIT_MILLIS`] without a large step and without being outvoted.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::time::{AgreedTime, Backdated};
use crate::{Clock, Moment, Timestamp};

/// How long a server with nobody to ask waits before it believes its host's clock.
pub const WAIT_MILLIS: u64 = 300_000;
/// Clocks that are at most this far apart agree. A restart may also take this long without raising a doubt.
pub const TOLERANCE_MILLIS: i64 = 300_000;
/// A smaller change of an offset is drift.
const STEP_MILLIS_MIN: u64 = 500;

/// Both clocks of a host at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    /// The wall clock.
    pub wall: Timestamp,
    /// The monotonic clock.
    pub monotonic: Moment,
}

impl Reading {
    pub(super) fn of(clock: &dyn Clock) -> Self {
        Self {
            wall: clock.now(),
            monotonic: clock.monotonic(),
        }
    }

    fn offset(self) -> i64 {
        offset_of(self.wall.millis(), self.monotonic)
    }

    /// Without a step this is exactly the wall clock, which other processes of the host read too.
    pub(super) fn at_offset(self, offset: i64) -> i64 {
        if is_step(self.offset(), offset) {
            time_at(offset, self.monotonic)
        } else {
            self.wall.millis()
        }
    }
}

/// What a server reports of its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReport {
    /// Its time.
    pub now: Timestamp,
    /// Whether that has lasted or was confirmed. A server that has just started may share the wrong clock of the
    /// one that asks.
    pub is_settled: bool,
}

impl ClockReport {
    /// The key in a broker's runtime table, and the field in a controller's metadata.
    pub const KEY: &str = "clockReport";

    /// Reads what `Display` writes, and ignores further fields.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split(',');
        Some(Self {
            now: Timestamp::from_millis(fields.next()?.parse().ok()?),
            is_settled: fields.next()?.parse().ok()?,
        })
    }
}

impl fmt::Display for ClockReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{}", self.now, self.is_settled)
    }
}

/// Another server's clock.
#[derive(Clone, Copy, Debug)]
pub struct Witness {
    offset: i64,
    is_settled: bool,
}

impl Witness {
    /// From a report that arrived at this moment.
    #[must_use]
    pub fn new(report: ClockReport, at: Moment) -> Self {
        Self {
            offset: offset_of(report.now.millis(), at),
            is_settled: report.is_settled,
        }
    }
}

/// What a server remembers of its time across a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClockRecord {
    /// It was at least this late, in milliseconds since the epoch.
    pub reached: i64,
    /// What is known about earlier stamps.
    #[serde(default)]
    stamps: Stamps,
}

impl ClockRecord {
    /// The record of a server that never had a doubt.
    #[must_use]
    pub fn at(time: Timestamp) -> Self {
        Self {
            reached: time.millis(),
            stamps: Stamps::default(),
        }
    }

    /// Whether `saved` lacks more than the passing of this many milliseconds.
    #[must_use]
    pub fn outdates(&self, saved: &Self, millis: u64) -> bool {
        self.stamps != saved.stamps || self.reached.abs_diff(saved.reached) >= millis
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Stamps {
    /// The stamps from here on are by a time that may still turn out to be behind.
    unsure_from: Option<i64>,
    backdated: Option<Backdated>,
    doubts_file_times: bool,
}

impl Stamps {
    fn note_move(&mut self, before: i64, after: i64) {
        if let Some(from) = self.unsure_from {
            if after.saturating_sub(before) > TOLERANCE_MILLIS {
                let touching = self.backdated.filter(|it| it.until >= from);
                let from = touching.map_or(from, |it| it.from.min(from));
                self.backdated = Some(Backdated { from, until: after });
            }
            self.unsure_from = Some(from.min(after));
        }
        if let Some(backdated) = &mut self.backdated {
            backdated.until = backdated.until.min(after);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trust {
    /// Only the host's clock speaks for the server's time, so other clocks may replace it.
    Unchecked,
    /// It continues the record, or servers agree that have just started too.
    Plausible,
    Settled,
}

/// See the module.
#[derive(Clone, Copy, Debug)]
pub struct Agreement {
    /// The server's time.
    offset: i64,
    /// The host's clock at the last review.
    host: i64,
    /// The time that is certain, while the server's own is a guess.
    floor: Option<i64>,
    /// The median of the other clocks, when some last responded.
    others: Option<i64>,
    trust: Trust,
    has_record: bool,
    /// The start, the step that began the doubt, or the last time that it was outvoted.
    waits_since: Moment,
    /// The last clocks that responded rejected the host's. Losing sight of them does not make it right.
    is_rejected: bool,
    reviewed_at: Moment,
    stamps: Stamps,
}

impl Agreement {
    /// A long stop looks like a clock that is ahead, and is more common. So the server stamps by the host's clock,
    /// but never before its record, and ages go on from the record until the time is confirmed.
    #[must_use]
    pub fn start(reading: Reading, record: Option<ClockRecord>, witnesses: &[Witness]) -> Self {
        let at = reading.monotonic;
        let host = reading.offset();
        let recorded = record.map(|it| offset_of(it.reached, at));
        let floor = recorded.filter(|it| !agree(*it, host));
        let mut this = Self {
            offset: floor.map_or(host, |floor| floor.max(host)),
            host,
            floor,
            others: None,
            trust: match (record, floor) {
                (Some(_), None) => Trust::Plausible,
                _ => Trust::Unchecked,
            },
            has_record: record.is_some(),
            waits_since: at,
            is_rejected: false,
            reviewed_at: at,
            stamps: Stamps::default(),
        };
        this.review(reading, witnesses);
        // This run has stamped nothing yet, whatever the review has moved.
        this.stamps = record.unwrap_or_default().stamps;
        if let Some(record) = record {
            let now = time_at(this.offset, at);
            this.stamps.note_move(record.reached, now);
        }
        this.review(reading, &[]);
        this
    }

    /// Lets the newest stamp in stored data stand in for a missing record.
    pub fn recall(&mut self, reading: Reading, stamp: Timestamp) {
        self.review(reading, &[]);
        let recalled = offset_of(stamp.millis(), reading.monotonic);
        let is_old = recalled < self.offset && !agree(recalled, self.offset);
        if is_old && !self.has_record && self.trust != Trust::Settled {
            self.floor.get_or_insert(recalled);
            self.trust = Trust::Unchecked;
        }
    }

    /// Takes a reading of the host, and the clocks of those servers that have just responded.
    pub fn review(&mut self, reading: Reading, witnesses: &[Witness]) {
        let before = time_at(self.offset, self.reviewed_at);
        // Stamps differ from this time by drift.
        let before = before.saturating_sub_unsigned(STEP_MILLIS_MIN);
        self.stamps.unsure_from.get_or_insert(before);
        self.reviewed_at = reading.monotonic;
        self.note_host(reading.offset());

        let others = median(witnesses, self.host);
        self.others = others.or(self.others);
        let for_host = Votes::count(witnesses, |it| {
            agree(it, self.host) && it.abs_diff(self.host) <= it.abs_diff(self.offset)
        });
        // A host that resumes from a snapshot continues its record, and is wrong all the same.
        let is_overruled = others.is_some_and(|others| {
            !agree(others, self.offset)
                && Votes::count(witnesses, |it| agree(it, others)).overrules()
        });
        if self.trust == Trust::Plausible && for_host.is_minority() && is_overruled {
            self.trust = Trust::Unchecked;
        }
        let is_outvoted = for_host.is_minority() && (self.is_in_doubt() || self.is_unchecked());
        if others.is_some() {
            self.is_rejected = is_outvoted;
        }
        let has_lasted =
            !self.is_rejected && self.reviewed_at.since(self.waits_since) >= WAIT_MILLIS;
        if let Some(others) = others.filter(|_| is_outvoted) {
            self.waits_since = self.reviewed_at;
            if self.is_unchecked() {
                self.turn_to(others, witnesses);
            }
        } else if for_host.confirms() || has_lasted {
            self.move_to(self.host);
            self.settle();
        } else if for_host.is_majority() && self.is_unchecked() && !self.is_in_doubt() {
            self.trust = Trust::Plausible;
        }
        if self.trust == Trust::Settled && !self.is_in_doubt() {
            self.stamps.unsure_from = None;
        }
    }

    fn note_host(&mut self, host: i64) {
        self.stamps.doubts_file_times |= !agree(host, self.offset);
        if is_step(host, self.host) {
            // A time service that keeps adjusting a clock must not prolong the wait for ever.
            if !self.is_in_doubt() || !agree(host, self.host) {
                self.waits_since = self.reviewed_at;
                self.is_rejected = false;
            }
            // A guess has no better claim than what looks like its correction.
            let is_corrected = |floor: &i64| host < self.offset || self.host < *floor;
            if let Some(floor) = self.floor.filter(is_corrected) {
                self.move_to(host.max(floor));
            }
        }
        self.host = host;
        if !is_step(host, self.offset) {
            self.offset = host;
        }
    }

    /// One clock against one decides nothing, so then the earlier of them is what is certain.
    fn turn_to(&mut self, others: i64, witnesses: &[Witness]) {
        let votes = Votes::count(witnesses, |it| agree(it, others));
        if !agree(others, self.offset) {
            self.floor = Some(self.floor.unwrap_or(self.offset).min(others));
        }
        if votes.overrules() && is_step(others, self.offset) {
            self.move_to(others);
        }
        if votes.confirms() && agree(others, self.offset) {
            self.settle();
        }
    }

    fn move_to(&mut self, offset: i64) {
        if offset != self.offset {
            let before = time_at(self.offset, self.reviewed_at);
            let after = time_at(offset, self.reviewed_at);
            self.stamps.note_move(before, after);
            self.offset = offset;
        }
    }

    const fn settle(&mut self) {
        self.trust = Trust::Settled;
        self.floor = None;
    }

    pub(super) const fn offset(&self) -> i64 {
        self.offset
    }

    fn certain(&self) -> i64 {
        self.floor.map_or(self.offset, |it| it.min(self.offset))
    }

    /// The time by which things expire. A step since the last review does not change it.
    #[must_use]
    pub fn time(&self, reading: Reading) -> AgreedTime {
        AgreedTime {
            stamp: reading.at_offset(self.offset),
            certain: reading.at_offset(self.certain()),
            backdated: self.stamps.backdated,
            trusts_file_times: !self.stamps.doubts_file_times
                && agree(reading.offset(), self.offset),
        }
    }

    /// What to report to other servers. After a step that is nothing: they may run on the same host.
    #[must_use]
    pub fn report(&self, at: Moment) -> Option<ClockReport> {
        (self.offset == self.host).then(|| ClockReport {
            now: Timestamp::from_millis(time_at(self.offset, at)),
            is_settled: self.trust == Trust::Settled,
        })
    }

    /// What the next start needs, as of the last review.
    #[must_use]
    pub fn record(&self) -> ClockRecord {
        ClockRecord {
            reached: time_at(self.certain(), self.reviewed_at),
            stamps: self.stamps,
        }
    }

    /// Whether ages go by another time than the host's.
    #[must_use]
    pub const fn is_in_doubt(&self) -> bool {
        self.offset != self.host || self.floor.is_some()
    }

    /// Whether neither a record nor another clock speaks for the server's time.
    #[must_use]
    pub fn is_unchecked(&self) -> bool {
        self.trust == Trust::Unchecked
    }

    /// How far the host's clock is ahead: of the server's time after a step, and otherwise of the other clocks.
    #[must_use]
    pub fn skew_millis(&self) -> i64 {
        let others = self.others.filter(|_| self.offset == self.host);
        self.host.saturating_sub(others.unwrap_or(self.offset))
    }
}

#[derive(Clone, Copy, Debug)]
struct Votes {
    ayes: usize,
    all: usize,
    has_settled_aye: bool,
}

impl Votes {
    fn count(witnesses: &[Witness], is_aye: impl Fn(i64) -> bool) -> Self {
        let ayes = || witnesses.iter().filter(|it| is_aye(it.offset));
        Self {
            ayes: ayes().count(),
            all: witnesses.len(),
            has_settled_aye: ayes().any(|it| it.is_settled),
        }
    }

    const fn is_majority(self) -> bool {
        self.ayes * 2 > self.all
    }

    const fn is_minority(self) -> bool {
        self.ayes * 2 < self.all
    }

    /// Whether they outweigh the clock of the server that asks.
    const fn overrules(self) -> bool {
        self.is_majority() && self.ayes > 1
    }

    const fn confirms(self) -> bool {
        self.is_majority() && self.has_settled_aye
    }
}

/// Of two in the middle it takes the one nearer to `host`, so that one wrong clock makes no other look skewed.
fn median(witnesses: &[Witness], host: i64) -> Option<i64> {
    let mut offsets: Vec<_> = witnesses.iter().map(|it| it.offset).collect();
    offsets.sort_unstable();
    let middle = offsets.get(offsets.len().checked_sub(1)? / 2..=offsets.len() / 2)?;
    middle.iter().copied().min_by_key(|it| it.abs_diff(host))
}

const fn agree(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= TOLERANCE_MILLIS.unsigned_abs()
}

const fn is_step(one: i64, other: i64) -> bool {
    one.abs_diff(other) >= STEP_MILLIS_MIN
}

const fn offset_of(time: i64, at: Moment) -> i64 {
    time.saturating_sub_unsigned(at.millis())
}

const fn time_at(offset: i64, at: Moment) -> i64 {
    offset.saturating_add_unsigned(at.millis())
}
