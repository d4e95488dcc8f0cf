//! The store times that the last scrape read for the ages of backlogs. Pure.
//!
//! Each costs a read of a queue's file and one of the log, and a group that stands still needs the same ones again.
//!
//! **Invariant:** it holds only what the current scrape or the one before it has asked for.

use rmq_types::{MasterEpoch, Timestamp};
use rustc_hash::FxHashMap;

/// An offset names the same message for as long as this stays the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Generation {
    pub(crate) topic_deletions: u64,
    /// A new master may truncate the log.
    pub(crate) epoch: Option<MasterEpoch>,
}

/// A queue's id, and an offset in it.
type Position = (u32, i64);
type ByTopic = FxHashMap<Box<str>, FxHashMap<Position, Timestamp>>;

#[derive(Debug, Default)]
pub(crate) struct StoreTimes {
    generation: Generation,
    previous: ByTopic,
    current: ByTopic,
}

impl StoreTimes {
    pub(crate) fn begin_scrape(&mut self, generation: Generation) {
        self.previous = std::mem::take(&mut self.current);
        if std::mem::replace(&mut self.generation, generation) != generation {
            self.previous = ByTopic::default();
        }
    }

    pub(crate) fn end_scrape(&mut self) {
        self.previous = ByTopic::default();
    }

    /// Calls `read` unless the time is known.
    pub(crate) fn get_or_read(
        &mut self,
        topic: &str,
        position: Position,
        read: impl FnOnce() -> Option<Timestamp>,
    ) -> Option<Timestamp> {
        let known_in = |times: &ByTopic| times.get(topic)?.get(&position).copied();
        let known = known_in(&self.current).or_else(|| known_in(&self.previous));
        let time = known.or_else(read)?;
        let of_topic = self.current.entry(topic.into()).or_default();
        of_topic.insert(position, time);
        Some(time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of reads of a scrape that asks for these offsets.
    fn reads(times: &mut StoreTimes, topic_deletions: u64, offsets: &[i64]) -> usize {
        times.begin_scrape(Generation {
            topic_deletions,
            epoch: None,
        });
        let mut reads = 0;
        for &offset in offsets {
            let stored = Some(Timestamp::from_millis(offset));
            let read = || {
                reads += 1;
                stored
            };
            assert_eq!(times.get_or_read("T", (0, offset), read), stored);
        }
        times.end_scrape();
        reads
    }

    #[test]
    fn a_scrape_reads_only_the_times_that_the_last_one_did_not_need() {
        let mut times = StoreTimes::default();
        assert_eq!(reads(&mut times, 0, &[1, 2, 1]), 2);
        assert_eq!(reads(&mut times, 0, &[1, 2, 3]), 1);
        assert_eq!(reads(&mut times, 0, &[1]), 0);
        assert_eq!(reads(&mut times, 0, &[1, 2]), 1);
    }

    #[test]
    fn times_are_read_again_after_a_topic_was_deleted() {
        let mut times = StoreTimes::default();
        reads(&mut times, 0, &[1, 2]);
        assert_eq!(reads(&mut times, 1, &[1, 2]), 2);
    }
}
