//! Driving the checker, uploading again what it finds missing, and putting its findings into words.
//!
//! **Invariant:** a failed check is reported and repeated, and never holds up an upload.

use std::time::{Duration, Instant};

use futures::future::join_all;
use rmq_archive::{ArchiveError, Checker, Head, StorageFault, Writer, format_time};
use rmq_protocol::body::{ArchiveProblem, ArchiveStatus};
use rmq_protocol::{header::GET_ARCHIVE_STATUS, remoting::Command};
use rmq_store::LogCopy;
use rmq_types::CommitLogOffset;

use super::{Archive, tenure::Tenure, watched::Watched};
use crate::metrics::Page;

const RETRY: Duration = Duration::from_secs(15);
/// A reader's failure is reported for this long after its last attempt.
const READ_PROBLEM_MILLIS: i64 = 60_000;
const REPLICAS_EVERY: Duration = Duration::from_secs(3);
const HOUR_MILLIS: i64 = 3_600_000;

/// The checks of one writer.
#[derive(Debug, Default)]
pub(super) struct Checking {
    checker: Checker,
    failed_at: Option<Instant>,
    /// Until the next pass ends, the log below this offset is not uploaded again: the volume could not supply it.
    mend_from: u64,
}

/// What came of a step.
pub(super) enum Checked {
    Idle,
    Same,
    /// The head has other losses, after an upload of so many bytes of the log.
    Changed(u64),
}

impl Checking {
    /// Uploads one object of up to `bytes` again, or takes one step of a pass.
    pub(super) async fn step(
        &mut self,
        storage: &Watched<'_>,
        tenure: &Tenure<'_>,
        writer: &mut Writer,
        bytes: usize,
    ) -> Result<Checked, ArchiveError> {
        let Archive {
            shared, findings, ..
        } = storage.archive;
        if std::mem::take(&mut findings.lock().wants_pass) {
            self.checker.hurry();
            self.failed_at = None;
        }
        if self.failed_at.is_some_and(|at| at.elapsed() < RETRY) {
            return Ok(Checked::Idle);
        }
        let outcome = self.work(storage, tenure, writer, bytes).await;
        let (mut findings, now) = (findings.lock(), shared.now().millis());
        let error = match outcome {
            Err(error) if !error.ends_writer() => error,
            outcome => {
                (self.failed_at, findings.failure) = (None, None);
                findings.checked_at = writer.head().checked_at;
                return outcome;
            }
        };
        let has_failed_before = self.failed_at.replace(Instant::now()).is_some();
        if has_failed_before || error.reason() != StorageFault::Unreachable.reason() {
            let message = format!("cannot check the archive: {error}");
            report(&mut findings.failure, error.reason(), message, now);
        }
        Ok(Checked::Idle)
    }

    async fn work(
        &mut self,
        storage: &Watched<'_>,
        tenure: &Tenure<'_>,
        writer: &mut Writer,
        bytes: usize,
    ) -> Result<Checked, ArchiveError> {
        let archive = storage.archive;
        let (store, now) = (&archive.shared.store, archive.shared.now().millis());
        if let Some((line, range)) = writer.mendable(store.min_offset().get().max(self.mend_from)) {
            let (from, mut log) = (range.start, Vec::new());
            let offsets = CommitLogOffset::new(from)..CommitLogOffset::new(range.end);
            match store.copy_log(offsets, bytes, &mut log) {
                // These may be a successor's bytes.
                _ if !tenure.is_current() => return Ok(Checked::Idle),
                Ok(LogCopy::Records) if !log.is_empty() => {
                    writer.mend(storage, (line, from), &log, now).await?;
                    tracing::warn!(
                        from,
                        bytes = log.len(),
                        "uploaded a lost part of the archive again; find out what deletes from the bucket"
                    );
                    archive.findings.lock().repaired_at = Some(now);
                    return Ok(Checked::Changed(log.len() as u64));
                }
                Ok(LogCopy::Damaged(damaged)) => self.mend_from = damaged.end.get(),
                _ => self.mend_from = range.end,
            }
            return Ok(Checked::Same);
        }
        if !self.checker.is_due(writer, now) {
            return Ok(Checked::Idle);
        }
        let before = writer.head().checked_at;
        let has_changed = self.checker.step(storage, writer, now).await?;
        let head = writer.head();
        if head.checked_at != before {
            self.mend_from = 0;
            // A snapshot that needs only the volume's log begins a new window.
            let newest = head.line.bases_until(u64::MAX).next_back();
            let is_outdated = newest.is_some_and(|it| it.log_start < store.min_offset().get());
            if is_outdated && head.recoverable().is_none() && !head.is_sealed {
                tenure.note_gap();
            }
        }
        Ok(if has_changed {
            Checked::Changed(0)
        } else {
            Checked::Same
        })
    }
}

impl Archive {
    /// Tools ask only the master, so it reports the failed reads of its replicas too. Never returns.
    pub(super) async fn watch_replicas(&self) {
        loop {
            tokio::time::sleep(REPLICAS_EVERY).await;
            let others = self.shared.role.member().map(|it| it.other_addresses());
            // The connections to peers must not come to depend on this thread.
            let workers = self.shared.process.workers.handle();
            let ask = |it| workers.spawn(read_problem_at(self.shared.peers.client.clone(), it));
            let found = join_all(others.into_iter().flatten().map(ask)).await;
            self.findings.lock().replica_problem = found.into_iter().flatten().flatten().next();
        }
    }
}

async fn read_problem_at(peers: rmq_net::Client, address: String) -> Option<ArchiveProblem> {
    let response = peers.call(&address, Command::request(GET_ARCHIVE_STATUS), RETRY);
    let status = ArchiveStatus::from_json(&response.await.ok()?.body).ok()?;
    let mut problem = status.read_problem.filter(|_| !status.is_uploading)?;
    problem.message = format!("on the replica {address}, {}", problem.message);
    Some(problem)
}

/// What checks and readers have found.
#[derive(Debug, Default)]
pub(super) struct Findings {
    checked_at: Option<i64>,
    repaired_at: Option<i64>,
    loss: Option<ArchiveProblem>,
    failure: Option<ArchiveProblem>,
    read_problem: Option<ArchiveProblem>,
    replica_problem: Option<ArchiveProblem>,
    /// When a read last failed, and the key of its block; `None` for a lookup.
    failed_read: (i64, Option<String>),
    /// When a reader last asked for a pass.
    suspected_at: i64,
    wants_pass: bool,
}

/// Logs a problem once, and keeps the time at which it began.
fn report(slot: &mut Option<ArchiveProblem>, reason: &str, message: String, now: i64) {
    if slot.is_none() {
        tracing::warn!(reason, "{message}");
    }
    let (reason, since) = (reason.to_owned(), slot.as_ref().map_or(now, |it| it.since));
    *slot = Some(ArchiveProblem {
        message,
        reason,
        since,
    });
}

impl Findings {
    pub(super) fn note_head(&mut self, head: &Head, now: i64) {
        self.checked_at = head.checked_at;
        let Some(first) = head.losses().next() else {
            self.loss = None;
            return;
        };
        let needed_by = match head.losses().map(|it| it.stored.to).max() {
            Some(time) if time > 0 => format!("messages stored up to {}", format_time(time)),
            _ => "retained messages".to_owned(),
        };
        let message = format!(
            "the bucket has lost objects with {needed_by}; for example, {}. Stop what deletes them, such as a \
             lifecycle rule, put back those that `rocketmq archive verify` names, and run `rocketmq admin archive \
             flush`",
            first.reason
        );
        report(&mut self.loss, "ObjectsMissing", message, now);
    }

    /// Somebody may have put the objects back.
    pub(super) fn note_flush(&mut self) {
        self.wants_pass |= self.loss.is_some() || self.failure.is_some();
    }

    pub(super) fn note_failed_read(
        &mut self,
        key: Option<&str>,
        mut problem: ArchiveProblem,
        is_damage: bool,
    ) {
        let now = problem.since;
        // A pass does not find a flipped bit, so readers must not start one after the other.
        if is_damage && now - self.suspected_at >= HOUR_MILLIS {
            (self.wants_pass, self.suspected_at) = (true, now);
        }
        problem.since = self.read_problem(now).map_or(now, |it| it.since);
        (self.read_problem, self.failed_read) = (Some(problem), (now, key.map(str::to_owned)));
    }

    /// The success of other reads says nothing about the one that failed.
    pub(super) fn note_read(&mut self, key: Option<&str>) {
        self.read_problem
            .take_if(|_| self.failed_read.1.as_deref() == key);
    }

    fn read_problem(&self, now: i64) -> Option<ArchiveProblem> {
        self.read_problem
            .clone()
            .filter(|_| now - self.failed_read.0 < READ_PROBLEM_MILLIS)
    }

    pub(super) fn add_to(&self, status: &mut ArchiveStatus, now: i64) {
        status.read_problem = self.read_problem(now).or(self.replica_problem.clone());
        if status.is_uploading {
            (status.checked_at, status.repaired_at) = (self.checked_at, self.repaired_at);
            status.check_problem = self.loss.clone().or_else(|| self.failure.clone());
        }
    }
}

pub(super) fn metrics(status: &ArchiveStatus, now: i64, page: &mut Page) {
    page.gauge(
        "rocketmq_archive_checked_timestamp_seconds",
        "When the last complete check of the archive's objects began; 0 before the first.",
        status.checked_at.unwrap_or(0) as f64 / 1000.0,
    );
    page.gauge(
        "rocketmq_archive_check_failing",
        "1 while objects of the archive are missing or cannot be checked, and for an hour after some were uploaded again.",
        status.check_problem.is_some() || status.repaired_at.is_some_and(|at| now - at < HOUR_MILLIS),
    );
}
