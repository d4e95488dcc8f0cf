//! The Services of additional listeners: every entry of `spec.listeners` after the first.
//!
//! Each has a Service per broker, and a NameServer port whose routes carry the addresses of those Services.
//! **Invariant:** an additional listener changes nothing in a broker's pod, and no pod of the cluster uses it.

use super::labels::Component;
use super::service::{
    GRPC_BEFORE, NAME_SERVER_BEFORE, entrance_type, grpc_port, member_spec, node_port, of_listener,
    one_pod, port, spec,
};
use super::{Build, Object};
use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rmq_operator_api::ListenerSpec;

/// The first port that NameServer pods open for additional listeners. Clients see only the Service's port.
const FIRST_POD_PORT: i32 = 19_870;
/// The CRD allows four listeners.
const ADDITIONAL_MAX: usize = 3;

/// One additional listener of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Additional<'a> {
    build: Build<'a>,
    /// Its entry in the manifest.
    pub spec: &'a ListenerSpec,
    /// Its port in NameServer pods.
    pub(super) pod_port: i32,
}

impl<'a> Build<'a> {
    /// The listeners after the first.
    pub fn additional_listeners(self) -> impl Iterator<Item = Additional<'a>> {
        let listeners = self.cluster.spec.listeners.iter().skip(1);
        let listeners = listeners.zip(self.listener_pod_ports());
        listeners.map(move |(spec, pod_port)| Additional {
            build: self,
            spec,
            pod_port,
        })
    }

    /// Every port that NameServer pods may open for additional listeners.
    pub(super) fn listener_pod_ports(self) -> impl Iterator<Item = i32> + use<> {
        let taken = self.cluster.spec.name_server.port;
        let free = (FIRST_POD_PORT..).filter(move |port| *port != taken);
        free.take(ADDITIONAL_MAX)
    }
}

impl Additional<'_> {
    /// Name of its Service for the NameServers.
    #[must_use]
    pub fn name_server_name(&self) -> String {
        format!("{}-{}", self.build.names().name_server(), self.spec.name)
    }

    /// Name of its Service for the proxies.
    #[must_use]
    pub fn proxy_name(&self) -> String {
        format!("{}-{}", self.build.names().proxy(), self.spec.name)
    }

    /// Name of its Service for one member. With the pod's name in it, it could exceed 63 characters.
    #[must_use]
    pub fn member_name(&self, index: i32, ordinal: i32) -> String {
        let cluster = self.build.names().cluster();
        format!("{cluster}-{}-{index}-{ordinal}", self.spec.name)
    }

    /// Name of its port in NameServer pods. During a roll, its Service selects only the pods that have it.
    pub(super) fn port_name(&self) -> String {
        format!("ln-{}", self.spec.name)
    }

    pub(super) fn name_server(&self, owner: &OwnerReference) -> Object {
        let (build, component) = (self.build, Component::NameServer);
        let port = ServicePort {
            node_port: node_port(self.spec, NAME_SERVER_BEFORE),
            target_port: Some(IntOrString::String(self.port_name())),
            ..port("remoting", build.cluster.spec.name_server.port)
        };
        let metadata = build.metadata(
            self.name_server_name(),
            build.labels(component, None),
            owner,
        );
        self.entrance(metadata, spec(build.selector(component, None), vec![port]))
    }

    /// Only for gRPC: the routes of the proxy's remoting port name the proxy's own pod.
    pub(super) fn proxy(&self, owner: &OwnerReference) -> Object {
        let build = self.build;
        let pods = if build.has_local_proxies() {
            Component::Broker
        } else {
            Component::Proxy
        };
        let port = ServicePort {
            node_port: node_port(self.spec, GRPC_BEFORE),
            ..grpc_port(&build)
        };
        let metadata = build.metadata(
            self.proxy_name(),
            build.labels(Component::Proxy, None),
            owner,
        );
        self.entrance(metadata, spec(build.selector(pods, None), vec![port]))
    }

    pub(super) fn member(&self, index: i32, ordinal: i32, owner: &OwnerReference) -> Object {
        let build = self.build;
        let labels = build.labels(Component::Broker, Some(index));
        let metadata = build.metadata(self.member_name(index, ordinal), labels, owner);
        let port = self.spec.port_of_member(index, ordinal);
        let spec = member_spec(self.spec.kind, one_pod(&build, index, ordinal), port);
        of_listener(Some(self.spec), metadata, spec)
    }

    fn entrance(&self, metadata: ObjectMeta, mut spec: ServiceSpec) -> Object {
        spec.type_ = Some(entrance_type(self.spec.kind).to_owned());
        of_listener(Some(self.spec), metadata, spec)
    }
}
