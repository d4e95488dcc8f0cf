//! `up` on data folders that were emptied or copied, and what `admin status` says about them.

use super::*;
use rmq_testing::blocking::eventually;
use std::path::{Path, PathBuf};

fn folder(dir: &TempDir, process: &str) -> PathBuf {
    dir.path().join("data").join(process).join("data")
}

fn copy(from: &Path, to: &Path) {
    // A running broker may rename a file while it is being copied.
    eventually("the folder is copied", || {
        std::fs::remove_dir_all(to).unwrap();
        let mut copy = std::process::Command::new("cp");
        copy.arg("-a").args([from, to]).status().unwrap().success()
    });
}

/// Runs a group of two once, and gives the place of its one message.
fn used(dir: &TempDir, body: &'static str) -> MessagePlace {
    let mut cluster = ruled(dir, 1);
    let place = send(&cluster.json(), body);
    assert_eq!(cluster.terminate().code(), Some(0));
    place
}

/// Whether `rocketmq admin` with these words succeeds, and its JSON.
fn ask(report: &Value, words: &[&str]) -> (bool, Value) {
    let name_server = text(report, "/nameServers/0/address");
    let controller = text(report, "/controllers/0/address");
    let common = ["-n", name_server, "--controllers", controller, "-o", "json"];
    let output = run(&[&["admin"], words, &common].concat());
    let answer = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.success(), answer)
}

/// Waits until `admin status` succeeds with both members in sync, and gives the group.
fn whole(report: &Value) -> Value {
    let mut group = Value::Null;
    eventually("both members are in sync", || {
        let (ok, mut status) = ask(report, &["status"]);
        group = status["brokerGroups"][0].take();
        ok && group["inSync"] == 2
    });
    group
}

#[test]
fn a_cluster_whose_controllers_were_emptied_starts_again_with_its_messages_and_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let place = used(&dir, "kept");
    std::fs::remove_dir_all(folder(&dir, "controller-0")).unwrap();
    let mut cluster = ruled(&dir, 1);
    let report = cluster.json();
    cluster.said("broker-0: the controllers lost their state and rebuilt it");
    assert!(whole(&report)["rebuiltAt"].is_string());
    assert_eq!(body_at(&report, &place), b"kept");
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn a_replica_whose_folder_is_emptied_or_copied_comes_back_in_sync_under_a_new_id() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = ruled(&dir, 1);
    let report = cluster.json();
    let place = send(&report, "kept");
    let with_role = |role: &str| {
        let mut brokers = report["brokers"].as_array().unwrap().iter();
        brokers.find(|broker| broker["role"] == role).unwrap()
    };
    let (master, replica) = (with_role("master"), with_role("replica"));
    let name = text(replica, "/name");
    let (from, to) = (folder(&dir, text(master, "/name")), folder(&dir, name));
    let emptied = || std::fs::remove_dir_all(&to).unwrap();
    let copied = || copy(&from, &to);
    let mut process = pid(replica, "/pid");
    for (fault, id) in [(&emptied as &dyn Fn(), 3), (&copied, 4)] {
        // While `up` is stopped it starts nothing.
        signal(cluster.child.id(), Signal::STOP);
        signal(process, Signal::KILL);
        eventually("the replica has ended", || !is_alive(process));
        fault();
        signal(cluster.child.id(), Signal::CONT);
        process = pid_in(&cluster.said(&format!("{name} is ready")));
        eventually("the new id is in sync", || {
            let group = whole(&report);
            let mut members = group["replicas"].as_array().unwrap().iter();
            members.any(|member| member["id"] == id && member["state"] == "in sync")
        });
        assert_eq!(body_at(&report, &place), b"kept");
    }
    assert_eq!(cluster.terminate().code(), Some(0));
}

#[test]
fn a_group_that_waits_keeps_running_and_the_command_in_its_status_ends_the_wait() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let place = used(&dir, "this history has the longer log of the two");
    used(&other, "another one");
    copy(&folder(&other, "broker-0-1"), &folder(&dir, "broker-0-1"));
    std::fs::remove_dir_all(folder(&dir, "controller-0")).unwrap();

    let mut cluster = ruled(&dir, 1);
    let report = cluster.json();
    let said = cluster.said("broker-0 has no master: ");
    let (ok, status) = ask(&report, &["status"]);
    assert!(!ok, "{status}");
    assert_eq!(status["brokerGroups"][0]["inSync"], 0, "{status}");
    let command = text(&status, "/brokerGroups/0/waiting/command");
    assert!(said.trim_end().ends_with(command), "{said}");

    let words: Vec<&str> = command.split(' ').skip(2).collect();
    assert!(ask(&report, &words).0, "{command}");
    eventually(
        "the group takes sends, and names the foreign member",
        || {
            let (ok, status) = ask(&report, &["status"]);
            !ok && status["brokerGroups"][0]["writable"] == true
                && status["warnings"].to_string().contains("another history")
        },
    );
    assert!(!body_at(&report, &place).is_empty());
    assert_eq!(cluster.terminate().code(), Some(0));
}

/// One group with so many replicas, under one controller.
fn with_replicas(dir: &TempDir, replicas: usize) -> Running {
    let manifest = format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: ruled}}\n\
         spec:\n  version: 0.1.0\n  nameServer: {{replicas: 1}}\n  \
         controller: {{replicas: 1}}\n  brokers: {{groups: 1, replicasPerGroup: {replicas}}}\n"
    );
    let manifest = write(dir.path(), "m.yaml", &manifest);
    let data = dir.path().join("data");
    let data = data.to_str().unwrap();
    Running::start(&["up", &manifest, "--ports=free", "-ojson", "--data", data])
}

#[test]
fn members_leave_only_after_one_that_stays_has_their_messages_and_is_master() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = with_replicas(&dir, 2);
    let place = send(&cluster.json(), "kept");
    assert_eq!(cluster.terminate().code(), Some(0));
    std::fs::remove_dir_all(folder(&dir, "broker-0-0").join("commitlog")).unwrap();
    for replicas in [0, 1] {
        let mut cluster = with_replicas(&dir, replicas);
        let report = cluster.json();
        let (ok, status) = ask(&report, &["status"]);
        let members = status["brokerGroups"][0]["replicas"].as_array().unwrap();
        assert!(ok && members.len() == replicas + 1, "{status}");
        assert_eq!(body_at(&report, &place), b"kept");
        send(&report, "more");
        assert_eq!(cluster.terminate().code(), Some(0));
    }
}

#[test]
fn a_master_that_began_empty_fails_the_status_whose_command_returns_to_the_messages() {
    let (dir, old) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let body: &str = "kept".repeat(50_000).leak();
    let place = used(&old, body);
    let mut cluster = with_replicas(&dir, 0);
    cluster.json();
    assert_eq!(cluster.terminate().code(), Some(0));
    std::fs::create_dir_all(folder(&dir, "broker-0-1")).unwrap();
    copy(&folder(&old, "broker-0-1"), &folder(&dir, "broker-0-1"));

    let mut cluster = with_replicas(&dir, 1);
    let report = cluster.json();
    let (ok, status) = ask(&report, &["status"]);
    let warnings = status["warnings"].to_string();
    assert!(!ok && !warnings.contains("discard"), "{status}");
    let (_, command) = warnings
        .split_once("for this one: rocketmq admin ")
        .unwrap();
    let words: Vec<&str> = command.split('"').next().unwrap().split(' ').collect();
    assert!(ask(&report, &words).0, "{command}");
    eventually("the member with the messages is master", || {
        let group = ask(&report, &["status"]).1["brokerGroups"][0].take();
        group["writable"] == true && group["master"] == report["brokers"][1]["address"]
    });
    assert!(body_at(&report, &place) == body.as_bytes());
    assert_eq!(cluster.terminate().code(), Some(0));
}
