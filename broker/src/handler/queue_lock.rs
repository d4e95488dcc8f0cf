//! Queue locks of ordered consumers: codes 41 and 42.

use std::sync::Arc;

use rmq_protocol::body::{LockBatchRequest, LockBatchResponse};
use rmq_types::{GroupName, TopicName};

use super::{Call, client::check_client_id};
use crate::{
    answer::{Answer, Failure, success},
    core::{Core, lock},
    namespace,
    session::QueueKey,
};

/// Most queues of one request.
const QUEUES_MAX: usize = 4096;

/// Group and keys are those of the namespace; `mq_set` stays as the client knows its queues.
fn read(call: &Call<'_>) -> Result<(LockBatchRequest, Vec<QueueKey>), Failure> {
    if call.body.is_empty() {
        return Err(Failure::system(
            "the request has no body; expected clientId, consumerGroup, mqSet",
        ));
    }
    let mut body = LockBatchRequest::from_json(call.body)?;
    if body.client_id.is_empty() || body.consumer_group.is_empty() {
        return Err(Failure::system("clientId or consumerGroup is empty"));
    }
    if body.mq_set.len() > QUEUES_MAX {
        return Err(Failure::system(format!(
            "the request names more than {QUEUES_MAX} queues"
        )));
    }
    check_client_id(&body.client_id)?;
    body.consumer_group = namespace::joined(&call.header.ext, &body.consumer_group);
    GroupName::check(&body.consumer_group)?;
    let mut queues = Vec::with_capacity(body.mq_set.len());
    for mq in &body.mq_set {
        let topic = namespace::joined(&call.header.ext, &mq.topic);
        TopicName::check(&topic)?;
        queues.push((topic, mq.queue_id));
    }
    Ok((body, queues))
}

/// Code 41.
pub(crate) fn lock_batch(core: &Arc<Core>, call: &Call<'_>) -> Answer {
    let (body, queues) = read(call)?;
    let won = lock(&core.locks).lock(core.now(), &body.consumer_group, &body.client_id, queues);
    let queues = body.mq_set.into_iter().zip(won);
    let answer = LockBatchResponse {
        lock_ok_mq_set: queues.filter_map(|(mq, won)| won.then_some(mq)).collect(),
    };
    Ok(success().with_body(answer.to_json()))
}

/// Code 42.
pub(crate) fn unlock_batch(core: &Arc<Core>, call: &Call<'_>) -> Answer {
    let (body, queues) = read(call)?;
    lock(&core.locks).unlock(&body.consumer_group, &body.client_id, queues);
    Ok(success())
}
