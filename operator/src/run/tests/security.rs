//! Stages and certificates, against one NameServer pod that makes real handshakes.

mod losses;

use super::*;
use crate::build::{Build, GroupFacts};
use crate::live::objects::ClusterHandle;
use crate::live::secret::now;
use crate::model::{Component, SecuritySeen};
use crate::reconcile::cluster::manifest::desired;
use crate::reconcile::cluster::security::reconcile;
use crate::security::certificates::{Files, renew};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use rmq_net::tls::{Acceptor, HANDSHAKE_TIMEOUT, PeerMode, Protocol, Tls, TlsSettings};
use rmq_operator_api::{AccessControl, CertificatesSpec, LinkStage};
use rmq_protocol::remoting::Command;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const PEER: &str = "peer.shop.mq.rocketmq.internal";

/// A new cluster with its own NameServer.
fn world(security: &Value) -> World {
    let mut world = World::new();
    world.edit(&json!({"nameServer": {"externalRef": [], "replicas": 1}, "security": security}));
    world
}

pub(super) fn secret(world: &World, name: &str) -> Files {
    let data = world.objects[&path(Kind::Secret, name)]["data"]
        .as_object()
        .unwrap();
    let text = |value: &Value| {
        String::from_utf8(STANDARD.decode(value.as_str().unwrap()).unwrap()).unwrap()
    };
    data.iter()
        .map(|(key, value)| (key.clone(), text(value)))
        .collect()
}

pub(super) fn put_secret(world: &mut World, name: &str, files: &Files) {
    let data: Files = files
        .iter()
        .map(|(key, text)| (key.clone(), STANDARD.encode(text)))
        .collect();
    world.put(
        &path(Kind::Secret, name),
        json!({"metadata": {"name": name}, "data": data}),
    );
}

fn status(world: &mut World) -> &mut Value {
    &mut world
        .objects
        .get_mut(&path(Kind::RocketMQCluster, "shop"))
        .unwrap()["status"]
}

fn secured(world: &mut World) -> Value {
    let mut all = status(world)["conditions"].as_array().unwrap().iter();
    all.find(|condition| condition["type"] == "Secured")
        .unwrap()
        .clone()
}

async fn respond(listener: TcpListener, acceptor: Acceptor) {
    let mut connections = JoinSet::new();
    while let Ok((stream, client)) = listener.accept().await {
        if let Ok(stream) = acceptor.accept(stream, client, HANDSHAKE_TIMEOUT).await {
            let reply = Arc::new(|request: &Command| Command::success(request.opaque));
            connections.spawn(brokers::talk(stream.into_transport(), reply));
        }
    }
}

struct Rig {
    world: World,
    servers: JoinSet<()>,
}

impl Rig {
    async fn start(security: &Value) -> Self {
        let mut rig = Self {
            world: world(security),
            servers: JoinSet::new(),
        };
        rig.settle().await;
        rig.roll().await;
        rig
    }

    /// Reconciles security and the NameServer's objects until nothing more is written.
    async fn settle(&mut self) -> SecuritySeen {
        for _ in 0..PASSES_MAX {
            let (client, server) = mock::pair();
            let context = &context(client, &self.world);
            let cluster = &context.stores.cluster("mq", "shop").unwrap();
            let handle = ClusterHandle { context, cluster };
            let mut seen = None;
            let work = Box::pin(async {
                seen = reconcile(handle, &desired(handle)).await.unwrap();
                if seen.is_some() {
                    handle.apply(Component::NameServers, false).await.unwrap();
                }
            });
            let writes = serve_all(&mut self.world, server, usize::MAX, work).await;
            if let Some(seen) = seen {
                status(&mut self.world)["security"] = json!(seen.status);
                if writes.is_empty() {
                    return seen;
                }
            }
        }
        panic!("never at rest");
    }

    /// Gives the pod the current template and certificates, and lets the operator react.
    async fn roll(&mut self) -> SecuritySeen {
        let dir = tempfile::tempdir().unwrap();
        let remoting = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = remoting.local_addr().unwrap().port();
        let ports = json!([{"name": "remoting", "containerPort": port}]);
        let peer_tls = path(Kind::Secret, "shop-peer-tls");
        if self.world.objects.contains_key(&peer_tls) {
            for (name, text) in secret(&self.world, "shop-peer-tls") {
                std::fs::write(dir.path().join(name), text).unwrap();
            }
            let settings = TlsSettings {
                peer_mode: PeerMode::Accept,
                peer_name: Some(PEER.to_owned()),
                peer_trust_path: Some(dir.path().join("ca.crt")),
                peer_cert_path: Some(dir.path().join("tls.crt")),
                peer_key_path: Some(dir.path().join("tls.key")),
                ..TlsSettings::default()
            };
            let acceptor = Tls::open(&settings).unwrap().acceptor(Protocol::Remoting);
            self.servers.spawn(respond(remoting, acceptor.unwrap()));
        }
        let at = path(Kind::Pod, "shop-namesrv-0");
        self.world.delete(&at);
        make_pods(&mut self.world);
        let container = json!({"name": "namesrv", "ports": ports});
        self.world.put(
            &at,
            json!({"spec": {"containers": [container]}, "status": {"podIP": "127.0.0.1"}}),
        );
        self.settle().await
    }

    fn rotate_ca(&mut self) {
        let annotated = json!({"metadata": {"annotations": {"rocketmq.rs/rotate-ca": "1"}}});
        self.world
            .put(&path(Kind::RocketMQCluster, "shop"), annotated);
    }

    fn certificate(&self) -> String {
        secret(&self.world, "shop-peer-tls")["tls.crt"].clone()
    }
}

#[tokio::test]
async fn a_new_cluster_starts_with_mutual_tls_is_reported_as_open_and_survives_the_loss_of_its_status()
 {
    let mut world = world(&Value::Null);
    let set = path(Kind::StatefulSet, "shop-namesrv");
    let writes = to_rest(&mut world).await;
    assert_eq!(writes.iter().filter(|at| **at == set).count(), 1);
    assert!(world.objects[&set].to_string().contains("peerTlsMode=dial"));
    assert_eq!(secured(&mut world)["reason"], "Open");
    assert_eq!(
        secret(&world, "shop-ca-cert").keys().collect::<Vec<_>>(),
        ["ca.crt"]
    );
    assert!(!secret(&world, "shop-peer-tls").contains_key("ca.key"));

    status(&mut world).take();
    assert!(!to_rest(&mut world).await.contains(&set));
    world.edit(&json!({"nameServer": {"externalRef": ["127.0.0.1:1"]}}));
    to_rest(&mut world).await;
    assert_eq!(status(&mut world)["phase"], "Invalid");
}

#[tokio::test]
async fn a_cluster_of_an_earlier_operator_gets_only_a_new_status() {
    let mut world = world(&json!({"internalTls": false}));
    to_rest(&mut world).await;
    world.edit(&json!({"security": null}));
    status(&mut world)["conditions"] = json!([]);
    let own = path(Kind::RocketMQCluster, "shop/status");
    assert_eq!(to_rest(&mut world).await, [own]);
    assert_eq!(secured(&mut world)["reason"], "Open");
}

#[tokio::test]
async fn each_stage_waits_for_its_rollout_and_enforcement_for_the_declared_users() {
    let mut rig = Rig::start(&json!({"internalTls": false})).await;
    let user = json!({"metadata": {"name": "app"}, "spec": {"cluster": "shop"}});
    rig.world.put(&path(Kind::User, "app"), user);
    rig.world
        .edit(&json!({"security": {"internalTls": true, "accessControl": "Enforced"}}));
    assert_eq!(rig.settle().await.status.stage.links, LinkStage::Accept);
    assert_eq!(rig.roll().await.status.stage.links, LinkStage::Dial);
    let seen = rig.roll().await;
    assert_eq!(seen.status.stage.access_control, AccessControl::Audit);
    assert!(seen.pending().unwrap().contains("User app"));

    rig.world.delete(&path(Kind::User, "app"));
    assert!(rig.settle().await.rolling);
    let seen = rig.roll().await;
    assert_eq!(seen.status.stage.access_control, AccessControl::Enforced);
    assert_eq!(seen.pending(), None);

    rig.world.edit(&json!({"security": null}));
    assert_eq!(
        rig.settle().await.status.stage.access_control,
        AccessControl::Audit
    );
    let stage = rig.roll().await.status.stage;
    assert_eq!(
        (stage.links, stage.access_control),
        (LinkStage::Require, AccessControl::Disabled)
    );
}

#[tokio::test]
async fn a_rotation_of_the_ca_waits_for_the_overlap_and_twice_for_the_servers() {
    let mut rig = Rig::start(&json!({})).await;
    let old = rig.certificate();
    rig.rotate_ca();
    let seen = rig.settle().await;
    assert_eq!((seen.status.trusted_cas.len(), seen.pending()), (2, None));
    assert_eq!(
        secret(&rig.world, "shop-ca-cert")["ca.crt"]
            .matches("BEGIN")
            .count(),
        2
    );

    rig.world
        .edit(&json!({"security": {"certificates": {"caOverlap": "0s"}}}));
    assert!(
        rig.settle()
            .await
            .pending()
            .unwrap()
            .contains("shop-namesrv-0")
    );
    assert_eq!(rig.certificate(), old);
    assert_eq!(rig.roll().await.status.trusted_cas.len(), 2);
    assert_ne!(rig.certificate(), old);
    let seen = rig.roll().await;
    assert_eq!((seen.status.trusted_cas.len(), seen.pending()), (1, None));
}

#[tokio::test]
async fn a_running_cluster_moves_to_an_issuer_once_cert_manager_has_issued_what_it_asked_for() {
    let mut rig = Rig::start(&json!({})).await;
    let certificates =
        json!({"issuerRef": {"name": "corp"}, "caOverlap": "0s", "extraNames": ["192.0.2.1"]});
    rig.world
        .edit(&json!({"security": {"certificates": certificates}}));
    assert!(
        rig.settle()
            .await
            .pending()
            .unwrap()
            .contains("has not issued it")
    );
    let request = rig.world.objects[&path(Kind::Certificate, "shop-issued-tls")]["spec"].clone();
    assert_eq!(request["ipAddresses"], json!(["192.0.2.1"]));

    let names: Vec<String> = serde_json::from_value(request["dnsNames"].clone()).unwrap();
    let mut issued = Files::new();
    renew(&mut issued, &CertificatesSpec::default(), &names, now()).unwrap();
    put_secret(
        &mut rig.world,
        request["secretName"].as_str().unwrap(),
        &issued,
    );
    rig.settle().await;
    rig.roll().await;
    assert_eq!(rig.roll().await.pending(), None);
    assert_eq!(rig.certificate(), issued["tls.crt"]);
}

#[tokio::test]
async fn the_key_of_the_stored_passwords_outlives_the_cluster_and_is_never_replaced() {
    let mut rig = Rig::start(&json!({"accessControl": "Enforced"})).await;
    let at = path(Kind::Secret, "shop-users-key");
    assert_eq!(
        rig.world.objects[&at]["metadata"]["ownerReferences"],
        Value::Null
    );
    rig.world.delete(&at);
    assert!(rig.settle().await.pending().unwrap().contains("restore it"));
    assert!(!rig.world.objects.contains_key(&at));
}

#[tokio::test]
async fn a_secret_of_somebody_else_is_reported_and_left_alone() {
    let mut world = world(&Value::Null);
    let theirs = Files::from([("token".to_owned(), "theirs".to_owned())]);
    put_secret(&mut world, "shop-ca", &theirs);
    to_rest(&mut world).await;
    assert_eq!(secured(&mut world)["reason"], "SecretUnavailable");
    assert_eq!(secret(&world, "shop-ca"), theirs);
}

/// The pod template of each role, as text.
fn templates(world: &World) -> [String; 4] {
    let (cluster, site) = (
        &stores(world).cluster("mq", "shop").unwrap(),
        &options().site,
    );
    let (build, owner) = (Build { cluster, site }, &OwnerReference::default());
    let roles = [
        build.name_server_objects(owner),
        build.controller_objects(owner),
        build.group_workload(0, owner, &GroupFacts::default()),
        build.proxy_objects(owner),
    ];
    roles.map(|objects| {
        let template = objects
            .iter()
            .find_map(|it| it.value.pointer("/spec/template"));
        template.unwrap().to_string()
    })
}

#[tokio::test]
async fn name_servers_admit_other_clusters_until_the_manifest_asks_for_security() {
    let mut world = world(&Value::Null);
    world.edit(&json!({"proxy": {}, "brokers": {"replicasPerGroup": 1}}));
    let have = |world: &World, text: &str| templates(world).map(|pod| pod.contains(text));
    to_rest(&mut world).await;
    assert_eq!(
        have(&world, "peerTlsMode=require"),
        [false, true, true, true]
    );
    assert_eq!(have(&world, "TLS_OPTIONAL"), [true, false, false, true]);
    world.edit(&json!({"security": {}}));
    to_rest(&mut world).await;
    assert_eq!(have(&world, "peerTlsMode=require"), [true; 4]);
    assert_eq!(have(&world, "TLS_OPTIONAL"), [false; 4]);
}
