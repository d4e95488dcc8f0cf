//! The change of a fixed list of queues in words, for the CLI and the operator.

use crate::{OrderPhase, OrderStatus};

/// What a change still waits for; nothing once it is complete.
pub fn order_wait(status: &OrderStatus) -> Option<String> {
    (status.phase != OrderPhase::Stable).then(|| order_text(status))
}

/// The phase and whoever is behind or away, without figures.
pub fn order_text(status: &OrderStatus) -> String {
    let readers = status.blockers.iter().take(5);
    let mut parts = vec![format!("the list of queues is {}", status.phase)];
    parts.extend(readers.map(|it| format!("{} has not finished the old part", it.group)));
    parts.extend_from_slice(&status.waits_for);
    parts.join("; ")
}
