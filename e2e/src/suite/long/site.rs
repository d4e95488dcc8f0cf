//! The production example under `rocketmq up`, and what an administrator can do to it.
//!
//! **Invariant:** the manifest is the example's. Only its files are smaller, its retention is shorter, and it has one
//! more user.

use super::streams::Stream;
use crate::access::password_of;
use crate::cluster::{Cluster, manifest, program};
use crate::poll::until_every;
use crate::process::output;
use crate::suite::archive::retention::aging::log_files;
use crate::suite::fixtures::group::Role;
use crate::suite::fixtures::jobs::Library;
use crate::suite::fixtures::launcher::Launcher;
use anyhow::Context as _;
use rustix::process::Signal;
use serde::Deserialize;
use serde_json::{Value, json};
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

/// The longest time for which a cluster may need to heal.
const HEALING: Duration = Duration::from_mins(3);
const APPLICATION: &str = "all-topics";
const RETENTION_HOURS: u64 = 1;

#[derive(Clone, Debug)]
pub(super) struct Server {
    pub(super) name: String,
    /// None for the proxy.
    pub(super) role: Option<Role>,
    pub(super) address: String,
    pub(super) data: PathBuf,
}

/// What `rocketmq admin status` reports.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    name_servers: Vec<NameServerStatus>,
    broker_groups: Vec<GroupStatus>,
}

#[derive(Debug, Deserialize)]
struct NameServerStatus {
    brokers: Option<usize>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GroupStatus {
    pub(super) broker: String,
    pub(super) master: String,
    in_sync: usize,
    writable: bool,
}

pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) launcher: Launcher,
    pub(super) servers: Vec<Server>,
}

impl Site {
    /// Starts the cluster with a binary, and perhaps with a library that is loaded into every server.
    pub(super) fn start(binary: &Path, preload: Option<&Path>) -> anyhow::Result<Self> {
        let root = tempfile::tempdir().context("no temporary folder")?;
        let launcher = Launcher::new(root.path(), binary)?;
        let mut command = Command::new(launcher.path());
        command.envs(preload.map(|library| ("LD_PRELOAD", library)));
        let cluster = Cluster::builder(production_manifest()?)
            .command(command)
            .folder(root)
            .users([APPLICATION])
            .restart_within(1)
            .without_console()
            .kept_on_failure()
            .start()?;
        launcher.take_over()?;
        Ok(Self {
            servers: servers(&cluster),
            launcher,
            cluster,
        })
    }

    pub(super) fn folder(&self) -> &Path {
        self.cluster.root()
    }

    pub(super) fn security_file(&self, name: &str) -> PathBuf {
        self.cluster.data_dir().join("security").join(name)
    }

    pub(super) fn with_role(&self, role: Role) -> Vec<&Server> {
        let servers = self.servers.iter();
        servers.filter(|it| it.role == Some(role)).collect()
    }

    /// The address, topic, user and password in the order of a job.
    pub(super) fn access(&self, stream: &Stream) -> String {
        let address = match stream.library {
            Library::Grpc => self.cluster.gateway().to_owned(),
            Library::Java | Library::Go => self.cluster.name_servers(),
        };
        let password = password_of(APPLICATION);
        format!("{address} {} {APPLICATION} {password}", stream.topic)
    }

    /// Runs `rocketmq admin -o json` as the example's administrator.
    pub(super) fn admin(&self, line: &str) -> anyhow::Result<String> {
        let mut command = Command::new(program()?);
        command
            .env("ROCKETMQ_ACCESS_KEY", "admin")
            .env(
                "ROCKETMQ_SECRET_KEY_FILE",
                self.security_file("users/admin"),
            )
            .env("ROCKETMQ_TLS_CA", self.security_file("ca.crt"))
            .args(["admin", "-o", "json", "-n", &self.cluster.name_servers()]);
        output(command.args(line.split_whitespace())).with_context(|| format!("admin {line}"))
    }

    /// Names every broker group, so that a command fails if one of them has no master.
    fn every_group(&self) -> String {
        let brokers = self.cluster.report().brokers.iter();
        let mut options: Vec<String> = brokers.map(|it| format!("-b {}", it.group)).collect();
        options.dedup();
        options.join(" ")
    }

    pub(super) fn create(&self, stream: &Stream) -> anyhow::Result<()> {
        let Stream { topic, group, .. } = stream;
        let everywhere = self.every_group();
        let options = stream.topic_options();
        self.admin(&format!("topic create {topic} {everywhere} {options}"))?;
        let options = stream.group_options();
        self.admin(&format!("group create {group} {everywhere} {options}"))?;
        Ok(())
    }

    /// Succeeds once the topic and the group are gone from every broker group.
    pub(super) fn delete(&self, stream: &Stream) -> anyhow::Result<()> {
        let Stream { topic, group, .. } = stream;
        let everywhere = self.every_group();
        self.admin(&format!(
            "group delete {group} {everywhere} --clean-offsets --yes"
        ))?;
        let cluster = &self.cluster.report().cluster;
        self.admin(&format!("topic delete {topic} -c {cluster} --yes"))?;
        Ok(())
    }

    /// Waits until every server is back and every member is in sync, and returns the broker groups.
    pub(super) fn await_whole(&self) -> anyhow::Result<Vec<GroupStatus>> {
        let mut last = Err(anyhow::anyhow!("not checked"));
        let waited = until_every(Duration::from_secs(2), HEALING, "a whole cluster", || {
            last = self.check_whole();
            Ok(last.is_ok())
        });
        last.with_context(|| format!("{waited:?}"))
    }

    fn check_whole(&self) -> anyhow::Result<Vec<GroupStatus>> {
        for server in &self.servers {
            let connected = std::net::TcpStream::connect(&server.address);
            connected.with_context(|| format!("{} does not listen", server.name))?;
        }
        let status: Status = serde_json::from_str(&self.admin("status")?)?;
        let brokers = self.with_role(Role::Broker).len();
        let groups = status.broker_groups.iter().filter(|it| it.writable);
        let in_sync: usize = groups.map(|it| it.in_sync).sum();
        let mut registered = status.name_servers.iter().map(|it| it.brokers);
        let is_whole = in_sync == brokers && registered.all(|it| it == Some(brokers));
        anyhow::ensure!(is_whole, "{status:?}");
        Ok(status.broker_groups)
    }

    /// Ends a server's process, does `work` while it is down, and waits until the cluster is whole again.
    pub(super) fn restart(
        &self,
        server: &Server,
        signal: Signal,
        work: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let name = &server.name;
        self.launcher.hold(name)?;
        self.cluster.signal(name, signal)?;
        crate::until(HEALING, &format!("the end of {name}"), || {
            Ok(self.launcher.is_waiting(name))
        })?;
        let worked = work();
        self.launcher.release(name)?;
        worked?;
        self.await_whole().map(drop)
    }

    /// Expires the log files that were last written before this time. A broker keeps them for an hour at least, and
    /// judges by their modification times, so those are set back.
    pub(super) fn expire_files(&self, before: SystemTime) -> anyhow::Result<()> {
        let expired = SystemTime::now() - Duration::from_hours(RETENTION_HOURS + 1);
        for broker in self.with_role(Role::Broker) {
            // A broker that has lost its volume has no log for a moment.
            for (_, path) in log_files(&broker.data).unwrap_or_default() {
                let file = match File::open(path) {
                    Err(error) if error.kind() == ErrorKind::NotFound => continue,
                    file => file?,
                };
                if file.metadata()?.modified()? < before {
                    file.set_modified(expired)?;
                }
            }
        }
        Ok(())
    }
}

/// Reports progress, with the time that the servers' logs use.
pub(super) fn note(text: &str) {
    eprintln!("{:.0} {text}", jiff::Timestamp::now());
}

fn servers(cluster: &Cluster) -> Vec<Server> {
    let server = |name: &str, role, address: &str| Server {
        name: name.to_owned(),
        role,
        address: address.to_owned(),
        data: cluster.data_of(name),
    };
    let report = cluster.report();
    let mut all = Vec::new();
    for (number, it) in report.name_servers.iter().enumerate() {
        all.push(server(
            &format!("namesrv-{number}"),
            Some(Role::NameServer),
            &it.address,
        ));
    }
    for it in &report.controllers {
        all.push(server(&it.name, Some(Role::Controller), &it.address));
    }
    for it in &report.brokers {
        all.push(server(&it.name, Some(Role::Broker), &it.address));
    }
    all.push(server("proxy-0", None, cluster.gateway()));
    all
}

fn production_manifest() -> anyhow::Result<String> {
    let example = manifest::example("production.yaml")?;
    let mut objects: Vec<Value> = serde_saphyr::from_multiple(&example)?;
    let cluster = objects.first_mut().context("the example is empty")?;
    let name = cluster["metadata"]["name"].clone();
    let every_hour: Vec<String> = (0..24).map(|hour| format!("{hour:02}")).collect();
    for (key, value) in [
        ("fileReservedTime", RETENTION_HOURS.to_string().as_str()),
        ("deleteWhen", &every_hour.join(";")),
        ("minLiteTTl", "60000"),
        ("mappedFileSizeCommitLog", "262144"),
        ("mappedFileSizeConsumeQueue", "2000"),
        ("maxMessageSize", "16384"),
        ("maxHashSlotNum", "1000"),
        ("maxIndexNum", "2000"),
        // The host's volume may be nearly full for reasons of its own.
        ("diskSpaceCleanForciblyRatio", "100"),
        ("diskSpaceWarningLevelRatio", "100"),
    ] {
        cluster["spec"]["brokers"]["config"][key] = value.into();
    }
    objects.push(json!({
        "apiVersion": "rocketmq.rs/v1alpha1",
        "kind": "User",
        "metadata": {"name": APPLICATION},
        "spec": {"cluster": name, "permissions": [
            {"topics": ["*"], "actions": ["Pub", "Sub"]},
            {"groups": ["*"], "actions": ["Sub"]},
        ]},
    }));
    let documents: Vec<String> = objects.iter().map(Value::to_string).collect();
    Ok(documents.join("\n---\n"))
}
