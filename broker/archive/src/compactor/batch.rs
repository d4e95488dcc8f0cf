//! Collecting the records of the next segment, one object at a time.
//!
//! **Invariant:** a batch keeps the rules that it began with, and a failed read adds nothing to it. An object
//! becomes a gap only if two reads in a row find it damaged, and that loss is accepted.

use std::{collections::BTreeMap, fmt, ops::Range};

use rmq_protocol::{body::ArchiveGap, message::Record};

use crate::{
    ArchiveError, Line, Object, Piece, Place, Storage,
    compacted::{
        Floor,
        node::Link,
        segment::{self, Whole, records},
    },
};

/// Objects in one batch, so that a long range with few retained records is still published in steps.
const OBJECTS_MAX: usize = 1024;

/// The floor of each topic that is kept.
#[derive(Clone, Debug, Default)]
pub(super) struct Rules(pub(super) BTreeMap<String, Floor>);

impl Rules {
    pub(super) fn floor(&self, topic: &str) -> Floor {
        self.0.get(topic).copied().unwrap_or(Floor::ALL)
    }

    fn keeps(&self, record: &Record<'_>) -> bool {
        let floor = self.floor(record.topic);
        !floor.hides(record.physical_offset as u64, record.stored_at)
    }

    /// No record before this time is kept.
    pub(super) fn oldest(&self) -> i64 {
        let times = self.0.values().map(|floor| floor.time);
        times.min().unwrap_or(i64::MAX)
    }
}

#[derive(Debug)]
pub(super) enum Input {
    /// The line's log objects.
    Log { until: u64 },
    /// The line's origin.
    Origin { until: u64 },
    /// The segments in a range, which the new one replaces. Those with records to keep are listed, last first,
    /// each with the gap that it would leave.
    Segments {
        replaced: Range<u64>,
        unread: Vec<(Link, ArchiveGap)>,
    },
}

pub(super) struct Batch {
    pub(super) input: Input,
    pub(super) rules: Rules,
    /// The log offsets that it covers so far.
    pub(super) range: Range<u64>,
    pub(super) records: Vec<u8>,
    pub(super) gaps: Vec<ArchiveGap>,
    pub(super) is_complete: bool,
    pub(super) accepts_damage: bool,
    objects: usize,
    /// The pieces after the last object, so that a page is not read again for each of its objects.
    ahead: std::vec::IntoIter<Piece>,
    /// What the last read found.
    suspected: Option<String>,
}

impl fmt::Debug for Batch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Batch({:?})", self.range)
    }
}

impl Batch {
    pub(super) fn new(input: Input, from: u64, rules: Rules) -> Self {
        Self {
            input,
            rules,
            range: from..from,
            records: Vec::new(),
            gaps: Vec::new(),
            is_complete: false,
            accepts_damage: false,
            objects: 0,
            ahead: Vec::new().into_iter(),
            suspected: None,
        }
    }

    /// Whether the last read found damage.
    pub(super) const fn is_waiting(&self) -> bool {
        self.suspected.is_some()
    }

    /// Adds the next piece of a line below `until`, or completes the batch. Returns the bytes that it read.
    pub(super) async fn read_log(
        &mut self,
        storage: &impl Storage,
        (place, line): (&Place, &Line),
        until: u64,
        bytes_max: usize,
    ) -> Result<u64, ArchiveError> {
        let next = self.range.end;
        if next >= until || self.rules.0.is_empty() {
            (self.range.end, self.is_complete) = (until.max(next), true);
            return Ok(0);
        }
        if next < line.start {
            self.skip(
                line.start.min(until),
                "the archive no longer has this range",
            );
            return Ok(0);
        }
        let mut pieces = std::mem::take(&mut self.ahead);
        // A read that is repeated asks the line again, because its object may have been replaced.
        if !matches!(pieces.as_slice(), [Piece::Object(it), ..] if it.from == next && it.to <= until)
        {
            pieces = line.pieces(storage, place, next..until).await?.into_iter();
        }
        let oldest = self.rules.oldest();
        let entry = loop {
            match pieces.next() {
                None => return Ok(0),
                Some(piece) if piece.stored().to < oldest => self.range.end = piece.range().end,
                Some(Piece::Object(entry)) => break entry,
                Some(Piece::Gap(gap)) => {
                    // Unless the line lists it, its page could not be read.
                    let is_listed = line.gaps.iter().any(|it| it.reason == gap.reason);
                    let to = gap.to;
                    if is_listed {
                        self.gaps.push(gap);
                    } else if !self.accept(vec![gap])? {
                        return Ok(0);
                    }
                    self.range.end = to;
                }
            }
        };
        if !self.make_room((entry.to - entry.from) as usize, bytes_max) {
            return Ok(0);
        }
        let before = self.records.len();
        let object = Object::fetch(storage, place, &entry).await;
        let lost = match object.and_then(|it| self.take_object(&it, &(entry.from..entry.to))) {
            Err(error @ ArchiveError::Damaged { .. }) => vec![entry.lost(&error)],
            outcome => outcome.map(|()| Vec::new())?,
        };
        self.end_read(before, entry.to, lost)?;
        self.ahead = pieces;
        Ok(entry.bytes)
    }

    fn take_object(&mut self, object: &Object, range: &Range<u64>) -> Result<(), ArchiveError> {
        let (rules, records) = (&self.rules, &mut self.records);
        let is_wanted = |topic: &str| rules.0.contains_key(topic);
        object.each_record(is_wanted, range, |bytes| {
            if Record::decode(bytes).is_ok_and(|(record, _)| rules.keeps(&record)) {
                records.extend_from_slice(bytes);
            }
        })
    }

    /// Adds a segment's records up to the end of `whole_gap`, which is recorded if its index is damaged.
    /// Completes the batch instead if they do not fit. Returns whether the segment is done.
    pub(super) async fn read_segment(
        &mut self,
        storage: &impl Storage,
        (place, link): (&Place, &Link),
        whole_gap: ArchiveGap,
        bytes_max: usize,
    ) -> Result<bool, ArchiveError> {
        let (range, before) = (self.range.end..whole_gap.to, self.records.len());
        let whole = match Whole::fetch(storage, place, link).await {
            Err(error @ ArchiveError::Damaged { .. }) => {
                let gap = ArchiveGap {
                    reason: error.to_string(),
                    ..whole_gap
                };
                return self.end_read(before, range.end, vec![gap]);
            }
            whole => whole?,
        };
        let mut rows: Vec<_> = whole.rows.iter().collect();
        rows.retain(|row| {
            row.span.first_log < range.end && !self.rules.floor(&row.topic).hides_all(&row.span)
        });
        let length = rows.iter().map(|row| row.block().length as usize).sum();
        if !self.make_room(length, bytes_max) {
            return Ok(false);
        }
        let mut lost = Vec::new();
        for row in rows {
            match whole.open(row.block()) {
                Ok(block) => self.take_block(&block, &range),
                Err(error) => lost.push(segment::lost(&row.span, &error)),
            }
        }
        self.end_read(before, range.end, lost)
    }

    fn take_block(&mut self, block: &[u8], range: &Range<u64>) {
        for (record, bytes) in records(block) {
            if range.contains(&(record.physical_offset as u64)) && self.rules.keeps(&record) {
                self.records.extend_from_slice(&block[bytes]);
            }
        }
    }

    /// Records a gap up to `to`, about whose times nothing is known.
    pub(super) fn skip(&mut self, to: u64, reason: &str) {
        self.gaps.push(ArchiveGap {
            from: self.range.end,
            to,
            reason: reason.to_owned(),
            ..ArchiveGap::default()
        });
        self.range.end = to;
    }

    /// Completes the batch unless `length` more bytes fit.
    fn make_room(&mut self, length: usize, bytes_max: usize) -> bool {
        let is_full = !self.records.is_empty() && self.records.len() + length > bytes_max;
        self.is_complete = is_full || self.objects >= OBJECTS_MAX;
        if !self.is_complete && self.records.capacity() == 0 {
            // Pages that stay unused cost nothing, and growing would copy.
            self.records
                .reserve_exact(bytes_max.min(crate::OBJECT_LOG_BYTES_MAX));
        }
        !self.is_complete
    }

    /// Moves on to `to`, unless the read must be repeated. The records then end at `before` again.
    fn end_read(
        &mut self,
        before: usize,
        to: u64,
        lost: Vec<ArchiveGap>,
    ) -> Result<bool, ArchiveError> {
        let is_done = self.accept(lost);
        if is_done == Ok(true) {
            (self.range.end, self.objects) = (to, self.objects + 1);
        } else {
            self.records.truncate(before);
        }
        is_done
    }

    /// Records what a read has lost, if the read before it found the same.
    fn accept(&mut self, lost: Vec<ArchiveGap>) -> Result<bool, ArchiveError> {
        let reason = lost.first().map(|gap| gap.reason.clone());
        if reason.is_some() && reason != self.suspected {
            self.suspected = reason;
            return Ok(false);
        }
        if let Some(reason) = reason.filter(|_| !self.accepts_damage) {
            return Err(ArchiveError::AwaitsObject(reason));
        }
        self.suspected = None;
        self.gaps.extend(lost);
        Ok(true)
    }
}
