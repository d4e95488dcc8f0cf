//! Labels, annotations and the attributes class of PVCs.

use super::brokers::Scene;
use super::*;

fn claim_path(group: usize) -> String {
    path(
        Kind::PersistentVolumeClaim,
        &format!("data-shop-broker-{group}-0"),
    )
}

fn template<'a>(world: &'a World, set: &str) -> &'a Value {
    &world.objects[&path(Kind::StatefulSet, set)]["spec"]["volumeClaimTemplates"][0]
}

fn set_storage(scene: &mut Scene, storage: Value) {
    let at = path(Kind::RocketMQCluster, "shop");
    scene.world.objects.get_mut(&at).unwrap()["spec"]["brokers"]["storage"] = storage;
}

#[tokio::test]
async fn labels_and_annotations_reach_existing_and_future_claims_without_a_restart() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    let by_hand = json!({"metadata": {"labels": {"owner": "me"}}});
    scene.world.put(&claim_path(0), by_hand);
    let first_template = template(&scene.world, "shop-broker-0").clone();
    let first_claim = scene.world.objects[&claim_path(0)]["metadata"].clone();
    for value in ["daily", "hourly"] {
        let storage = json!({"labels": {"backup": value}, "annotations": {"note": value}});
        set_storage(&mut scene, storage);
        scene.settle().await;
        let world = &scene.world;
        for claim in [
            &world.objects[&claim_path(0)],
            template(world, "shop-broker-0"),
        ] {
            assert_eq!(claim["metadata"]["labels"]["backup"], value);
            assert_eq!(claim["metadata"]["annotations"]["note"], value);
        }
    }
    set_storage(&mut scene, json!({}));
    scene.settle().await;
    let last_claim = &scene.world.objects[&claim_path(0)]["metadata"];
    assert_eq!(last_claim["labels"], first_claim["labels"]);
    for key in ["note", "rocketmq.rs/claim-metadata"] {
        assert_eq!(last_claim["annotations"].get(key), None);
    }
    assert_eq!(last_claim["annotations"]["rocketmq.rs/drained"], "false");
    assert_eq!(*template(&scene.world, "shop-broker-0"), first_template);
    assert_eq!(scene.starts(), [1, 1]);
    scene.assert_stable();
}

#[tokio::test]
async fn controllers_and_name_servers_have_their_own_labels_from_the_start_and_after_an_edit() {
    let mut world = World::new();
    world.edit(&json!({"nameServer": {"externalRef": []}}));
    let roles = [
        ("nameServer", "shop-namesrv"),
        ("controller", "shop-controller"),
    ];
    for key in ["first", "second"] {
        for (role, _) in roles {
            world.edit(&json!({role: {"storage": {"labels": {key: role}}}}));
        }
        to_rest(&mut world).await;
        for (role, set) in roles {
            assert_eq!(template(&world, set)["metadata"]["labels"][key], role);
        }
    }
}

#[tokio::test]
async fn bound_claims_get_the_attributes_class_and_the_status_waits_for_the_driver() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    let class = |scene: &Scene, group| {
        scene.world.objects[&claim_path(group)]["spec"]["volumeAttributesClassName"].clone()
    };
    // Like the new claim of a move. Kubernetes refuses to change its spec.
    scene
        .world
        .put(&claim_path(1), json!({"status": {"phase": "Pending"}}));
    set_storage(&mut scene, json!({"attributesClass": "fast"}));
    scene.settle().await;
    assert_eq!(class(&scene, 0), "fast");
    assert_eq!(class(&scene, 1), Value::Null);

    scene
        .world
        .put(&claim_path(1), json!({"status": {"phase": "Bound"}}));
    let refused = json!({"status": {"modifyVolumeStatus": {"status": "Infeasible"}}});
    scene.world.put(&claim_path(0), refused);
    scene.settle().await;
    assert_eq!(class(&scene, 1), "fast");
    let storage = scene.condition("StorageReady");
    assert_eq!(storage["reason"], "SettingsPending");
    assert!(
        storage["message"].to_string().contains("refuses"),
        "{storage}"
    );
    assert_eq!(scene.condition("Reconciling")["status"], "True");

    for group in 0..2 {
        let done = json!({"status": {"currentVolumeAttributesClassName": "fast"}});
        scene.world.put(&claim_path(group), done);
    }
    scene.settle().await;
    scene.assert_stable();
    assert_eq!(scene.starts(), [1, 1]);
}

#[tokio::test]
async fn a_claim_of_another_storage_class_gets_the_attributes_class_unless_it_is_to_move() {
    for (class, expected) in [("standard", json!("fast")), ("other", Value::Null)] {
        let mut scene = Scene::new("Internal").await;
        set_storage(&mut scene, json!({"class": "standard"}));
        scene.settle().await;
        // As admission or a restore with a mapping of classes leaves it.
        let mapped = json!({"spec": {"storageClassName": "encrypted"}});
        scene.world.put(&claim_path(0), mapped);
        set_storage(
            &mut scene,
            json!({"class": class, "attributesClass": "fast"}),
        );
        scene.settle().await;
        let claim = &scene.world.objects[&claim_path(0)];
        assert_eq!(claim["spec"]["volumeAttributesClassName"], expected);
    }
}

#[tokio::test]
async fn a_claim_that_a_scale_in_has_left_gets_no_attributes_class_and_is_not_awaited() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    let name = "data-shop-broker-0-1";
    let at = path(Kind::PersistentVolumeClaim, name);
    let mut leftover = scene.world.objects[&claim_path(0)].clone();
    merge(
        &mut leftover,
        json!({"metadata": {"name": name, "uid": at}}),
    );
    scene.world.put(&at, leftover);
    set_storage(&mut scene, json!({"attributesClass": "fast"}));
    scene.settle().await;
    for group in 0..2 {
        let done = json!({"status": {"currentVolumeAttributesClassName": "fast"}});
        scene.world.put(&claim_path(group), done);
    }
    scene.settle().await;
    assert_eq!(
        scene.world.objects[&at]["spec"].get("volumeAttributesClassName"),
        None
    );
    scene.assert_stable();
}
