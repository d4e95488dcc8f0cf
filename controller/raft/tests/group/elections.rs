//! Who leads when controllers are alone, unreachable, slow or hung.

use std::{sync::atomic::Ordering, time::Duration};

use rmq_protocol::remoting::ExtFields;
use rmq_raft::{RAFT_APPEND, RAFT_PRE_VOTE, RAFT_STANDING, RAFT_VOTE};
use rmq_testing::{eventually, soon};

use crate::rig::{Rig, apply_id, next_id};

/// Starts the controllers, and returns the leader once all have its first command.
async fn settle(rig: &mut Rig) -> usize {
    rig.start_all();
    rig.propose(apply_id("a", 1)).await;
    let leader = rig.leader().await;
    for id in 0..rig.founders {
        rig.same_state(id, leader).await;
    }
    leader
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_of_three_controllers_names_no_leader_until_another_returns() {
    for survivor_led in [true, false] {
        let mut rig = Rig::new(3);
        let leader = settle(&mut rig).await;
        let before = rig.node(leader).leadership();
        let survivor = (leader + usize::from(!survivor_led)) % 3;
        for id in (0..3).filter(|id| *id != survivor) {
            rig.stop(id).await;
        }
        let node = rig.node(survivor);
        eventually("the survivor knows of no leader", async || {
            node.leadership().is_none() && node.leader().is_none()
        })
        .await;
        rig.start((survivor + 1) % 3);
        rig.propose(apply_id("a", 2)).await;
        assert!(rig.node(rig.leader().await).leadership() > before);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_that_nobody_can_reach_does_not_unseat_the_leader() {
    let mut rig = Rig::new(3);
    // Long enough that a busy host does not look like a dead leader.
    rig.election = Duration::from_secs(1);
    let leader = settle(&mut rig).await;
    let before = rig.node(leader).leadership();
    let deaf = (leader + 1) % 3;
    let attempts = || {
        let faults = &rig.faults[leader];
        faults.requests(RAFT_PRE_VOTE) + faults.requests(RAFT_VOTE)
    };
    let earlier = attempts();
    rig.faults[deaf].unreachable.store(true, Ordering::Relaxed);
    eventually("it has tried three times", async || {
        attempts() >= earlier + 3 || rig.node(deaf).leadership().is_some()
    })
    .await;
    assert_eq!(rig.node(leader).leadership(), before);
    rig.faults[deaf].unreachable.store(false, Ordering::Relaxed);
    rig.propose(apply_id("a", 2)).await;
    rig.same_state(deaf, leader).await;
    assert_eq!(rig.node(leader).leadership(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controllers_whose_flushes_take_a_second_replace_their_leader() {
    let mut rig = Rig::new(3);
    let first = settle(&mut rig).await;
    for id in (0..3).filter(|id| *id != first) {
        rig.faults[id].flush_in(Duration::from_secs(1));
    }
    rig.stop(first).await;
    rig.propose(apply_id("a", 2)).await;
    rig.propose(apply_id("a", 3)).await;
    assert_eq!(next_id(rig.node(rig.leader().await), "a"), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_volume_hangs_gives_way_and_still_responds() {
    let mut rig = Rig::new(3);
    let first = settle(&mut rig).await;
    rig.faults[first].flush_in(Duration::MAX);
    let proposed = soon(rig.node(first).propose(apply_id("a", 2))).await;
    assert!(proposed.is_err());
    assert_eq!(rig.node(first).leadership(), None);
    assert!(soon(rig.node(first).confirm()).await.is_err());
    rig.propose(apply_id("b", 1)).await;
    let second = rig.leader().await;
    assert_ne!(second, first);

    let to = first.to_string();
    let address = rmq_protocol::remoting::Command::request(RAFT_STANDING)
        .with_ext("raftGroup", "controllers")
        .with_ext("raftTo", to);
    let address: &ExtFields<'_> = &address.ext;
    let standing = soon(rig.node(first).serve(RAFT_STANDING, address, b"")).await;
    assert!(standing.is_ok(), "{standing:?}");
    let append = soon(rig.node(first).serve(RAFT_APPEND, address, b"")).await;
    assert!(append.unwrap_err().contains("volume"));

    rig.faults[first].flush_in(Duration::ZERO);
    rig.same_state(first, second).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_followers_volumes_all_hang_does_not_claim_to_lead() {
    let mut rig = Rig::new(3);
    let leader = settle(&mut rig).await;
    let followers = || (0..3).filter(|id| *id != leader);
    for id in followers() {
        rig.faults[id].flush_in(Duration::MAX);
    }
    let proposed = soon(rig.node(leader).propose(apply_id("a", 2))).await;
    assert!(proposed.is_err());
    assert_eq!(rig.node(leader).leadership(), None);
    for id in followers() {
        rig.faults[id].flush_in(Duration::ZERO);
    }
    rig.propose(apply_id("b", 1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_whose_peers_are_silent_asks_them_and_never_stands() {
    let mut rig = Rig::new(3);
    let leader = settle(&mut rig).await;
    let asking = (leader + 1) % 3;
    let silent = (leader + 2) % 3;
    for id in [asking, silent] {
        rig.faults[id].unreachable.store(true, Ordering::Relaxed);
    }
    rig.stop(leader).await;
    let requests = |code| rig.faults[silent].requests(code);
    let votes = requests(RAFT_VOTE);
    let questions = requests(RAFT_PRE_VOTE);
    eventually("it has tried three times", async || {
        requests(RAFT_PRE_VOTE) + requests(RAFT_VOTE) >= votes + questions + 3
    })
    .await;
    assert_eq!(requests(RAFT_VOTE), votes);
}
