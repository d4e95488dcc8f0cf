//! The proxy's copy of the lite topics that one client subscribes to.
//!
//! Masters keep these sets in memory, and clients repeat them only every 30 s. The copy lets the proxy give a set to a
//! new master at once.
//!
//! **Invariant:** a name enters the copy only after a broker has accepted it, so the brokers' limits bound its size.

use std::collections::{BTreeSet, HashMap};

use rmq_protocol::body::{LiteAction, LiteClientInfo, LiteSubscription};
use rmq_types::{Moment, light};

/// Clients update their own sets only after the response to a change. A whole set that they send within this time
/// may still lack that change.
const RECENT_MILLIS: u64 = 3_000;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct LiteSet {
    names: BTreeSet<String>,
    /// Whether the names are known to be all of the client's.
    is_whole: bool,
    /// When each recently changed name was added or removed.
    changed: HashMap<String, Moment>,
}

impl LiteSet {
    pub(crate) fn names(&self) -> &BTreeSet<String> {
        &self.names
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// Adds the changes that a client's whole set may have crossed on its way.
    pub(crate) fn amend(&mut self, whole: &mut BTreeSet<String>, now: Moment) {
        self.forget_changes(now);
        for name in self.changed.keys() {
            if self.names.contains(name) {
                whole.insert(name.clone());
            } else {
                whole.remove(name);
            }
        }
    }

    /// Forgets the changes that the client has had time to note.
    pub(crate) fn forget_changes(&mut self, now: Moment) {
        self.changed.retain(|_, at| now.since(*at) < RECENT_MILLIS);
    }

    /// Notes a change that brokers have made.
    pub(crate) fn apply(&mut self, change: LiteSubscription, now: Moment) {
        match change.action {
            LiteAction::PartialAdd => {
                for name in change.lite_topic_set {
                    self.names.insert(name.clone());
                    self.changed.insert(name, now);
                }
            }
            LiteAction::PartialRemove => {
                for name in &change.lite_topic_set {
                    self.remove(name, now);
                }
            }
            LiteAction::CompleteAdd => self.replace(change.lite_topic_set),
            LiteAction::CompleteRemove => *self = Self::default(),
        }
    }

    /// The client has unsubscribed, or was displaced.
    pub(crate) fn remove(&mut self, name: &str, now: Moment) {
        if let Some(name) = self.names.take(name) {
            self.changed.insert(name, now);
        }
    }

    /// Takes the client's whole set.
    pub(crate) fn replace(&mut self, names: BTreeSet<String>) {
        (self.names, self.is_whole) = (names, true);
    }

    /// Whether a broker's count and sample are those of this copy.
    pub(crate) fn matches(&self, info: &LiteClientInfo) -> bool {
        self.is_whole
            && usize::try_from(info.lite_topic_count) == Ok(self.names.len())
            && reported(info).all(|name| self.names.contains(name))
    }
}

/// The lite topics in a broker's report, which names their light queues.
pub(crate) fn reported(info: &LiteClientInfo) -> impl Iterator<Item = &str> {
    let queues = info.lite_topic_set.iter();
    queues.filter_map(|queue| Some(light::split(queue)?.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    const T0: Moment = Moment::from_millis(0);

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn a_whole_set_that_crossed_a_change_does_not_undo_it() {
        let mut copy = LiteSet::default();
        copy.replace(set(&["kept", "removed"]));
        copy.remove("removed", T0);
        let added = LiteSubscription {
            lite_topic_set: set(&["added"]),
            ..LiteSubscription::default()
        };
        copy.apply(added, T0);
        for (after, expected) in [
            (RECENT_MILLIS - 1, ["added", "kept"]),
            (RECENT_MILLIS, ["kept", "removed"]),
        ] {
            let mut whole = set(&["kept", "removed"]);
            copy.amend(&mut whole, T0.plus_millis(after));
            assert_eq!(whole, set(&expected));
        }
    }

    #[test]
    fn a_report_matches_only_with_the_same_count_and_no_other_name() {
        let mut copy = LiteSet::default();
        copy.replace(set(&["a", "b"]));
        for (count, queue, matches) in [(2, "a", true), (3, "a", false), (2, "c", false)] {
            let info = LiteClientInfo {
                lite_topic_count: count,
                lite_topic_set: [light::lite_queue("t", queue)].into(),
                ..LiteClientInfo::default()
            };
            assert_eq!(copy.matches(&info), matches);
        }
    }
}
