//! The other controllers as this one sees them: may it be stopped without leaving brokers without an
//! elected leader?
//!
//! **Invariant:** yes only if the others that answered lately, vote, know the same leader and have nearly
//! the whole log are a majority of all controllers by themselves.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rmq_protocol::{
    header::{APPLIED_FIELD, DecodeHeader as _, GetControllerMetadataResponse, VOTES_FIELD},
    remoting::{Command, request_code},
};
use rmq_raft::BEHIND_MAX;
use tokio::task::JoinSet;

use crate::core::Core;

const ASK_EVERY: Duration = Duration::from_secs(1);
/// An answer counts for so long.
const FRESH: Duration = Duration::from_secs(4);

/// What another controller said last.
#[derive(Clone, Debug)]
struct Seen {
    at: Instant,
    leader: String,
    votes: bool,
    applied: u64,
}

/// The others by number.
#[derive(Debug, Default)]
pub(crate) struct Others(Mutex<BTreeMap<u64, Seen>>);

impl Others {
    fn note(&self, id: u64, seen: Seen) {
        self.0.lock().insert(id, seen);
    }

    /// Those that could go on alone.
    fn sound(&self, now: Instant, leader: &str, applied: u64) -> BTreeSet<u64> {
        let all = self.0.lock();
        let sound = all.iter().filter(|(_, seen)| {
            now.duration_since(seen.at) <= FRESH
                && seen.votes
                && seen.leader == leader
                && seen.applied + BEHIND_MAX >= applied
        });
        sound.map(|(id, _)| *id).collect()
    }
}

/// Asks the others every second; runs until it is dropped.
pub(crate) async fn run(core: Arc<Core>) {
    let mut ticks = rmq_net::ticks(ASK_EVERY);
    loop {
        ask_all(&core).await;
        ticks.tick().await;
    }
}

/// Asks all others once; takes as long as one that does not answer is waited for.
async fn ask_all(core: &Core) {
    let mut calls = JoinSet::new();
    let others = core.node.members().into_iter();
    for (id, other) in others.filter(|(id, _)| *id != core.options.id) {
        let (client, address) = (core.client.clone(), other.address);
        calls.spawn(async move {
            let ask = Command::request(request_code::CONTROLLER_GET_METADATA_INFO);
            let answer = client.call(&address, ask, FRESH / 2).await.ok()?;
            Some((id, seen(&answer)?))
        });
    }
    while let Some(done) = calls.join_next().await {
        if let Ok(Some((id, seen))) = done {
            core.others.note(id, seen);
        }
    }
}

fn seen(answer: &Command) -> Option<Seen> {
    let header = GetControllerMetadataResponse::decode(&answer.ext).ok()?;
    let leader = header.controller_leader_address.unwrap_or_default();
    Some(Seen {
        at: Instant::now(),
        leader: leader.into_owned(),
        votes: answer.ext.is_true(VOTES_FIELD),
        applied: answer.ext.get(APPLIED_FIELD)?.parse().ok()?,
    })
}

/// JSON with what speaks against a stop of this controller; `Err` if anything does.
pub(crate) fn restart_safety(core: &Core) -> Result<String, String> {
    let voters = voters(core);
    let leader = core.leader_address();
    let others = sound_others(core);
    let sound = others.intersection(&voters).count();
    verdict(voters.len(), sound, leader.is_some())
}

pub(crate) fn voters(core: &Core) -> BTreeSet<u64> {
    let members = core.node.members().into_iter();
    let voters = members.filter(|(_, member)| member.votes);
    voters.map(|(id, _)| id).collect()
}

fn sound_others(core: &Core) -> BTreeSet<u64> {
    let (applied, _) = core.node.log_range();
    let leader = core.leader_address();
    leader.map_or_else(BTreeSet::new, |leader| {
        core.others.sound(Instant::now(), &leader, applied)
    })
}

/// Whether the controllers can decide without this one; `Err` says why not. The leader asks. A new leader
/// may know only what the others said under the last one: before it refuses, it asks them.
pub(crate) async fn can_do_without(core: &Core, id: u64) -> Result<(), String> {
    if enough_without(core, id).is_err() {
        ask_all(core).await;
    }
    enough_without(core, id)
}

fn enough_without(core: &Core, id: u64) -> Result<(), String> {
    let mut left = voters(core);
    if !left.remove(&id) {
        return Ok(());
    }
    let mut sound = sound_others(core);
    sound.insert(core.options.id);
    let sound = left.intersection(&sound).count();
    let needed = left.len() / 2 + 1;
    if sound >= needed {
        return Ok(());
    }
    Err(format!(
        "without n{id}, {needed} of {} controllers must be available, but only {sound} are",
        left.len()
    ))
}

fn verdict(all: usize, sound: usize, has_leader: bool) -> Result<String, String> {
    let needed = all / 2 + 1;
    let problem = if all == 1 {
        Some((
            "structurallyUnsafe",
            "there is no other controller: no master can be elected until this one is back"
                .to_owned(),
        ))
    } else if !has_leader {
        Some(("recovering", "no leader is known".to_owned()))
    } else if sound < needed {
        let reason =
            format!("only {sound} other controllers are healthy; {needed} of {all} are required");
        Some(("lastInSync", reason))
    } else {
        None
    };
    let blocking: Vec<_> = problem
        .iter()
        .map(|(class, reason)| format!("{{\"class\":\"{class}\",\"reason\":\"{reason}\"}}"))
        .collect();
    let text = format!(
        "{{\"safe\":{},\"blocking\":[{}],\"controllers\":{all},\"soundOthers\":{sound}}}",
        problem.is_none(),
        blocking.join(",")
    );
    if problem.is_none() {
        Ok(text)
    } else {
        Err(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_is_stopped_only_if_the_others_are_a_majority_by_themselves() {
        verdict(3, 2, true).unwrap();
        verdict(5, 3, true).unwrap();
        for (all, sound, has_leader, class) in [
            (3, 1, true, "lastInSync"),
            (5, 2, true, "lastInSync"),
            (3, 2, false, "recovering"),
            (1, 0, true, "structurallyUnsafe"),
        ] {
            let text = verdict(all, sound, has_leader).unwrap_err();
            assert!(text.contains(class), "{text}");
        }
    }

    #[test]
    fn others_count_only_with_the_same_leader_a_vote_and_nearly_the_whole_log() {
        let now = Instant::now();
        let others = Others::default();
        let seen = |leader: &str, votes, applied| Seen {
            at: now,
            leader: leader.to_owned(),
            votes,
            applied,
        };
        others.note(1, seen("a", true, 950));
        others.note(2, seen("b", true, 1000));
        others.note(3, seen("a", false, 1000));
        others.note(4, seen("a", true, 10));
        assert_eq!(others.sound(now, "a", 1000), [1].into());
        assert_eq!(others.sound(now + FRESH * 2, "a", 1000), [].into());
    }
}
