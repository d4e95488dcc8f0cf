//! A volume without room for all unexpired files. Consumers read from the master, so a master first hands
//! over to a member that has those files and room to keep them.
//!
//! **Invariant:** a member deletes early only once it has decided to, and decides within [`WAIT_MAX`]: a
//! volume that fills up completely helps nobody.

use std::{sync::Arc, time::Duration};

use rmq_types::CommitLogOffset;
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};

use super::{
    peers::{self, Peer},
    refill,
};
use crate::{
    replication::standing,
    shared::{Replication, Shared},
};

const LOOK_EVERY: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(20);
/// Between two searches for a successor by a master that has no files to delete, but lacks some.
const SEARCH_EVERY: Duration = Duration::from_secs(5);
/// Percent that a successor must be below its limit. The volumes of a group usually fill together, and then
/// a change of master gains nothing.
const MARGIN: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// Files go when the clean-up needs room.
    Delete,
    /// It is not known yet whether another member can take over.
    Wait,
    HandOver,
}

/// What a master does whose successor must hold the log at `needed`. `replicas` are those in sync, with
/// `None` for one that does not answer.
fn judge(needed: CommitLogOffset, replicas: &[Option<Peer>]) -> Verdict {
    let fits = |peer: &Peer| peer.log.contains(&needed) && peer.room >= MARGIN;
    if replicas.iter().flatten().any(fits) {
        Verdict::HandOver
    } else if replicas.contains(&None) {
        Verdict::Wait
    } else {
        Verdict::Delete
    }
}

async fn decide(
    shared: &Arc<Shared>,
    replication: &Replication,
    needed: CommitLogOffset,
    before: Verdict,
) -> Verdict {
    if !replication.is_master() {
        return match before {
            _ if replication.elected_address().is_some() => Verdict::Delete,
            // The fault must stand during the election, or this member could win it.
            Verdict::HandOver => before,
            _ => Verdict::Wait,
        };
    }
    let replicas = standing(shared).map(|one| one.replicas).unwrap_or_default();
    let addresses: Vec<String> = {
        let state = replication.state();
        if state.membership.directive().is_none() {
            // Such controllers do not replace a master for its storage.
            return Verdict::Delete;
        }
        let in_sync = replicas.iter().filter(|replica| replica.in_sync);
        let known = in_sync.filter_map(|replica| state.members.get(&replica.broker));
        known.cloned().collect()
    };
    judge(needed, &peers::ask_all(shared, &addresses).await)
}

/// The task; ends when it is cancelled.
pub(super) async fn run(shared: &Arc<Shared>, replication: &Replication) {
    let mut verdict = Verdict::Wait;
    let mut waiting_since: Option<Instant> = None;
    loop {
        let store = shared.store.clone();
        let deletes = spawn_blocking(move || store.needs_early_deletion()).await;
        let deletes = deletes.unwrap_or(true);
        let needed = match refill::look(shared).await {
            _ if deletes => Some(shared.store.min_offset()),
            Some((file, false)) => Some(file.start),
            _ => None,
        };
        let before = verdict;
        verdict = match needed {
            Some(needed) => decide(shared, replication, needed, before).await,
            None => Verdict::Wait,
        };
        if needed.is_none() || verdict == Verdict::Delete {
            waiting_since = None;
        } else if waiting_since.get_or_insert_with(Instant::now).elapsed() >= WAIT_MAX {
            verdict = Verdict::Delete;
        }
        let hands_over = verdict == Verdict::HandOver;
        shared.store.report_lack_of_room(hands_over);
        shared.damage.set_hands_over(hands_over);
        let allowed = deletes && verdict == Verdict::Delete;
        shared.store.hold_early_deletion(!allowed);
        if hands_over && before != verdict {
            tracing::warn!(
                "the volume has no room for all unexpired messages; handing over to a member that \
                 holds them"
            );
            replication.beat.notify_one();
        }
        let rests = !deletes && verdict == Verdict::Delete && replication.is_master();
        sleep(if rests { SEARCH_EVERY } else { LOOK_EVERY }).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_master_hands_over_only_to_a_replica_that_holds_the_file_and_has_room() {
        let at = CommitLogOffset::new;
        let peer = |start, room| {
            let log = at(start)..at(900);
            Some(Peer { log, room })
        };
        for (replicas, wanted) in [
            (vec![peer(100, 3)], Verdict::HandOver),
            (vec![None, peer(200, 10), peer(0, 10)], Verdict::HandOver),
            (vec![peer(100, 2)], Verdict::Delete),
            (vec![peer(200, 10)], Verdict::Delete),
            (vec![], Verdict::Delete),
            (vec![peer(100, 0), None], Verdict::Wait),
        ] {
            assert_eq!(judge(at(100), &replicas), wanted, "{replicas:?}");
        }
    }
}
