//! Finding and copying the history that the source of a restore, an earlier incarnation, a replaced line or a former
//! URL holds.
//!
//! **Invariant:** the first head of a writer names that history, awaits it or records it as a gap, so no reader skips
//! it in silence.

use std::time::{Duration, Instant};

use rmq_archive::{ArchiveError, Damage, Next, Place, Step, Volume, Writer};
use rmq_bucket::Bucket;
use rmq_types::{Backoff, CommitLogOffset};

use super::{
    Archive,
    memory::{has_history, named, queue_start, retained_topics},
    tenure::{Tenure, stored_at},
    upload::UploadError,
    watched::Watched,
};
use crate::shared::Shared;

/// After a failed search for history that the folder does not know of.
const SEARCH_RETRY: Duration = Duration::from_mins(10);

/// The reason and the message for the status.
type Obstacle = (&'static str, String);

pub(super) struct OwnVolume<'a>(pub(super) &'a Shared);

impl Volume for OwnVolume<'_> {
    fn holds(&self, log_offset: u64, record: &[u8]) -> bool {
        self.entry_at(log_offset)
            .is_some_and(|own| own.starts_with(record))
    }

    fn entry_at(&self, log_offset: u64) -> Option<Vec<u8>> {
        let store = &self.0.store;
        let range = CommitLogOffset::new(log_offset)..store.max_offset();
        let mut own = Vec::new();
        store.copy_log(range, 1, &mut own).ok()?;
        (!own.is_empty()).then_some(own)
    }

    fn queue_start(&self, topic: &str, id: u32) -> u64 {
        queue_start(self.0, topic, id)
    }
}

/// The state of one writer's takeover.
pub(super) struct Takeover<'a> {
    archive: &'a Archive,
    tenure: &'a Tenure<'a>,
    /// Dropped after a failure, so that the credentials are read again.
    others: Option<Vec<Bucket>>,
    search_due: Option<Instant>,
    /// When to look for the groups that have not moved.
    track_due: Instant,
    track_pauses: Backoff,
    /// Every topic that the origin retains has a retention here.
    is_claimed: bool,
    /// Readers must open the next head.
    has_news: bool,
}

impl<'a> Takeover<'a> {
    pub(super) fn new(archive: &'a Archive, tenure: &'a Tenure<'a>) -> Self {
        Self {
            archive,
            tenure,
            others: None,
            search_due: None,
            track_due: Instant::now(),
            track_pauses: Backoff::new(super::TICK, SEARCH_RETRY),
            is_claimed: false,
            has_news: false,
        }
    }

    fn now(&self) -> i64 {
        self.archive.shared.now().millis()
    }

    /// Before the writer's first head.
    pub(super) async fn begin(
        &mut self,
        storage: &Watched<'_>,
        writer: &mut Writer,
    ) -> Result<(), UploadError> {
        let Archive { shared, table, .. } = self.archive;
        let (memory, settings, now) = (table.memory(), shared.settings.get(), self.now());
        writer.salvage(storage, shared.agreed()).await?;
        self.track_if_due(storage).await;
        let has_archived = memory.moved_from.is_some() || table.get().archived_offset > 0;
        // A restore has named its source, and a drill in the same bucket must not take that place.
        let is_restored = table.origin().is_some() && memory.moved_from.is_none();
        let found = if is_restored {
            Ok(false)
        } else {
            self.search(storage, writer).await
        };
        let topics = retained_topics(&shared.tables, &settings);
        let is_lacking = found != Ok(true)
            && (topics.iter()).any(|(topic, millis)| has_history(shared, topic, *millis));
        let may_return = found.is_err() || !memory.former.is_empty();
        if let Some(incarnation) = memory.moved_from.filter(|_| is_lacking) {
            let place = Place {
                incarnation,
                ..settings.archive_place()
            };
            writer.await_history(place, &self.tenure.source(), now);
            if !may_return && writer.origin().is_some_and(|it| it.branch.is_none()) {
                writer.abandon_origin(now);
            }
        } else if is_lacking && has_archived && writer.is_new() && writer.origin().is_none() {
            // A folder that is not mounted looks like an empty bucket, so only a person can declare the loss.
            if !settings.gives_up(&settings.archive_url) {
                return Err(UploadError::NoCatalogue(settings.archive_url.clone()));
            }
            tracing::error!(
                "the archive's catalogue is missing and was given up, so consumers skip the retained messages that have left the \
                 volume; put the old folder back if it still exists, and keep the new one for a replay"
            );
            writer.note_lost_catalogue(stored_at(&shared.store, writer.next()).unwrap_or(now));
        }
        Ok(writer.release_idle_ends(storage, now).await?)
    }

    /// An origin can itself have lacked the start of its history.
    pub(super) async fn search_if_due(&mut self, storage: &Watched<'_>, writer: &mut Writer) {
        self.track_if_due(storage).await;
        if self.search_due.is_some_and(|due| due <= Instant::now())
            && writer.origin().is_none()
            && let Err(error) = self.search(storage, writer).await
        {
            tracing::warn!(%error, "cannot look for older history of this log; will retry");
        }
    }

    async fn track_if_due(&mut self, storage: &Watched<'_>) {
        if self.track_due <= Instant::now() {
            if let Err(error) = Box::pin(self.archive.track_left(storage)).await {
                tracing::warn!(%error, "cannot tell which groups need the former archive");
            }
            self.track_due = Instant::now() + self.track_pauses.fail();
        }
    }

    async fn search(
        &mut self,
        storage: &Watched<'_>,
        writer: &mut Writer,
    ) -> Result<bool, ArchiveError> {
        self.search_due = Some(Instant::now() + SEARCH_RETRY);
        let buckets = self.open_others()?;
        let others: Vec<_> = buckets.iter().collect();
        let log = (&self.tenure.source(), &OwnVolume(&self.archive.shared));
        let is_found = writer
            .inherit((storage.bucket, &others), log, self.now())
            .await?;
        self.search_due = None;
        if is_found {
            self.tenure.brief_deletions(writer);
            (self.has_news, self.is_claimed, self.track_due) = (true, false, Instant::now());
            let from = writer.origin().map(|it| it.place.folder());
            tracing::info!(from, "taking over the retained history of this log");
        }
        Ok(is_found)
    }

    fn open_others(&self) -> Result<Vec<Bucket>, ArchiveError> {
        let settings = self.archive.shared.settings.get();
        let all = self.archive.table.memory().other_stores(&settings);
        all.iter().map(|it| Ok(Bucket::open(it)?)).collect()
    }

    /// After a head was published while no other member could be master.
    pub(super) fn note_published(&mut self, writer: &Writer) {
        let (has_news, now) = (std::mem::take(&mut self.has_news), self.now());
        self.archive.table.remember(|memory| {
            memory.moved_from = None;
            if has_news {
                memory.found_at = now;
            }
            if writer.origin().is_none() {
                memory.former.clear();
            }
        });
    }

    /// One step after [`Next::Copy`].
    pub(super) async fn copy(
        &mut self,
        storage: &Watched<'_>,
        writer: &mut Writer,
    ) -> Result<Step, Obstacle> {
        let Archive { shared, table, .. } = self.archive;
        let (settings, Some(origin)) = (shared.settings.get(), writer.origin()) else {
            return Ok(Next::Continue.into());
        };
        let former = table.memory().former.into_iter().next();
        let name = former.map_or(origin.place.incarnation, |it| it.url);
        let is_restore = table.origin().is_some();
        let accepts_loss = settings.gives_up(&name) || (is_restore && settings.restore_accept_gaps);
        writer.accept_damage(accepts_loss || settings.skip_damaged_records);
        self.is_claimed |= settings.gives_up(&name);
        match self.copy_claimed(storage, writer).await {
            Ok(Ok(step)) => Ok(step),
            Ok(Err(topics)) => Err((
                "RetentionMissing",
                format!(
                    "{name} retains messages of {topics}, which have no retention here; set one, such as \
                     spec.archive.retention (archiveRetentionMillis), or give them up with archiveGiveUp={name}"
                ),
            )),
            Err(ArchiveError::Damaged {
                damage: Damage::Missing,
                ..
            }) if accepts_loss => {
                tracing::error!(
                    name,
                    "giving up the retained messages that only this archive had"
                );
                writer.abandon_origin(self.now());
                Ok(Next::Publish.into())
            }
            Err(error) if is_restore => Err((
                error.reason(),
                format!(
                    "cannot copy the retained messages from the source of the restore: {error}. All members need \
                     restoreUrl, with restoreMode=Completed. If the source is gone for good, \
                     restoreAcceptGaps=true gives them up"
                ),
            )),
            Err(error) => Err((
                error.reason(),
                format!(
                    "cannot copy the retained messages from {name}, where this group archived before: {error}. \
                     Their readers wait; make it readable again, or give them up with archiveGiveUp={name}"
                ),
            )),
        }
    }

    /// The inner error names the topics that the copy would leave behind.
    async fn copy_claimed(
        &mut self,
        storage: &Watched<'_>,
        writer: &mut Writer,
    ) -> Result<Result<Step, String>, ArchiveError> {
        let is_unread = writer.origin().is_some_and(|it| it.branch.is_none());
        if is_unread && self.search(storage, writer).await? {
            return Ok(Ok(Next::Publish.into()));
        }
        let others = self.others.take().map_or_else(|| self.open_others(), Ok)?;
        let stores: Vec<_> = others.iter().chain([storage.bucket]).collect();
        if !self.is_claimed {
            let topics = writer
                .unclaimed(&stores, &OwnVolume(&self.archive.shared))
                .await?;
            if !topics.is_empty() {
                return Ok(Err(named(topics.iter())));
            }
            self.is_claimed = true;
        }
        let step = writer
            .copy_origin(storage, &stores, self.archive.shared.agreed())
            .await?;
        (self.others, self.search_due) = (Some(others), Some(Instant::now()));
        Ok(Ok(step))
    }
}
