//! Moving the start offsets of queues past their expired messages, as far as those are on the volume.
//!
//! **Invariant:** a start passes only messages that were read and found expired, and those before them.

use std::{collections::BTreeMap, ops::Range};

use rmq_protocol::{body::DataVersion, retention::Retention};
use rmq_types::{AgreedTime, Timestamp};

use crate::shared::{
    Shared,
    retention::{self, QueueStarts},
};

/// Rounds after which the topics are listed again, since a replica's table can change without its version.
const ROUNDS_LISTED: u32 = 60;
/// Unreadable messages in a row that a search looks past.
const UNREADABLE_MAX: usize = 64;

/// What earlier rounds have done.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// The version of the topics and the default retention by which `topics` was made.
    listed: Option<(DataVersion, Option<Retention>)>,
    rounds: u32,
    topics: BTreeMap<String, Retention>,
    /// The cutoff and the generation of each topic's last search.
    done: BTreeMap<String, (i64, u64)>,
}

impl Search {
    /// May wait for the disk.
    pub(super) fn round(&mut self, shared: &Shared) {
        let generation = shared.reads.starts.generation();
        self.list_topics(shared);
        self.done.retain(|topic, _| {
            self.topics.contains_key(topic)
                || !shared
                    .reads
                    .starts
                    .set(topic, QueueStarts::new(), generation)
        });
        if self.topics.is_empty() {
            return;
        }
        let now = shared.agreed();
        let log_begins = shared.store.earliest_time().map(Timestamp::millis);
        let log_begins = log_begins.filter(|at| !now.is_future(*at));
        for (topic, retention) in &self.topics {
            let cutoff = retention.cutoff(now);
            if self.done.get(topic) == Some(&(cutoff, generation)) {
                continue;
            }
            let starts = if log_begins >= Some(cutoff) {
                QueueStarts::new()
            } else {
                starts_of(shared, topic, now, cutoff)
            };
            if shared.reads.starts.set(topic, starts, generation) {
                self.done.insert(topic.clone(), (cutoff, generation));
            }
        }
    }

    fn list_topics(&mut self, shared: &Shared) {
        let settings = shared.settings.get();
        let default = retention::by_default(&settings);
        let table = shared.tables.topics();
        self.rounds += 1;
        if self.listed == Some((table.version(), default)) && self.rounds < ROUNDS_LISTED {
            return;
        }
        let (version, all) = table.snapshot();
        let limited = all.iter().filter_map(|topic| {
            let retention = retention::in_force(&topic.topic_name, &topic.attributes, &settings)?;
            Some((topic.topic_name.clone(), retention))
        });
        self.topics = limited.collect();
        (self.listed, self.rounds) = (Some((version, default)), 0);
    }
}

fn starts_of(shared: &Shared, topic: &str, now: AgreedTime, cutoff: i64) -> QueueStarts {
    let (store, known) = (&shared.store, shared.reads.starts.of(topic));
    let start_of = |queue: u32| {
        let bounds = store.queue_bounds(topic, queue)?;
        let is_expired = |index| {
            let stored = store.store_time_of(topic, queue, index)?.millis();
            (!now.is_future(stored)).then_some(stored < cutoff)
        };
        let guess = known.get(&queue).copied();
        let start = first_retained(bounds.min..bounds.next, guess, is_expired);
        (start > bounds.min).then_some((queue, start))
    };
    let queues = store.queues(topic).into_iter();
    queues.filter_map(start_of).collect()
}

/// Two reads confirm a `guess` that still holds. `is_expired` gives `None` for a message whose age is unknown.
fn first_retained(
    queue: Range<i64>,
    guess: Option<i64>,
    is_expired: impl Fn(i64) -> Option<bool>,
) -> i64 {
    let is_reached = |at: &i64| queue.contains(&(at - 1)) && is_expired(at - 1) == Some(true);
    let (mut low, mut high) = (guess.filter(is_reached).unwrap_or(queue.start), queue.end);
    if low < high && is_expired(low) == Some(false) {
        return low;
    }
    while low < high {
        let middle = low + (high - low) / 2;
        let mut readable = (middle..high).take(UNREADABLE_MAX).filter_map(&is_expired);
        if readable.next() == Some(true) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_is_the_same_whatever_was_guessed() {
        for start in 10..=20 {
            for guess in (5..25).map(Some).chain([None]) {
                assert_eq!(first_retained(10..20, guess, |at| Some(at < start)), start);
            }
        }
    }

    #[test]
    fn an_unreadable_message_hides_none_that_is_retained() {
        for unreadable in 0..20 {
            let start = first_retained(0..20, None, |at| (at != unreadable).then_some(at < 8));
            assert_eq!(start, if unreadable == 7 { 7 } else { 8 });
        }
    }
}
