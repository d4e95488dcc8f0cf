//! Pulls of a backlog that was just written, at default settings.
//!
//! **Invariant:** every turn writes a backlog of its own, and no reader gets a message twice. The page cache is as
//! the broker left it.

use crate::compare;
use crate::generator::{CACHED_MESSAGES, Window, bench, fill};
use crate::host::usage::Usage;
use crate::host::{let_pass, require_space};
use crate::options::Options;
use crate::results::Figure::{CpuMicrosPerMessage, MessagesPerSecond};
use crate::results::{Figures, JAVA, OURS, Row};
use crate::systems::System::{Itself, Java, Ours, Release};
use crate::systems::{self, Deployment, Setup};
use std::time::{Duration, Instant};

const READERS: [&str; 2] = ["first reader", "second reader"];
const STEP: Duration = Duration::from_millis(300);
/// The share of a core below which a broker has finished its background work.
const QUIET: f64 = 0.15;
const QUIET_LIMIT: Duration = Duration::from_secs(20);

pub(crate) fn measure(options: &Options) -> anyhow::Result<Vec<Row>> {
    let mib = options.backlog_mib.unwrap_or(2048);
    let systems = options.systems(&[Ours, Java, Release], &[Itself]);
    let mut brokers = Vec::new();
    for &system in &systems {
        let broker = Deployment::start(system, &Setup::ONE_BROKER, options)?;
        if system == Java {
            let master = &broker.endpoints.master;
            fill(master, "", CACHED_MESSAGES)?;
            bench(
                master,
                "pull -c8 --fill=0",
                Window::without_warmup(options.jvm_warmup / 2),
            )?;
        }
        broker.pause()?;
        brokers.push(broker);
    }
    let names = READERS.map(|reader| format!("{reader} of {mib} MiB"));
    let mut turn = 0;
    let mut rows = compare::rows(
        &names,
        &systems::names(&systems),
        options.rounds(),
        |index| {
            turn += 1;
            brokers[index].resume()?;
            let figures = write_and_read(&brokers[index], &format!("backlog-{turn}"), mib)?;
            brokers[index].pause()?;
            Ok(figures)
        },
    )?;
    for row in &mut rows {
        row.show_all_ratios();
        row.judge(
            OURS,
            &[
                MessagesPerSecond.goal(3.0, JAVA),
                CpuMicrosPerMessage.goal(0.2, JAVA),
            ],
        );
        row.require_no_regression(OURS, &[MessagesPerSecond, CpuMicrosPerMessage]);
    }
    Ok(rows)
}

/// Returns the figures of each reader.
fn write_and_read(broker: &Deployment, topic: &str, mib: u64) -> anyhow::Result<Vec<Figures>> {
    let master = &broker.endpoints.master;
    let pull =
        |more: &str, window| bench(master, &format!("pull -c8 --topic={topic} {more}"), window);
    let messages = mib * 1024;
    require_space(2 * mib)?;
    // This reads only a few messages afterwards.
    pull(
        &format!("--fill={messages} --rate=10"),
        Window::without_warmup(Duration::from_secs(1)),
    )?;
    await_quiet(broker.servers.pid_at(master)?)?;
    let read = |_| {
        let report = pull("--fill=0 --once", Window::UNTIL_DONE)?;
        let share = report.messages / messages as f64;
        anyhow::ensure!(share > 0.5, "a queue ended after {share:.2} of the backlog");
        let mut figures = report.figures();
        figures.extend(
            report
                .server
                .map(|it| (CpuMicrosPerMessage, it.cpu_micros_per_message)),
        );
        Ok(figures)
    };
    READERS.iter().map(read).collect()
}

fn await_quiet(pid: u32) -> anyhow::Result<()> {
    let begun = Instant::now();
    loop {
        let before = Usage::of(pid)?.cpu_seconds;
        let_pass(STEP);
        let used = Usage::of(pid)?.cpu_seconds - before;
        if used < QUIET * STEP.as_secs_f64() || begun.elapsed() > QUIET_LIMIT {
            return Ok(());
        }
    }
}
