//! The daily questions, each asked with one command.

mod check;
mod consumers;
mod cost;
mod settings;

use crate::cluster::{Cluster, assert_success, lines};
use crate::program::{Running, outcome, run, write};
use rmq_net::{Client, ClientOptions};
use rmq_protocol::remoting::{Command, request_code};
use rmq_testing::blocking::eventually;
use serde_json::{Value, json};
use std::time::Duration;

const REPLICATED: &str = "\
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata: {name: shop}
spec:
  version: 0.5.0
  nameServer: {replicas: 1}
  controller: {replicas: 1}
  brokers: {groups: 1, replicasPerGroup: 2}
";

fn two_groups() -> Cluster {
    let mut cluster = Cluster::without_brokers();
    for name in ["a", "b"] {
        let (broker, _) = cluster.broker(name, &format!("brokerName={name}"), &[]);
        cluster.brokers.push(broker);
    }
    eventually("both are registered", || {
        cluster.attempt("cluster").0["brokers"]
            .as_array()
            .map(Vec::len)
            == Some(2)
    });
    cluster
}

fn column<'a>(rows: &'a Value, name: &str) -> Vec<&'a Value> {
    rows.as_array()
        .unwrap()
        .iter()
        .map(|it| &it[name])
        .collect()
}

fn bodies(messages: Vec<Value>) -> Vec<Value> {
    messages.into_iter().map(|it| it["body"].clone()).collect()
}

#[test]
fn topics_and_groups_are_described_and_ranked_over_all_broker_groups() {
    let cluster = two_groups();
    cluster.admin("topic create many -q 2 --retention 36h");
    cluster.admin("topic create large -q 1 --fifo");
    cluster.json(&["send", "many", "x", "--count", "8"]);
    cluster.one(&["send", "large", &"x".repeat(20_000)]);
    for (group, read) in [("behind", "2"), ("ahead", "7")] {
        cluster.admin(&format!("group create {group}"));
        cluster.admin(&format!("offset reset -g {group} -t many --to first"));
        cluster.json(&["consume", "many", "-g", group, "--from=first", "-m", read]);
    }

    let many = cluster.admin("topic describe many");
    assert_eq!(many["type"], "NORMAL");
    assert_eq!(many["messages"], 8);
    assert_eq!(many["retentionMillis"], 36 * 3_600_000);
    assert_eq!(column(&many["brokers"], "writeQueues"), [2, 2]);
    assert_eq!(column(&many["readers"], "group"), ["ahead", "behind"]);
    assert_eq!(column(&many["readers"], "lag"), [1, 6]);
    let large = cluster.admin("topic describe large");
    assert_eq!(large["type"], "FIFO");
    assert!(
        (20_000..21_000).contains(&large["bytes"].as_i64().unwrap()),
        "{large}"
    );
    let text = cluster.text(&["topic", "describe", "many"]);
    assert!(
        text.contains("set by the topic") && text.contains("behind"),
        "{text}"
    );

    let ranked = |words: &str| cluster.admin(&format!("topic top {words}"));
    assert_eq!(
        column(&ranked("--by size")["topics"], "topic"),
        ["large", "many"]
    );
    let first = ranked("--by messages --max 1");
    assert_eq!(column(&first["topics"], "topic"), ["many"]);
    assert_eq!(first["total"], 2);
    let groups = cluster.admin("group top --by lag");
    assert_eq!(column(&groups["groups"], "group"), ["behind", "ahead"]);
    let behind = cluster.admin("group describe behind");
    assert_eq!(behind["lag"], 6);
    assert_eq!(behind["settings"]["retries"], 16);
    cluster.assert_refused("group describe behnd", "does not exist");

    let watch = [
        "group",
        "top",
        "--by=lag",
        "--watch",
        "--interval=1s",
        "-ojson",
    ];
    let mut watch = Running::start(&cluster.args(&watch));
    assert_eq!(watch.json()["groups"][0]["lag"], 6);
    cluster.admin("send many x");
    eventually("the watch shows the new lag", || {
        watch.json()["groups"][0]["lag"] == 7
    });
    assert!(watch.terminate().success());
}

#[test]
fn a_ranking_and_a_change_of_settings_name_the_broker_group_that_they_could_not_reach() {
    let mut cluster = two_groups();
    cluster.admin("topic create orders -q 1");
    cluster.brokers.pop().unwrap().kill();
    for words in ["topic top", "group top", "config get"] {
        let (printed, error) = cluster.attempt(words);
        assert_eq!(column(&printed["gaps"], "broker"), ["b"], "{words}");
        assert!(error.is_some(), "{words}");
    }
    let (printed, error) = cluster.attempt("config set fileReservedTime=999");
    assert_eq!(
        column(&printed["servers"], "outcome"),
        ["changed", "failed"]
    );
    let error = error.unwrap();
    assert!(
        error.contains("run this command again") && error.contains("1 of 2"),
        "{error}"
    );
}

#[test]
fn a_message_group_keeps_to_one_queue_and_a_file_is_one_message() {
    let cluster = two_groups();
    cluster.admin("topic create orders --fifo");
    let sent = cluster.json(&[
        "send",
        "orders",
        "x",
        "--message-group",
        "ann",
        "--count",
        "5",
    ]);
    let sent = Value::from(sent);
    assert_eq!(column(&sent, "offset"), [0, 1, 2, 3, 4]);
    let pretty = "{\n  \"id\": 7\n}\n";
    let file = write(cluster.dir.path(), "order.json", pretty);
    assert_eq!(
        cluster
            .json(&["send", "orders", "--file", &file, "-k", "seven"])
            .len(),
        1
    );
    assert_eq!(bodies(cluster.json(&["find", "seven"])), [pretty]);
    let first = cluster.one(&["tail", "orders", "--from", "earliest"]);
    assert_eq!(first["properties"]["__SHARDINGKEY"], "ann");

    let warns = |flags: &[&str]| {
        let output = cluster.output(&[&["send", "orders", "x"], flags].concat());
        assert_success(&output);
        String::from_utf8_lossy(&output.stderr).contains("is a FIFO topic")
    };
    assert!(warns(&[]) && !warns(&["--message-group", "ann"]));
}

#[test]
fn a_tail_has_the_last_messages_of_the_whole_topic_in_order_and_then_each_new_one_once() {
    let cluster = two_groups();
    cluster.admin("topic create orders -q 2");
    for number in 0..12 {
        cluster.admin(&format!("send orders m{number} --tags t{}", number % 2));
    }
    let tail = |words: &[&str]| bodies(cluster.json(&[&["tail", "orders"], words].concat()));
    assert_eq!(
        tail(&[]),
        (2..12).map(|it| format!("m{it}")).collect::<Vec<_>>()
    );
    assert_eq!(tail(&["--from", "last:2", "--tags", "t0"]), ["m8", "m10"]);
    assert_eq!(tail(&["--from", "1h"]).len(), 12);
    assert_eq!(tail(&["--from", "latest"]).len(), 0);
    let newest = cluster.one(&["tail", "orders", "--from", "last:1"]);
    let line = cluster.text(&["tail", "orders", "--from", "last:1"]);
    assert!(
        line.starts_with(newest["storedAt"].as_str().unwrap()),
        "{line}"
    );

    let follow = ["tail", "orders", "--from=last:1", "-f", "-ojson"];
    let mut follow = Running::start(&cluster.args(&follow));
    assert_eq!(follow.json()["body"], "m11");
    cluster.admin("send orders new");
    assert_eq!(follow.json()["body"], "new");
    assert!(follow.terminate().success());
}

#[test]
fn a_key_is_found_in_any_topic_with_its_timeline_and_its_groups() {
    let cluster = two_groups();
    for topic in ["orders", "invoices", "other"] {
        cluster.admin(&format!("topic create {topic} -q 1"));
    }
    let order = cluster.admin("send orders first -k order-1");
    cluster.admin("send invoices second -k order-1");
    cluster.admin("send other third -k order-2");
    cluster.admin("send other later -k order-1 --delay 1h");
    cluster.admin("group create billing");
    cluster.admin("consume orders -g billing --from first -m 1");

    let found = cluster.json(&["find", "order-1"]);
    assert_eq!(bodies(found.clone()), ["later", "second", "first"]);
    assert_eq!(found[0]["held"], "timer");
    assert_eq!(column(&found[2]["timeline"], "kind"), ["born", "stored"]);
    assert_eq!(
        found[2]["groups"],
        json!([{"group": "billing", "state": "consumed"}])
    );
    assert_eq!(
        bodies(cluster.json(&["find", "order-1", "-t", "invoices"])),
        ["second"]
    );
    for id in ["uniqueId", "offsetId"] {
        let found = cluster.json(&["find", order[id].as_str().unwrap()]);
        assert_eq!(bodies(found), ["first"], "{id}");
    }
    let text = cluster.text(&["find", "order-1", "--max", "1"]);
    assert!(text.contains("due") && !text.contains("second"), "{text}");
    cluster.assert_refused("find order-3", "no message");
}

#[test]
fn a_live_setting_changes_on_every_member_and_one_of_the_manifest_says_so() {
    let cluster = Cluster::of(REPLICATED);
    let changed = cluster.admin("config set fileReservedTime=999");
    assert_eq!(column(&changed["servers"], "outcome"), ["changed"; 3]);
    let settings = cluster.admin("config get reservedtime")["settings"].clone();
    let mut rows = settings.as_array().unwrap().iter();
    let row = rows.find(|it| it["key"] == "fileReservedTime").unwrap();
    assert_eq!(row["value"], "999");
    assert_eq!(row["live"], true);
    assert_eq!(row["members"].as_array().unwrap().len(), 3);
    assert!(
        cluster
            .text(&["config", "get"])
            .contains("fileReservedTime")
    );
    let flush = cluster.admin("config get flushDiskType");
    assert_eq!(column(&flush["settings"], "owner"), ["spec.brokers.flush"]);

    for (change, why) in [
        ("minInSyncReplicas=1", "is set by spec.brokers.replication"),
        ("fileReservedTime=1", "deletes messages sooner"),
        ("fileReservdTime=1000", "did you mean fileReservedTime?"),
        ("maxHashSlotNum=5", "only when a broker starts"),
        ("autoCreateTopicEnable=maybe", "maybe"),
    ] {
        cluster.assert_refused(&format!("config set {change}"), why);
    }
    cluster.one(&["config", "set", "fileReservedTime = 100", "--force"]);
    let lowered = cluster.admin("config get fileReservedTime");
    assert_eq!(column(&lowered["settings"], "value"), ["100"]);
}

/// A member of the group `a|billing` that stays connected for as long as the client lives.
async fn member(broker: &str, id: &str, tag: &str) -> Client {
    let subscription = json!({"topic": "orders", "subString": tag, "expressionType": "TAG"});
    let beat = json!({"clientID": id, "consumerDataSet": [{
        "groupName": "a|billing", "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET", "subscriptionDataSet": [subscription],
    }]});
    let request = Command::request(request_code::HEART_BEAT).with_body(beat.to_string());
    let client = Client::new(ClientOptions::default());
    let response = client.call(broker, request, Duration::from_secs(30)).await;
    assert_eq!(response.unwrap().code, 0);
    client
}

#[test]
fn a_group_in_trouble_is_marked_in_every_list_and_its_commands_can_be_pasted() {
    let cluster = Cluster::start();
    cluster.admin("topic create orders -q 1");
    cluster.admin("group create fine");
    cluster.admin("group create a|billing");
    let brokers = cluster.admin("cluster");
    let broker = brokers["brokers"][0]["address"].as_str().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _members = ["red", "blue"].map(|tag| runtime.block_on(member(broker, tag, tag)));

    let marked = "at risk (SubscriptionsDiffer)";
    for list in [&["status"][..], &["group", "list"], &["group", "top"]] {
        let text = cluster.text(list);
        let row = |name| text.lines().find(|it| it.starts_with(name)).unwrap();
        assert!(row("a|billing").ends_with(marked), "{text}");
        assert!(row("fine").ends_with("healthy"), "{text}");
    }
    assert_eq!(cluster.admin("group top")["groups"][0]["state"], "AtRisk");
    assert!(
        cluster.admin("group list")["groups"][0]
            .get("state")
            .is_none()
    );

    let paste = |line: &str| {
        let program = env!("CARGO_BIN_EXE_rocketmq");
        let script = format!("rocketmq() {{ '{program}' \"$@\"; }}; {line} -ojson");
        let output = outcome(std::process::Command::new("sh").args(["-c", &script]));
        lines(&output).remove(0)
    };
    let status = cluster.admin("status");
    let mut warnings = status["warnings"].as_array().unwrap().iter();
    let (_, describe) = warnings
        .find_map(|it| it.as_str()?.split_once("for the remedy, run: "))
        .unwrap();
    let described = paste(describe);
    let command = described["findings"][0]["commands"][0]["command"]
        .as_str()
        .unwrap();
    assert!(
        command.contains("offset reset") && command.contains("--dry-run"),
        "{command}"
    );
    assert_eq!(column(&paste(command)["queues"], "queue"), [0]);
}

#[test]
fn a_team_sees_only_its_own_topics_groups_and_keys_and_no_settings() {
    let security =
        "brokers: {groups: 1, replicasPerGroup: 0}\n  security: {accessControl: Enforced}\n";
    let (head, _) = REPLICATED.split_once("controller:").unwrap();
    let root = "apiVersion: rocketmq.rs/v1alpha1\nkind: User\nmetadata: {name: root}\nspec: {cluster: shop, type: Super}";
    let cluster = Cluster::of(&format!("{head}{security}---\n{root}\n"));
    let file = |name: &str| cluster.dir.path().join(name).display().to_string();
    write(cluster.dir.path(), "ann", "password-of-ann");
    let as_user = |user: &str, password: &str, words: &str| {
        let login = format!(
            "{words} -ojson --access-key {user} --secret-key-file {}",
            file(password)
        );
        run(&cluster.args(&login.split(' ').collect::<Vec<_>>()))
    };
    let as_root = |words: &str| as_user("root", "data/security/users/root", words);
    for name in ["own", "secret"] {
        assert_success(&as_root(&format!("topic create {name} -q 1")));
        assert_success(&as_root(&format!("group create {name}")));
        assert_success(&as_root(&format!("send {name} {name} -k k")));
    }
    for group in ["own", "secret"] {
        assert_success(&as_root(&format!(
            "offset reset -g {group} -t own --to earliest"
        )));
    }
    assert_success(&as_root(&format!(
        "user create ann --password-file {}",
        file("ann")
    )));
    assert_success(&as_root("acl set ann Topic:own Group:own --allow Sub"));

    let as_ann = |words: &str| lines(&as_user("ann", "ann", words));
    assert_eq!(column(&as_ann("topic top")[0]["topics"], "topic"), ["own"]);
    assert_eq!(column(&as_ann("group top")[0]["groups"], "group"), ["own"]);
    assert_eq!(bodies(as_ann("find k")), ["own"]);
    assert!(as_ann("topic describe own")[0]["bytes"].as_i64() > Some(0));
    assert_eq!(
        column(&as_ann("topic describe own")[0]["readers"], "group"),
        ["own"]
    );
    assert_eq!(column(&as_ann("find k")[0]["groups"], "group"), ["own"]);
    assert_eq!(as_ann("group describe own")[0]["lag"], 1);
    for denied in [
        "topic describe secret",
        "group describe secret",
        "config get",
    ] {
        let output = as_user("ann", "ann", denied);
        assert!(
            !output.status.success() && output.stdout.is_empty(),
            "{denied}: {output:?}"
        );
    }
}
