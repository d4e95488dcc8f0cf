//! `admin verify` and `admin truncated` against real processes whose files the test damages.

use crate::cluster::{Cluster, FREE, json_lines, role};
use crate::program::refusal;
use rmq_net::ReservedPort;
use rmq_testing::blocking::eventually;
use serde_json::Value;
use std::path::Path;

const GROUP: &str = "brokerName=b";

fn column<'a>(rows: &'a [Value], name: &str) -> Vec<&'a str> {
    rows.iter().map(|row| row[name].as_str().unwrap()).collect()
}

impl Cluster {
    /// The exit code and the JSON lines of a command.
    fn outcome(&self, args: &[&str]) -> (i32, Vec<Value>) {
        let output = self.output(&[args, &["-o", "json"]].concat());
        (output.status.code().unwrap(), json_lines(&output))
    }

    #[track_caller]
    fn until_ok(&self, args: &[&str]) {
        eventually(&args.join(" "), || self.output(args).status.success());
    }

    fn consume(&self) -> Vec<Value> {
        self.json(&["consume", "T", "--from", "first", "--no-follow"])
    }
}

fn flip(store: &Path, text: &str) {
    let file = store.join("commitlog/00000000000000000000");
    let mut log = std::fs::read(&file).unwrap();
    let at = log
        .windows(text.len())
        .position(|part| part == text.as_bytes());
    log[at.unwrap()] ^= 1;
    std::fs::write(file, log).unwrap();
}

#[test]
fn a_flipped_byte_is_reported_offline_and_online_and_the_other_messages_are_consumed() {
    let cluster = Cluster::without_brokers();
    let (broker, _) = cluster.broker("a", GROUP, &[]);
    cluster.until_ok(&["topic", "create", "T", "-q", "1"]);
    let mut bodies: Vec<_> = (0..9).map(|number| format!("message-{number}")).collect();
    for body in &bodies {
        cluster.json(&["send", "T", body]);
    }
    let intact = &cluster.json(&["verify"])[0]["logs"][0];
    assert_eq!(
        (&intact["result"], &intact["records"]),
        (&"intact".into(), &9.into())
    );
    let store = cluster.store("a");
    let offline = ["verify", "--store", store.to_str().unwrap()];
    assert!(refusal(&[&["admin"], &offline[..]].concat()).contains("in use"));
    assert!(broker.terminate().success());
    cluster.json(&offline);

    flip(&store, &bodies.remove(4));
    std::fs::remove_dir_all(store.join("consumequeue")).unwrap();
    let (code, found) = cluster.outcome(&offline);
    assert_eq!(
        (code, &found[0]["logs"][0]["result"]),
        (1, &"damaged".into())
    );
    let (_broker, address) = cluster.broker("a", GROUP, &[]);
    cluster.until_ok(&["topic", "route", "T"]);
    assert_eq!(column(&cluster.consume(), "body"), bodies);
    let (code, online) = cluster.outcome(&["verify", "--group", "b"]);
    assert_eq!(code, 1);
    assert_eq!(
        online[0]["logs"][0]["damaged"],
        found[0]["logs"][0]["damaged"]
    );
    let table =
        String::from_utf8(cluster.output(&["verify", "--broker", &address]).stdout).unwrap();
    assert!(
        table.starts_with("GROUP") && table.contains("are damaged"),
        "{table}"
    );

    let discard = ["verify", "--discard-damaged", "--acknowledge-data-loss"];
    assert_eq!(cluster.output(&discard[..2]).status.code(), Some(2));
    assert_eq!(cluster.json(&discard)[0]["logs"][0]["result"], "discarded");
    assert_eq!(column(&cluster.consume(), "body"), bodies);
}

#[test]
fn what_a_forced_election_truncated_is_listed_resent_and_deleted() {
    let cluster = Cluster::without_brokers();
    let port = ReservedPort::take(FREE.parse().unwrap()).unwrap();
    let controllers = port.addr().to_string();
    let peers = ["controller", "--peers", &format!("n0-{controllers}")];
    let _controller = role(&peers, &cluster.store("controller"), &controllers);
    let member = ["--controllers", &controllers];
    let (first, _) = cluster.broker("a", GROUP, &member);
    cluster.until_ok(&["topic", "create", "T", "-q", "1"]);
    cluster.json(&["send", "T", "on both"]);
    let (second, _) = cluster.broker("b", GROUP, &member);
    // Only a member in sync can take over.
    cluster.until_ok(&["switchover", "--group", "b", "--to", "2"]);
    assert!(first.terminate().success());
    let tail = [
        "send",
        "T",
        "only here",
        "-k",
        "k1",
        "--tags",
        "red",
        "-p",
        "color=blue",
    ];
    cluster.until_ok(&["send", "BenchmarkTest", "the set has shrunk"]);
    let id = cluster.json(&tail)[0]["uniqueId"].clone();
    second.kill();

    let _first = cluster.broker("a", GROUP, &member);
    let elect = [
        "elect",
        "--group",
        "b",
        "--to",
        "1",
        "--acknowledge-data-loss",
    ];
    cluster.until_ok(&[&elect[..], &member].concat());
    let (_second, address) = cluster.broker("b", GROUP, &member);
    let mut tails = Vec::new();
    eventually("the tail is saved", || {
        let listed = cluster.outcome(&["truncated", "list"]).1;
        tails = listed
            .first()
            .and_then(|list| list["tails"].as_array())
            .cloned()
            .unwrap_or_default();
        !tails.is_empty()
    });
    assert_eq!(column(&tails, "address"), [address]);
    let tail = tails[0]["id"].to_string();
    cluster.until_ok(&["send", "BenchmarkTest", "the new master is known"]);

    let of_topic = |args: &[&str]| {
        let mut rows = cluster.json(&[&["truncated", "resend", &tail], args].concat());
        rows.retain(|row| row["topic"] == "T");
        rows
    };
    assert_eq!(column(&of_topic(&["--dry-run"]), "outcome"), ["planned"]);
    assert_eq!(column(&cluster.consume(), "body"), ["on both"]);
    assert_eq!(column(&of_topic(&[]), "outcome"), ["sent"]);
    let messages = cluster.consume();
    assert_eq!(column(&messages, "body"), ["on both", "only here"]);
    let resent = &messages[1];
    assert_eq!(resent["uniqueId"], id);
    assert_eq!(
        (&resent["keys"], &resent["tags"]),
        (&"k1".into(), &"red".into())
    );
    assert_eq!(resent["properties"]["color"], "blue");

    cluster.json(&["truncated", "delete", &tail]);
    let again = cluster.refusal(&["truncated", "resend", &tail]);
    assert!(again.contains("no broker has a saved tail"));
}
