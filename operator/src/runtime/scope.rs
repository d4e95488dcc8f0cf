//! One namespace, or all of them: what is watched there and kept in memory.
//!
//! **Invariant:** every object that the operator makes is known here before anything is decided, so
//! that deciding asks the API server nothing. An object that does not parse is kept as such and stops
//! nobody.

use super::metrics::Metrics;
use super::monitors::{self, Monitors, Optional};
use super::nodes;
use super::queue::queue;
use super::store::{ClusterOf, Store, by_label, by_spec};
use super::watch;
use crate::build::Kind;
use crate::build::labels::{MANAGED_SELECTOR, POD_SELECTOR};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream::BoxStream};
use itertools::Itertools as _;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::core::v1::{
    ConfigMap, Node, PersistentVolumeClaim, Pod, Service, ServiceAccount,
};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ListParams;
use kube::core::NamespaceResourceScope;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, CustomResourceExt, Resource, ResourceExt};
use rmq_operator_api::keys::LABEL_CLUSTER;
use rmq_operator_api::{
    AclPolicy, BrokerGroup, ConsumerGroup, Operation, RocketMQCluster, Topic, User,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use tokio::task::JoinSet;

pub(crate) use super::guarded::Guarded;
pub(crate) use super::queue::{Queue, Sender};

/// What to say while [`Stores::supports_security`] is false.
pub(crate) const SECURITY_NOT_INSTALLED: &str = "TLS and access control are unavailable because the operator cannot \
    list Users and AclPolicies: upgrade the CRDs, and check rbac.security in the operator's chart";

/// What is to be looked at, by kind.
pub(crate) struct Queues {
    pub(crate) clusters: Queue<RocketMQCluster>,
    pub(crate) topics: Queue<Topic>,
    pub(crate) consumer_groups: Queue<ConsumerGroup>,
    pub(crate) users: Queue<User>,
    pub(crate) acl_policies: Queue<AclPolicy>,
    pub(crate) operations: Queue<Operation>,
}

/// What is known of a scope.
#[derive(Clone)]
pub(crate) struct Stores {
    pub(crate) clusters: Store<Guarded<RocketMQCluster>>,
    pub(crate) groups: Store<Guarded<BrokerGroup>>,
    pub(crate) topics: Store<Guarded<Topic>>,
    pub(crate) consumer_groups: Store<Guarded<ConsumerGroup>>,
    pub(crate) users: Store<Guarded<User>>,
    pub(crate) acl_policies: Store<Guarded<AclPolicy>>,
    pub(crate) operations: Store<Guarded<Operation>>,
    pub(crate) accounts: Store<ServiceAccount>,
    pub(crate) services: Store<Service>,
    pub(crate) config_maps: Store<ConfigMap>,
    pub(crate) stateful_sets: Store<StatefulSet>,
    pub(crate) deployments: Store<Deployment>,
    pub(crate) autoscalers: Store<HorizontalPodAutoscaler>,
    pub(crate) budgets: Store<PodDisruptionBudget>,
    pub(crate) policies: Store<NetworkPolicy>,
    pub(crate) pods: Store<Pod>,
    pub(crate) claims: Store<PersistentVolumeClaim>,
    pub(crate) monitors: Monitors,
    /// None without the right to read nodes.
    pub(crate) nodes: Option<Store<Node>>,
}

/// Begins watches.
pub(crate) struct Watches<'a> {
    pub(crate) client: Client,
    /// One namespace, or all.
    pub(crate) namespace: Option<String>,
    /// Further namespaces, in which only the kinds of teams are watched.
    pub(crate) teams: &'a [String],
    pub(crate) tasks: &'a mut JoinSet<()>,
    pub(crate) metrics: Metrics,
    /// Whether nodes may be read.
    pub(crate) nodes: bool,
}

impl Watches<'_> {
    /// Begins to watch everything of the scope.
    pub(crate) fn begin(&mut self) -> (Stores, Queues) {
        let (clusters, of_clusters) = queue(&self.metrics);
        let (topics, of_topics) = queue(&self.metrics);
        let (groups, of_groups) = queue(&self.metrics);
        let (users, of_users) = queue(&self.metrics);
        let (acl_policies, of_acl_policies) = queue(&self.metrics);
        let (operations, of_operations) = queue(&self.metrics);
        // Nobody puts back a label that is taken from a pod.
        let pods: Store<Pod> = self.labelled(POD_SELECTOR, &clusters);
        let nodes = self.nodes.then(|| {
            nodes::watch(
                self.client.clone(),
                pods.clone(),
                clusters.clone(),
                self.tasks,
            )
        });
        let stores = Stores {
            nodes,
            clusters: self.own(&clusters, by_label),
            groups: self.groups(&clusters),
            topics: self.own(&topics, by_spec),
            consumer_groups: self.own(&groups, by_spec),
            users: self.own_if_installed(&users, by_spec),
            acl_policies: self.own_if_installed(&acl_policies, by_spec),
            operations: self.own(&operations, by_label),
            accounts: self.made(&clusters),
            services: self.made(&clusters),
            config_maps: self.made(&clusters),
            stateful_sets: self.made(&clusters),
            deployments: self.made(&clusters),
            autoscalers: self.made(&clusters),
            budgets: self.made(&clusters),
            policies: self.made(&clusters),
            monitors: Monitors {
                pods: self.once_served(&clusters),
                rules: self.once_served(&clusters),
                routes: self.once_served(&clusters),
            },
            pods,
            // Claims carry the labels of their template, which has none that may change.
            claims: self.labelled(LABEL_CLUSTER, &clusters),
        };
        let queues = Queues {
            clusters: of_clusters,
            topics: of_topics,
            consumer_groups: of_groups,
            users: of_users,
            acl_policies: of_acl_policies,
            operations: of_operations,
        };
        (stores, queues)
    }

    fn api<K: Watched>(&self) -> Api<K> {
        match &self.namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        }
    }

    /// One watch serves all teams, however many there are.
    fn events<K: Watched>(&self) -> BoxStream<'static, watcher::Result<watcher::Event<K>>> {
        use watcher::Event::{Apply, Delete, InitApply};
        let of_teams = ["Topic", "ConsumerGroup", "User", "AclPolicy"].contains(&&*K::kind(&()));
        if !of_teams || self.teams.is_empty() || self.namespace.is_none() {
            return watch::events(self.api::<K>(), None).boxed();
        }
        let ours: BTreeSet<_> = self.teams.iter().chain(&self.namespace).cloned().collect();
        let is_ours = move |event: &watcher::Event<K>| {
            std::future::ready(match event {
                Apply(it) | Delete(it) | InitApply(it) => {
                    ours.contains(&it.namespace().unwrap_or_default())
                }
                _ => true,
            })
        };
        let all = watch::events(Api::<K>::all(self.client.clone()), None);
        all.try_filter(is_ours).boxed()
    }

    /// A kind of our own group; a change of an object brings a look at itself.
    fn own<K: Watched + CustomResourceExt>(
        &mut self,
        queue: &Sender<K>,
        cluster_of: ClusterOf<Guarded<K>>,
    ) -> Store<Guarded<K>> {
        self.guarded(queue, cluster_of, |object: &Guarded<K>| {
            Some(ObjectRef::from_obj(object))
        })
    }

    /// As [`Self::own`], but the operator also works without the kind's CRD or the right to list it.
    fn own_if_installed<K: Watched + CustomResourceExt>(
        &mut self,
        queue: &Sender<K>,
        cluster_of: ClusterOf<Guarded<K>>,
    ) -> Store<Guarded<K>> {
        let (store, mut apply) = Store::watched(cluster_of);
        let state = store.clone();
        let mut was_listed = false;
        let stream = self.events::<Guarded<K>>().map(move |seen| match seen {
            Err(watcher::Error::InitialListFailed(kube::Error::Api(status)))
                if !was_listed && matches!(status.code, 403 | 404) =>
            {
                if !state.is_missing() {
                    tracing::warn!(kind = %K::kind(&()), code = status.code, "{SECURITY_NOT_INSTALLED}");
                    state.set_missing(true);
                    apply(&watcher::Event::InitDone);
                }
                Vec::new()
            }
            Ok(done @ watcher::Event::InitDone) => {
                let touched = apply(&done);
                was_listed = true;
                state.set_missing(false);
                touched
            }
            other => watch::touched(other, &mut apply),
        });
        let itself = |object: &Guarded<K>| Some(ObjectRef::from_obj(object));
        self.follow(stream, itself, queue.clone());
        store
    }

    /// Groups of brokers; a change of one brings a look at its cluster.
    fn groups(&mut self, queue: &Sender<RocketMQCluster>) -> Store<Guarded<BrokerGroup>> {
        self.guarded(queue, by_label, |group: &Guarded<BrokerGroup>| {
            let cluster = &group.0.as_ref().ok()?.spec.cluster;
            Some(ObjectRef::new(cluster).within(&group.namespace()?))
        })
    }

    fn guarded<K: Watched + CustomResourceExt, T: Watched>(
        &mut self,
        queue: &Sender<T>,
        cluster_of: ClusterOf<Guarded<K>>,
        concerns: impl Fn(&Guarded<K>) -> Option<ObjectRef<Guarded<T>>> + Send + 'static,
    ) -> Store<Guarded<K>> {
        let (store, mut apply) = Store::watched(cluster_of);
        let events = self.events::<Guarded<K>>();
        let stream = events.map(move |seen| watch::touched(seen, &mut apply));
        self.follow(stream, concerns, queue.clone());
        store
    }

    /// A kind that is made by us.
    fn made<K: Watched>(&mut self, queue: &Sender<RocketMQCluster>) -> Store<K> {
        self.labelled(MANAGED_SELECTOR, queue)
    }

    fn labelled<K: Watched>(
        &mut self,
        selector: &str,
        queue: &Sender<RocketMQCluster>,
    ) -> Store<K> {
        let (store, stream) = looked(self.api::<K>(), selector);
        self.follow(stream, of_label, queue.clone());
        store
    }

    /// A kind that this Kubernetes may get later, or never.
    fn once_served<K: Watched>(&mut self, queue: &Sender<RocketMQCluster>) -> Optional<K> {
        let api: Api<K> = self.api();
        let (store, stream) = looked(api.clone(), MANAGED_SELECTOR);
        let served = Arc::default();
        let there = futures::stream::once(monitors::served(api, Arc::clone(&served)));
        let nothing = there.filter_map(|()| std::future::ready(None));
        self.follow(nothing.chain(stream), of_label, queue.clone());
        Optional { store, served }
    }

    fn follow<K: Send + Sync + 'static, T: Watched>(
        &mut self,
        stream: impl Stream<Item = Vec<Arc<K>>> + Send + 'static,
        concerns: impl Fn(&K) -> Option<ObjectRef<Guarded<T>>> + Send + 'static,
        queue: Sender<T>,
    ) {
        self.tasks.spawn(async move {
            let mut stream = std::pin::pin!(stream);
            while let Some(touched) = stream.next().await {
                let names = touched.into_iter().filter_map(|object| concerns(&object));
                let names: Vec<_> = names.unique().collect();
                for name in names {
                    // A standby keeps its stores, and has no loop that reads the queue.
                    let _ = queue.send(name).await;
                }
            }
        });
    }
}

/// Lists kinds without watching them.
struct Once {
    client: Client,
    namespace: String,
    selector: String,
}

/// Why the objects of a kind cannot be listed.
#[derive(Debug, thiserror::Error)]
#[error("cannot list {what}: {source}")]
pub struct ListError {
    what: String,
    source: Box<kube::Error>,
}

impl Once {
    async fn list<K: Watched>(&self) -> Result<Store<K>, ListError> {
        self.list_by(by_label).await
    }

    async fn list_by<K: Watched>(&self, cluster_of: ClusterOf<K>) -> Result<Store<K>, ListError> {
        let api: Api<K> = Api::namespaced(self.client.clone(), &self.namespace);
        let params = ListParams::default().labels(&self.selector);
        let found = api.list(&params).await;
        let found = found.map_err(|source| ListError {
            what: K::plural(&()).into_owned(),
            source: Box::new(source),
        })?;
        Ok(Store::fixed(found.items, cluster_of))
    }
}

/// Kinds that can be watched here.
pub(crate) trait Watched:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
}

impl<K> Watched for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned
        + Send
        + Sync
        + 'static
{
}

/// A store of the objects with these labels, and the watch that fills it.
fn looked<K: Watched>(
    api: Api<K>,
    selector: &str,
) -> (Store<K>, impl Stream<Item = Vec<Arc<K>>> + Send + 'static) {
    let (store, mut apply) = Store::watched(by_label);
    let events = watch::events(api, Some(selector));
    let events = events.modify(|object| object.managed_fields_mut().clear());
    (
        store,
        events.map(move |seen| watch::touched(seen, &mut apply)),
    )
}

fn of_label<K: Resource>(object: &K) -> Option<ObjectRef<Guarded<RocketMQCluster>>> {
    let cluster = object.labels().get(LABEL_CLUSTER)?;
    Some(ObjectRef::new(cluster).within(&object.namespace()?))
}

impl Stores {
    /// What is there now, asked for once.
    pub(crate) async fn listed(client: Client, namespace: &str) -> Result<Self, ListError> {
        let ask = |selector: &str| Once {
            client: client.clone(),
            namespace: namespace.to_owned(),
            selector: selector.to_owned(),
        };
        let (ours, made) = (ask(""), ask(MANAGED_SELECTOR));
        let nodes = Api::<Node>::all(client.clone())
            .list(&ListParams::default())
            .await;
        Ok(Self {
            clusters: ours.list().await?,
            groups: ours.list().await?,
            topics: ours.list_by(by_spec).await?,
            consumer_groups: ours.list_by(by_spec).await?,
            // Only the console's objects depend on users, so a preview needs no right to list them.
            users: ours
                .list_by(by_spec)
                .await
                .unwrap_or_else(|_| Store::fixed([], by_spec)),
            acl_policies: Store::fixed([], by_spec),
            operations: ours.list().await?,
            accounts: made.list().await?,
            services: made.list().await?,
            config_maps: made.list().await?,
            stateful_sets: made.list().await?,
            deployments: made.list().await?,
            autoscalers: made.list().await?,
            budgets: made.list().await?,
            policies: made.list().await?,
            pods: ask(POD_SELECTOR).list().await?,
            claims: ask(LABEL_CLUSTER).list().await?,
            monitors: Monitors::default(),
            nodes: nodes.ok().map(|all| Store::fixed(all.items, |_| None)),
        })
    }

    /// Whether the CRDs and rights for `spec.security` are installed. They all come together with these two kinds.
    pub(crate) fn supports_security(&self) -> bool {
        !self.users.is_missing() && !self.acl_policies.is_missing()
    }

    /// Waits until everything that exists is known.
    pub(crate) async fn ready(&self) {
        let waits = [
            wait(&self.clusters),
            wait(&self.groups),
            wait(&self.topics),
            wait(&self.consumer_groups),
            wait(&self.users),
            wait(&self.acl_policies),
            wait(&self.operations),
            wait(&self.accounts),
            wait(&self.services),
            wait(&self.config_maps),
            wait(&self.stateful_sets),
            wait(&self.deployments),
            wait(&self.autoscalers),
            wait(&self.budgets),
            wait(&self.policies),
            wait(&self.pods),
            wait(&self.claims),
        ];
        futures::future::join_all(waits).await;
    }

    /// An object as it was last seen.
    pub(crate) fn live(&self, kind: Kind, namespace: &str, name: &str) -> Option<Value> {
        match kind {
            Kind::ServiceAccount => get(&self.accounts, namespace, name),
            Kind::Service => get(&self.services, namespace, name),
            Kind::ConfigMap => get(&self.config_maps, namespace, name),
            Kind::StatefulSet => get(&self.stateful_sets, namespace, name),
            Kind::Deployment => get(&self.deployments, namespace, name),
            Kind::HorizontalPodAutoscaler => get(&self.autoscalers, namespace, name),
            Kind::PodMonitor => get(&self.monitors.pods.store, namespace, name),
            Kind::PrometheusRule => get(&self.monitors.rules.store, namespace, name),
            Kind::GRPCRoute => get(&self.monitors.routes.store, namespace, name),
            Kind::PodDisruptionBudget => get(&self.budgets, namespace, name),
            Kind::NetworkPolicy => get(&self.policies, namespace, name),
            Kind::Pod => get(&self.pods, namespace, name),
            Kind::PersistentVolumeClaim => get(&self.claims, namespace, name),
            Kind::BrokerGroup => value(&self.groups.parsed(namespace, name)?),
            Kind::User => value(&self.users.parsed(namespace, name)?),
            Kind::RocketMQCluster => value(&self.cluster(namespace, name)?),
            Kind::Topic
            | Kind::ConsumerGroup
            | Kind::AclPolicy
            | Kind::ControllerRevision
            | Kind::Secret
            | Kind::Certificate
            | Kind::Operation => None,
        }
    }

    /// A cluster as it was last seen, if it parses.
    pub(crate) fn cluster(&self, namespace: &str, name: &str) -> Option<RocketMQCluster> {
        self.clusters.parsed(namespace, name)
    }

    /// Names and UIDs of the objects of a kind that carry a cluster's label.
    pub(crate) fn of_cluster(&self, kind: Kind, namespace: &str, cluster: &str) -> Vec<Found> {
        match kind {
            Kind::ServiceAccount => found(&self.accounts, namespace, cluster),
            Kind::Service => found(&self.services, namespace, cluster),
            Kind::ConfigMap => found(&self.config_maps, namespace, cluster),
            Kind::StatefulSet => found(&self.stateful_sets, namespace, cluster),
            Kind::Deployment => found(&self.deployments, namespace, cluster),
            Kind::HorizontalPodAutoscaler => found(&self.autoscalers, namespace, cluster),
            Kind::PodMonitor => found(&self.monitors.pods.store, namespace, cluster),
            Kind::PrometheusRule => found(&self.monitors.rules.store, namespace, cluster),
            Kind::GRPCRoute => found(&self.monitors.routes.store, namespace, cluster),
            Kind::PodDisruptionBudget => found(&self.budgets, namespace, cluster),
            Kind::NetworkPolicy => found(&self.policies, namespace, cluster),
            Kind::Pod => found(&self.pods, namespace, cluster),
            Kind::PersistentVolumeClaim => found(&self.claims, namespace, cluster),
            Kind::BrokerGroup => found(&self.groups, namespace, cluster),
            Kind::User => found(&self.users, namespace, cluster),
            // Made by users and without our label, or not watched.
            Kind::RocketMQCluster
            | Kind::Topic
            | Kind::ConsumerGroup
            | Kind::AclPolicy
            | Kind::ControllerRevision
            | Kind::Secret
            | Kind::Certificate
            | Kind::Operation => Vec::new(),
        }
    }
}

/// An object by name and UID, and the UID of its controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Found {
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) owner: Option<String>,
    pub(crate) deleting: bool,
}

fn found<K: Watched>(store: &Store<K>, namespace: &str, cluster: &str) -> Vec<Found> {
    store
        .of_cluster(namespace, cluster)
        .into_iter()
        .filter(|object| object.meta().namespace.as_deref() == Some(namespace))
        .filter_map(|object| {
            let owners = object.owner_references();
            let owner = owners.iter().find(|owner| owner.controller == Some(true));
            Some(Found {
                name: object.name_any(),
                uid: object.uid()?,
                owner: owner.map(|owner| owner.uid.clone()),
                deleting: object.meta().deletion_timestamp.is_some(),
            })
        })
        .collect()
}

fn get<K: Watched + Serialize>(store: &Store<K>, namespace: &str, name: &str) -> Option<Value> {
    value(&*store.named(namespace, name)?)
}

fn value<K: Serialize>(object: &K) -> Option<Value> {
    serde_json::to_value(object).ok()
}

fn wait<K: Watched>(store: &Store<K>) -> futures::future::BoxFuture<'static, ()> {
    let store = store.clone();
    Box::pin(async move {
        // The writer lives as long as its watch, which ends only with the process.
        let _ = store.wait_until_ready().await;
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::mock::{Server, pair};
    use serde_json::json;

    fn map(name: &str) -> Value {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {
                "name": name, "namespace": "mq", "uid": name, "resourceVersion": "1",
                "labels": {LABEL_CLUSTER: "shop"}, "managedFields": [{"manager": "x"}],
            },
        })
    }

    fn list(items: &[Value]) -> Value {
        json!({
            "apiVersion": "v1", "kind": "ConfigMapList",
            "metadata": {"resourceVersion": "5"}, "items": items,
        })
    }

    async fn listed(server: &mut Server, items: &[Value]) {
        let asked = server.answer(200, list(items)).await;
        assert!(asked.query.contains("labelSelector="), "{}", asked.query);
        assert!(!asked.query.contains("watch=true"), "{}", asked.query);
    }

    #[tokio::test(start_paused = true)]
    async fn a_watch_begins_again_after_a_refused_list_and_after_410() {
        let (client, mut server) = pair();
        let metrics = Metrics::new().unwrap();
        let (sender, mut looks) = queue(&metrics);
        let mut tasks = JoinSet::new();
        let store: Store<ConfigMap> = Watches {
            client,
            namespace: Some("mq".to_owned()),
            teams: &[],
            tasks: &mut tasks,
            metrics,
            nodes: false,
        }
        .made(&sender);
        for (code, reason) in [(500, "InternalError"), (429, "TooManyRequests")] {
            server.refuse(code, reason).await;
        }
        listed(&mut server, &[map("a")]).await;
        let first = looks.recv().await.unwrap();
        assert_eq!(
            (first.name.as_str(), first.namespace.as_deref()),
            ("shop", Some("mq"))
        );
        let gone = json!({"type": "ERROR", "object": {
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": "too old", "reason": "Expired", "code": 410,
        }});
        let asked = server.answer(200, gone).await;
        assert!(asked.query.contains("watch=true"), "{}", asked.query);
        listed(&mut server, &[map("b")]).await;
        looks.recv().await.unwrap();
        let names: Vec<_> = store.state().iter().map(|map| map.name_any()).collect();
        assert_eq!(names, ["b"]);
        assert!(store.state()[0].managed_fields().is_empty());
        tasks.shutdown().await;
    }

    #[tokio::test(start_paused = true)]
    async fn an_object_that_does_not_parse_is_kept_and_stops_no_other() {
        let (client, mut server) = pair();
        let metrics = Metrics::new().unwrap();
        let (sender, mut looks) = queue(&metrics);
        let mut tasks = JoinSet::new();
        let store: Store<Guarded<Topic>> = Watches {
            client,
            namespace: None,
            teams: &[],
            tasks: &mut tasks,
            metrics,
            nodes: false,
        }
        .own(&sender, by_spec);
        let topic = |name: &str, spec: Value| {
            json!({
                "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Topic",
                "metadata": {"name": name, "namespace": "mq", "resourceVersion": "1"},
                "spec": spec,
            })
        };
        let items = [
            topic("bad", json!({"cluster": "c", "writeQueues": "many"})),
            topic("good", json!({"cluster": "c"})),
        ];
        let all = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "TopicList",
            "metadata": {"resourceVersion": "5"}, "items": items,
        });
        server.answer(200, all).await;
        let mut names = [
            looks.recv().await.unwrap().name,
            looks.recv().await.unwrap().name,
        ];
        names.sort();
        assert_eq!(names, ["bad", "good"]);
        let parsed = |name: &str| {
            let at = ObjectRef::new(name).within("mq");
            store.get(&at).unwrap().0.is_ok()
        };
        assert!(parsed("good") && !parsed("bad"));
        tasks.shutdown().await;
    }
}
