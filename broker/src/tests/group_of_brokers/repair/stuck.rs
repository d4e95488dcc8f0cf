//! A member that must truncate its log, or take office, and meets an obstacle.

use std::{fs::File, os::unix::fs::FileExt as _, sync::Arc, sync::atomic::Ordering::SeqCst};

use rmq_protocol::{
    body::KvTable,
    remoting::{Command, request_code as code},
};
use rmq_testing::eventually;

use super::{
    Group,
    whole_log::{Volume, force, grow, pair},
};
use crate::tests::damage::find;

/// Broker 0 is stopped, and its log goes on for so many files beyond the offset that is returned. Broker 1
/// was forced to be master from that offset on.
async fn with_deposed_master(files: u32) -> (Group, [Arc<Volume>; 2], u64) {
    let (mut group, volumes) = pair().await;
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    group.send_all("T", 100..120).await;
    grow(&group, files).await;
    group.brokers[0].stop().await;
    group.brokers[1].start_again().await;
    let fork = group.brokers[1].runtime("commitLogMaxOffset").await;
    force(&group, 2).await;
    assert_eq!(group.in_sync(0).await, 1);
    group.send_all("T", 5..10).await;
    (group, volumes, fork.parse().unwrap())
}

async fn rejoins(group: &Group) {
    assert_eq!(group.in_sync(1).await, 1);
    group.has_all(0, "T", 0..10).await;
    assert_eq!(group.read(0, "T").await, group.read(1, "T").await);
}

/// The storage fault of broker 0, once it is about the truncation.
async fn truncation_fault(group: &Group) -> String {
    let fault = async || {
        let info = group.brokers[0].ask(code::GET_BROKER_RUNTIME_INFO).await;
        let mut info = KvTable::from_json(&info.body).ok()?.table;
        info.remove("storageFault")
            .filter(|fault| fault.contains("truncat"))
    };
    eventually("the fault is reported", fault).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_bad_sector_across_the_truncation_point_is_truncated_too_and_copied_again() {
    let (mut group, _, fork) = with_deposed_master(0).await;
    let path = group.brokers[0].folder().join("commitlog");
    let file = File::options()
        .write(true)
        .open(path.join(format!("{:020}", 0)));
    file.unwrap().write_all_at(&[0; 1024], fork - 512).unwrap();
    // A tail that was never confirmed is not repaired, so only the truncation can end the damage.
    let checkpoint = group.brokers[0].folder().join("checkpoint");
    let checkpoint = File::options().write(true).open(checkpoint).unwrap();
    checkpoint.write_all_at(&fork.to_be_bytes(), 32).unwrap();
    group.brokers[0].start_again().await;
    rejoins(&group).await;
    assert_eq!(group.brokers[0].runtime("damagedRanges").await, "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_tail_that_is_too_large_to_save_is_reported_with_the_key_that_helps() {
    let (mut group, _, _) = with_deposed_master(5).await;
    let limit = "savedTailsMaxBytes=1048576";
    group.brokers[0].start_again_with(limit).await;
    let fault = truncation_fault(&group).await;
    assert!(fault.contains("savedTailsMaxBytes"), "{fault}");
    let limit = "savedTailsMaxBytes=4194304";
    group.brokers[0].restart_with(limit).await;
    rejoins(&group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_that_must_truncate_on_a_full_volume_rejoins_when_there_is_room() {
    let (mut group, volumes, _) = with_deposed_master(0).await;
    volumes[0].full.store(true, SeqCst);
    group.brokers[0].start_again().await;
    truncation_fault(&group).await;
    group.brokers[0].probe().live().unwrap();
    volumes[0].full.store(false, SeqCst);
    rejoins(&group).await;
    assert_eq!(group.brokers[0].runtime("storeWritable").await, "true");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_repairs_the_last_record_of_a_queue_before_it_leads_and_gives_no_offset_twice() {
    let (mut group, _) = pair().await;
    group.send("T", "the-last-one").await;
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    group.send_all("Other", 0..5).await;
    group.brokers[0].stop().await;
    // As after a crash before the queues were written: only the record says how long its queue is.
    let folder = group.brokers[0].folder();
    let record = find(folder, "the-last-one").unwrap() - 88;
    let log = folder.join(format!("commitlog/{:020}", 0));
    let log = File::options().write(true).open(log).unwrap();
    log.write_all_at(&[0; 88], record).unwrap();
    std::fs::remove_dir_all(folder.join("consumequeue")).unwrap();
    std::fs::remove_file(folder.join("queuetails")).unwrap();
    group.brokers[1].start_again().await;
    let registered = async || {
        let ask = Command::request(code::CONTROLLER_GET_SYNC_STATE_DATA).with_body("[]");
        let body = group.ask_controller(ask).await?.body;
        let address = format!("\"{}\"", group.brokers[1].address());
        String::from_utf8_lossy(&body)
            .contains(&address)
            .then_some(())
    };
    eventually("the second broker registers", registered).await;
    group.brokers[0].start_again().await;
    group.send("T", "next").await;
    assert_eq!(group.in_sync(1).await, 0);
    assert_eq!(group.read(0, "T").await[5..], ["the-last-one", "next"]);
}
