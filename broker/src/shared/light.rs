//! What readers of light queues share: settings that no table holds, the bound on offsets, and what a read hides.
//!
//! **Invariant:** nothing here remembers a queue or a group.

use std::{borrow::Cow, sync::Arc};

use rmq_protocol::{
    body::{SubscriptionGroupConfig, TopicConfig},
    message::Record,
    remoting::response_code,
};
use rmq_store::{ReadOutcome, ReadStatus};
use rmq_types::{GroupName, light, limits::TOPIC_BYTES_HARD_MAX, system};

use super::{Capability, Failure, Shared, Tables, copy::is_for_deleted_topic};
use crate::metadata::{PERM_READ, PERM_WRITE};

/// The topic whose permissions and quotas apply to a name: a lite topic's parent, or else the name itself.
#[inline]
pub(crate) fn owner(topic: &str) -> &str {
    light::split(topic).map_or(topic, |(parent, _)| parent)
}

/// Lets `topic` name the lite topic that a request gives in its field `liteTopic`.
#[inline]
pub(crate) fn descend(topic: &mut Cow<'_, str>, lite: Option<&str>) {
    if let Some(lite) = lite.filter(|it| !it.is_empty()) {
        *topic = light::lite_queue(topic, lite).into();
    }
}

/// Whether this is the name of a group that exists for light queues without being created. MQTT has one for each
/// client, whose id may hold nearly any character.
pub(crate) fn is_light_group(group: &str) -> bool {
    light::is_light(group)
        && group.len() <= TOPIC_BYTES_HARD_MAX
        && !group.contains(char::is_control)
}

impl Tables {
    /// A light queue always exists, and a lite topic as long as its parent does.
    pub(super) fn light_queue(&self, name: &str) -> Result<Arc<TopicConfig>, Failure> {
        // No message can enter these two, so they read as empty: tools ask for the name under which all light queues
        // are counted, and MQTT puts client ids with commas into names.
        if name != system::LMQ_PREFIX {
            let checked = light::check(name).or_else(|_| light::check(&name.replace(',', "_")));
            checked.map_err(|error| Failure::parameter(error.to_string()))?;
        }
        let perm = match light::split(name) {
            Some((parent, _)) => {
                let found = self.topics().get(parent);
                found.ok_or_else(|| Failure::no_topic(parent))?.perm
            }
            None => PERM_READ | PERM_WRITE,
        };
        Ok(Arc::new(TopicConfig {
            read_queue_nums: 1,
            write_queue_nums: 1,
            perm,
            ..TopicConfig::named(name)
        }))
    }

    /// Whether a name means a light queue. Earlier releases let clients create an ordinary topic with the prefix.
    pub(crate) fn is_light_queue(&self, name: &str) -> bool {
        light::is_light(name) && !self.topics().contains(name)
    }

    /// Fails for a light queue, which has no `what` of its own.
    pub(crate) fn check_not_light(&self, name: &str, what: &str) -> Result<(), Failure> {
        if self.is_light_queue(name) {
            return Err(Failure::parameter(format!(
                "a light queue has no {what} of its own; name the topic to which its messages were sent"
            )));
        }
        Ok(())
    }

    /// The settings of a group that may pull this topic without being in the table.
    #[inline]
    pub(crate) fn light_group(
        &self,
        topic: &str,
        group: &str,
    ) -> Option<Arc<SubscriptionGroupConfig>> {
        let is_system = || system::is_system_group(group) && GroupName::check(group).is_ok();
        (light::is_light(topic) && (is_light_group(group) || is_system())).then(|| {
            let found = self.groups().get(group);
            found.unwrap_or_else(|| Arc::new(SubscriptionGroupConfig::named(group)))
        })
    }

    /// Fails with code 26 unless the group can have an offset in this topic.
    pub(crate) fn check_reader(&self, topic: &str, group: &str) -> Result<(), Failure> {
        if self.light_group(topic, group).is_none() {
            self.group(group)?;
        }
        Ok(())
    }
}

impl Shared {
    /// Fails if no new offset in a light queue can be stored now.
    pub(super) fn admit_light_offset(&self) -> Result<(), Failure> {
        self.role
            .require(Capability::Native, "light queues or lite topics")?;
        let max = self.settings.get().light_offsets_max.get();
        if self.tables.offsets().light().len() < max as usize {
            return Ok(());
        }
        let remark = format!(
            "this broker has reached its limit of {max} offsets in light queues; delete unused \
             groups or raise lightOffsetsMax"
        );
        Err(Failure::new(response_code::LMQ_QUOTA_EXCEEDED, remark))
    }

    fn is_unretained(&self, bytes: &[u8]) -> bool {
        Record::decode(bytes).is_ok_and(|(record, _)| {
            record.queue_offset
                < self
                    .reads
                    .starts
                    .retained_start(record.topic, record.queue_id as u32)
                || is_for_deleted_topic(&self.store, &record, record.topic)
        })
    }

    /// The first offset from `from` on that a light queue still shows; `from` for any other name. It is an estimate if
    /// the queue mixes topics, so no read relies on it. May wait for the disk.
    pub(crate) fn shown_from(&self, name: &str, from: i64) -> i64 {
        let Some(queue) = self.store.light_queue(name) else {
            return from;
        };
        let (mut low, mut high) = (from.max(queue.bounds.min), queue.bounds.max);
        if let Some((parent, _)) = light::split(name) {
            if self.reads.starts.of(parent).is_empty() {
                return low;
            } else if self.retained_since(parent) > Some(queue.last_stored_at.millis()) {
                return low.max(high);
            }
        }
        // Usually the first message is shown, and one read is enough.
        let mut probe = low;
        while low < high {
            let at = self.store.log_offset_of(name, 0, probe).ok().flatten();
            match at.map(|at| self.store.read_at(at)) {
                Some(Ok(record)) if self.is_unretained(&record) => low = probe + 1,
                _ => high = probe,
            }
            probe = low.midpoint(high);
        }
        low
    }

    /// Takes the messages out of a light queue's read that their own topic no longer shows, because they have expired
    /// or it was deleted. The reader passes them like those that its filter rejects.
    pub(super) fn hide_unretained(&self, outcome: &mut ReadOutcome) {
        for index in (0..outcome.messages.len()).rev() {
            if self.is_unretained(&outcome.messages[index]) {
                outcome.bytes -= outcome.messages.remove(index).len();
                outcome.queue_offsets.remove(index);
            }
        }
        if outcome.messages.is_empty() && outcome.status == ReadStatus::Found {
            outcome.status = ReadStatus::NoMatchedMessage;
        }
    }
}
