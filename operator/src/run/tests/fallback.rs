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
    assert_eq!(image(&world, "shop-broker-0-0"), "bad:0.1.0");
    assert_eq!(pass(&mut world, usize::MAX).await, [""; 0]);

    world.edit(&json!({"image": {"repository": "mended"}}));
    settle(&mut world).await;
    lose(&mut world, LOST).await;
    assert_eq!(image(&world, LOST), "mended:0.1.0");
    let set = &world.objects[&path(Kind::StatefulSet, "shop-broker-1")];
    assert_eq!(
        set["metadata"]["annotations"].get(ANNOTATION_FALLBACK),
        None
    );
}
