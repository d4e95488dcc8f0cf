//! Objects that somebody else made, doubled or edited.

use super::*;

/// One look at the `Topic` or `ConsumerGroup` called `second`. Returns the number of its writes.
pub(super) async fn look_at_second(world: &mut World) -> usize {
    let (client, server) = mock::pair();
    let context = context(client, world);
    let look = Box::pin(async {
        let stores = &context.stores;
        if let Some(topic) = stores.topics.get(&ObjectRef::new("second").within("mq")) {
            topic.0.as_ref().unwrap().reconcile(&context).await.unwrap();
        }
        if let Some(group) = stores
            .consumer_groups
            .get(&ObjectRef::new("second").within("mq"))
        {
            group.0.as_ref().unwrap().reconcile(&context).await.unwrap();
        }
    });
    serve_all(world, server, usize::MAX, look).await.len()
}

#[tokio::test]
async fn a_deleted_duplicate_leaves_the_topic_or_consumer_group_of_the_other_alone() {
    for (kind, field) in [(Kind::Topic, "topic"), (Kind::ConsumerGroup, "group")] {
        let object = |name: &str| {
            json!({
                "apiVersion": "rocketmq.rs/v1alpha1", "kind": kind.to_string(),
                "metadata": {"name": name},
                "spec": {"cluster": "shop", field: "orders", "deletionPolicy": "Delete"},
            })
        };
        let (first, second) = (path(kind, "first"), path(kind, "second"));
        for (was_there, is_there) in [(true, true), (true, false), (false, true), (false, false)] {
            let mut world = World::new();
            world.put(&second, object("second"));
            for there in [was_there, is_there] {
                world.delete(&first);
                if there {
                    world.put(&first, object("first"));
                }
                look_at_second(&mut world).await;
                let deleted = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
                world.put(&second, json!({"metadata": deleted}));
            }
            // No broker answers: whoever asks them to delete keeps its finalizer.
            let let_go = world.objects[&second]["metadata"]["finalizers"] == json!([]);
            assert_eq!(
                let_go,
                was_there || is_there,
                "{kind} {was_there} {is_there}"
            );
        }
    }
}

#[tokio::test]
async fn an_edit_of_a_broker_group_is_put_back() {
    let mut world = World::new();
    to_rest(&mut world).await;
    let end = essence(&world);
    for spec in [
        json!({"members": 3}),
        json!({"storageSize": "1Ti"}),
        json!({"drain": true}),
    ] {
        world.put(
            &path(Kind::BrokerGroup, "shop-broker-0"),
            json!({"spec": spec}),
        );
        to_rest(&mut world).await;
        assert_eq!(essence(&world), end, "{spec}");
    }
}

#[tokio::test]
async fn a_stateful_set_with_a_selector_that_cannot_be_changed_is_kept_and_told_of() {
    let mut world = World::new();
    to_rest(&mut world).await;
    let older = json!({"spec": {"selector": {"matchLabels": {"rocketmq.rs/group": "zero"}}}});
    world.put(&path(Kind::StatefulSet, "shop-broker-0"), older);
    world.invalid = Some("/spec/selector");
    let before = essence(&world);
    let (client, server) = mock::pair();
    let context = context(client, &world);
    let cluster = context.stores.cluster("mq", "shop").unwrap();
    let look = Box::pin(async {
        cluster.reconcile(&context).await.unwrap_err();
    });
    serve_all(&mut world, server, usize::MAX, look).await;
    assert_eq!(essence(&world), before);
    let status = &world.objects[&path(Kind::RocketMQCluster, "shop")]["status"];
    let told = status["conditions"].to_string();
    assert!(
        told.contains("StatefulSet shop-broker-0: /spec/selector is invalid"),
        "{told}"
    );
}
