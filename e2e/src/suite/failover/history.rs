//! What clients saw, and whether it can be true of one log that was never lost.
//!
//! **Invariant:** pure, and the one place that decides. What was acknowledged is stored in its place and
//! was consumed; offsets are dense; a message is nowhere twice; in each epoch one broker alone
//! acknowledged; and nobody acknowledged a send that began after a later epoch had begun to.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt;

/// Faults that are kept; more are only counted.
const FAULTS_MAX: usize = 40;

/// A send that was answered with success.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ack {
    /// The message's own number.
    pub(super) number: u64,
    pub(super) queue: u8,
    /// Its place in the queue.
    pub(super) offset: i64,
    /// Its place in the log.
    pub(super) physical: i64,
    /// Who answered.
    pub(super) broker: String,
    /// When the send left and when its answer came, in microseconds of one clock.
    pub(super) began: u64,
    pub(super) ended: u64,
}

/// A message that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) queue: u8,
    pub(super) offset: i64,
    /// None if the body is none of ours.
    pub(super) number: Option<u64>,
}

/// Everything that clients saw.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    pub(super) acks: Vec<Ack>,
    /// What the consumer got, in its order.
    pub(super) consumed: Vec<Seen>,
}

/// What the last master has.
#[derive(Debug, Default)]
pub(super) struct Final {
    /// Every queue from its beginning to its end.
    pub(super) stored: Vec<Seen>,
    /// Epochs by the place in the log where they begin.
    pub(super) epochs: BTreeMap<i64, i32>,
}

/// Something that must not be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// Acknowledged, and another message or none is there.
    Lost { ack: Ack, instead: Option<u64> },
    /// Two places of one message.
    Twice { number: u64 },
    /// A place without a message.
    Gap { queue: u8, offset: i64 },
    /// A body that nobody sent.
    Broken { queue: u8, offset: i64 },
    /// Acknowledged, and the consumer never got it.
    NotConsumed { queue: u8, offset: i64 },
    /// The consumer got something else than what is there.
    Changed { seen: Seen, now: Option<u64> },
    /// The consumer got a message before an earlier one of its queue.
    Reordered {
        queue: u8,
        offset: i64,
        expected: i64,
    },
    /// Two brokers acknowledged in one epoch.
    TwoMasters {
        epoch: i32,
        brokers: BTreeSet<String>,
    },
    /// An older epoch's master acknowledged a send that began after a newer one was at work.
    Overtaken { ack: Ack, epoch: i32, newer: i32 },
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lost { ack, instead } => {
                let (number, queue, offset, broker) =
                    (ack.number, ack.queue, ack.offset, &ack.broker);
                write!(
                    f,
                    "message {number} was acknowledged by {broker} at queue {queue} offset {offset}, "
                )?;
                match instead {
                    Some(other) => write!(f, "and message {other} is there"),
                    None => f.write_str("and nothing is there"),
                }
            }
            Self::Twice { number } => write!(f, "message {number} is stored twice"),
            Self::Gap { queue, offset } => {
                write!(f, "queue {queue} has nothing at offset {offset}")
            }
            Self::Broken { queue, offset } => {
                write!(
                    f,
                    "queue {queue} offset {offset} has a body that nobody sent"
                )
            }
            Self::NotConsumed { queue, offset } => {
                write!(
                    f,
                    "queue {queue} offset {offset} was acknowledged and never consumed"
                )
            }
            Self::Changed { seen, now } => write!(
                f,
                "the consumer got message {:?} at queue {} offset {}, where {now:?} is now",
                seen.number, seen.queue, seen.offset
            ),
            Self::Reordered {
                queue,
                offset,
                expected,
            } => write!(
                f,
                "the consumer got offset {offset} of queue {queue} before offset {expected}"
            ),
            Self::TwoMasters { epoch, brokers } => {
                write!(f, "in epoch {epoch} {brokers:?} all acknowledged sends")
            }
            Self::Overtaken { ack, epoch, newer } => write!(
                f,
                "{} acknowledged message {} in epoch {epoch}, though its send began after epoch \
                 {newer} was at work",
                ack.broker, ack.number
            ),
        }
    }
}

/// Every fault, at most 40, and how many there are.
pub(super) fn judge(history: &History, last: &Final) -> (Vec<Fault>, usize) {
    let mut faults = queues(history, &last.stored);
    masters(history, last, &mut faults);
    bounded(faults)
}

/// As [`judge`], for a log whose epochs are not those of the history: a single broker's, or a restored one.
pub(super) fn judge_queues(history: &History, stored: &[Seen]) -> (Vec<Fault>, usize) {
    bounded(queues(history, stored))
}

/// As [`judge_queues`], for a consumer whose order the broker chooses. It may get a message again.
pub(super) fn judge_in_order(history: &History, stored: &[Seen]) -> (Vec<Fault>, usize) {
    let mut faults = queues(history, stored);
    let mut next = HashMap::new();
    for &Seen { queue, offset, .. } in &history.consumed {
        let next = next.entry(queue).or_insert(0);
        if offset > *next {
            faults.push(Fault::Reordered {
                queue,
                offset,
                expected: *next,
            });
        }
        *next = (offset + 1).max(*next);
    }
    bounded(faults)
}

fn queues(history: &History, all: &[Seen]) -> Vec<Fault> {
    let mut faults = Vec::new();
    let places = stored(all, &mut faults);
    for ack in &history.acks {
        let there = places.get(&(ack.queue, ack.offset)).copied().flatten();
        if there != Some(ack.number) {
            let ack = ack.clone();
            faults.push(Fault::Lost {
                ack,
                instead: there,
            });
        }
    }
    consumed(history, &places, &mut faults);
    faults
}

fn bounded(mut faults: Vec<Fault>) -> (Vec<Fault>, usize) {
    let in_all = faults.len();
    faults.truncate(FAULTS_MAX);
    (faults, in_all)
}

type Places = HashMap<(u8, i64), Option<u64>>;

fn stored(all: &[Seen], faults: &mut Vec<Fault>) -> Places {
    let mut places = Places::new();
    let mut numbers = HashSet::new();
    let mut next: BTreeMap<u8, i64> = BTreeMap::new();
    for seen in all {
        let (queue, offset) = (seen.queue, seen.offset);
        let expected = next.insert(queue, offset + 1).unwrap_or(0);
        if expected != offset {
            let offset = expected;
            faults.push(Fault::Gap { queue, offset });
        }
        match seen.number {
            None => faults.push(Fault::Broken { queue, offset }),
            Some(number) => {
                if !numbers.insert(number) {
                    faults.push(Fault::Twice { number });
                }
            }
        }
        places.insert((queue, offset), seen.number);
    }
    places
}

fn consumed(history: &History, places: &Places, faults: &mut Vec<Fault>) {
    let mut got = BTreeSet::new();
    for seen in &history.consumed {
        let place = (seen.queue, seen.offset);
        got.insert(place);
        let now = places.get(&place).copied().flatten();
        if now != seen.number {
            faults.push(Fault::Changed { seen: *seen, now });
        }
    }
    for ack in &history.acks {
        let (queue, offset) = (ack.queue, ack.offset);
        if !got.contains(&(queue, offset)) {
            faults.push(Fault::NotConsumed { queue, offset });
        }
    }
}

fn masters(history: &History, last: &Final, faults: &mut Vec<Fault>) {
    let epoch_of = |ack: &Ack| {
        let begun = last.epochs.range(..=ack.physical).next_back();
        begun.map_or(0, |(_, epoch)| *epoch)
    };
    let mut brokers: BTreeMap<i32, BTreeSet<String>> = BTreeMap::new();
    // The first acknowledgement of each epoch.
    let mut at_work: BTreeMap<i32, u64> = BTreeMap::new();
    for ack in &history.acks {
        let epoch = epoch_of(ack);
        brokers.entry(epoch).or_default().insert(ack.broker.clone());
        let first = at_work.entry(epoch).or_insert(ack.ended);
        *first = ack.ended.min(*first);
    }
    for (epoch, brokers) in brokers {
        if brokers.len() > 1 {
            faults.push(Fault::TwoMasters { epoch, brokers });
        }
    }
    for ack in &history.acks {
        let epoch = epoch_of(ack);
        let mut newer = at_work.range(epoch + 1..);
        if let Some((newer, _)) = newer.find(|(_, first)| **first < ack.began) {
            let (ack, newer) = (ack.clone(), *newer);
            faults.push(Fault::Overtaken { ack, epoch, newer });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ack(number: u64, offset: i64, broker: &str) -> Ack {
        Ack {
            number,
            queue: 0,
            offset,
            physical: offset * 100,
            broker: broker.to_owned(),
            began: number * 10,
            ended: number * 10 + 5,
        }
    }

    fn seen(number: u64, offset: i64) -> Seen {
        Seen {
            queue: 0,
            offset,
            number: Some(number),
        }
    }

    /// Two messages by `a` in epoch 1, one by `b` in epoch 2.
    fn sound() -> (History, Final) {
        let all = vec![seen(1, 0), seen(2, 1), seen(3, 2)];
        let history = History {
            acks: vec![ack(1, 0, "a"), ack(2, 1, "a"), ack(3, 2, "b")],
            consumed: all.clone(),
        };
        let last = Final {
            stored: all,
            epochs: BTreeMap::from([(0, 1), (200, 2)]),
        };
        (history, last)
    }

    fn faults(change: impl FnOnce(&mut History, &mut Final)) -> Vec<Fault> {
        let (mut history, mut last) = sound();
        change(&mut history, &mut last);
        judge(&history, &last).0
    }

    #[test]
    fn a_history_of_two_masters_one_after_the_other_is_sound() {
        assert_eq!(faults(|_, _| {}), []);
        // A message without an answer may be there.
        let unanswered = faults(|history, _| {
            history.acks.remove(1);
        });
        assert_eq!(unanswered, []);
    }

    #[test]
    fn a_lost_message_is_found_at_the_end_and_in_the_middle() {
        let lost = |fault: &Fault| matches!(fault, Fault::Lost { .. });
        let at_end = faults(|_, last| {
            last.stored.pop();
        });
        assert!(at_end.iter().any(lost), "{at_end:?}");
        let replaced = faults(|_, last| last.stored[1] = seen(9, 1));
        assert!(replaced.iter().any(lost), "{replaced:?}");
        let changed = |fault: &Fault| matches!(fault, Fault::Changed { .. });
        assert!(replaced.iter().any(changed), "{replaced:?}");
    }

    #[test]
    fn gaps_doubles_and_broken_bodies_are_found() {
        let gap = faults(|_, last| {
            last.stored.remove(1);
        });
        assert!(gap.contains(&Fault::Gap {
            queue: 0,
            offset: 1
        }));
        let twice = faults(|_, last| last.stored.push(seen(1, 3)));
        assert_eq!(twice, [Fault::Twice { number: 1 }]);
        let broken = faults(|history, last| {
            history.acks.pop();
            history.consumed.pop();
            last.stored[2].number = None;
        });
        assert_eq!(
            broken,
            [Fault::Broken {
                queue: 0,
                offset: 2
            }]
        );
    }

    #[test]
    fn a_message_that_the_consumer_missed_is_found() {
        let missed = faults(|history, _| {
            history.consumed.remove(1);
        });
        assert_eq!(
            missed,
            [Fault::NotConsumed {
                queue: 0,
                offset: 1
            }]
        );
    }

    #[test]
    fn two_masters_in_one_epoch_and_one_that_goes_on_after_another_are_found() {
        let two = faults(|history, _| history.acks[1].broker = "c".to_owned());
        assert!(matches!(two[0], Fault::TwoMasters { epoch: 1, .. }));
        let late = faults(|history, _| history.acks[1].began = 100);
        let overtaken = |fault: &Fault| {
            matches!(
                fault,
                Fault::Overtaken {
                    epoch: 1,
                    newer: 2,
                    ..
                }
            )
        };
        assert!(late.iter().any(overtaken), "{late:?}");
    }
}
