//! A master keeps a successor, and waits for one before it stops.

use std::collections::BTreeSet;

use rmq_types::{
    BrokerId, SyncStateSetEpoch,
    health::{ImpairmentKind, Straggler, Subset},
    member::Directive,
};

use super::machine::{at, follow, grow, id, ids, lease, master, offset, options};
use crate::{AckRule, LinkId, Master, MasterAction, Monitor};

fn proposal(master: &mut Master, now: u64) -> Option<BTreeSet<BrokerId>> {
    let mut actions = master.tick(at(now)).into_iter();
    actions.find_map(|action| match action {
        MasterAction::ProposeSet { set, .. } => Some(set),
        MasterAction::LearnSet | MasterAction::Close(_) => None,
    })
}

/// A master with a lease, whose replicas in `set` have its whole log.
fn leading(rule: AckRule, set: &[u64]) -> Master {
    let mut master = master(options(rule), set);
    lease(&mut master, 0);
    for replica in &set[1..] {
        follow(&mut master, 0, *replica, 100);
    }
    master
}

#[test]
fn a_master_keeps_its_last_replica_even_if_the_controllers_name_it_as_slow() {
    let directive = Directive {
        lagging: Some(Subset::default()),
        straggler: Some(Straggler {
            id: id(2),
            kind: ImpairmentKind::Starved,
        }),
        ..Directive::default()
    };
    for (set, wanted) in [(vec![1, 2], None), (vec![1, 2, 3], Some(ids(&[1, 3])))] {
        let mut master = leading(AckRule::AllInSync, &set);
        master.observe_health(&Monitor::new(false), Some(directive));
        assert_eq!(proposal(&mut master, 10), wanted);
    }
}

#[test]
fn an_id_that_was_replaced_or_has_lost_its_link_leaves_when_another_enters() {
    let losses: [fn(&mut Master); 2] = [
        |master| master.registered(ids(&[1, 2, 4])),
        |master| master.unlinked(at(0), LinkId(3)),
    ];
    for lose in losses {
        let mut master = leading(AckRule::Quorum(2), &[1, 2, 3]);
        lose(&mut master);
        assert_eq!(proposal(&mut master, 10), None);
        follow(&mut master, 20, 4, 100);
        assert_eq!(proposal(&mut master, 30), Some(ids(&[1, 2, 4])));
    }
}

#[test]
fn a_master_awaits_a_linked_replica_until_the_controllers_have_it_in_the_set() {
    let mut master = leading(AckRule::Quorum(2), &[1]);
    assert!(!master.awaits_successor(at(0)));
    follow(&mut master, 0, 2, 100);
    assert_eq!(proposal(&mut master, 10), Some(ids(&[1, 2])));
    assert!(master.awaits_successor(at(10)));
    assert!(!master.awaits_successor(at(3000)), "its lease is over");
    master.set_altered(ids(&[1, 2]), SyncStateSetEpoch::new(6));
    assert!(!master.awaits_successor(at(20)));
}

#[test]
fn a_master_that_acknowledges_alone_hands_over_once_a_member_has_its_whole_log() {
    let mut master = leading(AckRule::Async, &[1, 2, 3]);
    grow(&mut master, 200);
    assert!(master.awaits_hand_over(at(10)));
    master.acked(at(20), LinkId(3), offset(200)).unwrap();
    assert!(!master.awaits_hand_over(at(20)));
}
