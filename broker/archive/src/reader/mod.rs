//! Reading the queues of one line, from its compacted part and from its log objects.
//!
//! **Invariant:** making a reader takes no request, and it fetches only the indexes that a question needs. What it
//! cannot read is an error; only records that expired or lie in a recorded gap are left out.

mod cache;
mod extent;
mod plain;
mod segments;

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use rmq_protocol::body::{ArchiveGap, ArchiveWindow};

use crate::{
    Ancestor, ArchiveError, Line, Origin, Place, Storage,
    compacted::{Floor, node::Link, tree::Tree},
};

pub use cache::IndexCache;
pub use extent::{Archived, Extent};
pub use segments::Segment;

/// A queue, and where to search for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queue<'a> {
    /// Its topic.
    pub topic: &'a str,
    /// Its id.
    pub id: u32,
    /// The search covers these log offsets; a block that reaches beyond them may be returned whole. The start can
    /// be the topic's last deletion, or the end of the last [`Extent::log`], which saves requests.
    pub log: Range<u64>,
}

impl<'a> Queue<'a> {
    /// In the whole log.
    pub const fn new(topic: &'a str, id: u32) -> Self {
        let log = 0..u64::MAX;
        Self { topic, id, log }
    }
}

/// What the compacted part holds of a queue. It may include records that have expired, so these are bounds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueSummary {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its id.
    pub id: u32,
    /// Its queue offsets.
    pub offsets: Range<u64>,
    /// Its store times.
    pub stored: ArchiveWindow,
    /// The size of its blocks.
    pub bytes: u64,
    /// The number of its records.
    pub messages: u64,
}

/// What the compacted part holds of a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The size of its blocks.
    pub bytes: u64,
    /// The number of its records, including expired ones that have not been removed yet.
    pub messages: u64,
    /// No record that can be read was stored before this time.
    pub oldest_at: i64,
}

/// The queues of one catalogue. After [`ArchiveError::Damaged`], open the catalogue again before believing it: the
/// object may have been replaced since.
#[derive(Clone, Debug)]
pub struct Reader {
    place: Place,
    line: Line,
    /// The last deletion of each topic that the line lists.
    deleted: BTreeMap<String, u64>,
    end: u64,
    cache: Arc<IndexCache>,
}

impl Line {
    /// All queues of its tree, whether or not a copy is under way. Takes one request.
    pub async fn queues(
        &self,
        storage: &impl Storage,
        place: &Place,
    ) -> Result<Vec<QueueSummary>, ArchiveError> {
        let mut line = self.clone();
        if let Some(compacted) = &mut line.compacted {
            compacted.origin = None;
        }
        let reader = Reader::new(place.clone(), line, Arc::new(IndexCache::new(0)));
        reader.queues(storage).await
    }
}

impl Reader {
    /// Of every record in a line's log objects, expired and deleted ones included.
    pub(crate) fn of_objects(place: &Place, line: &Line) -> Self {
        let line = Line {
            compacted: None,
            deleted_topics: Vec::new(),
            ..line.clone()
        };
        Self::new(place.clone(), line, Arc::new(IndexCache::new(4 << 20)))
    }

    /// Makes no request.
    pub fn new(place: Place, line: Line, cache: Arc<IndexCache>) -> Self {
        let end = line.end;
        Self::below(place, line, end, cache)
    }

    /// Reads a line as if it ended at `end`.
    pub fn below(place: Place, line: Line, end: u64, cache: Arc<IndexCache>) -> Self {
        let mut deleted = BTreeMap::new();
        for it in &line.deleted_topics {
            // A deletion can be known before the log that precedes it is uploaded.
            if end >= line.end || it.offset <= end {
                raise(&mut deleted, &it.topic, it.offset);
            }
        }
        Self {
            place,
            end: end.min(line.end),
            line,
            deleted,
            cache,
        }
    }

    /// It has no record at or after this log offset.
    pub const fn end(&self) -> u64 {
        self.end
    }

    /// The recorded ranges of the log whose records it lacks.
    pub fn gaps(&self) -> impl Iterator<Item = &ArchiveGap> {
        let compacted = self.line.compacted.iter().flat_map(|it| &it.gaps);
        let plain = self.line.gaps.iter();
        let plain = plain.filter(|gap| gap.to > self.plain().start);
        compacted.chain(plain).filter(|gap| gap.from < self.end)
    }

    /// The archive that has the records before this one's, until they are copied.
    pub fn origin(&self) -> Option<&Origin> {
        self.line.origin()
    }

    /// The reader of the records before this one's. What this one knows to be deleted stays so.
    #[must_use]
    pub fn of_ancestor(&self, ancestor: Ancestor) -> Self {
        let (mut line, end) = (ancestor.line, ancestor.end.min(self.end));
        line.deleted_topics.retain(|it| it.offset <= end);
        let mut reader = Self::below(ancestor.place, line, end, self.cache.clone());
        let floors = self.line.compacted.iter().flat_map(|it| &it.floors);
        let floors = floors.map(|(topic, floor)| (topic, &floor.offset));
        for (topic, offset) in floors.chain(&self.deleted) {
            raise(&mut reader.deleted, topic, *offset);
        }
        reader
    }

    /// The offset of a queue's first record.
    pub async fn first_offset(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
    ) -> Result<Option<u64>, ArchiveError> {
        self.offset_at(storage, queue, i64::MIN).await
    }

    /// The offset of a queue's first record that was stored at or after `time`. Fetches at most one block.
    pub async fn offset_at(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
        time: i64,
    ) -> Result<Option<u64>, ArchiveError> {
        let (queue, floor) = self.narrow(queue);
        let time = time.max(floor.time);
        match self.compacted_offset_at(storage, &queue, time).await? {
            None => self.plain_offset_at(storage, &queue, time).await,
            found => Ok(found),
        }
    }

    /// The blocks of a queue from the one that holds `offset` on, as far as they are in one object. Reads only
    /// indexes. The first begins after `offset` if that has expired or lies in a gap, and there are none if the
    /// archive has no such record and no later one.
    pub async fn extents(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
        offset: u64,
    ) -> Result<Vec<Extent>, ArchiveError> {
        let (queue, floor) = self.narrow(queue);
        let found = self.compacted_extents(storage, &queue, offset, floor.time);
        match found.await? {
            found if found.is_empty() => self.plain_extents(storage, &queue, offset).await,
            found => Ok(found),
        }
    }

    /// The record that begins at a log offset, unless its topic was deleted or it has been compacted away. The
    /// caller compares its time with its topic's retention.
    pub async fn record_at(
        &self,
        storage: &impl Storage,
        log_offset: u64,
    ) -> Result<Option<Archived>, ArchiveError> {
        let block = if self.plain().contains(&log_offset) {
            self.plain_block_at(storage, log_offset).await?
        } else if log_offset < self.compacted_end() {
            self.compacted_block_at(storage, log_offset).await?
        } else {
            None
        };
        let is_wanted = |topic: &str, _: u32, it: &Archived| {
            it.log_offset == log_offset && !self.floor(topic).hides(log_offset, it.stored_at)
        };
        Ok(block.and_then(|block| extent::pick(&block, is_wanted).pop()))
    }

    /// All queues of the compacted part, in order. Takes one request.
    pub async fn queues(&self, storage: &impl Storage) -> Result<Vec<QueueSummary>, ArchiveError> {
        let Some(root) = self.root() else {
            return Ok(Vec::new());
        };
        let node = self.tree(storage).node(root).await?;
        let mut rows: Vec<_> = node.iter().flat_map(|it| it.rows.iter()).collect();
        rows.retain(|row| {
            row.span.first_log < self.compacted_end()
                && !self.floor(&row.topic).hides_all(&row.span)
        });
        rows.sort_by(|a, b| a.queue().cmp(&b.queue()));
        let queues = rows.chunk_by(|a, b| a.queue() == b.queue()).map(|rows| {
            let mut span = rows[0].span;
            for row in &rows[1..] {
                span.join(&row.span);
            }
            QueueSummary {
                topic: rows[0].topic.clone(),
                id: rows[0].id,
                offsets: span.first..span.end,
                stored: ArchiveWindow {
                    from: span.oldest.max(self.floor(&rows[0].topic).time),
                    to: span.newest,
                },
                bytes: span.stored_bytes,
                messages: span.records,
            }
        });
        Ok(queues.collect())
    }

    /// All topics of the compacted part, which is what the archive keeps beyond the volumes. Takes one request.
    pub async fn usage(
        &self,
        storage: &impl Storage,
    ) -> Result<BTreeMap<String, Usage>, ArchiveError> {
        let mut topics = BTreeMap::new();
        for queue in self.queues(storage).await? {
            let usage = topics.entry(queue.topic.to_string()).or_insert(Usage {
                oldest_at: i64::MAX,
                ..Usage::default()
            });
            usage.bytes = usage.bytes.saturating_add(queue.bytes);
            usage.messages = usage.messages.saturating_add(queue.messages);
            usage.oldest_at = usage.oldest_at.min(queue.stored.from);
        }
        Ok(topics)
    }

    fn floor(&self, topic: &str) -> Floor {
        let deleted = Floor {
            offset: self.deleted.get(topic).copied().unwrap_or(0),
            time: 0,
        };
        let compacted = self.line.compacted.as_ref();
        compacted.map_or(deleted, |it| it.floor(topic).max(deleted))
    }

    fn narrow<'a>(&self, queue: &Queue<'a>) -> (Queue<'a>, Floor) {
        let floor = self.floor(queue.topic);
        let log = queue.log.start.max(floor.offset)..queue.log.end.min(self.end);
        (Queue { log, ..*queue }, floor)
    }

    /// While a copy is under way, the origin serves what has been copied too.
    fn root(&self) -> Option<&Link> {
        let compacted = self.line.compacted.as_ref()?;
        (compacted.root.as_ref())
            .filter(|_| compacted.origin.is_none() || compacted.copied_to.is_some())
    }

    fn compacted_end(&self) -> u64 {
        let compacted = self.line.compacted.as_ref();
        compacted.map_or(0, |it| it.to.min(self.end))
    }

    /// The range that is read from log objects.
    fn plain(&self) -> Range<u64> {
        self.line.start.max(self.compacted_end())..self.end
    }

    fn tree<'a, S>(&'a self, storage: &'a S) -> Tree<'a, S> {
        Tree {
            storage,
            place: &self.place,
            cache: &self.cache,
        }
    }
}

fn raise(deleted: &mut BTreeMap<String, u64>, topic: &str, offset: u64) {
    let known = deleted.entry(topic.to_owned()).or_default();
    *known = offset.max(*known);
}
