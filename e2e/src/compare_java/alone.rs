//! A broker with its NameServer and nothing beside them, for rows that need a fresh one or end it.
//!
//! **Invariant:** both sides are started from the same `broker.conf`, each by its own main program, and
//! count as started when they have accepted a send.

use super::cgroup::Container;
use super::row::{JAVA, OURS, Row};
use super::turns::bench_reports;
use crate::cluster::program;
use crate::java::{self, JavaTools, path_text};
use crate::poll::until_every;
use crate::ports;
use crate::process::{End, Process};
use crate::requests::send_header;
use anyhow::Context as _;
use rmq_net::{Client, ClientOptions, ClientSecurity};
use rmq_protocol::header::SendMessageV2;
use rmq_protocol::message::OffsetId;
use rmq_protocol::remoting::{self, request_code, response_code};
use serde::{Deserialize, de::DeserializeOwned};
use std::fmt::Display;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

const START: Duration = Duration::from_mins(5);
/// Between two sends to a broker that starts.
const AGAIN: Duration = Duration::from_millis(10);
const ANSWER: Duration = Duration::from_secs(30);

/// Whose broker.
#[derive(Clone, Copy, Debug)]
pub(super) enum Side<'a> {
    Ours,
    /// Another build of ours.
    Binary(&'a Path),
    Java(&'a JavaTools),
}

/// What a row found of one side.
pub(super) trait Found: Display {
    fn is_ahead_of(&self, other: &Self) -> bool;
}

/// Measures ours, then Java's.
pub(super) fn in_turn<T: Found>(
    name: &str,
    measure: impl Fn(&mut Alone<'_>) -> anyhow::Result<T>,
) -> anyhow::Result<Row> {
    let tools = JavaTools::prepare_for_measurements()?;
    let run = |side| -> anyhow::Result<T> {
        let mut alone = Alone::start(side)?;
        measure(&mut alone).with_context(|| format!("its log: {}", alone.broker.log_tail()))
    };
    let ours = run(Side::Ours).context(OURS)?;
    let java = run(Side::Java(&tools)).with_context(|| format!("{OURS}: {ours}; {JAVA}"))?;
    let mut row = Row::new(name, Vec::new());
    row.notes = vec![format!("{OURS}: {ours}"), format!("{JAVA}: {java}")];
    if !ours.is_ahead_of(&java) {
        row.missed.push("not ahead of Java".to_owned());
    }
    Ok(row)
}

/// What `rocketmq bench` says of one run.
#[derive(Debug, Deserialize)]
pub(super) struct Run {
    pub(super) rate: f64,
    /// Failures by response code.
    pub(super) errors: std::collections::BTreeMap<String, u64>,
}

/// See the module.
#[derive(Debug)]
pub(super) struct Alone<'a> {
    pub(super) side: Side<'a>,
    pub(super) address: String,
    pub(super) runtime: Runtime,
    security: ClientSecurity,
    broker: Process,
    _name_server: Process,
    // Dropped last: the servers write into it.
    folder: tempfile::TempDir,
}

impl<'a> Alone<'a> {
    pub(super) fn start(side: Side<'a>) -> anyhow::Result<Self> {
        Self::start_with(side, &[], ClientSecurity::default())
    }

    /// Starts one with more lines of `broker.conf`, and with the credentials that a send then needs.
    pub(super) fn start_with(
        side: Side<'a>,
        keys: &[(&str, String)],
        security: ClientSecurity,
    ) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir().context("no temporary folder")?;
        let (name_server, its_address) = match side {
            Side::Ours | Side::Binary(_) => our_name_server(folder.path())?,
            Side::Java(tools) => java::start_name_server(tools, folder.path())?,
        };
        let (port, store) = (ports::free()?, folder.path().join("store"));
        let own = [
            ("brokerName", "alone".to_owned()),
            ("namesrvAddr", its_address),
        ];
        let conf = java::broker_conf(port, &store, &[&own[..], keys].concat());
        std::fs::write(folder.path().join("broker.conf"), conf)?;
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let alone = Self {
            side,
            address: format!("127.0.0.1:{port}"),
            runtime: runtime.enable_all().build()?,
            security,
            broker: launch(side, folder.path(), None)?,
            _name_server: name_server,
            folder,
        };
        alone.log_end()?;
        Ok(alone)
    }

    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Sends until a message is accepted; answers where it stands in the log.
    pub(super) fn log_end(&self) -> anyhow::Result<u64> {
        let mut last = Err(anyhow::anyhow!("not tried"));
        let waited = until_every(AGAIN, START, "an accepted send", || {
            last = self.send_one();
            Ok(last.is_ok())
        });
        last.with_context(|| format!("{waited:?}; its log: {}", self.broker.log_tail()))
    }

    /// Fails unless the response is a success.
    pub(super) fn call(&self, request: remoting::Command) -> anyhow::Result<remoting::Command> {
        let answer = self.runtime.block_on(async {
            let client = Client::new(ClientOptions {
                security: self.security.clone(),
                ..ClientOptions::default()
            });
            client.call(&self.address, request, ANSWER).await
        })?;
        let (code, remark) = (answer.code, &answer.remark);
        anyhow::ensure!(code == response_code::SUCCESS, "code {code}: {remark:?}");
        Ok(answer)
    }

    fn send_one(&self) -> anyhow::Result<u64> {
        let answer = self.call(send("probe", 0))?;
        let id = answer.ext.get("msgId").context("an answer without msgId")?;
        Ok(OffsetId::parse(id)?.offset.try_into()?)
    }

    /// Kills the broker and starts it again; answers the time from that start to an accepted send, and where
    /// the message stands in the log.
    pub(super) fn kill_and_start(&mut self) -> anyhow::Result<(Duration, u64)> {
        self.broker.end(End::Kill)?;
        let begun = Instant::now();
        self.broker = launch(self.side, self.folder.path(), None)?;
        let end = self.log_end()?;
        Ok((begun.elapsed(), end))
    }

    /// `rocketmq bench VERB` at this broker.
    pub(super) fn bench(&self, verb: &str, arguments: &[&str]) -> anyhow::Result<Run> {
        self.bench_reports(verb, arguments)?
            .pop()
            .context("bench printed no report")
    }

    /// The same with all of its reports.
    pub(super) fn bench_reports<T: DeserializeOwned>(
        &self,
        verb: &str,
        arguments: &[&str],
    ) -> anyhow::Result<Vec<T>> {
        bench_reports(&self.address, &[&[verb], arguments].concat())
    }

    /// What the broker's process has used so far.
    pub(super) fn usage(&self) -> anyhow::Result<Usage> {
        Usage::of(self.pid())
    }

    pub(super) fn pid(&self) -> u32 {
        self.broker.pid()
    }

    /// Stops the broker in order, passes its store to `meanwhile`, and starts it again.
    pub(super) fn restart(
        &mut self,
        limit: Option<&Container>,
        meanwhile: impl FnOnce(&Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.broker.end(End::Orderly)?;
        meanwhile(&self.folder().join("store"))?;
        self.broker = launch(self.side, self.folder(), limit)?;
        self.log_end().map(drop)
    }
}

fn our_name_server(folder: &Path) -> anyhow::Result<(Process, String)> {
    let address = format!("127.0.0.1:{}", ports::free()?);
    let mut command = Command::new(program()?);
    command
        .args(["namesrv", "--ready-line", "--listen", &address])
        .args(["--http", "127.0.0.1:0", "--data"])
        .arg(folder.join("namesrv"));
    let mut process = Process::start("our NameServer", command, &folder.join("namesrv.err"))?;
    process.wait_for_line(START, "ready line", |_| Some(()))?;
    Ok((process.disposable(), address))
}

/// Starts a broker and waits for nothing.
fn launch(side: Side<'_>, folder: &Path, limit: Option<&Container>) -> anyhow::Result<Process> {
    let ours = |binary: &Path| {
        let mut command = Command::new(binary);
        command.args(["broker", "--http", "127.0.0.1:0"]);
        command
    };
    let mut command = match side {
        Side::Ours => ours(&program()?),
        Side::Binary(binary) => ours(binary),
        // Not the tests' driver, whose client would be counted with the broker.
        Side::Java(tools) => {
            let main = "org.apache.rocketmq.broker.BrokerStartup";
            tools.program(folder, "broker", main, &[])
        }
    };
    command.args(["-c", path_text(&folder.join("broker.conf"))?]);
    if let Some(limit) = limit {
        command = limit.confine(&command);
    }
    Ok(Process::start("broker", command, &folder.join("broker.err"))?.disposable())
}

/// A send of one byte, which may make its topic.
pub(super) fn send(topic: &str, queue_id: i32) -> remoting::Command {
    let header = SendMessageV2 {
        default_topic_queue_nums: 1,
        properties: None,
        ..send_header(topic, queue_id)
    };
    let command = remoting::Command::request(request_code::SEND_MESSAGE_V2);
    command.with_header(&header).with_body("x")
}

/// The middle one, or the mean of the middle two.
pub(super) fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let at = |index: usize| sorted.get(index).copied().unwrap_or(f64::NAN);
    f64::midpoint(at(sorted.len().saturating_sub(1) / 2), at(sorted.len() / 2))
}

/// Processor time and memory of a process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Usage {
    pub(super) cpu_seconds: f64,
    pub(super) resident_mib: f64,
    /// The part of it that no file stands behind.
    pub(super) anonymous_mib: f64,
}

impl Usage {
    pub(super) fn of(pid: u32) -> anyhow::Result<Self> {
        let read = |file| std::fs::read_to_string(format!("/proc/{pid}/{file}"));
        Self::parse(&read("stat")?, &read("status")?).context("the server has ended")
    }

    /// Fields 14 and 15 of `/proc/PID/stat` count hundredths of a second.
    pub(super) fn parse_cpu_seconds(stat: &str) -> Option<f64> {
        let fields = stat.rsplit_once(')')?.1.split_ascii_whitespace();
        let ticks = fields.skip(11).take(2).map(|it| it.parse::<f64>().ok());
        Some(ticks.sum::<Option<f64>>()? / 100.0)
    }

    /// Of `/proc/PID/stat` and `/proc/PID/status`.
    fn parse(stat: &str, status: &str) -> Option<Self> {
        let mib = |key: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(key))?;
            Some(line.split_ascii_whitespace().next()?.parse::<f64>().ok()? / 1024.0)
        };
        Some(Self {
            cpu_seconds: Self::parse_cpu_seconds(stat)?,
            resident_mib: mib("VmRSS:")?,
            anonymous_mib: mib("RssAnon:")?,
        })
    }

    pub(super) fn memory(&self) -> String {
        let (resident, anonymous) = (self.resident_mib, self.anonymous_mib);
        format!("{resident:.0} MiB resident, {anonymous:.0} of them anonymous")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_read_of_a_process_that_lives_and_of_no_other() {
        let stat = "7 (a (b) c) S 1 7 7 0 -1 4194304 1 0 0 0 125 25 9 9 20 0 9 0 1 2 3";
        let usage = Usage {
            cpu_seconds: 1.5,
            resident_mib: 3.0,
            anonymous_mib: 1.0,
        };
        let status = "VmRSS:\t 3072 kB\nRssAnon:\t 1024 kB\n";
        assert_eq!(Usage::parse(stat, status), Some(usage));
        assert_eq!(Usage::parse(stat, "State:\tZ (zombie)\n"), None);
    }

    #[test]
    fn the_median_of_an_even_number_lies_between_the_middle_two() {
        let medians = [median(&[10.0, 1.0, 2.0]), median(&[10.0, 1.0, 4.0, 2.0])];
        assert_eq!(format!("{medians:?}"), "[2.0, 3.0]");
    }
}
