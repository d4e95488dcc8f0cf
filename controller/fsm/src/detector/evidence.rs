//! What the leader makes of the members' reports before an election weighs them, and when those reports
//! show that the controllers' own record is out of date.
//!
//! **Invariant:** these rules decide only what the leader proposes. A command has the same effect on every
//! controller, including one of a release without them.

use std::collections::BTreeMap;

use rmq_types::{
    BrokerId, MasterEpoch,
    member::{Continuity, GroupVersion, HistoryId, LogTrust},
};

use super::{member::Member, watch::Watch};
use crate::{
    choose::{Ballot, Grounds},
    command::{AckPolicy, Election, ReplicaFacts},
    members::first_address,
    state::{BrokerGroup, Replica},
};

type Members = BTreeMap<BrokerId, ReplicaFacts>;

/// See [`super::Detector::short_logs`].
pub(super) fn short_logs(group: &BrokerGroup, members: &Members) -> BTreeMap<BrokerId, u64> {
    let starts = members.iter().filter_map(|(id, facts)| {
        let report = facts.member?;
        let related = !facts.is_foreign(group) && !report.unrelated;
        Some((*id, report.start.filter(|_| related)?))
    });
    let earliest = starts.clone().map(|(_, start)| start).min().unwrap_or(0);
    starts
        .filter(|(_, start)| *start > earliest)
        .map(|(id, start)| (id, start - earliest))
        .collect()
}

/// Prepares the reports of the running members for an election.
pub(super) fn weigh(group: &BrokerGroup, members: &mut Members) {
    let misleads = count_misleads(group, members);
    for report in members.values_mut().filter_map(|one| one.member.as_mut()) {
        if misleads {
            // Without an expected number, the election waits for every registered id.
            report.expected = 0;
        }
        // The winner's epoch begins above this, also if its log is of another history.
        report.fenced = report.fenced.max(report.known.epoch);
    }
    rank_by_start(group, members);
    name_unrelated_logs(group, members);
    doubt_twin_of_master(group, members);
    discount_newcomers(group, members);
    await_new_ids(group, members);
    keep_quorum_after_forgetting(group, members);
}

/// A member that is forgotten while there is no master leaves a smaller set, but has acknowledged as a part of the
/// larger one. The ballot takes the larger quorum for an earlier epoch's, and waives it. So until that many members
/// are trusted, each counts as one that may lack bytes, and the election waits for all of them.
fn keep_quorum_after_forgetting(group: &BrokerGroup, members: &mut Members) {
    let Some(electorate) = group.unsettled().filter(|_| group.master().is_none()) else {
        return;
    };
    let set = group.set();
    let has_shrunk =
        electorate.members == *set && electorate.needed > group.ack().electors_needed(set.len());
    let electors = set.iter().filter_map(|id| members.get(id));
    let trusted = electors.filter(|facts| facts.fresh && is_believed(group, facts));
    if has_shrunk && trusted.count() < electorate.needed {
        for facts in members.values_mut() {
            facts.may_lack = true;
        }
    }
}

/// Whether an election may rely on this log without hearing every member.
fn is_believed(group: &BrokerGroup, facts: &ReplicaFacts) -> bool {
    matches!(
        facts.trust(group, group.log().confirmed),
        LogTrust::Trusted | LogTrust::Restarted
    )
}

/// A volume that has taken over another member's address and lacks confirmed messages may be an old copy. Its
/// original then shares its id, so no id is absent, and only the number of members shows that a log is out of sight.
/// A new, empty member at a new address must not make up that number, so the election expects one more for each.
fn discount_newcomers(group: &BrokerGroup, members: &mut Members) {
    let related = || members.iter().filter(|(_, one)| !one.is_foreign(group));
    let may_be_copy = |(id, facts): (&BrokerId, &ReplicaFacts)| {
        let continuity = facts.member.map(|report| report.continuity);
        let brought_id = continuity == Some(Continuity::Moved) && !applied_in_place(group, *id);
        // Ids rise, so a volume that was only emptied in place has a higher id than the one that it replaces.
        let displaced = |former| brought_id || former > *id;
        let is_old = facts.max_offset > 0 && !facts.holds(group.log().confirmed);
        is_old && replaced_by(group, *id).any(displaced)
    };
    if !related().any(may_be_copy) {
        return;
    }
    let newcomers = related()
        .filter(|(_, facts)| facts.epoch <= 0 && facts.max_offset <= 0)
        .filter(|(id, _)| replaced_by(group, **id).next().is_none())
        .count();
    let newcomers = u32::try_from(newcomers).unwrap_or(u32::MAX);
    let reports = members.values_mut().filter_map(|one| one.member.as_mut());
    for report in reports.filter(|report| report.expected > 0) {
        report.expected = report.expected.saturating_add(newcomers);
    }
}

/// Whether member `id` applied for its id at its present address, and so did not bring it from another volume.
fn applied_in_place(group: &BrokerGroup, id: BrokerId) -> bool {
    let replica = group.replicas().get(&id);
    replica.is_some_and(|replica| first_address(&replica.check_code) == replica.address)
}

/// A member that has lost only its id still has its log, yet its former id counts as gone once it enrolls under a
/// new one. Until the new id is heard, restarted members count as moved, so that the election waits for it.
fn await_new_ids(group: &BrokerGroup, members: &mut Members) {
    let is_awaited = |(id, replica): (&BrokerId, &Replica)| {
        !replica.replaced
            && !members.contains_key(id)
            && replaced_by(group, *id).any(|former| group.is_elector(former))
    };
    if !group.replicas().iter().any(is_awaited) {
        return;
    }
    let reports = members.values_mut().filter_map(|one| one.member.as_mut());
    for report in reports.filter(|report| report.continuity == Continuity::Restarted) {
        report.continuity = Continuity::Moved;
    }
}

/// The former ids at the address of member `id`.
fn replaced_by(group: &BrokerGroup, id: BrokerId) -> impl Iterator<Item = BrokerId> {
    let address = group.replicas().get(&id).map(|replica| &replica.address);
    let replicas = group.replicas().iter();
    replicas
        .filter(move |(_, replica)| replica.replaced && Some(&replica.address) == address)
        .map(|(former, _)| *former)
}

/// A process on a twin of the master's volume can take the master's id at the address that its volume remembers,
/// even without a restart. A master stores its epoch before it takes anything, so a process that was not the one
/// elected and lacks that epoch may be such a twin. It counts as moved, and the election waits for the others.
fn doubt_twin_of_master(group: &BrokerGroup, members: &mut Members) {
    // Losing a master without a successor takes one epoch, and keeps its set.
    let epoch = group.epoch().get() - i32::from(group.master().is_none());
    let alone = group.set().first().filter(|_| group.set().len() == 1);
    let master = group.master().or(alone.copied());
    let Some(facts) = master.and_then(|id| members.get_mut(&id)) else {
        return;
    };
    let believed = is_believed(group, facts);
    let twin = believed && facts.epoch < epoch && facts.incarnation != group.log().elected;
    if let Some(report) = facts.member.as_mut().filter(|_| twin) {
        report.continuity = Continuity::Moved;
    }
}

/// Controllers without a record take a log that has lost its history id for a part of the other logs. If all of
/// those come from other addresses, they may be another cluster's. The log then counts under the id that it would
/// get as the winner, and the election waits for a person.
fn name_unrelated_logs(group: &BrokerGroup, members: &mut Members) {
    let filled = members.values_mut().filter(|facts| facts.max_offset > 0);
    let (named, nameless): (Vec<_>, Vec<_>) = filled
        .filter_map(|facts| facts.member.as_mut())
        .partition(|report| report.history.is_some());
    let moved = named.iter().all(|one| one.continuity == Continuity::Moved);
    if group.log().rebuilding && group.log().history.is_none() && moved && !named.is_empty() {
        for report in nameless {
            report.history = Some(HistoryId::from(report.volume));
        }
    }
}

/// An election takes an absent id for a former one once the expected number of members runs. Returns whether
/// that would be wrong: the number includes a member that holds no log, or the absent one may have acknowledged
/// messages that no running member has.
fn count_misleads(group: &BrokerGroup, members: &Members) -> bool {
    let mut heard = members.clone();
    heard.retain(|_, facts| facts.fresh && !facts.is_foreign(group));
    let reports = heard.values().filter_map(|facts| facts.member);
    let expected = reports.map(|report| report.expected).max().unwrap_or(0) as usize;
    if group.epoch() == MasterEpoch::default() || heard.len() < expected {
        return false;
    }
    let witnesses = heard.values().filter(|facts| facts.max_offset > 0).count();
    group.replicas().iter().any(|(id, replica)| {
        let absent = !replica.replaced && !heard.contains_key(id);
        absent && (witnesses < expected || group.is_elector(*id))
    })
}

/// Among logs that end at the same offset, the one that begins first is preferred to the configured priority.
fn rank_by_start(group: &BrokerGroup, members: &mut Members) {
    let short = short_logs(group, members);
    if !short.is_empty() {
        rank_by(members, |id, _| short.get(&id).copied());
    }
}

/// Gives new priorities: the smaller key comes first, and the present priority decides among equal keys.
pub(super) fn rank_by<K: Ord>(members: &mut Members, key: impl Fn(BrokerId, &ReplicaFacts) -> K) {
    let mut ranked: Vec<_> = members.iter_mut().collect();
    ranked.sort_by_key(|(id, facts)| (key(**id, facts), facts.priority));
    for (rank, (_, facts)) in (0..).zip(ranked) {
        facts.priority = rank;
    }
}

/// The winner, if enough members that have not restarted elect it.
pub(super) fn unbroken_winner(group: &BrokerGroup, election: &Election) -> Option<BrokerId> {
    match Ballot::new(group, election).choose() {
        Ok((winner, Grounds::Unbroken)) => Some(winner),
        _ => None,
    }
}

/// Leaves out a winner whose log begins late, if members that begin earlier are enough for an election. They
/// then hold every acknowledged message, so whatever it has beyond their ends was never acknowledged.
pub(super) fn pass_over_short_log(group: &BrokerGroup, election: &mut Election) {
    let short = short_logs(group, &election.alive);
    // A master that acknowledges alone has acknowledged every byte of the longer log.
    if short.is_empty() || group.ack() == AckPolicy::Async {
        return;
    }
    let winner = |election: &Election| unbroken_winner(group, election);
    let Some(lacks) = winner(election).and_then(|winner| short.get(&winner)) else {
        return;
    };
    let mut without = election.clone();
    without.alive.retain(|id, _| short.get(id) < Some(lacks));
    let report = winner(&without).and_then(|winner| without.alive.get(&winner)?.member);
    if report.is_some_and(|report| !report.storage_failed && !report.damaged) {
        *election = without;
    }
}

impl Watch {
    /// Whether a member knows of a decision that `group` lacks: the controllers were restored from a backup.
    pub(super) fn is_behind(&self, group: &BrokerGroup) -> bool {
        let log = group.log();
        let leaderless = group.master().is_none() || self.is_master_lost(group);
        let knows_more = |(id, member): (&BrokerId, &Member)| {
            let related = |history| log.history.is_none() || log.history == history;
            if !member.report().is_some_and(|one| related(one.history)) {
                return false;
            }
            let known = member.known();
            // As long as the master is heard, nobody knows its set better than it does.
            let knows_set = !log.rebuilding && (leaderless || group.master() == Some(*id));
            known.epoch > group.epoch()
                || (knows_set
                    && known.epoch == group.epoch()
                    && known.set_epoch > group.set_epoch())
        };
        self.members.iter().any(knows_more)
    }
}

impl Member {
    /// The newest decision that its heartbeat shows. Its fence and its log may be ahead of what it has stored.
    fn known(&self) -> GroupVersion {
        let report = self.report().unwrap_or_default();
        let written = if self.max_offset > 0 { self.epoch } else { 0 };
        let seen = GroupVersion {
            epoch: report.fenced.max(MasterEpoch::new(written)),
            ..GroupVersion::default()
        };
        report.known.max(seen)
    }
}
