//! A pod as the plan sees it, and why one cannot run.
//!
//! **Invariant:** a pod is stuck for a named reason within 30 seconds or not at all: states that
//! every start goes through count only after that time.

use crate::build::scheduling::BaseRevision;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition};
use rmq_operator_api::ConditionReason;
use rmq_operator_api::keys::{
    ANNOTATION_ALLOW_DATA_LOSS, ANNOTATION_FENCE, ANNOTATION_PROMOTE, ANNOTATION_REPLACE,
    ANNOTATION_RESTART_POD, ANNOTATION_ROLE_EPOCH, LABEL_IN_SYNC, LABEL_READABLE, LABEL_ROLE,
    REPLACE_DISK, REPLACE_ONLY_COPY,
};
use rmq_types::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// How long a state that every start goes through is not called stuck: so that, with the time until the
/// next look, it is told within half a minute.
pub const STUCK_AFTER_MILLIS: i64 = 20_000;
/// How long a started container may be unready before that is called a fault.
pub const UNREADY_AFTER_MILLIS: i64 = 600_000;
/// Restarts of a container from which a waiting one is called a crash loop.
const CRASH_RESTARTS: i32 = 2;

/// A pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodSeen {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.uid`.
    pub uid: String,
    /// Its number in its set.
    pub ordinal: i32,
    /// Revision of its template.
    pub revision: Option<String>,
    /// Version of the program it runs (label).
    pub version: Option<String>,
    /// Whether it is ready.
    pub ready: bool,
    /// Since when it is ready.
    pub ready_since: Option<Timestamp>,
    /// Since when it is not ready.
    pub unready_since: Option<Timestamp>,
    /// When it was made.
    pub created_at: Timestamp,
    /// Whether it is being deleted.
    pub deleting: bool,
    /// Its node.
    pub node: Option<String>,
    /// How often its containers were started again.
    pub restarts: i32,
    /// Why it cannot run.
    pub stuck: Option<Stuck>,
    /// Its role labels.
    pub labels: RoleLabels,
    /// Whether its disk shall be replaced (annotation).
    pub replace_asked: bool,
    /// Whether that may be the only copy of its messages (annotation).
    pub loss_accepted: bool,
    /// The restart token of the cluster when it was made (annotation).
    pub restart_token: Option<String>,
    /// Whether it shall be restarted in its turn (annotation).
    pub restart_asked: bool,
    /// The epoch in which it shall become master (annotation).
    pub promote_asked: Option<i64>,
    /// The epoch after which it shall become master whatever is lost (annotation).
    pub force_asked: Option<i64>,
    /// The zone of its node.
    pub zone: Option<String>,
    /// Of a broker: its address on each additional listener, by the listener's name.
    pub listener_addresses: BTreeMap<String, String>,
    /// Whether it shall be out of service while it runs (annotation).
    pub fence_asked: bool,
    /// Whether its node takes no new pods: it is being drained, or will be.
    pub node_closed: bool,
    /// Whether it is terminating because it was evicted.
    pub evicted: bool,
    /// Whether it was deleted without a grace period.
    pub killed: bool,
    /// The lost node that it, or its volume, is bound to.
    pub lost_node: Option<LostNode>,
    /// Whether the manifest places it where its volume cannot follow.
    pub stranded: bool,
    /// The nodes on which its volume works. Read only while it has no node.
    pub volume_nodes: BTreeSet<String>,
    /// Whether it can keep its volume only if a node is added in that volume's zone.
    pub awaits_node: bool,
    /// Whether the manifest's placement has changed since it was created.
    pub has_old_placement: bool,
    /// The zones with a node that could take it and has no pod of its group. Read only while it is to be replaced.
    pub spare_zones: Option<BTreeSet<String>>,
    /// Why it has no volume that it can use.
    pub provision_error: Option<super::ProvisionError>,
    /// Whether its volume grows only under a new pod.
    pub blocks_expansion: bool,
}

/// A node that does not respond or was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostNode {
    /// Its name.
    pub name: String,
    /// Since when. None if only the pod's conditions suggest the loss, which is too little to act on.
    pub since: Option<Timestamp>,
}

/// The labels that Services of a group select by.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleLabels {
    /// `rocketmq.rs/role`.
    pub role: Option<String>,
    /// `rocketmq.rs/in-sync`.
    pub in_sync: bool,
    /// `rocketmq.rs/readable`.
    pub readable: bool,
    /// The epoch that they belong to.
    pub epoch: i64,
}

/// Why a pod cannot run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck {
    /// In one word.
    pub reason: StuckReason,
    /// In Kubernetes' words, shortened.
    pub message: String,
}

/// Why a pod cannot run, in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StuckReason {
    /// Its container ends again and again.
    CrashLoop,
    /// Its container was killed for its memory.
    OomKilled,
    /// No node takes it.
    Unschedulable,
    /// Its image cannot be had.
    ImagePull,
    /// Its container cannot be made as described.
    ConfigError,
    /// Its disk is held by another node or cannot be mounted.
    VolumeAttach,
    /// Its disk is gone.
    VolumeLost,
    /// Its node does not answer.
    NodeLost,
    /// It runs and does not become ready.
    NotReady,
}

impl StuckReason {
    /// As a reason of the condition `Degraded`.
    #[must_use]
    pub const fn condition(self) -> ConditionReason {
        match self {
            Self::CrashLoop => ConditionReason::PodCrashLoop,
            Self::OomKilled => ConditionReason::OOMKilled,
            Self::Unschedulable => ConditionReason::Unschedulable,
            Self::ImagePull => ConditionReason::ImagePullFailed,
            Self::ConfigError => ConditionReason::ContainerConfigError,
            Self::VolumeAttach => ConditionReason::VolumeAttachConflict,
            Self::VolumeLost => ConditionReason::VolumeLost,
            Self::NodeLost => ConditionReason::NodeLost,
            Self::NotReady => ConditionReason::NotReady,
        }
    }

    /// Whether its container does not run for sure.
    #[must_use]
    pub const fn is_stopped(self) -> bool {
        matches!(
            self,
            Self::CrashLoop
                | Self::OomKilled
                | Self::Unschedulable
                | Self::ImagePull
                | Self::ConfigError
                | Self::VolumeAttach
                | Self::VolumeLost
        )
    }
}

impl PodSeen {
    /// Ready, and not about to go.
    #[must_use]
    pub const fn is_healthy(&self) -> bool {
        self.ready && !self.deleting
    }

    /// Whether it cannot run for a reason that a new template may cure.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        let stuck = self.stuck.as_ref();
        stuck.is_some_and(|stuck| stuck.reason != StuckReason::NodeLost)
    }

    /// Whether it is terminating with the time to hand its work over.
    #[must_use]
    pub const fn stops_in_order(&self) -> bool {
        self.deleting && !self.killed && self.lost_node.is_none()
    }

    /// Whether its container does not run for sure.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.stuck.as_ref().is_some_and(|it| it.reason.is_stopped())
    }

    /// Whether its node has been lost for at least `millis`.
    #[must_use]
    pub fn is_lost_for(&self, millis: Option<i64>, now: Timestamp) -> bool {
        let since = self.lost_node.as_ref().and_then(|node| node.since);
        since
            .zip(millis)
            .is_some_and(|(at, least)| now.since(at) >= least)
    }

    /// Records that its node is lost. Whatever the node last reported about the pod is out of date.
    pub fn lose_node(&mut self, node: LostNode) {
        self.ready = false;
        self.stuck = Some(Stuck {
            reason: StuckReason::NodeLost,
            message: format!("its node {} is lost", node.name),
        });
        self.lost_node = Some(node);
    }

    /// Whether it shall be replaced: its template is not the newest, its volume needs that, or somebody asked. Unknown
    /// revisions are not outdated.
    #[must_use]
    pub fn is_outdated(&self, newest: Option<&str>) -> bool {
        self.restart_asked
            || self.blocks_expansion
            || matches!((self.revision.as_deref(), newest), (Some(has), Some(newest)) if has != newest)
    }

    /// From the object. `warnings` are reason and message of its recent Warning events; the ordinal
    /// is the number at the end of its name.
    #[must_use]
    pub fn of(pod: &Pod, warnings: &[(String, String)], now: Timestamp) -> Self {
        let meta = &pod.metadata;
        let label = |key: &str| meta.labels.as_ref().and_then(|all| all.get(key)).cloned();
        let annotation = |key: &str| {
            let all = meta.annotations.as_ref();
            all.and_then(|all| all.get(key)).cloned()
        };
        let name = meta.name.clone().unwrap_or_default();
        let replace = annotation(ANNOTATION_REPLACE);
        let loss_accepted = replace.as_deref() == Some(REPLACE_ONLY_COPY);
        let ready = condition(pod, "Ready");
        let is_ready = ready.is_some_and(|c| c.status == "True");
        let created_at = meta
            .creation_timestamp
            .as_ref()
            .map_or(now, |time| millis(&time.0));
        let changed_at = ready
            .and_then(|c| c.last_transition_time.as_ref())
            .map(|time| millis(&time.0));
        Self {
            uid: meta.uid.clone().unwrap_or_default(),
            ordinal: name
                .rsplit('-')
                .next()
                .and_then(|number| number.parse().ok())
                .unwrap_or_default(),
            name,
            revision: BaseRevision::of(meta)
                .map(|base| base.revision)
                .or_else(|| label("controller-revision-hash")),
            version: label("app.kubernetes.io/version"),
            ready: is_ready,
            ready_since: changed_at.filter(|_| is_ready),
            unready_since: changed_at.filter(|_| !is_ready),
            created_at,
            deleting: meta.deletion_timestamp.is_some(),
            node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            restarts: containers(pod).map(|c| c.restart_count).sum(),
            stuck: if is_ready {
                None
            } else {
                stuck(pod, warnings, created_at, now)
            },
            labels: RoleLabels {
                role: label(LABEL_ROLE),
                in_sync: label(LABEL_IN_SYNC).as_deref() == Some("true"),
                readable: label(LABEL_READABLE).as_deref() == Some("true"),
                epoch: annotation(ANNOTATION_ROLE_EPOCH)
                    .and_then(|epoch| epoch.parse().ok())
                    .unwrap_or_default(),
            },
            replace_asked: loss_accepted || replace.as_deref() == Some(REPLACE_DISK),
            loss_accepted,
            restart_token: annotation(rmq_operator_api::keys::ANNOTATION_RESTART),
            restart_asked: annotation(ANNOTATION_RESTART_POD).as_deref() == Some("true"),
            promote_asked: annotation(ANNOTATION_PROMOTE).and_then(|epoch| epoch.parse().ok()),
            force_asked: annotation(ANNOTATION_ALLOW_DATA_LOSS)
                .and_then(|epoch| epoch.parse().ok()),
            fence_asked: annotation(ANNOTATION_FENCE).as_deref() == Some("true"),
            evicted: meta.deletion_timestamp.is_some()
                && condition(pod, "DisruptionTarget")
                    .is_some_and(|c| c.reason.as_deref() == Some("EvictionByEvictionAPI")),
            killed: meta.deletion_grace_period_seconds == Some(0),
            // The rest needs other objects than the pod.
            ..Self::default()
        }
    }
}

fn millis(time: &k8s_openapi::jiff::Timestamp) -> Timestamp {
    Timestamp::from_millis(time.as_millisecond())
}

fn condition<'a>(pod: &'a Pod, kind: &str) -> Option<&'a PodCondition> {
    let status = pod.status.as_ref()?;
    status.conditions.as_ref()?.iter().find(|c| c.type_ == kind)
}

fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let status = pod.status.as_ref();
    let init = status.and_then(|s| s.init_container_statuses.as_ref());
    let main = status.and_then(|s| s.container_statuses.as_ref());
    init.into_iter().flatten().chain(main.into_iter().flatten())
}

fn stuck(
    pod: &Pod,
    warnings: &[(String, String)],
    created_at: Timestamp,
    now: Timestamp,
) -> Option<Stuck> {
    let found = |reason: StuckReason, message: &str| {
        let message = message.chars().take(256).collect();
        Some(Stuck { reason, message })
    };
    if let Some(status) = &pod.status
        && status.reason.as_deref() == Some("NodeLost")
    {
        return found(StuckReason::NodeLost, "its node does not respond");
    }
    for container in containers(pod) {
        if let Some(stuck) = container_stuck(container) {
            return Some(stuck);
        }
    }
    if now.since(created_at) < STUCK_AFTER_MILLIS {
        return None;
    }
    if let Some(scheduled) = condition(pod, "PodScheduled").filter(|c| c.status == "False") {
        let message = scheduled
            .message
            .as_deref()
            .unwrap_or("it cannot be scheduled on any node");
        return found(StuckReason::Unschedulable, message);
    }
    // Events outlive what they tell of: a pod in which something runs has its volumes.
    let mut states = containers(pod).filter_map(|container| container.state.as_ref());
    let runs = states.any(|state| state.running.is_some());
    if let Some((_, message)) = warnings.iter().find(|(reason, _)| {
        !runs
            && matches!(
                reason.as_str(),
                "FailedAttachVolume" | "FailedMount" | "FailedMapVolume"
            )
    }) {
        return found(StuckReason::VolumeAttach, message);
    }
    let ready = condition(pod, "Ready");
    // The kubelet always gives a reason. The node controller gives none, and leaves `ContainersReady` as it was.
    let marked = ready.is_some_and(|c| c.reason.is_none())
        && condition(pod, "ContainersReady").is_some_and(|c| c.status == "True");
    if marked
        || ready.and_then(|c| c.reason.as_deref()) == Some("NodeStatusUnknown")
        || ready.is_some_and(|c| c.status == "Unknown")
    {
        return found(StuckReason::NodeLost, "its node does not respond");
    }
    // One that was ready for long has ceased to be since then only.
    let unready_since = ready
        .and_then(|c| c.last_transition_time.as_ref())
        .map_or(created_at, |time| millis(&time.0));
    if now.since(unready_since) >= UNREADY_AFTER_MILLIS {
        let gated = ready.filter(|c| c.reason.as_deref() == Some("ReadinessGatesNotReady"));
        let message = gated.and_then(|c| c.message.as_deref());
        return found(
            StuckReason::NotReady,
            message.unwrap_or("it is running but does not become ready"),
        );
    }
    None
}

fn container_stuck(container: &ContainerStatus) -> Option<Stuck> {
    let last_end = container
        .last_state
        .as_ref()
        .and_then(|state| state.terminated.as_ref());
    let oom = last_end.is_some_and(|end| end.reason.as_deref() == Some("OOMKilled"));
    let state = container.state.as_ref()?;
    if let Some(end) = &state.terminated {
        let reason = match end.reason.as_deref() {
            Some("OOMKilled") => StuckReason::OomKilled,
            _ if container.restart_count >= CRASH_RESTARTS => StuckReason::CrashLoop,
            _ => return None,
        };
        let message = format!("its container exited with code {}", end.exit_code);
        return Some(Stuck { reason, message });
    }
    let waiting = state.waiting.as_ref()?;
    let said = waiting.message.as_deref().unwrap_or_default();
    let reason = match waiting.reason.as_deref().unwrap_or_default() {
        "CrashLoopBackOff" if oom => StuckReason::OomKilled,
        "CrashLoopBackOff" => StuckReason::CrashLoop,
        "ImagePullBackOff" | "ErrImagePull" | "InvalidImageName" | "ErrImageNeverPull" => {
            StuckReason::ImagePull
        }
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            StuckReason::ConfigError
        }
        _ => return None,
    };
    let message = match (reason, last_end) {
        (StuckReason::OomKilled, _) => "its container was OOM-killed".to_owned(),
        (StuckReason::CrashLoop, Some(end)) => {
            format!("its container exited with code {}", end.exit_code)
        }
        _ => said.chars().take(256).collect(),
    };
    Some(Stuck { reason, message })
}

#[cfg(test)]
mod tests;
