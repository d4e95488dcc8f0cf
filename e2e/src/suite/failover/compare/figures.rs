//! What a change of master cost the clients, and who is ahead.
//!
//! **Invariant:** pure; every figure comes from what clients saw, none from what a server says of itself.

use crate::suite::fixtures::history::Ack;
use std::collections::HashSet;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// The official producer waits so long for an answer, in microseconds.
const CLIENT_WAITS: u64 = 3_000_000;

/// The cost of one change of master.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Cost {
    /// The longest time in which no send was acknowledged.
    pub(super) pause: Duration,
    /// Whether another master took sends in the end.
    pub(super) ended: bool,
    /// Acknowledged messages that the last master does not have.
    pub(super) lost: usize,
    /// Those of them whose answer the official producer would not have waited for.
    pub(super) late: usize,
}

impl Cost {
    /// Counts what is lost of these.
    pub(super) fn count_lost(&mut self, acks: &[Ack], stored: &HashSet<u64>) {
        for ack in acks.iter().filter(|ack| !stored.contains(&ack.number)) {
            self.lost += 1;
            self.late += usize::from(ack.ended - ack.began > CLIENT_WAITS);
        }
    }

    pub(super) fn is_ahead_of(&self, other: &Self) -> bool {
        self.ended && self.lost == 0 && self.pause < other.pause
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let over = if self.ended { "" } else { "over " };
        write!(f, "{over}{} ms, {} lost", self.pause.as_millis(), self.lost)?;
        if self.late > 0 {
            write!(f, " ({} late)", self.late)?;
        }
        Ok(())
    }
}

/// The longest part of a time in which no send was acknowledged.
pub(in crate::suite) fn longest_pause(acks: &[Ack], during: &Range<u64>) -> Duration {
    let ends = acks.iter().map(|ack| ack.ended);
    let mut moments: Vec<u64> = ends.filter(|end| during.contains(end)).collect();
    moments.extend([during.start, during.end]);
    moments.sort_unstable();
    let pairs = moments.iter().zip(moments.iter().skip(1));
    Duration::from_micros(pairs.map(|(one, next)| next - one).max().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ack(ended: u64) -> Ack {
        Ack {
            number: ended,
            queue: 0,
            offset: 0,
            physical: 0,
            broker: String::new(),
            began: 0,
            ended,
        }
    }

    #[test]
    fn a_pause_lies_between_two_answers_or_at_an_end_of_the_time() {
        let acks = [1, 150, 110, 160].map(ack);
        let pauses = [100..170, 100..900, 10..170];
        let pauses = pauses.map(|during| longest_pause(&acks, &during).as_micros());
        assert_eq!(pauses, [40, 740, 100]);
    }

    #[test]
    fn who_loses_a_message_is_not_ahead_however_fast() {
        let [mut fast, slow] = [1, 9].map(|millis| Cost {
            pause: Duration::from_millis(millis),
            ended: true,
            ..Cost::default()
        });
        assert!(fast.is_ahead_of(&slow) && !slow.is_ahead_of(&fast));
        fast.count_lost(&[1, 2, CLIENT_WAITS + 1].map(ack), &HashSet::from([1]));
        assert_eq!(fast.to_string(), "1 ms, 2 lost (1 late)");
        assert!(!fast.is_ahead_of(&slow));
    }
}
