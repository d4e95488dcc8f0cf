//! Changes of a fixed list of queues by the command, the console and an edited manifest.

use super::text;
use crate::cluster::{Cluster, FREE, http, serve};
use crate::program::{Running, write};
use rmq_testing::blocking::eventually;
use serde_json::{Value, json};

fn manifest(groups: u32, topic: &str) -> String {
    let head = "apiVersion: rocketmq.rs/v1alpha1\nkind:";
    format!(
        "{head} RocketMQCluster\nmetadata: {{name: s}}\nspec: {{version: 0.1.0, nameServer: {{replicas: 1}}, \
         brokers: {{groups: {groups}, replicasPerGroup: 0, config: {{mappedFileSizeCommitLog: '8388608'}}}}}}\n\
         ---\n{head} Topic\nmetadata: {{name: t}}\nspec: {{cluster: s, {topic}}}\n"
    )
}

#[track_caller]
fn await_list(cluster: &Cluster, queues: &Value) {
    eventually("the list is stable", || {
        let (status, _) = cluster.attempt("topic scale t");
        status["phase"] == "Stable" && status["queues"] == *queues
    });
}

#[test]
fn a_pause_needs_a_confirmation_and_the_command_and_the_console_name_who_holds_a_change_up() {
    let cluster = Cluster::of(&manifest(2, "keepOrder: true, groups: [0], writeQueues: 1"));
    await_list(&cluster, &json!({"broker-0": 1}));
    let read = || {
        cluster.json(&[
            "consume",
            "t",
            "--group=billing",
            "--from=first",
            "--no-follow",
        ])
    };
    cluster.admin("group create billing");
    cluster.admin("send t read");
    read();
    cluster.admin("send t unread");
    let change = "topic scale t --brokers broker-0,broker-1 -q 2";
    assert_eq!(
        cluster.admin(&format!("{change} --dry-run"))["pausesRemoting"],
        true
    );
    cluster.assert_refused(change, "pass --yes");
    cluster.assert_refused("topic scale t --brokers absent --yes", "absent");
    let words: Vec<_> = change.split(' ').chain(["--yes", "-ojson"]).collect();
    let mut command = Running::start(&cluster.args(&words));
    let mut progress = std::iter::repeat_with(|| command.json());
    let draining = progress.find(|it| it["phase"] == "Draining").unwrap();
    assert_eq!(
        draining["blockers"],
        json!([{"group": "billing", "messages": 1}])
    );

    let (_console, at) = serve(
        &["console", "-n", &cluster.name_server, "--allow-changes"],
        FREE,
    );
    let (_, page) = http(&at, "GET /topics/t", "", "");
    assert!(
        page.contains("Draining") && page.contains("billing: 1"),
        "{page}"
    );
    cluster.assert_refused("topic alter t --remove-attribute keep.order", "billing");
    cluster.admin("topic scale t --give-up billing");
    assert_eq!(
        progress.find(|it| it["phase"] == "Stable").unwrap()["version"],
        2
    );
    assert_eq!(read().len(), 1);

    let edit = "/topics/t/edit?writeQueues=3";
    assert!(http(&at, &format!("GET {edit}"), "", "").1.contains("35 s"));
    let post = |word| {
        http(
            &at,
            &format!("POST {edit}"),
            "",
            &json!({"confirm": word}).to_string(),
        )
        .0
    };
    assert_ne!(post("yes"), 200);
    assert_eq!(post("t"), 200);
    await_list(&cluster, &json!({"broker-0": 3, "broker-1": 3}));
    cluster.admin("group create late");
    cluster.json(&["consume", "t", "--group=late", "--from=first", "--max=1"]);
    let said = cluster.text(&["topic", "scale", "t"]);
    assert!(said.contains("Stable; late has not finished"), "{said}");

    cluster.admin("topic create new -a keep.order=true");
    let progress = cluster.json(&["topic", "scale", "new", "-q3", "--yes"]);
    assert_eq!(progress.last().unwrap()["queues"]["broker-1"], 3);
}

#[test]
fn up_changes_a_fixed_list_only_when_the_topic_is_edited() {
    let restart = |mut cluster: Cluster, groups, topic| {
        assert!(cluster.process.terminate().success());
        let file = write(cluster.dir.path(), "cluster.yaml", &manifest(groups, topic));
        let data = format!("--data={}", cluster.dir.path().join("data").display());
        cluster.process =
            Running::start(&["up", &file, "--ports=free", "--no-console", "-ojson", &data]);
        text(&cluster.process.json(), "/nameServers/0/address")
            .clone_into(&mut cluster.name_server);
        cluster
    };
    let cluster = Cluster::of(&manifest(1, "keepOrder: true"));
    await_list(&cluster, &json!({"broker-0": 8}));
    let cluster = restart(cluster, 2, "");
    assert!(!cluster.text(&["topic", "route", "t"]).contains("broker-1"));
    let cluster = restart(
        cluster,
        2,
        "keepOrder: true, allowPause: true, groups: [1], writeQueues: 4, readQueues: 4",
    );
    await_list(&cluster, &json!({"broker-1": 4}));
    let cluster = restart(cluster, 2, "keepOrder: false");
    cluster.assert_refused("topic scale t", "does not keep its order");
    cluster.admin("send t hello --broker-group broker-0 --queue 7");
    let cluster = restart(
        cluster,
        2,
        "keepOrder: true, allowPause: true, writeQueues: 2",
    );
    await_list(&cluster, &json!({"broker-0": 2, "broker-1": 2}));
    restart(cluster, 1, "")
        .process
        .said("the keys of broker-1 cannot be sent");
}
