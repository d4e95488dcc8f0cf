//! `rocketmq archive` on archives in a folder, as a user types it.

mod bucket;
mod replay;

use crate::program::{refusal, run};
use bucket::{Archive, BEGIN, Stored, damage, order};
use serde_json::{Value, json};

const MANIFEST: &str = "\
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata: {name: shop}
spec: {version: 0.2.0, brokers: {groups: 2}}
";

/// Whether it succeeded, its standard output and its standard error.
fn said(args: &[&str]) -> (bool, String, String) {
    let output = run(args);
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (
        output.status.success(),
        text(output.stdout),
        text(output.stderr),
    )
}

/// The lines of `-o json`, from a run that must end as `succeeds` says.
#[track_caller]
fn json(args: &[&str], succeeds: bool) -> Vec<Value> {
    let (succeeded, out, error) = said(&[args, &["-o", "json"]].concat());
    assert_eq!(succeeded, succeeds, "{out}{error}");
    let lines = out.lines();
    lines.map(|it| serde_json::from_str(it).unwrap()).collect()
}

#[tokio::test]
async fn list_finds_the_clusters_and_names_gaps_and_missing_groups_in_harmless_text() {
    let archive = Archive::new();
    assert!(refusal(&archive.args(&["list"])).contains("holds no archive"));
    assert!(refusal(&["archive", "list"]).contains("--url"));
    let mut shop = archive.group("shop", "broker-0").await;
    shop.writer.note_manifest(MANIFEST.to_owned());
    shop.upload(&[order("a", 10)]).await;
    shop.writer.skip_to(4096, BEGIN + 20, "full\x1b[2J\nfake");
    shop.upload(&[order("b", 30)]).await;
    let mut bank = archive.group("bank", "broker-0").await;
    bank.upload(&[order("c", 40)]).await;

    let listed = json(&archive.args(&["list"]), true);
    assert_eq!(listed[0]["cluster"], "bank");
    assert_eq!(
        listed[0]["window"],
        json!({"from": BEGIN, "to": BEGIN + 40})
    );
    assert_eq!(listed[1]["missingGroups"], json!(["broker-1"]));
    assert_eq!(listed[1]["groups"][0]["gaps"][0]["to"], 4096);
    let (_, text, _) = said(&archive.args(&["list", "--cluster", "shop"]));
    assert!(text.contains(r"full\u{1b}[2J\nfake"), "{text}");
    assert!(!text.contains("bank"), "{text}");
    assert!(refusal(&archive.args(&["manifest"])).ends_with("--cluster: bank, shop"));

    damage(&bank.files("")[0]);
    let listed = json(&archive.args(&["list"]), false);
    assert_eq!(listed[0]["unreadable"][0]["group"], "broker-0");
}

#[tokio::test]
async fn verify_names_each_damaged_object_and_page_with_its_times() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    for at in 1..=260 {
        group.append(&[order("a", at)]).await;
    }
    group.publish().await;
    let verify = archive.args(&["verify"]);
    assert_eq!(json(&verify, true)[0]["objects"], 260);

    let objects = group.files("log");
    damage(&objects[4]);
    std::fs::remove_file(&objects[257]).unwrap();
    std::fs::copy(&objects[0], &objects[258]).unwrap();
    let report = json(&verify, false);
    let damaged = report[0]["damaged"].as_array().unwrap();
    assert_eq!(damaged.len(), 3);
    let causes = [(4, "checksum"), (257, "missing"), (258, "not the one")];
    for (found, (index, cause)) in damaged.iter().zip(causes) {
        assert!(objects[index].ends_with(found["key"].as_str().unwrap()));
        assert!(found["error"].as_str().unwrap().contains(cause), "{found}");
        assert_eq!(found["stored"]["to"], BEGIN + index as i64 + 1);
    }

    damage(&group.files("page")[0]);
    let page = json!({"from": BEGIN + 1, "to": BEGIN + 256});
    assert_eq!(json(&verify, false)[0]["damaged"][0]["stored"], page);
    let (_, text, _) = said(&verify);
    assert!(text.contains(".page is truncated or fails"), "{text}");
}

#[tokio::test]
async fn a_replaced_log_is_listed_and_its_shared_part_is_read_once() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    group.upload(&[order("shared", 10)]).await;
    let fork = group.writer.next();
    group.upload(&[order("rolled back", 20)]).await;
    let mut group = archive.restart("shop", "broker-0", &[0, fork], 30).await;
    group.upload(&[order("new", 40)]).await;

    let listed = json(&archive.args(&["list"]), true);
    let replaced = &listed[0]["groups"][0]["replacedLogs"];
    assert_eq!(replaced[0]["replacedAt"], BEGIN + 30);
    assert_eq!(json(&archive.args(&["verify"]), true)[0]["objects"], 3);
    let count = ["replay", "--topic=orders", "--from=first", "--dry-run"];
    assert_eq!(json(&archive.args(&count), true)[0]["messages"], 3);
}

#[tokio::test]
async fn manifest_fills_in_the_source_and_is_built_from_the_groups_if_none_is_stored() {
    let archive = Archive::new();
    let mut first = archive.group("shop", "broker-0").await;
    let mut second = archive.group("shop", "broker-1").await;
    first.upload(&[order("a", 10)]).await;
    second.upload(&[order("b", 10)]).await;

    let time = "2023-11-14T22:13:20.005Z";
    let (_, text, notes) = said(&archive.args(&["manifest", "--time", time]));
    assert!(notes.contains("holds no manifest"), "{notes}");
    let cluster = rmq_operator_api::parse_manifest(&text).unwrap();
    assert_eq!(cluster.cluster_name(), "shop");
    assert_eq!(cluster.spec.brokers.groups, 2);
    assert_eq!(cluster.spec.restore_from.unwrap().time.unwrap(), time);
    let early = archive.args(&["manifest", "--time", "2020-01-01T00:00:00Z"]);
    assert!(refusal(&early).contains("choose a time from"));

    second.writer.note_manifest(MANIFEST.to_owned());
    second.upload(&[order("c", 20)]).await;
    let printed = json(&archive.args(&["manifest", "--standby"]), true);
    assert_eq!(printed[0]["metadata"]["name"], "shop");
    let source = &printed[0]["spec"]["restoreFrom"];
    assert_eq!(source["url"], archive.url);
    assert_eq!(source["incarnation"], "first");
    assert_eq!(source["standby"], true);
}

#[tokio::test]
async fn restore_names_the_gaps_and_the_flag_that_accepts_them() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    group.upload(&[order("a", 10)]).await;
    group
        .writer
        .skip_to(1 << 20, BEGIN + 20, "the volume was full");
    group.upload(&[order("b", 30)]).await;
    let store = archive.dir.path().join("store");
    let restore = archive.args(&["restore", "--store", store.to_str().unwrap()]);
    let (succeeded, _, error) = said(&restore);
    assert!(!succeeded);
    assert!(error.contains("the volume was full"), "{error}");
    assert!(error.contains("--accept-gaps"), "{error}");
}

#[tokio::test]
async fn a_refused_restore_leaves_its_folder_as_it_was() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    group.upload(&[order("a", 10)]).await;
    let store = archive.dir.path().join("store");
    let restore = archive.args(&["restore", "--store", store.to_str().unwrap()]);
    assert!(
        refusal(&[&restore[..], &["--broker-group", "nope"]].concat()).contains("no group nope")
    );
    assert!(!store.exists());

    std::fs::create_dir_all(store.join("photos")).unwrap();
    let error = refusal(&restore);
    assert!(error.contains("photos exists"), "{error}");
    assert!(!error.contains("restoreUrl"), "{error}");
    assert_eq!(store.read_dir().unwrap().count(), 1);
}

#[tokio::test]
async fn a_directory_is_a_url_and_a_future_time_or_an_empty_replay_is_named() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    group.upload(&[order("a", 10)]).await;
    let folder = archive.url.strip_prefix("file://").unwrap();
    let listed = json(&["archive", "list", "--url", folder], true);
    assert_eq!(listed[0]["cluster"], "shop");

    let future = archive.args(&["manifest", "--time", "2999-01-01T00:00:00Z"]);
    assert!(refusal(&future).contains("in the future"));
    let misspelt = ["replay", "--topic=ordres", "--from=first", "--dry-run"];
    let (_, _, notes) = said(&archive.args(&misspelt));
    assert!(notes.contains("no message of topic ordres"), "{notes}");
}

#[tokio::test]
async fn messages_that_only_the_compacted_part_has_are_listed_verified_and_replayed() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    let other = Stored {
        topic: "other",
        ..order("dropped", 15)
    };
    group.upload(&[order("a", 10), other, order("b", 20)]).await;
    group.compact().await;
    group
        .upload(&[order("two days later", 2 * 86_400_000)])
        .await;
    assert_eq!(group.writer.head().line.start, 1 << 20);

    let listed = json(&archive.args(&["list"]), true);
    assert!(listed[0]["groups"][0]["compactedBytes"].as_u64() > Some(0));
    let verify = archive.args(&["verify"]);
    assert_eq!(json(&verify, true)[0]["objects"], 2);
    let count = |from: &str, succeeds| {
        let args = ["replay", "--topic=orders", "--dry-run", "--from", from];
        json(&archive.args(&args), succeeds)[0]["messages"].clone()
    };
    assert_eq!(count("first", true), 3);
    assert_eq!(count(&(BEGIN + 11).to_string(), true), 2);
    // The range begins before the topic's history.
    assert_eq!(count(&BEGIN.to_string(), false), 3);

    damage(&group.files("seg")[0]);
    assert_eq!(
        json(&verify, false)[0]["damaged"].as_array().unwrap().len(),
        1
    );
    assert_eq!(count("first", false), 1);
}
