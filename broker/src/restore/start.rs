//! What a starting broker does before it opens its store: restore, stand by, or wait for the member that does.
//!
//! **Invariant:** it returns only when the folder may be opened. A failure is shown in the status and tried again,
//! because a process that exits cannot say what is wrong.

use std::{path::Path, sync::Arc, time::Duration};

use rmq_archive::{ArchiveError, format_time};
use rmq_bucket::Bucket;
use rmq_net::{Client, tls::Tls};
use rmq_protocol::body::{RestorePhase, RestoreStatus};
use rmq_types::{Backoff, Clock};

use super::{
    Progress, Rebuild, RestoreError,
    folder::Folder,
    guards,
    job::{Job, Order},
    marker::{self, Marker},
    source::Source,
};
use crate::{
    config::{
        RestoreMode, Settings,
        startup::{identity, wanted_address},
    },
    error::StartError,
};

const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The longest pause after a failure that may pass by itself.
const TRANSIENT_PAUSE: Duration = Duration::from_secs(2);
/// The longest pause after one that needs a person.
const LASTING_PAUSE: Duration = Duration::from_secs(30);
/// Between two questions for what is expected soon: a master, or a seal.
const EAGER_POLL: Duration = Duration::from_millis(500);
const SLOWEST_POLL: Duration = Duration::from_secs(10);
/// Failures in a row after which a forced promotion gives the archive up.
const FORCED_ATTEMPTS: u32 = 3;

/// Returns when the store may be opened. Dropping the future stops the restore, which the next start resumes.
pub(crate) async fn before_start(
    settings: &Settings,
    tls: &Tls,
    clock: &Arc<dyn Clock>,
    progress: &Arc<Progress>,
    rebuild: Rebuild,
) -> Result<(), StartError> {
    let root = Path::new(&settings.store_path_root_dir);
    let marker = Marker::load(root).map_err(|error| StartError::Setting(error.to_string()))?;
    let restores = settings.restore_mode != RestoreMode::Completed;
    let bucket = match (marker, settings.restore_bucket().filter(|_| restores)) {
        (Some(Marker::Complete(status)), _) => {
            progress.begin(Arc::clone(clock));
            progress.complete(*status);
            return Ok(());
        }
        (_, Some(bucket)) => bucket,
        (None, None) => return Ok(()),
        (Some(Marker::Filling(_)), None) => {
            return Err(StartError::Setting(format!(
                "{} holds a standby or a restore that has not completed (see {}): set restoreUrl and \
                 restoreMode again to resume or promote it, or empty the folder",
                root.display(),
                marker::FILE
            )));
        }
    };
    progress.begin(Arc::clone(clock));
    let given = |text: &String| Some(text.clone()).filter(|it| !it.is_empty());
    let source = Source {
        bucket,
        cluster: settings.broker_cluster_name.clone(),
        group: Some(settings.broker_name.clone()),
        incarnation: given(&settings.restore_incarnation),
        time: settings
            .restore_time_millis()
            .map_err(StartError::Setting)?,
        own_incarnation: given(&settings.archive_incarnation),
    };
    let mut start = Start {
        order: Order {
            source,
            settings: settings.clone(),
            has_file_size: true,
            accepts_gaps: settings.restore_accept_gaps,
            clock: Arc::clone(clock),
            progress: Arc::clone(progress),
            rebuild,
        },
        client: Client::secured(tls.client_security()),
        address: identity(settings, wanted_address(settings)?)?.advertised(),
        has_no_archive_yet: false,
        is_in_source: false,
        job: None,
    };
    tracing::info!(mode = %settings.restore_mode, "the store opens after the restore");
    let status = start.run().await;
    for note in &status.notes {
        tracing::warn!("{note}");
    }
    if let Some(time) = status.restored_to {
        let (incarnation, time) = (&status.incarnation, format_time(time));
        tracing::info!(incarnation, time, "the restore is complete");
    }
    progress.complete(status);
    Ok(())
}

/// How an attempt ended.
enum Turn {
    Done(Box<RestoreStatus>),
    Again(Duration),
}

struct Start {
    order: Order,
    client: Client,
    /// Under which this broker will register.
    address: String,
    /// The group's own archive was found empty. Only a master changes that, so it is not asked again.
    has_no_archive_yet: bool,
    /// The source had this group at the time to restore.
    is_in_source: bool,
    job: Option<Job>,
}

impl Start {
    async fn run(&mut self) -> RestoreStatus {
        loop {
            let pause = match Box::pin(self.attempt()).await {
                Ok(Turn::Done(status)) => return *status,
                Ok(Turn::Again(pause)) => {
                    self.order.progress.succeed();
                    pause
                }
                Err(error) => {
                    let failures = self.order.progress.fail(&error);
                    pause_after(&error, failures)
                }
            };
            tokio::time::sleep(pause).await;
        }
    }

    async fn attempt(&mut self) -> Result<Turn, RestoreError> {
        let mut job = if let Some(job) = self.job.take() {
            job
        } else {
            let root = Path::new(&self.order.settings.store_path_root_dir);
            let folder = Folder::lock(root).await?;
            let earlier = match folder.run(|it| Marker::load(&it.root)).await? {
                Some(Marker::Complete(status)) => return Ok(Turn::Done(status)),
                Some(Marker::Filling(_)) if self.waits() => {
                    return Err(RestoreError::HoldsData(folder.root.join(marker::FILE)));
                }
                Some(Marker::Filling(filling)) => Some(filling),
                None => match self.instead_of_restoring(&folder).await? {
                    Some(turn) => return Ok(turn),
                    None => None,
                },
            };
            Job::open(self.order.clone(), folder, earlier).await?
        };
        let turn = self.advance(&mut job).await;
        self.job = Some(job);
        turn
    }

    fn waits(&self) -> bool {
        self.order.settings.restore_mode == RestoreMode::Wait
    }

    /// What becomes of a folder without a marker, unless it is to be restored.
    async fn instead_of_restoring(
        &mut self,
        folder: &Arc<Folder>,
    ) -> Result<Option<Turn>, RestoreError> {
        let (settings, waits) = (&self.order.settings, self.waits());
        folder.run(Folder::check_empty).await?;
        if waits && !settings.enable_controller_mode {
            return Err(RestoreError::Setting(
                "restoreMode=Wait is for the other members of a group; a broker without controllers \
                 restores by itself"
                    .to_owned(),
            ));
        }
        if waits {
            self.order.progress.enter(RestorePhase::Waiting);
        }
        let note = if guards::has_group_begun(&self.client, settings).await? {
            (!waits).then_some(
                "restoreUrl was ignored, because the controllers know this group: this member copies its \
                 log from the others. A new restore needs empty controllers and empty volumes",
            )
        } else if !self.has_no_archive_yet && guards::has_archived(settings).await? {
            Some(
                "restoreUrl was ignored, because this cluster was restored before and has written to its \
                 own archive since: this broker has lost its volume and starts empty. To get its messages \
                 back, restore that incarnation to a time before the loss, under a new archiveIncarnation",
            )
        } else if waits && self.is_added_later().await {
            // The controllers elect no member with an empty log until all have registered.
            None
        } else {
            self.has_no_archive_yet = true;
            return Ok(waits.then_some(Turn::Again(EAGER_POLL)));
        };
        let status = Box::new(RestoreStatus {
            phase: RestorePhase::Completed,
            notes: Vec::from_iter(note.map(str::to_owned)),
            ..RestoreStatus::default()
        });
        // Otherwise the next start would refuse the data that this broker is about to get.
        let marker = Marker::Complete(status.clone());
        folder.run(move |it| marker.save(&it.root)).await?;
        Ok(Some(Turn::Done(status)))
    }

    /// Whether the group has nothing to restore. The member that restores reports a source that cannot be read.
    async fn is_added_later(&mut self) -> bool {
        let source = &self.order.source;
        if source.time.is_none() || self.is_in_source {
            return false;
        }
        let Ok(bucket) = Bucket::open(&source.bucket) else {
            return false;
        };
        let found = tokio::time::timeout(SLOWEST_POLL, source.catalogue(&bucket)).await;
        self.is_in_source = matches!(found, Ok(Ok(_)));
        matches!(found, Ok(Err(RestoreError::AddedLater { .. })))
    }

    async fn advance(&self, job: &mut Job) -> Result<Turn, RestoreError> {
        let mode = self.order.settings.restore_mode;
        let mut notes = Vec::new();
        match mode {
            RestoreMode::Restore | RestoreMode::Wait | RestoreMode::Completed => {
                // Also now, so that nobody learns of it only after hours of copying.
                self.check_may_serve().await?;
                match job.catch_up(false).await {
                    Err(RestoreError::AddedLater { incarnation, .. }) => {
                        return Ok(Turn::Done(Box::new(job.finish_empty(incarnation).await?)));
                    }
                    outcome => outcome?,
                }
            }
            RestoreMode::Standby | RestoreMode::Promote => {
                job.catch_up(true).await?;
                if let Some(successor) = &job.successor {
                    return Err(RestoreError::Succeeded(successor.clone()));
                }
                let promotes = mode == RestoreMode::Promote;
                if !(promotes && job.is_sealed()) {
                    self.order.progress.enter(RestorePhase::Following);
                    let slowest = if promotes { EAGER_POLL } else { SLOWEST_POLL };
                    return Ok(Turn::Again((job.interval / 2).clamp(FIRST_PAUSE, slowest)));
                }
            }
            RestoreMode::ForcePromote => notes = self.take_what_is_left(job).await?,
        }
        self.check_may_serve().await?;
        Ok(Turn::Done(Box::new(job.finish(notes).await?)))
    }

    /// Copies what the archive still gives, and says what a forced promotion may lose.
    async fn take_what_is_left(&self, job: &mut Job) -> Result<Vec<String>, RestoreError> {
        let mut notes = Vec::new();
        match job.catch_up(true).await {
            Ok(()) if job.is_sealed() => return Ok(notes),
            Ok(()) => {}
            Err(RestoreError::Archive(error)) => {
                let may_pass = matches!(
                    error,
                    ArchiveError::Storage(_) | ArchiveError::Superseded { .. }
                );
                if may_pass && self.order.progress.failures_in_row() + 1 < FORCED_ATTEMPTS {
                    return Err(error.into());
                }
                if !job.has_base() {
                    return Err(RestoreError::NothingHeld(Box::new(error.into())));
                }
                notes.push(format!(
                    "the promotion has only what the standby had copied, because the archive could not \
                     be followed: {error}"
                ));
            }
            Err(error) => return Err(error),
        }
        let now = self.order.clock.now().millis();
        let written_at = job.source_written_at().unwrap_or(now);
        let held = self.order.progress.status().restored_to;
        notes.push(format!(
            "the promotion was forced. The newest object that was seen is {} s old, written at {}; \
             messages that the source took after {} may be missing",
            now.saturating_sub(written_at).max(0) / 1000,
            format_time(written_at),
            format_time(held.unwrap_or(written_at))
        ));
        Ok(notes)
    }

    async fn check_may_serve(&self) -> Result<(), RestoreError> {
        let settings = &self.order.settings;
        if guards::has_group_begun(&self.client, settings).await? {
            return Err(RestoreError::GroupHasBegun(settings.broker_name.clone()));
        }
        guards::check_name_is_free(&self.client, settings, &self.address).await
    }
}

/// The pause after so many `failures` in a row.
pub(super) fn pause_after(error: &RestoreError, failures: u32) -> Duration {
    let longest = match error {
        // The time will come, but nobody meant a restore to begin then.
        RestoreError::FutureTime(_) => return Duration::MAX,
        // Each attempt reads the whole log.
        RestoreError::Rebuild(_) => return LASTING_PAUSE,
        RestoreError::NameInUse { .. } => TRANSIENT_PAUSE,
        _ if error.is_transient() => TRANSIENT_PAUSE,
        _ => LASTING_PAUSE,
    };
    Backoff::new(FIRST_PAUSE, longest).after(failures)
}
