//! The official Java producer and push consumer while masters are killed, frozen and moved, and while
//! a group moves from a Java broker to ours.
//!
//! **Invariant:** they run as applications do: nothing tells them what happens. Everything that was
//! acknowledged to them must be consumed.

use super::{Case, Chosen, java_controller, mixed, mqadmin, network};
use crate::java::{JavaTools, path_text};
use crate::process::Process;
use crate::suite::fixtures::run::Run;
use anyhow::Context as _;
use serde::Deserialize;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const TOPIC: &str = "endurance";
const START: Duration = Duration::from_mins(2);
/// The client waits up to 90 s for its last message.
const END: Duration = Duration::from_mins(3);
const KILLS: u32 = 3;
const SWITCHOVERS: u32 = 2;

type Play = fn(&JavaTools) -> anyhow::Result<String>;

pub(in crate::suite) const CASES: &[(&str, Play)] = &[
    (
        "the official client goes on through kills, a freeze and switchovers",
        through_failovers,
    ),
    (
        "the official client goes on while masters are cut off",
        network::with_java_client,
    ),
    (
        "a group moves from a Java broker to ours while the official client goes on",
        mixed::play,
    ),
    (
        "a mixed group keeps its youngest topics through switchovers and a stop",
        mixed::young_topics,
    ),
    (
        "mqadmin asks about a group with controllers, moves its master and forgets nobody who lives",
        mqadmin::play,
    ),
    (
        "our brokers are ruled by a Java controller while the official client goes on",
        java_controller::play,
    ),
];

pub(in crate::suite) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let tools = JavaTools::prepare()?;
    Ok(chosen.in_turn(CASES, |(_, play)| play(&tools)))
}

/// What the client says at its end.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Said {
    pub(crate) acknowledged: u64,
    pub(crate) failed: u64,
    pub(crate) repeated: u64,
    longest_send_millis: u64,
    missing: Vec<String>,
    /// The end of its log, which has the time and the cause of each send that failed or was slow.
    #[serde(skip)]
    log: String,
}

impl Said {
    /// Fails, with the client's log, unless every send was acknowledged.
    pub(crate) fn ensure_no_failure(&self) -> anyhow::Result<()> {
        anyhow::ensure!(self.failed == 0, "{self}; its log ends with: {}", self.log);
        Ok(())
    }
}

impl fmt::Display for Said {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} sends acknowledged and consumed, {} failed after the client's own retries, {} \
             messages came twice, longest send {} ms",
            self.acknowledged, self.failed, self.repeated, self.longest_send_millis
        )
    }
}

/// The Java client at work.
pub(crate) struct Endurance {
    process: Process,
    until: PathBuf,
}

impl Endurance {
    pub(crate) fn start(
        tools: &JavaTools,
        name_servers: &str,
        topic: &str,
        folder: &Path,
    ) -> anyhow::Result<Self> {
        let until = folder.join("enough");
        let mut arguments = vec!["endure", "--namesrv", name_servers, "--topic", topic];
        arguments.extend(["--until", path_text(&until)?]);
        let command = tools.driver(folder, "endurance", &arguments);
        let mut process = Process::start("the Java client", command, &folder.join("client.err"))?;
        process.wait_for_line(START, "first line", |line| {
            line.contains("started").then_some(())
        })?;
        Ok(Self { process, until })
    }

    /// Ends the producers and waits for the consumer; nothing may be missing.
    pub(crate) fn finish(&mut self) -> anyhow::Result<Said> {
        std::fs::write(&self.until, "")?;
        let said = self.process.wait_for_line(END, "last line", |line| {
            line.contains("acknowledged").then(|| line.to_owned())
        })?;
        let mut said: Said =
            serde_json::from_str(&said).with_context(|| format!("cannot read {said}"))?;
        said.log = self.process.log_tail();
        anyhow::ensure!(
            said.missing.is_empty() && said.acknowledged > 0,
            "{said}; missing: {:?}; its log ends with: {}",
            said.missing,
            said.log
        );
        Ok(said)
    }
}

fn through_failovers(tools: &JavaTools) -> anyhow::Result<String> {
    let mut run = Run::start()?;
    let folder = tempfile::tempdir().context("no temporary folder")?;
    run.group
        .admin_verb(&["topic", "create", TOPIC, "-q", "4"])?;
    let name_servers = run.group.cluster.name_servers();
    let mut client = Endurance::start(tools, &name_servers, TOPIC, folder.path())?;
    let kills = run.kills(KILLS)?;
    run.freeze()?;
    run.switchovers(SWITCHOVERS)?;
    let said = client.finish()?;
    let verdict = run.verdict()?;
    Ok(format!("{said}; {kills}; {verdict}"))
}
