//! Messages that a broker has accepted and that no consumer can read yet.
//!
//! **Invariant:** messages whose topic the broker does not know yet count for every topic.

use std::collections::BTreeMap;

use rmq_types::TopicName;

use crate::BrokerRuntime;

/// What would be lost with a broker although its consumers have no lag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Undelivered {
    /// Pending timer messages.
    pub timers: i64,
    /// Half messages that are neither committed nor rolled back.
    pub transactions: i64,
}

impl Undelivered {
    /// Both kinds together.
    #[must_use]
    pub fn total(self) -> i64 {
        self.timers.saturating_add(self.transactions)
    }

    /// Why the broker is still needed, if it is.
    #[must_use]
    pub fn reason(self) -> Option<&'static str> {
        match (self.timers > 0, self.transactions > 0) {
            (true, true) => Some("timer messages are pending and transactions are open"),
            (true, false) => Some("timer messages are pending"),
            (false, true) => Some("transactions are open"),
            (false, false) => None,
        }
    }
}

impl BrokerRuntime {
    /// The undelivered messages of one topic, or of all. Java brokers report none.
    #[must_use]
    pub fn undelivered(&self, topic: Option<&TopicName>) -> Undelivered {
        let counts =
            |name: &str| name.is_empty() || topic.is_none_or(|topic| topic.as_str() == name);
        let sum = |by_topic: &BTreeMap<String, i64>| {
            let rows = by_topic.iter().filter(|(name, _)| counts(name));
            rows.fold(0_i64, |sum, (_, count)| sum.saturating_add(*count))
        };
        Undelivered {
            timers: sum(&self.pending_timers),
            transactions: sum(&self.open_transactions),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_counts_its_own_messages_and_those_of_unknown_topics() {
        let mut keys = rmq_protocol::body::KvTable::default();
        for (key, count) in [
            ("pendingTimers_a", 1),
            ("pendingTimers_ab", 2),
            ("pendingTimers_", 4),
        ] {
            keys.table.insert(key.into(), count.to_string());
        }
        let runtime = BrokerRuntime::from(&keys);
        let topic = TopicName::parse("a").unwrap();
        assert_eq!(runtime.undelivered(Some(&topic)).timers, 5);
        assert_eq!(runtime.undelivered(None).total(), 7);
    }
}
