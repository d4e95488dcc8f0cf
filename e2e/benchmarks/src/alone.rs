//! A broker with its NameServer and nothing beside them, for rows that need a fresh one or end it.
//!
//! **Invariant:** both sides are started from the same `broker.conf`, each by its own main program, and
//! count as started when they have accepted a send.

use crate::cgroup::Container;
use crate::options::{Options, System};
use crate::results::{Figures, JAVA, OURS, Row, Series};
use crate::row::Goal;
use anyhow::Context as _;
use rmq_e2e::client::{Caller, Receipt};
use rmq_e2e::cluster::program;
use rmq_e2e::java::{self, JavaTools, path_text};
use rmq_e2e::poll::until_every;
use rmq_e2e::ports;
use rmq_e2e::process::{End, Process};
use rmq_e2e::requests::{self, send_header};
use rmq_e2e::server::Server;
use rmq_net::ClientSecurity;
use rmq_protocol::header::SendMessageV2;
use rmq_protocol::remoting;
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
pub(crate) enum Side<'a> {
    Ours,
    /// Another build of ours.
    Binary(&'a Path),
    Java(&'a JavaTools),
}

/// Measures ours and then Java's, as far as they are wanted. `measure` returns the runs of each named row.
pub(crate) fn each_side(
    names: &[&str],
    options: &Options,
    goals: &[Goal],
    mut measure: impl FnMut(Side<'_>) -> anyhow::Result<Vec<Vec<Figures>>>,
) -> anyhow::Result<Vec<Row>> {
    let tools = options
        .wants(System::Java)
        .then(JavaTools::prepare_for_measurements)
        .transpose()?;
    let ours = options.wants(System::Ours).then_some((OURS, Side::Ours));
    let java = tools.as_ref().map(|tools| (JAVA, Side::Java(tools)));
    anyhow::ensure!(
        ours.or(java).is_some(),
        "--systems has neither ours nor java"
    );
    let mut rows: Vec<_> = names.iter().map(|it| Row::new(it, Vec::new())).collect();
    for (name, side) in ours.into_iter().chain(java) {
        for (row, runs) in rows.iter_mut().zip(measure(side).context(name)?) {
            row.series.push(Series::new(name, runs));
            row.compare_if_run(OURS, JAVA, goals);
        }
    }
    Ok(rows)
}

/// The same for one row, with a fresh broker on each side.
pub(crate) fn in_turn(
    name: &str,
    options: &Options,
    goals: &[Goal],
    mut measure: impl FnMut(&mut Alone<'_>) -> anyhow::Result<Vec<Figures>>,
) -> anyhow::Result<Row> {
    let mut rows = each_side(&[name], options, goals, |side| {
        let mut alone = Alone::start(side)?;
        let runs =
            measure(&mut alone).with_context(|| format!("its log: {}", alone.broker.log_tail()))?;
        Ok(vec![runs])
    })?;
    Ok(rows.remove(0))
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Alone<'a> {
    pub(crate) side: Side<'a>,
    pub(crate) address: String,
    pub(crate) runtime: Runtime,
    security: ClientSecurity,
    broker: Process,
    _name_server: Process,
    // Dropped last: the servers write into it.
    folder: tempfile::TempDir,
}

impl<'a> Alone<'a> {
    pub(crate) fn start(side: Side<'a>) -> anyhow::Result<Self> {
        Self::start_with(side, &[], ClientSecurity::default())
    }

    /// Starts one with more lines of `broker.conf`, and with the credentials that a send then needs.
    pub(crate) fn start_with(
        side: Side<'a>,
        keys: &[(&str, String)],
        security: ClientSecurity,
    ) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir().context("no temporary folder")?;
        let (name_server, its_address) = match side {
            Side::Ours | Side::Binary(_) => {
                let server = Server::name_server(folder.path())?;
                (server.process, server.address)
            }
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

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Sends until a message is accepted; answers where it stands in the log.
    pub(crate) fn log_end(&self) -> anyhow::Result<u64> {
        let mut last = Err(anyhow::anyhow!("not tried"));
        let waited = until_every(AGAIN, START, "an accepted send", || {
            last = self.send_one();
            Ok(last.is_ok())
        });
        last.with_context(|| format!("{waited:?}; its log: {}", self.broker.log_tail()))
    }

    /// Fails unless the response is a success.
    pub(crate) fn call(&self, request: remoting::Command) -> anyhow::Result<remoting::Command> {
        let caller = Caller::secured(self.security.clone(), ANSWER);
        self.runtime
            .block_on(async move { caller.ask(&self.address, request).await })
    }

    fn send_one(&self) -> anyhow::Result<u64> {
        let answer = self.call(send("probe", 0))?;
        Ok(Receipt::of(&answer)?.log_offset.try_into()?)
    }

    /// Kills the broker and starts it again; answers the time from that start to an accepted send, and where
    /// the message stands in the log.
    pub(crate) fn kill_and_start(&mut self) -> anyhow::Result<(Duration, u64)> {
        self.broker.end(End::Kill)?;
        let begun = Instant::now();
        self.broker = launch(self.side, self.folder.path(), None)?;
        let end = self.log_end()?;
        Ok((begun.elapsed(), end))
    }

    /// What the broker's process has used so far.
    pub(crate) fn usage(&self) -> anyhow::Result<Usage> {
        Usage::of(self.pid())
    }

    pub(crate) fn pid(&self) -> u32 {
        self.broker.pid()
    }

    /// Stops the broker in order, passes its store to `meanwhile`, and starts it again.
    pub(crate) fn restart(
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
pub(crate) fn send(topic: &str, queue_id: i32) -> remoting::Command {
    let header = SendMessageV2 {
        default_topic_queue_nums: 1,
        properties: None,
        ..send_header(topic, queue_id)
    };
    requests::send(&header, "x")
}

/// Processor time and memory of a process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Usage {
    pub(crate) cpu_seconds: f64,
    pub(crate) resident_mib: f64,
    /// The part of it that no file stands behind.
    pub(crate) anonymous_mib: f64,
}

impl Usage {
    pub(crate) fn of(pid: u32) -> anyhow::Result<Self> {
        let read = |file| std::fs::read_to_string(format!("/proc/{pid}/{file}"));
        Self::parse(&read("stat")?, &read("status")?).context("the server has ended")
    }

    /// Fields 14 and 15 of `/proc/PID/stat` count hundredths of a second.
    pub(crate) fn parse_cpu_seconds(stat: &str) -> Option<f64> {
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
}
