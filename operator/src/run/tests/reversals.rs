//! An autoscaler that changes its mind.

use super::brokers::Scene;
use super::*;

const CLAIM: &str = "data-shop-broker-1-0";

async fn running(retain: &str) -> Scene {
    let mut scene = Scene::new("Internal").await;
    let storage = json!({"brokers": {"storage": {"retainPolicy": retain}}});
    scene.world.edit(&storage);
    scene.settle().await;
    scene
}

fn scale(scene: &mut Scene, groups: i32) {
    scene.world.edit(&json!({"brokers": {"groups": groups}}));
}

fn second_group() -> String {
    path(Kind::BrokerGroup, "shop-broker-1")
}

#[tokio::test]
async fn a_removal_that_is_reversed_after_any_pass_ends_with_an_open_group() {
    for retain in ["Retain", "Delete"] {
        let mut scene = running(retain).await;
        scene.brokers[1].left = 2;
        scale(&mut scene, 1);
        while scene.pass(usize::MAX).await.is_some() {
            let mut reversed = scene.clone();
            scale(&mut reversed, 2);
            reversed.settle().await;
            reversed.assert_stable();
            assert!(reversed.brokers[1].takes_sends());
            assert_eq!(reversed.group_status(1)["drain"], Value::Null);
        }
    }
}

/// The controllers forget a group only when it is removed, and elect no empty member of a group that they know.
#[tokio::test]
async fn a_group_whose_volumes_are_being_deleted_is_removed_before_it_comes_back() {
    for policy in ["WaitConsumed", "Force"] {
        let mut scene = running("Delete").await;
        scene.world.edit(&json!({"scaleIn": {"policy": policy}}));
        scale(&mut scene, 1);
        let claim = path(Kind::PersistentVolumeClaim, CLAIM);
        while scene.world.objects.contains_key(&claim) {
            scene.pass(usize::MAX).await.unwrap();
        }
        scale(&mut scene, 2);
        scene.pass(usize::MAX).await;
        assert!(
            !scene.world.objects.contains_key(&second_group()),
            "{policy}"
        );
        scene.settle().await;
        assert!(scene.brokers[1].takes_sends());
    }
}

/// Otherwise the next removal would count its quiet period from the earlier one.
#[tokio::test]
async fn a_group_reopens_only_after_its_status_has_forgotten_the_drain() {
    let mut scene = running("Retain").await;
    scene.world.edit(&json!({"scaleIn": {"quietPeriod": "1h"}}));
    scale(&mut scene, 1);
    scene.settle().await;
    scale(&mut scene, 2);
    let writes = scene.clone().pass(usize::MAX).await.unwrap();
    let status = format!("{}/status", second_group());
    let before = writes.iter().position(|it| *it == status).unwrap();
    scene.pass(before + 1).await;
    assert_eq!(scene.group_status(1)["drain"], Value::Null);
    assert!(!scene.brokers[1].takes_sends());
}

#[tokio::test]
async fn a_group_that_cannot_start_on_its_drained_volume_is_removed_again() {
    let mut scene = running("Retain").await;
    scale(&mut scene, 1);
    scene.settle().await;
    let created =
        |year: u32| json!({"metadata": {"creationTimestamp": format!("{year}-01-01T00:00:00Z")}});
    scene
        .world
        .put(&path(Kind::PersistentVolumeClaim, CLAIM), created(2020));
    scale(&mut scene, 2);
    // These passes start no pod.
    to_rest(&mut scene.world).await;
    scene.world.put(&second_group(), created(2021));
    scale(&mut scene, 1);
    to_rest(&mut scene.world).await;
    assert!(!scene.world.objects.contains_key(&second_group()));
}

/// An autoscaler multiplies the load by the number of pods that it selects, and takes that as the number of groups.
#[tokio::test]
async fn the_selector_for_autoscalers_matches_only_masters() {
    let scene = running("Retain").await;
    let selector = scene.status()["selector"].as_str().unwrap();
    assert!(selector.contains("rocketmq.rs/role=master"), "{selector}");
    let pod = &scene.world.objects[&path(Kind::Pod, "shop-broker-0-0")];
    for (key, value) in selector.split(',').filter_map(|term| term.split_once('=')) {
        assert_eq!(pod["metadata"]["labels"][key], value);
    }
}
