//! What running brokers have told their clients, while Services are deleted and listeners change.

use super::*;
use crate::live::addresses::broker_address;
use crate::live::objects::ClusterHandle;
use crate::model::Component;
use crate::runtime::backoff::CONFLICT;

/// Applies the first group until it is whole, and makes its pods.
async fn apply(world: &mut World) {
    for _ in 0..3 {
        let (client, server) = mock::pair();
        let context = &context(client, world);
        let cluster = &context.stores.cluster("mq", "shop").unwrap();
        let look = Box::pin(async {
            let handle = ClusterHandle { context, cluster };
            handle.apply(Component::Group(0), false).await.unwrap();
        });
        serve_all(world, server, usize::MAX, look).await;
    }
    make_pods(world);
}

async fn with_replica(listeners: &Value) -> World {
    let mut world = World::new();
    world.edit(&json!({"brokers": {"replicasPerGroup": 1}, "listeners": listeners}));
    apply(&mut world).await;
    let master = json!({
        "pod": "shop-broker-0-0", "brokerId": 1, "address": "a:1", "since": "2026-01-01T00:00:00Z",
    });
    let status = json!({"status": {"epoch": 1, "currentMaster": master}});
    world.put(&path(Kind::BrokerGroup, "shop-broker-0"), status);
    apply(&mut world).await;
    world
}

fn node_port(port: i32) -> Value {
    json!([{"name": "outside", "type": "NodePort", "port": port}])
}

/// The `spec` of the Service of the first group whose name ends so.
fn service(world: &World, end: &str) -> Option<Value> {
    let at = path(Kind::Service, &format!("shop-broker-0-{end}"));
    Some(world.objects.get(&at)?["spec"].clone())
}

async fn delete(world: &mut World, kind: Kind, end: &str) {
    world.delete(&path(kind, &format!("shop-broker-0-{end}")));
    apply(world).await;
}

#[tokio::test(start_paused = true)]
async fn a_deleted_service_of_a_broker_comes_back_at_its_address() {
    for (listeners, end) in [(json!([]), "0"), (node_port(30100), "1-ha")] {
        let mut world = with_replica(&listeners).await;
        let before = service(&world, end).unwrap();
        delete(&mut world, Kind::Service, end).await;
        assert_eq!(service(&world, end), Some(before));
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_address_is_asked_for_in_later_passes_and_given_up_after_a_second() {
    for freed in [true, false] {
        let mut world = with_replica(&json!([])).await;
        let before = service(&world, "0").unwrap();
        // Nobody is asked over a socket: the paused clock would run on meanwhile.
        world.edit(&json!({"nameServer": {"externalRef": []}}));
        // Headless Services of other parts are refused too, for good.
        world.invalid = Some("/spec/clusterIP");
        world.delete(&path(Kind::Service, "shop-broker-0-0"));
        let (client, mut server) = mock::pair();
        let context = &context(client, &world);
        let cluster = &context.stores.cluster("mq", "shop").unwrap();
        for _ in 0..2 {
            let look = Box::pin(async {
                let error = cluster.reconcile(context).await.unwrap_err();
                assert_eq!(context.failed(cluster, &error), CONFLICT);
            });
            serve_on(&mut world, &mut server, usize::MAX, look).await;
            assert_eq!(service(&world, "0"), None);
            tokio::time::advance(CONFLICT).await;
        }
        world.invalid.take_if(|_| freed);
        let look = Box::pin(async {
            assert_eq!(cluster.reconcile(context).await.is_ok(), freed);
        });
        serve_all(&mut world, server, usize::MAX, look).await;
        let after = service(&world, "0").unwrap();
        assert_eq!(after["clusterIP"] == before["clusterIP"], freed);
    }
}

#[tokio::test]
async fn with_a_new_node_port_each_member_keeps_its_service_until_its_pod_is_replaced() {
    let mut world = with_replica(&json!([])).await;
    let before = ["0", "1"].map(|end| service(&world, end).unwrap());
    world.edit(&json!({"listeners": node_port(30100)}));
    apply(&mut world).await;
    for (ordinal, port) in [(0, 30100), (1, 30200)] {
        let outside = service(&world, &format!("np{port}")).unwrap();
        assert_eq!(outside["ports"][0]["nodePort"], port);
        let pod = &outside["selector"]["statefulset.kubernetes.io/pod-name"];
        assert_eq!(*pod, format!("shop-broker-0-{ordinal}"));
    }
    for (end, before) in ["0", "1"].into_iter().zip(before) {
        assert_eq!(service(&world, end), Some(before));
        delete(&mut world, Kind::Pod, end).await;
        assert_eq!(service(&world, end), None);
    }
}

#[tokio::test]
async fn an_earlier_port_is_asked_at_and_led_to_while_a_pod_listens_there() {
    let mut world = with_replica(&node_port(30100)).await;
    world.edit(&json!({"listeners": node_port(30150)}));
    delete(&mut world, Kind::Pod, "1").await;
    for (ordinal, port) in [(0, 30100), (1, 30150)] {
        let at = path(Kind::Pod, &format!("shop-broker-0-{ordinal}"));
        let pod = world.put(&at, json!({"status": {"podIP": "192.0.2.1"}}));
        let address = broker_address(&serde_json::from_value(pod).unwrap());
        assert_eq!(address, Ok(format!("192.0.2.1:{port}")));
        assert!(service(&world, &format!("np{}", port + 100 * ordinal)).is_some());
        let replication = service(&world, &format!("{ordinal}-ha")).unwrap();
        assert_eq!(replication["ports"][0]["port"], port + 1);
    }
    delete(&mut world, Kind::Pod, "0").await;
    assert_eq!(service(&world, "np30100"), None);
}
