//! Migration of a state and a log of format 1. Nothing else in this crate behaves differently for that format.
//!
//! Every log begins in format 1 and leaves it with [`Command::Upgrade`], which a leader commits before it decides
//! anything else. So what comes before that entry was proposed by an earlier release, and is only replayed.
//!
//! A log holds commands and not their results. Brokers have acted on those results, and a controller of the previous
//! release computes them again, so an election of format 1 is replayed by the rules under which it was proposed.
//!
//! **Invariant:** an entry of format 1 gives the master, the epochs and the set that it gave when it was committed,
//! and it is replicated to other controllers unchanged.

use std::collections::BTreeMap;

use crate::{
    command::{AckPolicy, Command, Election, Guard},
    config::RESTART_WAIT_KEY,
    elect::{NextEpoch, begin, by_reports, decide_by},
    outcome::{Outcome, Refusal},
    state::State,
};

impl Guard {
    /// The guard of an election whose log entry has none, because it is of format 1.
    #[must_use]
    pub fn absent() -> Self {
        Self {
            is_absent: true,
            ..Self::default()
        }
    }

    pub(crate) fn is_absent(&self) -> bool {
        self.is_absent
    }
}

/// Applies `command` if its effect depends on the format, and otherwise returns `None`.
pub(crate) fn replay(state: &mut State, command: &Command) -> Option<Result<Outcome, Refusal>> {
    match command {
        Command::Upgrade if !state.is_upgraded => Some(Ok(upgrade(state))),
        Command::ElectMaster(election) if election.guard.is_absent() => {
            Some(elect(state, election))
        }
        Command::SetConfig(values) if !state.is_upgraded => refuse_later_key(values).map(Err),
        _ => None,
    }
}

/// Format 1 did not record which elections may have lost confirmed bytes. Without that, a member that is
/// away during the upgrade would refuse to truncate them.
fn upgrade(state: &mut State) -> Outcome {
    state.is_upgraded = true;
    for group in state.groups.values_mut() {
        let forced = group.history.iter().rfind(|election| election.unclean);
        if group.ack == AckPolicy::Async {
            group.log.discard.before = group.epoch;
        } else if let Some(election) = forced {
            group.log.discard.before = election.epoch;
        }
    }
    Outcome::Recorded
}

/// An election of format 1 believes every report, and records nothing about the group's log.
fn elect(state: &mut State, election: &Election) -> Result<Outcome, Refusal> {
    let group = state.groups.get_mut(&election.group);
    let group = group.ok_or(Refusal::NotRegistered)?;
    let clean_winner = |designated| by_reports(group, election, designated);
    let decision = decide_by(group, election, clean_winner)?;
    let Some(next) = NextEpoch::after(group, election, &decision)? else {
        return Ok(Outcome::MasterStays(group.view(&election.group)));
    };
    if let Some(winner) = next.master {
        begin(group, election, winner, next.unclean);
    }
    Ok(next.record(group, election))
}

/// A change with a key that format 1 does not know was refused, with all its other keys.
fn refuse_later_key(values: &BTreeMap<String, String>) -> Option<Refusal> {
    values.contains_key(RESTART_WAIT_KEY).then(|| {
        Refusal::ConfigInvalid(format!("{RESTART_WAIT_KEY} is not a key of state format 1"))
    })
}
