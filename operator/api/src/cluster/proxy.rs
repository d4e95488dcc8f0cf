//! The gateway of gRPC clients: where it runs, how many there are, how it speaks TLS.
//!
//! **Invariant:** a manifest names the Secret with the certificate and never holds one.

use super::pod::{PodTemplate, ResourcesSpec};
use crate::defaults;
use crate::rules;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The proxy for gRPC clients.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new(
        "!has(self.autoscaling) || self.autoscaling.maxReplicas >= self.replicas"
    ).message(rules::PROXIES_MOST),
    validation = Rule::new(
        "self.mode != 'Local' || \
         !(has(self.autoscaling) || has(self.resources) || has(self.podTemplate))"
    ).message(rules::LOCAL_PROXY)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProxySpec {
    /// Where the proxy runs: in its own pods (`Cluster`) or inside every broker process (`Local`).
    #[serde(default)]
    pub mode: ProxyMode,

    /// Number of proxies, or the minimum number with `autoscaling`. Ignored with `mode: Local`,
    /// where every broker runs one.
    #[serde(default = "defaults::proxy_replicas")]
    #[schemars(range(min = 1, max = 64))]
    pub replicas: i32,

    /// Scales the proxies with their CPU usage. If omitted, the number is fixed at `replicas`.
    pub autoscaling: Option<AutoscalingSpec>,

    /// TLS for gRPC clients. If omitted, clients may connect with or without TLS, and the
    /// certificate is self-signed.
    pub tls: Option<ProxyTlsSpec>,

    /// A Gateway API `GRPCRoute` that leads to the proxies. If omitted, none is created.
    pub grpc_route: Option<Box<GrpcRouteSpec>>,

    /// Whether the proxies write traces of gRPC clients' sends, deliveries and acknowledgements,
    /// for the timeline of a message. Defaults to false. A change restarts the proxies, and with
    /// `mode: Local` the brokers.
    pub trace_on: Option<bool>,

    /// Resource requests and limits of each proxy.
    pub resources: Option<ResourcesSpec>,

    /// Customization of the proxy pods, with the fields of `brokers.podTemplate`.
    #[schemars(transform = super::pod::without_descriptions)]
    pub pod_template: Option<Box<PodTemplate>>,
}

/// A Gateway API route for gRPC clients.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GrpcRouteSpec {
    /// Gateways that the route attaches to.
    #[schemars(length(min = 1, max = 8))]
    pub parent_refs: Vec<GatewayRef>,
    /// Host names that clients connect to. If empty, those of the Gateway's listener apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 253)))]
    pub hostnames: Vec<String>,
}

/// A Gateway, or one of its listeners.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GatewayRef {
    /// Name of the Gateway.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Namespace of the Gateway. Defaults to the cluster's namespace.
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
    /// Name of one listener of the Gateway. Defaults to all of them.
    #[schemars(length(min = 1, max = 253))]
    pub section_name: Option<String>,
}

/// Where the proxy runs.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum ProxyMode {
    /// In pods of its own.
    #[default]
    Cluster,
    /// Within the process of every broker.
    Local,
}

/// Scales the proxies with their CPU usage.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AutoscalingSpec {
    /// Maximum number of proxies.
    #[schemars(range(min = 1, max = 64))]
    pub max_replicas: i32,
    /// CPU usage, as a percentage of `resources.requests.cpu`, above which proxies are added.
    #[serde(default = "defaults::proxy_cpu_percent")]
    #[schemars(range(min = 10, max = 1000))]
    pub cpu_percent: i32,
}

/// TLS for gRPC clients.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ProxyTlsSpec {
    /// Whether clients use TLS. `Disabled`: plaintext only. `Permissive`: TLS and plaintext on the
    /// same port. `Required`: TLS only.
    pub mode: TlsMode,
    /// Secret that holds the certificate. If omitted, the proxy generates a self-signed one. A
    /// renewed certificate in the same Secret is loaded without a restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<TlsSecretRef>,
}

/// Whether clients use TLS.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum TlsMode {
    /// Nobody.
    Disabled,
    /// Each client as it likes, on the same port.
    #[default]
    Permissive,
    /// Everybody.
    Required,
}

/// A Secret of type `kubernetes.io/tls`: the certificate as `tls.crt`, its key as `tls.key`.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TlsSecretRef {
    /// Name of the Secret, in the same namespace.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

impl ProxySpec {
    /// Whether the brokers are the gateways.
    #[must_use]
    pub fn is_local(&self) -> bool {
        self.mode == ProxyMode::Local
    }
}
