//! One system under steady load: its warm-up, its turns, and what they cost its servers.
//!
//! **Invariant:** the cost of a run is the CPU time of all servers from its first request to its last response, without
//! that of JIT compilers, which a server that has run for hours no longer needs.

use super::{Load, Shape};
use crate::generator::{CACHED_MESSAGES, Report, Window, bench, fill};
use crate::host::calls::Counter;
use crate::host::usage::{Reading, Thread};
use crate::host::{backed, let_pass, require_space};
use crate::options::{Options, Rate};
use crate::results::{Figure, Figures, Row};
use crate::systems::{Deployment, Setup, System, Trimmer};
use anyhow::Context as _;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const WARM_UP_STEP: Duration = Duration::from_secs(2);
/// How long system calls are counted in each turn.
const COUNTED: Duration = Duration::from_secs(1);
/// The first requests of new connections are left out of the latencies.
const CONNECTING: Duration = Duration::from_millis(100);
/// All compilers together count as finished below this percentage of a core.
const COMPILERS_QUIET: f64 = 10.0;
/// A cost has settled once a step no longer lowers it below this share.
const SETTLED: f64 = 0.95;
const THREADS_SHOWN: usize = 24;

pub(super) struct Contender {
    pub(super) deployment: Deployment,
    setup: Setup,
    epoch: Option<i32>,
    trimmer: Trimmer,
    /// The load under which it has warmed up, and the figures of its last run.
    warm: Option<Load>,
    last: Figures,
    /// What the servers' threads spent in the turns of this row, by name.
    threads: BTreeMap<String, Thread>,
    /// The messages of those turns, or their seconds if it was idle.
    units: f64,
    notes: Vec<String>,
}

/// What one run measured.
struct Run {
    figures: Figures,
    threads: Vec<Thread>,
    /// Messages, or seconds if there were none.
    units: f64,
}

impl Contender {
    pub(super) fn start(system: System, setup: &Setup, options: &Options) -> anyhow::Result<Self> {
        let deployment = Deployment::start(system, setup, options)?;
        if let Ok(pid) = deployment.servers.pid_at(&deployment.endpoints.master) {
            eprintln!("{}: the master is process {pid}", system.name());
        }
        Ok(Self {
            epoch: deployment.epoch()?,
            deployment,
            setup: *setup,
            trimmer: Trimmer::default(),
            warm: None,
            last: Figures::new(),
            threads: BTreeMap::new(),
            units: 0.0,
            notes: Vec::new(),
        })
    }

    pub(super) fn system(&self) -> System {
        self.deployment.system
    }

    /// Runs a load that is new to it: for one step, or where a JVM takes part, until its costs settle.
    pub(super) fn warm_up(&mut self, load: Load, limit: Duration) -> anyhow::Result<()> {
        if self.warm == Some(load) {
            return Ok(());
        }
        if load.sent_bytes() == 0 && self.warm.is_none() {
            fill(&self.deployment.endpoints.master, "", CACHED_MESSAGES)?;
        }
        let has_jvm = self.setup.clients.is_some() || self.system() == System::Java;
        let is_idle = load.fixed_rate() == Some(0);
        let begun = Instant::now();
        let mut before = Figures::new();
        loop {
            require_space(0)?;
            let now = self.run(load, WARM_UP_STEP)?.figures;
            self.warm = Some(load);
            self.finish_run(load, "warm-up", &now)?;
            if !has_jvm || is_idle || is_settled(&before, &now) {
                return Ok(());
            }
            if begun.elapsed() >= limit {
                let seconds = limit.as_secs();
                self.notes.push(format!(
                    "its cost does not settle within {seconds} s; raise `--jvm-warmup`"
                ));
                return Ok(());
            }
            before = now;
        }
    }

    /// A lead-in, the measured run, and at a fixed rate a run in which system calls are counted.
    pub(super) fn take_turn(&mut self, load: Load, window: Window) -> anyhow::Result<Figures> {
        let seconds = (window.warmup + window.duration + COUNTED).as_secs_f64();
        let rate = self.last.get(&Figure::MibPerSecond).unwrap_or(&0.0);
        // A record is up to a quarter larger than its body.
        let mib = (1.25 * rate * seconds) as u64 * self.setup.members() as u64;
        require_space(mib)?;
        let _backed = backed::memory(mib)?;
        self.deployment.resume()?;
        // The servers' threads have fallen asleep since the last turn, and their timers have piled up.
        self.drive(load, window.warmup)?;
        let mut run = self.run(load, window.duration)?;
        if load.fixed_rate().is_some() {
            run.figures.extend(self.count_calls(load)?);
        }
        self.units += run.units;
        for thread in run.threads {
            self.threads
                .entry(thread.name.clone())
                .or_default()
                .add(&thread);
        }
        self.finish_run(load, &load.name(), &run.figures)?;
        self.deployment.pause()?;
        Ok(run.figures)
    }

    /// Prints where the time of a row went, and adds to the row what makes its figures doubtful.
    pub(super) fn conclude(&mut self, row: &mut Row) -> anyhow::Result<()> {
        let name = self.system().name();
        let unit = if row.rate == Some(0) {
            "second"
        } else {
            "message"
        };
        eprintln!(
            "{:36}    CPU µs  wake-ups",
            format!("{name}, for each {unit}")
        );
        let units = std::mem::take(&mut self.units);
        let mut threads: Vec<_> = std::mem::take(&mut self.threads).into_iter().collect();
        threads.sort_by(|a, b| b.1.seconds.total_cmp(&a.1.seconds));
        for (name, it) in threads.iter().take(THREADS_SHOWN) {
            eprintln!(
                "  {name:34}{:10.2}{:10.3}",
                it.seconds * 1e6 / units,
                it.wake_ups / units
            );
        }
        if let Some(percent @ COMPILERS_QUIET..) = row.value(name, Figure::CompilerPercent) {
            self.notes.push(format!(
                "JIT compilers, the client's included, still used {percent:.0}% of a core"
            ));
        }
        let epoch = self.deployment.epoch()?;
        if std::mem::replace(&mut self.epoch, epoch) != epoch {
            let text = "a master was elected under load";
            row.missed.push(format!("{name}: {text}"));
            self.notes.push(text.to_owned());
        }
        row.notes
            .extend(self.notes.drain(..).map(|note| format!("{name}: {note}")));
        Ok(())
    }

    /// Shows the progress, and frees the log if nothing reads it.
    fn finish_run(&mut self, load: Load, what: &str, figures: &Figures) -> anyhow::Result<()> {
        use Figure::{
            CompilerPercent, CorePercent, CpuMicrosPerMessage, MessagesPerSecond, P99Micros,
        };
        let shown = [
            MessagesPerSecond,
            P99Micros,
            CpuMicrosPerMessage,
            CorePercent,
            CompilerPercent,
        ];
        let cell = |it: &Figure| Some(format!("{} {:.1}", it.title(), figures.get(it)?));
        let cells: Vec<_> = shown.iter().filter_map(cell).collect();
        eprintln!("{}, {what}: {}", self.system().name(), cells.join("; "));
        self.last.clone_from(figures);
        if !self.setup.has_scrub && load.sent_bytes() > 0 {
            self.trimmer.trim(&self.deployment)?;
        }
        Ok(())
    }

    /// Lets the load run. An idle one has no report.
    fn drive(&mut self, load: Load, time: Duration) -> anyhow::Result<Option<Report>> {
        let report = match load {
            Load::Clients(Rate::Fixed(0)) => {
                let_pass(time);
                return Ok(None);
            }
            Load::Clients(_) => {
                let client = self
                    .deployment
                    .client
                    .as_mut()
                    .context("this scenario has no client")?;
                client.run(load.fixed_rate(), time)
            }
            Load::Generator(shape) => self.generate(shape, time),
        };
        report
            .map(Some)
            .map_err(|error| self.deployment.servers.explain(error))
    }

    fn generate(&self, shape: &'static Shape, duration: Duration) -> anyhow::Result<Report> {
        let endpoints = &self.deployment.endpoints;
        let mut arguments = vec![shape.arguments.to_owned()];
        arguments.extend((shape.sent_bytes > 0).then(|| format!("--size={}", shape.sent_bytes)));
        let mut address = &endpoints.master;
        if shape.arguments.starts_with("grpc") {
            arguments.push(format!("--broker={address}"));
            address = &endpoints.proxy;
        } else if shape.arguments.starts_with("send") && self.warm == Some(Load::Generator(shape)) {
            // Creating the topics again would count as a cost of the messages.
            arguments.push("--no-create".to_owned());
        }
        let window = Window {
            warmup: CONNECTING,
            duration,
        };
        bench(address, &arguments.join(" "), window)
    }

    fn run(&mut self, load: Load, time: Duration) -> anyhow::Result<Run> {
        let before = self.read_processes()?;
        let begun = Instant::now();
        let report = self.drive(load, time)?;
        let seconds = begun.elapsed().as_secs_f64();
        let after = self.read_processes()?;
        let all = after
            .iter()
            .zip(&before)
            .flat_map(|(after, before)| after.since(before));
        let (compilers, rest): (Vec<_>, Vec<_>) = all.partition(Thread::is_compiler);
        let (client, threads): (Vec<_>, Vec<_>) = rest
            .into_iter()
            .partition(|it| it.name.starts_with("client"));
        let servers = Thread::sum(&threads);
        let master = Thread::sum(threads.iter().filter(|it| it.name.starts_with("master")));
        let usages = self.deployment.servers.usages()?;
        let mut figures = Figures::from([
            (
                Figure::AnonymousMib,
                usages.iter().map(|it| it.anonymous_mib).sum(),
            ),
            (
                Figure::CompilerPercent,
                100.0 * Thread::sum(&compilers).seconds / seconds,
            ),
        ]);
        let Some(report) = report else {
            figures.insert(Figure::CorePercent, 100.0 * servers.seconds / seconds);
            figures.insert(Figure::WakeUpsPerSecond, servers.wake_ups / seconds);
            return Ok(Run {
                figures,
                threads,
                units: seconds,
            });
        };
        let units = report.all_messages();
        figures.extend(report.figures());
        figures.insert(Figure::CpuMicrosPerMessage, servers.seconds * 1e6 / units);
        figures.insert(Figure::WakeUpsPerMessage, servers.wake_ups / units);
        let bytes = report.messages * f64::from(load.sent_bytes());
        let where_present = [
            (Figure::MasterMicrosPerMessage, master.seconds * 1e6 / units),
            (
                Figure::ClientMicrosPerMessage,
                Thread::sum(&client).seconds * 1e6 / units,
            ),
            (
                Figure::MibPerSecond,
                bytes / f64::from(1 << 20) / report.seconds,
            ),
        ];
        figures.extend(where_present.into_iter().filter(|(_, value)| *value > 0.0));
        Ok(Run {
            figures,
            threads,
            units,
        })
    }

    fn read_processes(&self) -> anyhow::Result<Vec<Reading>> {
        let Deployment {
            servers,
            endpoints,
            client,
            ..
        } = &self.deployment;
        let readings = servers.all.iter().map(|it| {
            let is_master = it.address == endpoints.master;
            Reading::of(
                if is_master { "master" } else { &it.name },
                it.process.pid(),
            )
        });
        let client = client.iter().map(|it| Reading::of("client", it.pid()));
        let readings: anyhow::Result<_> = readings.chain(client).collect();
        readings.map_err(|error| servers.explain(error))
    }

    /// Without `perf` or the right to use it, the figures are absent.
    fn count_calls(&mut self, load: Load) -> anyhow::Result<Figures> {
        let counter = Counter::start(&self.deployment.servers.pids());
        let report = self.drive(load, COUNTED);
        Ok(match (counter.and_then(Counter::finish), report?) {
            (Ok(calls), Some(report)) => Figures::from([
                (Figure::CallsPerMessage, calls.all / report.all_messages()),
                (
                    Figure::FlushesPerMessage,
                    calls.flushes / report.all_messages(),
                ),
            ]),
            (Ok(calls), None) => {
                [(Figure::CallsPerSecond, calls.all / COUNTED.as_secs_f64())].into()
            }
            (Err(error), _) => {
                eprintln!("system calls are not counted: {error:#}");
                Figures::new()
            }
        })
    }
}

/// Whether the compilers are quiet, and neither the servers nor the client got cheaper in the last step.
fn is_settled(before: &Figures, now: &Figures) -> bool {
    let is_steady =
        |figure| before.get(figure).map(|cost| cost * SETTLED) <= now.get(figure).copied();
    let compilers = now.get(&Figure::CompilerPercent);
    !before.is_empty()
        && compilers.is_some_and(|percent| *percent < COMPILERS_QUIET)
        && is_steady(&Figure::CpuMicrosPerMessage)
        && is_steady(&Figure::ClientMicrosPerMessage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_system_is_warm_when_nothing_compiles_and_nothing_gets_cheaper() {
        let step = |servers, client, compilers| {
            Figures::from([
                (Figure::CpuMicrosPerMessage, servers),
                (Figure::ClientMicrosPerMessage, client),
                (Figure::CompilerPercent, compilers),
            ])
        };
        let before = step(50.0, 20.0, 30.0);
        assert!(is_settled(&before, &step(49.0, 21.0, 2.0)));
        assert!(!is_settled(&before, &step(40.0, 20.0, 2.0)));
        assert!(!is_settled(&before, &step(50.0, 15.0, 2.0)));
        assert!(!is_settled(&before, &step(50.0, 20.0, 30.0)));
        assert!(!is_settled(&Figures::new(), &step(50.0, 20.0, 0.0)));
    }
}
