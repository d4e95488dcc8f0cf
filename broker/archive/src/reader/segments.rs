//! Finding a queue's records in the compacted part.
//!
//! **Invariant:** the rows of a node only bound what a child has, so a search that finds nothing there goes on
//! with the next child.

use std::ops::Range;

use bytes::Bytes;
use rmq_protocol::body::ArchiveGap;

use super::{Archived, Extent, Queue, Reader, extent::pick};
use crate::{
    ArchiveError, Storage,
    compacted::{
        node::{Row, Span},
        segment::{self, Whole},
    },
    error::Damage,
};

/// One compacted object, read and checked as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// Its range of the log.
    pub log: Range<u64>,
    /// Its size.
    pub bytes: u64,
    /// The records that count, in the log's order.
    pub records: Vec<Archived>,
    /// What is damaged in it, with the reason.
    pub lost: Vec<ArchiveGap>,
}

impl Reader {
    /// The first segment that ends after a log offset.
    pub async fn segment_from(
        &self,
        storage: &impl Storage,
        log_offset: u64,
    ) -> Result<Option<Segment>, ArchiveError> {
        let (tree, end) = (self.tree(storage), self.compacted_end());
        let root = self.line.compacted.as_ref().and_then(|it| it.root.as_ref());
        let link = tree.segment_from(root, log_offset).await?;
        let Some(link) = link.filter(|it| it.from.max(log_offset) < end) else {
            return Ok(None);
        };
        let mut found = Segment {
            log: link.from..link.to.min(end),
            bytes: link.total_bytes,
            records: Vec::new(),
            lost: Vec::new(),
        };
        let all_lost = |error: ArchiveError| ArchiveGap {
            from: link.from,
            to: link.to.min(end),
            reason: error.to_string(),
            ..ArchiveGap::default()
        };
        let whole = match Whole::fetch(storage, &self.place, &link).await {
            Err(error @ ArchiveError::Damaged { .. }) => {
                found.lost.push(all_lost(error));
                return Ok(Some(found));
            }
            whole => whole?,
        };
        found
            .lost
            .extend(whole.check_locators().err().map(all_lost));
        for row in &whole.rows {
            let floor = self.floor(&row.topic);
            match whole.open(row.block()) {
                Ok(block) => found.records.extend(pick(&block, |_, _, it| {
                    it.log_offset < end && !floor.hides(it.log_offset, it.stored_at)
                })),
                Err(error) => found.lost.push(segment::lost(&row.span, &error)),
            }
        }
        found.records.sort_unstable_by_key(|it| it.log_offset);
        Ok(Some(found))
    }

    pub(super) async fn compacted_extents(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
        offset: u64,
        time: i64,
    ) -> Result<Vec<Extent>, ArchiveError> {
        let (key, rows) = self.search(storage, queue, offset, time).await?;
        let mut extents = Vec::new();
        for row in &rows {
            let mut extent = Extent::of_row(key.clone(), row);
            if extent.log.end > self.compacted_end() {
                // A fork or a restore ends the line inside this block, and only its records tell where.
                extent.log.end = self.compacted_end();
                let records = extent.fetch(storage).await?;
                extent.offsets.end = records
                    .last()
                    .map_or(0, |it| it.queue_offset.saturating_add(1));
            }
            if extent.offsets.end > offset {
                extents.push(extent);
            }
        }
        Ok(extents)
    }

    pub(super) async fn compacted_offset_at(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
        time: i64,
    ) -> Result<Option<u64>, ArchiveError> {
        let (key, rows) = self.search(storage, queue, 0, time).await?;
        let Some(row) = rows.first() else {
            return Ok(None);
        };
        if row.span.oldest >= time {
            return Ok(Some(row.span.first));
        }
        let records = Extent::of_row(key, row).fetch(storage).await?;
        let first = records.iter().find(|it| it.stored_at >= time);
        let first = first.filter(|it| it.log_offset < self.compacted_end());
        Ok(first.map(|it| it.queue_offset))
    }

    pub(super) async fn compacted_block_at(
        &self,
        storage: &impl Storage,
        log_offset: u64,
    ) -> Result<Option<Bytes>, ArchiveError> {
        let tree = self.tree(storage);
        let link = tree.segment_from(self.root(), log_offset).await?;
        let Some(link) = link.filter(|it| it.from <= log_offset) else {
            return Ok(None);
        };
        let (top, key) = (tree.top(&link).await?, link.key(&self.place));
        let after = top.locators.partition_point(|it| it.0 <= log_offset);
        let Some(&(_, part)) = top.locators[..after].last() else {
            return Ok(None);
        };
        let locator = tree.part(&link, part, Some).await?;
        let Some((chunk, row)) = segment::locate(&locator, log_offset) else {
            return Ok(None);
        };
        let malformed = || Damage::Malformed.at(&key);
        let chunk = top.chunks.get(chunk).ok_or_else(malformed)?.2;
        let rows = tree.chunk(&link, chunk).await?;
        let block = rows.get(row).ok_or_else(malformed)?.block();
        block.fetch(storage, &key).await.map(Some)
    }

    /// The key of the first segment with blocks of a queue that reach `offset` and `time`, and those blocks.
    async fn search(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
        offset: u64,
        time: i64,
    ) -> Result<(String, Vec<Row>), ArchiveError> {
        let (tree, wanted) = (self.tree(storage), (queue.topic, queue.id));
        let log = queue.log.start..queue.log.end.min(self.compacted_end());
        let is_wanted = |span: &Span| {
            span.end > offset
                && span.newest >= time
                && span.last_log >= log.start
                && span.first_log < log.end
        };
        let mut open = Vec::from_iter(self.root().filter(|_| !log.is_empty()).cloned());
        while let Some(link) = open.pop() {
            let top = tree.top(&link).await?;
            let Some(part) = top.chunk_of(wanted) else {
                continue;
            };
            let chunk = tree.chunk(&link, part).await?;
            let mut rows = Vec::new();
            for row in chunk.iter() {
                if row.queue() == wanted && is_wanted(&row.span) {
                    rows.push(row.clone());
                }
            }
            if link.level == 0 && !rows.is_empty() {
                return Ok((link.key(&self.place), rows));
            }
            for row in rows.iter().rev() {
                open.extend(top.children.get(row.at as usize).cloned());
            }
        }
        Ok((String::new(), Vec::new()))
    }
}
