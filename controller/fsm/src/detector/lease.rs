//! The master's lease: when the leader renews it, and when the leader gives the master up instead.
//!
//! **Invariant:** no lease is granted while the master is being released or is lost. [`Lease::granted_until`] is never
//! before the end of a lease that a controller has granted to the epoch's master.

use rmq_types::{Moment, member::Continuity};

use super::{
    Heartbeat, LostReason, OurHeartbeat,
    phase::{Loss, Phase},
    watch::{Step, Watch},
};
use crate::{config::Settings, state::BrokerGroup};

/// A master whose switchover has not led to an election after this time gets leases again.
const RELEASE_MAX_MILLIS: u64 = 10_000;

/// The leases of the master of one epoch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lease {
    /// The moment from which the master's silence is counted.
    pub(super) heard_at: Moment,
    /// When the last lease ends that this leader or an earlier one may have granted.
    pub(super) granted_until: Moment,
    /// The only process that gets leases in this epoch: the one that was elected, or else the first one heard.
    pub(super) incarnation: Option<u64>,
}

impl Lease {
    /// Counts silence from before this controller became leader at `now`: it last heard the master at `at`. Only so
    /// much counts that a lease which the previous leader granted at `now` still ends well before an election.
    pub(super) fn heard_before(&mut self, now: Moment, at: Moment, settings: &Settings) {
        let silent = now.since(at);
        // After a longer silence it may be this controller that was out of touch.
        if silent < settings.lease_millis {
            let counted = silent.min(settings.spare_millis());
            self.heard_at = Moment::from_millis(now.millis().saturating_sub(counted));
        }
    }

    /// Whether the master has been silent for the whole detection time, and its lease is over. The lease can be the
    /// longer of the two if the settings were changed after it was granted.
    pub(super) fn is_silent(&self, now: Moment, settings: &Settings) -> bool {
        let detected = self.heard_at.plus_millis(settings.detect_millis);
        now > detected.max(self.granted_until)
    }
}

/// A heartbeat's evidence that the epoch of its master is over.
#[derive(Clone, Copy)]
struct Ending {
    reason: LostReason,
    /// False if the heartbeat may come from a copy of the master's volume, while the real master still runs.
    proves_stop: bool,
}

impl Watch {
    /// Whether no master can use a lease of the controllers any more.
    pub(super) fn is_lease_over(&self, now: Moment) -> bool {
        self.epoch.master.is_none()
            || self.epoch.phase.has_master_stopped()
            || now > self.epoch.lease.granted_until
    }

    /// Whether the leader has given up the master that the replicated state names.
    pub(super) fn is_master_lost(&self, group: &BrokerGroup) -> bool {
        self.epoch.is_current(group) && self.epoch.phase.is_lost()
    }

    /// Handles a new heartbeat from the master's broker id.
    pub(super) fn master_heard(&mut self, now: Moment, settings: &Settings, heartbeat: &Heartbeat) {
        let ending = heartbeat.ours.and_then(|ours| {
            self.note_master_report(&ours);
            self.ending(&ours, heartbeat.epoch)
        });
        let lease = self.epoch.lease;
        match (&mut self.epoch.phase, ending) {
            (Phase::Lost(loss), _) => loss.has_stopped |= ending.is_some_and(|it| it.proves_stop),
            (_, Some(ending)) => {
                let is_elected = heartbeat.ours.map(|ours| ours.incarnation) == lease.incarnation;
                if ending.reason == LostReason::Restarted && is_elected {
                    self.declined_at = Some(now);
                }
                self.epoch.phase = Phase::Lost(Loss {
                    has_stopped: ending.proves_stop,
                    ..Loss::new(now, ending.reason)
                });
            }
            // The verdict must not depend on whether a tick or this late heartbeat comes first.
            (_, None) if lease.is_silent(now, settings) => self.lose(now, LostReason::Silence),
            (phase, None) => {
                if matches!(phase, Phase::Closing { .. }) {
                    *phase = Phase::Holding;
                }
                self.epoch.lease.heard_at = now;
            }
        }
    }

    fn note_master_report(&mut self, ours: &OurHeartbeat) {
        let epoch = &mut self.epoch;
        epoch.lease.incarnation.get_or_insert(ours.incarnation);
        if let Some(led) = ours.member.led.filter(|led| led.epoch == epoch.number) {
            epoch.confirmed = epoch.confirmed.max(led.confirmed);
        }
    }

    /// Whether a heartbeat from the master's broker id ends the epoch. `log_epoch` is the last epoch in the sender's log.
    fn ending(&self, ours: &OurHeartbeat, log_epoch: i32) -> Option<Ending> {
        let epoch = self.epoch.number;
        let report = ours.member;
        let is_same_process = self.epoch.lease.incarnation == Some(ours.incarnation);
        let reason = if !is_same_process || ours.declined == Some(epoch) {
            LostReason::Restarted
        } else if report.leaving {
            LostReason::Goodbye
        } else if report.fenced == epoch {
            LostReason::Fenced
        } else {
            return None;
        };
        // A process at another address, or a new one that lacks the epoch, may run on a copy of the volume,
        // beside the one that has the lease.
        let lacks_epoch = !is_same_process && log_epoch < epoch.get();
        let may_be_copy = lacks_epoch || report.continuity == Continuity::Moved;
        Some(Ending {
            reason,
            proves_stop: !may_be_copy,
        })
    }

    /// Grants a lease for a heartbeat that arrived at `received`, if its sender is the master and may go on. Returns
    /// whether it did.
    pub(super) fn grant_lease(
        &mut self,
        received: Moment,
        group: &BrokerGroup,
        settings: &Settings,
        heartbeat: &Heartbeat,
    ) -> bool {
        let sender = heartbeat.ours.map(|ours| ours.incarnation);
        let is_granted = self.epoch.is_current(group)
            && self.epoch.master == Some(heartbeat.broker)
            && self.epoch.phase.grants_leases()
            && (sender.is_none() || sender == self.epoch.lease.incarnation);
        if is_granted {
            let lease = &mut self.epoch.lease;
            let until = received.plus_millis(settings.lease_millis);
            lease.granted_until = lease.granted_until.max(until);
        }
        is_granted
    }

    /// Gives the master up for the rest of its epoch.
    pub(super) fn lose(&mut self, now: Moment, reason: LostReason) {
        self.epoch.phase = Phase::Lost(Loss::new(now, reason));
        if let (Some(master), LostReason::Silence) = (self.epoch.master, reason) {
            self.members.remove(&master);
        }
    }

    /// Gives up a master that is silent or gone, and cancels a switchover that takes too long.
    pub(super) fn review_deadlines(&mut self, step: &Step<'_>) {
        let now = step.now;
        match self.epoch.phase {
            Phase::Unwatched | Phase::Vacant(_) | Phase::Lost(_) => {}
            _ if self.epoch.lease.is_silent(now, step.settings) => {
                self.lose(now, LostReason::Silence);
            }
            Phase::Closing { since } if self.is_gone(step, since) => {
                self.lose(now, LostReason::Closed);
            }
            Phase::Releasing(release) if now > release.since.plus_millis(RELEASE_MAX_MILLIS) => {
                self.cancel_release();
            }
            Phase::Holding | Phase::Closing { .. } | Phase::Releasing(_) => {}
        }
    }
}
