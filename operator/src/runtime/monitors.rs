//! Kinds of the Prometheus Operator and the Gateway API, which a Kubernetes may not have.
//!
//! **Invariant:** nothing waits for them: until they are there, nothing of them is built, and the status of a
//! cluster that asks for them says so.

use super::scope::Watched;
use super::store::{Store, by_label};
use kube::{Api, CustomResource, api::ListParams};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Between two looks whether a kind is there.
const LOOK_EVERY: Duration = Duration::from_mins(1);

/// Where figures are.
#[derive(CustomResource, Clone, Debug, Deserialize, Serialize)]
#[kube(
    group = "monitoring.coreos.com",
    version = "v1",
    kind = "PodMonitor",
    namespaced,
    schema = "disabled"
)]
pub(crate) struct PodMonitorSpec {
    #[serde(flatten)]
    fields: Map<String, Value>,
}

/// Which figures a person must look at.
#[derive(CustomResource, Clone, Debug, Deserialize, Serialize)]
#[kube(
    group = "monitoring.coreos.com",
    version = "v1",
    kind = "PrometheusRule",
    namespaced,
    schema = "disabled"
)]
pub(crate) struct PrometheusRuleSpec {
    #[serde(flatten)]
    fields: Map<String, Value>,
}

/// A Gateway API route for gRPC.
#[derive(CustomResource, Clone, Debug, Deserialize, Serialize)]
#[kube(
    group = "gateway.networking.k8s.io",
    version = "v1",
    kind = "GRPCRoute",
    root = "GrpcRoute",
    namespaced,
    schema = "disabled"
)]
pub(crate) struct GrpcRouteSpec {
    #[serde(flatten)]
    fields: Map<String, Value>,
}

/// What is known of these kinds.
#[derive(Clone, Default)]
pub(crate) struct Monitors {
    pub(crate) pods: Optional<PodMonitor>,
    pub(crate) rules: Optional<PrometheusRule>,
    pub(crate) routes: Optional<GrpcRoute>,
}

/// What is known of a kind that may not be there.
#[derive(Clone)]
pub(crate) struct Optional<K: Watched> {
    pub(crate) store: Store<K>,
    pub(crate) served: Arc<AtomicBool>,
}

impl<K: Watched> Optional<K> {
    pub(crate) fn is_served(&self) -> bool {
        self.served.load(Ordering::Relaxed)
    }
}

impl<K: Watched> Default for Optional<K> {
    fn default() -> Self {
        Self {
            store: Store::fixed([], by_label),
            served: Arc::default(),
        }
    }
}

/// Waits until the API server has a kind.
pub(crate) async fn served<K: Watched>(api: Api<K>, served: Arc<AtomicBool>) {
    let params = ListParams::default().limit(1);
    while let Err(error) = api.list_metadata(&params).await {
        tracing::debug!(kind = %K::kind(&()), %error, "the CRD is not available yet");
        tokio::time::sleep(LOOK_EVERY).await;
    }
    served.store(true, Ordering::Relaxed);
}
