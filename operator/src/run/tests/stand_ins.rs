//! The Service of a member that the controllers have lost, beside a reconcile loop that runs as usual.

use super::brokers::{Reply, listen};
use super::*;
use crate::build::service::POD_NAME_LABEL;
use crate::live::objects::ClusterHandle;
use crate::reconcile::cluster::stand_in::{Losses, check, release_all};
use rmq_admin::AdminClient;
use rmq_operator_api::keys::LABEL_ROLE;
use rmq_protocol::remoting::{Command, request_code as code};
use rmq_testing::eventually;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const LOST: &str = "shop-broker-0-0";
const MASTER: &str = "shop-broker-0-1";

/// A group of two in which the second member is master, with a controller that answers over loopback.
struct Scene {
    world: World,
    losses: Losses,
    /// What the controller says of the group.
    group: Arc<Mutex<Value>>,
    /// Whether the controller leaves the next question about the group without a response.
    misses_one: Arc<AtomicBool>,
    /// The client of the last check.
    admin: Option<AdminClient>,
    _controller: JoinSet<()>,
}

impl Scene {
    async fn new() -> Self {
        Self::with(json!({})).await
    }

    async fn with(spec: Value) -> Self {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = socket.local_addr().unwrap().port();
        let group = Arc::new(Mutex::new(json!({})));
        let told = Arc::clone(&group);
        let misses_one = Arc::new(AtomicBool::new(false));
        let misses = Arc::clone(&misses_one);
        let reply: Reply = Arc::new(move |request| {
            let done = Command::success(request.opaque);
            match request.code {
                code::CONTROLLER_GET_METADATA_INFO => done
                    .with_ext("isLeader", "true")
                    .with_ext("controllerLeaderId", "n0")
                    .with_ext("controllerLeaderAddress", format!("127.0.0.1:{port}")),
                code::CONTROLLER_GET_SYNC_STATE_DATA if misses.swap(false, Ordering::SeqCst) => {
                    Command::success(-1)
                }
                _ => done.with_body(told.lock().unwrap().to_string()),
            }
        });
        let mut controller = JoinSet::new();
        controller.spawn(listen(socket, reply));
        let mut world = World::new();
        world.edit(&json!({"controller": {"replicas": 1}, "brokers": {"groups": 1, "replicasPerGroup": 1}}));
        // The stand-in for the controller has no TLS.
        world.edit(&json!({"security": {"internalTls": false}}));
        world.edit(&spec);
        for _ in 0..PASSES_MAX {
            pass(&mut world, usize::MAX).await;
            make_pods(&mut world);
            if let Some(pod) = world.objects.get_mut(&path(Kind::Pod, "shop-controller-0")) {
                pod["status"]["podIP"] = json!("127.0.0.1");
                pod["spec"]["containers"][0]["ports"] =
                    json!([{"name": "remoting", "containerPort": port}]);
            }
        }
        for pod in [LOST, MASTER] {
            let labels = json!({"metadata": {"labels": {LABEL_ROLE: "replica"}}});
            assert!(world.put(&path(Kind::Pod, pod), labels)["spec"].is_object());
        }
        Self {
            world,
            losses: Losses::new(),
            group,
            misses_one,
            admin: None,
            _controller: controller,
        }
    }

    fn service(&self, name: &str) -> &Value {
        &self.world.objects[&path(Kind::Service, name)]
    }

    fn selected(&self) -> &str {
        self.service(LOST)["spec"]["selector"][POD_NAME_LABEL]
            .as_str()
            .unwrap()
    }

    /// Whether the controller hears the first member.
    fn hears(&self, alive: bool) {
        let member = |id: i64, pod: &str, alive: bool| {
            let host = self.service(pod)["spec"]["clusterIP"].as_str().unwrap();
            json!({"brokerId": id, "brokerAddress": format!("{host}:10911"), "alive": alive})
        };
        *self.group.lock().unwrap() = json!({"replicasInfoTable": {"broker-0": {
            "masterBrokerId": 2, "masterEpoch": 2,
            "inSyncReplicas": [member(2, MASTER, true)], "notInSyncReplicas": [member(1, LOST, alive)],
        }}});
    }

    /// One check while the controller does or does not hear the first member; returns how often it wrote.
    async fn check(&mut self, alive: bool) -> usize {
        self.hears(alive);
        let (client, server) = mock::pair();
        let context = context(client, &self.world);
        let cluster = context.stores.cluster("mq", "shop").unwrap();
        let handle = ClusterHandle {
            context: &context,
            cluster: &cluster,
        };
        let checked = Box::pin(check(handle, &mut self.losses));
        let writes = serve_all(&mut self.world, server, usize::MAX, checked).await;
        self.admin = Some(handle.admin());
        // The server of these tests keeps a null where Kubernetes removes the key.
        let service = self
            .world
            .objects
            .get_mut(&path(Kind::Service, LOST))
            .unwrap();
        let annotations = service["metadata"]["annotations"].as_object_mut().unwrap();
        annotations.retain(|_, value| !value.is_null());
        writes.len()
    }
}

#[tokio::test]
async fn the_service_of_a_lost_member_selects_the_master_until_the_member_returns() {
    let mut scene = Scene::new().await;
    assert_eq!((scene.check(true).await, scene.selected()), (0, LOST));
    assert_eq!((scene.check(false).await, scene.selected()), (1, MASTER));
    let writes = pass(&mut scene.world, usize::MAX).await;
    assert!(!writes.contains(&path(Kind::Service, LOST)), "{writes:?}");
    assert_eq!((scene.check(false).await, scene.selected()), (0, MASTER));
    assert_eq!((scene.check(true).await, scene.selected()), (1, LOST));
}

#[tokio::test]
async fn a_paused_cluster_gets_no_stand_in_and_gives_up_the_one_it_has() {
    for by_field in [true, false] {
        let mut scene = Scene::new().await;
        scene.check(false).await;
        paused::pause(&mut scene.world, by_field, true);
        assert_eq!((scene.check(false).await, scene.selected()), (1, LOST));
        assert_eq!((scene.check(false).await, scene.selected()), (0, LOST));
    }
}

#[tokio::test]
async fn an_operator_that_stops_leaves_no_stand_in_behind() {
    let mut scene = Scene::new().await;
    assert_eq!((scene.check(false).await, scene.selected()), (1, MASTER));
    let (client, server) = mock::pair();
    let context = context(client, &scene.world);
    let writes = serve_all(
        &mut scene.world,
        server,
        usize::MAX,
        Box::pin(release_all(&context)),
    )
    .await;
    assert_eq!((writes.len(), scene.selected()), (1, LOST));
}

#[tokio::test]
async fn the_load_balancer_of_an_additional_listener_follows_the_master_too() {
    let listeners = json!([{"name": "in"}, {"name": "out", "type": "LoadBalancer"}]);
    let own = json!({"replicas": 1, "externalRef": []});
    let mut scene = Scene::with(json!({"listeners": listeners, "nameServer": own})).await;
    for (alive, pod) in [(false, MASTER), (true, LOST)] {
        assert_eq!(scene.check(alive).await, 2);
        let selector = &scene.service("shop-out-0-0")["spec"]["selector"];
        assert_eq!(selector[POD_NAME_LABEL], pod);
    }
}

#[tokio::test]
async fn a_load_balancer_that_registers_pods_keeps_its_target() {
    let listeners = json!([{"name": "in"}, {"name": "out", "type": "LoadBalancer"}]);
    let own = json!({"replicas": 1, "externalRef": []});
    let mut scene = Scene::with(json!({"listeners": listeners, "nameServer": own})).await;
    let gates = json!([{"conditionType": "target-health.elbv2.k8s.aws/out"}]);
    let gated = json!({"spec": {"readinessGates": gates}});
    scene.world.put(&path(Kind::Pod, LOST), gated);
    assert_eq!((scene.check(false).await, scene.selected()), (1, MASTER));
    let selector = &scene.service("shop-out-0-0")["spec"]["selector"];
    assert_eq!(selector[POD_NAME_LABEL], LOST);
}

#[tokio::test]
async fn a_question_that_a_lost_controller_leaves_open_does_not_delay_the_stand_in() {
    let mut scene = Scene::new().await;
    scene.misses_one.store(true, Ordering::SeqCst);
    assert_eq!((scene.check(false).await, scene.selected()), (1, MASTER));
}

#[tokio::test]
async fn the_next_reconcile_waits_only_briefly_for_the_servers_on_the_node_of_a_lost_member() {
    let mut scene = Scene::new().await;
    for (pod, node, ip) in [(LOST, "a", "127.0.0.2"), (MASTER, "b", "127.0.0.3")] {
        let placed = json!({"spec": {"nodeName": node}, "status": {"podIP": ip}});
        scene.world.put(&path(Kind::Pod, pod), placed);
    }
    scene.check(false).await;
    let admin = scene.admin.unwrap();
    assert!(admin.asker().is_silent("127.0.0.2:10911"));
    assert!(!admin.asker().is_silent("127.0.0.3:10911"));
}

#[tokio::test]
async fn a_standby_moves_the_address_of_a_lost_member_while_the_lease_of_a_lost_leader_is_valid() {
    const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/system/leases/operator";
    let scene = Scene::new().await;
    scene.hears(false);
    let server = api_server::ApiServer::new();
    for (at, object) in &scene.world.objects {
        server.put(at, object.clone());
    }
    let held = json!({"holderIdentity": "lost", "leaseDurationSeconds": 3600});
    server.put(LEASE, json!({"spec": held}));
    let options = OperatorOptions {
        namespaces: vec!["mq".to_owned()],
        lease: Some("operator".to_owned()),
        ..options()
    };
    let operator = Operator::new(outages::client(&server), options).unwrap();
    let service = path(Kind::Service, LOST);
    let selected = || server.get(&service).unwrap()["spec"]["selector"][POD_NAME_LABEL].take();
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let steps = async {
        eventually("the address leads to the master", async || {
            selected() == MASTER
        })
        .await;
        stop.send(true).unwrap();
    };
    let (ended, ()) = tokio::join!(Box::pin(operator.run(stopped)), steps);
    ended.unwrap();
    assert!(server.writes().iter().all(|path| *path == service));
    assert_eq!(server.get(LEASE).unwrap()["spec"], held);
}
