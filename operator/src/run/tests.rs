//! Whole passes over a cluster against a server that keeps what it is sent: what is written, that
//! nothing is written at rest, and that an operator which ends after any write comes to the same end.
//!
//! The server knows nothing of Kubernetes: it merges what is applied and gives Services addresses.
//! Decisions are tested where they are made, in `plan` and `guard`.

mod addresses;
mod api_server;
mod archives;
mod backlogs;
mod balancers;
mod brokers;
mod claim_settings;
mod confirmations;
mod console;
mod consuming;
mod dashboard;
mod deletions;
mod disks;
mod drivers;
mod ends;
mod fallback;
mod figures;
mod foreign;
mod gitops;
mod held;
mod limits;
mod lost_nodes;
mod members;
mod migrations;
mod moves;
mod namespaces;
mod needs;
mod neighbours;
mod outages;
mod paused;
mod paused_writes;
mod pods;
mod previews;
mod recovery;
mod refused;
mod replace;
mod replicas;
mod restart;
mod reversals;
mod rollback;
mod scheduling;
mod security;
mod stand_ins;
mod stranded;
mod team_cluster;
mod teams;
mod turns;
mod users;
mod versions;
mod watches;

use super::Operator;
use crate::apply::mock::{self, Asked, Server};
use crate::build::{KeyTable, Kind, Site};
use crate::runtime::context::Context;
use crate::runtime::control::Reconcile as _;
use crate::runtime::metrics::Metrics;
use crate::runtime::monitors::Monitors;
use crate::runtime::options::OperatorOptions;
use crate::runtime::scope::{Guarded, Stores, Watched};
use crate::runtime::store::{ClusterOf, Store, by_label, by_spec};
use kube::Client;
use kube::runtime::reflector::ObjectRef;
use rmq_operator_api::keys::ANNOTATION_FALLBACK;
use rmq_operator_api::{RocketMQCluster, parse_manifest};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Nobody answers there, and nothing leaves this computer to find out.
const MANIFEST: &str = "
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata: {name: shop}
spec:
  version: 0.5.0
  nameServer: {externalRef: ['127.0.0.1:1']}
  brokers: {groups: 2, replicasPerGroup: 0}
  scaleIn: {quietPeriod: 0s}
";
/// Passes after which a cluster is at rest, at the latest.
const PASSES_MAX: usize = 12;

/// What the server keeps, by path.
#[derive(Clone, Default)]
struct World {
    objects: BTreeMap<String, Value>,
    serial: u64,
    /// What has this field is refused as invalid.
    invalid: Option<&'static str>,
    /// What has this field fails, as it does while an admission webhook is down.
    unavailable: Option<&'static str>,
    /// The Kubernetes Events that were published.
    events: Vec<Value>,
}

impl World {
    fn new() -> Self {
        let mut cluster = parse_manifest(MANIFEST).unwrap();
        cluster.metadata.namespace = Some("mq".to_owned());
        cluster.metadata.generation = Some(1);
        let mut world = Self::default();
        let mut value = serde_json::to_value(cluster).unwrap();
        value["kind"] = json!("RocketMQCluster");
        value["apiVersion"] = json!("rocketmq.rs/v1alpha1");
        world.put(&path(Kind::RocketMQCluster, "shop"), value);
        world
    }

    /// As an API server keeps an object: with a UID, and an address if it is a Service.
    fn put(&mut self, path: &str, value: Value) -> Value {
        self.serial += 1;
        let object = self
            .objects
            .entry(path.to_owned())
            .or_insert_with(|| json!({}));
        merge(object, value);
        let metadata = &mut object["metadata"];
        if metadata.get("uid").is_none() {
            metadata["uid"] = json!(path);
        }
        metadata["namespace"] = json!("mq");
        metadata["resourceVersion"] = json!(self.serial.to_string());
        if path.contains("/services/") && object["spec"].get("clusterIP").is_none() {
            object["spec"]["clusterIP"] = json!(format!("10.0.0.{}", self.serial % 250));
        }
        object.clone()
    }

    /// Changes the manifest, as a user does.
    fn edit(&mut self, spec: &Value) {
        self.put(&path(Kind::RocketMQCluster, "shop"), json!({"spec": spec}));
    }

    /// An object goes, and what it owns.
    fn delete(&mut self, path: &str) {
        self.objects.remove(path);
        self.objects
            .retain(|_, object| object["metadata"]["ownerReferences"][0]["uid"] != path);
    }

    /// Whether a warning with this reason was published.
    fn has_warned(&self, reason: &str) -> bool {
        let mut events = self.events.iter();
        events.any(|event| event["type"] == "Warning" && event["reason"] == reason)
    }

    fn list(&self, path: &str) -> Value {
        let prefix = format!("{path}/");
        let items: Vec<_> = self
            .objects
            .iter()
            .filter(|(path, _)| path.starts_with(&prefix))
            .map(|(_, object)| object.clone())
            .collect();
        json!({
            "kind": "List", "apiVersion": "v1",
            "metadata": {"resourceVersion": "1"}, "items": items,
        })
    }

    /// Answers one request as an API server would; says whether it was a write.
    async fn serve(&mut self, server: &mut Server) -> (bool, Asked) {
        let asked = server.take().await;
        let (request, answer) = asked;
        let found = self.objects.get(request.path.trim_end_matches("/status"));
        let invalid = self.invalid.filter(|at| request.body.pointer(at).is_some());
        let (code, body) = match request.method.as_str() {
            "GET" if request.query.contains("watch=true") => return (false, request),
            "GET" if found.is_none() && is_list(&request.path) => (200, self.list(&request.path)),
            "GET" => match found {
                Some(found) => (200, found.clone()),
                None => (
                    404,
                    json!({"kind": "Status", "code": 404, "reason": "NotFound"}),
                ),
            },
            "PATCH"
                if self
                    .unavailable
                    .is_some_and(|at| request.body.pointer(at).is_some()) =>
            {
                (
                    500,
                    json!({"kind": "Status", "code": 500, "message": "the webhook is down"}),
                )
            }
            "PATCH" if let Some(field) = invalid => {
                let message = format!("{field} is invalid");
                (
                    422,
                    json!({"kind": "Status", "code": 422, "message": message}),
                )
            }
            "DELETE" if request.body["propagationPolicy"] == "Orphan" => {
                self.objects.remove(&request.path);
                (200, json!({"kind": "Status", "code": 200}))
            }
            "DELETE" => {
                self.delete(&request.path);
                (200, json!({"kind": "Status", "code": 200}))
            }
            "PATCH" => {
                let path = request.path.trim_end_matches("/status").to_owned();
                let mut body = request.body.clone();
                if let Some(status) = body.get("status").cloned() {
                    // The whole status belongs to whoever applies it.
                    if let Some(kept) = self.objects.get_mut(&path) {
                        kept["status"] = status;
                    }
                    body = json!({"metadata": {}});
                } else if body["kind"] == "StatefulSet" {
                    // An apply removes what its manager no longer sets.
                    let annotations = &mut body["metadata"]["annotations"];
                    if self.objects.contains_key(&path)
                        && annotations.get(ANNOTATION_FALLBACK).is_none()
                    {
                        annotations[ANNOTATION_FALLBACK] = Value::Null;
                    }
                }
                (200, self.put(&path, body))
            }
            "POST" | "PUT" if request.body["kind"] == "Secret" => {
                let at = path(
                    Kind::Secret,
                    request.body["metadata"]["name"].as_str().unwrap(),
                );
                self.objects.remove(&at);
                (200, self.put(&at, request.body.clone()))
            }
            "POST" if request.body["kind"] == "Event" => {
                self.events.push(request.body.clone());
                (201, request.body.clone())
            }
            _ => (201, request.body.clone()),
        };
        answer.send(code, &body);
        (request.method != "GET", request)
    }
}

/// Whether a path is that of a whole kind: `…/namespaces/mq/<kind>`.
fn is_list(path: &str) -> bool {
    path.split("/namespaces/mq/")
        .nth(1)
        .is_some_and(|rest| !rest.contains('/'))
}

fn merge(old: &mut Value, new: Value) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in new {
                if key == "resourceVersion" {
                    continue;
                }
                if value.is_null() {
                    old.remove(&key);
                    continue;
                }
                merge(old.entry(key).or_insert(Value::Null), value);
            }
        }
        (old, new) => *old = new,
    }
}

fn path(kind: Kind, name: &str) -> String {
    let resource = kind.resource();
    let root = if resource.group.is_empty() {
        "/api".to_owned()
    } else {
        format!("/apis/{}", resource.group)
    };
    let (version, plural) = (&resource.version, &resource.plural);
    format!("{root}/{version}/namespaces/mq/{plural}/{name}")
}

/// What a watch of the world would know now.
fn seen<K: Watched>(world: &World, kind: Kind) -> Store<K> {
    seen_by(by_label, world, kind)
}

fn seen_by<K: Watched>(cluster_of: ClusterOf<K>, world: &World, kind: Kind) -> Store<K> {
    let prefix = path(kind, "");
    let objects = world
        .objects
        .iter()
        .filter(|(path, _)| path.starts_with(&prefix));
    let objects = objects.map(|(_, object)| serde_json::from_value(object.clone()).unwrap());
    Store::fixed(objects, cluster_of)
}

fn stores(world: &World) -> Stores {
    Stores {
        clusters: seen::<Guarded<RocketMQCluster>>(world, Kind::RocketMQCluster),
        groups: seen(world, Kind::BrokerGroup),
        topics: seen_by(by_spec, world, Kind::Topic),
        consumer_groups: seen_by(by_spec, world, Kind::ConsumerGroup),
        users: seen_by(by_spec, world, Kind::User),
        acl_policies: seen_by(by_spec, world, Kind::AclPolicy),
        operations: seen(world, Kind::Operation),
        accounts: seen(world, Kind::ServiceAccount),
        services: seen(world, Kind::Service),
        config_maps: seen(world, Kind::ConfigMap),
        stateful_sets: seen(world, Kind::StatefulSet),
        deployments: seen(world, Kind::Deployment),
        autoscalers: seen(world, Kind::HorizontalPodAutoscaler),
        budgets: seen(world, Kind::PodDisruptionBudget),
        policies: seen(world, Kind::NetworkPolicy),
        pods: seen(world, Kind::Pod),
        claims: seen(world, Kind::PersistentVolumeClaim),
        monitors: Monitors::default(),
        nodes: None,
    }
}

fn options() -> OperatorOptions {
    OperatorOptions {
        site: Site {
            platform_user_ids: false,
            image_repository: "rocketmq".to_owned(),
            operator_namespace: "system".to_owned(),
            keys: KeyTable::new(BTreeMap::new(), BTreeMap::new(), BTreeMap::new()),
        },
        namespaces: Vec::new(),
        teams: Vec::new(),
        identity: "test".to_owned(),
        lease: None,
        version: "0.6.0".to_owned(),
        nodes: false,
        concurrency: 1,
    }
}

fn context(client: Client, world: &World) -> Context {
    let metrics = Metrics::new().unwrap();
    Context::new(client, stores(world), metrics, Arc::new(options()))
}

/// One pass of an operator that was started just now, which ends at the latest after `writes_max`
/// writes; the paths that it wrote.
async fn pass(world: &mut World, writes_max: usize) -> Vec<String> {
    let (client, server) = mock::pair();
    let context = context(client, world);
    let cluster = context.stores.cluster("mq", "shop").unwrap();
    let look = Box::pin(async {
        cluster.reconcile(&context).await.unwrap();
    });
    serve_all(world, server, writes_max, look).await
}

/// One look at the operation `name`; the paths that it wrote.
async fn look_at_operation(world: &mut World, name: &str) -> Vec<String> {
    look_at_operation_until(world, name, usize::MAX).await
}

async fn look_at_operation_until(world: &mut World, name: &str, writes_max: usize) -> Vec<String> {
    let (client, server) = mock::pair();
    let context = context(client, world);
    let at = ObjectRef::new(name).within("mq");
    let operation = context.stores.operations.get(&at).unwrap();
    let operation = operation.0.as_ref().unwrap();
    let look = Box::pin(async {
        Box::pin(operation.reconcile(&context)).await.unwrap();
    });
    serve_all(world, server, writes_max, look).await
}

async fn serve_all(
    world: &mut World,
    mut server: Server,
    writes_max: usize,
    look: impl Future<Output = ()>,
) -> Vec<String> {
    serve_on(world, &mut server, writes_max, look).await
}

/// As [`serve_all`], for an operator that lives on.
async fn serve_on(
    world: &mut World,
    server: &mut Server,
    writes_max: usize,
    look: impl Future<Output = ()>,
) -> Vec<String> {
    let mut writes = Vec::new();
    let mut running = std::pin::pin!(look);
    loop {
        tokio::select! {
            biased;
            () = &mut running => return writes,
            (written, asked) = world.serve(server) => {
                if written {
                    writes.push(asked.path);
                }
                if writes.len() >= writes_max {
                    return writes;
                }
            }
        }
    }
}

/// Passes until one writes nothing; all that was written.
async fn to_rest(world: &mut World) -> Vec<String> {
    let mut all = Vec::new();
    for _ in 0..PASSES_MAX {
        let writes = pass(world, usize::MAX).await;
        if writes.is_empty() {
            return all;
        }
        all.extend(writes);
    }
    panic!("still written after {PASSES_MAX} passes: {all:?}");
}

/// Makes the pods that StatefulSets lack. Their image is their revision; one called `bad` cannot be had.
fn make_pods(world: &mut World) {
    let mut sets = world.objects.clone();
    sets.retain(|_, object| object["kind"] == "StatefulSet");
    for (at, set) in sets {
        let (template, replicas) = (&set["spec"]["template"], &set["spec"]["replicas"]);
        let image = template["spec"]["containers"][0]["image"].as_str().unwrap();
        let status = json!({"replicas": replicas, "updateRevision": image});
        world.put(&at, json!({"status": status}));
        let (ready, state) = if image.starts_with("bad") {
            ("False", json!({"waiting": {"reason": "ImagePullBackOff"}}))
        } else {
            ("True", json!({"running": {}}))
        };
        for ordinal in 0..replicas.as_i64().unwrap() {
            let name = format!("{}-{ordinal}", set["metadata"]["name"].as_str().unwrap());
            let mut pod = json!({
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {
                    "name": name, "creationTimestamp": "2020-01-01T00:00:00Z",
                    "labels": {"controller-revision-hash": image},
                    "ownerReferences": [{"uid": at}],
                },
                "status": {
                    "conditions": [{"type": "Ready", "status": ready}],
                    "containerStatuses": [{"state": state}],
                },
            });
            merge(&mut pod, template.clone());
            if !world.objects.contains_key(&path(Kind::Pod, &name)) {
                world.put(&path(Kind::Pod, &name), pod);
            }
        }
    }
}

/// Chooses the writes after which an operator is cut off: every fifth, or all in a thorough run.
fn cuts() -> impl FnMut(&usize) -> bool {
    let mut turns = (0..rmq_testing::effort(5, 1)).cycle();
    move |_| turns.next() == Some(0)
}

/// Everything but times and serial numbers.
fn essence(world: &World) -> BTreeMap<String, Value> {
    let mut objects = world.objects.clone();
    for object in objects.values_mut() {
        object["metadata"]["resourceVersion"] = Value::Null;
        object.as_object_mut().unwrap().remove("status");
        if object["kind"] == "Service" || object["kind"] == "ConfigMap" {
            object["spec"] = Value::Null;
            object["data"] = Value::Null;
            object["metadata"]["annotations"] = Value::Null;
        }
        if object["kind"] == "StatefulSet" {
            object["spec"]["template"]["metadata"]["annotations"] = Value::Null;
            object["metadata"]["annotations"] = Value::Null;
        }
    }
    objects
}

#[tokio::test]
async fn a_cluster_is_made_in_a_few_passes_and_at_rest_nothing_is_written() {
    let mut world = World::new();
    let writes = to_rest(&mut world).await;
    let made: BTreeSet<_> = world.objects.keys().cloned().collect();
    for (kind, name) in [
        (Kind::ServiceAccount, "shop-broker"),
        (Kind::NetworkPolicy, "shop-broker"),
        (Kind::BrokerGroup, "shop-broker-0"),
        (Kind::Service, "shop-broker-1-0"),
        (Kind::ConfigMap, "shop-broker-1"),
        (Kind::StatefulSet, "shop-broker-1"),
        (Kind::PodDisruptionBudget, "shop-broker-1"),
    ] {
        assert!(
            made.contains(&path(kind, name)),
            "{kind} {name} in {made:?}"
        );
    }
    let config = &world.objects[&path(Kind::ConfigMap, "shop-broker-0")]["data"];
    assert!(
        config["shop-broker-0-0.conf"]
            .as_str()
            .unwrap()
            .contains("brokerIP1=10.0.0.")
    );
    let sets = path(Kind::StatefulSet, "shop-broker-0");
    assert_eq!(writes.iter().filter(|path| **path == sets).count(), 1);
    let cluster = &world.objects[&path(Kind::RocketMQCluster, "shop")];
    assert_eq!(
        cluster["metadata"]["finalizers"],
        json!(["rocketmq.rs/cluster-cleanup"])
    );
    assert_eq!(cluster["status"]["observedGeneration"], 1);
    assert_eq!(pass(&mut world, usize::MAX).await, Vec::<String>::new());
}

#[tokio::test]
async fn groups_that_are_down_still_count_for_an_autoscaler() {
    let mut world = World::new();
    to_rest(&mut world).await;
    let groups = &world.objects[&path(Kind::RocketMQCluster, "shop")]["status"]["groups"];
    assert_eq!(groups["ready"], 0);
    assert_eq!(groups["existing"], 2);
}

#[tokio::test]
async fn with_replicas_the_controllers_are_made_first_and_brokers_wait_for_them() {
    let mut world = World::new();
    let at = path(Kind::RocketMQCluster, "shop");
    if let Some(cluster) = world.objects.get_mut(&at) {
        cluster["spec"]["brokers"]["replicasPerGroup"] = json!(1);
        cluster["spec"]["proxy"] = json!({"replicas": 2});
    }
    to_rest(&mut world).await;
    for (kind, name) in [
        (Kind::StatefulSet, "shop-controller"),
        (Kind::Service, "shop-controller-hl"),
        (Kind::Deployment, "shop-proxy"),
        (Kind::Service, "shop-proxy"),
    ] {
        assert!(world.objects.contains_key(&path(kind, name)), "{name}");
    }
    let set = path(Kind::StatefulSet, "shop-broker-0");
    assert!(!world.objects.contains_key(&set));
    let status = &world.objects[&at]["status"];
    assert_eq!(status["controllers"]["desired"], 3);
    assert_eq!(status["endpoints"]["proxyGrpc"], "shop-proxy.mq.svc:8081");
    // The manifest asks for no replicas any more: who agreed with whom once stays.
    if let Some(cluster) = world.objects.get_mut(&at) {
        cluster["spec"]["brokers"]["replicasPerGroup"] = json!(0);
    }
    to_rest(&mut world).await;
    let controllers = path(Kind::StatefulSet, "shop-controller");
    assert_eq!(world.objects[&controllers]["spec"]["replicas"], 3);
    if let Some(cluster) = world.objects.get_mut(&at) {
        cluster["spec"]["controller"] = json!({"replicas": 1});
    }
    to_rest(&mut world).await;
    // Nobody leads them, so nobody can let one go.
    assert_eq!(world.objects[&controllers]["spec"]["replicas"], 3);
    assert_eq!(world.objects[&at]["status"]["controllers"]["desired"], 1);
}

fn add_group(world: &mut World) {
    let member = |ordinal: i32, role: &str| {
        json!({
            "pod": format!("shop-broker-0-{ordinal}"), "ordinal": ordinal, "role": role,
            "brokerId": ordinal + 1, "inSync": true, "readable": true, "lagBytes": 0,
            "restarts": 0, "safety": {"safe": true},
        })
    };
    let group = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "BrokerGroup",
        "metadata": {"name": "shop-broker-0"},
        "spec": {
            "cluster": "shop", "index": 0, "brokerName": "broker-0", "members": 2,
            "minInSync": 1, "storageSize": "1Gi",
        },
        "status": {
            "epoch": 4, "writable": true,
            "members": [member(0, "Master"), member(1, "Replica")],
            "currentMaster": {
                "pod": "shop-broker-0-0", "brokerId": 1, "address": "a:1",
                "since": "2026-01-01T00:00:00Z",
            },
        },
    });
    let at = path(Kind::BrokerGroup, "shop-broker-0");
    let status = group["status"].clone();
    world.put(&at, group);
    if let Some(object) = world.objects.get_mut(&at) {
        object["status"] = status;
    }
    let labels = json!({"rocketmq.rs/cluster": "shop", "rocketmq.rs/group": "0"});
    for ordinal in 0..2 {
        let name = format!("shop-broker-0-{ordinal}");
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels},
        });
        world.put(&path(Kind::Pod, &name), pod);
    }
}

#[tokio::test]
async fn a_switchover_is_written_down_before_a_pod_is_asked_and_ends_with_the_epoch() {
    let mut world = World::new();
    add_group(&mut world);
    let operation = path(Kind::Operation, "move");
    let object = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Operation",
        "metadata": {"name": "move"},
        "spec": {"cluster": "shop", "type": "Switchover", "group": 0},
    });
    world.put(&operation, object);
    let (status, pod) = (
        format!("{operation}/status"),
        path(Kind::Pod, "shop-broker-0-1"),
    );
    let first = look_at_operation(&mut world, "move").await;
    assert_eq!(first, std::slice::from_ref(&status));
    let told = &world.objects[&operation]["status"];
    assert_eq!(
        (&told["pod"], &told["epoch"]),
        (&json!("shop-broker-0-1"), &json!(4))
    );
    let second = look_at_operation(&mut world, "move").await;
    assert_eq!(second.first(), Some(&pod));
    let asked = &world.objects[&pod]["metadata"]["annotations"]["rocketmq.rs/promote"];
    assert_eq!(asked, "4");
    // Asked once: the next look only waits.
    assert_eq!(
        look_at_operation(&mut world, "move").await,
        Vec::<String>::new()
    );
    let group = world
        .objects
        .get_mut(&path(Kind::BrokerGroup, "shop-broker-0"));
    let group = group.unwrap();
    group["status"]["epoch"] = json!(5);
    group["status"]["currentMaster"]["pod"] = json!("shop-broker-0-1");
    look_at_operation(&mut world, "move").await;
    let told = &world.objects[&operation]["status"];
    assert_eq!(told["phase"], "Succeeded", "{told}");
}

#[tokio::test]
async fn what_somebody_else_changes_or_takes_away_is_put_right() {
    let mut world = World::new();
    to_rest(&mut world).await;
    let end = essence(&world);
    let service = path(Kind::Service, "shop-g0-master");
    let budget = path(Kind::PodDisruptionBudget, "shop-broker-0");
    world.objects.remove(&budget);
    if let Some(object) = world.objects.get_mut(&service) {
        object["metadata"]["labels"]["app.kubernetes.io/version"] = json!("9");
    }
    let writes = to_rest(&mut world).await;
    assert!(
        writes.contains(&service) && writes.contains(&budget),
        "{writes:?}"
    );
    assert!(
        writes.iter().any(|path| path.contains("/events")),
        "{writes:?}"
    );
    assert_eq!(essence(&world), end);
}

#[tokio::test]
async fn a_manifest_with_a_fault_changes_nothing_but_the_status() {
    let mut world = World::new();
    let at = path(Kind::RocketMQCluster, "shop");
    if let Some(cluster) = world.objects.get_mut(&at) {
        cluster["spec"]["brokers"]["replication"] = json!({"minInSync": 5});
    }
    let writes = to_rest(&mut world).await;
    assert_eq!(world.objects.len(), 1, "{writes:?}");
    assert_eq!(world.objects[&at]["status"]["phase"], "Invalid");
}

#[tokio::test]
async fn keys_in_a_file_make_the_objects_that_they_make_in_config() {
    let mut world = World::new();
    world.edit(&json!({"configFiles": {"broker.conf": "# At night.\ndeleteWhen = 03\n"}}));
    to_rest(&mut world).await;
    world.edit(&json!({"configFiles": null, "brokers": {"config": {"deleteWhen": "03"}}}));
    assert_eq!(pass(&mut world, usize::MAX).await, Vec::<String>::new());
}

#[tokio::test]
async fn a_paused_cluster_gets_a_status_and_nothing_else() {
    let mut world = World::new();
    let at = path(Kind::RocketMQCluster, "shop");
    if let Some(cluster) = world.objects.get_mut(&at) {
        cluster["spec"]["operation"] = json!({"paused": true});
    }
    to_rest(&mut world).await;
    assert_eq!(world.objects.len(), 1);
    assert_eq!(world.objects[&at]["status"]["phase"], "Paused");
}

#[tokio::test]
async fn every_loop_begins_once_all_objects_are_known_and_ends_when_asked() {
    let mut world = World::new();
    let topic = path(Kind::Topic, "orders");
    let object = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Topic",
        "metadata": {"name": "orders"}, "spec": {"cluster": "elsewhere"},
    });
    world.put(&topic, object);
    let (client, mut server) = mock::pair();
    let options = OperatorOptions {
        namespaces: vec!["mq".to_owned()],
        ..options()
    };
    let operator = Operator::new(client, options).unwrap();
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let mut running = std::pin::pin!(operator.run(stopped));
    let mut missing = BTreeSet::from([
        format!("{topic}/status"),
        format!("{}/status", path(Kind::RocketMQCluster, "shop")),
    ]);
    while !missing.is_empty() {
        tokio::select! {
            ended = &mut running => panic!("{ended:?}"),
            (_, asked) = world.serve(&mut server) => {
                missing.remove(&asked.path);
            }
        }
    }
    stop.send(true).unwrap();
    loop {
        tokio::select! {
            ended = &mut running => return ended.unwrap(),
            _ = world.serve(&mut server) => {}
        }
    }
}
