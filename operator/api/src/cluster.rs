//! `RocketMQCluster`: the kind a user applies.
//!
//! **Invariant:** a field stands here only when it is honoured, or when `rocketmq up` and the status
//! say in a plain line that it is not. Unknown fields are refused. Rules that need the old object are
//! CEL rules beside their field; all others also stand in `validate.rs`.

pub mod archive;
pub mod brokers;
pub mod console;
pub mod dashboard;
pub mod listener;
pub mod migrate;
pub mod pod;
pub mod policy;
pub mod proxy;
pub mod security;
pub(crate) mod volume_sources;

use crate::defaults;
use crate::duration::DurationText;
use crate::keys::{ANNOTATION_PAUSE, ANNOTATION_RESTART, ANNOTATION_RESTART_OPERATION};
use crate::quantity::ByteQuantity;
use crate::quota::UserQuota;
use crate::status::RocketMQClusterStatus;
use archive::{ArchiveSpec, RestoreFromSpec};
use brokers::BrokersSpec;
use console::ConsoleSpec;
use dashboard::DashboardSpec;
use kube::{CustomResource, KubeSchema};
use listener::ListenerSpec;
use migrate::MigrateFromSpec;
use pod::{ImageSpec, PodTemplate, ResourcesSpec};
use policy::{
    DeletionPolicySpec, MonitoringSpec, NetworkPolicySpec, OperationModeSpec, PdbSpec, ScaleInSpec,
    UpdateStrategySpec,
};
use proxy::ProxySpec;
use schemars::JsonSchema;
use security::SecuritySpec;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Desired state of a RocketMQ cluster.
#[serde_with::skip_serializing_none]
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[kube(
    group = "rocketmq.rs",
    version = "v1alpha1",
    kind = "RocketMQCluster",
    doc = "A RocketMQ cluster: NameServers and broker groups.",
    namespaced,
    status = "RocketMQClusterStatus",
    derive = "PartialEq",
    shortname = "rmqc",
    shortname = "rmq",
    category = "rocketmq",
    scale(
        spec_replicas_path = ".spec.brokers.groups",
        status_replicas_path = ".status.groups.existing",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(name = "Groups", type_ = "string", json_path = ".status.groups.summary"),
    printcolumn(name = "Writable", type_ = "integer", json_path = ".status.groups.writable"),
    printcolumn(name = "Ctrl-Leader", type_ = "string", json_path = ".status.controllers.leader"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version.current"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Recoverable", type_ = "string", json_path = ".status.archive.summary"),
    printcolumn(
        name = "NameServers",
        type_ = "string",
        json_path = ".status.endpoints.nameServer",
        priority = 1
    ),
    printcolumn(
        name = "Last-Failover",
        type_ = "date",
        json_path = ".status.lastFailover.writableAt",
        priority = 1
    ),
    printcolumn(
        name = "Rollout",
        type_ = "string",
        json_path = ".status.rollout.summary",
        priority = 1
    ),
    validation = Rule::new("self.metadata.name.size() <= 40")
        .message("metadata.name must be at most 40 characters, because pod names are derived from it"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name must be lower-case letters, digits and '-', beginning with a letter"),
    validation = Rule::new("self.metadata.name.size() + self.spec.brokers.namePrefix.size() <= 47")
        .message(crate::rules::NAMES_TOGETHER),
    validation = Rule::new(
        "!has(self.spec.restoreFrom) || !has(self.spec.restoreFrom.cluster) || \
         self.spec.restoreFrom.cluster == \
         (has(self.spec.clusterName) ? self.spec.clusterName : self.metadata.name)"
    ).message(crate::rules::RESTORE_KEEPS_NAME)
)]
#[x_kube(
    validation = Rule::new(
        "has(self.clusterName) == has(oldSelf.clusterName) && \
         (!has(self.clusterName) || self.clusterName == oldSelf.clusterName)"
    ).message("clusterName is immutable"),
    validation = Rule::new(
        "!has(self.imageCatalogRef) || !has(self.image) || \
         !(has(self.image.repository) || has(self.image.tag) || has(self.image.digest))"
    ).message(crate::rules::IMAGE_OR_CATALOG),
    validation = Rule::new(
        "!has(self.listeners) || self.listeners.size() <= 1 || self.listeners[0].type == 'Internal'"
    ).message(crate::rules::FIRST_LISTENER),
    validation = Rule::new(
        "!has(self.listeners) || \
         self.listeners.all(a, self.listeners.exists_one(b, a.name == b.name))"
    ).message(crate::rules::LISTENER_NAMES),
    validation = Rule::new(format!("self.nameServer.port != {}", defaults::HTTP_PORT))
        .message(crate::rules::NAME_SERVER_PORT_TAKEN),
    validation = Rule::new(
        "self.nameServer.port == oldSelf.nameServer.port || oldSelf.operation.hibernated"
    ).message(crate::rules::NAME_SERVER_PORT_CHANGE),
    validation = Rule::new(
        "!has(self.migrateFrom) || (has(self.brokers.names) && self.brokers.names.size() > 0)"
    ).message(crate::rules::MIGRATION_NEEDS_NAMES),
    validation = Rule::new("!has(self.migrateFrom) || !has(self.restoreFrom)")
        .message(crate::rules::MIGRATE_OR_RESTORE),
    validation = Rule::new(listener::change_rule()).message(crate::rules::LISTENER_CHANGE)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RocketMQClusterSpec {
    /// Version of the servers to run, in the form `1.2.3`.
    #[schemars(
        length(max = 64),
        regex(pattern = r"^[0-9]+\.[0-9]+\.[0-9]+([-+][0-9A-Za-z.-]+)?$")
    )]
    pub version: String,

    /// Container image. Omitted parts are derived from the operator's settings and `version`.
    pub image: Option<ImageSpec>,

    /// A ConfigMap that maps each version to an image. If set, the image for `version` is read from
    /// it.
    pub image_catalog_ref: Option<ImageCatalogRef>,

    /// Cluster name that clients and tools see. Defaults to `metadata.name`. Immutable.
    #[schemars(length(min = 1, max = 127), regex(pattern = r"^[%|a-zA-Z0-9_.-]+$"))]
    pub cluster_name: Option<String>,

    /// The NameServers, which tell clients which brokers host a topic.
    #[serde(default)]
    #[x_kube(validation = Rule::new(
        "!has(self.resources) || \
         [has(self.resources.limits) && has(self.resources.limits.memory) \
            ? self.resources.limits.memory : '32Mi', \
          has(self.resources.requests) && has(self.resources.requests.memory) \
            ? self.resources.requests.memory : '32Mi']\
         .all(m, quantity(m).compareTo(quantity('32Mi')) >= 0)"
    ).message(crate::rules::NAME_SERVER_MEMORY), validation = Rule::new(
        "has(self.storage) == has(oldSelf.storage)"
    ).message(crate::rules::NAME_SERVER_DISK), validation = Rule::new(
        "!has(self.externalRef) || self.externalRef.all(a, self.externalRef.exists_one(b, a == b))"
    ).message("nameServer.externalRef must not list an address twice"))]
    pub name_server: NameServerSpec,

    /// The broker groups, which store the messages.
    #[serde(default)]
    pub brokers: BrokersSpec,

    /// Complete configuration files in the format of the Java servers. Their keys are merged into
    /// `brokers.config` and `nameServer.config`, which take precedence.
    pub config_files: Option<ConfigFiles>,

    /// The controllers, which elect the master of each broker group. If omitted, a cluster with
    /// replicas gets three controllers, and one without replicas gets none.
    pub controller: Option<ControllerSpec>,

    /// The proxy for gRPC clients. If omitted, no proxy runs.
    pub proxy: Option<ProxySpec>,

    /// The web console; `{}` runs it with the defaults. If omitted, no console runs on Kubernetes.
    pub console: Option<Box<ConsoleSpec>>,

    /// The Apache RocketMQ dashboard. If omitted, no dashboard runs.
    pub dashboard: Option<DashboardSpec>,

    /// How clients reach the brokers. The cluster's own pods use the first listener, which must be
    /// `Internal` if there are several. If omitted, brokers are reachable only inside Kubernetes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    pub listeners: Vec<ListenerSpec>,

    /// TLS and access control. If omitted, clients need no credentials, a new cluster gets mutual
    /// TLS between its servers, and an existing cluster keeps its internal links as they are.
    #[x_kube(validation = Rule::new(
        "self.internalTls || (self.accessControl == 'Disabled' && self.tls.mode != 'Required' && \
         !has(self.tls.secretRef) && !has(self.tls.clientCertificates) && !self.tls.metrics)"
    ).message(crate::rules::NEEDS_INTERNAL_TLS))]
    pub security: Option<Box<SecuritySpec>>,

    /// Limits of each user on each broker group, where the user's own `quota` omits them. Users exist
    /// only with `security.accessControl`. A change restarts no pod.
    pub default_user_quota: Option<Box<UserQuota>>,

    /// Other namespaces that may declare topics, consumer groups, users and policies. Removing a grant
    /// disables its users and deletes nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512))]
    pub teams: Vec<crate::TeamGrant>,

    /// Continuous copy of the brokers' logs in object storage, from which the cluster can be
    /// restored. If omitted, nothing is archived.
    pub archive: Option<Box<ArchiveSpec>>,

    /// The archive from which a new cluster gets its data. It needs empty volumes and the source's
    /// `clusterName`, broker names and `brokers.groups`. Keep it until the restore is complete and,
    /// with `archive`, until `status.archive.sourceMayBeDeleted` is true.
    pub restore_from: Option<Box<RestoreFromSpec>>,

    /// The Java cluster that a new cluster takes over from. Each group of `brokers.names` copies the
    /// Java master of that name, and serves nobody until its `CutOver` operation. `clusterName` and the
    /// key `mappedFileSizeCommitLog` must be those of the Java cluster. After its cut-over a group also
    /// registers the addresses of its first listener with the old NameServers, so the old clients must
    /// be able to reach those: for clients outside Kubernetes, make `listeners` a single `LoadBalancer`,
    /// `NodePort` or `HostPort` listener, and admit them in `networkPolicy.allowFrom` if that is set.
    /// Remove this section once every group has cut over and no client uses the old NameServers.
    pub migrate_from: Option<Box<MigrateFromSpec>>,

    /// How pods are replaced when their template changes.
    #[serde(default)]
    #[x_kube(validation = Rule::new("duration(self.canary.soak) <= duration('24h')")
        .message(crate::rules::SOAK_TOO_LONG))]
    pub update_strategy: UpdateStrategySpec,

    /// Conditions that a broker group must meet before it is removed.
    #[serde(default)]
    #[x_kube(validation = Rule::new("duration(self.timeout) >= duration('1m')")
        .message(crate::rules::SCALE_IN_TIMEOUT))]
    pub scale_in: ScaleInSpec,

    /// Settings for the PodDisruptionBudgets.
    #[serde(default)]
    pub pdb: PdbSpec,

    /// Settings for the NetworkPolicies.
    #[serde(default)]
    pub network_policy: NetworkPolicySpec,

    /// Integration with the Prometheus Operator.
    #[serde(default)]
    pub monitoring: MonitoringSpec,

    /// Pausing, hibernation and maintenance windows.
    #[serde(default)]
    pub operation: OperationModeSpec,

    /// What happens when the `RocketMQCluster` is deleted.
    #[serde(default)]
    pub deletion_policy: DeletionPolicySpec,
}

/// Texts of Java's properties files.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigFiles {
    /// Contents of a `broker.conf` file, applied to every broker.
    #[serde(
        rename = "broker.conf",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 65_536))]
    pub broker: Option<String>,

    /// Contents of a `namesrv.conf` file, applied to every NameServer.
    #[serde(
        rename = "namesrv.conf",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 65_536))]
    pub name_server: Option<String>,
}

/// A ConfigMap with a version as each key, and its image as the value.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ImageCatalogRef {
    /// Name of the ConfigMap, in the same namespace.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// The NameServers.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct NameServerSpec {
    /// Number of NameServers.
    #[schemars(range(min = 1, max = 9))]
    pub replicas: i32,

    /// Port that the NameServers listen on. Clients connect here first, so it can be changed only
    /// while the cluster is hibernated.
    #[schemars(range(min = 1024, max = 65535))]
    pub port: i32,

    /// Addresses (`host:port`) of externally managed NameServers. If set, the operator runs no
    /// NameServers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 9),
        inner(
            length(min = 3, max = 261),
            regex(pattern = r"^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?:[0-9]{1,5}$")
        )
    )]
    pub external_ref: Vec<String>,

    /// Volume for each NameServer's KV configuration, which admin tools set at run time. If
    /// omitted, that configuration is lost with the pod. It cannot be added or removed later.
    pub storage: Option<ControllerStorageSpec>,

    /// Keys of `namesrv.conf`. Unknown keys are rejected.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "crate::config_values::deserialize")]
    #[schemars(schema_with = "crate::config_values::schema")]
    pub config: BTreeMap<String, String>,

    /// Resource requests and limits of each NameServer.
    pub resources: Option<ResourcesSpec>,

    /// Customization of the NameServer pods, with the fields of `brokers.podTemplate`.
    #[schemars(transform = pod::without_descriptions)]
    pub pod_template: Option<Box<PodTemplate>>,
}

/// The controllers.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ControllerSpec {
    /// Number of controllers: 1, 3 or 5. Controllers are added and removed while the others keep
    /// serving.
    #[serde(default = "defaults::controller_replicas")]
    #[schemars(range(min = 1, max = 5))]
    #[x_kube(validation = Rule::new("self % 2 == 1").message(crate::rules::CONTROLLERS_ODD))]
    pub replicas: i32,

    /// When a master is considered lost, and which members may replace it.
    #[serde(default)]
    pub failover: FailoverSpec,

    /// Volume for each controller's copy of the Raft log.
    #[serde(default)]
    pub storage: ControllerStorageSpec,

    /// Resource requests and limits of each controller.
    pub resources: Option<ResourcesSpec>,

    /// Customization of the controller pods, with the fields of `brokers.podTemplate`.
    #[schemars(transform = pod::without_descriptions)]
    pub pod_template: Option<Box<PodTemplate>>,
}

/// The disk of a controller or NameServer.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ControllerStorageSpec {
    /// Name of the StorageClass. If omitted, the default class is used.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub class: Option<String>,
    /// Size of the volume.
    pub size: ByteQuantity,
    /// Name of the VolumeAttributesClass that each PVC gets once it is bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub attributes_class: Option<String>,
    /// Additional labels of the PVCs, including existing ones.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub labels: BTreeMap<String, String>,
    /// Additional annotations of the PVCs, including existing ones.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
}

/// When a master is considered lost, and which members may replace it.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new(
        "duration(self.masterLease) >= duration('1s') && duration(self.masterLease) <= duration('60s')"
    ).message(crate::rules::LEASE_BOUNDS),
    validation = Rule::new(
        "duration(self.detectTimeout) >= duration(self.masterLease) + duration('1s') && \
         duration(self.detectTimeout) <= duration('120s')"
    ).message(crate::rules::DETECT_AFTER_LEASE)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FailoverSpec {
    /// How long a master accepts writes after its last heartbeat that the controllers confirmed.
    /// When the lease expires, the master stops accepting writes.
    #[serde(default = "defaults::master_lease")]
    pub master_lease: DurationText,
    /// How long the controllers wait for a heartbeat before they elect another master. A master
    /// whose process has exited is replaced immediately.
    #[serde(default = "defaults::detect_timeout")]
    pub detect_timeout: DurationText,
    /// Whether a member that lacks acknowledged messages may be elected when an administrator names
    /// it. Such a member is never elected automatically.
    #[serde(default)]
    pub elect_unclean_master: bool,
}

impl RocketMQCluster {
    /// The cluster's name as clients and tools know it.
    #[must_use]
    pub fn cluster_name(&self) -> &str {
        self.spec
            .cluster_name
            .as_deref()
            .or(self.metadata.name.as_deref())
            .unwrap_or_default()
    }

    /// The value that pod templates carry, and that changes with every request for a restart. An `Operation` has an
    /// annotation of its own: if it overwrote the user's, applying the manifest again would be a further request.
    #[must_use]
    pub fn restart_token(&self) -> Option<String> {
        let annotations = self.metadata.annotations.as_ref()?;
        [ANNOTATION_RESTART, ANNOTATION_RESTART_OPERATION]
            .into_iter()
            .filter_map(|key| annotations.get(key).cloned())
            .reduce(|user, operation| format!("{user}+{operation}"))
    }

    /// Whether the manifest or its annotation says that the cluster is to be left alone.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        let annotations = self.metadata.annotations.as_ref();
        let word = annotations.and_then(|all| all.get(ANNOTATION_PAUSE));
        self.spec.operation.paused || word.is_some_and(|word| word == "true")
    }
}

impl RocketMQClusterSpec {
    /// The image reference; `repository` is the operator's own default.
    #[must_use]
    pub fn image_reference(&self, repository: &str) -> String {
        let image = self.image.clone().unwrap_or_default();
        let repository = image.repository.as_deref().unwrap_or(repository);
        match (image.digest, image.tag) {
            (Some(digest), _) => format!("{repository}@{digest}"),
            (None, Some(tag)) => format!("{repository}:{tag}"),
            (None, None) => format!("{repository}:{}", self.version.replace('+', "-")),
        }
    }

    /// The Java cluster that group `index` takes over from, if it does.
    #[must_use]
    pub fn source_of(&self, index: i32) -> Option<&MigrateFromSpec> {
        self.brokers
            .given_name(index)
            .and(self.migrate_from.as_deref())
    }

    /// How many NameServers run here.
    #[must_use]
    pub fn own_name_servers(&self) -> i32 {
        if self.name_server.external_ref.is_empty() {
            self.name_server.replicas
        } else {
            0
        }
    }
}
