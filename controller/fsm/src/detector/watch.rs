//! The watch over one group.
//!
//! **Invariant:** a phase is left for `Lost` or `Releasing` at a moment after which no heartbeat of
//! the epoch is confirmed; `Lost` ends only with the epoch. `granted_until` is never before the end
//! of a lease that the present master may hold.

use std::collections::{BTreeMap, BTreeSet};

use rmq_types::{
    BrokerId, BrokerName, MasterEpoch, Moment, Timestamp,
    member::{Continuity, LogMark, MemberReport},
};

use super::{
    Action, Asked, Asking, ConnectionId, Heartbeat, LostReason, OurHeartbeat, evidence,
    health::{RecentMoves, Suspicion},
};
use crate::{
    command::{
        AckPolicy, Clean, CleanBrokerData, Election, ElectionPolicy, MasterStanding, ReplicaFacts,
        Settle, Trigger, Unclean,
    },
    config::Settings,
    elect::{Decision, decide},
    outcome::Refusal,
    state::BrokerGroup,
};

/// How long an election waits for reports of members that are alive and have not sent theirs.
const REPORTS_WAIT_MILLIS: u64 = 400;
/// The same for the member that a living master is to give way to. Without its report that master would be elected
/// again, and would hide the messages that it lacks or delete those that it has no room for.
const SUCCESSOR_WAIT_MILLIS: u64 = 10_000;
/// A Java broker does not repeat rounds; what it says is taken to be no older than this.
const JAVA_REPORT_AGE_MAX_MILLIS: u64 = 2000;
/// A master whose replacement does not come about gets its right back after this time.
const RELEASE_MAX_MILLIS: u64 = 10_000;
/// A new leader elects nobody for this long unless it has heard every member, because any of them may show
/// that its record is out of date.
const LISTEN_MILLIS: u64 = 1000;
/// After a winner could not take office, no member whose storage has failed is elected for this long.
const DECLINED_REST_MILLIS: u64 = 10_000;

#[derive(Clone, Debug)]
pub(super) struct Member {
    /// When this process was first heard.
    pub(super) first_heard_at: Moment,
    pub(super) heard_at: Moment,
    connection: ConnectionId,
    /// Over which the same heartbeat came once more.
    twin: Option<ConnectionId>,
    timeout_millis: u64,
    pub(super) epoch: i32,
    pub(super) max_offset: i64,
    priority: i32,
    pub(super) ours: Option<OurHeartbeat>,
    pub(super) connected: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Holding,
    /// Its connection was closed, and it has not been heard since.
    Closing {
        since: Moment,
    },
    /// Its right to write is being taken. Until its last lease has `lapsed` it still acknowledges
    /// what it took, so reports of others made before that may miss acknowledged messages.
    Releasing {
        since: Moment,
        lapsed: bool,
    },
    Lost {
        since: Moment,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct Watch {
    /// The state is in format 2.
    pub(super) fencing: bool,
    pub(super) members: BTreeMap<BrokerId, Member>,
    /// Whose epoch is watched; none before the first look.
    epoch: Option<(MasterEpoch, Option<BrokerId>)>,
    pub(super) phase: Phase,
    heard_at: Moment,
    pub(super) granted_until: Moment,
    /// The master has shown that it takes no more writes, whatever is left of its lease.
    pub(super) stopped: bool,
    /// The newest confirm offset that the master reported.
    pub(super) confirmed: LogMark,
    /// Since when the election has needed only the members that are still away.
    pub(super) waiting_since: Option<Moment>,
    /// The members of a group that is being rebuilt are asked to fence their epoch.
    pub(super) closes_rebuild: bool,
    /// The incarnation that has held a lease of the epoch.
    incarnation: Option<u64>,
    /// An election was proposed and its result is not known: nobody gets a lease until it is, and
    /// no second one is proposed.
    pub(super) proposed: bool,
    /// The same of a settling, which is in nobody's way.
    settling: bool,
    /// Reports of this round were made after nobody could acknowledge any more; its beginning.
    round: Option<(u64, Moment)>,
    /// The round began while the master could still hold a lease, so only fenced members count in it.
    early: bool,
    asked: bool,
    newly_lost: Option<LostReason>,
    /// When this leader first looked at the group.
    began: Moment,
    /// When an elected process last declined its epoch.
    declined_at: Option<Moment>,
    /// The leader has proposed to drop the record of the group.
    dropping: bool,
    pub(super) suspicion: Suspicion,
    pub(super) recent_moves: RecentMoves,
    /// The members that were with a master which reached too few others, since a master last worked.
    pub(super) cut_off: BTreeSet<BrokerId>,
    /// The `minInSyncReplicas` of the last master. Other members do not report it.
    pub(super) min_in_sync: Option<u32>,
}

/// The arguments of a tick.
pub(super) struct Step<'a> {
    pub(super) now: Moment,
    pub(super) wall: Timestamp,
    pub(super) name: &'a BrokerName,
    pub(super) group: &'a BrokerGroup,
    pub(super) settings: &'a Settings,
}

impl Step<'_> {
    /// The terms of an election that the leader itself wants.
    pub(super) fn asking(&self) -> Asking<'_> {
        Asking {
            now: self.now,
            wall: self.wall,
            group: self.name,
            policy: ElectionPolicy {
                ack: self.settings.ack,
                unclean: Unclean::Forbidden,
            },
        }
    }
}

impl Watch {
    pub(super) fn master(&self) -> Option<BrokerId> {
        self.epoch.and_then(|(_, master)| master)
    }

    /// Begins a new watch when the epoch is another one.
    pub(super) fn follow(&mut self, now: Moment, group: &BrokerGroup, settings: &Settings) {
        let epoch = Some((group.epoch(), group.master()));
        if epoch == self.epoch {
            return;
        }
        // An epoch that was there before this leader may have a lease of an earlier leader's.
        let earlier = self.epoch.is_none();
        let lease = if earlier { settings.lease_millis } else { 0 };
        if earlier {
            self.began = now;
        }
        self.epoch = epoch;
        self.phase = Phase::Holding;
        self.heard_at = now;
        self.granted_until = now.plus_millis(lease);
        self.incarnation = group.log().elected.filter(|_| group.master().is_some());
        self.stopped = false;
        self.confirmed = LogMark::default();
        self.waiting_since = None;
        self.closes_rebuild = false;
        self.proposed = false;
        self.settling = false;
        self.round = None;
        self.asked = false;
        self.newly_lost = None;
        self.suspicion = Suspicion::default();
    }

    /// This controller heard the master at `at` and leads since `now`. An earlier leader's lease may count
    /// from `now` and still ends as long before the election as any other.
    pub(super) fn heard_before(&mut self, now: Moment, at: Moment, settings: &Settings) {
        let silent = now.since(at);
        // After a longer silence it may be this controller that was out of touch.
        if silent < settings.lease_millis {
            let counted = silent.min(settings.spare_millis());
            self.heard_at = Moment::from_millis(now.millis().saturating_sub(counted));
        }
    }

    /// The master was silent for so long that it is lost. Its lease may be from before the settings
    /// were changed.
    pub(super) fn is_silent(&self, now: Moment, settings: &Settings) -> bool {
        let detected = self.heard_at.plus_millis(settings.detect_millis);
        now > detected.max(self.granted_until)
    }

    /// Whether the master can no longer hold a lease of the controllers.
    pub(super) fn is_lease_over(&self, now: Moment) -> bool {
        self.master().is_none() || self.stopped || now > self.granted_until
    }

    fn begin_round(&mut self, now: Moment, round: &mut u64) {
        *round += 1;
        self.round = Some((*round, now));
        self.early = matches!(self.phase, Phase::Lost { .. }) && !self.is_lease_over(now);
        self.asked = false;
    }

    pub(super) fn heartbeat(
        &mut self,
        now: Moment,
        group: &BrokerGroup,
        settings: &Settings,
        heartbeat: &Heartbeat,
    ) {
        if let (Some(known), Some(new)) = (self.members.get_mut(&heartbeat.broker), heartbeat.ours)
            && let Some(old) = known.ours
            && old.incarnation == new.incarnation
            && old.sequence >= new.sequence
        {
            if old.sequence == new.sequence && known.connection != heartbeat.connection {
                known.twin = Some(heartbeat.connection);
            }
            return;
        }
        let timeout = heartbeat.timeout_millis;
        let timeout = timeout.unwrap_or(settings.replica_timeout_millis);
        let incarnation = |ours: Option<OurHeartbeat>| ours.map(|ours| ours.incarnation);
        let known = self.members.get(&heartbeat.broker);
        let known = known.filter(|known| incarnation(known.ours) == incarnation(heartbeat.ours));
        let report = heartbeat.ours.and_then(|ours| ours.member);
        self.members.insert(
            heartbeat.broker,
            Member {
                first_heard_at: known.map_or(now, |known| known.first_heard_at),
                heard_at: now,
                connection: heartbeat.connection,
                twin: None,
                timeout_millis: timeout.clamp(100, 120_000),
                epoch: heartbeat.epoch,
                max_offset: heartbeat.max_offset,
                priority: heartbeat.priority,
                ours: heartbeat.ours,
                connected: !report.is_some_and(|report| report.leaving),
            },
        );
        if Some(heartbeat.broker) == group.master() {
            self.master_heard(now, settings, heartbeat);
        }
    }

    fn master_heard(&mut self, now: Moment, settings: &Settings, heartbeat: &Heartbeat) {
        let ended = heartbeat
            .ours
            .and_then(|ours| self.master_reported(&ours, heartbeat.epoch));
        if matches!(self.phase, Phase::Lost { .. }) {
            return;
        }
        if let Some(reason) = ended {
            let elected = |ours: &OurHeartbeat| Some(ours.incarnation) == self.incarnation;
            if reason == LostReason::Restarted && heartbeat.ours.as_ref().is_some_and(elected) {
                self.declined_at = Some(now);
            }
            self.lose(now, reason);
            return;
        }
        if self.is_silent(now, settings) {
            // It was silent for so long that it counts as lost, whoever looks first.
            self.lose(now, LostReason::Silence);
            return;
        }
        self.heard_at = now;
        if matches!(self.phase, Phase::Closing { .. }) {
            self.phase = Phase::Holding;
        }
    }

    /// Notes what the master says, whose log ends in epoch `stored`; returns why its epoch is over, if it is.
    fn master_reported(&mut self, ours: &OurHeartbeat, stored: i32) -> Option<LostReason> {
        let (epoch, _) = self.epoch?;
        let report = ours.member.unwrap_or_default();
        let same = *self.incarnation.get_or_insert(ours.incarnation) == ours.incarnation;
        if let Some(led) = report.led.filter(|led| led.epoch == epoch) {
            self.confirmed = self.confirmed.max(led.confirmed);
        }
        let ended = if !same || ours.declined == Some(epoch) {
            Some(LostReason::Restarted)
        } else if report.leaving {
            Some(LostReason::Goodbye)
        } else {
            (report.fenced == epoch).then_some(LostReason::Fenced)
        };
        // A process at another address, or a new one that lacks the epoch, may run on a copy of the volume,
        // beside the one that has the lease.
        let twin = !same && ours.member.is_some() && stored < epoch.get();
        let copy = self.fencing && (twin || report.continuity == Continuity::Moved);
        self.stopped |= ended.is_some() && !copy;
        ended
    }

    pub(super) fn confirm(
        &mut self,
        received: Moment,
        group: &BrokerGroup,
        settings: &Settings,
        heartbeat: &Heartbeat,
    ) -> bool {
        let ours = heartbeat.ours.map(|ours| ours.incarnation);
        let is_master = group.master() == Some(heartbeat.broker)
            && self.epoch == Some((group.epoch(), group.master()));
        let granted = is_master
            && matches!(self.phase, Phase::Holding | Phase::Closing { .. })
            && (ours.is_none() || ours == self.incarnation);
        if granted {
            let until = received.plus_millis(settings.lease_millis);
            self.granted_until = self.granted_until.max(until);
        }
        granted
    }

    /// Starts a check of the master if its newest heartbeat came over this connection.
    pub(super) fn closed(&mut self, now: Moment, group: &BrokerGroup, connection: ConnectionId) {
        let over = |member: &Member| {
            member.connected && (member.connection == connection || member.twin == Some(connection))
        };
        let mut members = self.members.iter_mut();
        let Some((id, member)) = members.find(|(_, member)| over(member)) else {
            return;
        };
        member.connected = false;
        // The loss of a Java master is noticed by its silence alone.
        if Some(*id) == group.master() && member.ours.is_some() && self.phase == Phase::Holding {
            self.phase = Phase::Closing { since: now };
        }
    }

    pub(super) fn lose(&mut self, now: Moment, reason: LostReason) {
        self.phase = Phase::Lost { since: now };
        self.round = None;
        self.newly_lost = Some(reason);
        if let (Some(master), LostReason::Silence) = (self.master(), reason) {
            self.members.remove(&master);
        }
    }

    pub(super) fn decided(&mut self) {
        self.proposed = false;
        self.keep();
    }

    pub(super) fn settle_decided(&mut self) {
        self.settling = false;
    }

    pub(super) fn keep(&mut self) {
        if matches!(self.phase, Phase::Releasing { .. }) && !self.proposed {
            self.phase = Phase::Holding;
            self.round = None;
        }
    }

    /// The election that somebody asked for, once it may be held.
    pub(super) fn asked(
        &mut self,
        asking: Asking<'_>,
        group: &BrokerGroup,
        settings: &Settings,
        round: &mut u64,
        trigger: Trigger,
    ) -> Asked {
        let now = asking.now;
        if self.proposed || self.dropping || self.is_behind(group) {
            return Asked::Wait(now.plus_millis(20));
        }
        let replaces = match trigger {
            Trigger::Designated(id) => group.master().is_some_and(|master| master != id),
            Trigger::Leader | Trigger::Broker(_) => false,
        };
        if replaces && matches!(self.phase, Phase::Holding | Phase::Closing { .. }) {
            if let Trigger::Designated(wanted) = trigger
                && let Some(answer) = self.objection(asking, group, wanted)
            {
                return answer;
            }
            self.phase = Phase::Releasing {
                since: now,
                lapsed: false,
            };
            self.begin_round(now, round);
        }
        self.lapse(now, round);
        let standing = self.standing(now, group);
        let alive = self.electors(now, group, settings);
        let opened = self.round.map_or(now, |(_, since)| since);
        let awaited = alive.values().any(|facts| !facts.fresh);
        let patient = now.since(opened) < REPORTS_WAIT_MILLIS;
        if replaces && standing == MasterStanding::Holding {
            if let Trigger::Designated(wanted) = trigger {
                self.depose_if_hung(asking, group, settings, wanted);
            }
            return Asked::Wait(self.granted_until.plus_millis(1).max(now.plus_millis(1)));
        }
        if replaces && awaited && patient {
            return Asked::Wait(now.plus_millis(20));
        }
        let mut election = election(asking, alive, standing, trigger).expecting(group.epoch());
        election.guard = self.guard(now, settings);
        election.cause = self.suspicion.verdict;
        if replaces && (decide(group, &election).is_err() || self.awaits_tail(group, &election)) {
            // Whoever is wanted may be catching up: hear them all again, until the release ends.
            if !awaited {
                self.begin_round(now, round);
            }
            if matches!(self.phase, Phase::Releasing { .. }) {
                return Asked::Wait(now.plus_millis(20));
            }
        }
        self.proposed = true;
        Asked::Propose(election)
    }

    /// The answer to whoever wants a broker for which no master should lose its lease.
    fn objection(
        &self,
        asking: Asking<'_>,
        group: &BrokerGroup,
        wanted: BrokerId,
    ) -> Option<Asked> {
        let refuse = |reason| Some(Asked::Refuse(Refusal::ElectionFailed(reason)));
        let wait = Asked::Wait(asking.now.plus_millis(20));
        if !group.replicas().contains_key(&wanted) {
            return Some(Asked::Refuse(Refusal::NotRegistered));
        }
        let clean = asking.policy.unclean == Unclean::Forbidden;
        let earlier = group
            .unsettled()
            .is_some_and(|set| set.members.contains(&wanted));
        if clean && !earlier && !group.set.contains(&wanted) {
            return refuse("the requested broker is not in the SyncStateSet");
        }
        if !self.members.contains_key(&wanted) {
            // This leader may be too new to have heard it.
            return Some(wait);
        }
        let Some(facts) = self.alive(asking.now, group).remove(&wanted) else {
            return refuse("the requested broker is not alive");
        };
        // One that has just caught up says so with its next heartbeat.
        let lacks = facts.may_lack && group.ack() != AckPolicy::Async;
        (clean && (lacks || !facts.is_unbroken())).then_some(wait)
    }

    /// Notes that the last lease of a master that is released is over: reports count from here.
    fn lapse(&mut self, now: Moment, round: &mut u64) {
        if let Phase::Releasing {
            since,
            lapsed: false,
        } = self.phase
            && now > self.granted_until
            && !self.may_be_vouched_for()
        {
            self.phase = Phase::Releasing {
                since,
                lapsed: true,
            };
            self.begin_round(now, round);
        }
    }

    /// The master can take no write and gets no lease: its last one is over, or it said since the
    /// release began that it is fenced. It may then still acknowledge what it took before; its own
    /// report covers that, and whoever follows it must reach it. An election sees only the reports of
    /// the living: after its death the others are heard anew, once the lease is over.
    fn released(&self, now: Moment) -> bool {
        let Phase::Releasing { lapsed, .. } = self.phase else {
            return false;
        };
        let master = self.master().and_then(|id| self.members.get(&id));
        let living = master.filter(|master| master.is_alive(now));
        let said = living.and_then(|master| master.ours);
        let round = self.round.map_or(u64::MAX, |(round, _)| round);
        lapsed || said.is_some_and(|ours| ours.fenced && ours.round >= round)
    }

    fn standing(&self, now: Moment, group: &BrokerGroup) -> MasterStanding {
        if group.master().is_none() {
            return MasterStanding::Lost;
        }
        match self.phase {
            Phase::Lost { .. } => MasterStanding::Lost,
            _ if self.released(now) => MasterStanding::Released,
            _ => MasterStanding::Holding,
        }
    }

    pub(super) fn counts_as_alive(&self, group: &BrokerGroup) -> bool {
        self.epoch != Some((group.epoch(), group.master()))
            || !matches!(self.phase, Phase::Lost { .. })
    }

    pub(super) fn alive(
        &self,
        now: Moment,
        group: &BrokerGroup,
    ) -> BTreeMap<BrokerId, ReplicaFacts> {
        let round = self.round.filter(|_| !self.early);
        let living = self.members.iter().filter(|(id, member)| {
            // The report of a process that has lost its id says nothing about the id's new holder.
            let holder = group.replicas().get(id).map(|replica| replica.holder);
            let holds = |incarnation| {
                holder
                    .flatten()
                    .is_none_or(|one| Some(one.incarnation) == incarnation)
            };
            holder.is_some()
                && member.is_alive(now)
                && holds(member.ours.map(|ours| ours.incarnation))
        });
        living
            .map(|(id, member)| (*id, member.facts(round, self.fencing)))
            .collect()
    }

    pub(super) fn tick(&mut self, step: &Step<'_>, round: &mut u64, actions: &mut Vec<Action>) {
        self.pass_time(step);
        if self.dropping {
            return;
        }
        if self.is_behind(step.group) {
            self.dropping = true;
            actions.push(Action::Rebuild(CleanBrokerData {
                group: step.name.clone(),
                what: Clean::GroupEvenAlive,
                alive: BTreeSet::new(),
            }));
            return;
        }
        self.review(step);
        self.review_health(step);
        self.review_replicas(step);
        actions.extend(self.switch_over(step, round));
        self.lapse(step.now, round);
        if let Some(reason) = self.newly_lost.take() {
            actions.push(Action::MasterLost {
                group: step.name.clone(),
                epoch: step.group.epoch(),
                reason,
            });
        }
        self.settle(step, actions);
        let headless = self.master().is_none() && step.group.epoch() > MasterEpoch::default();
        let open = match self.phase {
            Phase::Lost { since } => Some(since),
            Phase::Holding if headless => Some(self.heard_at),
            Phase::Releasing { .. } => None,
            Phase::Holding | Phase::Closing { .. } => return,
        };
        if self.round.is_none() || (self.early && self.is_lease_over(step.now)) {
            self.begin_round(step.now, round);
        }
        if self.note_wait(step) {
            self.asked = false;
        }
        let alive = self.electors(step.now, step.group, step.settings);
        self.ask_reports(step, &alive, actions);
        if let Some(since) = open {
            self.propose(step, since, alive, actions);
        }
    }

    fn pass_time(&mut self, step: &Step<'_>) {
        let now = step.now;
        let silent = self.is_silent(now, step.settings);
        match self.phase {
            Phase::Lost { .. } => {}
            _ if self.master().is_some() && silent => self.lose(now, LostReason::Silence),
            Phase::Closing { since } if self.is_gone(step, since) => {
                self.lose(now, LostReason::Closed);
            }
            Phase::Releasing { since, .. } if now > since.plus_millis(RELEASE_MAX_MILLIS) => {
                self.keep();
            }
            _ => {}
        }
    }

    fn settle(&mut self, step: &Step<'_>, actions: &mut Vec<Action>) {
        let Some(master) = step.group.master().filter(|_| !self.settling) else {
            return;
        };
        let said = self.members.get(&master).and_then(|member| member.ours);
        let said = said.and_then(|ours| ours.settled);
        let of_now = Some((step.group.epoch(), step.group.set_epoch()));
        if self.phase == Phase::Holding && step.group.unsettled().is_some() && said == of_now {
            self.settling = true;
            actions.push(Action::Settle(Settle {
                group: step.name.clone(),
                master,
                master_epoch: step.group.epoch(),
                set_epoch: step.group.set_epoch(),
            }));
        }
    }

    fn ask_reports(
        &mut self,
        step: &Step<'_>,
        alive: &BTreeMap<BrokerId, ReplicaFacts>,
        actions: &mut Vec<Action>,
    ) {
        let Some((round, _)) = self.round.filter(|_| !self.asked && !alive.is_empty()) else {
            return;
        };
        self.asked = true;
        actions.push(Action::AskReports {
            group: step.name.clone(),
            brokers: alive.keys().copied().collect(),
            round,
        });
    }

    /// Whether this leader is too new to have heard every running member.
    fn is_listening(&self, step: &Step<'_>) -> bool {
        let mut registered = step.group.replicas().iter();
        self.fencing
            && step.now.since(self.began) < LISTEN_MILLIS
            && registered.any(|(id, one)| !one.replaced && !self.members.contains_key(id))
    }

    fn would_decline(&self, now: Moment, winner: BrokerId) -> bool {
        let report = self.members.get(&winner).and_then(Member::report);
        let lately = |at| now.since(at) < DECLINED_REST_MILLIS;
        report.is_some_and(|report| report.storage_failed) && self.declined_at.is_some_and(lately)
    }

    fn propose(
        &mut self,
        step: &Step<'_>,
        since: Moment,
        alive: BTreeMap<BrokerId, ReplicaFacts>,
        actions: &mut Vec<Action>,
    ) {
        // Without fences, nobody may be elected while the master can hold a lease.
        if self.proposed || !(self.fencing || self.is_lease_over(step.now)) {
            return;
        }
        if self.is_listening(step) {
            return;
        }
        // Whoever is alive may have the longer log, so all of them are heard, but not for ever.
        let all_heard = alive.values().all(|facts| facts.fresh);
        let by_quorum = matches!(step.group.ack(), AckPolicy::Quorum(_));
        let by_quorum = by_quorum || step.group.unsettled().is_some();
        let mut election = election(step.asking(), alive, MasterStanding::Lost, Trigger::Leader)
            .expecting(step.group.epoch());
        election.guard = self.guard(step.now, step.settings);
        election.cause = self.suspicion.verdict;
        evidence::pass_over_short_log(step.group, &mut election);
        self.leave_out_hung_members(step.group, &mut election);
        // A member fences only once the lease that it vouched for is over.
        let fence_max = step.settings.lease_millis + 2 * REPORTS_WAIT_MILLIS;
        let fenced = !self.fencing || all_heard || step.now.since(since) >= fence_max;
        let waited = |winner| {
            let millis = if self.has_better_outlook(step, winner) {
                SUCCESSOR_WAIT_MILLIS
            } else {
                REPORTS_WAIT_MILLIS
            };
            step.now.since(since) >= millis
        };
        let due = match decide(step.group, &election) {
            Ok(Decision::Elect { winner, .. }) if self.would_decline(step.now, winner) => false,
            Ok(Decision::Elect { winner, .. }) => {
                all_heard || waited(Some(winner)) || !(by_quorum || self.fencing)
            }
            Ok(Decision::Clear) => waited(None) && fenced && self.is_lease_over(step.now),
            Ok(Decision::Stay) | Err(_) => false,
        };
        if due {
            self.proposed = true;
            actions.push(Action::Elect(election));
        }
    }
}

/// An election that ends no particular epoch yet.
pub(super) fn election(
    asking: Asking<'_>,
    alive: BTreeMap<BrokerId, ReplicaFacts>,
    standing: MasterStanding,
    trigger: Trigger,
) -> Election {
    Election {
        group: asking.group.clone(),
        trigger,
        expected_epoch: None,
        standing,
        alive,
        policy: asking.policy,
        at: asking.wall,
        guard: None,
        cause: None,
    }
}

impl Election {
    fn expecting(mut self, epoch: MasterEpoch) -> Self {
        self.expected_epoch = Some(epoch);
        self
    }
}

impl Member {
    pub(super) fn report(&self) -> Option<MemberReport> {
        self.ours?.member
    }

    pub(super) fn is_alive(&self, now: Moment) -> bool {
        self.connected && now <= self.heard_at.plus_millis(self.timeout_millis)
    }

    fn facts(&self, round: Option<(u64, Moment)>, fencing: bool) -> ReplicaFacts {
        let fresh = round.is_some_and(|(round, since)| match self.ours {
            Some(ours) => ours.round >= round,
            None => self.heard_at.since(since) >= JAVA_REPORT_AGE_MAX_MILLIS,
        });
        let may_lack = self.ours.is_some_and(|ours| ours.may_lack);
        let member = self.report().filter(|_| fencing);
        ReplicaFacts {
            member,
            incarnation: member.and(self.ours).map(|ours| ours.incarnation),
            epoch: self.epoch,
            max_offset: self.max_offset,
            priority: self.priority,
            fresh,
            may_lack,
        }
    }
}
