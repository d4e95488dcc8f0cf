//! Logs that are alike at their ends but not as a whole: one begins later, or holds other records.

use std::{
    fs, io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, Ordering::SeqCst},
    },
};

use rmq_protocol::{
    body::{BrokerReplicasInfo, LogTrust, SavedTails},
    header::LIST_SAVED_TAILS,
    remoting::{Command, request_code as code, response_code},
};
use rmq_store::{DiskAction, FaultHook};
use rmq_testing::{eventually, soon};
use tokio::sync::Notify;

use super::Group;
use crate::tests::{
    TestBroker,
    damage::{find, verify},
    ok,
    pop_client::ASK,
    refused,
};

const FILE: u64 = 256 * 1024;
const FILES: &str = "mappedFileSizeCommitLog=262144\nmaxMessageSize=65536\n";
const MEMBER: &str = "slaveReadEnable=true\nsyncBrokerMetadataPeriod=200\n\
    diskMaxUsedSpaceRatio=75\ndiskSpaceCleanForciblyRatio=85\ndiskSpaceWarningLevelRatio=90\n";

/// A volume whose usage the test sets.
#[derive(Default)]
pub(super) struct Volume {
    used: AtomicU8,
    /// It has no room for the log.
    pub(super) full: AtomicBool,
    refuses_copies: AtomicBool,
    refused_copy: Notify,
}

impl FaultHook for Volume {
    fn before(&self, action: DiskAction) -> io::Result<()> {
        match action {
            DiskAction::AllocateLog | DiskAction::CutLog if self.full.load(SeqCst) => {
                Err(io::ErrorKind::StorageFull.into())
            }
            DiskAction::RepairLog if self.refuses_copies.load(SeqCst) => {
                self.refused_copy.notify_one();
                Err(io::Error::other("not now"))
            }
            _ => Ok(()),
        }
    }

    fn used_percent(&self, _folder: &Path) -> Option<u8> {
        Some(self.used.load(SeqCst))
    }
}

/// Broker 0 is master and broker 1 is in sync. Both hold messages 0 to 4 of `T`.
pub(super) async fn pair() -> (Group, [Arc<Volume>; 2]) {
    let mut group = Group::start(0, "", &[("restartWaitMillis", "1000")]).await;
    let volumes = [Arc::<Volume>::default(), Arc::default()];
    for (volume, replicas) in volumes.iter().zip(0..) {
        let lines = format!("{FILES}{MEMBER}");
        group.join_on(Some(volume.clone()), &lines).await;
        assert_eq!(group.in_sync(replicas).await, 0);
    }
    group.send_all("T", 0..5).await;
    group.brokers[0].group("G").await;
    group.has_all(1, "T", 0..5).await;
    (group, volumes)
}

/// Makes the log longer by so many files.
pub(super) async fn grow(group: &Group, files: u32) {
    let body = "x".repeat(60_000);
    for _ in 0..files * 5 {
        group.send("Padding", &body).await;
    }
}

/// The same pair with messages 0 to 9 of `T`, of which the first five are three files back.
async fn long_pair() -> (Group, [Arc<Volume>; 2]) {
    let (group, volumes) = pair().await;
    grow(&group, 3).await;
    group.send_all("T", 5..10).await;
    group.has_all(1, "T", 0..10).await;
    (group, volumes)
}

/// Elects a broker id whatever that loses, as soon as the controllers know that it runs.
pub(in crate::tests) async fn force(group: &Group, broker_id: i64) {
    let elect = Group::forced_election(broker_id);
    let elected = async || {
        let answer = group.ask_controller(elect.clone()).await?;
        (answer.code == response_code::SUCCESS).then_some(())
    };
    eventually("the election succeeds", elected).await;
}

async fn log_start(broker: &TestBroker) -> u64 {
    broker.runtime("commitLogMinOffset").await.parse().unwrap()
}

async fn set_usage(group: &Group, (broker, volume): (usize, &Volume), percent: u8) {
    volume.used.store(percent, SeqCst);
    let ratio = (f64::from(percent) / 100.0).to_string();
    let broker = &group.brokers[broker];
    let seen = async || broker.runtime("commitLogDiskRatio").await == ratio;
    eventually("the disk's usage is seen", seen).await;
}

/// Runs the clean-up until a broker has deleted the first file.
async fn until_it_deletes(group: &Group, broker: usize) {
    let broker = &group.brokers[broker];
    let deleted = async || {
        broker.ask(code::DELETE_EXPIRED_COMMITLOG).await;
        log_start(broker).await > 0
    };
    eventually("the first file is deleted", deleted).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_whose_volume_fills_hands_over_before_it_deletes_and_later_fetches_the_files() {
    let (group, volumes) = long_pair().await;
    set_usage(&group, (0, &volumes[0]), 87).await;
    until_it_deletes(&group, 0).await;
    assert_eq!(group.master().await, 1);
    assert_eq!(group.read(1, "T").await.len(), 10);
    set_usage(&group, (0, &volumes[0]), 10).await;
    group.has_all(0, "T", 0..10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_whose_replica_has_no_room_either_deletes_early_and_stays_master() {
    let (group, volumes) = long_pair().await;
    let epoch = group.brokers[0].runtime("masterEpoch").await;
    set_usage(&group, (1, &volumes[1]), 85).await;
    set_usage(&group, (0, &volumes[0]), 87).await;
    until_it_deletes(&group, 0).await;
    assert_eq!(group.master().await, 0);
    assert_eq!(group.brokers[0].runtime("masterEpoch").await, epoch);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_that_lost_its_oldest_files_is_named_by_verify_and_refilled_when_it_has_room() {
    let (mut group, volumes) = long_pair().await;
    group.brokers[1].stop().await;
    let folder = group.brokers[1].folder();
    for base in [0, FILE] {
        fs::remove_file(folder.join(format!("commitlog/{base:020}"))).unwrap();
    }
    fs::remove_dir_all(folder.join("consumequeue")).unwrap();
    volumes[1].used.store(85, SeqCst);
    group.brokers[1].start_again().await;
    group.send_all("T", 10..11).await;
    group.in_sync(1).await;
    let missing = verify(&group.brokers[1], false).await.missing;
    assert_eq!(missing.map(|one| one.start..one.end), Some(0..2 * FILE));
    set_usage(&group, (1, &volumes[1]), 10).await;
    group.has_all(1, "T", 0..11).await;
    group.brokers[1].restart().await;
    group.has_all(1, "T", 0..11).await;
    let report = verify(&group.brokers[1], false).await;
    assert_eq!((report.missing, report.damaged_ranges), (None, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn readers_of_a_master_with_a_short_log_wait_for_the_member_that_holds_the_rest() {
    let (mut group, volumes) = long_pair().await;
    group.brokers[0].commit("G", ("T", 0), 0).await;
    volumes[1].refuses_copies.store(true, SeqCst);
    set_usage(&group, (1, &volumes[1]), 87).await;
    until_it_deletes(&group, 1).await;
    set_usage(&group, (1, &volumes[1]), 10).await;
    soon(volumes[1].refused_copy.notified()).await;
    group.brokers[0].stop().await;
    assert_eq!(group.in_sync(0).await, 1);
    group.send_all("T", 10..11).await;
    let master = &group.brokers[1];
    let pulled = master.pull("G", ("T", 0), 0).await;
    let unavailable = response_code::SERVICE_NOT_AVAILABLE;
    refused(&pulled.answer, unavailable, "another member");
    assert!(master.pop(&ASK).await.messages.is_empty());
    volumes[1].refuses_copies.store(false, SeqCst);
    group.brokers[0].start_again().await;
    group.has_all(1, "T", 0..11).await;
    assert_eq!(group.brokers[1].pop(&ASK).await.bodies()[0], "0");
}

/// Lets a broker without controllers write to a member's folder.
async fn send_alone(member: &Path, bodies: &[&str]) {
    let mut alone = TestBroker::start_with(FILES).await;
    alone.stop().await;
    fs::remove_dir_all(alone.folder()).unwrap();
    fs::rename(member, alone.folder()).unwrap();
    alone.start_again().await;
    for body in bodies {
        ok(alone.send("T", body).await);
    }
    alone.stop().await;
    fs::rename(alone.folder(), member).unwrap();
}

/// Whether the controllers call broker 1 diverged; `None` while it is neither that nor in sync.
async fn has_diverged(group: &Group) -> Option<bool> {
    let ask = Command::request(code::CONTROLLER_GET_SYNC_STATE_DATA).with_body("[]");
    let info = BrokerReplicasInfo::from_json(&group.ask_controller(ask).await?.body).ok()?;
    let info = info.replicas_info_table.get("b")?;
    let mut logs = info.not_in_sync_replicas.iter().filter_map(|one| one.log);
    let diverged = logs.any(|log| log.trust == LogTrust::Diverged);
    (diverged || info.in_sync_replicas.len() == 2).then_some(diverged)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_that_took_sends_alone_has_diverged_and_saves_exactly_those_when_it_must_follow() {
    let (mut group, _) = pair().await;
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    group.send_all("T", 5..50).await;
    send_alone(group.brokers[1].folder(), &["a", "b"]).await;
    group.brokers[1].start_again().await;
    let verdict = async || has_diverged(&group).await;
    assert!(eventually("the logs are compared", verdict).await);
    force(&group, 1).await;
    assert_eq!(group.in_sync(1).await, 0);
    group.has_all(1, "T", 0..50).await;
    assert_eq!(group.read(1, "T").await, group.read(0, "T").await);
    let tails = group.brokers[1].ask(LIST_SAVED_TAILS);
    let tails = SavedTails::from_json(&tails.await.body).unwrap();
    let records: Vec<u64> = tails.tails.iter().map(|tail| tail.records).collect();
    assert_eq!(records, [2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn sends_that_a_member_took_alone_do_not_win_it_an_election() {
    let (mut group, _) = pair().await;
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    group.send_all("T", 5..7).await;
    group.brokers[0].stop().await;
    send_alone(group.brokers[1].folder(), &["own"; 200]).await;
    // Controllers without a record can only compare the logs.
    group.stop_controller().await;
    group.wipe_controller();
    group.start_controller().await;
    group.brokers[1].start_again().await;
    group.brokers[0].start_again().await;
    assert_eq!(group.master().await, 0);
    group.has_all(0, "T", 0..7).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn verification_finds_a_sound_record_that_differs_from_the_masters() {
    let (mut group, _) = pair().await;
    group.send("T", "the-marked-one").await;
    group.send_all("T", 5..10).await;
    group.has_all(1, "T", 0..10).await;
    let report = verify(&group.brokers[1], false).await;
    assert_eq!(report.compared_with.unwrap(), group.brokers[0].address());
    assert_eq!(report.differs_at, None);
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    // The last byte of the birth time, which only the checksum files cover.
    let folder = group.brokers[1].folder();
    let record = find(folder, "the-marked-one").unwrap() - 88;
    let file = folder.join(format!("commitlog/{:020}", 0));
    let mut bytes = fs::read(&file).unwrap();
    bytes[record as usize + 47] ^= 1;
    fs::write(&file, bytes).unwrap();
    fs::remove_dir_all(folder.join("checksums")).unwrap();
    group.brokers[1].start_again().await;
    group.send_all("T", 10..11).await;
    group.has_all(1, "T", 0..11).await;
    let report = verify(&group.brokers[1], false).await;
    assert_eq!(
        (report.differs_at, report.damaged_ranges),
        (Some(record), 0)
    );
}
