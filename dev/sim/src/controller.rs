//! A controller: the consensus, the state machine, and the detector while it leads. What the shell
//! of the real controller does, without its sockets.
//!
//! **Invariant:** a heartbeat is confirmed only by a round that began after its receipt; a detector
//! lives from the first applied entry of a term, or from the upgrade that follows it, until leadership ends.

use std::{collections::BTreeMap, rc::Rc};

use rmq_controller_fsm::{
    AckPolicy, ApplyBrokerId, Asked, Asking, BrokerGroup, Clean, CleanBrokerData, Command,
    Detector, ElectionPolicy, Enroll, Outcome, RESTART_WAIT_KEY, Refusal, RegisterBroker, State,
    Trigger, Unclean, apply,
    detector::{Action, ConnectionId, Heartbeat, LastHeard},
    settings_of,
};
use rmq_types::{BrokerId, Moment, member::Claim};

use crate::{
    Bug, Violation,
    checker::{Seen, Verdict, keeps_replaced_id},
    env::Env,
    message::{Event, Heard, Request, Response},
    net::{CONTROLLERS, Node, address_of, node_at},
    quorum::{Log, Quorum},
};

/// Shorter than the default, so that runs often see this wait end.
const RESTART_WAIT_MILLIS: u64 = 10_000;
/// How long a request for an election is tried.
const ASK_MILLIS: u64 = 8000;
const ASK_AGAIN_MILLIS: u64 = 20;
/// No broker waits longer for the response to a heartbeat.
const CONFIRM_MILLIS: u64 = 2000;

/// Who waits for a response.
#[derive(Clone, Copy, Debug)]
struct Caller {
    node: Node,
    call: u64,
}

/// A heartbeat that waits for a round of the consensus.
#[derive(Debug)]
struct Unconfirmed {
    heartbeat: Rc<Heartbeat>,
    received: Moment,
    round: u64,
    caller: Caller,
}

/// An election that somebody asked for.
#[derive(Clone, Copy, Debug)]
struct Wanted {
    trigger: Trigger,
    unclean: Unclean,
    until: u64,
    ask_at: u64,
}

/// What ends with a leadership.
#[derive(Debug)]
struct Leader {
    term: u64,
    detector: Detector,
    unconfirmed: Vec<Unconfirmed>,
    /// By the index of the proposal.
    callers: BTreeMap<usize, Caller>,
    wanted: Option<Wanted>,
    /// For a planted bug: the last heartbeat of each connection.
    last_heartbeats: BTreeMap<ConnectionId, Rc<Heartbeat>>,
}

#[derive(Debug)]
pub(crate) struct Controller {
    node: Node,
    pub(crate) up: bool,
    pub(crate) quorum: Quorum,
    pub(crate) state: State,
    applied: usize,
    heard: LastHeard,
    leader: Option<Leader>,
}

fn restart_wait() -> Command {
    let millis = RESTART_WAIT_MILLIS.to_string();
    Command::SetConfig([(RESTART_WAIT_KEY.to_owned(), millis)].into())
}

impl Controller {
    /// On an empty volume, with the configuration of its file already agreed on.
    pub(crate) fn new(node: Node, env: &Env) -> Self {
        let ack = match env.setup.ack {
            AckPolicy::Async => "Async".to_owned(),
            AckPolicy::AllInSync => "AllInSync".to_owned(),
            AckPolicy::Quorum(acks) => format!("Quorum:{acks}"),
        };
        let mut log = Log::default();
        let config = [("replicationAck".to_owned(), ack)];
        log.push(0, Some(Command::SetConfig(config.into())));
        log.push(0, Some(Command::Upgrade));
        log.push(0, Some(restart_wait()));
        Self::with_log(node, log)
    }

    /// On a volume that holds these committed entries.
    pub(crate) fn with_log(node: Node, log: Log) -> Self {
        Self {
            node,
            up: false,
            quorum: Quorum::new(node, log),
            state: State::default(),
            applied: 0,
            heard: LastHeard::default(),
            leader: None,
        }
    }

    pub(crate) fn start(&mut self, env: &mut Env) {
        if !self.up {
            self.up = true;
            self.quorum.restarted(env.now, &mut env.rng);
            self.heard = LastHeard::default();
        }
    }

    pub(crate) fn kill(&mut self) {
        self.up = false;
        self.leader = None;
    }

    pub(crate) fn detector(&self) -> Option<&Detector> {
        self.leader.as_ref().map(|leader| &leader.detector)
    }

    /// Somebody asks for an election. Only a leader listens.
    pub(crate) fn want(&mut self, env: &Env, trigger: Trigger, unclean: Unclean) {
        if let Some(leader) = &mut self.leader {
            leader.wanted.get_or_insert(Wanted {
                trigger,
                unclean,
                until: env.now + ASK_MILLIS,
                ask_at: env.now,
            });
        }
    }

    /// Somebody asks to forget these ids. Only a leader listens.
    pub(crate) fn forget(&mut self, env: &Env, ids: &[BrokerId]) {
        if let Some(leader) = &self.leader {
            let now = env.moment(self.node);
            let clean = CleanBrokerData {
                group: env.group.clone(),
                what: Clean::Ids(ids.iter().copied().collect()),
                alive: leader.detector.alive(now, &self.state, &env.group),
            };
            self.quorum.propose(Some(Command::CleanBrokerData(clean)));
        }
    }

    pub(crate) fn handle(&mut self, env: &mut Env, from: Node, event: Event) {
        match event {
            Event::Tick => self.look(env),
            Event::Quorum(message) => {
                let response = self.quorum.receive(env.now, from, message, &mut env.rng);
                if let Some(response) = response {
                    env.send(self.node, from, Event::Quorum(response));
                }
                self.apply_committed(env);
                self.confirm(env);
            }
            Event::Request(call, request) => {
                let caller = Caller { node: from, call };
                if let Some(response) = self.request(env, caller, request) {
                    env.send(self.node, from, Event::Response(call, response));
                }
            }
            Event::Closed(connection) => self.closed(env, connection),
            _ => {}
        }
        if let Some(message) = self.quorum.tick(env.now, &mut env.rng) {
            for to in (0..CONTROLLERS).filter(|to| *to != self.node) {
                env.send(self.node, to, Event::Quorum(message.clone()));
            }
        }
    }

    fn closed(&mut self, env: &Env, connection: ConnectionId) {
        let now = env.moment(self.node);
        let Some(leader) = &mut self.leader else {
            return;
        };
        if let Some(last) = leader.last_heartbeats.remove(&connection) {
            let mut goodbye = Heartbeat::clone(&last);
            if let Some(ours) = &mut goodbye.ours {
                ours.sequence += 1;
                ours.member.leaving = true;
            }
            leader.detector.heartbeat(now, &self.state, &goodbye);
        }
        leader.detector.closed(now, &self.state, connection);
    }

    /// The response, unless it comes later or never.
    fn request(&mut self, env: &mut Env, caller: Caller, request: Request) -> Option<Response> {
        let now = env.moment(self.node);
        if let Request::Heartbeat(heartbeat) = &request {
            self.heard.note(now, &self.state, heartbeat);
        }
        let Some(leader) = &mut self.leader else {
            let awaited = !matches!(request, Request::Heartbeat(_) | Request::WhoLeads);
            return awaited.then_some(Response::NotLeading);
        };
        let command = match request {
            Request::Heartbeat(heartbeat) => {
                self.heartbeat(env, caller, heartbeat);
                return None;
            }
            Request::WhoLeads => return Some(Response::Leading),
            Request::NextId => {
                return Some(Response::NextId(self.state.next_broker_id(&env.group)));
            }
            Request::Members => {
                let replicas = self.state.group(&env.group)?.replicas().iter();
                let present = replicas.filter(|(_, replica)| !replica.replaced);
                let members = present.map(|(id, replica)| (*id, replica.address.clone()));
                return Some(Response::Members(members.collect()));
            }
            Request::Elect(broker) => {
                self.want(env, Trigger::Broker(broker), Unclean::Forbidden);
                return None;
            }
            Request::ApplyId(broker, check_code) => Command::ApplyBrokerId(ApplyBrokerId {
                cluster: env.cluster.clone(),
                group: env.group.clone(),
                broker,
                check_code,
            }),
            Request::Alter(mut alter) => {
                alter.alive = leader.detector.eligible(now, &self.state, &env.group);
                Command::AlterSyncStateSet(*alter)
            }
            Request::Register(broker, claim) => {
                match self.registration(env, caller.node, broker, *claim)? {
                    Ok(command) => command,
                    Err(refusal) => return Some(refusal),
                }
            }
        };
        let index = self.quorum.propose(Some(command));
        self.leader.as_mut()?.callers.insert(index, caller);
        None
    }

    /// The command, or the refusal if another process holds the id.
    fn registration(
        &self,
        env: &Env,
        from: Node,
        broker: BrokerId,
        claim: Claim,
    ) -> Option<Result<Command, Response>> {
        let (detector, now) = (self.detector()?, env.moment(self.node));
        let master = self.state.group(&env.group).and_then(BrokerGroup::master);
        let alive = detector.alive(now, &self.state, &env.group);
        let registration = RegisterBroker {
            cluster: env.cluster.clone(),
            group: env.group.clone(),
            broker,
            address: address_of(from),
            master_alive: master.is_some_and(|master| alive.contains(&master)),
        };
        if Detector::is_displaced(&self.state, &registration, &claim) {
            return Some(Err(Response::Displaced));
        }
        let silence = detector.holder_silence(now, &self.state, &registration, &claim);
        let enroll = Command::Enroll(Enroll {
            registration,
            claim,
            at: env.wall(self.node),
        });
        Some(silence.map(Response::Contested).map_or(Ok(enroll), Err))
    }

    fn heartbeat(&mut self, env: &mut Env, caller: Caller, heartbeat: Rc<Heartbeat>) {
        let received = env.moment(self.node);
        let Some(leader) = &mut self.leader else {
            return;
        };
        leader.detector.heartbeat(received, &self.state, &heartbeat);
        if env.has(Bug::CloseMeansDeath) {
            let last = Rc::clone(&heartbeat);
            leader.last_heartbeats.insert(heartbeat.connection, last);
        }
        let awaited = |one: &Unconfirmed| received.since(one.received) < CONFIRM_MILLIS;
        leader.unconfirmed.retain(awaited);
        leader.unconfirmed.push(Unconfirmed {
            heartbeat,
            received,
            round: self.quorum.next_round(),
            caller,
        });
        self.look(env);
    }

    /// Responds to the heartbeats that a round has confirmed.
    fn confirm(&mut self, env: &mut Env) {
        let Some(leader) = &mut self.leader else {
            return;
        };
        let confirmed = self.quorum.confirmed_round();
        let due = leader
            .unconfirmed
            .partition_point(|one| one.round <= confirmed);
        for one in leader.unconfirmed.drain(..due) {
            let heartbeat = &one.heartbeat;
            let answer = leader
                .detector
                .confirm(one.received, &self.state, heartbeat);
            let view = self.state.view(&env.group);
            let response =
                match view.filter(|_| !leader.detector.must_register(&self.state, heartbeat)) {
                    Some(view) => Response::Heartbeat(Box::new(Heard {
                        sequence: heartbeat.ours.map_or(0, |ours| ours.sequence),
                        answer,
                        view,
                    })),
                    None => Response::Unknown,
                };
            let Caller { node, call } = one.caller;
            env.send(self.node, node, Event::Response(call, response));
        }
    }

    fn apply_committed(&mut self, env: &mut Env) {
        let (term, leads) = (self.quorum.term, self.quorum.leads());
        self.leader.take_if(|leader| !leads || leader.term != term);
        while self.applied < self.quorum.committed {
            let entry = self.quorum.log.get(self.applied).cloned();
            let entry = entry.expect("a committed entry is in the log");
            if let Some(command) = &entry.command {
                self.apply(env, command);
            }
            self.applied += 1;
            env.decided = env.decided.max(self.applied);
            let is_elected = leads && entry.term == term && self.leader.is_none();
            if is_elected && !self.state.is_upgraded() {
                self.quorum.propose(Some(Command::Upgrade));
                self.quorum.propose(Some(restart_wait()));
            } else if is_elected {
                let (settings, now) = (settings_of(&self.state), env.moment(self.node));
                self.leader = Some(Leader {
                    term,
                    detector: Detector::lead(settings, now, term, &self.state, &self.heard),
                    unconfirmed: Vec::new(),
                    callers: BTreeMap::new(),
                    wanted: None,
                    last_heartbeats: BTreeMap::new(),
                });
                env.narrate(format_args!("controller {} leads", self.node));
            }
        }
    }

    fn apply(&mut self, env: &mut Env, command: &Command) {
        let is_first = self.applied >= env.decided;
        let election = match command {
            Command::ElectMaster(election) if is_first => Some(election),
            _ => None,
        };
        let is_checked = election.is_some() || matches!(command, Command::AlterSyncStateSet(_));
        let before = self.state.group(&env.group).filter(|_| is_checked).cloned();
        let outcome = apply(&mut self.state, command);
        if is_first {
            self.state.check().expect("the state's rules hold");
            narrate(env, command, &outcome);
            if matches!(outcome, Outcome::SetAltered { .. }) {
                env.seen.push(Seen::SetChanged);
                let change = before.as_ref().zip(self.state.group(&env.group));
                if change.is_some_and(|(before, group)| keeps_replaced_id(before, group)) {
                    env.seen.push(Seen::Broken(Violation::ReplacedIdStays));
                }
            }
        }
        if let (Some(election), Some(before), Outcome::Elected { view, unclean }) =
            (election, &before, &outcome)
        {
            let forced = *unclean && !env.has(Bug::ElectOutsideSet);
            let verdict = Verdict::new(before, election, view, forced);
            env.seen.push(Seen::Elected(verdict));
        }
        let Some(leader) = &mut self.leader else {
            return;
        };
        match command {
            Command::ElectMaster(_) => leader.detector.decided(&env.group),
            Command::Settle(_) => leader.detector.settle_decided(&env.group),
            Command::CleanBrokerData(clean) if clean.what == Clean::GroupEvenAlive => {
                leader.detector.rebuild_decided(&env.group);
            }
            Command::SetConfig(_) => leader.detector.set_settings(settings_of(&self.state)),
            _ => {}
        }
        let response = match outcome {
            Outcome::Elected { view, .. } => {
                for node in view.members.values().filter_map(|address| node_at(address)) {
                    env.send(self.node, node, Event::ReportNow(0));
                }
                return;
            }
            Outcome::IdApplied { .. } => Response::IdApplied,
            Outcome::Registered(_) => Response::Registered,
            Outcome::SetAltered { view, .. } => Response::Altered(Box::new(view)),
            Outcome::Refused(Refusal::BrokerIdInvalid { .. }) => Response::IdTaken,
            Outcome::Refused(Refusal::NotRegistered) => Response::Disowned,
            _ => Response::Refused,
        };
        if let Some(Caller { node, call }) = leader.callers.remove(&self.applied) {
            env.send(self.node, node, Event::Response(call, response));
        }
    }

    /// Does what the detector finds due.
    fn look(&mut self, env: &mut Env) {
        self.ask(env);
        let Some(leader) = &mut self.leader else {
            return;
        };
        let (now, wall) = (env.moment(self.node), env.wall(self.node));
        for action in leader.detector.tick(now, wall, &self.state) {
            let command = match action {
                Action::AskReports { brokers, round, .. } => {
                    let group = self.state.group(&env.group);
                    let at = |id| node_at(&group?.replicas().get(id)?.address);
                    for node in brokers.iter().filter_map(at) {
                        env.send(self.node, node, Event::ReportNow(round));
                    }
                    continue;
                }
                Action::MasterLost { epoch, reason, .. } => {
                    env.narrate(format_args!("master of epoch {epoch} lost: {reason:?}"));
                    continue;
                }
                Action::Elect(mut election) => {
                    if env.has(Bug::ElectOutsideSet) {
                        election.policy.unclean = Unclean::Acknowledged;
                    } else if env.has(Bug::ResetSetOnElection) {
                        election.policy.ack = AckPolicy::Async;
                    } else if env.has(Bug::IgnoreLogStart) {
                        for facts in election.alive.values_mut() {
                            facts.priority = 0;
                        }
                    }
                    Command::ElectMaster(election)
                }
                Action::Settle(settle) => Command::Settle(settle),
                Action::Rebuild(clean) => Command::CleanBrokerData(clean),
                Action::Record(progress) => Command::Record(progress),
            };
            self.quorum.propose(Some(command));
        }
    }

    /// Asks the detector about the election that somebody wants, until it may be proposed.
    fn ask(&mut self, env: &Env) {
        let Some(leader) = &mut self.leader else {
            return;
        };
        let Some(mut wanted) = leader.wanted.take_if(|one| env.now >= one.ask_at) else {
            return;
        };
        wanted.ask_at = env.now + ASK_AGAIN_MILLIS;
        let asking = Asking {
            now: env.moment(self.node),
            wall: env.wall(self.node),
            group: &env.group,
            policy: ElectionPolicy {
                ack: env.setup.ack,
                unclean: wanted.unclean,
            },
        };
        match leader.detector.ask(asking, &self.state, wanted.trigger) {
            Asked::Wait(_) if env.now < wanted.until => leader.wanted = Some(wanted),
            Asked::Wait(_) => leader.detector.keep(&env.group),
            Asked::Refuse(_) => {}
            Asked::Propose(election) => {
                self.quorum.propose(Some(Command::ElectMaster(election)));
            }
        }
    }
}

fn narrate(env: &mut Env, command: &Command, outcome: &Outcome) {
    if env.story.is_none() {
        return;
    }
    match (command, outcome) {
        (
            Command::ElectMaster(election),
            Outcome::Elected { view, .. } | Outcome::MasterCleared(view),
        ) => {
            let master = view.master.as_ref().map(|master| master.broker.get());
            env.narrate(format_args!(
                "epoch {}: master {master:?}, set {:?}, unclean {}; {:?}, {:?}, {:?}",
                view.epoch,
                view.set,
                view.unclean,
                election.trigger,
                election.standing,
                election.guard
            ));
            for (id, facts) in &election.alive {
                let report = facts.member.unwrap_or_default();
                env.narrate(format_args!(
                    "    id {id}: epoch {}, end {}, fresh {}, may lack {}, {:?}, fenced {}",
                    facts.epoch,
                    facts.max_offset,
                    facts.fresh,
                    facts.may_lack,
                    report.continuity,
                    report.fenced
                ));
            }
        }
        (
            Command::Enroll(Enroll {
                registration,
                claim,
                ..
            }),
            _,
        ) => env.narrate(format_args!(
            "{} enrolls as id {} with epoch {}, serving {}: code {}",
            registration.address,
            registration.broker,
            claim.epoch,
            claim.serving.is_some(),
            outcome.code()
        )),
        (_, Outcome::SetAltered { view, .. }) => env.narrate(format_args!("set {:?}", view.set)),
        (_, Outcome::Cleaned) => env.narrate(format_args!("{command:?}")),
        (_, Outcome::Settled) => env.narrate(format_args!("settled")),
        _ => {}
    }
}
