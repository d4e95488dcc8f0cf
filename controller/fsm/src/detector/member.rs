//! What the leader knows about each member from its newest heartbeat, and which members are alive.

use std::collections::BTreeMap;

use rmq_types::{BrokerId, Moment, member::MemberReport};

use super::{
    ConnectionId, Heartbeat, OurHeartbeat,
    phase::{Phase, Round},
    watch::Watch,
};
use crate::{command::ReplicaFacts, config::Settings, state::BrokerGroup};

/// A Java broker does not repeat the numbers of rounds, so its heartbeat is assumed to be at most this old on arrival.
const JAVA_REPORT_AGE_MAX_MILLIS: u64 = 2000;

/// The newest heartbeat of one broker.
#[derive(Clone, Debug)]
pub(super) struct Member {
    /// When this leader first heard the broker's current process.
    pub(super) first_heard_at: Moment,
    pub(super) heard_at: Moment,
    connection: ConnectionId,
    /// The broker's other connection, if a copy of the same heartbeat has arrived over it.
    second_connection: Option<ConnectionId>,
    /// The silence after which the broker no longer counts as alive.
    timeout_millis: u64,
    /// The epoch of the last entry of the broker's log.
    pub(super) epoch: i32,
    pub(super) max_offset: i64,
    priority: i32,
    /// The fields that Java brokers do not send.
    pub(super) ours: Option<OurHeartbeat>,
    /// False once the broker has said goodbye, or a connection of this heartbeat was closed.
    pub(super) connected: bool,
}

impl Member {
    /// The broker's report about its log and health. Java brokers send none.
    pub(super) fn report(&self) -> Option<MemberReport> {
        self.ours.map(|ours| ours.member)
    }

    pub(super) fn is_alive(&self, now: Moment) -> bool {
        self.connected && now <= self.heard_at.plus_millis(self.timeout_millis)
    }

    fn incarnation(&self) -> Option<u64> {
        self.ours.map(|ours| ours.incarnation)
    }

    /// The heartbeat as an election sees it. It is `fresh` if it was sent after `round` began.
    fn facts(&self, round: Option<Round>) -> ReplicaFacts {
        let fresh = round.is_some_and(|round| match self.ours {
            Some(ours) => ours.round >= round.number,
            None => self.heard_at.since(round.began) >= JAVA_REPORT_AGE_MAX_MILLIS,
        });
        ReplicaFacts {
            member: self.report(),
            incarnation: self.incarnation(),
            epoch: self.epoch,
            max_offset: self.max_offset,
            priority: self.priority,
            fresh,
            may_lack: self.ours.is_some_and(|ours| ours.may_lack),
        }
    }
}

impl Watch {
    /// Records a heartbeat, unless the same or a newer one of that process has arrived before.
    pub(super) fn heartbeat(&mut self, now: Moment, settings: &Settings, heartbeat: &Heartbeat) {
        if let (Some(known), Some(new)) = (self.members.get_mut(&heartbeat.broker), heartbeat.ours)
            && let Some(old) = known.ours
            && old.incarnation == new.incarnation
            && old.sequence >= new.sequence
        {
            if old.sequence == new.sequence && known.connection != heartbeat.connection {
                known.second_connection = Some(heartbeat.connection);
            }
            return;
        }
        let timeout = heartbeat.timeout_millis;
        let timeout = timeout.unwrap_or(settings.replica_timeout_millis);
        let incarnation = heartbeat.ours.map(|ours| ours.incarnation);
        let known = self.members.get(&heartbeat.broker);
        let same_process = known.filter(|known| known.incarnation() == incarnation);
        let member = Member {
            first_heard_at: same_process.map_or(now, |known| known.first_heard_at),
            heard_at: now,
            connection: heartbeat.connection,
            second_connection: None,
            timeout_millis: timeout.clamp(100, 120_000),
            epoch: heartbeat.epoch,
            max_offset: heartbeat.max_offset,
            priority: heartbeat.priority,
            ours: heartbeat.ours,
            connected: !heartbeat.ours.is_some_and(|ours| ours.member.leaving),
        };
        self.members.insert(heartbeat.broker, member);
        if Some(heartbeat.broker) == self.epoch.master {
            self.master_heard(now, settings, heartbeat);
        }
    }

    /// Marks the member whose newest heartbeat came over `connection` as disconnected. If that is the master, the
    /// leader begins to check whether it is gone.
    pub(super) fn closed(&mut self, now: Moment, connection: ConnectionId) {
        let used_it = |member: &Member| {
            member.connection == connection || member.second_connection == Some(connection)
        };
        let mut members = self.members.iter_mut();
        let Some((id, member)) = members.find(|(_, it)| it.connected && used_it(it)) else {
            return;
        };
        member.connected = false;
        // The loss of a Java master is noticed by its silence alone.
        if Some(*id) == self.epoch.master && member.ours.is_some() && self.epoch.phase.is_holding()
        {
            self.epoch.phase = Phase::Closing { since: now };
        }
    }

    /// The newest heartbeat of the epoch's master.
    pub(super) fn master_member(&self) -> Option<&Member> {
        self.members.get(&self.epoch.master?)
    }

    /// The registered members that are alive, each with the facts of its newest heartbeat.
    pub(super) fn alive(
        &self,
        now: Moment,
        group: &BrokerGroup,
    ) -> BTreeMap<BrokerId, ReplicaFacts> {
        let round = self.epoch.phase.round().filter(|round| !round.is_early);
        // The report of a process that has lost its id says nothing about the id's new holder.
        let holds_id = |id: &BrokerId, member: &Member| {
            group.replicas().get(id).is_some_and(|replica| {
                let holder = replica.holder;
                holder.is_none_or(|holder| Some(holder.incarnation) == member.incarnation())
            })
        };
        self.members
            .iter()
            .filter(|(id, member)| member.is_alive(now) && holds_id(id, member))
            .map(|(id, member)| (*id, member.facts(round)))
            .collect()
    }
}
