//! What a broker and the controllers tell each other once it has joined.
//!
//! **Invariant:** the epochs of the view never go back, and a heartbeat is stamped before it is sent.

use std::{collections::BTreeSet, rc::Rc};

use rmq_controller_fsm::{
    AlterSyncStateSet, GroupView,
    detector::{ConnectionId, Heartbeat, OurHeartbeat},
};
use rmq_types::{
    BrokerId, MasterEpoch, SyncStateSetEpoch,
    member::{Continuity, MemberReport},
};

use super::{Broker, CALL_MILLIS, LEASE_MILLIS, Role, Stopping, join::Joining};
use crate::{
    Bug,
    env::Env,
    message::{Event, Heard, Request, Response},
    net::Node,
    volume::offset_of,
};

/// Heartbeats leave with the first tick after this, so about every 500 ms.
const BEAT_MILLIS: u64 = 450;
/// How long the response to a heartbeat counts.
const BEAT_RESPONSE_MILLIS: u64 = 2000;
const MEMBERS_MILLIS: u64 = 5000;
const ELECT_MILLIS: u64 = 500;
/// The fence of a master that the controllers replace.
const RELEASE_MILLIS: u64 = 1000;

/// A set that the controllers were asked for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Proposal {
    call: u64,
    until: u64,
    epoch: MasterEpoch,
    set_epoch: SyncStateSetEpoch,
}

/// The call of a heartbeat is the time of its sending, told from other calls by this bit.
const BEAT_CALL: u64 = 1 << 63;

impl Broker {
    pub(super) fn beat(&mut self, env: &mut Env) {
        self.beat_at = env.now + BEAT_MILLIS;
        let Some(broker) = self.id else {
            return;
        };
        self.sequence += 1;
        let now = env.moment(self.node);
        let stamp = match &mut self.role {
            Role::Master(master) => {
                let mark = master.confirmed_mark();
                self.membership.confirmed(master.epoch(), mark);
                self.membership.learned(master.epoch(), master.set_epoch());
                Some(master.heartbeat(now, self.sequence))
            }
            Role::Nobody | Role::Replica(_) => None,
        };
        let start = self.volume.start();
        let mut end = self.membership.end_in_group(self.volume.end()).get() as i64;
        let mut settled = stamp.and_then(|stamp| stamp.settled);
        let mut report = MemberReport {
            storage_failed: self.membership_failed || self.volume.read_only || self.hands_over,
            damaged: self.damage.range(start..).next().is_some(),
            start: (end > 0).then_some(offset_of(start).get()),
            expected: env.setup.members as u32,
            health: self.health_report(env),
            ..self.membership.report(now, self.volume.end())
        };
        match env.bug {
            Some(Bug::FirstElectionDoesNotWait) => report.expected = 0,
            Some(Bug::TrustShortLog) => report.continuity = Continuity::Unbroken,
            Some(Bug::ReportFenceOnly) => report.fenced = self.pretended_fence,
            Some(Bug::EmptyLogIsWitness) => end = end.max(1),
            Some(Bug::HideKnownDecisions) => (report.known, settled) = Default::default(),
            _ => {}
        }
        let ours = OurHeartbeat {
            incarnation: self.incarnation,
            sequence: self.sequence,
            round: self.round,
            // A fence waits for the appends that are under way.
            fenced: stamp.is_some_and(|stamp| stamp.fenced) && !self.is_hung(env),
            settled,
            declined: self.declined,
            may_lack: self.may_lack && !env.has(Bug::TrustShortLog),
            member: Some(report),
        };
        for (controller, connection) in self.connections.into_iter().enumerate() {
            let heartbeat = Request::Heartbeat(Rc::new(Heartbeat {
                group: env.group.clone(),
                broker,
                connection: ConnectionId(connection),
                epoch: self.stored_epoch().unwrap_or_default().get(),
                max_offset: end,
                priority: 0,
                timeout_millis: Some(3000),
                ours: Some(ours),
            }));
            let request = Event::Request(BEAT_CALL | env.now, heartbeat);
            env.send(self.node, controller, request);
        }
    }

    pub(super) fn response(&mut self, env: &mut Env, from: Node, call: u64, response: Response) {
        let is_beat = call & BEAT_CALL != 0;
        let sent = call & !BEAT_CALL;
        if is_beat && (env.now > sent + BEAT_RESPONSE_MILLIS || sent < self.started_at) {
            return;
        }
        match &self.joining {
            Some(joining) if joining.call == call => self.join(env, from, &response),
            Some(_) if is_beat || self.proposal.is_some_and(|one| one.call == call) => {
                self.unread.push((from, call, response));
            }
            Some(_) => {}
            None => self.take_response(env, from, call, response),
        }
    }

    pub(super) fn take_response(
        &mut self,
        env: &mut Env,
        from: Node,
        call: u64,
        response: Response,
    ) {
        match response {
            Response::Heartbeat(heard) => self.take_beat(env, from, *heard),
            Response::Unknown => {
                self.leader = None;
                self.joining.get_or_insert_with(Joining::default);
            }
            Response::Members(members) => {
                let registered = members.keys().copied().collect();
                self.membership.set_members(members.clone());
                self.members = members;
                if let Some(master) = self.master() {
                    master.registered(registered);
                }
            }
            response => {
                let Some(proposal) = self.proposal.take_if(|one| one.call == call) else {
                    return;
                };
                let now = env.moment(self.node);
                match (
                    self.master().filter(|one| one.epoch() == proposal.epoch),
                    response,
                ) {
                    (Some(master), Response::Altered(view)) => {
                        master.set_altered(view.set, view.set_epoch);
                    }
                    (Some(master), _) => master.set_refused(now, proposal.set_epoch),
                    (None, _) => {}
                }
                self.acknowledge(env);
            }
        }
    }

    fn take_beat(&mut self, env: &mut Env, leader: Node, mut heard: Heard) {
        self.leader = Some(leader);
        self.round = self.round.max(heard.answer.round);
        if let Some(directive) = &mut heard.answer.directive
            && env.has(Bug::ReportFenceOnly)
        {
            let fence = directive.fence.take().unwrap_or_default();
            self.pretended_fence = self.pretended_fence.max(fence);
        }
        let directive = heard.answer.directive;
        let rebuilding = directive.is_some_and(|directive| directive.rebuilding);
        if rebuilding
            && env.now >= self.joined_at + ELECT_MILLIS
            && self.claim(env).serving.is_some()
        {
            self.joining.get_or_insert_with(Joining::default);
        }
        if let Some(Stopping::Goodbye(until)) = &mut self.stopping {
            *until = (*until).min(env.now + 100);
        }
        let stands = heard.view.epoch == MasterEpoch::default() && env.now >= self.elect_at;
        if let Some(me) = self.id.filter(|_| stands) {
            self.elect_at = env.now + ELECT_MILLIS;
            env.send(self.node, leader, Event::Request(0, Request::Elect(me)));
        }
        let empty = self.volume.log.is_empty();
        let was_foreign = self.membership.is_foreign();
        self.membership.directed(heard.sequence, directive, empty);
        if was_foreign && !self.membership.is_foreign() {
            self.view = None;
        }
        if !rebuilding {
            self.take_view(env, heard);
        }
        self.acknowledge(env);
        self.look(env);
    }

    fn take_view(&mut self, env: &Env, heard: Heard) {
        let Heard {
            sequence,
            answer,
            view,
        } = heard;
        let now = env.moment(self.node);
        self.membership.learned(view.epoch, view.set_epoch);
        let named = view.master.as_ref().map(|master| master.broker) == self.id;
        if let Role::Master(master) = &mut self.role {
            let lease = if env.has(Bug::NoLeaseCheck) {
                1_000_000
            } else {
                LEASE_MILLIS
            };
            master.heartbeat_answered(sequence, view.epoch, answer.lease.then_some(lease));
            if view.set_epoch != master.set_epoch() {
                master.set_learned(view.epoch, view.set.clone(), view.set_epoch);
            }
            if named && !answer.lease && !master.is_deposed() {
                // The controllers want another master. A fence that is refused leaves an earlier one up.
                if master
                    .fence(now, "release", view.epoch, RELEASE_MILLIS)
                    .is_ok()
                {
                    self.beat_at = self.beat_at.min(env.now + 20);
                }
            }
        }
        if self
            .view
            .as_ref()
            .is_none_or(|(known, _)| gives_way(known, &view))
        {
            self.view = Some((view, answer.directive.and_then(|one| one.elected)));
        }
    }

    pub(super) fn ask_members(&mut self, env: &mut Env) {
        let due = self.joining.is_none() && env.now >= self.members_at;
        if let Some(leader) = self.leader.filter(|_| due) {
            self.members_at = env.now + MEMBERS_MILLIS;
            env.send(self.node, leader, Event::Request(0, Request::Members));
        }
    }

    pub(super) fn propose(
        &mut self,
        env: &mut Env,
        set: BTreeSet<BrokerId>,
        set_epoch: SyncStateSetEpoch,
        renew: bool,
    ) {
        let (now, epoch) = (env.moment(self.node), self.known_epoch());
        let Role::Master(machine) = &mut self.role else {
            return;
        };
        let (Some(leader), Some(master)) = (self.leader, self.id) else {
            return machine.set_refused(now, set_epoch);
        };
        if env.has(Bug::AckBeforeSetChange) {
            machine.set_altered(set.clone(), SyncStateSetEpoch::new(set_epoch.get() + 1));
        }
        let call = env.number();
        self.proposal = Some(Proposal {
            call,
            until: env.now + CALL_MILLIS,
            epoch,
            set_epoch,
        });
        let alter = Request::Alter(Box::new(AlterSyncStateSet {
            group: env.group.clone(),
            master,
            master_epoch: epoch,
            set,
            set_epoch,
            renew,
            alive: BTreeSet::new(),
        }));
        env.send(self.node, leader, Event::Request(call, alter));
    }

    /// Gives up waiting for the response to a proposal.
    pub(super) fn expire_proposal(&mut self, env: &Env) {
        let now = env.moment(self.node);
        if let Some(proposal) = self.proposal.take_if(|one| env.now > one.until)
            && let Some(master) = self.master().filter(|one| one.epoch() == proposal.epoch)
        {
            master.set_unknown(now, proposal.set_epoch);
        }
    }
}

fn gives_way(known: &GroupView, told: &GroupView) -> bool {
    let epochs = |view: &GroupView| (view.epoch, view.set_epoch);
    let moved = told.master.is_some() && told.master != known.master;
    epochs(known) < epochs(told) || (epochs(known) == epochs(told) && moved)
}
