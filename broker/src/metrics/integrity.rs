//! Damage in the log, the scrub that looks for it, and the health of the volume.

use super::page::{Page, counter, gauge};
use crate::core::Core;

/// Waits for no disk.
pub(super) fn figures(page: &mut Page, core: &Core) {
    let damage = core.store.damage();
    for (about, value) in [
        (
            gauge(
                "rocketmq_store_damaged_ranges",
                "Damaged ranges of the log that are not repaired.",
            ),
            damage.ranges.len() as u64,
        ),
        (
            counter("rocketmq_store_damage_found_total", "Damaged ranges found."),
            damage.found_total,
        ),
        (
            counter(
                "rocketmq_store_damage_repaired_total",
                "Damaged ranges repaired from another member.",
            ),
            damage.repaired_total,
        ),
        (
            counter(
                "rocketmq_store_damage_skipped_total",
                "Times that a reader skipped a damaged message.",
            ),
            core.integrity.skipped(),
        ),
        (
            counter(
                "rocketmq_store_scrubbed_bytes_total",
                "Bytes of the log that the scrub verified.",
            ),
            core.integrity.scrubbed_bytes(),
        ),
        (
            gauge(
                "rocketmq_store_io_fault",
                "Whether the volume cannot be written or read.",
            ),
            u64::from(core.storage_fault().is_some()),
        ),
        (
            gauge(
                "rocketmq_store_saved_tails",
                "Log tails that were saved before a truncation.",
            ),
            core.integrity.saved_tails(),
        ),
    ] {
        page.family(about, |family| family.sample(&[], value));
    }
}
