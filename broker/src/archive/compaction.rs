//! Driving the writer's compactor: what it must keep, how fast it may work, and when a restore's source is released.
//!
//! **Invariant:** the compactor takes a step only with a policy that was made from a complete table of topics, and
//! its failures never hold up an upload.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use rmq_archive::{ArchiveError, Compacted, Next, Retention, Sizes, Step, Writer};
use rmq_protocol::body::{ArchiveProblem, DataVersion};
use rmq_types::{Backoff, Pacer};

use super::{
    Archive, memory::retained_topics, takeover::Takeover, tenure::Tenure, watched::Watched,
};
use crate::shared::retention;

const RETRY: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(30));

/// What the compacted part holds of a topic, expired messages included.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) bytes: u64,
    pub(crate) oldest_at: i64,
    pub(crate) newest_at: i64,
}

pub(crate) type Usages = BTreeMap<String, Usage>;

/// All that a policy depends on. Listing the topics at every step would be too slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Basis {
    topics: DataVersion,
    default_millis: i64,
    log_millis: i64,
    volume_start: u64,
    has_origin: bool,
}

/// The state of one writer's compaction.
pub(super) struct Compaction<'a> {
    archive: &'a Archive,
    /// Of the policy that the writer has.
    basis: Option<Basis>,
    /// The compacted part and the number of deleted topics by which the usages were read.
    measured: Option<(Option<Compacted>, usize)>,
    pub(super) takeover: Takeover<'a>,
    pacer: Pacer,
    retry: Backoff,
    retry_at: Instant,
}

impl<'a> Compaction<'a> {
    pub(super) fn new(archive: &'a Archive, tenure: &'a Tenure<'a>) -> Self {
        Self {
            archive,
            basis: None,
            measured: None,
            takeover: Takeover::new(archive, tenure),
            pacer: Pacer::default(),
            retry: RETRY,
            retry_at: Instant::now(),
        }
    }

    fn now(&self) -> i64 {
        self.archive.shared.now().millis()
    }

    /// Tells the writer what it must keep, and returns false if that is not known.
    pub(super) fn brief(&mut self, writer: &mut Writer) -> bool {
        let (shared, origin) = (&self.archive.shared, self.archive.table.origin());
        if shared.role.check_tables_complete().is_err() {
            return false;
        }
        let settings = shared.settings.get();
        writer.accept_damage(settings.skip_damaged_records);
        writer.give_up(|name| settings.gives_up(name));
        let basis = Basis {
            topics: shared.tables.topics().version(),
            default_millis: settings.archive_retention_millis.get(),
            log_millis: retention::log_millis(&settings),
            volume_start: shared.store.min_offset().get(),
            has_origin: origin.is_some(),
        };
        if self.basis.replace(basis) == Some(basis) {
            return true;
        }
        writer.note_retention(Retention {
            topics: retained_topics(&shared.tables, &settings),
            volume_start: basis.volume_start,
            origin,
            sizes: Sizes::default(),
        });
        // After the topics, so that it covers every change that they show.
        writer.note_ended(&self.archive.table.ended());
        true
    }

    /// After a head was published while no other member could be master.
    pub(super) fn note_published(&mut self, writer: &Writer) {
        self.takeover.note_published(writer);
        if self.basis.is_some() && writer.origin().is_none() && writer.head().window().is_some() {
            self.archive.table.release_origin();
        }
    }

    /// Takes one step if the rate and an earlier failure allow it. Returns what the uploader must do next.
    pub(super) async fn step(
        &mut self,
        storage: &Watched<'_>,
        writer: &mut Writer,
    ) -> Result<Next, ArchiveError> {
        let settings = self.archive.shared.settings.get();
        let rate = settings
            .archive_compaction_bytes_per_second
            .get()
            .unsigned_abs();
        let began = Instant::now();
        if began < self.retry_at || !self.pacer.wait(rate, began).is_zero() {
            return Ok(Next::Idle);
        }
        let outcome = match self.compact(storage, writer).await {
            Ok(step) if step.next == Next::Copy => {
                Box::pin(self.takeover.copy(storage, writer)).await
            }
            Ok(step) => Ok(step),
            Err(error) if error.ends_writer() => return Err(error),
            Err(error) => Err((
                error.reason(),
                format!("cannot compact the archive: {error}"),
            )),
        };
        match outcome {
            Ok(step) => {
                (self.pacer, self.retry) = (Pacer::after(began, step.bytes), RETRY);
                self.archive.reports.note_compaction(None);
                Ok(step.next)
            }
            Err((reason, message)) => {
                self.retry_at = Instant::now() + self.retry.fail();
                let problem = ArchiveProblem {
                    message,
                    reason: reason.to_owned(),
                    since: self.now(),
                };
                self.archive
                    .reports
                    .note_compaction(Some((reason, problem)));
                Ok(Next::Idle)
            }
        }
    }

    async fn compact(
        &mut self,
        storage: &Watched<'_>,
        writer: &mut Writer,
    ) -> Result<Step, ArchiveError> {
        self.measure(storage, writer).await?;
        if !self.brief(writer) {
            return Ok(Next::Idle.into());
        }
        let step = writer
            .compact(storage, self.archive.shared.agreed())
            .await?;
        // Before the head that would release an origin.
        Box::pin(self.takeover.search_if_due(storage, writer)).await;
        Ok(step)
    }

    /// Takes one request whenever the compacted part has changed.
    async fn measure(
        &mut self,
        storage: &Watched<'_>,
        writer: &Writer,
    ) -> Result<(), ArchiveError> {
        let line = &writer.head().line;
        let deletions = line.deleted_topics.len();
        if (self.measured.as_ref()).is_some_and(|it| it.0 == line.compacted && it.1 == deletions) {
            return Ok(());
        }
        let place = self.archive.shared.settings.get().archive_place();
        let mut usages = Usages::new();
        for queue in line.queues(storage, &place).await? {
            let usage = usages.entry(queue.topic.to_string()).or_insert(Usage {
                bytes: 0,
                oldest_at: i64::MAX,
                newest_at: i64::MIN,
            });
            usage.bytes = usage.bytes.saturating_add(queue.bytes);
            usage.oldest_at = usage.oldest_at.min(queue.stored.from);
            usage.newest_at = usage.newest_at.max(queue.stored.to);
        }
        self.archive.reports.note_usages(Arc::new(usages));
        self.measured = Some((line.compacted.clone(), deletions));
        Ok(())
    }
}
