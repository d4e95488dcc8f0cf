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
    /// How outdated pods are replaced. `RoleAware`: the operator replaces one pod of a group at a
    /// time, replicas first and masters last. `Supervised`: the operator waits until the cluster's
    /// `rocketmq.rs/restart` annotation changes. `OnDelete`: you delete the pods yourself.
    #[serde(rename = "type")]
    pub kind: UpdateType,
    /// Maximum number of broker groups that may be disrupted at the same time.
    #[schemars(range(min = 1, max = 128))]
    pub max_unavailable_groups: i32,
    /// Check that the first updated pod must pass before the others are updated.
    pub canary: CanarySpec,
    /// Whether a rolling update halts when an updated pod does not become healthy.
    pub auto_pause_on_degraded: bool,
    /// How a master is updated. `Switchover`: an updated replica becomes master first. `InPlace`:
    /// the master restarts, and its group accepts no sends meanwhile. A master without replicas is
    /// always updated in place.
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
    /// How long the first updated pod must stay healthy.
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
    /// What a removed broker group waits for. Moved topics and removed queues always wait as with
    /// `WaitConsumed`. `WaitConsumed`: every consumer group has consumed every message, including
    /// delayed and retried ones, and the rest is in `giveUp`. `WaitRetention`: every message is older
    /// than its retention, and no delayed message, timer or transaction is pending. `Force`: only for
    /// topics with `keepOrder` to leave the group, so unconsumed messages are not delivered.
    pub policy: ScaleInPolicy,
    /// What a removed group, a moved topic and removed queues may lose instead of waiting for it to
    /// expire. `DeadLetters`: dead letters. `History`: consumed messages of topics whose retention is
    /// longer than the log's. `TopicsWithoutReader`: messages that no consumer group reads.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 3))]
    pub give_up: Vec<Expendable>,
    /// After this time the status reports that draining is overdue. The timeout never causes a
    /// group to be removed.
    pub timeout: DurationText,
    /// How long a draining group, or a topic that is leaving a group, must receive no messages
    /// after it is closed for sends. Producers keep sending until they refresh their routes, so set
    /// this higher than their refresh interval.
    pub quiet_period: DurationText,
}

impl Default for ScaleInSpec {
    fn default() -> Self {
        Self {
            policy: ScaleInPolicy::WaitConsumed,
            give_up: Vec::new(),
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

/// Retained messages that no consumer is waiting for.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Expendable {
    /// Dead letters.
    DeadLetters,
    /// Consumed messages of topics whose retention is longer than the log's.
    History,
    /// Messages that no consumer group reads.
    TopicsWithoutReader,
}

/// Settings for the PodDisruptionBudgets.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PdbSpec {
    /// Whether the operator creates PodDisruptionBudgets.
    pub enabled: bool,
}

impl Default for PdbSpec {
    fn default() -> Self {
        Self { enabled: true }
    }
}

/// Settings for the NetworkPolicies.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct NetworkPolicySpec {
    /// Whether the operator creates NetworkPolicies, which restrict the peer and admin ports to the
    /// pods that need them.
    pub enabled: bool,
    /// Peers that may connect to the client ports. If empty, all sources are allowed.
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

/// A network peer, selected by labels or by address range.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new(
    "has(self.cidr) != (has(self.namespaces) || has(self.pods))"
).message(crate::rules::ONE_PEER))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PeerSpec {
    /// Labels of the peer's namespace.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 16))]
    pub namespaces: BTreeMap<String, String>,
    /// Labels of the peer's pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 16))]
    pub pods: BTreeMap<String, String>,
    /// Address range of the peer, such as `10.0.0.0/8`.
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

/// Integration with the Prometheus Operator.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct MonitoringSpec {
    /// Whether to create a PodMonitor, so that Prometheus scrapes every pod.
    pub pod_monitor: bool,
    /// Whether to create a PrometheusRule with alerts for problems that need attention.
    pub rules: bool,
    /// URL at which your team reads the manual's page `docs/kubernetes/runbooks.md`. Each alert's
    /// `runbook_url` links to its section there. Defaults to that path.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub runbook_url: Option<String>,
    /// Labels for the PodMonitor and the PrometheusRule, by which Prometheus selects them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub labels: BTreeMap<String, String>,
}

/// Pausing, hibernation and maintenance windows.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct OperationModeSpec {
    /// If true, the operator keeps updating the status but changes nothing else.
    pub paused: bool,
    /// If true, all pods are stopped. Volumes, Services and other objects are kept.
    pub hibernated: bool,
    /// Times at which healthy pods may be replaced after a template change. If empty, they may be
    /// replaced at any time. Pods that cannot run and requested restarts do not wait for a window.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub maintenance_windows: Vec<MaintenanceWindow>,
}

/// A weekly time window, in UTC.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new(
    "duration(self.duration) >= duration('10m') && duration(self.duration) <= duration('24h')"
).message(crate::rules::WINDOW_BOUNDS))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MaintenanceWindow {
    /// Days on which the window opens. If empty, it opens every day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 7))]
    pub days: Vec<Weekday>,
    /// Time in UTC at which the window opens, such as `02:30`.
    #[schemars(length(max = 5), regex(pattern = r"^([01][0-9]|2[0-3]):[0-5][0-9]$"))]
    pub start: String,
    /// How long the window stays open.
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

/// What happens when the `RocketMQCluster` is deleted.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct DeletionPolicySpec {
    /// If true, deletion is refused until this field is set to false or the
    /// `rocketmq.rs/allow-deletion` annotation is set to the cluster's name.
    pub protect: bool,
    /// Whether the cluster's PVCs are kept (`Retain`) or deleted (`Delete`).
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
