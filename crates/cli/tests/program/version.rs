//! Where the binary shows its version, and what it makes of a manifest with another.

use crate::program::{Running, run, write};

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn stdout(args: &[&str]) -> String {
    let output = run(args);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_binary_prints_its_version_and_the_commit_that_its_build_named() {
    let commit = option_env!("ROCKETMQ_COMMIT").filter(|commit| !commit.is_empty());
    let expected = rmq_types::build::describe(VERSION, commit);
    assert_eq!(stdout(&["--version"]), format!("rocketmq {expected}\n"));
}

#[test]
fn a_manifest_of_an_earlier_version_runs_with_this_binary() {
    let dir = tempfile::tempdir().unwrap();
    let manifest = "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {name: a}\n\
        spec: {version: 0.1.0, nameServer: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 0}}\n";
    let (file, data) = (
        write(dir.path(), "m.yaml", manifest),
        dir.path().join("data"),
    );
    let data = data.to_str().unwrap();
    let mut up = Running::start(&["up", &file, "--ports", "free", "-o", "json", "--data", data]);
    let report = up.json();
    let note = up.said("spec.version is 0.1.0");
    assert!(note.contains(VERSION), "{note}");
    assert_eq!(report["groups"]["broker-0"]["writable"], true, "{report}");
    let member = &report["groups"]["broker-0"]["members"][0];
    assert_eq!(member["version"], VERSION, "{report}");
}
