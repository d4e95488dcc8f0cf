//! Which Kubernetes Events a step or a change of status is worth.
//!
//! **Invariant:** a note is made from a change alone: the same status twice gives none.

use super::conditions::{find, holds};
use super::group::is_being_made;
use super::history::hands_over;
use crate::model::units::shortened;
use crate::model::{Step, VolumeMark, logs};
use crate::security::stage::describe;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use rmq_operator_api::{
    BrokerGroupStatus, ClusterRestorePhase, ConditionReason as R, ConditionType as T, EventReason,
    LogStatus, RocketMQClusterStatus,
};

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum About {
    /// The cluster.
    Cluster,
    /// A broker group.
    Group(i32),
}

/// An event to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// About what.
    pub about: About,
    /// Why.
    pub reason: EventReason,
    /// In one sentence, at most 1024 characters.
    pub text: String,
}

impl Note {
    fn new(about: About, reason: EventReason, text: &str) -> Self {
        Self {
            about,
            reason,
            text: shortened(text, 1024),
        }
    }
}

/// The event of a step that was taken.
#[must_use]
pub fn of_step(step: &Step) -> Option<Note> {
    let text = step.to_string();
    let of_part = match step.component() {
        crate::model::Component::Group(index) => About::Group(index),
        _ => About::Cluster,
    };
    let (about, reason) = match step {
        Step::RestartPod { .. } => (of_part, EventReason::PodRestarted),
        Step::AddController { .. } | Step::RemoveController { .. } => {
            (About::Cluster, EventReason::ControllersScaled)
        }
        Step::PushNameServerConfig { .. } | Step::PushControllerConfig { .. } => {
            (About::Cluster, EventReason::ConfigPushed)
        }
        Step::SwitchOver { group, .. } | Step::ForceMaster { group, .. } => {
            (About::Group(*group), EventReason::SwitchingOver)
        }
        Step::ForgetMember { group, .. } => (About::Group(*group), EventReason::MemberForgotten),
        Step::PushBrokerConfig { group, .. } => (About::Group(*group), EventReason::ConfigPushed),
        Step::OpenGroup { group, .. } => (About::Group(*group), EventReason::GroupOpened),
        Step::CloseGroup { group, .. } => (About::Group(*group), EventReason::GroupCordoned),
        Step::FencePod { group, .. } => (About::Group(*group), EventReason::MemberFenced),
        Step::MarkDrained { group } => (About::Group(*group), EventReason::GroupDrained),
        Step::RemoveGroup { .. } => (About::Cluster, EventReason::GroupRemoved),
        Step::GrowVolume { .. } => (of_part, EventReason::VolumeExpanding),
        Step::ReplaceVolume { .. } | Step::ReplaceServer { .. } => {
            (of_part, EventReason::VolumeReplaced)
        }
        Step::SetTemporary { .. } => (of_part, EventReason::Moving),
        Step::MarkVolume {
            mark: Some(VolumeMark::Kept),
            ..
        } => (of_part, EventReason::VolumeKept),
        Step::RemoveFinalizer => (About::Cluster, EventReason::Deleted),
        Step::SetSecurityStage(stage) => {
            let text = format!("pod templates now have {}", describe(*stage));
            let reason = EventReason::SecurityStageChanged;
            return Some(Note::new(About::Cluster, reason, &text));
        }
        Step::AddFinalizer
        | Step::ApplySecrets
        | Step::Upkeep(_)
        | Step::Apply { .. }
        | Step::CopyMetadata { .. }
        | Step::LabelPod { .. }
        | Step::MarkVolume { .. }
        | Step::ShrinkControllers { .. }
        | Step::RemovePod { .. }
        | Step::RecreateSet { .. }
        | Step::SetFallback { .. }
        | Step::RefillNameServers
        | Step::StopGroup { .. }
        | Step::Unregister { .. }
        | Step::DeleteVolume { .. }
        | Step::DeleteOwnVolume { .. } => return None,
    };
    Some(Note::new(about, reason, &text))
}

/// The events of what changed from `before` to `after`.
#[must_use]
pub fn of_change(
    before: Option<&RocketMQClusterStatus>,
    after: &RocketMQClusterStatus,
) -> Vec<Note> {
    let empty = RocketMQClusterStatus::default();
    let before = before.unwrap_or(&empty);
    let mut notes = Vec::new();
    let mut add = |reason, text: &str| notes.push(Note::new(About::Cluster, reason, text));
    let change = |kind| Change::of(&before.conditions, &after.conditions, kind);
    if let Some(ready) = change(T::Ready).filter(|it| !is_planned_absence(it, after)) {
        of_ready(&ready, &mut add);
    }
    if let Some(version) = change(T::VersionSupported)
        && !version.is(R::Supported)
        && !version.same_reason()
    {
        add(EventReason::VersionRefused, &version.after.message);
    }
    asked(change, &mut add);
    if let Some(degraded) = change(T::Degraded) {
        of_degraded(&degraded, &mut add);
    }
    if let Some(nodes) = change(T::NodesHealthy)
        && nodes.is(R::NodeLost)
        && nodes
            .before
            .is_none_or(|before| before.message != nodes.after.message)
    {
        add(EventReason::NodeLost, &nodes.after.message);
    }
    if let Some(progress) = change(T::Progressing) {
        of_progress(&progress, &mut add);
    }
    if let Some(config) = change(T::ConfigApplied)
        && config.is(R::Rejected)
        && !config.was(R::Rejected)
    {
        add(EventReason::ConfigRejected, &config.after.message);
    }
    if let Some(zones) = change(T::ZoneRedundant)
        && zones.became("False")
    {
        add(EventReason::ZoneLossStopsGroup, &zones.after.message);
    }
    if let Some(archived) = change(T::Archived).filter(|it| !it.same_reason()) {
        of_archive(&archived, &mut add);
    }
    if let Some(restored) = change(T::Restored).filter(|it| !it.same_reason()) {
        of_restore(&restored, &mut add);
    }
    let phase = |status: &RocketMQClusterStatus| status.restore.as_ref()?.phase;
    if phase(before) == Some(ClusterRestorePhase::Standby)
        && phase(after) != phase(before)
        && let Some(promotion) = after.restore.as_ref().and_then(|it| it.promotion)
    {
        let text = format!("the standby is being promoted ({promotion})");
        add(EventReason::StandbyPromoted, &text);
    }
    let servers = |status: &RocketMQClusterStatus| status.name_servers.as_ref().map(|n| n.desired);
    if let (Some(was), Some(is)) = (servers(before), servers(after))
        && was != is
    {
        let text = format!("NameServers: scaling from {was} to {is}");
        add(EventReason::NameServersScaled, &text);
    }
    let late = |status: &RocketMQClusterStatus| status.waiting_on.as_ref().is_some_and(|w| w.late);
    if let (false, true, Some(wait)) = (late(before), late(after), &after.waiting_on) {
        let text = format!("{}: {}", wait.pod, wait.reason);
        add(EventReason::WaitingTooLong, &text);
    }
    notes
}

/// Whether the cluster lacks only a server that a move replaces.
fn is_planned_absence(ready: &Change<'_>, status: &RocketMQClusterStatus) -> bool {
    let conditions = &status.conditions;
    let progress = find(conditions, T::Progressing);
    progress.is_some_and(|it| it.reason == R::Moving.as_str())
        && (ready.is(R::NotReady) || ready.is(R::NameServersUnavailable))
        && holds(conditions, T::Available)
        && !holds(conditions, T::Degraded)
}

fn of_ready(ready: &Change<'_>, add: &mut impl FnMut(EventReason, &str)) {
    if ready.is(R::InvalidSpec) && !ready.was(R::InvalidSpec) {
        add(EventReason::InvalidSpec, &ready.after.message);
    } else if ready.became("True") {
        add(EventReason::BecameReady, "all components are running");
    } else if ready.ceased("True") {
        add(EventReason::NoLongerReady, &ready.after.message);
    }
}

fn of_archive(archived: &Change<'_>, add: &mut impl FnMut(EventReason, &str)) {
    let begins = archived.is(R::NotArchiving) || archived.is(R::FirstUpload);
    let reason = match archived.after.status.as_str() {
        "False" if !begins => EventReason::ArchiveUnhealthy,
        _ if archived.is(R::Sealed) => EventReason::ArchiveSealed,
        _ if archived.is(R::UpToDate) => EventReason::ArchiveHealthy,
        _ => return,
    };
    add(reason, &archived.after.message);
}

fn of_restore(restored: &Change<'_>, add: &mut impl FnMut(EventReason, &str)) {
    let usual = [R::Restoring, R::Standby, R::NoResponse, R::Stopped];
    if restored.is(R::Completed) {
        return add(EventReason::RestoreCompleted, &restored.after.message);
    }
    if restored.before.is_none() {
        let text = "the groups get their data from spec.restoreFrom";
        add(EventReason::RestoreStarted, text);
    }
    if !usual.into_iter().any(|reason| restored.is(reason)) {
        add(EventReason::RestoreStalled, &restored.after.message);
    }
}

fn asked<'a>(change: impl Fn(T) -> Option<Change<'a>>, add: &mut impl FnMut(EventReason, &str)) {
    for (kind, on, off) in [
        (T::Paused, EventReason::Paused, Some(EventReason::Resumed)),
        (
            T::Hibernated,
            EventReason::Hibernated,
            Some(EventReason::Resumed),
        ),
        (T::DeletionBlocked, EventReason::DeletionBlocked, None),
    ] {
        let Some(changed) = change(kind) else {
            continue;
        };
        if changed.became("True") {
            add(on, &changed.after.message);
        } else if let (true, Some(off)) = (changed.ceased("True"), off) {
            add(off, "the operator has resumed reconciling");
        }
    }
}

/// Reasons of `Degraded` whose events are written about the group.
const OF_GROUPS: [R; 5] = [
    R::GroupWaiting,
    R::MemberDiverged,
    R::ForeignLog,
    R::StorageFault,
    R::LogDamaged,
];

fn of_degraded(degraded: &Change<'_>, add: &mut impl FnMut(EventReason, &str)) {
    if degraded.is(R::NodeLost) || OF_GROUPS.iter().any(|reason| degraded.is(*reason)) {
        return;
    }
    if degraded.after.status == "True" && !degraded.same_reason() {
        let reason = if degraded.is(R::VolumeLost) || degraded.is(R::VolumeDeleted) {
            EventReason::VolumeLost
        } else if degraded.is(R::VolumeHung) {
            EventReason::VolumeHung
        } else if degraded.is(R::SecretUnavailable) {
            EventReason::SecretLost
        } else if degraded.is(R::ObjectMissing) {
            EventReason::ObjectMissing
        } else {
            EventReason::PodStuck
        };
        add(reason, &degraded.after.message);
    } else if degraded.ceased("True") {
        add(EventReason::PodRecovered, "all faults have cleared");
    }
}

fn of_progress(progress: &Change<'_>, add: &mut impl FnMut(EventReason, &str)) {
    let (rolls, rolled) = (
        progress.is(R::RollingUpdate),
        progress.was(R::RollingUpdate),
    );
    if rolls && !rolled {
        add(EventReason::RolloutStarted, &progress.after.message);
    } else if rolled && progress.after.status == "False" {
        add(
            EventReason::RolloutCompleted,
            "every pod has the latest template",
        );
    }
    if progress.is(R::RolloutPaused) && !progress.was(R::RolloutPaused) {
        add(EventReason::RolloutHalted, &progress.after.message);
    }
}

/// The events of what changed in a group from `before` to `after`.
#[must_use]
pub fn of_group_change(
    index: i32,
    before: Option<&BrokerGroupStatus>,
    after: &BrokerGroupStatus,
) -> Vec<Note> {
    let about = About::Group(index);
    let Some(before) = before else {
        return vec![Note::new(
            about,
            EventReason::GroupCreated,
            "the group is being created",
        )];
    };
    let mut notes = Vec::new();
    let mut add = |reason, text: &str| notes.push(Note::new(about, reason, text));
    if before.drain.is_some() && after.drain.is_none() {
        add(
            EventReason::DrainCancelled,
            "the group is back in the manifest",
        );
    }
    let is_closed_on_purpose = after.drain.is_some() || hands_over(after);
    if before.opened && before.writable && !after.writable && !is_closed_on_purpose {
        let why = after.unwritable_reason.as_deref().unwrap_or_default();
        let master = after.current_master.as_ref().map(|master| &master.pod);
        let mut members = after.members.iter();
        if members.any(|member| Some(&member.pod) == master && member.readable) {
            add(EventReason::GroupNotWritable, why);
        } else {
            add(EventReason::MasterLost, why);
        }
    }
    if before.opened && !is_being_made(before) && !before.writable && after.writable {
        add(EventReason::WritableAgain, "the group accepts sends again");
    }
    if let (Some(record), true) = (
        after.history.first(),
        after.history.first() != before.history.first(),
    ) {
        let why = record
            .cause
            .as_ref()
            .map(|_| format!(": {}", record.reason))
            .unwrap_or_default();
        let text = format!("{} is master in epoch {}{why}", record.to, record.epoch);
        add(EventReason::MasterElected, &text);
    }
    of_elections(before, after, &mut add);
    of_logs(before, after, &mut add);
    notes
}

fn of_elections(
    before: &BrokerGroupStatus,
    after: &BrokerGroupStatus,
    add: &mut impl FnMut(EventReason, &str),
) {
    let cause = before.waiting.as_ref().map(|waiting| &waiting.cause);
    if let Some(waiting) = &after.waiting
        && !waiting.ends_by_itself
        && cause != Some(&waiting.cause)
        && before.opened
        && !after.writable
    {
        add(EventReason::GroupWaiting, &waiting.to_string());
    }
    if after.rebuilt_at != before.rebuilt_at {
        let text = "the controllers lost their state and rebuilt their record of the group from its members";
        add(EventReason::ControllersRebuilt, text);
    }
    if let Some(epoch) = after
        .lossy_epoch
        .filter(|_| after.lossy_epoch != before.lossy_epoch)
    {
        let text = format!(
            "the election of epoch {epoch} may have lost acknowledged messages; `rocketmq admin truncated \
             list` shows what members saved"
        );
        add(EventReason::LossyElection, &text);
    }
}

fn of_logs(
    before: &BrokerGroupStatus,
    after: &BrokerGroupStatus,
    add: &mut impl FnMut(EventReason, &str),
) {
    for member in &after.members {
        let Some(log) = &member.log else { continue };
        let earlier = before.members.iter().find(|one| one.pod == member.pod);
        let earlier = earlier.and_then(|earlier| earlier.log.as_ref());
        let fault = |log: &LogStatus| logs::fault(log).as_ref().map(logs::reason);
        let new = fault(log).filter(|now| earlier.and_then(fault) != Some(*now));
        let reason = new.and_then(|fault| EventReason::from_word(fault.as_str()));
        if let Some((reason, problem)) = reason.zip(log.problem.as_ref()) {
            add(reason, &format!("pod {} {problem}", member.pod));
        }
        if earlier.is_some_and(|earlier| log.damage_repaired > earlier.damage_repaired) {
            let text = format!(
                "pod {} repaired damaged records from another member ({} of {} ranges since it started)",
                member.pod, log.damage_repaired, log.damage_found
            );
            add(EventReason::DamageRepaired, &text);
        }
    }
}

/// A condition before and after.
struct Change<'a> {
    before: Option<&'a Condition>,
    after: &'a Condition,
}

impl<'a> Change<'a> {
    fn of(before: &'a [Condition], after: &'a [Condition], kind: T) -> Option<Self> {
        Some(Self {
            before: find(before, kind),
            after: find(after, kind)?,
        })
    }

    fn is(&self, reason: R) -> bool {
        self.after.reason == reason.as_str()
    }

    fn was(&self, reason: R) -> bool {
        self.before
            .is_some_and(|before| before.reason == reason.as_str())
    }

    fn same_reason(&self) -> bool {
        self.before
            .is_some_and(|before| before.reason == self.after.reason)
    }

    fn became(&self, status: &str) -> bool {
        self.after.status == status && self.before.is_none_or(|before| before.status != status)
    }

    fn ceased(&self, status: &str) -> bool {
        self.after.status != status && self.before.is_some_and(|before| before.status == status)
    }
}
