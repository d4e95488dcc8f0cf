//! Passes over the log that verify every record: slowly in the background, or at once on request.
//!
//! **Invariant:** a pass ends at the offset where the log ended when it began, and reads no faster than its
//! rate. Between passes nothing is read or written. Progress survives a restart.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use rmq_locks::{Mutex, rank};
use rmq_protocol::body::Verification;
use rmq_store::MessageStore;
use rmq_types::{CommitLogOffset, Pacer};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::Notify,
    task::spawn_blocking,
    time::{Instant, sleep_until, timeout_at},
};

use super::{Integrity, refill, repair};
use crate::{
    files::{read_json, write_json},
    replication::compare::{self, Likeness},
    shared::Shared,
};

const FILE: &str = "scrub.json";
/// A step reads what its rate allows in this time, so that it never occupies the disk for long. More steps would
/// cost CPU time, because each wakes two threads and reads ahead in every queue that it meets.
const STEPS_PER_SECOND: u64 = 4;
const STEP_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// Longest pause after a step: a changed rate takes effect within it.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How often the settings are read while there is nothing to do.
const IDLE: Duration = Duration::from_secs(1);
const SAVE_EVERY: Duration = Duration::from_mins(1);
/// A broker that has just started is busy catching up.
const START_DELAY_MILLIS: i64 = 60_000;

/// How far the background scrub has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Progress {
    /// The next offset and the end of the pass that is under way.
    next: u64,
    until: u64,
    /// When the last pass ended, in milliseconds.
    finished_at: i64,
}

impl Progress {
    fn is_due(&self, now: i64, started_at: i64, interval: i64) -> bool {
        // A time in the future is of a clock that was set back.
        let rested = !(0..interval).contains(&now.saturating_sub(self.finished_at));
        now - started_at >= START_DELAY_MILLIS.min(interval) && (self.next < self.until || rested)
    }
}

/// What the task shares with requests.
#[derive(Debug)]
pub(super) struct Scrub {
    file: PathBuf,
    pub(super) bytes: AtomicU64,
    requested: Mutex<Requested, rank::Outer>,
    wake: Notify,
}

/// The last pass that an administrator asked for.
#[derive(Debug, Default)]
struct Requested {
    report: Verification,
    rate: u64,
    /// Ranges without a good copy are given up at its end.
    discard_lost: bool,
    /// The store's count of repairs when it began.
    repaired_before: u64,
}

impl Scrub {
    pub(super) fn open(folder: &Path) -> Self {
        Self {
            file: folder.join(FILE),
            bytes: AtomicU64::new(0),
            requested: Mutex::default(),
            wake: Notify::new(),
        }
    }

    /// Begins a pass at `rate` bytes a second; one that is running goes on with the new arguments.
    pub(super) fn request(&self, shared: &Shared, rate: u64, discard_lost: bool) {
        let mut requested = self.requested.lock();
        (requested.rate, requested.discard_lost) = (rate, discard_lost);
        if !requested.report.running {
            let log = shared.store.log_bounds();
            requested.repaired_before = repairs(&shared.store);
            requested.report = Verification {
                pass: (requested.report.pass + 1).max(shared.now().millis().unsigned_abs()),
                running: true,
                total_bytes: log.end.get().saturating_sub(log.min.get()),
                ..Verification::default()
            };
            self.wake.notify_one();
        }
    }

    /// How the last requested pass stands.
    pub(super) fn report(&self, store: &MessageStore) -> Verification {
        let requested = self.requested.lock();
        Verification {
            repaired: repairs(store).saturating_sub(requested.repaired_before),
            ..requested.report.clone()
        }
    }

    fn requested_rate(&self) -> Option<u64> {
        let requested = self.requested.lock();
        requested.report.running.then_some(requested.rate)
    }
}

/// Ranges of the log that were repaired, and rebuilds of the key index.
fn repairs(store: &MessageStore) -> u64 {
    store.damage().repaired_total + store.index_rebuilds()
}

/// The task; ends when it is cancelled.
pub(crate) async fn run(integrity: Arc<Integrity>) {
    let scrub = &integrity.scrub;
    let file = scrub.file.clone();
    let loaded = spawn_blocking(move || read_json(&file, |text| serde_json::from_slice(text)).ok());
    let mut progress: Progress = loaded.await.ok().flatten().flatten().unwrap_or_default();
    let mut saved_at = Instant::now();
    loop {
        if scrub.requested_rate().is_some() {
            if requested_pass(&integrity).await {
                progress = finished(&integrity.shared);
                save(&integrity, progress).await;
            }
            continue;
        }
        let (rate, interval) = {
            let settings = integrity.shared.settings.get();
            let rate = settings.scrub_bytes_per_second.get().unsigned_abs();
            (rate, settings.scrub_interval_seconds.get() * 1000)
        };
        let due = progress.is_due(
            integrity.shared.now().millis(),
            integrity.shared.process.started_at.millis(),
            interval,
        );
        let mut until = rmq_net::next_tick(IDLE).deadline();
        if rate > 0 && due && integrity.shared.store.max_offset().get() > 0 {
            let pause = background_step(&integrity, &mut progress, rate).await;
            until = Instant::now() + pause;
            let ended = progress.next >= progress.until;
            // Passes that follow each other closely are not worth a write each.
            if saved_at.elapsed() >= SAVE_EVERY || (ended && interval >= START_DELAY_MILLIS) {
                saved_at = Instant::now();
                save(&integrity, progress).await;
            }
        }
        let _ = timeout_at(until, scrub.wake.notified()).await;
    }
}

fn finished(shared: &Shared) -> Progress {
    Progress {
        finished_at: shared.now().millis(),
        ..Progress::default()
    }
}

/// Verifies a little; gives the pause before the next step.
async fn background_step(
    integrity: &Arc<Integrity>,
    progress: &mut Progress,
    rate: u64,
) -> Duration {
    if progress.next >= progress.until {
        (progress.next, progress.until) = (0, integrity.shared.store.max_offset().get());
    }
    match step(integrity, progress.next, rate).await {
        Ok(step) if step.done || step.next.get() >= progress.until => {
            tracing::debug!(until = progress.until, "the scrub has finished a pass");
            *progress = finished(&integrity.shared);
            pace(step.bytes, rate).max(IDLE)
        }
        Ok(step) => {
            progress.next = step.next.get();
            pace(step.bytes, rate)
        }
        Err(error) => {
            tracing::warn!(offset = progress.next, %error, "the scrub cannot read the commit log");
            PAUSE_MAX
        }
    }
}

/// Verifies the whole log and tries to repair it; says whether it came to the end.
async fn requested_pass(integrity: &Arc<Integrity>) -> bool {
    let scrub = &integrity.scrub;
    let log = integrity.shared.store.log_bounds();
    let mut next = log.min.get();
    let mut failure = None;
    while next < log.end.get() {
        let (rate, began) = (scrub.requested_rate().unwrap_or(1), Instant::now());
        let step = match step(integrity, next, rate).await {
            Ok(step) => step,
            Err(error) => {
                failure = Some(format!("cannot read the log at offset {next}: {error}"));
                break;
            }
        };
        next = if step.done {
            log.end.get()
        } else {
            step.next.get()
        };
        {
            let report = &mut scrub.requested.lock().report;
            report.total_bytes = log.end.get() - log.min.get();
            report.checked_bytes = next.saturating_sub(log.min.get()).min(report.total_bytes);
            report.records += step.records;
        }
        sleep_until(began + pace(step.bytes, rate)).await;
    }
    repair::round(integrity, true).await;
    let mut discarded = 0;
    if failure.is_none() && scrub.requested.lock().discard_lost {
        let integrity = Arc::clone(integrity);
        match spawn_blocking(move || repair::discard_lost(&integrity.shared)).await {
            Ok(Ok(count)) => discarded = count,
            Ok(Err(error)) => failure = Some(format!("cannot discard a damaged range: {error}")),
            Err(error) => failure = Some(error.to_string()),
        }
    }
    let missing = refill::held_elsewhere(&integrity.shared).await;
    let compared = compare_with_master(integrity).await;
    let report = &mut scrub.requested.lock().report;
    match compared {
        Ok(Some((master, differs_at))) => {
            (report.compared_with, report.differs_at) = (Some(master), differs_at);
        }
        Ok(None) => {}
        Err(reason) => report.not_compared = Some(reason),
    }
    report.missing = missing;
    report.discarded = discarded;
    (report.running, report.error) = (false, failure);
    report.error.is_none()
}

/// On a replica: its master, and an offset at which their confirmed records differ.
async fn compare_with_master(
    integrity: &Integrity,
) -> Result<Option<(String, Option<u64>)>, String> {
    let shared = &integrity.shared;
    let Some(replication) = shared.role.follower() else {
        return Ok(None);
    };
    let master = replication.elected_address();
    let master = master.ok_or("the group has no master")?;
    let theirs = super::peers::ask(&shared.peers, &master).await;
    let theirs = theirs.ok_or_else(|| format!("the master {master} does not respond"))?;
    let confirmed = replication.confirmed();
    let mut at = theirs.log.start.max(shared.store.min_offset());
    let end = theirs.log.end.min(confirmed).min(shared.store.max_offset());
    let failed = |error| format!("cannot ask the master {master}: {error}");
    while at < end {
        let rate = integrity.scrub.requested_rate().unwrap_or(1);
        let bytes = (rate / STEPS_PER_SECOND).clamp(1, compare::RANGE_BYTES_MAX);
        let (piece, began) = (at..at.advance(bytes).min(end), Instant::now());
        let likeness = compare::range(shared, &master, piece.clone()).await;
        match likeness.map_err(failed)? {
            // Damage is reported by the member that has it.
            Likeness::Same | Likeness::Unknown => {}
            Likeness::Unsupported => {
                return Err(format!(
                    "the master {master} cannot compare logs; it may be a Java broker"
                ));
            }
            Likeness::Different => {
                let first = compare::first_difference(shared, &master, piece).await;
                let first = first.map_err(failed)?;
                return Ok(Some((master, Some(first.get()))));
            }
        }
        sleep_until(began + pace(piece.end.get() - at.get(), rate)).await;
        at = piece.end;
    }
    Ok(Some((master, None)))
}

async fn step(
    integrity: &Arc<Integrity>,
    from: u64,
    rate: u64,
) -> io::Result<rmq_store::ScrubStep> {
    let store = integrity.shared.store.clone();
    let bytes = (rate / STEPS_PER_SECOND).clamp(1, STEP_BYTES_MAX);
    let step = spawn_blocking(move || store.scrub(CommitLogOffset::new(from), bytes));
    let step = step.await.map_err(io::Error::other)??;
    (integrity.scrub.bytes).fetch_add(step.bytes, Ordering::Relaxed);
    Ok(step)
}

/// The time that `bytes` take at `rate`.
fn pace(bytes: u64, rate: u64) -> Duration {
    Pacer::time_for(bytes, rate.max(1)).min(PAUSE_MAX)
}

async fn save(integrity: &Arc<Integrity>, progress: Progress) {
    let integrity = Arc::clone(integrity);
    let saved = spawn_blocking(move || {
        let text = serde_json::json!(progress).to_string();
        if let Err(error) = write_json(&integrity.scrub.file, text.as_bytes()) {
            integrity.shared.tables.health().note(&error);
        }
    });
    if let Err(error) = saved.await {
        tracing::error!(%error, "saving the progress of the scrub panicked");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    #[test]
    fn a_pass_begins_after_its_interval_and_an_unfinished_one_goes_on_soon_after_a_start() {
        let rested = Progress {
            finished_at: DAY,
            ..Progress::default()
        };
        assert!(!rested.is_due(2 * DAY - 1, 0, DAY));
        assert!(rested.is_due(2 * DAY, 0, DAY));
        assert!(rested.is_due(DAY - 1, 0, DAY), "the clock was set back");
        let unfinished = Progress {
            next: 5,
            until: 9,
            ..rested
        };
        assert!(!unfinished.is_due(DAY + 1, DAY, DAY));
        assert!(unfinished.is_due(DAY + START_DELAY_MILLIS, DAY, DAY));
    }

    #[test]
    fn the_pause_after_a_step_keeps_the_rate() {
        assert_eq!(pace(256 << 10, 4 << 20), Duration::from_micros(62_500));
        assert_eq!(pace(u64::MAX, 1), PAUSE_MAX);
    }
}
