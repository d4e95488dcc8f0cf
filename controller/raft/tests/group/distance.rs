//! Controllers in different regions.

use std::time::Duration;

use crate::rig::{Rig, apply_id, next_id};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controllers_whose_round_trip_exceeds_the_heartbeat_decide_and_replace_their_leader() {
    let mut rig = Rig::new(3);
    rig.round_trip = Duration::from_millis(200);
    rig.start_all();
    rig.propose(apply_id("a", 1)).await;
    let first = rig.leader().await;
    rig.stop(first).await;
    rig.propose(apply_id("a", 2)).await;
    let second = rig.leader().await;
    assert_eq!(next_id(rig.node(second), "a"), 3);
    // A loaded host may delay one round, but not all of them.
    let mut confirmed = false;
    for _ in 0..20 {
        confirmed = confirmed || rig.node(rig.leader().await).confirm().await.is_ok();
    }
    assert!(confirmed);
}
