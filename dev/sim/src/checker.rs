//! What clients saw, and whether the cluster kept its word.
//!
//! **Invariant:** the promised records form one log, and every new master holds it. The exceptions are the
//! variants of [`Excuse`], the one of [`Checker::was_last_copy`], and records of which no intact copy is left.

use std::{collections::BTreeSet, ops::AddAssign};

use rmq_controller_fsm::{AckPolicy, BrokerGroup, Election, GroupView, ReplicaFacts, Trigger};
use rmq_types::{BrokerId, MasterEpoch, member::Continuity};

use crate::{
    broker::Broker,
    env::Env,
    net::{CONTROLLERS, NODES, Node, node_at},
    volume::Entry,
};

/// A promise that was broken. A host is a broker's node: 3 to 7.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A master lacks an acknowledged record of which an intact copy exists.
    Lost {
        /// The master.
        host: usize,
        /// The index of the record in the log.
        index: usize,
    },
    /// A replaced master acknowledged a record that its successor lacks.
    AcknowledgedTooLate {
        /// The replaced master.
        host: usize,
    },
    /// A member truncated records that it had to keep.
    Erased {
        /// The member.
        host: usize,
        /// The index of the first of them.
        index: usize,
    },
    /// An election chose a log that begins later than an otherwise equal one.
    ShortLogElected,
    /// A master deleted unexpired records although a healthy member could have served them in its place.
    DeletedAsMaster,
    /// A log holds records that no master wrote one after the other.
    Forked {
        /// The member.
        host: usize,
    },
    /// A master took a write after its successor had, where leases must not overlap.
    TwoMasters {
        /// The replaced master.
        host: usize,
    },
    /// A damaged record was handed out as a good one.
    DamageServed {
        /// The member.
        host: usize,
        /// The index of the record.
        index: usize,
    },
    /// A damaged record was replaced by another record.
    WrongRepair {
        /// The member.
        host: usize,
        /// The index of the record.
        index: usize,
    },
    /// Topics, groups or offsets differ from what the log says.
    WrongTables {
        /// The member.
        host: usize,
    },
    /// A timer message was delivered before its time.
    TimerEarly,
    /// A healthy group does not deliver a timer message of its log.
    TimerLost,
    /// A timer message was delivered after its recall, or after the progress record of its delivery.
    TimerRepeated,
    /// A master's open transactions are not those of its log: it would lose one, or end one twice.
    WrongTransactions,
    /// A healthy group had an election although only connections were closed or controllers were away.
    NeedlessElection,
    /// A healthy group stopped acknowledging although only connections were closed or controllers were away.
    Stalled,
    /// Sends did not succeed again in time, although enough members were healthy and connected.
    NotLive,
    /// Sends succeeded, and the consumer did not get their messages in time.
    NotConsumed,
    /// A member entered the set while the id that it has replaced stayed in it.
    ReplacedIdStays,
    /// Nobody acknowledged writes although all members were back.
    NotWritable,
    /// A member did not return to the set with a good log although everything worked.
    NotRecovered {
        /// The member.
        host: usize,
    },
}

/// No healthy group takes this long to acknowledge a send.
const SLOW_SEND_MILLIS: u64 = 500;

/// What happened in one run or in many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Simulated milliseconds.
    pub millis: u64,
    /// Faults that were injected.
    pub faults: u64,
    /// Records that were acknowledged.
    pub acknowledged: u64,
    /// Those among them that a healthy group acknowledged while no controller ran.
    pub acknowledged_without_controllers: u64,
    /// Masters that took office.
    pub promotions: u64,
    /// When the last of them did.
    pub promoted_at: u64,
    /// The longest time between two acknowledgements.
    pub longest_pause: u64,
    /// Records that the consumer got.
    pub consumed: u64,
    /// The longest time for which it got none.
    pub longest_consumer_pause: u64,
    /// When a send was last acknowledged after more than half a second.
    pub last_slow_send_at: u64,
    /// Changes of the SyncStateSet.
    pub set_changes: u64,
    /// Records that a replaced master had acknowledged alone, and truncated.
    pub lost_tail: u64,
    /// Damaged records that were repaired from a peer.
    pub repairs: u64,
    /// Timer messages that were delivered.
    pub timers: u64,
    /// Transactions that were committed.
    pub commits: u64,
    /// Times that faults destroyed the last copy of an acknowledged record.
    pub last_copies_destroyed: u64,
    /// Times that acknowledged records were given up by a forced election.
    pub forced_losses: u64,
    /// Times that a restored volume hid acknowledged records while their holder was away.
    pub restore_losses: u64,
    /// Times that the controllers were restored from a backup.
    pub restores: u64,
    /// Times that the group needed a person after everything was mended.
    pub interventions: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.millis += other.millis;
        self.faults += other.faults;
        self.acknowledged += other.acknowledged;
        self.acknowledged_without_controllers += other.acknowledged_without_controllers;
        self.promotions += other.promotions;
        self.promoted_at = self.promoted_at.max(other.promoted_at);
        self.longest_pause = self.longest_pause.max(other.longest_pause);
        self.consumed += other.consumed;
        self.longest_consumer_pause = self
            .longest_consumer_pause
            .max(other.longest_consumer_pause);
        self.last_slow_send_at = self.last_slow_send_at.max(other.last_slow_send_at);
        self.set_changes += other.set_changes;
        self.lost_tail += other.lost_tail;
        self.repairs += other.repairs;
        self.timers += other.timers;
        self.commits += other.commits;
        self.last_copies_destroyed += other.last_copies_destroyed;
        self.forced_losses += other.forced_losses;
        self.restore_losses += other.restore_losses;
        self.restores += other.restores;
        self.interventions += other.interventions;
    }
}

/// What a process did that the checker must know of.
#[derive(Debug)]
pub(crate) enum Seen {
    /// With its incarnation.
    Started(Node, u64),
    Elected(Verdict),
    Promoted(Node),
    Took(Node),
    Acknowledged {
        master: Node,
        newly: usize,
        /// So many records of its log must outlive it.
        promised: usize,
    },
    Truncated {
        host: Node,
        kept: usize,
        /// The member lost its list of epochs, so it copies its unconfirmed tail again.
        in_doubt: bool,
        confirmed: usize,
        removed: Vec<Entry>,
    },
    Repaired,
    SetChanged,
    Broken(Violation),
}

/// An election that made a master.
#[derive(Debug)]
pub(crate) struct Verdict {
    epoch: MasterEpoch,
    winner: Option<BrokerId>,
    forced: bool,
    /// The winner lacks old records that an equally fit member of the set holds.
    short: bool,
    /// Restarted members had waited the whole time for the others.
    waited: bool,
    /// The hosts that reported, and those of the set that ended.
    heard: Vec<Node>,
    electorate: Vec<Node>,
    /// The processes that had restarted and whose logs reached the confirm offset that the controllers had.
    believed: Vec<u64>,
}

impl Verdict {
    pub(crate) fn new(
        before: &BrokerGroup,
        election: &Election,
        view: &GroupView,
        forced: bool,
    ) -> Self {
        let host = |id: &BrokerId| node_at(&before.replicas().get(id)?.address);
        let earlier = before.unsettled().into_iter().flat_map(|one| &one.members);
        let guard = election.guard;
        let remembered = guard.confirmed.max(before.log().confirmed).offset;
        let believed = election.alive.values().filter(|facts| {
            let restarted = facts
                .member
                .is_some_and(|one| one.continuity != Continuity::Unbroken);
            restarted && !facts.may_lack && facts.max_offset as u64 >= remembered
        });
        let winner = view.master.as_ref().map(|master| master.broker);
        Self {
            epoch: view.epoch,
            winner,
            forced,
            short: winner.is_some_and(|winner| passes_over_earlier_log(before, election, winner)),
            waited: guard.waited,
            heard: election.alive.keys().filter_map(host).collect(),
            electorate: before
                .set()
                .iter()
                .chain(earlier)
                .filter_map(host)
                .collect(),
            believed: believed.filter_map(|facts| facts.incarnation).collect(),
        }
    }
}

/// Whether a member has entered the set of `group` beside an id that it has replaced.
pub(crate) fn keeps_replaced_id(before: &BrokerGroup, group: &BrokerGroup) -> bool {
    let replica = |id: &BrokerId| group.replicas().get(id);
    let mut entered = group.set().difference(before.set()).filter_map(replica);
    entered.any(|new| {
        let mut members = group.set().iter().filter_map(replica);
        !new.replaced && members.any(|old| old.replaced && old.address == new.address)
    })
}

fn passes_over_earlier_log(before: &BrokerGroup, election: &Election, winner: BrokerId) -> bool {
    let won = election.alive.get(&winner);
    let Some((won, own)) = won.and_then(|facts| Some((facts, facts.member?))) else {
        return false;
    };
    let is_better = |facts: &ReplicaFacts| {
        let fit = facts.member.filter(|report| {
            report.continuity == Continuity::Unbroken
                && !(report.storage_failed || report.damaged || report.unrelated)
        });
        facts.fresh
            && !facts.may_lack
            && (facts.epoch, facts.max_offset) == (won.epoch, won.max_offset)
            && fit.is_some_and(|other| other.history == own.history && other.start < own.start)
    };
    let mut set = before.set().iter().filter_map(|id| election.alive.get(id));
    let free = election.trigger == Trigger::Leader && own.ahead.is_none() && !own.unrelated;
    free && set.any(is_better)
}

/// Why a master may lack an acknowledged record that another member holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Excuse {
    /// A person acknowledged the loss.
    Forced,
    /// An elector's volume went back to a point above the confirm offset that the controllers remember, and
    /// every holder was absent: outside the set, or for the whole wait for restarted members. Or every holder took
    /// the records outside the group, and went back to a point before it brought them in.
    Restored,
}

#[derive(Debug, Default)]
pub(crate) struct Checker {
    pub(crate) violation: Option<Violation>,
    pub(crate) counts: Counts,
    pub(crate) last_acknowledged_at: u64,
    /// When a master took the first send since then.
    waiting_since: Option<u64>,
    /// The host of the newest master.
    pub(crate) master: Node,
    /// The group is healthy, and has met no fault that may disturb it.
    pub(crate) steady: bool,
    pub(crate) controllers_away: bool,
    /// Acknowledged records were given up, so a log that holds them may conflict with the master's.
    pub(crate) may_diverge: bool,
    /// The ids of the records that every later master must hold.
    promised: Vec<u64>,
    /// Records that [`Excuse::Restored`] hid. Whoever has them confirmed keeps them until a person decides.
    hidden: BTreeSet<u64>,
    /// Processes that started on a volume that went back in time.
    restored: BTreeSet<u64>,
    /// A reign is the number of elections up to the one that began it.
    verdicts: Vec<Verdict>,
    reigns: [usize; NODES],
    newest_reign: usize,
    /// The log with which the newest master began.
    inherited: Vec<u64>,
    newest_writer: usize,
    /// The log of another cluster has become the group's.
    adopted_foreign: bool,
}

/// How many records at the start of `log` are those of `ids`.
fn common(ids: &[u64], log: &[Entry]) -> usize {
    ids.iter()
        .zip(log)
        .take_while(|(id, entry)| **id == entry.id)
        .count()
}

impl Checker {
    pub(crate) fn fail(&mut self, violation: Violation) {
        self.violation.get_or_insert(violation);
    }

    /// How many of the promised records a broker holds.
    pub(crate) fn held_by(&self, broker: &Broker) -> usize {
        common(&self.promised, &broker.volume.log)
    }

    /// A fault has changed volumes: nothing is promised of records that none of them holds.
    pub(crate) fn volumes_changed(&mut self, brokers: &[Broker]) {
        let left = brokers.iter().map(|broker| self.held_by(broker)).max();
        let left = left.unwrap_or(0);
        if left < self.promised.len() {
            self.promised.truncate(left);
            self.counts.last_copies_destroyed += 1;
            self.may_diverge = true;
        }
    }

    pub(crate) fn see(&mut self, env: &Env, brokers: &[Broker], seen: Seen) {
        let at = |host: Node| &brokers[host - CONTROLLERS];
        match seen {
            Seen::Started(host, incarnation) => {
                if at(host).volume.restored {
                    self.restored.insert(incarnation);
                }
            }
            Seen::Elected(verdict) => {
                if self.steady {
                    self.fail(Violation::NeedlessElection);
                }
                if verdict.short && !verdict.forced {
                    self.fail(Violation::ShortLogElected);
                }
                if verdict.forced {
                    self.hidden.clear();
                    // A winner without a history id begins a new history, to which the others are foreign.
                    // The election does not show that, because the leader may have given its report an id.
                    let mut winner = brokers.iter().filter(|one| one.volume.id == verdict.winner);
                    self.may_diverge |=
                        winner.any(|one| one.member.membership().history().is_none());
                }
                self.verdicts.push(verdict);
            }
            Seen::Promoted(host) => {
                self.counts.promoted_at = env.now;
                self.promoted(brokers, at(host));
            }
            Seen::Took(host) => self.took(env, host),
            Seen::Acknowledged {
                master,
                newly,
                promised,
            } => {
                self.count_acknowledged(env.now, newly as u64);
                self.promise(master, &at(master).volume.log[..promised]);
            }
            Seen::Truncated {
                host,
                kept,
                in_doubt,
                confirmed,
                removed,
            } => {
                self.counts.lost_tail += confirmed.saturating_sub(kept) as u64;
                let guarded = if env.setup.ack == AckPolicy::Async {
                    0
                } else {
                    confirmed
                };
                let erased = (kept..).zip(&removed).find(|(index, entry)| {
                    (entry.is_foreign() && !self.adopted_foreign)
                        || (*index < guarded && self.hidden.contains(&entry.id))
                        || self.was_last_copy(brokers, *index, entry, in_doubt)
                });
                if let Some((index, _)) = erased {
                    self.fail(Violation::Erased { host, index });
                }
            }
            Seen::SetChanged => self.counts.set_changes += 1,
            Seen::Repaired => self.counts.repairs += 1,
            Seen::Broken(violation) => self.fail(violation),
        }
    }

    fn count_acknowledged(&mut self, now: u64, newly: u64) {
        if newly == 0 {
            return;
        }
        let pause = now - std::mem::replace(&mut self.last_acknowledged_at, now);
        if self.counts.acknowledged > 0 {
            self.counts.longest_pause = self.counts.longest_pause.max(pause);
        }
        let waited = now - self.waiting_since.take().unwrap_or(now);
        if waited > SLOW_SEND_MILLIS {
            self.counts.last_slow_send_at = now;
        }
        self.counts.acknowledged += newly;
        if self.steady && self.controllers_away {
            self.counts.acknowledged_without_controllers += newly;
        }
    }

    /// A member that cannot compare its log relies on the master's copy of its tail, and cannot know that
    /// this copy is damaged. The good one is then left only among its saved tails.
    fn was_last_copy(
        &self,
        brokers: &[Broker],
        index: usize,
        entry: &Entry,
        in_doubt: bool,
    ) -> bool {
        let mut copies = brokers.iter().filter_map(|one| one.volume.log.get(index));
        let is_left = copies.any(|copy| copy.id == entry.id && (in_doubt || !copy.damaged));
        !entry.damaged && self.promised.get(index) == Some(&entry.id) && !is_left
    }

    /// Why the elections after reign `from`, up to the newest master's, could pass over these holders.
    fn excuse(&self, from: usize, holders: &[Node]) -> Option<Excuse> {
        let verdicts = &self.verdicts[from..self.newest_reign];
        if verdicts.iter().any(|verdict| verdict.forced) {
            return Some(Excuse::Forced);
        }
        let misled = verdicts.iter().any(|verdict| {
            let absent = |holder| {
                !verdict.heard.contains(holder)
                    && (verdict.waited || !verdict.electorate.contains(holder))
            };
            let mut believed = verdict.believed.iter();
            believed.any(|process| self.restored.contains(process)) && holders.iter().all(absent)
        });
        misled.then_some(Excuse::Restored)
    }

    fn give_up(&mut self, excuse: Excuse, ids: impl IntoIterator<Item = u64>) {
        self.may_diverge = true;
        match excuse {
            Excuse::Forced => self.counts.forced_losses += 1,
            Excuse::Restored => {
                self.counts.restore_losses += 1;
                if !self.verdicts[self.newest_reign..]
                    .iter()
                    .any(|one| one.forced)
                {
                    self.hidden.extend(ids);
                }
            }
        }
    }

    fn promoted(&mut self, brokers: &[Broker], master: &Broker) {
        let (host, log) = (master.node, &master.volume.log);
        let made_it =
            |one: &Verdict| one.epoch == master.member.epoch() && one.winner == master.member.id();
        let reign = self
            .verdicts
            .iter()
            .rposition(made_it)
            .map_or(0, |index| index + 1);
        self.reigns[host] = reign;
        self.check_volume(master);
        let mut caught_up = master.tables;
        caught_up.catch_up(log);
        if master.tables.applied < caught_up.applied {
            self.fail(Violation::WrongTables { host });
        }
        // One that learns of its election after its successor took office must acknowledge nothing new.
        if reign < self.newest_reign {
            return;
        }
        let before = std::mem::replace(&mut self.newest_reign, reign);
        self.counts.promotions += 1;
        self.master = host;
        self.inherited = log.iter().map(|entry| entry.id).collect();
        self.adopted_foreign |= master.volume.is_foreign();
        self.may_diverge |= self.adopted_foreign;
        let index = self.held_by(master);
        let has_intact = |broker: &&Broker| {
            let lacking = broker.volume.log.get(index..self.held_by(broker));
            lacking.is_some_and(|entries| entries.iter().any(|entry| !entry.damaged))
        };
        let holders: Vec<Node> = brokers
            .iter()
            .filter(has_intact)
            .map(|one| one.node)
            .collect();
        let has_forgotten = |holder: &Broker| holder.volume.has_forgotten_sharing(index);
        let all_have_forgotten = brokers.iter().filter(has_intact).all(has_forgotten);
        let lacking = self.promised.split_off(index);
        if holders.is_empty() {
            self.may_diverge |= !lacking.is_empty();
        } else if all_have_forgotten {
            self.give_up(Excuse::Restored, lacking);
        } else if let Some(excuse) = self.excuse(before, &holders) {
            self.give_up(excuse, lacking);
        } else {
            self.fail(Violation::Lost { host, index });
        }
    }

    /// The log is of one piece, and the tables derive from it.
    pub(crate) fn check_volume(&mut self, broker: &Broker) {
        let (host, log) = (broker.node, &broker.volume.log);
        if log.windows(2).any(|pair| pair[1].previous != pair[0].id) {
            self.fail(Violation::Forked { host });
        }
        if !broker.tables.derive_from(log) {
            self.fail(Violation::WrongTables { host });
        }
    }

    fn took(&mut self, env: &Env, host: Node) {
        self.waiting_since.get_or_insert(env.now);
        let reign = self.reigns[host];
        // Where replicas acknowledge and fence, a replaced master may take writes that it cannot acknowledge.
        let exclusive = env.setup.ack == AckPolicy::Async;
        if reign < self.newest_writer && exclusive && self.excuse(reign, &[host]).is_none() {
            self.fail(Violation::TwoMasters { host });
        }
        self.newest_writer = self.newest_writer.max(reign);
    }

    fn promise(&mut self, host: Node, log: &[Entry]) {
        let reign = self.reigns[host];
        if reign < self.newest_reign {
            let inherited = common(&self.inherited, log);
            if inherited < log.len() {
                match self.excuse(reign, &[host]) {
                    Some(excuse) => self.give_up(excuse, log[inherited..].iter().map(|one| one.id)),
                    None => self.fail(Violation::AcknowledgedTooLate { host }),
                }
                return;
            }
        }
        let new = log.iter().skip(self.promised.len());
        self.promised.extend(new.map(|entry| entry.id));
    }
}
