//! An archive, a restore and a standby through whole reconciles, with one group whose `/restore` is a mock.

use super::brokers::Scene;
use super::*;
use rmq_protocol::body::HoldingKind;
use rmq_protocol::header::GET_ARCHIVE_STATUS;
use std::sync::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const GROUP: &str = "shop-broker-0";
const POD: &str = "shop-broker-0-0";
/// Where the scene has the pod of the first group.
const HOST: &str = "127.0.0.2";

fn file(world: &World, group: &str) -> String {
    let files = &world.objects[&path(Kind::ConfigMap, group)]["data"];
    files[format!("{group}-0.conf")]
        .as_str()
        .unwrap()
        .to_owned()
}

fn template(world: &World, group: &str) -> Value {
    world.objects[&path(Kind::StatefulSet, group)]["spec"]["template"].clone()
}

fn message(scene: &Scene, kind: &str) -> String {
    scene.condition(kind)["message"]
        .as_str()
        .unwrap()
        .to_owned()
}

fn lose_status(world: &mut World) {
    let cluster = world.objects.get_mut(&path(Kind::RocketMQCluster, "shop"));
    cluster.unwrap().as_object_mut().unwrap().remove("status");
}

struct Restore {
    scene: Scene,
    report: Arc<Mutex<Value>>,
    port: u16,
    _server: JoinSet<()>,
}

impl Restore {
    async fn new(standby: bool) -> Self {
        let mut scene = Scene::new("Internal").await;
        let source = json!({"url": "s3://backups", "standby": standby});
        (scene.world).edit(&json!({"brokers": {"groups": 1}, "restoreFrom": source}));
        let listener = TcpListener::bind((HOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let report = Arc::new(Mutex::new(
            json!({"phase": "Following", "incarnation": "first"}),
        ));
        let (served, mut server) = (Arc::clone(&report), JoinSet::new());
        server.spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let _ = stream.read(&mut [0; 1024]).await;
                let body = served.lock().unwrap().to_string();
                let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}", body.len());
                let _ = stream
                    .write_all(format!("{head}\r\n\r\n{body}").as_bytes())
                    .await;
            }
        });
        let mut this = Self {
            scene,
            report,
            port,
            _server: server,
        };
        this.restart().await;
        this
    }

    /// A pod with the present template, unready for years, whose broker has only its HTTP port.
    async fn restart(&mut self) {
        let (world, at) = (&mut self.scene.world, path(Kind::Pod, POD));
        to_rest(world).await;
        world.delete(&at);
        make_pods(world);
        let ready = json!({"type": "Ready", "status": "False"});
        world.put(
            &at,
            json!({"status": {"podIP": HOST, "conditions": [ready]}}),
        );
        *self.ports() = json!([{"name": "http-metrics", "containerPort": self.port}]);
        to_rest(&mut self.scene.world).await;
    }

    fn ports(&mut self) -> &mut Value {
        let pod = self.scene.world.objects.get_mut(&path(Kind::Pod, POD));
        &mut pod.unwrap()["spec"]["containers"][0]["ports"]
    }

    fn say(&self, more: Value) {
        merge(&mut self.report.lock().unwrap(), more);
    }

    async fn finish(&mut self) {
        self.say(json!({"phase": "Completed"}));
        let remoting = json!({"name": "remoting", "containerPort": self.scene.port});
        self.ports().as_array_mut().unwrap().push(remoting);
        self.scene.settle().await;
    }

    /// One look at a `Promote`; its phase and message.
    async fn promote(&mut self, force: bool) -> String {
        let (world, at) = (&mut self.scene.world, path(Kind::Operation, "go"));
        let operation = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Operation", "metadata": {"name": "go"},
            "spec": {"cluster": "shop", "type": "Promote", "force": force},
        });
        world.put(&at, operation);
        look_at_operation(world, "go").await;
        let status = &world.objects[&at]["status"];
        let told = format!("{} {}", status["phase"], status["message"]);
        to_rest(world).await;
        told
    }

    fn file(&self) -> String {
        file(&self.scene.world, GROUP)
    }
}

#[tokio::test]
async fn a_restored_group_keeps_the_way_to_its_source_until_that_may_be_deleted() {
    let mut restore = Restore::new(false).await;
    restore.finish().await;
    (restore.scene.world).edit(&json!({"archive": {"url": "s3://own"}}));
    for may in [false, true] {
        let status =
            json!({"url": "s3://own", "isUploading": true, "source": {"mayBeDeleted": may}});
        (restore.scene.brokers[0].says).insert(GET_ARCHIVE_STATUS, status.to_string());
        restore.scene.settle().await;
        assert_eq!(restore.scene.status()["archive"]["sourceMayBeDeleted"], may);
        assert_eq!(restore.file().contains("restoreMode=Completed\n"), !may);
    }
}

#[tokio::test]
async fn a_source_may_be_deleted_once_no_working_master_names_it() {
    let mut restore = Restore::new(false).await;
    restore.finish().await;
    (restore.scene.world).edit(&json!({"archive": {"url": "s3://own"}}));
    for (key, value, may) in [
        ("source", json!({"mayBeDeleted": false}), false),
        ("window", json!(null), false),
        ("window", json!({"from": 1, "to": 2}), true),
    ] {
        let status = json!({"url": "s3://own", "isUploading": true, key: value});
        (restore.scene.brokers[0].says).insert(GET_ARCHIVE_STATUS, status.to_string());
        restore.scene.settle().await;
        assert_eq!(restore.scene.status()["archive"]["sourceMayBeDeleted"], may);
    }
}

#[tokio::test]
async fn a_restore_happens_once_and_its_end_restarts_no_pod() {
    let mut restore = Restore::new(false).await;
    assert_eq!(restore.scene.status()["phase"], "Restoring");
    assert!(restore.file().contains("restoreMode=Restore\n"));
    assert!(restore.file().contains("restoreIncarnation=first\n"));
    let first = template(&restore.scene.world, GROUP);
    (restore.scene.world).edit(&json!({"restoreFrom": {"acceptGaps": true}}));
    restore.restart().await;
    let corrected = template(&restore.scene.world, GROUP);
    assert_ne!(first, corrected);
    assert!(restore.promote(false).await.contains("is not a standby"));

    restore.finish().await;
    assert!(!restore.file().contains("restore"), "{}", restore.file());
    let scene = &mut restore.scene;
    scene.assert_stable();
    scene
        .world
        .edit(&json!({"brokers": {"groups": 2}, "restoreFrom": {"url": "s3://other"}}));
    lose_status(&mut scene.world);
    scene.settle().await;
    assert_eq!(scene.status()["restore"]["phase"], "Completed");
    for group in [GROUP, "shop-broker-1"] {
        assert!(!file(&scene.world, group).contains("restore"));
    }
    assert_eq!(template(&scene.world, GROUP), corrected);
}

#[tokio::test]
async fn a_standby_is_promoted_only_with_every_seal_and_stays_promoted() {
    let mut standby = Restore::new(true).await;
    assert_eq!(standby.scene.status()["phase"], "Standby");
    assert!(
        standby
            .promote(false)
            .await
            .contains("broker-0: no sealed end yet")
    );
    standby.say(json!({"isSealed": true, "sourceGroups": ["broker-0", "broker-1"]}));
    assert!(standby.promote(false).await.contains("also has broker-1"));
    assert!(standby.file().contains("restoreMode=Standby\n"));
    standby.say(json!({"sourceGroups": ["broker-0"]}));
    assert!(standby.promote(false).await.contains("promoting"));
    assert!(standby.file().contains("restoreMode=Promote\n"));

    let world = &mut standby.scene.world;
    let cluster = world.objects.get_mut(&path(Kind::RocketMQCluster, "shop"));
    cluster.unwrap()["metadata"]["annotations"] = json!({});
    lose_status(world);
    standby.restart().await;
    assert!(standby.file().contains("restoreMode=Promote\n"));
    standby.finish().await;
    assert!(standby.promote(false).await.contains("Succeeded"));
    assert!(standby.scene.brokers[0].takes_sends());
}

#[tokio::test]
async fn only_force_ends_a_standby_without_seals_and_it_says_how_old_the_archive_is() {
    let mut standby = Restore::new(true).await;
    standby.say(json!({"sourceWrittenAt": 60_000}));
    for edit in [
        json!({"url": "s3://backups", "standby": false}),
        Value::Null,
    ] {
        let mut scene = standby.scene.clone();
        scene.world.edit(&json!({"restoreFrom": edit}));
        to_rest(&mut scene.world).await;
        assert_eq!(scene.status()["phase"], "Invalid");
        assert!(file(&scene.world, GROUP).contains("restoreMode=Standby\n"));
    }
    let told = standby.promote(true).await;
    assert!(told.contains("is from 1970-01-01T00:01:00Z"), "{told}");
    assert!(standby.file().contains("restoreMode=ForcePromote\n"));
}

#[tokio::test]
async fn a_cluster_with_data_refuses_a_source_and_a_folder_needs_a_volume() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    let spec = json!({"restoreFrom": {"url": "s3://backups"}, "archive": {"url": "file:///mnt/a"}});
    scene.world.edit(&spec);
    scene.settle().await;
    let told = message(&scene, "Ready");
    assert!(told.contains("needs a new cluster") && told.contains("spec.archive.url"));
    assert!(!file(&scene.world, GROUP).contains("restore") && scene.brokers[0].takes_sends());
    let volume = json!({"name": "a", "mountPath": "/mnt", "persistentVolumeClaim": "nfs", "readOnly": false});
    let brokers = json!({"podTemplate": {"volumes": [volume]}});
    scene
        .world
        .edit(&json!({"restoreFrom": null, "brokers": brokers}));
    scene.settle().await;
    assert!(file(&scene.world, GROUP).contains("archiveUrl="));
    assert!(
        template(&scene.world, GROUP)
            .to_string()
            .contains(r#""claimName":"nfs""#)
    );
}

#[tokio::test]
async fn a_missing_secret_or_key_is_named_while_brokers_run_and_get_the_manifest() {
    let mut scene = Scene::new("Internal").await;
    scene
        .world
        .edit(&json!({"archive": {"url": "s3://backups", "credentialsSecret": "keys"}}));
    scene.settle().await;
    scene.assert_stable();
    assert!(message(&scene, "Archived").contains("Secret keys does not exist"));
    assert!(
        template(&scene.world, GROUP)
            .to_string()
            .contains(r#""optional":true,"secretName":"keys""#)
    );
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "data": {"AWS_ACCESS_KEY_ID": "YQ=="}});
    scene.world.put(&path(Kind::Secret, "keys"), secret);

    let mut report = json!({"url": "s3://backups", "isUploading": true});
    scene.brokers[0]
        .says
        .insert(GET_ARCHIVE_STATUS, report.to_string());
    scene.settle().await;
    assert!(message(&scene, "Archived").contains("lacks the key AWS_SECRET_ACCESS_KEY"));
    let manifest = scene.brokers[0].manifest.take().unwrap();
    assert!(parse_manifest(&manifest).unwrap().spec.archive.is_some());
    report["manifestChecksum"] = json!(crc32fast::hash(manifest.as_bytes()));
    scene.brokers[0]
        .says
        .insert(GET_ARCHIVE_STATUS, report.to_string());
    scene.settle().await;
    assert_eq!(scene.brokers[0].manifest, None);
}

#[tokio::test]
async fn an_edit_that_cuts_brokers_off_from_their_history_waits_for_a_confirmation() {
    let mut start = Scene::new("Internal").await;
    (start.world).edit(&json!({"archive": {"url": "s3://old", "credentialsSecret": "keys"}}));
    start.settle().await;
    let keys = |scene: &Scene| {
        rmq_protocol::java_properties::parse_map(file(&scene.world, GROUP).as_bytes()).unwrap()
    };
    let is_old = |scene: &Scene| keys(scene).get("archiveUrl") == keys(&start).get("archiveUrl");
    for (archive, kind, is_held) in [
        (Value::Null, HoldingKind::History, true),
        (Value::Null, HoldingKind::Unread, false),
        (
            json!({"url": "s3://new", "credentialsSecret": "other"}),
            HoldingKind::History,
            true,
        ),
        (json!({"url": "s3://new"}), HoldingKind::History, false),
    ] {
        let mut scene = start.clone();
        scene.brokers[1].hold(kind, 60);
        scene.world.edit(&json!({"archive": archive}));
        scene.settle().await;
        assert_eq!(is_old(&scene), is_held, "{archive}: {}", scene.status());
        if is_held {
            let why = message(&scene, "Ready");
            assert!(
                why.contains("of orders") && why.contains("give-up-archive=s3://old"),
                "{why}"
            );
            assert_eq!(template(&scene.world, GROUP), template(&start.world, GROUP));
            let word =
                json!({"metadata": {"annotations": {"rocketmq.rs/give-up-archive": "s3://old"}}});
            scene.world.put(&path(Kind::RocketMQCluster, "shop"), word);
            scene.settle().await;
            assert!(!is_old(&scene));
            assert_eq!(keys(&scene)["archiveGiveUp"], "s3://old");
        }
    }
}
