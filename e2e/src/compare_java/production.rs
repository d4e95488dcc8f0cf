//! Four systems as they are run in production: three members, two acknowledgements, TLS and authentication, with
//! producers and consumers of their official clients together.
//!
//! **Invariant:** one system runs at a time, and is started and warmed once. One that fails is reported with the
//! reason, and the others are still measured.

mod curves;
mod kafka;
mod load;
mod nats;
mod results;
mod rocketmq;
mod servers;

use super::row::Row;
use super::{Options, duration};
use anyhow::Context as _;
use load::Load;
use results::{Measured, Results, System};
use servers::Servers;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(super) const UNLIMITED: &str = "production set-up";
pub(super) const LIMITED: &str = "containers of half a core and 256 MiB";
/// Fixed rates end at this share of a system's highest rate, beyond which latency only measures a queue.
const SHARE_MAX: f64 = 0.9;
/// It leaves the compilers a part of the cores.
const WARMUP_RATE: u32 = 10_000;

/// What the rows `production` and `containers` measure.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Production set-up and containers")]
pub(super) struct Plan {
    /// The systems to run, or none; the others are taken from --results
    #[arg(
        long,
        value_enum, num_args = 0..,
        value_delimiter = ',',
        default_value = "java,kafka,nats,ours"
    )]
    systems: Vec<System>,
    /// Fixed rates in messages a second; a system skips those above 90% of its highest rate
    #[arg(
        long, value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..),
        default_value = "2500,5000,7500,10000,12500,15000,20000,25000,30000,40000,50000,65000,80000,100000,130000"
    )]
    rates: Vec<u32>,
    /// How long the producers of RocketMQ and Kafka wait to fill a batch; 0 turns RocketMQ's batching off
    #[arg(long, default_value = "5ms", value_parser = duration)]
    linger: Duration,
    /// Keep each system's measurements in this file, and use those that are there
    #[arg(long, value_name = "FILE.json")]
    results: Option<PathBuf>,
    /// Plot the end-to-end p99 of the production set-up against the rate
    #[arg(long, value_name = "FILE.svg")]
    pub(super) latency_plot: Option<PathBuf>,
}

/// Results by set-up.
type Saved = BTreeMap<String, Results>;

pub(super) fn measure(name: &str, options: &Options) -> anyhow::Result<Vec<Row>> {
    let (plan, is_limited) = (&options.production, name == LIMITED);
    let mut saved = plan.results.as_deref().map_or(Ok(Saved::new()), read)?;
    // Results with other batches must not be compared.
    let key = format!("{name}, linger of {} ms", plan.linger.as_millis());
    for &system in &plan.systems {
        let mut measured = Measured::default();
        let mut servers = Servers::new(is_limited)?;
        if let Err(error) = run(system, &mut servers, options, &mut measured) {
            let failure = servers.explain(&error);
            eprintln!("{}: {failure}", system.name());
            measured.failure = Some(failure);
        }
        let results = saved.entry(key.clone()).or_default();
        results.0.insert(system, measured);
        if let Some(path) = &plan.results {
            write(path, &serde_json::to_string_pretty(&saved)?)?;
        }
    }
    let results = saved.remove(&key).unwrap_or_default();
    if let (Some(path), false) = (&plan.latency_plot, is_limited) {
        write(path, &curves::draw(&results))?;
    }
    Ok(results.rows(name, &plan.rates, is_limited))
}

fn run(
    system: System,
    servers: &mut Servers,
    options: &Options,
    measured: &mut Measured,
) -> anyhow::Result<()> {
    let plan = &options.production;
    eprintln!("{}: starting", system.name());
    let (client, group) = match system {
        System::Kafka => (kafka::start(servers)?, None),
        System::Nats => (nats::start(servers)?, None),
        System::Ours | System::Java => {
            let (client, group) = rocketmq::start(servers, system == System::Java)?;
            (client, Some(group))
        }
    };
    let epoch = || group.as_ref().map(rocketmq::Group::epoch).transpose();
    let first_epoch = epoch()?;
    let mut load = Load::start(system.name(), servers, client, plan.linger)?;
    let fastest = plan.rates.iter().copied().max().unwrap_or(WARMUP_RATE);
    let unsettled = load.warm_up(fastest.min(WARMUP_RATE), options.jvm_warmup * 2)?;
    measured.notes.extend(unsettled);
    measured.highest = load.measure(None, options.turns())?;
    let limit = measured.highest_rate().unwrap_or(0.0) * SHARE_MAX;
    anyhow::ensure!(limit > 0.0, "no message was acknowledged and consumed");
    for &rate in plan.rates.iter().filter(|it| f64::from(**it) <= limit) {
        let runs = load.measure(Some(rate), options.turns())?;
        measured.fixed.insert(rate, runs);
    }
    measured.elections = epoch()?.zip(first_epoch).map(|(last, first)| last - first);
    measured.throttled_periods = servers.throttled_periods();
    Ok(())
}

fn read(path: &Path) -> anyhow::Result<Saved> {
    if !path.exists() {
        return Ok(Saved::new());
    }
    serde_json::from_slice(&std::fs::read(path)?)
        .with_context(|| format!("{} does not hold results; name a new file", path.display()))
}

fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}
