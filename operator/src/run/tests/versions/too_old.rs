//! A cluster from before 0.5.0 is left as it runs, until it has been upgraded to 0.5.0 or stopped.

use super::*;
use crate::run::{Edit, Preview, preview};
use kube::runtime::reflector::ObjectRef;
use rmq_operator_api::Topic;

/// A cluster with every kind of server, as the operator of 0.5.0 leaves it with this spec.
async fn running(spec: &Value) -> World {
    let mut world = World::new();
    world.edit(&json!({
        "nameServer": {"externalRef": [], "replicas": 1}, "proxy": {"replicas": 1},
        "security": {"internalTls": false}, "updateStrategy": {"type": "OnDelete"},
    }));
    world.edit(spec);
    // No NameServer responds here, and only a cluster that hibernates gets its brokers without one.
    world.edit(&json!({"operation": {"hibernated": true}}));
    to_rest_under(&mut world, "0.5.0").await;
    world.edit(&json!({"operation": {"hibernated": false}}));
    to_rest_under(&mut world, "0.5.0").await;
    assert_eq!(replicas(&world), [1; 4]);
    world
}

async fn of_0_4_0() -> World {
    running(&json!({"version": "0.4.0"})).await
}

fn replicas(world: &World) -> Vec<i64> {
    let workloads = world.objects.values();
    workloads
        .filter(|it| it["kind"] == "StatefulSet" || it["kind"] == "Deployment")
        .map(|it| it["spec"]["replicas"].as_i64().unwrap())
        .collect()
}

/// Runs the operator of 0.6.0, which must write only statuses and events. Returns its explanation.
async fn left_as_it_runs(world: &mut World) -> String {
    let writes = to_rest_under(world, "0.6.0").await;
    let is_report = |path: &String| path.ends_with("/status") || path.contains("/events");
    assert!(writes.iter().all(is_report), "{writes:?}");
    assert_eq!(condition(world, "VersionSupported")["status"], "False");
    assert_eq!(version_reason(world), "VersionTooOld");
    assert_eq!(condition(world, "Stalled")["reason"], "VersionTooOld");
    assert_eq!(condition(world, "Stable")["status"], "False");
    let message = &condition(world, "VersionSupported")["message"];
    message.as_str().unwrap().to_owned()
}

async fn planned(world: &mut World, spec: &Value) -> Preview {
    let mut edited = world.clone();
    edited.edit(spec);
    let edit = Edit {
        cluster: stores(&edited).cluster("mq", "shop"),
        ..Edit::default()
    };
    let (client, server) = mock::pair();
    let mut found = None;
    let work = async {
        let result = Box::pin(preview(client, options(), ("mq", "shop"), edit)).await;
        found = Some(result.unwrap());
    };
    serve_all(world, server, usize::MAX, work).await;
    found.unwrap()
}

#[tokio::test]
async fn no_edit_reaches_a_cluster_of_0_4_0_and_one_event_names_the_cause_and_both_remedies() {
    let mut world = of_0_4_0().await;
    for edit in [
        json!({}),
        json!({"brokers": {"groups": 1}, "updateStrategy": {"type": "RoleAware"}}),
        json!({"version": "0.5.0"}),
        json!({"version": "0.6.0", "security": {"internalTls": true}}),
    ] {
        world.edit(&edit);
        let message = left_as_it_runs(&mut world).await;
        for part in ["runs 0.4.0", "operator of 0.5.0", "operation.hibernated"] {
            assert!(message.contains(part), "{message}");
        }
        assert_eq!(condition(&world, "ConfigApplied")["status"], "Unknown");
        assert_eq!(planned(&mut world, &edit).await.held, Some(message));
    }
    let events = world.events.iter();
    let refusals: Vec<_> = events
        .filter(|it| it["reason"] == "VersionRefused")
        .collect();
    assert_eq!(refusals.len(), 1, "{refusals:?}");
    assert_eq!(refusals[0]["type"], "Warning");
    assert!(refusals[0].to_string().contains("runs 0.4.0"));
}

#[tokio::test]
async fn a_cluster_whose_pods_are_away_for_a_moment_does_not_count_as_stopped() {
    let mut world = of_0_4_0().await;
    world.edit(&json!({"version": "0.6.0"}));
    end_pods(&mut world, "shop");
    to_rest(&mut world).await;
    assert_eq!(version_reason(&world), "VersionTooOld");
    assert_eq!(images(&world), ["rocketmq:0.4.0"; 2]);
}

#[tokio::test]
async fn a_rollout_to_0_5_0_must_have_reached_its_last_pod() {
    let mut world = of_0_4_0().await;
    let edit = json!({"version": "0.5.0"});
    assert_eq!(planned(&mut world, &edit).await.held, None);
    world.edit(&edit);
    to_rest_under(&mut world, "0.5.0").await;
    end_pods(&mut world, "shop-broker");
    to_rest_under(&mut world, "0.5.0").await;
    world.edit(&json!({"version": "0.6.0"}));
    let message = left_as_it_runs(&mut world).await;
    assert!(message.contains("shop-namesrv-0 runs 0.4.0"), "{message}");

    end_pods(&mut world, "shop-namesrv");
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(version_reason(&world), "Supported");
    assert_eq!(images(&world), ["rocketmq:0.6.0"; 2]);
}

#[tokio::test]
async fn an_image_tag_that_is_a_version_overrides_the_version_of_the_manifest() {
    let mut world = running(&json!({"version": "0.5.0", "image": {"tag": "0.4.0"}})).await;
    world.edit(&json!({"version": "0.6.0", "image": null}));
    assert!(left_as_it_runs(&mut world).await.contains("runs 0.4.0"));

    let mut world = running(&json!({"version": "0.4.0", "image": {"tag": "0.5.0"}})).await;
    assert!(left_as_it_runs(&mut world).await.contains("spec.version"));
    world.edit(&json!({"version": "0.6.0", "image": null}));
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(images(&world), ["rocketmq:0.6.0"; 2]);
}

#[tokio::test]
async fn the_version_that_a_broker_reports_counts_if_its_image_names_none() {
    let mut world = running(&json!({"version": "0.5.0", "image": {"tag": "stable"}})).await;
    let group = path(Kind::BrokerGroup, "shop-broker-1");
    world.objects.get_mut(&group).unwrap()["status"]["members"][0]["version"] = json!("0.3.0");
    world.edit(&json!({"version": "0.6.0", "image": null}));
    let message = left_as_it_runs(&mut world).await;
    assert!(message.contains("shop-broker-1-0 runs 0.3.0"), "{message}");
    assert_eq!(images(&world), ["rocketmq:stable"; 2]);
}

#[tokio::test]
async fn a_cluster_that_hibernates_first_starts_with_the_new_version_once_its_last_pod_is_gone() {
    let mut world = of_0_4_0().await;
    left_as_it_runs(&mut world).await;
    let stop = json!({"version": "0.6.0", "operation": {"hibernated": true}});
    assert_eq!(planned(&mut world, &stop).await.held, None);
    world.edit(&stop);
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(replicas(&world), [0; 4]);
    assert_eq!(version_reason(&world), "VersionTooOld");

    world.edit(&json!({"operation": {"hibernated": false}}));
    end_pods(&mut world, "shop-broker");
    left_as_it_runs(&mut world).await;
    end_pods(&mut world, "shop");
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(version_reason(&world), "Supported");
    assert_eq!(replicas(&world), [1; 4]);
    assert_eq!(images(&world), ["rocketmq:0.6.0"; 2]);
    assert_eq!(status(&world)["version"]["current"], "0.6.0");
}

#[tokio::test]
async fn a_stopped_cluster_does_not_start_again_below_0_5_0() {
    let mut world = of_0_4_0().await;
    world.edit(&json!({"operation": {"hibernated": true}}));
    to_rest_under(&mut world, "0.6.0").await;
    end_pods(&mut world, "shop");
    world.edit(&json!({"operation": {"hibernated": false}}));
    assert!(left_as_it_runs(&mut world).await.contains("spec.version"));
    assert_eq!(replicas(&world), [0; 4]);

    world.edit(&json!({"version": "0.5.0"}));
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(replicas(&world), [1; 4]);
}

#[tokio::test]
async fn a_new_cluster_below_0_5_0_is_invalid_and_gets_no_object() {
    for (spec, field) in [
        (json!({"version": "0.4.9"}), "spec.version"),
        (json!({"image": {"tag": "0.4.0"}}), "spec.image"),
    ] {
        let mut world = World::new();
        world.edit(&json!({"nameServer": {"externalRef": []}}));
        let problems = planned(&mut world, &spec).await.problems;
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert!(problems[0].to_string().starts_with(field), "{problems:?}");
        world.edit(&spec);
        to_rest(&mut world).await;
        assert_eq!(status(&world)["phase"], "Invalid");
        assert_eq!(version_reason(&world), "VersionTooOld");
        assert_eq!(world.objects.len(), 1, "{:?}", world.objects.keys());
    }
}

#[tokio::test]
async fn the_topics_of_a_cluster_of_0_4_0_wait_and_its_operations_fail() {
    let mut world = of_0_4_0().await;
    for (kind, spec) in [
        (Kind::Topic, json!({"cluster": "shop"})),
        (
            Kind::Operation,
            json!({"cluster": "shop", "type": "Restart"}),
        ),
    ] {
        let object = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": kind.to_string(),
            "metadata": {"name": "one"}, "spec": spec,
        });
        world.put(&path(kind, "one"), object);
    }
    let (client, server) = mock::pair();
    let context = context(client, &world);
    let topic = context
        .stores
        .topics
        .get(&ObjectRef::new("one").within("mq"));
    let topic: Topic = topic.unwrap().0.as_ref().unwrap().clone();
    let work = Box::pin(async {
        Box::pin(topic.reconcile(&context)).await.unwrap();
    });
    let mut writes = serve_all(&mut world, server, usize::MAX, work).await;
    writes.extend(look_at_operation(&mut world, "one").await);
    assert!(
        writes.iter().all(|path| path.ends_with("/one/status")),
        "{writes:?}"
    );
    for kind in [Kind::Topic, Kind::Operation] {
        let conditions = &world.objects[&path(kind, "one")]["status"]["conditions"];
        let mut conditions = conditions.as_array().unwrap().iter();
        let ready = conditions.find(|it| it["type"] == "Ready").unwrap();
        assert_eq!(ready["status"], "False", "{kind}");
        assert_eq!(ready["reason"], "VersionTooOld", "{kind}");
    }
    let operation = &world.objects[&path(Kind::Operation, "one")];
    assert_eq!(operation["status"]["phase"], "Failed");
}

#[tokio::test]
async fn a_cluster_of_0_4_0_can_be_deleted() {
    let mut world = of_0_4_0().await;
    left_as_it_runs(&mut world).await;
    let cluster = path(Kind::RocketMQCluster, "shop");
    assert_ne!(world.objects[&cluster]["metadata"]["finalizers"], json!([]));
    let deletion = json!({
        "metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"},
        "spec": {"deletionPolicy": {"protect": false}},
    });
    world.put(&cluster, deletion);
    pass(&mut world, usize::MAX).await;
    assert_eq!(world.objects[&cluster]["metadata"]["finalizers"], json!([]));
}

#[tokio::test]
async fn the_records_that_earlier_operators_left_on_a_stopped_cluster_still_count() {
    let mut world = World::new();
    world.edit(&json!({
        "version": "0.1.0", "controller": {"replicas": 1}, "operation": {"hibernated": true},
        "brokers": {"replicasPerGroup": 1}, "security": {"internalTls": false},
    }));
    to_rest_under(&mut world, "0.1.0").await;
    let formats = r#"{"format":2,"images":[["rocketmq:early",1],["rocketmq:0.1.0",2]]}"#;
    let controllers = path(Kind::StatefulSet, "shop-controller");
    let annotations = json!({"rocketmq.rs/state-format": formats});
    world.put(
        &controllers,
        json!({"metadata": {"annotations": annotations}}),
    );
    let cluster = path(Kind::RocketMQCluster, "shop");
    world.objects.get_mut(&cluster).unwrap()["status"] = json!({
        "phase": "Hibernated", "operatorVersion": "0.1.0", "version": {"current": "0.1.0"},
        "controllers": {"desired": 3, "ready": 0},
        "conditions": [{
            "type": "Secured", "status": "False", "reason": "UnsupportedImage", "message": "",
            "lastTransitionTime": "2020-01-01T00:00:00Z",
        }],
    });
    world.edit(&json!({
        "version": "0.6.0", "controller": null, "image": {"tag": "early"},
    }));
    to_rest(&mut world).await;
    let refusal = condition(&world, "Stalled")["message"].to_string();
    assert!(refusal.contains("rocketmq:early cannot read"), "{refusal}");
    let secured_since = &condition(&world, "Secured")["lastTransitionTime"];
    assert_eq!(secured_since, "2020-01-01T00:00:00Z");

    world.edit(&json!({"image": null, "operation": {"hibernated": false}}));
    to_rest(&mut world).await;
    assert_eq!(world.objects[&controllers]["spec"]["replicas"], 3);
    assert_eq!(images(&world), ["rocketmq:0.6.0"; 2]);
}
