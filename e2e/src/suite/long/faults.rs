//! The rolling upgrade and the random faults of a run.
//!
//! **Invariant:** one fault at a time, and the cluster must heal from each without a command. No server restarts unless
//! a fault ends it. A seed repeats the faults and their order, not the timing of the processes.

use super::schedule::{Clock, Schedule};
use super::site::{Server, Site, note};
use crate::poll::until_done;
use crate::suite::fixtures::chance::Chance;
use crate::suite::fixtures::group::Role;
use anyhow::Context as _;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

const SWITCHOVER: Duration = Duration::from_mins(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Switchover,
    /// Often for long enough that a master or a leader is replaced.
    Freeze(Victim),
    Kill(Victim),
    Stop(Victim),
    /// A broker is killed and returns with an empty volume.
    LostVolume,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Victim {
    Master,
    AnyBroker,
    AnyOtherServer,
}

const WITHOUT_RESTART: &[Fault] = &[
    Fault::Switchover,
    Fault::Freeze(Victim::Master),
    Fault::Freeze(Victim::AnyBroker),
    Fault::Freeze(Victim::AnyOtherServer),
];
const WITH_RESTART: &[Fault] = &[
    Fault::Kill(Victim::Master),
    Fault::Kill(Victim::AnyBroker),
    Fault::Kill(Victim::AnyOtherServer),
    Fault::Stop(Victim::Master),
    Fault::Stop(Victim::AnyOtherServer),
    Fault::LostVolume,
];

/// The process id of each server, by its name.
#[derive(Debug)]
struct Processes(BTreeMap<String, u32>);

impl Processes {
    fn read(site: &Site) -> anyhow::Result<Self> {
        let mut pids = BTreeMap::new();
        for Server { name, .. } in &site.servers {
            pids.insert(name.clone(), site.cluster.pid_of(name)?);
        }
        Ok(Self(pids))
    }

    /// `up` restarts a server that crashes, so nothing else would show the crash.
    fn refuse_restarts_since(&self, earlier: &Self, victim: Option<&str>) -> anyhow::Result<()> {
        for (name, pid) in &self.0 {
            let is_explained = earlier.0.get(name) == Some(pid) || victim == Some(name);
            anyhow::ensure!(is_explained, "{name} ended by itself: see its log");
        }
        Ok(())
    }
}

pub(super) struct Faults<'a> {
    pub(super) site: &'a Site,
    pub(super) clock: &'a Clock,
    pub(super) chance: Chance,
}

/// What the faults of a run came to.
#[derive(Debug, Default)]
pub(super) struct Injected {
    pub(super) count: usize,
    /// When the last restart was over.
    pub(super) undisturbed_since: Duration,
}

impl Faults<'_> {
    /// Rolls to `upgrade`, if there is one, and then injects faults until the run ends.
    pub(super) fn run(
        &mut self,
        schedule: Schedule,
        upgrade: Option<&Path>,
    ) -> anyhow::Result<Injected> {
        let mut injected = Injected::default();
        if let Some(binary) = upgrade
            && self.clock.pause(schedule.length / 40)
        {
            self.roll(binary).context("the rolling upgrade")?;
            injected.undisturbed_since = self.clock.elapsed();
        }
        let mut processes = Processes::read(self.site)?;
        while self.pause_between(10, 40) {
            let mut faults = WITHOUT_RESTART.to_vec();
            if self.clock.elapsed() < schedule.end_of_restarts() {
                faults.extend(WITH_RESTART);
            }
            let fault = self.chance.pick(&faults);
            let victim = self.inject(fault).with_context(|| format!("{fault:?}"))?;
            injected.count += 1;
            let restarted = WITH_RESTART.contains(&fault).then_some(victim.as_str());
            if restarted.is_some() {
                injected.undisturbed_since = self.clock.elapsed();
            }
            let earlier = std::mem::replace(&mut processes, Processes::read(self.site)?);
            processes.refuse_restarts_since(&earlier, restarted)?;
        }
        Ok(injected)
    }

    fn pause_between(&mut self, least_seconds: u64, most_seconds: u64) -> bool {
        let seconds = self.chance.between(least_seconds, most_seconds);
        self.clock.pause(Duration::from_secs(seconds))
    }

    /// One server at a time. A master hands over when it is stopped.
    fn roll(&self, binary: &Path) -> anyhow::Result<()> {
        self.site.launcher.install(binary)?;
        for server in &self.site.servers {
            note(&format!("upgrade {}", server.name));
            self.site.restart(server, Signal::TERM, || Ok(()))?;
        }
        Ok(())
    }

    /// Returns the name of the victim.
    fn inject(&mut self, fault: Fault) -> anyhow::Result<String> {
        let site = self.site;
        let groups = site.await_whole()?;
        let group = &groups[self.chance.index(groups.len())];
        let victim = match fault {
            Fault::Switchover => Victim::Master,
            Fault::LostVolume => Victim::AnyBroker,
            Fault::Freeze(victim) | Fault::Kill(victim) | Fault::Stop(victim) => victim,
        };
        let fits = |server: &&Server| match victim {
            Victim::Master => server.address == group.master,
            Victim::AnyBroker => server.role == Some(Role::Broker),
            Victim::AnyOtherServer => server.role != Some(Role::Broker),
        };
        let candidates: Vec<&Server> = site.servers.iter().filter(fits).collect();
        let server = self.chance.pick(&candidates);
        note(&format!("{fault:?}: {}", server.name));
        self.strike(fault, server, &group.broker)?;
        Ok(server.name.clone())
    }

    fn strike(&mut self, fault: Fault, server: &Server, group: &str) -> anyhow::Result<()> {
        let site = self.site;
        let signal = match fault {
            Fault::Switchover => {
                let line = format!("switchover --broker-group {group}");
                return until_done(SWITCHOVER, "a switchover", || site.admin(&line)).map(drop);
            }
            Fault::Freeze(_) => {
                site.cluster.signal(&server.name, Signal::STOP)?;
                self.pause_between(1, 15);
                site.cluster.signal(&server.name, Signal::CONT)?;
                return site.await_whole().map(drop);
            }
            Fault::Stop(_) => Signal::TERM,
            Fault::Kill(_) | Fault::LostVolume => Signal::KILL,
        };
        site.restart(server, signal, || {
            if fault == Fault::LostVolume {
                std::fs::remove_dir_all(&server.data)?;
            }
            self.pause_between(0, 10);
            Ok(())
        })
    }
}

/// Kills every server once, so that each has to open what it has stored over the whole run.
pub(super) fn kill_each(site: &Site) -> anyhow::Result<()> {
    for server in &site.servers {
        note(&format!("last kill: {}", server.name));
        site.restart(server, Signal::KILL, || Ok(()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_victim_of_a_fault_may_have_a_new_process() {
        let with = |pid| Processes([("a".to_owned(), 1), ("b".to_owned(), pid)].into());
        assert!(with(2).refuse_restarts_since(&with(2), None).is_ok());
        assert!(with(3).refuse_restarts_since(&with(2), Some("b")).is_ok());
        for victim in [None, Some("a")] {
            let error = with(3).refuse_restarts_since(&with(2), victim).unwrap_err();
            assert_eq!(error.to_string(), "b ended by itself: see its log");
        }
    }
}
