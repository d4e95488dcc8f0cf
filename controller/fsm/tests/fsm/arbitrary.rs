//! A leader whose brokers report anything at all, and whose proposals are applied late or never.

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};
use rmq_controller_fsm::{
    AckPolicy, Asked, Asking, Command, Detector, ElectionPolicy, Enroll, RegisterBroker, Settings,
    State, Trigger, Unclean, apply,
    detector::{Action, ConnectionId, Heartbeat, LastHeard, OurHeartbeat},
};
use rmq_types::{
    MasterEpoch, Moment, SyncStateSetEpoch, Timestamp,
    health::{HealthReport, Impairment, ImpairmentKind},
    member::{
        Ahead, Claim, Contact, Continuity, Discard, Led, LogMark, MemberReport, Serving, VolumeId,
    },
};

use crate::rig::{alter, cluster, group, id, ids, three};

struct Leader {
    rng: TestRng,
    /// One in so many fields of a report is unusual.
    rarity: u64,
    state: State,
    detector: Detector,
    now: Moment,
    round: u64,
    proposed: Vec<Command>,
}

impl Leader {
    fn new(seed: u64) -> Self {
        let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_le_bytes().repeat(4));
        let acks = [AckPolicy::Async, AckPolicy::AllInSync, AckPolicy::Quorum(2)];
        let ack = acks[seed as usize % 3];
        let state = three(ack);
        let now = Moment::from_millis(0);
        let settings = Settings {
            ack,
            ..Settings::default()
        };
        let detector = Detector::lead(settings, now, 1, &state, &LastHeard::default());
        Self {
            rng,
            rarity: 3 << (seed % 7),
            state,
            detector,
            now,
            round: 0,
            proposed: Vec::new(),
        }
    }

    fn below(&mut self, end: u64) -> u64 {
        self.rng.next_u64() % end
    }

    fn rarely(&mut self) -> bool {
        self.below(self.rarity) == 0
    }

    /// The group's master epoch and the epoch of its set.
    fn epochs(&self) -> (i32, i32) {
        let known = self.state.group(&group());
        known.map_or((1, 1), |it| (it.epoch().get(), it.set_epoch().get()))
    }

    fn report(&mut self, broker: u64) -> MemberReport {
        let epoch = MasterEpoch::new(self.epochs().0);
        let has_master = self
            .state
            .group(&group())
            .is_some_and(|it| it.master().is_some());
        let is_impaired = broker == self.now.millis() / 30_000 % 4;
        let kind = ImpairmentKind::ALL[self.now.millis() as usize / 20_000 % 5];
        let fences = self.rarely() || !has_master;
        MemberReport {
            continuity: match (self.rarely(), self.below(2)) {
                (false, _) => Continuity::Unbroken,
                (true, 0) => Continuity::Restarted,
                (true, _) => Continuity::Moved,
            },
            fenced: if fences {
                epoch
            } else {
                MasterEpoch::default()
            },
            contact: [Contact::Linked, Contact::Lost, Contact::Unknown][self.below(3) as usize],
            led: Some(Led {
                epoch,
                confirmed: LogMark {
                    offset: self.below(3),
                    epoch,
                },
                idle: self.rarely(),
            }),
            ahead: self.rarely().then_some(Ahead {
                of: epoch,
                extends: true,
            }),
            leaving: self.rarely(),
            storage_failed: self.rarely(),
            expected: 3,
            health: Some(HealthReport {
                impairment: is_impaired.then_some(Impairment { kind, millis: 5000 }),
                min_in_sync: 1,
                moves_when_slow: true,
                ..HealthReport::default()
            }),
            ..MemberReport::default()
        }
    }

    fn enroll(&mut self, broker: u64, incarnation: u64) {
        let (epoch, set_epoch) = self.epochs();
        let epoch = MasterEpoch::new(epoch + i32::from(self.rarely()));
        let address = |broker| format!("10.0.0.{broker}:10911");
        let serving = Serving {
            epoch,
            set: ids(&[broker, self.below(5)]),
            set_epoch: SyncStateSetEpoch::new(set_epoch - 2),
            acks: self.below(5) as i32 - 1,
            settled: self.rarely(),
        };
        let enroll = Enroll {
            registration: RegisterBroker {
                cluster: cluster(),
                group: group(),
                broker: id(broker),
                address: address(broker + u64::from(self.rarely())),
                master_alive: true,
            },
            claim: Claim {
                volume: VolumeId(broker),
                incarnation,
                history: None,
                epoch,
                discard: Discard::default(),
                members: (1..=3).map(|it| (id(it), address(it))).collect(),
                serving: self.rarely().then_some(serving),
                generation: None,
            },
            at: Timestamp::from_millis(1),
        };
        apply(&mut self.state, &Command::Enroll(enroll));
    }

    fn heartbeat(&mut self, broker: u64) {
        let (epoch, set_epoch) = self.epochs();
        let ours = OurHeartbeat {
            incarnation: u64::from(self.rarely()),
            sequence: self.now.millis(),
            round: self.round,
            fenced: self.below(3) == 0,
            settled: Some((MasterEpoch::new(epoch), SyncStateSetEpoch::new(set_epoch))),
            declined: self.rarely().then_some(MasterEpoch::new(epoch)),
            may_lack: self.rarely(),
            member: self.report(broker),
        };
        let heartbeat = Heartbeat {
            group: group(),
            broker: id(broker),
            connection: ConnectionId(broker),
            epoch: epoch - i32::from(self.rarely()),
            max_offset: 1 + self.below(3) as i64,
            priority: 0,
            timeout_millis: None,
            ours: (!self.rarely()).then_some(ours),
        };
        if self.detector.must_register(&self.state, &heartbeat) {
            self.enroll(broker, ours.incarnation);
        }
        self.detector.heartbeat(self.now, &self.state, &heartbeat);
        let answer = self.detector.confirm(self.now, &self.state, &heartbeat);
        self.round = answer.round;
        assert!(
            !answer.lease || answer.directive.fence.is_none(),
            "a master whose epoch is being fenced got a lease"
        );
    }

    fn ask(&mut self) {
        let broker = id(self.below(5));
        let trigger = if self.below(3) == 0 {
            Trigger::Broker(broker)
        } else {
            Trigger::Designated(broker)
        };
        let unclean = if self.below(4) == 0 {
            Unclean::Acknowledged
        } else {
            Unclean::Forbidden
        };
        let ack = self
            .state
            .group(&group())
            .map(rmq_controller_fsm::BrokerGroup::ack);
        let asking = Asking {
            now: self.now,
            wall: Timestamp::from_millis(1),
            group: &group(),
            policy: ElectionPolicy {
                ack: ack.unwrap_or_default(),
                unclean,
            },
        };
        let asked = self.detector.ask(asking, &self.state, trigger);
        if let Asked::Propose(election) = asked {
            self.proposed.push(Command::ElectMaster(election));
        }
    }

    fn tick(&mut self) {
        let longest = if self.rarely() { 8000 } else { 600 };
        self.now = self.now.plus_millis(self.below(longest));
        let actions = self
            .detector
            .tick(self.now, Timestamp::from_millis(1), &self.state);
        self.proposed
            .extend(actions.into_iter().filter_map(|action| match action {
                Action::Elect(election) => Some(Command::ElectMaster(election)),
                Action::Settle(settle) => Some(Command::Settle(settle)),
                Action::Record(progress) => Some(Command::Record(progress)),
                Action::Rebuild(clean) => Some(Command::CleanBrokerData(clean)),
                Action::AskReports { .. } | Action::MasterLost { .. } => None,
            }));
    }

    fn decide_proposals(&mut self) {
        for command in std::mem::take(&mut self.proposed) {
            if !self.rarely() {
                apply(&mut self.state, &command);
            }
            match command {
                Command::ElectMaster(_) => self.detector.decided(&group()),
                Command::Settle(_) => self.detector.settle_decided(&group()),
                Command::CleanBrokerData(_) => self.detector.rebuild_decided(&group()),
                _ => {}
            }
        }
    }

    fn step(&mut self) {
        let broker = 1 + self.below(3);
        match self.below(32) {
            0 => self
                .detector
                .closed(self.now, &self.state, ConnectionId(broker)),
            1 => self.detector.keep(&group()),
            2 | 3 => self.ask(),
            4..7 => self.decide_proposals(),
            7..10 => {
                let command = alter(broker, self.epochs(), &[1, 2, 3], &[1, 2, 3]);
                apply(&mut self.state, &command);
            }
            10..17 => self.tick(),
            _ => self.heartbeat(broker),
        }
    }
}

#[test]
fn no_heartbeat_or_request_fails_an_assertion_or_gets_a_lease_for_a_fenced_epoch() {
    for seed in 0..rmq_testing::effort(42, 420) {
        let mut leader = Leader::new(seed);
        (0..1500).for_each(|_| leader.step());
    }
}
