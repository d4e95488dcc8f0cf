//! How well a member of a broker group works while it is alive. Members measure this, and the controllers
//! compare their reports.
//!
//! **Invariant:** these values decide only who is replaced and who is preferred, never whose log an
//! election may rely on.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{BrokerId, SyncStateSetEpoch};

/// Why a running member does not work as it should.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImpairmentKind {
    /// A flush or an append has not finished within the time for which a send waits.
    HungVolume,
    /// This master refuses sends, because too few of its replicas acknowledge anything.
    NoReplicas,
    /// No NameServer accepts its registration.
    NoNameServer,
    /// Most of its flushes are slow.
    SlowVolume,
    /// Its process is often paused, or gets too little processor time.
    Starved,
    /// A kind that a later release has added.
    #[default]
    #[serde(other)]
    Unknown,
}

impl ImpairmentKind {
    /// Every kind that this release reports.
    pub const ALL: [Self; 5] = [
        Self::HungVolume,
        Self::NoReplicas,
        Self::NoNameServer,
        Self::SlowVolume,
        Self::Starved,
    ];

    /// Whether the member makes no progress at all.
    #[must_use]
    pub const fn is_stall(self) -> bool {
        matches!(self, Self::HungVolume | Self::NoReplicas)
    }

    /// Whether the member works, but slowly.
    #[must_use]
    pub const fn is_slowness(self) -> bool {
        matches!(self, Self::SlowVolume | Self::Starved)
    }

    /// The name in JSON and in the labels of metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::HungVolume => "HungVolume",
            Self::NoReplicas => "NoReplicas",
            Self::NoNameServer => "NoNameServer",
            Self::SlowVolume => "SlowVolume",
            Self::Starved => "Starved",
            Self::Unknown => "Unknown",
        }
    }
}

/// What is wrong with a running member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Impairment {
    /// The cause.
    pub kind: ImpairmentKind,
    /// For slowness, the typical delay. Otherwise, how long the cause has lasted.
    pub millis: u64,
}

impl Impairment {
    /// A clause for people, such as "flushes on shop-broker-0-1 have hung for 12 s".
    #[must_use]
    pub fn describe(&self, member: &str) -> String {
        let millis = self.millis;
        let seconds = millis / 1000;
        match self.kind {
            ImpairmentKind::HungVolume => format!("flushes on {member} have hung for {seconds} s"),
            ImpairmentKind::NoReplicas => {
                format!("{member} has reached too few of its replicas for {seconds} s")
            }
            ImpairmentKind::NoNameServer => {
                format!("{member} has reached no NameServer for {seconds} s")
            }
            ImpairmentKind::SlowVolume => format!("flushes on {member} take {millis} ms"),
            ImpairmentKind::Starved => {
                format!("{member} waits {millis} ms at a time for a processor")
            }
            ImpairmentKind::Unknown => {
                format!("{member} reports a fault that only a later release can name")
            }
        }
    }
}

/// A replica that has stayed much slower than its healthy master.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Straggler {
    /// The replica.
    pub id: BrokerId,
    /// What slows it down.
    pub kind: ImpairmentKind,
}

/// Some members of one SyncStateSet, as bits in the order of their ids. A group has at most 64 members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Subset {
    set_epoch: SyncStateSetEpoch,
    bits: u64,
}

impl Subset {
    /// Those of `members` that are in the set of `set_epoch`.
    #[must_use]
    pub fn new(
        set: &BTreeSet<BrokerId>,
        set_epoch: SyncStateSetEpoch,
        members: &BTreeSet<BrokerId>,
    ) -> Self {
        let chosen = with_bits(set).filter(|(id, _)| members.contains(id));
        let bits = chosen.map(|(_, bit)| bit).sum();
        Self { set_epoch, bits }
    }

    /// The other members of `set`; all of them if this is a part of another set.
    #[must_use]
    pub fn complement(
        self,
        set: &BTreeSet<BrokerId>,
        set_epoch: SyncStateSetEpoch,
    ) -> BTreeSet<BrokerId> {
        let others =
            with_bits(set).filter(|(_, bit)| set_epoch != self.set_epoch || self.bits & bit == 0);
        others.map(|(id, _)| id).collect()
    }
}

fn with_bits(set: &BTreeSet<BrokerId>) -> impl Iterator<Item = (BrokerId, u64)> {
    let bits = (0..).map(|place| 1u64.checked_shl(place).unwrap_or(0));
    set.iter().copied().zip(bits)
}

/// What a member has measured of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HealthReport {
    /// How long its volume or its processor keeps work waiting now, whichever is longer.
    pub delay_millis: u64,
    /// How long ago its last finished flush began. Nothing is known of its volume since.
    pub flush_age_millis: u64,
    /// A send would wait for its volume until it times out.
    pub blocks_sends: bool,
    /// The worst thing that is wrong with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impairment: Option<Impairment>,
    /// As master: the members that are behind, and stay in the set only because of `min_in_sync`.
    pub lagging: Subset,
    /// As master: how many members a send needs.
    pub min_in_sync: u32,
    /// As master, it wants to be replaced if it stays much slower than a replica.
    pub moves_when_slow: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(raw: &[u64]) -> BTreeSet<BrokerId> {
        raw.iter().copied().map(BrokerId::new).collect()
    }

    #[test]
    fn a_subset_takes_members_only_from_the_set_that_it_was_made_of() {
        let set = ids(&[3, 70, 900]);
        let [own, later] = [4, 5].map(SyncStateSetEpoch::new);
        let subset = Subset::new(&set, own, &ids(&[1, 70]));
        assert_eq!(subset.complement(&set, own), ids(&[3, 900]));
        assert_eq!(subset.complement(&set, later), set);
    }
}
