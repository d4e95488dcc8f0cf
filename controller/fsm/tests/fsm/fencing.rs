//! Who is asked to fence, whose log an election relies on, and what a group waits for.

mod copies;
mod forget;
mod format1;
mod health;

use std::collections::BTreeMap;

use crate::rig::{alter, apply_id, cluster, group, id, three};
use rmq_controller_fsm::{
    AckPolicy, BrokerGroup, Command, Detector, ElectionPolicy, Enroll, Outcome, RegisterBroker,
    Snapshot, State, StoredSnapshot, Trigger, apply,
    detector::{Action, Answer, Asked, Asking, ConnectionId, Heartbeat, LastHeard, OurHeartbeat},
    settings_of,
};
use rmq_types::{
    BrokerId, MasterEpoch, Moment, SyncStateSetEpoch, Timestamp,
    member::{
        Ahead, Claim, Contact, Continuity, GroupVersion, Led, LogMark, MemberReport, VolumeId,
        WaitCause,
    },
};

/// A running member: it fences what it is told to.
#[derive(Clone, Copy)]
struct Member {
    /// The newest epoch of its log.
    epoch: i32,
    end: i64,
    may_lack: bool,
    /// It declines every epoch for which it is elected.
    declines: bool,
    /// Its volume has not stored a fence yet.
    is_slow: bool,
    /// The last response to its heartbeat.
    answer: Option<Answer>,
    report: MemberReport,
}

/// A group of three, led by broker 1 in epoch 1, with its controllers' leader.
struct World {
    state: State,
    detector: Detector,
    members: BTreeMap<u64, Member>,
    incarnations: BTreeMap<u64, u64>,
    now: u64,
}

fn enroll(broker: u64, claim: Claim) -> Command {
    enroll_at(broker, broker, claim)
}

fn enroll_at(host: u64, broker: u64, claim: Claim) -> Command {
    Command::Enroll(Enroll {
        registration: RegisterBroker {
            cluster: cluster(),
            group: group(),
            broker: id(broker),
            address: format!("10.0.0.{host}:10911"),
            master_alive: true,
        },
        claim,
        at: Timestamp::from_millis(1),
    })
}

impl World {
    /// A new leader of `state`, while no broker runs.
    fn stopped(state: State) -> Self {
        let (settings, heard) = (settings_of(&state), LastHeard::default());
        Self {
            detector: Detector::lead(settings, Moment::default(), 1, &state, &heard),
            state,
            members: BTreeMap::new(),
            incarnations: BTreeMap::new(),
            now: 0,
        }
    }

    fn new(ack: AckPolicy) -> Self {
        let mut world = Self::stopped(three(ack));
        for broker in 1..=3 {
            let report = &mut world.start(broker, 1000).report;
            report.continuity = Continuity::Unbroken;
            report.contact = if broker == 1 {
                Contact::Unknown
            } else {
                Contact::Linked
            };
        }
        world.member(1).report.led = Some(Led {
            epoch: MasterEpoch::new(1),
            confirmed: LogMark {
                offset: 1000,
                epoch: MasterEpoch::new(1),
            },
            idle: false,
        });
        world.run(2000);
        world
    }

    fn start(&mut self, broker: u64, end: i64) -> &mut Member {
        let incarnation = self.incarnations.entry(broker).or_default();
        *incarnation += 1;
        let claim = Claim {
            volume: VolumeId(broker),
            incarnation: *incarnation,
            epoch: MasterEpoch::new(1),
            ..Claim::default()
        };
        assert_eq!(apply(&mut self.state, &enroll(broker, claim)).code(), 0);
        let report = MemberReport {
            volume: VolumeId(broker),
            ..MemberReport::default()
        };
        self.members.insert(
            broker,
            Member {
                epoch: 1,
                end,
                may_lack: false,
                declines: false,
                is_slow: false,
                answer: None,
                report,
            },
        );
        self.member(broker)
    }

    fn member(&mut self, broker: u64) -> &mut Member {
        self.members.get_mut(&broker).unwrap()
    }

    fn close(&mut self, broker: u64) {
        let now = Moment::from_millis(self.now);
        self.detector.closed(now, &self.state, ConnectionId(broker));
    }

    fn kill(&mut self, broker: u64) {
        self.members.remove(&broker);
        self.close(broker);
        for member in self.members.values_mut().filter(|_| broker == 1) {
            member.report.contact = Contact::Lost;
        }
    }

    fn kill_all(&mut self) {
        for broker in [3, 2, 1] {
            self.kill(broker);
        }
        self.run(60_000);
    }

    /// Lets time pass, in which running members send heartbeats and the leader's proposals are applied.
    fn run(&mut self, millis: u64) {
        self.run_in_steps(millis, 50);
    }

    fn run_in_steps(&mut self, millis: u64, step: u64) {
        for _ in 0..millis / step {
            self.now += step;
            let now = Moment::from_millis(self.now);
            let led = self.state.group(&group());
            let led = led.and_then(|group| Some((group.master()?, group.epoch())));
            for (broker, member) in &mut self.members {
                let declined = led.filter(|(master, _)| member.declines && *master == id(*broker));
                let heartbeat = Heartbeat {
                    group: group(),
                    broker: id(*broker),
                    connection: ConnectionId(*broker),
                    epoch: member.epoch,
                    max_offset: member.end,
                    priority: 0,
                    timeout_millis: None,
                    ours: Some(OurHeartbeat {
                        incarnation: self.incarnations[broker],
                        sequence: self.now,
                        may_lack: member.may_lack,
                        declined: declined.map(|(_, epoch)| epoch),
                        member: member.report,
                        round: member.answer.map_or(0, |answer| answer.round),
                        fenced: member.answer.is_some_and(|answer| !answer.lease),
                        settled: None,
                    }),
                };
                self.detector.heartbeat(now, &self.state, &heartbeat);
                let answer = self.detector.confirm(now, &self.state, &heartbeat);
                member.answer = Some(answer);
                let fence = answer.directive.fence.filter(|_| !member.is_slow);
                member.report.fenced = fence.unwrap_or(member.report.fenced);
            }
            for action in self
                .detector
                .tick(now, Timestamp::from_millis(0), &self.state)
            {
                match action {
                    Action::Elect(election) => {
                        apply(&mut self.state, &Command::ElectMaster(election));
                        self.detector.decided(&group());
                    }
                    Action::Record(progress) => {
                        apply(&mut self.state, &Command::Record(progress));
                    }
                    Action::Rebuild(clean) => {
                        apply(&mut self.state, &Command::CleanBrokerData(clean));
                        self.detector.rebuild_decided(&group());
                    }
                    _ => {}
                }
            }
        }
    }

    fn shrink_to(&mut self, set: &[u64]) {
        let shrink = alter(1, (1, 2), set, &[1, 2, 3]);
        assert_eq!(apply(&mut self.state, &shrink).code(), 0);
    }

    /// Starts broker 4 on an empty volume.
    fn add_newcomer(&mut self) {
        apply(&mut self.state, &apply_id(4, "10.0.0.4:10911;1"));
        self.start(4, 0).epoch = 0;
    }

    /// Makes a member of the group's history report that it knows of this decision.
    fn knows(&mut self, broker: u64, known: GroupVersion) {
        let history = self.group().log().history;
        let report = &mut self.member(broker).report;
        (report.history, report.known) = (history, known);
    }

    fn expect_members(&mut self, count: u32) {
        for member in self.members.values_mut() {
            member.report.expected = count;
        }
    }

    /// Member 2 has lost its oldest files.
    fn shorten_second_log(&mut self) {
        for (broker, member) in &mut self.members {
            member.report.start = Some(if *broker == 2 { 400 } else { 0 });
        }
        self.run(100);
    }

    fn group(&self) -> &BrokerGroup {
        self.state.group(&group()).unwrap()
    }

    fn master(&self) -> Option<u64> {
        self.group().master().map(BrokerId::get)
    }

    fn cause(&self) -> Option<WaitCause> {
        let now = Moment::from_millis(self.now);
        Some(self.detector.waiting(now, &self.state, &group())?.cause)
    }
}

const QUORUM: AckPolicy = AckPolicy::Quorum(2);

/// Master 1 has accepted nothing. Member 2 returns with a longer log, and does not fence the epoch yet.
fn with_slow_longer_log() -> World {
    let mut world = World::new(QUORUM);
    world.shrink_to(&[1]);
    world.member(1).report.led.as_mut().unwrap().idle = true;
    let longer = world.start(2, 2000);
    longer.is_slow = true;
    longer.report.ahead = Some(Ahead {
        of: MasterEpoch::new(1),
        extends: true,
    });
    world
}

#[test]
fn an_election_for_a_longer_log_waits_until_its_holder_has_fenced() {
    let mut world = with_slow_longer_log();
    world.run(8000);
    world.member(2).is_slow = false;
    world.run(1000);
    assert_eq!((world.master(), world.group().epoch().get()), (Some(2), 2));
}

#[test]
fn a_master_with_failed_storage_is_not_elected_again_while_a_healthy_member_still_fences() {
    let mut world = World::new(QUORUM);
    world.shrink_to(&[1, 2]);
    world.member(1).report.storage_failed = true;
    world.member(2).is_slow = true;
    world.run(3000);
    world.member(2).is_slow = false;
    world.run(1000);
    assert_eq!((world.master(), world.group().epoch().get()), (Some(2), 2));
}

#[test]
fn a_longer_log_that_never_fences_does_not_leave_the_group_without_a_master() {
    let mut world = with_slow_longer_log();
    world.run(11_000);
    assert_eq!((world.master(), world.group().epoch().get()), (Some(1), 2));
}

#[test]
fn a_master_that_its_replicas_still_hear_outlives_a_closed_connection_and_its_lease() {
    let mut world = World::new(QUORUM);
    let master = world.members.remove(&1).unwrap();
    world.close(1);
    world.run(4500);
    world.members.insert(1, master);
    world.run(10_000);
    assert_eq!((world.master(), world.group().epoch().get()), (Some(1), 1));
}

#[test]
fn a_master_that_its_replicas_cannot_reach_is_succeeded_without_waiting_for_its_lease() {
    let mut world = World::new(QUORUM);
    world.member(3).end = 1010;
    world.kill(1);
    world.run(150);
    assert_eq!(world.master(), Some(3));
}

#[test]
fn a_master_that_acknowledges_alone_is_succeeded_only_after_its_lease() {
    let mut world = World::new(AckPolicy::Async);
    world.kill(1);
    world.run(2950);
    assert_eq!(world.master(), Some(1));
    world.run(200);
    assert_eq!(world.master(), Some(2));
}

#[test]
fn restarted_members_wait_for_the_rest_of_the_set_counting_from_their_return() {
    let mut world = World::new(QUORUM);
    world.kill_all();
    world.start(2, 1000);
    world.run(60_000);
    assert_eq!(world.cause(), Some(WaitCause::MembersDown));
    world.start(3, 1000);
    world.run(29_000);
    assert_eq!(world.cause(), Some(WaitCause::RestartedMembers));
    world.run(2000);
    assert_eq!(world.master(), Some(2));
}

#[test]
fn a_member_below_the_remembered_confirm_offset_is_never_relied_on() {
    let mut world = World::new(QUORUM);
    world.kill_all();
    world.start(2, 600);
    world.start(3, 1000);
    world.run(120_000);
    assert_eq!(world.cause(), Some(WaitCause::UntrustedMembers));
    world.start(1, 1020);
    world.run(200);
    assert_eq!(world.master(), Some(1));
    assert!(!world.group().history().last().unwrap().incomplete);
}

#[test]
fn after_a_power_cut_of_all_members_the_longest_log_is_elected_once_all_are_back() {
    let mut world = World::new(QUORUM);
    world.kill_all();
    world.start(1, 900).may_lack = true;
    world.start(2, 800).may_lack = true;
    world.run(120_000);
    assert_eq!(world.cause(), Some(WaitCause::UntrustedMembers));
    world.start(3, 950).may_lack = true;
    world.run(200);
    assert_eq!(world.master(), Some(3));
    assert!(world.group().history().last().unwrap().incomplete);
}

#[test]
fn a_replica_that_has_reached_the_epoch_of_a_new_master_succeeds_it_before_that_is_recorded() {
    for (epoch, successor) in [(3, Some(3)), (1, None)] {
        let mut world = World::new(QUORUM);
        world.kill_all();
        for (broker, end) in [(1, 1020), (2, 1000), (3, 1000)] {
            world.start(broker, end);
        }
        world.run(200);
        assert_eq!((world.master(), world.group().epoch().get()), (Some(1), 3));
        assert!(world.group().unsettled().is_some());
        if epoch == 3 {
            let copied = world.member(3);
            (copied.epoch, copied.end) = (epoch, 1020);
        }
        world.kill(1);
        world.run(60_000);
        assert_eq!(world.master(), successor, "replica at epoch {epoch}");
    }
}

#[test]
fn a_master_with_failed_storage_stays_until_a_healthy_member_can_succeed_it() {
    let mut world = World::new(AckPolicy::AllInSync);
    for broker in 1..=3 {
        world.member(broker).report.storage_failed = true;
    }
    world.run(10_000);
    assert_eq!(world.master(), Some(1));
    world.member(3).report.storage_failed = false;
    world.run(200);
    assert_eq!(world.master(), Some(3));
}

#[test]
fn an_id_is_refused_to_another_volume_and_the_state_stays_as_it_was() {
    let mut world = World::new(QUORUM);
    let before = world.state.clone();
    let claim = Claim {
        volume: VolumeId(99),
        epoch: MasterEpoch::new(1),
        ..Claim::default()
    };
    let outcome = apply(&mut world.state, &enroll(2, claim));
    assert!(matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    assert_eq!(world.state, before);
}

#[test]
fn a_broker_that_is_not_heard_cannot_begin_a_group() {
    let mut state = State::default();
    apply(&mut state, &Command::Upgrade);
    apply(&mut state, &apply_id(1, "10.0.0.1:10911;1"));
    assert_eq!(apply(&mut state, &enroll(1, Claim::default())).code(), 0);
    let now = Moment::default();
    let mut detector = Detector::lead(settings_of(&state), now, 1, &state, &LastHeard::default());
    let asking = Asking {
        now,
        wall: Timestamp::from_millis(0),
        group: &group(),
        policy: ElectionPolicy::default(),
    };
    let asked = detector.ask(asking, &state, Trigger::Broker(id(1)));
    assert!(matches!(asked, Asked::Refuse(_)), "{asked:?}");
}

#[test]
fn controllers_without_state_continue_above_the_highest_epoch_and_id_that_a_member_knows() {
    let mut state = State::default();
    apply(&mut state, &Command::Upgrade);
    for (broker, epoch) in [(4, 7), (5, 9)] {
        let claim = Claim {
            volume: VolumeId(broker),
            epoch: MasterEpoch::new(epoch),
            members: [4, 5, 6]
                .map(|raw| (id(raw), format!("10.0.0.{raw}:10911")))
                .into(),
            ..Claim::default()
        };
        assert_eq!(apply(&mut state, &enroll(broker, claim)).code(), 0);
    }
    let rebuilt = state.group(&group()).unwrap();
    assert_eq!((rebuilt.epoch().get(), rebuilt.master()), (9, None));
    assert_eq!(state.next_broker_id(&group()), id(7));
    assert_eq!(state.check(), Ok(()));
}

#[test]
fn a_snapshot_keeps_the_holders_and_what_is_known_of_the_log() {
    let new = World::new(QUORUM).state;
    let text = serde_json::to_string(&Snapshot::of(&new)).unwrap();
    assert!(text.contains("\"version\":2"), "{text}");
    assert!(text.contains("\"fencing\":true"), "{text}");
    let stored: StoredSnapshot = serde_json::from_str(&text).unwrap();
    assert_eq!(stored.into_state(), Ok(new));
}

#[test]
fn an_empty_newcomer_does_not_stand_in_for_a_member_that_is_away() {
    // The member that is away acknowledged alone, or holds what the only member of the set has lost.
    for away in [1, 3] {
        let mut world = World::new(QUORUM);
        world.shrink_to(&[1]);
        world.kill_all();
        world.start(2, 600);
        world.start(4 - away, 600).may_lack = true;
        world.add_newcomer();
        world.expect_members(3);
        world.run(120_000);
        assert_eq!(world.master(), None, "{away} is away");
        assert_ne!(world.cause(), Some(WaitCause::RestartedMembers));
        world.start(away, 1000);
        world.run(200);
        assert_eq!(world.master(), Some(away));
    }
}

#[test]
fn members_outside_the_set_do_not_outvote_it_by_their_number() {
    let mut world = World::new(QUORUM);
    world.shrink_to(&[1]);
    world.expect_members(2);
    world.kill(1);
    world.run(120_000);
    assert_eq!(world.cause(), Some(WaitCause::MembersDown));
}

#[test]
fn a_former_id_outside_the_set_delays_a_complete_group_only_for_the_restart_wait() {
    let mut world = World::new(QUORUM);
    world.shrink_to(&[1, 2]);
    world.kill_all();
    world.start(1, 900).may_lack = true;
    world.start(2, 950).may_lack = true;
    world.expect_members(2);
    world.run(29_000);
    assert_eq!(world.cause(), Some(WaitCause::RestartedMembers));
    world.run(2000);
    assert_eq!(world.master(), Some(2));
}

fn version(epoch: i32, set_epoch: i32) -> GroupVersion {
    GroupVersion {
        epoch: MasterEpoch::new(epoch),
        set_epoch: SyncStateSetEpoch::new(set_epoch),
    }
}

#[test]
fn controllers_drop_a_record_that_is_behind_the_masters_set_or_any_members_epoch() {
    for (broker, known) in [(1, version(1, 3)), (3, version(2, 1))] {
        let mut world = World::new(QUORUM);
        world.knows(broker, version(1, 2));
        world.run(1000);
        assert_eq!(world.master(), Some(1));
        world.knows(broker, known);
        world.run(50);
        assert_eq!(world.state.group(&group()), None, "{known:?}");
        assert_eq!(world.state.next_broker_id(&group()), id(4));
    }
}

#[test]
fn a_replica_that_knows_a_later_set_prevents_an_election_by_the_earlier_one() {
    let mut world = World::new(AckPolicy::AllInSync);
    world.knows(3, version(1, 3));
    world.run(1000);
    assert_eq!(world.master(), Some(1), "the master knows its own set");
    world.kill(1);
    world.run(1000);
    assert_eq!(world.state.group(&group()), None);
}

#[test]
fn a_new_leader_gives_every_member_time_to_show_that_it_is_behind() {
    let mut world = World::new(AckPolicy::AllInSync);
    let (now, heard) = (Moment::from_millis(world.now), LastHeard::default());
    world.detector = Detector::lead(settings_of(&world.state), now, 2, &world.state, &heard);
    let later = world.members.remove(&3).unwrap();
    world.members.remove(&1);
    world.member(2).report.fenced = MasterEpoch::new(1);
    world.run(600);
    assert_eq!(world.group().epoch().get(), 1);
    world.members.insert(3, later);
    world.knows(3, version(2, 3));
    world.run(50);
    assert_eq!(world.state.group(&group()), None);
}

#[test]
fn a_log_that_begins_late_is_named_and_loses_to_one_that_ends_at_the_same_offset() {
    for ack in [QUORUM, AckPolicy::AllInSync, AckPolicy::Async] {
        let mut world = World::new(ack);
        world.shorten_second_log();
        let now = Moment::from_millis(world.now);
        let short = world.detector.short_logs(now, &world.state, &group());
        assert_eq!(short, [(id(2), 400)].into());
        world.kill(1);
        world.run(4000);
        assert_eq!(world.master(), Some(3), "{ack:?}");
    }
}

#[test]
fn a_log_that_begins_late_wins_only_if_its_longer_end_may_have_been_acknowledged() {
    for (ack, winner) in [
        (AckPolicy::AllInSync, 3),
        (QUORUM, 2),
        (AckPolicy::Async, 2),
    ] {
        let mut world = World::new(ack);
        world.member(2).end = 1010;
        world.shorten_second_log();
        world.kill(1);
        world.run(4000);
        assert_eq!(world.master(), Some(winner), "{ack:?}");
    }
}

#[test]
fn members_that_cannot_take_office_on_failed_storage_are_tried_at_long_intervals() {
    let mut world = World::new(QUORUM);
    world.kill_all();
    for broker in 1..=3 {
        let member = world.start(broker, 1000);
        (member.declines, member.report.storage_failed) = (true, true);
    }
    world.run(12_000);
    let elections = world.group().epoch().get() - 2;
    assert!((1..=2).contains(&elections), "{elections} elections");
    let member = world.member(3);
    (member.declines, member.report.storage_failed) = (false, false);
    world.run(200);
    assert_eq!(world.master(), Some(3));
}

#[test]
fn a_member_that_repeats_a_round_of_controllers_before_a_restore_must_register_again() {
    let mut world = World::new(QUORUM);
    let heartbeat = |round| Heartbeat {
        group: group(),
        broker: id(1),
        connection: ConnectionId(1),
        epoch: 1,
        max_offset: 1000,
        priority: 0,
        timeout_millis: None,
        ours: Some(OurHeartbeat {
            incarnation: 1,
            round,
            member: MemberReport::default(),
            ..OurHeartbeat::default()
        }),
    };
    let now = Moment::from_millis(world.now);
    let round = world
        .detector
        .confirm(now, &world.state, &heartbeat(0))
        .round;
    let must = |round| {
        world
            .detector
            .must_register(&world.state, &heartbeat(round))
    };
    assert_eq!((must(round), must(round + 1)), (false, true));
}

#[test]
fn the_epochs_of_another_history_do_not_put_the_controllers_behind() {
    let mut world = World::new(QUORUM);
    world.knows(3, version(9, 9));
    world.member(3).report.history = Some(VolumeId(99).into());
    world.run(1000);
    assert_eq!(world.master(), Some(1));
}

#[test]
fn a_process_that_takes_the_id_of_a_lone_master_without_its_epoch_waits_for_the_other_members() {
    for has_epoch in [true, false] {
        let mut world = World::new(QUORUM);
        world.shrink_to(&[1]);
        world.kill_all();
        world.start(1, 1000);
        world.run(200);
        assert_eq!((world.master(), world.group().epoch().get()), (Some(1), 3));
        world.kill(1);
        world.start(1, 1000).epoch = if has_epoch { 3 } else { 1 };
        world.run(10_000);
        if has_epoch {
            assert_eq!((world.master(), world.group().epoch().get()), (Some(1), 4));
            continue;
        }
        // A new leader doubts it too.
        let (now, heard) = (Moment::from_millis(world.now), LastHeard::default());
        world.detector = Detector::lead(settings_of(&world.state), now, 2, &world.state, &heard);
        world.run(10_000);
        assert_eq!(world.cause(), Some(WaitCause::RestartedMembers));
        world.start(2, 1020).epoch = 3;
        world.start(3, 1000);
        world.run(200);
        assert_eq!(world.master(), Some(2));
    }
}

#[test]
fn a_process_that_takes_the_id_of_the_master_without_its_epoch_does_not_end_its_lease() {
    for (stored, early_epoch) in [(1, 2), (0, 1)] {
        let mut world = World::new(AckPolicy::Async);
        world.start(1, 1000).epoch = stored;
        world.run(2500);
        assert_eq!(world.group().epoch().get(), early_epoch, "stored {stored}");
        world.run(1000);
        assert!(world.master().is_some() && world.group().epoch().get() == 2);
    }
}
