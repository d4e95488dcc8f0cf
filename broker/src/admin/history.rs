//! Reports the history of a group, and marks its dead letters as resent or dismissed.

use std::sync::Arc;

use rmq_protocol::{
    body::{GroupHistory, MarkDismissed},
    header::{ConsumerGroupHeader, MarkResent},
};
use rmq_store::MessageStore;
use rmq_types::system;

use crate::shared::{Answer, Call, Capability, Failure, Shared, change_log, namespace, success};

/// `GET_GROUP_HISTORY`.
pub(crate) fn of_group(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: ConsumerGroupHeader<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.consumer_group);
    let group = &*header.consumer_group;
    let history = GroupHistory {
        conflicts: shared.tables.history().conflicts(&shared.sessions, group),
        last: shared.tables.history().last_subscriptions(group),
        letters: shared.tables.history().letter_marks(group),
    };
    Ok(success().with_body(history.to_json()))
}

/// `MARK_RESENT`.
pub(crate) fn mark_resent(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: MarkResent<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.consumer_group);
    let group = &*header.consumer_group;
    let queue = header.queue_id as u32;
    require_letter(&shared.store, group, queue, header.offset)?;
    let history = shared.tables.history();
    history.mark_resent(group, queue, header.offset)?;
    Ok(success())
}

/// `MARK_DISMISSED`.
pub(crate) fn mark_dismissed(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: ConsumerGroupHeader<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.consumer_group);
    let group = &*header.consumer_group;
    let wanted =
        MarkDismissed::from_json(call.body_of("ranges of dead letters")?).map_err(|error| {
            Failure::parameter(format!("cannot read the ranges of dead letters: {error}"))
        })?;
    shared
        .role
        .require(Capability::Native, "the dismissal of dead letters")?;
    // A mark beyond the end would hide letters that have yet to arrive.
    for range in &wanted.letters {
        require_letter(&shared.store, group, range.queue, range.start)?;
        require_letter(
            &shared.store,
            group,
            range.queue,
            range.end.saturating_sub(1),
        )?;
    }
    shared.tables.history().mark_dismissed(group, &wanted)?;
    change_log::replicate_progress(shared);
    // After a crash, a member reads the change from its log, but a single broker has only its files.
    if !shared.role.is_member() {
        let _one_at_a_time = shared.tables.writing();
        shared.tables.history().save().map_err(|error| {
            Failure::system(format!(
                "the letters were marked, but a crash would lose the marks: {error}"
            ))
        })?;
    }
    Ok(success())
}

fn require_letter(
    store: &MessageStore,
    group: &str,
    queue: u32,
    offset: i64,
) -> Result<(), Failure> {
    let topic = system::dlq_topic(group);
    let end = store.max_queue_offset(&topic, queue);
    if (0..end.unwrap_or(0)).contains(&offset) {
        return Ok(());
    }
    Err(Failure::parameter(format!(
        "group {group} has no dead letter at offset {offset} of queue {queue}"
    )))
}
