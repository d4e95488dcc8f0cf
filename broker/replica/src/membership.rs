//! A broker's standing in its group across roles: its volume and history, the epochs that it has fenced,
//! and what it may claim about its log.
//!
//! **Invariant:** a fence is reported only after the shell has stopped the role, has tried to store the
//! fence, and every lease that this member vouched for is over. A log that holds data never changes its
//! history.

use std::collections::BTreeMap;

use rmq_types::{
    BrokerId, CommitLogOffset, MasterEpoch, Moment, SyncStateSetEpoch,
    member::{
        Ahead, Claim, Contact, Continuity, Directive, Discard, GroupVersion, HistoryId, Led,
        LogMark, MemberReport, VolumeId, histories_differ,
    },
};
use serde::{Deserialize, Serialize};

use crate::replica::{FollowError, Terms};

/// What a member keeps on its volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// The volume.
    pub volume: VolumeId,
    /// The history of its log.
    #[serde(default)]
    pub history: Option<HistoryId>,
    /// It takes no part in this epoch or an earlier one.
    #[serde(default)]
    pub fenced: MasterEpoch,
    /// What the controllers allowed to be truncated; kept for controllers that lose their state.
    #[serde(default)]
    pub discard: Discard,
    /// The address at which the log was last known to be complete.
    #[serde(default)]
    pub address: String,
    /// The members of the group; kept for controllers that lose their state.
    #[serde(default)]
    pub members: BTreeMap<BrokerId, String>,
    /// The newest decision of the controllers; kept for controllers that are restored from a backup.
    #[serde(default)]
    pub known: GroupVersion,
    /// Where the log ended when a broker without controllers first ran on this volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_at: Option<u64>,
}

impl Record {
    /// A broker without controllers starts on this volume, whose log ends at `end`.
    pub fn leave_at(&mut self, end: CommitLogOffset) {
        self.left_at = Some(self.left_at.unwrap_or(u64::MAX).min(end.get()));
    }
}

/// Whether everything that was acknowledged under the broker id was acknowledged from this process's volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tenure {
    /// As far as this process knows, no other has taken the id from it.
    Undisputed,
    /// Another process has taken the id, and the role from before that has not ended yet.
    Displaced,
    /// That role ended after the heartbeat of this number. The response to a later one shows that this process holds
    /// the id again, and brings a generation with which a master refuses the other process.
    Reclaiming { after: u64 },
}

/// The machine. It lives as long as the process.
#[derive(Clone, Debug)]
pub struct Membership {
    record: Record,
    /// What the volume holds.
    stored: Option<Record>,
    address: String,
    continuity: Continuity,
    tenure: Tenure,
    /// The newest directive, with the number of the heartbeat that it answered.
    directive: Option<Directive>,
    sequence: u64,
    /// The controllers have asked to fence this epoch.
    fence_wanted: MasterEpoch,
    /// The fence that may be reported once `vouched_until` has passed.
    fence_done: MasterEpoch,
    vouched_until: Option<Moment>,
    contact: Contact,
    /// The last epoch as master, and where the log ended before a client could write.
    led: Option<(Led, CommitLogOffset)>,
    /// The master of this epoch was refused, and why.
    refused: Option<(MasterEpoch, FollowError)>,
    leaving: bool,
}

impl Membership {
    /// With what the volume holds. `volume` is a random id, used if it holds nothing.
    #[must_use]
    pub fn new(stored: Option<Record>, volume: VolumeId, address: &str) -> Self {
        let record = stored.clone().unwrap_or_else(|| Record {
            volume,
            history: None,
            fenced: MasterEpoch::default(),
            discard: Discard::default(),
            address: address.to_owned(),
            members: BTreeMap::new(),
            known: GroupVersion::default(),
            left_at: None,
        });
        Self {
            continuity: if record.address == address {
                Continuity::Restarted
            } else {
                Continuity::Moved
            },
            tenure: Tenure::Undisputed,
            fence_wanted: record.fenced,
            fence_done: record.fenced,
            record,
            stored,
            address: address.to_owned(),
            directive: None,
            sequence: 0,
            vouched_until: None,
            contact: Contact::Unknown,
            led: None,
            refused: None,
            leaving: false,
        }
    }

    /// What must be written to the volume, if anything has changed.
    #[must_use]
    pub fn unsaved(&self) -> Option<Record> {
        (self.stored.as_ref() != Some(&self.record)).then(|| self.record.clone())
    }

    /// Whether the volume holds its id, so that a crash cannot replace it with another.
    #[must_use]
    pub fn is_volume_stored(&self) -> bool {
        self.stored.as_ref().map(|stored| stored.volume) == Some(self.record.volume)
    }

    /// The shell tried to write `record`. A fence counts even if the volume refused it: the process keeps to
    /// it, and one that restarts follows nobody before the controllers have repeated the fence.
    pub fn saved(&mut self, record: Record, durable: bool) {
        self.fence_done = record.fenced.min(self.record.fenced);
        if durable {
            self.stored = Some(record);
        }
        #[cfg(debug_assertions)]
        self.check_invariants();
    }

    /// The controllers answered the heartbeat of that number; without a directive if they are Java's.
    pub fn directed(&mut self, sequence: u64, directive: Option<Directive>, log_is_empty: bool) {
        if sequence < self.sequence {
            return;
        }
        self.sequence = sequence;
        self.directive = directive;
        if matches!(self.tenure, Tenure::Reclaiming { after } if sequence > after) {
            self.tenure = Tenure::Undisputed;
        }
        let Some(directive) = directive else {
            return;
        };
        let history = self.record.history;
        let fence = self.fence_wanted;
        if log_is_empty && self.is_foreign() {
            // Epochs of the former history mean nothing in this one.
            self.record.fenced = MasterEpoch::default();
            self.record.discard = Discard::default();
            self.record.known = GroupVersion::default();
            self.fence_wanted = MasterEpoch::default();
            self.fence_done = MasterEpoch::default();
            self.record.history = None;
        }
        if log_is_empty {
            if directive.history.is_none() && !directive.rebuilding {
                // It will copy a log that has no id yet, and may get another one than this volume remembers.
                self.record.history = None;
            }
            self.adopt_history();
        }
        if !self.is_foreign() {
            self.fence_wanted = self.fence_wanted.max(directive.fence.unwrap_or_default());
            self.record.discard = self.record.discard.merged(directive.discard);
        }
        debug_assert!(
            log_is_empty || self.record.history == history,
            "a directive changed the history of a log that holds data"
        );
        debug_assert!(
            log_is_empty || self.fence_wanted >= fence,
            "a member whose log holds data forgot a fence"
        );
        #[cfg(debug_assertions)]
        self.check_invariants();
    }

    /// The controllers have decided on the set of `set_epoch` in `epoch`.
    pub fn learned(&mut self, epoch: MasterEpoch, set_epoch: SyncStateSetEpoch) {
        if self.directive.is_some() && !self.is_foreign() {
            self.record.known = self.record.known.max(GroupVersion { epoch, set_epoch });
        }
    }

    /// The newest directive.
    #[must_use]
    pub fn directive(&self) -> Option<Directive> {
        self.directive
    }

    /// The log is the group's: this member leads it, or has compared it with the master's.
    pub fn adopt_history(&mut self) {
        let told = self.directive.and_then(|directive| directive.history);
        self.record.history = self.record.history.or(told);
    }

    /// The address that this process advertises.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// The history of the log.
    #[must_use]
    pub fn history(&self) -> Option<HistoryId> {
        self.record.history
    }

    /// Whether the log belongs to another history than the group's. Such a member takes no role.
    #[must_use]
    pub fn is_foreign(&self) -> bool {
        histories_differ(
            self.record.history,
            self.directive.and_then(|one| one.history),
        )
    }

    /// Whether this member must stay away from the master of `epoch` and from readers.
    #[must_use]
    pub fn is_excluded(&self, epoch: MasterEpoch) -> bool {
        self.is_foreign() || self.refused.is_some_and(|(refused, _)| refused == epoch)
    }

    /// Whether this member may lead or follow in `epoch`.
    #[must_use]
    pub fn may_act_in(&self, epoch: MasterEpoch) -> bool {
        epoch > self.fence_wanted && !self.is_excluded(epoch) && !self.is_displaced()
    }

    /// The epoch that the shell must fence: end any role in it or an earlier one, then call
    /// [`Membership::fenced`] and write [`Membership::unsaved`].
    #[must_use]
    pub fn fence_due(&self) -> Option<MasterEpoch> {
        (self.fence_wanted > self.record.fenced).then_some(self.fence_wanted)
    }

    /// No link and no right to write of `epoch` or an earlier one is left.
    pub fn fenced(&mut self, epoch: MasterEpoch) {
        self.record.fenced = self.record.fenced.max(epoch.min(self.fence_wanted));
        #[cfg(debug_assertions)]
        self.check_invariants();
    }

    /// The newest epoch that [`Membership::fenced`] has recorded.
    pub(crate) fn recorded_fence(&self) -> MasterEpoch {
        self.record.fenced
    }

    /// Whether `epoch` is known to be ending.
    #[must_use]
    pub fn has_fenced(&self, epoch: MasterEpoch) -> bool {
        epoch <= self.fence_wanted
    }

    /// The master of `epoch`, which this member follows, asks for a lease of `millis`. Returns whether this
    /// member promises to report no fence for that long.
    pub fn vouch(&mut self, now: Moment, epoch: MasterEpoch, millis: u64) -> bool {
        let vouches = self.directive.is_some() && self.may_act_in(epoch);
        if vouches {
            debug_assert!(
                epoch > self.record.fenced,
                "a member vouched for an epoch that it has fenced"
            );
            self.vouched_until = self.vouched_until.max(Some(now.plus_millis(millis)));
        }
        vouches
    }

    /// Notes the state of the link to the master; returns whether it has changed.
    pub fn set_contact(&mut self, contact: Contact) -> bool {
        std::mem::replace(&mut self.contact, contact) != contact
    }

    /// On which terms a log whose newest epoch is `last` is compared with the master's.
    #[must_use]
    pub fn terms(&self, last: MasterEpoch) -> Terms {
        let Some(directive) = self.directive else {
            return Terms::default();
        };
        let discard = self.record.discard;
        Terms {
            keeps_confirmed: !discard.covers(last),
            never_forked: discard == Discard::default()
                && directive.history.is_some()
                && directive.history == self.record.history,
        }
    }

    /// The log was compared with that of the master of `epoch`.
    pub fn compared(&mut self, epoch: MasterEpoch, outcome: Result<(), FollowError>) {
        match outcome {
            Ok(()) => {
                self.refused = None;
                self.adopt_history();
            }
            Err(error @ (FollowError::Ahead { .. } | FollowError::NoCommonHistory)) => {
                self.refused = Some((epoch, error));
            }
            Err(_) => {}
        }
    }

    /// This member has caught up with its master.
    pub fn caught_up(&mut self) {
        if self.is_displaced() {
            return;
        }
        self.record.left_at = None;
        self.continuity = Continuity::Unbroken;
        self.record.address.clone_from(&self.address);
        self.adopt_history();
    }

    /// This member is master of `epoch`; as long as its log ends at `idle_end`, it has accepted nothing.
    pub fn leads(&mut self, epoch: MasterEpoch, idle_end: CommitLogOffset) {
        let led = Led {
            epoch,
            ..Led::default()
        };
        self.led = Some((led, idle_end));
        self.refused = None;
        self.contact = Contact::Unknown;
        self.caught_up();
    }

    /// As master of `epoch`, it has confirmed the log up to `mark`.
    pub fn confirmed(&mut self, epoch: MasterEpoch, mark: LogMark) {
        if let Some((led, _)) = self.led.as_mut().filter(|(led, _)| led.epoch == epoch) {
            led.confirmed = led.confirmed.max(mark);
        }
    }

    /// Whether this process has been master or has caught up with one.
    #[must_use]
    pub fn is_unbroken(&self) -> bool {
        self.continuity == Continuity::Unbroken
    }

    /// A process on a copy of this volume has taken the broker id, and may have acknowledged messages that this log
    /// lacks. Either volume may be the copy, so this one counts as moved until it has caught up again.
    pub(crate) fn displaced(&mut self) {
        self.tenure = Tenure::Displaced;
        self.continuity = Continuity::Moved;
    }

    /// Whether this process was displaced, and has not heard yet that it holds an id again.
    pub(crate) fn is_displaced(&self) -> bool {
        self.tenure != Tenure::Undisputed
    }

    /// The role that was held under a forfeited id ends now, after the heartbeat of number `sequence`.
    pub(crate) fn forfeited_role_ends(&mut self, sequence: u64) {
        if self.is_displaced() {
            self.tenure = Tenure::Reclaiming { after: sequence };
        }
    }

    /// The broker id belongs to another process, so this volume becomes a new member. `volume` is random.
    pub fn disowned(&mut self, volume: VolumeId) {
        self.record.volume = volume;
        self.led = None;
        if self.is_unbroken() {
            self.continuity = Continuity::Restarted;
        }
    }

    /// The controllers list these members.
    pub fn set_members(&mut self, members: BTreeMap<BrokerId, String>) {
        if !self.is_foreign() {
            self.record.members = members;
        }
    }

    /// The process is shutting down and takes no more writes.
    pub fn leave(&mut self) {
        self.leaving = true;
    }

    /// The end that elections may weigh. Records that were taken outside the group say nothing about the
    /// messages that the group acknowledged at their offsets.
    #[must_use]
    pub fn end_in_group(&self, end: CommitLogOffset) -> CommitLogOffset {
        end.min(self.record.left_at.map_or(end, CommitLogOffset::new))
    }

    /// What a heartbeat says while the log ends at `end`; the shell adds the state of its storage.
    #[must_use]
    pub fn report(&self, now: Moment, end: CommitLogOffset) -> MemberReport {
        let bound = self.vouched_until.is_some_and(|until| now <= until);
        let led = self.led.map(|(led, idle_end)| Led {
            idle: end == idle_end,
            ..led
        });
        let ahead = match self.refused {
            Some((of, FollowError::Ahead { extends })) => Some(Ahead { of, extends }),
            _ => None,
        };
        MemberReport {
            volume: self.record.volume,
            history: self.record.history,
            continuity: self.continuity,
            fenced: if bound {
                MasterEpoch::default()
            } else {
                self.fence_done
            },
            contact: self.contact,
            led,
            ahead,
            unrelated: self.refused.is_some() && ahead.is_none(),
            leaving: self.leaving,
            known: self.record.known,
            ..MemberReport::default()
        }
    }

    /// What a registration presents. `known` is the highest epoch of the log and of the last view; a master
    /// that holds a lease adds [`crate::Master::serving`].
    #[must_use]
    pub fn claim(&self, incarnation: u64, known: MasterEpoch) -> Claim {
        Claim {
            volume: self.record.volume,
            incarnation,
            history: self.record.history,
            epoch: known.max(self.fence_wanted).max(self.record.known.epoch),
            discard: self.record.discard,
            members: self.record.members.clone(),
            serving: None,
            generation: None,
        }
    }

    #[cfg(debug_assertions)]
    fn check_invariants(&self) {
        assert!(
            self.fence_done <= self.record.fenced,
            "a fence would be reported before the role of that epoch has stopped"
        );
        assert!(
            self.record.fenced <= self.fence_wanted,
            "the member could act in an epoch that it has fenced"
        );
    }
}
