//! Driving the writer's compactor: what it must keep, how fast it may work, and when a restore's source is released.
//!
//! **Invariant:** the compactor takes a step only with a policy that was made from a complete table of topics, and
//! its failures never hold up an upload.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use rmq_archive::{
    ArchiveError, Compacted, Damage, IndexCache, Next, Reader, Retention, Sizes, Step,
    StorageError, StorageFault, Writer,
};
use rmq_bucket::Bucket;
use rmq_protocol::body::DataVersion;

use super::{Archive, reprieve::Reprieves, watched::Watched};
use crate::{
    config::Settings,
    shared::{Capability, Shared, retention},
};

/// The pause after a failure doubles between these.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);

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
    may_compact: bool,
    has_origin: bool,
}

/// The state of one writer's compaction.
pub(super) struct Compaction<'a> {
    archive: &'a Archive,
    /// Of the policy that the writer has.
    basis: Option<Basis>,
    /// The compacted part and the number of deleted topics by which `usages` was read.
    measured: Option<(Option<Compacted>, usize)>,
    usages: Arc<Usages>,
    reprieves: Reprieves,
    source: Option<Bucket>,
    /// When the last step began, and its bytes.
    last_step: (Instant, u64),
    /// When the last failure happened, and the pause after it.
    failure: Option<(Instant, Duration)>,
}

/// Whether every member could continue a compacted archive. Unlike most features this cannot be taken back, so a
/// member that has not responded counts as too old.
fn may_compact(shared: &Shared) -> bool {
    shared.role.member().is_none_or(|replication| {
        let others = replication.other_addresses().len();
        shared.knows_all_members()
            && (shared.role.capabilities()).is_confirmed(Capability::Retention, others)
    })
}

impl<'a> Compaction<'a> {
    pub(super) fn new(archive: &'a Archive) -> Self {
        Self {
            archive,
            basis: None,
            measured: None,
            usages: Arc::default(),
            reprieves: Reprieves::default(),
            source: None,
            last_step: (Instant::now(), 0),
            failure: None,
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
        let (settings, now) = (shared.settings.get(), self.now());
        let grace = settings.archive_grace_millis.get();
        let basis = Basis {
            topics: shared.tables.topics().version(),
            default_millis: settings.archive_retention_millis.get(),
            log_millis: retention::log_millis(&settings),
            volume_start: shared.store.min_offset().get(),
            may_compact: may_compact(shared),
            has_origin: origin.is_some(),
        };
        if self.basis.replace(basis) == Some(basis) && !self.reprieves.is_due(now, grace) {
            return true;
        }
        let mut topics = retained_topics(shared, &settings);
        self.reprieves
            .apply(&mut topics, self.usages.keys(), (now, grace));
        writer.note_retention(Retention {
            topics,
            volume_start: basis.volume_start,
            may_compact: basis.may_compact,
            origin,
            sizes: Sizes::default(),
        });
        true
    }

    /// After a head was published while no other member could be master.
    pub(super) fn note_published(&self, writer: &Writer) {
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
        let is_pausing = self.failure.is_some_and(|(at, pause)| at.elapsed() < pause);
        if is_pausing || self.last_step.0.elapsed() < share_of(self.last_step.1, rate) {
            return Ok(Next::Idle);
        }
        let began = Instant::now();
        let (outcome, is_copying) = match self.compact(storage, writer).await {
            Ok(step) if step.next == Next::Copy => {
                (self.copy(storage, writer, &settings).await, true)
            }
            outcome => (outcome, false),
        };
        match outcome {
            Ok(step) => {
                (self.last_step, self.failure) = ((began, step.bytes), None);
                self.archive.reports.note_compaction(None);
                Ok(step.next)
            }
            Err(error) if error.ends_writer() && !is_copying => Err(error),
            Err(error) => {
                let pause = self.failure.map_or(PAUSE_MIN, |(_, pause)| pause * 2);
                // Opening the source again reads its credentials again.
                (self.failure, self.source) = (Some((Instant::now(), pause.min(PAUSE_MAX))), None);
                let mut problem = error.problem(self.now());
                problem.message = if is_copying {
                    format!(
                        "cannot copy the retained messages from the source of the restore: {error}. If the \
                         source is gone for good, restoreAcceptGaps=true gives them up"
                    )
                } else {
                    format!("cannot compact the archive: {error}")
                };
                let failure = Some((error.reason(), problem));
                self.archive.reports.note_compaction(failure);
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
        writer.compact(storage, self.now()).await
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
        let mut measured = line.clone();
        // What a copy from the source has written so far counts too.
        if let Some(compacted) = &mut measured.compacted {
            compacted.origin = None;
        }
        let place = self.archive.shared.settings.get().archive_place();
        let reader = Reader::new(place, measured, Arc::new(IndexCache::new(0)));
        let mut usages = Usages::new();
        for queue in reader.queues(storage).await? {
            let usage = usages.entry(queue.topic.to_string()).or_insert(Usage {
                bytes: 0,
                oldest_at: i64::MAX,
                newest_at: i64::MIN,
            });
            usage.bytes = usage.bytes.saturating_add(queue.bytes);
            usage.oldest_at = usage.oldest_at.min(queue.stored.from);
            usage.newest_at = usage.newest_at.max(queue.stored.to);
        }
        self.usages = Arc::new(usages);
        self.archive.reports.note_usages(self.usages.clone());
        (self.measured, self.basis) = (Some((line.compacted.clone(), deletions)), None);
        Ok(())
    }

    async fn copy(
        &mut self,
        storage: &Watched<'_>,
        writer: &mut Writer,
        settings: &Settings,
    ) -> Result<Step, ArchiveError> {
        let now = self.now();
        let (outcome, is_gone) = if let Some(keys) = settings.restore_bucket() {
            let source = match self.source.take() {
                Some(open) => open,
                None => Bucket::open(&keys)?,
            };
            let outcome = writer.copy_origin(storage, &source, now).await;
            self.source = Some(source);
            let is_gone = matches!(
                outcome,
                Err(ArchiveError::Damaged {
                    damage: Damage::Missing,
                    ..
                })
            );
            (outcome, is_gone)
        } else {
            let error = StorageError {
                fault: StorageFault::BadSettings,
                message: "restoreUrl is not set; set it on all members, with restoreMode=Completed"
                    .to_owned(),
            };
            (Err(error.into()), true)
        };
        if is_gone && settings.restore_accept_gaps {
            tracing::error!(
                "giving up the retained messages that only the source of the restore had"
            );
            writer.abandon_origin(now);
            return Ok(Next::Publish.into());
        }
        outcome
    }
}

pub(super) fn retains_any(shared: &Shared) -> bool {
    !retained_topics(shared, &shared.settings.get()).is_empty()
}

fn retained_topics(shared: &Shared, settings: &Settings) -> BTreeMap<String, i64> {
    let (_, all) = shared.tables.topics().snapshot();
    let retained = all.iter().filter_map(|topic| {
        let retention = retention::in_force(&topic.topic_name, &topic.attributes, settings)?;
        Some((topic.topic_name.clone(), retention.millis()))
    });
    retained.collect()
}

/// The time that so many bytes take at `rate` bytes per second; 0 stands for no limit.
pub(super) fn share_of(bytes: u64, rate: u64) -> Duration {
    Duration::from_millis(bytes.saturating_mul(1000).checked_div(rate).unwrap_or(0))
}
