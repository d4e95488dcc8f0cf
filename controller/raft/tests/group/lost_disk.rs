//! Compaction, and controllers that come back with an empty disk.

use std::sync::atomic::Ordering;

use rmq_protocol::remoting::{Command, ExtFields};
use rmq_raft::{Node, RAFT_STANDING, RAFT_VOTE};
use rmq_testing::eventually;

use crate::rig::{Rig, apply_id, next_id};

async fn many_ids(rig: &Rig, ids: std::ops::RangeInclusive<u64>) {
    for id in ids {
        rig.propose(apply_id("a", id)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_disk_comes_back_by_snapshot_with_the_same_ids_and_votes_again() {
    let mut rig = Rig::new(3);
    rig.snapshot_after = 20;
    rig.start_all();
    many_ids(&rig, 1..=60).await;
    let leader = rig.leader().await;
    eventually(
        "the leader forgets entries that a snapshot has",
        async || rig.node(leader).log_range().1 > 20,
    )
    .await;
    let lost = (leader + 1) % 3;
    rig.stop(lost).await;
    rig.empty_disk(lost);
    rig.start(lost);
    rig.same_state(lost, leader).await;
    assert_eq!(next_id(rig.node(lost), "a"), 61);
    let third = 3 - leader - lost;
    eventually("it votes again", async || rig.node(lost).votes()).await;
    // With the third one away its vote and its entries count.
    rig.stop(third).await;
    rig.propose(apply_id("a", 61)).await;
    rig.same_state(lost, leader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_disk_gives_no_vote_while_a_peer_is_away() {
    let mut rig = Rig::new(3);
    rig.start_all();
    many_ids(&rig, 1..=3).await;
    let leader = rig.leader().await;
    let (lost, third) = ((leader + 1) % 3, (leader + 2) % 3);
    rig.stop(lost).await;
    rig.stop(third).await;
    rig.empty_disk(lost);
    rig.start(lost);
    let ext = ExtFields::new().into_owned();
    let misdirected = rig.node(lost).serve(RAFT_VOTE, &ext, b"{}").await;
    assert!(
        misdirected
            .unwrap_err()
            .contains("is addressed to controller")
    );
    // It asks its peers and does not take part: nobody can make a majority with it.
    assert!(!rig.node(lost).votes());
    assert!(rig.node(leader).confirm().await.is_err());
    rig.start(third);
    eventually("all were heard and it has caught up", async || {
        rig.node(lost).votes()
    })
    .await;
    rig.propose(apply_id("a", 4)).await;
    let leader = rig.leader().await;
    rig.same_state(lost, leader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_after_compaction_finds_the_state_in_snapshot_and_log() {
    let mut rig = Rig::new(1);
    rig.snapshot_after = 10;
    rig.start_all();
    many_ids(&rig, 1..=35).await;
    eventually("entries are forgotten", async || {
        rig.node(0).log_range().1 > 10
    })
    .await;
    rig.stop(0).await;
    rig.start(0);
    eventually("all ids are there", async || {
        next_id(rig.node(0), "a") == 36
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_majority_with_empty_disks_elects_the_survivor_and_copies_its_state() {
    for count in [3, 5] {
        let mut rig = Rig::new(count);
        rig.start_all();
        many_ids(&rig, 1..=3).await;
        let leader = rig.leader().await;
        let survivor = (leader + 1) % count;
        rig.same_state(survivor, leader).await;
        let lost = || (0..count).filter(|id| *id != survivor);
        for id in lost() {
            rig.stop(id).await;
            rig.empty_disk(id);
        }
        for id in lost() {
            rig.start(id);
        }
        rig.propose(apply_id("b", 1)).await;
        for id in lost() {
            eventually("it votes again", async || rig.node(id).votes()).await;
            assert_eq!(next_id(rig.node(id), "a"), 4);
        }
    }
}

/// Whether a controller with an empty disk has heard its peers, and taken their vote for its own.
async fn has_heard_peers(node: &Node) -> bool {
    let request = Command::request(RAFT_STANDING)
        .with_ext("raftGroup", "controllers")
        .with_ext("raftTo", node.options().id.to_string());
    let standing = node.serve(RAFT_STANDING, &request.ext, b"").await.unwrap();
    let standing: serde_json::Value = serde_json::from_slice(&standing).unwrap();
    standing["vote"].is_object()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controllers_that_are_emptied_in_turn_stop_waiting_for_the_log_that_the_last_one_had() {
    // Only the first of the list founds a group, so it matters whether that one is emptied last.
    for last in [2, 0] {
        let mut rig = Rig::new(3);
        rig.start_all();
        many_ids(&rig, 1..=3).await;
        rig.same_state(last, rig.leader().await).await;
        let early = [(last + 1) % 3, (last + 2) % 3];
        for id in early {
            rig.stop(id).await;
            rig.empty_disk(id);
            rig.faults[id].only_reports.store(true, Ordering::Relaxed);
        }
        for id in early {
            rig.start(id);
        }
        for id in early {
            let has_heard = async || has_heard_peers(rig.node(id)).await;
            eventually("it waits for the log", has_heard).await;
        }

        rig.stop(last).await;
        rig.empty_disk(last);
        for id in early {
            rig.faults[id].only_reports.store(false, Ordering::Relaxed);
        }
        rig.start(last);

        rig.propose(apply_id("b", 1)).await;
        for id in 0..3 {
            let works = async || rig.node(id).votes() && next_id(rig.node(id), "b") == 2;
            eventually("it votes and has the new state", works).await;
            assert_eq!(next_id(rig.node(id), "a"), 1);
        }
    }
}
