//! The held sends of one connection, in the order in which they leave.
//!
//! **Invariant:** pure. The sends of one lane leave in the order in which they came, and none before it is due.

use std::{collections::BTreeMap, time::Instant};

use rustc_hash::FxHashMap;

/// When a send is due, and its number.
type Place = (Instant, u64);

#[derive(Debug)]
pub(super) struct Queue<T> {
    waiting: BTreeMap<Place, (u64, T)>,
    /// The last send of each lane.
    lanes: FxHashMap<u64, Place>,
    pushed: u64,
}

impl<T> Queue<T> {
    pub(super) fn new() -> Self {
        Self {
            waiting: BTreeMap::new(),
            lanes: FxHashMap::default(),
            pushed: 0,
        }
    }

    /// The last send of a lane, and when it is due.
    pub(super) fn last_of(&self, lane: u64) -> Option<(Instant, &T)> {
        let place = self.lanes.get(&lane)?;
        Some((place.0, &self.waiting.get(place)?.1))
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.waiting.first_key_value().map(|((due, _), _)| *due)
    }

    pub(super) fn any(&self, is_wanted: impl Fn(&T) -> bool) -> bool {
        self.waiting.values().any(|(_, send)| is_wanted(send))
    }

    pub(super) fn push(&mut self, lane: u64, due: Instant, send: T) {
        let due = self.lanes.get(&lane).map_or(due, |last| last.0.max(due));
        self.pushed += 1;
        self.lanes.insert(lane, (due, self.pushed));
        self.waiting.insert((due, self.pushed), (lane, send));
    }

    /// The next send, if it is due.
    pub(super) fn pop(&mut self, now: Instant) -> Option<T> {
        let first = self.waiting.first_entry().filter(|it| it.key().0 <= now)?;
        let (place, (lane, send)) = first.remove_entry();
        if self.lanes.get(&lane) == Some(&place) {
            self.lanes.remove(&lane);
        }
        Some(send)
    }

    /// Makes every send due.
    pub(super) fn hasten(&mut self, now: Instant) {
        self.lanes.clear();
        for (lane, send) in std::mem::take(&mut self.waiting).into_values() {
            self.push(lane, now, send);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn every_send_leaves_once_in_the_order_of_its_lane_and_not_early(
            steps in prop::collection::vec((0u64..3, 0u64..50, 0u8..12), 1..80),
        ) {
            let (mut queue, mut now) = (Queue::new(), Instant::now());
            let (mut left, mut hastened) = (Vec::new(), 0);
            for (number, (lane, wait, pause)) in steps.iter().enumerate() {
                let due = now + Duration::from_millis(*wait);
                queue.push(*lane, due, (*lane, number, due));
                now += Duration::from_millis((*pause).into());
                if *pause == 0 {
                    queue.hasten(now);
                    hastened = number + 1;
                }
                if let Some((lane, number, due)) = queue.pop(now) {
                    prop_assert!(due <= now || number < hastened);
                    left.push((lane, number));
                }
            }
            now += Duration::from_secs(1);
            left.extend(std::iter::from_fn(|| queue.pop(now)).map(|send| (send.0, send.1)));
            prop_assert_eq!(left.len(), steps.len());
            prop_assert!(queue.lanes.is_empty());
            left.sort_by_key(|(lane, _)| *lane);
            prop_assert!(left.is_sorted());
        }
    }

    #[test]
    fn a_lane_does_not_wait_for_another() {
        let (mut queue, now) = (Queue::new(), Instant::now());
        queue.push(1, now + Duration::from_secs(1), "slow");
        queue.push(1, now, "behind");
        queue.push(2, now, "other");
        assert_eq!([queue.pop(now), queue.pop(now)], [Some("other"), None]);
    }
}
