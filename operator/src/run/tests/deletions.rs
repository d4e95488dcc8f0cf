//! Topics and consumer groups that are deleted while a group of brokers is down.

use super::brokers::{Reply, listen};
use super::foreign::look_at_second;
use super::*;
use rmq_protocol::remoting::{Command, request_code as code};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// One look at a deleted object while the NameServer knows only `broker-0`; what the object is then.
async fn deleted(mut world: World, kind: Kind) -> Value {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap().to_string();
    world.edit(&json!({"nameServer": {"externalRef": [address]}}));
    let group = json!({"cluster": "shop", "brokerName": "broker-0", "brokerAddrs": {"0": address}});
    let known = json!({
        "brokerAddrTable": {"broker-0": group}, "clusterAddrTable": {"shop": ["broker-0"]},
    });
    let reply: Reply = Arc::new(move |request| match request.code {
        code::GET_BROKER_CLUSTER_INFO => {
            Command::success(request.opaque).with_body(known.to_string())
        }
        _ => Command::success(request.opaque),
    });
    let mut listeners = JoinSet::new();
    listeners.spawn(listen(socket, reply));
    let object = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": kind.to_string(),
        "metadata": {
            "name": "second", "deletionTimestamp": "2026-01-01T00:00:00Z",
            "finalizers": [rmq_operator_api::keys::FINALIZER_BROKER_OBJECT],
        },
        "spec": {"cluster": "shop", "deletionPolicy": "Delete"},
    });
    world.put(&path(kind, "second"), object);
    look_at_second(&mut world).await;
    world.objects[&path(kind, "second")].clone()
}

#[tokio::test]
async fn a_deletion_waits_for_a_group_that_is_down_and_names_it_unless_that_one_is_drained() {
    let mut both = World::new();
    to_rest(&mut both).await;
    let mut leaving = both.clone();
    leaving.edit(&json!({"brokers": {"groups": 1}}));
    let mut drained = leaving.clone();
    let drain = json!({"phase": "Drained", "since": "2026-01-01T00:00:00Z"});
    let group = path(Kind::BrokerGroup, "shop-broker-1");
    drained.put(&group, json!({"status": {"drain": drain}}));
    for kind in [Kind::Topic, Kind::ConsumerGroup] {
        for world in [&both, &leaving] {
            let object = deleted(world.clone(), kind).await;
            assert_ne!(object["metadata"]["finalizers"], json!([]), "{kind}");
            let told = object["status"]["conditions"].to_string();
            assert!(told.contains("has no registration for broker-1"), "{told}");
        }
        let object = deleted(drained.clone(), kind).await;
        assert_eq!(object["metadata"]["finalizers"], json!([]), "{object}");
    }
}

#[tokio::test]
async fn a_deletion_that_waits_for_a_group_ends_with_its_token() {
    let mut start = World::new();
    to_rest(&mut start).await;
    for kind in [Kind::Topic, Kind::ConsumerGroup] {
        let mut world = start.clone();
        let waiting = deleted(world.clone(), kind).await;
        let token = &waiting["status"]["pendingConfirmations"][0]["token"];
        let annotations = json!({"rocketmq.rs/confirm": token});
        world.put(
            &path(kind, "second"),
            json!({"metadata": {"annotations": annotations}}),
        );
        assert_eq!(
            deleted(world, kind).await["metadata"]["finalizers"],
            json!([])
        );
    }
}
