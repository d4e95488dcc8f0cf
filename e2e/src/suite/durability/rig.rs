//! One group under `rocketmq up` and under load, whose processes a test stops and starts one by one.
//!
//! **Invariant:** a process that a test stopped stays down until the test starts it. A test that fails
//! keeps its folder, with the logs and with `steps.log`, which says what was done when.

use super::relay::Relay;
use super::stall::build_preload;
use super::volume;
use crate::cluster::{self, Cluster, logs, manifest};
use crate::poll::{until_done, until_every};
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::launcher::Launcher;
use crate::suite::fixtures::load::{Pace, Shared, send};
use crate::suite::fixtures::run::Run;
use anyhow::Context as _;
use rmq_protocol::body::LogTrust;
use rustix::process::Signal;
use std::fs::{self, File};
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::task::JoinSet;

/// The longest wait for something that must happen.
pub const LIMIT: Duration = Duration::from_secs(45);
const SOON: Duration = Duration::from_millis(20);
/// Sends in flight while the log is filled.
const BURST: usize = 20;

/// What kind of group runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::suite) struct Shape {
    pub(super) members: usize,
    pub(super) min_in_sync: usize,
    /// Shorter leases and timeouts than the defaults.
    pub(super) short_timers: bool,
}

impl Shape {
    pub(super) const TWO: Self = Self {
        members: 2,
        min_in_sync: 1,
        short_timers: false,
    };
    pub(in crate::suite) const THREE: Self = Self {
        members: 3,
        min_in_sync: 1,
        short_timers: false,
    };

    /// `fields` of the spec and broker `keys` are added, each after a comma. Files are small, so that a log has
    /// several of them and a folder is copied quickly.
    pub(in crate::suite) fn manifest_with(self, fields: &str, keys: &str) -> String {
        let replicas = self.members - 1;
        let replication = match self.min_in_sync {
            1 => String::new(),
            count => format!("replication: {{ack: Quorum, minInSync: {count}}}, "),
        };
        let (failover, timers) = if self.short_timers {
            (
                "masterLease: 1s, detectTimeout: 2s",
                ", brokerHeartbeatInterval: '250', controllerHeartBeatTimeoutMills: '1500'",
            )
        } else {
            ("", "")
        };
        manifest::cluster(
            "durable",
            &format!(
                "controller: {{replicas: 3, failover: {{{failover}}}}}, \
             brokers: {{groups: 1, replicasPerGroup: {replicas}, {replication}config: {{\
             mappedFileSizeCommitLog: '131072', mappedFileSizeConsumeQueue: '20000', \
             maxMessageSize: '16384', maxHashSlotNum: '1000', maxIndexNum: '20000'{timers}{keys}}}}}{fields}"
            ),
        )
    }
}

/// A running cluster.
#[derive(Debug)]
pub(in crate::suite) struct Rig {
    relays: Vec<Relay>,
    pub(in crate::suite) run: Run,
    pub(in crate::suite) launcher: Launcher,
    /// The names of the processes.
    pub(in crate::suite) brokers: Vec<String>,
    pub(in crate::suite) controllers: Vec<String>,
}

impl Rig {
    pub(in crate::suite) fn start(shape: Shape, binary: &Path) -> anyhow::Result<Self> {
        let manifest = shape.manifest_with("", "");
        let (rig, ()) = Self::start_with(&manifest, binary, |group| group.create_topic())?;
        Ok(rig)
    }

    /// `prepare` creates the topic, before the load begins.
    pub(in crate::suite) fn start_with<T>(
        manifest: &str,
        binary: &Path,
        prepare: impl FnOnce(&mut Group) -> anyhow::Result<T>,
    ) -> anyhow::Result<(Self, T)> {
        Self::launch(manifest, binary, Preload::Nothing, prepare)
    }

    /// Starts a cluster whose processes can be [stalled](super::stall).
    pub(in crate::suite) fn start_preloaded(manifest: &str, binary: &Path) -> anyhow::Result<Self> {
        let (rig, ()) = Self::launch(manifest, binary, Preload::Stalls, |group| {
            group.create_topic()
        })?;
        Ok(rig)
    }

    fn launch<T>(
        manifest: &str,
        binary: &Path,
        preload: Preload,
        prepare: impl FnOnce(&mut Group) -> anyhow::Result<T>,
    ) -> anyhow::Result<(Self, T)> {
        let root = tempfile::tempdir().context("no temporary folder")?;
        let (mut group, launcher) = up(manifest, root, binary, preload)?;
        let kept = format!("logs and data: {}", group.cluster.root().display());
        let prepared = prepare(&mut group).context(kept)?;
        let rig = Self::on(group, launcher, Arc::new(Shared::at(Pace::LIGHT)))?;
        Ok((rig, prepared))
    }

    fn on(group: Group, launcher: Launcher, shared: Arc<Shared>) -> anyhow::Result<Self> {
        let kept = format!("logs and data: {}", group.cluster.root().display());
        let controllers = group.cluster.report().controllers.iter();
        Ok(Self {
            relays: Vec::new(),
            controllers: controllers.map(|one| one.name.clone()).collect(),
            brokers: group.members().map(|one| one.name.clone()).collect(),
            run: Run::on(group, shared).context(kept)?,
            launcher,
        })
    }

    /// Runs a test, and then checks the history and the logs of all members.
    pub(in crate::suite) fn judge(
        self,
        play: impl FnOnce(&mut Self) -> anyhow::Result<String>,
    ) -> anyhow::Result<String> {
        self.judge_before(play, |_, figures| Ok(figures))
    }

    /// The same for a test with an `ending` that may delete from the logs, and so comes after their check.
    pub(super) fn judge_before<T>(
        mut self,
        play: impl FnOnce(&mut Self) -> anyhow::Result<T>,
        ending: impl FnOnce(&Self, T) -> anyhow::Result<String>,
    ) -> anyhow::Result<String> {
        let judged = self.settle().and_then(|()| {
            let played = play(&mut self)?;
            self.settle()?;
            let verdict = self.run.verdict()?;
            self.compare_logs()?;
            let figures = ending(&self, played)?;
            self.group().cluster.refuse_panics()?;
            Ok(format!("{figures}; {verdict}"))
        });
        // Quicker than a clean stop, ends frozen processes, and leaves the folders as they are.
        let all = self.everybody();
        let running: Vec<_> = all
            .iter()
            .filter(|name| !self.launcher.is_held(name))
            .collect();
        let _ = self.stop(&running, Signal::KILL);
        if judged.is_ok() {
            self.run.group.cluster.discard_data();
        }
        let root = self.group().cluster.root().display();
        judged.with_context(|| format!("logs and data: {root}"))
    }

    pub(in crate::suite) fn group(&self) -> &Group {
        &self.run.group
    }

    pub(in crate::suite) fn data(&self, name: &str) -> PathBuf {
        self.group().data_of(name)
    }

    /// Controllers, then brokers.
    pub(in crate::suite) fn everybody(&self) -> Vec<String> {
        [self.controllers.clone(), self.brokers.clone()].concat()
    }

    /// The names of the brokers: the master first.
    pub(in crate::suite) fn master_first(&self) -> anyhow::Result<Vec<String>> {
        let master = until_done(LIMIT, "a master", || self.group().master())?;
        let mut names = self.brokers.clone();
        names.sort_by_key(|name| *name != master.name);
        Ok(names)
    }

    /// Adds a line to `steps.log`.
    pub(super) fn note(&self, step: &str) {
        let path = self.group().cluster.root().join("steps.log");
        let file = File::options().create(true).append(true).open(path);
        // The notes only help to read the logs.
        let _ = file.and_then(|mut file| writeln!(file, "{:.3} {step}", jiff::Timestamp::now()));
    }

    /// Signals all of these processes, waits until they have ended, and keeps them down.
    pub(in crate::suite) fn stop(
        &self,
        names: &[impl AsRef<str>],
        signal: Signal,
    ) -> anyhow::Result<()> {
        let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
        self.note(&format!("signal {} to {names:?}", signal.as_raw()));
        names.iter().try_for_each(|name| self.launcher.hold(name))?;
        let signal = |name: &&str| self.group().signal(name, signal);
        let signalled: Vec<_> = names.iter().map(signal).collect();
        for (name, signalled) in names.iter().zip(signalled) {
            let pid = signalled?;
            // Its lock is free before its sockets are closed, so only the end of the process counts.
            until_every(SOON, LIMIT, &format!("the end of {name}"), || {
                Ok(!Path::new(&format!("/proc/{pid}")).exists())
            })?;
        }
        Ok(())
    }

    /// As [`Self::stop`], without waiting: for a process that takes long to end, or while `up` is frozen.
    pub(in crate::suite) fn begin_stop(&self, name: &str, signal: Signal) -> anyhow::Result<()> {
        self.note(&format!("signal {} to {name}", signal.as_raw()));
        self.launcher.hold(name)?;
        self.group().signal(name, signal).map(drop)
    }

    /// Keeps a process down that may be running, ending, or failing at every start.
    pub(super) fn keep_down(&self, name: &str) -> anyhow::Result<()> {
        self.launcher.hold(name)?;
        let data = self.data(name).display().to_string();
        // The lock file may name a process that has long ended.
        let is_current = |pid: &u32| {
            let words = fs::read_to_string(format!("/proc/{pid}/cmdline"));
            words.is_ok_and(|words| words.contains(&data))
        };
        until_every(SOON, LIMIT, &format!("the end of {name}"), || {
            if let Some(pid) = self.group().pid_of(name).ok().filter(is_current) {
                // It may have ended by itself meanwhile.
                let _ = cluster::signal(pid, Signal::KILL);
            }
            Ok(self.launcher.is_waiting(name))
        })
    }

    /// Starts a process again after [`Self::begin_stop`].
    pub(in crate::suite) fn restart(&self, name: &str) -> anyhow::Result<()> {
        self.keep_down(name)?;
        self.resume(&[name])
    }

    /// Lets `up` start these processes again, and waits until each has taken its folder.
    pub(in crate::suite) fn resume(&self, names: &[impl AsRef<str>]) -> anyhow::Result<()> {
        for name in names.iter().map(AsRef::as_ref) {
            self.note(&format!("start {name}"));
            // The pid in it is that of the last process, or of another member if this is a copy.
            volume::remove(&self.data(name).join("process.lock"))?;
            self.launcher.release(name)?;
        }
        for name in names.iter().map(AsRef::as_ref) {
            until_every(SOON, LIMIT, &format!("the start of {name}"), || {
                Ok(self.group().pid_of(name).is_ok())
            })?;
        }
        Ok(())
    }

    /// Does `work` while a process is frozen.
    pub(super) fn while_frozen<T>(
        &self,
        name: &str,
        work: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        self.note(&format!("freeze {name}"));
        self.group().signal(name, Signal::STOP)?;
        let done = work();
        self.group().signal(name, Signal::CONT)?;
        self.note(&format!("thaw {name}"));
        done
    }

    /// Copies a member's folder as a volume snapshot does: all files as they were at one moment.
    pub(super) fn snapshot(&self, name: &str, to: &Path) -> anyhow::Result<()> {
        // A system call that was under way at the freeze may still rename a file.
        let copy = || until_done(LIMIT, "a copy", || volume::copy(&self.data(name), to));
        if self.launcher.is_held(name) {
            copy()
        } else {
            self.while_frozen(name, copy)
        }
    }

    /// Restarts these processes behind relays: controllers with their port, brokers with their ports
    /// for clients and for replicas.
    pub(super) fn put_behind_relays(&mut self, names: &[String]) -> anyhow::Result<()> {
        self.stop(names, Signal::TERM)?;
        let report = self.group().cluster.report().clone();
        let controllers = report.controllers.iter();
        let controllers = controllers.map(|one| (&one.name, &one.address, 1));
        let brokers = report
            .brokers
            .iter()
            .map(|one| (&one.name, &one.address, 2));
        for (name, address, ports) in controllers.chain(brokers) {
            if !names.contains(name) {
                continue;
            }
            self.launcher.relay(name)?;
            let first: SocketAddr = address.parse()?;
            for port in first.port()..first.port() + ports {
                let front = SocketAddr::new(first.ip(), port);
                self.relays
                    .push(Relay::start(&self.run.group.runtime, front)?);
            }
        }
        self.resume(names)?;
        self.settle()
    }

    /// Closes the connections of the relays that `chosen` accepts, and returns how many there were.
    pub(super) fn close_links(&self, mut chosen: impl FnMut() -> bool) -> usize {
        let relays = self.relays.iter().filter(|_| chosen());
        let closed = relays.map(Relay::close_all).sum();
        self.note(&format!("closed {closed} connections"));
        closed
    }

    /// Tries so many sends at once, beside the load, and returns how many were acknowledged.
    pub(in crate::suite) fn burst(&self) -> usize {
        let group = self.group();
        group.runtime.block_on(async {
            let Some(master) = group.wire.broker(0).await else {
                return 0;
            };
            let one = |_| {
                send(
                    Arc::clone(&self.run.shared),
                    group.wire.clone(),
                    master.clone(),
                )
            };
            let sends: JoinSet<bool> = (0..BURST).map(one).collect();
            sends
                .join_all()
                .await
                .into_iter()
                .filter(|acked| *acked)
                .count()
        })
    }

    /// Has so many more messages acknowledged, and waits until every member holds them.
    pub(in crate::suite) fn fill(&self, messages: usize) -> anyhow::Result<()> {
        let mut acknowledged = 0;
        until_every(SOON, LIMIT, "acknowledged sends", || {
            acknowledged += self.burst();
            Ok(acknowledged >= messages)
        })?;
        self.settle()
    }

    /// Sets the percentage of its volume at which a member deletes files that have not expired.
    pub(super) fn set_deletion_level(&self, name: &str, percent: &str) -> anyhow::Result<()> {
        let group = self.group();
        let member = group.members().find(|member| member.name == name);
        let address = &member.context("no such member")?.address;
        let keys = [("diskSpaceCleanForciblyRatio".to_owned(), percent.to_owned())].into();
        let set = group.admin.set_broker_config(address, &keys);
        Ok(group.runtime.block_on(set)?)
    }

    /// The log offset of the newest acknowledged message.
    pub(super) fn newest_acknowledged(&self) -> i64 {
        let history = self.run.shared.history();
        history.acks.last().map_or(0, |ack| ack.physical)
    }

    /// Waits until the group takes sends, and every member is in sync and holds all that was
    /// acknowledged until then. The controllers' view alone may be older than the last fault.
    pub(in crate::suite) fn settle(&self) -> anyhow::Result<()> {
        self.run.await_ack(self.run.shared.now(), None)?;
        let (group, newest) = (self.group(), self.newest_acknowledged());
        until_done(LIMIT, "every member in sync", || {
            let decided = group.decided()?;
            let set = &decided.in_sync_replicas;
            anyhow::ensure!(set.len() == self.brokers.len(), "{decided:?}");
            for member in group.members() {
                let log = group
                    .runtime
                    .block_on(group.admin.epochs(&member.address))?;
                let epoch = log.epoch_list.last().map(|entry| entry.epoch);
                let known = set.iter().find(|one| one.broker_address == member.address);
                let in_sync = known.is_some_and(|one| {
                    one.alive && one.log.is_none_or(|log| log.trust == LogTrust::Trusted)
                });
                anyhow::ensure!(
                    in_sync && log.max_offset > newest && epoch == Some(decided.master_epoch),
                    "{} has {log:?}, offset {newest} is acknowledged, the controllers say {decided:?}",
                    member.name
                );
            }
            Ok(())
        })?;
        self.note("settled");
        Ok(())
    }

    /// The history checker reads the master only. The other copies must be the same, byte for byte.
    fn compare_logs(&self) -> anyhow::Result<()> {
        let newest = self.newest_acknowledged() as u64;
        let log_of = |name: &str| {
            let records = volume::records(&self.data(name)).into_iter();
            let acknowledged = records.take_while(|record| record.offset <= newest);
            acknowledged
                .map(|record| (record.offset, record.bytes))
                .collect::<Vec<_>>()
        };
        let names = self.master_first()?;
        let master = log_of(&names[0]);
        until_done(LIMIT, "identical logs", || {
            for name in &names[1..] {
                let log = log_of(name);
                let same = master.iter().zip(&log).take_while(|(a, b)| a == b).count();
                anyhow::ensure!(
                    log == master,
                    "{name} has {} records and the master {}; they differ from offset {:?}",
                    log.len(),
                    master.len(),
                    master.get(same).map(|(offset, _)| offset)
                );
            }
            Ok(())
        })
    }

    /// A line with these words that the process has logged in any of its starts.
    pub(in crate::suite) fn find_in_log(
        &self,
        name: &str,
        words: &str,
    ) -> anyhow::Result<Option<String>> {
        logs::find(&self.data(name).with_file_name("log"), words)
    }
}

/// The library that is loaded into every process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Preload {
    Nothing,
    Stalls,
}

fn up(
    manifest: &str,
    root: TempDir,
    binary: &Path,
    preload: Preload,
) -> anyhow::Result<(Group, Launcher)> {
    let launcher = Launcher::new(root.path(), binary)?;
    let mut command = Command::new(launcher.path());
    if preload == Preload::Stalls {
        command.env("LD_PRELOAD", build_preload(launcher.folder())?);
    }
    let cluster = Cluster::builder(manifest)
        .command(command)
        .folder(root)
        .restart_within(1)
        .kept_on_failure()
        .start()?;
    launcher.take_over()?;
    Ok((Group::of(cluster, launcher.binary())?, launcher))
}
