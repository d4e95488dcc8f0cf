//! Pods that Kubernetes does not make: what the status says of them.

use super::*;

#[tokio::test]
async fn a_pod_that_kubernetes_does_not_make_is_told_in_its_words_and_then_the_status_rests() {
    let mut world = World::new();
    to_rest(&mut world).await;
    let set = path(Kind::StatefulSet, "shop-broker-0");
    if let Some(set) = world.objects.get_mut(&set) {
        set["status"] = json!({"replicas": 0, "observedGeneration": 1, "updateRevision": "r1"});
    }
    let why = "pods \"shop-broker-0-0\" is forbidden: exceeded quota: few";
    let event = json!({
        "apiVersion": "v1", "kind": "Event", "metadata": {"name": "refused"},
        "involvedObject": {"kind": "StatefulSet", "name": "shop-broker-0"},
        "type": "Warning", "reason": "FailedCreate", "lastTimestamp": "2026-01-01T00:00:00Z",
        "message": format!("create Pod shop-broker-0-0 in StatefulSet shop-broker-0 failed error: {why}"),
    });
    world.put("/api/v1/namespaces/mq/events/refused", event);
    to_rest(&mut world).await;
    let cluster = &world.objects[&path(Kind::RocketMQCluster, "shop")];
    let conditions = cluster["status"]["conditions"].as_array().unwrap();
    let degraded = conditions.iter().find(|c| c["type"] == "Degraded").unwrap();
    assert_eq!(
        (&degraded["status"], &degraded["reason"]),
        (&json!("True"), &json!("PodRefused"))
    );
    let message = degraded["message"].as_str().unwrap();
    assert_eq!(
        message,
        format!("pods of broker-0 cannot be created: {why}")
    );
}
