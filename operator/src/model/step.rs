//! What can be done to a cluster, one thing at a time.
//!
//! **Invariant:** a step names everything it touches, with the UID of whatever it deletes, and can be
//! taken twice or by two operators at once without harm.

use super::{Observed, PodSeen, SetSeen, TemporaryPhase, Upkeep, VolumeMark, VolumeSeen};
use crate::security::stage::describe;
use rmq_operator_api::SecurityStage;
use rmq_types::Timestamp;
use std::collections::BTreeMap;
use std::fmt;

/// A part of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Component {
    /// Objects of no part.
    Shared,
    /// The NameServers.
    NameServers,
    /// The controllers.
    Controllers,
    /// The gateways of gRPC clients.
    Proxies,
    /// A broker group.
    Group(i32),
}

impl Component {
    /// Its StatefulSet.
    #[must_use]
    pub fn set(self, observed: &Observed) -> Option<&SetSeen> {
        match self {
            Self::NameServers => observed.name_servers.set.as_ref(),
            Self::Controllers => observed.controllers.set.as_ref(),
            Self::Group(index) => observed.groups.get(&index)?.set.as_ref(),
            Self::Shared | Self::Proxies => None,
        }
    }

    /// Its pods.
    #[must_use]
    pub fn pods(self, observed: &Observed) -> &[PodSeen] {
        match self {
            Self::NameServers => &observed.name_servers.pods,
            Self::Controllers => &observed.controllers.pods,
            Self::Proxies => &observed.proxies.pods,
            Self::Group(index) => observed.groups.get(&index).map_or(&[], |it| &it.pods),
            Self::Shared => &[],
        }
    }
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shared => f.write_str("shared objects"),
            Self::NameServers => f.write_str("NameServers"),
            Self::Controllers => f.write_str("controllers"),
            Self::Proxies => f.write_str("proxies"),
            Self::Group(index) => write!(f, "group {index}"),
        }
    }
}

/// Why a pod is restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RestartReason {
    /// It cannot run and has an old template.
    StuckWithOldTemplate,
    /// Its template is not the newest.
    TemplateChanged,
    /// Somebody asked for it.
    Asked,
    /// Its volume grows only under a new pod.
    VolumeGrows,
    /// It tells clients an address that is not its own any more.
    AddressChanged,
    /// It was created from the template that has halted the rollout.
    FallsBack,
}

impl RestartReason {
    /// Why a pod that works is replaced.
    #[must_use]
    pub const fn of(pod: &PodSeen) -> Self {
        if pod.restart_asked {
            Self::Asked
        } else if pod.blocks_expansion {
            Self::VolumeGrows
        } else {
            Self::TemplateChanged
        }
    }

    /// For people.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::StuckWithOldTemplate => "it cannot run and its template is outdated",
            Self::TemplateChanged => "its template is outdated",
            Self::Asked => "a user requested it",
            Self::VolumeGrows => "its volume grows only under a new pod",
            Self::AddressChanged => "it advertises an address that it no longer has",
            Self::FallsBack => "it cannot run with the template that has halted the rollout",
        }
    }
}

/// Why another member of a group becomes master.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SwitchReason {
    /// Somebody asked for it.
    Asked,
    /// The master's node is being drained.
    NodeCloses,
    /// The master is one of the members that go.
    Shrinks,
    /// The master is one of the members that become learners.
    Learns,
    /// Somebody takes the master out of service.
    Fenced,
    /// The master's disk is lost, or is to be replaced.
    DiskGoes,
    /// A move has reached the master.
    Moves,
    /// The master's disk is full, and another member's has room.
    DiskFull,
    /// The master is outside the preferred zone.
    Zone,
    /// The master is to be restarted.
    Update,
}

impl SwitchReason {
    /// For people.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Asked => "a user requested it",
            Self::NodeCloses => "the master's node is unschedulable",
            Self::Learns => "the master is about to become a learner",
            Self::Shrinks => "the master is about to be removed from the group",
            Self::Fenced => "the master is being fenced",
            Self::DiskGoes => "the master's volume is lost or about to be replaced",
            Self::Moves => "the group is moving to new volumes",
            Self::Zone => "this member is in the preferred zone",
            Self::DiskFull => "the master's volume is full, and this member has free space",
            Self::Update => "the master is about to be restarted",
        }
    }
}

/// One incarnation of an object. A StatefulSet gives the successor of a pod or PVC the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectId {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.uid`.
    pub uid: String,
}

impl From<&PodSeen> for ObjectId {
    fn from(pod: &PodSeen) -> Self {
        Self {
            name: pod.name.clone(),
            uid: pod.uid.clone(),
        }
    }
}

impl From<&VolumeSeen> for ObjectId {
    fn from(volume: &VolumeSeen) -> Self {
        Self {
            name: volume.name.clone(),
            uid: volume.uid.clone(),
        }
    }
}

/// One thing to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Put our finalizer on the cluster.
    AddFinalizer,
    /// Take our finalizer from the cluster: nothing of it is left to clean up.
    RemoveFinalizer,
    /// Write the Secrets and the Certificate that are missing or due for a change.
    ApplySecrets,
    /// Store the security stage in the status, from which pod templates are built.
    SetSecurityStage(SecurityStage),
    /// Keep a record or an account current.
    Upkeep(Upkeep),
    /// Apply every object of a part that is missing or differs.
    Apply {
        /// The part.
        component: Component,
    },
    /// Send live keys to a NameServer and read them back.
    PushNameServerConfig {
        /// Its address.
        address: String,
        /// Keys and values.
        keys: BTreeMap<String, String>,
    },
    /// Send live keys to a broker and read them back.
    PushBrokerConfig {
        /// The group.
        group: i32,
        /// The pod's ordinal.
        ordinal: i32,
        /// Keys and values.
        keys: BTreeMap<String, String>,
    },
    /// Change keys that all controllers share.
    PushControllerConfig {
        /// Keys and values.
        keys: BTreeMap<String, String>,
    },
    /// Let a controller in that runs already.
    AddController {
        /// Its ordinal.
        ordinal: i32,
    },
    /// Let a controller go.
    RemoveController {
        /// Its ordinal.
        ordinal: i32,
    },
    /// Stop controllers that were let go.
    ShrinkControllers {
        /// How many stay.
        replicas: i32,
    },
    /// Make another member master, without a loss, in the epoch that is in force.
    SwitchOver {
        /// The group.
        group: i32,
        /// The pod that becomes master.
        pod: String,
        /// Its ordinal.
        ordinal: i32,
        /// The epoch that ends.
        epoch: i64,
        /// Why.
        why: SwitchReason,
    },
    /// Make a member master that may lack acknowledged messages: somebody said that they may be lost.
    ForceMaster {
        /// The group.
        group: i32,
        /// The pod that becomes master.
        pod: String,
        /// Its ordinal.
        ordinal: i32,
        /// The epoch of the last master.
        epoch: i64,
    },
    /// Have the controllers forget a member whose disk is gone.
    ForgetMember {
        /// The group.
        group: i32,
        /// Its broker id.
        broker_id: i64,
    },
    /// Copy topics and consumer groups by protocol, and compare digests.
    CopyMetadata {
        /// Where they are.
        from: i32,
        /// Where they are missing.
        to: i32,
    },
    /// Let clients send to a group.
    OpenGroup {
        /// The group.
        group: i32,
        /// Ordinal of its master.
        ordinal: i32,
    },
    /// Let clients send to a group no more.
    CloseGroup {
        /// The group.
        group: i32,
        /// Ordinal of its master.
        ordinal: i32,
    },
    /// Take a member out of service that somebody named; its pod stays.
    FencePod {
        /// The group.
        group: i32,
        /// The pod.
        pod: String,
        /// Its UID.
        uid: String,
        /// Its ordinal.
        ordinal: i32,
        /// It is master and nobody may ever follow it: clients may neither send nor read there. Any
        /// other member is no longer found by them.
        alone: bool,
    },
    /// Write role labels of a pod.
    LabelPod {
        /// The group.
        group: i32,
        /// The pod.
        pod: String,
        /// Its UID.
        uid: String,
        /// `rocketmq.rs/role`.
        role: &'static str,
        /// `rocketmq.rs/in-sync`.
        in_sync: bool,
        /// `rocketmq.rs/readable`.
        readable: bool,
        /// `rocketmq.rs/role-epoch`.
        epoch: i64,
    },
    /// Delete a pod, which its set then makes anew.
    RestartPod {
        /// The part.
        component: Component,
        /// The pod.
        pod: String,
        /// Its UID.
        uid: String,
        /// Its ordinal.
        ordinal: i32,
        /// Why.
        why: RestartReason,
    },
    /// Delete a pod that its StatefulSet has given up, but does not delete.
    RemovePod {
        /// The part.
        component: Component,
        /// The pod.
        pod: ObjectId,
    },
    /// Ask for more than a volume has, which may be less than a request that its driver has refused.
    GrowVolume {
        /// The part.
        component: Component,
        /// The claim.
        claim: String,
        /// Its new size, bytes.
        bytes: u64,
    },
    /// Have a set create its pods from an earlier template, or from the manifest's again.
    SetFallback {
        /// The part.
        component: Component,
        /// The revision of the earlier template; none for the manifest's.
        revision: Option<String>,
    },
    /// Delete a set and leave its pods, so that it is made anew with another claim template.
    RecreateSet {
        /// The part.
        component: Component,
        /// The set's UID.
        uid: String,
    },
    /// Delete a disk and its pod, so that the set makes both anew, empty.
    ReplaceVolume {
        /// The group.
        group: i32,
        /// The pod's ordinal.
        ordinal: i32,
        /// The claim, unless it is gone already.
        claim: Option<ObjectId>,
        /// The pod, unless it is gone already.
        pod: Option<ObjectId>,
    },
    /// Give a controller or NameServer a new pod and an empty volume.
    ReplaceServer {
        /// The part.
        component: Component,
        /// The claim, if it has one.
        claim: Option<ObjectId>,
        /// The pod.
        pod: ObjectId,
    },
    /// Give a replaced NameServer the KV entries of the others.
    RefillNameServers,
    /// Record the temporary member of a move; the group's objects follow.
    SetTemporary {
        /// The group.
        group: i32,
        /// None when nothing is left of it.
        phase: Option<TemporaryPhase>,
    },
    /// Record on a broker's PVC whether the group may need it; the size of the StatefulSet follows.
    MarkVolume {
        /// The group.
        group: i32,
        /// The claim.
        claim: ObjectId,
        /// None releases it.
        mark: Option<VolumeMark>,
    },
    /// Write into the group's status that it is drained, before anything of it goes.
    MarkDrained {
        /// The group.
        group: i32,
    },
    /// Delete the set of a drained group; its pods end in order and unregister.
    StopGroup {
        /// The group.
        group: i32,
        /// The set's UID.
        uid: String,
    },
    /// Take a broker that is gone from NameServers that still list it.
    Unregister {
        /// The group.
        group: i32,
        /// Its name in routes.
        broker_name: String,
        /// NameServers.
        from: Vec<String>,
    },
    /// Delete a disk, as the policy says.
    DeleteVolume {
        /// The group.
        group: i32,
        /// The claim.
        claim: String,
        /// Its UID.
        uid: String,
    },
    /// Delete a disk of a controller or NameServer, with the whole cluster.
    DeleteOwnVolume {
        /// The claim.
        claim: String,
        /// Its UID.
        uid: String,
    },
    /// Delete every object that is left of a removed group.
    RemoveGroup {
        /// The group.
        group: i32,
    },
}

impl Step {
    /// Whether it takes something from service or cannot be undone.
    #[must_use]
    pub const fn is_disruptive(&self) -> bool {
        matches!(
            self,
            Self::RestartPod { .. }
                | Self::RemovePod { .. }
                | Self::ReplaceVolume { .. }
                | Self::ReplaceServer { .. }
                | Self::SetTemporary { .. }
                | Self::StopGroup { .. }
                | Self::Unregister { .. }
                | Self::DeleteVolume { .. }
                | Self::DeleteOwnVolume { .. }
                | Self::RemoveGroup { .. }
                | Self::RecreateSet { .. }
                | Self::CloseGroup { .. }
                | Self::FencePod { .. }
                | Self::SwitchOver { .. }
                | Self::ForceMaster { .. }
                | Self::ForgetMember { .. }
                | Self::RemoveController { .. }
                | Self::ShrinkControllers { .. }
        )
    }

    /// Whether it rests on what may have changed since the plan was made, so that the guard has to
    /// see a fresh look right before: what cannot be undone, the opening of a group and the release of a volume.
    #[must_use]
    pub const fn needs_fresh_state(&self) -> bool {
        self.is_disruptive()
            || matches!(
                self,
                Self::OpenGroup { .. } | Self::MarkVolume { mark: None, .. }
            )
    }

    /// Whether the later steps of its part are left when it fails. None rests on a larger disk, and a class or
    /// a quota may refuse that for ever. A fallback is only a precaution.
    #[must_use]
    pub const fn holds_up_others(&self) -> bool {
        !matches!(
            self,
            Self::GrowVolume { .. } | Self::SetFallback { .. } | Self::Upkeep(_)
        )
    }

    /// Whether it is [`Upkeep`].
    #[must_use]
    pub const fn is_upkeep(&self) -> bool {
        matches!(self, Self::Upkeep(_))
    }

    /// The part that it touches.
    #[must_use]
    pub const fn component(&self) -> Component {
        match self {
            Self::AddFinalizer
            | Self::RemoveFinalizer
            | Self::ApplySecrets
            | Self::SetSecurityStage(_)
            | Self::Upkeep(_)
            | Self::DeleteOwnVolume { .. } => Component::Shared,
            Self::Apply { component }
            | Self::RestartPod { component, .. }
            | Self::RemovePod { component, .. }
            | Self::GrowVolume { component, .. }
            | Self::RecreateSet { component, .. }
            | Self::SetFallback { component, .. }
            | Self::ReplaceServer { component, .. } => *component,
            Self::PushNameServerConfig { .. } | Self::RefillNameServers => Component::NameServers,
            Self::PushControllerConfig { .. }
            | Self::AddController { .. }
            | Self::RemoveController { .. }
            | Self::ShrinkControllers { .. } => Component::Controllers,
            Self::CopyMetadata { to, .. } => Component::Group(*to),
            Self::PushBrokerConfig { group, .. }
            | Self::OpenGroup { group, .. }
            | Self::CloseGroup { group, .. }
            | Self::FencePod { group, .. }
            | Self::LabelPod { group, .. }
            | Self::SwitchOver { group, .. }
            | Self::ForceMaster { group, .. }
            | Self::ForgetMember { group, .. }
            | Self::SetTemporary { group, .. }
            | Self::MarkVolume { group, .. }
            | Self::ReplaceVolume { group, .. }
            | Self::MarkDrained { group }
            | Self::StopGroup { group, .. }
            | Self::Unregister { group, .. }
            | Self::DeleteVolume { group, .. }
            | Self::RemoveGroup { group, .. } => Component::Group(*group),
        }
    }
}

fn falling_back(component: Component, revision: Option<&str>) -> String {
    let template = revision.unwrap_or("the manifest");
    format!("create pods of {component} from the template of {template}")
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddFinalizer => f.write_str("add the finalizer to the cluster"),
            Self::RemoveFinalizer => f.write_str("remove the finalizer from the cluster"),
            Self::ApplySecrets => f.write_str("apply the Secrets"),
            Self::SetSecurityStage(stage) => write!(f, "set security to {}", describe(*stage)),
            Self::Upkeep(upkeep) => fmt::Display::fmt(upkeep, f),
            Self::Apply { component } => write!(f, "apply objects of {component}"),
            Self::PushNameServerConfig { address, keys } => {
                write!(f, "send {} to NameServer {address}", names(keys))
            }
            Self::PushBrokerConfig {
                group,
                ordinal,
                keys,
            } => write!(
                f,
                "send {} to broker {ordinal} of group {group}",
                names(keys)
            ),
            Self::PushControllerConfig { keys } => {
                write!(f, "send {} to the controllers", names(keys))
            }
            Self::AddController { ordinal } => {
                write!(f, "add controller {ordinal} to the Raft group")
            }
            Self::RemoveController { ordinal } => {
                write!(f, "remove controller {ordinal} from the Raft group")
            }
            Self::ShrinkControllers { replicas } => {
                write!(f, "scale the controllers down to {replicas}")
            }
            Self::SwitchOver { pod, why, .. } => {
                write!(f, "make {pod} master: {}", why.as_str())
            }
            Self::ForceMaster { pod, .. } => {
                write!(f, "make {pod} master although messages may be lost")
            }
            Self::ForgetMember { group, broker_id } => {
                write!(
                    f,
                    "remove broker {broker_id} of group {group} from the controllers' records"
                )
            }
            Self::CopyMetadata { from, to } => {
                write!(
                    f,
                    "copy topics and consumer groups from group {from} to group {to}"
                )
            }
            Self::OpenGroup { group, .. } => write!(f, "open group {group} for sends"),
            Self::CloseGroup { group, .. } => {
                write!(f, "close group {group} for sends")
            }
            Self::FencePod { pod, .. } => {
                write!(f, "fence pod {pod} as requested")
            }
            Self::LabelPod { pod, role, .. } => write!(f, "label pod {pod} as {role}"),
            Self::RestartPod { pod, why, .. } => {
                write!(f, "restart pod {pod}: {}", why.as_str())
            }
            Self::RemovePod { pod, .. } => write!(f, "delete the surplus pod {}", pod.name),
            Self::GrowVolume { claim, bytes, .. } => {
                write!(f, "expand volume {claim} to {bytes} bytes")
            }
            Self::SetFallback {
                component,
                revision,
            } => f.write_str(&falling_back(*component, revision.as_deref())),
            Self::RecreateSet { component, .. } => write!(
                f,
                "recreate the StatefulSet of {component} for other volumes"
            ),
            Self::ReplaceServer { pod, .. } => {
                write!(f, "replace pod {} with an empty one", pod.name)
            }
            Self::RefillNameServers => f.write_str("copy the KV entries to the new NameServer"),
            Self::SetTemporary { phase, .. } => f.write_str(change_of(*phase)),
            Self::ReplaceVolume { group, ordinal, .. } => write!(
                f,
                "replace the volume of member {ordinal} of group {group} with an empty one"
            ),
            Self::MarkVolume { claim, mark, .. } => f.write_str(&marking(&claim.name, *mark)),
            Self::MarkDrained { group } => write!(f, "mark group {group} as drained"),
            Self::StopGroup { group, .. } => write!(f, "stop group {group}, which is drained"),
            Self::Unregister {
                broker_name, from, ..
            } => {
                write!(f, "unregister {broker_name} from {}", from.join(", "))
            }
            Self::DeleteVolume { claim, .. } | Self::DeleteOwnVolume { claim, .. } => {
                write!(f, "delete volume {claim}")
            }
            Self::RemoveGroup { group } => {
                write!(f, "delete the remaining objects of group {group}")
            }
        }
    }
}

fn marking(claim: &str, mark: Option<VolumeMark>) -> String {
    match mark {
        Some(VolumeMark::Member | VolumeMark::Learner | VolumeMark::Temporary) => {
            format!("mark volume {claim} as in use")
        }
        Some(VolumeMark::Kept) => format!(
            "keep volume {claim}, which may hold messages that the other members lack: add a replica to serve it, \
             or delete the PVC"
        ),
        None => format!("release volume {claim}"),
    }
}

fn change_of(phase: Option<TemporaryPhase>) -> &'static str {
    match phase {
        Some(TemporaryPhase::Needed) => "add a temporary member",
        Some(TemporaryPhase::Leaving) => "remove the temporary member",
        None => "end the move",
    }
}

fn names(keys: &BTreeMap<String, String>) -> String {
    keys.keys().cloned().collect::<Vec<_>>().join(", ")
}

/// What is waited for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The part.
    pub component: Component,
    /// The pod, if one is meant.
    pub pod: Option<String>,
    /// Which kind of wait.
    pub kind: WaitKind,
    /// Why, in one sentence.
    pub reason: String,
    /// When it is late, if that is known from the cluster.
    pub deadline: Option<Timestamp>,
}

/// Which kind of wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WaitKind {
    /// Pods start for the first time.
    Provisioning,
    /// A roll waits for a pod or for time to pass.
    Rollout,
    /// A roll was stopped.
    RolloutHalted,
    /// Somebody has to approve.
    Approval,
    /// A group drains.
    Drain,
    /// A group is not opened yet.
    Opening,
    /// A group gets its data from an archive.
    Restore,
    /// A disk grows.
    Volume,
    /// Servers move to new volumes.
    Move,
    /// NameServers come or go.
    Scaling,
    /// A member's node is lost.
    NodeLost,
    /// An evicted master hands over.
    Eviction,
    /// A master whose pod was deleted hands over.
    HandOver,
    /// No member can take the master's place.
    Succession,
    /// Configuration cannot be sent.
    Config,
    /// A security stage or a certificate is not in place yet.
    Security,
    /// A deletion is protected.
    Deletion,
    /// The guard forbade a step.
    Refused,
    /// A step was tried, and the API server or a server rejected it.
    Failed,
    /// A step was tried and did not complete, although nobody rejected it.
    Incomplete,
}

impl WaitKind {
    /// Whether a step was tried in vain.
    #[must_use]
    pub const fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::Incomplete)
    }

    /// After how many milliseconds a wait of this kind is late: a condition and an event say so.
    /// No wait is without an end.
    #[must_use]
    pub const fn late_after_millis(self) -> i64 {
        const MINUTE: i64 = 60_000;
        match self {
            Self::Provisioning
            | Self::Opening
            | Self::Scaling
            | Self::Config
            | Self::Succession
            | Self::NodeLost
            | Self::Eviction
            | Self::HandOver
            | Self::Incomplete
            | Self::Failed => 10 * MINUTE,
            Self::Refused | Self::Rollout | Self::Security | Self::Volume => 30 * MINUTE,
            Self::RolloutHalted
            | Self::Approval
            | Self::Deletion
            | Self::Drain
            | Self::Restore
            | Self::Move => 24 * 60 * MINUTE,
        }
    }
}
