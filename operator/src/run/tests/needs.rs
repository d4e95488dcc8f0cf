//! Objects without which a pod cannot start.

use super::brokers::Scene;
use super::*;

/// A pod template that needs the object `agent`, with that object's path.
fn needs() -> Vec<(Value, String)> {
    let secret = || path(Kind::Secret, "agent");
    let map = || path(Kind::ConfigMap, "agent");
    let volume = |mut source: Value| {
        merge(&mut source, json!({"name": "a", "mountPath": "/a"}));
        json!({"volumes": [source]})
    };
    let key = json!({"name": "agent", "key": "token"});
    let env = json!([{"name": "TOKEN", "valueFrom": {"secretKeyRef": key}}]);
    let sources = json!([{"configMap": {"name": "agent"}}]);
    let env_from = json!([{"secretRef": {"name": "agent"}}]);
    vec![
        (volume(json!({"secret": "agent"})), secret()),
        (volume(json!({"projected": {"sources": sources}})), map()),
        (
            volume(json!({"persistentVolumeClaim": "agent"})),
            path(Kind::PersistentVolumeClaim, "agent"),
        ),
        (json!({"env": env}), secret()),
        (
            json!({"sidecars": [{"name": "a", "envFrom": env_from}]}),
            secret(),
        ),
        (
            json!({"serviceAccountName": "agent"}),
            path(Kind::ServiceAccount, "agent"),
        ),
        (
            json!({"priorityClassName": "agent"}),
            "/apis/scheduling.k8s.io/v1/priorityclasses/agent".to_owned(),
        ),
        (
            json!({"runtimeClassName": "agent"}),
            "/apis/node.k8s.io/v1/runtimeclasses/agent".to_owned(),
        ),
    ]
}

fn agent() -> Value {
    json!({"metadata": {"name": "agent"}, "data": {"token": "eA=="}})
}

async fn running_with(template: &Value, at: &str) -> Scene {
    let mut scene = Scene::new("Internal").await;
    scene.world.put(at, agent());
    scene
        .world
        .edit(&json!({"brokers": {"podTemplate": template}}));
    scene.settle().await;
    scene.assert_stable();
    scene
}

async fn change_image(scene: &mut Scene) {
    scene.world.edit(&json!({"image": {"repository": "next"}}));
    scene.settle().await;
}

#[tokio::test]
async fn a_lost_object_is_a_warning_and_no_pod_that_needs_it_restarts_until_it_is_back() {
    for (template, at) in needs() {
        let mut scene = running_with(&template, &at).await;
        scene.world.delete(&at);
        scene.settle().await;
        let degraded = scene.condition("Degraded").clone();
        change_image(&mut scene).await;
        assert_eq!(scene.starts(), [1, 1], "{template}");
        let (reason, event) = if at.contains("/secrets/") {
            ("SecretUnavailable", "SecretLost")
        } else {
            ("ObjectMissing", "ObjectMissing")
        };
        assert_eq!(degraded["reason"], reason, "{template}");
        let message = degraded["message"].to_string();
        assert!(message.contains("agent does not exist"), "{message}");
        assert!(scene.world.has_warned(event), "{template}");

        scene.world.put(&at, agent());
        scene.settle().await;
        assert_eq!(scene.starts(), [2, 2], "{template}");
        scene.assert_stable();
    }
}

#[tokio::test]
async fn a_lost_key_holds_up_a_restart_unless_it_is_optional() {
    for (optional, starts) in [(false, [1, 1]), (true, [2, 2])] {
        let key = json!({"name": "agent", "key": "token", "optional": optional});
        let template = json!({"env": [{"name": "TOKEN", "valueFrom": {"secretKeyRef": key}}]});
        let at = path(Kind::Secret, "agent");
        let mut scene = running_with(&template, &at).await;
        scene.world.put(&at, json!({"data": {"token": null}}));
        change_image(&mut scene).await;
        assert_eq!(scene.starts(), starts);
        let message = scene.condition("Degraded")["message"].to_string();
        assert_eq!(message.contains("lacks the key token"), !optional);
    }
}

#[tokio::test]
async fn an_object_that_the_operator_restores_is_no_warning() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    scene.world.delete(&path(Kind::ConfigMap, "shop-broker-0"));
    scene
        .world
        .delete(&path(Kind::ServiceAccount, "shop-broker"));
    scene.settle().await;
    scene.assert_stable();
    assert!(!scene.world.has_warned("ObjectMissing"));
}
