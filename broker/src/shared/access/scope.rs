//! Turns the names in a request into the resources that guard them.
//!
//! **Invariant:** a name is checked in the form in which the handler uses it, and a topic that holds copies of other
//! topics' messages never falls under a `Topic:` policy.

use std::borrow::Cow;

use rmq_auth::{Actions, Denial, Resource};
use rmq_protocol::message::{
    Record,
    properties::{self, names},
};
use rmq_store::RecordSlice;
use rmq_types::{pop::PopTopic, system};

use crate::shared::{Call, Shared, light, namespace};

/// Whether the sender has the permissions that were asked for.
pub(crate) type Verdict = Result<(), Denial>;

/// Reading messages or a group's state.
pub(crate) const READ: Actions = Actions::SUB.or(Actions::GET);

/// System topics whose records name the topic that they are meant for.
const WAITING_TOPICS: [&str; 4] = [
    system::SCHEDULE_TOPIC,
    system::TIMER_TOPIC,
    system::TRANS_HALF_TOPIC,
    system::TRANS_CHECK_MAX_TIME_TOPIC,
];

fn is_internal(topic: &str) -> bool {
    WAITING_TOPICS.contains(&topic)
        || topic == system::TRANS_OP_HALF_TOPIC
        || topic.starts_with(system::REVIVE_TOPIC_PREFIX)
        || topic.starts_with(system::SYNC_MEMBER_TOPIC_PREFIX)
}

/// A request whose sender is limited by policies.
pub(crate) struct Scope<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) call: &'a Call<'a>,
    pub(super) require: &'a dyn Fn(Resource<'_>, Actions) -> Verdict,
}

impl<'a> Scope<'a> {
    /// A name from the header as it was sent; empty if it is missing.
    pub(crate) fn raw_field(&self, field: &str) -> &'a str {
        self.call.header.ext.get(field).unwrap_or_default()
    }

    /// A topic from the header, resolved in the request's namespace.
    pub(crate) fn topic_field(&self, field: &str) -> Cow<'a, str> {
        self.topic_name(self.raw_field(field))
    }

    /// A group from the header that is named without a topic.
    pub(crate) fn group_field(&self, field: &str) -> Cow<'a, str> {
        self.group_name(self.raw_field(field))
    }

    /// A topic from the body.
    pub(crate) fn topic_name<'n>(&self, name: &'n str) -> Cow<'n, str> {
        let mut name = Cow::Borrowed(name);
        namespace::topic(self.shared, self.call, &mut name);
        name
    }

    /// A group from the body that is named without a topic.
    pub(crate) fn group_name<'n>(&self, name: &'n str) -> Cow<'n, str> {
        let mut name = Cow::Borrowed(name);
        namespace::group(self.shared, self.call, &mut name);
        name
    }

    /// A topic and the group that consumes it.
    pub(crate) fn pair<'n>(&self, topic: &'n str, group: &'n str) -> (Cow<'n, str>, Cow<'n, str>) {
        let (mut topic, mut group) = (Cow::Borrowed(topic), Cow::Borrowed(group));
        namespace::pair(self.shared, self.call, &mut topic, &mut group);
        (topic, group)
    }

    /// The header's `topic`, and the group in the field `group`.
    pub(crate) fn pair_fields(&self, group: &str) -> (Cow<'a, str>, Cow<'a, str>) {
        self.pair(self.raw_field("topic"), self.raw_field(group))
    }

    pub(crate) fn cluster(&self, actions: Actions) -> Verdict {
        (self.require)(
            Resource::Cluster(self.shared.identity.cluster.as_str()),
            actions,
        )
    }

    pub(crate) fn group(&self, group: &str, actions: Actions) -> Verdict {
        (self.require)(Resource::Group(group), actions)
    }

    /// For a request that reads or changes a topic's messages or settings.
    pub(crate) fn topic(&self, topic: &str, actions: Actions) -> Verdict {
        if is_internal(topic) {
            return Err(Denial::SuperOnly);
        }
        self.topic_metadata(topic, actions)
    }

    /// For a request that reveals no message, which is harmless for internal topics too.
    pub(crate) fn topic_metadata(&self, topic: &str, actions: Actions) -> Verdict {
        let topic = light::owner(topic);
        let resource = Resource::topic(topic);
        if matches!(resource, Resource::Group(_)) {
            let mut owners = self.retry_owners(topic).peekable();
            if owners.peek().is_some() {
                return owners.try_for_each(|group| self.group(group, actions));
            }
        }
        (self.require)(resource, actions)
    }

    /// A consumer returns a message by sending it to its group's retry or dead-letter topic.
    pub(crate) fn publish(&self, topic: &str) -> Verdict {
        match Resource::topic(topic) {
            Resource::Group(_) => self.topic(topic, Actions::SUB),
            _ => self.topic(topic, Actions::PUB),
        }
    }

    /// A pop also reads a retry topic, which may hold the messages of another group.
    pub(crate) fn pop_retries(&self, group: &str, topic: &str) -> Verdict {
        let retry = PopTopic::RetryV1.stored_topic(topic, group);
        self.retry_owners(&retry)
            .filter(|owner| *owner != group)
            .try_for_each(|owner| self.group(owner, Actions::SUB))
    }

    /// The groups that may store retries in `topic`. `%RETRY%a_b` serves the group `a_b`, and also the group `a`
    /// when it pops the topic `b`.
    fn retry_owners<'t>(&self, topic: &'t str) -> impl Iterator<Item = &'t str> {
        // Each underscore costs a lookup, so names that no topic can have are not searched.
        let name = topic
            .strip_prefix(system::RETRY_PREFIX)
            .filter(|_| rmq_types::TopicName::check(topic).is_ok());
        let name = name.unwrap_or_default();
        let splits = name
            .match_indices('_')
            .filter(move |(at, _)| self.shared.tables.topic(&name[at + 1..]).is_ok());
        let groups = splits.map(move |(at, _)| &name[..at]).chain([name]);
        groups.filter(|group| self.shared.tables.groups().contains(group))
    }

    /// For a record that was found by its offset in the log.
    pub(crate) fn record(&self, bytes: &[u8], actions: Actions) -> Verdict {
        let (record, _) = Record::decode(bytes).map_err(|_| Denial::SuperOnly)?;
        // A body may hold bytes that look like a record and span other messages, so the queue must confirm it.
        let entry =
            self.shared
                .store
                .entry_of(record.topic, record.queue_id as u32, record.queue_offset);
        if entry.is_none_or(|(at, size, _)| {
            at.get() as i64 != record.physical_offset || size as usize != bytes.len()
        }) {
            return Err(Denial::SuperOnly);
        }
        self.topic_of(&record, actions)
    }

    /// The same for one that may come from the archive, where its queue has confirmed it already.
    pub(crate) fn retained_record(&self, slice: &RecordSlice, actions: Actions) -> Verdict {
        if !slice.is_copied() {
            return self.record(slice, actions);
        }
        let (record, _) = Record::decode(slice).map_err(|_| Denial::SuperOnly)?;
        self.topic_of(&record, actions)
    }

    fn topic_of(&self, record: &Record<'_>, actions: Actions) -> Verdict {
        let real = properties::get_str(record.properties, names::REAL_TOPIC);
        self.topic(
            real.filter(|_| WAITING_TOPICS.contains(&record.topic))
                .unwrap_or(record.topic),
            actions,
        )
    }
}
