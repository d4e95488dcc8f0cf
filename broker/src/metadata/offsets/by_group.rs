//! The topics of each group. Offsets are stored by topic, so listing all groups would otherwise take quadratic time.
//!
//! **Invariant:** it has exactly the pairs that have a row in the table.

use std::{collections::BTreeSet, ops::Bound};

/// A group and a topic.
type Pair = (Box<str>, Box<str>);

/// Pairs of a group and a topic.
#[derive(Debug, Default)]
pub(super) struct ByGroup(BTreeSet<Pair>);

impl ByGroup {
    pub(super) fn add(&mut self, topic: &str, group: &str) {
        self.0.insert((group.into(), topic.into()));
    }

    pub(super) fn remove(&mut self, topic: &str, group: &str) {
        self.0.remove(&(group.into(), topic.into()));
    }

    /// Up to `count` pairs that follow `last`, or else the first ones.
    pub(super) fn after(&self, last: Option<&Pair>, count: usize) -> Vec<Pair> {
        let start = last.map_or(Bound::Unbounded, Bound::Excluded);
        let rest = self.0.range::<Pair, _>((start, Bound::Unbounded));
        rest.take(count).cloned().collect()
    }

    /// Sorted.
    pub(super) fn topics_of(&self, group: &str) -> impl Iterator<Item = &str> {
        let first: Pair = (group.into(), "".into());
        let from = self.0.range(first..);
        from.map_while(move |(owner, topic)| (**owner == *group).then_some(&**topic))
    }
}

#[cfg(test)]
mod tests {
    use crate::metadata::{OffsetTable, UNKNOWN_READERS};

    #[test]
    fn the_index_follows_every_way_in_which_a_row_comes_and_goes() {
        let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [master, replica] = folders
            .each_ref()
            .map(|it| OffsetTable::open(it.path(), Box::new(())).unwrap());
        for (topic, group) in [("u", "g"), ("t", "g"), ("t", "g2"), ("t", UNKNOWN_READERS)] {
            master.commit(topic, group, 0, 1);
        }
        replica.commit("old", "g", 0, 1);
        replica.take_over(master.snapshot());
        assert_eq!(replica.topics_of("g"), ["t", "u"]);
        master.note_changes();
        master.remove_topic("u");
        master.remove_group("g2");
        master.note_readers_known("t");
        replica.follow(master.take_news(10).unwrap());
        for table in [master, replica] {
            assert_eq!(table.topics_of("g"), ["t"]);
            assert_eq!(table.lock().by_group.0.len(), 1);
        }
    }
}
