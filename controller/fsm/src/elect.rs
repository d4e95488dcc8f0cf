//! Who becomes master.
//!
//! **Invariant:** without an acknowledged command only a replica is elected that holds every
//! acknowledged message: it is the best of enough members of the set to meet each acknowledgement.
//! A master that may still take writes is never replaced. [`decide`] changes nothing, so a leader
//! can look before it proposes.
//!
//! Beyond Java: logs are compared as they are (no difference cut to 32 bits); with
//! acknowledgement by a quorum, members are heard only after the old master lost its right
//! (`fresh`), and the set keeps its living members instead of shrinking to the master, while
//! [`Electorate`] remembers among whom the old messages are until the new master has copied them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use rmq_types::{
    BrokerId, MasterEpoch, SyncStateSetEpoch,
    member::{HistoryId, LogMark, WaitCause},
};

use crate::{
    choose::{Ballot, Grounds},
    command::{AckPolicy, Election, MasterStanding, ReplicaFacts, Trigger, Unclean},
    outcome::{Outcome, Refusal},
    state::{BrokerGroup, ElectionRecord, Electorate, State},
};

/// A forced election of a group that is being rebuilt skips this many epochs. An absent member may have led
/// an epoch that nobody present knows of, and two masters must never share a number.
const EPOCHS_SKIPPED: i32 = 1000;

/// What an election would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// This broker becomes master.
    Elect {
        /// The broker.
        winner: BrokerId,
        /// Acknowledged messages may be lost.
        unclean: bool,
    },
    /// The present master stays.
    Stay,
    /// Nobody can be elected, and the group loses its master.
    Clear,
}

/// What `election` would do to `group`.
pub fn decide(group: &BrokerGroup, election: &Election) -> Result<Decision, Refusal> {
    decide_by(group, election, |designated| {
        clean_winner(group, election, designated).map(|(winner, _)| winner)
    })
}

/// The same, where `clean_winner` is given the designated broker, if any, and names a winner that loses nothing.
pub(crate) fn decide_by(
    group: &BrokerGroup,
    election: &Election,
    clean_winner: impl FnOnce(Option<BrokerId>) -> Option<BrokerId>,
) -> Result<Decision, Refusal> {
    if election.expected_epoch.is_some_and(|e| e != group.epoch) {
        return Err(Refusal::FencedMasterEpoch {
            current: group.epoch,
        });
    }
    let designated = match election.trigger {
        Trigger::Designated(id) => Some(id),
        Trigger::Leader | Trigger::Broker(_) => None,
    };
    if let Some(winner) = designated.filter(|id| overrules(group, election, *id)) {
        return Ok(Decision::Elect {
            winner,
            unclean: true,
        });
    }
    if let Some(stay) = master_stays(group, election, designated)? {
        return Ok(stay);
    }
    if let Trigger::Designated(id) | Trigger::Broker(id) = election.trigger
        && !group.replicas.contains_key(&id)
    {
        return Err(Refusal::NotRegistered);
    }
    if group.epoch == MasterEpoch::default() {
        return first(group, election);
    }
    if let Some(winner) = clean_winner(designated) {
        return Ok(Decision::Elect {
            winner,
            unclean: false,
        });
    }
    if election.policy.unclean == Unclean::Acknowledged {
        let living = living(group, election, |_, _| true);
        let winner = match designated {
            Some(id) => living.contains_key(&id).then_some(id),
            None => best(&living),
        };
        if let Some(winner) = winner {
            return Ok(Decision::Elect {
                winner,
                unclean: true,
            });
        }
    }
    match election.trigger {
        Trigger::Leader if group.master.is_some() => Ok(Decision::Clear),
        _ => Err(Refusal::ElectionFailed(
            "no live member of the SyncStateSet is known to hold every acknowledged message",
        )),
    }
}

/// Whether a person prefers the present master's log to that of a member which diverged from it. The new
/// epoch is what allows that member to truncate.
fn overrules(group: &BrokerGroup, election: &Election, wanted: BrokerId) -> bool {
    let mut reports = election.alive.values().filter_map(|facts| facts.member);
    group.master == Some(wanted)
        && election.alive.contains_key(&wanted)
        && election.policy.unclean == Unclean::Acknowledged
        && reports.any(|report| report.ahead.is_some())
}

/// The present master stays as long as it may take writes, and when it is alive and nobody else is
/// wanted.
fn master_stays(
    group: &BrokerGroup,
    election: &Election,
    designated: Option<BrokerId>,
) -> Result<Option<Decision>, Refusal> {
    let Some(master) = group.master else {
        return Ok(None);
    };
    let wanted = designated.is_none_or(|id| id == master);
    match election.standing {
        MasterStanding::Holding | MasterStanding::Released if wanted => Ok(Some(Decision::Stay)),
        MasterStanding::Lost | MasterStanding::Released => Ok(None),
        MasterStanding::Holding => Err(Refusal::ElectionFailed(
            "the current master still holds its lease",
        )),
    }
}

/// The first election of a group: the broker that asks, unless another one is known to have more.
fn first(group: &BrokerGroup, election: &Election) -> Result<Decision, Refusal> {
    let (Trigger::Broker(asker) | Trigger::Designated(asker)) = election.trigger else {
        return Err(Refusal::ElectionFailed(
            "no broker has requested the group's first election",
        ));
    };
    let living = living(group, election, |_, _| true);
    if election.policy.unclean == Unclean::Forbidden
        && first_wait(&Ballot::new(group, election)).is_some()
    {
        return Err(Refusal::ElectionFailed(
            "the first election waits for all expected members (expectedMembers)",
        ));
    }
    let longer = best(&living).filter(|id| {
        let has = |facts: &ReplicaFacts| (facts.epoch.max(0), facts.max_offset.max(0));
        let own = living.get(&asker).map_or((0, 0), has);
        living.get(id).is_some_and(|facts| has(facts) > own)
    });
    let winner = match election.trigger {
        Trigger::Broker(_) => longer.unwrap_or(asker),
        Trigger::Designated(_) | Trigger::Leader => asker,
    };
    Ok(Decision::Elect {
        winner,
        unclean: false,
    })
}

/// What the first election of a group waits for, if anything.
pub(crate) fn first_wait(ballot: &Ballot<'_>) -> Option<WaitCause> {
    (ballot.present() < ballot.expected()).then_some(WaitCause::FirstElection)
}

/// A winner that loses no acknowledged message of which a copy is left.
fn clean_winner(
    group: &BrokerGroup,
    election: &Election,
    designated: Option<BrokerId>,
) -> Option<(BrokerId, Grounds)> {
    if election.standing != MasterStanding::Released {
        return Ballot::new(group, election).choose().ok();
    }
    // In a switchover the master itself has stopped, so no replica needs to fence it.
    let mut sure = election.clone();
    sure.alive
        .retain(|_, facts| facts.is_unbroken() && !facts.is_foreign(group));
    let confirmed = election.guard.confirmed.max(group.log.confirmed);
    let holds = |id: &BrokerId| sure.alive.get(id).is_some_and(|f| f.holds(confirmed));
    let winner = by_reports(group, &sure, designated).filter(holds)?;
    Some((winner, Grounds::Unbroken))
}

/// The winner when the old master is known to have stopped and every report is believed.
pub(crate) fn by_reports(
    group: &BrokerGroup,
    election: &Election,
    designated: Option<BrokerId>,
) -> Option<BrokerId> {
    // What an election can rely on: those who cannot have lost bytes and, where not everybody holds
    // everything, those who spoke after the last acknowledgement.
    let by_quorum = |ack: AckPolicy| matches!(ack, AckPolicy::Quorum(_));
    let fresh_only = by_quorum(group.ack) || group.unsettled.is_some();
    // Where nothing was promised, a replica that lost bytes is as good as any.
    let promised = group.ack != AckPolicy::Async;
    let reliable = living(group, election, |_, facts| {
        !(facts.may_lack && promised) && (facts.fresh || !fresh_only)
    });
    let heard = |members: &BTreeSet<BrokerId>| {
        let heard = members.iter().filter(|id| reliable.contains_key(id));
        heard.count()
    };
    let needed = group.ack.electors_needed(group.set.len());
    if heard(&group.set) < needed {
        return None;
    }
    let mut electors = group.set.clone();
    if let Some(unsettled) = &group.unsettled {
        if heard(&unsettled.members) < unsettled.needed {
            return None;
        }
        electors.extend(&unsettled.members);
    }
    let candidates: BTreeMap<BrokerId, ReplicaFacts> = reliable
        .into_iter()
        .filter(|(id, _)| electors.contains(id))
        .collect();
    let Some(wanted) = designated else {
        return best(&candidates);
    };
    let wanted_facts = candidates.get(&wanted)?;
    let reaches = |facts: &ReplicaFacts| (facts.epoch, facts.max_offset);
    let behind = candidates
        .values()
        .any(|facts| reaches(facts) > reaches(wanted_facts));
    (!fresh_only || !behind).then_some(wanted)
}

fn living(
    group: &BrokerGroup,
    election: &Election,
    keep: impl Fn(BrokerId, &ReplicaFacts) -> bool,
) -> BTreeMap<BrokerId, ReplicaFacts> {
    let registered = election
        .alive
        .iter()
        .filter(|(id, _)| group.replicas.contains_key(id));
    registered
        .filter(|(id, facts)| keep(**id, facts))
        .map(|(id, facts)| (*id, *facts))
        .collect()
}

/// The longest log of the highest epoch; among equals the preferred one, then the lowest id.
fn best(candidates: &BTreeMap<BrokerId, ReplicaFacts>) -> Option<BrokerId> {
    let rank = |id: BrokerId, facts: &ReplicaFacts| {
        let preferred = Reverse((facts.priority, id));
        (facts.epoch, facts.max_offset, preferred)
    };
    let best = candidates
        .iter()
        .max_by_key(|(id, facts)| rank(**id, facts));
    best.map(|(id, _)| *id)
}

/// The epoch that an election begins.
pub(crate) struct NextEpoch {
    epoch: MasterEpoch,
    set_epoch: SyncStateSetEpoch,
    /// `None` if nobody could be elected.
    pub(crate) master: Option<BrokerId>,
    /// See [`ElectionRecord::unclean`].
    pub(crate) unclean: bool,
    /// See [`ElectionRecord::incomplete`].
    incomplete: bool,
}

impl NextEpoch {
    /// The epoch that `decision` calls for; `None` if the master stays.
    pub(crate) fn after(
        group: &BrokerGroup,
        election: &Election,
        decision: &Decision,
    ) -> Result<Option<Self>, Refusal> {
        let (master, unclean) = match *decision {
            Decision::Stay => return Ok(None),
            Decision::Elect { winner, unclean } => (Some(winner), unclean),
            Decision::Clear => (None, false),
        };
        let used_up = Refusal::ElectionFailed("the epoch counter is exhausted");
        let step = if unclean && group.log.rebuilding {
            EPOCHS_SKIPPED
        } else {
            1
        };
        // A winner from another history may know of higher epochs than this group has had.
        let facts = master.and_then(|winner| election.alive.get(&winner));
        let known = facts.and_then(|facts| Some(facts.member?.fenced.get().max(facts.epoch)));
        let epoch = group.epoch.get().max(known.unwrap_or(0));
        let epoch = epoch.checked_add(step).ok_or(used_up.clone())?;
        Ok(Some(Self {
            epoch: MasterEpoch::new(epoch),
            set_epoch: group.set_epoch.next().ok_or(used_up)?,
            master,
            unclean,
            incomplete: false,
        }))
    }

    /// Makes this the current epoch of `group`, and adds it to the history of elections.
    pub(crate) fn record(self, group: &mut BrokerGroup, election: &Election) -> Outcome {
        group.master = self.master;
        group.epoch = self.epoch;
        group.set_epoch = self.set_epoch;
        group.remember(ElectionRecord {
            epoch: self.epoch,
            master: self.master,
            at: election.at,
            unclean: self.unclean,
            planned: election.standing == MasterStanding::Released,
            incomplete: self.incomplete,
            cause: election.cause,
        });
        let view = group.view(&election.group);
        match self.master {
            Some(_) => Outcome::Elected {
                view,
                unclean: self.unclean,
            },
            None => Outcome::MasterCleared(view),
        }
    }
}

pub(crate) fn elect(state: &mut State, election: &Election) -> Result<Outcome, Refusal> {
    let group = state.groups.get_mut(&election.group);
    let group = group.ok_or(Refusal::NotRegistered)?;
    let decision = decide(group, election)?;
    let Some(mut next) = NextEpoch::after(group, election, &decision)? else {
        return Ok(Outcome::MasterStays(group.view(&election.group)));
    };
    group.log.confirmed = group.log.confirmed.max(election.guard.confirmed);
    if let Some(winner) = next.master {
        let designated = matches!(election.trigger, Trigger::Designated(_)).then_some(winner);
        let grounds = clean_winner(group, election, designated)
            .filter(|_| !next.unclean)
            .map(|(_, grounds)| grounds);
        next.incomplete = begin_log(group, election, winner, next.epoch, grounds);
        begin(group, election, winner, next.unclean);
        if matches!(grounds, Some(Grounds::Longest | Grounds::Extends)) {
            // Until the others have copied it, only the winner is known to hold the whole log.
            group.unsettled = Some(Electorate {
                members: BTreeSet::from([winner]),
                needed: 1,
            });
        }
    }
    Ok(next.record(group, election))
}

/// What is known of the log in the `epoch` that `winner` begins; `grounds` is absent for a forced election and
/// for the first one. Returns whether a clean election found no log that reaches the confirm offset.
fn begin_log(
    group: &mut BrokerGroup,
    election: &Election,
    winner: BrokerId,
    epoch: MasterEpoch,
    grounds: Option<Grounds>,
) -> bool {
    let facts = election.alive.get(&winner);
    let report = facts.and_then(|facts| facts.member);
    let first = group.epoch == MasterEpoch::default();
    let forced = grounds.is_none() && !first;
    // A rebuilt record does not say how the last epoch acknowledged; the configuration does.
    let ack = if group.log.rebuilding {
        election.policy.ack
    } else {
        group.ack
    };
    let log = &mut group.log;
    let short = !facts.is_some_and(|facts| facts.holds(log.confirmed));
    if forced || (ack == AckPolicy::Async && !first) {
        log.discard.before = epoch;
    }
    if grounds == Some(Grounds::Extends) {
        log.discard.void = Some(group.epoch);
    }
    if forced || short || grounds == Some(Grounds::Extends) {
        log.confirmed = LogMark::default();
    }
    let own = report.and_then(|report| report.history);
    let new = report
        .filter(|_| first)
        .map(|report| HistoryId::from(report.volume));
    let mut known = election.alive.values().filter(|facts| facts.max_offset > 0);
    let known = known.find_map(|facts| facts.member?.history);
    let inherited = known.filter(|_| log.rebuilding && !forced);
    // An empty volume may carry the id of any history, and must not make the others foreign.
    let filled = facts.is_some_and(|facts| facts.max_offset > 0);
    log.history = own.filter(|_| filled).or(log.history).or(inherited).or(new);
    log.elected = facts.and_then(|facts| facts.incarnation);
    log.rebuilding = false;
    short && grounds == Some(Grounds::Longest)
}

/// Set, electorate and policy of the epoch that `winner` begins.
pub(crate) fn begin(group: &mut BrokerGroup, election: &Election, winner: BrokerId, unclean: bool) {
    let first = group.epoch == MasterEpoch::default();
    // Where the messages of the epoch that ends are. Everybody of a set that acknowledged
    // together holds all of them already.
    let before = match group.ack {
        AckPolicy::Quorum(_) => Some(Electorate {
            needed: group.ack.electors_needed(group.set.len()),
            members: group.set.clone(),
        }),
        AckPolicy::Async | AckPolicy::AllInSync => None,
    };
    let alive = |id: &BrokerId| election.alive.contains_key(id);
    let keeps = !unclean && !first && election.policy.ack != AckPolicy::Async;
    // A member of an asynchronous set was never promised to hold what the winner holds.
    let keeps = keeps && group.ack != AckPolicy::Async;
    if keeps {
        group.set.retain(|id| alive(id));
        group.set.insert(winner);
        group.unsettled = group.unsettled.take().or(before);
        // A member that may lack bytes comes back through the master.
        let lacks = |id: &BrokerId| election.alive.get(id).is_some_and(|facts| facts.may_lack);
        group.set.retain(|id| *id == winner || !lacks(id));
    } else {
        group.set = BTreeSet::from([winner]);
        group.unsettled = None;
    }
    group.ack = election.policy.ack;
}
