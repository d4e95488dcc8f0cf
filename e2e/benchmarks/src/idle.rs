//! A broker that nobody asks for anything: its memory and processor time.
//!
//! **Invariant:** each side first rests, so that its start is not counted.

use crate::Options;
use crate::alone::{Alone, in_turn};
use crate::results::{Figure, Figures, Row};
use std::time::{Duration, Instant};

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let goals = [Figure::CorePercent.goal(1.0), Figure::ResidentMib.goal(1.0)];
    in_turn(name, options, &goals, |broker| {
        let_pass(options.rest);
        (0..options.rounds)
            .map(|_| watch(broker, options.window().duration))
            .collect()
    })
}

pub(crate) fn watch(broker: &Alone<'_>, time: Duration) -> anyhow::Result<Figures> {
    let (before, begun) = (broker.usage()?, Instant::now());
    let_pass(time);
    let usage = broker.usage()?;
    let share = (usage.cpu_seconds - before.cpu_seconds) / begun.elapsed().as_secs_f64();
    Ok(Figures::from([
        (Figure::CorePercent, 100.0 * share),
        (Figure::ResidentMib, usage.resident_mib),
        (Figure::AnonymousMib, usage.anonymous_mib),
    ]))
}

pub(crate) fn let_pass(time: Duration) {
    let end = Instant::now() + time;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        std::thread::park_timeout(left);
    }
}
