//! The client that produces and consumes, and what its runs cost the servers.
//!
//! **Invariant:** a run in which an acknowledged message was not consumed is an error, during the warm-up too. The
//! time of JIT compilers is not counted as cost.

use super::servers::{MEMBERS, START, Servers};
use super::threads::{Reading, Thread, calls_per_second};
use crate::idle::let_pass;
use crate::results::{Figure, Figures, Series};
use crate::turns::{Report, Turns, require_space};
use crate::{backed, jit};
use rmq_e2e::access::{APPLICATION, ROOT};
use rmq_e2e::cluster::project_root;
use rmq_e2e::maven;
use rmq_e2e::process::Process;
use std::io::{PipeWriter, Write as _};
use std::process::Command;
use std::time::{Duration, Instant};

const WARMUP_STEP: Duration = Duration::from_secs(4);
/// How long system calls are counted.
const COUNT_SECONDS: u32 = 2;
/// All compilers together count as finished below this percentage of a core.
pub(super) const COMPILERS_QUIET: f64 = 10.0;
/// A cost has settled once a step no longer lowers it below this share.
const SETTLED: f64 = 0.95;
/// A server may prepare its log for so much longer than a run lasts.
const AHEAD: Duration = Duration::from_secs(1);
/// A record is up to a quarter larger than its body.
const RECORDS_PER_MIB: f64 = 800.0;

/// The official Java clients, in a JVM with short and rare pauses.
pub(super) fn java_client(
    servers: &Servers,
    system: &str,
    addresses: &str,
) -> anyhow::Result<Command> {
    let classpath = maven::classpath(&project_root().join("e2e/peers/load"), &[])?;
    let mut command = Command::new("java");
    command
        .args(["-Xms1g", "-Xmx1g", "-Xmn768m", "-XX:+UseParallelGC"])
        .args(jit::STEADY)
        .arg(format!("-Duser.home={}", servers.folder().display()))
        .args(["-cp", &classpath, "rmq.e2e.load.ProductionLoad", system])
        .env("LOAD_SERVERS", addresses);
    Ok(command)
}

pub(super) struct Load<'a> {
    name: &'static str,
    servers: &'a Servers,
    client: Process,
    input: PipeWriter,
    /// What the threads of the servers spent in the last run.
    threads: Vec<Thread>,
}

impl<'a> Load<'a> {
    pub(super) fn start(
        name: &'static str,
        servers: &'a Servers,
        mut client: Command,
        linger: Duration,
    ) -> anyhow::Result<Self> {
        client
            .env("LOAD_SECURED", servers.is_secured.to_string())
            .env("LOAD_CA", servers.file("ca.crt"))
            .env("LOAD_USER", APPLICATION.user)
            .env("LOAD_PASSWORD", APPLICATION.password)
            .env("LOAD_ROOT_USER", ROOT.user)
            .env("LOAD_ROOT_PASSWORD", ROOT.password)
            .env("LOAD_LINGER_MS", linger.as_millis().to_string());
        let (reader, input) = std::io::pipe()?;
        let log = servers.folder().join("client.err");
        let mut client =
            Process::start_with_input("the client", client, &log, reader.into())?.disposable();
        client.wait_for_line(START, "ready line", |line| (line == "ready").then_some(()))?;
        Ok(Self {
            name,
            servers,
            client,
            input,
            threads: Vec::new(),
        })
    }

    /// Runs until the costs settle. Returns a note if the limit came first.
    pub(super) fn warm_up(&mut self, rate: u32, limit: Duration) -> anyhow::Result<Option<String>> {
        let (begun, mut before) = (Instant::now(), Figures::new());
        while begun.elapsed() < limit {
            require_space(0)?;
            let now = self.run(Some(rate), WARMUP_STEP.min(limit))?;
            self.show("warm-up", &now);
            if is_settled(&before, &now) {
                return Ok(None);
            }
            before = now;
        }
        let seconds = begun.elapsed().as_secs();
        Ok(Some(format!(
            "its cost does not settle within {seconds} s, the limit of `--jvm-warmup`"
        )))
    }

    /// The runs at a fixed rate, which is 0 for idle clients, or else at the highest.
    pub(super) fn measure(&mut self, rate: Option<u32>, turns: Turns) -> anyhow::Result<Series> {
        let (window, mut runs) = (turns.window, Vec::new());
        let what = rate.map_or("highest rate".to_owned(), |it| format!("{it}/s"));
        // Saturation takes paths that no compiler has seen yet, and the last load has left work to do.
        let first = self.run(rate, window.duration.min(2 * WARMUP_STEP) / 2)?;
        let reached = first
            .get(&Figure::MessagesPerSecond)
            .copied()
            .unwrap_or(0.0);
        let seconds = (window.duration + window.warmup + AHEAD).as_secs_f64();
        let records = rate.map_or(reached * 1.25, f64::from) * seconds;
        let mib = (records * MEMBERS as f64 / RECORDS_PER_MIB) as u64;
        for _ in 0..turns.rounds {
            require_space(mib)?;
            rustix::fs::sync();
            let _backed = backed::memory(mib)?;
            // The pause has let the servers' threads and timers fall asleep.
            self.run(rate, window.warmup)?;
            let figures = self.run(rate, window.duration)?;
            self.show(&what, &figures);
            runs.push(figures);
        }
        if let Some(rate) = rate {
            self.show_threads(rate, window.duration);
            runs[0].extend(self.count_calls(rate)?);
        }
        Ok(Series::new(self.name, runs))
    }

    /// Counts within a run of its own. Without `perf` or the right to use it, the figures are absent.
    fn count_calls(&mut self, rate: u32) -> anyhow::Result<Figures> {
        let pids: Vec<_> = self
            .servers
            .pids()
            .iter()
            .map(|it| it.1.to_string())
            .collect();
        let (time, begun) = (
            Duration::from_secs(COUNT_SECONDS.into()) + AHEAD,
            Instant::now(),
        );
        let (counted, driven) = std::thread::scope(|scope| {
            let counter = scope.spawn(|| (calls_per_second(&pids, COUNT_SECONDS), begun.elapsed()));
            let driven = self.drive(Some(rate), time);
            (counter.join(), driven)
        });
        Ok(match (counted, driven?) {
            (Ok((Ok(calls), _)), None) => [(Figure::CallsPerSecond, calls.all)].into(),
            (Ok((Ok(calls), took)), Some(report)) if took < time => {
                let rate = report.messages / report.seconds;
                Figures::from([
                    (Figure::CallsPerMessage, calls.all / rate),
                    (Figure::FlushesPerMessage, calls.flushes / rate),
                ])
            }
            (other, _) => {
                eprintln!(
                    "perf failed or outlasted the load, so system calls are left out: {other:?}"
                );
                Figures::new()
            }
        })
    }

    /// Lets the client run. An idle one has no report.
    fn drive(&mut self, rate: Option<u32>, time: Duration) -> anyhow::Result<Option<Report>> {
        if rate == Some(0) {
            let_pass(time);
            return Ok(None);
        }
        writeln!(self.input, "{} {}", time.as_millis(), rate.unwrap_or(0))?;
        let report: Report = (self.client).wait_for_line(2 * time + START, "report", |line| {
            serde_json::from_str(line).ok()
        })?;
        anyhow::ensure!(
            report.unconsumed == 0,
            "{} acknowledged messages were not consumed; the client's log: {}",
            report.unconsumed,
            self.client.log_tail()
        );
        if report.failures() > 0.0 {
            eprintln!(
                "{}: sends failed; the client's log: {}",
                self.name,
                self.client.log_tail()
            );
        }
        Ok(Some(report))
    }

    fn run(&mut self, rate: Option<u32>, time: Duration) -> anyhow::Result<Figures> {
        let mut processes = self.servers.pids();
        processes.push(("client".to_owned(), self.client.pid()));
        let begun = Instant::now();
        let before: Vec<_> = processes.iter().map(|it| Reading::of(it.1)).collect();
        let report = self.drive(rate, time)?;
        let (seconds, mut all) = (begun.elapsed().as_secs_f64(), Vec::new());
        for ((name, pid), before) in processes.iter().zip(before) {
            all.extend(Reading::of(*pid)?.since(&before?, name));
        }
        let (compilers, rest): (Vec<_>, _) = all.into_iter().partition(Thread::is_compiler);
        let (client, servers): (Vec<_>, _) = rest
            .into_iter()
            .partition(|it| it.name.starts_with("client"));
        let cpu = |threads: &[Thread]| threads.iter().map(|it| it.seconds).sum::<f64>();
        let wake_ups: f64 = servers.iter().map(|it| it.wake_ups).sum();
        let mut figures = report.as_ref().map(Report::figures).unwrap_or_default();
        match report.map(|it| it.messages) {
            Some(messages) => figures.extend([
                (Figure::CpuMicrosPerMessage, cpu(&servers) * 1e6 / messages),
                (
                    Figure::ClientMicrosPerMessage,
                    cpu(&client) * 1e6 / messages,
                ),
                (Figure::WakeUpsPerMessage, wake_ups / messages),
            ]),
            None => figures.extend([
                (Figure::CorePercent, 100.0 * cpu(&servers) / seconds),
                (Figure::WakeUpsPerSecond, wake_ups / seconds),
            ]),
        }
        let mib = self
            .servers
            .usages()?
            .iter()
            .map(|it| it.anonymous_mib)
            .sum();
        figures.insert(Figure::AnonymousMib, mib);
        figures.insert(
            Figure::CompilerPercent,
            100.0 * cpu(&compilers).abs() / seconds,
        );
        self.threads = servers;
        Ok(figures)
    }

    /// Prints the dearest threads of the last run.
    fn show_threads(&mut self, rate: u32, time: Duration) {
        let units = f64::from(rate.max(1)) * time.as_secs_f64();
        let unit = if rate == 0 { "a second" } else { "a message" };
        eprintln!("  {unit:32}    CPU µs  wake-ups");
        self.threads.sort_by(|a, b| b.seconds.total_cmp(&a.seconds));
        for it in self.threads.iter().take(24) {
            let (micros, wake_ups) = (it.seconds * 1e6 / units, it.wake_ups / units);
            eprintln!("  {:32}{micros:10.1}{wake_ups:10.2}", it.name);
        }
    }

    fn show(&self, what: &str, figures: &Figures) {
        use Figure::{
            ClientMicrosPerMessage, CompilerPercent, CorePercent, CpuMicrosPerMessage,
            MessagesPerSecond, P99Micros,
        };
        let shown = [
            MessagesPerSecond,
            P99Micros,
            CpuMicrosPerMessage,
            CorePercent,
            ClientMicrosPerMessage,
            CompilerPercent,
        ];
        let cell = |it: &Figure| Some(format!("{} {:.1}", it.title(), figures.get(it)?));
        let cells: Vec<_> = shown.iter().filter_map(cell).collect();
        eprintln!("{}, {what}: {}", self.name, cells.join("; "));
    }
}

/// Whether the compilers are quiet, and neither the servers nor the client got cheaper in the last step.
fn is_settled(before: &Figures, now: &Figures) -> bool {
    let is_steady = |figure| {
        let costs = before.get(figure).zip(now.get(figure));
        costs.is_some_and(|(before, now)| *now >= before * SETTLED)
    };
    let compilers = now.get(&Figure::CompilerPercent);
    compilers.is_some_and(|percent| *percent < COMPILERS_QUIET)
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
