//! Puts the lite topics of the load before the history checker, each as a queue of its own.
//!
//! **Invariant:** the response to a send names a place in the parent only. So the parent's queues say where a
//! message belongs in its lite topic, and the light index and the consumer are both judged by that.

use super::calls::{LIMIT, Lite};
use super::reader::Reader;
use crate::poll::until_done;
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::history::{Ack, History, Seen, judge_in_order};
use crate::suite::fixtures::load::Shared;
use crate::suite::fixtures::verdict::{read_queues, refuse_faults};
use crate::suite::fixtures::wire::{LITE_TOPICS, TOPIC, lite_name, lite_of};
use anyhow::Context as _;
use std::collections::HashMap;

/// The offset of a message that the parent does not have.
const NOWHERE: i64 = -1;

/// Judges what these members hold and what the consumer has received. The load may go on meanwhile.
/// Returns the lite topics' messages.
pub(super) fn judge(
    group: &Group,
    shared: &Shared,
    reader: &mut Reader,
    members: &[String],
) -> anyhow::Result<Vec<Seen>> {
    let acknowledged = reader.catch_up(shared, LIMIT)?;
    let acks = shared.history().acks[..acknowledged].to_vec();
    let delivered: Vec<_> = reader.deliveries()?.iter().map(|it| it.number).collect();
    let mut stored = Vec::new();
    for member in members {
        // A replica learns a moment after the consumer what is confirmed.
        stored = until_done(LIMIT, "a member that has what clients saw", || {
            let stored = read_lite_topics(group, member)?;
            let parent = group.runtime.block_on(read_queues(&group.wire, member))?;
            refuse_faults(judge_in_order(
                &history(&acks, &delivered, &parent),
                &stored,
            ))?;
            Ok(stored)
        })
        .with_context(|| format!("the lite topics of {member}"))?;
    }
    Ok(stored)
}

/// The group's offset in each lite topic of the load, as a member has it.
pub(super) fn offsets(group: &Group, member: &str) -> anyhow::Result<Vec<i64>> {
    let offset = |index| {
        let name = &lite_name(index);
        group.lite_offset(
            member,
            Lite {
                parent: TOPIC,
                name,
            },
        )
    };
    (0..LITE_TOPICS).map(offset).collect()
}

fn read_lite_topics(group: &Group, member: &str) -> anyhow::Result<Vec<Seen>> {
    let mut stored = Vec::new();
    for index in 0..LITE_TOPICS {
        let name = &lite_name(index);
        let entries = group.read_lite(
            member,
            Lite {
                parent: TOPIC,
                name,
            },
        )?;
        stored.extend(entries.into_iter().map(|entry| Seen {
            queue: index,
            offset: entry.offset,
            number: entry.number.filter(|number| lite_of(*number) == index),
        }));
    }
    Ok(stored)
}

/// What clients saw, with the places that the messages must have in their lite topics.
fn history(acks: &[Ack], delivered: &[u64], parent: &[Seen]) -> History {
    let (mut ends, mut offsets) = ([0; LITE_TOPICS as usize], HashMap::new());
    for number in parent.iter().filter_map(|seen| seen.number) {
        let end = &mut ends[usize::from(lite_of(number))];
        offsets.insert(number, *end);
        *end += 1;
    }
    let offset_of = |number| offsets.get(&number).copied().unwrap_or(NOWHERE);
    let ack = |ack: &Ack| Ack {
        queue: lite_of(ack.number),
        offset: offset_of(ack.number),
        ..ack.clone()
    };
    let seen = |&number: &u64| Seen {
        queue: lite_of(number),
        offset: offset_of(number),
        number: Some(number),
    };
    History {
        acks: acks.iter().map(ack).collect(),
        consumed: delivered.iter().map(seen).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::fixtures::history::Fault;

    /// Three messages of the first lite topic.
    const SENT: [u64; 3] = [0, 8, 16];

    fn faults(delivered: &[u64], indexed: &[u64]) -> Vec<Fault> {
        let queue = |numbers: &[u64]| -> Vec<_> {
            let seen = |(offset, &number)| Seen {
                queue: 0,
                offset,
                number: Some(number),
            };
            (0..).zip(numbers).map(seen).collect()
        };
        let acks = SENT.map(|number| Ack {
            number,
            queue: 0,
            offset: 0,
            physical: 0,
            broker: String::new(),
            began: 0,
            ended: 0,
        });
        // Message 4 is in the same queue of the parent, and in another lite topic.
        let history = history(&acks, delivered, &queue(&[0, 4, 8, 16]));
        judge_in_order(&history, &queue(indexed)).0
    }

    #[test]
    fn a_consumer_may_get_messages_again_but_not_ahead_of_their_turn() {
        assert_eq!(faults(&[0, 8, 0, 8, 16], &SENT), []);
        let early = Fault::Reordered {
            queue: 0,
            offset: 2,
            expected: 1,
        };
        assert_eq!(faults(&[0, 16, 8], &SENT), [early]);
    }

    #[test]
    fn an_index_that_lacks_or_swaps_messages_of_the_parent_is_found() {
        for indexed in [&[0, 8][..], &[0, 16, 8]] {
            let found = faults(&SENT, indexed);
            assert!(matches!(found[0], Fault::Lost { .. }), "{found:?}");
        }
    }
}
