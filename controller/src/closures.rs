//! Masters that closed their connection to this controller before it came to lead.
//!
//! A closed connection starts the check of a master at once. Without this record, a master that dies together with
//! the leader, or while the leader's volume hangs, would be missed only after the whole detection time. So would one
//! that dies before its first heartbeat to a new leader.
//!
//! **Invariant:** a new detector learns only what a slow network could have brought it: the last heartbeat of the
//! present epoch's master, and the end of that connection.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rmq_controller_fsm::{
    Detector, State,
    detector::{ConnectionId, Heartbeat},
    settings_of,
};
use rmq_types::{BrokerName, MasterEpoch, Moment};

use crate::core::Lead;

/// After a longer time it may be this controller that is out of touch.
const AGE_MAX_MILLIS: u64 = 10_000;

#[derive(Debug)]
struct Last {
    epoch: MasterEpoch,
    received: Moment,
    heartbeat: Heartbeat,
    /// The other connection over which the same heartbeat came.
    twin: Option<ConnectionId>,
    closed_at: Option<Moment>,
}

impl Last {
    fn came_over(&self, connection: ConnectionId) -> bool {
        self.heartbeat.connection == connection || self.twin == Some(connection)
    }

    /// Reports the heartbeat and the end of its connection, unless another master has been elected since.
    fn replay(&self, now: Moment, state: &State, detector: &mut Detector) {
        let is_current = state.group(&self.heartbeat.group).is_some_and(|group| {
            group.epoch() == self.epoch && group.master() == Some(self.heartbeat.broker)
        });
        if is_current {
            detector.heartbeat(self.received, state, &self.heartbeat);
            detector.closed(now, state, self.heartbeat.connection);
        }
    }
}

/// The last heartbeat of each group's master. Only our brokers count: Java's are missed by their silence alone.
#[derive(Debug, Default)]
pub(crate) struct Closures(Mutex<BTreeMap<BrokerName, Last>>);

impl Closures {
    pub(crate) fn note(&self, received: Moment, state: &State, heartbeat: &Heartbeat) {
        let group = state.group(&heartbeat.group);
        let group = group.filter(|group| group.master() == Some(heartbeat.broker));
        let Some((group, new)) = group.zip(heartbeat.ours) else {
            return;
        };
        let mut all = self.0.lock();
        if let Some(last) = all.get_mut(&heartbeat.group)
            && let Some(old) = last.heartbeat.ours
            && old.incarnation == new.incarnation
            && old.sequence >= new.sequence
        {
            if old.sequence == new.sequence {
                last.twin = Some(heartbeat.connection);
            }
            return;
        }
        let last = Last {
            epoch: group.epoch(),
            received,
            heartbeat: heartbeat.clone(),
            twin: None,
            closed_at: None,
        };
        if all.insert(heartbeat.group.clone(), last).is_none() {
            all.retain(|name, _| state.group(name).is_some());
        }
    }

    /// The peer closed a connection. Returns the group whose master was last heard over it.
    pub(crate) fn closed(&self, now: Moment, connection: ConnectionId) -> Option<BrokerName> {
        let mut all = self.0.lock();
        let mut open = all.iter_mut().filter(|(_, last)| last.closed_at.is_none());
        let (name, last) = open.find(|(_, last)| last.came_over(connection))?;
        last.closed_at = Some(now);
        Some(name.clone())
    }

    /// Reports the recent closures to a new detector.
    pub(crate) fn replay(&self, now: Moment, state: &State, detector: &mut Detector) {
        let is_recent = |at| now.since(at) <= AGE_MAX_MILLIS;
        for last in self.0.lock().values() {
            if last.closed_at.is_some_and(is_recent) {
                last.replay(now, state, detector);
            }
        }
    }

    /// Reports a closure to a detector that has not heard this master yet, and so does not know its connection.
    pub(crate) fn replay_unheard(
        &self,
        now: Moment,
        state: &State,
        group: &BrokerName,
        lead: &mut Lead,
    ) {
        // An older heartbeat could revive a master that is already lost by its silence.
        let silence_max = settings_of(state).detect_millis;
        if let Some(last) = self.0.lock().get(group)
            && last.received <= lead.began
            && now.since(last.received) < silence_max
        {
            last.replay(now, state, &mut lead.detector);
        }
    }
}
