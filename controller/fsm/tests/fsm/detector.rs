//! When a leader holds a master for lost, and what it lets nobody do until then.
//!
//! **Invariant:** times are given, never read; a test that needs "later" says how much.

use crate::rig::{self, group, id, ids, three};
use proptest::prelude::*;
use rmq_controller_fsm::{
    AckPolicy, Asked, Asking, Command, Detector, Election, ElectionPolicy, Enroll, MasterStanding,
    Outcome, RegisterBroker, Settings, State, Trigger, apply,
    detector::{Action, ConnectionId, Heartbeat, LastHeard, LostReason, OurHeartbeat},
    settings_of,
};
use rmq_types::{
    BrokerId, MasterEpoch, Moment, SyncStateSetEpoch, Timestamp,
    member::{Claim, Continuity, MemberReport, VolumeId},
};

/// A leader with its state and three brokers, each on a connection of its own number.
struct Leader {
    state: State,
    detector: Detector,
    sequence: u64,
    settings: Settings,
}

fn at(millis: u64) -> Moment {
    Moment::from_millis(millis)
}

fn enroll(state: &mut State, broker: u64, incarnation: u64) {
    let enroll = Enroll {
        registration: RegisterBroker {
            cluster: rig::cluster(),
            group: group(),
            broker: id(broker),
            address: format!("10.0.0.{broker}:10911"),
            master_alive: true,
        },
        claim: Claim {
            volume: VolumeId(broker),
            incarnation,
            ..Claim::default()
        },
        at: Timestamp::from_millis(0),
    };
    assert_eq!(apply(state, &Command::Enroll(enroll)).code(), 0);
}

impl Leader {
    fn new(ack: AckPolicy) -> Self {
        let mut state = three(ack);
        for broker in 1..=3 {
            enroll(&mut state, broker, 1);
        }
        let text = match ack {
            AckPolicy::Async => "Async".to_owned(),
            AckPolicy::AllInSync => "AllInSync".to_owned(),
            AckPolicy::Quorum(acks) => format!("Quorum:{acks}"),
        };
        let config = [("replicationAck".to_owned(), text)].into();
        assert_eq!(apply(&mut state, &Command::SetConfig(config)).code(), 0);
        let settings = settings_of(&state);
        Self {
            detector: Detector::lead(settings, at(0), 1, &state, &LastHeard::default()),
            state,
            sequence: 0,
            settings,
        }
    }

    /// The same, but broker 1 is Java's.
    fn with_java_master(ack: AckPolicy) -> Self {
        let mut leader = Self::new(ack);
        let register = rig::register(1, "10.0.0.1:10911");
        assert_eq!(apply(&mut leader.state, &register).code(), 0);
        leader
    }

    /// Another controller leads, which has heard so much.
    fn follow(&mut self, now: u64, heard: &LastHeard) {
        self.detector = Detector::lead(self.settings, at(now), 2, &self.state, heard);
    }

    fn beat(&mut self, broker: u64, ours: Option<OurHeartbeat>) -> Heartbeat {
        self.sequence += 1;
        let sequence = self.sequence;
        Heartbeat {
            group: group(),
            broker: id(broker),
            connection: ConnectionId(broker),
            epoch: self.state.group(&group()).unwrap().epoch().get(),
            max_offset: 100 + i64::try_from(broker).unwrap(),
            priority: i32::MAX,
            timeout_millis: None,
            ours: ours.map(|ours| OurHeartbeat { sequence, ..ours }),
        }
    }

    /// A heartbeat that is received and confirmed at once; whether it got a lease.
    fn hear(&mut self, now: u64, broker: u64, ours: OurHeartbeat) -> bool {
        self.hear_any(now, broker, Some(ours))
    }

    /// The same, from a Java broker if `ours` is absent.
    fn hear_any(&mut self, now: u64, broker: u64, ours: Option<OurHeartbeat>) -> bool {
        let heartbeat = self.beat(broker, ours);
        self.detector.heartbeat(at(now), &self.state, &heartbeat);
        let answer = self.detector.confirm(at(now), &self.state, &heartbeat);
        answer.lease
    }

    /// The next heartbeat of a broker that has the leader's latest response: it repeats the round, and has fenced
    /// what it was asked to.
    fn obedient(&mut self, now: u64, broker: u64) -> OurHeartbeat {
        let heartbeat = self.beat(broker, Some(one(0)));
        let answer = self.detector.confirm(at(now), &self.state, &heartbeat);
        let mut ours = one(answer.round);
        ours.member.fenced = answer.directive.fence.unwrap_or_default();
        ours
    }

    fn hear_obedient(&mut self, now: u64, broker: u64) {
        let ours = self.obedient(now, broker);
        self.hear(now, broker, ours);
    }

    /// The elections that are proposed at `now` if both replicas respond at once.
    fn failovers(&mut self, now: u64) -> Vec<Election> {
        let mut elections = self.elections(now);
        self.hear_obedient(now, 2);
        self.hear_obedient(now, 3);
        elections.extend(self.elections(now));
        elections
    }

    fn hear_all(&mut self, now: u64) {
        for broker in 1..=3 {
            self.hear(now, broker, one(0));
        }
    }

    /// Broker 1 says goodbye, which ends its lease at once.
    fn master_leaves(&mut self, now: u64) {
        let mut ours = one(0);
        ours.member.leaving = true;
        self.hear(now, 1, ours);
    }

    /// The actions that are due, except the periodic record of progress.
    fn tick(&mut self, now: u64) -> Vec<Action> {
        let wall = Timestamp::from_millis(0);
        let mut actions = self.detector.tick(at(now), wall, &self.state);
        actions.retain(|action| !matches!(action, Action::Record(_)));
        actions
    }

    fn elections(&mut self, now: u64) -> Vec<Election> {
        let actions = self.tick(now).into_iter();
        let elections = actions.filter_map(|action| match action {
            Action::Elect(election) => Some(election),
            _ => None,
        });
        elections.collect()
    }

    fn hold(&mut self, election: Election) -> Outcome {
        let outcome = apply(&mut self.state, &Command::ElectMaster(election));
        self.detector.decided(&group());
        outcome
    }

    fn ask(&mut self, now: u64, trigger: Trigger) -> Asked {
        let name = group();
        let asking = Asking {
            now: at(now),
            wall: Timestamp::from_millis(0),
            group: &name,
            policy: ElectionPolicy {
                ack: self.settings.ack,
                ..ElectionPolicy::default()
            },
        };
        self.detector.ask(asking, &self.state, trigger)
    }

    fn master(&self) -> Option<BrokerId> {
        self.state.group(&group()).unwrap().master()
    }
}

/// Incarnation 1 that has seen `round`.
fn one(round: u64) -> OurHeartbeat {
    OurHeartbeat {
        incarnation: 1,
        round,
        member: MemberReport {
            continuity: Continuity::Unbroken,
            ..MemberReport::default()
        },
        ..OurHeartbeat::default()
    }
}

#[test]
fn a_silent_master_is_lost_after_the_detection_time_and_not_before() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    leader.hear_all(1000);
    leader.hear(5900, 2, one(0));
    leader.hear(5900, 3, one(0));
    assert_eq!(leader.tick(6000), []);
    let actions = leader.tick(6001);
    let lost = Action::MasterLost {
        group: group(),
        epoch: MasterEpoch::new(1),
        reason: LostReason::Silence,
    };
    assert_eq!(actions[0], lost);
    let election = leader.failovers(6001).pop().unwrap();
    assert_eq!(leader.hold(election).code(), 0);
    // 3 has the longer log.
    assert_eq!(leader.master(), Some(id(3)));
    assert_eq!(leader.tick(6002), []);
}

#[test]
fn a_new_leader_that_heard_nobody_starts_every_timer_afresh() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    leader.hear_all(1000);
    leader.follow(5000, &LastHeard::default());
    for broker in 2..=3 {
        leader.hear(9000, broker, one(0));
    }
    assert_eq!(leader.failovers(10_000), []);
    assert_eq!(leader.failovers(10_001).len(), 1);
}

#[test]
fn a_new_leader_counts_silence_that_it_heard_itself_as_far_as_old_leases_allow() {
    // Leads since 10 s, with a lease of 3 s, a margin of 1 s and a detection time of 5 s.
    for (broker, heard_at, elects_at) in [
        (1, 10_000, 15_001),
        (1, 9500, 14_501),
        (1, 9000, 14_001),
        (1, 8500, 14_001),
        // It may have been this controller that was cut off.
        (1, 7000, 15_001),
        // A replica.
        (2, 9000, 15_001),
    ] {
        let mut leader = Leader::new(AckPolicy::AllInSync);
        let mut heard = LastHeard::default();
        let heartbeat = leader.beat(broker, Some(one(0)));
        heard.note(at(heard_at), &leader.state, &heartbeat);
        leader.follow(10_000, &heard);
        leader.hear(10_100, 2, one(0));
        leader.hear(10_100, 3, one(0));
        let elected = (10_100..20_000).find(|now| !leader.failovers(*now).is_empty());
        assert_eq!(elected, Some(elects_at), "{broker} was heard at {heard_at}");
    }
}

#[test]
fn a_lease_from_before_the_times_were_shortened_is_waited_for() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    let longer = Settings {
        lease_millis: 10_000,
        detect_millis: 15_000,
        ..leader.settings
    };
    leader.detector.set_settings(longer);
    assert!(leader.hear(1000, 1, one(0)));
    leader.detector.set_settings(leader.settings);
    leader.hear(10_000, 2, one(0));
    assert_eq!(leader.failovers(11_000), []);
    assert_eq!(leader.failovers(11_001).len(), 1);
}

#[test]
fn a_new_leader_counts_nobody_as_dead_whom_it_had_no_time_to_hear() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    assert_eq!(leader.elections(4999), []);
    assert!(
        leader
            .detector
            .alive(at(4999), &leader.state, &group())
            .contains(&id(1))
    );
}

#[test]
fn a_closed_connection_ends_the_epoch_only_once_the_lease_has_run_out() {
    for ack in [AckPolicy::AllInSync, AckPolicy::Quorum(2), AckPolicy::Async] {
        let mut leader = Leader::new(ack);
        leader.hear_all(1000);
        leader
            .detector
            .closed(at(1100), &leader.state, ConnectionId(1));
        assert_eq!(leader.tick(4000), [], "{ack:?}");
        let reason = leader.tick(4001).iter().find_map(|action| match action {
            Action::MasterLost { reason, .. } => Some(*reason),
            _ => None,
        });
        assert_eq!(reason, Some(LostReason::Closed), "{ack:?}");
    }
}

#[test]
fn the_end_of_either_connection_of_the_newest_heartbeat_counts_and_that_of_an_older_one_does_not() {
    let over = |connection: u64, heartbeat: &Heartbeat| Heartbeat {
        connection: ConnectionId(connection),
        ..heartbeat.clone()
    };
    for (closed, lost) in [(1, true), (11, true), (12, false)] {
        let mut leader = Leader::new(AckPolicy::AllInSync);
        leader.hear_all(1000);
        for (millis, second) in [(1500, 12), (2000, 11)] {
            let heartbeat = leader.beat(1, Some(one(0)));
            for connection in [1, second] {
                let heartbeat = over(connection, &heartbeat);
                leader
                    .detector
                    .heartbeat(at(millis), &leader.state, &heartbeat);
            }
        }
        leader
            .detector
            .closed(at(2100), &leader.state, ConnectionId(closed));
        assert_eq!(!leader.tick(5001).is_empty(), lost, "connection {closed}");
    }
}

#[test]
fn a_master_that_comes_back_within_the_grace_keeps_its_epoch() {
    let mut leader = Leader::new(AckPolicy::Async);
    leader.hear_all(1000);
    leader
        .detector
        .closed(at(1100), &leader.state, ConnectionId(1));
    assert!(leader.hear(1200, 1, one(0)));
    assert_eq!(leader.tick(2000), []);
    assert!(leader.hear(2000, 1, one(0)));
}

#[test]
fn a_java_master_that_closes_its_connection_proves_nothing() {
    let mut leader = Leader::with_java_master(AckPolicy::AllInSync);
    leader.hear_any(1000, 1, None);
    leader.hear(1000, 2, one(0));
    leader
        .detector
        .closed(at(1100), &leader.state, ConnectionId(1));
    assert_eq!(leader.tick(2000), []);
}

#[test]
fn the_death_of_a_replica_elects_nobody() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    leader.hear_all(1000);
    leader
        .detector
        .closed(at(1100), &leader.state, ConnectionId(2));
    for second in 2..60 {
        leader.hear(second * 1000, 1, one(0));
        assert_eq!(leader.tick(second * 1000), []);
    }
    let alive = leader.detector.alive(at(60_000), &leader.state, &group());
    assert_eq!(alive, ids(&[1]));
}

#[test]
fn a_master_started_anew_does_not_go_on_in_its_old_epoch() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    leader.hear_all(1000);
    enroll(&mut leader.state, 1, 2);
    let again = OurHeartbeat {
        incarnation: 2,
        ..OurHeartbeat::default()
    };
    assert!(!leader.hear(1500, 1, again));
    // The new process is waited for, because it is alive and has not fenced the epoch.
    assert_eq!(leader.failovers(1501), []);
    let election = leader.failovers(1900).pop().unwrap();
    leader.hold(election);
    assert_eq!(leader.master(), Some(id(3)));
}

#[test]
fn a_lost_master_gets_no_lease_and_cannot_alter_its_set() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    leader.hear_all(1000);
    leader.hear(6000, 2, one(0));
    assert!(!leader.hear(6001, 1, one(0)), "it was silent for too long");
    let alive = leader.detector.alive(at(6001), &leader.state, &group());
    assert!(!alive.contains(&id(1)));
}

#[test]
fn with_a_quorum_an_election_waits_for_reports_made_after_the_masters_end() {
    let mut leader = Leader::new(AckPolicy::Quorum(2));
    leader.hear_all(1000);
    leader.master_leaves(1100);
    let actions = leader.tick(1101);
    let Some(Action::AskReports { brokers, round, .. }) = actions.get(1) else {
        panic!("nobody was asked: {actions:?}");
    };
    assert_eq!(*brokers, ids(&[2, 3]));
    let round = *round;
    assert_eq!(leader.tick(1102), []);
    // A report without the fence says nothing about the end.
    leader.hear(1110, 2, one(round));
    leader.hear_obedient(1110, 3);
    assert_eq!(leader.elections(1111), []);
    leader.hear_obedient(1120, 2);
    let election = leader.elections(1121).pop().unwrap();
    assert_eq!(leader.hold(election).code(), 0);
    assert_eq!(leader.master(), Some(id(3)));
}

#[test]
fn where_nobody_can_be_elected_the_group_loses_its_master_once_and_gets_one_when_somebody_comes() {
    let mut leader = Leader::new(AckPolicy::Quorum(2));
    leader.hear(1000, 1, one(0));
    leader.master_leaves(1100);
    assert_eq!(leader.elections(1101), []);
    let election = leader.elections(1600).pop().unwrap();
    assert_eq!(leader.hold(election).code(), 2004);
    for millis in 1601..1700 {
        assert_eq!(leader.elections(millis), []);
    }
    leader.hear_obedient(2000, 2);
    assert_eq!(leader.elections(2001), []);
    leader.hear_obedient(2002, 3);
    let election = leader.elections(2003).pop().unwrap();
    assert_eq!(leader.hold(election).code(), 0);
}

#[test]
fn a_living_java_master_is_replaced_only_after_its_lease() {
    let mut leader = Leader::with_java_master(AckPolicy::AllInSync);
    let hear_all = |leader: &mut Leader, now| {
        leader.hear_any(now, 1, None);
        leader.hear_obedient(now, 2);
        leader.hear_obedient(now, 3);
    };
    hear_all(&mut leader, 1000);
    let Asked::Wait(until) = leader.ask(1100, Trigger::Designated(id(2))) else {
        panic!("elected beside a lease");
    };
    assert!(until > at(1000 + leader.settings.lease_millis));
    assert!(
        !leader.hear_any(1500, 1, None),
        "a lease was granted while it was taken"
    );
    assert!(matches!(
        leader.ask(4000, Trigger::Designated(id(2))),
        Asked::Wait(_)
    ));
    hear_all(&mut leader, 4001);
    // What was said before the lease ended may miss what was acknowledged with it.
    let asked = leader.ask(4002, Trigger::Designated(id(2)));
    assert!(matches!(asked, Asked::Wait(_)));
    hear_all(&mut leader, 4010);
    let Asked::Propose(election) = leader.ask(4500, Trigger::Designated(id(2))) else {
        panic!("the lease is over");
    };
    assert_eq!(election.standing, MasterStanding::Released);
    assert_eq!(leader.hold(election).code(), 0);
    assert_eq!(leader.master(), Some(id(2)));
}

#[test]
fn a_fenced_master_is_replaced_at_once() {
    let mut leader = Leader::new(AckPolicy::Quorum(2));
    leader.hear_all(1000);
    let fenced = OurHeartbeat {
        fenced: true,
        ..one(0)
    };
    leader.hear(1050, 1, fenced);
    assert!(matches!(
        leader.ask(1100, Trigger::Designated(id(3))),
        Asked::Wait(_)
    ));
    leader.tick(1101);
    for broker in 1..=3 {
        let mut ours = leader.obedient(1110, broker);
        ours.fenced = broker == 1;
        leader.hear(1110, broker, ours);
    }
    let Asked::Propose(election) = leader.ask(1111, Trigger::Designated(id(3))) else {
        panic!("the master is fenced and all have reported");
    };
    assert_eq!(leader.hold(election).code(), 0);
    assert_eq!(leader.master(), Some(id(3)));
}

#[test]
fn after_the_death_of_a_fenced_master_the_others_are_heard_anew() {
    let mut leader = Leader::new(AckPolicy::Quorum(2));
    let report = |leader: &mut Leader, now: u64, ends: &[(u64, i64)]| {
        let round = leader.tick(now).iter().find_map(|action| match action {
            Action::AskReports { round, .. } => Some(*round),
            _ => None,
        });
        for (broker, max_offset) in ends.iter().copied() {
            let ours = OurHeartbeat {
                fenced: broker == 1,
                ..one(round.unwrap())
            };
            let heartbeat = Heartbeat {
                max_offset,
                ..leader.beat(broker, Some(ours))
            };
            leader
                .detector
                .heartbeat(at(now), &leader.state, &heartbeat);
        }
    };
    let waits = |leader: &mut Leader, now: u64| {
        matches!(leader.ask(now, Trigger::Designated(id(2))), Asked::Wait(_))
    };
    leader.hear_all(1000);
    assert!(waits(&mut leader, 1100));
    // Between their reports and its fence the master acknowledged up to 200, together with 3.
    report(&mut leader, 1110, &[(2, 100), (3, 100), (1, 200)]);
    leader
        .detector
        .closed(at(1111), &leader.state, ConnectionId(1));
    assert!(waits(&mut leader, 1112), "2 lacks what was acknowledged");
    assert!(waits(&mut leader, 4002), "its replicas may vouch for it");
    // Its silence ends the switchover, and 3 has the longer log.
    assert_eq!(leader.failovers(6110), []);
    let election = leader.failovers(6111).pop().unwrap();
    assert_eq!(leader.hold(election).code(), 0);
    assert_eq!(leader.master(), Some(id(3)));
}

#[test]
fn asking_for_a_broker_that_is_unknown_dead_or_out_of_sync_costs_the_master_no_lease() {
    let mut leader = Leader::new(AckPolicy::Quorum(2));
    let shrink = rig::alter(1, (1, 2), &[1, 2], &[1, 2, 3]);
    assert_eq!(apply(&mut leader.state, &shrink).code(), 0);
    leader.hear_all(1000);
    leader
        .detector
        .closed(at(1050), &leader.state, ConnectionId(2));
    for wanted in [99, 2, 3] {
        let asked = leader.ask(1100, Trigger::Designated(id(wanted)));
        assert!(matches!(asked, Asked::Refuse(_)), "{wanted}: {asked:?}");
        assert!(leader.hear(1100, 1, one(0)), "{wanted}");
    }
}

#[test]
fn a_master_keeps_its_lease_until_the_wanted_broker_is_heard_to_lack_nothing() {
    let mut leader = Leader::new(AckPolicy::Quorum(2));
    for may_lack in [true, false] {
        let asked = leader.ask(100, Trigger::Designated(id(2)));
        assert!(matches!(asked, Asked::Wait(_)));
        assert!(leader.hear(100, 1, one(0)));
        leader.hear(100, 2, OurHeartbeat { may_lack, ..one(0) });
    }
    leader.ask(200, Trigger::Designated(id(2)));
    assert!(!leader.hear(200, 1, one(0)));
}

#[test]
fn a_change_that_is_given_up_gives_the_master_its_lease_back() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    leader.hear_all(1000);
    leader.ask(1100, Trigger::Designated(id(2)));
    assert!(!leader.hear(1200, 1, one(0)));
    leader.detector.keep(&group());
    assert!(leader.hear(1300, 1, one(0)));
}

#[test]
fn a_master_that_says_its_set_is_settled_has_it_recorded_once() {
    let quorum = AckPolicy::Quorum(2);
    let mut leader = Leader::new(quorum);
    leader.hear_all(1000);
    leader.master_leaves(1100);
    leader.tick(1101);
    leader.hear_obedient(1102, 2);
    leader.hear_obedient(1102, 3);
    let election = leader.elections(1103).pop().unwrap();
    leader.hold(election);
    let settled = OurHeartbeat {
        settled: Some((MasterEpoch::new(2), SyncStateSetEpoch::new(3))),
        ..one(0)
    };
    leader.hear(1200, 3, settled);
    let actions = leader.tick(1201);
    let [Action::Settle(settle)] = actions.as_slice() else {
        panic!("not settled: {actions:?}");
    };
    let outcome = apply(&mut leader.state, &Command::Settle(settle.clone()));
    assert_eq!(outcome.code(), 0);
    leader.detector.settle_decided(&group());
    assert_eq!(leader.tick(1202), []);
}

#[test]
fn heartbeats_of_strangers_and_overtaken_ones_change_nothing() {
    let mut leader = Leader::new(AckPolicy::AllInSync);
    leader.hear_all(1000);
    assert!(!leader.hear(1001, 99, one(0)));
    let old = leader.beat(2, Some(one(0)));
    leader.hear(1002, 2, one(0));
    leader
        .detector
        .closed(at(1003), &leader.state, ConnectionId(2));
    leader.detector.heartbeat(at(1004), &leader.state, &old);
    let alive = leader.detector.alive(at(1004), &leader.state, &group());
    assert_eq!(alive, ids(&[1, 3]));
}

proptest! {
    /// The pair of clocks that must never let two masters write: a lease counts from the sending,
    /// an election from the receipt.
    #[test]
    fn no_election_is_proposed_while_a_granted_lease_lasts(
        events in prop::collection::vec((1_u64..1500, 0..6_u8, 0_u64..400), 1..60),
    ) {
        let mut leader = Leader::new(AckPolicy::AllInSync);
        let mut now = 0;
        let mut lease_until = leader.settings.lease_millis;
        for (pause, what, delay) in events {
            now += pause;
            match what {
                // A heartbeat that was under way for a while; its sender counts from the sending.
                0..=2 => {
                    let sent = now.saturating_sub(delay);
                    if leader.hear(now, 1, one(0)) {
                        lease_until = lease_until.max(sent + leader.settings.lease_millis);
                    }
                    leader.hear_obedient(now, 2);
                }
                3 => { leader.ask(now, Trigger::Designated(id(2))); }
                4 => leader.detector.keep(&group()),
                _ => leader.hear_obedient(now, 3),
            }
            let proposed = leader.elections(now);
            let asked = match leader.ask(now, Trigger::Broker(id(3))) {
                Asked::Propose(election) if election.standing != MasterStanding::Holding => {
                    Some(election)
                }
                _ => None,
            };
            if let Some(election) = proposed.into_iter().chain(asked).next() {
                prop_assert!(now > lease_until, "at {now} beside a lease until {lease_until}");
                prop_assert_eq!(election.expected_epoch, Some(MasterEpoch::new(1)));
                return Ok(());
            }
        }
    }
}

#[test]
fn the_leader_may_rest_only_while_no_master_can_be_lost() {
    let is_calm = |leader: &Leader, until| leader.detector.is_calm_until(at(until), &leader.state);
    let mut leader = Leader::new(AckPolicy::AllInSync);
    leader.hear_all(1000);
    assert_eq!(leader.tick(1000), []);
    assert!(is_calm(&leader, 6000));
    assert!(!is_calm(&leader, 6001));
    leader
        .detector
        .closed(at(1100), &leader.state, ConnectionId(1));
    assert!(!is_calm(&leader, 1100));
    leader.hear_all(1500);
    assert!(is_calm(&leader, 6500));
    leader.master_leaves(1600);
    assert!(!is_calm(&leader, 1600));
}
