//! Messages that fall due: the cost and lateness of timers, and the return of pops that nobody acknowledges.
//!
//! **Invariant:** a broker has recovered only when it delivers a timer again, not when it accepts a send.

use crate::Options;
use crate::alone::{Alone, each_side, in_turn};
use crate::idle::{let_pass, watch};
use crate::results::{Figure, Figures, Row};
use crate::turns::{Report, bench_reports};
use serde::Deserialize;
use std::time::Instant;

pub(crate) const EXPIRY: &str = "broker: 100,000 messages that nobody acks";
pub(crate) const DELIVERY: &str = "broker: timers due over 100 s";
pub(crate) const PENDING: &str = "broker: timers that stay pending";
const LEAVE_PENDING: [&str; 4] = [
    "--no-wait",
    "--delay=600m",
    "--spread=600m",
    "--topic=pending",
];
/// Both brokers send faster than this, so no timer is due before the last is sent.
const SENDS_PER_SECOND_MIN: u32 = 8_000;

fn bench(broker: &Alone<'_>, count: u32, arguments: &[&str]) -> anyhow::Result<Vec<Report>> {
    bench_reports(
        &broker.address,
        &[&["timer", "-n", &count.to_string()], arguments].concat(),
    )
}

/// The rate and the CPU time are those of the sends, and the percentiles those of the lateness.
pub(crate) fn delivery(name: &str, options: &Options) -> anyhow::Result<Row> {
    let figures = [
        Figure::MessagesPerSecond,
        Figure::CpuMicrosPerMessage,
        Figure::P99Micros,
    ];
    let delay = |count: u32| format!("--delay={}s", count / SENDS_PER_SECOND_MIN + 2);
    in_turn(name, options, &figures.map(|it| it.goal(1.0)), |broker| {
        // Lets the JVM compile both sending and delivery.
        let (count, warmup) = (options.timers, options.timers.div_ceil(5));
        bench(
            broker,
            warmup,
            &[&delay(warmup), "--spread=5s", "--topic=warmup"],
        )?;
        let reports = bench(broker, count, &[&delay(count), "--spread=100s"])?;
        let [sends, deliveries] = &reports[..] else {
            anyhow::bail!("no timer was sent")
        };
        let mut run = sends.figures();
        run.extend(
            deliveries
                .figures()
                .range(Figure::P50Micros..=Figure::MaxMicros),
        );
        Ok(vec![run])
    })
}

/// A broker with some timers, and with ten times as many. The time runs from a start after a kill to a delivery.
pub(crate) fn pending(name: &str, options: &Options) -> anyhow::Result<Vec<Row>> {
    let goals = [Figure::CorePercent, Figure::ResidentMib, Figure::Millis].map(|it| it.goal(1.0));
    each_side(
        &[name, "ten times as many timers"],
        options,
        &goals,
        |side| {
            let mut broker = Alone::start(side)?;
            let (empty, mut timers) = (broker.usage()?.anonymous_mib, 0.0);
            let stage = |more| {
                let reports = bench(&broker, more, &LEAVE_PENDING)?;
                timers += reports.iter().map(|sends| sends.acknowledged).sum::<f64>();
                let_pass(options.rest);
                let mut run = watch(&broker, options.rest)?;
                let bytes = (run[&Figure::AnonymousMib] - empty) * f64::from(1 << 20);
                let ((start, _), started) = (broker.kill_and_start()?, Instant::now());
                bench(&broker, 1, &["--delay=50ms", "--spread=0s", "-c1"])?;
                let millis = (start + started.elapsed()).as_secs_f64() * 1e3;
                run.extend([
                    (Figure::BytesEach, bytes / timers),
                    (Figure::Millis, millis),
                ]);
                Ok(vec![run])
            };
            [options.timers, options.timers.saturating_mul(9)]
                .into_iter()
                .map(stage)
                .collect()
        },
    )
}

/// How late the last message is. One that does not come back, or comes twice, is a failure.
pub(crate) fn expiry(name: &str, options: &Options) -> anyhow::Result<Row> {
    #[derive(Deserialize)]
    struct Expiry {
        messages: f64,
        came_back: f64,
        came_twice: f64,
        last_seconds_after_its_time: f64,
    }
    in_turn(name, options, &[Figure::Millis.goal(1.0)], |broker| {
        let it: Expiry = bench_reports(&broker.address, &["expire", "--fill=100000"])?;
        Ok(vec![Figures::from([
            (Figure::Millis, it.last_seconds_after_its_time * 1e3),
            (Figure::Failures, it.messages - it.came_back + it.came_twice),
        ])])
    })
}
