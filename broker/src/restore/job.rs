//! The restore of one folder: plan, copy, finish.
//!
//! **Invariant:** bytes are durable before the marker claims them, and the marker gives bytes up before they are
//! deleted. Every step can be repeated after a failure or a kill.

use std::{
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

use rmq_archive::{
    ArchiveError, Base, Catalogue, Place, RestorePlan, StorageError, StorageFault, format_time,
};
use rmq_bucket::Bucket;
use rmq_config::syntax::Syntax as _;
use rmq_protocol::body::{RestorePhase, RestoreStatus};
use rmq_types::Clock;

use super::{
    Progress, Rebuild, RestoreError,
    download::{Download, Target},
    error::describe,
    filling::Filling,
    folder::Folder,
    marker::{Marker, save_origin},
    progress::status_of,
    source::Source,
};
use crate::config::{Int, Settings};

/// A kill costs at most this much of the copy.
const SAVE_EVERY: Duration = Duration::from_secs(5);
/// A bucket that hangs must not hold up a forced promotion, nor hide from a standby's status.
const POLL_MAX: Duration = Duration::from_secs(20);
/// How often a standby of a silent source checks for a successor.
const SURVEY_EVERY: Duration = Duration::from_secs(30);
/// A standby that lacks more shows that it copies.
const FOLLOWING_BYTES_MAX: u64 = 1 << 30;
/// Checksums alone take up to 4.4 % of the log's size, and queues need room too.
const DERIVED_SHARE: u64 = 16;

/// What a restore is told.
#[derive(Clone)]
pub(super) struct Order {
    pub(super) source: Source,
    /// Those of the broker that will serve the folder.
    pub(super) settings: Settings,
    /// Whether the settings fix the size of log files; otherwise it is the source's.
    pub(super) has_file_size: bool,
    pub(super) accepts_gaps: bool,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) progress: Arc<Progress>,
    pub(super) rebuild: Rebuild,
}

/// A restore that holds its folder.
pub(super) struct Job {
    order: Order,
    folder: Arc<Folder>,
    /// `None` until there is a plan for the source that is asked for.
    filling: Option<Filling>,
    /// Dropped after a failure, so that the next attempt reads the credentials again.
    bucket: Option<Bucket>,
    /// The source's time between uploads.
    pub(super) interval: Duration,
    /// The incarnation that has taken the source's place.
    pub(super) successor: Option<String>,
    surveyed_at: Option<Instant>,
}

impl Job {
    /// `earlier` is what the folder's marker says. If it is of another source, it stays on the disk until the new
    /// source has a plan, so a mistyped key destroys nothing.
    pub(super) async fn open(
        order: Order,
        folder: Arc<Folder>,
        earlier: Option<Box<Filling>>,
    ) -> Result<Self, RestoreError> {
        let source = &order.source;
        let filling = earlier.filter(|it| source.is_planned_by(&it.plan, &it.url, it.time));
        let mut job = Self {
            order,
            folder,
            filling: None,
            bucket: None,
            interval: Duration::ZERO,
            successor: None,
            surveyed_at: None,
        };
        if let Some(mut filling) = filling {
            job.check_file_size(&filling.plan)?;
            let (file_bytes, held) = (filling.file_bytes(), filling.held.clone());
            let present = job.folder.run(move |it| Ok(it.present(file_bytes, &held)));
            filling.hold(present.await?);
            if is_following(&filling) {
                job.order.progress.enter(RestorePhase::Following);
            }
            job.commit(*filling).await?;
        }
        Ok(job)
    }

    /// Whether the source has stopped its writes and all of them are here.
    pub(super) fn is_sealed(&self) -> bool {
        self.filling.as_ref().is_some_and(Filling::is_sealed)
    }

    /// Whether the folder holds enough to finish with.
    pub(super) fn has_base(&self) -> bool {
        self.filling.as_ref().and_then(Filling::held_base).is_some()
    }

    /// Copies the plan. One that `follows` is first replaced by the source's latest.
    pub(super) async fn catch_up(&mut self, follows: bool) -> Result<(), RestoreError> {
        let bucket = match self.bucket.take() {
            Some(bucket) => bucket,
            None => Bucket::open(&self.order.source.bucket)?,
        };
        let mut filling = match self.filling.clone() {
            Some(filling) if !follows && !filling.follows => filling,
            earlier => self.plan(&bucket, earlier).await?,
        };
        filling.follows = follows;
        // A standby copies up to a gap, which may expire before anybody needs the standby.
        let gaps = filling.open_gaps();
        if !follows && !self.order.accepts_gaps && !gaps.is_empty() {
            self.order.progress.show(&filling);
            return Err(RestoreError::Gaps(gaps));
        }
        if self.filling.as_ref() != Some(&filling) {
            self.commit(filling.clone()).await?;
        }
        if filling.lacking_bytes() > 0 {
            self.make_room(&mut filling).await?;
            if !is_following(&filling) {
                self.order.progress.enter(RestorePhase::Copying);
            }
            for range in [filling.lacking_end(), filling.lacking_start()] {
                self.copy(&bucket, &mut filling, range).await?;
            }
        }
        filling.complete();
        if self.filling.as_ref() != Some(&filling) {
            self.commit(filling).await?;
        }
        self.bucket = Some(bucket);
        Ok(())
    }

    async fn plan(
        &mut self,
        bucket: &Bucket,
        earlier: Option<Filling>,
    ) -> Result<Filling, RestoreError> {
        let source = &self.order.source;
        let now = self.order.clock.now().millis();
        if let Some(time) = source.time.filter(|time| *time > now) {
            return Err(RestoreError::FutureTime(time));
        }
        let catalogue = match &earlier {
            None => source.catalogue(bucket).await?,
            Some(Filling { plan, .. }) => read_again(bucket, &plan.place).await?,
        };
        let mut plan = RestorePlan::new(bucket, &catalogue, source.time).await?;
        self.check_file_size(&plan)?;
        let mut cluster_written_at = None;
        // Before a planned promotion, the result must be current.
        if plan.is_sealed
            || self
                .surveyed_at
                .is_none_or(|at| at.elapsed() >= SURVEY_EVERY)
            || self.source_written_at() != Some(catalogue.head.written_at)
        {
            let found = in_time(source.survey(bucket)).await?;
            if let Some(own) = found.iter().find(|it| it.id == plan.place.incarnation) {
                cluster_written_at = own.groups.iter().map(|it| it.head.written_at).max();
                let groups = own.groups_at(source.time);
                self.order
                    .progress
                    .note_source_groups(Vec::from_iter(groups));
                let successor = found.iter().find(|it| own.was_succeeded_by(it));
                self.successor = successor.map(|it| it.id.clone());
            }
            self.surveyed_at = Some(Instant::now());
        }
        // The seal no longer marks the end of what the cluster has acknowledged.
        plan.is_sealed &= self.successor.is_none();
        let mut filling = match earlier {
            Some(mut filling) => {
                filling.adopt(plan)?;
                filling
            }
            None => Filling::new(source.url(), source.time, plan),
        };
        let head = &catalogue.head;
        filling.source_written_at = head.written_at;
        filling.cluster_written_at = filling.cluster_written_at.max(cluster_written_at);
        self.interval = Duration::from_millis(head.policy.interval_millis.unsigned_abs());
        Ok(filling)
    }

    fn check_file_size(&self, plan: &RestorePlan) -> Result<(), RestoreError> {
        let own = self.order.settings.mapped_file_size_commit_log.get() as u64;
        if self.order.has_file_size && own != plan.line.file_bytes {
            return Err(RestoreError::FileSize(plan.line.file_bytes));
        }
        Ok(())
    }

    /// Stores the state, and deletes what it no longer holds.
    async fn commit(&mut self, filling: Filling) -> Result<(), RestoreError> {
        let (file_bytes, held) = (filling.file_bytes(), filling.held.clone());
        self.save(&filling, 0..0).await?;
        self.folder
            .run(move |it| it.keep(file_bytes, &held))
            .await?;
        self.order.progress.show(&filling);
        Ok(())
    }

    /// Makes the newly `written` range durable, and stores the state.
    async fn save(&mut self, filling: &Filling, written: Range<u64>) -> Result<(), RestoreError> {
        let file_bytes = filling.file_bytes();
        let marker = Marker::Filling(Box::new(filling.clone()));
        let saved = self.folder.run(move |folder| {
            folder.sync(file_bytes, written)?;
            marker.save(&folder.root)
        });
        saved.await?;
        self.filling = Some(filling.clone());
        Ok(())
    }

    async fn make_room(&mut self, filling: &mut Filling) -> Result<(), RestoreError> {
        let needed = filling.lacking_bytes() + filling.total_bytes() / DERIVED_SHARE;
        let mut free = self.folder.run(Folder::room).await?.free;
        if needed > free {
            // Older files are otherwise kept until the plan is complete, for a promotion in between. Pieces
            // behind a failed one go too.
            filling.forget_older();
            self.commit(filling.clone()).await?;
            free = self.folder.run(Folder::room).await?.free;
        }
        if needed > free {
            let folder = self.folder.log.clone();
            return Err(RestoreError::NoRoom {
                folder,
                needed,
                free,
            });
        }
        Ok(())
    }

    /// Copies a range that adjoins the held part, and stores what it got also after a failure.
    async fn copy(
        &mut self,
        bucket: &Bucket,
        filling: &mut Filling,
        range: Range<u64>,
    ) -> Result<(), RestoreError> {
        let target = Target {
            bucket: bucket.clone(),
            folder: Arc::clone(&self.folder),
            plan: filling.plan.clone(),
            accepts_gaps: self.order.accepts_gaps,
        };
        let mut download = Download::new(target, range.clone());
        let is_start = range.start < filling.held.start;
        let (mut unsaved, mut saved_at) = (range.start..range.start, Instant::now());
        let outcome = loop {
            let written = match download.next().await {
                Ok(Some(written)) => written,
                end => break end.map(drop),
            };
            unsaved.end = written.range.end;
            filling.filled.extend(written.gap);
            // A range before the held part counts only once it is whole.
            if is_start {
                continue;
            }
            filling.held.end = written.range.end;
            // The next record may have the same time as this piece's last.
            let until = written
                .stored_until
                .min(filling.plan.reaches)
                .saturating_sub(1);
            filling.holds_until = filling.holds_until.max(Some(until).filter(|it| *it > 0));
            self.order.progress.succeed();
            self.order.progress.show(filling);
            if saved_at.elapsed() >= SAVE_EVERY {
                if let Err(error) = self.save(filling, unsaved.clone()).await {
                    download.settle().await;
                    return Err(error);
                }
                (unsaved.start, saved_at) = (unsaved.end, Instant::now());
            }
        };
        if is_start && outcome.is_ok() {
            filling.held.start = range.start;
        }
        if !unsaved.is_empty() && (outcome.is_ok() || !is_start) {
            self.save(filling, unsaved).await?;
        }
        outcome
    }

    /// Makes a store of what the folder holds. `notes` are added to those of the restore.
    pub(super) async fn finish(
        &mut self,
        notes: Vec<String>,
    ) -> Result<RestoreStatus, RestoreError> {
        let held = self
            .filling
            .clone()
            .and_then(|it| Some((it.held_base()?, it)));
        let (base, filling) = held.ok_or_else(|| {
            let folder = self.order.source.cluster.clone();
            ArchiveError::NoWindow { folder }
        })?;
        let mut status = final_status(&filling, &base);
        status.notes.extend(notes);
        if let Some(id) = self.successor.as_ref().filter(|_| filling.time.is_none()) {
            status.notes.push(format!(
                "incarnation {id} had taken the source's place; what was sent to it is missing here"
            ));
        }
        let mut settings = self.order.settings.clone();
        let compacted = filling.plan.line.compacted.as_ref();
        if !settings.has_archive() && compacted.is_some_and(|it| it.stored_bytes() > 0) {
            status.notes.push(
                "the source retains messages that are older than the restored log; only a broker with an \
                 archive of its own and restoreUrl copies and serves them"
                    .to_owned(),
            );
        }
        settings.broker_name.clone_from(&filling.plan.place.group);
        let file_bytes = filling.file_bytes();
        settings.mapped_file_size_commit_log =
            Int::parse(&file_bytes.to_string()).map_err(|expected| {
                RestoreError::Setting(format!(
                    "the archive states log files of {file_bytes} bytes: {expected}"
                ))
            })?;
        let Order {
            progress, rebuild, ..
        } = self.order.clone();
        progress.succeed();
        progress.enter(RestorePhase::Rebuilding);
        let finished = self.folder.run(move |folder| {
            folder.keep(file_bytes, &filling.held)?;
            folder.clear_derived()?;
            let moment = filling.time.or(filling.cluster_written_at).unwrap_or(0);
            let origin = filling.plan.origin_at(filling.held.end);
            save_origin(&folder.root, &origin, &(base.at..moment.saturating_add(1)))?;
            let notes = rebuild(&settings, &base).map_err(RestoreError::Rebuild)?;
            status.notes.extend(notes);
            status.notes.extend(crowding(folder, &settings));
            Marker::Complete(Box::new(status.clone())).save(&folder.root)?;
            Ok(status)
        });
        let status = finished.await?;
        progress.complete(status.clone());
        Ok(status)
    }

    /// Leaves the folder empty, for a group that `incarnation` gained after the time to restore.
    pub(super) async fn finish_empty(
        &self,
        incarnation: String,
    ) -> Result<RestoreStatus, RestoreError> {
        let group = &self.order.settings.broker_name;
        let status = RestoreStatus {
            incarnation,
            phase: RestorePhase::Completed,
            notes: vec![format!(
                "group {group} was added after the restored moment, so it starts empty"
            )],
            ..RestoreStatus::default()
        };
        let marker = Marker::Complete(Box::new(status.clone()));
        let saved = self.folder.run(move |folder| {
            // An attempt with another time may have left a part of the log.
            folder.keep(1, &(0..0))?;
            folder.clear_derived()?;
            marker.save(&folder.root)
        });
        saved.await.map(|()| status)
    }

    /// The plan that is being copied.
    pub(super) fn current_plan(&self) -> Option<&RestorePlan> {
        self.filling.as_ref().map(|it| &it.plan)
    }

    /// When the newest catalogue that was read was written.
    pub(super) fn source_written_at(&self) -> Option<i64> {
        self.filling.as_ref().map(|it| it.source_written_at)
    }
}

/// Whether a standby has caught up before, and lacks only what a few uploads have added.
fn is_following(filling: &Filling) -> bool {
    filling.follows && filling.base.is_some() && filling.lacking_bytes() <= FOLLOWING_BYTES_MAX
}

async fn in_time<T>(
    read: impl Future<Output = Result<T, ArchiveError>>,
) -> Result<T, ArchiveError> {
    let found = tokio::time::timeout(POLL_MAX, read).await;
    found.map_err(|_| StorageError {
        fault: StorageFault::Unreachable,
        message: format!(
            "the archive did not respond within {} s: check its endpoint and the network",
            POLL_MAX.as_secs()
        ),
    })?
}

/// The catalogue that a standby follows.
async fn read_again(bucket: &Bucket, place: &Place) -> Result<Catalogue, ArchiveError> {
    in_time(Catalogue::open(bucket, place)).await?.ok_or_else(|| {
        ArchiveError::Choice(format!(
            "the archive no longer holds {}: check the endpoint and the bucket, or force the promotion",
            place.folder()
        ))
    })
}

fn final_status(filling: &Filling, base: &Base) -> RestoreStatus {
    let mut status = status_of(filling);
    let held = filling.held.end - filling.held.start;
    (status.done_bytes, status.total_bytes) = (held, held);
    (status.phase, status.deadline) = (RestorePhase::Completed, None);
    status.gaps.retain(|gap| gap.from <= filling.held.end);
    if !status.gaps.is_empty() {
        let gaps = describe(&status.gaps);
        status.notes.push(format!("the restored log lacks {gaps}"));
    }
    if filling.is_damaged(base) {
        status.notes.push(
            "a gap covers the snapshot of the tables: check topics, groups, offsets and users"
                .to_owned(),
        );
    }
    if base.log_start > filling.plan.start() {
        status.notes.push(format!(
            "the source also kept the log from offset {} to {}, which was not copied",
            filling.plan.start(),
            base.log_start
        ));
    }
    if filling.time.is_some_and(|time| time > filling.plan.reaches) {
        status.notes.push(format!(
            "the archive is known to be complete only until {}, which is before the requested time",
            format_time(filling.plan.reaches)
        ));
    }
    status
}

/// A warning if the broker will delete restored files to make room.
fn crowding(folder: &Folder, settings: &Settings) -> Option<String> {
    let room = folder.room().ok()?;
    let percent = room.used / (room.used.saturating_add(room.free) / 100).max(1);
    let limit = settings.disk_space_clean_forcibly_ratio.get() as u64;
    (percent >= limit).then(|| {
        format!(
            "the volume is {percent} % full, so the broker will delete the oldest restored messages \
             (diskSpaceCleanForciblyRatio={limit}): enlarge the volume"
        )
    })
}
