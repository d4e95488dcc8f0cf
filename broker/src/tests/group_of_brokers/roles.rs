//! What each member takes and refuses, and how a role moves on purpose.

use bytes::BytesMut;
use rmq_protocol::{
    body::BrokerReplicasInfo,
    ha::{Hello, ReplicaFrame},
    header::{FENCE_WRITES, FenceWrites, QueryConsumerOffset},
    remoting::{Command, request_code as code},
};
use rmq_testing::{eventually, soon};
use rmq_types::BrokerName;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{
    super::{ok, pull_header, refused},
    Group,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_changes_nothing_by_itself_and_says_who_is_master() {
    let group = Group::start(2, "", &[]).await;
    let master = group.in_sync(1).await;
    let replica = &group.brokers[1 - master];
    group.send_all("T", 0..1).await;
    refused(&replica.send_to(("T", 0), "x", &[]).await, 14, "replica");
    let body = r#"{"groupName":"G"}"#;
    let answer = replica
        .ask_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, body)
        .await;
    refused(&answer, 1, group.brokers[master].address());
    for request in [code::UPDATE_AND_CREATE_TOPIC, code::DELETE_TOPIC_IN_BROKER] {
        let answer = replica.ask_with(request, &[("topic", "T")]).await;
        refused(&answer, 1, group.brokers[master].address());
    }
    let pulled = replica.pull_as(&pull_header("G", ("T", 0), 0)).await;
    refused(&pulled.answer, 11, "slaveReadEnable");
    // "Not found" would let the group's consumers skip what it has not consumed.
    let offset = QueryConsumerOffset {
        consumer_group: "New".into(),
        topic: "T".into(),
        queue_id: 0,
        set_zero_if_not_found: None,
    };
    let ask = || Command::request(code::QUERY_CONSUMER_OFFSET).with_header(&offset);
    refused(&replica.call(ask()).await, 14, "replica");
    ok(group.brokers[master].call(ask()).await);
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_fenced_master_refuses_sends_serves_readers_and_goes_on_when_the_fence_is_over() {
    let group = Group::start(2, "", &[]).await;
    let master = group.in_sync(1).await;
    group.send_all("T", 0..5).await;
    let fence = FenceWrites {
        operation: "test".into(),
        master_epoch: 1,
        millis: 1500,
    };
    let fence = Command::request(FENCE_WRITES).with_header(&fence);
    // It may be over before the send arrives.
    let answer = eventually("sends are refused", async || {
        ok(group.brokers[master].call(fence.clone()).await);
        let answer = group.brokers[master].send_to(("T", 0), "x", &[]).await;
        (answer.code != 0).then_some(answer)
    })
    .await;
    refused(&answer, 14, "fenced");
    group.has_all(master, "T", 0..5).await;
    group.send_all("T", 5..6).await;
    assert_eq!(group.master().await, master);
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_that_neither_controllers_nor_replicas_confirm_takes_nothing_and_readers_go_on() {
    let mut group = Group::start(2, "", &[("masterLeaseMillis", "500")]).await;
    let master = group.in_sync(1).await;
    group.send_all("T", 0..5).await;
    // A new group of consumers would be a change.
    group.has_all(master, "T", 0..5).await;
    group.stop_controller().await;
    group.brokers[1 - master].kill();
    eventually("sends are refused", async || {
        group.try_send(master, "T", "late").await == Some(14)
    })
    .await;
    group.brokers[1 - master].start_again().await;
    group.has_all(master, "T", 0..5).await;
    group.start_controller().await;
    group.send_all("T", 5..10).await;
    let master = group.master().await;
    group.has_all(master, "T", 0..10).await;
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_former_master_that_starts_without_controllers_is_nobody_until_they_say_what_it_is() {
    let mut group = Group::start(1, "", &[]).await;
    group.send_all("T", 0..5).await;
    group.brokers[0].stop().await;
    group.stop_controller().await;
    group.brokers[0].start_again().await;
    assert_eq!(group.try_send(0, "T", "x").await, Some(14));
    let pulled = group.brokers[0]
        .pull_as(&pull_header("G", ("T", 0), 0))
        .await;
    refused(&pulled.answer, 11, "have not assigned a role");
    group.start_controller().await;
    assert_eq!(group.master().await, 0);
    group.has_all(0, "T", 0..5).await;
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_that_is_gone_holds_sends_up_for_a_moment_only() {
    let mut group = Group::start(3, "", &[]).await;
    let master = group.in_sync(2).await;
    group.send_all("T", 0..5).await;
    let replica = (master + 1) % 3;
    group.brokers[replica].kill();
    group.send_all("T", 5..10).await;
    assert_eq!(group.in_sync(1).await, master);
    group.brokers[replica].start_again().await;
    assert_eq!(group.in_sync(2).await, master);
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn where_nothing_is_promised_a_master_answers_alone() {
    let group = Group::start(2, "", &[("replicationAck", "Async")]).await;
    let master = group.master().await;
    group.send_all("T", 0..20).await;
    group.has_all(master, "T", 0..20).await;
    group.in_sync(1).await;
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_designated_replica_takes_over_and_nothing_is_lost() {
    let group = Group::start(3, "", &[]).await;
    let first = group.in_sync(2).await;
    group.send_all("T", 0..50).await;
    // Whoever came first has id 1, which need not be the first broker here.
    let decided = async || {
        let ask = Command::request(code::CONTROLLER_GET_SYNC_STATE_DATA).with_body("[\"b\"]");
        let told = group.control(ask).await;
        let mut told = BrokerReplicasInfo::from_json(&told.body).unwrap();
        told.replicas_info_table.remove("b").unwrap()
    };
    let before = decided().await;
    let members = before.in_sync_replicas.iter().map(|one| one.broker_id);
    let others = members.filter(|id| Some(*id) != before.master_broker_id);
    let wanted = others.max().unwrap();
    group.control(Group::switchover(wanted, Some(1))).await;
    group.send_all("T", 50..60).await;
    assert_eq!(decided().await.master_broker_id, Some(wanted));
    let now = group.master().await;
    assert_ne!(now, first);
    group.has_all(now, "T", 0..60).await;
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn strangers_get_nothing_on_the_port_for_replicas() {
    let group = Group::start(1, "", &[]).await;
    let master = group.master().await;
    let ask = Command::request(code::EXCHANGE_BROKER_HA_INFO);
    let answer = ok(group.brokers[master].call(ask).await);
    let port = answer.ext.get("masterHaAddress").unwrap().to_owned();
    let handshake = |broker_id| ReplicaFrame::Handshake {
        sync_from_last_file: false,
        async_learner: false,
        broker_id,
    };
    let hello = |group: &str, broker_id| {
        ReplicaFrame::Hello(Hello {
            credentials: None,
            group: BrokerName::parse(group).unwrap(),
            broker_id,
            master_epoch: 1,
        })
    };
    for greeting in [
        vec![handshake(7)],
        vec![hello("other", 1), handshake(1)],
        vec![hello("b", 7), handshake(7)],
        vec![hello("b", 1), handshake(1)],
        vec![ReplicaFrame::Transfer {
            max_offset: 1 << 40,
        }],
    ] {
        let mut bytes = BytesMut::new();
        for frame in &greeting {
            frame.write(&mut bytes);
        }
        let mut stream = TcpStream::connect(&port).await.unwrap();
        stream.write_all(&bytes).await.unwrap();
        let mut answer = Vec::new();
        // Closed with unread bytes, it may be a reset.
        let _ = soon(stream.read_to_end(&mut answer)).await;
        assert!(answer.is_empty(), "{greeting:?}");
    }
    assert_eq!(group.master().await, master);
    group.stop().await;
}
