//! The events of a master's machine: its links to replicas, its timers and its shutdown.
//!
//! A method here returns `None`, or does nothing, on a broker that is not master.

use std::{collections::BTreeSet, sync::Arc};

use rmq_replica::{Epochs, LinkId, LinkRefused, Master, MasterAction, ReplicaHandshake, Transfer};
use rmq_store::LogBounds;
use rmq_types::{BrokerId, CommitLogOffset, MasterEpoch, Moment};

use super::{Proposal, Signal};
use crate::shared::{Replication, Shared};

/// What a master responds to a replica whose handshake it has accepted.
#[derive(Debug)]
pub(crate) struct Welcome {
    /// Where each epoch begins in the master's log.
    pub(crate) epochs: Epochs,
    pub(crate) log_end: CommitLogOffset,
    /// The replica is in the SyncStateSet already.
    pub(crate) is_in_set: bool,
}

/// What a link to a replica sends next.
#[derive(Debug)]
pub(crate) struct NextTransfer {
    /// The part of the log to send now, if there is one.
    pub(crate) transfer: Option<Transfer>,
    /// When to ask again if neither an append nor an acknowledgement comes first.
    pub(crate) due: Moment,
}

/// Tells a master's machine where the log begins and ends.
pub(super) fn note_bounds(master: &mut Master, bounds: LogBounds) {
    master.log(bounds.min, bounds.last_file, bounds.end);
}

impl Replication {
    /// The epoch that this broker leads.
    pub(crate) fn led_epoch(&self) -> Option<MasterEpoch> {
        self.state().member.master().map(Master::epoch)
    }

    /// The role generation of this master and the epochs of its log, read at one moment.
    pub(crate) fn led_epochs(&self) -> Option<(u64, Epochs)> {
        let member = &self.state().member;
        Some((self.term(), member.master()?.epochs().clone()))
    }

    /// The other members of this master's SyncStateSet, which are those that can be elected after it.
    pub(crate) fn successors(&self) -> Option<BTreeSet<BrokerId>> {
        let member = &self.state().member;
        let mut set = member.master()?.set().clone();
        set.retain(|id| Some(*id) != member.id());
        Some(set)
    }

    /// The offset up to which every later master will hold this master's log, even if sends wait for no replica.
    pub(crate) fn settled_offset(&self) -> Option<u64> {
        self.update_master(|master, _| master.confirmed_mark().offset)
    }

    /// Takes the handshake of a replica, and closes that replica's earlier link.
    pub(crate) fn replica_linked(
        &self,
        bounds: LogBounds,
        link: LinkId,
        handshake: ReplicaHandshake,
    ) -> Option<Result<Welcome, LinkRefused>> {
        let (linked, welcome) = self.update_master(|master, now| {
            note_bounds(master, bounds);
            let linked = master.linked(now, link, handshake);
            let welcome = Welcome {
                epochs: master.epochs().clone(),
                log_end: master.log_end(),
                is_in_set: master.set().contains(&handshake.broker),
            };
            (linked, welcome)
        })?;
        if let Ok(Some(earlier)) = linked {
            self.close_link(earlier);
        }
        Some(linked.map(|_| welcome))
    }

    /// Takes a replica's report that it holds the log up to `offset`.
    pub(crate) fn replica_acknowledged(
        &self,
        link: LinkId,
        offset: CommitLogOffset,
    ) -> Option<Result<(), LinkRefused>> {
        self.update_master(|master, now| master.acked(now, link, offset))
    }

    /// Records that a link to a replica has ended.
    pub(crate) fn replica_unlinked(&self, link: LinkId) {
        self.update_master(|master, now| master.unlinked(now, link));
        self.signal(Signal::Pass);
    }

    /// What to send over `link` while the log has these bounds.
    pub(crate) fn next_transfer(
        &self,
        bounds: LogBounds,
        link: LinkId,
    ) -> Option<Result<NextTransfer, LinkRefused>> {
        self.update_master(|master, now| {
            note_bounds(master, bounds);
            master.note_forming_batch(bounds.forming_batch);
            let transfer = master.next_transfer(now, link)?;
            let due = master.transfer_due(now, link);
            Ok(NextTransfer { transfer, due })
        })
    }

    /// Closes this master's silent links, and proposes the changes of its SyncStateSet that are due.
    pub(crate) fn tick_master(&self) {
        let due = self.update_master(|master, now| (master.epoch(), master.tick(now)));
        let Some((master_epoch, actions)) = due else {
            return;
        };
        for action in actions {
            match action {
                MasterAction::Close(link) => self.close_link(link),
                MasterAction::LearnSet => self.signal(Signal::Members),
                MasterAction::ProposeSet {
                    set,
                    set_epoch,
                    renew,
                } => {
                    self.state().proposal = Some(Proposal {
                        master_epoch,
                        set,
                        set_epoch,
                        renew,
                    });
                    self.signal(Signal::Proposal);
                }
            }
        }
    }

    /// Gives this master the acknowledgement rule and `minInSyncReplicas` of the current settings. Only the replication
    /// thread calls this, so that a change cannot fall into a promotion and be lost.
    pub(crate) fn apply_settings(&self, shared: &Arc<Shared>) {
        let options = self.options.master_now(&shared.settings.get());
        let require = |master: &mut Master, _| master.require(options.rule, options.min_in_sync);
        if self.update_master(require) == Some(true) {
            self.release_on_worker(shared);
            self.signal(Signal::Heartbeat);
        }
    }

    /// Tells this master that its shutdown has begun, so that it admits a successor to its set as soon as it can.
    pub(crate) fn begin_stop(&self) {
        self.update_master(|master, _| master.begin_stop());
    }

    /// Whether this stopping master should go on serving, because no replica could take over yet but one soon may.
    pub(crate) fn awaits_successor(&self) -> bool {
        self.update_master(|master, now| master.awaits_successor(now)) == Some(true)
    }

    /// Makes this stopping master send the rest of its log at once, instead of waiting for a fuller batch.
    pub(crate) fn stop_batching(&self) {
        self.update_master(|master, _| master.stop_batching());
        self.grown().ring();
    }

    /// Whether this stopping master, which accepts no more writes, still waits for a replica to copy its whole log.
    pub(crate) fn awaits_hand_over(&self) -> bool {
        self.update_master(|master, now| master.awaits_hand_over(now)) == Some(true)
    }
}
