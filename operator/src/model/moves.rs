//! What is known of a move to other volumes.
//!
//! **Invariant:** only an edit makes a volume outdated. One that was expanded by hand, or kept from an earlier
//! cluster, is compared by the claim template that it served, and so stays where it is.

use super::{
    DefaultClass, GroupSeen, GroupWanted, PodSeen, SetSeen, StuckReason, VolumePhase, VolumeSeen,
};
use itertools::Itertools as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A learner is never in sync. One that is this close to its master has completed its copy.
const LEARNER_LAG_BYTES: i64 = 16 << 20;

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
    /// Its pod goes, and then its volume. Earlier releases had a second word for this.
    #[serde(alias = "NoRoom")]
    Leaving,
}

impl Temporary {
    /// Whether the spread must leave it out, given the `zones` of the scheduled pods by ordinal. If it may share a zone
    /// with a member, that member would find all zones taken when it moves, and could land in any. If two members may
    /// share one, it would keep them from the free zone in the same way.
    pub(crate) fn misleads_spread(self, zones: &BTreeMap<i32, Option<String>>) -> bool {
        let mut used = zones.range(..=self.ordinal).map(|(_, zone)| zone);
        self.ordinal > 1 && zones.contains_key(&self.ordinal) && !used.all_unique()
    }
}

impl VolumeSeen {
    /// The class of its first claim template, with the largest size of any since.
    #[must_use]
    pub fn origin(&self, set: &SetSeen) -> Storage {
        let mut origin = self.made_for.as_ref().unwrap_or(&set.storage).clone();
        origin.bytes = origin.bytes.max(set.storage.bytes);
        origin
    }

    /// The origin to record when the claim template becomes `wanted`. An edit that the volume already satisfies counts
    /// as its origin, so that neither a new default class nor a later expansion makes it outdated.
    #[must_use]
    pub fn next_origin(&self, set: &SetSeen, wanted: &Storage) -> Storage {
        let mut origin = self.origin(set);
        if wanted.class.is_none() && self.default_class == DefaultClass::Same {
            origin.class = None;
        }
        if !self.requests_too_much(&origin, wanted) {
            origin.bytes = origin.bytes.min(wanted.bytes);
        }
        origin
    }

    /// The origin to record with a request for `bytes`, unless it stays. The manifest's size counts from the moment that
    /// it is requested, because the next edit may come before a claim template has it. Automatic growth never counts.
    pub(crate) fn origin_after_request(
        &self,
        set: Option<&SetSeen>,
        wanted: &Storage,
        bytes: u64,
    ) -> Option<Storage> {
        let origin = self.known_origin(set)?;
        if bytes < self.requested {
            // The volume never had the size that is taken back.
            return Some(Storage { bytes, ..origin });
        }
        let bytes = bytes.min(wanted.bytes);
        (bytes > origin.bytes).then_some(Storage { bytes, ..origin })
    }

    /// Its origin, also while the StatefulSet is being recreated.
    fn known_origin(&self, set: Option<&SetSeen>) -> Option<Storage> {
        set.map(|set| self.origin(set))
            .or_else(|| self.made_for.clone())
    }

    /// Whether only a new volume can be what is `wanted`.
    #[must_use]
    pub fn is_outdated(&self, set: Option<&SetSeen>, wanted: &Storage) -> bool {
        self.known_origin(set).is_some_and(|origin| {
            (origin.class != wanted.class && !self.has_class_of(set, wanted))
                || (self.requests_too_much(&origin, wanted) && !self.can_lower_to(wanted.bytes))
                || self.is_stale_request(set, wanted)
        })
    }

    /// Whether a new claim would get the class that this one has.
    fn has_class_of(&self, set: Option<&SetSeen>, wanted: &Storage) -> bool {
        let current = set.filter(|set| set.storage.class == wanted.class);
        let admitted = current.and_then(|set| set.admitted.as_ref());
        self.class == wanted.class
            || admitted.is_some_and(|admitted| admitted.class == self.class)
            || (wanted.class.is_none() && self.default_class != DefaultClass::Other)
    }

    /// Whether it is unbound, which makes it immutable, and asks for what an earlier manifest had. A claim of the
    /// present template stays whatever admission has made of it.
    fn is_stale_request(&self, set: Option<&SetSeen>, wanted: &Storage) -> bool {
        if self.phase != VolumePhase::Pending || self.volume.is_some() || self.has_source {
            return false;
        }
        let is_edited = self.made_for.is_some() || set.is_some_and(|set| set.storage != *wanted);
        let is_inherited = set.is_some_and(|set| self.created_at < set.created_at);
        let differs = self.requested != wanted.bytes || self.class != wanted.class;
        (is_edited && self.requested < wanted.bytes)
            || (is_inherited && differs && self.refusal.is_some())
    }
}

impl GroupSeen {
    /// The ordinal of the temporary member, while it is needed.
    #[must_use]
    pub fn temporary_ordinal(&self) -> Option<i32> {
        let Temporary { ordinal, phase } = self.temporary?;
        (phase == TemporaryPhase::Needed).then_some(ordinal)
    }

    /// Whether the claim with this UID was made for the temporary member. If replicas are removed during a move, a
    /// former member takes that part: its claim is from before the edit, or has another one above it.
    #[must_use]
    pub fn is_scratch(&self, uid: &str) -> bool {
        let last = self.volumes.values().next_back();
        self.temporary.is_some()
            && last.is_some_and(|claim| claim.uid == uid && claim.made_for.is_none())
    }

    /// The volumes by ordinal, without those that a scale-in has left behind.
    pub(crate) fn volumes_in_use(
        &self,
        wanted: &GroupWanted,
    ) -> impl Iterator<Item = (i32, &VolumeSeen)> {
        let all = self
            .volumes
            .iter()
            .map(|(ordinal, volume)| (*ordinal, volume));
        all.filter(|(ordinal, _)| *ordinal < wanted.members || self.pod(*ordinal).is_some())
    }

    /// Whether member `ordinal` has a volume in that phase.
    #[must_use]
    pub fn volume_is(&self, ordinal: i32, phase: VolumePhase) -> bool {
        self.volumes.get(&ordinal).map(|volume| volume.phase) == Some(phase)
    }

    /// Whether the manifest asks for a class, a size or a place that the member's volume cannot have.
    #[must_use]
    pub fn is_misplaced(&self, pod: &PodSeen, wanted: &Storage) -> bool {
        let volume = self.volumes.get(&pod.ordinal);
        pod.stranded || volume.is_some_and(|volume| volume.is_outdated(self.set.as_ref(), wanted))
    }

    /// Whether somebody asked to replace a member that does not wait for a temporary one: it is no sound copy, or
    /// there can be no other.
    #[must_use]
    pub fn is_replaced_at_once(&self, pod: &PodSeen) -> bool {
        let at = pod.ordinal;
        let is_temporary = self.temporary.is_some_and(|it| it.ordinal == at);
        // An election during the copy must not end the wait.
        let is_sound = (self.in_sync(at) || self.temporary.is_some())
            && pod.stuck.is_none()
            && self.volume_is(at, VolumePhase::Bound)
            && !self.disk_goes(at)
            && !self.stays_out(at);
        let can_copy = self.sync.is_some() && !self.follows() && !is_temporary;
        pod.replace_asked && (pod.loss_accepted || !is_sound || !can_copy)
    }

    /// Whether a move replaces this member. Lost volumes and lost nodes have rules of their own.
    pub(crate) fn must_move(&self, pod: &PodSeen, wanted: &GroupWanted) -> bool {
        let is_half_done = self.temporary_ordinal().is_some() && self.disk_goes(pod.ordinal);
        (pod.replace_asked || is_half_done || self.is_misplaced(pod, &wanted.storage))
            && pod.ordinal < wanted.members
            && pod.lost_node.is_none()
            && !self.is_replaced_at_once(pod)
            && !self.volume_is(pod.ordinal, VolumePhase::Lost)
    }

    /// The zone that a member is being replaced for, if the temporary member has the only node there: the member shares
    /// its zone with another, and would return to it.
    pub(crate) fn zone_held_from(&self, pod: &PodSeen, wanted: &GroupWanted) -> Option<&String> {
        let free = self.pod(self.temporary_ordinal()?)?.zone.as_ref()?;
        let is_used = |zone: &String| {
            let mut members = self.pods.iter().filter(|it| it.ordinal < wanted.members);
            members.any(|it| it.ordinal != pod.ordinal && it.zone.as_ref() == Some(zone))
        };
        let is_confined =
            is_used(pod.zone.as_ref()?) && pod.spare_zones.as_ref()?.iter().all(is_used);
        (pod.replace_asked && is_confined && !is_used(free)).then_some(free)
    }

    /// The members that have yet to move.
    pub(crate) fn members_to_move(&self, wanted: &GroupWanted) -> Vec<&PodSeen> {
        let pods = self.pods.iter();
        pods.filter(|pod| self.must_move(pod, wanted)).collect()
    }

    /// Whether the member's PVC was never bound or never mounted, so that nothing is lost with it.
    pub(crate) fn is_blank(&self, pod: &PodSeen) -> bool {
        // A restore also creates a claim together with its pod, so that alone does not prove it empty.
        let is_unmounted =
            pod.has_unreached_volume() && (self.is_unused() || self.master().is_some());
        let Some(volume) = self.volumes.get(&pod.ordinal) else {
            return false;
        };
        let is_unbound = volume.phase == VolumePhase::Pending && !volume.awaits_data();
        !pod.ready && volume.mark.is_none() && (is_unmounted || is_unbound)
    }

    /// Whether member `ordinal` is a learner that has completed its copy.
    pub(crate) fn has_learned(&self, ordinal: i32, wanted: &GroupWanted) -> bool {
        let master = self.master().and_then(|master| self.broker(master));
        let Some((master, member)) = master.zip(self.broker(ordinal)) else {
            return false;
        };
        let lag = master.max_offset.saturating_sub(member.max_offset);
        ordinal < wanted.members && wanted.learns(ordinal) && lag < LEARNER_LAG_BYTES
    }

    /// Why Kubernetes does not create or run the pod of member `ordinal`. Every new pod waits a moment for the old
    /// PVC to go, so that does not count.
    pub(crate) fn why_not_running(&self, ordinal: i32) -> Option<&str> {
        if let Some(stuck) = self.pod(ordinal).and_then(|pod| pod.stuck.as_ref()) {
            let awaits_deletion =
                stuck.reason == StuckReason::Unschedulable && self.disk_goes(ordinal);
            return (!awaits_deletion).then_some(stuck.message.as_str());
        }
        let set = self.set.as_ref().filter(|set| !set.awaits_claim_deletion)?;
        set.refused.as_deref()
    }

    /// The length of the longest log that a member reports.
    #[must_use]
    pub fn log_bytes(&self) -> i64 {
        let lengths = self.known_brokers().map(|(_, broker)| broker.store.bytes());
        lengths.max().unwrap_or(0)
    }
}
