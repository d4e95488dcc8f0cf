//! Reports the history of a group, and adds resent dead letters to it.

use std::sync::Arc;

use rmq_protocol::{
    body::GroupHistory,
    header::{ConsumerGroupHeader, MarkResent},
};
use rmq_types::system;

use crate::shared::{Answer, Call, Failure, Shared, namespace, success};

/// `GET_GROUP_HISTORY`.
pub(crate) fn of_group(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: ConsumerGroupHeader<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.consumer_group);
    let group = &*header.consumer_group;
    let history = GroupHistory {
        conflicts: shared.tables.history().conflicts(&shared.sessions, group),
        last: shared.tables.history().last_subscriptions(group),
        resent: shared.tables.history().resent(group),
    };
    Ok(success().with_body(history.to_json()))
}

/// `MARK_RESENT`.
pub(crate) fn mark_resent(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let store = &shared.store;
    let mut header: MarkResent<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.consumer_group);
    let (group, queue, offset) = (
        &*header.consumer_group,
        header.queue_id as u32,
        header.offset,
    );
    let end = store.max_queue_offset(&system::dlq_topic(group), queue);
    if !(0..end.unwrap_or(0)).contains(&offset) {
        return Err(Failure::parameter(format!(
            "group {group} has no dead letter at offset {offset} of queue {}",
            header.queue_id
        )));
    }
    shared.tables.history().mark_resent(group, queue, offset);
    Ok(success())
}
