//! Continuous archiving: the shell around `rmq-archive`'s writer.
//!
//! | file | what it owns |
//! |---|---|
//! | `tenure` | one period as master: what may be uploaded, and the snapshots of the tables |
//! | `upload` | when objects and heads are written, and old ones deleted |
//! | `compaction` | what the compactor keeps, and its rate |
//! | `memory` | the archives that this folder has used, and the start without one |
//! | `takeover` | finding and copying the history that another archive, incarnation or line holds |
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
//! **Invariant:** only this feature's own threads wait for the bucket. Without `archiveUrl` there is no thread,
//! and a folder that never had an archive has no hold.

mod branches;
mod checking;
mod compaction;
mod holdings;
mod memory;
mod read;
mod report;
pub(crate) mod requests;
mod rotation;
mod seal;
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

use parking_lot::Mutex;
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
    sealing: Mutex<Sealing>,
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

    fn settings_changed(&self) {
        self.table.follow_settings();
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
