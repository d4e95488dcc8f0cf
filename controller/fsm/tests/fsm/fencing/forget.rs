//! Forgetting a member of the set does not lower the number of members that an election needs.

use rmq_controller_fsm::{Clean, CleanBrokerData, Command, apply};

use super::{QUORUM, World};
use crate::rig::{group, ids};

/// Only member 3 runs, and member 2 is forgotten. Members 1 and 2 may have acknowledged more than it holds.
fn with_second_member_forgotten() -> World {
    let mut world = World::new(QUORUM);
    world.kill(2);
    world.kill(1);
    world.run(60_000);
    let forget = Command::CleanBrokerData(CleanBrokerData {
        group: group(),
        what: Clean::Ids(ids(&[2])),
        alive: ids(&[3]),
    });
    assert_eq!(apply(&mut world.state, &forget).code(), 0);
    world
}

#[test]
fn the_last_replica_still_waits_for_the_master_after_the_other_is_forgotten() {
    let mut world = with_second_member_forgotten();
    world.run(120_000);
    assert_eq!(world.master(), None);
    world.start(1, 1100);
    world.expect_members(3);
    world.run(200);
    assert_eq!(world.master(), Some(1));
}

#[test]
fn the_longest_log_wins_after_a_member_is_forgotten_even_if_it_lost_bytes() {
    let mut world = with_second_member_forgotten();
    world.start(1, 1100).may_lack = true;
    world.add_newcomer();
    world.expect_members(3);
    world.run(200);
    assert_eq!(world.master(), Some(1));
}
