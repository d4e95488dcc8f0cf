//! How this broker stands among its replicas; nothing without controllers.

use super::page::{Page, gauge};
use crate::{core::Core, replication};

/// Role, epoch, set and lags.
pub(super) fn figures(page: &mut Page, core: &Core) {
    let Some(standing) = replication::standing(core) else {
        return;
    };
    let (set, members) = (standing.set.len() as u64, standing.members as u64);
    for (name, help, value) in [
        (
            "rocketmq_replication_master",
            "Whether this broker is master of its group.",
            u64::from(standing.role == "master"),
        ),
        (
            "rocketmq_replication_writable",
            "Whether it takes messages.",
            u64::from(standing.writable),
        ),
        (
            "rocketmq_replication_epoch",
            "Epoch of the master.",
            u64::from(standing.epoch.get().unsigned_abs()),
        ),
        (
            "rocketmq_replication_in_sync_brokers",
            "Brokers that may be elected.",
            set,
        ),
        (
            "rocketmq_replication_brokers",
            "Brokers of the group.",
            members,
        ),
        (
            "rocketmq_replication_behind_bytes",
            "What a replica lacks of its master's log.",
            standing.behind,
        ),
        (
            "rocketmq_replication_log_end_bytes",
            "The end of this broker's log.",
            standing.end.get(),
        ),
        (
            "rocketmq_replication_trusted",
            "Whether an election may rely on this broker's log without waiting for others.",
            u64::from(standing.trusted),
        ),
        (
            "rocketmq_replication_diverged",
            "Whether this broker's log has diverged from its group's or belongs to another history.",
            u64::from(standing.excluded),
        ),
        (
            "rocketmq_replication_controllers_reachable",
            "Whether the controllers' leader answers this broker.",
            u64::from(standing.controllers_reachable),
        ),
    ] {
        page.family(gauge(name, help), |family| family.sample(&[], value));
    }
    let about = gauge(
        "rocketmq_replication_lag_bytes",
        "What each replica lacks of this master's log.",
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
