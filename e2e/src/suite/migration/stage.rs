//! One test's Java cluster, our brokers that take over from it, and the history of a load on its first group.
//!
//! **Invariant:** clients know only the old NameServer. A test fails if a server of ours panicked, and a test that
//! fails keeps its folder.

use super::old::{CLUSTER, Network, Server};
use super::remote::{BALLAST, Remote};
use crate::access::{APPLICATION, Login, ROOT, broker_keys};
use crate::cluster::logs;
use crate::cluster::program;
use crate::java::Release;
use crate::poll::{patience, until, until_done, until_every};
use crate::process::output;
use crate::suite::fixtures::group::Role;
use crate::suite::fixtures::history::judge_queues;
use crate::suite::fixtures::load::{Load, Pace, Shared};
use crate::suite::fixtures::nodes::Nodes;
use crate::suite::fixtures::verdict::{read_queues, refuse_faults};
use crate::suite::fixtures::wire::{TOPIC, Wire};
use crate::suite::unnoticed::{self, Applications, Endpoints};
use anyhow::Context as _;
use rmq_protocol::body::{MigrationPhase as Phase, MigrationStatus};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

/// The longest wait for something that must happen.
pub(super) const LIMIT: Duration = Duration::from_mins(2);
const POLL: Duration = Duration::from_millis(20);
pub(super) const GROUPS: [&str; 2] = ["broker-a", "broker-b"];
pub(super) const PLAIN: &str = "old-plain";
pub(super) const ORDERED: &str = "old-ordered";
/// The applications' topics. Java 4 has only the first four kinds.
const TOPICS: [&str; 6] = [
    PLAIN,
    ORDERED,
    "old-delayed",
    "old-tx",
    "old-timer",
    "old-pop",
];
/// ACL 1.0 wants names of more than six characters.
pub(super) const ADMINISTRATOR: Login = Login {
    user: "administrator",
    password: "password-of-administrator",
};

/// What runs on both sides.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) release: Release,
    pub(super) groups: usize,
    /// Whether the first group has a slave.
    pub(super) slave: bool,
    /// Of each of our groups; more than one run under a controller.
    pub(super) members: usize,
    /// Whether the old brokers enforce access control: ACL 2.0 in version 5, and otherwise ACL 1.0.
    pub(super) acl: bool,
    /// The size of a log file.
    pub(super) file_bytes: usize,
    /// Of the old masters.
    pub(super) keys: &'static [(&'static str, &'static str)],
}

impl Plan {
    /// A lone master, and a single broker of ours.
    pub(super) const LONE: Self = Self {
        release: Release::V4_9,
        groups: 1,
        slave: false,
        members: 1,
        acl: false,
        file_bytes: 1 << 20,
        keys: &[],
    };
    /// A master and its slave, and two brokers of ours.
    pub(super) const PAIR: Self = Self {
        slave: true,
        members: 2,
        ..Self::LONE
    };
    pub(super) const TWO_GROUPS: Self = Self {
        groups: 2,
        ..Self::LONE
    };

    pub(super) fn topics(&self) -> &'static [&'static str] {
        if self.release.is_v5() {
            &TOPICS
        } else {
            &TOPICS[..4]
        }
    }

    /// Who administers the old cluster, if it enforces access control.
    pub(super) fn administrator(&self) -> Option<Login> {
        self.acl.then_some(if self.release.is_v5() {
            ROOT
        } else {
            ADMINISTRATOR
        })
    }

    pub(super) fn file_key(&self) -> (&'static str, String) {
        ("mappedFileSizeCommitLog", self.file_bytes.to_string())
    }
}

pub(super) struct Stage {
    pub(super) plan: Plan,
    pub(super) root: PathBuf,
    pub(super) name_server: Server,
    /// One for each group.
    pub(super) masters: Vec<Server>,
    pub(super) slave: Option<Server>,
    pub(super) ours: Nodes,
    /// The addresses of our brokers, by group.
    pub(super) followers: Vec<Vec<String>>,
    pub(super) history: Arc<Shared>,
    wire: Wire,
    pub(super) remote: Remote,
}

impl Stage {
    pub(super) fn run(
        plan: Plan,
        play: impl FnOnce(&mut Self) -> anyhow::Result<String>,
    ) -> anyhow::Result<String> {
        let mut folder = TempDir::with_prefix("rmq-migrate-")?;
        let root = folder.path().to_owned();
        let played = Self::start(plan, &root).and_then(|mut stage| {
            let figures = play(&mut stage)?;
            logs::refuse_panics(stage.ours.folder.path())?;
            Ok(figures)
        });
        folder.disable_cleanup(played.is_err());
        played.with_context(|| format!("logs and data: {}", root.display()))
    }

    fn start(plan: Plan, root: &Path) -> anyhow::Result<Self> {
        let name_server = Server::name_server(plan.release, Network::loopback(), root)?;
        let mut ours = Nodes::new(CLUSTER, GROUPS[0])?;
        ours.folder = TempDir::with_prefix_in("ours-", root)?;
        ours.folder.disable_cleanup(true);
        let security = plan.administrator().map(Login::security);
        let mut stage = Self {
            plan,
            root: root.to_owned(),
            wire: Wire::new(&name_server.address),
            name_server,
            masters: Vec::new(),
            slave: None,
            ours,
            followers: Vec::new(),
            history: Arc::new(Shared::at(Pace::LIGHT)),
            remote: Remote::new(security.unwrap_or_default())?,
        };
        for group in &GROUPS[..plan.groups] {
            stage.start_master(group)?;
        }
        if plan.slave {
            stage.start_slave()?;
        }
        Ok(stage)
    }

    fn start_master(&mut self, group: &str) -> anyhow::Result<()> {
        let keys = self.plan.keys.iter();
        let mut keys: Vec<_> = keys.map(|(key, it)| (*key, (*it).to_owned())).collect();
        keys.push(self.plan.file_key());
        match self.plan.administrator() {
            Some(ROOT) => keys.extend(broker_keys(&self.root)?),
            Some(_) => keys.push(("aclEnable", "true".to_owned())),
            None => {}
        }
        let mut master = self.name_server.broker(group, &keys)?;
        if self.plan.acl {
            fs::write(master.home.join("conf/plain_acl.yml"), plain_acl())?;
        }
        master.start()?;
        // Java fails this request until it has sampled its rates once.
        until_done(LIMIT, "the old master's figures", || {
            self.remote.runtime_number(&master.address, "bootTimestamp")
        })?;
        self.create_topics(&master.address, group == GROUPS[0])?;
        self.masters.push(master);
        Ok(())
    }

    /// The applications' topics, and on the first group those of the history and the ballast.
    pub(super) fn create_topics(&self, broker: &str, is_first: bool) -> anyhow::Result<()> {
        let others: &[&str] = if is_first { &[TOPIC, BALLAST] } else { &[] };
        let mut topics = self.plan.topics().iter().chain(others);
        topics.try_for_each(|topic| self.remote.create_topic(broker, topic))
    }

    pub(super) fn start_slave(&mut self) -> anyhow::Result<()> {
        let keys = [
            self.plan.file_key(),
            ("brokerRole", "SLAVE".to_owned()),
            ("brokerId", "1".to_owned()),
            // Nobody reads a slave's timer progress, and each flush compares the whole wheel.
            ("timerFlushIntervalMs", "60000".to_owned()),
        ];
        let slave = self.name_server.broker(GROUPS[0], &keys)?;
        self.slave.insert(slave).start()
    }

    /// Starts our servers with these further keys, and does not wait for the copy.
    pub(super) fn start_followers(&mut self, more: &[(&str, String)]) -> anyhow::Result<()> {
        let is_replicated = self.plan.members > 1;
        self.ours.launch(Role::NameServer, None, &[])?;
        if is_replicated {
            self.ours.launch(Role::Controller, None, &[])?;
        }
        let mut keys = vec![
            ("migrateNamesrvAddr", self.name_server.address.clone()),
            ("enableControllerMode", is_replicated.to_string()),
            ("allAckInSyncStateSet", is_replicated.to_string()),
        ];
        if let Some(Login { user, password }) = self.plan.administrator() {
            let folder = self.root.join("credentials");
            fs::create_dir(&folder)?;
            fs::write(folder.join("accessKey"), user)?;
            fs::write(folder.join("secretKey"), password)?;
            keys.push(("migrateCredentialsDir", folder.display().to_string()));
        }
        for group in &GROUPS[..self.plan.groups] {
            let keys = [&self.keys_of_ours(group), &keys, more].concat();
            let members =
                (0..self.plan.members).map(|_| self.ours.launch(Role::Broker, None, &keys));
            self.followers.push(members.collect::<Result<_, _>>()?);
        }
        Ok(())
    }

    /// Of a single broker.
    pub(super) fn keys_of_ours(&self, group: &str) -> Vec<(&'static str, String)> {
        vec![
            self.plan.file_key(),
            ("brokerName", group.to_owned()),
            ("enableControllerMode", "false".to_owned()),
            // A test ends only when every open transaction is settled.
            ("transactionCheckInterval", "5000".to_owned()),
        ]
    }

    /// Starts our servers, and waits until every group keeps up.
    pub(super) fn follow(&mut self) -> anyhow::Result<()> {
        self.start_followers(&[])?;
        (0..self.plan.groups)
            .try_for_each(|group| self.await_phase(group, Phase::Following).map(drop))
    }

    /// Waits until the status of a group's leading member meets a condition, and returns both.
    pub(super) fn await_status(
        &self,
        group: usize,
        what: &str,
        holds: impl Fn(&MigrationStatus) -> bool,
    ) -> anyhow::Result<(String, MigrationStatus)> {
        let mut last = None;
        until_every(POLL, LIMIT, what, || {
            last = self.followers[group].iter().find_map(|member| {
                let status = self.remote.status(member).ok()?;
                status.is_leading.then(|| (member.clone(), status))
            });
            Ok(last.as_ref().is_some_and(|(_, status)| holds(status)))
        })
        .with_context(|| format!("last seen: {last:?}"))?;
        last.context("no member leads")
    }

    /// Returns the member that leads in this phase.
    pub(super) fn await_phase(&self, group: usize, phase: Phase) -> anyhow::Result<String> {
        let what = format!("the phase {phase:?}");
        Ok(self.await_status(group, &what, |it| it.phase == phase)?.0)
    }

    /// `rocketmq migrate` with the words of `line`, for the old cluster.
    pub(super) fn command(&self, line: &str) -> anyhow::Result<Command> {
        let mut command = match self.plan.administrator() {
            Some(administrator) => administrator.rocketmq()?,
            None => Command::new(program()?),
        };
        command.arg("migrate").args(line.split(' '));
        command.args(["--namesrv", &self.name_server.address]);
        Ok(command)
    }

    /// Runs such a command, which must succeed, and returns its output.
    pub(super) fn migrate(&self, line: &str) -> anyhow::Result<String> {
        output(&mut self.command(line)?).with_context(|| format!("rocketmq migrate {line}"))
    }

    /// The same for one of our groups.
    pub(super) fn migrate_group(&self, group: usize, line: &str) -> anyhow::Result<String> {
        let (name, brokers) = (GROUPS[group], self.followers.concat().join(" "));
        self.migrate(&format!("{line} --group {name} --broker {brokers}"))
    }

    /// Begins a cut-over of the first group, for clients that refresh their routes after so many seconds.
    pub(super) fn begin_cut_over(&self, route_refresh: u32) -> anyhow::Result<()> {
        let line =
            format!("cutover --no-wait --ordered-topics {ORDERED} --route-refresh {route_refresh}");
        self.migrate_group(0, &line).map(drop)
    }

    /// The master that the old NameServer names.
    pub(super) fn routed(&self, group: usize) -> anyhow::Result<String> {
        let mut members = self
            .remote
            .members(&self.name_server.address, GROUPS[group])?;
        let master = members.remove(&0);
        master.with_context(|| format!("the old NameServer lists no master, only {members:?}"))
    }

    /// Fails unless that master is ours.
    pub(super) fn expect_our_route(&self, group: usize) -> anyhow::Result<()> {
        let master = self.routed(group)?;
        let is_ours = self.followers[group].contains(&master);
        anyhow::ensure!(is_ours, "the old NameServer names {master} as the master");
        Ok(())
    }

    /// The official client of the old release, with default settings.
    pub(super) fn applications(&self, topics: &[&'static str]) -> anyhow::Result<Applications> {
        let name_servers = self.name_server.address.clone();
        for topic in topics {
            until_done(LIMIT, "a route", || {
                self.remote.writable(&name_servers, topic)
            })?;
        }
        let endpoints = Endpoints {
            name_servers,
            proxy: String::new(),
            network_of: None,
        };
        let login = self.plan.acl.then(|| unnoticed::Login {
            user: APPLICATION.user.to_owned(),
            password: APPLICATION.password.to_owned(),
            tls: false,
        });
        Applications::start_of(self.plan.release, topics, &endpoints, login.as_ref())
    }

    /// Starts the load of the history, and waits until sends are acknowledged.
    pub(super) fn load(&self) -> anyhow::Result<Load> {
        let load = Load::start(self.remote.runtime.handle(), &self.history, &self.wire);
        self.await_sends().map(|()| load)
    }

    /// The same with a producer that never leaves the old master, and so finds any gap in its fence.
    pub(super) fn insisting_load(&self) -> anyhow::Result<Load> {
        let (mut load, old) = (self.load()?, [self.masters[0].address.clone()]);
        load.insist(self.remote.runtime.handle(), &self.wire, &old);
        Ok(load)
    }

    pub(super) fn await_sends(&self) -> anyhow::Result<()> {
        let acknowledged = || self.history.history().acks.len();
        let wanted = acknowledged() + 20;
        until(LIMIT, "acknowledged sends", || Ok(acknowledged() >= wanted))
    }

    /// Does not wait for its consumer, which stays with a broker for as long as that responds.
    pub(super) fn stop(&self, load: Load) -> anyhow::Result<()> {
        self.remote.runtime.block_on(load.stop(Duration::ZERO))
    }

    /// Has the master in the routes take more sends and deliver everything, and runs the history checker on it.
    pub(super) fn judge(&self) -> anyhow::Result<String> {
        let runtime = &self.remote.runtime;
        runtime.block_on(self.load()?.stop(LIMIT * patience()))?;
        let stored = runtime.block_on(read_queues(&self.wire, &self.routed(0)?))?;
        let history = self.history.history();
        refuse_faults(judge_queues(&history, &stored))?;
        let (acknowledged, stored) = (history.acks.len(), stored.len());
        Ok(format!("{acknowledged} acknowledged, {stored} stored"))
    }
}

fn plain_acl() -> String {
    let account = |Login { user, password }, rights| {
        format!("- accessKey: {user}\n  secretKey: {password}\n{rights}")
    };
    let rights = "  defaultTopicPerm: PUB|SUB\n  defaultGroupPerm: PUB|SUB\n";
    let administrator = account(ADMINISTRATOR, "  admin: true\n");
    format!("accounts:\n{administrator}{}", account(APPLICATION, rights))
}
