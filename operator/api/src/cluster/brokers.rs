//! The broker groups of a cluster, their disks, copies and placement.
//!
//! **Invariant:** fields that need a controller (replicas, acknowledgement, reading from replicas)
//! count for nothing without one; `rocketmq up` then starts some, and the status of a cluster in
//! Kubernetes says what does not run.

use super::pod::{PodTemplate, ResourcesSpec};
use super::policy::RetainPolicy;
use crate::defaults;
use crate::duration::DurationText;
use crate::quantity::ByteQuantity;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The broker groups.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new("self.replication.minInSync <= self.replicasPerGroup + 1")
        .message(crate::rules::MIN_IN_SYNC),
    validation = Rule::new(
        "duration(self.replication.maxLagTime) >= duration('2s') && \
         duration(self.replication.maxLagTime) <= duration('10m')"
    ).message(crate::rules::MAX_LAG_TIME),
    validation = Rule::new(
        "!has(self.resources) || \
         [has(self.resources.limits) && has(self.resources.limits.memory) \
            ? self.resources.limits.memory : '128Mi', \
          has(self.resources.requests) && has(self.resources.requests.memory) \
            ? self.resources.requests.memory : '128Mi']\
         .all(m, quantity(m).compareTo(quantity('128Mi')) >= 0)"
    ).message(crate::rules::BROKER_MEMORY),
    validation = Rule::new(
        "has(self.names) == has(oldSelf.names) && (!has(self.names) || self.names == oldSelf.names)"
    ).message(crate::rules::NAMES_IMMUTABLE)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BrokersSpec {
    /// Number of broker groups. When it decreases, the last groups are drained and then removed.
    #[serde(default = "defaults::broker_groups")]
    #[schemars(range(min = 1, max = 128))]
    pub groups: i32,

    /// Prefix of the broker names: group `g` is named `<namePrefix>-<g>`. Immutable.
    #[serde(default = "defaults::broker_name_prefix")]
    #[schemars(
        length(min = 1, max = 16),
        regex(pattern = r"^[a-z]([-a-z0-9]*[a-z0-9])?$")
    )]
    #[x_kube(validation = Rule::new("self == oldSelf").message("namePrefix is immutable"))]
    pub name_prefix: String,

    /// Broker names of the first groups, such as those of a Java cluster. Further groups, and the
    /// Kubernetes objects of all groups, are named after `namePrefix`. Immutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 128),
        inner(length(min = 1, max = 127), regex(pattern = r"^[%|a-zA-Z0-9_.-]+$"))
    )]
    pub names: Vec<String>,

    /// Number of replicas in each group, not counting the master. Replicas need controllers; see
    /// `spec.controller`.
    #[serde(default = "defaults::replicas_per_group")]
    #[schemars(range(min = 0, max = 8))]
    pub replicas_per_group: i32,

    /// Number of learners in each group. A learner is an extra replica that consumers can read from
    /// but that never becomes master.
    #[serde(default)]
    #[schemars(range(min = 0, max = 8))]
    pub learners_per_group: i32,

    /// When a group with replicas acknowledges a send.
    #[serde(default)]
    pub replication: ReplicationSpec,

    /// Whether consumers read from replicas.
    #[serde(default)]
    pub read_from_replica: ReadFromReplicaSpec,

    /// The volume of each broker.
    #[serde(default)]
    pub storage: StorageSpec,

    /// When a send is acknowledged: after the write to the page cache (`Async`) or after the flush
    /// to disk (`Sync`).
    #[serde(default)]
    pub flush: Flush,

    /// Keys of `broker.conf`. Unknown keys are rejected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "crate::config_values::deserialize")]
    #[schemars(schema_with = "crate::config_values::schema")]
    pub config: BTreeMap<String, String>,

    /// Settings that differ for specific groups. Each group may be listed only once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub group_overrides: Vec<GroupOverride>,

    /// How brokers are spread over nodes and zones.
    #[serde(default)]
    pub placement: PlacementSpec,

    /// Resource requests and limits of each broker.
    pub resources: Option<ResourcesSpec>,

    /// Customization of the broker pods.
    pub pod_template: Option<Box<PodTemplate>>,

    /// If set, a member whose node has been lost for this long, such as `30m`, gets a new pod and an
    /// empty volume, provided that the other members have all of its messages. Meant for local
    /// volumes. It applies to controllers and NameServers too. If omitted, the operator only reports
    /// the lost node.
    #[x_kube(validation = Rule::new("duration(self) >= duration('30s')")
        .message(crate::rules::LOST_NODE_DELAY))]
    pub replace_on_lost_node_after: Option<DurationText>,

    /// How long a broker may take to shut down gracefully.
    #[serde(default = "defaults::termination_grace")]
    #[x_kube(validation = Rule::new(
        "duration(self) >= duration('5s') && duration(self) <= duration('1h')"
    ).message(crate::rules::GRACE_BOUNDS))]
    pub termination_grace_period: DurationText,
}

/// The volume of each broker.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new(
        "!has(self.autoExpand) || \
         quantity(self.autoExpand.limit).compareTo(quantity(self.size)) >= 0"
    ).message(crate::rules::EXPAND_LIMIT)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StorageSpec {
    /// Name of the StorageClass. If omitted, the default class is used. A change moves the
    /// brokers to new volumes.
    #[schemars(length(min = 1, max = 253))]
    pub class: Option<String>,
    /// Size of the volume. A larger one expands the volumes, and a smaller one moves the brokers to
    /// new ones.
    #[serde(default = "defaults::storage_size")]
    #[x_kube(
        validation = Rule::new("quantity(self).compareTo(quantity('0')) > 0")
            .message(crate::rules::SIZE_NOT_ZERO)
    )]
    pub size: ByteQuantity,
    /// Whether the volume of a removed or moved broker is kept (`Retain`) or deleted (`Delete`).
    #[serde(default)]
    pub retain_policy: RetainPolicy,
    /// Automatic volume expansion. If omitted, volumes grow only when `size` is increased.
    pub auto_expand: Option<AutoExpandSpec>,
    /// Name of the VolumeAttributesClass that each PVC gets once it is bound.
    #[schemars(length(min = 1, max = 253))]
    pub attributes_class: Option<String>,
    /// Additional labels of the PVCs, including existing ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub labels: BTreeMap<String, String>,
    /// Additional annotations of the PVCs, including existing ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
}

/// A disk that grows by itself.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AutoExpandSpec {
    /// Volume usage, in percent, that triggers an expansion.
    #[serde(default = "defaults::expand_threshold")]
    #[schemars(range(min = 50, max = 95))]
    pub threshold_percent: i32,
    /// Amount added by each expansion.
    #[serde(default = "defaults::expand_step")]
    pub step: ByteQuantity,
    /// Maximum size that a volume is expanded to.
    pub limit: ByteQuantity,
}

/// When a send is answered.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum Flush {
    /// After the write to the page cache; the disk follows within half a second.
    #[default]
    Async,
    /// After the flush to disk.
    Sync,
}

/// When a group with replicas acknowledges a send.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ReplicationSpec {
    /// Which members must have a message before it is acknowledged. `Async`: the master. `Quorum`:
    /// more than half of the group, including the master, and at least `minInSync`. `AllInSync`:
    /// every in-sync member.
    pub ack: AckPolicy,
    /// Minimum number of in-sync members, including the master, that the group needs to accept
    /// sends.
    #[schemars(range(min = 1, max = 9))]
    pub min_in_sync: i32,
    /// A replica that lags for this long is removed from the in-sync set. Sends that depend on an
    /// unresponsive replica wait this long.
    pub max_lag_time: DurationText,
}

impl Default for ReplicationSpec {
    fn default() -> Self {
        Self {
            ack: AckPolicy::Quorum,
            min_in_sync: 1,
            max_lag_time: DurationText::millis(2500),
        }
    }
}

/// Who must have a message before its send is answered.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum AckPolicy {
    /// The master.
    Async,
    /// More than half of the group's members, the master counted, and at least `minInSync`.
    #[default]
    Quorum,
    /// Every member in sync.
    AllInSync,
}

/// Whether consumers read from replicas.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ReadFromReplicaSpec {
    /// When consumers read from a replica. `Never`: they always read from the master.
    /// `OnSlowConsume`: when their messages are no longer in the master's memory. `PreferReplica`:
    /// whenever a replica is within `maxLag`. `Off` is the same as `Never`, but needs quotes in
    /// YAML.
    pub mode: ReadMode,
    /// Consumers are not directed to a replica that lags by more than this.
    pub max_lag: ByteQuantity,
    /// Whether a pull consumer that names its zone (`ROCKETMQ_ZONE` in the Java client) reads from a
    /// member in that zone, even if it is not lagging. It has no effect with `mode: Never`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefer_same_zone: Option<bool>,
}

impl Default for ReadFromReplicaSpec {
    fn default() -> Self {
        Self {
            mode: ReadMode::OnSlowConsume,
            prefer_same_zone: None,
            max_lag: ByteQuantity::parse(defaults::READ_LAG_MAX)
                .expect("the default is a quantity: tested in defaults"),
        }
    }
}

/// When consumers read from replicas.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum ReadMode {
    /// Consumers always read from the master.
    Never,
    /// The same as `Never`. It needs quotes, because YAML reads the bare word as a boolean.
    Off,
    /// When what they read is no longer in the master's memory.
    #[default]
    OnSlowConsume,
    /// Whenever a replica is near enough.
    PreferReplica,
}

impl ReadMode {
    /// Whether consumers always read from the master.
    #[must_use]
    pub const fn is_off(self) -> bool {
        matches!(self, Self::Never | Self::Off)
    }
}

/// Settings that differ for specific groups.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GroupOverride {
    /// Zero-based indexes of the groups that this override applies to.
    #[schemars(length(min = 1, max = 128), inner(range(min = 0, max = 127)))]
    pub groups: Vec<i32>,
    /// Resource requests and limits of these groups' brokers. Replaces `brokers.resources`.
    pub resources: Option<ResourcesSpec>,
    /// Volume size of these groups' brokers. Replaces `brokers.storage.size`.
    pub storage_size: Option<ByteQuantity>,
    /// Zone that these groups run in (`topology.kubernetes.io/zone`).
    #[schemars(length(min = 1, max = 63))]
    pub zone: Option<String>,
    /// Keys of `broker.conf` that extend and override `brokers.config`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "crate::config_values::deserialize")]
    #[schemars(schema_with = "crate::config_values::schema")]
    pub config: BTreeMap<String, String>,
}

/// How brokers are spread over nodes and zones.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PlacementSpec {
    /// Whether two members of a group may share a node. `Required`: never, so a pod stays pending
    /// until it has its own node. `Preferred`: only if no other node is available.
    pub anti_affinity: AntiAffinity,
    /// Node label for `antiAffinity`. Nodes with the same value of this label count as one node.
    #[schemars(length(min = 1, max = 317))]
    pub topology_key: String,
    /// Whether the members of a group are spread over the available zones.
    pub spread_zones: bool,
    /// Zone that masters return to after a failover or a rollout, if their group has a member there.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub master_zone: Option<String>,
}

impl Default for PlacementSpec {
    fn default() -> Self {
        Self {
            anti_affinity: AntiAffinity::Required,
            topology_key: defaults::TOPOLOGY_KEY.to_owned(),
            spread_zones: true,
            master_zone: None,
        }
    }
}

/// Whether two members of a group may share a node.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum AntiAffinity {
    /// Never; a pod without a node of its own waits.
    #[default]
    Required,
    /// If there is no other.
    Preferred,
}

impl BrokersSpec {
    /// The broker name of group `index`, as it stands in routes.
    #[must_use]
    pub fn broker_name(&self, index: i32) -> String {
        let named = self.given_name(index).map(str::to_owned);
        named.unwrap_or_else(|| self.numbered_name(index))
    }

    /// The entry of group `index` in `names`.
    #[must_use]
    pub fn given_name(&self, index: i32) -> Option<&str> {
        self.names
            .get(usize::try_from(index).ok()?)
            .map(String::as_str)
    }

    /// What the objects and processes of group `index` are named after.
    #[must_use]
    pub fn numbered_name(&self, index: i32) -> String {
        format!("{}-{index}", self.name_prefix)
    }

    /// The index of the group that has or would have this broker name.
    #[must_use]
    pub fn index_of(&self, name: &str) -> Option<i32> {
        let named = (0..).zip(&self.names).find(|(_, given)| *given == name);
        let numbered = || name.rsplit_once('-')?.1.parse().ok();
        let index = named.map(|(index, _)| index).or_else(numbered)?;
        (self.broker_name(index) == name).then_some(index)
    }

    /// What is different in group `index`.
    #[must_use]
    pub fn group_override(&self, index: i32) -> Option<&GroupOverride> {
        self.group_overrides
            .iter()
            .find(|o| o.groups.contains(&index))
    }

    /// Size of the disks of group `index`.
    #[must_use]
    pub fn storage_size(&self, index: i32) -> &ByteQuantity {
        self.group_override(index)
            .and_then(|o| o.storage_size.as_ref())
            .unwrap_or(&self.storage.size)
    }

    /// What a broker of group `index` asks for and may use.
    #[must_use]
    pub fn resources_of(&self, index: i32) -> Option<&ResourcesSpec> {
        self.group_override(index)
            .and_then(|o| o.resources.as_ref())
            .or(self.resources.as_ref())
    }

    /// A warning if some group's brokers can use more memory than they request.
    #[must_use]
    pub fn memory_warning(&self) -> Option<String> {
        let is_bounded = |index| {
            self.resources_of(index)
                .is_some_and(ResourcesSpec::reserves_its_memory)
        };
        let index = (0..self.groups).find(|index| !is_bounded(*index))?;
        Some(format!(
            "the page cache of {} can grow beyond its memory request, so a node that is short of memory evicts its \
             pods first; set limits.memory and an equal request in brokers.resources, or in the group's override",
            self.broker_name(index)
        ))
    }

    /// The keys of `broker.conf` that group `index` is given by the user.
    #[must_use]
    pub fn config_of(&self, index: i32) -> BTreeMap<String, String> {
        let mut config = self.config.clone();
        if let Some(o) = self.group_override(index) {
            config.extend(o.config.clone());
        }
        config
    }
}
