//! Carries heartbeats, their responses and proposals between a broker and the controllers.

use std::{collections::BTreeSet, rc::Rc};

use rmq_controller_fsm::{
    AckPolicy, AlterSyncStateSet,
    detector::{ConnectionId, Heartbeat, OurHeartbeat},
};
use rmq_replica::{AckRule, Report, Surroundings, View};
use rmq_types::{
    BrokerId, CommitLogOffset, MasterEpoch, SyncStateSetEpoch,
    member::{Continuity, GroupVersion},
};

use super::{Broker, CALL_MILLIS, LEASE_MILLIS, join::Joining};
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
        let around = Surroundings {
            log_start: offset_of(self.volume.start()),
            log_end: self.volume.end(),
            has_storage_failed: self.volume.read_only || self.hands_over,
            is_damaged: self.damage.range(self.volume.start()..).next().is_some(),
            expected_members: env.setup.members as u32,
            may_be_restored: false,
            moves_when_slow: true,
        };
        let Some(mut report) = self.member.heartbeat(env.moment(self.node), around) else {
            return;
        };
        self.falsify(env, &mut report);
        let ours = OurHeartbeat {
            incarnation: report.incarnation,
            sequence: report.sequence,
            round: report.round,
            fenced: report.fenced,
            settled: report.settled,
            declined: report.declined,
            may_lack: report.may_lack,
            member: report.member,
        };
        for (controller, connection) in self.connections.into_iter().enumerate() {
            let heartbeat = Request::Heartbeat(Rc::new(Heartbeat {
                group: env.group.clone(),
                broker: report.id,
                connection: ConnectionId(connection),
                epoch: report.epoch.get(),
                max_offset: report.end.get() as i64,
                priority: 0,
                timeout_millis: Some(3000),
                ours: Some(ours),
            }));
            let request = Event::Request(BEAT_CALL | env.now, heartbeat);
            env.send(self.node, controller, request);
        }
    }

    /// Changes a heartbeat as the planted bug would.
    fn falsify(&self, env: &Env, report: &mut Report) {
        match env.bug {
            Some(Bug::FirstElectionDoesNotWait) => report.member.expected = 0,
            Some(Bug::TrustShortLog) => {
                report.member.continuity = Continuity::Unbroken;
                report.may_lack = false;
            }
            Some(Bug::ReportFenceOnly) => report.member.fenced = self.pretended_fence,
            Some(Bug::EmptyLogIsWitness) => report.end = report.end.max(CommitLogOffset::new(1)),
            Some(Bug::HideKnownDecisions) => {
                report.member.known = GroupVersion::default();
                report.settled = None;
            }
            Some(Bug::NoHealthReports) => report.member.health = None,
            _ => {}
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
            Response::Members(members) => self.member.set_members(members),
            response => {
                let Some(proposal) = self.proposal.take_if(|one| one.call == call) else {
                    return;
                };
                let now = env.moment(self.node);
                match (
                    self.member
                        .master_mut()
                        .filter(|one| one.epoch() == proposal.epoch),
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
        if env.has(Bug::ReportFenceOnly) {
            let fence = heard.answer.directive.fence.take().unwrap_or_default();
            self.pretended_fence = self.pretended_fence.max(fence);
        }
        if heard.answer.directive.rebuilding
            && env.now >= self.joined_at + ELECT_MILLIS
            && self.member.claim(env.moment(self.node)).serving.is_some()
        {
            self.joining.get_or_insert_with(Joining::default);
        }
        let stands = heard.view.epoch == MasterEpoch::default() && env.now >= self.elect_at;
        if let Some(me) = self.member.id().filter(|_| stands) {
            self.elect_at = env.now + ELECT_MILLIS;
            env.send(self.node, leader, Event::Request(0, Request::Elect(me)));
        }
        let now = env.moment(self.node);
        let is_log_empty = self.volume.log.is_empty();
        let must_give_way = self.member.heard(now, translate(env, heard), is_log_empty);
        // A fence that is refused leaves an earlier one up.
        if let Some(epoch) = must_give_way
            && self.member.fence(now, "release", epoch, RELEASE_MILLIS) == Some(Ok(()))
        {
            self.is_fencing = true;
            self.beat_at = self.beat_at.min(env.now + 20);
        }
        self.acknowledge(env);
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
        let now = env.moment(self.node);
        let epoch = self.member.epoch();
        let id = self.member.id();
        let Some(machine) = self.member.master_mut() else {
            return;
        };
        let (Some(leader), Some(master)) = (self.leader, id) else {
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
            && let Some(master) = self
                .member
                .master_mut()
                .filter(|one| one.epoch() == proposal.epoch)
        {
            master.set_unknown(now, proposal.set_epoch);
        }
    }
}

/// A controller's response, as the broker reads it from the wire.
fn translate(env: &Env, heard: Heard) -> rmq_replica::Heard {
    let Heard {
        sequence,
        answer,
        view,
    } = heard;
    let lease_millis = if env.has(Bug::NoLeaseCheck) {
        1_000_000
    } else {
        LEASE_MILLIS
    };
    rmq_replica::Heard {
        sequence,
        lease_millis: answer.lease.then_some(lease_millis),
        lease_length: Some(LEASE_MILLIS),
        directive: Some(answer.directive),
        round: answer.round,
        view: View {
            epoch: view.epoch,
            master: view.master.map(|master| (master.broker, master.address)),
            set: view.set,
            set_epoch: view.set_epoch,
            rule: match view.ack {
                AckPolicy::Async => AckRule::Async,
                AckPolicy::Quorum(acks) => AckRule::Quorum(acks),
                AckPolicy::AllInSync => AckRule::AllInSync,
            },
            unclean: view.unclean,
            elected: answer.directive.elected,
        },
        java: false,
    }
}
