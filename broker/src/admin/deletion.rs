//! Connects the deletion of a topic (215) or a group (207) with the records that carry it to other broker groups.
//!
//! **Invariant:** a record deletes nothing that a request could not.

use std::sync::Arc;

use rmq_protocol::header::{DeleteGroup, TopicHeader};

use super::{group, is_system_topic, topic};
use crate::{
    features::Features,
    kv::Subject,
    shared::{Answer, Call, Failure, Shared, namespace},
};

/// Code 215.
pub(crate) fn of_topic(features: &Arc<Features>, call: &Call<'_>) -> Answer {
    let shared = &features.shared;
    let mut header: TopicHeader<'_> = call.decode()?;
    namespace::topic(shared, call, &mut header.topic);
    // A record for each of millions of light queues would displace those of topics.
    if shared.tables.is_light_queue(&header.topic) {
        return topic::delete(shared, call);
    }
    let subject = Subject::Topic(&header.topic);
    features
        .deletions
        .serve(call, subject, || topic::delete(shared, call))
}

/// Code 207.
pub(crate) fn of_group(features: &Arc<Features>, call: &Call<'_>) -> Answer {
    let shared = &features.shared;
    let mut header: DeleteGroup<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.group_name);
    let subject = if header.clean_offset {
        Subject::GroupWithOffsets(&header.group_name)
    } else {
        Subject::Group(&header.group_name)
    };
    features
        .deletions
        .serve(call, subject, || group::delete(shared, call))
}

/// Carries out a deletion that another broker group has recorded.
pub(crate) fn repeat(shared: &Arc<Shared>, subject: Subject<'_>) -> Result<(), Failure> {
    match subject {
        Subject::Topic(name) if is_system_topic(shared, name) => Ok(()),
        Subject::Topic(name) => topic::delete_with_retries(shared, name),
        Subject::Group(name) => group::delete_all(shared, &[name.to_owned()], false).map(drop),
        Subject::GroupWithOffsets(name) => {
            group::delete_all(shared, &[name.to_owned()], true).map(drop)
        }
    }
}
