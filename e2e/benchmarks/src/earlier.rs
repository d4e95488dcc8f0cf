//! One broker beside an earlier build, to show what a feature costs.
//!
//! **Invariant:** both get the same load, from the current build. Where ours keeps the order of the topic, it has
//! fixed its list, and no change is under way.

use crate::Options;
use crate::alone::{Alone, Side};
use crate::results::{EARLIER, Figure, OURS, Row, family};
use crate::turns::{CACHED_MESSAGES, bench, fill, take_turns};
use anyhow::Context as _;
use rmq_e2e::requests::{self, topic_header};
use rmq_e2e::until;
use rmq_protocol::header::CreateTopic;
use rmq_protocol::order::{GET_ORDER, OrderPhase, OrderStatus};
use rmq_protocol::remoting::Command;
use std::path::PathBuf;
use std::time::Duration;

pub(crate) const NAMES: [&str; 11] = [
    "baseline: single messages of 1 KiB",
    "baseline: cached reads of 32 × 1 KiB",
    "keepOrder: single messages of 1 KiB",
    "keepOrder: cached reads of 32 × 1 KiB",
    "keepOrder: pops of 32 × 1 KiB",
    "health: cached reads of 32 × 1 KiB",
    "health: pops of 32 × 1 KiB",
    "lite: plain sends beside a build without lite topics",
    "delivery: single messages of 1 KiB",
    "delivery: cached reads of 32 × 1 KiB",
    "delivery: pops of 32 × 1 KiB",
];

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let given = |variable| std::env::var_os(variable).map(PathBuf::from);
    let binary = match family(name) {
        "baseline" => rmq_e2e::suite::baseline_binary(),
        "health" => rmq_e2e::suite::health_baseline_binary(),
        "delivery" => rmq_e2e::suite::delivery_baseline_binary(),
        "lite" => given("E2E_BEFORE_LITE_BIN")
            .context("set E2E_BEFORE_LITE_BIN to a release build without lite topics"),
        _ => given("E2E_BEFORE_ORDER_BIN").map_or_else(rmq_e2e::suite::quota_baseline_binary, Ok),
    }?;
    let (ours, earlier) = (
        Alone::start(Side::Ours)?,
        Alone::start(Side::Binary(&binary))?,
    );
    if family(name) == "keepOrder" {
        keep_order(&ours)?;
    }
    for broker in [&ours, &earlier] {
        fill(&broker.address, "", CACHED_MESSAGES)?;
    }
    let load = match name {
        _ if name.contains("reads") => "pull -c8 --fill=0",
        _ if name.contains("pops") => "pop -c8 -w32 --fill=0",
        _ => "send",
    };
    let series = take_turns(&[OURS, EARLIER], options, |name| {
        let broker = if name == OURS { &ours } else { &earlier };
        Ok(bench(&broker.address, load, options.window())?.figures())
    })?;
    let mut row = Row::new(name, series);
    let least = if family(name) == "baseline" {
        1.0
    } else {
        0.97
    };
    row.compare(OURS, EARLIER, &[Figure::MessagesPerSecond.goal(least)]);
    Ok(row)
}

fn keep_order(broker: &Alone<'_>) -> anyhow::Result<()> {
    let about = |code| Command::request(code).with_ext("topic", "bench");
    let create = requests::create_topic(&CreateTopic {
        attributes: Some("+keep.order=true".into()),
        ..topic_header("bench", 8)
    });
    broker.call(create)?;
    until(Duration::from_mins(1), "the list of queues", || {
        Ok(
            OrderStatus::from_json(&broker.call(about(GET_ORDER))?.body)?.phase
                == OrderPhase::Stable,
        )
    })
}
