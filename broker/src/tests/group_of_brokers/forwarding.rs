//! Clients that take the wrong member for the master.

use std::{
    sync::{Arc, Condvar, Mutex},
    time::Duration,
};

use rmq_net::{Client, ClientOptions, Connection, Outbox, Request, Service};
use rmq_protocol::{
    body::{ConsumerIdList, LockBatchResponse},
    header::{
        DIRECT_FIELD, FENCE_WRITES, FORWARD_FOR, FenceWrites, NOT_EXECUTED_FIELD,
        PULL_COMMIT_OFFSET, PULL_SUBSCRIPTION, PULL_SUSPEND, PullMessage,
    },
    message::Record,
    remoting::{Command, FLAG_ONEWAY, request_code as code, response_code},
};
use rmq_store::{DiskAction, FaultHook};
use rmq_testing::{eventually, soon};
use tokio::{sync::mpsc, task::JoinSet};

use super::{
    super::{TestBroker, fixture::heartbeat, ok, own_port, pull_header, refused, send_header},
    Group,
    pop_handover::switch_over,
};

/// Requests are held for longer than a slow host needs for an election.
const FORWARDS: &str = "forwardToMaster=true\nforwardHoldMillis=60000\n";
const WITHIN: Duration = Duration::from_mins(2);

/// Passes on the codes of the requests that a client gets.
struct Notices(mpsc::Sender<i32>);

impl Service for Notices {
    fn serve(&self, _conn: &Arc<Connection>, requests: &[Request<'_>], _out: &mut Outbox) {
        for request in requests {
            let _ = self.0.try_send(request.header.code);
        }
    }
}

/// A group with the topic `T` and the consumer group `G`, and the index of its master.
async fn running(members: usize, lines: &str) -> (Group, usize) {
    let lines = format!("allAckInSyncStateSet=true\n{lines}");
    let group = Group::start(members, &lines, &[]).await;
    let master = group.in_sync(members as i32 - 1).await;
    group.brokers[master].ready().await;
    group.brokers[master].topic("T", 1).await;
    group.brokers[master].group("G").await;
    (group, master)
}

fn send(body: impl std::fmt::Display) -> Command {
    Command::request(code::SEND_MESSAGE_V2)
        .with_header(&send_header(("T", 0)))
        .with_body(body.to_string())
}

async fn connect(broker: &TestBroker) -> (Client, Arc<Connection>) {
    let client = Client::new(ClientOptions::default());
    let conn = client.connection(broker.address()).await.unwrap();
    (client, conn)
}

/// Queues numbered sends without waiting for their responses.
fn pipeline(conn: &Arc<Connection>, numbers: std::ops::Range<u32>, calls: &mut JoinSet<Command>) {
    for number in numbers {
        let call = conn.start_call(send(number), WITHIN).unwrap();
        calls.spawn(async { call.await.unwrap() });
    }
}

async fn all_succeed(calls: JoinSet<Command>) {
    for response in calls.join_all().await {
        ok(response);
    }
}

fn numbers(range: std::ops::Range<u32>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

/// The value of a series of the forwarding metrics.
fn metric(broker: &TestBroker, name: &str, label: &str) -> u64 {
    let page = broker.metrics();
    let mut lines = page.lines();
    let line = lines.find(|line| line.starts_with(name) && line.contains(label));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

fn requests(broker: &TestBroker, outcome: &str) -> u64 {
    metric(broker, "rocketmq_forward_requests_total", outcome)
}

async fn holds_requests(group: &Group, broker: usize) {
    let pending = || metric(&group.brokers[broker], "rocketmq_forward_pending_bytes", "");
    eventually("requests are held", async || pending() > 0).await;
}

pub(super) async fn fence(master: &TestBroker, millis: i64) {
    let fence = Command::request(FENCE_WRITES).with_header(&FenceWrites {
        operation: "test".into(),
        master_epoch: 1,
        millis,
    });
    ok(master.call(fence).await);
}

fn lock_body(client: &str) -> String {
    format!(
        r#"{{"clientId":"{client}","consumerGroup":"G","mqSet":[{{"topic":"T","brokerName":"b","queueId":0}}]}}"#
    )
}

async fn locks(broker: &TestBroker, request: i32, client: &str) -> bool {
    let response = ok(broker.ask_body(request, lock_body(client)).await);
    LockBatchResponse::from_json(&response.body).is_ok_and(|won| !won.lock_ok_mq_set.is_empty())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn sends_to_a_replica_are_stored_by_the_master_in_order_with_the_producer_as_born_host() {
    let (group, master) = running(2, FORWARDS).await;
    let replica = &group.brokers[1 - master];
    let (_client, conn) = connect(replica).await;
    let mut calls = JoinSet::new();
    pipeline(&conn, 0..300, &mut calls);
    all_succeed(calls).await;
    assert_eq!(group.read(master, "T").await, numbers(0..300));
    let pulled = group.brokers[master]
        .pull_as(&pull_header("G", ("T", 0), 0))
        .await;
    let (record, _) = Record::decode(&pulled.answer.body).unwrap();
    assert_eq!(record.born_host, conn.local_addr());
    assert_eq!(requests(replica, "forwarded"), 300);
    assert_eq!(metric(replica, "rocketmq_forward_pending_bytes", ""), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_connection_that_sends_through_four_switchovers_loses_nothing_and_keeps_its_order() {
    let (group, mut master) = running(3, FORWARDS).await;
    let (_client, conn) = connect(&group.brokers[master]).await;
    let mut sent = 0;
    for _ in 0..4 {
        let mut moved = std::pin::pin!(switch_over(&group, master));
        master = loop {
            let mut calls = JoinSet::new();
            pipeline(&conn, sent..sent + 8, &mut calls);
            sent += 8;
            let mut answered = std::pin::pin!(all_succeed(calls));
            tokio::select! {
                () = &mut answered => {}
                next = &mut moved => {
                    answered.await;
                    break next;
                }
            }
        };
        group.in_sync(2).await;
    }
    assert_eq!(group.read(master, "T").await, numbers(0..sent));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_fenced_master_holds_sends_and_stores_them_when_the_fence_is_lifted() {
    let (group, master) = running(2, FORWARDS).await;
    let (_client, conn) = connect(&group.brokers[master]).await;
    fence(&group.brokers[master], 10_000).await;
    let mut calls = JoinSet::new();
    pipeline(&conn, 0..20, &mut calls);
    holds_requests(&group, master).await;
    fence(&group.brokers[master], 0).await;
    pipeline(&conn, 20..40, &mut calls);
    all_succeed(calls).await;
    assert_eq!(group.read(master, "T").await, numbers(0..40));
    assert!(requests(&group.brokers[master], "resumed") >= 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn held_requests_of_a_closed_connection_are_dropped_unless_they_are_one_way_writes() {
    let (group, master) = running(2, FORWARDS).await;
    let broker = &group.brokers[master];
    assert!(locks(broker, code::LOCK_BATCH_MQ, "holder").await);
    let (client, conn) = connect(broker).await;
    fence(broker, 10_000).await;
    let one_way = |mut command: Command| {
        command.flag |= FLAG_ONEWAY;
        command
    };
    let unlock = || Command::request(code::UNLOCK_BATCH_MQ).with_body(lock_body("holder"));
    for command in [
        send("given up"),
        unlock(),
        one_way(unlock()),
        one_way(send(0)),
    ] {
        conn.send(&command).unwrap();
    }
    // Its response shows that the broker has read the requests before it.
    let status = Command::request(code::GET_BROKER_HA_STATUS);
    ok(conn.call(status, WITHIN).await.unwrap());
    drop(client);
    let is_forgotten = async || metric(broker, "rocketmq_forward_connections", "") == 0;
    eventually("the connection is forgotten", is_forgotten).await;
    fence(broker, 0).await;
    let is_empty = || metric(broker, "rocketmq_forward_pending_bytes", "") == 0;
    eventually("no request is held", async || is_empty()).await;
    group.send("T", "1").await;
    assert_eq!(group.read(master, "T").await, numbers(0..2));
    assert!(!locks(broker, code::LOCK_BATCH_MQ, "rival").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_abandoned_send_is_dropped_even_behind_one_that_must_arrive() {
    let (group, master) = running(2, FORWARDS).await;
    let broker = &group.brokers[master];
    let (client, conn) = connect(broker).await;
    fence(broker, 10_000).await;
    for (body, flag) in [("0", FLAG_ONEWAY), ("given up", 0), ("1", FLAG_ONEWAY)] {
        conn.send(&Command { flag, ..send(body) }).unwrap();
    }
    // Its response shows that the broker has read the requests before it.
    let status = Command::request(code::GET_BROKER_HA_STATUS);
    ok(conn.call(status, WITHIN).await.unwrap());
    drop(client);
    let is_forgotten = async || metric(broker, "rocketmq_forward_connections", "") == 0;
    eventually("the connection is forgotten", is_forgotten).await;
    fence(broker, 0).await;
    let is_empty = || metric(broker, "rocketmq_forward_pending_bytes", "") == 0;
    eventually("no request is held", async || is_empty()).await;
    group.send("T", "2").await;
    assert_eq!(group.read(master, "T").await, numbers(0..3));
    assert_eq!(requests(broker, "expired"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn without_a_master_a_send_gets_the_retryable_code_after_the_hold() {
    let (mut group, master) = running(2, "forwardToMaster=true\nforwardHoldMillis=50\n").await;
    group.stop_controller().await;
    group.brokers[master].kill();
    let replica = &group.brokers[1 - master];
    let expired = async || {
        let response = replica.call(send("lost")).await;
        assert_eq!(response.code, response_code::SERVICE_NOT_AVAILABLE);
        requests(replica, "expired") > 0
    };
    eventually("a request expires", expired).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn requests_beyond_the_byte_limit_are_refused_as_busy_and_the_others_are_kept() {
    let (group, master) = running(2, &format!("{FORWARDS}forwardBytesMax=20000\n")).await;
    let broker = &group.brokers[master];
    let (_client, conn) = connect(broker).await;
    fence(broker, 10_000).await;
    let held = conn.start_call(send("a".repeat(10_000)), WITHIN).unwrap();
    let beyond = conn.call(send("b".repeat(10_000)), WITHIN).await.unwrap();
    refused(&beyond, response_code::SYSTEM_BUSY, "forwardBytesMax");
    fence(broker, 0).await;
    ok(held.await.unwrap());
    assert_eq!(requests(broker, "rejected"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn waiting_pulls_all_leave_a_former_master_and_take_no_room_from_sends() {
    const PULLS: usize = 2 * crate::pull::RELEASE_MAX + 1;
    let (group, first) = running(2, &format!("{FORWARDS}forwardBytesMax=20000\n")).await;
    let (_client, conn) = connect(&group.brokers[first]).await;
    let pull = Command::request(code::PULL_MESSAGE).with_header(&PullMessage {
        sys_flag: PULL_COMMIT_OFFSET | PULL_SUBSCRIPTION | PULL_SUSPEND,
        suspend_timeout_millis: 300_000,
        ..pull_header("G", ("T", 0), 0)
    });
    let wait_at = async |master: usize| {
        let calls = (0..PULLS).map(|_| conn.start_call(pull.clone(), WITHIN).unwrap());
        let calls: JoinSet<_> = calls.map(|call| async { call.await.unwrap() }).collect();
        let pulls = &group.brokers[master].features().pulls;
        eventually("all pulls wait", async || pulls.waiting() == PULLS).await;
        calls
    };
    let released = wait_at(first).await;
    let second = switch_over(&group, first).await;
    for response in released.join_all().await {
        assert_eq!(response.code, response_code::PULL_NOT_FOUND);
    }
    let forwarded = wait_at(second).await;
    ok(conn.call(send(0), WITHIN).await.unwrap());
    all_succeed(forwarded).await;
    assert_eq!(requests(&group.brokers[first], "rejected"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_pull_waits_for_its_turn_to_open_a_link_beyond_the_hold_and_a_send_needs_no_turn() {
    let (group, master) = running(2, "forwardToMaster=true\nforwardHoldMillis=1\n").await;
    let replica = &group.brokers[1 - master];
    let turns = replica.features().forwarding.take_pull_openings();
    let pull = Command::request(code::PULL_MESSAGE).with_header(&pull_header("G", ("T", 0), 0));
    let (_first_client, only_pulls) = connect(replica).await;
    let (_second_client, also_sends) = connect(replica).await;
    let queued = only_pulls.start_call(pull.clone(), WITHIN).unwrap();
    let before_send = also_sends.start_call(pull, WITHIN).unwrap();
    holds_requests(&group, 1 - master).await;
    eventually("a send is acknowledged", async || {
        also_sends.call(send(0), WITHIN).await.unwrap().code == response_code::SUCCESS
    })
    .await;
    let response = before_send.await.unwrap();
    assert_eq!(response.code, response_code::PULL_NOT_FOUND);

    drop(turns);
    ok(queued.await.unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_forwarded_request_is_not_forwarded_again_and_neither_is_a_direct_one() {
    let (group, master) = running(2, FORWARDS).await;
    let replica = &group.brokers[1 - master];
    let direct = replica
        .call(send("direct").with_ext(DIRECT_FIELD, "true"))
        .await;
    refused(&direct, response_code::SERVICE_NOT_AVAILABLE, "replica");
    let introduce = |group: &str, address: &str| {
        Command::request(FORWARD_FOR)
            .with_ext("brokerName", group)
            .with_ext("clientAddress", address)
    };
    let foreign = replica.call(introduce("other", "10.0.0.1:1")).await;
    refused(&foreign, response_code::NO_PERMISSION, "group b");
    assert_ne!(replica.call(introduce("b", "nowhere")).await.code, 0);
    ok(replica.call(introduce("b", "10.0.0.1:1")).await);
    assert_ne!(replica.call(introduce("b", "10.0.0.2:2")).await.code, 0);
    assert!(
        replica
            .call(send("second hop"))
            .await
            .ext
            .is_true(NOT_EXECUTED_FIELD)
    );
    assert_eq!(group.read(master, "T").await, [] as [String; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_consumer_that_only_a_replica_knows_is_a_member_at_the_master_and_hears_of_rebalances() {
    let (group, master) = running(2, FORWARDS).await;
    let (master, replica) = (&group.brokers[master], &group.brokers[1 - master]);
    let (notices, mut noticed) = mpsc::channel(64);
    let client = Client::new(ClientOptions {
        on_request: Some(Arc::new(Notices(notices))),
        ..ClientOptions::default()
    });
    let call = async |command| {
        client
            .call(replica.address(), command, WITHIN)
            .await
            .unwrap()
    };
    let beat = heartbeat("old-route", "G", &["T"]).to_json();
    let members = async || {
        ok(call(Command::request(code::HEART_BEAT).with_body(beat.clone())).await);
        let list =
            Command::request(code::GET_CONSUMER_LIST_BY_GROUP).with_ext("consumerGroup", "G");
        ConsumerIdList::from_json(&call(list).await.body)
            .ok()
            .map(|list| list.consumer_id_list)
    };
    let listed = eventually("the members are listed", members).await;
    assert_eq!(listed, ["old-route"]);
    while noticed.try_recv().is_ok() {}
    master.beat("new-route", "G", &["T"]).await;
    assert_eq!(
        soon(noticed.recv()).await,
        Some(code::NOTIFY_CONSUMER_IDS_CHANGED)
    );
    let listed = eventually("the members are listed", members).await;
    assert_eq!(listed, ["new-route", "old-route"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_master_asks_the_consumers_that_it_knows_to_rebalance() {
    let (mut group, master) = running(2, FORWARDS).await;
    let (notices, mut noticed) = mpsc::channel(64);
    let client = Client::new(ClientOptions {
        on_request: Some(Arc::new(Notices(notices))),
        ..ClientOptions::default()
    });
    let beat =
        Command::request(code::HEART_BEAT).with_body(heartbeat("idle", "G", &["T"]).to_json());
    let replica = group.brokers[1 - master].address().to_owned();
    eventually("the replica knows the consumer", async || {
        ok(client.call(&replica, beat.clone(), WITHIN).await.unwrap());
        // It skips a group that it has not copied yet.
        let sessions = &group.brokers[1 - master].shared().sessions;
        sessions.consumers().client_ids("G") == ["idle"]
    })
    .await;
    while noticed.try_recv().is_ok() {}
    group.brokers[master].kill();
    assert_eq!(
        soon(noticed.recv()).await,
        Some(code::NOTIFY_CONSUMER_IDS_CHANGED)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_that_does_not_know_a_subscription_has_the_master_serve_the_pull() {
    let (group, master) = running(2, &format!("{FORWARDS}slaveReadEnable=true\n")).await;
    group.send_all("T", 0..3).await;
    group.brokers[master].beat("reader", "G", &["T"]).await;
    let header = PullMessage {
        sys_flag: 0,
        subscription: None,
        ..pull_header("G", ("T", 0), 0)
    };
    assert_eq!(
        group.brokers[1 - master].pull_as(&header).await.bodies,
        numbers(0..3)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_stopping_master_forwards_after_its_store_is_closed_and_ends_when_its_clients_have_gone()
{
    let lines = format!("{FORWARDS}clientRouteLifetimeMillis=3600000\n");
    let (mut group, first) = running(2, &lines).await;
    let (client, conn) = connect(&group.brokers[first]).await;
    let beat = heartbeat("producer", "G", &["T"]).to_json();
    ok(conn
        .call(Command::request(code::HEART_BEAT).with_body(beat), WITHIN)
        .await
        .unwrap());
    let running_mark = group.brokers[first].folder().join("abort");
    assert!(running_mark.exists());
    let mut stopping = JoinSet::new();
    stopping.spawn(group.brokers[first].begin_retirement());
    let mut sent = 0;
    let mut send_more = async || {
        let mut calls = JoinSet::new();
        pipeline(&conn, sent..sent + 8, &mut calls);
        sent += 8;
        all_succeed(calls).await;
    };
    while running_mark.exists() {
        send_more().await;
    }
    send_more().await;
    assert!(stopping.try_join_next().is_none());
    drop(client);
    soon(stopping.join_all()).await;
    assert_eq!(group.read(1 - first, "T").await, numbers(0..sent));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_that_stops_responds_to_the_long_poll_that_it_was_forwarding() {
    let (mut group, master) = running(2, FORWARDS).await;
    let (_client, conn) = connect(&group.brokers[1 - master]).await;
    let header = PullMessage {
        sys_flag: PULL_SUBSCRIPTION | PULL_SUSPEND | PULL_COMMIT_OFFSET,
        suspend_timeout_millis: 300_000,
        ..pull_header("G", ("T", 0), 0)
    };
    let pull = Command::request(code::PULL_MESSAGE).with_header(&header);
    let pull = conn.start_call(pull, WITHIN).unwrap();
    holds_requests(&group, 1 - master).await;
    group.brokers[1 - master].stop().await;
    refused(
        &pull.await.unwrap(),
        response_code::SERVICE_NOT_AVAILABLE,
        "shutting down",
    );
}

/// A disk on which a flush of the whole store does not return while it is paused.
#[derive(Default)]
struct Pausable(Mutex<bool>, Condvar);

impl Pausable {
    fn pause(&self, paused: bool) {
        *self.0.lock().unwrap() = paused;
        self.1.notify_all();
    }
}

impl FaultHook for Pausable {
    fn before(&self, _action: DiskAction) -> std::io::Result<()> {
        Ok(())
    }

    fn all_synced(&self) {
        drop(self.1.wait_while(self.0.lock().unwrap(), |paused| *paused));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_that_restarts_forwards_sends_before_its_store_is_open() {
    let (mut group, master) = running(1, FORWARDS).await;
    let (disk, ports) = (Arc::<Pausable>::default(), [own_port(), own_port()]);
    let [port, replicas] = ports.each_ref().map(|port| port.addr().port());
    let lines = format!("{FORWARDS}listenPort={port}\nhaListenPort={replicas}\n");
    group
        .join_on(Some(Arc::<Pausable>::clone(&disk)), &lines)
        .await;
    group.in_sync(1).await;
    let (address, file) = (
        group.brokers[1].address().to_owned(),
        group.brokers[1].folder().join("membership.json"),
    );
    let knows_master = async || {
        std::fs::read_to_string(&file)
            .unwrap()
            .contains(group.brokers[master].address())
    };
    eventually("the master is known", knows_master).await;
    // The response waits until the replica has the log up to here.
    group.brokers[master].topic("U", 1).await;
    group.brokers[1].stop().await;
    // A store that rebuilds its queues is flushed while it is opened.
    std::fs::remove_dir_all(group.brokers[1].folder().join("consumequeue")).unwrap();
    disk.pause(true);
    let client = Client::new(ClientOptions::default());
    let while_opening = async {
        let conn = eventually("the port is open", async || {
            client.connection(&address).await.ok()
        })
        .await;
        let mut calls = JoinSet::new();
        pipeline(&conn, 0..10, &mut calls);
        all_succeed(calls).await;
        let status = Command::request(code::GET_BROKER_HA_STATUS);
        let status = conn.call(status, WITHIN).await.unwrap();
        disk.pause(false);
        status
    };
    let (status, ()) = soon(Box::pin(async {
        tokio::join!(while_opening, group.brokers[1].start_again())
    }))
    .await;
    refused(
        &status,
        response_code::SERVICE_NOT_AVAILABLE,
        "opening its store",
    );
    assert_eq!(group.read(master, "T").await, numbers(0..10));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_queue_stays_locked_through_a_switchover_and_a_failover_until_it_is_unlocked() {
    let (mut group, first) = running(3, FORWARDS).await;
    assert!(locks(&group.brokers[first], code::LOCK_BATCH_MQ, "holder").await);
    let second = switch_over(&group, first).await;
    assert!(!locks(&group.brokers[second], code::LOCK_BATCH_MQ, "rival").await);
    locks(&group.brokers[first], code::UNLOCK_BATCH_MQ, "holder").await;
    group.in_sync(2).await;
    assert!(locks(&group.brokers[second], code::LOCK_BATCH_MQ, "rival").await);
    group.brokers[second].kill();
    let third = group.master().await;
    assert!(!locks(&group.brokers[third], code::LOCK_BATCH_MQ, "holder").await);
    assert!(locks(&group.brokers[third], code::LOCK_BATCH_MQ, "rival").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_queue_stays_locked_when_every_member_restarts() {
    let (mut group, first) = running(2, FORWARDS).await;
    assert!(locks(&group.brokers[first], code::LOCK_BATCH_MQ, "holder").await);
    for member in [1 - first, first] {
        group.brokers[member].stop().await;
    }
    for broker in &mut group.brokers {
        broker.start_again().await;
    }
    let master = group.master().await;
    assert!(!locks(&group.brokers[master], code::LOCK_BATCH_MQ, "rival").await);
}
