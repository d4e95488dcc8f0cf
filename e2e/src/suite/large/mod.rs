//! A large, old group of three, and what is done to it by the suite `large` and the benchmark of that name.
//!
//! **Invariant:** an operation that succeeds ends with every member in sync. Brokers keep their default timers and
//! limits on memory.

mod census;
mod crowd;
mod fill;
pub(super) mod life;
mod link;
mod requests;
mod single;
mod size;
mod witnesses;

pub(crate) use single::LargeBroker;
pub use size::Size;
pub use witnesses::{Cost, Witnesses};

use super::fixtures::group::{MEMBERS, Processes as _, Role, http_get};
use super::fixtures::trio::{Setup, Trio};
use crate::access::{APPLICATION, Login};
use crate::cluster::program;
use crate::java::{JavaTools, for_tests};
use crate::poll::{until, until_done};
use crate::process::{End, output};
use crate::target::one_below;
use anyhow::Context as _;
use crowd::Crowd;
use link::{Frame, Link};
use rmq_protocol::remoting::RawFrame;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::borrow::Borrow;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_mins(5);
/// Smaller than the default, so that little has to be written before a file can expire.
const LOG_FILE_BYTES: i64 = 64 << 20;
/// The topics and groups of the official clients.
const CLIENT_TOPICS: [&str; 2] = ["java5-plain", "grpc-plain"];

/// The servers, and the consumers that are online.
#[derive(Debug)]
pub struct Large {
    crowd: Crowd,
    pub trio: Trio,
    size: Size,
    is_java: bool,
    administrator: Option<Login>,
}

fn store_keys() -> [(&'static str, String); 3] {
    [
        ("mappedFileSizeCommitLog", LOG_FILE_BYTES.to_string()),
        // The volume is the host's, and may be well filled.
        ("diskSpaceCleanForciblyRatio", "96".to_owned()),
        ("diskSpaceWarningLevelRatio", "97".to_owned()),
    ]
}

/// Does a piece of work, and prints how long it took.
fn stage<T>(name: &'static str, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let began = Instant::now();
    let done = work().context(name)?;
    eprintln!("  {name}: {:.1} s", began.elapsed().as_secs_f64());
    Ok(done)
}

impl Large {
    /// Starts and fills a group. Its consumers are connected, and begin to pull with [`Witnesses::start`].
    /// A group of Java's servers gets no pops, timers or past.
    pub fn start(size: Size, java: Option<&JavaTools>) -> anyhow::Result<Self> {
        Self::start_with(size, java, Setup::default())
    }

    fn start_with(size: Size, java: Option<&JavaTools>, mut setup: Setup) -> anyhow::Result<Self> {
        let mut files = getrlimit(Resource::Nofile);
        files.current = files.maximum;
        setrlimit(Resource::Nofile, files)?;
        setup.brokers.extend(store_keys());
        if java.is_some() {
            // It maps these files, and the kernel would read ahead in thousands of them.
            setup
                .brokers
                .push(("mappedFileSizeConsumeQueue", "60000".to_owned()));
            setup.brokers.extend(for_tests());
        } else {
            setup.brokers.push(("inSyncReplicas", "2".to_owned()));
        }
        let mut large = Self {
            crowd: Crowd::default(),
            trio: stage("servers", || Trio::start_with(java, &setup))?,
            size,
            is_java: java.is_some(),
            administrator: setup.login,
        };
        large.trio.await_whole()?;
        large
            .populate()
            .with_context(|| large.save_logs().unwrap_or_default())?;
        large.trio.await_whole()?;
        large.crowd = stage("consumers", || large.connect_consumers())?;
        Ok(large)
    }

    fn connect_consumers(&self) -> anyhow::Result<Crowd> {
        let group = &self.trio.group;
        let master = self.trio.master()?;
        let login = self.administrator.map(|_| APPLICATION);
        if let Some(login) = login {
            login.create(&master, "Topic:* Group:*", "Pub,Sub")?;
        }
        let crowd = Crowd::start(
            group.runtime.handle(),
            &group.wire,
            &master,
            self.size,
            login,
        );
        until(LIMIT, "the consumers' heartbeats", || {
            Ok(crowd.tally.heartbeats.load(Relaxed) >= u64::from(self.size.clients()))
        })?;
        Ok(crowd)
    }

    fn call_all(
        &self,
        broker: &str,
        frames: impl Iterator<Item = impl Borrow<Frame>>,
        check: impl FnMut(RawFrame<'_>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let calls = async { Link::open(broker).await?.call_all(frames, check).await };
        self.trio.group.runtime.block_on(calls)
    }

    fn folder(&self) -> &Path {
        self.trio.group.cluster.folder.path()
    }

    /// Copies the servers' logs to a folder that stays, and says where. Their data is too large to leave behind.
    pub fn save_logs(&self) -> anyhow::Result<String> {
        let saved = tempfile::Builder::new()
            .prefix("rmq-large-")
            .tempdir()?
            .keep();
        let mut copy = Command::new("find");
        copy.args(". -maxdepth 3 -name *.log -exec cp --parents {}".split(' '));
        output(copy.arg(&saved).arg(";").current_dir(self.folder()))?;
        Ok(format!("the servers' logs are in {}", saved.display()))
    }

    pub fn name_server(&self) -> String {
        self.trio.group.cluster.addresses(Role::NameServer).concat()
    }

    pub fn members(&self) -> Vec<String> {
        self.trio.group.cluster.addresses(Role::Broker)
    }

    /// A member that is not the master.
    pub fn replica(&self) -> anyhow::Result<String> {
        let master = self.trio.master()?;
        let mut members = self.members().into_iter();
        members.find(|it| *it != master).context("no replica")
    }

    /// Scrapes until a response is whole. The first scrape reads from every queue that has a backlog.
    pub fn await_whole_metrics(&self) -> anyhow::Result<usize> {
        until_done(Duration::from_mins(1), "whole metrics", || self.scrape())
    }

    /// The size of the master's metrics, which must be whole.
    pub fn scrape(&self) -> anyhow::Result<usize> {
        let response = http_get(&one_below(&self.trio.master()?), "/metrics")?;
        let text = successful("/metrics", response)?;
        anyhow::ensure!(
            text.contains("rocketmq_consumer_lag_messages"),
            "the scrape took too long, and has no series of topics or groups"
        );
        Ok(text.len())
    }

    pub fn switch_to(&self, member: &str) -> anyhow::Result<()> {
        let group = &self.trio.group;
        let mut set = group.decided_soon()?.in_sync_replicas.into_iter();
        let next = set.find(|it| it.broker_address == member);
        let id = next
            .context("the successor is not in sync")?
            .broker_id
            .to_string();
        group.admin_verb(&["switchover", "--group", group.name.as_str(), "--to", &id])?;
        anyhow::ensure!(self.trio.master()? == member, "another member is master");
        self.trio.await_whole()
    }

    /// Restarts a replica with the tested binary, and with more lines in its configuration.
    pub fn restart(&mut self, replica: &str, lines: &str) -> anyhow::Result<()> {
        self.take_out(replica, End::Orderly)?;
        stage("a restart", || {
            self.trio
                .group
                .cluster
                .start_as(replica, &program()?, lines)?;
            self.trio.await_whole()
        })
    }

    /// Gives a replica an empty volume, and returns as soon as it is in sync as a new member.
    pub fn replace(&mut self, replica: &str) -> anyhow::Result<()> {
        self.take_out(replica, End::Kill)?;
        let group = &mut self.trio.group;
        std::fs::remove_dir_all(group.cluster.data_of(replica))?;
        stage("a new member's copy", || {
            group.cluster.start(&[replica])?;
            until(LIMIT, "a new member in sync", || {
                Ok(group.decided_soon()?.in_sync_replicas.len() == MEMBERS)
            })
        })
    }

    /// Kills the master, and starts it again once it is replaced.
    pub fn kill_master(&mut self) -> anyhow::Result<()> {
        let master = self.trio.master()?;
        self.take_out(&master, End::Kill)?;
        stage("a start after a kill", || {
            self.trio.group.cluster.start(&[&master])?;
            self.trio.await_whole()
        })
    }

    fn take_out(&mut self, member: &str, how: End) -> anyhow::Result<()> {
        let group = &mut self.trio.group;
        group.cluster.end(member, how)?;
        let without = group.await_decided("a set without the member that ended", |decided| {
            decided
                .in_sync_replicas
                .iter()
                .all(|it| it.broker_address != member)
        });
        without.map(drop)
    }
}

/// An HTTP response, which must have the status 200.
fn successful(path: &str, response: String) -> anyhow::Result<String> {
    anyhow::ensure!(
        response.split(' ').nth(1) == Some("200"),
        "{path}: {response:.1000}"
    );
    Ok(response)
}
