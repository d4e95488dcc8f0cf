//! Kill -9 of a broker with a long log: the time from its next start until it accepts a send.
//!
//! **Invariant:** each kill follows the same load, with the page cache as that left it; a broker whose log is
//! shorter afterwards has failed, however soon it is back.

use crate::Options;
use crate::alone::in_turn;
use crate::results::{Figure, Figures, Row};
use crate::turns::{Window, bench, fill};
use std::time::Duration;

pub(crate) const NAME: &str = "broker: start after kill -9";
/// No record of a body of 1 KiB is longer.
const RECORD_BYTES_MAX: u64 = 1400;
/// What a broker took last before a kill, so that its checkpoint is not at the end of the log.
const LAST_LOAD: Window = Window::without_warmup(Duration::from_secs(2));

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let log_bytes = u64::from(options.log_mib) << 20;
    in_turn(name, options, &[Figure::Millis.goal(1.0)], |broker| {
        while let Some(missing) = log_bytes.checked_sub(broker.log_end()?) {
            fill(&broker.address, "", missing / RECORD_BYTES_MAX + 1000)?;
        }
        let kill = |_| {
            bench(&broker.address, "send --rate=10000", LAST_LOAD)?;
            let before = broker.log_end()?;
            let (time, after) = broker.kill_and_start()?;
            Ok(Figures::from([
                (Figure::Millis, time.as_secs_f64() * 1e3),
                (Figure::Failures, f64::from(after <= before)),
            ]))
        };
        (0..options.rounds).map(kill).collect()
    })
}
