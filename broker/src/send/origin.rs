//! The topic that a sent message claims to come from.
//!
//! **Invariant:** no user stores such a claim without a right on that topic, because an administrator may later
//! resend the message there.

use rmq_auth::Actions;
use rmq_protocol::message::properties::{self, names};
use rmq_types::{TopicName, system};

use crate::shared::{Call, Failure, Shared, access::READ};

/// The properties that make the claim.
pub(super) const CLAIMS: [&str; 2] = [names::RETRY_TOPIC, names::DLQ_ORIGIN_TOPIC];

/// Whether the claims among the properties in `text` must be dropped. An application may pass on a message that it
/// consumed as another user, so only a retry or a dead letter, which depends on its claim, is refused.
#[cold]
pub(super) fn is_forged(
    shared: &Shared,
    call: &Call<'_>,
    topic: &str,
    text: &[u8],
) -> Result<bool, Failure> {
    match check(shared, call, text) {
        Err(denied)
            if topic.starts_with(system::RETRY_PREFIX) || topic.starts_with(system::DLQ_PREFIX) =>
        {
            Err(denied)
        }
        verdict => Ok(verdict.is_err()),
    }
}

fn check(shared: &Shared, call: &Call<'_>, text: &[u8]) -> Result<(), Failure> {
    shared.authorize(call, |on| {
        for claim in CLAIMS.iter().filter_map(|it| properties::get_str(text, it)) {
            let claim = on.topic_name(claim);
            on.topic(&claim, READ | Actions::PUB)?;
            // The retry topic of a pop stands for the topic whose name follows that of the group.
            let rest = claim.strip_prefix(system::RETRY_PREFIX).unwrap_or_default();
            let splits = rest
                .match_indices(['_', '+'])
                .map(|(at, _)| (&rest[..at], &rest[at + 1..]));
            for (group, topic) in splits.filter(|(_, topic)| TopicName::check(topic).is_ok()) {
                if shared.tables.topics().contains(topic) && on.group(group, Actions::SUB).is_ok() {
                    on.topic(topic, READ | Actions::PUB)?;
                }
            }
        }
        Ok(())
    })
}
