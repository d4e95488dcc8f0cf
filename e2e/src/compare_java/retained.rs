//! The memory that a broker retains after heavy loads.
//!
//! **Invariant:** both brokers get the same loads for the same time, and then rest for at least a minute.

use super::Options;
use super::alone::{Alone, Side};
use super::idle::let_pass;
use super::row::{Figure, Figures, JAVA, OURS, Row, Series};
use super::turns::{CACHED_MESSAGES, bench, fill};
use crate::java::JavaTools;
use anyhow::Context as _;
use std::time::Duration;

pub(super) const NAME: &str = "memory retained after the loads";
const REST: Duration = Duration::from_mins(1);
const LOADS: [&str; 6] = [
    "send",
    "send -c8 -w32",
    "send -b16",
    "pull -c8 --fill=0 --topic=read",
    "pop -c8 -w32 --fill=0 --topic=read",
    "send --transactional -c8 -w32",
];

pub(super) fn measure(options: &Options) -> anyhow::Result<Row> {
    let tools = JavaTools::prepare_for_measurements()?;
    // Ours is last, so that it does not get the longer rest.
    let java = loaded(Side::Java(&tools), options).context(JAVA)?;
    let ours = loaded(Side::Ours, options).context(OURS)?;
    let_pass(REST);
    let series = |name, broker: &Alone<'_>| {
        let figures = Figures::from([(Figure::AnonymousMib, broker.usage()?.anonymous_mib)]);
        anyhow::Ok(Series::new(name, vec![figures]))
    };
    let mut row = Row::new(NAME, vec![series(OURS, &ours)?, series(JAVA, &java)?]);
    row.compare(OURS, JAVA, &[Figure::AnonymousMib.goal(0.05)]);
    Ok(row)
}

fn loaded<'a>(side: Side<'a>, options: &Options) -> anyhow::Result<Alone<'a>> {
    let broker = Alone::start(side)?;
    fill(&broker.address, "--topic=read", CACHED_MESSAGES)?;
    for load in LOADS {
        let report = bench(&broker.address, load, options.window())?;
        anyhow::ensure!(report.messages > 0.0, "`bench {load}` moved no message");
    }
    Ok(broker)
}
