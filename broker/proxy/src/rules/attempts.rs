//! The attempt ids of ordered pops.
//!
//! A broker blocks an ordered queue until its batch is acknowledged, except for a pop with the batch's attempt id.
//! When a pop fails, the broker may have given out a batch that no client has. Most clients then choose a new id, so
//! the proxy repeats the old one in their place.
//!
//! **Invariant:** an id is repeated only by the next receive of the same client for the same queue, and only while
//! no messages were delivered under it. There are at most `max` entries.

use std::collections::HashMap;

use rmq_types::Moment;

use crate::rules::renewal::Owner;

/// Entries are dropped after this time, so that those of clients that are gone take no room.
const KEPT_MILLIS: u64 = 300_000;

/// Brokers refuse longer ids.
const ID_BYTES_MAX: usize = 256;

/// Whose receives follow each other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Receiver {
    pub(crate) owner: Owner,
    pub(crate) topic: String,
    pub(crate) broker: String,
    pub(crate) queue: i32,
}

/// One pop.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) id: String,
    number: u64,
}

#[derive(Debug)]
struct Latest {
    attempt: Attempt,
    began: Moment,
    has_failed: bool,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Attempts {
    latest: HashMap<Receiver, Latest>,
    /// Makes the ids that this process generates unique.
    seed: u64,
    count: u64,
    max: usize,
}

impl Attempts {
    pub(crate) fn new(max: usize, seed: u64) -> Self {
        Self {
            latest: HashMap::new(),
            seed,
            count: 0,
            max,
        }
    }

    /// The attempt for a receive whose client chose the id `asked`.
    pub(crate) fn begin(
        &mut self,
        receiver: &Receiver,
        asked: Option<String>,
        now: Moment,
    ) -> Attempt {
        self.count += 1;
        let failed = self.latest.remove(receiver).filter(|it| it.has_failed);
        let id = (failed.map(|it| it.attempt.id))
            .or(asked.filter(|id| !id.is_empty()))
            .unwrap_or_else(|| format!("{:x}-{:x}", self.seed, self.count));
        let attempt = Attempt {
            id,
            number: self.count,
        };
        if self.latest.len() < self.max && attempt.id.len() <= ID_BYTES_MAX {
            let latest = Latest {
                attempt: attempt.clone(),
                began: now,
                has_failed: false,
            };
            self.latest.insert(receiver.clone(), latest);
        }
        attempt
    }

    /// A pop has ended. If a later receive has begun meanwhile, it may have used the same id.
    pub(crate) fn end(&mut self, receiver: &Receiver, attempt: &Attempt, has_failed: bool) {
        let latest = self.latest.get_mut(receiver);
        match latest.filter(|it| it.attempt.number == attempt.number) {
            Some(latest) if has_failed => latest.has_failed = true,
            Some(_) => drop(self.latest.remove(receiver)),
            None => {}
        }
    }

    pub(crate) fn expire(&mut self, now: Moment) {
        self.latest
            .retain(|_, it| now.since(it.began) < KEPT_MILLIS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Moment = Moment::from_millis(0);

    fn receiver(queue: i32) -> Receiver {
        Receiver {
            owner: Owner {
                client: "c".into(),
                group: "g".into(),
            },
            topic: "t".into(),
            broker: "a".into(),
            queue,
        }
    }

    #[test]
    fn an_id_is_not_repeated_for_another_queue_or_after_the_client_has_repeated_it() {
        let mut attempts = Attempts::new(8, 0);
        let slow = attempts.begin(&receiver(0), Some("x".into()), NOW);
        let repeated = attempts.begin(&receiver(0), Some("x".into()), NOW);
        attempts.end(&receiver(0), &repeated, false);
        attempts.end(&receiver(0), &slow, true);
        let next = attempts.begin(&receiver(0), Some("y".into()), NOW);
        assert_eq!(next.id, "y");
        attempts.end(&receiver(0), &next, true);
        assert_eq!(attempts.begin(&receiver(1), Some("z".into()), NOW).id, "z");
    }
}
