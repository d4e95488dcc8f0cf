//! How this broker stands among its replicas; nothing without controllers.

use crate::{
    metrics::{Page, gauge},
    replication,
    shared::Shared,
};

/// Role, epoch, set and lags.
pub(super) fn figures(page: &mut Page, shared: &Shared) {
    let Some(standing) = replication::standing(shared) else {
        return;
    };
    page.gauge(
        "rocketmq_replication_master",
        "1 if this broker is the master of its group, otherwise 0.",
        standing.role == "master",
    );
    page.gauge(
        "rocketmq_replication_writable",
        "1 if this broker accepts messages, otherwise 0.",
        standing.writable,
    );
    page.gauge(
        "rocketmq_replication_epoch",
        "Current master epoch.",
        standing.epoch.get().unsigned_abs(),
    );
    page.gauge(
        "rocketmq_replication_in_sync_brokers",
        "Number of brokers in the SyncStateSet, which may be elected.",
        standing.set.len(),
    );
    page.gauge(
        "rocketmq_replication_brokers",
        "Number of brokers in the group.",
        standing.members,
    );
    page.gauge(
        "rocketmq_replication_behind_bytes",
        "Bytes by which this replica is behind its master's log.",
        standing.behind,
    );
    page.gauge(
        "rocketmq_replication_log_end_bytes",
        "End offset of this broker's commit log.",
        standing.end.get(),
    );
    page.gauge(
        "rocketmq_replication_trusted",
        "1 if an election may rely on this broker's log without waiting for other members, \
         otherwise 0.",
        standing.trusted,
    );
    page.gauge(
        "rocketmq_replication_diverged",
        "1 if this broker's log has diverged from its group's or belongs to another history, \
         otherwise 0.",
        standing.excluded,
    );
    page.gauge(
        "rocketmq_replication_controllers_reachable",
        "1 if the controller leader responds to this broker, otherwise 0.",
        standing.controllers_reachable,
    );
    let about = gauge(
        "rocketmq_replication_lag_bytes",
        "Bytes by which each replica is behind this master's log.",
    );
    page.family(about, |family| {
        for replica in &standing.replicas {
            let id = replica.broker.to_string();
            let labels = [
                ("broker_id", id.as_str()),
                ("in_sync", super::flag(replica.in_sync)),
            ];
            family.sample(&labels, replica.lag_bytes);
        }
    });
}
