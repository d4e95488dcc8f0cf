//! What is known of a move to other volumes.
//!
//! **Invariant:** only an edit makes a volume outdated. One that was expanded by hand, or kept from an earlier
//! cluster, is compared by the claim template that it served, and so stays where it is.

use super::{
    DISK_FULL_PERMILLE, GroupSeen, GroupWanted, PodSeen, SetSeen, VolumePhase, VolumeSeen,
};
use serde::{Deserialize, Serialize};

/// What a claim template asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storage {
    /// The StorageClass; none for the default one.
    pub class: Option<String>,
    /// The size; 0 without a volume.
    pub bytes: u64,
}

/// The extra member of a group that moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Temporary {
    /// The ordinal after those of the manifest.
    pub ordinal: i32,
    /// Whether it is still wanted.
    pub phase: TemporaryPhase,
}

/// Whether a temporary member is still wanted, as an annotation of the `BrokerGroup` records it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TemporaryPhase {
    /// The StatefulSet includes it.
    Needed,
    /// Its pod goes, and then its volume.
    Leaving,
    /// It leaves because it cannot run, and a requested replacement goes on without it.
    NoRoom,
}

impl VolumeSeen {
    /// The class of its first claim template, with the largest size of any since.
    #[must_use]
    pub fn origin(&self, set: &SetSeen) -> Storage {
        let mut origin = self.made_for.as_ref().unwrap_or(&set.storage).clone();
        origin.bytes = origin.bytes.max(set.storage.bytes);
        origin
    }

    /// Whether only a new volume can be what is `wanted`.
    #[must_use]
    pub fn is_outdated(&self, set: Option<&SetSeen>, wanted: &Storage) -> bool {
        let origin = set.map(|set| self.origin(set));
        origin.or(self.made_for.clone()).is_some_and(|origin| {
            (origin.class != wanted.class && self.class != wanted.class)
                || origin.bytes.min(self.requested) > wanted.bytes
        })
    }
}

impl GroupSeen {
    /// The ordinal of the temporary member, while it is needed.
    #[must_use]
    pub fn extra(&self) -> Option<i32> {
        let Temporary { ordinal, phase } = self.temporary?;
        (phase == TemporaryPhase::Needed).then_some(ordinal)
    }

    /// Whether the claim with this UID was made for the temporary member. If replicas are removed during a move, a
    /// former member takes that part: its claim is from before the edit, or has another one above it.
    #[must_use]
    pub fn is_scratch(&self, uid: &str) -> bool {
        let last = self.volumes.values().next_back();
        self.temporary.is_some() && last.is_some_and(|it| it.uid == uid && it.made_for.is_none())
    }

    /// Whether member `ordinal` has a volume in that phase.
    #[must_use]
    pub fn volume_is(&self, ordinal: i32, phase: VolumePhase) -> bool {
        self.volumes.get(&ordinal).map(|it| it.phase) == Some(phase)
    }

    /// Whether the manifest asks for a class, a size or a place that the member's volume cannot have.
    #[must_use]
    pub fn is_misplaced(&self, pod: &PodSeen, wanted: &Storage) -> bool {
        let volume = self.volumes.get(&pod.ordinal);
        pod.stranded || volume.is_some_and(|it| it.is_outdated(self.set.as_ref(), wanted))
    }

    /// Whether somebody asked to replace a member that does not wait for a temporary one: it is no sound copy, or
    /// there can be no other.
    #[must_use]
    pub fn is_replaced_at_once(&self, pod: &PodSeen) -> bool {
        let at = pod.ordinal;
        let has_no_other = self.temporary.is_some_and(|it| {
            it.ordinal == at
                || (it.phase == TemporaryPhase::NoRoom && self.pod(it.ordinal).is_none())
        });
        // An election during the copy must not end the wait.
        let is_sound = (self.in_sync(at) || self.temporary.is_some())
            && pod.stuck.is_none()
            && self.volume_is(at, VolumePhase::Bound)
            && !self.disk_goes(at)
            && !self.stays_out(at);
        let can_copy = self.sync.is_some() && !self.follows() && !has_no_other;
        pod.replace_asked && (pod.loss_accepted || !is_sound || !can_copy)
    }

    /// The length of the longest log that a member reports.
    #[must_use]
    pub fn log_bytes(&self) -> i64 {
        let lengths = self.known_brokers().map(|(_, it)| it.store.bytes());
        lengths.max().unwrap_or(0)
    }
}

/// A learner is never in sync. One that is this close has completed its copy.
const LEARNER_LAG_BYTES: i64 = 16 << 20;

/// Whether a move replaces this member. Lost volumes and lost nodes have rules of their own.
pub(crate) fn is_due(seen: &GroupSeen, wanted: &GroupWanted, pod: &PodSeen) -> bool {
    let is_half_done = seen.extra().is_some() && seen.disk_goes(pod.ordinal);
    (pod.replace_asked || is_half_done || seen.is_misplaced(pod, &wanted.storage))
        && pod.ordinal < wanted.members
        && pod.lost_node.is_none()
        && !seen.is_replaced_at_once(pod)
        && !seen.volume_is(pod.ordinal, VolumePhase::Lost)
}

/// The members that have yet to move.
pub(crate) fn due<'a>(seen: &'a GroupSeen, wanted: &GroupWanted) -> Vec<&'a PodSeen> {
    let pods = seen.pods.iter();
    pods.filter(|pod| is_due(seen, wanted, pod)).collect()
}

/// Whether the member's volume has never existed, so that nothing goes with its claim.
pub(crate) fn is_blank(seen: &GroupSeen, pod: &PodSeen) -> bool {
    !pod.ready && seen.volume_is(pod.ordinal, VolumePhase::Pending)
}

/// The first other member that could not stand in for member `leaving`.
pub(crate) fn incomplete(seen: &GroupSeen, wanted: &GroupWanted, leaving: i32) -> Option<i32> {
    let master = seen.master().and_then(|at| seen.broker(at));
    // The temporary member may keep files that had expired before the others were copied.
    let own = seen.broker(leaving).filter(|_| leaving < wanted.members);
    let is_whole = |at: i32| {
        let (pod, broker, master) = (seen.pod(at)?, seen.broker(at)?, master?);
        let (has, needs) = (&broker.store, &own.unwrap_or(master).store);
        let has_learned = at < wanted.members
            && wanted.learns(at)
            && master.max_offset.saturating_sub(broker.max_offset) < LEARNER_LAG_BYTES;
        let is_due = is_due(seen, wanted, pod);
        let has_all = has.start <= needs.start && has.damaged_ranges <= needs.damaged_ranges;
        Some(
            pod.is_healthy()
                && !seen.disk_goes(at)
                && (seen.in_sync(at) || has_learned)
                && (has_all || (is_due && seen.extra().is_some()))
                && (is_due || broker.disk_used_permille < DISK_FULL_PERMILLE)
                && (broker.takes_sends() || !master.takes_sends()),
        )
    };
    let mut all = seen.extra().into_iter().chain(0..wanted.members);
    all.find(|at| *at != leaving && is_whole(*at) != Some(true))
}
