//! One catalogue of this group, and those of its origins while their history is being copied.
//!
//! **Invariant:** a view is asked only about the log that had left the volume before it was opened. That part cannot
//! fork any more. "Nothing there" is said only if the catalogue reaches the volume.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rmq_archive::{
    ArchiveError, Archived, Catalogue, DeletedTopic, Extent, IndexCache, Queue, Reader,
};
use rmq_bucket::{Bucket, BucketSettings};

use super::fetcher::{Fetcher, Traffic};
use crate::archive::Archive;

/// Well within the grace period, after which the objects that a catalogue names may be deleted.
const USED_FOR: Duration = Duration::from_mins(5);

pub(super) type Store = Arc<Fetcher<Bucket>>;

#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("{0}; put it back from a copy of the bucket, or reset the consumer group past it")]
    Damaged(ArchiveError),
    #[error(
        "the archive does not reach the start of this broker's log yet; check its status on the master"
    )]
    Behind,
    #[error(
        "older messages have not been copied from the restore's source or the former archive yet, and it cannot be \
         read: keep it, and any restore keys, until the archive's status no longer needs it"
    )]
    NoSource,
    #[error("the archive's store has not responded in time")]
    Timeout,
}

impl ReadError {
    pub(super) const fn reason(&self) -> &'static str {
        match self {
            Self::Archive(error) | Self::Damaged(error) => error.reason(),
            Self::Behind => "Behind",
            Self::NoSource => "NoSource",
            Self::Timeout => "Unreachable",
        }
    }
}

pub(super) struct View {
    /// In the order of the log.
    readers: Vec<(Store, Reader)>,
    log_start: u64,
    is_complete: bool,
    opened_at: Instant,
}

fn connect(settings: &BucketSettings, traffic: &Arc<Traffic>) -> Result<Store, ArchiveError> {
    let bucket = Bucket::open(settings)?;
    Ok(Arc::new(Fetcher::new(bucket, Arc::clone(traffic))))
}

impl View {
    /// Reads the credentials again, so that rotated ones are used.
    pub(super) async fn open(
        archive: &Archive,
        indexes: Arc<IndexCache>,
        traffic: &Arc<Traffic>,
    ) -> Result<Self, ReadError> {
        let (shared, restored_from) = (&archive.shared, archive.table.origin());
        let (settings, log_start) = (shared.settings.get(), shared.store.min_offset().get());
        let store = connect(&settings.archive_bucket().unwrap_or_default(), traffic)?;
        let catalogue = Catalogue::open(&*store, &settings.archive_place()).await?;
        let catalogue = catalogue.ok_or(ReadError::Behind)?;
        let mut line = catalogue.head.line;
        let is_complete = line.end >= log_start;
        if !is_complete {
            // Topics may have been deleted while the archive was off.
            let deleted = shared.store.deleted_topics().into_iter();
            line.deleted_topics
                .extend(deleted.map(|(topic, at)| DeletedTopic {
                    offset: at.get(),
                    topic,
                }));
        }
        // A restored group's catalogue names the source only from its first compaction on.
        let origin = (line.origin().cloned()).or_else(|| restored_from?.of_line(&line));
        let mut readers = vec![(store.clone(), Reader::new(catalogue.place, line, indexes))];
        if let Some(origin) = origin {
            let others = archive.table.memory().other_stores(&settings);
            let others = others.iter().map(|it| connect(it, traffic));
            let stores = others.chain([Ok(store)]).collect::<Result<Vec<_>, _>>()?;
            let searched: Vec<_> = stores.iter().map(|it| &**it).collect();
            let ancestors = match origin.trace(&searched).await {
                (ancestors, None) => ancestors,
                (_, Some(ArchiveError::Damaged { .. })) => return Err(ReadError::NoSource),
                (_, Some(error)) => return Err(error.into()),
            };
            for ancestor in ancestors {
                let older = (
                    stores[ancestor.store].clone(),
                    readers[0].1.of_ancestor(ancestor),
                );
                readers.insert(0, older);
            }
        }
        Ok(Self {
            readers,
            log_start,
            is_complete,
            opened_at: Instant::now(),
        })
    }

    pub(super) fn serves(&self, log_start: u64) -> bool {
        log_start <= self.log_start && self.opened_at.elapsed() < USED_FOR
    }

    fn queue<'a>(&self, (topic, id): (&'a str, u32), log_from: u64) -> Queue<'a> {
        let log = log_from..self.log_start;
        Queue { topic, id, log }
    }

    fn nothing<T>(&self) -> Result<Option<T>, ReadError> {
        self.is_complete.then_some(None).ok_or(ReadError::Behind)
    }

    pub(super) async fn offset_at(
        &self,
        queue: (&str, u32),
        time: i64,
    ) -> Result<Option<u64>, ReadError> {
        let queue = self.queue(queue, 0);
        for (store, reader) in &self.readers {
            if let Some(offset) = reader.offset_at(&**store, &queue, time).await? {
                return Ok(Some(offset));
            }
        }
        self.nothing()
    }

    /// The queue's blocks in the next object that has any from `offset` on.
    pub(super) async fn extents(
        &self,
        queue: (&str, u32),
        (offset, log_from): (u64, u64),
    ) -> Result<Option<(Store, Vec<Extent>)>, ReadError> {
        let queue = self.queue(queue, log_from);
        for (store, reader) in &self.readers {
            let extents = reader.extents(&**store, &queue, offset).await?;
            if !extents.is_empty() {
                return Ok(Some((Arc::clone(store), extents)));
            }
        }
        self.nothing()
    }

    pub(super) async fn record_at(&self, log_offset: u64) -> Result<Option<Archived>, ReadError> {
        match self.readers.iter().find(|(_, it)| log_offset < it.end()) {
            Some((store, reader)) => Ok(reader.record_at(&**store, log_offset).await?),
            None => self.nothing(),
        }
    }
}
