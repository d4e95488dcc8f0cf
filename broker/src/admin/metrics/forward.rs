//! Metrics of the requests that a member forwards to its master, or holds while there is none.

use crate::{
    features::Features,
    metrics::{Page, counter},
};

/// Adds nothing for a broker without controllers.
pub(super) fn render(page: &mut Page, features: &Features) {
    if !features.shared.role.is_member() {
        return;
    }
    let (forwarding, counters) = (&features.forwarding, &features.forwarding.counters);
    let about = counter(
        "rocketmq_forward_requests_total",
        "Requests that this broker could not serve at once, by outcome: forwarded, resumed, expired, interrupted or rejected.",
    );
    let outcomes = [
        ("forwarded", &counters.forwarded),
        ("resumed", &counters.resumed),
        ("expired", &counters.expired),
        ("interrupted", &counters.interrupted),
        ("rejected", &counters.rejected),
    ];
    page.by(about, "outcome", outcomes);
    page.gauge(
        "rocketmq_forward_connections",
        "Client connections whose requests are being forwarded or held.",
        forwarding.relay_count(),
    );
    page.gauge(
        "rocketmq_forward_pending_bytes",
        "Bytes of the requests that are held or await the master's response.",
        forwarding.pending_bytes(),
    );
}
