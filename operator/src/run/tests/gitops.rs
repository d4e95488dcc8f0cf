//! Manifests that are applied again or restored from a backup, and what Helm, Flux and Argo CD read of them.

use super::*;

const NAME: &str = "once-x7k2q";
const RESTART: &str = "rocketmq.rs/restart";

/// Creates the operation [`NAME`], with the status that the API server gives it.
fn create(world: &mut World, metadata: &Value, spec: Value) -> String {
    let definitions = rmq_operator_api::crd::all();
    let definition = definitions
        .iter()
        .find(|it| it.spec.names.kind == "Operation");
    let schema = json!(definition.unwrap().spec.versions[0].schema);
    let mut object = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Operation",
        "metadata": metadata,
        "spec": {"cluster": "shop", "type": "Restart"},
        "status": schema["openAPIV3Schema"]["properties"]["status"]["default"],
    });
    object["metadata"]["name"] = json!(NAME);
    merge(&mut object["spec"], spec);
    let at = path(Kind::Operation, NAME);
    world.put(&at, object);
    at
}

async fn finish_long_ago(world: &mut World, at: &str, phase: &str) {
    let status = json!({"phase": phase, "finishedAt": "2020-01-01T00:00:00Z"});
    world.put(at, json!({"status": status}));
    look_at_operation(world, NAME).await;
}

fn stalled<'a>(world: &'a World, at: &str) -> Option<&'a str> {
    let mut all = world.objects[at]["status"]["conditions"].as_array()?.iter();
    all.find(|it| it["type"] == "Stalled" && it["status"] == "True")?["reason"].as_str()
}

#[tokio::test]
async fn only_an_operation_with_a_generated_name_expires() {
    for (metadata, stays) in [
        (json!({}), true),
        (json!({"generateName": NAME}), true),
        (json!({"generateName": "once-"}), false),
    ] {
        let mut world = World::new();
        let at = create(&mut world, &metadata, json!({}));
        finish_long_ago(&mut world, &at, "Succeeded").await;
        assert_eq!(world.objects.contains_key(&at), stays, "{metadata}");
        if stays {
            assert_eq!(look_at_operation(&mut world, NAME).await, [""; 0]);
        }
    }
}

#[tokio::test]
async fn a_finished_operation_that_is_restored_without_its_status_does_not_run_again() {
    for phase in ["Succeeded", "Failed"] {
        let mut world = World::new();
        let at = create(
            &mut world,
            &json!({}),
            json!({"ttlAfterFinished": "876000h"}),
        );
        finish_long_ago(&mut world, &at, phase).await;
        let mut saved = world.objects.remove(&at).unwrap();
        saved["metadata"]["uid"] = json!("restored");
        create(&mut world, &saved["metadata"], json!({}));
        let writes = look_at_operation(&mut world, NAME).await;
        assert_eq!(writes, [format!("{at}/status")]);
        assert_eq!(world.objects[&at]["status"]["phase"], phase);
    }
}

#[tokio::test]
async fn applying_the_manifest_after_a_restart_operation_restarts_nothing() {
    let mut world = World::new();
    let cluster = path(Kind::RocketMQCluster, "shop");
    let manifest = json!({"metadata": {"annotations": {RESTART: "1"}}});
    let token = async |world: &mut World| {
        to_rest(world).await;
        let set = &world.objects[&path(Kind::StatefulSet, "shop-broker-0")];
        set["spec"]["template"]["metadata"]["annotations"][RESTART].clone()
    };
    world.put(&cluster, manifest.clone());
    assert_eq!(token(&mut world).await, "1");
    create(&mut world, &json!({}), json!({}));
    look_at_operation(&mut world, NAME).await;
    let restarted = token(&mut world).await;
    assert_ne!(restarted, "1");
    world.put(&cluster, manifest);
    assert_eq!(token(&mut world).await, restarted);
}

#[tokio::test]
async fn an_operation_without_a_target_is_stalled_at_once() {
    let mut world = World::new();
    let at = create(&mut world, &json!({}), json!({"group": 7}));
    look_at_operation(&mut world, NAME).await;
    assert_eq!(stalled(&world, &at), Some("Failing"));
}

#[tokio::test]
async fn a_refused_topic_is_stalled_and_one_that_waits_for_its_cluster_is_not() {
    for (cluster, expected) in [("shop", Some("InvalidSpec")), ("later", None)] {
        let mut world = World::new();
        let at = path(Kind::Topic, "second");
        let topic = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Topic",
            "metadata": {"name": "second"}, "spec": {"cluster": cluster, "topic": "no name"},
        });
        world.put(&at, topic);
        foreign::look_at_second(&mut world).await;
        assert_eq!(stalled(&world, &at), expected);
    }
}

#[tokio::test]
async fn an_invalid_cluster_is_stalled_until_it_is_corrected() {
    let mut world = World::new();
    let at = path(Kind::RocketMQCluster, "shop");
    for (size, expected) in [("0", Some("InvalidSpec")), ("1Gi", None)] {
        world.edit(&json!({"brokers": {"storage": {"size": size}}}));
        to_rest(&mut world).await;
        assert_eq!(stalled(&world, &at), expected);
    }
}

#[test]
fn the_default_status_is_read_as_no_status() {
    let mut world = World::new();
    let status = json!({"observedGeneration": -1, "failoverCount": 0});
    world.put(
        &path(Kind::RocketMQCluster, "shop"),
        json!({"status": status}),
    );
    assert_eq!(stores(&world).cluster("mq", "shop").unwrap().status, None);
}

#[tokio::test]
async fn a_stalled_user_does_not_count_as_ready() {
    let mut world = World::new();
    let user = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "User",
        "metadata": {"name": "app"}, "spec": {"cluster": "shop"},
        "status": {"conditions": [{"type": "Stalled", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}]},
    });
    world.put(&path(Kind::User, "app"), user);
    let context = &context(mock::pair().0, &world);
    let cluster = &context.stores.cluster("mq", "shop").unwrap();
    let handle = crate::live::objects::ClusterHandle { context, cluster };
    let unready = crate::live::accounts::first_unready(handle);
    assert_eq!(unready.as_deref(), Some("User app"));
}

#[tokio::test]
async fn an_operation_that_failed_under_an_earlier_release_is_stalled() {
    let mut world = World::new();
    let at = create(&mut world, &json!({}), json!({"group": 7}));
    look_at_operation(&mut world, NAME).await;
    let ready = world.objects[&at]["status"]["conditions"][0].clone();
    world.put(&at, json!({"status": {"conditions": [ready]}}));
    look_at_operation(&mut world, NAME).await;
    assert_eq!(stalled(&world, &at), Some("Failing"));
    assert_eq!(look_at_operation(&mut world, NAME).await, [""; 0]);
}
