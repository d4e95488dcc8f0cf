//! What happens by the clock: deadlines of waiting requests, expiry of clients and locks, writing
//! of offsets and tables, samples of counters.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::task::JoinHandle;

use crate::{
    arrival,
    core::{Core, lock},
    pop,
    replication::{self, Replication},
    stats::SAMPLE_SECONDS,
};

const TICK: Duration = Duration::from_millis(100);
/// Ticks between expiries, table writes and samples: ten seconds.
const SLOW_TICKS: u64 = SAMPLE_SECONDS * 10;
/// Ticks between attempts to write the tables after one failed: a second.
const RETRY_TICKS: u64 = 10;

/// The loop; ends when its task is cancelled.
pub(crate) async fn run(core: Arc<Core>) {
    let mut interval = tokio::time::interval(TICK);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut ticks = 0u64;
    let mut offsets_due = 0i64;
    let mut written_at = 0;
    // Beside the loop: a disk that hangs keeps nobody waiting, and is no reason to end the process.
    let mut writing: Option<JoinHandle<()>> = None;
    loop {
        interval.tick().await;
        ticks += 1;
        answer_overdue(&core);
        core.integrity.check(&core.store);
        core.pulse.beat(Instant::now());
        let now = core.now();
        if let Some(done) = writing.take_if(|writing| writing.is_finished())
            && let Err(error) = done.await
        {
            tracing::error!(%error, "writing the metadata tables panicked");
        }
        let retries = ticks >= written_at + RETRY_TICKS && core.write_health.fault().is_some();
        if writing.is_none() && (now.millis() >= offsets_due || retries) {
            let period = core.settings.get().flush_consumer_offset_interval.get();
            offsets_due = now.millis().saturating_add(period);
            written_at = ticks;
            let core = Arc::clone(&core);
            writing = Some(tokio::task::spawn_blocking(move || write_all(&core)));
        }
        if ticks.is_multiple_of(SLOW_TICKS) {
            expire(&core);
            core.stats.sample(now);
        }
    }
}

fn answer_overdue(core: &Arc<Core>) {
    let now = core.now();
    let due = {
        let mut holds = lock(&core.holds);
        let due = holds.expire(now);
        core.arrivals.set_waiting(holds.len());
        due
    };
    for waiter in due {
        arrival::answer_pull(core, &waiter.what);
    }
    let late = core.parked.take_expired(now);
    if !late.is_empty() {
        arrival::answer_late(core, late);
    }
}

fn expire(core: &Arc<Core>) {
    let settings = core.settings.get();
    let now = core.now();
    let (silent, old) = (
        settings.channel_expired_timeout.get(),
        settings.subscription_expired_timeout.get(),
    );
    let changed = lock(&core.consumers).expire(now, silent, old);
    for group in changed {
        core.notify_members(&group);
    }
    lock(&core.producers).expire(now, silent);
    let mut locks = lock(&core.locks);
    // Without the record, the next master would give a client that is gone another lock period.
    for change in locks.expire(now) {
        replication::record_locks(core, &change);
    }
}

/// Writes every table that has changed; waits for the disk.
pub(crate) fn write_all(core: &Core) {
    // The last write of a stop waits for one that still runs.
    let _one_at_a_time = lock(&core.writing);
    core.integrity.count_tails(&core.store);
    let mark = replication::mark(core);
    let mut written = true;
    for outcome in [
        core.offsets.flush(core.now()),
        core.topics.compact(),
        core.groups.compact(),
        core.pops.flush_orders(),
    ] {
        if let Err(error) = outcome {
            tracing::warn!(%error, "cannot write a metadata table; will retry");
            core.write_health.note(&error);
            written = false;
        }
    }
    if let Some(mark) = mark.filter(|_| written)
        && let Err(error) = replication::store_mark(core, mark)
    {
        tracing::warn!(%error, "cannot save the position of the applied metadata changes");
        core.write_health.note(&error);
        written = false;
    }
    if written {
        core.write_health.probe();
    }
}

/// Answers every waiting request, for the shutdown.
pub(crate) fn answer_everybody(core: &Arc<Core>) {
    Replication::answer_waiting(core);
    arrival::answer_parked(core, core.parked.take_durable(core.kept_offset()));
    arrival::answer_late(core, core.parked.drain());
}

/// Writes the last state and closes the store.
pub(crate) fn close(core: &Core) -> std::io::Result<()> {
    pop::close(core);
    write_all(core);
    // Pops may have written more since the last flush, and the delays' progress waits for the disk. What
    // fails here fails again in the shutdown, which says so.
    let _ = core.store.flush();
    if let Err(error) = core.delays.flush(&core.store) {
        tracing::warn!(%error, "cannot save the delay offsets");
    }
    core.store.shutdown()
}
