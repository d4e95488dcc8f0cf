//! What is done to the group, case by case, while clients go on.
//!
//! **Invariant:** a case begins and ends with a whole group. Times are told and not judged; what is
//! judged are conditions that must come, and at the end the whole history.

use super::group::{Broker, Group, MEMBERS, Processes};
use super::load::{Load, Shared};
use super::times::Times;
use super::verdict::verdict;
use super::wire::send_request;
use crate::cluster::Cluster;
use crate::poll::{patience, until_done, until_every};
use anyhow::Context as _;
use rmq_net::{Client, ClientOptions};
use rmq_protocol::remoting::response_code;
use rustix::process::Signal;
use serde::Deserialize;
use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

/// Longest time until somebody takes sends again: a generous bound of what must come, whatever the
/// computer does besides.
const WRITABLE: Duration = Duration::from_mins(1);
/// How long a master is frozen: longer than its lease and the controllers' patience.
const FROZEN: Duration = Duration::from_secs(30);
const SOON: Duration = Duration::from_millis(5);
const CAUGHT_UP: Duration = Duration::from_mins(1);

/// A run: one cluster, one history.
#[derive(Debug)]
pub(super) struct Run<P = Cluster> {
    load: Option<Load>,
    pub(super) group: Group<P>,
    pub(super) shared: Arc<Shared>,
}

/// What `admin switchover -o json` says.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Switched {
    outcome: String,
    pause_millis: Option<u64>,
}

impl<P: Processes> Run<P> {
    /// Puts a group under load, and adds what clients see to this history.
    pub(super) fn on(group: Group<P>, shared: Arc<Shared>) -> anyhow::Result<Self> {
        group.await_whole()?;
        let moment = shared.now();
        let load = Load::start(group.runtime.handle(), &shared, &group.wire);
        let run = Self {
            group,
            shared,
            load: Some(load),
        };
        run.await_ack(moment, None)?;
        Ok(run)
    }

    /// Waits for an acknowledged send that began after `moment`, of another broker than `not_by`.
    /// Gives how long after the moment it was there.
    pub(super) fn await_ack(
        &self,
        moment: u64,
        not_by: Option<&Broker>,
    ) -> anyhow::Result<Duration> {
        self.await_ack_except(moment, not_by.map(|old| old.addr.as_str()))
    }

    /// The same, with that broker's address.
    pub(super) fn await_ack_except(
        &self,
        moment: u64,
        not_by: Option<&str>,
    ) -> anyhow::Result<Duration> {
        let limit = WRITABLE * patience();
        let acked = self.shared.ack_after(moment, not_by, limit);
        self.group.runtime.block_on(acked).with_context(|| {
            let state = self.group.decided();
            format!(
                "nobody took a send within {} s; the controllers say {state:?}; logs: {}",
                limit.as_secs(),
                self.group.cluster.log_tail()
            )
        })
    }

    /// Adds a producer for each of these brokers, which sends to it whoever is master.
    pub(super) fn insist(&mut self, brokers: &[String]) {
        if let Some(load) = &mut self.load {
            load.insist(self.group.runtime.handle(), &self.group.wire, brokers);
        }
    }

    /// Stops the producers, and the consumer once it has caught up.
    pub(super) fn stop_load(&mut self) -> anyhow::Result<()> {
        let load = self.load.take().context("the load was stopped before")?;
        self.group.runtime.block_on(load.stop(CAUGHT_UP))
    }

    /// Stops the load and judges everything that clients saw.
    pub(super) fn verdict(&mut self) -> anyhow::Result<String> {
        self.group.await_whole()?;
        self.stop_load()?;
        let master = self.group.master_address()?;
        let (admin, wire) = (&self.group.admin, &self.group.wire);
        let reads = verdict(&self.shared, admin, wire, &master);
        self.group.runtime.block_on(reads)
    }
}

impl Run<Cluster> {
    pub(super) fn start() -> anyhow::Result<Self> {
        Self::on(Group::start()?, Arc::new(Shared::new()))
    }

    /// Kills the master again and again.
    pub(super) fn kills(&mut self, rounds: u32) -> anyhow::Result<String> {
        let mut times = Times::default();
        for _ in 0..rounds {
            times.add(self.kill_master()?);
        }
        self.group.await_whole()?;
        Ok(format!("killed → first accepted send: {times}"))
    }

    /// Returns the time from the kill to the first send that another member accepts.
    pub(super) fn kill_master(&self) -> anyhow::Result<Duration> {
        self.group.await_whole()?;
        let master = self.group.master()?;
        let moment = self.shared.now();
        // Were it back before the controllers have decided, it might rightly be master again.
        self.group.cluster.while_up_sleeps(|| {
            self.group.signal(&master.name, Signal::KILL)?;
            self.await_ack(moment, Some(&master))
        })
    }

    /// Stops the master's process for a while and lets it go on. It must know that it is no longer the master,
    /// and must not forward a send that waited in its socket, which a producer has long repeated elsewhere.
    pub(super) fn freeze(&mut self) -> anyhow::Result<String> {
        self.group.await_whole()?;
        let master = self.group.master()?;
        let runtime = &self.group.runtime;
        let client = Client::new(ClientOptions::default());
        let conn = runtime.block_on(client.connection(&master.addr))?;
        let moment = self.shared.now();
        self.group.signal(&master.name, Signal::STOP)?;
        let taken_over = self.await_ack(moment, Some(&master));
        let stale = conn.start_call(send_request(u64::MAX), WRITABLE * patience());
        let rest = FROZEN.saturating_sub(Duration::from_micros(self.shared.now() - moment));
        std::thread::park_timeout(rest);
        self.group.signal(&master.name, Signal::CONT)?;
        let time = taken_over?;
        let code = runtime.block_on(stale?)?.code;
        anyhow::ensure!(
            code == response_code::SERVICE_NOT_AVAILABLE,
            "a send that waited through the freeze got code {code}"
        );
        self.group.await_whole()?;
        Ok(format!(
            "frozen → first accepted send: {} ms",
            time.as_millis()
        ))
    }

    /// Kills the master together with the controller that would replace it.
    pub(super) fn kill_with_leader(&mut self) -> anyhow::Result<String> {
        self.group.await_whole()?;
        let (master, leader) = (self.group.master()?, self.group.leading_controller()?);
        self.group.signal(&leader, Signal::KILL)?;
        self.group.signal(&master.name, Signal::KILL)?;
        // Before the controllers have another leader the old master may be back, and be elected again.
        let moment = self.shared.now();
        let time = self.await_ack(moment, None)?;
        self.group.await_whole()?;
        Ok(format!(
            "killed → first accepted send: {} ms",
            time.as_millis()
        ))
    }

    /// Moves the master on purpose.
    pub(super) fn switchovers(&mut self, rounds: u32) -> anyhow::Result<String> {
        let mut times = Times::default();
        for _ in 0..rounds {
            times.add(self.switch_over()?);
        }
        self.group.await_whole()?;
        Ok(format!("pause: {times}"))
    }

    /// Returns the pause that `admin switchover` reports.
    pub(super) fn switch_over(&self) -> anyhow::Result<Duration> {
        self.group.await_whole()?;
        let old = self.group.master()?;
        let words = ["switchover", "--group", self.group.name.as_str()];
        let said = self.group.admin_verb(&words)?;
        let switched: Switched =
            serde_json::from_str(&said).with_context(|| format!("cannot read {said}"))?;
        anyhow::ensure!(switched.outcome == "completed", "{said}");
        let new = self.group.master()?;
        anyhow::ensure!(new.id != old.id, "broker {} is still master", old.id);
        self.await_ack(self.shared.now(), Some(&old))?;
        let pause = switched.pause_millis.context("no pause")?;
        Ok(Duration::from_millis(pause))
    }

    /// Kills every member and lets the last master come back last.
    pub(super) fn kill_all(&mut self) -> anyhow::Result<String> {
        self.group.await_whole()?;
        let master = self.group.master()?;
        let brokers = self.group.cluster.report().brokers.iter();
        let members = brokers.filter(|broker| broker.group == self.group.name.as_str());
        let names: Vec<String> = members.map(|broker| broker.name.clone()).collect();
        anyhow::ensure!(names.len() == MEMBERS, "{names:?}");
        let mut killed: Vec<(&str, u32)> = Vec::new();
        for name in &names {
            killed.push((name, self.group.signal(name, Signal::KILL)?));
        }
        let moment = self.shared.now();
        let (last, first): (Vec<_>, Vec<_>) = killed
            .into_iter()
            .partition(|(name, _)| *name == master.name);
        for (name, old) in &last {
            self.group.await_next_process(name, *old)?;
            self.group.signal(name, Signal::STOP)?;
        }
        for (name, old) in &first {
            self.group.await_next_process(name, *old)?;
        }
        // The others shall have looked for a master before it is there.
        std::thread::park_timeout(Duration::from_secs(1));
        self.group.signal(&master.name, Signal::CONT)?;
        let time = self.await_ack(moment, None)?;
        self.group.await_whole()?;
        Ok(format!(
            "all killed → first accepted send: {} ms",
            time.as_millis()
        ))
    }

    /// Takes a replica's disk away; it must get everything again and be fit to be master.
    pub(super) fn lose_disk(&mut self) -> anyhow::Result<String> {
        self.group.await_whole()?;
        let replica = self.group.replica()?;
        let folder = self.group.data_of(&replica.name);
        self.group.cluster.while_up_sleeps(|| {
            let lock = File::open(folder.join("process.lock")).context("no lock")?;
            self.group.signal(&replica.name, Signal::KILL)?;
            until_every(SOON, WRITABLE, "the end of a killed process", || {
                Ok(lock.try_lock().is_ok())
            })?;
            std::fs::remove_dir_all(&folder).context("the replica's folder stays")
        })?;
        // For a moment the controllers may hold the member that it was for alive and in sync.
        let id = until_done(WRITABLE, "the replica in sync as a new member", || {
            let mut members = self.group.decided()?.in_sync_replicas.into_iter();
            let again = members.find(|member| {
                member.broker_address == replica.addr && member.broker_id != replica.id
            });
            Ok(again.context("it did not come back")?.broker_id.to_string())
        })?;
        self.group.await_whole()?;
        let name = self.group.name.as_str();
        self.group
            .admin_verb(&["switchover", "--group", name, "--to", &id])?;
        self.await_ack(self.shared.now(), None)?;
        self.group.await_whole()?;
        Ok(format!("broker {} came back as {id}", replica.id))
    }

    /// A consumer that begins far behind is sent to a replica, and back once it is near the end; when the
    /// replica is killed, the master names another broker.
    pub(super) fn read_from_replica(&mut self) -> anyhow::Result<String> {
        self.group.await_whole()?;
        let master = self.group.master()?;
        let (wire, runtime) = (&self.group.wire, &self.group.runtime);
        let mut named = 0;
        until_every(SOON, WRITABLE, "a reader sent to a replica", || {
            named = runtime.block_on(wire.pull(&master.addr, 0, 0))?.suggested;
            Ok(named != 0)
        })?;
        let replica = until_done(WRITABLE, "a route to the replica", || {
            let replica = runtime.block_on(wire.broker(named));
            replica.with_context(|| format!("broker {named} is in no route"))
        })?;
        anyhow::ensure!(replica != master.addr, "the replica is the master");
        let member = self.group.member(named)?;
        let served_before = self.group.messages_out(&member)?;
        let mut next = 0;
        until_every(
            Duration::ZERO,
            CAUGHT_UP,
            "the reader sent back to the master",
            || {
                let last = runtime.block_on(wire.pull(&replica, 0, next))?;
                anyhow::ensure!(last.next >= next, "{last:?}");
                next = last.next;
                Ok(last.suggested == 0)
            },
        )?;
        let served = self.group.messages_out(&member)? - served_before;
        anyhow::ensure!(
            served >= next,
            "{next} were read, its metrics count {served}"
        );
        let moment = self.shared.now();
        // Once it is back, it may be named again.
        self.group.cluster.while_up_sleeps(|| {
            self.group.signal(&member.name, Signal::KILL)?;
            until_every(SOON, WRITABLE, "a reader sent elsewhere", || {
                let asked = runtime.block_on(wire.pull(&master.addr, 0, 0))?;
                Ok(asked.suggested != named)
            })
        })?;
        let elsewhere = Duration::from_micros(self.shared.now() - moment);
        self.group.await_whole()?;
        Ok(format!(
            "{next} messages of a queue were read at {replica}; it was killed → the master named another \
             broker: {} ms",
            elsewhere.as_millis()
        ))
    }
}
