//! When a topic that was closed on a broker group has left it.
//!
//! **Invariant:** pure. It has not while anything of it there is unconsumed, or may still come: brokers,
//! like Java's, take sends to a closed topic from a producer with an old route, and delayed messages that they
//! accepted before.

use rmq_admin::{BrokerRuntime, Undelivered};
use rmq_operator_api::DurationText;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

const DAY: Duration = Duration::from_hours(24);

/// What a group has of a topic that it takes no more sends for.
#[derive(Clone, Debug, Default)]
pub(super) struct Remains {
    /// Messages that are not consumed, by consumer group; empty where nobody reads the topic.
    pub(super) unread: BTreeMap<String, i64>,
    /// Messages that are stored.
    pub(super) stored: i64,
    /// Time since it was closed, or since its newest message came if that is less.
    pub(super) quiet_for: Duration,
    /// The longest delay of any message that waits on that broker; nobody can say of which topic it is.
    pub(super) longest_delay: Duration,
    /// Its timer messages and open transactions.
    pub(super) undelivered: Undelivered,
}

/// What a topic waits for before it has left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    Consumers { group: String },
    Retention,
    Producers,
    DelayedMessages,
    Undelivered(&'static str),
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Consumers { group } => write!(f, "{group} has not consumed all messages"),
            Self::Retention => {
                f.write_str("no consumer group reads the topic, so its messages must expire first")
            }
            Self::Undelivered(reason) => f.write_str(reason),
            Self::Producers => f.write_str("producers may still have the old route"),
            Self::DelayedMessages => {
                f.write_str("delayed messages for the topic may still be pending")
            }
        }
    }
}

impl Remains {
    /// Messages that somebody has still to read.
    pub(super) fn messages(&self) -> i64 {
        let unread = self.unread.values().copied().max().unwrap_or(self.stored);
        unread.saturating_add(self.undelivered.total())
    }

    /// None when it has left; producers send by an old route for `quiet_period` at most.
    pub(super) fn wait(&self, quiet_period: Duration) -> Option<Wait> {
        if let Some(reason) = self.undelivered.reason() {
            return Some(Wait::Undelivered(reason));
        }
        // The first by name, so that the words do not change while two of them race.
        if let Some((group, _)) = self.unread.iter().find(|(_, left)| **left > 0) {
            let group = group.clone();
            Some(Wait::Consumers { group })
        } else if self.unread.is_empty() && self.stored > 0 {
            Some(Wait::Retention)
        } else if self.quiet_for < quiet_period {
            Some(Wait::Producers)
        } else if self.quiet_for < quiet_period.saturating_add(self.longest_delay) {
            Some(Wait::DelayedMessages)
        } else {
            None
        }
    }
}

/// The longest of the `levels` (`messageDelayLevel`) at which messages wait, by a broker's runtime figures. One
/// that cannot be read is endless.
pub(super) fn longest_delay(levels: &str, runtime: &BrokerRuntime) -> Duration {
    let levels: Vec<&str> = levels.split_whitespace().collect();
    let waiting = runtime.delayed.iter().filter(|(_, left)| **left != Some(0));
    let delay = |level: usize| {
        let text = levels.get(level.checked_sub(1)?)?;
        match text.strip_suffix('d') {
            Some(days) => DAY.checked_mul(days.parse().ok()?),
            None => Some(DurationText::parse(text).ok()?.get()),
        }
    };
    let delays = waiting.map(|(level, _)| delay(*level).unwrap_or(Duration::MAX));
    delays.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTES_KEPT: Duration = Duration::from_secs(40);

    fn consumed() -> Remains {
        Remains {
            unread: [("billing".to_owned(), 0)].into(),
            stored: 100,
            quiet_for: ROUTES_KEPT,
            longest_delay: Duration::ZERO,
            undelivered: Undelivered::default(),
        }
    }

    #[test]
    fn a_topic_has_left_when_it_is_consumed_and_nothing_more_can_come() {
        assert_eq!(consumed().wait(ROUTES_KEPT), None);
        let with = |change: fn(&mut Remains)| {
            let mut remains = consumed();
            change(&mut remains);
            remains.wait(ROUTES_KEPT)
        };
        let group = "audit".to_owned();
        assert_eq!(
            with(|it| it.unread.extend([("audit".to_owned(), 1)])),
            Some(Wait::Consumers { group })
        );
        assert_eq!(
            with(|it| it.undelivered.timers = 1),
            Some(Wait::Undelivered("timer messages are pending"))
        );
        assert_eq!(with(|it| it.unread.clear()), Some(Wait::Retention));
        assert_eq!(with(|it| it.quiet_for /= 2), Some(Wait::Producers));
        assert_eq!(
            with(|it| it.longest_delay = DAY),
            Some(Wait::DelayedMessages)
        );
        assert_eq!(
            with(|it| (it.unread, it.stored) = (BTreeMap::new(), 0)),
            None
        );
    }

    #[test]
    fn only_delay_levels_at_which_messages_wait_are_waited_for() {
        let of = |figures: &[(u8, &str)]| {
            let figure = |(level, offsets): &(u8, &str)| {
                let key = format!("scheduleMessageOffset_{level}");
                (key, (*offsets).to_owned())
            };
            let table = figures.iter().map(figure).collect();
            longest_delay("1s 2m 3d", &(&rmq_protocol::body::KvTable { table }).into())
        };
        assert_eq!(of(&[]), Duration::ZERO);
        assert_eq!(of(&[(1, "0,4"), (2, "3,4"), (3, "9,9")]).as_secs(), 120);
        assert_eq!(of(&[(3, "8,9")]), DAY * 3);
        assert_eq!(of(&[(4, "8,9")]), Duration::MAX);
    }
}
