//! Consumer groups: their offsets, their connections and their dead letters.

use super::{column, member, two_groups};
use crate::cluster::Cluster;
use rmq_net::{Client, ClientOptions};
use rmq_protocol::remoting::{Command, request_code};
use rmq_testing::blocking::eventually;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::runtime::Runtime;

const TIMEOUT: Duration = Duration::from_secs(30);

fn first_broker(cluster: &Cluster) -> String {
    let brokers = cluster.admin("cluster");
    brokers["brokers"][0]["address"]
        .as_str()
        .unwrap()
        .to_owned()
}

#[test]
fn a_limited_consume_leaves_nothing_in_flight_and_another_group_can_go_on_from_there() {
    let cluster = two_groups();
    cluster.admin("topic create orders -q 2");
    cluster.json(&["send", "orders", "x", "--count", "20"]);
    for group in ["old", "new"] {
        cluster.admin(&format!("group create {group}"));
    }
    cluster.assert_refused("offset copy old new", "no offsets to copy");
    cluster.assert_refused("offset copy old nev", "group create nev");
    cluster.assert_refused("offset copy old old", "two different");
    cluster.admin("offset reset -g old -t orders --to earliest");
    assert_eq!(
        cluster
            .json(&["consume", "orders", "-g", "old", "-m", "7"])
            .len(),
        7
    );
    let old = cluster.admin("group describe old");
    assert_eq!(old["topics"][0]["inFlight"], 0);
    assert_eq!(old["lag"], 13);

    let planned = cluster.admin("offset copy old new --dry-run");
    assert_eq!(column(&planned["queues"], "broker"), ["a", "a", "b", "b"]);
    let copied = cluster.admin("offset copy old new -t orders");
    assert_eq!(copied["queues"], planned["queues"]);
    assert_eq!(column(&copied["queues"], "from"), [&Value::Null; 4]);
    assert_eq!(cluster.admin("group describe old")["lag"], 13);
    let rest = cluster.json(&["consume", "orders", "-g", "new", "--no-follow"]);
    assert_eq!(rest.len(), 13);
}

#[test]
fn connections_are_listed_for_the_cluster_a_topic_and_a_group() {
    let cluster = two_groups();
    for words in [
        "topic create orders",
        "topic create other",
        "group create a|billing",
        "group create idle",
    ] {
        cluster.admin(words);
    }
    let broker = first_broker(&cluster);
    let runtime = Runtime::new().unwrap();
    let client = runtime.block_on(member(&broker, "till", "*"));
    let beat = json!({"clientID": "till", "producerDataSet": [
        {"groupName": "shop"}, {"groupName": "CLIENT_INNER_PRODUCER"},
    ]});
    let beat = Command::request(request_code::HEART_BEAT).with_body(beat.to_string());
    assert_eq!(
        runtime
            .block_on(client.call(&broker, beat, TIMEOUT))
            .unwrap()
            .code,
        0
    );

    let listed = |words: &str| cluster.admin(&format!("connections{words}"))["connections"].take();
    let all = listed("");
    assert_eq!(column(&all, "role"), ["consumer", "producer"]);
    assert_eq!(column(&all, "group"), ["a|billing", "shop"]);
    assert_eq!(column(&all, "broker"), ["a", "a"]);
    assert_eq!(all[0]["topics"], json!(["orders"]));
    for words in [" -t orders", " -g a|billing"] {
        assert_eq!(listed(words), json!([all[0]]), "{words}");
    }
    for words in [" -t other", " -g idle"] {
        assert_eq!(listed(words), json!([]), "{words}");
    }
    assert!(
        cluster
            .text(&["connections"])
            .contains("producer  shop       till")
    );
    cluster.assert_refused("connections -g a|biling", "did you mean a|billing?");
}

#[test]
fn a_popping_group_without_retries_gets_its_dead_letter_again() {
    let cluster = Cluster::start();
    cluster.admin("topic create pay -q 1");
    cluster.admin("group create billing --retries 0");
    cluster.admin("send pay order-1");
    let broker = first_broker(&cluster);
    let runtime = Runtime::new().unwrap();
    let client = runtime.block_on(async { Client::new(ClientOptions::default()) });
    let pops_it = |invisible_millis: &str| {
        let fields = [
            ("consumerGroup", "billing"),
            ("topic", "pay"),
            ("queueId", "-1"),
            ("maxMsgNums", "1"),
            ("invisibleTime", invisible_millis),
            ("pollTime", "0"),
            ("bornTime", "0"),
            ("initMode", "0"),
        ];
        let mut pop = Command::request(request_code::POP_MESSAGE);
        for (name, value) in fields {
            pop.ext.set(name, value.to_owned());
        }
        let response = runtime
            .block_on(client.call(&broker, pop, TIMEOUT))
            .unwrap();
        String::from_utf8_lossy(&response.body).contains("order-1")
    };
    eventually("the message is popped", || pops_it("100"));
    eventually("it is a dead letter", || {
        cluster.attempt("dlq list billing").0["state"] == "open"
    });

    let planned = cluster.admin("dlq resend billing --all --dry-run");
    assert_eq!(planned["detail"], "to %RETRY%billing_pay");
    assert!(
        !cluster
            .text(&["topic", "list", "--all"])
            .contains("billing_pay")
    );
    cluster.admin("group create billing_pay");
    cluster.assert_refused("dlq resend billing --all", "another --destination");
    cluster.admin("group delete billing_pay");
    assert_eq!(cluster.admin("dlq resend billing --all")["outcome"], "sent");
    eventually("the letter is popped", || pops_it("60000"));
}
