//! How a cluster is changed, watched and taken down.
//!
//! **Invariant:** every default is the careful choice: one group at a time, a canary, drained
//! before removed, data kept, deletion protected.

use crate::defaults;
use crate::duration::DurationText;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How pods are replaced when their template changes.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct UpdateStrategySpec {
    /// Who replaces pods.
    #[serde(rename = "type")]
    pub kind: UpdateType,
    /// How many broker groups may be disturbed at the same time.
    #[schemars(range(min = 1, max = 128))]
    pub max_unavailable_groups: i32,
    /// What the first pod must show before the others follow.
    pub canary: CanarySpec,
    /// Whether a roll stops when an updated pod does not become healthy.
    pub auto_pause_on_degraded: bool,
    /// How a master is updated. Without replicas it is always in place.
    pub master_update: MasterUpdate,
}

impl Default for UpdateStrategySpec {
    fn default() -> Self {
        Self {
            kind: UpdateType::RoleAware,
            max_unavailable_groups: 1,
            canary: CanarySpec::default(),
            auto_pause_on_degraded: true,
            master_update: MasterUpdate::Switchover,
        }
    }
}

/// Who replaces outdated pods.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum UpdateType {
    /// The operator: replicas first, masters last, one pod of a group at a time.
    #[default]
    RoleAware,
    /// The operator, once the annotation `rocketmq.rs/restart` of the cluster changes.
    Supervised,
    /// You, by deleting pods.
    OnDelete,
}

/// What the first updated pod must show.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CanarySpec {
    /// How long it must be healthy.
    pub soak: DurationText,
}

impl Default for CanarySpec {
    fn default() -> Self {
        Self {
            soak: DurationText::seconds(defaults::CANARY_SOAK_SECONDS),
        }
    }
}

/// How a master is updated.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum MasterUpdate {
    /// An updated replica becomes master first.
    #[default]
    Switchover,
    /// It restarts as it is; the group takes no sends meanwhile.
    InPlace,
}

/// What must hold before a removed group's pod and registration go.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ScaleInSpec {
    /// What is waited for.
    pub policy: ScaleInPolicy,
    /// After this long the status says that draining is late. It never removes by itself.
    pub timeout: DurationText,
    /// How long no message must have come to a group that drains, or to a topic that leaves one, since it was
    /// closed. Producers send until they ask for routes again: choose more than the time between two of
    /// their questions.
    pub quiet_period: DurationText,
}

impl Default for ScaleInSpec {
    fn default() -> Self {
        Self {
            policy: ScaleInPolicy::WaitConsumed,
            quiet_period: DurationText::seconds(defaults::SCALE_IN_QUIET_SECONDS),
            timeout: DurationText::parse(defaults::SCALE_IN_TIMEOUT)
                .expect("the default is a length of time: tested in defaults"),
        }
    }
}

/// What is waited for before a group is removed.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum ScaleInPolicy {
    /// Every consumer group has consumed every message, delayed and retried ones too.
    #[default]
    WaitConsumed,
    /// The last message is older than the retention (`fileReservedTime`).
    WaitRetention,
    /// Nothing: what was not consumed stays on the kept disk and reaches nobody.
    Force,
}

/// PodDisruptionBudgets.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PdbSpec {
    /// Whether they are made.
    pub enabled: bool,
}

impl Default for PdbSpec {
    fn default() -> Self {
        Self { enabled: true }
    }
}

/// NetworkPolicies.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct NetworkPolicySpec {
    /// Whether they are made: the ports of peers and of administration for those who need them.
    pub enabled: bool,
    /// Who may reach the ports of clients; everyone when empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub allow_from: Vec<PeerSpec>,
}

impl Default for NetworkPolicySpec {
    fn default() -> Self {
        Self {
            enabled: true,
            allow_from: Vec::new(),
        }
    }
}

/// Someone on the network.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new(
    "has(self.cidr) != (has(self.namespaces) || has(self.pods))"
).message(crate::rules::ONE_PEER))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PeerSpec {
    /// Labels of its namespace.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 16))]
    pub namespaces: BTreeMap<String, String>,
    /// Labels of its pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 16))]
    pub pods: BTreeMap<String, String>,
    /// Its addresses, such as `10.0.0.0/8`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[0-9a-fA-F.:]{2,45}/[0-9]{1,3}$"))]
    pub cidr: Option<String>,
}

impl PeerSpec {
    /// Whether it says who is meant, in one way.
    #[must_use]
    pub fn is_one_peer(&self) -> bool {
        self.cidr.is_some() == (self.namespaces.is_empty() && self.pods.is_empty())
    }
}

/// What Prometheus finds.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct MonitoringSpec {
    /// Whether a PodMonitor is made: Prometheus' own operator then reads every pod.
    pub pod_monitor: bool,
    /// Whether a PrometheusRule is made: alerts for what a person must look at.
    pub rules: bool,
    /// Labels of both, by which a Prometheus chooses.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub labels: BTreeMap<String, String>,
}

/// Whether the cluster runs and is looked after.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct OperationModeSpec {
    /// The operator looks and reports, and writes nothing but the status.
    pub paused: bool,
    /// All pods are stopped; disks, Services and objects stay.
    pub hibernated: bool,
    /// When working pods may be replaced because their template changed; any time when empty. Pods
    /// that cannot run, and restarts that somebody asked for, do not wait.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub maintenance_windows: Vec<MaintenanceWindow>,
}

/// A time of the week, in UTC.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new(
    "duration(self.duration) >= duration('10m') && duration(self.duration) <= duration('24h')"
).message(crate::rules::WINDOW_BOUNDS))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MaintenanceWindow {
    /// On which days it begins; every day when empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 7))]
    pub days: Vec<Weekday>,
    /// When it begins, such as `02:30`.
    #[schemars(length(max = 5), regex(pattern = r"^([01][0-9]|2[0-3]):[0-5][0-9]$"))]
    pub start: String,
    /// How long it is open.
    pub duration: DurationText,
}

/// A day of the week.
#[derive(
    JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize,
)]
pub enum Weekday {
    /// Monday.
    Mon,
    /// Tuesday.
    Tue,
    /// Wednesday.
    Wed,
    /// Thursday.
    Thu,
    /// Friday.
    Fri,
    /// Saturday.
    Sat,
    /// Sunday.
    Sun,
}

impl MaintenanceWindow {
    /// Minutes from midnight to its beginning; none if `start` is no time.
    #[must_use]
    pub fn start_minute(&self) -> Option<u32> {
        let (hours, minutes) = self.start.split_once(':')?;
        let number = |text: &str, below: u32| -> Option<u32> {
            let two = text.len() == 2 && text.bytes().all(|b| b.is_ascii_digit());
            let number = text.parse().ok().filter(|_| two)?;
            (number < below).then_some(number)
        };
        Some(number(hours, 24)? * 60 + number(minutes, 60)?)
    }
}

/// What deleting the object does.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct DeletionPolicySpec {
    /// Whether a deletion waits until this is false, or until the annotation
    /// `rocketmq.rs/allow-deletion` holds the cluster's name.
    pub protect: bool,
    /// What becomes of the disks.
    pub pvc: RetainPolicy,
}

impl Default for DeletionPolicySpec {
    fn default() -> Self {
        Self {
            protect: true,
            pvc: RetainPolicy::Retain,
        }
    }
}

/// What becomes of a disk that is no longer used.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum RetainPolicy {
    /// It is kept, with everything on it.
    #[default]
    Retain,
    /// It is deleted.
    Delete,
}
