//! A copy of a volume that takes over another member's address hides the original, which shares its id.

use rmq_controller_fsm::apply;
use rmq_types::{
    MasterEpoch,
    member::{Claim, Continuity, VolumeId, WaitCause},
};

use super::{QUORUM, World, enroll_at};
use crate::rig::apply_id;

impl World {
    /// Enrolls a running member again, at the address of member `host`.
    fn move_to(&mut self, broker: u64, host: u64) {
        let claim = Claim {
            volume: VolumeId(broker),
            incarnation: self.incarnations[&broker],
            epoch: MasterEpoch::new(1),
            ..Claim::default()
        };
        assert_eq!(
            apply(&mut self.state, &enroll_at(host, broker, claim)).code(),
            0
        );
    }
}

/// An old copy of volume `copied` runs in place of volume `host`, and member 3 has lost bytes.
fn with_old_copy(copied: u64, host: u64, continuity: Continuity) -> World {
    let mut world = World::new(QUORUM);
    world.kill_all();
    world.start(copied, 600).report.continuity = continuity;
    world.move_to(copied, host);
    world.start(3, 500).may_lack = true;
    world
}

#[test]
fn an_empty_newcomer_does_not_stand_in_for_a_volume_whose_id_a_copy_has_taken() {
    // A copy that remembers its address does not know that it is one.
    for (copied, host, continuity) in [(1, 2, Continuity::Restarted), (2, 1, Continuity::Moved)] {
        let mut world = with_old_copy(copied, host, continuity);
        world.add_newcomer();
        world.expect_members(3);
        world.run(120_000);
        assert_eq!(world.master(), None, "{continuity:?}");
        assert_eq!(world.cause(), Some(WaitCause::UntrustedMembers));

        // The original finds its id taken, and gets a new one.
        apply(&mut world.state, &apply_id(5, "10.0.0.5:10911;1"));
        world.start(5, 1000);
        world.run(200);
        assert_eq!(world.master(), Some(5), "{continuity:?}");
    }
}

#[test]
fn an_emptied_volume_at_its_former_address_counts_although_a_copy_runs() {
    let mut world = with_old_copy(1, 2, Continuity::Moved);
    world.kill(3);
    world.add_newcomer();
    world.move_to(4, 3);
    apply(&mut world.state, &apply_id(5, "10.0.0.5:10911;1"));
    world.start(5, 900).may_lack = true;
    world.expect_members(3);
    world.run(5000);
    assert_eq!(world.master(), Some(5));
}

#[test]
fn a_group_whose_addresses_change_in_a_power_cut_elects_a_log_with_every_confirmed_message() {
    let mut world = with_old_copy(1, 2, Continuity::Moved);
    world.member(1).end = 1000;
    world.member(1).may_lack = true;
    world.add_newcomer();
    world.expect_members(3);
    world.run(200);
    assert_eq!(world.master(), Some(1));
}
