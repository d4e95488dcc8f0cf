//! How far every group is, in one question to each broker.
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

/// Messages not yet consumed on one broker, by group and topic.
pub type TopicLags = BTreeMap<String, BTreeMap<String, i64>>;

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
        let groups = self.consume_stats_at(addr).await?;
        Ok(groups
            .map(|(group, topics)| (group, sum(&topics)))
            .collect())
    }

    /// Messages not yet consumed on the broker at `addr`, by group and topic; groups without an
    /// offset there are left out, and so are queues that take no sends (code 317).
    pub async fn topic_lags_at(&self, addr: &str) -> Result<TopicLags, AskError> {
        let mut lags = TopicLags::new();
        for (group, topics) in self.consume_stats_at(addr).await? {
            for stats in &topics {
                let of_group = lags.entry(group.clone()).or_default();
                if let Some(queue) = stats.offset_table.keys().next() {
                    of_group.insert(queue.topic.clone(), sum(std::slice::from_ref(stats)).lag);
                }
            }
        }
        Ok(lags)
    }

    pub(crate) async fn consume_stats_at(
        &self,
        addr: &str,
    ) -> Result<impl Iterator<Item = (String, Vec<ConsumeStats>)>, AskError> {
        let header = GetBrokerConsumeStats { is_order: false };
        let request = request(request_code::GET_BROKER_CONSUME_STATS, &header);
        let list = self
            .fetch(addr, request, ConsumeStatsList::from_json)
            .await?;
        Ok(list.consume_stats_list.into_iter().flatten())
    }
}

fn sum(topics: &[ConsumeStats]) -> GroupLag {
    let mut sum = GroupLag {
        topics: topics.len(),
        ..GroupLag::default()
    };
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
        let lag = sum(&[stats(10, 4, 6), stats(3, 9, 0), stats(2, -1, 0)]);
        assert_eq!((lag.topics, lag.lag, lag.in_flight), (3, 8, 2));
        assert!((lag.tps - 4.5).abs() < 1e-9);
        assert_eq!(sum(&[]), GroupLag::default());
    }
}
