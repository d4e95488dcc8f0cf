//! Controllers that come and go while the others serve.

use rmq_raft::{MemberError, Node};
use rmq_testing::eventually;

use crate::rig::{Rig, apply_id, next_id};

async fn group(ports: usize) -> Rig {
    let mut rig = Rig::new(ports);
    rig.founders = 3;
    rig.snapshot_after = 20;
    rig.start_all();
    for id in 1..=40 {
        rig.propose(apply_id("a", id)).await;
    }
    rig
}

fn voters(node: &Node) -> Vec<u64> {
    let members = node.members().into_iter();
    let voters = members.filter(|(_, member)| member.votes);
    voters.map(|(id, _)| id).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_controllers_become_five_and_three_again() {
    let mut rig = group(5).await;
    for id in [3, 4] {
        rig.start(id);
        rig.change(id, true).await;
        // Asked for again, it is done already.
        rig.change(id, true).await;
    }
    let leader = rig.leader().await;
    assert_eq!(voters(rig.node(leader)), [0, 1, 2, 3, 4]);
    // Two of five may be away, the new ones count.
    let away: Vec<usize> = (0..3).filter(|id| *id != leader).take(2).collect();
    for id in &away {
        rig.stop(*id).await;
    }
    rig.propose(apply_id("a", 41)).await;
    for id in &away {
        rig.start(*id);
    }
    for id in [3, 4] {
        rig.change(id, false).await;
        rig.change(id, false).await;
        rig.stop(id).await;
    }
    let leader = rig.leader().await;
    assert_eq!(voters(rig.node(leader)), [0, 1, 2]);
    rig.propose(apply_id("a", 42)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_that_is_gone_for_good_is_replaced_by_a_new_one() {
    let mut rig = group(4).await;
    let leader = rig.leader().await;
    let gone = (leader + 1) % 3;
    rig.stop(gone).await;
    // It starts although not everybody of its list answers: it has lost nothing.
    rig.start(3);
    rig.change(3, true).await;
    rig.change(gone, false).await;
    let third = 3 - leader - gone;
    eventually("the new one votes", async || rig.node(3).votes()).await;
    rig.stop(third).await;
    rig.propose(apply_id("a", 41)).await;
    eventually("it has everything", async || {
        next_id(rig.node(3), "a") == 42
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_let_go_is_followed_by_another_one() {
    let mut rig = group(3).await;
    let leader = rig.leader().await;
    rig.change(leader, false).await;
    rig.stop(leader).await;
    rig.propose(apply_id("a", 41)).await;
    let next = rig.leader().await;
    assert_ne!(next, leader);
    assert_eq!(voters(rig.node(next)).len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_number_that_is_taken_and_the_end_of_the_last_one_are_refused() {
    let mut rig = Rig::new(1);
    rig.start_all();
    rig.propose(apply_id("a", 1)).await;
    let node = rig.node(0);
    let taken = node.add_member(0, "elsewhere:1").await.unwrap_err();
    assert!(matches!(taken, MemberError::Taken { id: 0, .. }), "{taken}");
    assert_eq!(node.remove_member(0).await, Err(MemberError::Last(0)));
}
