//! Dismisses dead letters, or opens them again.
//!
//! **Invariant:** only marks change, so no message is lost or delivered. Each broker takes its part whole or not at all.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::{LetterCounts, LetterRange, LetterState, MarkDismissed},
    header::{ConsumerGroupHeader, MARK_DISMISSED},
};
use rmq_types::{GroupName, system};

use crate::{
    AdminClient, Cause, Found, Gap, LetterStates, ReadError, answers::in_parallel, client::request,
    offset::wire,
};

/// What to do with the selected letters. Resent ones stay resent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LetterChange {
    /// Open ones become dismissed.
    Dismiss,
    /// Dismissed ones become open.
    Reopen,
}

impl LetterChange {
    /// The state of the letters that it changes.
    #[must_use]
    pub const fn affects(self) -> LetterState {
        match self {
            Self::Dismiss => LetterState::Open,
            Self::Reopen => LetterState::Dismissed,
        }
    }
}

/// A message that cannot be selected.
#[derive(Debug, thiserror::Error)]
pub enum SelectError {
    /// It lies in another topic.
    #[error("message {id} is not a dead letter of group {group}")]
    NotALetter {
        /// Its offset ID.
        id: String,
        /// The group.
        group: GroupName,
    },
    /// Its state could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// What a change came to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LettersChanged {
    /// How many letters have another state now.
    pub changed: i64,
    /// The brokers that did not confirm their part.
    pub gaps: Vec<Gap>,
}

/// Dead letters of one group that are to be changed together.
#[derive(Debug)]
pub struct LetterSelection {
    admin: AdminClient,
    group: GroupName,
    states: LetterStates,
    brokers: BTreeMap<String, Part>,
}

#[derive(Debug, Default)]
struct Part {
    /// By queue.
    offsets: BTreeMap<u32, BTreeSet<i64>>,
    counts: LetterCounts,
}

impl Part {
    fn ranges(&self) -> Vec<LetterRange> {
        let mut ranges: Vec<LetterRange> = Vec::new();
        for (&queue, offsets) in &self.offsets {
            for &start in offsets {
                let end = start.saturating_add(1);
                match ranges.last_mut() {
                    Some(last) if last.queue == queue && last.end == start => last.end = end,
                    _ => ranges.push(LetterRange { end, queue, start }),
                }
            }
        }
        ranges
    }
}

impl AdminClient {
    /// An empty selection of a group's dead letters.
    #[must_use]
    pub fn letter_selection(&self, group: &GroupName) -> LetterSelection {
        LetterSelection {
            admin: self.clone(),
            group: group.clone(),
            states: self.letter_states(group),
            brokers: BTreeMap::new(),
        }
    }
}

impl LetterSelection {
    /// Selects a letter. Selecting it again has no effect.
    pub async fn add(&mut self, letter: &Found) -> Result<(), SelectError> {
        if letter.message.topic != system::dlq_topic(self.group.as_str()) {
            return Err(SelectError::NotALetter {
                id: letter.message.offset_id(),
                group: self.group.clone(),
            });
        }
        let state = self.states.of(letter).await?;
        let part = self.brokers.entry(letter.queue.broker.clone()).or_default();
        let offsets = part.offsets.entry(letter.queue.id).or_default();
        if offsets.insert(wire(letter.message.queue_offset)) {
            part.counts.add_one(state);
        }
        Ok(())
    }

    /// The selected letters, by their state before the change.
    #[must_use]
    pub fn counts(&self) -> LetterCounts {
        self.brokers.values().map(|part| part.counts).sum()
    }

    /// Makes the change on every broker that has a selected letter.
    pub async fn apply(&self, change: LetterChange) -> LettersChanged {
        let names = self.brokers.keys().cloned().collect();
        let outcomes = in_parallel(names, |broker: String| async move {
            self.apply_on(&broker, change).await
        });
        let mut all = LettersChanged::default();
        for ((broker, part), outcome) in self.brokers.iter().zip(outcomes.await) {
            match outcome {
                Ok(()) => all.changed += part.counts.of(change.affects()),
                Err(cause) => all.gaps.push(Gap::new(broker, cause)),
            }
        }
        all
    }

    async fn apply_on(&self, broker: &str, change: LetterChange) -> Result<(), Cause> {
        let addr = self.admin.master_of(broker).await;
        let addr = addr.map_err(|error| error.to_string())?;
        let header = ConsumerGroupHeader {
            consumer_group: self.group.as_str().into(),
        };
        // Resent letters are marked too, which joins the ranges around them.
        let body = MarkDismissed {
            letters: self.brokers[broker].ranges(),
            reopen: change == LetterChange::Reopen,
        };
        let request = request(MARK_DISMISSED, &header).with_body(body.to_json());
        match self.admin.tell(&addr, request).await {
            Err(error) if error.is_unsupported() => {
                Err(format!("{addr} runs Java's broker, which cannot dismiss dead letters").into())
            }
            outcome => outcome.map_err(Cause::from),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbouring_letters_of_one_queue_are_sent_as_one_range() {
        let part = Part {
            offsets: [(0, [3, 1, 2, 7].into()), (1, [8].into())].into(),
            ..Part::default()
        };
        let ranges = part.ranges().into_iter();
        let ranges: Vec<_> = ranges.map(|it| (it.queue, it.start..it.end)).collect();
        assert_eq!(ranges, [(0, 1..4), (0, 7..8), (1, 8..9)]);
    }
}
