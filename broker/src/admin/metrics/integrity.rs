//! Damage in the log, the scrub that looks for it, and the health of the volume.

use crate::{features::Features, metrics::Page};

/// Waits for no disk.
pub(super) fn figures(page: &mut Page, features: &Features) {
    let damage = features.shared.store.damage();
    page.gauge(
        "rocketmq_store_damaged_ranges",
        "Number of damaged ranges in the commit log that have not been repaired.",
        damage.ranges.len(),
    );
    page.counter(
        "rocketmq_store_damage_found_total",
        "Number of damaged ranges found in the commit log.",
        damage.found_total,
    );
    page.counter(
        "rocketmq_store_damage_repaired_total",
        "Number of damaged ranges repaired from another member.",
        damage.repaired_total,
    );
    page.counter(
        "rocketmq_store_damage_skipped_total",
        "Number of times that a consumer skipped a damaged message.",
        features.shared.reads.damage.skipped(),
    );
    page.counter(
        "rocketmq_store_scrubbed_bytes_total",
        "Bytes of the commit log that the scrub has verified.",
        features.integrity.scrubbed_bytes(),
    );
    page.gauge(
        "rocketmq_store_io_fault",
        "1 if the volume cannot be written or read, otherwise 0.",
        features.shared.storage_fault().is_some(),
    );
    page.gauge(
        "rocketmq_store_saved_tails",
        "Number of stored log tails that were saved before a truncation.",
        features.integrity.saved_tails(),
    );
}
