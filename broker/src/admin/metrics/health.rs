//! How long the volume keeps this broker waiting, and what the broker concludes about its health.
//!
//! **Invariant:** nothing here waits for the disk, or for a lock whose holder may.

use rmq_types::health::ImpairmentKind;

use crate::{
    metrics::{Page, gauge},
    shared::Shared,
};

pub(super) fn render(page: &mut Page, shared: &Shared) {
    let flushes = shared.store.flush_times();
    page.counter(
        "rocketmq_store_flushes_total",
        "Number of finished flushes of the commit log, including the probes of an idle volume.",
        flushes.count,
    );
    page.counter(
        "rocketmq_store_flush_seconds_total",
        "Time that the finished flushes and probes have taken.",
        flushes.total.as_secs_f64(),
    );
    page.gauge(
        "rocketmq_store_volume_wait_seconds",
        "Time for which the current flush or append has waited, or 0 if there is none.",
        shared.volume_wait().as_secs_f64(),
    );
    let Some(replication) = shared.role.member() else {
        return;
    };
    let worst = replication.health().impairment.map(|it| it.kind);
    let about = gauge(
        "rocketmq_replication_impaired",
        "1 for this broker's worst impairment, otherwise 0: HungVolume, NoReplicas, NoNameServer, SlowVolume or Starved.",
    );
    let kinds = ImpairmentKind::ALL.map(|kind| (kind.name(), worst == Some(kind)));
    page.by(about, "kind", kinds);
}
