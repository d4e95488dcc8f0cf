//! A migration through whole reconciles, each by a new operator, with brokers that report what the test says.

use super::brokers::Scene;
use super::*;
use rmq_protocol::header::{CUT_OVER, GET_MIGRATION_STATUS};
use rmq_protocol::remoting::request_code::GET_BROKER_RUNTIME_INFO;

fn source() -> Value {
    json!({"nameServers": ["old.invalid:9876"], "credentialsSecret": "old"})
}

fn say(scene: &mut Scene, index: usize, phase: &str) {
    let promoted = (phase == "Completed").then_some(1000);
    let status = json!({"phase": phase, "isLeading": true, "promotedAt": promoted});
    let says = &mut scene.brokers[index].says;
    says.insert(GET_MIGRATION_STATUS, status.to_string());
    says.insert(CUT_OVER, json!({"phase": "Draining"}).to_string());
    says.insert(
        GET_BROKER_RUNTIME_INFO,
        json!({"table": {"rmqVersion": "0.5.0"}}).to_string(),
    );
}

async fn following() -> Scene {
    let mut scene = Scene::new("Internal").await;
    let spec = json!({"brokers": {"names": ["broker-a", "RaftNode00"]}, "migrateFrom": source()});
    scene.world.edit(&spec);
    say(&mut scene, 0, "Following");
    say(&mut scene, 1, "Following");
    scene.settle().await;
    scene
}

fn file(scene: &Scene) -> String {
    let files = &scene.world.objects[&path(Kind::ConfigMap, "shop-broker-1")]["data"];
    files["shop-broker-1-0.conf"].to_string()
}

fn template(scene: &Scene) -> String {
    scene.world.objects[&path(Kind::StatefulSet, "shop-broker-1")]["spec"]["template"].to_string()
}

/// One look at the `CutOver` of a group; its phase and message.
async fn cut_over(scene: &mut Scene, index: usize) -> String {
    scene.settle().await;
    let name = format!("go-{index}");
    let at = path(Kind::Operation, &name);
    let operation = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Operation", "metadata": {"name": name},
        "spec": {"cluster": "shop", "type": "CutOver", "group": index, "orderedTopics": []},
    });
    scene.world.put(&at, operation);
    look_at_operation(&mut scene.world, &name).await;
    let status = &scene.world.objects[&at]["status"];
    format!("{} {}", status["phase"], status["message"])
}

#[tokio::test]
async fn the_source_can_be_removed_only_after_the_cut_over_and_then_restarts_no_pod() {
    let mut scene = following().await;
    assert_eq!(scene.status()["phase"], "Migrating");
    assert_eq!(scene.condition("Migrated")["reason"], "SecretUnavailable");
    assert!(file(&scene).contains("brokerName=RaftNode00") && file(&scene).contains("old.invalid"));
    let first = template(&scene);
    assert!(first.contains(r#""optional":true,"secretName":"old""#));

    scene.world.edit(&json!({"migrateFrom": null}));
    scene.settle().await;
    assert_eq!(scene.status()["phase"], "Invalid");
    assert!(file(&scene).contains("old.invalid"));

    say(&mut scene, 0, "Completed");
    say(&mut scene, 1, "Completed");
    scene.settle().await;
    scene.assert_stable();
    assert!(
        !file(&scene).contains("old.invalid") && file(&scene).contains("migrateCredentialsDir")
    );
    assert_eq!((template(&scene), scene.starts()), (first, [1, 1]));
}

#[tokio::test]
async fn a_cluster_that_was_created_without_a_source_refuses_one() {
    let mut scene = Scene::new("Internal").await;
    scene.world.edit(&json!({"brokers": {"names": ["a", "b"]}}));
    scene.settle().await;
    scene.assert_stable();
    scene.world.edit(&json!({"migrateFrom": source()}));
    scene.settle().await;
    assert!(
        scene.condition("Ready")["message"]
            .to_string()
            .contains("needs empty volumes")
    );
    assert!(!file(&scene).contains("migrate") && scene.status()["migration"].is_null());
}

#[tokio::test]
async fn groups_cut_over_in_turn_and_an_aborted_cut_over_is_not_repeated() {
    let mut scene = following().await;
    let told = cut_over(&mut scene, 0).await;
    assert!(told.contains("broker-a is in phase Draining"), "{told}");
    let told = cut_over(&mut scene, 1).await;
    assert!(told.contains("waiting for Operation go-0"), "{told}");
    // Its master says Following again.
    let told = cut_over(&mut scene, 0).await;
    assert!(
        told.contains("Failed") && told.contains("aborted"),
        "{told}"
    );
    let told = cut_over(&mut scene, 1).await;
    assert!(told.contains("RaftNode00 is in phase Draining"), "{told}");
    say(&mut scene, 1, "Completed");
    let told = cut_over(&mut scene, 1).await;
    assert!(told.contains("Succeeded"), "{told}");
    let consumers = &scene.status()["migration"]["consumers"];
    assert_eq!(consumers["unknown"][0], "broker-a has not cut over");
}
