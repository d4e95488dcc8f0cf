//! Subscriptions and ordered delivery, against offsets in memory.

use std::{cell::Cell, collections::HashMap};

use proptest::prelude::*;
use rmq_types::QueueOffset;

use super::*;
use crate::{ChangeAsk, Handle, Invisible, Now};

const SHARED: Rules = Rules {
    is_exclusive: false,
    resets_on_takeover: false,
    client_quota: usize::MAX,
    room: usize::MAX,
};
const EXCLUSIVE: Rules = Rules {
    is_exclusive: true,
    ..SHARED
};

#[derive(Debug, Default)]
struct Wakes(Cell<usize>);

impl Waiters for Wakes {
    fn wake_one(&self) {
        self.0.set(self.0.get() + 1);
    }

    fn wake_all(&self) {}
}

/// The committed offset and the end of each lite topic.
#[derive(Debug, Default)]
struct Table(HashMap<String, Range<u64>>);

impl Offsets for Table {
    fn backlog(&mut self, topic: &str) -> Range<u64> {
        self.0.get(topic).cloned().unwrap_or_default()
    }

    fn commit(&mut self, topic: &str, offset: u64) {
        self.0.entry(topic.into()).or_default().start = offset;
    }
}

struct World {
    group: Group<Wakes>,
    table: Table,
    now: Now,
}

fn names(topics: &str) -> FxHashSet<Name> {
    topics.split_whitespace().map(Name::from).collect()
}

fn handle(offset: u64, pop_time: Timestamp) -> Handle {
    Handle {
        offset: QueueOffset::new(offset),
        pop_time,
    }
}

/// Each message as its lite topic and offset, with a mark for each earlier delivery.
fn shown(popped: &Popped) -> String {
    let messages = popped.claims.iter().flat_map(|claim| {
        let each = (claim.start..).zip(&claim.counts);
        each.map(|(at, count)| format!("{}{at}{}", claim.topic, "'".repeat(*count as usize)))
    });
    messages.collect::<Vec<_>>().join(" ")
}

impl World {
    fn new(is_wildcard: bool) -> Self {
        Self {
            group: Group::new(is_wildcard),
            table: Table::default(),
            now: Now {
                wall: Timestamp::from_millis(1000),
                steady: Moment::default(),
            },
        }
    }

    /// The client `x` subscribes to `a` and `b`, and these messages arrive.
    fn with(messages: &str) -> Self {
        let mut world = Self::new(false);
        world.subscribe("x", "a b", SHARED).unwrap();
        world.send(messages);
        world
    }

    fn send(&mut self, topics: &str) {
        for topic in topics.split_whitespace() {
            self.table.0.entry(topic.into()).or_default().end += 1;
            self.group.arrived(topic, &mut self.table);
        }
    }

    fn subscribe(&mut self, id: &str, topics: &str, rules: Rules) -> Result<usize, Refusal> {
        self.group.admit(self.now, id)?;
        let displaced = (self.group).subscribe(id, &names(topics), rules, &mut self.table)?;
        Ok(displaced.len())
    }

    fn replace(&mut self, id: &str, topics: &str, rules: Rules) -> Result<Vec<Displaced>, Refusal> {
        self.group.admit(self.now, id)?;
        (self.group).replace(id, names(topics), rules, &mut self.table)
    }

    fn attempt(&mut self, client: &str, max: usize, attempt: Option<u64>) -> Popped {
        let take = Take {
            client,
            max,
            invisible: Invisible::of_pop(1000).unwrap(),
            attempt,
        };
        self.group.pop(self.now, take, &mut self.table)
    }

    fn pop(&mut self, client: &str, max: usize) -> Popped {
        self.attempt(client, max, None)
    }

    fn ack(&mut self, topic: &str, offset: u64, of: &Popped) -> bool {
        (self.group).ack(topic, handle(offset, of.pop_time), &mut self.table)
    }

    fn ack_all(&mut self, popped: &Popped) {
        for claim in &popped.claims {
            for (offset, _) in (claim.start..).zip(&claim.counts) {
                assert!(self.ack(&claim.topic, offset, popped));
            }
        }
    }

    fn change(&mut self, topic: &str, handle: Handle, millis: i64, suspend: bool) -> bool {
        let ask = ChangeAsk {
            handle,
            invisible: Invisible::of_change(millis).unwrap(),
            suspend,
        };
        self.group.change(self.now, topic, ask)
    }

    /// The wall clock stands still, which is the worst case for pop times.
    fn pass(&mut self, millis: u64) {
        self.now.steady = self.now.steady.plus_millis(millis);
        self.group.tick(self.now, &mut self.table);
    }

    fn wakes(&mut self, client: &str) -> usize {
        self.group.waiters(client).unwrap().0.take()
    }
}

#[test]
fn a_batch_blocks_only_its_own_lite_topic_and_a_busy_one_goes_to_the_back() {
    let mut world = World::with("a a a a b c");
    let first = world.pop("x", 2);
    assert_eq!(shown(&first), "a0 a1");
    world.ack_all(&first);
    let second = world.pop("x", 2);
    assert_eq!(shown(&second), "b0 a2");
    assert_eq!(shown(&world.pop("x", 2)), "");
    world.wakes("x");
    world.ack_all(&second);
    assert_eq!(world.wakes("x"), 1);
    assert_eq!(shown(&world.pop("x", 2)), "a3");
}

#[test]
fn a_batch_comes_again_from_its_first_open_message_and_old_handles_are_stale() {
    let mut world = World::with("a a a");
    let first = world.pop("x", 32);
    assert!(world.ack("a", 0, &first) && world.ack("a", 2, &first));
    assert_eq!(world.table.backlog("a"), 1..3);
    world.send("a");
    world.pass(999);
    assert_eq!(shown(&world.pop("x", 32)), "");
    world.pass(1);
    let second = world.pop("x", 32);
    assert_eq!(shown(&second), "a1' a2");
    assert!(!world.ack("a", 1, &first));
    assert!(!world.change("a", handle(1, first.pop_time), 0, false));
    world.ack_all(&second);
    assert_eq!(shown(&world.pop("x", 32)), "a3");
}

#[test]
fn a_repeated_attempt_and_a_suspension_count_no_delivery() {
    let mut world = World::with("a a b");
    world.attempt("x", 32, Some(7));
    assert_eq!(shown(&world.attempt("x", 32, Some(8))), "");
    let again = world.attempt("x", 32, Some(7));
    assert_eq!(shown(&again), "a0 a1 b0");
    assert!(world.change("a", handle(0, again.pop_time), 10, true));
    assert!(!world.change("a", handle(1, again.pop_time), 500, false));
    assert!(world.change("b", handle(0, again.pop_time), 20, false));
    world.pass(20);
    assert_eq!(shown(&world.pop("x", 32)), "a0 a1 b0'");
}

#[test]
fn a_claim_that_was_not_sent_is_first_next_time_waits_or_is_skipped() {
    let mut world = World::with("a a a b");
    let give_back = |world: &mut World, max, sent, rest| {
        let popped = world.pop("x", max);
        let claim = (&popped.claims[0], popped.pop_time);
        world.group.give_back(claim, sent, rest, &mut world.table);
        shown(&popped)
    };
    assert_eq!(give_back(&mut world, 1, 0, Rest::Next), "a0");
    assert_eq!(give_back(&mut world, 1, 0, Rest::Gone(1)), "a0");
    let later = Rest::Later(Moment::from_millis(5));
    assert_eq!(give_back(&mut world, 3, 0, later), "a1 a2 b0");
    assert_eq!(shown(&world.pop("x", 32)), "");
    world.pass(5);
    assert_eq!(give_back(&mut world, 2, 1, Rest::Next), "a1 a2");
    world.pass(1000);
    assert_eq!(shown(&world.pop("x", 32)), "b0' a1' a2");
}

#[test]
fn quotas_refuse_the_whole_change_but_never_a_removal_or_a_repetition() {
    let two = Rules {
        client_quota: 2,
        ..SHARED
    };
    let full = Rules {
        client_quota: 1,
        room: 0,
        ..SHARED
    };
    let mut world = World::new(false);
    world.subscribe("x", "a", two).unwrap();
    assert_eq!(
        world.subscribe("x", "b c", two),
        Err(Refusal::ClientQuota(2))
    );
    assert_eq!(world.group.subscriptions(), 1);
    world.subscribe("x", "a b", two).unwrap();
    assert_eq!(world.subscribe("y", "a", full), Err(Refusal::BrokerQuota));
    world.subscribe("x", "a", full).unwrap();
    world.replace("x", "a c", full).unwrap();
    world.group.unsubscribe("x", "a", false, &mut world.table);
    world.subscribe("x", "d", two).unwrap();
    assert_eq!(world.group.subscriptions(), 2);
}

#[test]
fn a_displaced_client_cannot_come_back_by_repeating_its_set() {
    let mut world = World::with("a a");
    let first = world.pop("x", 1);
    assert_eq!(world.subscribe("y", "a", EXCLUSIVE), Ok(1));
    let told = world.replace("x", "a b", EXCLUSIVE).unwrap();
    assert_eq!((&*told[0].client, &*told[0].topic), ("x", "a"));
    assert_eq!(shown(&world.pop("y", 1)), "");
    world.ack_all(&first);
    assert_eq!(shown(&world.pop("x", 1)), "");
    let second = world.pop("y", 1);
    assert_eq!(shown(&second), "a1");

    let resetting = Rules {
        resets_on_takeover: true,
        ..EXCLUSIVE
    };
    assert_eq!(world.subscribe("x", "a", resetting), Ok(1));
    assert_eq!(shown(&world.pop("x", 2)), "a0 a1");
    assert!(!world.ack("a", 1, &second));
}

#[test]
fn only_a_whole_set_makes_a_client_complete_and_silence_ends_it() {
    let mut world = World::with("");
    assert_eq!(world.group.admit(world.now, "x"), Ok(false));
    world.replace("x", "a", SHARED).unwrap();
    world.replace("y", "a", SHARED).unwrap();
    world.pass(10);
    assert_eq!(world.group.admit(world.now, "x"), Ok(true));
    let removed = (world.group).remove_silent(world.now.steady, &mut world.table);
    assert_eq!((removed, world.group.subscriptions()), (1, 1));
    assert_eq!(world.group.admit(world.now, "y"), Ok(false));
}

#[test]
fn a_wildcard_group_shares_new_lite_topics_and_forgets_finished_ones() {
    let mut world = World::new(true);
    world.replace("x", "", SHARED).unwrap();
    world.replace("y", "", SHARED).unwrap();
    world.send("a b");
    let (first, second) = (world.pop("x", 1), world.pop("y", 1));
    assert_eq!((shown(&first), shown(&second)), ("a0".into(), "b0".into()));
    world.ack_all(&first);
    world.ack_all(&second);
    assert_eq!(world.group.topic_count(), 0);
}

#[test]
fn the_next_master_honours_the_batches_that_still_fit() {
    let mut world = World::with("a a b");
    let popped = world.pop("x", 32);
    let batches: Vec<_> = world.group.in_flight(world.now).collect();
    world.table.commit("b", 1);
    world.group = Group::new(false);
    for batch in &batches {
        let backlog = world.table.backlog(&batch.topic);
        world.group.adopt(world.now, batch, backlog);
    }
    assert_eq!(world.group.messages_in_flight(), 2);
    world.replace("x", "a", SHARED).unwrap();
    assert_eq!(shown(&world.pop("x", 32)), "");
    assert!(world.ack("a", 0, &popped));
    world.pass(1000);
    assert_eq!(shown(&world.pop("x", 32)), "a1'");
}

const TOPICS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: [&str; 2] = ["x", "y"];

/// Every handle that was given out, and what a consumer may rely on.
#[derive(Default)]
struct History {
    handles: Vec<(Name, Handle)>,
    acked: FxHashSet<(Name, u64)>,
}

impl History {
    fn pop(&mut self, world: &mut World, client: &str, (max, attempt): (usize, Option<u64>)) {
        world.group.admit(world.now, client).unwrap();
        world.pass(0);
        let was_ready = world.group.is_ready(client, &mut world.table);
        let held = TOPICS.map(|it| world.group.is_in_flight(it));
        let popped = world.attempt(client, max, attempt);
        assert!(attempt.is_some() || was_ready != popped.claims.is_empty());
        assert!(
            popped
                .claims
                .iter()
                .map(|it| it.counts.len())
                .sum::<usize>()
                <= max
        );
        for claim in &popped.claims {
            let index = TOPICS.iter().position(|it| **it == *claim.topic).unwrap();
            assert!(attempt.is_some() || !held[index]);
            assert!(world.group.is_subscribed(client, &claim.topic));
            assert_eq!(claim.start, world.table.backlog(&claim.topic).start);
            for (offset, _) in (claim.start..).zip(&claim.counts) {
                let given = (Arc::clone(&claim.topic), handle(offset, popped.pop_time));
                assert!(!self.handles.contains(&given), "{given:?}");
                self.handles.push(given);
            }
        }
    }

    fn step(&mut self, world: &mut World, rules: Rules, (kind, one, two): (u8, usize, usize)) {
        let (topic, client) = (TOPICS[one % 3], CLIENTS[two % 2]);
        let recent = self.handles.iter().rev().nth(one % 5).cloned();
        let set = if world.group.is_wildcard() { "" } else { topic };
        match (kind, recent) {
            (0..=2, _) => world.send(topic),
            (3, _) => drop(world.subscribe(client, set, rules)),
            (4, _) => drop(world.replace(client, set, rules)),
            (5, _) => (world.group).unsubscribe(client, topic, false, &mut world.table),
            (6, _) if !world.group.is_wildcard() => world.group.remove(client, &mut world.table),
            (7, _) => world.pass(one as u64 * 20),
            (8, _) => self.pop(world, client, (1 + one % 4, Some(two as u64 % 4))),
            (9, Some((topic, handle))) => {
                world.change(&topic, handle, two as i64 * 20, two % 2 == 0);
            }
            (10..=12, Some((topic, handle))) => {
                if world.group.ack(&topic, handle, &mut world.table) {
                    self.acked.insert((topic, handle.offset.get()));
                }
            }
            _ => self.pop(world, client, (1 + one % 4, None)),
        }
    }
}

proptest! {
    #[test]
    fn any_history_delivers_in_order_loses_nothing_and_leaves_no_memory(
        mode in 0..3_u8,
        steps in proptest::collection::vec((0..16_u8, 0..60_usize, 0..60_usize), 0..200),
    ) {
        let mut world = World::new(mode == 2);
        world.group.admit(world.now, "x").unwrap();
        let mut history = History::default();
        for step in steps {
            history.step(&mut world, if mode == 1 { EXCLUSIVE } else { SHARED }, step);
            for topic in TOPICS {
                let mut committed = 0..world.table.backlog(topic).start;
                prop_assert!(committed.all(|at| history.acked.contains(&(topic.into(), at))));
                prop_assert!(mode != 1 || world.group.subscribers(topic).count() <= 1);
            }
        }
        // Whatever a client subscribes to now reaches it without another event.
        world.pass(2000);
        for client in CLIENTS {
            while world.group.is_ready(client, &mut world.table) {
                let popped = world.pop(client, 32);
                world.ack_all(&popped);
            }
            for topic in TOPICS.into_iter().filter(|it| world.group.is_subscribed(client, it)) {
                prop_assert!(world.table.backlog(topic).is_empty(), "{topic}");
            }
        }
        for client in CLIENTS {
            world.group.remove(client, &mut world.table);
        }
        let group = &world.group;
        prop_assert_eq!((group.topic_count(), group.subscriptions(), group.batch_count()), (0, 0, 0));
    }
}
