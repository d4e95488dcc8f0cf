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
const ONLY_BROKERS: &str = "%RETRY%billing+pay, to which only brokers can write";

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
fn a_limited_consume_makes_its_group_skip_nothing_in_the_queues_that_it_did_not_reach() {
    let cluster = two_groups();
    cluster.admin("topic create orders -q 3");
    cluster.admin("group create billing");
    cluster.json(&["send", "orders", "x", "--count", "36"]);
    let consume = |options: &[&str]| {
        let shown = cluster.json(&[&["consume", "orders", "-g", "billing"], options].concat());
        shown.len()
    };
    assert_eq!(consume(&["--from=earliest", "--max=3"]), 3);
    assert_eq!(cluster.admin("group progress billing")["lag"], 33);
    assert_eq!(consume(&["--no-follow"]), 33);
}

#[test]
fn a_copy_names_the_queues_without_an_offset_and_the_retries_that_it_leaves_out() {
    let cluster = Cluster::start();
    for words in [
        "topic create orders -q 2",
        "group create old",
        "group create new",
        "send orders x --count 4",
        "offset reset -g old -t orders -b broker-0 -q 0 --to earliest",
        "offset reset -g new -t orders --to latest",
    ] {
        cluster.admin(words);
    }
    for retries in ["%RETRY%old", "%RETRY%old_other"] {
        cluster.admin(&format!("topic create {retries} -q 1"));
        cluster.admin(&format!("send {retries} again -p RETRY_TOPIC=other"));
        cluster.admin(&format!("offset reset -g old -t {retries} --to earliest"));
    }
    let planned = cluster.admin("offset copy old new --dry-run");
    assert_eq!(
        column(&planned["notCopied"], "topic"),
        ["%RETRY%old", "%RETRY%old_other", "orders"]
    );
    assert_eq!(
        cluster.admin("offset copy old new -t orders")["notCopied"],
        json!([
            {"broker": "broker-0", "topic": "orders", "queue": 1, "reason": "noOffset", "unread": 2, "staysAt": 2},
            {"broker": "broker-0", "topic": "%RETRY%old", "queue": 0, "reason": "retries", "unread": 1},
        ])
    );
    let text = cluster.text(&["offset", "copy", "old", "new"]);
    for note in [
        "broker-0/1 of orders, with 2 unread, is not copied: old has no offset there, so new stays at 2",
        "broker-0/0 of %RETRY%old, with 1 unread, is not copied: retries stay with old",
    ] {
        assert!(text.contains(note), "{text}");
    }
}

#[test]
fn a_copy_changes_nothing_unless_its_destination_is_on_every_broker_with_an_offset() {
    let cluster = two_groups();
    for words in [
        "topic create near -q 1 -b a",
        "topic create orders -q 1",
        "group create old",
        "group create half -b a",
        "offset reset -g old -t near --to earliest",
    ] {
        cluster.admin(words);
    }
    cluster.admin("offset copy old half --dry-run");
    cluster.admin("offset reset -g old -t orders --to earliest");
    for words in ["offset copy old half --dry-run", "offset copy old half"] {
        cluster.assert_refused(words, "`rocketmq admin group create half --broker b`");
    }
    cluster.admin("group create half --broker b");
    let copied = cluster.admin("offset copy old half");
    assert_eq!(column(&copied["queues"], "from"), [&Value::Null; 3]);
}

#[test]
fn the_advice_of_a_failed_resend_selects_no_more_than_the_user_did() {
    let cluster = Cluster::start();
    for words in [
        "topic create pay -q 1",
        "topic create %DLQ%billing -q 1",
        "group create billing",
    ] {
        cluster.admin(words);
    }
    let letter = |topic: &str| {
        let sent = cluster.admin(&format!("send %DLQ%billing x -p RETRY_TOPIC={topic}"));
        sent["offsetId"].as_str().unwrap().to_owned()
    };
    let good = letter("pay");
    let bad = letter("gone");
    for (selection, advice) in [
        (
            format!("--id {good} --id {bad}"),
            format!("the same command with only `--id {bad}` resends"),
        ),
        (
            "--all --topic gone".to_owned(),
            "the same command with --skip-resent resends".to_owned(),
        ),
        (
            "--all --state open --max 1".to_owned(),
            "--id with the ID of each failed message resends".to_owned(),
        ),
    ] {
        let resend = format!("dlq resend billing --destination topic {selection}");
        cluster.assert_refused(&resend, &advice);
    }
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

/// Whether a pop of the group `billing` gets the message `order-1` of the topic `pay`.
fn pops_order(broker: &str, invisible_millis: &str) -> bool {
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
    let response = Runtime::new().unwrap().block_on(async {
        let client = Client::new(ClientOptions::default());
        client.call(broker, pop, TIMEOUT).await.unwrap()
    });
    String::from_utf8_lossy(&response.body).contains("order-1")
}

#[test]
fn a_resend_to_a_retry_topic_that_only_brokers_write_is_refused_also_as_a_dry_run() {
    let cluster = Cluster::start();
    cluster.admin("topic create pay -q 1");
    cluster.admin("group create billing --retries 1");
    cluster.admin("group create billing_pay");
    cluster.admin("send pay order-1");
    let broker = first_broker(&cluster);
    for delivery in ["the message is popped", "its retry is popped"] {
        eventually(delivery, || pops_order(&broker, "100"));
    }
    eventually("it is a dead letter", || {
        cluster.attempt("dlq list billing").0["state"] == "open"
    });
    for words in [
        "dlq resend billing --all",
        "dlq resend billing --all --dry-run",
    ] {
        let (printed, error) = cluster.attempt(words);
        let detail = printed["detail"].as_str().unwrap();
        assert!(error.is_some() && detail.contains(ONLY_BROKERS), "{detail}");
    }
}

#[test]
fn a_popping_group_without_retries_gets_its_dead_letter_again() {
    let cluster = Cluster::start();
    cluster.admin("topic create pay -q 1");
    cluster.admin("group create billing --retries 0");
    cluster.admin("send pay order-1");
    let broker = first_broker(&cluster);
    eventually("the message is popped", || pops_order(&broker, "100"));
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
    let refused = cluster.attempt("dlq resend billing --all").0;
    assert!(
        refused["detail"].to_string().contains(ONLY_BROKERS),
        "{refused}"
    );
    cluster.admin("group delete billing_pay");
    assert_eq!(cluster.admin("dlq resend billing --all")["outcome"], "sent");
    eventually("the letter is popped", || pops_order(&broker, "60000"));
}
