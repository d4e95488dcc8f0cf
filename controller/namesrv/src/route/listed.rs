//! The routes of topics that keep their order.
//!
//! Every group of a list registers all of it, so one of them is enough after a restart.
//!
//! **Invariant:** each family of clients derives the same queues, in the same order, as from a plain route in which
//! all groups of the list are present and open.

use std::collections::BTreeSet;

use rmq_protocol::{body::TopicRouteData, order::QueueList};

use super::{RouteTable, topic::PERM_WRITE};

/// An address to which every connection fails at once.
const NOWHERE: &str = "127.0.0.1:0";

impl RouteTable {
    /// The latest list of queues that a group has registered for a topic.
    #[must_use]
    pub fn queue_list(&self, topic: &str) -> Option<&QueueList> {
        let entries = self.topics.get(topic)?.entries.iter();
        entries.filter_map(|it| it.list.as_deref()).max()
    }
}

/// Makes exactly the queues of the list writable. Java's clients take them from `orderTopicConf`.
pub(super) fn fix(route: &mut TopicRouteData, list: &QueueList) {
    for queues in &mut route.queue_datas {
        (queues.write_queue_nums, queues.perm) = match list.queues.get(&queues.broker_name) {
            Some(count) => (*count as i32, queues.perm | PERM_WRITE),
            None => (0, queues.perm & !PERM_WRITE),
        };
    }
    let entry = |(name, count)| format!("{name}:{count}");
    let entries: Vec<String> = list.queues.iter().map(entry).collect();
    let conf = entries.join(";");
    // A configuration that an administrator has stored may name the same queues in another order.
    let is_same = |it: &String| it.split(';').collect::<BTreeSet<_>>() == conf.split(';').collect();
    let stored = route.order_topic_conf.take().filter(is_same);
    route.order_topic_conf = stored.or(Some(conf));
    route.queue_list = Some(list.clone());
}

/// Go's client counts only groups with a master. Its releases that obey `orderTopicConf` would reverse their list.
pub fn adapt_for_go(route: &mut TopicRouteData) {
    route.order_topic_conf = None;
    route.add_absent_groups();
    for group in &mut route.broker_datas {
        let first = group.broker_addrs.values().next().cloned();
        (group.broker_addrs).insert(0, first.unwrap_or_else(|| NOWHERE.to_owned()));
    }
}
