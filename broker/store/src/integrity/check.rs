//! Judges the bytes at one position of a log file, and finds where sound records resume after damage.
//!
//! **Invariant:** the one definition of a sound record, shared by reads, recovery, scrub, repair and the
//! offline check. Changes nothing.

use std::ops::Range;

use rmq_protocol::message::record::{self, Record};

use super::sums::{Slots, Sum, Sums, Verdict};
use crate::log::{Segment, walk};

/// Bytes of one log file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View<'a> {
    /// Log offsets of the file's first byte and of its end.
    pub(crate) base: u64,
    pub(crate) end: u64,
    /// Log offset of `bytes`.
    pub(crate) from: u64,
    pub(crate) bytes: &'a [u8],
}

impl<'a> View<'a> {
    pub(crate) fn of(segment: &'a Segment) -> Self {
        Self {
            base: segment.base,
            end: segment.end(),
            from: segment.base,
            bytes: segment.region.bytes(),
        }
    }

    /// The bytes from log offset `at` on.
    pub(crate) fn at(&self, at: u64) -> &'a [u8] {
        let position = at.checked_sub(self.from);
        let rest = position.and_then(|position| self.bytes.get(position as usize..));
        rest.unwrap_or_default()
    }
}

/// A record whose lengths agree and that states its own offset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Framed<'a> {
    pub(crate) record: Record<'a>,
    pub(crate) bytes: &'a [u8],
    pub(crate) sum: Sum,
    /// Whether a stored checksum confirmed its header, topic and properties.
    pub(crate) summed: bool,
}

impl Framed<'_> {
    pub(crate) fn range(&self) -> Range<u64> {
        let start = self.record.physical_offset as u64;
        start..start + self.bytes.len() as u64
    }
}

/// What stands at a position.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Checked<'a> {
    Sound(Framed<'a>),
    /// The file ends here.
    Filler,
    /// Only the body is damaged, so the record still names its queue.
    BadBody(Framed<'a>),
    /// Header, topic or properties are damaged.
    BadHeader(Framed<'a>),
    /// No record can be decoded: damage, or the end of the log.
    Unreadable,
}

impl Checked<'_> {
    /// The end of the record, if its lengths can be believed.
    pub(crate) fn end(&self) -> Option<u64> {
        match self {
            Self::Sound(framed) | Self::BadBody(framed) | Self::BadHeader(framed) => {
                Some(framed.range().end)
            }
            Self::Filler | Self::Unreadable => None,
        }
    }
}

/// Checks records against their body CRC and their stored checksum.
#[derive(Debug)]
pub(crate) struct Checker<'a> {
    pub(crate) slots: Slots<'a>,
    pub(crate) bodies: bool,
}

impl<'a> Checker<'a> {
    pub(crate) fn new(sums: &'a Sums) -> Self {
        Self {
            slots: Slots::new(sums),
            bodies: true,
        }
    }

    pub(crate) fn check<'b>(&mut self, view: View<'b>, at: u64) -> Checked<'b> {
        let rest = view.at(at);
        let (record, bytes) = match walk::entry_at(rest, at, 0, false) {
            walk::Entry::Record(record, len) => (record, &rest[..len]),
            walk::Entry::Filler => {
                let size = record::peek(rest).and_then(|(size, _)| u64::try_from(size).ok());
                let fills = size == view.end.checked_sub(at);
                return if fills {
                    Checked::Filler
                } else {
                    Checked::Unreadable
                };
            }
            walk::Entry::End => return Checked::Unreadable,
        };
        let sum = Sum::of(&record, bytes);
        let verdict = self.slots.compare(view.base, at, sum);
        let framed = Framed {
            record,
            bytes,
            sum,
            summed: verdict == Verdict::Matches,
        };
        if verdict == Verdict::Differs {
            Checked::BadHeader(framed)
        } else if self.bodies && record.verify_body().is_err() {
            Checked::BadBody(framed)
        } else {
            Checked::Sound(framed)
        }
    }

    /// The first sound record or filler that starts in `range`.
    pub(crate) fn next_sound(&mut self, view: View<'_>, range: Range<u64>) -> Option<u64> {
        walk::find(view.bytes, view.from, range, |at| {
            matches!(self.check(view, at), Checked::Sound(_) | Checked::Filler)
        })
    }
}
