//! What autoscalers, network plugins and volume provisioners make of a cluster's pods.

use super::*;
use crate::live::objects::ClusterHandle;
use crate::model::LostNode;
use crate::observe;

const SAFE_VOLUMES: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
const HOSTNAME: &str = "kubernetes.io/hostname";

async fn with_pods(spec: Value) -> World {
    let mut world = World::new();
    world.edit(&spec);
    to_rest(&mut world).await;
    make_pods(&mut world);
    to_rest(&mut world).await;
    world
}

#[tokio::test]
async fn a_running_pod_lets_the_autoscaler_discard_its_scratch_volumes() {
    let volumes = json!([{"name": "cache", "mountPath": "/cache", "emptyDirSize": "1Gi"}]);
    let own = json!({"replicas": 1, "externalRef": [], "podTemplate": {"volumes": volumes}});
    let mut world = with_pods(json!({"nameServer": own})).await;
    let at = path(Kind::Pod, "shop-namesrv-0");
    let listed =
        |world: &World| world.objects[&at]["metadata"]["annotations"][SAFE_VOLUMES].clone();
    assert_eq!(listed(&world), "data,x-cache");
    // What an admission webhook has listed stays.
    let injected = json!({"metadata": {"annotations": {SAFE_VOLUMES: "agent"}}});
    world.put(&at, injected.clone());
    to_rest(&mut world).await;
    assert_eq!(listed(&world), "agent,data,x-cache");
    world.put(&at, injected);
    world.edit(&json!({"operation": {"paused": true}}));
    to_rest(&mut world).await;
    assert_eq!(listed(&world), "agent");
}

/// The ports that the policies open on a pod for a source that is no broker.
fn open_ports(world: &World, pod: &str) -> BTreeSet<i64> {
    let labels = &world.objects[&path(Kind::Pod, pod)]["metadata"]["labels"];
    let policies = world.objects.values().filter(|object| {
        let selector = object["spec"]["podSelector"]["matchLabels"].as_object();
        selector.is_some_and(|all| all.iter().all(|(key, value)| labels[key] == *value))
    });
    let rules = policies.flat_map(|policy| policy["spec"]["ingress"].as_array().unwrap());
    let open = rules.filter(|rule| rule["from"].is_null());
    let ports = open.flat_map(|rule| rule["ports"].as_array().unwrap());
    ports.map(|port| port["port"].as_i64().unwrap()).collect()
}

#[tokio::test]
async fn the_client_port_of_one_group_does_not_open_the_replication_port_of_another() {
    let listeners = json!([{"name": "out", "type": "HostPort", "port": 20911}]);
    let world = with_pods(json!({"listeners": listeners})).await;
    let ports = ["shop-broker-0-0", "shop-broker-1-0"].map(|pod| open_ports(&world, pod));
    assert_eq!(ports[0], [5557, 20909, 20911].into());
    assert_eq!(ports[1], [5557, 20910, 20912].into());
}

#[tokio::test]
async fn a_port_stays_open_until_the_last_pod_that_listens_there_is_replaced() {
    let mut world = with_pods(json!({"updateStrategy": {"type": "OnDelete"}})).await;
    world.edit(&json!({"listeners": [{"name": "clients", "port": 20911}]}));
    to_rest(&mut world).await;
    let pods = ["shop-broker-0-0", "shop-broker-1-0"];
    let both = [5557, 10909, 10911, 20909, 20911];
    assert_eq!(open_ports(&world, pods[0]), both.into());
    for pod in pods {
        world.delete(&path(Kind::Pod, pod));
    }
    make_pods(&mut world);
    to_rest(&mut world).await;
    assert_eq!(open_ports(&world, pods[0]), [5557, 20909, 20911].into());
}

/// The lost node of a pending broker whose volume was made for the deleted node `gone`, and may be used where
/// the label `key` has `value`. Without a key, the operator cannot read the volume.
async fn lost_node(affinity: Option<(&str, &str)>) -> Option<String> {
    let mut world = with_pods(json!({})).await;
    let why = "1 Insufficient cpu, 2 node(s) had volume node affinity conflict";
    let unscheduled = json!({"type": "PodScheduled", "status": "False", "message": why});
    let status = json!({"status": {"conditions": [unscheduled], "containerStatuses": []}});
    world.put(&path(Kind::Pod, "shop-broker-0-0"), status);
    let name = "data-shop-broker-0-0";
    let claim = json!({"spec": {"volumeName": "pv"}, "metadata": {
        "name": name, "labels": {"rocketmq.rs/cluster": "shop", "rocketmq.rs/group": "0"},
        "annotations": {"volume.kubernetes.io/selected-node": "gone"},
    }});
    world.put(&path(Kind::PersistentVolumeClaim, name), claim);
    if let Some((key, value)) = affinity {
        let term = json!({"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]});
        let spec = json!({"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}});
        world.put("/api/v1/persistentvolumes/pv", json!({"spec": spec}));
    }
    let (client, server) = mock::pair();
    let mut context = context(client, &world);
    let node = json!({"metadata": {"name": "busy.internal", "labels": {HOSTNAME: "busy"}}});
    let node = serde_json::from_value(node).unwrap();
    context.stores.nodes = Some(Store::fixed([node], |_| None));
    let (context, cluster) = (&context, &context.stores.cluster("mq", "shop").unwrap());
    let mut lost: Option<LostNode> = None;
    let look = Box::pin(async {
        let observed = Box::pin(observe::cluster(ClusterHandle { context, cluster })).await;
        lost.clone_from(&observed.groups[&0].pods[0].lost_node);
    });
    serve_all(&mut world, server, usize::MAX, look).await;
    lost.map(|node| node.name)
}

#[tokio::test]
async fn a_pending_pod_has_lost_a_node_only_if_its_volume_works_on_no_other() {
    for (affinity, lost) in [
        (Some(("topology.kubernetes.io/zone", "a")), None),
        (Some(("topology.ebs.csi.aws.com/zone", "a")), None),
        (Some((HOSTNAME, "busy")), None),
        (None, None),
        (Some((HOSTNAME, "gone")), Some("gone")),
        (Some(("topology.topolvm.io/node", "gone")), Some("gone")),
    ] {
        assert_eq!(lost_node(affinity).await.as_deref(), lost, "{affinity:?}");
    }
}
