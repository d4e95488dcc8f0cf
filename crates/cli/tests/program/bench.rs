//! The loads of `bench` against a broker of this program: counts only, never time or speed.

use crate::cluster::FREE;
use crate::program::{Running, run, write};
use serde_json::{Value, json};
use std::process::Output;
use tempfile::TempDir;

/// On a busy computer an append may take long: no send is refused for that.
const PATIENT: &str = "osPageCacheBusyTimeOutMills=60000\nwaitTimeMillsInSendQueue=60000\n\
                       waitTimeMillsInAdminBrokerQueue=60000\n";
/// Each connection sends its first request however short the time is, and waits for the answer.
const SHORT: &str = "-c 2 --warmup 0s -d 20ms";

struct Broker {
    address: String,
    _process: Running,
    _folder: TempDir,
}

impl Broker {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = write(folder.path(), "broker.conf", PATIENT);
        let data = folder.path().join("store").display().to_string();
        let common = ["broker", "--listen", FREE, "--http", FREE, "--ready-line"];
        let mut process =
            Running::start(&[&common[..], &["-c", &config, "--data", &data]].concat());
        Self {
            address: process.json()["address"].as_str().unwrap().to_owned(),
            _process: process,
            _folder: folder,
        }
    }

    fn bench(&self, words: &str) -> Output {
        let line = format!("bench {words} {} -o json", self.address);
        run(&line.split(' ').collect::<Vec<_>>())
    }
}

/// All of standard output is one JSON document.
#[track_caller]
fn document(output: &Output) -> Value {
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    assert_eq!(said.contains("is for trying"), cfg!(debug_assertions));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Messages that the one report of a list counts, in which nothing may have failed.
#[track_caller]
fn acknowledged(reports: &Value) -> u64 {
    assert_eq!(reports.as_array().unwrap().len(), 1, "{reports}");
    let report = &reports[0];
    assert_eq!(report["errors"], json!({}), "{report}");
    assert_eq!(report["lost_connections"], 0, "{report}");
    assert_eq!(report["unanswered"], 0, "{report}");
    report["acknowledged"].as_u64().unwrap()
}

#[test]
fn bench_send_finds_as_many_messages_stored_as_were_acknowledged() {
    let reports = document(&Broker::start().bench(&format!("send {SHORT} --verify")));
    assert!(acknowledged(&reports) >= 2, "{reports}");
    assert_eq!(reports[0]["stored"], acknowledged(&reports));
}

#[test]
fn bench_pull_gets_the_messages_that_it_filled_in() {
    // It ends with the queue, long before its time.
    let output = Broker::start().bench("pull -c 1 -q 1 --fill 32 -m 8 --once --warmup 0s -d 60s");
    assert_eq!(acknowledged(&document(&output)), 32);
}

#[test]
fn bench_refuses_the_options_of_pulls_for_pops() {
    let broker = Broker::start();
    for load in ["pop", "expire"] {
        for option in ["--sql", "--once"] {
            let output = broker.bench(&format!("{load} {option} --fill 1 {SHORT}"));
            let said = String::from_utf8_lossy(&output.stderr);
            let refusal = format!("{option} applies only to pull");
            assert!(
                !output.status.success() && said.contains(&refusal),
                "{said}"
            );
        }
    }
}

#[test]
fn bench_expire_sees_every_unacknowledged_message_come_back() {
    // All must be popped within the invisible time, also on a busy host.
    let broker = Broker::start();
    let expiry = document(&broker.bench("expire -c 1 -q 1 --fill 8 --invisible 15s"));
    assert_eq!([&expiry["messages"], &expiry["came_back"]], [8, 8]);
}

#[test]
fn bench_scale_runs_every_kind_of_client_at_both_sizes() {
    let rows = document(&Broker::start().bench("scale -n 7 --rounds 1 --per-connection 2"));
    for (index, kind) in ["pulls", "pops", "connections", "groups"]
        .into_iter()
        .enumerate()
    {
        let row = &rows[index];
        assert_eq!(row["kind"], kind);
        assert_eq!(row["small"]["count"], 7);
        assert_eq!(row["large"]["count"], 70);
        assert_eq!(row["large"]["send_millis"].is_number(), index < 2, "{row}");
    }
}

#[test]
fn bench_latency_sees_every_message_arrive() {
    let reports = document(&Broker::start().bench("latency -n 3 --gap 1ms"));
    assert_eq!(acknowledged(&reports), 3);
}

#[test]
fn bench_timer_sees_every_message_delivered() {
    let reports = document(&Broker::start().bench("timer -n 500 --delay 300ms --spread 200ms"));
    assert_eq!(
        [&reports[0]["acknowledged"], &reports[1]["messages"]],
        [500, 500]
    );
}

#[test]
fn bench_send_commits_each_transaction_once() {
    let reports =
        document(&Broker::start().bench(&format!("send {SHORT} --transactional --verify")));
    assert!(acknowledged(&reports) > 0);
    assert_eq!(reports[0]["stored"], reports[0]["acknowledged"]);
}

#[test]
fn bench_topics_sends_to_the_topics_that_it_made() {
    let reports = document(&Broker::start().bench(&format!("topics {SHORT} --topics 3")));
    assert!(acknowledged(&reports) >= 2, "{reports}");
    assert!(reports[0]["setup_seconds"].is_number(), "{reports}");
}

#[test]
fn bench_compare_sets_the_broker_against_the_floor_that_it_starts() {
    // No two runs are more than 100 % apart: no pair is discarded.
    let words = format!("compare send {SHORT} -n 1 --drift 100");
    let outcome = document(&Broker::start().bench(&words));
    assert_eq!(outcome["reference"], "floor broker");
    assert_eq!([&outcome["pairs"], &outcome["discarded"]], [1, 0]);
    assert_eq!(outcome["clean"], true, "{outcome}");
    for side in ["runs", "reference_runs"] {
        assert!(acknowledged(&outcome[side]) >= 2, "{outcome}");
    }
    assert_eq!(outcome["figures"][0]["figure"], "messages/s");
}
