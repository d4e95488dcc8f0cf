//! The topics' retention, and whether the archive serves what they retain and nothing else.
//!
//! **Invariant:** a message is owed unless it has been expired at some moment, whatever the retention is later.

use std::{cell::RefCell, collections::BTreeMap, ops::Range, sync::Arc};

use rmq_archive::{
    ArchiveError, Archived, Catalogue, IndexCache, MemoryStorage, Queue, Reader, Retention,
    Segment, Sizes, at_once,
};

use super::{
    Bug, Violation,
    group::{FILE_BYTES, Stored, Tenure},
    tasks::POLICY,
    world::HOUR,
};
use rmq_testing::Chance;

const TOPICS: [&str; 2] = ["a", "b"];
/// Small enough for a tree of several levels.
const SIZES: Sizes = Sizes {
    segment_bytes: 4000,
    block_bytes: 500,
    fanout: 3,
};

type Verdict<T> = Result<T, (Violation, String)>;

pub(super) struct Topics {
    millis: BTreeMap<&'static str, i64>,
    /// No message before this time is owed.
    owed_from: BTreeMap<&'static str, i64>,
    /// When a retention last changed.
    changed_at: i64,
    /// Until then, masters take no step of compaction, so the log objects must stay.
    compacts_from: i64,
    /// The master's volume is so small that forks reach the compacted part.
    is_eager: bool,
}

impl Topics {
    pub(super) fn new(rng: &mut Chance, now: i64) -> Self {
        Self {
            millis: BTreeMap::from([("a", 4 * HOUR), ("b", HOUR)]),
            owed_from: BTreeMap::new(),
            changed_at: 0,
            compacts_from: now + if rng.one_in(3) { 4 * HOUR } else { 0 },
            is_eager: rng.one_in(2),
        }
    }

    /// Now and then changes a retention or deletes a topic, and says so.
    pub(super) fn change(
        &mut self,
        rng: &mut Chance,
        master: &RefCell<Tenure>,
        now: i64,
    ) -> Option<String> {
        match rng.between(0, 1500) {
            0..5 => {
                let hours = [0, 1, 3, 6][rng.between(0, 3) as usize];
                self.changed_at = now;
                self.millis.insert("b", hours * HOUR);
                self.millis.retain(|_, millis| *millis > 0);
                Some(format!("topic b is retained for {hours} hours"))
            }
            5 => {
                master.borrow_mut().delete("b", now);
                Some("topic b is deleted and created again".to_owned())
            }
            _ => None,
        }
    }

    pub(super) fn expire(&mut self, now: i64) {
        for topic in TOPICS {
            let cutoff = self.cutoff(topic, now);
            let from = self.owed_from.entry(topic).or_default();
            *from = cutoff.max(*from);
        }
    }

    pub(super) fn retain_nothing(&mut self) {
        self.millis.clear();
    }

    fn cutoff(&self, topic: &str, now: i64) -> i64 {
        self.millis.get(topic).map_or(now + 1, |it| now - it)
    }

    pub(super) fn is_compaction_stalled(&self, now: i64) -> bool {
        now < self.compacts_from
    }

    /// What a master tells its writer.
    pub(super) fn retention(
        &self,
        tenure: &Tenure,
        now: i64,
        bug: Option<Bug>,
    ) -> Option<Retention> {
        let factor = if bug == Some(Bug::KeepsExpired) { 9 } else { 1 };
        let topics = self.millis.iter();
        let mut retention = Retention {
            topics: topics
                .map(|(topic, millis)| ((*topic).to_owned(), millis * factor))
                .collect(),
            volume_start: if self.is_eager {
                tenure.confirmed - tenure.confirmed % (FILE_BYTES / 2)
            } else {
                tenure.start
            },
            origin: None,
            sizes: SIZES,
        };
        if tenure.lineage.0.len() > 1 && bug == Some(Bug::CompactsWithoutTopics) {
            retention.topics.clear();
        }
        (!self.is_compaction_stalled(now) || bug != Some(Bug::NoHoldForRetention))
            .then_some(retention)
    }
}

/// A comparison of one catalogue with the log of the master that wrote it.
pub(super) struct Audit<'a> {
    pub(super) storage: &'a MemoryStorage,
    pub(super) catalogue: &'a Catalogue,
    pub(super) source: &'a Tenure,
    pub(super) topics: &'a Topics,
    pub(super) now: i64,
    pub(super) was_full: bool,
    pub(super) was_damaged: bool,
}

/// What a reader gets of one queue.
struct Served {
    records: Vec<Archived>,
    /// The middle one of them, by its log offset.
    by_id: Option<Archived>,
    /// The queue's start under its retention.
    start: Option<u64>,
}

fn reader(catalogue: &Catalogue) -> Reader {
    let Catalogue { place, head, .. } = catalogue;
    let cache = Arc::new(IndexCache::new(1 << 20));
    Reader::new(place.clone(), head.line.clone(), cache)
}

fn require(holds: bool, violation: Violation, details: impl FnOnce() -> String) -> Verdict<()> {
    holds.then_some(()).ok_or_else(|| (violation, details()))
}

impl Audit<'_> {
    /// Returns how many messages came from segments. `is_settled` says that the compactor has had time.
    pub(super) fn run(&self, is_settled: bool) -> Verdict<u64> {
        let (reader, line) = (reader(self.catalogue), &self.catalogue.head.line);
        let gap = reader.gaps().next();
        let may_lose = self.was_full || self.was_damaged;
        require(may_lose || gap.is_none(), Violation::NeedlessGap, || {
            format!("{gap:?}")
        })?;
        let (to, mut reads) = (line.compacted.as_ref().map_or(0, |it| it.to), 0);
        for queue in TOPICS.map(|topic| [0, 1, 2].map(|id| (topic, id))).concat() {
            match at_once(self.serve(&reader, queue)) {
                Some(Ok(served)) => {
                    self.check_served(queue, &served)?;
                    self.check_owed(&reader, queue, &served)?;
                    let records = served.records.iter();
                    reads += records.filter(|it| it.log_offset < to).count() as u64;
                }
                Some(Err(ArchiveError::Damaged { .. })) if self.was_damaged => {}
                failed => {
                    let error = failed.and_then(Result::err);
                    return Err((Violation::Unreadable, format!("{queue:?}: {error:?}")));
                }
            }
        }
        // A deleted topic or a longer retention stays for as long as a restore can bring it back.
        let is_final =
            self.now - self.topics.changed_at > POLICY.window_millis + 2 * POLICY.grace_millis;
        if is_settled && is_final && !self.was_damaged && line.deleted_topics.is_empty() {
            self.check_room()?;
        }
        Ok(reads)
    }

    async fn serve(&self, reader: &Reader, queue: (&str, u32)) -> Result<Served, ArchiveError> {
        let (storage, mut queue) = (self.storage, Queue::new(queue.0, queue.1));
        let cutoff = self.topics.cutoff(queue.topic, self.now);
        let start = reader.offset_at(storage, &queue, cutoff).await?;
        let (mut records, mut next) = (Vec::new(), reader.first_offset(storage, &queue).await?);
        while let Some(offset) = next {
            let extents = reader.extents(storage, &queue, offset).await?;
            for extent in &extents {
                let all = extent.fetch(storage).await?.into_iter();
                records.extend(all.filter(|it| it.queue_offset >= offset));
            }
            next = extents.last().map(|it| it.offsets.end);
            // A sequential reader gives this hint, and one that has just begun has none.
            let hint = extents.last().filter(|_| offset % 4 != 0);
            queue.log.start = hint.map_or(0, |it| it.log.end);
        }
        let by_id = match records.get(records.len() / 2) {
            Some(middle) => reader.record_at(storage, middle.log_offset).await?,
            None => None,
        };
        Ok(Served {
            records,
            by_id,
            start,
        })
    }

    fn stored(&self, log_offset: u64) -> Option<&Stored> {
        let records = &self.source.records;
        records.get(records.binary_search_by_key(&log_offset, |it| it.at).ok()?)
    }

    fn check_served(&self, queue: (&str, u32), served: &Served) -> Verdict<()> {
        let created_at = (self.source).created_at(queue.0, self.catalogue.head.line.end);
        let mut next = 0;
        for record in &served.records {
            let is_right = self.stored(record.log_offset).is_some_and(|it| {
                (it.queue, it.queue_offset) == (queue, record.queue_offset)
                    && it.at >= created_at
                    && self.source.log[it.at as usize..it.end as usize] == record.bytes[..]
            });
            let is_in_order = record.queue_offset >= next;
            require(is_right && is_in_order, Violation::WrongMessage, || {
                format!("{queue:?} gave the record at {}", record.log_offset)
            })?;
            next = record.queue_offset + 1;
        }
        let owed_from = self.topics.owed_from[queue.0];
        let middle = served.records.get(served.records.len() / 2);
        let is_found = middle.is_none_or(|it| it.stored_at < owed_from);
        let is_found = is_found || middle == served.by_id.as_ref();
        require(is_found, Violation::Unreadable, || {
            format!("{middle:?} is not found by its id")
        })?;
        let cutoff = self.topics.cutoff(queue.0, self.now);
        let mut records = served.records.iter();
        let first = records.find(|it| Some(it.queue_offset) == served.start);
        let is_retained = served.start.is_none() || first.is_some_and(|it| it.stored_at >= cutoff);
        require(is_retained, Violation::Expired, || {
            format!("{queue:?} begins at {:?}", served.start)
        })
    }

    /// The history that the status lists as set aside, where a volume had neither a record nor a branch of its line.
    fn rightly_set_aside(&self) -> impl Iterator<Item = Range<u64>> {
        let head = &self.catalogue.head;
        let lines = head.earlier.iter();
        let lines = lines.filter(|line| line.is_set_aside(head.written_at));
        lines.zip(head.set_aside()).filter_map(|(line, gap)| {
            let emptied = self.source.emptied.iter();
            let unrelated = emptied.filter(|it| {
                !it.branches
                    .iter()
                    .any(|branch| line.lineage.0.contains(branch))
            });
            Some(gap.from..gap.to.min(unrelated.map(|it| it.at).max()?))
        })
    }

    fn check_owed(&self, reader: &Reader, queue: (&str, u32), served: &Served) -> Verdict<()> {
        let mut from = self.source.created_at(queue.0, u64::MAX);
        if self.was_full || self.was_damaged {
            // The line may have begun after the log did.
            from = from.max(served.records.first().map_or(u64::MAX, |it| it.log_offset));
        }
        let owed_from = self.topics.owed_from[queue.0];
        let gaps = reader.gaps().map(|gap| gap.from..gap.to);
        let gaps: Vec<_> = gaps.chain(self.rightly_set_aside()).collect();
        let is_owed = |it: &&Stored| {
            it.queue == queue
                && (from..reader.end()).contains(&it.at)
                && it.time >= owed_from
                && !gaps.iter().any(|gap| gap.contains(&it.at))
        };
        for owed in self.source.records.iter().filter(is_owed) {
            let found = (served.records).binary_search_by_key(&owed.at, |it| it.log_offset);
            let is_visible = served.start.is_some_and(|it| it <= owed.queue_offset);
            require(found.is_ok() && is_visible, Violation::Unreadable, || {
                format!(
                    "{owed:?} is missing; the queue begins at {:?}",
                    served.start
                )
            })?;
        }
        Ok(())
    }

    /// Segments that expired before the grace period take a small part of the room at most.
    fn check_room(&self) -> Verdict<()> {
        let (mut all, mut expired) = (0, 0);
        for segment in segments(self.storage, self.catalogue)? {
            let is_recent = |it: &Stored| {
                segment.log.contains(&it.at)
                    && TOPICS.contains(&it.queue.0)
                    && it.time
                        >= self
                            .topics
                            .cutoff(it.queue.0, self.now - POLICY.grace_millis)
            };
            all += segment.bytes;
            if !self.source.records.iter().any(is_recent) {
                expired += segment.bytes;
            }
        }
        require(expired <= all / 5, Violation::Expired, || {
            format!("{expired} of {all} bytes have expired")
        })
    }
}

fn segments(storage: &MemoryStorage, catalogue: &Catalogue) -> Verdict<Vec<Segment>> {
    let (reader, mut all) = (reader(catalogue), Vec::<Segment>::new());
    loop {
        let next = all.last().map_or(0, |it| it.log.end);
        match at_once(reader.segment_from(storage, next)) {
            Some(Ok(Some(segment))) if segment.lost.is_empty() => all.push(segment),
            Some(Ok(None)) => return Ok(all),
            failed => return Err((Violation::DeletedEarly, format!("{failed:?}"))),
        }
    }
}

/// Every segment of a catalogue can still be read.
pub(super) fn check_segments(storage: &MemoryStorage, catalogue: &Catalogue) -> Verdict<()> {
    segments(storage, catalogue).map(drop)
}
