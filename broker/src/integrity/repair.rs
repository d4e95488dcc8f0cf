//! Repairing damaged ranges of the log with the bytes of another member.
//!
//! **Invariant:** only ranges of the same epoch are copied, never between two histories, and only if both
//! members have confirmed them or are known to be of one history: only there the logs are sure to be identical.
//! A range counts as lost only when every other member has said that it cannot supply it; one that does not
//! answer may still have it. Lost ranges are asked for again.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use rmq_protocol::{
    header::{FETCH_LOG_RANGE, FetchLogRange},
    remoting::{Command, response_code},
};
use rmq_store::{DamagedRange, RepairError};
use rmq_types::{CommitLogOffset, member::HistoryId};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};

use super::Integrity;
use crate::shared::{Replication, Shared, role::Signal};

/// In a request for a range: a peer of this history is to give unconfirmed records too.
pub(super) const HISTORY_FIELD: &str = "rmqHistory";
/// In a request for a range: the history of the requester's log.
pub(super) const OWN_HISTORY_FIELD: &str = "rmqOwnHistory";
pub(super) const ASK_MAX: Duration = Duration::from_secs(5);
/// Between two rounds while readers may be waiting.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// Between two requests for a range that is lost, and two reminders of one that is waited for.
const REVISIT_AFTER: Duration = Duration::from_mins(1);

/// What came of asking one member, or all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// The range, or its beginning, is repaired.
    Repaired,
    NoCopy,
    Later,
}

/// Repairs whenever the store knows of damage; ends when its task is cancelled.
pub(crate) async fn run(integrity: Arc<Integrity>) {
    let mut revisited = Instant::now();
    let mut reminded: Option<Instant> = None;
    loop {
        integrity.damaged.notified().await;
        before_leading(&integrity).await;
        let revisit = revisited.elapsed() >= REVISIT_AFTER;
        if revisit {
            revisited = Instant::now();
        }
        let waiting = round(&integrity, revisit).await;
        if waiting == 0 {
            reminded = None;
            continue;
        }
        if reminded.is_none_or(|at| at.elapsed() >= REVISIT_AFTER) {
            reminded = Some(Instant::now());
            tracing::error!(
                ranges = waiting,
                "damaged parts of the log are waiting for a repair and block consumers: start \
                 all members of the group, or set skipDamagedRecords=true to let consumers skip \
                 them"
            );
        }
        sleep(RETRY_AFTER).await;
    }
}

/// Asks every member once before this broker takes office, also for bytes that are not known to be confirmed.
/// An unreadable record may be the last of its queue, and a master would give its queue offset out again.
async fn before_leading(integrity: &Integrity) {
    let shared = &integrity.shared;
    let Some(replication) = shared.role.member() else {
        return;
    };
    let elected = replication.elected_epoch();
    let elected = elected.filter(|_| replication.registered_members() > 0);
    let history = replication.history();
    let Some(epoch) = elected.filter(|epoch| !shared.reads.damage.was_tried_in(*epoch)) else {
        return;
    };
    let _one_round = integrity.repairing.lock().await;
    let mut silent = Vec::new();
    for peer in replication.other_addresses() {
        for mut range in shared.store.damage().ranges {
            while range.start < range.end
                && let Ok(next) =
                    fetch(shared, replication, (&peer, history), range, &mut silent).await
            {
                range.start = next;
            }
        }
    }
    shared.reads.damage.note_tried_in(epoch);
    replication.signal(Signal::Pass);
}

/// Tries every damaged range once, the lost ones only if `revisit`; gives how many still wait.
pub(super) async fn round(integrity: &Arc<Integrity>, revisit: bool) -> usize {
    let Some(replication) = integrity.shared.role.member() else {
        return 0;
    };
    let _one_round = integrity.repairing.lock().await;
    let ranges = integrity.shared.store.damage().ranges;
    let lost = &integrity.shared.reads.damage.lost;
    lost.lock().keep_only(&ranges);
    let (mut waiting, mut changed) = (0, false);
    // A member that does not answer costs its timeout once in a round.
    let mut silent = Vec::new();
    for range in ranges {
        let was_lost = lost.lock().contains(&range);
        if was_lost && !revisit {
            continue;
        }
        match repair_range(&integrity.shared, replication, range, &mut silent).await {
            Attempt::Repaired => changed = true,
            Attempt::NoCopy if !was_lost => {
                tracing::error!(start = %range.start, end = %range.end,
                    "no member can supply a damaged part of the log; consumers will skip its \
                     messages");
                integrity.shared.store.skip_damage(range.start);
                lost.lock().insert(range);
                changed = true;
            }
            Attempt::Later if !was_lost => waiting += 1,
            Attempt::NoCopy | Attempt::Later => {}
        }
    }
    if changed {
        wake_readers(&integrity.shared).await;
    }
    waiting
}

async fn repair_range(
    shared: &Arc<Shared>,
    replication: &Replication,
    range: DamagedRange,
    silent: &mut Vec<String>,
) -> Attempt {
    let peers = replication.peer_addresses();
    // The list is also empty until this log has been compared with the group's.
    let asks_all =
        shared.knows_all_members() && (!peers.is_empty() || replication.registered_members() == 1);
    if !peers.is_empty() && range.end > replication.confirmed_offset() {
        return Attempt::Later;
    }
    let mut from = range.start;
    let mut outcome = if asks_all {
        Attempt::NoCopy
    } else {
        Attempt::Later
    };
    for peer in peers {
        loop {
            let rest = DamagedRange {
                start: from,
                ..range
            };
            match fetch(shared, replication, (&peer, None), rest, silent).await {
                Ok(next) if next >= range.end => {
                    tracing::warn!(start = %range.start, end = %range.end, peer,
                        "repaired a damaged part of the log; check this broker's volume");
                    return Attempt::Repaired;
                }
                Ok(next) => from = next,
                Err(Attempt::NoCopy) => break,
                Err(_) => {
                    outcome = Attempt::Later;
                    break;
                }
            }
        }
    }
    // What remains is a range of its own in the next round.
    if from > range.start {
        Attempt::Repaired
    } else {
        outcome
    }
}

/// The records that `peer` has from the start of `range` on. A peer of the same `history` also gives
/// unconfirmed ones.
pub(super) async fn ask_for(
    shared: &Shared,
    replication: &Replication,
    (peer, history): (&str, Option<HistoryId>),
    range: DamagedRange,
    silent: &mut Vec<String>,
) -> Result<Bytes, Attempt> {
    if silent.iter().any(|address| address == peer) {
        return Err(Attempt::Later);
    }
    let Some((epoch, epoch_end)) = replication.epoch_at(range.start, shared.store.max_offset())
    else {
        return Err(Attempt::NoCopy);
    };
    let header = FetchLogRange {
        epoch: epoch.get(),
        cluster_name: shared.identity.cluster.as_str().into(),
        broker_name: shared.identity.name.as_str().into(),
        start: range.start.get() as i64,
        end: range.end.min(epoch_end).get() as i64,
    };
    let mut request = Command::request(FETCH_LOG_RANGE).with_header(&header);
    let own = replication.history();
    if let Some(own) = own {
        request = request.with_ext(OWN_HISTORY_FIELD, own.to_string());
    }
    if let Some(history) = history {
        request = request.with_ext(HISTORY_FIELD, history.to_string());
    }
    let answer = shared
        .peers
        .call(peer, request, ASK_MAX)
        .await
        .map_err(|error| {
            tracing::debug!(peer, %error, "cannot reach a member for a repair");
            silent.push(peer.to_owned());
            Attempt::Later
        })?;
    match answer.code {
        response_code::SUCCESS if !answer.body.is_empty() => Ok(answer.body),
        response_code::QUERY_NOT_FOUND | response_code::REQUEST_CODE_NOT_SUPPORTED => {
            Err(Attempt::NoCopy)
        }
        _ => Err(Attempt::Later),
    }
}

/// Repairs as much of `range` as `peer` sends; gives the end of that.
async fn fetch(
    shared: &Arc<Shared>,
    replication: &Replication,
    (peer, history): (&str, Option<HistoryId>),
    range: DamagedRange,
    silent: &mut Vec<String>,
) -> Result<CommitLogOffset, Attempt> {
    let bytes = ask_for(shared, replication, (peer, history), range, silent).await?;
    let (store, length) = (shared.store.clone(), bytes.len() as u64);
    match spawn_blocking(move || store.repair(range.start, &bytes)).await {
        Ok(Ok(())) => Ok(CommitLogOffset::new(range.start.get() + length)),
        Ok(Err(error)) => {
            tracing::warn!(
                peer, start = %range.start, %error,
                "cannot repair a damaged part of the log"
            );
            let mismatch = matches!(error, RepairError::BadCopy(_));
            Err(if mismatch {
                Attempt::NoCopy
            } else {
                Attempt::Later
            })
        }
        Err(_) => Err(Attempt::Later),
    }
}

/// Overwrites the ranges of which no member has a good copy, so that replicas can copy the log past them.
/// Gives how many; waits for the disk.
pub(super) fn discard_lost(shared: &Shared) -> Result<u64, RepairError> {
    let mut ranges = shared.store.damage().ranges;
    if shared.role.is_member() {
        let lost = shared.reads.damage.lost.lock();
        ranges.retain(|range| lost.contains(range));
    }
    for range in &ranges {
        shared.store.discard_damage(range.start)?;
    }
    Ok(ranges.len() as u64)
}

/// Pops and delayed messages that stood in front of damage try again. Pulls are not held there.
pub(super) async fn wake_readers(shared: &Arc<Shared>) {
    let shared = Arc::clone(shared);
    let woken = spawn_blocking(move || shared.each_subsystem(|it| it.wake()));
    if let Err(error) = woken.await {
        tracing::error!(%error, "waking readers after a repair panicked");
    }
}
