//! `rmq-e2e compare-gaps`: what the events cost applications, with our servers and with Java's.
//!
//! **Invariant:** each event gets a new cluster and new clients, and one cluster runs at a time. An event
//! that could not be completed is reported as such, never as a figure.

use super::applications::{Applications, Endpoints};
use super::events::{self, Servers};
use super::figures::EventReport;
use super::journal::now;
use super::ours::{Ours, REPLICA_KILLED};
use crate::java::{JavaTools, start_gateway};
use crate::poll::until_done;
use crate::process::{End, Process};
use crate::suite::fixtures::group::{Processes as _, Role};
use crate::suite::fixtures::trio::{CLUSTER, Keys, Trio};
use serde::Serialize;
use std::io::Write as _;
use std::time::Duration;

const IN_SYNC: Duration = Duration::from_secs(90);
/// Java refuses pops without its timer wheel, whose flushes use CPU even when it is empty.
const RARE_TIMER_FLUSHES: Keys = &[("timerFlushIntervalMs", "60000")];

/// Options of `rmq-e2e compare-gaps`.
#[derive(Debug, clap::Args)]
pub struct GapsOptions {
    /// Only events whose names contain this: switchover, master, rolling, replica
    #[arg(long)]
    only: Option<String>,
    /// Only these servers [default: both]
    #[arg(long, value_enum)]
    servers: Option<Side>,
    /// Tables for people, or one JSON line per event and side
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
enum Side {
    Ours,
    Java,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Table,
    Json,
}

type Play = fn(&mut dyn Servers, &mut Applications) -> anyhow::Result<()>;

/// Java's brokers cannot be told to send all readers to a replica, so that event is measured on ours only.
const SHARED_EVENTS: [(&str, Play); 3] = [
    (events::SWITCHOVER, events::switch_over_twice),
    (events::ROLL, events::roll),
    (events::MASTER_KILLED, events::kill_master),
];

/// Measures and prints each event. Returns whether every event on our servers was completed without loss.
pub fn compare_gaps(options: &GapsOptions) -> anyhow::Result<bool> {
    let is_chosen = |side, event: &str| {
        options.servers.is_none_or(|only| only == side)
            && options
                .only
                .as_ref()
                .is_none_or(|part| event.contains(part))
    };
    let (mut measured, mut sound) = (false, true);
    let mut show = |side, event, found: anyhow::Result<EventReport>| {
        let is_sound = |report: &EventReport| report.nothing_lost_or_reordered().is_ok();
        sound &= side == Side::Java || found.as_ref().is_ok_and(is_sound);
        measured = true;
        print(options.output, side, event, &found)
    };
    for (event, play) in SHARED_EVENTS {
        if is_chosen(Side::Ours, event) {
            let found = measure(Ours::start(), |ours, load| play(ours, load));
            show(Side::Ours, event, found)?;
        }
        if is_chosen(Side::Java, event) {
            let found = measure(Java::start(), |java, load| play(java, load));
            show(Side::Java, event, found)?;
        }
    }
    if is_chosen(Side::Ours, REPLICA_KILLED) {
        let found = measure(Ours::start(), Ours::kill_read_replica);
        show(Side::Ours, REPLICA_KILLED, found)?;
    }
    anyhow::ensure!(measured, "--only and --servers match no event");
    Ok(sound)
}

fn measure<S>(
    started: anyhow::Result<(S, Applications)>,
    play: impl FnOnce(&mut S, &mut Applications) -> anyhow::Result<()>,
) -> anyhow::Result<EventReport> {
    let (mut servers, mut load) = started?;
    play(&mut servers, &mut load)?;
    let report = load.finish()?.pop();
    load.discard_logs()?;
    report.ok_or_else(|| anyhow::anyhow!("the event was not recorded"))
}

fn print(
    output: Output,
    side: Side,
    event: &str,
    found: &anyhow::Result<EventReport>,
) -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    match (output, found) {
        (Output::Table, Ok(report)) => writeln!(out, "{side:?}: {report}\n")?,
        (Output::Table, Err(error)) => writeln!(out, "{side:?}: {event} failed: {error:#}\n")?,
        (Output::Json, _) => {
            let line = serde_json::json!({
                "servers": side,
                "event": event,
                "clients": found.as_ref().ok().map(|report| &report.clients),
                "error": found.as_ref().err().map(|error| format!("{error:#}")),
            });
            writeln!(out, "{line}")?;
        }
    }
    Ok(())
}

/// Apache's servers in controller mode with their default replication settings, and their proxy.
struct Java {
    _proxy: Process,
    trio: Trio,
}

impl Java {
    fn start() -> anyhow::Result<(Self, Applications)> {
        // The load is light, and six JVMs with the optimising compiler would saturate a small host.
        let tools = JavaTools::prepare_with_proxy()?;
        let trio = Trio::start(Some(&tools), RARE_TIMER_FLUSHES)?;
        Applications::create_topics(|arguments| trio.group.admin_verb(arguments).map(drop))?;
        let nodes = &trio.group.cluster;
        let name_servers = nodes.addresses(Role::NameServer).join(";");
        let (process, proxy) = start_gateway(&tools, nodes.folder.path(), &name_servers, CLUSTER)?;
        let mut load = Applications::start(&Endpoints {
            name_servers,
            proxy,
            network_of: None,
        })?;
        // A Java replica copies topics, groups and request modes from its master every ten seconds.
        std::thread::park_timeout(Duration::from_secs(11));
        trio.await_whole()?;
        load.await_flow()?;
        let java = Self {
            _proxy: process.disposable(),
            trio,
        };
        Ok((java, load))
    }
}

impl Servers for Java {
    fn members(&self) -> Vec<String> {
        self.trio.group.cluster.addresses(Role::Broker)
    }

    fn master(&self) -> anyhow::Result<String> {
        self.trio.master()
    }

    /// Any replica in sync will do: a Java replica may stay out for good after a change of master.
    fn switch_over(&mut self, _preferred: &str) -> anyhow::Result<()> {
        until_done(IN_SYNC, "a switchover", || self.trio.switch_over())
    }

    fn restart(&mut self, member: &str, how: End) -> anyhow::Result<u64> {
        let nodes = &mut self.trio.group.cluster;
        nodes.end(member, how)?;
        let started = now();
        nodes.start(&[member])?;
        self.trio.await_whole()?;
        Ok(started)
    }
}
