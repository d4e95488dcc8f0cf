//! Which transfers wait, and for how long.

use super::machine::{at, epoch, follow, grow, lease, master, offset, options};
use crate::{AckRule, LinkId, Master, MasterOptions};

const QUORUM: AckRule = AckRule::Quorum(2);

/// Replicas 2 and 3 both hold the log up to 200 at the moment 100, and 2 said so first.
fn group(options: MasterOptions, set: &[u64]) -> Master {
    let mut master = master(options, set);
    lease(&mut master, 0);
    follow(&mut master, 0, 2, 100);
    follow(&mut master, 0, 3, 100);
    assert_eq!(sent(&mut master, 100, 200), [100, 100]);
    ack(&mut master, 100, 2, 200);
    ack(&mut master, 100, 3, 200);
    master
}

fn three() -> Master {
    group(options(QUORUM), &[1, 2, 3])
}

/// The bytes that replicas 2 and 3 get when the log ends at `end`.
fn sent(master: &mut Master, now: u64, end: u64) -> [u32; 2] {
    grow(master, end);
    [2, 3].map(|link| {
        let next = master.next_transfer(at(now), LinkId(link));
        next.ok().flatten().map_or(0, |transfer| transfer.bytes)
    })
}

fn ack(master: &mut Master, now: u64, link: u64, end: u64) {
    master.acked(at(now), LinkId(link), offset(end)).unwrap();
}

#[test]
fn a_spare_replica_gets_ten_milliseconds_of_messages_in_one_transfer() {
    let mut master = three();
    for step in 1..10 {
        assert_eq!(sent(&mut master, 100 + step, 200 + step), [1, 0]);
        assert_eq!(master.acknowledge(at(100 + step)), offset(199 + step));
        ack(&mut master, 100 + step, 2, 200 + step);
        assert_eq!(master.transfer_due(at(100 + step), LinkId(3)), at(110));
    }
    assert_eq!(sent(&mut master, 110, 209), [0, 9]);
}

#[test]
fn a_spare_replica_takes_over_from_one_that_is_late_and_keeps_its_place() {
    let mut master = three();
    assert_eq!(sent(&mut master, 101, 210), [10, 0]);
    assert_eq!(sent(&mut master, 103, 220), [10, 20]);
    ack(&mut master, 103, 3, 220);
    ack(&mut master, 103, 2, 220);
    // A heartbeat repeats an acknowledgement, and changes no rank.
    ack(&mut master, 104, 3, 220);
    assert_eq!(sent(&mut master, 104, 230), [0, 10]);
}

#[test]
fn a_spare_replica_gets_everything_after_a_lost_link_a_fence_or_the_beginning_of_a_stop() {
    let events: [fn(&mut Master); 3] = [
        |master| master.unlinked(at(101), LinkId(2)),
        |master| assert!(master.fence(at(101), "move", epoch(2), 1000).is_ok()),
        Master::stop_batching,
    ];
    for event in events {
        let mut master = three();
        assert_eq!(sent(&mut master, 101, 210), [10, 0]);
        event(&mut master);
        assert_eq!(sent(&mut master, 101, 210), [0, 10]);
    }
}

#[test]
fn small_transfers_wait_for_the_one_in_flight_and_large_ones_do_not() {
    let mut master = group(options(AckRule::AllInSync), &[1, 2, 3]);
    assert_eq!(sent(&mut master, 101, 210), [10, 10]);
    assert_eq!(sent(&mut master, 101, 220), [0, 0]);
    ack(&mut master, 101, 2, 210);
    assert_eq!(sent(&mut master, 101, 230), [20, 0]);
    assert_eq!(sent(&mut master, 101, 40_230), [40_000, 40_020]);
    assert_eq!(sent(&mut three(), 101, 300_000), [256 * 1024; 2]);
}

#[test]
fn transfers_to_a_distant_replica_stay_pipelined() {
    let mut master = group(options(AckRule::AllInSync), &[1, 2, 3]);
    sent(&mut master, 101, 210);
    ack(&mut master, 101, 2, 210);
    ack(&mut master, 104, 3, 210);
    assert_eq!(sent(&mut master, 105, 220), [10, 10]);
    assert_eq!(sent(&mut master, 105, 230), [0, 10]);
}

#[test]
fn with_sync_flush_a_replica_is_spare_only_beside_one_whose_flushes_are_quick() {
    let flushing = MasterOptions {
        sync_flush: true,
        ..options(QUORUM)
    };
    let mut master = group(flushing, &[1, 2, 3]);
    assert_eq!(sent(&mut master, 101, 210), [10, 0]);
    ack(&mut master, 104, 2, 210);
    assert_eq!(sent(&mut master, 104, 220), [10, 20]);
}

#[test]
fn a_batch_that_forms_for_the_masters_flush_leaves_in_one_transfer_within_ten_milliseconds() {
    let mut master = three();
    master.note_forming_batch(Some(offset(200)));
    assert_eq!(sent(&mut master, 101, 210), [0, 0]);
    master.note_forming_batch(None);
    assert_eq!(sent(&mut master, 102, 220), [20, 0]);
    ack(&mut master, 102, 2, 220);

    master.note_forming_batch(Some(offset(220)));
    assert_eq!(sent(&mut master, 111, 230), [0, 30]);
    assert_eq!(sent(&mut master, 112, 230), [10, 0]);
}

#[test]
fn bytes_of_an_earlier_batch_do_not_wait_for_the_one_that_forms() {
    let mut master = three();
    master.note_forming_batch(Some(offset(210)));
    assert_eq!(sent(&mut master, 101, 220), [20, 0]);
}

#[test]
fn nothing_waits_under_async_replication_or_outside_the_set() {
    for mut master in [
        group(options(AckRule::Async), &[1, 2, 3]),
        group(options(QUORUM), &[1]),
    ] {
        assert_eq!(sent(&mut master, 101, 210), [10, 10]);
        assert_eq!(sent(&mut master, 101, 220), [10, 10]);
    }
}

#[test]
fn a_replica_hears_within_ten_milliseconds_what_another_one_confirmed_late() {
    let mut master = three();
    assert_eq!(master.next_transfer(at(150), LinkId(2)), Ok(None));
    assert_eq!(master.transfer_due(at(150), LinkId(2)), at(160));
    master.acknowledge(at(151));
    let news = master.next_transfer(at(160), LinkId(2)).unwrap().unwrap();
    assert_eq!(news.confirm, offset(200));
    assert_eq!(master.transfer_due(at(160), LinkId(2)), at(1160));
}

#[test]
fn a_master_rests_only_while_no_deadline_or_change_of_its_set_is_near() {
    let mut master = three();
    assert!(master.may_rest_until(at(1100)));
    assert!(!master.may_rest_until(at(20_101)), "links fall silent");
    sent(&mut master, 200, 210);
    assert!(master.may_rest_until(at(15_200)));
    assert!(!master.may_rest_until(at(15_201)), "replicas lag");
    master.unlinked(at(300), LinkId(3));
    assert!(!master.may_rest_until(at(400)), "a member may leave");
    assert!(
        !group(options(QUORUM), &[1, 2]).may_rest_until(at(400)),
        "a replica may join"
    );
}
