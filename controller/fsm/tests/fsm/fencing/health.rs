//! What the leader makes of the members' reports of their health.

use rmq_controller_fsm::{AckPolicy, apply};
use rmq_types::{
    Moment,
    health::{HealthReport, Impairment, ImpairmentKind, Subset},
    member::{Claim, Continuity},
};

use super::{QUORUM, World, enroll_at};
use crate::rig::{apply_id, group, ids};

const SLOW: Impairment = Impairment {
    kind: ImpairmentKind::SlowVolume,
    millis: 1000,
};
const HUNG: Impairment = Impairment {
    kind: ImpairmentKind::HungVolume,
    millis: 5000,
};
const CUT_OFF: Impairment = Impairment {
    kind: ImpairmentKind::NoReplicas,
    millis: 4000,
};

impl World {
    /// This member reports the impairment, and the others are healthy.
    fn impair(&mut self, victim: u64, impairment: Impairment) {
        for (broker, member) in &mut self.members {
            let impairment = Some(impairment).filter(|_| *broker == victim);
            member.report.health = Some(HealthReport {
                delay_millis: impairment.map_or(5, |it| it.millis),
                impairment,
                blocks_sends: impairment == Some(HUNG),
                moves_when_slow: true,
                ..HealthReport::default()
            });
        }
    }

    fn health(&mut self, broker: u64) -> &mut HealthReport {
        self.member(broker).report.health.as_mut().unwrap()
    }
}

#[test]
fn a_slow_master_is_replaced_by_a_switchover_that_names_its_cause() {
    let mut world = World::new(QUORUM);
    world.impair(1, SLOW);
    world.run(14_000);
    assert_eq!(world.master(), Some(1));
    world.run(2000);
    assert_eq!(world.master(), Some(2));
    let election = world.group().history().last().unwrap();
    assert_eq!((election.planned, election.cause), (true, Some(SLOW)));
}

#[test]
fn slowness_that_follows_the_master_moves_it_nine_times_in_a_day() {
    let mut world = World::new(QUORUM);
    for _ in 0..24 * 60 {
        world.impair(world.master().unwrap(), SLOW);
        world.run_in_steps(60_000, 2000);
    }
    assert_eq!(world.group().epoch().get(), 1 + 9);
}

#[test]
fn hung_flushes_that_follow_the_master_and_block_no_send_count_as_slowness() {
    let mut world = World::new(QUORUM);
    for _ in 0..20 {
        let master = world.master().unwrap();
        world.impair(master, HUNG);
        world.health(master).blocks_sends = false;
        world.run_in_steps(10_000, 500);
    }
    assert_eq!(world.group().epoch().get(), 2);
}

#[test]
fn a_hung_master_stays_until_the_others_have_flushed_since_its_hang_began() {
    let mut world = World::new(QUORUM);
    world.impair(1, HUNG);
    world.health(3).flush_age_millis = HUNG.millis;
    world.run(5000);
    assert_eq!(world.group().epoch().get(), 1);
    world.health(3).flush_age_millis = 100;
    world.run(2000);
    assert_eq!(world.master(), Some(2));
}

#[test]
fn turning_off_moves_for_slowness_leaves_those_for_stalls() {
    for (impairment, master) in [(SLOW, 1), (HUNG, 2)] {
        let mut world = World::new(QUORUM);
        world.impair(1, impairment);
        world.health(1).moves_when_slow = false;
        world.run(20_000);
        assert_eq!(world.master(), Some(master));
    }
}

#[test]
fn a_slow_master_stays_unless_a_member_is_four_times_as_fast() {
    let mut world = World::new(QUORUM);
    world.impair(1, SLOW);
    world.health(2).delay_millis = 251;
    world.health(3).delay_millis = 251;
    world.run(20_000);
    assert_eq!(world.master(), Some(1));
    world.health(3).delay_millis = 250;
    world.run(20_000);
    assert_eq!(world.master(), Some(3));
}

#[test]
fn a_slow_replica_is_elected_only_for_its_longer_log() {
    for (end, winner) in [(1000, 3), (1010, 2)] {
        let mut world = World::new(QUORUM);
        world.impair(2, SLOW);
        world.member(2).end = end;
        world.kill(1);
        world.run(5000);
        assert_eq!(world.master(), Some(winner));
    }
}

#[test]
fn a_stalled_master_stays_while_the_others_are_too_few_for_an_election() {
    let mut world = World::new(QUORUM);
    world.impair(1, HUNG);
    world.kill(3);
    world.run(20_000);
    assert_eq!(world.group().epoch().get(), 1);
}

#[test]
fn a_stalled_master_stays_in_a_group_with_an_older_member() {
    let mut world = World::new(QUORUM);
    world.impair(1, HUNG);
    world.member(3).report.health = None;
    world.run(20_000);
    assert_eq!(world.group().epoch().get(), 1);
    let directive = world.member(1).answer.unwrap().directive;
    assert_eq!(directive.lagging, None);
}

#[test]
fn a_replica_is_named_to_its_master_while_it_alone_has_stayed_slow() {
    let named_after = |world: &mut World, millis| {
        world.run(millis);
        let directive = world.member(1).answer.unwrap().directive;
        directive.straggler.map(|it| it.id.get())
    };
    let endings: [fn(&mut World); 4] = [
        |world| world.health(2).impairment = None,
        |world| world.health(3).impairment = Some(SLOW),
        |world| world.health(1).impairment = Some(SLOW),
        |world| world.health(1).moves_when_slow = false,
    ];
    for end in endings {
        let mut world = World::new(QUORUM);
        world.impair(2, SLOW);
        assert_eq!(named_after(&mut world, 14_000), None);
        assert_eq!(named_after(&mut world, 3000), Some(2));
        world.health(1).delay_millis = SLOW.millis;
        assert_eq!(named_after(&mut world, 2000), Some(2));
        end(&mut world);
        assert_eq!(named_after(&mut world, 2000), None);
    }
}

#[test]
fn a_master_whose_slowness_fails_most_sends_is_deposed_even_if_moves_for_slowness_are_off() {
    let mut world = World::new(QUORUM);
    world.impair(1, SLOW);
    world.health(1).blocks_sends = true;
    world.health(1).moves_when_slow = false;
    world.member(1).end = 1010;
    world.run(2000);
    assert_eq!(world.master(), Some(2));
    let election = world.group().history().last().unwrap();
    assert_eq!((election.planned, election.cause), (false, Some(SLOW)));
}

#[test]
fn a_shorter_log_beyond_a_cut_wins_only_if_its_member_has_not_restarted() {
    for (continuity, winner) in [(Continuity::Unbroken, 3), (Continuity::Restarted, 2)] {
        let mut world = World::new(AckPolicy::AllInSync);
        world.impair(1, CUT_OFF);
        let group = world.group();
        let lagging = Subset::new(group.set(), group.set_epoch(), &ids(&[3]));
        world.health(1).lagging = lagging;
        world.health(1).min_in_sync = 3;
        world.member(2).end = 1010;
        world.member(3).report.continuity = continuity;
        world.run(200);
        world.kill(1);
        world.run(5000);
        assert_eq!(world.master(), Some(winner));
        assert_eq!(world.group().set(), &ids(&[2, 3]));
    }
}

#[test]
fn an_id_that_was_replaced_may_not_be_in_the_next_set() {
    let mut world = World::new(QUORUM);
    world.impair(2, SLOW);
    world.run(100);
    apply(&mut world.state, &apply_id(4, "10.0.0.3:10911;2"));
    apply(&mut world.state, &enroll_at(3, 4, Claim::default()));
    let now = Moment::from_millis(world.now);
    let eligible = world.detector.eligible(now, &world.state, &group());
    assert_eq!(eligible, ids(&[1, 2]));
}

#[test]
fn a_hung_master_leaves_the_set_with_its_epoch_unless_the_minimum_needs_it() {
    for (min_in_sync, set) in [(2, ids(&[2, 3])), (3, ids(&[1, 2, 3]))] {
        let mut world = World::new(QUORUM);
        world.impair(1, HUNG);
        world.health(1).min_in_sync = min_in_sync;
        world.run(3000);
        assert_eq!(world.master(), Some(2));
        assert_eq!(*world.group().set(), set);
    }
}

#[test]
fn the_side_of_a_master_that_dies_before_it_reports_a_cut_is_skipped_only_for_enough_healthy_members()
 {
    for (newcomers, slow, winner) in [(4..6, None, 3), (4..6, Some(3), 2), (4..5, None, 2)] {
        let mut world = World::new(AckPolicy::AllInSync);
        for broker in newcomers {
            let code = format!("10.0.0.{broker}:10911;1");
            apply(&mut world.state, &apply_id(broker, &code));
            world.start(broker, 1000);
        }
        world.impair(slow.unwrap_or_default(), SLOW);
        let group = world.group();
        let lagging = Subset::new(group.set(), group.set_epoch(), &ids(&[3]));
        world.health(1).lagging = lagging;
        world.health(1).min_in_sync = 3;
        world.member(2).end = 1010;
        world.run(200);
        world.kill(1);
        world.run(5000);
        assert_eq!(world.master(), Some(winner));
    }
}

#[test]
fn a_slow_successor_takes_over_as_soon_as_a_stall_that_it_has_outlasted_becomes_long() {
    for (outlasted, master) in [(2000, 2), (200, 1)] {
        let mut world = World::new(QUORUM);
        world.impair(1, HUNG);
        world.health(2).delay_millis = 3000;
        world.health(3).delay_millis = 3000;
        world.run(outlasted);
        assert_eq!(world.master(), Some(1));
        world.health(1).impairment = Some(Impairment {
            millis: 6000,
            ..HUNG
        });
        world.run(300);
        assert_eq!(world.master(), Some(master));
    }
}
