//! Who reads a topic, and where those groups begin in its new queues.
//!
//! **Invariant:** a queue appears in no route before this broker's readers of its topic have offset 0 in it. Until
//! `new_queues` has done the same for the readers on other broker groups, every group begins there.

use std::collections::BTreeSet;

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
            let added = before.map_or(0, |it| readable_queues(&it))..readable_queues(config);
            if added.is_empty() {
                continue;
            }
            has_any = true;
            for group in self.readers_of(topic) {
                has_readers |= offsets.start_at_0(topic, &group, added.clone());
            }
            if !self.settings.get().namesrv_addr.is_empty() {
                offsets.start_at_0(topic, UNKNOWN_READERS, added);
            }
        }
        if has_readers {
            offsets.flush(self.now())?;
        }
        Ok(has_any)
    }

    /// Follows the change of the topics, and precedes any message in their new queues.
    pub(super) fn report_new_queues(&self) {
        change_log::replicate_progress(self);
        self.each_subsystem(|it| it.queues_added());
    }
}
