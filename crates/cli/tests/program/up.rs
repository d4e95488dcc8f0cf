//! A cluster on this computer, as a user sees it: up, a crash, a stop, and up again.

mod archive;
mod holdings;
mod limits;
mod lite;
mod manifests;
mod pages;
mod recovery;
mod scaling;
mod security;
mod teams;

use crate::cluster::QUICKSTART;
use crate::program::{Running, get, is_alive, refusal, run, signal, write};
use rmq_admin::{AdminClient, AdminOptions, MessagePlace, Outgoing, SendTo};
use rmq_testing::blocking::eventually;
use rmq_testing::{Flush, Variant};
use rmq_types::TopicName;
use rustix::process::Signal;
use serde_json::Value;
use std::time::Duration;
use tempfile::TempDir;

const PRODUCTION: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../examples/production.yaml"
);

const HA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/ha.yaml");

/// A topic that exists from the first start on.
const TOPIC: &str = "BenchmarkTest";

fn up(dir: &TempDir) -> Running {
    Running::start(&[
        "up",
        QUICKSTART,
        "--ports",
        "free",
        "-o",
        "json",
        "--data",
        data(dir),
    ])
}

fn data(dir: &TempDir) -> &str {
    dir.path().to_str().unwrap()
}

fn text<'a>(report: &'a Value, path: &str) -> &'a str {
    report
        .pointer(path)
        .and_then(Value::as_str)
        .unwrap_or_else(|| panic!("{path} in {report}"))
}

fn pid(report: &Value, path: &str) -> u32 {
    report
        .pointer(path)
        .and_then(Value::as_u64)
        .and_then(|pid| pid.try_into().ok())
        .unwrap()
}

/// The process in a line such as `broker-0-0 is ready (pid 7, restarts: 1)`.
fn pid_in(line: &str) -> u32 {
    let rest = line.split("pid ").nth(1);
    let digits = rest.and_then(|rest| rest.split(',').next());
    digits.and_then(|digits| digits.parse().ok()).unwrap()
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
}

fn admin(report: &Value) -> AdminClient {
    let name_server = text(report, "/nameServers/0/address").to_owned();
    let options = AdminOptions {
        timeout: Duration::from_secs(30),
        ..AdminOptions::default()
    };
    AdminClient::new(&[name_server], options)
}

/// Sends a message and gives its place.
fn send(report: &Value, body: &'static str) -> MessagePlace {
    let topic = TopicName::parse(TOPIC).unwrap();
    let sent = runtime().block_on(async {
        let mut sender = admin(report)
            .sender(&topic, &SendTo::default())
            .await
            .unwrap();
        let message = Outgoing {
            body: body.into(),
            ..Outgoing::default()
        };
        sender.send(&message).await.unwrap()
    });
    MessagePlace {
        topic,
        broker: Some(sent.queue.broker),
        queue: sent.queue.id,
        offset: sent.queue_offset,
    }
}

fn body_at(report: &Value, place: &MessagePlace) -> Vec<u8> {
    let read = runtime().block_on(async { admin(report).message_at(place).await.unwrap() });
    read.1.body.to_vec()
}

#[test]
fn a_killed_broker_comes_back_at_its_address_with_its_messages_and_a_stop_ends_all() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    let report = cluster.json();
    assert_eq!(text(&report, "/cluster"), "DefaultCluster");
    assert_eq!(report["brokers"][0]["id"], 0);
    assert_eq!(text(&report, "/brokers/0/role"), "master");
    let health = text(&report, "/brokers/0/health");
    assert_eq!(get(health, "/readyz").unwrap().0, 200);
    let metrics = get(text(&report, "/brokers/0/metrics"), "/metrics")
        .unwrap()
        .1;
    assert!(metrics.contains("rocketmq_broker_permission"), "{metrics}");
    let place = send(&report, "before the crash");

    let first = pid(&report, "/brokers/0/pid");
    signal(first, Signal::KILL);
    let end = cluster.said("was killed by signal 9");
    assert!(end.contains("broker-0-0"), "{end}");
    let back = cluster.said("broker-0-0 is ready");
    assert!(!back.contains(&format!("pid {first},")), "{back}");
    let second = pid_in(&back);
    assert_eq!(get(health, "/readyz").unwrap().0, 200);
    assert_eq!(body_at(&report, &place), b"before the crash");

    let name_server = pid(&report, "/nameServers/0/pid");
    assert_eq!(cluster.terminate().code(), Some(0));
    assert!(
        [first, second, name_server]
            .iter()
            .all(|pid| !is_alive(*pid))
    );
}

#[test]
fn a_broker_that_crashes_again_and_again_keeps_its_ports_and_waits_no_longer_than_allowed() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Running::start(&[
        "up",
        QUICKSTART,
        "--ports",
        "free",
        "-o",
        "json",
        "--restart-wait-max",
        "0",
        "--data",
        data(&dir),
    ]);
    let report = cluster.json();
    let place = send(&report, "before all crashes");
    let mut process = pid(&report, "/brokers/0/pid");
    for crash in 1..=4 {
        signal(process, Signal::KILL);
        let back = cluster.said(&format!("restarts: {crash})"));
        assert!(back.contains("broker-0-0 is ready"), "{back}");
        process = pid_in(&back);
        let health = text(&report, "/brokers/0/health");
        assert_eq!(get(health, "/readyz").unwrap().0, 200);
    }
    assert_eq!(body_at(&report, &place), b"before all crashes");
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn a_second_run_on_the_same_data_is_refused_and_a_later_one_finds_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    let report = cluster.json();
    let place = send(&report, "kept");
    let refused = refusal(&["up", QUICKSTART, "--ports", "free", "--data", data(&dir)]);
    assert!(
        refused.contains(&format!("process {}", cluster.child.id())),
        "{refused}"
    );
    assert_eq!(cluster.terminate().code(), Some(0));

    let mut cluster = up(&dir);
    let report = cluster.json();
    assert_eq!(body_at(&report, &place), b"kept");
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn no_process_outlives_a_killed_run_and_the_next_run_waits_for_them() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    let report = cluster.json();
    let processes = [
        pid(&report, "/brokers/0/pid"),
        pid(&report, "/nameServers/0/pid"),
    ];
    cluster.kill();
    let mut next = up(&dir);
    let report = next.json();
    assert!(processes.iter().all(|process| !is_alive(*process)));
    assert_eq!(
        get(text(&report, "/brokers/0/health"), "/readyz")
            .unwrap()
            .0,
        200
    );
    assert_eq!(next.terminate().code(), Some(0));
}

#[test]
fn a_role_that_cannot_start_ends_the_run_with_its_words_and_leaves_nothing_running() {
    let dir = tempfile::tempdir().unwrap();
    let manifest = "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\n\
                    metadata: {name: a}\nspec:\n  version: 0.1.0\n  brokers: {groups: 1}\n";
    let manifest = write(dir.path(), "m.yaml", manifest);
    let data = dir.path().join("data");
    // A file where the broker wants its folder: nobody sees that before it starts.
    std::fs::create_dir_all(data.join("broker-0-0")).unwrap();
    std::fs::write(data.join("broker-0-0/data"), "in the way").unwrap();
    let data = data.to_str().unwrap();
    let output = run(&["up", &manifest, "--ports", "free", "--data", data]);
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("error: broker-0-0 exited"), "{text}");
    assert!(text.contains("broker-0-0/data"), "{text}");
    assert!(
        text.contains("note: spec.controller is not set: starting 3 controllers"),
        "{text}"
    );
    let lock = dir.path().join("data/namesrv-0/data/process.lock");
    let process: u32 = std::fs::read_to_string(lock)
        .unwrap()
        .trim()
        .parse()
        .unwrap();
    eventually("the NameServer ends", || !is_alive(process));
}

#[test]
fn several_groups_and_name_servers_come_up_and_all_know_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let manifest = "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\n\
                    metadata: {name: several}\nspec:\n  version: 0.1.0\n  \
                    nameServer: {replicas: 2}\n  brokers: {groups: 3, replicasPerGroup: 0}\n";
    let manifest = write(dir.path(), "m.yaml", manifest);
    let data = dir.path().join("data");
    let mut cluster = Running::start(&[
        "up",
        &manifest,
        "--ports",
        "free",
        "-o",
        "json",
        "--data",
        data.to_str().unwrap(),
    ]);
    let report = cluster.json();
    let groups: Vec<&str> = (0..3)
        .map(|i| text(&report["brokers"][i], "/group"))
        .collect();
    assert_eq!(groups, ["broker-0", "broker-1", "broker-2"]);
    for name_server in report["nameServers"].as_array().unwrap() {
        let address = text(name_server, "/address").to_owned();
        let admin = AdminClient::new(&[address], AdminOptions::default());
        let (_, info) = runtime().block_on(admin.cluster_info()).unwrap();
        let known: Vec<&str> = info.broker_addr_table.keys().map(String::as_str).collect();
        assert_eq!(known, groups);
    }
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn a_second_signal_ends_what_does_not_stop_by_itself() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    let report = cluster.json();
    let frozen = pid(&report, "/brokers/0/pid");
    signal(frozen, Signal::STOP);
    // `timeout` signals a process and then its group: that is one request.
    signal(cluster.child.id(), Signal::TERM);
    signal(cluster.child.id(), Signal::TERM);
    cluster.said("stopping");
    signal(cluster.child.id(), Signal::INT);
    let said = cluster.said("killing all processes");
    assert!(said.starts_with("SIGINT again"), "{said}");
    assert_eq!(cluster.child.wait().unwrap().code(), Some(0));
    assert!(!is_alive(frozen));
}

#[test]
#[cfg(debug_assertions)]
fn a_role_that_aborts_is_recorded_for_the_e2e_tests_and_a_killed_one_is_not() {
    let dir = TempDir::new().unwrap();
    let folder = TempDir::new().unwrap();
    let record = folder.path().join("crashes");
    let mut command = crate::program::rocketmq(&["up", QUICKSTART, "--ports", "free"]);
    command.args(["-o", "json", "--data", data(&dir)]);
    // A core dump would go to the working folder.
    command.current_dir(&folder);
    let mut cluster = Running::start_by(command.env("ROCKETMQ_TEST_CRASHES", &record));
    let report = cluster.json();

    signal(pid(&report, "/nameServers/0/pid"), Signal::KILL);
    cluster.said("was killed by signal 9");
    assert!(!record.exists());
    signal(pid(&report, "/brokers/0/pid"), Signal::ABORT);
    cluster.said("was killed by signal 6");
    let text = std::fs::read_to_string(record).unwrap();
    assert!(text.contains("broker-0-0"), "{text}");
}

#[test]
fn a_killed_name_server_comes_back_at_its_address() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    let report = cluster.json();
    signal(pid(&report, "/nameServers/0/pid"), Signal::KILL);
    cluster.said("namesrv-0 is ready");
    assert!(runtime().block_on(admin(&report).cluster_info()).is_ok());
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn a_frozen_broker_is_shown_as_not_ready_until_it_goes_on() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    let report = cluster.json();
    let frozen = pid(&report, "/brokers/0/pid");
    signal(frozen, Signal::STOP);
    cluster.said("broker-0-0 is not ready");
    signal(frozen, Signal::CONT);
    assert!(
        cluster
            .said("broker-0-0 is ready")
            .contains(&format!("pid {frozen}, restarts: 0"))
    );
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn the_production_example_comes_up_and_says_what_one_computer_leaves_out() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Running::start(&[
        "up",
        PRODUCTION,
        "--ports",
        "free",
        "-o",
        "json",
        "--data",
        data(&dir),
    ]);
    for left_out in ["note: spec.brokers.storage.size: 200Gi", "note: spec.proxy"] {
        cluster.said(left_out);
    }
    let report = cluster.json();
    assert_eq!(text(&report, "/cluster"), "production");
    assert_eq!(report["nameServers"].as_array().unwrap().len(), 3);
    assert_eq!(report["controllers"].as_array().unwrap().len(), 3);
    let brokers = report["brokers"].as_array().unwrap();
    let seats: Vec<(&str, &str)> = brokers
        .iter()
        .map(|broker| (text(broker, "/group"), text(broker, "/role")))
        .collect();
    assert_eq!(seats.len(), 9);
    for group in ["mq-0", "mq-1", "mq-2"] {
        assert!(seats.contains(&(group, "master")) && seats.contains(&(group, "replica")));
    }
    // What the manifest configures is in force: nobody makes a topic by sending to it.
    let admin_as = |user, words: &[&str]| security::admin_as(user, &dir, &report, words);
    assert!(admin_as("admin", &["send", "misspelt", "hello"]).is_err());
    eventually("the application may send", || {
        admin_as("shop", &["send", "orders", "hello"]).is_ok()
    });
    let denied = admin_as("shop", &["send", TOPIC, "hello"]).unwrap_err();
    assert!(denied.contains("NO_PERMISSION"), "{denied}");
    admin_as("admin", &["topic", "delete", "orders"]).unwrap();
    let plaintext = runtime().block_on(async { admin(&report).cluster_info().await });
    assert!(plaintext.is_err());
    assert_eq!(cluster.terminate().code(), Some(0));
}

/// The lines of `spec.brokers` with the variant that the running test draws.
fn drawn_broker_fields() -> String {
    let variant = Variant::of_this_test();
    println!("this test drew {variant}");
    let threads = variant.io_threads;
    let flush = match variant.flush {
        Flush::Async => "Async",
        Flush::Sync => "Sync",
    };
    format!("    flush: {flush}\n    config: {{serverSelectorThreads: \"{threads}\"}}\n")
}

#[test]
fn a_master_that_is_killed_is_replaced_and_comes_back_as_a_replica() {
    let dir = tempfile::tempdir().unwrap();
    let manifests = tempfile::tempdir().unwrap();
    // The example ends with `spec.brokers`.
    let manifest = std::fs::read_to_string(HA).unwrap() + &drawn_broker_fields();
    let manifest = write(manifests.path(), "ha.yaml", &manifest);
    let arguments = [
        "up",
        &manifest,
        "--ports",
        "free",
        "-o",
        "json",
        "--data",
        data(&dir),
    ];
    let mut cluster = Running::start(&arguments);
    let report = cluster.json();
    let brokers = report["brokers"].as_array().unwrap();
    let master = brokers.iter().find(|broker| broker["role"] == "master");
    let master = master.unwrap();
    let (group, old) = (text(master, "/group"), text(master, "/address"));
    let status = &report["groups"][group];
    assert_eq!(text(status, "/currentMaster/address"), old);
    assert!(status["epoch"].as_i64() > Some(0), "{status}");
    assert!(
        status["inSync"].is_array() && status["members"][0]["lagBytes"].is_i64(),
        "{status}"
    );
    assert!(status["readRouting"]["mode"].is_string(), "{status}");
    // Id 0 is the master's.
    let seat_of = |addr: &str| {
        let (_, info) = runtime().block_on(admin(&report).cluster_info()).unwrap();
        let members = &info.broker_addr_table[group].broker_addrs;
        let seat = members.iter().find(|(_, known)| *known == addr);
        (members.get(&0).cloned(), seat.map(|(id, _)| *id))
    };
    assert_eq!(seat_of(old).1, Some(0));
    // Were it back before the controllers have decided, it might rightly be master again.
    signal(cluster.child.id(), Signal::STOP);
    signal(pid(master, "/pid"), Signal::KILL);
    eventually("another member is master", || {
        seat_of(old).0.is_some_and(|now| now != old)
    });
    signal(cluster.child.id(), Signal::CONT);
    eventually("another member is master, and the old one is back", || {
        let (now, seat) = seat_of(old);
        now.is_some_and(|now| now != old) && seat.is_some_and(|seat| seat > 0)
    });
    assert_eq!(cluster.terminate().code(), Some(0));
}

/// A group of two that so many controllers rule.
fn ruled(dir: &TempDir, controllers: usize) -> Running {
    let manifest = format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: ruled}}\n\
         spec:\n  version: 0.1.0\n  nameServer: {{replicas: 1}}\n  \
         controller: {{replicas: {controllers}}}\n  brokers:\n    groups: 1\n    replicasPerGroup: 1\n{}",
        drawn_broker_fields()
    );
    let manifest = write(dir.path(), "m.yaml", &manifest);
    let data = dir.path().join("data");
    Running::start(&[
        "up",
        &manifest,
        "--ports",
        "free",
        "-o",
        "json",
        "--data",
        data.to_str().unwrap(),
    ])
}

/// Ids of the controllers, as the one that leads has them. Brokers were told of those that run.
#[track_caller]
fn controllers(report: &Value) -> Vec<String> {
    let running = report["controllers"].as_array().unwrap();
    let running = running.iter().map(|one| text(one, "/address"));
    let mut running: Vec<&str> = running.collect();
    running.sort_unstable();
    let mut leader = None;
    eventually("a controller leads", || {
        let (told, sights) = runtime().block_on(async {
            let admin = admin(report);
            let told = admin.find_controllers(None).await.unwrap().unwrap();
            (told.addresses().to_vec(), told.look().await)
        });
        assert_eq!(told, running);
        let mut beliefs = sights.into_iter().filter_map(|sight| sight.belief.ok());
        leader = beliefs.find(|belief| belief.leads);
        leader.is_some()
    });
    let leader = leader.unwrap();
    leader.peers.into_iter().map(|(id, _)| id).collect()
}

/// Address of the controller that leads; one that does not answer is not waited for long.
fn leader(report: &Value) -> Option<String> {
    let name_server = text(report, "/nameServers/0/address").to_owned();
    let options = AdminOptions {
        timeout: Duration::from_secs(1),
        ..AdminOptions::default()
    };
    let admin = AdminClient::new(&[name_server], options);
    runtime().block_on(async {
        let controllers = admin.find_controllers(None).await.ok()??;
        controllers.leader().await.ok()
    })
}

#[test]
fn controllers_come_and_go_with_the_manifest_and_the_cluster_keeps_what_it_has() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = ruled(&dir, 1);
    let report = cluster.json();
    assert_eq!(controllers(&report), ["n0"]);
    let place = send(&report, "under one controller");
    assert_eq!(cluster.terminate().code(), Some(0));

    let mut cluster = ruled(&dir, 3);
    cluster.said("holds no data for controller-1, controller-2");
    cluster.said("controller-1 to join the quorum");
    cluster.said("controller-2 to join the quorum");
    let report = cluster.json();
    assert_eq!(controllers(&report), ["n0", "n1", "n2"]);
    assert_eq!(body_at(&report, &place), b"under one controller");
    // The new ones vote: whichever leads, the others elect another one without it.
    let mut old = None;
    eventually("a controller leads", || {
        old = leader(&report);
        old.is_some()
    });
    let running = report["controllers"].as_array().unwrap();
    let frozen = running
        .iter()
        .find(|one| one["address"].as_str() == old.as_deref());
    let frozen = pid(frozen.unwrap(), "/pid");
    signal(frozen, Signal::STOP);
    eventually("another controller leads", || {
        let now = leader(&report);
        now.is_some() && now != old
    });
    signal(frozen, Signal::CONT);
    assert_eq!(cluster.terminate().code(), Some(0));

    let mut cluster = ruled(&dir, 1);
    cluster.said("holds data of controller-1, controller-2");
    cluster.said("controller-2 to be removed");
    cluster.said("controller-1 to be removed");
    let report = cluster.json();
    assert_eq!(controllers(&report), ["n0"]);
    assert_eq!(body_at(&report, &place), b"under one controller");
    let has_data = |name: &str| dir.path().join("data").join(name).join("data").exists();
    let kept = ["controller-0", "controller-1", "controller-2"].map(has_data);
    assert_eq!(kept, [true, false, false]);
    assert_eq!(cluster.terminate().code(), Some(0));
}

/// Waits until the page of a process answers with this code, and gives the JSON.
#[track_caller]
fn page(process: &Value, path: &str, code: u16) -> Value {
    let mut answer = None;
    eventually(&format!("{path} of {process} is {code}"), || {
        answer = get(text(process, "/health"), path).filter(|answer| answer.0 == code);
        answer.is_some()
    });
    serde_json::from_str(&answer.unwrap().1).unwrap()
}

#[test]
fn brokers_and_controllers_say_whether_they_may_be_stopped_and_whether_they_are_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = ruled(&dir, 3);
    let report = cluster.json();
    let brokers = report["brokers"].as_array().unwrap();
    let controllers = report["controllers"].as_array().unwrap();
    for process in brokers.iter().chain(controllers) {
        assert_eq!(page(process, "/recovery", 200)["percent"], 100);
        let safety = page(process, "/restart-safety", 200);
        assert_eq!(safety["safe"], true);
        assert_eq!(safety["blocking"], serde_json::json!([]));
    }
    let with_role = |role: &str| {
        let has_it = |broker: &&Value| page(broker, "/recovery", 200)["role"] == role;
        brokers.iter().find(has_it).unwrap()
    };
    let (master, replica) = (with_role("master"), with_role("replica"));
    // Nobody starts them again.
    signal(cluster.child.id(), Signal::STOP);
    signal(pid(replica, "/pid"), Signal::KILL);
    eventually("the master is the last one in sync", || {
        page(master, "/restart-safety", 503)["blocking"][0]["class"] == "lastInSync"
    });
    signal(pid(&controllers[0], "/pid"), Signal::KILL);
    assert_eq!(page(&controllers[2], "/restart-safety", 503)["safe"], false);
    // The master needs no majority of the controllers to go on.
    signal(pid(&controllers[1], "/pid"), Signal::KILL);
    eventually("the master reports that it reaches no controller", || {
        let metrics = get(text(master, "/metrics"), "/metrics").unwrap().1;
        let mut lines = metrics.lines();
        lines.any(|line| {
            line.starts_with("rocketmq_replication_controllers_reachable") && line.ends_with(" 0")
        })
    });
    let place = send(&report, "without controllers");
    assert_eq!(body_at(&report, &place), b"without controllers");
    signal(cluster.child.id(), Signal::CONT);
    for process in [master, &controllers[2]] {
        assert_eq!(page(process, "/recovery", 200)["percent"], 100);
    }
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn a_frozen_controller_does_not_keep_the_state_of_the_quorum_from_being_said() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = ruled(&dir, 3);
    let frozen = pid(&cluster.json(), "/controllers/2/pid");
    signal(frozen, Signal::STOP);
    cluster.said("only 2 of 3 controllers agree on the leader");
    signal(frozen, Signal::CONT);
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn a_cluster_goes_on_when_nobody_reads_what_it_says() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    let report = cluster.json();
    cluster.stop_listening();
    let lock = dir.path().join("broker-0-0/data/process.lock");
    let owner = || std::fs::read_to_string(&lock).unwrap_or_default();
    let old = owner();
    signal(pid(&report, "/brokers/0/pid"), Signal::KILL);
    eventually("the broker is started again", || {
        let now = owner();
        !now.is_empty() && now != old
    });
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn data_of_another_cluster_is_not_served_as_this_ones() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    cluster.json();
    assert_eq!(cluster.terminate().code(), Some(0));
    let said = refusal(&["up", HA, "--ports", "free", "--data", data(&dir)]);
    assert!(
        said.contains("holds messages of cluster DefaultCluster"),
        "{said}"
    );
    assert!(
        said.ends_with("choose another directory with --data"),
        "{said}"
    );
}

#[test]
fn the_tables_are_those_of_kubectl_and_a_row_for_each_process() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Running::start(&["up", QUICKSTART, "--ports", "free", "--data", data(&dir)]);
    let words =
        |line: String| -> Vec<String> { line.split_whitespace().map(str::to_owned).collect() };
    let first = [(); 5].map(|()| cluster.line()).concat();
    assert!(first.contains("remoting clients:  127."), "{first}");
    let head = words(cluster.line());
    for column in [
        "NAME", "READY", "GROUPS", "WRITABLE", "VERSION", "STATUS", "AGE",
    ] {
        assert!(head.iter().any(|head| head == column), "{head:?}");
    }
    let row = words(cluster.line());
    assert_eq!(row.len(), head.len(), "{row:?}");
    assert_eq!(row[..4], ["quickstart", "True", "1/1", "1"]);
    assert_eq!(cluster.line(), "\n");
    assert_eq!(
        words(cluster.line()),
        [
            "CLUSTER", "BROKER", "MASTER", "EPOCH", "INSYNC", "READABLE", "WRITABLE", "LAG", "STEP"
        ]
    );
    assert_eq!(
        words(cluster.line()),
        [
            "DefaultCluster",
            "broker-0",
            "broker-0-0",
            "0",
            "1/1",
            "1/1",
            "true",
            "0",
            "Idle"
        ]
    );
    assert_eq!(cluster.line(), "\n");
    assert_eq!(
        words(cluster.line()),
        [
            "ROLE", "NAME", "GROUP", "ROUTE-ID", "ADDRESS", "PID", "HEALTH", "STATUS"
        ]
    );
    let name_server = words(cluster.line());
    assert_eq!(name_server[..4], ["namesrv", "namesrv-0", "-", "-"]);
    let broker = words(cluster.line());
    assert_eq!(broker[..4], ["broker", "broker-0-0", "broker-0", "0"]);
    let gateway = words(cluster.line());
    assert_eq!(gateway[..4], ["proxy", "proxy-0", "-", "-"]);
    for row in [name_server, broker, gateway] {
        assert!(is_alive(row[5].parse().unwrap()), "{row:?}");
        assert_eq!(get(&row[6], "/readyz").unwrap().0, 200, "{row:?}");
        assert_eq!(row[7], "Ready");
    }
    assert_eq!(cluster.line(), "\n");
    assert!(cluster.line().starts_with("data and logs: "));
    assert!(cluster.line().starts_with("console: http://127."));
    assert!(cluster.line().contains("Ctrl-C"));
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn brokers_register_at_name_servers_of_somebody_else_with_the_overrides_of_their_group() {
    let dir = tempfile::tempdir().unwrap();
    let mut first = up(&dir);
    let report = first.json();
    let name_server = text(&report, "/nameServers/0/address");
    let manifest = |prefix: &str| {
        format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: b}}\n\
             spec:\n  version: 0.1.0\n  nameServer: {{externalRef: [\"{name_server}\"]}}\n  \
             brokers:\n    groups: 2\n    replicasPerGroup: 0\n    namePrefix: {prefix}\n    \
             groupOverrides: [{{groups: [1], config: {{fileReservedTime: \"9\"}}}}]\n"
        )
    };
    let data = dir.path().join("other");
    let start = |manifest: &str| {
        let manifest = write(dir.path(), "m.yaml", manifest);
        let data = data.to_str().unwrap();
        [
            "up", &manifest, "--ports", "free", "-o", "json", "--data", data,
        ]
        .map(str::to_owned)
    };
    let taken = start(&manifest("broker"));
    let said = refusal(&taken.each_ref().map(String::as_str));
    assert!(said.contains("a running broker broker-0"), "{said}");

    let other = start(&manifest("other"));
    let mut second = Running::start(&other.each_ref().map(String::as_str));
    second.said("no NameServer is started");
    let report = second.json();
    assert_eq!(text(&report, "/nameServers/0/address"), name_server);
    assert!(report["nameServers"][0]["pid"].is_null());
    let admin = AdminClient::new(&[name_server.to_owned()], AdminOptions::default());
    let (_, info) = runtime().block_on(admin.cluster_info()).unwrap();
    let known: Vec<&str> = info.broker_addr_table.keys().map(String::as_str).collect();
    assert_eq!(known, ["broker-0", "other-0", "other-1"]);
    let kept = |broker: &str| {
        let conf = data.join(broker).join("broker.conf");
        let conf = std::fs::read_to_string(conf).unwrap();
        conf.contains("fileReservedTime=9\n")
    };
    assert!(kept("other-1-0") && !kept("other-0-0"));
    assert_eq!(second.terminate().code(), Some(0));
    assert_eq!(first.terminate().code(), Some(0));
}

#[test]
fn a_value_that_only_a_role_would_refuse_is_told_before_anything_is_made() {
    let dir = tempfile::tempdir().unwrap();
    let manifest = "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\n\
                    metadata: {name: a}\nspec:\n  version: 0.1.0\n  \
                    nameServer: {config: {needWaitForService: maybe}}\n  \
                    configFiles: {broker.conf: maxMessageSize=big}\n  \
                    brokers: {config: {deleteWhen: \"25\"}}\n";
    let manifest = write(dir.path(), "m.yaml", manifest);
    let data = dir.path().join("data");
    let output = run(&["up", &manifest, "--data", data.to_str().unwrap()]);
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(
        said.contains("spec.nameServer.config.needWaitForService: \"maybe\""),
        "{said}"
    );
    assert!(
        said.contains("spec.brokers.config.deleteWhen: \"25\" is not an hour"),
        "{said}"
    );
    let in_file = "spec.configFiles[broker.conf], line 1, maxMessageSize: ";
    assert!(said.contains(in_file), "{said}");
    assert!(said.contains("has 3 problems"), "{said}");
    assert!(!data.exists());
}

#[test]
fn a_killed_console_is_restarted_and_stops_with_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = up(&dir);
    signal(pid(&cluster.json(), "/console/pid"), Signal::KILL);
    let line = cluster.said("the console is ready");
    let address = line
        .split("http://")
        .nth(1)
        .unwrap()
        .trim_end_matches([')', '\n']);
    assert_eq!(get(address, "/healthz").unwrap().0, 200);
    assert_eq!(cluster.terminate().code(), Some(0));
    assert!(!is_alive(pid_in(&line)));
}
