//! Groups whose disks are older than what Kubernetes knows of them.

use super::*;
use crate::live::objects::ClusterHandle;

/// Members that the set of the first group would have.
fn members(client: &Client, world: &World) -> i32 {
    let context = context(client.clone(), world);
    let cluster = context.stores.cluster("mq", "shop").unwrap();
    let handle = ClusterHandle {
        context: &context,
        cluster: &cluster,
    };
    handle.members(0)
}

#[tokio::test]
async fn a_single_broker_stays_alone_unless_the_controllers_know_who_has_everything() {
    let mut world = World::new();
    add_group(&mut world);
    let at = path(Kind::RocketMQCluster, "shop");
    if let Some(cluster) = world.objects.get_mut(&at) {
        cluster["spec"]["brokers"]["replicasPerGroup"] = json!(2);
    }
    let (client, _server) = mock::pair();
    assert_eq!(members(&client, &world), 3, "a group without volumes");
    let (kind, name) = (Kind::PersistentVolumeClaim, "data-shop-broker-0-0");
    let claim = json!({"apiVersion": "v1", "kind": kind.to_string(), "metadata": {"name": name}});
    world.put(&path(kind, name), claim);
    for (epoch, wanted) in [(0, 1), (7, 3)] {
        let at = path(Kind::BrokerGroup, "shop-broker-0");
        if let Some(group) = world.objects.get_mut(&at) {
            group["status"] = json!({"epoch": epoch});
        }
        assert_eq!(members(&client, &world), wanted, "in epoch {epoch}");
    }
}

#[tokio::test]
async fn a_broker_group_deleted_while_it_drained_is_made_anew_unless_only_its_disk_is_left() {
    let mut world = World::new();
    let at = path(Kind::RocketMQCluster, "shop");
    if let Some(cluster) = world.objects.get_mut(&at) {
        cluster["spec"]["brokers"]["groups"] = json!(1);
    }
    to_rest(&mut world).await;
    let group = path(Kind::BrokerGroup, "shop-broker-1");
    // A Service goes a little later than the group that it belongs to.
    for (kind, name, made) in [
        (Kind::PersistentVolumeClaim, "data-shop-broker-1-0", false),
        (Kind::Service, "shop-broker-1-0", false),
        (Kind::Pod, "shop-broker-1-0", true),
    ] {
        let object = json!({
            "apiVersion": "v1", "kind": kind.to_string(),
            "metadata": {"name": name, "labels": {
                "rocketmq.rs/cluster": "shop", "rocketmq.rs/group": "1",
                "app.kubernetes.io/component": "broker",
            }},
        });
        world.put(&path(kind, name), object);
        let writes = pass(&mut world, usize::MAX).await;
        assert_eq!(writes.contains(&group), made, "{kind}: {writes:?}");
    }
}

#[tokio::test]
async fn a_group_that_lost_replicas_while_it_was_stopped_starts_with_its_last_master() {
    let mut world = World::new();
    add_group(&mut world);
    let status = json!({"currentMaster": null, "lastMaster": "shop-broker-0-1"});
    world.put(
        &path(Kind::BrokerGroup, "shop-broker-0"),
        json!({"status": status}),
    );
    let (client, _server) = mock::pair();
    assert_eq!(members(&client, &world), 2);
}
