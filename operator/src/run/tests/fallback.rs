//! The StatefulSets of a rollout that has halted.

use super::*;

const LOST: &str = "shop-broker-1-0";

fn image(world: &World, pod: &str) -> Value {
    world.objects[&path(Kind::Pod, pod)]["spec"]["containers"][0]["image"].clone()
}

async fn settle(world: &mut World) {
    for _ in 0..4 {
        to_rest(world).await;
        make_pods(world);
    }
}

async fn lose(world: &mut World, pod: &str) {
    world.delete(&path(Kind::Pod, pod));
    make_pods(world);
    settle(world).await;
}

#[tokio::test]
async fn a_lost_pod_returns_with_the_image_that_works_until_the_manifest_has_another() {
    let mut world = World::new();
    settle(&mut world).await;
    let working = image(&world, LOST);
    let mut template =
        world.objects[&path(Kind::StatefulSet, "shop-broker-1")]["spec"]["template"].clone();
    template["$patch"] = json!("replace");
    let revision = json!({
        "apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": {"name": working},
        "data": {"spec": {"template": template}},
    });
    // The client escapes the name, which is the image here.
    let name = working.as_str().unwrap();
    for name in [name.to_owned(), name.replace(':', "%3A")] {
        world.put(&path(Kind::ControllerRevision, &name), revision.clone());
    }
    world.edit(&json!({"image": {"repository": "bad"}}));
    settle(&mut world).await;
    lose(&mut world, "shop-broker-0-0").await;
    lose(&mut world, LOST).await;
    assert_eq!(image(&world, LOST), working);
    assert_eq!(image(&world, "shop-broker-0-0"), "bad:0.5.0");
    assert_eq!(pass(&mut world, usize::MAX).await, [""; 0]);

    world.edit(&json!({"image": {"repository": "mended"}}));
    settle(&mut world).await;
    lose(&mut world, LOST).await;
    assert_eq!(image(&world, LOST), "mended:0.5.0");
    let set = &world.objects[&path(Kind::StatefulSet, "shop-broker-1")];
    assert_eq!(
        set["metadata"]["annotations"].get(ANNOTATION_FALLBACK),
        None
    );
}

#[tokio::test]
async fn keys_that_do_not_go_together_reach_no_file() {
    let mut world = World::new();
    settle(&mut world).await;
    let files = path(Kind::ConfigMap, "shop-broker-1");
    let before = world.objects[&files].clone();
    world.edit(&json!({"brokers": {
        "config": {"deleteWhen": "03"},
        "groupOverrides": [{"groups": [1], "config": {"traceOn": "false"}}],
    }}));
    let (client, server) = mock::pair();
    let mut options = options();
    let one_at_most = |keys: &BTreeMap<String, String>| match keys.len() {
        1 => Ok(()),
        _ => Err("they conflict".to_owned()),
    };
    options.site.keys = options.site.keys.with_checks(one_at_most, |_, _| Ok(()));
    let mut context = context(client, &world);
    context.options = Arc::new(options);
    let cluster = context.stores.cluster("mq", "shop").unwrap();
    let work = Box::pin(async {
        cluster.reconcile(&context).await.unwrap();
    });
    serve_all(&mut world, server, usize::MAX, work).await;
    assert_eq!(world.objects[&files], before);
    let status = world.objects[&path(Kind::RocketMQCluster, "shop")]["status"].to_string();
    assert!(
        status.contains("as applied to broker-1: they conflict"),
        "{status}"
    );
}
