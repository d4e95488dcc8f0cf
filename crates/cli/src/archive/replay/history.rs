//! The messages of a topic that only the compacted part still has, because they are older than every log object.
//!
//! **Invariant:** a log's history ends where its objects begin, so no message is sent from both.

use std::{ops::Range, sync::Arc};

use rmq_archive::{ArchiveError, Catalogue, IndexCache, Line, Queue, Reader, Storage};
use rmq_protocol::body::{ArchiveGap, ArchiveWindow};

use super::plan::overlaps;
use crate::archive::walk::{CACHE_BYTES, Stretch, patiently};

/// What the history holds of a topic.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The log offsets of the messages within the times.
    pub(super) range: Option<Range<u64>>,
    /// When its first message was stored, within the times or not.
    pub(super) oldest: Option<i64>,
    pub(super) gaps: Vec<ArchiveGap>,
}

/// Reads the compacted part up to the end of a stretch; `None` if no log has one that reaches so far.
pub(super) fn reader(catalogue: &Catalogue, stretch: &Stretch) -> Option<Reader> {
    let end = stretch.range.end;
    let mut lines = catalogue.head.lines().filter(|it| stretch.lies_in(it));
    let line = lines.find(|it| it.compacted.as_ref().is_some_and(|it| it.to >= end));
    let mut line = line?.clone();
    // A replay is also a way to undo a deletion.
    line.deleted_topics.clear();
    let cache = Arc::new(IndexCache::new(CACHE_BYTES));
    Some(Reader::below(catalogue.place.clone(), line, end, cache))
}

/// Whether `line` is the same log as `before` after a hole, as when the group has archived elsewhere in between.
pub(super) fn resumes(before: &Line, line: &Line) -> bool {
    before.end < line.start && line.common_end(&before.lineage, before.end) == Some(before.end)
}

/// One for each log. A later log has a history of its own only if the one before it was set aside, or ended before it.
pub(super) async fn find(
    storage: &impl Storage,
    catalogue: &Catalogue,
    topic: &str,
    times: ArchiveWindow,
) -> Result<Vec<History>, ArchiveError> {
    let (head, mut all, mut before) = (&catalogue.head, Vec::new(), None::<&Line>);
    for line in head.lines() {
        let mut history = History::default();
        if before.is_none_or(|it| it.is_set_aside(head.written_at) || resumes(it, line)) {
            history = find_in(storage, catalogue, line, topic, times).await?;
            let shared = before.and_then(|it| line.common_end(&it.lineage, it.end));
            let own = history
                .range
                .map(|it| it.start.max(shared.unwrap_or(0))..it.end);
            history.range = own.filter(|it| !it.is_empty());
        }
        all.push(history);
        before = Some(line);
    }
    Ok(all)
}

/// Reads indexes, and at most two blocks of each queue.
async fn find_in(
    storage: &impl Storage,
    catalogue: &Catalogue,
    line: &Line,
    topic: &str,
    times: ArchiveWindow,
) -> Result<History, ArchiveError> {
    let Some(reader) = reader(catalogue, &Stretch::compacted(line, 0..line.start)) else {
        return Ok(History::default());
    };
    let gaps = reader.gaps().filter(|gap| overlaps(gap.stored, times));
    let mut history = History {
        gaps: gaps.cloned().collect(),
        ..History::default()
    };
    let queues = patiently(|| reader.queues(storage)).await?;
    for summary in queues.iter().filter(|it| *it.topic == *topic) {
        let first = summary.stored.from;
        history.oldest = Some(history.oldest.map_or(first, |it| it.min(first)));
        let queue = Queue::new(topic, summary.id);
        let (from, after) = (times.from, times.to.saturating_add(1));
        let Some(from) = patiently(|| block_at(storage, &reader, &queue, from)).await? else {
            continue;
        };
        let after = patiently(|| block_at(storage, &reader, &queue, after)).await?;
        let end = after.map_or(reader.end(), |it| it.end.min(reader.end()));
        let range = history.range.get_or_insert(from.start..end);
        *range = range.start.min(from.start)..range.end.max(end);
    }
    Ok(history)
}

/// The log offsets of the block with a queue's first message at or after `time`.
async fn block_at(
    storage: &impl Storage,
    reader: &Reader,
    queue: &Queue<'_>,
    time: i64,
) -> Result<Option<Range<u64>>, ArchiveError> {
    let Some(offset) = reader.offset_at(storage, queue, time).await? else {
        return Ok(None);
    };
    let extents = reader.extents(storage, queue, offset).await?;
    Ok(extents.into_iter().next().map(|it| it.log))
}
