//! The long run: the production example under official clients, for any length of time.
//!
//! | file | what it owns |
//! |---|---|
//! | `schedule` | the stages of a run, and its clock |
//! | `site` | the cluster, its administrator and its retention |
//! | `streams`, `traffic`, `ledger` | the kinds of messages, their clients, and what became of each message |
//! | `faults` | the rolling upgrade and the random faults |
//! | `tls` | short-lived certificates and short connections |
//! | `usage`, `growth`, `plot` | what each server uses, whether that levels off, and its picture |
//!
//! **Invariant:** a run passes only if the promise of delivery holds and nothing keeps growing. One that fails keeps
//! the cluster's folder.

mod faults;
mod growth;
mod ledger;
mod plot;
mod schedule;
mod site;
mod streams;
mod tls;
mod traffic;
mod usage;

use super::fixtures::chance::{self, Chance};
use super::fixtures::last_release;
use super::fixtures::launcher::compile_library;
use crate::cluster::{program, project_root};
use anyhow::Context as _;
use faults::Faults;
use growth::{Growth, Measure};
use schedule::{Clock, SHORTEST_JUDGED, Schedule};
use site::{Site, note};
use std::path::{Path, PathBuf};
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;
use traffic::Traffic;

type Play = fn() -> anyhow::Result<String>;

pub(super) const TESTS: &[(&str, Play)] = &[
    (
        "the production example keeps its promise and levels off through an upgrade and faults",
        || play(&LongOptions::short("passing", Duration::from_mins(20)))?.verdict(),
    ),
    (
        "a leak of 1 KiB for each connection fails a short run",
        planted_leak_is_found,
    ),
];

/// The options of `rmq-e2e long`.
#[derive(Clone, Debug, clap::Args)]
pub struct LongOptions {
    /// How long the clients send, such as 20m, 2h or 72h
    #[arg(long, default_value = "2h", value_parser = parse_duration)]
    duration: Duration,
    /// Chooses the faults and the delays of timers
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Start with the tested binary, and not with the last release
    #[arg(long)]
    no_upgrade: bool,
    /// Make every server leak 1 KiB for each connection, so that the run fails
    #[arg(long)]
    plant_leak: bool,
    /// Where the samples and their plots go [default: target/xtask/long]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl LongOptions {
    fn short(name: &str, duration: Duration) -> Self {
        Self {
            duration,
            seed: chance::seed(),
            no_upgrade: false,
            plant_leak: false,
            out: Some(default_folder().join(name)),
        }
    }
}

fn default_folder() -> PathBuf {
    project_root().join("target/xtask/long")
}

fn parse_duration(text: &str) -> anyhow::Result<Duration> {
    let duration = Duration::try_from(text.parse::<jiff::SignedDuration>()?)?;
    anyhow::ensure!(duration.as_secs() >= 60, "a run takes at least 1m");
    Ok(duration)
}

/// Runs `rmq-e2e long`, and returns its figures.
pub fn run_long(options: &LongOptions) -> anyhow::Result<String> {
    play(options)?.verdict()
}

/// A run in which the promise of delivery has held.
struct Ended {
    site: Site,
    figures: String,
    /// None if the run was too short to show any.
    growth: Option<Vec<Growth>>,
}

impl Ended {
    fn verdict(mut self) -> anyhow::Result<String> {
        let lines: Vec<String> = self
            .growth
            .iter()
            .flatten()
            .map(Growth::to_string)
            .collect();
        let kept = self.site.folder().display();
        let figures = self.figures;
        anyhow::ensure!(
            lines.is_empty(),
            "{}\n{figures}\nlogs and data: {kept}",
            lines.join("\n")
        );
        self.site.cluster.discard_data();
        let minutes = SHORTEST_JUDGED.as_secs() / 60;
        Ok(match self.growth {
            Some(_) => format!("nothing keeps growing; {figures}"),
            None => format!("growth was not judged, which needs {minutes} minutes; {figures}"),
        })
    }
}

fn planted_leak_is_found() -> anyhow::Result<String> {
    let mut ended = play(&LongOptions {
        no_upgrade: true,
        plant_leak: true,
        ..LongOptions::short("leaking", SHORTEST_JUDGED)
    })?;
    let growth = ended.growth.iter().flatten();
    let leaks: Vec<&Growth> = growth.filter(|it| it.measure == Measure::Memory).collect();
    let servers = ended.site.servers.len();
    let found = format!("it shows in {} of {servers} servers", leaks.len());
    // A leak in code that all servers share needs only one of them to fail the run, but one alone could be chance.
    anyhow::ensure!(leaks.len() * 2 > servers, "{found}; {}", ended.figures);
    ended.site.cluster.discard_data();
    Ok(found)
}

fn play(options: &LongOptions) -> anyhow::Result<Ended> {
    let out = options.out.clone().unwrap_or_else(default_folder);
    std::fs::create_dir_all(&out).with_context(|| format!("cannot make {}", out.display()))?;
    let out = std::path::absolute(out)?;
    let leak = || compile_library(&out, "leak", include_str!("leak.c"));
    let preload = options.plant_leak.then(leak).transpose()?;
    let first_binary = if options.no_upgrade {
        program()?
    } else {
        last_release::binary()?
    };
    let site = Site::start(&first_binary, preload.as_deref())?;
    let folders = format!(
        "plots: {}; logs and data: {}",
        out.display(),
        site.folder().display()
    );
    note(&format!("seed {}; {folders}", options.seed));
    let Findings { figures, growth } = load(&site, options, &out).context(folders)?;
    Ok(Ended {
        site,
        figures: format!("{figures}; plots: {}", out.join("usage.svg").display()),
        growth,
    })
}

struct Findings {
    figures: String,
    growth: Option<Vec<Growth>>,
}

/// Runs the clients, the faults and the measurements side by side, and then judges them.
fn load(site: &Site, options: &LongOptions, out: &Path) -> anyhow::Result<Findings> {
    let length = options.duration;
    let schedule = Schedule { length };
    let upgrade = (!options.no_upgrade).then(program).transpose()?;
    let prober = &tls::Prober::new(site)?;
    let mut traffic = Traffic::start(site)?;
    let clock = &Clock::start();
    // Certificates are still needed after the load, while the last messages arrive.
    let issuer_clock = Clock::start();
    let mut faults = Faults {
        site,
        clock,
        chance: Chance(options.seed),
    };
    thread::scope(|scope| {
        let renewals = scope.spawn(|| clock.stop_after(|| tls::renew(site, &issuer_clock)));
        let findings = issuer_clock.stop_after(|| {
            let injected =
                scope.spawn(|| clock.stop_after(|| faults.run(schedule, upgrade.as_deref())));
            let usage =
                scope.spawn(|| clock.stop_after(|| usage::record(site, clock, schedule, out)));
            let connect =
                |server| scope.spawn(move || prober.connect_often(server, clock, schedule));
            let connections: Vec<_> = site.servers.iter().map(connect).collect();
            clock.stop_after(|| traffic.run(clock, schedule, options.seed))?;
            let injected = join(injected)?;
            let usage = join(usage)?;
            let connections: usize = connections.into_iter().map(join).sum();
            let from = schedule.end_of_warm_up().max(injected.undisturbed_since);
            let growth = (length >= SHORTEST_JUDGED).then(|| growth_of(&usage, from, length));
            let growth = growth.transpose()?;
            for server in &site.servers {
                prober.check(server)?;
            }
            faults::kill_each(site)?;
            let delivered = traffic.finish()?;
            site.cluster.refuse_panics()?;
            let figures = format!(
                "{delivered}; {} faults, {connections} short connections",
                injected.count
            );
            anyhow::Ok(Findings { figures, growth })
        });
        let renewals = join(renewals)?;
        let mut findings = findings?;
        findings.figures = format!("{}, {renewals} certificates", findings.figures);
        Ok(findings)
    })
}

fn growth_of(
    usage: &[growth::Series],
    from: Duration,
    to: Duration,
) -> anyhow::Result<Vec<Growth>> {
    let mut all = Vec::new();
    for series in usage {
        all.extend(series.growth(from, to)?);
    }
    Ok(all)
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    let ended = thread.join();
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
