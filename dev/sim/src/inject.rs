//! Doing to the world what a fault says.
//!
//! **Invariant:** files are replaced or deleted only while their process is down.

use rmq_controller_fsm::{Trigger, Unclean};

use crate::{
    Bug,
    broker::Broker,
    controller::Controller,
    env::Env,
    faults::{Fault, Part, Target},
    message::Event,
    net::{CONTROLLERS, Node},
    tables::Kind,
    volume::Volume,
    world::World,
};

impl World {
    pub(crate) fn node(&self, target: Target) -> Node {
        let members = self.brokers.len();
        let master = self.checker.master.saturating_sub(CONTROLLERS);
        match target {
            Target::Controller(index) => index % CONTROLLERS,
            Target::Broker(index) => CONTROLLERS + index % members,
            Target::Master => CONTROLLERS + master,
            Target::Replica(index) => CONTROLLERS + (master + 1 + index % (members - 1)) % members,
        }
    }

    /// The index of a broker.
    fn member(&self, target: Target) -> usize {
        self.node(target).saturating_sub(CONTROLLERS)
    }

    pub(crate) fn inject(&mut self, fault: Fault) {
        let mends = matches!(
            fault,
            Fault::Start(_) | Fault::StartControllers | Fault::Heal | Fault::MendAll
        );
        let harmless = matches!(
            fault,
            Fault::KillControllers
                | Fault::StartControllers
                | Fault::CloseConnections(_)
                | Fault::CloseLinks(_)
        );
        self.checker.counts.faults += u64::from(!mends);
        self.disturbed_at = self.env.now;
        self.impair(fault);
        if !harmless {
            self.checker.steady = false;
            self.mended = fault == Fault::MendAll;
        }
        let master = self.checker.master;
        self.env
            .narrate(format_args!("FAULT {fault:?} (master on host{master})"));
        self.hit_processes(fault);
        self.hit_network(fault);
        self.hit_volumes(fault);
        self.checker.volumes_changed(&self.brokers);
        let own = self.brokers.iter().filter(|one| !one.volume.is_foreign());
        let mut records = own.filter_map(|one| one.volume.membership.as_ref());
        self.lost_history |= self.checker.counts.promotions > 0
            && self
                .group()
                .is_none_or(|group| group.log().history.is_none())
            && records.all(|record| record.history.is_none());
        self.checker.controllers_away = self.controllers.iter().all(|one| !one.up);
        self.check_seen();
    }

    fn start(&mut self, node: Node) {
        self.hosts[node].powered = true;
        match node.checked_sub(CONTROLLERS) {
            Some(member) => self.brokers[member].start(&mut self.env),
            None => self.controllers[node].start(&mut self.env),
        }
    }

    pub(crate) fn kill(&mut self, node: Node) {
        self.hosts[node].paused_until = 0;
        match node.checked_sub(CONTROLLERS) {
            Some(member) => self.brokers[member].kill(&mut self.env),
            None => self.controllers[node].kill(),
        }
    }

    fn cut_power(&mut self, member: usize) {
        let broker = &mut self.brokers[member];
        broker.up = false;
        broker
            .volume
            .lose_power(&mut self.env.rng, self.env.setup.sync_flush);
        self.hosts[broker.node].powered = false;
        self.hosts[broker.node].paused_until = 0;
    }

    fn hit_processes(&mut self, fault: Fault) {
        let nodes = CONTROLLERS + self.brokers.len();
        match fault {
            Fault::Kill(target) => self.kill(self.node(target)),
            Fault::Stop(target) => {
                let member = self.member(target);
                self.brokers[member].stop(&self.env);
            }
            Fault::KillAfterCut(millis) => self.env.kill_after_cut = Some(millis),
            Fault::KillBrokers => (CONTROLLERS..nodes).for_each(|node| self.kill(node)),
            Fault::KillControllers => (0..CONTROLLERS).for_each(|node| self.kill(node)),
            Fault::Pause(target, millis) => {
                self.hosts[self.node(target)].paused_until = self.env.now + millis;
            }
            Fault::ClockStep(controller, millis) => self.env.wall_clocks[controller] = millis,
            Fault::Switchover(target) => self.elect(self.member(target), Unclean::Forbidden),
            Fault::Force(target) => self.elect(self.member(target), Unclean::Acknowledged),
            Fault::Start(target) => self.start(self.node(target)),
            Fault::StartControllers => (0..CONTROLLERS).for_each(|node| self.start(node)),
            Fault::MendAll => {
                self.env.kill_after_cut = None;
                for member in 0..self.brokers.len() {
                    if let Some(own) = self.detached[member].take() {
                        self.replace_volume(member, own);
                    }
                    self.brokers[member].volume.read_only = false;
                    self.brokers[member].volume.filled = false;
                }
                (0..nodes).for_each(|node| self.start(node));
            }
            _ => {}
        }
    }

    /// A person asks the controllers to elect this broker.
    pub(crate) fn elect(&mut self, member: usize, unclean: Unclean) {
        if let Some(id) = self.brokers[member].member.id() {
            for controller in &mut self.controllers {
                controller.want(&self.env, Trigger::Designated(id), unclean);
            }
        }
    }

    fn hit_network(&mut self, fault: Fault) {
        match fault {
            Fault::Cut(a, b) => self.env.net.cut_both(self.node(a), self.node(b)),
            Fault::CutOneWay(from, to) => self.env.net.cut_one_way(self.node(from), self.node(to)),
            Fault::Isolate(target) => self.env.net.isolate(&[self.node(target)]),
            Fault::IsolatePair(a, b) => self.env.net.isolate(&[self.node(a), self.node(b)]),
            Fault::CutFromControllers(target) => {
                for controller in 0..CONTROLLERS {
                    self.env.net.cut_both(self.node(target), controller);
                }
            }
            Fault::CloseConnections(target) | Fault::CloseLinks(target) => {
                let member = self.member(target);
                let broker = &mut self.brokers[member];
                match fault {
                    _ if !broker.up => {}
                    Fault::CloseLinks(_) => broker.close_links(&mut self.env),
                    _ => broker.close_connections(&mut self.env),
                }
            }
            Fault::Heal | Fault::MendAll => self.env.net.heal(),
            _ => {}
        }
    }

    /// Returns the volume that the broker had.
    pub(crate) fn replace_volume(&mut self, member: usize, volume: Volume) -> Volume {
        self.kill(CONTROLLERS + member);
        std::mem::replace(&mut self.brokers[member].volume, volume)
    }

    fn copy_of(&self, target: Target) -> Volume {
        Volume {
            restored: true,
            read_only: false,
            filled: false,
            ..self.brokers[self.member(target)].volume.clone()
        }
    }

    /// Every controller is killed and gets a volume on which `decided` entries are known to the checker.
    pub(crate) fn replace_controllers(
        &mut self,
        decided: usize,
        make: impl Fn(Node, &Env) -> Controller,
    ) {
        // Controllers without a record know the size of the group only from the brokers' configuration.
        self.env.setup.members = self.brokers.len();
        self.env.decided = decided;
        self.env.drop_consensus_messages();
        for node in 0..CONTROLLERS {
            self.kill(node);
            self.controllers[node] = make(node, &self.env);
        }
    }

    fn restore_controllers(&mut self) -> Option<()> {
        let ((log, history), group) = (self.backup.clone()?, self.group()?);
        let mut masters = self.brokers.iter().filter(|one| one.up && one.is_master());
        let master = masters.next()?;
        let serves = master.member.id() == group.master()
            && master.member.epoch() == group.epoch()
            && !master.is_stopping()
            && self.hosts[master.node].paused_until <= self.env.now;
        let related = history.is_none() || history == group.log().history;
        (serves && related && masters.next().is_none()).then_some(())?;
        self.replace_controllers(log.len(), |node, _| Controller::with_log(node, log.clone()));
        self.env.net.heal();
        (0..CONTROLLERS).for_each(|node| self.start(node));
        self.checker.counts.restores += 1;
        Some(())
    }

    fn add_member(&mut self) {
        let node = CONTROLLERS + self.brokers.len();
        // Before the first election, the group would begin with any two members.
        let has_host = self.brokers.len() < self.env.setup.hosts();
        if has_host && self.group().is_some_and(|group| group.epoch().get() > 0) {
            let broker = Broker::new(node, &mut self.env, Volume::default());
            self.brokers.push(broker);
            self.snapshots.push(None);
            self.detached.push(None);
            self.env.after(1, node, Event::Tick);
            self.start(node);
        }
    }

    fn run_alone(&mut self, member: usize) {
        self.kill(CONTROLLERS + member);
        let (env, volume) = (&mut self.env, &mut self.brokers[member].volume);
        if volume.read_only || volume.is_foreign() || volume.epochs.last().is_none() {
            return;
        }
        volume.recover();
        let end = volume.end();
        let Some(record) = &mut volume.membership else {
            return;
        };
        if !env.has(Bug::OwnRecordsCount) {
            record.leave_at(end);
            volume.epochs.normalise(end);
        }
        for _ in 0..env.rng.between(1, 100) {
            volume.write(env.number(), Kind::Message);
        }
        volume.flush(volume.confirmed, volume.tables);
        volume.in_use = false;
        self.checker.may_diverge = true;
    }

    fn hit_volumes(&mut self, fault: Fault) {
        match fault {
            Fault::PowerCut(target) => self.cut_power(self.member(target)),
            Fault::PowerCutAll => {
                (0..CONTROLLERS).for_each(|node| self.kill(node));
                (0..self.brokers.len()).for_each(|member| self.cut_power(member));
            }
            Fault::WipeControllers => {
                self.backup = None;
                self.replace_controllers(0, Controller::new);
            }
            Fault::BackUpControllers => {
                let history = self.group().and_then(|group| group.log().history);
                let quorums = self.controllers.iter().map(|one| &one.quorum);
                let newest = quorums.max_by_key(|quorum| quorum.committed);
                self.backup = newest.map(|one| (one.log.prefix(one.committed), history));
            }
            Fault::RestoreControllers => {
                self.restore_controllers();
            }
            Fault::StopInFormat1 => self.stop_in_format_1(),
            Fault::AddMember => self.add_member(),
            Fault::Wipe(target) => {
                self.replace_volume(self.member(target), Volume::default());
            }
            Fault::Delete(target, part) => {
                let member = self.member(target);
                // Without its files, nothing could tell the volume of another cluster from one of this.
                // Nor would anything show that a broker has run alone.
                let volume = &self.brokers[member].volume;
                if !(volume.is_foreign() || part == Part::Membership && volume.has_run_alone()) {
                    self.kill(CONTROLLERS + member);
                    self.brokers[member].volume.delete(part, &mut self.env.rng);
                }
            }
            Fault::Snapshot(target) => {
                let member = self.member(target);
                self.snapshots[member] = Some(self.copy_of(target));
            }
            Fault::RollBack(target) => {
                let member = self.member(target);
                if let Some(snapshot) = self.snapshots[member]
                    .clone()
                    .filter(|one| !one.is_foreign())
                {
                    self.replace_volume(member, snapshot);
                }
            }
            Fault::Clone(from, to) => {
                let copy = self.copy_of(from);
                if self.member(from) != self.member(to) && !copy.is_foreign() {
                    self.replace_volume(self.member(to), copy);
                }
            }
            Fault::Foreign(target) => {
                let member = self.member(target);
                let foreign = Volume::foreign(&mut self.env.rng);
                let own = self.replace_volume(member, foreign);
                self.detached[member].get_or_insert(own);
            }
            Fault::ReadOnly(target) => {
                let member = self.member(target);
                self.brokers[member].volume.read_only = true;
            }
            Fault::FlipBit(target) => {
                let member = self.member(target);
                self.brokers[member].volume.flip_bit(&mut self.env.rng);
            }
            Fault::Fill(target) => {
                let member = self.member(target);
                self.brokers[member].volume.filled = true;
            }
            Fault::RunAlone(target) => self.run_alone(self.member(target)),
            _ => {}
        }
    }
}
