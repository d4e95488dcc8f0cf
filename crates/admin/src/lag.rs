//! How far every group is, in one listing from each broker.
//!
//! **Invariant:** lag is never negative, and a group that has no offset anywhere is listed with
//! zeros. Progress queue by queue is in `progress`.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{ConsumeStats, ConsumeStatsList},
    header::GetBrokerConsumeStats,
    remoting::request_code,
};

use crate::{AdminClient, Answers, AskError, Scope, TargetError, client::request};

/// How far one group is on one broker.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct GroupLag {
    /// Topics that it has an offset of.
    pub topics: usize,
    /// Messages not yet consumed.
    pub lag: i64,
    /// Messages pulled and not yet consumed.
    pub in_flight: i64,
    /// Messages consumed a second.
    pub tps: f64,
}

impl GroupLag {
    /// Both together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            topics: self.topics.max(other.topics),
            lag: self.lag.saturating_add(other.lag),
            in_flight: self.in_flight.saturating_add(other.in_flight),
            tps: self.tps + other.tps,
        }
    }
}

/// Every group of one broker.
pub type GroupLags = BTreeMap<String, GroupLag>;

/// Which groups have offsets in which topics on one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicReaders {
    /// Lines of `topic@group`. Maps of sets would take ten times the memory, and the operator keeps these.
    lines: String,
}

impl TopicReaders {
    /// Each pair of a topic and a group.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.lines.lines().filter_map(|line| line.split_once('@'))
    }
}

impl AdminClient {
    /// How far every group is on each broker of `scope` (code 317).
    pub async fn group_lags(&self, scope: &Scope) -> Result<Answers<GroupLags>, TargetError> {
        let work = |addr: String| async move {
            let read = Box::pin(self.group_lags_at(&addr));
            self.asker().check(&addr, read).await
        };
        self.ask_scope(scope, work).await
    }

    /// How far every group is on the broker at `addr` (code 317).
    pub async fn group_lags_at(&self, addr: &str) -> Result<GroupLags, AskError> {
        let mut lags = GroupLags::new();
        let add = |group, topics: Vec<ConsumeStats>| {
            let lag = lags.entry(group).or_default();
            *lag = sum(*lag, &topics);
        };
        self.each_consume_stats(addr, add).await?;
        Ok(lags)
    }

    /// The subscriptions on the broker at `addr`, without topics that have no write queues (code 317).
    pub async fn topic_readers_at(&self, addr: &str) -> Result<TopicReaders, AskError> {
        let mut lines = String::new();
        let add = |group: String, topics: Vec<ConsumeStats>| {
            for queue in topics.iter().filter_map(|it| it.offset_table.keys().next()) {
                lines.extend([queue.topic.as_str(), "@", group.as_str(), "\n"]);
            }
        };
        self.each_consume_stats(addr, add).await?;
        lines.shrink_to_fit();
        Ok(TopicReaders { lines })
    }

    /// A group may come several times, with other topics. One queue may stand for all of its topic.
    pub(crate) async fn each_consume_stats(
        &self,
        addr: &str,
        mut add: impl FnMut(String, Vec<ConsumeStats>),
    ) -> Result<(), AskError> {
        let header = GetBrokerConsumeStats { is_order: false };
        let request = request(request_code::GET_BROKER_CONSUME_STATS, &header);
        let add = |page: ConsumeStatsList| {
            for (group, topics) in page.consume_stats_list.into_iter().flatten() {
                add(group, topics);
            }
        };
        self.each_page(addr, request, ConsumeStatsList::from_json, add)
            .await?;
        Ok(())
    }
}

fn sum(mut sum: GroupLag, topics: &[ConsumeStats]) -> GroupLag {
    sum.topics += topics.len();
    for stats in topics {
        sum.tps += stats.consume_tps;
        for queue in stats.offset_table.values() {
            let beyond = |end: i64| end.saturating_sub(queue.consumer_offset.max(0)).max(0);
            sum.lag = sum.lag.saturating_add(beyond(queue.broker_offset));
            sum.in_flight = sum.in_flight.saturating_add(beyond(queue.pull_offset));
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_protocol::body::{MessageQueue, OffsetWrapper};

    fn stats(end: i64, committed: i64, pulled: i64) -> ConsumeStats {
        let queue = MessageQueue {
            broker_name: "b".to_owned(),
            queue_id: 0,
            topic: "T".to_owned(),
        };
        let offsets = OffsetWrapper {
            broker_offset: end,
            consumer_offset: committed,
            last_timestamp: 0,
            pull_offset: pulled,
        };
        ConsumeStats {
            consume_tps: 1.5,
            offset_table: [(queue, offsets)].into(),
        }
    }

    #[test]
    fn topics_are_added_up_and_no_queue_counts_below_zero() {
        let lag = sum(
            GroupLag::default(),
            &[stats(10, 4, 6), stats(3, 9, 0), stats(2, -1, 0)],
        );
        assert_eq!((lag.topics, lag.lag, lag.in_flight), (3, 8, 2));
        assert!((lag.tps - 4.5).abs() < 1e-9);
        assert_eq!(sum(lag, &[]), lag);
    }
}
