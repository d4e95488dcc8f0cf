//! The change of a fixed list of queues in words, for the CLI and the operator.

use crate::{OrderPhase, OrderStatus};

/// What a change still waits for, without figures; nothing once it is complete.
pub fn order_wait(status: &OrderStatus) -> Option<String> {
    let readers = status.blockers.iter().take(5);
    let mut parts = vec![format!("the list of queues is {}", status.phase)];
    parts.extend(readers.map(|it| format!("{} has not finished the old part", it.group)));
    parts.extend_from_slice(&status.waits_for);
    (status.phase != OrderPhase::Stable).then(|| parts.join("; "))
}
