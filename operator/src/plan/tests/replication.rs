//! The controllers' part of the world: who is master of a group, who is in sync, who is forgotten.
//!
//! **Invariant:** an election chooses among members that are alive and in sync, or the first member
//! that there ever was.

use crate::model::{ElectionSeen, GroupSeen, MemberKnown, NO_ID, PodSeen, SyncStateSeen};
use rmq_types::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// What the controllers hold of one group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replication {
    pub(crate) epoch: i64,
    pub(crate) master: Option<i64>,
    pub(crate) in_sync: BTreeSet<i64>,
    members: BTreeMap<i64, MemberKnown>,
    /// The id that stands on each disk, by the disk's UID.
    ids: BTreeMap<String, i64>,
    next: i64,
    /// How many passes a new member needs for its copy.
    pub(crate) copy_passes: u32,
    /// Passes that each member still needs.
    pub(crate) copying: BTreeMap<i64, u32>,
    elections: Vec<ElectionSeen>,
    /// The size below which the master does not shrink its set.
    pub(crate) set_min: usize,
    /// Members that are in the set only for that reason.
    kept: BTreeSet<i64>,
    /// The epoch of that set. An election leaves only members that are alive in it.
    kept_in: i64,
    /// Under `ack: Quorum`: how many members the controllers have a next master wait for.
    pub(crate) quorum: Option<usize>,
    /// The same for the present epoch.
    elected_quorum: Option<usize>,
}

pub(crate) fn address(group: i32, ordinal: i32) -> String {
    format!("10.0.{ordinal}.{group}:10911")
}

impl Replication {
    /// The id on the disk of a member.
    pub(crate) fn id(&self, seen: &GroupSeen, ordinal: i32) -> i64 {
        let volume = seen.volumes.get(&ordinal);
        let id = volume.and_then(|volume| self.ids.get(&volume.uid));
        id.copied().unwrap_or(NO_ID)
    }

    /// Ordinal of the master, dead or alive.
    pub(crate) fn master_ordinal(&self, seen: &GroupSeen) -> Option<i32> {
        let master = self.master?;
        let mut ordinals = seen.volumes.keys().copied();
        ordinals.find(|ordinal| self.id(seen, *ordinal) == master)
    }

    /// What brokers and controllers do by themselves; `learns` are those who only follow.
    pub(crate) fn settle(
        &mut self,
        index: i32,
        seen: &GroupSeen,
        learns: impl Fn(i32) -> bool,
        now: Timestamp,
    ) {
        let ready: Vec<&PodSeen> = seen.pods.iter().filter(|pod| pod.ready).collect();
        for pod in &ready {
            if let Some(volume) = seen.volumes.get(&pod.ordinal)
                && !self.ids.contains_key(&volume.uid)
            {
                self.next += 1;
                self.copying.insert(self.next, self.copy_passes);
                self.ids.insert(volume.uid.clone(), self.next);
                let known = MemberKnown {
                    address: address(index, pod.ordinal),
                    alive: true,
                    ..MemberKnown::default()
                };
                self.members.insert(self.next, known);
            }
        }
        let alive: BTreeSet<i64> = ready.iter().map(|p| self.id(seen, p.ordinal)).collect();
        for (id, member) in &mut self.members {
            member.alive = alive.contains(id);
        }
        let candidates: BTreeSet<i64> = ready
            .iter()
            .filter(|pod| !learns(pod.ordinal))
            .map(|pod| self.id(seen, pod.ordinal))
            .collect();
        if !self.master.is_some_and(|master| alive.contains(&master)) {
            let first = self.in_sync.is_empty();
            self.in_sync.append(&mut self.kept);
            let holders = self.elected_quorum.unwrap_or(usize::MAX);
            let has_electors =
                (&self.in_sync & &alive).len() > self.in_sync.len().saturating_sub(holders);
            let mut fit = candidates
                .iter()
                .filter(|id| first || (has_electors && self.in_sync.contains(id)));
            let chosen = fit.next().copied();
            if chosen != self.master || chosen.is_some() {
                self.elect(chosen, now);
            }
        }
        if let Some(master) = self.master {
            self.copying.retain(|_, left| *left > 0);
            let mut before = &self.in_sync | &self.kept;
            before.retain(|id| self.kept_in == self.epoch || alive.contains(id));
            self.kept_in = self.epoch;
            self.in_sync = candidates;
            for (id, left) in &mut self.copying {
                *left -= u32::from(alive.contains(id));
                self.in_sync.remove(id);
            }
            self.in_sync.insert(master);
            let missing = self.set_min.saturating_sub(self.in_sync.len());
            self.kept = before
                .difference(&self.in_sync)
                .copied()
                .take(missing)
                .collect();
        }
    }

    /// Begins an epoch.
    pub(crate) fn elect(&mut self, master: Option<i64>, now: Timestamp) {
        self.epoch += 1;
        self.master = master;
        self.in_sync.extend(master);
        if master.is_some() {
            self.elected_quorum = self.quorum;
        }
        self.elections.push(ElectionSeen {
            at: now,
            epoch: self.epoch,
            master,
            planned: false,
            cause: None,
        });
    }

    /// Begins an epoch to which the master gave way.
    pub(crate) fn switch_over(&mut self, to: i64, now: Timestamp) {
        self.elect(Some(to), now);
        self.elections.last_mut().unwrap().planned = true;
    }

    pub(crate) fn forget(&mut self, id: i64) {
        assert!(!self.in_sync.contains(&id) && self.master != Some(id));
        assert!(self.members.remove(&id).is_some_and(|member| !member.alive));
    }

    /// What the controllers say.
    pub(crate) fn seen(&self, quorum: bool) -> SyncStateSeen {
        SyncStateSeen {
            quorum,
            master: self.master,
            epoch: self.epoch,
            in_sync: self.in_sync.clone(),
            set_epoch: self.epoch,
            members: self.members.clone(),
            elections: self.elections.clone(),
            ..SyncStateSeen::default()
        }
    }
}
