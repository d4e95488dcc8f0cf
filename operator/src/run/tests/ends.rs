//! An operator that ends after each write in turn. No controller answers here: what rests on their words is
//! cut off in `replicas`.

use super::brokers::Scene;
use super::*;

/// Passes while pods come, until nothing is written or the operator ends; what it wrote.
async fn work(world: &mut World, writes_max: usize) -> Vec<String> {
    let mut all = Vec::new();
    for _ in 0..PASSES_MAX {
        make_pods(world);
        let writes = pass(world, writes_max - all.len()).await;
        all.extend_from_slice(&writes);
        if writes.is_empty() || all.len() == writes_max {
            return all;
        }
    }
    panic!("still written after {PASSES_MAX} passes: {all:?}");
}

/// The end to which `start` comes wherever an operator is lost.
async fn the_one_end(start: &World) -> World {
    let mut end = start.clone();
    let writes = work(&mut end, usize::MAX).await;
    for (before, last) in writes.iter().enumerate() {
        let mut world = start.clone();
        work(&mut world, before + 1).await;
        work(&mut world, usize::MAX).await;
        assert_eq!(essence(&world), essence(&end), "write {before}: {last}");
    }
    end
}

#[tokio::test]
async fn an_operator_that_ends_after_any_write_comes_to_the_same_end() {
    let end = the_one_end(&World::new()).await;
    assert!(
        end.objects
            .contains_key(&path(Kind::Pod, "shop-broker-1-0"))
    );
}

#[tokio::test]
async fn a_roll_that_is_cut_off_after_any_write_comes_to_the_same_end() {
    let mut world = World::new();
    world.edit(&json!({"image": {"repository": "bad"}}));
    work(&mut world, usize::MAX).await;
    world.edit(&json!({"image": {"repository": "good"}}));
    let end = the_one_end(&world).await;
    for name in ["shop-broker-0-0", "shop-broker-1-0"] {
        let pod = &end.objects[&path(Kind::Pod, name)];
        assert_eq!(pod["spec"]["containers"][0]["image"], "good:0.5.0");
    }
}

#[tokio::test]
async fn a_scale_in_that_is_cut_off_after_any_write_comes_to_the_same_end() {
    let mut world = World::new();
    work(&mut world, usize::MAX).await;
    world.edit(&json!({"brokers": {"groups": 1}, "scaleIn": {"policy": "Force"}}));
    let end = the_one_end(&world).await;
    assert_eq!(end.objects.keys().find(|at| at.contains("broker-1")), None);
}

#[tokio::test]
async fn a_switchover_that_is_cut_off_after_any_write_asks_one_pod_once_and_succeeds() {
    let (operation, heir) = (
        path(Kind::Operation, "move"),
        path(Kind::Pod, "shop-broker-0-1"),
    );
    // The choice, the request, the wait, the end; and the election before the next look or after it.
    for (ends_after, elected_at) in (1..=4).flat_map(|writes| [(writes, 1), (writes, 2)]) {
        let mut world = World::new();
        add_group(&mut world);
        let object = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Operation",
            "metadata": {"name": "move"},
            "spec": {"cluster": "shop", "type": "Switchover", "group": 0},
        });
        world.put(&operation, object);
        let mut writes: Vec<String> = Vec::new();
        for look in 0..5 {
            let left = if writes.len() < ends_after {
                ends_after - writes.len()
            } else {
                usize::MAX
            };
            writes.extend(look_at_operation_until(&mut world, "move", left).await);
            if look >= elected_at && writes.contains(&heir) {
                let status = json!({"epoch": 5, "currentMaster": {"pod": "shop-broker-0-1"}});
                let group = path(Kind::BrokerGroup, "shop-broker-0");
                world.put(&group, json!({"status": status}));
            }
        }
        assert!(writes.len() <= 4, "{writes:?}");
        writes.retain(|at| at.contains("/pods/"));
        assert_eq!(writes, std::slice::from_ref(&heir), "after {ends_after}");
        assert_eq!(world.objects[&operation]["status"]["phase"], "Succeeded");
    }
}

/// As [`the_one_end`], among brokers that answer.
async fn the_one_end_of(mut scene: Scene) -> Scene {
    let mut end = scene.clone();
    end.settle().await;
    end.assert_stable();
    let mut cuts = cuts();
    loop {
        let start = scene.clone();
        let Some(writes) = scene.pass(usize::MAX).await else {
            return end;
        };
        // Every pass is that of a new operator: `end` was reached with an end after the last write.
        for count in (1..writes.len()).filter(&mut cuts) {
            let (mut cut, written) = (start.clone(), &writes[..count]);
            cut.pass(count).await;
            cut.settle().await;
            assert_eq!(cut.brokers, end.brokers, "after {written:?}");
            assert_eq!(
                essence(&cut.world),
                essence(&end.world),
                "after {written:?}"
            );
            cut.assert_stable();
        }
    }
}

#[tokio::test]
async fn a_healthy_roll_that_is_cut_off_after_any_write_replaces_each_pod_once_and_one_at_a_time() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    scene.world.edit(&json!({"image": {"repository": "next"}}));
    assert_eq!(the_one_end_of(scene).await.starts(), [2, 2]);
}

fn remove_a_group_with_messages(scene: &mut Scene) {
    scene.brokers[1].left = 3;
    let brokers = json!({"groups": 1, "storage": {"retainPolicy": "Delete"}});
    scene.world.edit(&json!({"brokers": brokers}));
}

#[track_caller]
fn assert_drained_and_gone(end: &Scene) {
    let gone = &end.brokers[1];
    assert_eq!((gone.left, gone.runs, gone.registered), (0, false, false));
    assert_eq!(end.starts(), [1, 1]);
    assert_eq!(
        end.world.objects.keys().find(|at| at.contains("broker-1")),
        None
    );
}

#[tokio::test]
async fn a_drain_that_is_cut_off_after_any_write_leaves_no_message_and_nothing_of_the_group() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    remove_a_group_with_messages(&mut scene);
    assert_drained_and_gone(&the_one_end_of(scene).await);
}

#[tokio::test]
async fn a_group_that_is_removed_right_after_it_was_opened_is_drained() {
    let mut scene = Scene::new("Internal").await;
    while !scene.brokers[1].takes_sends() {
        scene.pass(usize::MAX).await.unwrap();
    }
    remove_a_group_with_messages(&mut scene);
    let writes = scene.clone().pass(usize::MAX).await.unwrap();
    for count in 1..=writes.len() {
        let mut cut = scene.clone();
        cut.pass(count).await;
        cut.settle().await;
        assert_drained_and_gone(&cut);
    }
}

#[tokio::test]
async fn a_group_that_falls_silent_once_it_is_open_is_kept_wherever_its_operator_ended() {
    let mut scene = Scene::new("Internal").await;
    let (start, writes) = loop {
        let start = scene.clone();
        let writes = scene.pass(usize::MAX).await.unwrap();
        if scene.brokers[1].takes_sends() {
            break (start, writes);
        }
    };
    let pod = path(Kind::Pod, "shop-broker-1-0");
    for count in 1..=writes.len() {
        let mut cut = start.clone();
        cut.pass(count).await;
        if cut.brokers[1].takes_sends() {
            cut.world.put(&pod, json!({"status": {"podIP": null}}));
            remove_a_group_with_messages(&mut cut);
            cut.settle().await;
            assert!(cut.brokers[1].runs, "after {:?}", &writes[..count]);
        }
    }
}
