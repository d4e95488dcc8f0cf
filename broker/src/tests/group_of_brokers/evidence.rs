//! Elections when members are new, short or full, and when the controller is restored from a backup.

use std::fs;

use rmq_protocol::body::{ReplicasInfo, WaitCause};
use rmq_testing::eventually;
use tempfile::TempDir;

use super::{
    Group,
    durability::{PAIR, copy, pair, told, waits_for},
};

async fn back_up_controller(group: &mut Group) -> TempDir {
    let backup = TempDir::new().unwrap();
    group.stop_controller().await;
    copy(&group.options.store_path, backup.path());
    group.start_controller().await;
    told(group, |info| {
        info.in_sync_replicas.iter().all(|one| one.log.is_some())
    })
    .await;
    backup
}

async fn restore_controller(group: &mut Group, backup: &TempDir) {
    group.stop_controller().await;
    group.options.store_path = backup.path().to_owned();
    group.start_controller().await;
}

/// Stops broker 1, after which broker 0 alone acknowledges messages 5 to 9.
async fn acknowledge_alone(group: &mut Group) {
    group.brokers[1].stop().await;
    assert_eq!(group.in_sync(0).await, 0);
    group.send_all("T", 5..10).await;
}

/// The group has no master although `present` members run, and will not get one by waiting.
async fn waits_with(group: &Group, present: u32) {
    let info = told(group, |info| {
        let waits = info.waiting.as_ref();
        waits.is_some_and(|one| one.present == present) || info.master_broker_id > Some(1)
    })
    .await;
    assert!(waits_for(&info, WaitCause::MembersDown), "{info:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_empty_third_broker_does_not_end_the_wait_for_a_master_that_acknowledged_alone() {
    let mut group = pair(&[("restartWaitMillis", "0")]).await;
    acknowledge_alone(&mut group).await;
    group.brokers[0].stop().await;
    group.brokers[1].start_again_with(PAIR).await;
    waits_with(&group, 1).await;
    group.join(PAIR).await;
    waits_with(&group, 2).await;
    group.brokers[0].start_again().await;
    assert_eq!(group.master().await, 0);
    group.has_all(0, "T", 0..10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_controller_restored_with_a_larger_set_learns_that_the_master_acknowledges_alone() {
    let mut group = pair(&[("restartWaitMillis", "0")]).await;
    let backup = back_up_controller(&mut group).await;
    acknowledge_alone(&mut group).await;
    restore_controller(&mut group, &backup).await;
    let alone =
        |info: &ReplicasInfo| info.master_broker_id == Some(1) && info.in_sync_replicas.len() == 1;
    assert_eq!(told(&group, alone).await.master_epoch, 1);
    group.brokers[0].stop().await;
    group.brokers[1].start_again().await;
    waits_with(&group, 1).await;
    group.brokers[0].start_again().await;
    assert_eq!(group.in_sync(1).await, 0);
    group.has_all(0, "T", 0..10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_controller_restored_with_an_older_epoch_learns_the_master_and_fails_over_again() {
    let mut group = pair(&[]).await;
    let backup = back_up_controller(&mut group).await;
    let second = super::pop_handover::switch_over(&group, 0).await;
    assert_eq!(group.in_sync(1).await, second);
    group.send_all("T", 5..10).await;
    restore_controller(&mut group, &backup).await;
    told(&group, |info| {
        info.master_epoch >= 2
            && info.master_broker_id.is_some()
            && info.in_sync_replicas.len() == 2
    })
    .await;
    let master = group.master().await;
    group.brokers[master].kill();
    group.brokers[master].start_again().await;
    group.has_all(group.master().await, "T", 0..10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn members_that_restart_on_full_volumes_get_one_master_that_serves_reads() {
    let mut group = pair(&[]).await;
    group.brokers[0].group("G").await;
    group.has_all(0, "T", 0..5).await;
    group.stop_controller().await;
    // A folder in the place of a temporary file makes every write of that file fail.
    let mut obstacles = Vec::new();
    for broker in &mut group.brokers {
        broker.stop().await;
        for name in ["epochFileCheckpoint.tmp", "membership.json.tmp"] {
            obstacles.push(broker.folder().join(name));
        }
    }
    for path in &obstacles {
        fs::create_dir(path).unwrap();
    }
    group.start_controller().await;
    for broker in &mut group.brokers {
        broker.start_again().await;
    }
    let leads = async || {
        for broker in 0..2 {
            if group.status(broker).await?.master {
                return Some(broker);
            }
        }
        None
    };
    let master = eventually("a broker leads", leads).await;
    let epoch = told(&group, |_| true).await.master_epoch;
    group.has_all(master, "T", 0..5).await;
    assert_ne!(group.try_send(master, "T", "refused").await, Some(0));
    assert_eq!(told(&group, |_| true).await.master_epoch, epoch);
    for path in &obstacles {
        fs::remove_dir(path).unwrap();
    }
    group.send("T", "5").await;
    let master = group.in_sync(1).await;
    group.has_all(master, "T", 0..6).await;
    assert!(
        !group
            .read(master, "T")
            .await
            .contains(&"refused".to_owned())
    );
}
