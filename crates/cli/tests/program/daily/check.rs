//! `rocketmq check`, which needs no cluster.

use crate::cluster::{QUICKSTART, json_lines};
use crate::program::{run, write};
use serde_json::Value;

fn object(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: rocketmq.rs/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n"
    )
}

/// The verdict on files with these texts.
fn check(texts: &[&str]) -> Value {
    let dir = tempfile::tempdir().unwrap();
    let files = texts.iter().enumerate();
    let files: Vec<_> = files
        .map(|(index, text)| write(dir.path(), &format!("{index}.yaml"), text))
        .collect();
    let mut args = vec!["check", "-ojson"];
    args.extend(files.iter().map(String::as_str));
    let output = run(&args);
    let verdict = json_lines(&output).remove(0);
    assert_eq!(
        output.status.success(),
        verdict["problems"][0].is_null(),
        "{output:?}"
    );
    verdict
}

#[test]
fn the_example_manifests_have_no_problems() {
    let folder = std::path::Path::new(QUICKSTART).parent().unwrap();
    let mut checked = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let text = std::fs::read_to_string(entry.unwrap().path()).unwrap_or_default();
        if text.contains("\nkind: RocketMQCluster") && text.contains("\napiVersion: rocketmq.rs/") {
            assert_eq!(check(&[&text])["problems"], serde_json::json!([]), "{text}");
            checked += 1;
        }
    }
    assert!(checked > 1);
}

#[test]
fn a_version_that_the_operator_refuses_is_a_problem() {
    for (spec, says) in [
        (
            "{version: 0.4.0}",
            "spec.version: 0.4.0 is older than 0.5.0",
        ),
        (
            "{version: 0.5.0, image: {tag: 0.3.0}}",
            "spec.image: 0.3.0 is older than 0.5.0",
        ),
    ] {
        let problems = &check(&[&object("RocketMQCluster", "shop", spec)])["problems"];
        assert!(problems.to_string().contains(says), "{problems}");
    }
}

#[test]
fn every_problem_of_several_files_is_named_in_one_run() {
    let brokers = "{version: 0.5.0, brokers: {groups: 1, config: {fileReservedTime: soon}}}";
    let objects = [
        object("Topic", "orders", "{cluster: shop, groups: [3]}"),
        object("Topic", "lost", "{cluster: shopp}"),
        object(
            "ConsumerGroup",
            "billing",
            "{cluster: shop, retryMaxTimes: 5000}",
        ),
    ];
    let misspelt = object("Topic", "typo", "{cluster: shop, writeQueus: 1}");
    let cluster = object("RocketMQCluster", "shop", brokers);
    let problems = check(&[&cluster, &objects.concat(), &misspelt])["problems"].to_string();
    for expected in [
        "fileReservedTime",
        "Topic orders: each index in groups must be less than 1",
        "did you mean shop?",
        "ConsumerGroup billing: spec.retryMaxTimes must be at most 1000",
        "2.yaml: line 5: unknown field `writeQueus`",
    ] {
        assert!(problems.contains(expected), "{expected}: {problems}");
    }
}

#[test]
fn objects_are_checked_without_their_cluster_and_the_verdict_says_so() {
    let verdict = check(&[&object("Topic", "orders", "{cluster: shop, groups: [3]}")]);
    assert_eq!(verdict["objects"], 1);
    assert!(verdict["problems"][0].is_null(), "{verdict}");
    assert!(
        verdict["notChecked"]
            .to_string()
            .contains("the cluster shop")
    );
    let delays = object("ConsumerGroup", "g", "{cluster: shop, retryDelays: [13h]}");
    assert!(
        check(&[&delays])["problems"]
            .to_string()
            .contains("ConsumerGroup g")
    );
    let foreign = "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n";
    assert!(
        check(&[foreign])["problems"]
            .to_string()
            .contains("no object")
    );
}

#[test]
fn a_misspelt_kind_is_a_problem_although_the_other_objects_are_right() {
    let right = object("Topic", "orders", "{cluster: shop}");
    for (kind, hint) in [
        ("RocketmqCluster", "did you mean RocketMQCluster?"),
        ("Topics", "did you mean Topic?"),
        ("Stream", "expected one of"),
    ] {
        let file = [right.clone(), object(kind, "shop", "{}")].concat();
        let problems = check(&[&file])["problems"].to_string();
        assert!(problems.contains(hint), "{kind}: {problems}");
    }
}

#[test]
fn a_missing_field_is_reported_at_the_first_line_of_its_section() {
    let spec = "\n  nameServer:\n    replicas: 1\n  # The brokers\n  brokers:\n    groups: 1";
    let no_spec = "---\napiVersion: rocketmq.rs/v1alpha1\nkind: Topic\nmetadata: {name: a}\n";
    let in_braces = object("Topic", "a", "{writeQueues: 1}");
    let files = [
        &object("RocketMQCluster", "shop", spec),
        no_spec,
        &in_braces,
    ];
    let problems = check(&files)["problems"].to_string();
    for expected in [
        "0.yaml: line 5, column 1: missing field `version`",
        "1.yaml: line 2, column 1: missing field `spec`",
        "2.yaml: line 5, column 8: missing field `cluster`",
    ] {
        assert!(problems.contains(expected), "{expected}: {problems}");
    }
}
