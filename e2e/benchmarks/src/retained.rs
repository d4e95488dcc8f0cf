//! The memory that a broker retains after heavy loads.
//!
//! **Invariant:** both brokers get the same loads for the same time, and then rest for at least a minute.

use crate::Options;
use crate::alone::in_turn;
use crate::idle::let_pass;
use crate::results::{Figure, Row};
use crate::turns::{CACHED_MESSAGES, bench, fill};
use std::time::Duration;

pub(crate) const NAME: &str = "broker: memory retained after the loads";
const REST: Duration = Duration::from_mins(1);
const LOADS: [&str; 6] = [
    "send",
    "send -c8 -w32",
    "send -b16",
    "pull -c8 --fill=0 --topic=read",
    "pop -c8 -w32 --fill=0 --topic=read",
    "send --transactional -c8 -w32",
];

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    in_turn(
        name,
        options,
        &[Figure::AnonymousMib.goal(0.05)],
        |broker| {
            fill(&broker.address, "--topic=read", CACHED_MESSAGES)?;
            for load in LOADS {
                let report = bench(&broker.address, load, options.window())?;
                anyhow::ensure!(report.messages > 0.0, "`bench {load}` moved no message");
            }
            let_pass(REST);
            let mib = broker.usage()?.anonymous_mib;
            Ok(vec![[(Figure::AnonymousMib, mib)].into()])
        },
    )
}
