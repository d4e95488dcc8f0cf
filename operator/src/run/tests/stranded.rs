//! Which pods cannot get a node beside their volume.
//!
//! **Invariant:** the volume is on node `n1`, of pool `old` in zone `a`. The manifest selects pool `new`, in zone `b`.

use super::*;
use crate::live::objects::ClusterHandle;
use crate::model::{PodSeen, StuckReason};

const ZONE: &str = "topology.kubernetes.io/zone";
const HOST: &str = "kubernetes.io/hostname";
const CLAIM: &str = "data-shop-broker-0-0";
const WITH_CLAIM: &str = "2020-01-01T00:00:00Z";
const LATER: &str = "2020-01-02T00:00:00Z";

async fn with_volume_at(key: &str, value: &str) -> World {
    let mut world = World::new();
    world.edit(&json!({"brokers": {"podTemplate": {"nodeSelector": {"pool": "new"}}}}));
    to_rest(&mut world).await;
    make_pods(&mut world);
    let set = &world.objects[&path(Kind::StatefulSet, "shop-broker-0")];
    let mut claim = set["spec"]["volumeClaimTemplates"][0].clone();
    claim["metadata"]["name"] = json!(CLAIM);
    claim["metadata"]["creationTimestamp"] = json!(WITH_CLAIM);
    claim["metadata"]["annotations"] = json!({"pv.kubernetes.io/bound-by-controller": "yes"});
    claim["spec"]["volumeName"] = json!("disk");
    claim["status"] = json!({"phase": "Bound"});
    world.put(&path(Kind::PersistentVolumeClaim, CLAIM), claim);
    let term = json!({"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]});
    let volume = json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}});
    world.put("/api/v1/persistentvolumes/disk", volume);
    world
}

async fn observe(world: &mut World, pod: Value) -> PodSeen {
    world.put(&path(Kind::Pod, "shop-broker-0-0"), pod);
    let nodes = [("n1", "old", "a"), ("n2", "new", "b")].map(|(name, pool, zone)| {
        let labels = json!({"pool": pool, ZONE: zone, HOST: name});
        serde_json::from_value(json!({"metadata": {"name": name, "labels": labels}})).unwrap()
    });
    let (client, server) = mock::pair();
    let mut context = context(client, world);
    context.stores.nodes = Some(Store::fixed(nodes, |_| None));
    let handle = ClusterHandle {
        context: &context,
        cluster: &context.stores.cluster("mq", "shop").unwrap(),
    };
    let mut found = None;
    let look = Box::pin(async { found = Some(Box::pin(crate::observe::volumes(handle)).await) });
    serve_all(world, server, usize::MAX, look).await;
    found.unwrap().groups[&0].pods[0].clone()
}

fn pending_since(created: &str) -> Value {
    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": CLAIM}});
    json!({
        "metadata": {"creationTimestamp": created},
        "spec": {"containers": [], "nodeSelector": {"pool": "new"}, "volumes": [volume]},
        "status": {"conditions": [{"type": "PodScheduled", "status": "False", "message": "no"}]},
    })
}

fn running_with(selector: &Value) -> Value {
    json!({"spec": {"containers": [], "nodeName": "n1", "nodeSelector": selector}})
}

#[tokio::test]
async fn a_selector_that_admission_has_changed_is_no_edit() {
    let mut world = with_volume_at(HOST, "n1").await;
    for selector in [
        json!({"pool": "new", "os": "linux"}),
        json!({"pool": "old"}),
    ] {
        assert!(!observe(&mut world, running_with(&selector)).await.stranded);
    }
    world.edit(&json!({"brokers": {"podTemplate": {"nodeSelector": {"pool": "third"}}}}));
    assert!(observe(&mut world, json!({})).await.stranded);
}

#[tokio::test]
async fn a_pod_whose_pool_is_in_another_zone_moves_only_after_an_edit_and_a_wait() {
    let mut world = with_volume_at(ZONE, "a").await;
    let unedited = observe(&mut world, pending_since(LATER)).await;
    assert!(!unedited.stranded);
    assert!(unedited.stuck.unwrap().message.contains("add a node there"));

    let mut sibling = world.objects[&path(Kind::Pod, "shop-broker-0-0")].clone();
    merge(&mut sibling, running_with(&json!({"pool": "old"})));
    sibling["metadata"]["name"] = json!("shop-broker-0-1");
    sibling["metadata"]["labels"]["controller-revision-hash"] = json!("earlier");
    world.put(&path(Kind::Pod, "shop-broker-0-1"), sibling);
    let now = k8s_openapi::jiff::Timestamp::now().to_string();
    assert!(!observe(&mut world, pending_since(&now)).await.stranded);
    assert!(observe(&mut world, pending_since(LATER)).await.stranded);
}

#[tokio::test]
async fn the_only_copy_moves_to_a_pool_in_another_zone_while_it_still_runs() {
    let mut world = with_volume_at(ZONE, "a").await;
    let mut pod = running_with(&json!({"pool": "old"}));
    pod["metadata"] = json!({"labels": {"controller-revision-hash": "earlier"}});
    assert!(observe(&mut world, pod.clone()).await.stranded);
    world.edit(&json!({"brokers": {"replicasPerGroup": 1}}));
    let replicated = observe(&mut world, pod).await;
    assert!(replicated.awaits_node && !replicated.stranded);
}

#[tokio::test]
async fn a_new_volume_in_the_wrong_place_is_reported_and_not_replaced_by_another() {
    let mut world = with_volume_at(HOST, "n1").await;
    let pod = observe(&mut world, pending_since(WITH_CLAIM)).await;
    assert!(!pod.stranded);
    assert!(pod.stuck.unwrap().message.contains("WaitForFirstConsumer"));
    assert!(observe(&mut world, pending_since(LATER)).await.stranded);
}

#[tokio::test]
async fn a_restored_volume_is_not_taken_for_an_empty_one() {
    let mut world = with_volume_at(HOST, "n1").await;
    let prebound = json!({"metadata": {"annotations": null}});
    world.put(&path(Kind::PersistentVolumeClaim, CLAIM), prebound);
    assert!(
        !observe(&mut world, pending_since(WITH_CLAIM))
            .await
            .has_unreached_volume()
    );
}

#[tokio::test]
async fn a_missing_claim_is_noticed_whatever_the_scheduler_says() {
    let mut world = with_volume_at(ZONE, "b").await;
    let pod = observe(&mut world, pending_since(LATER)).await;
    assert_eq!(pod.stuck.unwrap().reason, StuckReason::Unschedulable);
    world.delete(&path(Kind::PersistentVolumeClaim, CLAIM));
    let pod = observe(&mut world, pending_since(LATER)).await;
    assert_eq!(pod.stuck.unwrap().reason, StuckReason::VolumeLost);
}

#[tokio::test]
async fn a_pending_pod_has_the_nodes_on_which_its_volume_works() {
    for (key, value, node) in [(HOST, "n1", "n1"), (ZONE, "b", "n2")] {
        let mut world = with_volume_at(key, value).await;
        let pod = observe(&mut world, pending_since(LATER)).await;
        assert_eq!(Vec::from_iter(pod.volume_nodes), [node]);
    }
}
