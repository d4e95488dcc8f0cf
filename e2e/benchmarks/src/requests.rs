//! The common requests beside release 0.4.0, and a proxy with traces beside one without.
//!
//! **Invariant:** both sides get the same load from the current build, in many short turns whose order alternates, so
//! that the host's drift falls on both. A load that writes gets new servers for each turn, which bounds their log.

use crate::Options;
use crate::results::{EARLIER, Figure, Figures, OURS, Row};
use crate::turns::{CACHED_MESSAGES, Turns, Window, bench, fill};
use anyhow::Context as _;
use rmq_e2e::cluster::{Cluster, manifest, program};
use rmq_e2e::suite::delivery_baseline_binary;
use rmq_e2e::suite::fixtures::group::http_get;
use std::path::PathBuf;
use std::time::Duration;

const TRACED: &str = "with traces";
/// Turns of each side for each of `--rounds`.
const TURNS_PER_ROUND: u32 = 3;
const WARMUP_MAX: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reference {
    Release,
    Untraced,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Store {
    Grows,
    Filled,
    Unused,
}

pub(crate) struct Request {
    pub(crate) name: &'static str,
    /// The arguments of `rocketmq bench`.
    load: &'static str,
    store: Store,
    reference: Reference,
}

const fn request(name: &'static str, load: &'static str, store: Store) -> Request {
    Request {
        name,
        load,
        store,
        reference: Reference::Release,
    }
}

const GRPC_SEND: &str = "grpc --part=send -c1 -w64";
const GRPC_RECEIVE: &str = "grpc --part=receive -c1 -w64 --topic=bench";

#[rustfmt::skip]
pub(crate) const REQUESTS: &[Request] = &[
    request("requests: single sends of 1 KiB", "send", Store::Grows),
    request("requests: batches of 16 × 1 KiB", "send -b16", Store::Grows),
    request("requests: pulls of 32 × 1 KiB", "pull -c8 --fill=0", Store::Filled),
    request("requests: pops of 32 × 1 KiB, ack each", "pop -c8 -w32 --fill=0", Store::Filled),
    request("requests: heartbeats", "heartbeat -c8 -w8", Store::Unused),
    request("requests: gRPC sends of 1 KiB", GRPC_SEND, Store::Grows),
    request("requests: gRPC receives, ack each", GRPC_RECEIVE, Store::Filled),
    request("requests: traces of gRPC sends", GRPC_SEND, Store::Grows).traced(),
    request("requests: traces of gRPC receives and acks", GRPC_RECEIVE, Store::Filled).traced(),
];

/// One of the two contenders.
struct Side {
    binary: PathBuf,
    is_traced: bool,
    running: Option<Cluster>,
}

impl Request {
    const fn traced(self) -> Self {
        Self {
            reference: Reference::Untraced,
            ..self
        }
    }

    fn measure(&self, options: &Options) -> anyhow::Result<Row> {
        let is_traced = self.reference == Reference::Untraced;
        let side = |binary, is_traced| Side {
            binary,
            is_traced,
            running: None,
        };
        let mut measured = side(program()?, is_traced);
        let (names, goal, binary) = match self.reference {
            Reference::Release => (
                [OURS, EARLIER],
                Figure::MessagesPerSecond.goal(0.97),
                delivery_baseline_binary()?,
            ),
            Reference::Untraced => (
                [TRACED, OURS],
                Figure::CpuMicrosPerMessage.goal(1.25),
                program()?,
            ),
        };
        let mut reference = side(binary, false);
        let window = Window {
            warmup: options.warmup.min(WARMUP_MAX),
            ..options.window()
        };
        let rounds = options.rounds * TURNS_PER_ROUND;
        let turns = Turns { rounds, window };
        let run = |name: &str| {
            if name == names[0] {
                self.turn(&mut measured, window)
            } else {
                self.turn(&mut reference, window)
            }
        };
        let series = match self.store {
            Store::Grows => turns.take_backed(&names, run),
            Store::Filled | Store::Unused => turns.take(&names, run),
        };
        let mut row = Row::new(self.name, series?);
        row.compare(names[0], names[1], &[goal]);
        row.require_no_failures(names[1]);
        Ok(row)
    }

    fn turn(&self, side: &mut Side, window: Window) -> anyhow::Result<Figures> {
        let running = side.running.take();
        let cluster = running.map_or_else(|| self.start(side), Ok)?;
        let report = if self.load.starts_with("grpc") {
            let load = format!("{} --broker={}", self.load, cluster.broker());
            bench(cluster.gateway(), &load, window)?
        } else {
            bench(cluster.broker(), self.load, window)?
        };
        if side.is_traced {
            require_traces(&cluster, report.acknowledged)?;
        }
        side.running = (self.store != Store::Grows).then_some(cluster);
        Ok(report.figures())
    }

    fn start(&self, side: &Side) -> anyhow::Result<Cluster> {
        let traces = if side.is_traced {
            ", traceOn: true"
        } else {
            ""
        };
        let fields = format!(
            "brokers: {{groups: 1, replicasPerGroup: 0, flush: Async}}, proxy: {{replicas: 1{traces}}}"
        );
        let cluster = Cluster::builder(manifest::cluster("requests", &fields))
            .binary(&side.binary)
            .start()?;
        if self.store == Store::Filled {
            fill(cluster.broker(), "", CACHED_MESSAGES)?;
        }
        Ok(cluster)
    }
}

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let request = REQUESTS.iter().find(|it| it.name == name);
    request.context("no such request")?.measure(options)
}

/// A proxy that drops its traces would look cheap.
fn require_traces(cluster: &Cluster, messages: f64) -> anyhow::Result<()> {
    let proxy = cluster.report().proxies.first().context("no proxy")?;
    rmq_e2e::until(Duration::from_mins(1), "the traces of all messages", || {
        let page = http_get(&proxy.metrics, "/metrics")?;
        let sum = |name| {
            let lines = page.lines().filter(|line| line.starts_with(name));
            let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
            values.sum::<f64>()
        };
        let dropped = sum("rocketmq_proxy_traces_dropped_total");
        anyhow::ensure!(dropped < 1.0, "the proxy dropped {dropped} trace records");
        Ok(sum("rocketmq_proxy_traces_written_total") >= messages)
    })
}
