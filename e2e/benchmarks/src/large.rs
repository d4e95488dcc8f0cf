//! A large, old group beside a tenth of it, and that tenth beside Java.
//!
//! **Invariant:** one group runs at a time and serves all its rows. What cannot be measured counts as a failure in its
//! row, and the run goes on.

mod costs;

use crate::generator::{Window, bench};
use crate::goals::Goal;
use crate::host::require_space;
use crate::options::Options;
use crate::record::Record;
use crate::results::Figure::{
    AnonymousMib, CpuMillis, FailedSends, Failures, Kib, MessagesPerSecond, PauseMillis,
    ProbePauseMillis,
};
use crate::results::{Figures, Series};
use crate::systems::System;
use rmq_e2e::JavaTools;
use rmq_e2e::suite::large::{Cost, Large, Size, Witnesses};
use std::collections::BTreeMap;
use std::time::Duration;

const WHOLE: &str = "ours, large";
const TENTH: &str = "ours, a tenth";
const JAVA: &str = "Java, a tenth";
const FORWARDED: &str = "ours, large, through a former master";

const SWITCHOVER: &str = "switchover";
const NEW_MEMBER: &str = "switchover to a new member";
const KILL: &str = "master killed";
const SENDS: &str = "sends of 128 bytes";
const STATUS: &str = "`admin status`";
const SCRAPE: &str = "a scrape";
const RESTART: &str = "a restart";
const RECONCILE: &str = "a reconcile's requests";
const OFFSETS: &str = "written for offsets in 20 s";

/// A contender and its goals.
type Comparison = (&'static str, &'static [Goal]);
const PAUSE: Comparison = (WHOLE, &[PauseMillis.goal(2.0, TENTH)]);
const IN_STEP: Comparison = (
    WHOLE,
    &[CpuMillis.goal(12.0, TENTH), AnonymousMib.goal(12.0, TENTH)],
);
const ROWS: [(&str, &[Comparison]); 9] = [
    (SWITCHOVER, &[PAUSE]),
    (NEW_MEMBER, &[PAUSE]),
    (KILL, &[PAUSE, (TENTH, &[PauseMillis.goal(0.2, JAVA)])]),
    (SENDS, &[(FORWARDED, &[MessagesPerSecond.goal(0.5, WHOLE)])]),
    (STATUS, &[IN_STEP]),
    (SCRAPE, &[IN_STEP]),
    (RESTART, &[IN_STEP]),
    (RECONCILE, &[IN_STEP, (WHOLE, &[Kib.goal(2.0, TENTH)])]),
    (OFFSETS, &[(TENTH, &[Kib.goal(1.0, JAVA)])]),
];

const SPACE_MIB: u64 = 8192;
const SEND_WINDOW: Window = Window {
    warmup: Duration::from_millis(500),
    duration: Duration::from_secs(2),
};

/// The runs so far, by row and contender.
#[derive(Default)]
struct Runs {
    figures: BTreeMap<(&'static str, &'static str), Vec<Figures>>,
    failures: usize,
}

impl Runs {
    fn add(&mut self, row: &'static str, side: &'static str, measured: anyhow::Result<Figures>) {
        let figures = measured.unwrap_or_else(|error| {
            eprintln!("{side}: {row}: FAILED: {error:#}");
            self.failures += 1;
            [(Failures, 1.0)].into()
        });
        eprintln!("{side}: {row}: {figures:.1?}");
        self.figures.entry((row, side)).or_default().push(figures);
    }
}

pub(crate) fn measure(options: &Options, record: &mut Record) -> anyhow::Result<()> {
    require_space(SPACE_MIB / u64::from(options.divisor))?;
    let mut runs = Runs::default();
    for (side, system) in [
        (TENTH, System::Ours),
        (WHOLE, System::Ours),
        (JAVA, System::Java),
    ] {
        if options.wants(system)
            && let Err(error) = measure_group(side, options, &mut runs)
        {
            record.fail(side, &error)?;
        }
    }
    for (name, comparisons) in ROWS {
        let mut row = record.row(name).clone();
        // With --systems, the other system keeps its saved runs.
        row.series.retain(|it| {
            !options.wants(if it.name == JAVA {
                System::Java
            } else {
                System::Ours
            })
        });
        for side in [WHOLE, TENTH, FORWARDED, JAVA] {
            row.series.extend(
                runs.figures
                    .remove(&(name, side))
                    .map(|it| Series::new(side, it)),
            );
            if name != KILL
                && row
                    .of(side)
                    .is_some_and(|it| it.values(FailedSends).iter().sum::<f64>() > 0.0)
            {
                row.missed.push(format!("{side} failed sends"));
            }
        }
        for (of, goals) in comparisons {
            row.judge(of, goals);
        }
        record.report(&row)?;
    }
    Ok(())
}

fn measure_group(side: &'static str, options: &Options, runs: &mut Runs) -> anyhow::Result<()> {
    eprintln!("{side}: making the group");
    let size = Size::divided_by(options.divisor * if side == WHOLE { 1 } else { 10 })?;
    // Five JVMs with the optimising compiler would saturate a small host, and so fail over later.
    let java = (side == JAVA).then(JavaTools::prepare).transpose()?;
    let mut large = Large::start(size, java.as_ref())?;
    rustix::fs::sync();
    runs.failures = 0;
    runs.add(OFFSETS, side, costs::offsets(&large));
    if side != JAVA {
        for _ in 0..options.rounds() {
            runs.add(STATUS, side, costs::status(&large));
            runs.add(SCRAPE, side, costs::scrape(&large));
            runs.add(RECONCILE, side, costs::reconcile(&large));
            runs.add(RESTART, side, costs::restart(&mut large));
        }
    }
    let played = play_events(&mut large, side, options, runs);
    if side == WHOLE {
        let former = large.trio.master()?;
        let master = large.replica()?;
        large.switch_to(&master)?;
        for _ in 0..options.rounds() {
            runs.add(SENDS, WHOLE, sends(&master));
            runs.add(SENDS, FORWARDED, sends(&former));
        }
    }
    if played.is_err() || runs.failures > 0 {
        eprintln!("{}", large.save_logs()?);
    }
    played
}

fn play_events(
    large: &mut Large,
    side: &'static str,
    options: &Options,
    runs: &mut Runs,
) -> anyhow::Result<()> {
    let mut witnesses = Witnesses::start(large, None)?;
    for _ in 0..options.rounds() {
        if side != JAVA {
            let cost = witnesses.through(large, SWITCHOVER, |it| it.switch_to(&it.replica()?));
            runs.add(SWITCHOVER, side, cost.map(figures));
            let cost = large.replica().and_then(|replica| {
                large.replace(&replica)?;
                witnesses.through(large, NEW_MEMBER, |it| it.switch_to(&replica))
            });
            runs.add(NEW_MEMBER, side, cost.map(figures));
        }
        let cost = witnesses.through(large, KILL, Large::kill_master);
        runs.add(KILL, side, cost.map(figures));
    }
    eprintln!("{side}: the probe had {}", witnesses.finish(large)?);
    Ok(())
}

fn figures(cost: Cost) -> Figures {
    Figures::from([
        (FailedSends, cost.failed_sends as f64),
        (PauseMillis, cost.pause.as_secs_f64() * 1e3),
        (ProbePauseMillis, cost.probe_pause.as_secs_f64() * 1e3),
    ])
}

fn sends(broker: &str) -> anyhow::Result<Figures> {
    let load = "send --no-create --topic=java5-plain --size=128";
    let mut figures = bench(broker, load, SEND_WINDOW)?.figures();
    figures.retain(|figure, _| [MessagesPerSecond, Failures].contains(figure));
    Ok(figures)
}
