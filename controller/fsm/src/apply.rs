//! Applying commands.
//!
//! **Invariant:** the result depends on the state and the command alone; a refused command leaves
//! the state as it was, and none panics.

use crate::{
    command::Command,
    config, elect, enroll, format1, members,
    outcome::{Outcome, Refusal},
    set,
    state::State,
};

/// Applies `command` to `state`.
pub fn apply(state: &mut State, command: &Command) -> Outcome {
    #[cfg(debug_assertions)]
    let before = crate::invariants::Before::of(state, command);
    let outcome = outcome(state, command).unwrap_or_else(Outcome::Refused);
    #[cfg(debug_assertions)]
    before.check_invariants(state, &outcome);
    outcome
}

fn outcome(state: &mut State, command: &Command) -> Result<Outcome, Refusal> {
    if let Some(replayed) = format1::replay(state, command) {
        return replayed;
    }
    match command {
        Command::ApplyBrokerId(command) => members::apply_id(state, command),
        Command::RegisterBroker(command) => members::register(state, command),
        Command::AlterSyncStateSet(command) => set::alter(state, command),
        Command::ElectMaster(election) => elect::elect(state, election),
        Command::Settle(command) => set::settle(state, command),
        Command::CleanBrokerData(command) => members::clean(state, command),
        Command::SetConfig(values) => config::set(state, values),
        Command::Upgrade => Ok(Outcome::Recorded),
        Command::Enroll(command) => enroll::enroll(state, command),
        Command::Record(progress) => {
            set::record(state, progress);
            Ok(Outcome::Recorded)
        }
    }
}
