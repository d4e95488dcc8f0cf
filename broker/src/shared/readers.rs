//! Who reads a topic, and where those groups begin in its new queues.
//!
//! **Invariant:** a queue appears in no route before this broker's readers of its topic have an offset in it. Until
//! `new_queues` has done the same for the readers on other broker groups, every group begins there too.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use rmq_protocol::{
    body::{MessageModel, PERM_READ, TopicConfig},
    lite::Binding,
};
use rmq_types::system;

use super::{Shared, Tables, change_log};
use crate::{files::PersistError, metadata::UNKNOWN_READERS};

/// The number of queues that consumers see. They begin retry topics at the first message by themselves.
pub(crate) fn readable_queues(config: &TopicConfig) -> i32 {
    let name = &config.topic_name;
    let is_own = name.starts_with(system::RETRY_PREFIX) || system::is_system_topic(name);
    if is_own || config.perm & PERM_READ == 0 {
        return 0;
    }
    config.read_queue_nums
}

impl Tables {
    /// Whether a group that was found without an offset must begin at the first message.
    pub(crate) fn is_new_queue(&self, topic: &str, group: &str, queue: i32) -> bool {
        // In this order, because the group may have just replaced the stand-in.
        let has_offset = |group| self.offsets().committed(topic, group, queue).is_some();
        has_offset(UNKNOWN_READERS) || has_offset(group)
    }

    /// Where every group begins in the queues that have just opened again, until the topic's readers are known.
    pub(crate) fn reopened_at(&self, topic: &str) -> BTreeMap<i32, i64> {
        let mut starts = self.offsets().of_group(topic, UNKNOWN_READERS);
        starts.retain(|_, start| *start > 0);
        starts
    }
}

impl Shared {
    /// The groups that have offsets in a topic or subscribe to it, and whose progress this broker keeps.
    pub(crate) fn readers_of(&self, topic: &str) -> BTreeSet<String> {
        let online = self.sessions.consumers().groups_of(topic);
        let all = online
            .into_iter()
            .chain(self.tables.offsets().groups_of(topic));
        all.filter(|group| self.tables.groups().contains(group) && self.is_reader(topic, group))
            .collect()
    }

    /// Tools and broadcasting groups commit nothing, and lite groups never read their parent's own queues.
    pub(crate) fn is_reader(&self, topic: &str, group: &str) -> bool {
        let config = self.tables.groups().get(group);
        let binding = config.as_ref().and_then(|it| Binding::of(&it.attributes));
        let model = self.sessions.consumers().model(group);
        !system::is_system_group(group)
            && binding.is_none_or(|it| it.parent != topic)
            && model != Some(MessageModel::Broadcasting)
    }

    /// Prepares the queues that these settings will add. Returns whether there are any.
    pub(crate) fn start_new_queues(&self, topics: &[TopicConfig]) -> Result<bool, PersistError> {
        let (offsets, mut has_any, mut has_readers) = (self.tables.offsets(), false, false);
        for config in topics {
            let topic = config.topic_name.as_str();
            let before = self.tables.topics().get(topic);
            let added = before.as_deref().map_or(0, readable_queues)..readable_queues(config);
            if added.end < added.start && before.as_ref().is_some_and(|it| it.kept_order.is_some())
            {
                // The others must hear that they no longer need this group before it is stopped.
                self.await_order(topic, Duration::ZERO);
            }
            if added.is_empty() {
                continue;
            }
            has_any = true;
            let start = |queue| before.as_ref().and_then(|it| self.closed_at(it, queue));
            let added: Vec<_> = added
                .map(|queue| (queue, start(queue).unwrap_or(0)))
                .collect();
            for group in self.readers_of(topic) {
                has_readers |= offsets.start_at(topic, &group, added.iter().copied());
            }
            if !self.settings.get().namesrv_addr.is_empty() {
                offsets.start_at(topic, UNKNOWN_READERS, added);
            }
        }
        if has_readers {
            offsets.flush(self.now())?;
        }
        Ok(has_any)
    }

    /// The end of an unreadable queue that a finished change took off a fixed list. A group that began since has read
    /// later messages of its keys.
    fn closed_at(&self, topic: &TopicConfig, queue: i32) -> Option<i64> {
        let order = topic.kept_order.as_ref()?;
        let was_open_at_change = order
            .ends
            .last()
            .is_some_and(|it| (queue as usize) < it.1.len());
        let is_draining = order.plan.is_draining && was_open_at_change;
        let is_finished = order.plan.list.version > 1 && !is_draining;
        let is_closed = queue >= topic.read_queue_nums || topic.write_queue_nums == 0;
        let end = || {
            self.volume_bounds(&topic.topic_name, queue.unsigned_abs())
                .next
        };
        (is_finished && is_closed).then(end)
    }

    /// Follows the change of the topics, and precedes any message in their new queues.
    pub(super) fn report_new_queues(&self) {
        change_log::replicate_progress(self);
        self.each_subsystem(|it| it.queues_added());
    }
}
