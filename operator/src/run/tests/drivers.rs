//! What real storage drivers and admission make of claims, as whole reconciles read it from the objects.
//!
//! **Invariant:** a test changes only what Kubernetes, a driver or a user would.

use super::brokers::Scene;
use super::*;

const SIZE: &str = "/spec/resources/requests/storage";
const LONG_AGO: &str = "2020-01-01T00:00:00Z";
const LATER: &str = "2020-01-02T00:00:00Z";

fn claim_path() -> String {
    path(Kind::PersistentVolumeClaim, "data-shop-broker-0-0")
}

fn pod_path() -> String {
    path(Kind::Pod, "shop-broker-0-0")
}

fn set_path() -> String {
    path(Kind::StatefulSet, "shop-broker-0")
}

impl Scene {
    async fn with_storage(storage: Value) -> Self {
        let mut scene = Self::new("Internal").await;
        scene.edit_storage(storage).await;
        scene
    }

    async fn edit_storage(&mut self, storage: Value) {
        self.world.edit(&json!({"brokers": {"storage": storage}}));
        self.settle().await;
    }

    fn put_class(&mut self, is_default: bool) {
        let mark = json!({"storageclass.kubernetes.io/is-default-class": is_default.to_string()});
        let class = json!({"metadata": {"annotations": mark}, "provisioner": "disk"});
        let at = "/apis/storage.k8s.io/v1/storageclasses/standard";
        self.world.put(at, class);
    }

    fn refuse_claim(&mut self) {
        let pending = json!({
            "metadata": {"creationTimestamp": LONG_AGO},
            "status": {"phase": "Pending", "conditions": []},
        });
        self.world.put(&claim_path(), pending.clone());
        self.world.put(&pod_path(), pending);
        let event = json!({
            "metadata": {}, "involvedObject": {}, "type": "Warning",
            "reason": "ProvisioningFailed", "message": "less than 20 GiB",
        });
        self.world.put("/api/v1/namespaces/mq/events/small", event);
    }

    async fn deletes_claim(&mut self) -> bool {
        for _ in 0..PASSES_MAX {
            self.pass(usize::MAX).await;
            if !self.world.objects.contains_key(&claim_path()) {
                return true;
            }
        }
        false
    }

    #[track_caller]
    fn assert_storage(&self, reason: &str, words: &str) {
        let found = self.condition("StorageReady");
        assert_eq!(found["reason"], reason, "{found}");
        assert!(found["message"].to_string().contains(words), "{found}");
    }
}

#[tokio::test]
async fn a_claim_that_the_driver_refuses_is_reported_and_replaced_once_the_size_is_raised() {
    let mut scene = Scene::with_storage(json!({"size": "5Gi"})).await;
    scene.refuse_claim();
    assert!(!scene.deletes_claim().await);
    let before = scene.clone();
    let larger = json!({"brokers": {"storage": {"size": "20Gi"}}});
    scene.world.edit(&larger);
    assert!(scene.deletes_claim().await);
    before.assert_storage("Provisioning", "less than 20 GiB");
}

#[tokio::test]
async fn a_refused_claim_of_an_earlier_cluster_is_replaced_unless_it_restores_data() {
    let snapshot = json!({"kind": "VolumeSnapshot", "name": "monday"});
    for (set_created, spec, is_replaced) in [
        (LATER, json!({}), true),
        (LATER, json!({"dataSource": snapshot}), false),
        (LATER, json!({"volumeName": "restored"}), false),
        // Admission has changed it, and would change its successor too.
        (LONG_AGO, json!({}), false),
    ] {
        let mut scene = Scene::with_storage(json!({"size": "20Gi"})).await;
        scene.refuse_claim();
        let small = json!({"spec": {"resources": {"requests": {"storage": "5Gi"}}}});
        scene.world.put(&claim_path(), small);
        scene.world.put(&claim_path(), json!({"spec": spec}));
        let created = json!({"metadata": {"creationTimestamp": set_created}});
        scene.world.put(&set_path(), created);
        assert_eq!(scene.deletes_claim().await, is_replaced, "{spec}");
    }
}

#[tokio::test]
async fn a_refused_expansion_is_reported_and_its_correction_moves_nothing() {
    for (size, request, reason) in [
        ("30Gi", "30Gi", "ResizeRefused"),
        ("20Gi", "21474836481", "AsRequested"),
    ] {
        let mut scene = Scene::with_storage(json!({"size": "20Gi"})).await;
        scene.edit_storage(json!({"size": "30Ti"})).await;
        let refused = json!({"status": {
            "capacity": {"storage": "20Gi"},
            "allocatedResourceStatuses": {"storage": "ControllerResizeInfeasible"},
            "conditions": [{"type": "ControllerResizeError", "status": "True", "message": "16Ti at most"}],
        }});
        let other = path(Kind::PersistentVolumeClaim, "data-shop-broker-1-0");
        scene.world.put(&claim_path(), refused.clone());
        scene.world.put(&other, refused);
        scene.settle().await;
        scene.assert_storage("ResizeRefused", "16Ti at most");
        scene.edit_storage(json!({"size": size})).await;
        assert_eq!(scene.world.objects[&other].pointer(SIZE).unwrap(), request);
        scene.assert_storage(reason, "");

        // The mistaken size is forgotten, so a later expansion by hand is no reason to move.
        let grown = json!({
            "spec": {"resources": {"requests": {"storage": "40Gi"}}},
            "status": {"capacity": {"storage": "40Gi"}},
        });
        scene.world.put(&claim_path(), grown.clone());
        scene.world.put(&other, grown);
        scene.settle().await;
        scene.assert_stable();
    }
}

#[tokio::test]
async fn a_volume_that_grows_only_offline_gets_one_new_pod() {
    let mut scene = Scene::with_storage(json!({"size": "30Gi"})).await;
    let created = |at: &str| json!({"metadata": {"creationTimestamp": at}});
    let pending = |since: &str| {
        let condition = json!({"type": "FileSystemResizePending", "status": "True", "lastTransitionTime": since});
        json!({"status": {"capacity": {"storage": "20Gi"}, "conditions": [condition]}})
    };
    scene.world.put(&pod_path(), created(LONG_AGO));
    let now = k8s_openapi::jiff::Timestamp::now().to_string();
    scene.world.put(&claim_path(), pending(&now));
    scene.settle().await;
    assert_eq!(scene.starts(), [1, 1], "the kubelet may yet do it online");
    scene.world.put(&claim_path(), pending(LATER));
    scene.pass(usize::MAX).await;
    assert!(!scene.world.objects.contains_key(&pod_path()));
    scene.pass(usize::MAX).await;
    make_pods(&mut scene.world);
    scene
        .world
        .put(&pod_path(), created("2020-01-03T00:00:00Z"));
    scene.settle().await;
    assert_eq!(scene.starts(), [2, 1]);
    scene.assert_storage("ResizePending", "although its pod is new");
}

#[tokio::test]
async fn a_claim_template_that_admission_has_changed_is_reported_and_not_recreated() {
    let mut scene = Scene::with_storage(json!({"size": "20Gi"})).await;
    let set = scene.world.objects.get_mut(&set_path()).unwrap();
    set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!("gold");
    for _ in 0..PASSES_MAX {
        scene.pass(usize::MAX).await;
        assert!(scene.world.objects.contains_key(&set_path()));
    }
    scene.assert_stable();
    scene.assert_storage("AsRequested", "StorageClass gold");
}

#[tokio::test]
async fn a_controllers_volume_whose_class_cannot_expand_is_reported_and_left_alone() {
    let mut scene = Scene::with_storage(json!({"size": "20Gi"})).await;
    scene.put_class(false);
    let storage = json!({"class": "standard", "size": "2Gi"});
    let controller = json!({"controller": {"replicas": 1, "storage": storage}});
    scene.world.edit(&controller);
    scene.pass(usize::MAX).await;
    let set = &scene.world.objects[&path(Kind::StatefulSet, "shop-controller")];
    let mut claim = set["spec"]["volumeClaimTemplates"][0].clone();
    claim["metadata"]["name"] = json!("data-shop-controller-0");
    claim["status"] = json!({"phase": "Bound", "capacity": {"storage": "1Gi"}});
    *claim.pointer_mut(SIZE).unwrap() = json!("1Gi");
    let at = path(Kind::PersistentVolumeClaim, "data-shop-controller-0");
    scene.world.put(&at, claim);
    scene.pass(usize::MAX).await;
    scene.assert_storage("ResizeUnsupported", "data-shop-controller-0");
    assert_eq!(scene.world.objects[&at].pointer(SIZE).unwrap(), "1Gi");
}

#[tokio::test]
async fn removing_the_class_from_the_manifest_moves_nothing_if_it_is_the_default() {
    for (is_default, reason) in [(true, "AsRequested"), (false, "Moving")] {
        let mut scene = Scene::with_storage(json!({"class": "standard"})).await;
        scene.put_class(is_default);
        scene.edit_storage(json!({"class": null})).await;
        scene.assert_storage(reason, "");
        // A new default is no edit.
        scene.put_class(false);
        scene.settle().await;
        scene.assert_storage(reason, "");
    }
}

#[tokio::test]
async fn the_plan_warns_of_a_class_that_binds_before_the_pod_has_a_node() {
    let mut scene = Scene::with_storage(json!({"size": "20Gi"})).await;
    let mut edited = scene.world.clone();
    edited.edit(&json!({"controller": {"replicas": 3}, "brokers": {"storage": {"class": "fast"}}}));
    for (mode, warns) in [("Immediate", true), ("WaitForFirstConsumer", false)] {
        let class = json!({"provisioner": "disk", "volumeBindingMode": mode});
        scene
            .world
            .put("/apis/storage.k8s.io/v1/storageclasses/fast", class);
        let edit = crate::run::Edit {
            cluster: stores(&edited).cluster("mq", "shop"),
            ..Default::default()
        };
        let preview = Box::pin(previews::preview_of(&mut scene.world, edit)).await;
        let how = preview.moves[0].1.as_ref().unwrap();
        assert_eq!(how.contains("binds Immediate"), warns, "{how}");
    }
}

/// Group 1 is removed, the storage is edited, and the group returns. The volume of group 0 already has the `spec`
/// that the edit asks for. With `is_recorded` false, an earlier operator has removed the group.
async fn after_return(storage: Value, spec: Value, is_recorded: bool) -> Scene {
    let mut scene = Scene::with_storage(json!({"class": "standard", "size": "20Gi"})).await;
    scene.put_class(true);
    let fast = "/apis/storage.k8s.io/v1/storageclasses/fast";
    scene.world.put(fast, json!({"provisioner": "disk"}));
    scene.world.edit(&json!({"brokers": {"groups": 1}}));
    scene.settle().await;
    if !is_recorded {
        let kept = path(Kind::PersistentVolumeClaim, "data-shop-broker-1-0");
        let erased = json!({"metadata": {"annotations": {"rocketmq.rs/made-for": null}}});
        scene.world.put(&kept, erased);
    }
    scene.world.put(&claim_path(), json!({"spec": spec}));
    scene.edit_storage(storage).await;
    scene.assert_storage("AsRequested", "");
    scene.world.edit(&json!({"brokers": {"groups": 2}}));
    scene.settle().await;
    assert!(scene.brokers[1].takes_sends());
    scene
}

#[tokio::test]
async fn a_removed_group_that_returns_after_a_change_of_class_or_size_moves() {
    let fast = json!({"storageClassName": "fast"});
    let small = json!({"resources": {"requests": {"storage": "10Gi"}}});
    for (storage, spec, is_recorded) in [
        (json!({"class": "fast"}), fast.clone(), true),
        (json!({"class": "fast"}), fast, false),
        (json!({"size": "10Gi"}), small, true),
    ] {
        let scene = after_return(storage, spec, is_recorded).await;
        scene.assert_storage("Moving", "moving broker-1");
    }
}

#[tokio::test]
async fn a_removed_group_that_returns_to_the_default_class_that_it_has_stays() {
    for is_recorded in [true, false] {
        let mut scene = after_return(json!({"class": null}), json!({}), is_recorded).await;
        scene.assert_storage("AsRequested", "");
        scene.put_class(false);
        scene.settle().await;
        scene.assert_storage("AsRequested", "");
    }
}
