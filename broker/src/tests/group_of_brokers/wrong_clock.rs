//! A member whose host's clock is wrong, and that has others to ask.

use std::time::Duration;

use rmq_testing::eventually;

use super::Group;
use crate::{
    clock::consult,
    tests::wrong_clock::{HOUR, Meets, YEAR},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_that_starts_with_a_wrong_clock_takes_the_time_of_the_controller_and_its_master() {
    let mut group = Group::start(2, "", &[]).await;
    let replica = 1 - group.in_sync(1).await;
    let member = &mut group.brokers[replica];
    member.meet_clock_error(Meets::Starting, YEAR).await;
    eventually("it has the time of the others", async || {
        consult(member.shared()).await;
        member.shared().now().millis().abs_diff(member.now()) < HOUR.unsigned_abs()
    })
    .await;
    let skew: i64 = member.runtime("clockSkewMillis").await.parse().unwrap();
    assert!(skew > YEAR - HOUR, "{skew}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_step_that_another_member_confirms_counts_without_the_wait() {
    let mut group = Group::start(2, "", &[]).await;
    let master = group.in_sync(1).await;
    let stepped = &group.brokers[master];
    let others = || stepped.shared().role.member().unwrap().other_addresses();
    eventually("it knows the other member", async || !others().is_empty()).await;
    stepped.set_clock_error(8 * HOUR);
    consult(stepped.shared()).await;
    assert_eq!(stepped.runtime("clockUnconfirmed").await, "true");

    group.stop_controller().await;
    group.brokers[1 - master].let_pass(Duration::from_hours(8));
    let stepped = &group.brokers[master];
    eventually("the step counts", async || {
        consult(stepped.shared()).await;
        stepped.shared().agreed().cutoff(0) > stepped.now() + 7 * HOUR
    })
    .await;
}
