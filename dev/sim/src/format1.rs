//! Turns a cluster into one that was stopped under a release of state format 1.

use rmq_controller_fsm::{Command, Guard, RESTART_WAIT_KEY};

use crate::{controller::Controller, net::CONTROLLERS, quorum::Log, world::World};

/// The entry that a leader of format 1 would have proposed, if any.
fn in_format_1(command: Command) -> Option<Command> {
    match command {
        Command::Upgrade | Command::Record(_) => None,
        Command::SetConfig(values) if values.contains_key(RESTART_WAIT_KEY) => None,
        Command::Enroll(enroll) => Some(Command::RegisterBroker(enroll.registration)),
        Command::ElectMaster(mut election) => {
            election.guard = Guard::absent();
            for facts in election.alive.values_mut() {
                facts.member = None;
                facts.incarnation = None;
            }
            Some(Command::ElectMaster(election))
        }
        other => Some(other),
    }
}

impl World {
    /// See [`crate::Fault::StopInFormat1`].
    pub(crate) fn stop_in_format_1(&mut self) {
        let quorums = self.controllers.iter().map(|one| &one.quorum);
        let newest = quorums.max_by_key(|quorum| quorum.committed);
        let newest = newest.expect("there are controllers");
        let mut log = Log::default();
        for entry in (0..newest.committed).filter_map(|index| newest.log.get(index)) {
            log.push(entry.term, entry.command.clone().and_then(in_format_1));
        }
        self.replace_controllers(log.len(), |node, _| Controller::with_log(node, log.clone()));
        for member in 0..self.brokers.len() {
            self.kill(CONTROLLERS + member);
            self.brokers[member].volume.membership = None;
        }
    }
}
