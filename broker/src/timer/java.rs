//! Exchanging timers with Java brokers, which keep their progress in `config/timercheck` and not in the log.
//!
//! **Invariant:** a checkpoint claims no more than was delivered. A takeover in either direction may
//! repeat messages, and skips none.

use std::path::{Path, PathBuf};

use rmq_protocol::{
    body::{DataVersion, TimerMetrics, TimingCount},
    remoting::request_code,
    timer::{JAVA_SLOT_MILLIS, TimerCheckpoint},
};
use rmq_types::{CommitLogOffset, pop::REVIVE_GROUP, system::TIMER_TOPIC};

use super::{State, Timers, log};
use crate::{
    config::LiveSettings,
    files::{self, Checksum, PersistError},
    metadata::{Changes, TakeOverError},
    replication::FOR_REPLICA_FIELD,
    shared::{
        Answer, Call, Failure, ReplicatedTable, Shared, Tables,
        change_log::snapshot::snapshots_stand_alone, role::Stage, success,
    },
};

fn checkpoint_path(settings: &LiveSettings) -> PathBuf {
    Path::new(&settings.get().store_path_root_dir).join("config/timercheck")
}

/// The checkpoint of the Java broker that used this store or was its master.
pub(crate) fn read_checkpoint(settings: &LiveSettings) -> Option<TimerCheckpoint> {
    let decode = |bytes: &[u8]| TimerCheckpoint::decode(bytes).ok_or("the file is too short");
    rmq_files::load(&checkpoint_path(settings), Checksum::Trailer, decode).unwrap_or_else(|error| {
        tracing::warn!(%error, "timer messages that a Java broker delivered may be repeated");
        None
    })
}

fn write_checkpoint(
    settings: &LiveSettings,
    checkpoint: &TimerCheckpoint,
) -> Result<(), PersistError> {
    files::write(
        &checkpoint_path(settings),
        &checkpoint.encode(),
        Checksum::Trailer,
    )
}

/// Our progress in Java's terms, for the timer records below a log offset.
fn checkpoint_below(shared: &Shared, state: &State, offset: u64) -> Option<TimerCheckpoint> {
    let now = shared.now().millis();
    let first = state.timers.first_due().unwrap_or(i64::MAX);
    let time = now.min(first.saturating_sub(JAVA_SLOT_MILLIS));
    state.timers.is_current().then(|| TimerCheckpoint {
        read_time: time - time.rem_euclid(JAVA_SLOT_MILLIS),
        queue_offset: state.reader.position(&shared.store, offset),
        version: version(now),
    })
}

fn version(now: i64) -> DataVersion {
    DataVersion::default().next(0, now)
}

/// Lets a Java broker that opens this store fill its wheel from the oldest pending record on.
pub(super) fn leave_checkpoint(shared: &Shared, state: &State) {
    let oldest = state
        .timers
        .needs_log_from()
        .unwrap_or(state.timers.indexed());
    if !shared.role.is_member()
        && log::bounds(&shared.store, 0).next > 0
        && let Some(checkpoint) = checkpoint_below(shared, state, oldest)
        && let Err(error) = shared.store.flush().and_then(|()| {
            write_checkpoint(&shared.settings, &checkpoint).map_err(std::io::Error::other)
        })
    {
        tracing::warn!(%error, "a Java broker that opens this store will repeat timer messages");
    }
}

/// Code 60, which a Java replica asks every three seconds.
pub(crate) fn checkpoint(timers: &Timers, call: &Call<'_>) -> Answer {
    // Our replicas read the progress from the log, where it cannot be ahead of the deliveries.
    if call.header.ext.get(FOR_REPLICA_FIELD).is_some() {
        // A log that was copied from a Java master does not say what that master had delivered.
        let is_copied = timers.shared.role.migration().stage() != Stage::None;
        let inherited = timers.java_checkpoint.lock().filter(|_| is_copied);
        return Ok(inherited.map_or_else(success, |it| success().with_body(it.encode())));
    }
    let state = timers.state.lock();
    let checkpoint = checkpoint_below(&timers.shared, &state, state.timers.indexed())
        .ok_or_else(|| Failure::system("the timer index is catching up with the log; try again"))?;
    Ok(success().with_body(checkpoint.encode()))
}

/// Code 61.
#[expect(clippy::unnecessary_wraps, reason = "every handler has this signature")]
pub(crate) fn counts(timers: &Timers, _call: &Call<'_>) -> Answer {
    let time_stamp = timers.shared.now().millis();
    let mut metrics = TimerMetrics {
        data_version: version(time_stamp),
        ..TimerMetrics::default()
    };
    for topic in timers.state.lock().timers.topics() {
        let count = TimingCount {
            count: topic.pending as i64,
            time_stamp,
        };
        metrics.timing_count.insert(topic.topic.clone(), count);
    }
    Ok(success().with_body(metrics.to_json()))
}

/// A replica copies the checkpoint of a Java master with its other tables.
impl ReplicatedTable for Timers {
    fn name(&self) -> &'static str {
        "timercheck"
    }

    fn apply(&self, change: &[u8], _at: CommitLogOffset) -> Result<(), TakeOverError> {
        self.restore(change)
    }

    /// Until the first progress record, only the checkpoint says what a Java broker has delivered.
    fn snapshot(&self, out: &Changes) {
        let checkpoint = *self.java_checkpoint.lock();
        if let Some(checkpoint) = checkpoint.filter(|_| snapshots_stand_alone(&self.shared)) {
            out.push(self.name(), checkpoint.encode());
        }
    }

    fn request_code(&self) -> Option<i32> {
        Some(request_code::GET_TIMER_CHECK_POINT)
    }

    /// Java refuses the request while timers are switched off.
    fn is_absent(&self, _response_code: i32) -> bool {
        true
    }

    fn restore(&self, whole: &[u8]) -> Result<(), TakeOverError> {
        if let Some(checkpoint) = TimerCheckpoint::decode(whole).filter(|it| it.queue_offset > 0) {
            write_checkpoint(&self.shared.settings, &checkpoint)?;
            *self.java_checkpoint.lock() = Some(checkpoint);
            self.scheduler.wake();
        }
        Ok(())
    }
}

fn pop_import_position(tables: &Tables) -> i64 {
    tables
        .offsets()
        .committed(TIMER_TOPIC, REVIVE_GROUP, 0)
        .unwrap_or(0)
}

/// Whether pop has searched the whole timer queue for Java's checkpoints, as it does at a promotion.
pub(super) fn pop_import_is_complete(shared: &Shared) -> bool {
    let bounds = log::bounds(&shared.store, 0);
    pop_import_position(&shared.tables).max(bounds.min) >= bounds.next
}

/// Spares the next promotion that search in the records that this master wrote.
pub(super) fn skip_pop_import_to(tables: &Tables, position: i64) {
    if position > pop_import_position(tables) {
        tables
            .offsets()
            .commit(TIMER_TOPIC, REVIVE_GROUP, 0, position);
    }
}
