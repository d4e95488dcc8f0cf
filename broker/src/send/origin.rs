//! The topic that a sent message claims to come from.
//!
//! **Invariant:** no user stores such a claim without a right on that topic, because an administrator may later
//! resend the message there.

use std::borrow::Cow;

use rmq_auth::Actions;
use rmq_protocol::message::properties::{self, names};
use rmq_types::{TopicName, system};

use crate::shared::{Call, Failure, Shared, access::READ};

/// The properties that make the claim.
pub(super) const CLAIMS: [&str; 2] = [names::RETRY_TOPIC, names::DLQ_ORIGIN_TOPIC];

/// Whether the claims among the properties in `text` must be dropped. An application may pass on a message that it
/// consumed as another user, so only a retry or a dead letter, which depends on its claim, is refused.
/// A claim that stays gets the full name under which it was checked.
#[cold]
pub(super) fn is_forged(
    shared: &Shared,
    call: &Call<'_>,
    topic: &str,
    text: &mut Cow<'_, [u8]>,
) -> Result<bool, Failure> {
    match check(shared, call, topic, text) {
        Err(denied)
            if topic.starts_with(system::RETRY_PREFIX) || topic.starts_with(system::DLQ_PREFIX) =>
        {
            Err(denied)
        }
        verdict => Ok(verdict.is_err()),
    }
}

/// The name of `claim` in the namespace of the group whose retry or dead-letter topic is `target`.
fn in_namespace_of(target: &str, claim: &str) -> Option<String> {
    let retried = target.strip_prefix(system::RETRY_PREFIX);
    let group = retried.or_else(|| target.strip_prefix(system::DLQ_PREFIX))?;
    let (namespace, _) = group.split_once('%')?;
    system::in_namespace(namespace, claim)
}

fn check(
    shared: &Shared,
    call: &Call<'_>,
    target: &str,
    text: &mut Cow<'_, [u8]>,
) -> Result<(), Failure> {
    let sent = text.clone();
    shared.authorize(call, |on| {
        for property in CLAIMS {
            let Some(written) = properties::get_str(&sent, property) else {
                continue;
            };
            let mut claim = on.topic_name(written);
            if let Err(denial) = on.topic(&claim, READ | Actions::PUB) {
                // A client that adds its namespace by itself leaves it out when it returns a message.
                let full = in_namespace_of(target, written);
                let known = full.filter(|it| shared.tables.topics().contains(it.as_str()));
                claim = Cow::Owned(known.ok_or(denial)?);
                on.topic(&claim, READ | Actions::PUB)?;
            }
            if claim != written {
                *text = Cow::Owned(properties::with(text, property, claim.as_bytes()));
            }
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
