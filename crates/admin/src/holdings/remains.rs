//! The verdict on a list of holdings: what stands in the way of taking that part of a broker away.
//!
//! **Invariant:** pure. An item that could not be counted stands in the way unless its whole kind was given up.

use std::{collections::BTreeMap, fmt};

use rmq_protocol::body::{Holding, HoldingKind, Holdings};

use crate::Answers;

/// A sentence names this many items, and counts the others.
const NAMED_MAX: usize = 3;

/// What would be lost. It displays as a phrase such as `20 unread messages of orders for billing`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Remains {
    /// Those that are unknown come first, and then the kinds in their order.
    pub items: Vec<Holding>,
}

impl Remains {
    /// Everything that is neither consumed nor of a kind that was given up.
    #[must_use]
    pub fn of(holdings: &Holdings, given_up: &[HoldingKind]) -> Self {
        let matters = |it: &&Holding| {
            it.messages != Some(0)
                && it.kind != HoldingKind::Consumed
                && !given_up.contains(&it.kind)
        };
        let mut items: Vec<_> = holdings.items.iter().filter(matters).cloned().collect();
        items.sort_by_key(|it| (it.messages.is_some(), it.kind));
        Self { items }
    }

    /// The sum over several brokers, with nothing given up. A broker that failed counts as unknown.
    #[must_use]
    pub fn of_all(answers: &Answers<Holdings>) -> Self {
        let gaps = answers.gaps().into_iter();
        let unknown = gaps.map(|gap| Holding::unknown(HoldingKind::Other, gap.to_string()));
        let known = answers.successes().flat_map(|(_, it)| it.items.clone());
        let mut items: Vec<_> = unknown.chain(known).collect();
        items.sort();
        items.dedup_by(|next, sum| {
            let is_alike = (next.kind, &next.topic, &next.group, &next.problem)
                == (sum.kind, &sum.topic, &sum.group, &sum.problem);
            if is_alike {
                sum.messages = sum
                    .messages
                    .zip(next.messages)
                    .map(|(a, b)| a.saturating_add(b));
            }
            is_alike
        });
        Self::of(
            &Holdings {
                items,
                newest_at: None,
            },
            &[],
        )
    }

    /// Whether it is certain that nothing would be lost.
    #[must_use]
    pub fn is_clear(&self) -> bool {
        self.items.is_empty()
    }

    /// The sum of the known counts. Zero does not mean [`Self::is_clear`].
    #[must_use]
    pub fn messages(&self) -> u64 {
        let counts = self.items.iter().filter_map(|it| it.messages);
        counts.fold(0, u64::saturating_add)
    }

    /// The consumer group for which most messages are held.
    #[must_use]
    pub fn slowest_group(&self) -> Option<&str> {
        let mut sums = BTreeMap::<&str, u64>::new();
        for item in &self.items {
            if let Some((group, messages)) = item.group.as_deref().zip(item.messages) {
                let sum = sums.entry(group).or_default();
                *sum = sum.saturating_add(messages);
            }
        }
        Some(sums.into_iter().max_by_key(|(_, sum)| *sum)?.0)
    }
}

fn describe(item: &Holding, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let (noun, ending) = match item.kind {
        HoldingKind::Unread => ("unread message", ""),
        HoldingKind::InFlight => ("unacknowledged message", ""),
        HoldingKind::Retry => ("message", " to retry"),
        HoldingKind::Delayed => ("delayed message", ""),
        HoldingKind::Timer => ("pending timer message", ""),
        HoldingKind::Transaction => ("open transaction", ""),
        HoldingKind::Light => ("unread message", " in light queues"),
        HoldingKind::LightNoReader => ("message", " in light queues without a subscriber"),
        HoldingKind::NoReader => ("message", " that no consumer group reads"),
        HoldingKind::DeadLetter => ("dead letter", ""),
        HoldingKind::History => ("message", " retained as history"),
        HoldingKind::Consumed => ("consumed message", ""),
        HoldingKind::Other => ("message", ""),
    };
    match item.messages {
        Some(1) => write!(f, "1 {noun}")?,
        Some(count) => write!(f, "{count} {noun}s")?,
        None => write!(f, "an unknown number of {noun}s")?,
    }
    if !item.topic.is_empty() {
        write!(f, " of {}", item.topic)?;
    }
    f.write_str(ending)?;
    if let Some(group) = &item.group {
        write!(f, " for {group}")?;
    }
    match &item.problem {
        Some(problem) => write!(f, " ({problem})"),
        None => Ok(()),
    }
}

impl fmt::Display for Remains {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_clear() {
            return f.write_str("nothing");
        }
        for (index, item) in self.items.iter().take(NAMED_MAX).enumerate() {
            f.write_str(if index == 0 { "" } else { ", " })?;
            describe(item, f)?;
        }
        match self.items.len().saturating_sub(NAMED_MAX) {
            0 => Ok(()),
            1 => f.write_str(" and 1 more item"),
            more => write!(f, " and {more} more items"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remains(json: &str, given_up: &[HoldingKind]) -> Remains {
        Remains::of(&Holdings::from_json(json.as_bytes()).unwrap(), given_up)
    }

    #[test]
    fn only_what_was_consumed_or_given_up_may_go() {
        let list = r#"{"items":[{"kind":"Consumed","topic":"a","messages":9},
            {"kind":"DeadLetter","topic":"%DLQ%g","messages":1},
            {"kind":"Unread","topic":"a","group":"g","messages":20}]}"#;
        let all = remains(list, &[]);
        let phrase = "20 unread messages of a for g, 1 dead letter of %DLQ%g";
        assert_eq!(all.to_string(), phrase);
        assert_eq!((all.messages(), all.slowest_group()), (21, Some("g")));
        assert!(remains(list, &[HoldingKind::DeadLetter, HoldingKind::Unread]).is_clear());
    }

    #[test]
    fn an_absent_list_an_absent_count_and_a_later_kind_are_never_nothing() {
        assert!(Holdings::from_json(b"{}").is_err());
        let uncounted = remains(r#"{"items":[{"kind":"Timer","problem":"busy"}]}"#, &[]);
        let phrase = "an unknown number of pending timer messages (busy)";
        assert_eq!(uncounted.to_string(), phrase);
        assert!(!remains(r#"{"items":[{"kind":"Later","messages":2}]}"#, &[]).is_clear());
    }
}
