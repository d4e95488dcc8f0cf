//! Plain sends and pulls beside an earlier build, which has no archive, quotas or lite topics.
//!
//! **Invariant:** both builds have the same configuration, and their load comes from the current build.

use super::Options;
use super::alone::{Alone, Side};
use super::row::{Figure, OURS, Row};
use super::turns::{CACHED_MESSAGES, bench, fill, take_turns};

pub(super) const SENDS: &str = "baseline: single messages of 1 KiB";
pub(super) const PULLS: &str = "baseline: cached reads of 32 × 1 KiB";
const EARLIER: &str = "earlier build";

pub(super) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let binary = crate::suite::baseline_binary()?;
    let (ours, earlier) = (
        Alone::start(Side::Ours)?,
        Alone::start(Side::Binary(&binary))?,
    );
    let load = if name == PULLS {
        for broker in [&ours, &earlier] {
            fill(&broker.address, "", CACHED_MESSAGES)?;
        }
        "pull -c8 --fill=0"
    } else {
        "send"
    };
    let series = take_turns(&[OURS, EARLIER], options, |name| {
        let broker = if name == OURS { &ours } else { &earlier };
        Ok(bench(&broker.address, load, options.window())?.figures())
    })?;
    let mut row = Row::new(name, series);
    row.compare(OURS, EARLIER, &[Figure::MessagesPerSecond.goal(1.0)]);
    Ok(row)
}
