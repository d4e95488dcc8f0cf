//! Checking that the store still has what the catalogue lists.
//!
//! A pass compares every line with the store's listings, in short steps. Between two passes, spot checks take only
//! the first step of each part, because lifecycle rules begin with the oldest objects.
//!
//! **Invariant:** each pass and spot check is followed by a rest in proportion to its requests. A longer history
//! makes passes rarer, and not more expensive in the long run.

mod losses;
mod mend;
mod round_trip;
mod walk;

use crate::{ArchiveError, Head, Line, Storage, Writer};
use walk::{END, Walk};

pub use losses::Losses;
pub use round_trip::RoundTrip;
pub(crate) use round_trip::not_listed;

/// Requests of the writer that pay for one of a pass, and for one of a spot check. Together these add 7.5%.
const PASS_PRICE: u64 = 16;
const SPOT_PRICE: u64 = 80;
/// What a spot check usually takes.
const SPOT_REQUESTS: u64 = 8;
/// What a busy writer makes at least. An idle one is checked as often.
const REQUESTS_PER_INTERVAL: u64 = 4;
/// A longer interval does not make checks rarer.
const INTERVAL_MILLIS_MAX: i64 = 30_000;

/// The checks of one writer. The first pass is due at once.
#[derive(Debug, Default)]
pub struct Checker {
    pass: Option<Pass>,
    is_hurried: bool,
    until_pass: Rest,
    until_spot_check: Rest,
}

#[derive(Debug)]
struct Pass {
    is_spot_check: bool,
    began_at: i64,
    /// The number of lines. Each has two parts: its log objects, and then its compacted part.
    lines: usize,
    part: usize,
    offset: u64,
    walk: Walk,
}

/// Lasts until the writer has made so many requests, or would have if it were busy.
#[derive(Clone, Copy, Debug, Default)]
struct Rest {
    since: i64,
    attempt: u64,
    requests: u64,
}

impl Rest {
    fn is_over(self, writer: &Writer, now: i64) -> bool {
        let interval = writer
            .head
            .policy
            .interval_millis
            .clamp(1, INTERVAL_MILLIS_MAX);
        let intervals = now.abs_diff(self.since) / interval.unsigned_abs();
        let writes = writer.attempt.wrapping_sub(self.attempt);
        writes.max(intervals.saturating_mul(REQUESTS_PER_INTERVAL)) >= self.requests
    }
}

impl Head {
    /// By its index in [`Self::lines`].
    fn line_mut(&mut self, index: usize) -> &mut Line {
        self.earlier.get_mut(index).unwrap_or(&mut self.line)
    }
}

impl Checker {
    /// Makes a pass due now, or after the one that is under way.
    pub fn hurry(&mut self) {
        self.is_hurried = true;
    }

    /// Whether [`Self::step`] should be called.
    pub fn is_due(&self, writer: &Writer, now: i64) -> bool {
        let rests = [self.until_pass, self.until_spot_check];
        self.pass.is_some() || self.is_hurried || rests.iter().any(|it| it.is_over(writer, now))
    }

    /// Takes one step, and returns whether the head's losses have changed. After an error it can be called again.
    pub async fn step(
        &mut self,
        storage: &impl Storage,
        writer: &mut Writer,
        now: i64,
    ) -> Result<bool, ArchiveError> {
        let lines = writer.head.lines().count();
        self.is_hurried |= self.pass.take_if(|it| it.lines != lines).is_some();
        let pass = self.pass.get_or_insert_with(|| Pass {
            is_spot_check: !std::mem::take(&mut self.is_hurried)
                && !self.until_pass.is_over(writer, now),
            began_at: now,
            lines,
            part: 0,
            offset: 0,
            walk: Walk::new(writer.place.clone()),
        });
        let has_changed = pass.step(storage, writer).await?;
        if has_changed && pass.is_spot_check {
            *self = Self::default();
        } else if let Some(pass) = self.pass.take_if(|it| it.part == 2 * lines) {
            let rest = |requests: u64, price| Rest {
                since: now,
                attempt: writer.attempt,
                requests: requests.max(1) * price,
            };
            if pass.is_spot_check {
                self.until_spot_check = rest(pass.walk.requests, SPOT_PRICE);
            } else {
                self.until_pass = rest(pass.walk.requests, PASS_PRICE);
                self.until_spot_check = rest(SPOT_REQUESTS, SPOT_PRICE);
                writer.head.checked_at = Some(pass.began_at);
            }
        }
        Ok(has_changed)
    }
}

impl Pass {
    async fn step(
        &mut self,
        storage: &impl Storage,
        writer: &mut Writer,
    ) -> Result<bool, ArchiveError> {
        let (line, from) = (writer.head.line_mut(self.part / 2), self.offset);
        self.walk.writes = writer.attempt;
        let mut all = line.losses.clone();
        // Expiry is no finding.
        losses::replace(&mut all.log, &(0..line.start), Vec::new());
        let (known, (to, found)) = if self.part.is_multiple_of(2) {
            (&mut all.log, self.walk.log(storage, line, from).await?)
        } else {
            (
                &mut all.compacted,
                self.walk.compacted(storage, line, from).await?,
            )
        };
        let has_changed = losses::replace(known, &(from..to), found);
        if has_changed {
            // A successor may have deleted the objects rightly, and an unmounted folder only looks empty.
            writer.check(storage).await?;
        }
        writer.head.line_mut(self.part / 2).losses = all;
        self.offset = to;
        if to == END || self.is_spot_check {
            (self.part, self.offset) = (self.part + 1, 0);
        }
        Ok(has_changed)
    }
}
