//! `RocketMQCluster`: the kind a user applies.
//!
//! **Invariant:** a field stands here only when it is honoured, or when `rocketmq up` and the status
//! say in a plain line that it is not. Unknown fields are refused. Rules that need the old object are
//! CEL rules beside their field; all others also stand in `validate.rs`.

pub mod brokers;
pub mod dashboard;
pub mod listener;
pub mod pod;
pub mod policy;
pub mod proxy;

use crate::defaults;
use crate::duration::DurationText;
use crate::keys::ANNOTATION_PAUSE;
use crate::quantity::ByteQuantity;
use crate::status::RocketMQClusterStatus;
use brokers::BrokersSpec;
use dashboard::DashboardSpec;
use kube::{CustomResource, KubeSchema};
use listener::ListenerSpec;
use pod::{ImageSpec, PodTemplate, ResourcesSpec};
use policy::{
    DeletionPolicySpec, MonitoringSpec, NetworkPolicySpec, OperationModeSpec, PdbSpec, ScaleInSpec,
    UpdateStrategySpec,
};
use proxy::ProxySpec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a RocketMQ cluster shall be.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[kube(
    group = "rocketmq.rs",
    version = "v1alpha1",
    kind = "RocketMQCluster",
    doc = "A RocketMQ cluster: NameServers and broker groups.",
    namespaced,
    status = "RocketMQClusterStatus",
    derive = "PartialEq",
    shortname = "rmq",
    category = "rocketmq",
    scale(
        spec_replicas_path = ".spec.brokers.groups",
        status_replicas_path = ".status.groups.ready",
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
        .message("metadata.name must be at most 40 characters: names of pods are made from it"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name must be lower-case letters, digits and '-', beginning with a letter"),
    validation = Rule::new("self.metadata.name.size() + self.spec.brokers.namePrefix.size() <= 47")
        .message(crate::rules::NAMES_TOGETHER)
)]
#[x_kube(
    validation = Rule::new(
        "has(self.clusterName) == has(oldSelf.clusterName) && \
         (!has(self.clusterName) || self.clusterName == oldSelf.clusterName)"
    ).message("clusterName is immutable"),
    validation = Rule::new(
        "self.scaleIn.policy == 'Force' || self.brokers.groups >= oldSelf.brokers.groups - 1"
    ).message(crate::rules::SHRINK_BY_ONE),
    validation = Rule::new(
        "!has(self.imageCatalogRef) || !has(self.image) || \
         !(has(self.image.repository) || has(self.image.tag) || has(self.image.digest))"
    ).message(crate::rules::IMAGE_OR_CATALOG),
    validation = Rule::new("!has(self.listeners) || self.listeners.size() <= 1")
        .message(crate::rules::ONE_LISTENER),
    validation = Rule::new(format!("self.nameServer.port != {}", defaults::HTTP_PORT))
        .message(crate::rules::NAME_SERVER_PORT_TAKEN),
    validation = Rule::new(
        "self.nameServer.port == oldSelf.nameServer.port || oldSelf.operation.hibernated"
    ).message(crate::rules::NAME_SERVER_PORT_CHANGE),
    validation = Rule::new(listener::change_rule()).message(crate::rules::LISTENER_CHANGE)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RocketMQClusterSpec {
    /// Version of the programs to run, such as `0.1.0`.
    #[schemars(
        length(max = 64),
        regex(pattern = r"^[0-9]+\.[0-9]+\.[0-9]+([-+][0-9A-Za-z.-]+)?$")
    )]
    pub version: String,

    /// The container image; what is not given follows from the operator and `version`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageSpec>,

    /// Where the image of `version` is looked up instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_catalog_ref: Option<ImageCatalogRef>,

    /// Name under which clients and tools know the cluster; `metadata.name` when absent. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 127), regex(pattern = r"^[%|a-zA-Z0-9_.-]+$"))]
    pub cluster_name: Option<String>,

    /// The NameServers: where clients ask which broker has a topic.
    #[serde(default)]
    #[x_kube(validation = Rule::new(
        "!has(self.resources) || \
         [has(self.resources.limits) && has(self.resources.limits.memory) \
            ? self.resources.limits.memory : '32Mi', \
          has(self.resources.requests) && has(self.resources.requests.memory) \
            ? self.resources.requests.memory : '32Mi']\
         .all(m, quantity(m).compareTo(quantity('32Mi')) >= 0)"
    ).message(crate::rules::NAME_SERVER_MEMORY), validation = Rule::new(
        "has(self.storage) == has(oldSelf.storage) && \
         (!has(self.storage) || self.storage == oldSelf.storage)"
    ).message(crate::rules::NAME_SERVER_DISK))]
    pub name_server: NameServerSpec,

    /// The broker groups: where messages are.
    #[serde(default)]
    pub brokers: BrokersSpec,

    /// Whole files in the form of the Java servers. Their keys count as if they stood in `brokers.config` and
    /// `nameServer.config`, unless they stand there too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_files: Option<ConfigFiles>,

    /// The controllers, which decide who is master of a group. Without this section no group has
    /// automated failover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controller: Option<ControllerSpec>,

    /// The gRPC gateway. Without this section there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<ProxySpec>,

    /// Apache RocketMQ's dashboard. Without this section there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dashboard: Option<DashboardSpec>,

    /// Where clients reach the brokers; inside the cluster when absent. At most one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    pub listeners: Vec<ListenerSpec>,

    /// How pods are replaced when their template changes.
    #[serde(default)]
    #[x_kube(validation = Rule::new("duration(self.canary.soak) <= duration('24h')")
        .message(crate::rules::SOAK_TOO_LONG))]
    pub update_strategy: UpdateStrategySpec,

    /// What must hold before a removed group goes.
    #[serde(default)]
    #[x_kube(validation = Rule::new("duration(self.timeout) >= duration('1m')")
        .message(crate::rules::SCALE_IN_TIMEOUT))]
    pub scale_in: ScaleInSpec,

    /// PodDisruptionBudgets.
    #[serde(default)]
    pub pdb: PdbSpec,

    /// NetworkPolicies.
    #[serde(default)]
    pub network_policy: NetworkPolicySpec,

    /// What Prometheus finds.
    #[serde(default)]
    pub monitoring: MonitoringSpec,

    /// Whether the cluster runs and is looked after.
    #[serde(default)]
    pub operation: OperationModeSpec,

    /// What deleting the object does.
    #[serde(default)]
    pub deletion_policy: DeletionPolicySpec,
}

/// Texts of Java's properties files.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigFiles {
    /// For every broker.
    #[serde(
        rename = "broker.conf",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 65_536))]
    pub broker: Option<String>,

    /// For every NameServer.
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
    /// Its name, in the same namespace.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// The NameServers.
#[derive(JsonSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct NameServerSpec {
    /// How many NameServers run.
    #[schemars(range(min = 1, max = 9))]
    pub replicas: i32,

    /// Where they listen. It changes only while the cluster hibernates: clients begin there.
    #[schemars(range(min = 1024, max = 65535))]
    pub port: i32,

    /// NameServers that somebody else runs, each `host:port`. With these none is run here.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 9),
        inner(
            length(min = 3, max = 261),
            regex(pattern = r"^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?:[0-9]{1,5}$")
        )
    )]
    pub external_ref: Vec<String>,

    /// A disk of each NameServer, for what tools set in it over the wire (its KV configuration). Without
    /// this section that goes with the pod. Immutable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<ControllerStorageSpec>,

    /// Keys of `namesrv.conf`; unknown keys are refused.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 256))]
    pub config: BTreeMap<String, String>,

    /// What a NameServer asks for and may use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourcesSpec>,

    /// Additions to the pods of NameServers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_template: Option<Box<PodTemplate>>,
}

/// The controllers.
#[derive(KubeSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ControllerSpec {
    /// How many controllers run: 1, 3 or 5. They come and go while the others serve.
    #[serde(default = "defaults::controller_replicas")]
    #[schemars(range(min = 1, max = 5))]
    #[x_kube(validation = Rule::new("self % 2 == 1").message(crate::rules::CONTROLLERS_ODD))]
    pub replicas: i32,

    /// When a master is held for lost, and who may follow it.
    #[serde(default)]
    pub failover: FailoverSpec,

    /// The disk of each controller: its part of the log that all of them agree on. Immutable.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf").message(crate::rules::CONTROLLER_DISK))]
    pub storage: ControllerStorageSpec,

    /// What a controller asks for and may use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourcesSpec>,

    /// Additions to the pods of controllers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_template: Option<Box<PodTemplate>>,
}

/// The disk of a controller or NameServer.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ControllerStorageSpec {
    /// Name of a StorageClass; the default one when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub class: Option<String>,
    /// Its size.
    pub size: ByteQuantity,
}

/// When a master is held for lost, and who may follow it.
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
    /// How long a master takes writes after a heartbeat that the controllers confirmed. It stops by
    /// itself then.
    #[serde(default = "defaults::master_lease")]
    pub master_lease: DurationText,
    /// Silence after which the controllers elect another master. One whose process ended is replaced
    /// at once.
    #[serde(default = "defaults::detect_timeout")]
    pub detect_timeout: DurationText,
    /// Whether a master that somebody names may be elected although it lacks acknowledged messages.
    /// Nobody is ever elected so without being named.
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
