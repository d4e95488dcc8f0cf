//! Who is alive, and whether a master still has the right to take writes, as the leader sees it.
//!
//! Not replicated: a new leader makes a new [`Detector`], whose timers begin then, or a little earlier
//! for a master that this controller itself heard until then ([`LastHeard`]). A change of leader can
//! therefore delay an election and never hastens one: whoever judges has listened for a whole detection
//! time.
//!
//! **Invariant:** a member counts as an elector only if the old master can acknowledge nothing more with its
//! help. Either the member has fenced the epoch, or it is Java's and reported after the master's lease ended:
//! the lease ran out, or the master said goodbye, was restarted or said that it is fenced. From the moment a
//! master is judged lost, no heartbeat of its epoch is confirmed. A closed connection proves nothing, because
//! a proxy can close it while both ends live: it only starts a check. Only milliseconds of this process' own
//! clock are compared; a lease counts from a heartbeat's *sending*, which is before its receipt here.
//!
//! # How a shell drives it
//!
//! - For each heartbeat, whoever leads: [`LastHeard::note`], for brokers send theirs to every controller.
//! - On becoming leader, once the first entry of the term is applied and [`State::is_upgraded`]: [`Detector::lead`].
//!   Earlier leaders' proposals are by then in the state or lost.
//! - For each heartbeat: [`Detector::heartbeat`] with the time of receipt; then, once a round of
//!   messages that *began after the receipt* has shown a majority that still follows (one round
//!   serves all heartbeats that wait), [`Detector::confirm`] says what to answer.
//! - For each connection that the *peer* closed: [`Detector::closed`]. A process that is killed before it
//!   read a response resets its connection instead, so brokers send each heartbeat over a second
//!   connection too, over which nothing is answered.
//! - Every 50 ms unless [`Detector::is_calm_until`], and after each heartbeat of a group whose master is lost:
//!   [`Detector::tick`]; perform the returned actions in order. An [`Action::Elect`] is proposed to the log;
//!   whatever became of it goes to [`Detector::decided`].
//! - On losing leadership: drop it.
//!
//! # The files
//!
//! | file | job |
//! |---|---|
//! | `watch`, `phase` | the state of one group, of its epoch and of the epoch's phase; the order of a tick |
//! | `member`, `lease` | heartbeats; granting leases, and giving up a master that is silent or has stopped |
//! | `failover`, `request` | elections that the leader starts, and those that somebody requests |
//! | `fencing`, `evidence` | who must fence, who counts as an elector, and how reports are weighed |
//! | `health`, `moves`, `switchover`, `reach`, `straggler` | members that are alive and do not work well |
//! | `messages`, `queries` | the values that a shell exchanges with the detector; read-only questions |
//! | `invariants` | what debug builds assert after each event |

mod evidence;
mod failover;
mod fencing;
mod health;
#[cfg(debug_assertions)]
mod invariants;
mod lease;
mod member;
mod messages;
mod moves;
mod phase;
mod queries;
mod reach;
mod request;
mod straggler;
mod switchover;
mod watch;

use std::collections::BTreeMap;

use rmq_types::{BrokerId, BrokerName, MasterEpoch, Moment, Timestamp, member::Directive};

use crate::{
    command::{MasterStanding, Trigger},
    config::Settings,
    state::{BrokerGroup, State},
};
pub use messages::{
    Action, Answer, Asked, Asking, ConnectionId, Heartbeat, LostReason, OurHeartbeat, Waiting,
};
use phase::Rounds;
use watch::Watch;

/// Confirm offsets are written to the replicated log at most this often.
const RECORD_EVERY_MILLIS: u64 = 1000;

/// When this controller heard each master last, whoever led then.
#[derive(Clone, Debug, Default)]
pub struct LastHeard(BTreeMap<BrokerName, (BrokerId, Moment)>);

impl LastHeard {
    /// Records the time of a heartbeat if it comes from its group's master.
    pub fn note(&mut self, now: Moment, state: &State, heartbeat: &Heartbeat) {
        let master = state.group(&heartbeat.group).and_then(BrokerGroup::master);
        if master != Some(heartbeat.broker) {
            return;
        }
        let heard = (heartbeat.broker, now);
        if self.0.insert(heartbeat.group.clone(), heard).is_none() {
            self.0.retain(|name, _| state.group(name).is_some());
        }
    }
}

/// The leader's view of all groups.
#[derive(Clone, Debug)]
pub struct Detector {
    settings: Settings,
    rounds: Rounds,
    groups: BTreeMap<BrokerName, Watch>,
    began: Moment,
    recorded_at: Moment,
}

impl Detector {
    /// The detector of a controller that has become the leader of Raft's `term` at `now`. Every timer begins then,
    /// except that some of a master's earlier silence counts, as far as the previous leader's leases allow.
    #[must_use]
    pub fn lead(
        settings: Settings,
        now: Moment,
        term: u64,
        state: &State,
        heard: &LastHeard,
    ) -> Self {
        debug_assert!(state.is_upgraded(), "a leader upgrades the state first");
        let mut detector = Self {
            settings,
            rounds: Rounds::of_term(term),
            groups: BTreeMap::new(),
            began: now,
            recorded_at: now,
        };
        for (name, group) in state.groups() {
            let watch = detector.groups.entry(name.clone()).or_default();
            watch.follow(now, group, &detector.settings);
            if let Some((broker, at)) = heard.0.get(name)
                && group.master() == Some(*broker)
            {
                watch.epoch.lease.heard_before(now, *at, &detector.settings);
            }
        }
        detector
    }

    /// Applies changed settings from now on.
    pub fn set_settings(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// Records a heartbeat. Heartbeats of brokers that are not registered change nothing.
    pub fn heartbeat(&mut self, now: Moment, state: &State, heartbeat: &Heartbeat) {
        let Some(group) = state.group(&heartbeat.group) else {
            return;
        };
        if !group.replicas().contains_key(&heartbeat.broker) || self.must_register(state, heartbeat)
        {
            return;
        }
        let watch = self.groups.entry(heartbeat.group.clone()).or_default();
        watch.follow(now, group, &self.settings);
        watch.heartbeat(now, &self.settings, heartbeat);
        #[cfg(debug_assertions)]
        watch.check_invariants(self.rounds);
    }

    /// The response to a heartbeat, once a majority has confirmed this leader after the heartbeat arrived.
    /// `received` is the moment that was given to [`Detector::heartbeat`].
    pub fn confirm(&mut self, received: Moment, state: &State, heartbeat: &Heartbeat) -> Answer {
        let round = self.rounds.latest();
        let Some(group) = state.group(&heartbeat.group) else {
            return Answer {
                epoch: MasterEpoch::default(),
                lease: false,
                round,
                directive: Directive::default(),
            };
        };
        let registered = !self.must_register(state, heartbeat);
        let watch = self.groups.entry(heartbeat.group.clone()).or_default();
        let lease = registered && watch.grant_lease(received, group, &self.settings, heartbeat);
        #[cfg(debug_assertions)]
        watch.check_invariants(self.rounds);
        Answer {
            epoch: group.epoch(),
            lease,
            round,
            directive: watch.directive(group, heartbeat.broker),
        }
    }

    /// Whether the sender of a heartbeat must register again: it is not the holder of its id, or it repeats a
    /// round that this leader has not reached. Such a round is from before the controllers went back in time
    /// and would make old reports look new; a registration resets it.
    #[must_use]
    pub fn must_register(&self, state: &State, heartbeat: &Heartbeat) -> bool {
        let Some(ours) = heartbeat.ours else {
            return false;
        };
        let group = state.group(&heartbeat.group);
        let holder = group.and_then(|group| group.replicas().get(&heartbeat.broker)?.holder);
        let holds = holder.is_some_and(|holder| holder.incarnation == ours.incarnation);
        !holds || ours.round > self.rounds.latest()
    }

    /// A proposed [`Action::Rebuild`] was applied, or will never be.
    pub fn rebuild_decided(&mut self, group: &BrokerName) {
        self.groups.remove(group);
    }

    /// A connection was closed by its peer.
    pub fn closed(&mut self, now: Moment, state: &State, connection: ConnectionId) {
        for (name, watch) in &mut self.groups {
            if let Some(group) = state.group(name) {
                watch.follow(now, group, &self.settings);
                watch.closed(now, connection);
                #[cfg(debug_assertions)]
                watch.check_invariants(self.rounds);
            }
        }
    }

    /// Notes that a proposed [`Action::Settle`] was applied, or never will be.
    pub fn settle_decided(&mut self, group: &BrokerName) {
        if let Some(watch) = self.groups.get_mut(group) {
            watch.epoch.undecided.settle = false;
        }
    }

    /// Judges every group's master, and returns the actions that are due.
    pub fn tick(&mut self, now: Moment, wall: Timestamp, state: &State) -> Vec<Action> {
        let mut actions = Vec::new();
        let records = now.since(self.recorded_at) >= RECORD_EVERY_MILLIS;
        let mut progress = Vec::new();
        self.groups.retain(|name, _| state.group(name).is_some());
        for (name, group) in state.groups() {
            let watch = self.groups.entry(name.clone()).or_default();
            watch.follow(now, group, &self.settings);
            let step = watch::Step {
                now,
                wall,
                name,
                group,
                settings: &self.settings,
            };
            #[cfg(debug_assertions)]
            let earlier = actions.len();
            watch.tick(&step, &mut self.rounds, &mut actions);
            #[cfg(debug_assertions)]
            watch.check_invariants(self.rounds);
            #[cfg(debug_assertions)]
            watch.check_actions(&actions[earlier..]);
            if records {
                progress.extend(watch.progress(&step));
            }
        }
        if !progress.is_empty() {
            self.recorded_at = now;
            actions.push(Action::Record(progress));
        }
        actions
    }

    /// Whether, after a tick, the next one may wait until `until` if nothing is heard or decided meanwhile.
    #[must_use]
    pub fn is_calm_until(&self, until: Moment, state: &State) -> bool {
        state.groups().all(|(name, group)| {
            let watch = self.groups.get(name);
            watch.is_some_and(|watch| {
                watch.epoch.phase.is_holding()
                    && !watch.epoch.lease.is_silent(until, &self.settings)
                    && watch.epoch.confirmed <= group.log().confirmed
            })
        })
    }

    /// Notes that a proposed election of the group was applied, or never will be.
    pub fn decided(&mut self, group: &BrokerName) {
        if let Some(watch) = self.groups.get_mut(group) {
            watch.election_decided();
            #[cfg(debug_assertions)]
            watch.check_invariants(self.rounds);
        }
    }

    /// The election that somebody asks for (request 1002), with everything stamped.
    ///
    /// To replace a living master its lease must run out first, or the master must say that it is
    /// fenced: until then the answer is [`Asked::Wait`] and no heartbeat of it is confirmed. Ask
    /// again then; [`Detector::keep`] gives it up. After [`Asked::Propose`] call
    /// [`Detector::decided`] with whatever became of it.
    pub fn ask(&mut self, asking: Asking<'_>, state: &State, trigger: Trigger) -> Asked {
        let Some(known) = state.group(asking.group) else {
            // Refused by the state machine, with the right code.
            let election = asking.election(BTreeMap::new(), MasterStanding::Lost, trigger);
            return Asked::Propose(election);
        };
        let watch = self.groups.entry(asking.group.clone()).or_default();
        watch.follow(asking.now, known, &self.settings);
        let asked =
            watch.request_election(asking, known, &self.settings, &mut self.rounds, trigger);
        #[cfg(debug_assertions)]
        watch.check_invariants(self.rounds);
        #[cfg(debug_assertions)]
        if let Asked::Propose(election) = &asked {
            watch.check_election(election);
        }
        asked
    }

    /// Cancels a switchover that [`Detector::ask`] began, so that the master gets leases again.
    pub fn keep(&mut self, group: &BrokerName) {
        if let Some(watch) = self.groups.get_mut(group) {
            watch.cancel_release();
            #[cfg(debug_assertions)]
            watch.check_invariants(self.rounds);
        }
    }
}
