//! How long applications wait when a master is moved, is killed or loses its disk, with our servers and with Java's,
//! and when its node freezes on Kubernetes.
//!
//! **Invariant:** both have the recommended settings, and meet the same faults under the same default clients.

mod cluster;

use crate::compare;
use crate::options::Options;
use crate::results::{Figure, Figures, OURS, Row, Series};
use crate::systems::{self, System};
use cluster::Cluster;
use rmq_e2e::suite::durability::{build_preload, hang_volume};
use rmq_e2e::suite::fixtures::trio::Setup;
use rmq_e2e::suite::unnoticed::Applications;
use rmq_e2e::suite::unnoticed::events::ROUTE_REFRESH;
use rmq_e2e::suite::unnoticed::figures::EventReport;
use std::time::Duration;

/// One for each protocol, with its name in the table.
const CLIENTS: [(&str, &str); 2] = [("java5-plain", "remoting"), ("grpc-plain", "gRPC")];
const SWITCHOVER: &str = "switchover";
const KILL: &str = "master killed";
const HUNG_DISK: &str = "master's disk hangs for 45 s";
pub(crate) const FROZEN_NODE: &str = "waits: frozen node on Kubernetes";
/// Longer than an election and a refresh of the routes.
const HANGS_FOR: Duration = Duration::from_secs(45);

pub(crate) fn measure(options: &Options) -> anyhow::Result<Vec<Row>> {
    let names = [SWITCHOVER, KILL, HUNG_DISK]
        .map(|event| CLIENTS.map(|(_, client)| format!("{event}, {client}")));
    let systems = options.systems(&[System::Ours, System::Java], &[]);
    let turn = |index: usize| run(systems[index]);
    let mut rows = compare::rows(
        &names.concat(),
        &systems::names(&systems),
        options.rounds(),
        turn,
    )?;
    for row in &mut rows {
        row.show_all_ratios();
        row.judge(OURS, &[]);
    }
    Ok(rows)
}

/// The node also has the leading operator. Only this project's operator is measured.
pub(crate) fn frozen_node(options: &Options) -> anyhow::Result<Vec<Row>> {
    if !options.wants(System::Ours) {
        return Ok(Vec::new());
    }
    let reports = rmq_e2e::frozen_node_reports(options.rounds())?;
    let runs: Vec<Vec<Figures>> = reports.iter().map(|it| figures(it).collect()).collect();
    let mut rows = Vec::new();
    for (index, (_, client)) in CLIENTS.into_iter().enumerate() {
        let own = runs.iter().map(|run| run[index].clone());
        let series = Series::new(OURS, own.collect());
        let name = format!("Kubernetes node of the master and the operator freezes, {client}");
        let mut row = Row::new(&name, vec![series]);
        row.judge(OURS, &[]);
        rows.push(row);
    }
    Ok(rows)
}

/// The figures of each event and client, in the order of the rows.
fn run(system: System) -> anyhow::Result<Vec<Figures>> {
    let folder = tempfile::tempdir()?;
    let recommended = [
        ("flushDiskType", "SYNC_FLUSH"),
        ("inSyncReplicas", "2"),
        ("minInSyncReplicas", "2"),
    ];
    let own = match system {
        // Java refuses pops without its timer wheel, whose flushes use CPU even when it is empty.
        System::Java => [("timerFlushIntervalMs", "60000")],
        _ => [("serverSelectorThreads", "4")],
    };
    let setup =
        Setup::of(&[&recommended[..], &own].concat()).preloading(build_preload(folder.path())?);
    let (mut cluster, mut load) = Cluster::start(system, &setup, |endpoints| {
        Applications::start_on(&CLIENTS.map(|(topic, _)| topic), endpoints)
    })?;
    load.through(SWITCHOVER, ROUTE_REFRESH, || {
        cluster.trio.switch_over().map(|()| None)
    })?;
    load.through(KILL, ROUTE_REFRESH, || cluster.kill_master().map(Some))?;
    load.through(HUNG_DISK, Duration::ZERO, || {
        let volume = cluster.trio.group.cluster.data_of(&cluster.trio.master()?);
        hang_volume(&volume, HANGS_FOR).map(|()| None)
    })?;
    let reports = load.finish()?;
    load.discard_logs()?;
    Ok(reports.iter().flat_map(figures).collect())
}

/// An acknowledged message that was never delivered is a failure.
fn figures(report: &EventReport) -> impl Iterator<Item = Figures> {
    eprintln!("{report}");
    report.clients.iter().map(|client| {
        Figures::from([
            (Figure::PauseMillis, client.send_pause_millis as f64),
            (Figure::GapMillis, client.consumer_gap_millis as f64),
            (Figure::FailedSends, client.failed as f64),
            (Figure::Failures, client.lost as f64),
        ])
    })
}
