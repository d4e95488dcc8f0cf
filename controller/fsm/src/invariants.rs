//! What debug builds assert about every command that is applied.
//!
//! Each assertion compares a group before and after a command, so no command and no stored state can fail one unless
//! the code that applies it is wrong. Only the groups that the command names are checked.

use std::collections::BTreeMap;

use rmq_types::{BrokerId, BrokerName, MasterEpoch};

use crate::{
    command::{AlterSyncStateSet, Command, Election, Enroll, MasterStanding, Unclean},
    outcome::Outcome,
    state::{BrokerGroup, State},
};

/// The part of the state that one command may change, as it was before that command.
pub(crate) struct Before<'a> {
    command: &'a Command,
    groups: Vec<GroupBefore<'a>>,
    config: BTreeMap<String, String>,
    format: u32,
}

struct GroupBefore<'a> {
    name: &'a BrokerName,
    group: Option<BrokerGroup>,
    next_id: BrokerId,
}

fn groups_of(command: &Command) -> Vec<&BrokerName> {
    match command {
        Command::ApplyBrokerId(command) => vec![&command.group],
        Command::RegisterBroker(command) => vec![&command.group],
        Command::AlterSyncStateSet(command) => vec![&command.group],
        Command::ElectMaster(election) => vec![&election.group],
        Command::Settle(command) => vec![&command.group],
        Command::CleanBrokerData(command) => vec![&command.group],
        Command::Enroll(command) => vec![&command.registration.group],
        Command::Record(progress) => progress.iter().map(|report| &report.group).collect(),
        Command::SetConfig(_) | Command::Upgrade => Vec::new(),
    }
}

impl<'a> Before<'a> {
    pub(crate) fn of(state: &State, command: &'a Command) -> Self {
        let copy = |name| GroupBefore {
            name,
            group: state.group(name).cloned(),
            next_id: state.next_broker_id(name),
        };
        Self {
            command,
            groups: groups_of(command).into_iter().map(copy).collect(),
            config: state.config.clone(),
            format: state.format(),
        }
    }

    /// Asserts that the command, which had this `outcome` and left this `state`, has kept the crate's invariants.
    pub(crate) fn check_invariants(&self, state: &State, outcome: &Outcome) {
        let is_refused = outcome.refusal().is_some();
        assert!(
            state.format() >= self.format,
            "the state went back to an earlier format"
        );
        assert!(
            !is_refused || state.config == self.config,
            "a refused command changed the configuration"
        );
        for before in &self.groups {
            let after = state.group(before.name);
            assert!(
                !is_refused || after == before.group.as_ref(),
                "a refused command changed group {}",
                before.name
            );
            assert!(
                state.next_broker_id(before.name) >= before.next_id,
                "group {} would give a broker id twice",
                before.name
            );
            let Some(after) = after else { continue };
            // A state that was already broken came from a damaged file, which is not this command's fault.
            if before.group.as_ref().is_none_or(|it| it.check().is_ok()) {
                assert_eq!(after.check(), Ok(()), "in group {}", before.name);
            }
            if let Some(before) = before.group.as_ref().filter(|_| !is_refused) {
                check_change(self.command, before, after);
            }
        }
    }
}

fn check_change(command: &Command, before: &BrokerGroup, after: &BrokerGroup) {
    assert!(after.epoch >= before.epoch, "the master epoch went back");
    if after.epoch == before.epoch && !before.log.rebuilding {
        assert_eq!(after.master, before.master, "one epoch has two masters");
        assert!(
            after.set_epoch >= before.set_epoch,
            "the set's epoch went back"
        );
        assert!(
            after.log.confirmed >= before.log.confirmed,
            "the confirm offset went back within an epoch"
        );
    }
    match command {
        Command::AlterSyncStateSet(alter) => check_new_set(alter, before, after),
        Command::ElectMaster(election) if after.epoch > before.epoch => {
            check_election(election, before, after);
        }
        Command::Enroll(enroll) => check_enrolment(enroll, before, after),
        _ => {}
    }
}

fn check_new_set(alter: &AlterSyncStateSet, before: &BrokerGroup, after: &BrokerGroup) {
    assert!(
        before.master == Some(alter.master) && before.epoch == alter.master_epoch,
        "the set was changed by a broker that is not the master of the current epoch"
    );
    assert!(
        before.set_epoch == alter.set_epoch && after.set_epoch > before.set_epoch,
        "two changes of the set were accepted for one epoch of the set"
    );
    assert!(
        after.set == before.set || after.set.is_subset(&alter.alive),
        "the new set has a broker that is not alive"
    );
}

fn check_election(election: &Election, before: &BrokerGroup, after: &BrokerGroup) {
    assert!(
        election.expected_epoch.is_none_or(|it| it == before.epoch),
        "an election ended another epoch than the one that it was proposed for"
    );
    assert!(
        election.standing != MasterStanding::Holding
            || before.master.is_none()
            || after.master == before.master,
        "a master that may still accept writes was replaced"
    );
    let is_unclean = after.history.back().is_some_and(|record| record.unclean);
    assert!(
        !is_unclean || election.policy.unclean == Unclean::Acknowledged,
        "an unclean election was held without consent"
    );
    let Some(winner) = after.master else { return };
    if is_unclean || before.epoch == MasterEpoch::default() {
        return;
    }
    let facts = election.alive.get(&winner);
    if !election.guard.is_absent() && election.standing != MasterStanding::Released {
        assert!(
            facts.is_some_and(|facts| facts.fresh && !facts.is_foreign(before)),
            "the winner has not fenced the epoch, or its log is of another history"
        );
    } else {
        assert!(
            facts.is_some() && before.is_elector(winner),
            "a clean election chose a broker that is dead or outside the set"
        );
    }
}

fn check_enrolment(enroll: &Enroll, before: &BrokerGroup, after: &BrokerGroup) {
    let is_related = before.log.history.is_none() || before.log.history == enroll.claim.history;
    assert!(
        !is_related || after.epoch >= enroll.claim.epoch,
        "the group's epoch is below one that a member of its history knows"
    );
}
