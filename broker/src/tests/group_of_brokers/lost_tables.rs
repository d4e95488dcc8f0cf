//! Members whose `config/` folder has lost files or was rolled back.

use std::{fs, path::Path, time::Duration};

use rmq_protocol::remoting::{request_code as code, response_code};
use rmq_testing::eventually;

use super::{
    super::{
        TestBroker, ok, refused,
        storage::{copy_files, queues_of, remove_table},
    },
    Group,
    repair::{SHORT_WAIT, return_alone},
};

const TABLES: [&str; 3] = [
    "topics.json",
    "subscriptionGroup.json",
    "consumerOffset.json",
];
const OFFSET_OF_G: [(&str, &str); 3] = [("consumerGroup", "G"), ("topic", "T"), ("queueId", "0")];

async fn pair(lines: &str) -> Group {
    let mut group = Group::start(1, lines, &SHORT_WAIT).await;
    group.in_sync(0).await;
    group.join(lines).await;
    group.in_sync(1).await;
    assert_eq!(group.master().await, 0);
    group
}

/// Topic T of 7 queues, an empty topic, and group G at offset 2.
async fn fill(group: &Group) {
    let master = &group.brokers[0];
    master.topic("T", 7).await;
    master.topic("Empty", 3).await;
    master.group("G").await;
    group.send_all("T", 0..3).await;
    master.commit("G", ("T", 0), 2).await;
}

async fn has_tables(broker: &TestBroker) -> bool {
    let offset = broker
        .ask_with(code::QUERY_CONSUMER_OFFSET, &OFFSET_OF_G)
        .await;
    let config = broker.ask_with(code::GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", "G")]);
    offset.ext.get("offset") == Some("2")
        && !config.await.body.is_empty()
        && queues_of(broker, "T").await == Some(7)
        && queues_of(broker, "Empty").await == Some(3)
}

async fn until_it_has_tables(group: &Group, broker: usize) {
    let has = async || has_tables(&group.brokers[broker]).await;
    eventually("the broker has the tables", has).await;
}

/// Leaves broker 0 as the only member that can be elected, and stopped.
async fn stop_both(group: &mut Group) {
    until_it_has_tables(group, 1).await;
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    group.brokers[0].stop().await;
}

/// Broker 0 loses files, returns alone, and has its tables from the log as soon as it is master.
async fn rebuilds_from_its_log(mut group: Group, lose: impl Fn(&Path)) {
    stop_both(&mut group).await;
    lose(group.brokers[0].folder());
    return_alone(&mut group).await;
    assert!(has_tables(&group.brokers[0]).await);
    group.brokers[1].start_again().await;
    group.in_sync(1).await;
    assert!(has_tables(&group.brokers[1]).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_that_lost_one_table_rebuilds_it_from_its_log() {
    for table in TABLES {
        let group = pair("").await;
        fill(&group).await;
        rebuilds_from_its_log(group, |store| remove_table(store, table)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_whose_table_was_rolled_back_rebuilds_it_from_its_log() {
    let mut group = Group::start(1, "", &SHORT_WAIT).await;
    group.in_sync(0).await;
    group.brokers[0].stop().await;
    let earlier = tempfile::tempdir().unwrap();
    copy_files(&group.brokers[0].folder().join("config"), earlier.path());
    return_alone(&mut group).await;
    group.join("").await;
    group.in_sync(1).await;
    fill(&group).await;
    let roll_back = |store: &Path| {
        let file = "topics.json";
        fs::copy(earlier.path().join(file), store.join("config").join(file)).unwrap();
    };
    rebuilds_from_its_log(group, roll_back).await;
}

/// Makes the log longer than two files.
async fn grow(group: &Group) {
    let large = "x".repeat(1 << 20);
    for _ in 0..8 {
        group.send("Large", &large).await;
    }
}

fn log_holds(store: &Path, text: &[u8]) -> bool {
    let mut files = fs::read_dir(store.join("commitlog")).unwrap();
    files.any(|entry| {
        let bytes = fs::read(entry.unwrap().path()).unwrap_or_default();
        bytes.windows(text.len()).any(|part| part == text)
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn tables_are_rebuilt_from_a_snapshot_when_their_changes_have_expired() {
    let group = pair("").await;
    fill(&group).await;
    grow(&group).await;
    let master = &group.brokers[0];
    master.let_pass(Duration::from_hours(100));
    ok(master.ask(code::DELETE_EXPIRED_COMMITLOG).await);
    assert_ne!(master.runtime("commitLogMinOffset").await, "0");
    let has_snapshot = async || log_holds(master.folder(), b"snapshotEnd");
    eventually("the log has a snapshot", has_snapshot).await;
    let lose = |store: &Path| fs::remove_dir_all(store.join("config")).unwrap();
    rebuilds_from_its_log(group, lose).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_whose_log_cannot_supply_its_tables_takes_them_from_a_replica_and_erases_nothing()
{
    // Tables of a broker that ran alone before are in no record of the log.
    let mut group = Group::start(0, "", &SHORT_WAIT).await;
    group.brokers.push(TestBroker::start().await);
    fill(&group).await;
    let address = &group.controller_address;
    let member = format!("enableControllerMode=true\ncontrollerAddr={address}\n");
    group.brokers[0].restart_with(&member).await;
    group.in_sync(0).await;
    group.join("").await;
    group.in_sync(1).await;
    stop_both(&mut group).await;
    fs::remove_dir_all(group.brokers[0].folder().join("config")).unwrap();
    return_alone(&mut group).await;
    let master = &group.brokers[0];
    let unavailable = response_code::SERVICE_NOT_AVAILABLE;
    let offset = master
        .ask_with(code::QUERY_CONSUMER_OFFSET, &OFFSET_OF_G)
        .await;
    refused(&offset, unavailable, "waiting for the tables");
    // A send would create the topic with four queues instead of seven.
    refused(
        &master.send_to(("T", 0), "x", &[]).await,
        unavailable,
        "waiting for the tables",
    );
    group.brokers[1].start_again().await;
    until_it_has_tables(&group, 0).await;
    group.send("New", "created by a send").await;
    ok(group.brokers[0].send_to(("T", 6), "x", &[]).await);
    eventually("the topic is copied", async || {
        queues_of(&group.brokers[1], "New").await
    })
    .await;
    assert!(has_tables(&group.brokers[1]).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn log_files_do_not_expire_while_the_tables_on_the_disk_lack_their_changes() {
    let group = Group::start(1, "flushConsumerOffsetInterval=86400000\n", &SHORT_WAIT).await;
    group.in_sync(0).await;
    let master = &group.brokers[0];
    // A folder in the place of its temporary file keeps the table of offsets from being written.
    let obstacle = master.folder().join("config/consumerOffset.json.tmp");
    fs::create_dir(&obstacle).unwrap();
    fill(&group).await;
    grow(&group).await;
    master.let_pass(Duration::from_hours(100));
    ok(master.ask(code::DELETE_EXPIRED_COMMITLOG).await);
    assert_eq!(master.runtime("commitLogMinOffset").await, "0");
    fs::remove_dir(&obstacle).unwrap();
    ok(master.ask(code::DELETE_EXPIRED_COMMITLOG).await);
    assert_ne!(master.runtime("commitLogMinOffset").await, "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_change_that_is_damaged_in_the_log_comes_from_the_other_member() {
    let mut group = pair("").await;
    fill(&group).await;
    stop_both(&mut group).await;
    remove_table(group.brokers[0].folder(), "topics.json");
    super::super::damage::flip(group.brokers[0].folder(), "Empty");
    return_alone(&mut group).await;
    group.brokers[1].start_again().await;
    until_it_has_tables(&group, 0).await;
    assert!(has_tables(&group.brokers[1]).await);
}
