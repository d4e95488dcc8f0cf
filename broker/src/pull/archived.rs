//! Pulls whose messages are being fetched from the archive.
//!
//! **Invariant:** such a pull holds no thread, and gets its messages or an error. It is never told that there are none.

use std::{sync::Arc, time::Duration};

use rmq_protocol::header::PULL_SUSPEND;

use super::{HeldPull, answer_pull};
use crate::shared::{Failure, Position, Shared, commit::answered};

/// Lite pull consumers give up after 10 s, whatever their request says.
const SUSPENDED_FOR: Duration = Duration::from_secs(8);

/// Responds later, unless this fails.
pub(super) fn wait(shared: &Arc<Shared>, held: HeldPull) -> Result<(), Failure> {
    if shared.reads.elsewhere.waiting() >= shared.settings.get().held_pulls_max.get() as usize {
        return Err(shared.reads.elsewhere.failure());
    }
    let header = &held.header;
    let message = Position {
        topic: header.topic.to_string(),
        id: header.queue_id as u32,
        offset: header.queue_offset,
    };
    let is_patient = header.sys_flag & PULL_SUSPEND != 0
        && header.suspend_timeout_millis >= SUSPENDED_FOR.as_millis() as i64;
    let limit = is_patient.then_some(SUSPENDED_FOR);
    shared.when_fetched(message, limit, move |shared, is_fetched| {
        let failure = (!is_fetched).then(|| shared.reads.elsewhere.failure());
        let Some(failure) = failure.or_else(|| shared.refuses_reads()) else {
            return answer_pull(shared, &held);
        };
        let sent = held.conn.send(&failure.to_response(held.opaque));
        let answered = answered(held.code, failure.code, &sent);
        shared.stats.answered(answered, held.since, 1);
    });
    Ok(())
}
