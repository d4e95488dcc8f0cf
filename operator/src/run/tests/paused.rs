//! Topics and consumer groups of a cluster that is paused.

use super::brokers::{Reply, listen};
use super::foreign::look_at_second;
use super::*;
use rmq_operator_api::keys::{ANNOTATION_PAUSE, FINALIZER_BROKER_OBJECT};
use rmq_protocol::remoting::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// A cluster whose NameServer and only broker listen at `port`.
fn cluster_at(port: u16) -> World {
    let mut world = World::new();
    let name_server = json!({"externalRef": [format!("127.0.0.1:{port}")]});
    world.edit(&json!({"nameServer": name_server, "brokers": {"groups": 1}}));
    add_group(&mut world);
    let ports = json!([{"name": "remoting", "containerPort": port}]);
    let pod = json!({
        "spec": {"containers": [{"name": "broker", "ports": ports}]},
        "status": {
            "phase": "Running", "podIP": "127.0.0.1",
            "containerStatuses": [{"name": "broker", "state": {"running": {}}}],
        },
    });
    world.put(&path(Kind::Pod, "shop-broker-0-0"), pod);
    world
}

pub(super) fn pause(world: &mut World, by_field: bool, paused: bool) {
    let edit = if by_field {
        json!({"spec": {"operation": {"paused": paused}}})
    } else {
        json!({"metadata": {"annotations": {ANNOTATION_PAUSE: paused.to_string()}}})
    };
    world.put(&path(Kind::RocketMQCluster, "shop"), edit);
}

/// An object with this `metadata` asks nobody during a pause, says why, and asks afterwards.
async fn waits_for_the_end_of_a_pause(metadata: Value) {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    let asked = Arc::new(AtomicBool::new(false));
    let noted = Arc::clone(&asked);
    let reply: Reply = Arc::new(move |request| {
        noted.store(true, Ordering::SeqCst);
        Command::success(request.opaque)
    });
    let mut listeners = JoinSet::new();
    listeners.spawn(listen(socket, reply));
    for kind in [Kind::Topic, Kind::ConsumerGroup] {
        for by_field in [true, false] {
            let (mut world, at) = (cluster_at(port), path(kind, "second"));
            let object = json!({
                "apiVersion": "rocketmq.rs/v1alpha1", "kind": kind.to_string(), "metadata": metadata,
                "spec": {"cluster": "shop", "deletionPolicy": "Delete"},
            });
            world.put(&at, object);
            for paused in [true, false] {
                pause(&mut world, by_field, paused);
                look_at_second(&mut world).await;
                let object = &world.objects[&at];
                assert_eq!(asked.swap(false, Ordering::SeqCst), !paused, "{object}");
                let reason = &object["status"]["conditions"][0]["reason"];
                assert_eq!(reason == "ClusterPaused", paused, "{object}");
                assert_eq!(
                    object["metadata"]["finalizers"],
                    json!([FINALIZER_BROKER_OBJECT])
                );
            }
        }
    }
}

#[tokio::test]
async fn a_topic_or_consumer_group_is_not_sent_to_brokers_until_their_cluster_is_resumed() {
    waits_for_the_end_of_a_pause(json!({"name": "second"})).await;
}

#[tokio::test]
async fn a_topic_or_consumer_group_is_not_deleted_on_brokers_until_their_cluster_is_resumed() {
    let metadata = json!({
        "name": "second", "deletionTimestamp": "2026-01-01T00:00:00Z",
        "finalizers": [FINALIZER_BROKER_OBJECT],
    });
    waits_for_the_end_of_a_pause(metadata).await;
}
