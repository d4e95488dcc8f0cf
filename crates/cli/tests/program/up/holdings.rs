//! Fewer queues, fewer groups and deletions, while messages are unread.

use super::{data, text};
use crate::cluster::Cluster;
use crate::program::{Running, run, write};
use rmq_admin::{Scope, TopicChange};
use serde_json::{Value, json};
use tempfile::TempDir;

fn manifest(groups: u32, queues: u32) -> String {
    let head = "apiVersion: rocketmq.rs/v1alpha1\nkind:";
    format!(
        "{head} RocketMQCluster\nmetadata: {{name: s}}\nspec: {{version: 0.1.0, nameServer: {{replicas: 1}}, \
         brokers: {{groups: {groups}, replicasPerGroup: 0, config: {{mappedFileSizeCommitLog: '8388608'}}}}}}\n\
         ---\n{head} Topic\nmetadata: {{name: t}}\n\
         spec: {{cluster: s, readQueues: {queues}, writeQueues: {queues}}}\n"
    )
}

#[test]
fn hiding_messages_needs_a_confirmation_and_the_status_then_names_them() {
    let cluster = Cluster::of(&manifest(1, 4));
    cluster.admin("send t hello --queue 2");
    cluster.admin("topic alter t -q 3");
    let held = "1 message of t that no consumer group reads";
    cluster.assert_refused("topic alter t -q 2", held);
    cluster.assert_refused("topic alter t --perm w", held);
    assert_eq!(
        cluster.admin("topic alter t -q 2 --dry-run")["needsConfirmation"],
        true
    );
    assert_eq!(cluster.admin("topic delete t --dry-run")["summary"], held);
    assert_eq!(cluster.admin("holdings t --queue 1")["clear"], true);
    assert_eq!(cluster.admin("status")["warnings"], Value::Null);
    cluster.admin("topic alter t -q 2 --yes");
    let status = cluster.admin("status");
    assert!(text(&status, "/warnings/0").contains("topic t has messages hidden"));
    assert_eq!(cluster.admin("holdings")["summary"], held);
    cluster.admin("topic delete t");
    assert_eq!(cluster.admin("holdings")["clear"], true);
}

#[test]
fn a_smaller_manifest_keeps_unread_queues_readable_and_names_what_a_removed_group_held() {
    let (dir, files) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let start = |groups, queues| {
        let file = write(files.path(), "all.yaml", &manifest(groups, queues));
        let mut up = Running::start(&[
            "up",
            &file,
            "--ports=free",
            "--no-console",
            "-ojson",
            "--data",
            data(&dir),
        ]);
        (up.json(), up)
    };
    let admin = |report: &Value, words: &str| -> Value {
        let line = format!(
            "admin -n {} -ojson {words}",
            text(report, "/nameServers/0/address")
        );
        serde_json::from_slice(&run(&line.split(' ').collect::<Vec<_>>()).stdout).unwrap()
    };
    let (report, up) = start(2, 4);
    admin(&report, "send t a --queue 3 --broker-group broker-0");
    admin(&report, "send t b --queue 0 --broker-group broker-1");
    assert!(up.terminate().success());
    let (report, mut up) = start(1, 2);
    let route = &admin(&report, "topic route t")["brokers"][0];
    assert_eq!(
        [&route["readQueues"], &route["writeQueues"]],
        [&json!(4), &json!(2)]
    );
    up.said("broker-1 was not drained: it held 1 message of t");
    up.said("4 read queues, because consumers would no longer reach 1 message of t");

    // As if that message had arrived between a check and its change.
    let (client, topic) = (super::admin(&report), "t".parse().unwrap());
    let change = TopicChange {
        read_queues: Some(2),
        ..TopicChange::default()
    };
    super::runtime().block_on(async {
        let applied = client
            .alter_topic(&topic, &change, &Scope::OnlyCluster)
            .await
            .unwrap();
        assert_eq!(
            client.reopen_hidden(&topic, &change, &applied).await.len(),
            1
        );
    });
    assert_eq!(
        admin(&report, "topic route t")["brokers"][0]["readQueues"],
        4
    );
}

#[test]
#[cfg(target_os = "linux")]
fn a_script_that_is_started_from_a_terminal_deletes_unread_messages_without_a_prompt() {
    let cluster = Cluster::of(&manifest(1, 1));
    cluster.admin("group create g");
    cluster.admin("send t read");
    cluster.admin("send t unread");
    cluster.admin("consume t -g g --from first --max 1");
    for words in ["group delete g -i", "topic delete t --interactive"] {
        let shown = cluster.at_terminal(words, "no\n").unwrap_err();
        assert!(shown.contains("gives up 1 "), "{shown}");
        cluster.assert_refused(words, "nothing was changed");
    }
    let shown = cluster.at_terminal("group delete g", "no\n").unwrap();
    assert!(shown.contains("giving up 1 "), "{shown}");
    assert_eq!(cluster.admin("holdings t")["clear"], false);
    cluster
        .at_terminal("topic delete t -o json >file", "no\n")
        .unwrap();
    let printed = std::fs::read_to_string(cluster.dir.path().join("file")).unwrap();
    assert!(printed.parse::<Value>().unwrap().is_object());
    assert_eq!(cluster.admin("holdings")["clear"], true);
    cluster.admin("group create g");
    cluster.admin("group delete g --yes");
}
