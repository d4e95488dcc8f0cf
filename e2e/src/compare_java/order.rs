//! Sends, pulls and pops on a topic that keeps its order, beside a build without that feature.
//!
//! **Invariant:** both brokers get the same load. Ours has fixed its list, and no change is under way.

use super::Options;
use super::alone::{Alone, Side};
use super::row::{Figure, OURS, Row};
use super::turns::{CACHED_MESSAGES, bench, fill, take_turns};
use crate::until;
use rmq_protocol::order::{GET_ORDER, OrderPhase, OrderStatus};
use rmq_protocol::remoting::{Command, request_code};
use std::time::Duration;

pub(super) const SENDS: &str = "keepOrder: single messages of 1 KiB";
pub(super) const PULLS: &str = "keepOrder: cached reads of 32 × 1 KiB";
pub(super) const POPS: &str = "keepOrder: pops of 32 × 1 KiB";
const EARLIER: &str = "earlier build";

pub(super) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let binary = match std::env::var_os("E2E_BEFORE_ORDER_BIN") {
        Some(path) => path.into(),
        None => crate::suite::quota_baseline_binary()?,
    };
    let (ours, earlier) = (
        Alone::start(Side::Ours)?,
        Alone::start(Side::Binary(&binary))?,
    );
    keep_order(&ours)?;
    for broker in [&ours, &earlier] {
        fill(&broker.address, "", CACHED_MESSAGES)?;
    }
    let load = match name {
        PULLS => "pull -c8 --fill=0",
        POPS => "pop -c8 -w32 --fill=0",
        _ => "send",
    };
    let series = take_turns(&[OURS, EARLIER], options, |name| {
        let broker = if name == OURS { &ours } else { &earlier };
        Ok(bench(&broker.address, load, options.window())?.figures())
    })?;
    let mut row = Row::new(name, series);
    row.compare(OURS, EARLIER, &[Figure::MessagesPerSecond.goal(0.97)]);
    Ok(row)
}

fn keep_order(broker: &Alone<'_>) -> anyhow::Result<()> {
    let about = |code| Command::request(code).with_ext("topic", "bench");
    let create = about(request_code::UPDATE_AND_CREATE_TOPIC)
        .with_ext("defaultTopic", "TBW102")
        .with_ext("readQueueNums", "8")
        .with_ext("writeQueueNums", "8")
        .with_ext("perm", "6")
        .with_ext("topicFilterType", "SINGLE_TAG")
        .with_ext("order", "false")
        .with_ext("attributes", "+keep.order=true");
    broker.call(create)?;
    until(Duration::from_mins(1), "the list of queues", || {
        Ok(
            OrderStatus::from_json(&broker.call(about(GET_ORDER))?.body)?.phase
                == OrderPhase::Stable,
        )
    })
}
