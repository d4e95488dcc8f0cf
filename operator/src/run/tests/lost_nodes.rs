//! Nodes that Kubernetes takes for lost while their members respond.

use super::brokers::Scene;
use super::*;

/// The node controller has marked both brokers' pods at this time.
async fn marked_since(since: &str) -> Scene {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    for index in 0..2 {
        let conditions = json!([
            {"type": "Ready", "status": "False", "lastTransitionTime": since},
            {"type": "ContainersReady", "status": "True"},
        ]);
        let pod = json!({"spec": {"nodeName": format!("n{index}")}, "status": {"conditions": conditions}});
        let at = path(Kind::Pod, &format!("shop-broker-{index}-0"));
        scene.world.put(&at, pod);
    }
    scene
}

fn now() -> String {
    k8s_openapi::jiff::Timestamp::now().to_string()
}

#[tokio::test]
async fn members_that_respond_are_believed_when_their_nodes_are_marked_as_lost() {
    let mut scene = marked_since(&now()).await;
    scene.settle().await;
    assert_eq!(scene.condition("NodesHealthy")["status"], "True");
    scene.assert_stable();
    assert!(!scene.world.has_warned("NodeLost"));
}

#[tokio::test]
async fn a_marked_node_whose_member_is_silent_is_lost_beside_one_whose_member_responds() {
    let mut scene = marked_since(&now()).await;
    let away = json!({"status": {"podIP": null}});
    scene.world.put(&path(Kind::Pod, "shop-broker-1-0"), away);
    scene.settle().await;
    let message = scene.condition("NodesHealthy")["message"].to_string();
    assert!(message.contains("taint node n1"), "{message}");
    assert!(!message.contains("n0"), "{message}");
}

#[tokio::test]
async fn a_mark_that_lasts_points_to_the_kubelet_and_not_to_a_taint() {
    let mut scene = marked_since("2020-01-02T00:00:00Z").await;
    scene.settle().await;
    let nodes = scene.condition("NodesHealthy");
    assert_eq!(nodes["reason"], "NodeLost");
    let message = nodes["message"].to_string();
    assert!(message.contains("kubelet"), "{message}");
    assert!(!message.contains("kubectl taint"), "{message}");
}
