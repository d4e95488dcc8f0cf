//! Figures of the broker: run-time table (28) and windows of one counter (315).
//!
//! What the Java broker measures and this one does not have (timer rates, transient pool, ack queue)
//! is 0, so that tools that read a key find it.

use std::{collections::BTreeMap, sync::Arc};

use rmq_protocol::{
    body::{HIDDEN_MESSAGES_PREFIX, KvTable, OPEN_TRANSACTIONS_PREFIX},
    header::ViewBrokerStats,
    remoting::{VERSION, version_name},
};
use rmq_types::{Timestamp, build, system};

use crate::{
    clock,
    features::Features,
    forward, replication,
    shared::{Answer, Call, Capability, Failure, Shared, success},
    timer,
};

/// Keys whose value is always 0 here.
const ZEROES: [&str; 20] = [
    "ackThreadPoolQueueCapacity",
    "ackThreadPoolQueueHeadWaitTimeMills",
    "ackThreadPoolQueueSize",
    "dispatchMaxBuffer",
    "EndTransactionQueueSize",
    "EndTransactionThreadPoolQueueCapacity",
    "getMessageEntireTimeMax",
    "litePullThreadPoolQueueHeadWaitTimeMills",
    "litePullThreadPoolQueueSize",
    "pageCacheLockTimeMills",
    "pullThreadPoolQueueHeadWaitTimeMills",
    "putMessageEntireTimeMax",
    "queryThreadPoolQueueHeadWaitTimeMills",
    "remainTransientStoreBufferNumbs",
    "sendThreadPoolQueueHeadWaitTimeMills",
    "timerCongestNum",
    "timerDequeueTps",
    "timerEnqueueTps",
    "timerOffsetBehind",
    "timerReadBehind",
];

/// Code 28.
pub(crate) fn info(features: &Arc<Features>, _call: &Call<'_>) -> Answer {
    let mut table = Table(BTreeMap::new());
    for key in ZEROES {
        table.put(key, 0);
    }
    table.put("brokerActive", !features.shared.role.is_stopping());
    table.put("brokerVersion", VERSION);
    table.put("brokerVersionDesc", version_name(VERSION));
    table.put("rmqVersion", build::VERSION);
    if let Some(commit) = build::commit() {
        table.put("rmqCommit", commit);
    }
    times(&features.shared, &mut table);
    for (key, value) in features.shared.stats.runtime(features.shared.now()) {
        table.put(key, value);
    }
    store(&features.shared, &mut table);
    queues(features, &mut table);
    delays(features, &mut table);
    for (key, value) in timer::report::runtime(&features.timers) {
        table.put(&key, value);
    }
    for (key, value) in features.losses.runtime() {
        table.put(&key, value);
    }
    for (key, value) in features.users.runtime() {
        table.put(key, value);
    }
    for (topic, count) in features.transactions.open_by_topic() {
        table.put(&format!("{OPEN_TRANSACTIONS_PREFIX}{topic}"), count);
    }
    for (topic, count) in super::holdings::hidden(features) {
        table.put(&format!("{HIDDEN_MESSAGES_PREFIX}{topic}"), count);
    }
    let capabilities = Capability::list_of(&features.shared.settings.get());
    table.put(Capability::KEY, capabilities);
    table.put("sealed", features.shared.role.is_sealed());
    table.put("storedStateBytes", features.shared.access.stored_bytes());
    table.put(
        "storedStateBytesMax",
        features.shared.settings.get().stored_bytes_max.get(),
    );
    group(features, &mut table);
    Ok(success().with_body(KvTable { table: table.0 }.to_json()))
}

struct Table(BTreeMap<String, String>);

impl Table {
    #[expect(
        clippy::needless_pass_by_value,
        reason = "values are numbers and fresh texts"
    )]
    fn put(&mut self, key: &str, value: impl ToString) {
        self.0.insert(key.to_owned(), value.to_string());
    }
}

/// How the broker stands among its replicas.
fn group(features: &Features, table: &mut Table) {
    let shared = &features.shared;
    let (Some(standing), Some(replication)) = (replication::standing(shared), shared.role.member())
    else {
        return;
    };
    let id = |id: Option<rmq_types::BrokerId>| id.map_or(-1, |id| id.get() as i64);
    table.put("replicationRole", standing.role);
    table.put("asyncLearner", standing.learner);
    table.put("replicationWritable", standing.writable);
    table.put("controllersReachable", standing.controllers_reachable);
    table.put("brokerControllerId", id(standing.id));
    table.put("masterBrokerId", id(standing.master));
    table.put(
        "servesOldRoutes",
        forward::has_clients_with_old_routes(&features.forwarding, shared),
    );
    if let Some(history) = replication.history() {
        table.put(Capability::HISTORY_KEY, history);
    }
    table.put("masterEpoch", standing.epoch);
    table.put("syncStateSet", standing.set_text());
    table.put("syncStateSetEpoch", standing.set_epoch);
    table.put("confirmOffset", standing.confirmed);
    table.put("replicationBehindBytes", standing.behind);
    table.put("replicas", standing.replicas_text());
    for replica in &standing.replicas {
        let (bytes, millis) = (replica.lag_bytes, replica.lag_millis);
        let value = format!("{bytes},{millis},{}", replica.fit);
        table.put(&format!("replicaLag_{}", replica.broker), value);
    }
    table.put("readRouting", standing.reads);
    table.put("readRoutingChoices", replication.choices_text());
}

fn times(shared: &Shared, table: &mut Table) {
    let now = shared.now();
    let seconds = now.since(shared.process.started_at).max(0) / 1000;
    let (days, hours) = (seconds / 86_400, seconds / 3600 % 24);
    let (minutes, rest) = (seconds / 60 % 60, seconds % 60);
    for (key, value) in clock::runtime(&shared.process.clock) {
        table.put(key, value);
    }
    table.put("volumeWaitMillis", shared.volume_wait().as_millis());
    table.put("bootTimestamp", shared.process.started_at.millis());
    table.put(
        "runtime",
        format!("[ {days} days, {hours} hours, {minutes} minutes, {rest} seconds ]"),
    );
    let start = shared
        .settings
        .get()
        .start_accept_send_request_time_stamp
        .get();
    table.put("startAcceptSendRequestTimeStamp", start);
    let earliest = shared.store.earliest_time().map_or(-1, Timestamp::millis);
    table.put("earliestMessageTimeStamp", earliest);
}

fn store(shared: &Shared, table: &mut Table) {
    let state = shared.store.state();
    let ratio = f64::from(state.disk_used_percent) / 100.0;
    table.put("commitLogDiskRatio", ratio);
    table.put("consumeQueueDiskRatio", ratio);
    table.put("inodesUsedPercent", state.inodes_used_percent);
    let fault = shared.storage_fault();
    table.put(
        "storeWritable",
        state.not_writable.is_none() && fault.is_none(),
    );
    if let Some(fault) = fault {
        table.put("storageFault", fault);
    }
    let damage = shared.store.damage();
    table.put("damagedRanges", damage.ranges.len());
    table.put("damageFound", damage.found_total);
    table.put("damageRepaired", damage.repaired_total);
    table.put("damagedRecordsSkipped", shared.reads.damage.skipped());
    table.put("savedTails", shared.store.saved_tails().len());
    table.put("commitLogMinOffset", state.log_min);
    table.put("commitLogMaxOffset", state.log_end);
    table.put("dispatchBehindBytes", state.index_behind);
    let unflushed = state.log_end.saturating_sub(state.durable);
    table.put("remainHowManyDataToFlush", readable(unflushed));
    table.put("remainHowManyDataToCommit", readable(0));
    let (all, free) = shared.store.disk_space().unwrap_or_default();
    let capacity = format!("Total : {}, Free : {}.", readable(all), readable(free));
    table.put("commitLogDirCapacity", capacity);
}

fn queues(features: &Features, table: &mut Table) {
    let settings = features.shared.settings.get();
    let admin = settings.admin_queue_capacity.get();
    let pulls = settings.held_pulls_max.get();
    table.put(
        "sendThreadPoolQueueSize",
        features.shared.writes.parked.len(),
    );
    table.put(
        "sendThreadPoolQueueCapacity",
        settings.parked_sends_max.get(),
    );
    table.put("pullThreadPoolQueueSize", features.pulls.waiting());
    table.put("pullThreadPoolQueueCapacity", pulls);
    table.put("litePullThreadPoolQueueCapacity", pulls);
    table.put(
        "queryThreadPoolQueueSize",
        features.shared.process.workers.queued(),
    );
    table.put("queryThreadPoolQueueCapacity", admin);
}

/// Java tells of a level from its first delivery on. Whoever asks if messages still wait needs it before.
fn delays(features: &Features, table: &mut Table) {
    let shared = &features.shared;
    let delivered = features.delays.table.snapshot().offset_table;
    let last = delivered.keys().copied().max().unwrap_or(0);
    for level in 1..=features.delays.table.clamp(i32::MAX).max(last) {
        let max = crate::delay::queue_of(level)
            .and_then(|queue| shared.store.max_queue_offset(system::SCHEDULE_TOPIC, queue))
            .unwrap_or(0);
        if let Some(offset) = delivered.get(&level).or((max > 0).then_some(&0)) {
            let key = format!("scheduleMessageOffset_{level}");
            table.put(&key, format!("{offset},{max}"));
        }
    }
}

/// `1.5 GiB`, as Java's tools show bytes.
fn readable(bytes: u64) -> String {
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let (mut value, mut unit) = (bytes as f64, ' ');
    for next in ['K', 'M', 'G', 'T', 'P', 'E'] {
        if value < 1024.0 {
            break;
        }
        value /= 1024.0;
        unit = next;
    }
    format!("{value:.1} {unit}iB")
}

/// Code 315.
pub(crate) fn view_stats(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let stats = &shared.stats;
    let header: ViewBrokerStats<'_> = call.decode()?;
    let found = stats.view(shared.now(), &header.stats_name, &header.stats_key);
    let data = found.ok_or_else(|| {
        Failure::system(format!(
            "The stats <{}> <{}> not exist",
            header.stats_name, header.stats_key
        ))
    })?;
    Ok(success().with_body(data.to_json()))
}

#[cfg(test)]
mod tests {
    use super::readable;

    #[test]
    fn bytes_are_shown_in_the_largest_unit_that_fits() {
        assert_eq!(readable(0), "0 B");
        assert_eq!(readable(1023), "1023 B");
        assert_eq!(readable(1536), "1.5 KiB");
        assert_eq!(readable(5 << 40), "5.0 TiB");
    }
}
