//! The Kubernetes objects of a cluster, as functions of its manifest.
//!
//! **Invariant:** pure: the same manifest, site and addresses give the same objects byte by byte, so
//! that an object at rest is never written. Nothing here asks anybody anything; what only a running
//! cluster knows (the addresses of Services) is an argument. Every object carries the labels of
//! [`labels`] and its owner, by which it is found and pruned.

pub mod account;
pub(crate) mod address_map;
pub(crate) mod archive;
mod autoscaler;
pub mod broker;
pub(crate) mod claim_metadata;
pub mod config;
mod console;
pub mod controller;
mod dashboard;
mod deployment;
pub mod group;
mod grpc_route;
pub mod keys;
pub mod labels;
pub mod listeners;
pub(crate) mod migrate;
mod monitoring;
pub mod name_server;
pub mod names;
pub mod network;
pub mod object;
pub mod overlay;
pub mod owners;
pub mod pdb;
pub mod pod;
pub mod proxy;
pub mod scheduling;
mod security;
pub mod security_keys;
pub mod service;
mod set;

pub use console::{console_user, oidc_arguments};
pub use keys::{KeyClass, KeyTable};
pub use names::Names;
pub use object::{Kind, Object};

use crate::spec::ha_keys;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use labels::Component;
use rmq_operator_api::{
    AdvertisedFrom, ControllerStorageSpec, ListenerType, RocketMQCluster, defaults,
};
use std::collections::BTreeMap;

/// Port of a broker for clients, unless a listener says another one.
pub const BROKER_PORT: i32 = 10911;
/// Port of the controllers, for brokers and among themselves.
pub const CONTROLLER_PORT: i32 = 9878;
/// Port of the gateways for gRPC clients.
pub const PROXY_PORT: i32 = 8081;
/// Their port for clients of the 4.x protocol.
pub const PROXY_REMOTING_PORT: i32 = PROXY_PORT - 1;
/// Port of the web console.
pub const CONSOLE_PORT: i32 = 8090;
/// Port of the dashboard.
pub const DASHBOARD_PORT: i32 = 8080;
/// The name of either of these two ports.
const WEB_PORT_NAME: &str = "http";
/// Port of the page with `/metrics`, `/livez`, `/readyz` and `/startupz`, the same for every role.
pub const HTTP_PORT: i32 = defaults::HTTP_PORT;
/// Its name in pods and Services.
pub const HTTP_PORT_NAME: &str = "http-metrics";

/// What the operator itself knows and every cluster is built with.
#[derive(Clone, Debug)]
pub struct Site {
    /// Registry and name of the image when the manifest names none.
    pub image_repository: String,
    /// The operator's own namespace, which NetworkPolicies let in.
    pub operator_namespace: String,
    /// Which keys of the configuration files need a restart.
    pub keys: KeyTable,
    /// Whether the platform assigns user and group ids to pods, as OpenShift does.
    pub platform_user_ids: bool,
}

/// What only the running cluster knows of a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupFacts {
    /// What clients are told, by the name of the pod; without an entry a pod tells them its own
    /// address.
    pub addresses: BTreeMap<String, String>,
    /// What replicas are told, by the name of the pod, where it is another address.
    pub replication: BTreeMap<String, String>,
    /// How many members run now, see [`crate::model::members_now`]; as many as the manifest says
    /// without a number.
    pub members: Option<i32>,
    /// How many of them are no learners now, see [`crate::model::candidates_now`]; as many as the manifest
    /// says without a number.
    pub candidates: Option<i32>,
    /// The claim template of its set, which cannot be changed.
    pub claim: Option<ControllerStorageSpec>,
    /// The ordinal of the temporary member of a move, which is never a learner.
    pub temporary: Option<i32>,
    /// Some while the spread leaves the temporary member out.
    pub base_revision: Option<scheduling::BaseRevision>,
    /// The nodes that its pods stay on, although the manifest names others.
    pub former_nodes: Option<scheduling::NodeChoice>,
    /// How many members are in sync.
    pub in_sync: i32,
    /// The minimum in force; the manifest's without one.
    pub minimum: Option<ha_keys::Minimum>,
    /// The configuration hashes of its StatefulSet's template and of its pods, in that order.
    pub config_hashes: Vec<String>,
    /// Whether the controllers have no leader, so that an evicted master would have no successor.
    pub controllers_leaderless: bool,
}

/// One cluster to build for.
#[derive(Clone, Copy, Debug)]
pub struct Build<'a> {
    /// The manifest, already found sound.
    pub cluster: &'a RocketMQCluster,
    /// The operator's own facts.
    pub site: &'a Site,
}

impl<'a> Build<'a> {
    /// Names of everything.
    #[must_use]
    pub fn names(&self) -> Names<'a> {
        Names::of(self.cluster)
    }

    /// The objects that are of no part: accounts, the policies of brokers, and what only looks on.
    /// `running` has the ports of the brokers' present pods.
    #[must_use]
    pub fn shared_objects(
        &self,
        owner: &OwnerReference,
        running: &network::BrokerPorts,
    ) -> Vec<Object> {
        let mut objects = vec![
            account::of(self, Component::NameServer, owner),
            account::of(self, Component::Broker, owner),
        ];
        objects.extend(network::brokers(self, owner, running));
        objects.extend(monitoring::pod_monitor(self, owner));
        objects.extend(monitoring::rules(self, owner));
        objects.extend(grpc_route::route(self, owner));
        objects.extend(dashboard::objects(self, owner));
        objects
    }

    /// The objects of the controllers; none where no group has replicas.
    #[must_use]
    pub fn controller_objects(&self, owner: &OwnerReference) -> Vec<Object> {
        if ha_keys::controllers(&self.cluster.spec) == 0 {
            return Vec::new();
        }
        let mut objects = vec![
            account::of(self, Component::Controller, owner),
            service::controller_headless(self, owner),
            controller::config_map(self, owner),
            controller::stateful_set(self, owner),
        ];
        objects.extend(pdb::of(self, Component::Controller, owner));
        objects.extend(network::controller(self, owner));
        objects
    }

    /// The objects of the gateways; none without `spec.proxy`, and only their Service where they are the
    /// brokers.
    #[must_use]
    pub fn proxy_objects(&self, owner: &OwnerReference) -> Vec<Object> {
        let Some(spec) = &self.cluster.spec.proxy else {
            return Vec::new();
        };
        let mut objects = vec![service::proxy(self, owner)];
        objects.extend(self.additional_listeners().map(|it| it.proxy(owner)));
        if spec.is_local() {
            return objects;
        }
        objects.insert(0, account::of(self, Component::Proxy, owner));
        objects.extend(proxy::config_map(self, owner));
        objects.push(proxy::deployment(self, spec, owner));
        objects.extend(autoscaler::proxy(self, spec, owner));
        objects.extend(pdb::of(self, Component::Proxy, owner));
        objects.extend(network::proxy(self, owner));
        objects
    }

    /// The objects of the NameServers; none when somebody else runs them.
    #[must_use]
    pub fn name_server_objects(&self, owner: &OwnerReference) -> Vec<Object> {
        if self.cluster.spec.own_name_servers() == 0 {
            return Vec::new();
        }
        let mut objects = vec![
            service::name_server(self, owner),
            service::name_server_headless(self, owner),
            name_server::config_map(self, owner),
            name_server::stateful_set(self, owner),
        ];
        objects.extend(pdb::of(self, Component::NameServer, owner));
        objects.extend(network::name_server(self, owner));
        objects.extend(self.additional_listeners().map(|it| it.name_server(owner)));
        objects
    }

    /// The `BrokerGroup` of group `index`; `drain` says that it is to be emptied and then removed.
    #[must_use]
    pub fn broker_group(&self, index: i32, drain: bool, owner: &OwnerReference) -> Object {
        group::broker_group(self, index, drain, owner)
    }

    /// Members of each group, as the manifest says.
    #[must_use]
    pub fn members(&self) -> i32 {
        ha_keys::members(&self.cluster.spec)
    }

    /// The Services of group `index`, of which `members` run or shall run. Their addresses must be
    /// known before the rest is built.
    #[must_use]
    pub fn group_services(&self, index: i32, members: i32, owner: &OwnerReference) -> Vec<Object> {
        let mut services = vec![
            service::broker_headless(self, index, owner),
            service::master(self, index, owner),
        ];
        if members > 1 {
            services.push(service::replicas(self, index, owner));
        }
        for ordinal in 0..members {
            services.push(service::broker_pod(self, index, ordinal, owner));
            let additional = self.additional_listeners();
            services.extend(additional.map(|it| it.member(index, ordinal, owner)));
            if self.has_replication_service() {
                services.push(service::replication(self, index, ordinal, owner));
            }
        }
        services
    }

    /// Whether clients come in through a port of the nodes.
    #[must_use]
    pub fn is_node_port(&self) -> bool {
        self.listener()
            .is_some_and(|listener| listener.kind == ListenerType::NodePort)
    }

    /// Whether replicas need another address of a master than clients.
    #[must_use]
    pub fn has_replication_service(&self) -> bool {
        let inside = self
            .listener()
            .is_none_or(|listener| listener.kind == ListenerType::Internal);
        let same = match self.advertised_from() {
            AdvertisedFrom::Service => inside,
            AdvertisedFrom::PodIP => true,
            AdvertisedFrom::HostIP | AdvertisedFrom::Annotation | AdvertisedFrom::Template => false,
        };
        !same && ha_keys::controllers(&self.cluster.spec) > 0
    }

    /// What group `index` runs.
    #[must_use]
    pub fn group_workload(
        &self,
        index: i32,
        owner: &OwnerReference,
        facts: &GroupFacts,
    ) -> Vec<Object> {
        let mut objects = vec![
            broker::config_map(self, index, owner, facts),
            broker::stateful_set(self, index, owner, facts),
        ];
        objects.extend(pdb::broker(self, index, owner, facts));
        objects.extend(pdb::joining(self, index, owner));
        objects
    }

    fn metadata(
        &self,
        name: String,
        labels: BTreeMap<String, String>,
        owner: &OwnerReference,
    ) -> ObjectMeta {
        ObjectMeta {
            name: Some(name),
            namespace: self.cluster.metadata.namespace.clone(),
            labels: Some(labels),
            owner_references: Some(vec![owner.clone()]),
            ..ObjectMeta::default()
        }
    }

    fn config_map(
        &self,
        name: String,
        labels: BTreeMap<String, String>,
        data: impl IntoIterator<Item = (String, String)>,
        owner: &OwnerReference,
    ) -> Object {
        let map = ConfigMap {
            metadata: self.metadata(name, labels, owner),
            data: Some(data.into_iter().collect()),
            ..ConfigMap::default()
        };
        Object::typed(Kind::ConfigMap, &map)
    }

    /// The image of every pod of this cluster.
    #[must_use]
    pub fn image(&self) -> String {
        self.cluster
            .spec
            .image_reference(&self.site.image_repository)
    }
}

#[cfg(test)]
mod released;
#[cfg(test)]
mod tests;
