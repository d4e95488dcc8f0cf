//! Which consumer groups read which topics, on each broker group.
//!
//! A drain needs this from the other groups too, and they may be down by then. So every group is asked whenever
//! the topics or consumer groups of any group change, and its last answer is kept.
//!
//! **Invariant:** an old answer counts only for a group that already had every topic which the two share. A
//! consumer that began to read later has then left its offsets on that group as well.

use super::ask::{BrokerToAsk, check};
use crate::live::objects::ClusterHandle;
use crate::model::GroupSeen;
use crate::runtime::context::key;
use crate::runtime::memory::{Names, Remembered};
use futures::StreamExt as _;
use rmq_admin::{AdminClient, TopicReaders};
use rmq_types::system;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Groups that are asked at the same time.
const AT_ONCE: usize = 8;

/// Consumer groups, by the topic that they read.
pub(super) type Readers = BTreeMap<String, BTreeSet<String>>;

/// What is known about the readers of a cluster.
pub(super) struct Known {
    remembered: Remembered,
    /// Groups that gave no answer now, and why.
    silent: BTreeMap<i32, String>,
}

impl Known {
    /// The readers on all groups, as far as they are known.
    pub(super) fn readers(&self) -> Readers {
        let mut all = Readers::new();
        for (_, readers) in self.remembered.answers.values() {
            for (topic, group) in readers.pairs() {
                // What the system reads on one broker says nothing of another, and a retry topic names its reader.
                if !system::is_system_topic(topic)
                    && !topic.starts_with(system::RETRY_PREFIX)
                    && !system::is_system_group(group)
                {
                    let of_topic = all.entry(topic.to_owned()).or_default();
                    of_topic.insert(group.to_owned());
                }
            }
        }
        all
    }

    /// Why [`Self::readers`] may lack a reader of the topics of group `drained`, if so.
    pub(super) fn gap(&self, drained: i32) -> Option<&String> {
        let is_enough = |silent: &i32| {
            let (then, _) = self.remembered.answers.get(silent)?;
            let (had, has) = (then.get(&drained)?, self.remembered.names.get(&drained)?);
            let mut shared = then.get(silent)?.intersection(has);
            Some(shared.all(|name| had.contains(name)))
        };
        let mut silent = self.silent.iter();
        let (_, why) = silent.find(|(index, _)| is_enough(index) != Some(true))?;
        Some(why)
    }
}

/// Asks the groups if something `drains` or their names have changed. Returns nothing if it did not ask.
pub(super) async fn refresh(
    handle: ClusterHandle<'_>,
    admin: &AdminClient,
    brokers: &[BrokerToAsk],
    groups: &BTreeMap<i32, GroupSeen>,
    drains: bool,
) -> Option<Known> {
    if !drains && groups.len() < 2 {
        return None;
    }
    let memory = &handle.context.readers;
    let cluster = key(handle.cluster);
    let mut remembered = memory.0.lock().get(&cluster).cloned().unwrap_or_default();
    let names = Arc::new(names(groups));
    if !drains && names == remembered.names {
        return None;
    }
    let asked: BTreeMap<i32, Option<String>> = groups
        .iter()
        .filter(|(_, group)| group.has_objects && !group.is_unused() && !group.is_marked_drained())
        .map(|(index, group)| (*index, address(brokers, *index, witness(group))))
        .collect();
    remembered
        .answers
        .retain(|index, _| asked.contains_key(index));
    let mut answers = futures::stream::iter(asked)
        .map(|(index, address)| async move { (index, ask(admin, address).await) })
        .buffered(AT_ONCE);
    let mut silent = BTreeMap::new();
    while let Some((index, answer)) = answers.next().await {
        match answer {
            Ok(readers) => {
                let answer = (Arc::clone(&names), Arc::new(readers));
                remembered.answers.insert(index, answer);
            }
            Err(why) => {
                let name = &groups[&index].broker_name;
                let why = format!("cannot list the consumer groups of the topics on {name}: {why}");
                silent.insert(index, why);
            }
        }
    }
    remembered.names = names;
    memory.0.lock().insert(cluster, remembered.clone());
    Some(Known { remembered, silent })
}

/// Where a member can be asked.
pub(super) fn address(brokers: &[BrokerToAsk], group: i32, ordinal: Option<i32>) -> Option<String> {
    let (member, mut all) = ((group, ordinal?), brokers.iter());
    let found = all.find(|ask| (ask.group, ask.ordinal) == member)?;
    found.address.clone().ok()
}

/// A member that has the group's offsets.
pub(super) fn witness(group: &GroupSeen) -> Option<i32> {
    let mut ordinals = group.known_brokers().map(|(ordinal, _)| ordinal);
    (group.master()).or_else(|| ordinals.find(|ordinal| group.in_sync(*ordinal)))
}

fn names(groups: &BTreeMap<i32, GroupSeen>) -> Names {
    let of = |group: &GroupSeen| {
        let metadata = group.broker(witness(group)?)?.metadata.as_ref()?;
        Some(metadata.keys().copied().collect())
    };
    let groups = groups.iter().filter(|(_, group)| !group.is_unused());
    groups
        .filter_map(|(index, group)| Some((*index, of(group)?)))
        .collect()
}

async fn ask(admin: &AdminClient, address: Option<String>) -> Result<TopicReaders, String> {
    let address = address.ok_or("no member that is in sync responds")?;
    let read = check(admin, &address, || admin.topic_readers_at(&address)).await;
    read.map_err(|error| error.to_string())
}
