//! The broker group under test, whoever runs its processes: who is master, and when all is whole again.
//!
//! **Invariant:** the processes of `rocketmq up` are signalled by the pid that stands in their own lock file
//! now, never by one of an earlier start.

use super::nodes::Nodes;
use super::wire::{TOPIC, Wire};
use crate::access::Login;
use crate::cluster::{self, Cluster, program, project_root};
use crate::poll::{until_done, until_every};
use crate::report::BrokerReport;
use anyhow::Context as _;
use rmq_admin::{AdminClient, AdminOptions, Controllers};
use rmq_protocol::body::{ReplicaIdentity, ReplicasInfo};
use rmq_types::BrokerName;
use rustix::process::Signal;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// Longest time until a group is whole again: a process that crashed waits a second, its controllers
/// hold it for alive, and it catches up.
const WHOLE: Duration = Duration::from_secs(90);
const SOON: Duration = Duration::from_millis(10);
/// Members of a group in examples/ha.yaml.
pub(super) const MEMBERS: usize = 3;

/// What a server is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    NameServer,
    Controller,
    Broker,
}

/// What runs the servers: `rocketmq up`, or the test itself with [`Nodes`].
pub(super) trait Processes {
    /// Of the brokers, only the members of the first group.
    fn addresses(&self, role: Role) -> Vec<String>;
    /// How the logs end, for the message of a failure.
    fn log_tail(&self) -> String;
}

impl Processes for Cluster {
    fn addresses(&self, role: Role) -> Vec<String> {
        let report = self.report();
        match role {
            Role::NameServer => {
                let all = report.name_servers.iter();
                all.map(|one| one.address.clone()).collect()
            }
            Role::Controller => {
                let all = report.controllers.iter();
                all.map(|one| one.address.clone()).collect()
            }
            Role::Broker => {
                let first = report.brokers.first().map(|one| &one.group);
                let members = report
                    .brokers
                    .iter()
                    .filter(|one| Some(&one.group) == first);
                members.map(|one| one.address.clone()).collect()
            }
        }
    }

    fn log_tail(&self) -> String {
        Cluster::log_tail(self)
    }
}

/// A running cluster, and the clients of its first group.
#[derive(Debug)]
pub(super) struct Group<P = Cluster> {
    pub(super) cluster: P,
    pub(super) runtime: Runtime,
    pub(super) admin: AdminClient,
    pub(super) controllers: Controllers,
    pub(super) name: BrokerName,
    pub(super) wire: Wire,
    /// The binary whose `admin` is used.
    pub(super) binary: PathBuf,
    /// Who signs the administrator's requests, if the cluster has users.
    login: Option<Login>,
}

/// A member with its process.
#[derive(Clone, Debug)]
pub(super) struct Broker {
    pub(super) id: i64,
    /// Its name in `up`'s table.
    pub(super) name: String,
    pub(super) addr: String,
}

impl<P: Processes> Group<P> {
    fn new(
        cluster: P,
        name: BrokerName,
        binary: PathBuf,
        login: Option<Login>,
    ) -> anyhow::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .context("no runtime")?;
        let name_servers = cluster.addresses(Role::NameServer);
        let controllers = cluster.addresses(Role::Controller);
        let wire = Wire::new(name_servers.first().context("no NameServer")?);
        // The client's connections belong to this runtime.
        let (admin, controllers) = runtime.block_on(async {
            let within = |seconds| {
                let options = AdminOptions {
                    timeout: Duration::from_secs(seconds),
                    security: login.map(Login::security).unwrap_or_default(),
                    ..AdminOptions::default()
                };
                AdminClient::new(&name_servers, options)
            };
            // Controllers may be away and are asked again; a broker that is asked runs.
            (within(30), within(2).controllers_at(&controllers))
        });
        Ok(Self {
            cluster,
            runtime,
            admin,
            controllers,
            name,
            wire,
            binary,
            login,
        })
    }

    pub(super) fn create_topic(&self) -> anyhow::Result<()> {
        let create = [
            "topic",
            "create",
            TOPIC,
            "-q",
            "4",
            "-b",
            self.name.as_str(),
        ];
        let made = until_done(WHOLE, "the topic", || self.admin_verb(&create));
        made.map(drop).with_context(|| self.cluster.log_tail())
    }

    /// Runs `rocketmq admin`, whatever its exit code.
    pub(super) fn admin_output(&self, arguments: &[&str]) -> anyhow::Result<Output> {
        let name_servers = self.cluster.addresses(Role::NameServer).join(";");
        let mut command = match self.login {
            Some(login) => login.rocketmq()?,
            None => Command::new(&self.binary),
        };
        command
            .args(["admin", "-n", &name_servers, "-o", "json"])
            .args(["--timeout", "30"])
            .args(arguments)
            .output()
            .context("cannot run rocketmq admin")
    }

    /// Runs `rocketmq admin` and gives what it wrote.
    pub(super) fn admin_verb(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = self.admin_output(arguments)?;
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        anyhow::ensure!(
            output.status.success(),
            "rocketmq admin {}: {said}{}",
            arguments.join(" "),
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(said)
    }

    /// What the controllers decided about the group.
    pub(super) fn decided(&self) -> anyhow::Result<ReplicasInfo> {
        let names = std::slice::from_ref(&self.name);
        let groups = self.runtime.block_on(self.controllers.groups(names));
        let found = groups?.remove(self.name.as_str());
        found.context("the controllers do not know the group")
    }

    /// Waits until what the controllers decided meets a condition, and returns it.
    pub(super) fn await_decided(
        &self,
        what: &str,
        mut condition: impl FnMut(&ReplicasInfo) -> bool,
    ) -> anyhow::Result<ReplicasInfo> {
        let mut last = None;
        let waited = until_every(SOON, WHOLE, what, || {
            let decided = self.decided().ok();
            Ok(decided.is_some_and(|decided| condition(last.insert(decided))))
        });
        waited
            .with_context(|| format!("last seen: {last:?}; logs: {}", self.cluster.log_tail()))?;
        last.context("the controllers did not respond")
    }

    /// What the controllers decided, once they answer and the group has a master.
    pub(super) fn decided_soon(&self) -> anyhow::Result<ReplicasInfo> {
        self.await_decided("controllers that know a master", |decided| {
            decided.master_broker_id.is_some() && decided.master_address.is_some()
        })
    }

    pub(super) fn master_address(&self) -> anyhow::Result<String> {
        self.decided_soon()?.master_address.context("no master")
    }

    /// Waits until so many members are in sync.
    pub(super) fn await_set(&self, members: usize, what: &str) -> anyhow::Result<()> {
        self.await_decided(what, |decided| decided.in_sync_replicas.len() == members)
            .map(drop)
    }

    /// Whether clients find the master that the controllers name.
    pub(super) fn is_routed(&self, decided: &ReplicasInfo) -> bool {
        let routed = self.runtime.block_on(self.wire.broker(0));
        routed.is_some() && routed == decided.master_address
    }

    /// Waits until there is a master that clients find and everybody is in sync.
    pub(super) fn await_whole(&self) -> anyhow::Result<()> {
        let members = self.cluster.addresses(Role::Broker).len();
        self.await_decided(
            "a master in the routes, with every replica in sync",
            |decided| {
                let set = &decided.in_sync_replicas;
                set.len() == members && set.iter().all(|one| one.alive) && self.is_routed(decided)
            },
        )
        .map(drop)
    }

    /// Address of the controller that leads, once one does.
    pub(super) fn leader(&self) -> anyhow::Result<String> {
        let mut leader = None;
        until_every(SOON, WHOLE, "a controller that leads", || {
            leader = self.runtime.block_on(self.controllers.leader()).ok();
            Ok(leader.is_some())
        })?;
        leader.context("no controller leads")
    }
}

impl Group<Nodes> {
    /// The group of these servers. Its brokers may be added later.
    pub(super) fn on(nodes: Nodes) -> anyhow::Result<Self> {
        let name = BrokerName::parse(nodes.group)?;
        Self::new(nodes, name, program()?, None)
    }
}

impl Group<Cluster> {
    /// Starts `examples/ha.yaml`; the topic is on the first group only.
    pub(super) fn start() -> anyhow::Result<Self> {
        let folder = tempfile::tempdir().context("no temporary folder")?;
        let manifest = folder.path().join("ha.yaml");
        let text = std::fs::read_to_string(project_root().join("examples/ha.yaml"))?;
        std::fs::write(&manifest, slow_at_once(&text)?)?;
        let cluster = Cluster::up_with(&manifest, &["--restart-wait-max", "1"])?;
        let group = Self::of(cluster, program()?)?;
        group.create_topic()?;
        Ok(group)
    }

    /// The first group of a running cluster.
    pub(super) fn of(cluster: Cluster, binary: PathBuf) -> anyhow::Result<Self> {
        Self::signed(cluster, binary, None)
    }

    /// The same for a cluster that may have users.
    pub(super) fn signed(
        cluster: Cluster,
        binary: PathBuf,
        login: Option<Login>,
    ) -> anyhow::Result<Self> {
        let first = cluster.report().brokers.first();
        let name = BrokerName::parse(&first.context("a cluster without broker")?.group)?;
        Self::new(cluster, name, binary, login)
    }

    /// The processes of the group, in the order of `up`'s table.
    pub(super) fn members(&self) -> impl Iterator<Item = &BrokerReport> {
        let brokers = self.cluster.report().brokers.iter();
        brokers.filter(|broker| broker.group == self.name.as_str())
    }

    fn broker(&self, member: &ReplicaIdentity) -> anyhow::Result<Broker> {
        let mut known = self.cluster.report().brokers.iter();
        let known = known.find(|known| known.address == member.broker_address);
        let known = known.with_context(|| format!("{member:?} is not of this cluster"))?;
        Ok(Broker {
            id: member.broker_id,
            name: known.name.clone(),
            addr: known.address.clone(),
        })
    }

    /// The master as the controllers have it.
    pub(super) fn master(&self) -> anyhow::Result<Broker> {
        let decided = self.decided_soon()?;
        let mut members = decided.in_sync_replicas.iter();
        let master = members.find(|member| Some(member.broker_id) == decided.master_broker_id);
        self.broker(master.context("the master is not in sync with itself")?)
    }

    /// A replica that is in sync: the one with the highest id.
    pub(super) fn replica(&self) -> anyhow::Result<Broker> {
        let decided = self.decided_soon()?;
        let members = decided.in_sync_replicas.iter();
        let others = members.filter(|member| Some(member.broker_id) != decided.master_broker_id);
        let replica = others.max_by_key(|member| member.broker_id);
        self.broker(replica.context("no replica is in sync")?)
    }

    /// The member in sync with this id.
    pub(super) fn member(&self, id: i64) -> anyhow::Result<Broker> {
        let decided = self.decided_soon()?;
        let mut members = decided.in_sync_replicas.iter();
        let member = members.find(|member| member.broker_id == id);
        self.broker(member.with_context(|| format!("broker {id} is not in sync"))?)
    }

    /// Messages that a member has given to consumers, by its metrics.
    pub(super) fn messages_out(&self, member: &Broker) -> anyhow::Result<i64> {
        self.metric(&member.name, "rocketmq_messages_out_total")
    }

    /// A broker's whole HTTP response, from the status line on.
    pub(super) fn http_get(&self, name: &str, path: &str) -> anyhow::Result<String> {
        let report = self.members().find(|broker| broker.name == name);
        let addr = report.and_then(|report| report.metrics.as_ref());
        http_get(addr.context("it has no metrics")?, path)
    }

    /// The sum of all series of a broker's metric.
    pub(super) fn metric(&self, name: &str, metric: &str) -> anyhow::Result<i64> {
        let page = self.http_get(name, "/metrics")?;
        let lines = page.lines().filter(|line| line.starts_with(metric));
        Ok(lines
            .filter_map(|line| line.rsplit(' ').next()?.parse::<i64>().ok())
            .sum())
    }

    /// Folder of a process' data.
    pub(super) fn data_of(&self, name: &str) -> PathBuf {
        self.cluster.data_dir().join(name).join("data")
    }

    /// The process that has the folder now.
    pub(super) fn pid_of(&self, name: &str) -> anyhow::Result<u32> {
        let path = self.data_of(name).join("process.lock");
        let text = std::fs::read_to_string(&path)
            .with_context(|| format!("{} cannot be read", path.display()))?;
        let pid = text.trim().parse();
        pid.with_context(|| format!("{} has no pid", path.display()))
    }

    pub(super) fn signal(&self, name: &str, signal: Signal) -> anyhow::Result<u32> {
        let pid = self.pid_of(name)?;
        cluster::signal(pid, signal).with_context(|| format!("the process of {name}"))?;
        Ok(pid)
    }

    /// For the end of a test: a proxy that is stopped first waits for the long polls of its clients.
    pub(super) fn kill_proxy(&self) -> anyhow::Result<()> {
        self.signal("proxy-0", Signal::KILL).map(drop)
    }

    /// Waits until another process has the folder.
    pub(super) fn await_next_process(&self, name: &str, old: u32) -> anyhow::Result<()> {
        until_every(
            Duration::from_millis(1),
            WHOLE,
            "a process started again",
            || Ok(self.pid_of(name).is_ok_and(|pid| pid != old)),
        )
    }

    /// The name of the controller that leads.
    pub(super) fn leading_controller(&self) -> anyhow::Result<String> {
        let addr = self.leader()?;
        let mut known = self.cluster.report().controllers.iter();
        let leader = known.find(|controller| controller.address == addr);
        Ok(leader.context("a leader of another cluster")?.name.clone())
    }
}

/// A whole HTTP response, from the status line on.
pub(super) fn http_get(address: &str, path: &str) -> anyhow::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(WHOLE))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    Ok(std::io::read_to_string(stream)?)
}

/// The manifest with one key more: a reader lags as soon as it is not at the end, and not only once
/// it is further behind than a part of this computer's memory.
fn slow_at_once(manifest: &str) -> anyhow::Result<String> {
    let line = "    replicasPerGroup: 2\n";
    anyhow::ensure!(manifest.contains(line), "examples/ha.yaml has no {line:?}");
    let key = "    config: {accessMessageInMemoryMaxRatio: \"0\"}\n";
    Ok(manifest.replace(line, &format!("{line}{key}")))
}
