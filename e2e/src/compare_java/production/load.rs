//! The client that produces and consumes, and what its runs cost the servers.
//!
//! **Invariant:** a run in which an acknowledged message was not consumed is an error, during the warm-up too. The
//! time of JIT compilers is not counted as cost.

use super::super::alone::Usage;
use super::super::row::{Figure, Figures};
use super::super::turns::{Report, Turns, require_space};
use super::super::{backed, jit};
use super::servers::{MEMBERS, START, Servers};
use crate::access::{APPLICATION, ROOT};
use crate::cluster::project_root;
use crate::maven;
use crate::process::Process;
use std::io::{PipeWriter, Write as _};
use std::process::Command;
use std::time::{Duration, Instant};

const WARMUP_STEP: Duration = Duration::from_secs(4);
/// All compilers together count as finished below this percentage of a core.
const COMPILERS_QUIET: f64 = 10.0;
/// A cost has settled once a step no longer lowers it below this share.
const SETTLED: f64 = 0.95;
/// A server may prepare its log for so much longer than a run lasts.
const AHEAD: Duration = Duration::from_secs(1);
/// A record is up to a quarter larger than its body.
const RECORDS_PER_MIB: f64 = 800.0;

/// Both official Java clients, in a JVM with short and rare pauses.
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
}

/// CPU seconds so far.
struct Spent {
    servers: f64,
    client: f64,
    compilers: f64,
}

impl<'a> Load<'a> {
    pub(super) fn start(
        name: &'static str,
        servers: &'a Servers,
        mut client: Command,
        linger: Duration,
    ) -> anyhow::Result<Self> {
        client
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
            "its cost had not settled after {seconds} s; raise --jvm-warmup"
        )))
    }

    /// The runs at a fixed rate, or else at the highest.
    pub(super) fn measure(
        &mut self,
        rate: Option<u32>,
        turns: Turns,
    ) -> anyhow::Result<Vec<Figures>> {
        let window = turns.window;
        let what = rate.map_or("highest rate".to_owned(), |it| format!("{it}/s"));
        // Saturation takes paths that no compiler has seen yet.
        let warmup = window.warmup + rate.map_or(window.duration, |_| Duration::ZERO);
        let mut series = turns.take(&[self.name], |_| {
            let reached = self.run(rate, warmup)?[&Figure::MessagesPerSecond];
            let seconds = (window.duration + window.warmup / 4 + AHEAD).as_secs_f64();
            let records = rate.map_or(reached * 1.25, f64::from) * seconds;
            let _backed = backed::memory((records * MEMBERS as f64 / RECORDS_PER_MIB) as u64)?;
            // The pause has let the servers' threads and timers fall asleep.
            self.run(rate, window.warmup / 4)?;
            let figures = self.run(rate, window.duration)?;
            self.show(&what, &figures);
            Ok(figures)
        })?;
        Ok(series.remove(0).runs)
    }

    fn run(&mut self, rate: Option<u32>, time: Duration) -> anyhow::Result<Figures> {
        let before = self.spent()?;
        writeln!(self.input, "{} {}", time.as_millis(), rate.unwrap_or(0))?;
        let report: Report = (self.client).wait_for_line(2 * time + START, "report", |line| {
            serde_json::from_str(line).ok()
        })?;
        let after = self.spent()?;
        anyhow::ensure!(
            report.unconsumed == 0,
            "{} acknowledged messages were not consumed; the client's log: {}",
            report.unconsumed,
            self.client.log_tail()
        );
        let mut figures = report.figures();
        if report.failures() > 0.0 {
            eprintln!(
                "{}: sends failed; the client's log: {}",
                self.name,
                self.client.log_tail()
            );
        }
        if report.messages >= 1.0 {
            let micros = |seconds: f64| seconds * 1e6 / report.messages;
            let usages = self.servers.usages()?;
            figures.extend([
                (
                    Figure::CpuMicrosPerMessage,
                    micros(after.servers - before.servers),
                ),
                (
                    Figure::ClientMicrosPerMessage,
                    micros(after.client - before.client),
                ),
                (
                    Figure::CompilerPercent,
                    100.0 * (after.compilers - before.compilers) / report.seconds,
                ),
                (
                    Figure::AnonymousMib,
                    usages.iter().map(|it| it.anonymous_mib).sum(),
                ),
            ]);
        }
        Ok(figures)
    }

    fn spent(&self) -> anyhow::Result<Spent> {
        let servers: f64 = self.servers.usages()?.iter().map(|it| it.cpu_seconds).sum();
        let pid = self.client.pid();
        let compilers = [self.servers.compiler_seconds()?, jit::cpu_seconds(pid)?];
        Ok(Spent {
            servers: servers - compilers[0],
            client: Usage::of(pid)?.cpu_seconds - compilers[1],
            compilers: compilers[0] + compilers[1],
        })
    }

    fn show(&self, what: &str, figures: &Figures) {
        let value = |figure| figures.get(&figure).copied().unwrap_or(f64::NAN);
        eprintln!(
            "{}, {what}: {:.0} messages/s, p99 {:.0} µs, servers {:.1} µs, client {:.1} µs, compilers {:.0}%",
            self.name,
            value(Figure::MessagesPerSecond),
            value(Figure::P99Micros),
            value(Figure::CpuMicrosPerMessage),
            value(Figure::ClientMicrosPerMessage),
            value(Figure::CompilerPercent)
        );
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
