//! Leases from replicas, fences, and the refusal to truncate confirmed bytes.

use rmq_types::{
    SyncStateSetEpoch,
    member::{Directive, Discard, HistoryId, VolumeId},
};

use super::machine::{at, epoch, epochs, handshake, id, ids, lease, offset, options};
use crate::{
    AckRule, FollowError, LinkId, LinkRefused, Master, Membership, NotWritable, Promotion, Replica,
    ReplicaAction, ReplicaHandshake, ReplicaOptions,
};

fn of_generation(broker: u64, generation: u64) -> ReplicaHandshake {
    ReplicaHandshake {
        generation: Some(generation),
        ..handshake(broker)
    }
}

/// The master of brokers 1 to 3, whose last lease from a controller ended at 3000.
fn master(rule: AckRule) -> Master {
    let promotion = Promotion {
        me: id(1),
        registered: ids(&[1, 2, 3]),
        epoch: epoch(2),
        set: ids(&[1, 2, 3]),
        set_epoch: SyncStateSetEpoch::new(5),
        rule_at_least: rule,
    };
    let epochs = epochs(&[(2, 0)]);
    let mut master = Master::promote(options(rule), promotion, epochs, offset(0), at(0)).unwrap();
    lease(&mut master, 0);
    for broker in [2, 3] {
        let handshake = of_generation(broker, 7);
        master.linked(at(0), LinkId(broker), handshake).unwrap();
    }
    master
}

/// A member of history 5 that has heard `directive`.
fn member(directive: Directive) -> Membership {
    let mut member = Membership::new(None, VolumeId(1), "a:1");
    let first = Directive {
        history: Some(HistoryId(5)),
        ..Directive::default()
    };
    member.directed(1, Some(first), true);
    let history = directive.history.or(first.history);
    member.directed(
        2,
        Some(Directive {
            history,
            ..directive
        }),
        false,
    );
    member
}

#[test]
fn a_master_needs_as_many_vouchers_as_meet_every_election() {
    for (rule, needed) in [
        (AckRule::Quorum(2), 2),
        (AckRule::AllInSync, 3),
        (AckRule::Async, 3),
    ] {
        let mut master = master(rule);
        assert!(!master.needs_vouchers(at(1400), 3000));
        assert!(master.needs_vouchers(at(1600), 3000));
        for voucher in 1..=needed {
            assert_eq!(
                master.admit(at(4000)),
                Err(NotWritable::NoLease),
                "{rule:?}"
            );
            master.vouched(id(voucher), at(5000));
        }
        assert_eq!(master.admit(at(4000)), Ok(()), "{rule:?}");
        assert_eq!(master.admit(at(5000)), Err(NotWritable::NoLease));
        assert_eq!(
            master.tick(at(4000)),
            [],
            "the set changes only with a controller"
        );
    }
}

#[test]
fn vouchers_count_for_nothing_beside_a_replica_that_cannot_fence_or_after_a_switchover_began() {
    let vouched = || {
        let mut master = master(AckRule::Quorum(2));
        master.vouched(id(1), at(5000));
        master.vouched(id(2), at(5000));
        master
    };
    let mut mixed = vouched();
    mixed.linked(at(10), LinkId(9), handshake(3)).unwrap();
    assert_eq!(mixed.admit(at(4000)), Err(NotWritable::NoLease));
    let mut fenced = vouched();
    fenced.fence(at(10), "switchover", epoch(2), 100).unwrap();
    assert_eq!(fenced.admit(at(4000)), Err(NotWritable::Fenced));
    assert_eq!(fenced.serving(at(4000)), None);
}

#[test]
fn the_former_holder_of_an_id_is_refused_once_the_new_one_has_linked() {
    let mut master = master(AckRule::Quorum(2));
    let refused = master.linked(at(1), LinkId(9), of_generation(2, 6));
    assert_eq!(refused, Err(LinkRefused::Superseded(id(2))));
}

#[test]
fn a_fence_is_reported_only_once_it_is_stored_and_the_last_promise_is_over() {
    let mut member = member(Directive::default());
    assert!(member.vouch(at(0), epoch(2), 3000));
    let directive = member.directive().map(|known| Directive {
        fence: Some(epoch(2)),
        ..known
    });
    member.directed(3, directive, false);
    assert!(!member.vouch(at(10), epoch(2), 3000));
    assert_eq!(member.fence_due(), Some(epoch(2)));
    member.fenced(epoch(2));
    assert_eq!(member.report(at(4000), offset(0)).fenced, epoch(0));
    let record = member.unsaved().unwrap();
    member.saved(record.clone(), true);
    assert_eq!(member.report(at(3000), offset(0)).fenced, epoch(0));
    assert_eq!(member.report(at(3001), offset(0)).fenced, epoch(2));
    let restarted = Membership::new(Some(record), VolumeId(9), "a:1");
    assert!(!restarted.may_act_in(epoch(2)) && restarted.may_act_in(epoch(3)));
}

#[test]
fn a_member_of_another_history_neither_fences_nor_follows() {
    let member = member(Directive {
        history: Some(HistoryId(6)),
        fence: Some(epoch(2)),
        ..Directive::default()
    });
    assert_eq!(
        (member.history(), member.fence_due()),
        (Some(HistoryId(5)), None)
    );
    assert!(!member.may_act_in(epoch(3)));
}

/// The handshake of a log of 150 bytes, 140 of them confirmed, with a master whose epoch 3 began at 120.
fn compare(own: &[(i32, u64)], discard: Discard) -> Result<u64, FollowError> {
    let own = epochs(own);
    let last = own.last().map_or(epoch(0), |last| last.epoch);
    let mut replica = Replica::new(ReplicaOptions::default(), own, offset(150), offset(140));
    replica.follow(id(1), epoch(3));
    replica.linked(at(0), LinkId(1));
    replica.set_terms(
        member(Directive {
            discard,
            ..Directive::default()
        })
        .terms(last),
    );
    match replica.handshake(at(1), LinkId(1), epochs(&[(1, 0), (3, 120)]), offset(200))? {
        ReplicaAction::Cut { to, .. } => Ok(to.get()),
        _ => Ok(150),
    }
}

#[test]
fn confirmed_bytes_are_truncated_only_after_a_forced_election() {
    let clean = Discard::default();
    assert_eq!(
        compare(&[(1, 0)], clean),
        Err(FollowError::Ahead { extends: true })
    );
    assert_eq!(
        compare(&[(1, 0), (2, 100)], clean),
        Err(FollowError::Ahead { extends: false })
    );
    let forced = Discard {
        before: epoch(3),
        void: None,
    };
    assert_eq!(compare(&[(1, 0)], forced), Ok(120));
}

#[test]
fn a_log_that_lost_its_epochs_keeps_its_confirmed_bytes_unless_the_history_ever_forked() {
    assert_eq!(compare(&[], Discard::default()), Ok(140));
    let forced = Discard {
        before: epoch(3),
        void: None,
    };
    assert_eq!(compare(&[], forced), Err(FollowError::NoCommonHistory));
}
