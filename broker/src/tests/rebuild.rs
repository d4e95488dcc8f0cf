//! All state is in the log: a part of one broker's log becomes the folder of another.

use std::{collections::BTreeMap, fs, time::Duration};

use rmq_archive::Base;
use rmq_net::tls::PeerMode;
use rmq_protocol::{
    body::{
        DelayOffsets, PendingTimers, SubscriptionGroupWrapper, TopicConfigFile, TransactionList,
        UserInfo,
    },
    header::{LIST_TIMERS, LIST_TRANSACTIONS},
    remoting::request_code as code,
};
use rmq_testing::eventually;
use tempfile::TempDir;

use super::{
    TestBroker,
    access::{INNER, PASSWORD, Secrets, login, send, user_request},
    damage::flip,
    ok,
    pop_client::{ASK, Ask},
    refused,
    storage::queues_of,
    transaction::{COMMIT, begin},
};
use crate::{
    StartError,
    app::rebuild_tables,
    config::Settings,
    shared::change_log::{replicate_progress, write_base},
};

const CHANGES: &str = "rmq_sys_SYNC_BROKER_MEMBER_b";
const SMALL_FILES: &str = "mappedFileSizeCommitLog=65536\n";

/// The lines that turn the archive on.
pub(super) fn archive_in(folder: &TempDir) -> String {
    let folder = folder.path().display();
    format!("archiveUrl=file://{folder}\narchiveIncarnation=one\narchiveIntervalMillis=100\n")
}

pub(super) fn base_of(broker: &TestBroker) -> Base {
    tokio::task::block_in_place(|| write_base(broker.shared())).unwrap()
}

/// The end of the log, once it holds all progress.
pub(super) fn moment_of(broker: &TestBroker) -> u64 {
    replicate_progress(broker.shared());
    broker.shared().store.max_offset().get()
}

/// A stopped broker whose folder holds only the log of `source` from the start of `base` up to `end`.
async fn with_log(
    source: &TestBroker,
    (base, end): (&Base, u64),
    lines: &str,
) -> (TestBroker, Settings) {
    let mut broker = TestBroker::start_with(lines).await;
    let settings = Settings::clone(&broker.shared().settings.get());
    broker.stop().await;
    fs::remove_dir_all(broker.folder()).unwrap();
    let log = broker.folder().join("commitlog");
    fs::create_dir_all(&log).unwrap();
    let file_bytes = settings.mapped_file_size_commit_log.get() as usize;
    for start in (base.log_start..end).step_by(file_bytes) {
        let name = format!("{start:020}");
        let mut bytes = fs::read(source.folder().join("commitlog").join(&name)).unwrap();
        bytes.truncate((end - start) as usize);
        bytes.resize(file_bytes, 0);
        fs::write(log.join(name), bytes).unwrap();
    }
    (broker, settings)
}

fn rebuild(settings: &Settings, base: &Base) -> Result<Vec<String>, StartError> {
    tokio::task::block_in_place(|| rebuild_tables(settings, base))
}

/// A stopped broker at that moment of `source`, and the notes. The rebuild is repeated, as after a kill.
pub(super) async fn rebuilt(
    source: &TestBroker,
    moment: (&Base, u64),
    lines: &str,
) -> (TestBroker, Vec<String>) {
    let (broker, settings) = with_log(source, moment, lines).await;
    let notes = rebuild(&settings, moment.0).unwrap();
    assert_eq!(rebuild(&settings, moment.0).unwrap(), notes);
    assert!(!broker.folder().join("abort").exists());
    (broker, notes)
}

async fn restored(source: &TestBroker, moment: (&Base, u64), lines: &str) -> TestBroker {
    let (mut broker, notes) = rebuilt(source, moment, lines).await;
    assert_eq!(notes, [""; 0]);
    broker.start_again().await;
    broker
}

/// Every table, without its version.
pub(super) fn tables_of(broker: &TestBroker) -> String {
    let tables = &broker.shared().tables;
    let groups = SubscriptionGroupWrapper::from_json(&tables.groups().whole()).unwrap();
    let offsets = tables.offsets().snapshot();
    let mut committed = offsets.offset_table;
    committed.retain(|key, _| key.ends_with("@G") || key.ends_with("@H"));
    format!(
        "{:?}\n{:?}\n{:?}\n{committed:?}\n{:?}\n{:?}\n{:?}",
        tables.topics().snapshot().1,
        groups.subscription_group_table,
        groups.forbidden_table,
        offsets.reset_offset_table,
        tables.modes().all(),
        tables.history().was_skipped(("T", "H", 0), 1),
    )
}

pub(super) async fn delete_topic(broker: &TestBroker, topic: &str) {
    ok(broker
        .ask_with(code::DELETE_TOPIC_IN_BROKER, &[("topic", topic)])
        .await);
}

async fn bodies(broker: &TestBroker, topic: &str) -> Vec<String> {
    broker.pull("G", (topic, 0), 0).await.bodies
}

async fn with_backlog(lines: &str) -> TestBroker {
    let broker = TestBroker::start_with(lines).await;
    broker.topic("T", 2).await;
    broker.group("G").await;
    for body in ["1", "2", "3"] {
        broker.send("T", body).await;
    }
    broker.commit("G", ("T", 0), 1).await;
    broker
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_broker_logs_changes_only_with_an_archive_and_nothing_while_it_is_idle() {
    let plain = with_backlog("").await;
    assert_eq!(write_base(plain.shared()), None);
    moment_of(&plain);
    assert_eq!(plain.shared().store.topics_on_disk(), ["T"]);

    let archive = TempDir::new().unwrap();
    let broker = with_backlog(&archive_in(&archive)).await;
    let shared = broker.shared();
    assert!(shared.store.next_queue_offset(CHANGES, 0) > Some(0));
    // Keeps the uploader from adding a snapshot.
    let _writing = shared.tables.writing();
    let end = moment_of(&broker);
    shared.tables.offsets().commit("T", "G", 0, 1);
    assert_eq!(moment_of(&broker), end);
    shared.tables.offsets().commit("T", "G", 0, 2);
    assert!(moment_of(&broker) > end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_table_comes_back_as_it_was_at_each_moment() {
    let archive = TempDir::new().unwrap();
    let source = with_backlog(&archive_in(&archive)).await;
    let first = base_of(&source);
    let mut moments = vec![(first, first.to, tables_of(&source))];

    source.group("H").await;
    source.commit("H", ("T", 0), 0).await;
    source.commit("G", ("T", 0), 3).await;
    source.topic("T", 5).await;
    let mode = r#"{"topic":"T","consumerGroup":"H","mode":"POP","popShareQueueNum":2}"#;
    ok(source.ask_body(code::SET_MESSAGE_REQUEST_MODE, mode).await);
    let to_end = [
        ("group", "H"),
        ("topic", "T"),
        ("timestamp", "-1"),
        ("isForce", "true"),
    ];
    ok(source
        .ask_with(code::INVOKE_BROKER_TO_RESET_OFFSET, &to_end)
        .await);
    assert!(
        source
            .shared()
            .tables
            .history()
            .was_skipped(("T", "H", 0), 1)
    );
    let forbid = [("group", "H"), ("topic", "T"), ("readable", "false")];
    ok(source
        .ask_with(code::UPDATE_AND_GET_GROUP_FORBIDDEN, &forbid)
        .await);
    moments.push((first, moment_of(&source), tables_of(&source)));
    let second = base_of(&source);
    moments.push((second, second.to, tables_of(&source)));

    let doomed = [("groupName", "H"), ("cleanOffset", "true")];
    ok(source
        .ask_with(code::DELETE_SUBSCRIPTIONGROUP, &doomed)
        .await);
    moments.push((first, moment_of(&source), tables_of(&source)));

    for (base, end, tables) in moments {
        let broker = restored(&source, (&base, end), "").await;
        assert_eq!(tables_of(&broker), tables);
        assert_eq!(bodies(&broker, "T").await, ["1", "2", "3"]);
        assert_eq!(broker.shared().store.max_offset().get(), end);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_topic_stays_deleted_and_its_successor_has_only_its_own_messages() {
    let archive = TempDir::new().unwrap();
    let source = with_backlog(&archive_in(&archive)).await;
    ok(source.send_to(("T", 1), "other", &[("KEYS", "k")]).await);
    let before = base_of(&source);
    delete_topic(&source, "T").await;
    let deleted = (base_of(&source), moment_of(&source));
    source.topic("T", 2).await;
    source.send("T", "new").await;
    let again = (base_of(&source), moment_of(&source));

    let broker = restored(&source, (&before, before.to), "").await;
    assert_eq!(bodies(&broker, "T").await, ["1", "2", "3"]);
    for base in [before, deleted.0] {
        let broker = restored(&source, (&base, deleted.1), "").await;
        assert_eq!(queues_of(&broker, "T").await, None);
        assert!(!broker.folder().join("consumequeue/T").exists());
    }
    for base in [before, again.0] {
        let broker = restored(&source, (&base, again.1), "").await;
        assert_eq!(bodies(&broker, "T").await, ["new"]);
        assert_eq!(broker.pull("G", ("T", 1), 0).await.bodies, [""; 0]);
        assert_eq!(
            broker.shared().tables.offsets().committed("T", "G", 0),
            None
        );
        let sent = ok(broker.send_to(("T", 1), "first", &[]).await);
        assert_eq!(sent.ext.get("queueOffset"), Some("0"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queues_whose_records_have_expired_go_on_at_their_offsets() {
    let archive = TempDir::new().unwrap();
    let source = with_backlog(&(archive_in(&archive) + SMALL_FILES)).await;
    source.topic("Filler", 1).await;
    for _ in 0..20 {
        source.send("Filler", &"x".repeat(10_000)).await;
    }
    source.let_pass(Duration::from_hours(100));
    // The last file stays, so no file goes while the log is copied.
    let store = &source.shared().store;
    eventually("one log file is left", async || {
        ok(source.ask(code::DELETE_EXPIRED_COMMITLOG).await);
        store.state().log_files <= 1
    })
    .await;
    let base = base_of(&source);
    assert!(base.log_start > 0);

    let (mut broker, _) = rebuilt(&source, (&base, base.to), SMALL_FILES).await;
    // Java knows the end of a queue only from its files.
    assert!(broker.folder().join("consumequeue/T/0").exists());
    broker.start_again().await;
    broker.restart().await;
    assert_eq!(tables_of(&broker), tables_of(&source));
    let bounds = broker.shared().store.queue_bounds("T", 0).unwrap();
    assert_eq!((bounds.min, bounds.max), (3, 3));
    let sent = broker.send("T", "4").await;
    assert_eq!(sent.ext.get("queueOffset"), Some("3"));
    assert_eq!(broker.pull("G", ("T", 0), 3).await.bodies, ["4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_changed_while_the_archive_was_off_is_in_the_log_from_the_next_start_on() {
    let archive = TempDir::new().unwrap();
    let mut source = with_backlog(&archive_in(&archive)).await;
    let base = base_of(&source);
    source.restart_with("archiveUrl=\n").await;
    delete_topic(&source, "T").await;
    source.topic("T", 1).await;
    source.topic("U", 3).await;
    source.send("U", "unlogged").await;
    let off = moment_of(&source);
    source.restart_with(&archive_in(&archive)).await;

    let broker = restored(&source, (&base, moment_of(&source)), "").await;
    assert_eq!(tables_of(&broker), tables_of(&source));
    assert_eq!(bodies(&broker, "T").await, [""; 0]);

    let (mut broker, notes) = rebuilt(&source, (&base, off), "").await;
    assert!(
        matches!(&notes[..], [note] if note.ends_with(": U")),
        "{notes:?}"
    );
    broker.start_again().await;
    assert_eq!(bodies(&broker, "U").await, ["unlogged"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_is_cut_short_erases_nothing() {
    let archive = TempDir::new().unwrap();
    let source = with_backlog(&archive_in(&archive)).await;
    let (base, next) = (base_of(&source), base_of(&source));
    let store = &source.shared().store;
    let begin = store.queue_end_at(CHANGES, 0, rmq_types::CommitLogOffset::new(next.from));
    let (inside, ..) = store.entry_of(CHANGES, 0, begin.unwrap() + 1).unwrap();
    let broker = restored(&source, (&base, inside.get()), "").await;
    assert_eq!(tables_of(&broker), tables_of(&source));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_change_is_noted_unless_a_later_snapshot_makes_up_for_it() {
    let archive = TempDir::new().unwrap();
    let source = with_backlog(&archive_in(&archive)).await;
    let shared = source.shared();
    // The uploader writes a snapshot when it starts, which would make up for the loss.
    let (base, end, number) = loop {
        let base = base_of(&source);
        let before = shared.store.next_queue_offset(CHANGES, 0).unwrap();
        source.topic(&format!("Lost{before}"), 1).await;
        source.group(&format!("Kept{before}")).await;
        let end = moment_of(&source);
        if shared.store.next_queue_offset(CHANGES, 0) == Some(before + 2) {
            break (base, end, before);
        }
    };
    let (lost, kept) = (format!("Lost{number}"), format!("Kept{number}"));
    for (end, is_lost) in [(end, true), (base_of(&source).to, false)] {
        let (mut broker, settings) = with_log(&source, (&base, end), "").await;
        flip(broker.folder(), &lost);
        let notes = rebuild(&settings, &base).unwrap();
        assert_eq!(notes.len(), usize::from(is_lost), "{notes:?}");
        broker.start_again().await;
        assert_eq!(queues_of(&broker, &lost).await.is_none(), is_lost);
        assert!(broker.shared().tables.groups().contains(&kept));
    }
}

async fn pending_timers(broker: &TestBroker) -> Option<u64> {
    let listed = ok(broker.ask_with(LIST_TIMERS, &[("maxNum", "10")]).await);
    let pending = PendingTimers::from_json(&listed.body).unwrap();
    (pending.unindexed == 0).then(|| pending.total())
}

async fn delay_progress(broker: &TestBroker, level: i32) -> Option<i64> {
    let table = ok(broker.ask(code::GET_ALL_DELAY_OFFSET).await).body;
    let table = DelayOffsets::from_json(&table).unwrap().offset_table;
    table.get(&level).copied()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pending_timers_delays_and_transactions_come_back_and_finished_ones_do_not() {
    const LEVELS: &str = "messageDelayLevel=1s 30m\n";
    let archive = TempDir::new().unwrap();
    let source = TestBroker::start_with(&(archive_in(&archive) + LEVELS)).await;
    source.topic("T", 1).await;
    let early = base_of(&source);
    for (body, property) in [
        ("delay done", ("DELAY", "1")),
        ("delay pending", ("DELAY", "2")),
        ("timer done", ("TIMER_DELAY_MS", "30")),
        ("timer pending", ("TIMER_DELAY_SEC", "1800")),
    ] {
        ok(source.send_to(("T", 0), body, &[property]).await);
    }
    let committed = begin(&source, "transaction done", &[]).await;
    ok(source.call(committed.end(COMMIT)).await);
    let open = begin(&source, "transaction open", &[]).await;
    eventually("timers and delays advance", async || {
        pending_timers(&source).await == Some(1) && delay_progress(&source, 1).await == Some(1)
    })
    .await;
    let late = base_of(&source);

    for base in [early, late] {
        let (mut broker, _) = rebuilt(&source, (&base, late.to), LEVELS).await;
        assert!(broker.folder().join("config/timercheck").exists());
        broker.let_pass(Duration::from_hours(1));
        broker.start_again().await;
        eventually("timers and delays advance", async || {
            pending_timers(&broker).await == Some(0) && delay_progress(&broker, 2).await == Some(1)
        })
        .await;
        let listed = ok(broker
            .ask_with(LIST_TRANSACTIONS, &[("max", "10"), ("abandoned", "false")])
            .await);
        let listed = TransactionList::from_json(&listed.body).unwrap();
        assert_eq!(listed.open, BTreeMap::from([("T".to_owned(), 1)]));
        ok(broker.call(open.end(COMMIT)).await);
        let mut delivered = bodies(&broker, "T").await;
        delivered.sort();
        let all =
            "delay done,delay pending,timer done,timer pending,transaction done,transaction open";
        assert_eq!(delivered.join(","), all);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn popped_messages_that_have_no_record_stay_invisible_and_only_the_unacked_ones_return() {
    for ask in [ASK, Ask { order: true, ..ASK }] {
        let archive = TempDir::new().unwrap();
        let source = TestBroker::to_pop(1, &archive_in(&archive)).await;
        for body in ["0", "1", "2", "3"] {
            source.send("T", body).await;
        }
        let early = base_of(&source);
        let popped = source.pop(&ask).await;
        let acked = if ask.order { [0, 1] } else { [0, 2] };
        for index in acked {
            ok(source.ack_of(&popped.messages[index]).await);
        }
        let moment = moment_of(&source);
        let late = base_of(&source);
        for (base, end) in [(early, moment), (late, late.to)] {
            let mut broker = restored(&source, (&base, end), "").await;
            assert_eq!(broker.pop(&ask).await.bodies(), [""; 0]);
            broker.stop().await;
            broker.let_pass(Duration::from_hours(1));
            broker.start_again().await;
            let unacked = if ask.order { ["2", "3"] } else { ["1", "3"] };
            assert_eq!(broker.pop_bodies(&ask, 2).await, unacked);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_work_with_the_same_key_and_are_named_without_it() {
    let (archive, secrets) = (TempDir::new().unwrap(), Secrets::new());
    let secured = format!("{}{INNER}\n", secrets.settings(PeerMode::Dial));
    let mut source = TestBroker::start_with(&(archive_in(&archive) + &secured)).await;
    source.use_client(login("root", PASSWORD));
    source.topic("T", 1).await;
    source.user("early", &["Topic:T=Pub"]).await;
    let base = base_of(&source);
    source.user("late", &["Topic:T=Pub"]).await;
    let moment = (&base, moment_of(&source));
    let log = fs::read(source.folder().join("commitlog/00000000000000000000")).unwrap();
    let log = String::from_utf8_lossy(&log[..moment.1 as usize]);
    assert!(log.contains("late") && !log.contains(PASSWORD));

    let broker = restored(&source, moment, &secured).await;
    for name in ["early", "late"] {
        ok(broker.call_as(&login(name, PASSWORD), send("T")).await);
    }

    let others = Secrets::new();
    others.write_keys("another key, which is long enough too");
    let secured = format!("{}{INNER}\n", others.settings(PeerMode::Dial));
    let (mut broker, notes) = rebuilt(&source, moment, &secured).await;
    assert!(
        matches!(&notes[..], [note] if note.ends_with(": early, late")),
        "{notes:?}"
    );
    broker.start_again().await;
    for name in ["root", "inner"] {
        ok(broker.call_as(&login(name, PASSWORD), send("T")).await);
    }
    refused(
        &broker.call_as(&login("late", PASSWORD), send("T")).await,
        16,
        "",
    );
    let info = UserInfo {
        password: Some("a-new-password".to_owned()),
        ..UserInfo::default()
    };
    let update = user_request(code::AUTH_UPDATE_USER, "late", &info);
    ok(broker.call_as(&login("root", PASSWORD), update).await);
    ok(broker
        .call_as(&login("late", "a-new-password"), send("T"))
        .await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_broker_has_the_files_of_java_and_can_be_restored_itself() {
    let (archive, next) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let source = with_backlog(&archive_in(&archive)).await;
    let base = base_of(&source);
    let (mut second, _) = rebuilt(&source, (&base, base.to), "").await;
    let read = |name| fs::read(second.folder().join("config").join(name)).unwrap();
    let topics = TopicConfigFile::from_json(&read("topics.json")).unwrap();
    assert_eq!(topics.topic_config_table["T"].read_queue_nums, 2);
    let groups = SubscriptionGroupWrapper::from_json(&read("subscriptionGroup.json")).unwrap();
    assert!(groups.subscription_group_table.contains_key("G"));
    assert!(String::from_utf8_lossy(&read("consumerOffset.json")).contains("T@G"));

    second.start_again_with(&archive_in(&next)).await;
    let base = base_of(&second);
    second.topic("U", 3).await;
    second.commit("G", ("T", 0), 2).await;
    let third = restored(&second, (&base, moment_of(&second)), "").await;
    assert_eq!(tables_of(&third), tables_of(&second));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_of_another_group_or_without_its_snapshot_is_refused() {
    let archive = TempDir::new().unwrap();
    let source = with_backlog(&archive_in(&archive)).await;
    let base = base_of(&source);
    for (end, lines, remedy) in [
        (base.to, "brokerName=other\n", "brokerName=b"),
        (base.from, "", "restore again"),
    ] {
        let (_broker, settings) = with_log(&source, (&base, end), lines).await;
        let error = rebuild(&settings, &base).unwrap_err().to_string();
        assert!(error.contains(remedy), "{error}");
    }
}
