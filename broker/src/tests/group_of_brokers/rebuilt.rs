//! A new group whose first member has the log of another group, or of a single broker with an archive.

use rmq_testing::eventually;
use tempfile::TempDir;

use super::{
    super::{
        TestBroker,
        rebuild::{archive_in, base_of, delete_topic, moment_of, rebuilt, tables_of},
    },
    Group,
    repair::SHORT_WAIT,
};

/// Makes a stopped broker the master of a new group, and checks that its tables survive a failover.
async fn leads_a_new_group(mut first: TestBroker, tables: &str) {
    let mut group = Group::start(0, "", &SHORT_WAIT).await;
    let address = &group.controller_address;
    let member = format!("enableControllerMode=true\ncontrollerAddr={address}\n");
    first.start_again_with(&member).await;
    group.brokers.push(first);
    group.in_sync(0).await;
    assert_eq!(tables_of(&group.brokers[0]), tables);
    let marker = group.brokers[0].folder().join("config/unreplicatedTables");
    eventually("the marker is gone", async || !marker.exists()).await;

    group.join("").await;
    group.in_sync(1).await;
    group.brokers[0].topic("Later", 2).await;
    let tables = tables_of(&group.brokers[0]);
    group.brokers[0].stop().await;
    let leads = async || group.status(1).await.filter(|status| status.master);
    eventually("the second broker leads", leads).await;
    let heir = &group.brokers[1];
    assert_eq!(tables_of(heir), tables);
    assert_eq!(heir.shared().store.queues("Gone"), [0; 0]);
    group.has_all(1, "T", 0..3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_log_of_a_group_in_a_late_epoch_begins_a_new_group() {
    let archive = TempDir::new().unwrap();
    let mut source = Group::start(1, &archive_in(&archive), &SHORT_WAIT).await;
    for _ in 0..2 {
        source.master().await;
        source.brokers[0].restart().await;
    }
    source.master().await;
    let master = &source.brokers[0];
    assert!(master.shared().tables.topics().version().state_version > 2);
    master.group("G").await;
    source.send_all("Gone", 0..1).await;
    delete_topic(master, "Gone").await;
    let base = base_of(master);
    source.send_all("T", 0..3).await;
    master.commit("G", ("T", 0), 2).await;

    let (first, notes) = rebuilt(master, (&base, moment_of(master)), "").await;
    assert_eq!(notes, [""; 0]);
    leads_a_new_group(first, &tables_of(master)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn old_changes_in_the_log_of_a_single_broker_do_not_return_when_it_joins_a_group() {
    let archive = TempDir::new().unwrap();
    let mut single = TestBroker::start_with(&archive_in(&archive)).await;
    single.group("G").await;
    for topic in ["T", "Gone"] {
        for body in ["0", "1", "2"] {
            single.send(topic, body).await;
        }
        single.commit("G", (topic, 0), 1).await;
    }
    single.restart_with("archiveUrl=\n").await;
    single.commit("G", ("T", 0), 3).await;
    delete_topic(&single, "Gone").await;
    let tables = tables_of(&single);
    single.stop().await;
    leads_a_new_group(single, &tables).await;
}
