//! The gRPC port.

use prost::Message as _;
use rmq_auth::Credentials;
use rmq_protocol::pop::ReceiptHandle;
use rmq_protocol::remoting::request_code as code;
use rmq_proxy::proto::v2::{self, Code};
use rmq_testing::eventually;

use super::calls::Caller;
use super::rig::{AUDITED, ENFORCED, PASSWORD, Rig, SECURED, Setup, Trust, WITHIN, send};
use crate::common::{consumer, message, named};

const LOCATING: &[&str] = &["QueryRoute"];
const PUBLISHING: &[&str] = &["SendMessage", "EndTransaction", "RecallMessage"];
const MEMBERSHIP: &[&str] = &["Heartbeat", "NotifyClientTermination"];
const CONSUMING: &[&str] = &[
    "QueryAssignment",
    "ReceiveMessage",
    "AckMessage",
    "ChangeInvisibleDuration",
    "ForwardMessageToDeadLetterQueue",
    "SyncLiteSubscription",
    "Telemetry",
];
const EVERYTHING: &[&[&str]] = &[LOCATING, PUBLISHING, MEMBERSHIP, CONSUMING];

/// Calls every method that the proto file declares.
async fn assert_admitted(caller: &Caller, classes: &[&[&str]]) {
    let descriptor = include_bytes!("../../../src/proto/descriptor.bin");
    let files = prost_types::FileDescriptorSet::decode(&descriptor[..])
        .unwrap()
        .file;
    let services = files.iter().flat_map(|file| &file.service);
    let mut admitted = Vec::new();
    for method in services.flat_map(|service| &service.method) {
        let code = Box::pin(caller.invoke(method.name())).await;
        if !matches!(code, Code::Unauthorized | Code::NotImplemented) {
            admitted.push(method.name());
        }
    }
    let mut expected = classes.concat();
    expected.sort_unstable();
    admitted.sort_unstable();
    assert_eq!(admitted, expected, "{}", caller.id);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_rpc_needs_a_user_and_its_permissions() {
    for trust in [Trust::Certificates, Trust::SharedSecret] {
        let rig = Rig::start(Setup { trust, ..SECURED }).await;
        let wrong = rig
            .anonymous()
            .await
            .signing(&Credentials::new("root", "wrong"));
        for stranger in [
            rig.anonymous().await,
            wrong,
            rig.user("unknown").await,
            rig.user("guest").await,
        ] {
            assert_admitted(&stranger, &[]).await;
        }
        for name in ["alice", "root"] {
            let user = rig.user(name).await;
            assert_admitted(&user, EVERYTHING).await;
            assert_eq!(user.send("t").await, Code::Ok);
        }
        rig.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_permission_opens_only_its_own_rpcs() {
    let rig = Rig::start(SECURED).await;
    let broker = &rig.brokers[0];
    broker.grant("alice", &["Topic:t Pub 127.0.0.0/8"]).await;
    assert_admitted(&rig.user("alice").await, &[LOCATING, PUBLISHING]).await;
    broker
        .grant("bob", &["Topic:t Sub", "Group:g Sub 192.0.2.0/24"])
        .await;
    assert_admitted(&rig.user("bob").await, &[LOCATING]).await;
    broker.grant("guest", &["Group:g Sub"]).await;
    assert_admitted(&rig.user("guest").await, &[MEMBERSHIP]).await;
    let mut producer = consumer();
    producer.client_type = Some(v2::ClientType::Producer.into());
    producer.pub_sub = Some(v2::settings::PubSub::Publishing(v2::Publishing {
        topics: named("t").into_iter().collect(),
        ..v2::Publishing::default()
    }));
    assert!(
        rig.user("bob")
            .await
            .stream(producer.clone())
            .await
            .is_err()
    );
    assert!(rig.user("alice").await.stream(producer).await.is_ok());
    assert_eq!(rig.user("alice").await.terminate(None).await, Code::Ok);
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_signature_form_of_every_official_client_is_accepted() {
    const COMPACT: &str = "8e097781fa710a3de8866f5f889fcb1a20e968c6";
    const RFC_3339: &str = "260d99507c9bd4c710b41db064992afad80488e6";
    let rig = Rig::start(SECURED).await;
    let mut caller = rig.anonymous().await;
    let (date, upper) = (caller.date, COMPACT.to_uppercase());
    for (client, credential, date, signature, expected) in [
        ("Java, C#, Node", "alice", date, upper.as_str(), Code::Ok),
        ("Go", "alice//Rocketmq", date, COMPACT, Code::Ok),
        ("Python", "alice", date, COMPACT, Code::Ok),
        ("C++", "alice/region/service", date, &upper, Code::Ok),
        (
            "Rust",
            "alice",
            "2026-01-02T03:04:05.678+08:00",
            RFC_3339,
            Code::Ok,
        ),
        ("another date", "alice", date, RFC_3339, Code::Unauthorized),
        (
            "truncated",
            "alice",
            date,
            &COMPACT[..38],
            Code::Unauthorized,
        ),
        ("empty", "alice", date, "", Code::Unauthorized),
    ] {
        caller.date = date;
        caller.authorization = format!(
            "MQv2-HMAC-SHA1 Credential={credential}, SignedHeaders=x-mq-date-time, Signature={signature}"
        );
        assert_eq!(caller.send("t").await, expected, "{client}");
    }
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_namespace_without_its_own_topic_needs_the_permission_for_the_bare_one() {
    let rig = Rig::start(SECURED).await;
    rig.brokers[0].grant("bob", &["Topic:dev%* Pub"]).await;
    let mut sent = message("t", "1");
    sent.topic.as_mut().unwrap().resource_namespace = "dev".to_owned();
    for (user, expected) in [("alice", Code::Ok), ("bob", Code::Unauthorized)] {
        let caller = rig.user(user).await;
        assert_eq!(caller.send_all(vec![sent.clone()]).await, expected);
    }
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_batch_namespace_prefix_or_forged_handle_reaches_another_topic() {
    let proxy = "authenticationEnabled=true\nauthorizationEnabled=true\nnamespaceMode=PREFIX\n";
    let rig = Rig::start(Setup { proxy, ..SECURED }).await;
    let (alice, root) = (rig.user("alice").await, rig.user("root").await);
    let mut elsewhere = message("t", "2");
    elsewhere.topic.as_mut().unwrap().resource_namespace = "other".to_owned();
    for second in [message("secret", "2"), elsewhere] {
        assert_eq!(
            alice.send_all(vec![message("t", "1"), second]).await,
            Code::Unauthorized
        );
    }
    for topic in ["%DLQ%other", "%RETRY%other"] {
        assert_eq!(alice.poll(topic).await.code(), Code::Unauthorized);
    }
    assert_eq!(
        [root.send("secret").await, alice.send("t").await],
        [Code::Ok; 2]
    );
    let (own, foreign) = (
        alice.poll("t").await.handle(0),
        root.poll("secret").await.handle(0),
    );
    let mut forged = ReceiptHandle::parse_of_message(&own).unwrap();
    forged.commit_log_offset = ReceiptHandle::parse_of_message(&foreign)
        .unwrap()
        .commit_log_offset;
    for (receipt_handle, expected) in [
        (forged.to_string(), Code::Forbidden),
        (own.clone(), Code::Ok),
    ] {
        let request = alice.request(v2::ForwardMessageToDeadLetterQueueRequest {
            group: named("g"),
            topic: named("t"),
            receipt_handle,
            ..Default::default()
        });
        let response = alice
            .client
            .clone()
            .forward_message_to_dead_letter_queue(request)
            .await;
        assert_eq!(
            response.unwrap().into_inner().status.unwrap().code(),
            expected
        );
    }
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_and_polls_end_when_their_user_is_deleted_or_loses_a_permission() {
    let rig = Rig::start(SECURED).await;
    for name in ["alice", "bob"] {
        let user = rig.user(name).await;
        let mut stream = user.stream(consumer()).await.unwrap();
        let revoke = async {
            eventually("the receive waits", async || {
                rig.has_metric("rocketmq_proxy_receives_waiting 1")
            })
            .await;
            match name {
                "alice" => rig.brokers[0].delete(name).await,
                _ => rig.brokers[0].grant(name, &["Group:g Sub"]).await,
            }
        };
        let (polled, ()) = tokio::join!(user.poll("t"), revoke);
        // The broker refuses the poll itself if the revocation overtakes it.
        assert!(
            matches!(polled.code(), Code::Unauthorized | Code::Forbidden),
            "{polled:?}"
        );
        assert_eq!(
            stream.message().await.unwrap_err().code(),
            tonic::Code::Unauthenticated
        );
    }
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_cannot_join_or_end_the_session_of_another() {
    let rig = Rig::start(SECURED).await;
    let (alice, mut bob) = (rig.user("alice").await, rig.user("bob").await);
    let _stream = alice.stream(consumer()).await.unwrap();
    bob.id.clone_from(&alice.id);
    assert!(bob.stream(consumer()).await.is_err());
    assert_eq!(bob.terminate(None).await, Code::Unauthorized);
    for method in ["Heartbeat", "ReceiveMessage", "AckMessage"] {
        assert_eq!(
            Box::pin(bob.invoke(method)).await,
            Code::Unauthorized,
            "{method}"
        );
    }
    assert_eq!(alice.terminate(None).await, Code::Ok);
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_producer_gets_only_the_transaction_checks_of_topics_that_it_may_send_to() {
    // A broker that only audits leaves the check to the proxy.
    for mode in [ENFORCED, AUDITED] {
        Box::pin(gets_only_own_checks(
            format!("{mode}transactionTimeOut=0\n").leak(),
        ))
        .await;
    }
}

async fn gets_only_own_checks(broker: &'static str) {
    let rig = Rig::start(Setup { broker, ..SECURED }).await;
    // The topic `t` is also the name of the producer group that sends the half messages.
    let begin = async |topic: &str, id: u8| {
        let properties = format!("TRAN_MSG\u{1}true\u{2}PGROUP\u{1}t\u{2}UNIQ_KEY\u{1}{id}\u{2}");
        rig.brokers[0].done(send(topic, &properties)).await;
    };
    let mut producer = consumer();
    producer.client_type = Some(v2::ClientType::Producer.into());
    producer.pub_sub = Some(v2::settings::PubSub::Publishing(v2::Publishing {
        topics: named("t").into_iter().collect(),
        ..v2::Publishing::default()
    }));
    let mut stream = rig.user("alice").await.stream(producer).await.unwrap();
    // The first check shows that the producer is registered, and the last that the secret one has come up.
    for id in 1..=3 {
        if id == 2 {
            begin("secret", 0).await;
        }
        begin("t", id).await;
        let next = tokio::time::timeout(WITHIN, stream.message())
            .await
            .unwrap();
        let Some(v2::telemetry_command::Command::RecoverOrphanedTransactionCommand(check)) =
            next.unwrap().unwrap().command
        else {
            panic!("the command is not a transaction check");
        };
        assert_eq!(check.message.unwrap().topic.unwrap().name, "t");
    }
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stricter_of_proxy_and_broker_decides() {
    const LOGIN: &str = "authenticationEnabled=true\n";
    let (served, denied) = (Code::Ok, Code::Unauthorized);
    for (proxy, broker, anonymous, guest) in [
        ("", "", served, served),
        ("", AUDITED, served, served),
        ("", ENFORCED, denied, denied),
        (AUDITED, "", served, served),
        (AUDITED, AUDITED, served, served),
        (AUDITED, ENFORCED, denied, denied),
        (ENFORCED, AUDITED, denied, denied),
        (LOGIN, LOGIN, denied, served),
    ] {
        let rig = Rig::start(Setup {
            broker,
            proxy,
            ..SECURED
        })
        .await;
        let case = format!("{proxy:?} in front of {broker:?}");
        assert_eq!(rig.anonymous().await.send("t").await, anonymous, "{case}");
        assert_eq!(rig.user("guest").await.send("t").await, guest, "{case}");
        assert_eq!(rig.user("alice").await.send("t").await, served, "{case}");
        let counted = rig.has_metric("rocketmq_proxy_auth_denied_total{reason=\"unsigned\"} 1");
        assert_eq!(counted, (proxy, broker) != ("", ""), "{case}");
        rig.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_lacks_a_user_or_is_down_affects_only_itself() {
    let mut rig = Rig::start(Setup {
        groups: &["a", "b"],
        shares_key: false,
        ..SECURED
    })
    .await;
    let account = serde_json::json!({"password": PASSWORD});
    rig.brokers[0]
        .change_user(code::AUTH_CREATE_USER, "carol", account)
        .await;
    rig.brokers[0].grant("carol", &["Topic:t Pub"]).await;
    let carol = rig.user("carol").await;
    let mut codes = [carol.send("t").await, carol.send("t").await];
    codes.sort_unstable();
    assert_eq!(codes, [Code::Ok, Code::Forbidden]);
    rig.brokers.remove(0).stop().await;
    assert_eq!(
        rig.user("bob").await.terminate(None).await,
        Code::UnrecognizedClientType
    );
    // Without any broker nobody is admitted, and nobody is told that the password is wrong.
    rig.brokers.remove(0).stop().await;
    assert_eq!(
        rig.user("root").await.terminate(None).await,
        Code::InternalServerError
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_that_has_not_noticed_enforcement_lends_no_rights() {
    for (trust, broker) in [
        (Trust::Certificates, ""),
        (Trust::SharedSecret, ""),
        (Trust::Certificates, AUDITED),
    ] {
        let proxy = "authRecheckIntervalMs=60000";
        let mut rig = Rig::start(Setup {
            trust,
            broker,
            proxy,
            ..SECURED
        })
        .await;
        let stranger = rig.anonymous().await;
        assert_eq!(stranger.send("t").await, Code::Ok);
        let receipt_handle = stranger.poll("t").await.handle(0);
        let lines = format!("{ENFORCED}authAuditOnly=false");
        let enforcing = rig.brokers.remove(0).restart_with(&lines).await;
        rig.brokers.push(enforcing);

        let is_denied = |code| matches!(code, Code::Forbidden | Code::Unauthorized);
        // The broker has a new port, which the proxy must find first.
        eventually("the stranger is denied", async || {
            let code = stranger.send("t").await;
            assert_ne!(code, Code::Ok);
            is_denied(code)
        })
        .await;
        assert!(is_denied(stranger.poll("t").await.code()));
        let ack = stranger.request(v2::AckMessageRequest {
            group: named("g"),
            topic: named("t"),
            entries: vec![v2::AckMessageEntry {
                receipt_handle,
                ..Default::default()
            }],
        });
        let response = stranger.client.clone().ack_message(ack).await.unwrap();
        assert!(is_denied(response.into_inner().status.unwrap().code()));
        assert!(is_denied(rig.user("guest").await.send("t").await));
        if broker == AUDITED {
            let alice = rig.user("alice").await;
            eventually("alice may send", async || alice.send("t").await == Code::Ok).await;
        }
        rig.stop().await;
    }
}

#[test]
fn a_custom_java_class_is_refused_by_name() {
    let read = |class: &str| {
        let mut sources = rmq_config::Sources::default();
        sources.set("--set", "authenticationEnabled", "true");
        sources.set("--set", "authenticationMetadataProvider", class);
        rmq_proxy::Options::read(&sources, u64::MAX)
    };
    read("org.apache.rocketmq.proxy.auth.ProxyAuthenticationMetadataProvider").unwrap();
    let error = read("com.example.Ldap").unwrap_err().to_string();
    assert!(error.contains("com.example.Ldap"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_user_cannot_take_all_registrations_with_brokers() {
    let proxy = "authenticationEnabled=true\nauthorizationEnabled=true\nregisteredClientsMax=2\n";
    let rig = Rig::start(Setup { proxy, ..SECURED }).await;
    let mut open = Vec::new();
    for (user, id) in [
        ("alice", "a1"),
        ("alice", "a2"),
        ("alice", "a3"),
        ("bob", "bob"),
    ] {
        let caller = Caller {
            id: id.to_owned(),
            ..rig.user(user).await
        };
        open.push((caller.stream(consumer()).await.unwrap(), caller));
    }
    let broker = &rig.brokers[0];
    let list = rmq_protocol::remoting::Command::request(code::GET_CONSUMER_CONNECTION_LIST)
        .with_ext("consumerGroup", "g");
    eventually("the second user is registered", async || {
        broker.has_consumers("g").await
            && String::from_utf8_lossy(&broker.done(list.clone()).await.body).contains("bob")
    })
    .await;
    drop(open);
    rig.stop().await;
}
