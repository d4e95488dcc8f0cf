//! What switchovers, restarts and kills cost applications, with our servers and with Java's.
//!
//! **Invariant:** each event gets a new cluster and new clients, and one cluster runs at a time. An event
//! that could not be completed is reported as such, never as a figure.

use crate::options::{Options, System};
use crate::results::{Figure, Figures, Row, Series};
use anyhow::Context as _;
use rmq_e2e::java::{JavaTools, start_gateway};
use rmq_e2e::poll::until_done;
use rmq_e2e::process::{End, Process};
use rmq_e2e::server::Server;
use rmq_e2e::suite::fixtures::group::{Processes as _, Role};
use rmq_e2e::suite::fixtures::trio::{CLUSTER, Keys, Setup, Trio};
use rmq_e2e::suite::unnoticed::events::{self, Servers};
use rmq_e2e::suite::unnoticed::{Applications, Endpoints, Ours, now};
use std::time::Duration;

const IN_SYNC: Duration = Duration::from_secs(90);
/// Java refuses pops without its timer wheel, whose flushes use CPU even when it is empty.
pub(crate) const RARE_TIMER_FLUSHES: Keys = &[("timerFlushIntervalMs", "60000")];

pub(crate) const NAMES: [&str; 4] = [
    SWITCHOVER,
    ROLL,
    "gaps: master killed and restarted",
    REPLICA,
];
const SWITCHOVER: &str = "gaps: two switchovers";
const ROLL: &str = "gaps: rolling restart";
/// Java's brokers cannot be told to send all readers to a replica, so this is measured on ours only.
const REPLICA: &str = "gaps: replica with readers killed and restarted";

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let play = |servers: &mut dyn Servers, load: &mut Applications| match name {
        SWITCHOVER => events::switch_over_twice(servers, load),
        ROLL => events::roll(servers, load),
        _ => events::kill_master(servers, load),
    };
    let mut row = Row::new(name, Vec::new());
    for system in [System::Ours, System::Java] {
        if !options.wants(system) || (system, name) == (System::Java, REPLICA) {
            continue;
        }
        let runs = (0..options.rounds).map(|_| match (system, name) {
            (System::Java, _) => {
                let setup = Setup::of(RARE_TIMER_FLUSHES);
                let started = Cluster::start(system, &setup, Applications::start)?;
                run(started, |java, load| play(java, load))
            }
            (_, REPLICA) => run(Ours::start()?, Ours::kill_read_replica),
            _ => run(Ours::start()?, |ours, load| play(ours, load)),
        });
        match runs.collect::<anyhow::Result<_>>() {
            Ok(runs) => row.series.push(Series::new(system.name(), runs)),
            Err(error) if system == System::Java => {
                eprintln!("Java: {error:#}");
                row.notes.push(format!("Java: did not complete `{name}`"));
            }
            Err(error) => return Err(error),
        }
    }
    row.require_no_failures(System::Ours.name());
    Ok(row)
}

/// The times are those of the worst client. A lost or overtaken message is a failure.
fn run<S>(
    (mut servers, mut load): (S, Applications),
    play: impl FnOnce(&mut S, &mut Applications) -> anyhow::Result<()>,
) -> anyhow::Result<Figures> {
    play(&mut servers, &mut load)?;
    let report = load.finish()?.pop().context("the event was not recorded")?;
    load.discard_logs()?;
    eprintln!("{report}");
    let clients = || report.clients.iter();
    let pause = clients().map(|it| it.send_pause_millis).max();
    let gap = clients().map(|it| it.consumer_gap_millis).max();
    let has_failed = report.nothing_lost_or_reordered().is_err();
    Ok(Figures::from([
        (Figure::PauseMillis, pause.unwrap_or(0) as f64),
        (Figure::GapMillis, gap.unwrap_or(0) as f64),
        (
            Figure::FailedSends,
            clients().map(|it| it.failed as f64).sum(),
        ),
        (Figure::Failures, f64::from(has_failed)),
    ]))
}

/// A group of three in controller mode, and a proxy of the same system.
pub(crate) struct Cluster {
    _proxy: Process,
    pub(crate) trio: Trio,
}

impl Cluster {
    pub(crate) fn start(
        system: System,
        setup: &Setup,
        start_clients: impl FnOnce(&Endpoints) -> anyhow::Result<Applications>,
    ) -> anyhow::Result<(Self, Applications)> {
        // The load is light, and six JVMs with the optimising compiler would saturate a small host.
        let java = (system == System::Java).then(JavaTools::prepare_with_proxy);
        let java = java.transpose()?;
        let trio = Trio::start_with(java.as_ref(), setup)?;
        Applications::create_topics(|arguments| trio.group.admin_verb(arguments).map(drop))?;
        let nodes = &trio.group.cluster;
        let name_servers = nodes.addresses(Role::NameServer).join(";");
        let (process, proxy) = if let Some(tools) = &java {
            start_gateway(tools, nodes.folder.path(), &name_servers, CLUSTER)?
        } else {
            let proxy = Server::proxy(nodes.folder.path(), &name_servers, &[])?;
            (proxy.process, proxy.address)
        };
        let mut load = start_clients(&Endpoints {
            name_servers,
            proxy,
            network_of: None,
        })?;
        // A Java replica copies topics, groups and request modes from its master every ten seconds.
        std::thread::park_timeout(Duration::from_secs(11));
        trio.await_whole()?;
        load.await_flow()?;
        let cluster = Self {
            _proxy: process.disposable(),
            trio,
        };
        Ok((cluster, load))
    }
}

impl Servers for Cluster {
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
