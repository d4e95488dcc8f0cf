//! An operator that is upgraded under a cluster of the last release, or of an earlier one.

mod too_old;

use super::*;

const SETS: [&str; 2] = ["shop-broker-0", "shop-broker-1"];

/// As [`to_rest`], by an operator of this version, while pods come.
async fn to_rest_under(world: &mut World, version: &str) -> Vec<String> {
    let options = Arc::new(OperatorOptions {
        version: version.to_owned(),
        ..options()
    });
    let mut all = Vec::new();
    for _ in 0..PASSES_MAX {
        make_pods(world);
        let ((client, server), metrics) = (mock::pair(), Metrics::new().unwrap());
        let context = Context::new(client, stores(world), metrics, Arc::clone(&options));
        let cluster = context.stores.cluster("mq", "shop").unwrap();
        let reconcile = Box::pin(async {
            cluster.reconcile(&context).await.unwrap();
        });
        let writes = serve_all(world, server, usize::MAX, reconcile).await;
        if writes.is_empty() {
            return all;
        }
        all.extend(writes);
    }
    panic!("still written after {PASSES_MAX} passes: {all:?}");
}

fn status(world: &World) -> &Value {
    &world.objects[&path(Kind::RocketMQCluster, "shop")]["status"]
}

fn condition<'a>(world: &'a World, kind: &str) -> &'a Value {
    let mut conditions = status(world)["conditions"].as_array().unwrap().iter();
    let found = conditions.find(|it| it["type"] == kind);
    found.unwrap_or(&Value::Null)
}

fn version_reason(world: &World) -> &Value {
    &condition(world, "VersionSupported")["reason"]
}

/// Deletes the pods whose names begin so. Their StatefulSets then create them again, unless they are stopped.
fn end_pods(world: &mut World, name: &str) {
    let prefix = path(Kind::Pod, name);
    world.objects.retain(|at, _| !at.starts_with(&prefix));
}

fn images(world: &World) -> [&Value; 2] {
    SETS.map(|name| {
        let set = &world.objects[&path(Kind::StatefulSet, name)];
        &set["spec"]["template"]["spec"]["containers"][0]["image"]
    })
}

#[tokio::test]
async fn an_upgraded_operator_writes_nothing_but_the_status_of_an_earlier_cluster() {
    let mut world = World::new();
    to_rest_under(&mut world, "0.5.0").await;
    let writes = to_rest_under(&mut world, "0.6.0").await;
    let others = writes.iter().filter(|path| !path.ends_with("/status"));
    assert_eq!(others.count(), 0, "{writes:?}");
    assert_eq!(status(&world)["operatorVersion"], "0.6.0");
    assert_eq!(status(&world)["version"]["current"], "0.5.0");
    assert_eq!(version_reason(&world), "Supported");
    assert_eq!(images(&world), ["rocketmq:0.5.0"; 2]);
}

#[tokio::test]
async fn a_new_version_reaches_the_pod_templates_once_the_operator_has_it_too() {
    let mut world = World::new();
    to_rest_under(&mut world, "0.5.0").await;
    world.edit(&json!({"version": "0.6.0"}));
    to_rest_under(&mut world, "0.5.0").await;
    assert_eq!(version_reason(&world), "UnknownVersion");
    assert_eq!(images(&world), ["rocketmq:0.5.0"; 2]);
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(version_reason(&world), "Supported");
    assert_eq!(images(&world), ["rocketmq:0.6.0"; 2]);
}

#[tokio::test]
async fn a_cluster_goes_back_to_the_last_release_by_its_image_and_no_further() {
    let mut world = World::new();
    world.edit(&json!({"version": "0.6.0"}));
    to_rest_under(&mut world, "0.6.0").await;
    world.edit(&json!({"image": {"tag": "0.4.0"}}));
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(version_reason(&world), "VersionTooOld");
    assert_eq!(images(&world), ["rocketmq:0.6.0"; 2]);

    world.edit(&json!({"image": {"tag": "0.5.0"}}));
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(images(&world), ["rocketmq:0.5.0"; 2]);
    end_pods(&mut world, "shop");
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(version_reason(&world), "Supported");

    world.edit(&json!({"image": null}));
    to_rest_under(&mut world, "0.6.0").await;
    assert_eq!(images(&world), ["rocketmq:0.6.0"; 2]);
}
