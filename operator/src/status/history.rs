//! Moves of mastership, from the elections that the controllers tell of.
//!
//! **Invariant:** an election is told once, by its epoch; the first master of a group follows nobody.
//! Times are the controllers' own; how long clients waited is said only where it was measured.

use crate::model::units::time;
use crate::model::{ElectionSeen, GroupSeen, PodSeen, SyncStateSeen};
use rmq_operator_api::{BrokerGroupStatus, FailoverRecord};

/// Most moves that are kept.
const HISTORY_MAX: usize = 10;

/// The moves with those that are new, newest first, and how many of all were failovers.
pub(super) fn history(
    seen: &GroupSeen,
    previous: &BrokerGroupStatus,
) -> (Vec<FailoverRecord>, i64) {
    let mut history = previous.history.clone();
    let mut count = previous.failover_count;
    let Some(sync) = seen.sync.as_ref().filter(|sync| sync.quorum) else {
        return (history, count);
    };
    let mut from = previous.newest_master().map(str::to_owned);
    for (at, election) in sync.elections.iter().enumerate() {
        let Some(master) = election.master.filter(|_| election.epoch > previous.epoch) else {
            continue;
        };
        let to = pod_of(seen, master);
        if let Some(from) = from.replace(to.clone()).filter(|from| *from != to) {
            // An election that the controllers begin by themselves during a switchover is not marked as planned.
            let switched = election.planned || previous.target_master.as_ref() == Some(&to);
            let lost_at = lost_before(sync, at).unwrap_or(election);
            let cause = lost_at.cause.or(election.cause);
            // A fault is counted as a failover, however gently the controllers have moved the master.
            let departure = departure(seen, previous, &from);
            let planned = cause.is_none() && (switched || departure.is_some());
            count += i64::from(!planned);
            let reason = match cause {
                Some(cause) => cause.describe(&from),
                None if switched => "a planned switchover made another member master".to_owned(),
                None => departure.unwrap_or("the master was lost").to_owned(),
            };
            let record = FailoverRecord {
                group: seen.broker_name.clone(),
                from: Some(from),
                to,
                epoch: election.epoch,
                reason,
                cause: cause.map(|cause| cause.kind.name().to_owned()),
                detected_at: time(lost_at.at),
                writable_at: None,
                rto_millis: (lost_at.epoch != election.epoch)
                    .then(|| election.at.since(lost_at.at)),
                planned,
            };
            history.insert(0, record);
        }
    }
    if let Some(newest) = history.first_mut()
        && newest.writable_at.is_none()
        && seen.is_writable()
    {
        let elected = sync.elections.iter().find(|e| e.epoch == newest.epoch);
        newest.writable_at =
            Some(elected.map_or_else(|| newest.detected_at.clone(), |election| time(election.at)));
    }
    history.truncate(HISTORY_MAX);
    (history, count)
}

/// `transition.op` while an evicted master terminates.
pub(super) const EVICTION: &str = "Eviction";

/// `transition.op` while a master terminates whose pod was deleted.
pub(super) const HAND_OVER: &str = "HandOver";

/// Whether the group's master is terminating, and hands over first.
pub(super) fn hands_over(status: &BrokerGroupStatus) -> bool {
    let transition = status.transition.as_ref();
    transition.is_some_and(|it| it.op == EVICTION || it.op == HAND_OVER)
}

/// How the master left, if it was asked to. The controllers cannot tell that from a crash. Its pod may be gone by the
/// time its successor is observed, and the previous status then remembers it.
fn departure(seen: &GroupSeen, previous: &BrokerGroupStatus, master: &str) -> Option<&'static str> {
    let transition = previous.transition.as_ref();
    let noted = transition.filter(|_| previous.newest_master() == Some(master));
    let was_noted = |op: &str| noted.is_some_and(|it| it.op == op);
    let pod = seen.pods.iter().find(|pod| pod.name == master);
    if was_noted(EVICTION) || pod.is_some_and(|pod| pod.evicted) {
        Some("the master was evicted and handed over")
    } else if was_noted(HAND_OVER) || pod.is_some_and(PodSeen::stops_in_order) {
        Some("the master was stopped and handed over")
    } else {
        None
    }
}

/// The election in which nobody could be chosen, right before the one at `at`: the first of them.
fn lost_before(sync: &SyncStateSeen, at: usize) -> Option<&ElectionSeen> {
    let before = sync.elections.get(..at)?.iter().rev();
    before
        .take_while(|election| election.master.is_none())
        .last()
}

/// The pod of a member, or its id when nobody has it any more.
pub(super) fn pod_of(seen: &GroupSeen, id: i64) -> String {
    let address = seen
        .sync
        .as_ref()
        .and_then(|sync| Some(&sync.members.get(&id)?.address));
    let found = seen
        .known_brokers()
        .find(|(_, broker)| broker.broker_id == id || Some(&broker.address) == address);
    let pod = found.and_then(|(ordinal, _)| seen.pod(ordinal));
    pod.map_or_else(|| format!("broker {id}"), |pod| pod.name.clone())
}
