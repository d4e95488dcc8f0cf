//! What debug builds assert about the checkpoints of a queue. Each function here reads all of them.

use super::{CheckpointBuffer, Place};
use crate::checkpoint::{Checkpoint, MESSAGES_MAX, Saved, bits};

impl CheckpointBuffer {
    /// A measure of the work of one full check.
    pub(crate) fn check_cost(&self) -> usize {
        self.ranges.len() + self.singles.len() + self.in_flight
    }

    /// Asserts that the counters, which the limits and the mark rely on, agree with the checkpoints.
    pub(crate) fn check_counters(&self) {
        let mut in_flight = 0;
        let mut unsaved = 0;
        for (_, one) in self.checkpoints() {
            in_flight += one.claimed().count_ones() as usize;
            unsaved += usize::from(one.saved != Saved::Yes && !one.is_complete());
        }
        let buried = self.ranges.iter().filter(|one| one.is_buried()).count();
        assert_eq!(
            self.in_flight, in_flight,
            "the messages in flight are miscounted"
        );
        assert_eq!(
            self.unsaved, unsaved,
            "the checkpoints without a record are miscounted"
        );
        assert_eq!(self.buried, buried, "the unused slots are miscounted");
    }

    /// Asserts that each message in flight has exactly one claim, and that a crash would not lose the message while
    /// the group's offset is `committed`.
    pub(crate) fn check_claims(&self, committed: u64) {
        assert!(
            self.ranges.iter().is_sorted_by_key(|one| one.start),
            "the checkpoints are out of order"
        );
        for (place, one) in self.checkpoints() {
            assert!(
                one.count() as usize <= MESSAGES_MAX
                    && one.offsets(one.all()).is_sorted_by(|a, b| a < b),
                "a checkpoint has too many messages, or they do not ascend"
            );
            for index in bits(one.claimed()) {
                let offset = one.offset_of(index);
                assert_eq!(
                    self.claim(offset),
                    Some((place, index)),
                    "message {offset} has two claims, or an ack would not find its claim"
                );
                assert!(
                    offset >= committed || self.has_record(offset, one),
                    "the committed offset has passed message {offset}, which only memory holds"
                );
            }
            for offset in one.offsets(one.moved) {
                assert!(
                    matches!(self.claim(offset), Some((Place::Single(_), _))),
                    "message {offset} has lost its claim in a change of its invisible time"
                );
            }
        }
    }

    /// Whether a record of the revive topic holds the message at `offset`, which `claim` has in flight. After a change
    /// of its invisible time, that may be the record of an earlier claim.
    fn has_record(&self, offset: u64, claim: &Checkpoint) -> bool {
        let range = self.range_index(offset).map(|index| &self.ranges[index]);
        let keeps_it = |range: &Checkpoint| {
            let index = range.index_of(offset);
            range.saved == Saved::Yes && index.is_some_and(|index| range.moved >> index & 1 == 1)
        };
        claim.saved == Saved::Yes
            || self.superseded.contains_key(&offset)
            || range.is_some_and(keeps_it)
    }
}
