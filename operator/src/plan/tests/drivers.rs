//! Random edits on random platforms, by a user who does only what the status advises.
//!
//! **Invariant:** no copy and no zone is lost without consent, the operator stops writing whenever it cannot go on,
//! and every remedy ends the wait that advised it.

mod losses;
mod platform;

use super::*;
use crate::model::Storage;
use crate::status::{self, Facts};
use itertools::Itertools as _;
use platform::{Admission, DEFAULT_CLASS, Driver, GIB, Growth, Platform, ZONES};
use rmq_operator_api::ConditionType;

/// A class whose driver grants every request.
const SOUND_CLASS: &str = "sound";
const MIN_BYTES: u64 = 20 * GIB;
const MAX_BYTES: u64 = 40 * GIB;
/// Longer than any wait that ends by itself.
const QUIET_MINUTES: usize = 12;

impl Dice {
    fn platform(&mut self) -> Platform {
        let mut platform = Platform::default();
        for class in [DEFAULT_CLASS, "fast"] {
            let driver = Driver {
                min_bytes: self.pick(&[0, MIN_BYTES]),
                own_zones: self.pick::<&[&str]>(&[&[], &[], &["a"], &ZONES]),
                growth: self.pick(&[
                    Growth::Online,
                    Growth::Offline,
                    Growth::Unsupported,
                    Growth::UpTo(MAX_BYTES),
                ]),
            };
            platform.drivers.insert(class.to_owned(), driver);
        }
        platform.admission = self.pick(&[
            Admission::Nothing,
            Admission::FillsClass("fast"),
            Admission::RaisesSize(15 * GIB),
        ]);
        platform.quota = self.pick(&[None, None, Some(2), Some(3)]);
        platform.has_pools = self.pick(&[false, true]);
        platform
    }

    fn edit(&mut self) -> Edit {
        let part = self.pick(&[BROKERS, BROKERS, Component::Controllers]);
        let size = Edit::Size(part, self.pick(&[10, 20, 30, 30 << 10]) * GIB);
        let class = Edit::Class(part, self.pick(&[None, Some(DEFAULT_CLASS), Some("fast")]));
        let template = Edit::Template(self.pick(&["a", "b", "t2"]));
        self.pick(&[size, size, class, class, template])
    }
}

const BROKERS: Component = Component::Group(0);

#[derive(Clone, Copy, Debug)]
enum Edit {
    Size(Component, u64),
    Class(Component, Option<&'static str>),
    Template(&'static str),
    RevertSize(Component),
    AllowExpansion,
    RaiseQuota,
    AddNodes,
    MoveInPlace,
}

/// What a user can make of a message.
fn remedies(message: &str) -> Vec<Edit> {
    let part = if message.contains("a-controller-") {
        Component::Controllers
    } else {
        BROKERS
    };
    let other_class = Edit::Class(part, Some(SOUND_CLASS));
    [
        (
            "size and class that the driver accepts",
            Edit::Size(part, MIN_BYTES),
        ),
        ("size and class that the driver accepts", other_class),
        ("volumeBindingMode WaitForFirstConsumer", other_class),
        ("choose another class", other_class),
        ("correct the size", Edit::Size(part, MAX_BYTES)),
        ("correct the size", Edit::RevertSize(part)),
        ("revert the size", Edit::RevertSize(part)),
        ("set allowVolumeExpansion", Edit::AllowExpansion),
        ("add a node there", Edit::AddNodes),
        ("exceeded quota", Edit::RaiseQuota),
        ("with one copy fewer", Edit::MoveInPlace),
    ]
    .into_iter()
    .filter_map(|(words, edit)| message.contains(words).then_some(edit))
    .collect()
}

struct Run {
    world: World,
    platform: Platform,
    desired: Desired,
    /// The edits, messages and disruptive steps so far.
    story: Vec<String>,
    /// The most zones that the members have had since the user last gave some up.
    zones: usize,
}

impl Run {
    fn new(platform: Platform, replicas: i32) -> Self {
        let spec = format!(
            "controller: {{replicas: 3}}, brokers: {{groups: 1, replicasPerGroup: {replicas}}}"
        );
        Self {
            story: vec![format!("{replicas} replicas on {platform:?}")],
            world: World::new(),
            platform,
            desired: desired(&spec),
            zones: 0,
        }
    }

    #[track_caller]
    fn ensure(&self, holds: bool, what: &str) {
        assert!(
            holds,
            "{what}\n{}\n{:?}",
            self.story.iter().take(100).join("\n"),
            self.plan()
        );
    }

    fn plan(&self) -> Plan {
        plan(&self.world.observed, &self.desired, self.world.now)
    }

    fn storage(&mut self, part: Component) -> &mut Storage {
        match part {
            Component::Group(index) => &mut self.desired.groups.get_mut(&index).unwrap().storage,
            _ => &mut self.desired.controllers.storage,
        }
    }

    fn edit(&mut self, edit: Edit) {
        self.story.push(format!("{edit:?}"));
        match edit {
            Edit::Size(part, bytes) => self.storage(part).bytes = bytes,
            Edit::Class(part, class) => self.storage(part).class = class.map(str::to_owned),
            Edit::Template(name) => name.clone_into(&mut self.world.template),
            Edit::RevertSize(part) => {
                let volumes = self.world.observed.volumes();
                let own =
                    volumes.filter(|volume| volume.name.contains("broker") == (part == BROKERS));
                self.storage(part).bytes = own.map(|volume| volume.capacity).min().unwrap();
            }
            Edit::AllowExpansion => {
                let drivers = self.platform.drivers.values_mut();
                for driver in drivers.filter(|it| it.growth == Growth::Unsupported) {
                    driver.growth = Growth::Online;
                }
            }
            Edit::AddNodes => self.platform.has_nodes_everywhere = true,
            Edit::RaiseQuota => self.platform.quota = None,
            Edit::MoveInPlace => {
                // The advice is for groups with replicas.
                let wanted = self.desired.groups.get_mut(&0).unwrap();
                wanted.moves_in_place = wanted.members > 1;
            }
        }
    }

    fn whole_copies(&self) -> i32 {
        let Some(ruled) = self.world.replication.get(&0) else {
            return 0;
        };
        let group = &self.world.observed.groups[&0];
        let ids = group
            .volumes
            .keys()
            .map(|ordinal| ruled.id(group, *ordinal));
        ids.filter(|id| *id > 0 && !ruled.copying.contains_key(id))
            .count() as i32
    }

    /// One reconcile, of an operator that dies after `steps_max` steps.
    fn pass(&mut self, millis: i64, steps_max: usize) -> Plan {
        self.platform.settle(&mut self.world, &self.desired, millis);
        if let Some(ruled) = self
            .world
            .replication
            .get_mut(&0)
            .filter(|it| it.master.is_some())
        {
            ruled.copy_passes = 2;
        }
        let wanted = &self.desired.groups[&0];
        if wanted.moves_in_place || ZONES.contains(&self.world.template.as_str()) {
            self.zones = 0;
        }
        let plan = self.plan();
        for step in plan.steps.iter().take(steps_max) {
            let least = self
                .whole_copies()
                .min(wanted.members - i32::from(wanted.moves_in_place));
            self.world.apply(step, &self.desired);
            if step.is_disruptive() {
                self.story.push(format!("  {step}"));
            }
            self.ensure(self.whole_copies() >= least, "a copy is lost");
        }
        plan
    }

    /// Runs until the operator writes no more. Returns what the status says then, unless nothing is left to do.
    fn rest(&mut self) -> Option<String> {
        let mut quiet = 0;
        for reconciles in 0.. {
            self.ensure(reconciles < 500, "the operator does not stop");
            let plan = self.pass(if quiet == 0 { 6_000 } else { 60_000 }, usize::MAX);
            quiet = if plan.steps.is_empty() { quiet + 1 } else { 0 };
            if quiet > QUIET_MINUTES || (quiet > 3 && plan.is_idle()) {
                break;
            }
        }
        let plan = self.plan();
        let facts = Facts {
            observed: &self.world.observed,
            desired: &self.desired,
            plan: &plan,
            problems: &[],
            previous: None,
            operator_version: "0.1.0",
            selector: "",
            proxy_host: None,
            now: self.world.now,
        };
        let conditions = status::cluster(&facts, &[]).conditions;
        let messages = [
            (ConditionType::StorageReady, "False"),
            (ConditionType::Degraded, "True"),
        ]
        .into_iter()
        .filter_map(|(kind, bad)| {
            conditions
                .iter()
                .find(|it| it.type_ == kind.as_str() && it.status == bad)
        })
        .map(|condition| condition.message.clone());
        let message = messages.min_by_key(|message| remedies(message).is_empty());
        self.ensure(
            message.is_some() != plan.is_idle(),
            "the status disagrees with the plan",
        );
        message
    }

    fn follow_advice(&mut self, dice: &mut Dice) {
        let mut answered = Vec::new();
        while let Some(message) = self.rest() {
            self.story.push(message.clone());
            self.ensure(!answered.contains(&message), "the remedy has not helped");
            let mut remedies = remedies(&message);
            remedies.retain(|it| {
                !matches!(it, Edit::MoveInPlace) || self.desired.groups[&0].members > 1
            });
            self.ensure(!remedies.is_empty(), "the status names no remedy");
            self.edit(dice.pick(&remedies));
            answered.push(message);
        }
        let group = &self.world.observed.groups[&0];
        let wanted = &self.desired.groups[&0];
        self.ensure(
            group.is_writable() && self.whole_copies() == wanted.members,
            "the group is not whole",
        );
        for volume in group.volumes.values() {
            let has_class = wanted.storage.class.is_none() || volume.class == wanted.storage.class;
            self.ensure(
                has_class && volume.capacity >= wanted.storage.bytes,
                "a volume differs from the manifest",
            );
        }
        let zones = group.pods.iter().map(|pod| &pod.zone).unique().count();
        self.ensure(zones >= self.zones, "a zone is lost");
        self.zones = zones;
    }
}

fn random_run(seed: u64) {
    let dice = &mut Dice(seed);
    let mut run = Run::new(dice.platform(), dice.pick(&[0, 1, 1, 2]));
    run.story.push(format!("seed {seed}"));
    run.edit(dice.edit());
    run.follow_advice(dice);
    for _ in 0..3 {
        run.edit(dice.edit());
        if dice.pick(&[false, true]) {
            run.follow_advice(dice);
        } else {
            for _ in 0..dice.pick(&[1, 3, 6, 12, 24]) {
                run.pass(6_000, dice.pick(&[1, usize::MAX]));
            }
        }
    }
    run.follow_advice(dice);
}

#[test]
fn on_any_platform_nothing_is_lost_and_each_advised_remedy_ends_its_wait() {
    let seeds = 0..rmq_testing::effort(100, 10_000);
    let failed = seeds.filter(|seed| std::panic::catch_unwind(|| random_run(*seed)).is_err());
    assert_eq!(
        failed.take(20).collect_vec(),
        [0_u64; 0],
        "these seeds fail"
    );
}

/// A pair at rest, beside a class `fast` that puts every volume into zone `a`.
fn beside_an_immediate_class(template: &'static str) -> Run {
    let mut platform = Platform::default();
    platform
        .drivers
        .entry("fast".to_owned())
        .or_default()
        .own_zones = &["a"];
    let mut run = Run::new(platform, 1);
    run.edit(Edit::Template(template));
    assert_eq!(run.rest(), None);
    run
}

#[test]
fn a_move_stops_after_one_volume_if_the_driver_picks_the_zone() {
    for (template, words) in [
        ("b", "where its pod may not run"),
        ("t1", "could end in one zone"),
    ] {
        let mut run = beside_an_immediate_class(template);
        let before = run.platform.claims_created();
        run.edit(Edit::Class(BROKERS, Some("fast")));
        assert!(run.rest().unwrap().contains(words));
        assert_eq!(run.plan().confirmations, []);
        run.edit(Edit::Class(BROKERS, None));
        assert_eq!(run.rest(), None);
        assert_eq!(run.platform.claims_created(), before + 1);
    }
}

#[test]
fn a_second_edit_does_not_take_a_stopped_move_into_one_zone() {
    let mut run = beside_an_immediate_class("t1");
    for edit in [
        Edit::Class(BROKERS, Some("fast")),
        Edit::Size(BROKERS, 10 * GIB),
    ] {
        run.edit(edit);
        assert!(run.rest().unwrap().contains("could end in one zone"));
    }
}

#[test]
fn a_pair_follows_an_edit_to_a_pool_in_another_zone() {
    let mut run = beside_an_immediate_class("a");
    run.platform.has_pools = true;
    run.edit(Edit::Template("b"));
    assert_eq!(run.rest(), None);
    assert!(
        run.world.observed.groups[&0]
            .pods
            .iter()
            .all(|pod| pod.zone.as_deref() == Some("b"))
    );
}

#[test]
fn a_driver_without_room_for_one_more_volume_leaves_the_choice_of_a_move_in_place() {
    let mut run = beside_an_immediate_class("t1");
    run.platform
        .drivers
        .get_mut(DEFAULT_CLASS)
        .unwrap()
        .min_bytes = u64::MAX;
    member(&mut run.world, 1).replace_asked = true;
    assert!((0..8).any(|_| !run.pass(6_000, usize::MAX).confirmations.is_empty()));
}

#[test]
fn a_class_that_binds_at_once_in_the_zone_of_the_group_is_no_obstacle() {
    let mut run = beside_an_immediate_class("a");
    run.edit(Edit::Class(BROKERS, Some("fast")));
    assert_eq!(run.rest(), None);
}

#[test]
fn a_mistyped_size_is_taken_back_after_any_step_of_the_expansion() {
    for steps in 1..=6 {
        let mut platform = Platform::default();
        let driver = platform.drivers.entry(DEFAULT_CLASS.to_owned());
        driver.or_default().growth = Growth::UpTo(MAX_BYTES);
        let mut run = Run::new(platform, 1);
        assert_eq!(run.rest(), None);
        run.edit(Edit::Size(BROKERS, 1024 * MAX_BYTES));
        for _ in 0..steps {
            run.pass(6_000, 1);
        }
        run.edit(Edit::Size(BROKERS, MAX_BYTES));
        assert_eq!(run.rest(), None, "after {steps} steps");
    }
}

#[test]
fn an_offline_expansion_restarts_the_replica_and_then_the_former_master() {
    let mut platform = Platform::default();
    platform
        .drivers
        .entry(DEFAULT_CLASS.to_owned())
        .or_default()
        .growth = Growth::Offline;
    let mut run = Run::new(platform, 1);
    assert_eq!(run.rest(), None);
    run.edit(Edit::Size(BROKERS, MAX_BYTES));
    run.story.clear();
    assert_eq!(run.rest(), None);
    assert_eq!(
        run.story,
        [
            "  recreate the StatefulSet of group 0 for other volumes",
            "  restart pod a-broker-0-1: its volume grows only under a new pod",
            "  make a-broker-0-1 master: the master is about to be restarted",
            "  restart pod a-broker-0-0: its volume grows only under a new pod",
        ]
    );
}
