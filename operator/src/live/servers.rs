//! The stages that a cluster's servers run with, and the certificates that they have loaded.
//!
//! **Invariant:** a certificate counts as loaded only after a handshake with that pod has shown it.

use super::addresses::named;
use super::objects::ClusterHandle;
use super::secret::StoredSecret;
use super::workloads::{is_of, is_over};
use crate::build::Kind;
use crate::build::labels::Component;
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt as _;
use rmq_net::tls::ClientTls;
use rmq_net::{Client, ClientOptions, ClientSecurity};
use rmq_operator_api::SecurityStage;
use rmq_operator_api::keys::{ANNOTATION_CERTIFICATES, ANNOTATION_SECURITY_STAGE};
use rmq_protocol::remoting::{Command, request_code::GET_KV_CONFIG};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

pub(super) const ROLES: [Component; 4] = [
    Component::NameServer,
    Component::Controller,
    Component::Broker,
    Component::Proxy,
];
const DEADLINE: Duration = Duration::from_secs(3);
const HANDSHAKES_AT_ONCE: usize = 16;

/// The pods and pod templates of the four server roles.
pub(crate) struct Servers<'a> {
    handle: ClusterHandle<'a>,
    pods: Vec<Arc<Pod>>,
    templates: Vec<SecurityStage>,
    /// How many pods the workloads ask for.
    replicas: i32,
}

impl<'a> Servers<'a> {
    pub(crate) fn of(handle: ClusterHandle<'a>) -> Self {
        let stores = &handle.context.stores;
        let names = handle.build().names();
        let mut pods = stores.pods.of_cluster(names.namespace(), names.cluster());
        pods.retain(|pod| !is_over(pod) && ROLES.iter().any(|role| is_of(pod, *role)));
        let sets = stores
            .stateful_sets
            .of_cluster(names.namespace(), names.cluster());
        let sets = sets.iter().filter_map(|set| set.spec.as_ref());
        let proxy = stores.deployments.named(names.namespace(), &names.proxy());
        let proxy = proxy.as_ref().and_then(|proxy| proxy.spec.as_ref());
        let workloads = sets
            .map(|set| (&set.template, set.replicas))
            .chain(proxy.map(|proxy| (&proxy.template, proxy.replicas)));
        let (mut templates, mut replicas) = (Vec::new(), 0);
        for (template, count) in workloads {
            templates.push(template.metadata.as_ref().map(stage_of).unwrap_or_default());
            replicas += count.unwrap_or(1);
        }
        Self {
            handle,
            pods,
            templates,
            replicas,
        }
    }

    /// Whether nothing of the cluster exists yet, so that it can start at any stage.
    pub(crate) fn is_new(&self) -> bool {
        let names = self.handle.build().names();
        let groups = &self.handle.context.stores.groups;
        self.stages().next().is_none()
            && groups
                .of_cluster(names.namespace(), names.cluster())
                .is_empty()
    }

    /// The stage of every pod, and of every template from which one could start.
    pub(crate) fn stages(&self) -> impl Iterator<Item = SecurityStage> {
        let pods = self.pods.iter().map(|pod| stage_of(&pod.metadata));
        self.templates.iter().copied().chain(pods)
    }

    pub(crate) fn are_ready(&self) -> bool {
        self.ready().count() >= self.replicas.unsigned_abs() as usize
    }

    /// Whether some server serves with a certificate.
    pub(crate) fn any_presents_certificate(&self) -> bool {
        self.ready_with_tls().next().is_some()
    }

    fn ready(&self) -> impl Iterator<Item = &Arc<Pod>> {
        self.pods.iter().filter(|pod| {
            let mut conditions = pod
                .status
                .iter()
                .flat_map(|status| status.conditions.iter().flatten());
            pod.metadata.deletion_timestamp.is_none()
                && conditions
                    .any(|condition| condition.type_ == "Ready" && condition.status == "True")
        })
    }

    fn ready_with_tls(&self) -> impl Iterator<Item = &Arc<Pod>> {
        self.ready().filter(|pod| has_tls(pod))
    }

    /// Connects to every ready pod that has certificates, and counts them. The error names one that refused.
    /// A pod that is down holds nothing up: it mounts the current Secret when it returns.
    pub(crate) async fn handshake(&self, tls: &ClientTls) -> Result<usize, String> {
        let security = ClientSecurity {
            tls: Some(tls.clone()),
            credentials: None,
        };
        let client = Client::new(ClientOptions {
            security,
            ..ClientOptions::default()
        });
        let requests: Vec<_> = self
            .ready_with_tls()
            .map(|pod| greet(&client, pod))
            .collect();
        let count = requests.len();
        let mut responses = futures::stream::iter(requests).buffered(HANDSHAKES_AT_ONCE);
        while let Some(response) = responses.next().await {
            response?;
        }
        Ok(count)
    }

    /// Makes the kubelets refresh the mounted Secrets now, as they do after any change to a pod. A failure only
    /// leaves that to their periodic sync.
    pub(crate) async fn refresh(&self, changed: &StoredSecret<'_>) {
        let patch =
            json!({"metadata": {"annotations": {ANNOTATION_CERTIFICATES: changed.version()}}});
        let context = self.handle.context;
        let namespace = self.handle.namespace();
        for pod in &self.pods {
            match context
                .writer
                .merge(namespace, Kind::Pod, &pod.name_any(), &patch)
                .await
            {
                Ok(()) => context.metrics.wrote("Pod"),
                Err(error) => return tracing::debug!(%error, "cannot annotate a pod"),
            }
        }
    }
}

fn stage_of(metadata: &ObjectMeta) -> SecurityStage {
    let text = metadata
        .annotations
        .as_ref()
        .and_then(|all| all.get(ANNOTATION_SECURITY_STAGE));
    text.and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

fn has_tls(pod: &Pod) -> bool {
    stage_of(&pod.metadata) != SecurityStage::default()
}

/// In TLS 1.3 a client learns only from a response that its certificate was accepted. Any response will do.
async fn greet(client: &Client, pod: &Pod) -> Result<(), String> {
    let failed = |why: String| format!("pod {}: {why}", pod.name_any());
    let address = named(pod, "remoting").map_err(failed)?;
    let response = Box::pin(client.call(&address, Command::request(GET_KV_CONFIG), DEADLINE)).await;
    response
        .map(drop)
        .map_err(|error| failed(error.to_string()))
}
