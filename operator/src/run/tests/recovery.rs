//! What the operator makes of volumes and addresses that are older than the other objects.

use super::brokers::Scene;
use super::*;
use crate::live::objects::ClusterHandle;
use crate::model::{Observed, TemporaryPhase};

async fn observe(world: &mut World) -> Observed {
    let (client, server) = mock::pair();
    let context = &context(client, world);
    let cluster = &context.stores.cluster("mq", "shop").unwrap();
    let handle = ClusterHandle { context, cluster };
    let mut found = None;
    let look = Box::pin(async { found = Some(Box::pin(crate::observe::cluster(handle)).await) });
    serve_all(world, server, usize::MAX, look).await;
    found.unwrap()
}

fn put_claim(world: &mut World, ordinal: i32, annotations: &Value) {
    let name = format!("data-shop-broker-0-{ordinal}");
    let labels = json!({"rocketmq.rs/cluster": "shop", "rocketmq.rs/group": "0"});
    let claim = json!({"metadata": {"name": name, "labels": labels, "annotations": annotations}});
    world.put(&path(Kind::PersistentVolumeClaim, &name), claim);
}

#[tokio::test]
async fn a_volume_in_use_gets_a_pod_although_no_other_object_knows_its_member() {
    let mut world = World::new();
    to_rest(&mut world).await;
    world.edit(&json!({"controller": {"replicas": 1}}));
    for (mark, members, phase) in [
        ("Temporary", 2, Some(TemporaryPhase::Needed)),
        ("Member", 2, None),
        ("Kept", 1, None),
    ] {
        put_claim(&mut world, 1, &json!({"rocketmq.rs/volume-use": mark}));
        let group = &observe(&mut world).await.groups[&0];
        assert_eq!(group.members_next, Some(members), "{mark}");
        assert_eq!(group.temporary.map(|it| it.phase), phase);
    }
}

#[tokio::test]
async fn a_restored_group_whose_volume_was_opened_does_not_count_as_unused() {
    let mut world = World::new();
    to_rest(&mut world).await;
    put_claim(&mut world, 0, &json!({}));
    assert!(observe(&mut world).await.groups[&0].is_unused());
    put_claim(&mut world, 0, &json!({"rocketmq.rs/drained": "false"}));
    assert!(!observe(&mut world).await.groups[&0].is_unused());
}

#[tokio::test]
async fn an_address_is_dead_once_no_service_has_it() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    let renumbered = json!({"spec": {"clusterIP": "127.0.0.9"}});
    scene
        .world
        .put(&path(Kind::Service, "shop-broker-0-0"), renumbered);
    let groups = observe(&mut scene.world).await.groups;
    assert!(groups[&0].has_dead_address(0));
    assert!(!groups[&1].has_dead_address(0));
}

#[tokio::test]
async fn the_address_of_a_load_balancer_that_is_being_left_is_not_dead() {
    let mut scene = Scene::new("LoadBalancer").await;
    scene.settle().await;
    for (service, ip) in [
        ("shop-broker-0-0", "127.0.0.8"),
        ("shop-broker-1-0", "127.0.0.9"),
    ] {
        let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": ip}]}}});
        scene.world.put(&path(Kind::Service, service), status);
    }
    scene.settle().await;
    scene.assert_stable();
    let listener = json!({"name": "clients", "type": "Internal", "port": scene.port - 100});
    scene.world.edit(&json!({"listeners": [listener]}));
    let group = &observe(&mut scene.world).await.groups[&0];
    assert!(!group.broker(0).unwrap().has_dead_address);
}

#[tokio::test]
async fn a_master_with_a_dead_address_is_reported_until_a_person_deletes_its_pod() {
    let mut scene = Scene::new("Internal").await;
    scene
        .world
        .edit(&json!({"updateStrategy": {"type": "OnDelete"}}));
    scene.settle().await;
    let renumbered = json!({"spec": {"clusterIP": "127.0.0.8"}});
    scene
        .world
        .put(&path(Kind::Service, "shop-broker-0-0"), renumbered);
    scene.settle().await;
    assert_eq!(
        scene.status()["groups"]["writable"],
        1,
        "{}",
        scene.status()
    );
    assert_eq!(scene.condition("Ready")["reason"], "GroupNotWritable");
    for kind in ["Ready", "Degraded", "Reconciling"] {
        let message = scene.condition(kind)["message"].to_string();
        assert!(message.contains("shop-broker-0-0 advertises"), "{message}");
    }
    scene.world.delete(&path(Kind::Pod, "shop-broker-0-0"));
    scene.settle().await;
    scene.assert_stable();
}
