//! `admin verify` and `admin truncated` against real processes whose files the test damages.

use crate::program::{Running, eventually, refusal, run, write};
use rmq_net::ReservedPort;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Output;
use tempfile::TempDir;

const FREE: &str = "127.0.0.1:0";
const SMALL: &str = "brokerName=b\nmappedFileSizeCommitLog=1048576\nmaxHashSlotNum=1000\n\
    maxIndexNum=4000\ndiskMaxUsedSpaceRatio=99\ndiskSpaceCleanForciblyRatio=99\n\
    diskSpaceWarningLevelRatio=99\n";

/// A NameServer, and brokers that the test starts and stops.
struct Cluster {
    name_server: String,
    _name_server: Running,
    dir: TempDir,
}

fn start(role: &str, data: &Path, listen: &str, more: &[&str]) -> (Running, String) {
    let data = data.to_str().unwrap();
    let mut args = vec![
        role,
        "--ready-line",
        "--data",
        data,
        "--listen",
        listen,
        "--http",
        FREE,
    ];
    args.extend(more);
    let mut running = Running::start(&args);
    let address = running.json()["address"].as_str().unwrap().to_owned();
    (running, address)
}

fn lines(output: &Output) -> Vec<Value> {
    let text = std::str::from_utf8(&output.stdout).unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn column<'a>(rows: &'a [Value], name: &str) -> Vec<&'a str> {
    rows.iter().map(|row| row[name].as_str().unwrap()).collect()
}

impl Cluster {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (running, name_server) = start("namesrv", &dir.path().join("namesrv"), FREE, &[]);
        Self {
            name_server,
            _name_server: running,
            dir,
        }
    }

    fn store(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn broker(&self, name: &str, more: &[&str]) -> (Running, String) {
        let config = write(self.dir.path(), "broker.conf", SMALL);
        let args = [&["-c", &config, "-n", &self.name_server], more].concat();
        start("broker", &self.store(name), FREE, &args)
    }

    fn admin(&self, args: &[&str]) -> Output {
        run(&[&["admin", "--timeout", "30", "-n", &self.name_server], args].concat())
    }

    /// The exit code and the JSON lines of a command.
    fn json(&self, args: &[&str]) -> (i32, Vec<Value>) {
        let output = self.admin(&[args, &["-o", "json"]].concat());
        (output.status.code().unwrap(), lines(&output))
    }

    #[track_caller]
    fn ok(&self, args: &[&str]) -> Vec<Value> {
        let output = self.admin(&[args, &["-o", "json"]].concat());
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        lines(&output)
    }

    #[track_caller]
    fn until_ok(&self, args: &[&str]) {
        eventually(&args.join(" "), || self.admin(args).status.success());
    }

    fn consume(&self) -> Vec<Value> {
        self.ok(&["consume", "T", "--from", "first", "--no-follow"])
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
    let cluster = Cluster::start();
    let (broker, _) = cluster.broker("a", &[]);
    cluster.until_ok(&["topic", "create", "T", "-q", "1"]);
    let mut bodies: Vec<_> = (0..9).map(|number| format!("message-{number}")).collect();
    for body in &bodies {
        cluster.ok(&["send", "T", body]);
    }
    let intact = &cluster.ok(&["verify"])[0]["logs"][0];
    assert_eq!(
        (&intact["result"], &intact["records"]),
        (&"intact".into(), &9.into())
    );
    let store = cluster.store("a");
    let offline = ["verify", "--store", store.to_str().unwrap()];
    assert!(refusal(&[&["admin"], &offline[..]].concat()).contains("in use"));
    assert!(broker.terminate().success());
    cluster.ok(&offline);

    flip(&store, &bodies.remove(4));
    std::fs::remove_dir_all(store.join("consumequeue")).unwrap();
    let (code, found) = cluster.json(&offline);
    assert_eq!(
        (code, &found[0]["logs"][0]["result"]),
        (1, &"damaged".into())
    );
    let (_broker, address) = cluster.broker("a", &[]);
    cluster.until_ok(&["topic", "route", "T"]);
    assert_eq!(column(&cluster.consume(), "body"), bodies);
    let (code, online) = cluster.json(&["verify", "--group", "b"]);
    assert_eq!(code, 1);
    assert_eq!(
        online[0]["logs"][0]["damaged"],
        found[0]["logs"][0]["damaged"]
    );
    let table = String::from_utf8(cluster.admin(&["verify", "--broker", &address]).stdout).unwrap();
    assert!(
        table.starts_with("GROUP") && table.contains("are damaged"),
        "{table}"
    );

    let discard = ["verify", "--discard-damaged", "--acknowledge-data-loss"];
    assert_eq!(cluster.admin(&discard[..2]).status.code(), Some(2));
    assert_eq!(cluster.ok(&discard)[0]["logs"][0]["result"], "discarded");
    assert_eq!(column(&cluster.consume(), "body"), bodies);
}

#[test]
fn what_a_forced_election_truncated_is_listed_resent_and_deleted() {
    let cluster = Cluster::start();
    let port = ReservedPort::take(FREE.parse().unwrap()).unwrap();
    let controllers = port.addr().to_string();
    let peers = ["--peers", &format!("n0-{controllers}")];
    let _controller = start(
        "controller",
        &cluster.store("controller"),
        &controllers,
        &peers,
    );
    let member = ["--controllers", &controllers];
    let (first, _) = cluster.broker("a", &member);
    cluster.until_ok(&["topic", "create", "T", "-q", "1"]);
    cluster.ok(&["send", "T", "on both"]);
    let (second, _) = cluster.broker("b", &member);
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
    let id = cluster.ok(&tail)[0]["uniqueId"].clone();
    second.kill();

    let _first = cluster.broker("a", &member);
    let elect = [
        "elect",
        "--group",
        "b",
        "--to",
        "1",
        "--acknowledge-data-loss",
    ];
    cluster.until_ok(&[&elect[..], &member].concat());
    let (_second, address) = cluster.broker("b", &member);
    let mut tails = Vec::new();
    eventually("the tail is saved", || {
        let listed = cluster.json(&["truncated", "list"]).1;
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
        let mut rows = cluster.ok(&[&["truncated", "resend", &tail], args].concat());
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

    cluster.ok(&["truncated", "delete", &tail]);
    let again = [
        "admin",
        "-n",
        &cluster.name_server,
        "truncated",
        "resend",
        &tail,
    ];
    assert!(refusal(&again).contains("no broker has a saved tail"));
}
