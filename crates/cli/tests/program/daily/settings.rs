//! The settings of topics and consumer groups: changing them, and exporting them.

use super::two_groups;
use crate::cluster::{Cluster, assert_success};
use serde_json::json;

#[test]
fn a_change_of_queues_shows_the_new_settings_beside_the_old_ones() {
    let cluster = Cluster::start();
    cluster.admin("topic create orders -q 4");
    let both = "8 read and 8 write queues, rw; previously 4 read and 4 write queues, rw";
    let planned = cluster.text(&["topic", "alter", "orders", "-q8", "--dry-run"]);
    assert!(planned.contains(&format!("planned: {both}")), "{planned}");
    let planned = cluster.admin("topic alter orders -q8 --dry-run");
    assert_eq!(
        planned,
        json!({"topic": "orders", "removedMessages": 0, "needsConfirmation": false, "brokers": []})
    );
    let changed = cluster.text(&["topic", "alter", "orders", "-q8"]);
    assert!(changed.contains(&format!("changed: {both}")), "{changed}");
}

#[test]
fn a_dry_run_warns_of_exactly_the_attributes_that_the_broker_then_refuses() {
    let cluster = Cluster::start();
    cluster.admin("topic create orders -q 1");
    for (attribute, is_refused) in [
        ("bogus=1", true),
        ("message.type=XX", true),
        ("queue.type=SimpleCQ", true),
        ("reserve.time=-2", true),
        ("keep.order=false", true),
        ("message.type=FIFO", false),
        ("reserve.time=-1", false),
        ("retention=36h", false),
        ("keep.order=true", false),
    ] {
        let alter = |flag| cluster.output(&["topic", "alter", "orders", "-a", attribute, flag]);
        let planned = alter("--dry-run");
        assert_success(&planned);
        let warns = String::from_utf8_lossy(&planned.stderr).contains("expect brokers to refuse");
        assert_eq!(warns, is_refused, "{attribute}");
        assert_eq!(alter("--yes").status.success(), !is_refused, "{attribute}");
    }
}

#[test]
fn an_export_names_the_settings_that_its_objects_do_not_carry() {
    let cluster = Cluster::start();
    for words in [
        "topic create listed --ordered",
        "topic create reserved -a reserve.time=100",
        "topic create carried --fifo --retention 36h -a keep.order=true",
        "group create billing --patience 26h --mode pop",
    ] {
        cluster.admin(words);
    }
    let output = cluster.output(&["export", "--name", "shop"]);
    assert_success(&output);
    let note = |topic: &str, setting: &str| {
        format!(
            "note: the object of topic {topic} has no field for these settings, so they are not exported: {setting}\n"
        )
    };
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        note("listed", "ordered=true") + &note("reserved", "reserve.time=100")
    );
}

#[test]
fn an_export_gives_a_new_cluster_the_same_topics_and_groups() {
    let mut old = two_groups();
    for words in [
        "topic create Orders_EU -q 3 --fifo --retention 36h",
        "topic create audit -q 1 --perm r -b b",
        "topic create chats --lite --lite-expiry 12h",
        "group create billing --retries 2 --retry-delays 10s,1m --patience 26h --mode pop",
        "group create agents --lite-parent chats",
    ] {
        old.admin(words);
    }
    let objects = old.text(&["export", "--name", "shop"]);
    for setting in ["retention: 36h", "patience: 26h", "groups:"] {
        assert!(objects.contains(setting), "{objects}");
    }
    assert_eq!(
        old.admin("export --name shop -g billing")["spec"]["retryMaxTimes"],
        2
    );
    old.assert_refused("export --name shop -t audti", "does not exist");

    let head = super::REPLICATED.split_once("controller:").unwrap().0;
    let brokers = "brokers: {groups: 2, replicasPerGroup: 0}";
    let new = Cluster::of(&format!("{head}{brokers}\n---\n{objects}"));
    assert_eq!(new.text(&["export", "--name", "shop"]), objects);

    old.brokers.pop().unwrap().kill();
    let refusal = old.refusal(&["export", "--name", "shop"]);
    assert!(refusal.contains("cannot read broker group b"), "{refusal}");
}
