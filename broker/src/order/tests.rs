//! The barrier under random schedules: producers with old routes, slow consumers, and lost requests and responses.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use proptest::{prelude::*, test_runner::RngSeed};
use rmq_protocol::order::{
    KeptOrder, Newcomers, OrderChange, OrderPlan, OrderReport, QueueCounts, QueueList,
};
use rmq_types::Timestamp;

use super::{
    Memory,
    barrier::{self, Pace, Survey},
};
use crate::shared::order::{admit, limit};

const GROUPS: [&str; 3] = ["a", "b", "c"];
const READERS: [&str; 2] = ["fast", "slow"];
const QUEUES: usize = 2;
const KEYS: usize = 5;

#[derive(Clone, Debug)]
enum Event {
    /// A producer and a key.
    Send(usize, usize),
    /// A producer takes the list of a group.
    Refresh(usize, usize),
    /// A reader, a group and a queue.
    Read(usize, usize, usize),
    Wish([u32; 3]),
    /// A group's round. For each other, 0 loses the request and 1 the response.
    Round(usize, [u8; 3]),
}

#[derive(Default)]
struct Member {
    order: KeptOrder,
    /// Each message is its key and its number within the key.
    queues: [Vec<(usize, u32)>; QUEUES],
    offsets: [[i64; QUEUES]; 2],
}

impl Member {
    fn sync(&mut self, plan: &OrderPlan) -> OrderReport {
        let ends = self.queues.each_ref().map(|it| it.len() as i64);
        barrier::adopt(&mut self.order, plan, &ends, 0);
        let from =
            |at: [i64; QUEUES]| barrier::progress(&self.order, |id, end| end - at[id as usize]);
        OrderReport {
            order: Some(self.order.clone()),
            readable: QUEUES as u32,
            readers: READERS
                .map(String::from)
                .into_iter()
                .zip(self.offsets.map(from))
                .collect(),
            stranger: from([0; QUEUES]),
            ..OrderReport::default()
        }
    }
}

#[derive(Default)]
struct World {
    members: [Member; 3],
    routes: [QueueList; 2],
    wanted: QueueCounts,
    sent: [u32; KEYS],
    read: [[u32; KEYS]; 2],
}

impl World {
    fn new() -> Self {
        let (mut world, mut plan) = (Self::default(), OrderPlan::default());
        world.wanted = [("a".to_owned(), 2)].into();
        (plan.floor, plan.list.version, plan.list.queues) = (1, 1, world.wanted.clone());
        world.members[0].sync(&plan);
        world.routes.fill(plan.list);
        world
    }

    fn send(&mut self, producer: usize, key: usize) {
        let list = &self.routes[producer];
        let count =
            |list: &QueueList, at: usize| *list.queues.get(GROUPS[at]).unwrap_or(&0) as usize;
        let all: Vec<_> = (0..3)
            .flat_map(|at| (0..count(list, at)).map(move |id| (at, id)))
            .collect();
        let (at, id) = all[key % all.len()];
        let (member, stamp) = (&mut self.members[at], list.version.to_string());
        let is_listed = id < count(&member.order.plan.list, at);
        if admit(&member.order, Some(&stamp), is_listed, Timestamp::default()).is_ok() {
            member.queues[id].push((key, self.sent[key]));
            self.sent[key] += 1;
        }
    }

    fn read(&mut self, reader: usize, at: usize, id: usize) {
        let member = &mut self.members[at];
        let offset = &mut member.offsets[reader][id];
        while limit(&member.order, READERS[reader], id as u32).is_none_or(|it| *offset < it)
            && let Some(&(key, number)) = member.queues[id].get(*offset as usize)
        {
            assert_eq!(number, self.read[reader][key], "key {key} is out of order");
            self.read[reader][key] += 1;
            *offset += 1;
        }
    }

    fn wish(&mut self, counts: [u32; 3]) {
        let named = GROUPS.map(String::from).into_iter().zip(counts);
        let wanted: QueueCounts = named.filter(|it| it.1 > 0).collect();
        for (name, member) in GROUPS.into_iter().zip(&mut self.members) {
            let plan = member.order.plan.clone();
            if barrier::leader(&plan) == Some(name) && !plan.is_closed && !wanted.is_empty() {
                self.wanted.clone_from(&wanted);
                let change = OrderChange {
                    wanted: Some(wanted.clone()),
                    give_up: None,
                };
                member.sync(&barrier::wish(&plan, change, false));
            }
        }
    }

    fn round(&mut self, own: usize, luck: [u8; 3]) {
        let plan = self.members[own].order.plan.clone();
        let mut survey = Survey {
            plan,
            reports: BTreeMap::new(),
            silent: Vec::new(),
        };
        for name in barrier::members(&survey.plan) {
            let at = GROUPS.iter().position(|it| *it == name).unwrap();
            let luck = if at == own { 2 } else { luck[at] };
            let report = (luck > 0).then(|| self.members[at].sync(&survey.plan));
            match report.filter(|_| luck > 1) {
                Some(report) => drop(survey.reports.insert(name, report)),
                None => survey.silent.push(name),
            }
        }
        let leads =
            barrier::leader(&survey.plan) == Some(GROUPS[own]) && *survey.latest() == survey.plan;
        let next = survey.next(i64::from(luck[own]) * 10_000).filter(|_| leads);
        self.members[own].sync(next.as_ref().unwrap_or(survey.latest()));
    }

    fn undergo(&mut self, event: &Event) {
        match *event {
            Event::Send(producer, key) => self.send(producer, key),
            Event::Refresh(_, at) if self.members[at].order.plan.list.version == 0 => {}
            Event::Refresh(producer, at) => {
                self.routes[producer] = self.members[at].order.plan.list.clone();
            }
            Event::Read(reader, at, id) => self.read(reader, at, id),
            Event::Wish(counts) => self.wish(counts),
            Event::Round(own, luck) => self.round(own, luck),
        }
    }

    fn settle(&mut self, reader: usize) {
        for turn in 0..90 {
            self.round(turn % 3, [2; 3]);
            self.read(reader, turn % 3, turn % QUEUES);
        }
    }
}

#[test]
fn a_group_that_returns_with_a_list_that_was_given_up_takes_the_new_one() {
    let mut world = World::new();
    let mut again = world.members[0].order.plan.clone();
    again.list.fixed_at += 1;
    world.send(0, 0);
    world.wish([1, 0, 0]);
    world.settle(0);
    assert_eq!(limit(&world.members[0].order, "slow", 0), Some(1));
    let order = world.members[0].sync(&again).order.unwrap();
    assert_eq!((limit(&order, "slow", 0), order.plan), (None, again));
}

#[test]
fn a_finished_change_is_compared_often_only_while_a_consumer_group_waits() {
    use Pace::{EachRound, Never, Rarely};
    let paces = |world: &World, is_awaited| {
        [0, 1, 2].map(|at| barrier::pace(&world.members[at].order, GROUPS[at], is_awaited))
    };
    let mut world = World::new();
    assert_eq!(paces(&world, true), [Never; 3]);
    world.send(0, 0);
    world.wish([0, 1, 1]);
    world.settle(0);
    assert_eq!(paces(&world, false), [EachRound, EachRound, Rarely]);
    world.settle(1);
    assert_eq!(paces(&world, false), [Rarely; 3]);
    assert_eq!(paces(&world, true), [EachRound; 3]);
}

#[test]
fn a_group_passes_a_silent_broker_group_only_if_that_will_give_it_no_old_message() {
    let mut world = World::new();
    world.send(0, 0);
    world.wish([1, 1, 0]);
    world.settle(0);
    world.settle(1);
    let plan = world.members[0].order.plan.clone();
    let mut silent = world.members[0].sync(&plan);
    silent.newcomers.get_or_insert_default().skip_old_part = true;
    let mut own = world.members[1].sync(&plan);
    own.readers.insert("new".into(), own.stranger);
    own.newcomers = Some(Newcomers {
        skip_old_part: true,
        beyond_barrier: ["new".to_owned()].into(),
    });
    let passing = |edit: fn(&mut Survey, &mut OrderReport)| {
        let mut last = silent.clone();
        let mut survey = Survey {
            plan: plan.clone(),
            reports: [("b".to_owned(), own.clone())].into(),
            silent: vec!["a".to_owned()],
        };
        edit(&mut survey, &mut last);
        Vec::from_iter(survey.passing(&[("a".to_owned(), last)].into()))
    };
    assert_eq!(passing(|_, _| {}), ["new"]);
    assert_eq!(
        passing(|_, last| last.stranger.part = 2),
        ["fast", "new", "slow"]
    );
    let obstacles: [fn(&mut Survey, &mut OrderReport); 7] = [
        |survey, _| survey.plan.is_draining = true,
        |survey, _| survey.plan.former = ["never heard".to_owned()].into(),
        |survey, last| {
            survey.reports.get_mut("b").unwrap().readers = [("new".into(), last.stranger)].into();
        },
        |_, last| last.newcomers = None,
        |_, last| last.newcomers = Some(Newcomers::default()),
        |_, last| last.readers = [("new".into(), last.stranger)].into(),
        |_, last| last.order = Some(KeptOrder::default()),
    ];
    for (index, obstacle) in obstacles.into_iter().enumerate() {
        assert!(passing(obstacle).is_empty(), "obstacle {index}");
    }
}

#[test]
fn a_leader_rests_once_all_groups_are_cleared() {
    let mut world = World::new();
    world.send(0, 0);
    world.wish([1, 0, 0]);
    let mut memory = Memory {
        awaited_until: Some(Instant::now() + Duration::from_hours(1)),
        ..Memory::default()
    };
    for (reader, is_awaited) in [(0, true), (1, false)] {
        world.settle(reader);
        let plan = world.members[0].order.plan.clone();
        let report = world.members[0].sync(&plan);
        memory.note(&Survey {
            plan,
            reports: [("a".to_owned(), report)].into(),
            silent: Vec::new(),
        });
        assert_eq!(memory.is_awaited(), is_awaited);
    }
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => (0..2_usize, 0..KEYS).prop_map(|(producer, key)| Event::Send(producer, key)),
        2 => (0..2_usize, 0..3_usize).prop_map(|(producer, at)| Event::Refresh(producer, at)),
        6 => (0..2_usize, 0..3_usize, 0..QUEUES).prop_map(|(reader, at, id)| Event::Read(reader, at, id)),
        1 => [0..3_u32, 0..3, 0..3].prop_map(Event::Wish),
        6 => (0..3_usize, [0..8_u8, 0..8, 0..8]).prop_map(|(own, luck)| Event::Round(own, luck)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_key_is_reordered_and_the_last_wish_comes_true(events in prop::collection::vec(event(), 0..500)) {
        let mut world = World::new();
        for event in &events {
            world.undergo(event);
        }
        // The first reader finishes without the second.
        for reader in 0..2 {
            world.settle(reader);
            prop_assert_eq!(world.read[reader], world.sent);
        }
        let plan = world.members.iter().map(|it| &it.order.plan).max().unwrap();
        prop_assert_eq!(&plan.list.queues, &world.wanted);
        prop_assert!(!plan.is_closed && !plan.is_draining);
    }
}
