//! Carrying out a plan: objects are read a few at a time, and their messages are sent in steps.
//!
//! **Invariant:** the state is saved after each step, so a kill repeats at most one step of each running group
//! and skips nothing. A failure or a request to stop lets the running steps end.

use std::{
    cell::{Cell, RefCell},
    num::NonZeroU32,
    time::Instant,
};

use anyhow::{Context as _, anyhow, bail};
use futures::{StreamExt as _, future::try_join_all, stream};
use rmq_admin::{ReplayError, Replayed, Replayer};
use rmq_archive::{ArchiveError, Catalogue, Incarnation, Object, Piece, Place};
use rmq_bucket::Bucket;
use rmq_protocol::{body::ArchiveGap, message::Record};
use rmq_types::Pacer;
use tokio::time::sleep_until;

use super::{
    history,
    plan::{GroupPlan, Plan, StateFile, lacking, overlaps},
};
use crate::{
    admin::advice::Advice as _,
    archive::{
        walk::{Stretch, patiently},
        words::{self, Meter},
    },
};

/// Messages in a step.
const STEP_MAX: usize = 1024;
const GROUPS_AT_ONCE: usize = 4;
/// Objects that a group downloads at a time, and the bytes of the log at which it takes no further one.
const ROUND_OBJECTS: usize = 16;
const ROUND_BYTES: u64 = 16 << 20;
const HAS_LEFT: &str = "a part of the range has left the archive since the replay began";

/// One run of a plan.
pub(super) struct Drive<'a> {
    pub(super) bucket: &'a Bucket,
    pub(super) incarnation: &'a Incarnation,
    /// None in a dry run.
    pub(super) live: Option<(Replayer, &'a StateFile)>,
    pub(super) rate: Option<NonZeroU32>,
    pub(super) accept_gaps: bool,
    pub(super) plan: RefCell<Plan>,
    pub(super) meter: RefCell<Meter>,
    pub(super) pacer: RefCell<Pacer>,
    pub(super) is_stopping: Cell<bool>,
}

/// What a piece of the log gives.
enum Content {
    Records(Vec<(u64, Vec<u8>)>),
    Lost(ArchiveGap),
}

impl Drive<'_> {
    /// Ends when the plan is done, or early if [`Self::is_stopping`] is set.
    pub(super) async fn run(&self) -> anyhow::Result<()> {
        let count = self.plan.borrow().groups.len();
        let mut groups = stream::iter(0..count)
            .map(|index| self.group(index))
            .buffer_unordered(GROUPS_AT_ONCE);
        let mut outcome = Ok(());
        while let Some(ended) = groups.next().await {
            if ended.is_err() {
                self.is_stopping.set(true);
            }
            outcome = outcome.and(ended);
        }
        outcome.and(self.save())
    }

    fn save(&self) -> anyhow::Result<()> {
        match &self.live {
            Some((_, file)) => file.save(&self.plan.borrow()),
            None => Ok(()),
        }
    }

    fn with<T>(&self, index: usize, access: impl FnOnce(&mut GroupPlan) -> T) -> T {
        access(&mut self.plan.borrow_mut().groups[index])
    }

    async fn group(&self, index: usize) -> anyhow::Result<()> {
        let name = self.with(index, |group| group.tally.group.clone());
        while let Some(stretch) = self.with(index, |group| group.stretches.first().cloned()) {
            let mut groups = self.incarnation.groups.iter();
            let catalogue = groups.find(|it| it.place.group == name);
            let catalogue = catalogue
                .with_context(|| format!("cannot read the catalogue of {name} any more"))?;
            if stretch.is_compacted {
                self.history(index, catalogue, &stretch).await?;
            } else {
                self.stretch(index, catalogue, &stretch).await?;
            }
            if self.is_stopping.get() {
                break;
            }
            self.with(index, |group| {
                group.stretches.remove(0);
                group.ahead.clear();
            });
        }
        Ok(())
    }

    async fn stretch(
        &self,
        index: usize,
        catalogue: &Catalogue,
        stretch: &Stretch,
    ) -> anyhow::Result<()> {
        let (place, times) = (&catalogue.place, self.plan.borrow().times);
        let found = stretch.find(&catalogue.head);
        let start = found.as_ref().map_or(u64::MAX, |(_, range)| range.start);
        if start > stretch.range.start && !stretch.range.is_empty() {
            self.lose(index, lacking(times, HAS_LEFT.to_owned()))?;
        }
        let Some((line, mut left)) = found else {
            return Ok(());
        };
        while !left.is_empty() && !self.is_stopping.get() {
            let mut pieces = patiently(|| line.pieces(self.bucket, place, left.clone())).await?;
            while !pieces.is_empty() && !self.is_stopping.get() {
                let fit = pieces.iter().take(ROUND_OBJECTS);
                let count = fit
                    .take_while(|it| it.range().start - left.start < ROUND_BYTES)
                    .count();
                let round: Vec<_> = pieces.drain(..count).collect();
                let contents = try_join_all(round.iter().map(|it| self.read(place, it))).await?;
                for (piece, content) in round.iter().zip(contents) {
                    match content {
                        Content::Records(records) => self.records(index, &records).await?,
                        Content::Lost(gap) => self.lose(index, gap)?,
                    }
                    if self.is_stopping.get() {
                        return Ok(());
                    }
                    left.start = piece.range().end;
                    self.advance(index, left.start);
                }
            }
        }
        Ok(())
    }

    /// Sends a range of the compacted part, one segment at a time.
    async fn history(
        &self,
        index: usize,
        catalogue: &Catalogue,
        stretch: &Stretch,
    ) -> anyhow::Result<()> {
        let mut left = stretch.range.clone();
        let (topic, times) = {
            let plan = self.plan.borrow();
            (plan.request.topic.clone(), plan.times)
        };
        let Some(reader) = history::reader(catalogue, stretch) else {
            return self.lose(index, lacking(times, HAS_LEFT.to_owned()));
        };
        let is_of_topic = |bytes: &[u8]| Record::decode(bytes).is_ok_and(|it| it.0.topic == topic);
        while let Some(segment) = patiently(|| reader.segment_from(self.bucket, left.start)).await?
        {
            for gap in segment.lost {
                // A segment that cannot be read at all does not tell its times.
                if gap.stored.to == 0 {
                    self.lose(
                        index,
                        ArchiveGap {
                            stored: times,
                            ..gap
                        },
                    )?;
                } else if overlaps(gap.stored, times) {
                    self.lose(index, gap)?;
                }
            }
            let records = segment.records.iter();
            let records =
                records.filter(|it| left.contains(&it.log_offset) && is_of_topic(&it.bytes));
            let records: Vec<_> = records
                .map(|it| (it.log_offset, it.bytes.to_vec()))
                .collect();
            self.records(index, &records).await?;
            if self.is_stopping.get() {
                break;
            }
            left.start = segment.log.end;
            self.advance(index, left.start);
        }
        Ok(())
    }

    async fn read(&self, place: &Place, piece: &Piece) -> Result<Content, ArchiveError> {
        let (topic, times) = {
            let plan = self.plan.borrow();
            (plan.request.topic.clone(), plan.times)
        };
        let entry = match piece {
            _ if !overlaps(piece.stored(), times) => return Ok(Content::Records(Vec::new())),
            Piece::Gap(gap) => return Ok(Content::Lost(gap.clone())),
            Piece::Object(entry) => entry,
        };
        let object = patiently(|| Object::fetch(self.bucket, place, entry)).await;
        match object.and_then(|object| object.records_of(&topic, piece.range())) {
            Err(error @ ArchiveError::Damaged { .. }) => Ok(Content::Lost(entry.lost(&error))),
            records => records.map(Content::Records),
        }
    }

    fn lose(&self, index: usize, gap: ArchiveGap) -> anyhow::Result<()> {
        self.with(index, |group| {
            if !self.accept_gaps && self.live.is_some() {
                let gap = words::gap(&group.tally.group, &gap);
                bail!("{gap}; add --accept-gaps to go on without them");
            }
            group.tally.note_gap(gap);
            Ok(())
        })
    }

    /// Notes that the group's first stretch is done below `offset`.
    fn advance(&self, index: usize, offset: u64) {
        let bytes = self.with(index, |group| {
            group.ahead.retain(|_, last| *last >= offset);
            let first = group.stretches.first_mut();
            first.map_or(0, |it| {
                offset.saturating_sub(std::mem::replace(&mut it.range.start, offset))
            })
        });
        self.meter.borrow_mut().advance(bytes, || {
            let plan = self.plan.borrow();
            let messages: u64 = plan.groups.iter().map(|it| it.tally.messages).sum();
            format!("{messages} messages so far, from the log")
        });
    }

    async fn records(&self, index: usize, records: &[(u64, Vec<u8>)]) -> anyhow::Result<()> {
        let times = self.plan.borrow().times;
        let ahead = self.with(index, |group| group.ahead.clone());
        let mut wanted = Vec::new();
        for (offset, bytes) in records {
            let (record, _) = Record::decode(bytes)
                .with_context(|| format!("the record at log offset {offset} is malformed"))?;
            let is_sent =
                !ahead.is_empty() && ahead.get(&record.queue_id.to_string()) >= Some(offset);
            if (times.from..=times.to).contains(&record.stored_at) && !is_sent {
                let physical_offset = *offset as i64;
                wanted.push(Record {
                    physical_offset,
                    ..record
                });
            }
        }
        // Ten steps a second keep a limited rate even.
        let per_step = |rate: NonZeroU32| (rate.get() as usize / 10).clamp(1, STEP_MAX);
        for step in wanted.chunks(self.rate.map_or(STEP_MAX, per_step)) {
            if self.is_stopping.get() {
                break;
            }
            self.step(index, step).await?;
        }
        Ok(())
    }

    async fn step(&self, index: usize, records: &[Record<'_>]) -> anyhow::Result<()> {
        let outcome = self.send(index, records).await?;
        self.with(index, |group| {
            group.tally.retries += outcome.retries;
            for record in outcome.sent.iter().map(|position| &records[*position]) {
                group.tally.messages += 1;
                group.tally.bytes += record.body.len() as u64;
                if outcome.error.is_some() {
                    let queue = record.queue_id.to_string();
                    group.ahead.insert(queue, record.physical_offset as u64);
                }
            }
        });
        if let (None, Some(last)) = (&outcome.error, records.last()) {
            self.advance(index, last.physical_offset as u64 + 1);
        }
        self.save()?;
        let group = self.with(index, |group| group.tally.group.clone());
        match outcome.error {
            None => Ok(()),
            Some(ReplayError::Broker { offset, cause }) => Err(anyhow!(
                "cannot send the message at log offset {offset} of {group}: {}",
                cause.advised()
            )),
            Some(error) => Err(anyhow!("{group}: {error}")),
        }
    }

    async fn send(&self, index: usize, records: &[Record<'_>]) -> anyhow::Result<Replayed> {
        let Some((replayer, _)) = &self.live else {
            return Ok(Replayed {
                sent: (0..records.len()).collect(),
                ..Replayed::default()
            });
        };
        if let Some(rate) = self.rate {
            let (count, rate) = (records.len() as u64, rate.get().into());
            let due = self.pacer.borrow_mut().reserve(count, rate, Instant::now());
            sleep_until(due.into()).await;
        }
        let target = self.with(index, |group| group.target.clone());
        let target = target.context("the state file names no target")?;
        Ok(replayer.send(&target, records).await)
    }
}
