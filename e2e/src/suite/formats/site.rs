//! A running cluster whose data is being stored, or comes from a stored folder.
//!
//! **Invariant:** nothing that the servers store names their folder or a key of the host. A cluster that fails its
//! test keeps its folder.

use super::contents::{Contents, Feature, Features, Queue, key_of, tag_of, unique_id_of};
use super::pack::BUCKET;
use crate::access::{Login, ROOT};
use crate::client::{Caller, Receipt};
use crate::cluster::{Cluster, manifest, program};
use crate::poll::{patience, until, until_done};
use crate::process::output;
use crate::requests::{self, send_header};
use crate::suite::durability::volume;
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::wire::TOPIC;
use anyhow::{Context as _, ensure};
use rmq_protocol::header::SendMessageV2;
use rmq_protocol::remoting::Command as Request;
use rustix::process::Signal;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// The longest wait for something that must happen.
pub(super) const LIMIT: Duration = Duration::from_secs(45);
pub(super) const FILE_BYTES: usize = 65_536;
/// The longest retention that brokers take.
pub(super) const A_CENTURY: &str = "36500d";
/// The topic whose messages only move the log on. The fixture finds the master by its route.
pub(super) const PADDING: &str = TOPIC;
const CLUSTER: &str = "stored";
/// Brokers store the URL of their archive, so it leads through their working directory, wherever that is.
const HERE: &str = "file:///proc/self/cwd";
/// Encrypts the stored passwords.
const USERS_KEY: &str = "a-key-for-tests-with-at-least-32-characters\n";
/// So that logs and queues have several files, and a folder is small.
const SMALL_FILES: &str = "mappedFileSizeConsumeQueue: '400', maxMessageSize: '32768', \
    maxHashSlotNum: '100', maxIndexNum: '2000'";
/// Brokers take and recall a timer only within this limit.
const LONG_TIMERS: &str = "timerMaxDelaySec: '2000000000'";
/// So that nothing has expired, however long ago a folder was written.
const NO_EXPIRY: &str = ", fileReservedTime: '876000'";

/// What differs between the clusters that write, open and restore a folder.
pub(super) struct Launch<'a> {
    pub(super) command: Command,
    pub(super) arguments: &'a [&'a str],
    pub(super) replicas: u8,
    pub(super) bucket: &'a str,
    /// Broker keys, each after a comma.
    pub(super) keys: &'a str,
    /// How far the servers' clocks are behind the host's.
    pub(super) lag_millis: i64,
}

impl Launch<'_> {
    fn manifest(&self, features: &Features) -> String {
        let Self {
            replicas,
            bucket,
            keys,
            ..
        } = self;
        let mut fields = vec![format!(
            "brokers: {{groups: 1, replicasPerGroup: {replicas}, \
             config: {{mappedFileSizeCommitLog: '{FILE_BYTES}', {SMALL_FILES}, {LONG_TIMERS}{keys}}}}}"
        )];
        let mut users = String::new();
        if *replicas > 0 {
            fields.push("controller: {replicas: 3}".to_owned());
        }
        if features.contains(&Feature::Archive) {
            fields.push(format!(
                "archive: {{url: '{HERE}/{bucket}', interval: 1s, recoveryWindow: {A_CENTURY}}}"
            ));
        }
        if features.contains(&Feature::Users) {
            fields.push("security: {accessControl: Enforced}".to_owned());
            users = manifest::resource(CLUSTER, "User", ROOT.user, "type: Super");
        }
        manifest::cluster(CLUSTER, &fields.join(", ")) + &users
    }

    /// The manifest has no topic, no consumer group and no other user, so those can only come from the data.
    pub(super) fn start(mut self, root: TempDir, features: &Features) -> anyhow::Result<Site> {
        let login = features.contains(&Feature::Users).then_some(ROOT);
        let binary = Path::new(self.command.get_program()).to_owned();
        let mut builder = Cluster::builder(self.manifest(features));
        if let Some(login) = login {
            let security = root.path().join("cluster/security");
            fs::create_dir_all(&security)?;
            fs::write(security.join("users.key"), USERS_KEY)?;
            builder = builder.users([login.user]).without_console();
        }
        self.command.current_dir(root.path());
        let cluster = builder
            .command(self.command)
            .arguments(self.arguments)
            .folder(root)
            .restart_within(1)
            .kept_on_failure()
            .start()?;
        Ok(Site {
            caller: caller_of(login),
            group: Group::signed(cluster, binary, login)?,
            login,
            lag_millis: self.lag_millis,
        })
    }
}

pub(super) fn caller_of(login: Option<Login>) -> Caller {
    let security = login.map(Login::security).unwrap_or_default();
    Caller::secured(security, LIMIT * patience())
}

pub(super) struct Site {
    caller: Caller,
    pub(super) group: Group,
    login: Option<Login>,
    lag_millis: i64,
}

impl Site {
    /// Starts the cluster whose data is in `root`.
    pub(super) fn open(root: TempDir, features: &Features) -> anyhow::Result<Self> {
        let launch = Launch {
            command: Command::new(program()?.canonicalize()?),
            arguments: &[],
            replicas: 2,
            bucket: BUCKET,
            keys: NO_EXPIRY,
            lag_millis: 0,
        };
        launch.start(root, features)
    }

    /// Starts a single broker from nothing but the archive of the cluster in `source`.
    pub(super) fn restore(source: &Path, features: &Features) -> anyhow::Result<Self> {
        let root = TempDir::with_prefix("rmq-restored-").context("no temporary folder")?;
        std::os::unix::fs::symlink(source.join(BUCKET), root.path().join(BUCKET))?;
        let launch = Launch {
            command: Command::new(program()?.canonicalize()?),
            arguments: &["--restore-from", &format!("{HERE}/{BUCKET}")],
            replicas: 0,
            bucket: "second-bucket",
            keys: NO_EXPIRY,
            lag_millis: 0,
        };
        launch.start(root, features)
    }

    /// Runs a test, and removes the folder if it passes.
    pub(super) fn judge<T>(
        self,
        play: impl FnOnce(&Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let kept = format!("logs and data: {}", self.root().display());
        let played = play(&self).context(kept.clone())?;
        self.group.cluster.refuse_panics().context(kept)?;
        self.into_cluster().discard_data();
        Ok(played)
    }

    /// Closes the connections, for which a broker that stops would wait.
    pub(super) fn into_cluster(self) -> Cluster {
        self.group.cluster
    }

    pub(super) fn root(&self) -> &Path {
        self.group.cluster.root()
    }

    /// The servers' time, in milliseconds since the epoch.
    pub(super) fn now(&self) -> i64 {
        requests::now() - self.lag_millis
    }

    pub(super) fn wait<T>(&self, future: impl Future<Output = T>) -> T {
        self.group.runtime.block_on(future)
    }

    /// Fails unless the response is a success or has one of the codes in `also`.
    pub(super) fn ask(
        &self,
        server: &str,
        request: Request,
        also: &[i32],
    ) -> anyhow::Result<Request> {
        self.wait(self.caller.ask_allowing(server, request, also))
    }

    /// Runs `rocketmq admin` of the cluster's own binary with the words of `line`.
    pub(super) fn admin(&self, line: &str) -> anyhow::Result<()> {
        let mut command = Command::new(&self.group.binary);
        if let Some(login) = self.login {
            command.env("ROCKETMQ_ACCESS_KEY", login.user);
            command.env("ROCKETMQ_SECRET_KEY", login.password);
        }
        command.args(["admin", "--timeout=30", "-n"]);
        command.arg(self.group.cluster.name_servers());
        output(command.args(line.split_whitespace())).map(drop)
    }

    /// Waits until every member is in sync and the master takes sends, and returns its address.
    pub(super) fn settle(&self) -> anyhow::Result<String> {
        let has_controllers = !self.group.cluster.report().controllers.is_empty();
        until_done(LIMIT, "a master that takes sends", || {
            if has_controllers {
                self.group.await_whole()?;
            }
            let master = self.wait(self.group.wire.broker(0)).context("no route")?;
            self.pad(&master, 1)?;
            Ok(master)
        })
    }

    pub(super) fn pad(&self, master: &str, bytes: usize) -> anyhow::Result<()> {
        let send = requests::send(&self.header(&Queue::new(PADDING, 0)), vec![b'.'; bytes]);
        self.ask(master, send, &[]).map(drop)
    }

    pub(super) fn header<'a>(&self, queue: &'a Queue) -> SendMessageV2<'a> {
        SendMessageV2 {
            born_timestamp: self.now(),
            ..send_header(&queue.topic, queue.id)
        }
    }

    /// The header of a message with its key, its tag and these further properties.
    pub(super) fn header_of<'a>(
        &self,
        queue: &'a Queue,
        number: u64,
        more: &str,
    ) -> SendMessageV2<'a> {
        SendMessageV2 {
            properties: Some((properties_of(number) + more).into()),
            ..self.header(queue)
        }
    }

    /// Sends a new message, which must land at the end of what `contents` has in its queue.
    pub(super) fn append(
        &self,
        master: &str,
        queue: &Queue,
        contents: &mut Contents,
        send: impl FnOnce(u64) -> Request,
    ) -> anyhow::Result<(u64, Receipt)> {
        let number = contents.take_number();
        let receipt = Receipt::of(&self.ask(master, send(number), &[])?)?;
        let expected = contents.append(queue, number);
        ensure!(
            receipt.queue_offset == expected,
            "a message that belongs at offset {expected} of {queue:?} got {receipt:?}"
        );
        Ok((number, receipt))
    }

    pub(super) fn send_of(&self, queue: &Queue, number: u64, more: &str) -> Request {
        requests::send(&self.header_of(queue, number, more), number.to_string())
    }

    /// Kills the master, and waits until it is back as a replica.
    pub(super) fn fail_over(&self) -> anyhow::Result<()> {
        self.settle()?;
        let old = self.group.master()?;
        // If it were back before the controllers have decided, it could rightly be master again.
        self.group.cluster.while_up_sleeps(|| {
            self.group.signal(&old.name, Signal::KILL)?;
            self.group.await_decided("another master", |decided| {
                decided.master_broker_id.is_some_and(|id| id != old.id)
            })
        })?;
        self.settle().map(drop)
    }

    /// Gives every controller an empty volume, so that they know the group only from what its members have stored.
    pub(super) fn wipe_controllers(&self) -> anyhow::Result<()> {
        let cluster = &self.group.cluster;
        cluster.while_up_sleeps(|| {
            for controller in &cluster.report().controllers {
                let data = cluster.data_of(&controller.name);
                let lock = File::open(data.join("process.lock"))?;
                cluster.signal(&controller.name, Signal::KILL)?;
                until(LIMIT, "the end of a controller", || {
                    Ok(lock.try_lock().is_ok())
                })?;
                volume::wipe(&data)?;
            }
            Ok(())
        })?;
        self.settle().map(drop)
    }

    /// Waits until the archive can restore the present.
    pub(super) fn await_archived(&self) -> anyhow::Result<()> {
        let master = self.settle()?;
        let reach = |moment: i64| {
            until_done(LIMIT, "an archive that has everything", || {
                let status = self.wait(self.group.admin.flush_archive(&master))?;
                let reaches = status.window.is_some_and(|window| window.to >= moment);
                ensure!(reaches && status.problem.is_none(), "{status:?}");
                Ok(())
            })
        };
        // The first flush puts the consumers' offsets into the log.
        reach(0)?;
        reach(self.now() + 1)
    }
}

pub(super) fn properties_of(number: u64) -> String {
    let id = unique_id_of(number);
    let key = key_of(number);
    let tag = tag_of(number);
    format!("UNIQ_KEY\x01{id}\x02KEYS\x01{key}\x02TAGS\x01{tag}\x02")
}

pub(super) fn lite_property(lite: &str) -> String {
    format!("__LITE_TOPIC\x01{lite}\x02")
}
