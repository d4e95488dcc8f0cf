//! What every pod of a role may be given: image, resources and an overlay of its template.
//!
//! **Invariant:** the overlay adds to the pod that the operator builds and cannot take away what
//! makes it safe (non-root, read-only root, no capabilities, no API token). The node's own network
//! and folders are given only with `allowHostAccess`, which an admission policy can look for. So is a
//! token of a ServiceAccount other than the cluster's own, because the API server may accept any audience.

use super::volume_sources::{ProjectedVolume, Projection};
use crate::cpu::CpuQuantity;
use crate::quantity::ByteQuantity;
use crate::rules;
use k8s_openapi::api::core::v1::{
    Affinity, CSIVolumeSource, EnvFromSource, EnvVar, Sysctl, Toleration, TopologySpreadConstraint,
};
use kube::KubeSchema;
use schemars::{JsonSchema, Schema, transform::RecursiveTransform, transform::Transform as _};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Container image. Omitted parts are derived from the operator's settings and `version`.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new("!(has(self.tag) && has(self.digest))")
    .message(rules::TAG_OR_DIGEST))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ImageSpec {
    /// Image repository, such as `registry.example.com/rocketmq`.
    #[schemars(
        length(min = 1, max = 255),
        regex(pattern = r"^[a-z0-9]([-a-z0-9._/:]*[a-z0-9])?$")
    )]
    pub repository: Option<String>,
    /// Image tag. Defaults to `version` if neither a tag nor a digest is set.
    #[schemars(regex(pattern = r"^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$"))]
    pub tag: Option<String>,
    /// Image digest: `sha256:` followed by 64 hexadecimal digits.
    #[schemars(regex(pattern = r"^sha256:[0-9a-f]{64}$"))]
    pub digest: Option<String>,
    /// Image pull policy.
    #[serde(default)]
    pub pull_policy: PullPolicy,
    /// Names of the Secrets that hold registry credentials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub pull_secrets: Vec<String>,
}

/// When a node asks the registry for an image.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum PullPolicy {
    /// When the node has none.
    #[default]
    IfNotPresent,
    /// At every start of a pod.
    Always,
    /// Never.
    Never,
}

impl PullPolicy {
    /// As Kubernetes spells it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::IfNotPresent => "IfNotPresent",
            Self::Always => "Always",
            Self::Never => "Never",
        }
    }
}

/// What a container asks for and what it may use at most.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new(
    "!has(self.requests) || !has(self.requests.memory) || !has(self.limits) || \
     !has(self.limits.memory) || \
     quantity(self.limits.memory).compareTo(quantity(self.requests.memory)) >= 0"
).message(rules::MEMORY_LIMIT))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResourcesSpec {
    /// Resources that the scheduler reserves for the container.
    pub requests: Option<ResourceAmounts>,
    /// Maximum resources that the container may use.
    pub limits: Option<ResourceAmounts>,
}

/// Amounts of each resource.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResourceAmounts {
    /// CPU, such as `2` or `500m`.
    pub cpu: Option<CpuQuantity>,
    /// Memory, such as `2Gi`.
    pub memory: Option<ByteQuantity>,
    /// Ephemeral storage on the node, such as `1Gi`.
    #[serde(
        default,
        rename = "ephemeral-storage",
        skip_serializing_if = "Option::is_none"
    )]
    pub ephemeral_storage: Option<ByteQuantity>,
}

impl ResourcesSpec {
    /// Whether memory has a limit, all of which is requested. A limit without a request is its own request.
    #[must_use]
    pub fn reserves_its_memory(&self) -> bool {
        let limit = self.limits.as_ref().and_then(|it| it.memory.as_ref());
        limit.is_some_and(|limit| self.least_memory() == Some(limit.bytes()))
    }

    /// The smallest memory named, limit or request.
    #[must_use]
    pub fn least_memory(&self) -> Option<u64> {
        [&self.requests, &self.limits]
            .into_iter()
            .flatten()
            .filter_map(|amounts| amounts.memory.as_ref().map(ByteQuantity::bytes))
            .min()
    }
}

/// Additions to the pods of a role.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new("!self.hostNetwork || self.allowHostAccess")
        .message(rules::HOST_NETWORK),
    validation = Rule::new(
        "self.allowHostAccess || !has(self.volumes) || self.volumes.all(v, !has(v.hostPath))"
    ).message(rules::HOST_PATH),
    validation = Rule::new(
        "self.allowHostAccess || !has(self.serviceAccountName) || !has(self.volumes) || \
         self.volumes.all(v, !has(v.projected) || \
         v.projected.sources.all(s, !has(s.serviceAccountToken)))"
    ).message(rules::FOREIGN_TOKEN)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PodTemplate {
    /// Additional pod labels. The operator's own labels take precedence.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub labels: BTreeMap<String, String>,
    /// Additional pod annotations. The operator's own annotations take precedence.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
    /// Labels that a node must have to run the pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub node_selector: BTreeMap<String, String>,
    /// Tolerations, as in a Pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), transform = without_descriptions)]
    pub tolerations: Vec<Toleration>,
    /// Affinity, as in a Pod. It is added to the rules derived from `placement`.
    #[schemars(transform = without_descriptions)]
    pub affinity: Option<Affinity>,
    /// Topology spread constraints, as in a Pod. They replace those derived from `placement`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), transform = without_descriptions)]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
    /// Name of a PriorityClass.
    #[schemars(length(max = 253))]
    pub priority_class_name: Option<String>,
    /// Name of a RuntimeClass.
    #[schemars(length(max = 253))]
    pub runtime_class_name: Option<String>,
    /// Name of the scheduler.
    #[schemars(length(max = 253))]
    pub scheduler_name: Option<String>,
    /// Name of your own ServiceAccount. The one that the operator creates has no permissions.
    #[schemars(length(max = 253))]
    pub service_account_name: Option<String>,
    /// Additional environment variables of the server container, as in a Pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128), transform = without_descriptions)]
    pub env: Vec<EnvVar>,
    /// Sources of further variables, as in a Pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), transform = without_descriptions)]
    pub env_from: Vec<EnvFromSource>,
    /// Additional volumes to mount in the server container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new(
        "self.all(a, self.exists_one(b, a.name == b.name || a.mountPath == b.mountPath))"
    ).message(rules::UNIQUE_VOLUMES))]
    pub volumes: Vec<ExtraVolume>,
    /// Init containers, which run to completion in order before the server starts. Each is named
    /// `init-NAME` in the pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 8),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub init_containers: Vec<ExtraContainer>,
    /// Sidecar containers, which start before the server and stop after it. Each is named
    /// `sidecar-NAME` in the pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 8),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub sidecars: Vec<ExtraContainer>,
    /// Settings of the pod's `securityContext` in addition to `identity`.
    pub security_context: Option<ExtraSecurity>,
    /// User and group that the processes run as and that own the files. Both must be at least 1, so
    /// nothing runs as root.
    pub identity: Option<Identity>,
    /// Whether the pods use the host network. Requires `allowHostAccess`.
    #[serde(default)]
    pub host_network: bool,
    /// Must be true to use `hostNetwork`, `hostPath` volumes or a token of `serviceAccountName`.
    #[serde(default)]
    pub allow_host_access: bool,
}

/// An additional container. It has the same security restrictions as the server container, and
/// mounts `volumes` but not the server's data.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExtraContainer {
    /// Name of the container.
    #[schemars(
        length(min = 1, max = 55),
        regex(pattern = r"^[a-z]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub name: String,
    /// Image with a tag or digest. Defaults to the cluster's image.
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,
    /// Entrypoint, as in a Pod.
    #[schemars(length(max = 64))]
    pub command: Option<Vec<String>>,
    /// Arguments, as in a Pod.
    #[schemars(length(max = 64))]
    pub args: Option<Vec<String>>,
    /// Environment variables, as in a Pod.
    #[schemars(length(max = 128), transform = without_descriptions)]
    pub env: Option<Vec<EnvVar>>,
    /// Sources of further variables, as in a Pod.
    #[schemars(length(max = 16), transform = without_descriptions)]
    pub env_from: Option<Vec<EnvFromSource>>,
    /// Resource requests and limits, in the same form as the server's `resources`.
    #[schemars(transform = without_descriptions)]
    pub resources: Option<ResourcesSpec>,
}

/// Fields of a Pod's `securityContext` that lift no restriction.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExtraSecurity {
    /// Additional group IDs of the processes.
    #[schemars(length(max = 16), inner(range(min = 1, max = 2_147_483_647)))]
    pub supplemental_groups: Option<Vec<i64>>,
    /// Sysctls, as in a Pod. Nodes reject those that they consider unsafe.
    #[schemars(length(max = 16), transform = without_descriptions)]
    pub sysctls: Option<Vec<Sysctl>>,
    /// SELinux level, as `seLinuxOptions.level` in a Pod.
    #[schemars(length(min = 1, max = 253))]
    pub se_linux_level: Option<String>,
}

/// As which user the processes run.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Identity {
    /// User ID.
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub user: i64,
    /// Group ID, which also owns the files on volumes.
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub group: i64,
}

/// An additional volume and its mount point.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new(
    "[has(self.configMap), has(self.secret), has(self.emptyDirSize), has(self.hostPath), \
     has(self.persistentVolumeClaim), has(self.csi), has(self.projected)]\
     .filter(given, given).size() == 1"
).message(rules::ONE_VOLUME_SOURCE))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExtraVolume {
    /// Name of the volume in the pod.
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = r"^[a-z]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub name: String,
    /// Path at which the volume is mounted in the container.
    #[schemars(length(min = 2, max = 255), regex(pattern = r"^/[^:]*$"))]
    pub mount_path: String,
    /// Whether the volume is mounted read-only.
    #[serde(default = "yes")]
    pub read_only: bool,
    /// Name of the ConfigMap to mount.
    #[schemars(length(min = 1, max = 253))]
    pub config_map: Option<String>,
    /// Name of the Secret to mount.
    #[schemars(length(min = 1, max = 253))]
    pub secret: Option<String>,
    /// Size of an `emptyDir` volume, which lasts as long as the pod.
    pub empty_dir_size: Option<ByteQuantity>,
    /// Directory on the node to mount. Requires `allowHostAccess`.
    #[schemars(length(min = 1, max = 1024))]
    pub host_path: Option<String>,
    /// Name of the PVC to mount. All pods of the role share it.
    #[schemars(length(min = 1, max = 253))]
    pub persistent_volume_claim: Option<String>,
    /// Ephemeral volume of a CSI driver, as in a Pod.
    #[schemars(transform = without_descriptions)]
    pub csi: Option<CSIVolumeSource>,
    /// ConfigMaps, Secrets, pod fields and tokens, as in a Pod. A token needs an `audience`.
    #[schemars(transform = without_descriptions)]
    pub projected: Option<ProjectedVolume>,
}

impl ExtraVolume {
    pub(crate) fn projections(&self) -> impl Iterator<Item = &Projection> {
        self.projected.iter().flat_map(|volume| &volume.sources)
    }

    /// Whether exactly one source is given.
    #[must_use]
    pub fn has_one_source(&self) -> bool {
        [
            self.config_map.is_some(),
            self.secret.is_some(),
            self.empty_dir_size.is_some(),
            self.host_path.is_some(),
            self.persistent_volume_claim.is_some(),
            self.csi.is_some(),
            self.projected.is_some(),
        ]
        .into_iter()
        .filter(|given| *given)
        .count()
            == 1
    }
}

impl PodTemplate {
    /// What is wrong in it, apart from single fields.
    #[must_use]
    pub fn problems(&self) -> Vec<&'static str> {
        let mut found = Vec::new();
        if self.host_network && !self.allow_host_access {
            found.push(rules::HOST_NETWORK);
        }
        if !self.allow_host_access && self.volumes.iter().any(|v| v.host_path.is_some()) {
            found.push(rules::HOST_PATH);
        }
        if self.volumes.iter().any(|v| !v.has_one_source()) {
            found.push(rules::ONE_VOLUME_SOURCE);
        }
        let projections = || self.volumes.iter().flat_map(ExtraVolume::projections);
        let has_token = projections().any(|source| source.service_account_token.is_some());
        if has_token && self.service_account_name.is_some() && !self.allow_host_access {
            found.push(rules::FOREIGN_TOKEN);
        }
        if !projections().all(Projection::has_one_source) {
            found.push(
                "a projected source needs exactly one of configMap, secret, downwardAPI and \
                 serviceAccountToken",
            );
        }
        if !projections()
            .flat_map(Projection::paths)
            .all(|path| is_below(path))
        {
            found.push("a projected path must be relative, and must not contain '..'");
        }
        let containers = self.init_containers.iter().chain(&self.sidecars);
        let of_containers = containers.flat_map(|extra| extra.env_from.iter().flatten());
        let mut sources = self.env_from.iter().chain(of_containers);
        if sources.any(|source| source.config_map_ref.is_some() == source.secret_ref.is_some()) {
            found.push("an entry of envFrom needs exactly one of configMapRef and secretRef");
        }
        found
    }
}

fn is_below(path: &str) -> bool {
    !path.is_empty() && !path.starts_with('/') && !path.contains("..")
}

fn yes() -> bool {
    true
}

/// For types that `kubectl explain` describes elsewhere: those of a Pod, and all pod templates but the brokers'.
/// A definition above 256 KiB cannot be applied from a client.
pub(super) fn without_descriptions(schema: &mut Schema) {
    let own = schema.get("description").cloned();
    RecursiveTransform(|schema: &mut Schema| {
        schema.remove("description");
    })
    .transform(schema);
    if let Some(own) = own {
        schema.insert("description".to_owned(), own);
    }
}
