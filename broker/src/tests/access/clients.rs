//! What a client may claim about itself, and what the broker may send to it.

use std::sync::Arc;

use rmq_auth::Credentials;
use rmq_net::{Client, ClientOptions, ClientSecurity, Connection, Outbox, Request, Service};
use rmq_protocol::{
    body::{AclInfo, LiteAction, TransactionList},
    header::{ACTING_USER, LIST_TRANSACTIONS},
    remoting::{Command, request_code as code},
};

use super::{PASSWORD, Secured, acl_request, pull, send};
use crate::tests::{fixture::heartbeat, lite, ok, refused, send_header, transaction::begin};

/// A client that refuses every request of the broker with its user's name, which shows who was asked.
struct Named(&'static str);

impl Service for Named {
    fn serve(&self, _conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        for request in requests.iter().filter(|request| request.wants_reply()) {
            let remark = format!("received by {}", self.0);
            out.send(&Command::response(request.header.opaque, 1).with_remark(remark));
        }
    }
}

async fn client(broker: &Secured, name: &'static str, grants: &[&str]) -> Client {
    broker.user(name, grants).await;
    Client::new(ClientOptions {
        on_request: Some(Arc::new(Named(name))),
        security: ClientSecurity {
            tls: None,
            credentials: Some(Credentials::new(name, PASSWORD)),
        },
        ..ClientOptions::default()
    })
}

fn produce(id: &str) -> Command {
    let mut data = heartbeat(id, "G", &[]);
    data.consumer_data_set.clear();
    Command::request(code::HEART_BEAT).with_body(data.to_json())
}

fn join(id: &str, group: &str, topics: &[&str]) -> Command {
    Command::request(code::HEART_BEAT).with_body(heartbeat(id, group, topics).to_json())
}

fn lock(code: i32, id: &str, group: &str, topic: &str) -> Command {
    Command::request(code).with_body(format!(
        r#"{{"clientId":"{id}","consumerGroup":"{group}","mqSet":[{{"topic":"{topic}","brokerName":"b","queueId":0}}]}}"#
    ))
}

fn reply(id: &str) -> Command {
    let mut header = send_header(("c_REPLY_TOPIC", 0));
    header.properties = Some(format!("REPLY_TO_CLIENT\u{1}{id}\u{2}").into());
    Command::request(code::SEND_REPLY_MESSAGE_V2)
        .with_header(&header)
        .with_body("yes")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_user_who_holds_a_client_id_changes_or_pops_its_lite_subscriptions() {
    let broker = Secured::start("").await;
    broker.bind("").await;
    let grants = ["Topic:P=Sub", "Group:L=Sub"];
    let holder = client(&broker, "holder", &grants).await;
    let other = client(&broker, "other", &grants).await;
    ok(broker.call_as(&holder, join("x", "L", &["P"])).await);
    let subscribe = || lite::control(LiteAction::PartialAdd, "x", "a", None);
    ok(broker.call_as(&holder, subscribe()).await);
    for request in [subscribe(), lite::pop_request("x", 0)] {
        assert_eq!(broker.call_as(&other, request).await.code, 16);
    }
    // The lag of a group names lite topics of its parent.
    let outsider = client(&broker, "outsider", &["Group:L=Get"]).await;
    let lag = Command::request(code::GET_LITE_GROUP_INFO).with_ext("group", "L");
    refused(&broker.call_as(&outsider, lag).await, 16, "Topic:P");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reply_goes_only_to_the_user_who_holds_the_client_id() {
    let broker = Secured::start("").await;
    let guest = client(&broker, "guest", &[]).await;
    let holder = client(&broker, "holder", &["Topic:T=Pub"]).await;
    let other = client(&broker, "other", &["Topic:Secret=Pub"]).await;
    // A user who cannot send a request holds no id, even if it comes first.
    ok(broker.call_as(&guest, produce("id")).await);
    refused(&broker.call(reply("id")).await, 1, "channel is null");
    ok(broker.call_as(&holder, produce("id")).await);
    ok(broker.call_as(&other, produce("id")).await);
    refused(&broker.call(reply("id")).await, 1, "received by holder");

    // The id stays reserved while its holder reconnects.
    holder.connection(broker.address()).await.unwrap().close();
    ok(broker.call_as(&other, produce("id")).await);
    let response = broker.call(reply("id")).await;
    assert!(!response.remark.unwrap().contains("received by other"));
    broker.let_pass(std::time::Duration::from_mins(3));
    ok(broker.call_as(&other, produce("id")).await);
    refused(&broker.call(reply("id")).await, 1, "received by other");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_cannot_join_lock_or_unlock_as_the_member_of_another() {
    let broker = Secured::start("").await;
    broker.group("H").await;
    let holder = client(&broker, "holder", &["*=Sub"]).await;
    let other = client(&broker, "other", &["*=Sub"]).await;
    for request in [
        join("id", "G", &["T"]),
        lock(code::LOCK_BATCH_MQ, "id", "G", "T"),
        lock(code::UNLOCK_BATCH_MQ, "id", "G", "T"),
    ] {
        ok(broker.call_as(&holder, request.clone()).await);
        refused(&broker.call_as(&other, request).await, 16, "client id");
    }
    // Broadcasting consumers on one host have the same id by default.
    ok(broker.call_as(&other, join("id", "H", &["T"])).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_is_handed_only_a_message_that_it_may_read() {
    let broker = Secured::start("").await;
    let app = client(&broker, "app", &["Topic:T=Sub", "Group:G=Sub"]).await;
    ok(broker.call_as(&app, join("id", "G", &["T"])).await);
    for (topic, code, words) in [("T", 1, "received by app"), ("Secret", 16, "Topic:Secret")] {
        let sent = ok(broker.call(send(topic)).await);
        let fields = [
            ("consumerGroup", "G"),
            ("clientId", "id"),
            ("msgId", sent.ext.get("msgId").unwrap()),
        ];
        refused(
            &broker
                .ask_with(code::CONSUME_MESSAGE_DIRECTLY, &fields)
                .await,
            code,
            words,
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proxy_that_registers_a_producer_does_not_lend_it_its_own_rights() {
    let broker = Secured::start("").await;
    begin(&broker, "half", &[]).await;
    let proxy = broker.peer();
    for (grant, producers) in [("Topic:Secret=Pub", 0), ("Topic:T=Pub", 1)] {
        broker.user("app", &[grant]).await;
        ok(broker
            .call_as(&proxy, produce("id").with_ext(ACTING_USER, "app"))
            .await);
        let list = ok(broker
            .ask_with(LIST_TRANSACTIONS, &[("max", "1"), ("abandoned", "false")])
            .await);
        assert_eq!(
            TransactionList::from_json(&list.body).unwrap().transactions[0].producers,
            producers
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_group_of_tools_opens_no_topic() {
    const TOOLS: &str = "TOOLS_CONSUMER";
    let broker = Secured::start("").await;
    let app = broker.user("app", &["Topic:T=Get"]).await;
    let ack = format!(
        r#"{{"brokerName":"b","acks":[{{"c":"{TOOLS}","t":"Secret","r":"0","so":0,"q":0,"rq":0,"pt":1,"it":1,"b":"AQ=="}}]}}"#
    );
    let assignment = format!(r#"{{"consumerGroup":"{TOOLS}","topic":"Secret"}}"#);
    for request in [
        join("id", TOOLS, &["Secret"]),
        lock(code::LOCK_BATCH_MQ, "id", TOOLS, "Secret"),
        lock(code::UNLOCK_BATCH_MQ, "id", TOOLS, "Secret"),
        Command::request(code::BATCH_ACK_MESSAGE).with_body(ack),
        Command::request(code::QUERY_ASSIGNMENT).with_body(assignment),
    ] {
        refused(&broker.call_as(&app, request).await, 16, "Topic:Secret");
    }
    ok(broker
        .call_as(&app, join("id", TOOLS, &["T", "%RETRY%TOOLS_CONSUMER"]))
        .await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_for_a_dead_letter_topic_counts_and_a_useless_denial_is_refused() {
    let broker = Secured::start("").await;
    let deny = |grant: &str| {
        let request = acl_request("app", &[grant]);
        let mut acl = AclInfo::from_json(&request.body).unwrap();
        acl.policies[0].entries[0].decision = "Deny".to_owned();
        request.with_body(acl.to_json())
    };
    let app = broker
        .user("app", &["Group:G=Sub", "Topic:%DLQ%H=Sub"])
        .await;
    ok(broker.call(deny("Topic:*=All")).await);
    for topic in ["%DLQ%G", "%DLQ%H"] {
        assert_ne!(broker.call_as(&app, pull("G", topic)).await.code, 16);
    }
    refused(&broker.call_as(&app, send("%DLQ%H")).await, 16, "Group:H");
    ok(broker.call(deny("Topic:%DLQ%*=All")).await);
    for request in [pull("G", "%DLQ%G"), send("%DLQ%G")] {
        refused(&broker.call_as(&app, request).await, 16, "Topic:%DLQ%G");
    }
    refused(&broker.call(deny("Topic:%RETRY%G=Sub")).await, 29, "Group:");
}
