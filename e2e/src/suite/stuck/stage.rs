//! A secured cluster of two broker groups with a proxy, and one test's consumer group on it.
//!
//! **Invariant:** a test learns about its group only as a user does, from `rocketmq admin group progress`.

use crate::access::{ROOT, password_of};
use crate::cluster::{Cluster, manifest};
use crate::poll::until_every;
use crate::process::output;
use crate::suite::fixtures::jobs::{Jobs, Library};
use anyhow::Context as _;
use rmq_admin::{Rates, Reason};
use serde::Deserialize;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A topic with three queues on each broker group, which gets two untagged messages a second.
const STEADY: &str = "steady";
/// May use every group, but no topic.
pub(super) const WITHOUT_TOPICS: &str = "without-topics";
/// Has every right, and a share of about 640 KiB of each broker's stored state.
pub(super) const WITH_SHARE: &str = "with-share";
/// Has every right until a test takes them away.
pub(super) const REVOKED: &str = "revoked";
const POLL: Duration = Duration::from_secs(6);
/// The slowest findings take two minutes.
pub(super) const WATCH: Duration = Duration::from_secs(150);
const LIMIT: Duration = Duration::from_mins(5);
/// Between the beginnings of two tests. Clients that all start at once miss their own timeouts on a small host.
const STAGGER: Duration = Duration::from_secs(2);

pub(super) struct Stage {
    jobs: Mutex<Jobs>,
    name_servers: String,
    gateway: String,
    folder: std::path::PathBuf,
}

fn manifest() -> String {
    let mut text = manifest::cluster(
        "stuck",
        "controller: {replicas: 1}, proxy: {replicas: 1}, \
         brokers: {groups: 2, replicasPerGroup: 1, config: {storedStateBytesMax: '67108864', userSharePercent: '1'}}, \
         security: {accessControl: Enforced, tls: {mode: Permissive}}",
    );
    let everything = "permissions: [{topics: ['*'], groups: ['*'], actions: [All]}]";
    for (kind, name, fields) in [
        ("User", ROOT.user, "type: Super"),
        (
            "User",
            WITHOUT_TOPICS,
            "permissions: [{groups: ['*'], actions: [Sub]}]",
        ),
        ("User", WITH_SHARE, everything),
        ("User", REVOKED, everything),
        ("Topic", STEADY, "writeQueues: 3, readQueues: 3"),
    ] {
        text += &manifest::resource("stuck", kind, name, fields);
    }
    text
}

fn login(user: &str) -> String {
    format!("{user} {}", password_of(user))
}

impl Stage {
    /// The cluster's folder, with the clients' logs, stays until [`Cluster::discard_data`].
    pub(super) fn start() -> anyhow::Result<(Cluster, Self)> {
        let cluster = Cluster::builder(manifest())
            .users([ROOT.user, WITHOUT_TOPICS, WITH_SHARE, REVOKED])
            .without_console()
            .kept_on_failure()
            .start()?;
        let folder = cluster.root().join("clients");
        let stage = Self {
            jobs: Mutex::new(Jobs::start(&[Library::Java, Library::Grpc], &folder)?),
            name_servers: cluster.name_servers(),
            gateway: cluster.gateway().to_owned(),
            folder,
        };
        stage.feed(STEADY)?;
        Ok((cluster, stage))
    }

    fn jobs(&self) -> MutexGuard<'_, Jobs> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn feed(&self, topic: &str) -> anyhow::Result<()> {
        let order = format!(
            "send to-{topic} {} {topic} {} 100000 2",
            self.name_servers,
            login(ROOT.user)
        );
        self.jobs().order(Library::Java, &order)
    }
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Report {
    pub(super) findings: Vec<Finding>,
    pub(super) unchecked: Vec<serde_json::Value>,
    pub(super) members: Vec<serde_json::Value>,
    pub(super) queues: Vec<serde_json::Value>,
    pub(super) lag: Option<i64>,
    pub(super) rates: Option<Rates>,
}

#[derive(Debug, PartialEq, Deserialize)]
pub(super) struct Finding {
    reason: String,
    message: String,
    remedy: String,
    pub(super) clients: Vec<String>,
}

/// One test's consumer group.
pub(super) struct Scene<'a> {
    stage: &'a Stage,
    group: String,
    topic: String,
    pub(super) user: &'static str,
}

impl<'a> Scene<'a> {
    pub(super) fn new(stage: &'a Stage, number: usize) -> anyhow::Result<Self> {
        std::thread::park_timeout(STAGGER * number as u32);
        let scene = Self {
            stage,
            group: format!("group-{number}"),
            topic: STEADY.to_owned(),
            user: ROOT.user,
        };
        // The default would make these tests wait five minutes for a member that hangs.
        scene.admin("group create GROUP --patience 1m")?;
        Ok(scene)
    }

    fn filled(&self, text: &str) -> String {
        text.replace("GROUP", &self.group)
            .replace("TOPIC", &self.topic)
    }

    /// Runs `rocketmq admin` as the super user. `GROUP` and `TOPIC` stand for the test's own.
    pub(super) fn admin(&self, line: &str) -> anyhow::Result<String> {
        let mut command = ROOT.rocketmq()?;
        command.args(["admin", "-n", &self.stage.name_servers, "--timeout", "30"]);
        output(command.args(self.filled(line).split(' ')))
    }

    /// Runs mqadmin as the test's user.
    pub(super) fn mqadmin(&self, line: &str) -> anyhow::Result<String> {
        let mut jobs = self.stage.jobs();
        jobs.mqadmin(
            &self.stage.name_servers,
            &login(self.user),
            &self.filled(line),
        )
    }

    /// The address of one broker group's master.
    pub(super) fn one_master(&self) -> anyhow::Result<String> {
        let route = self.mqadmin("topicRoute -t TOPIC")?;
        let mut quoted = route.split('"');
        let address = quoted.find(|it| it.parse::<SocketAddr>().is_ok());
        Ok(address
            .with_context(|| format!("no master in {route}"))?
            .to_owned())
    }

    /// Gives the test an empty topic in place of the steady one.
    pub(super) fn own_topic(&mut self, flags: &str) -> anyhow::Result<()> {
        self.topic = self.group.replace("group", "topic");
        self.admin(&format!("topic create TOPIC {flags}")).map(drop)
    }

    /// Keeps sending to the test's own topic.
    pub(super) fn feed(&self) -> anyhow::Result<()> {
        self.stage.feed(&self.topic)
    }

    /// `member` is a job's kind, followed by its options.
    fn order(&self, address: &str, member: &str) -> String {
        let (kind, options) = member.split_once(' ').unwrap_or((member, ""));
        self.filled(&format!(
            "{kind} GROUP {address} TOPIC {} {options}",
            login(self.user)
        ))
    }

    pub(super) fn java(&self, member: &str) -> anyhow::Result<()> {
        let order = self.order(&self.stage.name_servers, member);
        self.stage.jobs().order(Library::Java, &order)
    }

    pub(super) fn grpc(&self, member: &str) -> anyhow::Result<()> {
        let order = self.order(&self.stage.gateway, member);
        self.stage.jobs().order(Library::Grpc, &order)
    }

    /// Starts a Java member in a process of its own, which is killed when the result is dropped.
    pub(super) fn java_process(&self, member: &str) -> anyhow::Result<Jobs> {
        let mut jobs = Jobs::start(&[Library::Java], &self.stage.folder.join(&self.group))?;
        jobs.order(Library::Java, &self.order(&self.stage.name_servers, member))?;
        Ok(jobs)
    }

    /// How many messages the members in the shared processes have consumed.
    pub(super) fn consumed(&self) -> anyhow::Result<usize> {
        Ok(self.stage.jobs().progress(&self.group)?.done.len())
    }

    /// How many messages they have declined.
    pub(super) fn declined(&self) -> anyhow::Result<usize> {
        Ok(self.stage.jobs().progress(&self.group)?.declined.len())
    }

    pub(super) fn await_report(
        &self,
        what: &str,
        mut holds: impl FnMut(&Report) -> anyhow::Result<bool>,
    ) -> anyhow::Result<Report> {
        let mut last = Report::default();
        let waited = until_every(POLL, LIMIT, what, || {
            last = serde_json::from_str(&self.admin("group progress GROUP -o json")?)?;
            if let Some(error) = self.stage.jobs().progress(&self.group)?.errors.first() {
                anyhow::bail!("a member did not start: {error}");
            }
            holds(&last)
        });
        waited.with_context(|| format!("{}: {last:?}", self.group))?;
        Ok(last)
    }

    /// Waits until so many members are online, and the group has an offset in each queue of its topic.
    pub(super) fn await_reading(&self, members: usize) -> anyhow::Result<()> {
        self.await_report("members that commit", |report| {
            let mut queues = report
                .queues
                .iter()
                .filter(|it| it["topic"] == *self.topic)
                .peekable();
            Ok(report.members.len() == members
                && queues.peek().is_some()
                && queues.all(|it| it["committed"] != 0))
        })
        .map(drop)
    }

    /// Waits until exactly these causes are reported twice in the same words, which the table shows too and which
    /// include `words`. Fails at any other cause.
    pub(super) fn expect(&self, reasons: &[Reason], words: &str) -> anyhow::Result<Report> {
        let mut before = String::new();
        let report = self.await_report(&format!("{reasons:?}"), |report| {
            let is_expected = |found: &Finding| reasons.iter().any(|it| it.name() == found.reason);
            anyhow::ensure!(
                report.findings.iter().all(is_expected),
                "another cause is named"
            );
            let is_stable = std::mem::replace(&mut before, report.messages()) == before;
            Ok(is_stable && report.findings.len() == reasons.len())
        })?;
        let table = self.admin("group progress GROUP")?;
        let words = self.filled(words);
        anyhow::ensure!(
            before.contains(&words) && table.contains(&words),
            "{words:?} is missing: {table}"
        );
        anyhow::ensure!(
            report.findings.iter().all(|it| table.contains(&it.remedy)),
            "{table}"
        );
        Ok(report)
    }

    /// Waits until the warnings have ended and the group has finished all that it had at the time of `stuck`. Fails at a
    /// dead letter.
    pub(super) fn expect_recovery(&self, stuck: &Report) -> anyhow::Result<()> {
        let is_finished = |now: &Report, then: &serde_json::Value| {
            now.queues.iter().any(|queue| {
                ["topic", "broker", "queue"]
                    .iter()
                    .all(|key| queue[key] == then[key])
                    && queue["committed"].as_i64() >= then["end"].as_i64()
            })
        };
        self.await_report("the recovery", |now| {
            Ok(now.findings.is_empty() && stuck.queues.iter().all(|it| is_finished(now, it)))
        })?;
        let topics = self.admin("topic list --all")?;
        let dead_letters = self.filled("%DLQ%GROUP");
        anyhow::ensure!(
            !topics.split_whitespace().any(|it| it == dead_letters),
            "the remedy has made dead letters"
        );
        Ok(())
    }

    /// Fails at any finding within this time.
    pub(super) fn expect_quiet(&self, time: Duration) -> anyhow::Result<Report> {
        let began = Instant::now();
        self.await_report("the end of the watch", |report| {
            anyhow::ensure!(report.findings.is_empty(), "a healthy group gets a warning");
            Ok(began.elapsed() >= time)
        })
    }

    /// Watches a group with members for longer than any finding takes.
    pub(super) fn expect_healthy(
        &self,
        consumed: impl std::ops::RangeBounds<usize>,
    ) -> anyhow::Result<Report> {
        self.await_report("a member", |it| Ok(!it.members.is_empty()))?;
        let report = self.expect_quiet(WATCH)?;
        anyhow::ensure!(
            report.unchecked.is_empty() && !report.members.is_empty(),
            "{report:?}"
        );
        let count = self.consumed()?;
        anyhow::ensure!(
            consumed.contains(&count),
            "it has consumed {count} messages"
        );
        Ok(report)
    }
}

impl Report {
    pub(super) fn messages(&self) -> String {
        let messages: Vec<_> = self.findings.iter().map(|it| it.message.as_str()).collect();
        messages.join(". ")
    }
}
