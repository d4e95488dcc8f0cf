//! Continuous archiving: the shell around `rmq-archive`'s writer.
//!
//! | file | what it owns |
//! |---|---|
//! | `tenure` | one period as master: what may be uploaded, and the snapshots of the tables |
//! | `upload` | when objects and heads are written, and old ones deleted |
//! | `compaction` | what the compactor keeps, and its rate |
//! | `shortened` | the retentions that ended within the recovery window, whether or not a head has them |
//! | `memory` | the archives that this folder has used, and the start without one |
//! | `takeover` | finding and copying the history that another archive, incarnation or line holds |
//! | `left` | the other groups that still need an archive which this one has left |
//! | `holdings` | history that may still exist where the group cannot count it |
//! | `checking` | checks of the bucket, uploads of what it has lost, and what checks and readers have found |
//! | `watched` | the bucket, with each request counted and timed |
//! | `rotation` | noticing new credentials or a new CA |
//! | `branches` | the lineage of a broker without replicas |
//! | `table` | the replicated progress, seal and source of a restore, and the hold on the log |
//! | `seal` | stopping and resuming the group's writes |
//! | `read` | serving messages that have left the volume |
//! | `report`, `requests` | the status and the metrics; what tools ask |
//!
//! This module has one thread with a runtime of its own, which works only while its broker is master. It copies
//! confirmed, verified records out of the store (on a single broker, flushed ones), hands them to `rmq-archive`'s
//! `Writer`, and publishes a head after each interval. Beside that, and whether or not the bucket responds, it has
//! snapshots of the tables written. Every member holds its log from the published end on (`broker/store/src/holds.rs`);
//! replicas learn that end from a replicated table, whenever it reaches another file. Old objects are deleted only
//! after a record of this master has reached the whole in-sync set. A Java master uploads nothing, and its replicas
//! hold their logs.
//!
//! Before its first head, a master looks for history of its log under other lines, incarnations and URLs
//! (`archive/takeover.rs`), which it then serves and copies like the source of a restore.
//!
//! Each step of the upload is followed by one of the compactor, under its own rate limit (`archive/compaction.rs`). A
//! shortened or lost retention reaches it only after the recovery window and the grace period. The source of a restore
//! stays in the table until a published head needs it no more, so any master can finish the copy.
//!
//! A seal is part of the same table. It closes the role's gate and the store, except for the broker's own bookkeeping.
//! The head is marked once the whole in-sync set has the seal and the end is uploaded, and the mark is cleared before
//! writes resume (`archive/seal.rs`).
//!
//! **Invariant:** only this feature's own threads wait for the bucket. Without `archiveUrl` there is no thread,
//! and a folder that never had an archive has no hold.

mod branches;
mod checking;
mod compaction;
mod holdings;
mod left;
mod memory;
mod read;
mod report;
pub(crate) mod requests;
mod rotation;
mod seal;
mod shortened;
mod table;
mod takeover;
mod tenure;
mod upload;
mod watched;

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use rmq_locks::{Mutex, rank};
use tokio::time::sleep;

use crate::{
    error::StartError,
    files::{LoadError, PersistError},
    metrics::Page,
    shared::{Promotion, Shared, Subsystem},
};
use branches::Branches;
use checking::Findings;
use report::Reports;
use seal::Sealing;
use table::Table;
use tenure::Tenure;
use upload::Uploader;

pub(crate) use read::ArchiveReads;
pub(crate) use table::hold_log;

/// How often the thread checks the role and the log.
const TICK: Duration = Duration::from_millis(100);

/// The archive of this broker's group.
pub(crate) struct Archive {
    shared: Arc<Shared>,
    table: Table,
    branches: Branches,
    /// Held throughout a change of the seal.
    sealing: Mutex<Sealing, rank::Operation>,
    reports: Reports,
    findings: Mutex<Findings>,
    is_stopped: AtomicBool,
}

impl Archive {
    /// Must be called before this process appends to the log. `folder` is that of the tables.
    pub(crate) fn open(shared: Arc<Shared>, folder: &Path) -> Result<Self, StartError> {
        Ok(Self {
            table: Table::open(shared.clone(), folder)?,
            branches: Branches::begin(&shared, folder),
            sealing: Mutex::default(),
            reports: Reports::default(),
            findings: Mutex::default(),
            is_stopped: AtomicBool::new(false),
            shared,
        })
    }

    fn is_on(&self) -> bool {
        self.shared.settings.get().has_archive()
    }

    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Acquire)
    }

    async fn upload_while_master(&self) {
        while !self.is_stopped() {
            let Some(tenure) = Tenure::begin(self) else {
                sleep(TICK).await;
                continue;
            };
            // Dropping the uploader abandons its request, so a change of role never waits for the bucket.
            tokio::select! {
                biased;
                () = tenure.tend() => {}
                () = self.watch_replicas() => {}
                () = Box::pin(Uploader::new(self, &tenure).run()) => {}
            }
            self.reports.end_tenure();
            *self.findings.lock() = Findings::default();
        }
    }
}

impl Subsystem for Archive {
    fn thread_name(&self) -> Option<&'static str> {
        self.is_on().then_some("archive")
    }

    fn run(&self) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_name("archive-files")
            .build();
        match runtime {
            Ok(runtime) => {
                runtime.block_on(self.upload_while_master());
                // A folder on a network mount may hang.
                runtime.shutdown_background();
            }
            Err(error) => {
                let message = format!("cannot start the uploader: {error}; restart the broker");
                self.reports
                    .fail("NotStarted", message, self.shared.now().millis());
            }
        }
    }

    fn promote(&self, _promotion: &Promotion) -> Result<(), LoadError> {
        *self.sealing.lock() = Sealing::inherited(self.table.get().is_sealed);
        Ok(())
    }

    fn checkpoint(&self) -> Result<(), PersistError> {
        self.table.save().and(self.branches.save())
    }

    /// A member without the archive has skipped what the group remembers.
    fn members_changed(&self) {
        if !self.table.memory().former.is_empty() {
            self.table.announce();
        }
    }

    fn settings_changed(&self) {
        self.table.follow_settings();
        if let Err(error) = self.table.save() {
            tracing::warn!(%error, "cannot save the archive's earlier settings; will retry");
        }
    }

    fn metrics(&self, page: &mut Page) {
        if self.is_on() {
            report::metrics(self, page);
        }
    }

    fn stop(&self) {
        self.is_stopped.store(true, Ordering::Release);
    }
}
