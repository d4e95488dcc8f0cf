//! Finding a queue's records in log objects, about which the catalogue knows only offsets and times.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;

use super::{Extent, Queue, Reader};
use crate::{
    ArchiveError, Entry, Storage,
    object::{Located, Outline},
};

impl Reader {
    /// Bisects the log, after a first try at the start of the search, where a sequential reader finds its records.
    pub(super) async fn plain_extents(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
        offset: u64,
    ) -> Result<Vec<Extent>, ArchiveError> {
        let mut open = queue.log.start.max(self.plain().start)..queue.log.end;
        let (mut probe, mut best) = (open.start, None);
        while !open.is_empty() {
            let found = self.first_with(storage, queue, probe..open.end, i64::MIN);
            match found.await? {
                None => open.end = probe,
                Some((entry, all)) if all.iter().all(|it| it.queue_offset < offset) => {
                    open.start = entry.to;
                }
                Some((entry, all)) => {
                    let is_exact = all[0].queue_offset <= offset;
                    open.end = if is_exact { 0 } else { probe.min(entry.from) };
                    best = Some((self.place.object(&entry.name), all));
                }
            }
            probe = open.start.midpoint(open.end);
        }
        let (key, all) = best.unwrap_or_default();
        let blocks = all.chunk_by(|a, b| a.block == b.block).map(|run| {
            let (first, last) = (&run[0], &run[run.len() - 1]);
            Extent::between(key.clone(), (queue.topic, queue.id), first, last)
        });
        Ok(blocks.filter(|it| it.offsets.end > offset).collect())
    }

    pub(super) async fn plain_offset_at(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
        time: i64,
    ) -> Result<Option<u64>, ArchiveError> {
        let start = self.line.start_of(time.saturating_sub(1));
        let log = start.max(self.plain().start).max(queue.log.start)..queue.log.end;
        let found = self.first_with(storage, queue, log, time).await?;
        Ok(found.map(|(_, all)| all[0].queue_offset))
    }

    pub(super) async fn plain_block_at(
        &self,
        storage: &impl Storage,
        log_offset: u64,
    ) -> Result<Option<Bytes>, ArchiveError> {
        let entry = self.entry_from(storage, log_offset).await?;
        let Some(entry) = entry.filter(|it| it.from <= log_offset) else {
            return Ok(None);
        };
        let Some(found) = self.outline(storage, &entry).await?.at(log_offset) else {
            return Ok(None);
        };
        let key = self.place.object(&entry.name);
        found.block.fetch(storage, &key).await.map(Some)
    }

    /// The first object that overlaps `within` and has records of a queue from `time` on, and those records.
    async fn first_with(
        &self,
        storage: &impl Storage,
        queue: &Queue<'_>,
        mut within: Range<u64>,
        time: i64,
    ) -> Result<Option<(Entry, Vec<Located>)>, ArchiveError> {
        while !within.is_empty()
            && let Some(entry) = self.entry_from(storage, within.start).await?
            && entry.from < within.end
        {
            within.start = entry.to;
            if entry.stored.to < time {
                continue;
            }
            let from = entry.from.max(self.plain().start).max(queue.log.start);
            let log = from..entry.to.min(self.end);
            let outline = self.outline(storage, &entry).await?;
            let mut all = outline.queue(queue.topic, queue.id, &log);
            all.retain(|it| it.stored_at >= time);
            if !all.is_empty() {
                return Ok(Some((entry, all)));
            }
        }
        Ok(None)
    }

    /// The first entry that ends after `offset`.
    pub(crate) async fn entry_from(
        &self,
        storage: &impl Storage,
        offset: u64,
    ) -> Result<Option<Entry>, ArchiveError> {
        let first = |entries: &[Entry]| entries.iter().find(|it| it.to > offset).cloned();
        let Some(page) = self.line.pages.iter().find(|it| it.summary.to > offset) else {
            return Ok(first(&self.line.entries));
        };
        let key = self.place.object(&page.summary.name);
        if let Some(entries) = self.cache.get::<Vec<Entry>>(&key, 0) {
            return Ok(first(&entries));
        }
        let entries = Arc::new(page.read(storage, &self.place).await?);
        self.cache
            .put(&key, 0, entries.clone(), 160 * entries.len());
        Ok(first(&entries))
    }

    async fn outline(
        &self,
        storage: &impl Storage,
        entry: &Entry,
    ) -> Result<Arc<Outline>, ArchiveError> {
        let key = self.place.object(&entry.name);
        if let Some(outline) = self.cache.get(&key, 0) {
            return Ok(outline);
        }
        let outline = Arc::new(Outline::fetch(storage, &key, entry).await?);
        self.cache.put(&key, 0, outline.clone(), outline.weight());
        Ok(outline)
    }
}
