//! An archive in a folder, restores from it and a standby, with the flags of `up` and `admin archive`.

use super::{TOPIC, body_at, send, text};
use crate::cluster::{FREE, http, serve};
use crate::program::{Running, refusal, run, signal, write};
use rmq_testing::blocking::eventually;
use rmq_types::{Clock as _, SystemClock};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

struct Site(TempDir);

impl Site {
    /// A running cluster that is not the quickstart, so that a restore needs the archive's manifest.
    fn start(replicas: u8) -> (Self, Running, Value) {
        let site = Self(TempDir::new().unwrap());
        let (up, report) = site.source(2, replicas);
        (site, up, report)
    }

    fn source(&self, groups: u8, replicas: u8) -> (Running, Value) {
        let file = self.manifest(groups, replicas);
        let mut up = self.up("source", &[&file, "--archive", &self.path("archive")]);
        let report = up.json();
        (up, report)
    }

    fn manifest(&self, groups: u8, replicas: u8) -> String {
        let manifest = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: shop}}\n\
             spec: {{version: 0.1.0, nameServer: {{replicas: 1}}, brokers: {{groups: {groups}, \
             replicasPerGroup: {replicas}, config: {{mappedFileSizeCommitLog: '8388608'}}}}, \
             archive: {{url: 'file:///replaced', interval: 1s}}}}\n"
        );
        write(self.0.path(), "shop.yaml", &manifest)
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn with<T>(&self, data: &str, flags: &[&str], start: fn(&[&str]) -> T) -> T {
        let data = self.path(data);
        let usual = [
            "up",
            "--ports=free",
            "--no-console",
            "-ojson",
            "--data",
            &data,
        ];
        start(&[&usual, flags].concat())
    }

    fn up(&self, data: &str, flags: &[&str]) -> Running {
        self.with(data, flags, Running::start)
    }
}

fn admin(report: &Value, args: &[&str]) -> Option<Value> {
    let at = [
        "admin",
        "-ojson",
        "-n",
        text(report, "/nameServers/0/address"),
    ];
    let output = run(&[&at, args].concat());
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    let line = output.status.success().then_some(output.stdout)?;
    Some(serde_json::from_slice(&line).unwrap())
}

#[test]
fn a_cluster_is_restored_once_from_the_url_of_its_archive_alone() {
    let (site, source, report) = Site::start(0);
    let place = send(&report, "kept");
    let flushed = admin(&report, &["archive", "flush"]).unwrap();
    assert_eq!(flushed["groups"][1]["troubles"], serde_json::json!([]));
    let status = admin(&report, &["status"]).unwrap();
    assert_eq!(status["archives"]["shop"]["enabled"], true);
    assert!(source.terminate().success());

    let from = ["--restore-from", &site.path("archive")];
    assert!(
        site.with("source", &from, refusal)
            .contains("needs an empty data directory")
    );
    let too_early = [&from[..], &["--restore-time=1d"]].concat();
    assert!(
        site.with("copy", &too_early, refusal)
            .contains("choose a time from")
    );
    let mut copy = site.up("copy", &from);
    let restored = copy.json();
    copy.said("restored broker-1 to ");
    assert_eq!(body_at(&restored, &place), b"kept");
    assert!(restored.get("archive").is_none(), "a drill writes nothing");
    let later = send(&restored, "later");
    assert!(copy.terminate().success());

    assert!(
        site.with("copy", &too_early, refusal)
            .contains("a restore happens once")
    );
    let mut again = site.up("copy", &from);
    assert_eq!(body_at(&again.json(), &later), b"later");
}

#[test]
fn a_second_restore_needs_an_incarnation_while_the_first_could_be_a_drill() {
    let (site, source, report) = Site::start(0);
    send(&report, "first");
    admin(&report, &["archive", "flush"]).unwrap();
    assert!(source.terminate().success());

    let url = site.path("archive");
    let mut copy = site.up("copy", &["--restore-from", &url, "--archive", &url]);
    let report = copy.json();
    let place = send(&report, "second");
    let flushed = admin(&report, &["archive", "flush"]).unwrap();
    let id = text(&flushed, "/groups/0/incarnation");
    assert!(copy.terminate().success());

    let error = site.with("again", &["--restore-from", &url], refusal);
    assert!(error.contains("name one") && error.contains(id), "{error}");
    let mut again = site.up("again", &["--restore-from", &url, "--incarnation", id]);
    assert_eq!(body_at(&again.json(), &place), b"second");
}

#[test]
fn a_standby_outlives_a_kill_and_its_promotion_waits_for_the_seal() {
    let (site, _source, report) = Site::start(1);
    admin(&report, &["archive", "flush"]).unwrap();
    let mut standby = site.up(
        "standby",
        &["--restore-from", &site.path("archive"), "--standby"],
    );
    let shown = standby.json();
    assert_eq!(shown["standby"]["broker-1"]["phase"], "Following");
    let first = super::pid(&shown, "/brokers/0/pid");
    signal(first, Signal::KILL);
    let health = text(&shown, "/brokers/0/health");
    eventually("the killed broker is back", || {
        !crate::program::is_alive(first) && std::net::TcpStream::connect(health).is_ok()
    });
    assert!(
        site.with("standby", &["--promote"], refusal)
            .contains("stop process")
    );
    assert!(standby.terminate().success());

    let mut promoted = site.up("standby", &["--promote"]);
    promoted.said("waiting for the seal of broker-0, broker-1");
    let last = send(&report, "last");
    assert_eq!(
        admin(&report, &["archive", "seal"]).unwrap()["seal"],
        "Sealed"
    );
    assert_eq!(admin(&report, &["send", TOPIC, "refused"]), None);
    assert_eq!(body_at(&promoted.json(), &last), b"last");
    assert_eq!(
        admin(&report, &["archive", "unseal"]).unwrap()["seal"],
        "Open"
    );
}

/// The first page of a console for this cluster.
fn overview(report: &Value) -> String {
    let name_server = text(report, "/nameServers/0/address");
    let (_console, address) = serve(&["console", "-n", name_server], FREE);
    http(&address, "GET /", "", "").1
}

#[test]
fn the_status_and_the_console_name_a_bound_below_what_a_broker_holds() {
    let site = Site(TempDir::new().unwrap());
    let (source, report) = site.source(1, 0);
    let status = |report: &Value| admin(report, &["status"]).unwrap().to_string();
    assert!(!status(&report).contains("storedStateBytesMax"));
    drop(source);

    let file = site.manifest(1, 0);
    let manifest = std::fs::read_to_string(&file).unwrap();
    let bounded = manifest.replace("config: {", "config: {storedStateBytesMax: '100000', ");
    std::fs::write(&file, bounded).unwrap();
    let mut up = site.up("bounded", &[&file, "--archive", &site.path("other")]);
    let report = up.json();
    eventually("the status warns", || {
        status(&report).contains("broker-0 has reached storedStateBytesMax=100000")
    });
    assert!(overview(&report).contains("has reached storedStateBytesMax"));
}

#[test]
fn the_status_fails_while_a_cluster_is_sealed_and_that_of_its_archive_succeeds() {
    let (_site, _source, report) = Site::start(0);
    admin(&report, &["archive", "seal"]).unwrap();
    assert_eq!(admin(&report, &["status"]), None);
    let page = overview(&report);
    assert_eq!(page.matches(">Sealed<").count(), 3, "{page}");
    assert!(
        !page.contains("Healthy") && !page.contains("Writable"),
        "{page}"
    );
    let archive = admin(&report, &["archive", "status"]).unwrap();
    assert_eq!(archive["seal"], "Sealed");
    admin(&report, &["archive", "unseal"]).unwrap();
    let status = admin(&report, &["status"]).unwrap();
    assert_eq!(status["brokerGroups"][0]["writable"], true);
}

#[test]
fn a_flush_does_not_wait_for_the_next_interval_while_producers_send() {
    let site = Site(TempDir::new().unwrap());
    let manifest = std::fs::read_to_string(site.manifest(1, 0)).unwrap();
    let file = write(
        site.0.path(),
        "slow.yaml",
        &manifest.replace("interval: 1s", "interval: 5m"),
    );
    let mut source = site.up("source", &[&file, "--archive", &site.path("archive")]);
    let report = source.json();
    let broker = text(&report, "/brokers/0/address");
    let load = "bench send -c1 --rate 500 --size 16 --warmup 0s -d 2m";
    let _producer = Running::start(&load.split(' ').chain([broker]).collect::<Vec<_>>());
    let first = ["consume", "bench", "--from", "first", "--max", "1"];
    eventually("the producer sends", || admin(&report, &first));
    for _ in 0..3 {
        admin(&report, &["archive", "flush", "--wait", "30"]).unwrap();
    }
}

#[test]
fn a_forced_promotion_needs_neither_the_source_nor_its_archive() {
    let (site, source, report) = Site::start(0);
    let place = send(&report, "kept");
    admin(&report, &["archive", "flush"]).unwrap();
    let mut standby = site.up(
        "standby",
        &["--restore-from", &site.path("archive"), "--standby"],
    );
    standby.json();
    drop((standby, source));
    std::fs::remove_dir_all(site.path("archive")).unwrap();
    let mut promoted = site.up("standby", &["--promote", "--force"]);
    assert_eq!(body_at(&promoted.json(), &place), b"kept");
    promoted.said("the promotion was forced");
}

#[test]
fn a_standby_names_the_one_that_was_promoted_before_it_and_refuses_a_planned_promotion() {
    let (site, _source, report) = Site::start(0);
    admin(&report, &["archive", "seal"]).unwrap();
    let archive = site.path("archive");
    let flags = [
        "--restore-from",
        &archive,
        "--standby",
        "--archive",
        &archive,
    ];
    for name in ["first", "second"] {
        let mut standby = site.up(name, &flags);
        standby.json();
        assert!(standby.terminate().success());
    }
    let mut first = site.up("first", &["--promote", "--archive", &archive]);
    admin(&first.json(), &["archive", "flush"]).unwrap();
    let mut second = site.up("second", &["--promote"]);
    second.said("has taken the source's place");
    drop(second);
    site.up("second", &["--promote", "--force"])
        .said("what was sent to it is missing here");
}

#[test]
fn a_drill_is_not_taken_for_the_latest_and_a_replay_names_the_incarnation_that_it_omits() {
    let (site, source, report) = Site::start(0);
    admin(&report, &["archive", "flush"]).unwrap();
    assert!(source.terminate().success());
    let archive = site.path("archive");
    let mut drill = site.up(
        "drill",
        &["--restore-from", &archive, "--archive", &archive],
    );
    admin(&drill.json(), &["archive", "flush"]).unwrap();
    let question = refusal(&["archive", "manifest", "--url", &archive]);
    assert!(question.contains("several incarnations"), "{question}");

    let folders = std::fs::read_dir(site.path("archive/shop")).unwrap();
    let ids: Vec<_> = folders
        .map(|it| it.unwrap().file_name().into_string().unwrap())
        .collect();
    let replay = [
        "archive",
        "replay",
        "--topic=orders",
        "--from=first",
        "--dry-run",
        "-ojson",
    ];
    let output = run(&[&replay[..], &["--url", &archive, "--incarnation", &ids[1]]].concat());
    let shown: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(shown["omittedIncarnations"][0], ids[0]);
}

#[test]
fn a_restore_has_the_groups_of_its_moment() {
    let site = Site(TempDir::new().unwrap());
    let moments = [1, 2, 1].map(|groups| {
        let (source, report) = site.source(groups, 0);
        admin(&report, &["archive", "flush"]).unwrap();
        assert!(source.terminate().success());
        (
            groups,
            format!("--restore-time={}", SystemClock.now().millis()),
        )
    });
    let from = format!("--restore-from={}", site.path("archive"));
    for (index, (groups, time)) in moments.iter().enumerate() {
        let report = site.up(&format!("copy-{index}"), &[&from, time]).json();
        assert_eq!(
            report["brokers"].as_array().unwrap().len(),
            usize::from(*groups)
        );
    }
    let (file, elsewhere) = (site.manifest(2, 1), site.path("elsewhere"));
    let mut larger = site.up(
        "larger",
        &[&file, &from, &moments[0].1, "--archive", &elsewhere],
    );
    larger.json();
    larger.said("broker-1 was added after the restored moment");
}

#[test]
fn a_restore_puts_the_kv_entries_of_its_moment_back() {
    let (site, _source, report) = Site::start(1);
    let times = ["then", "later"].map(|value| {
        let put = async { super::admin(&report).put_kv("own", "key", value).await };
        assert!(super::runtime().block_on(put)[0].outcome.is_ok());
        admin(&report, &["archive", "flush"]).unwrap();
        let now = SystemClock.now().millis();
        eventually("the clock moves on", || SystemClock.now().millis() > now);
        format!("--restore-time={now}")
    });
    let mut copy = site.up(
        "copy",
        &["--restore-from", &site.path("archive"), &times[0]],
    );
    let restored = copy.json();
    let server = text(&restored, "/nameServers/0/address");
    let list = async { super::admin(&restored).kv_entries_at(server, "own").await };
    assert_eq!(super::runtime().block_on(list).unwrap()["key"], "then");
}

#[test]
fn a_group_that_returns_does_not_bring_a_deleted_topic_back() {
    let (site, both, report) = Site::start(0);
    for topic in ["gone", "kept"] {
        admin(&report, &["topic", "create", topic]).unwrap();
    }
    assert!(both.terminate().success());
    let (one, report) = site.source(1, 0);
    let server = text(&report, "/nameServers/0/address");
    assert!(
        run(&["admin", "-n", server, "topic", "delete", "gone"])
            .status
            .success()
    );
    assert!(one.terminate().success());
    let (_both, report) = site.source(2, 0);
    let server = text(&report, "/nameServers/0/address");
    let listed = String::from_utf8(run(&["admin", "-n", server, "topic", "list"]).stdout).unwrap();
    assert!(
        listed.contains("kept") && !listed.contains("gone"),
        "{listed}"
    );
}

#[test]
fn a_restore_without_a_manifest_names_a_group_that_had_been_removed() {
    let site = Site(TempDir::new().unwrap());
    for groups in [2, 1] {
        let (source, report) = site.source(groups, 0);
        admin(&report, &["archive", "flush"]).unwrap();
        assert!(source.terminate().success());
    }
    site.up("copy", &["--restore-from", &site.path("archive")])
        .said("broker-1 is in the archive, but was not in the cluster");
}
