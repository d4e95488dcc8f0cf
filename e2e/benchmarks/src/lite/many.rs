//! What many idle lite topics cost a broker: memory, open files, and the time of a start.
//!
//! **Invariant:** one consumer group has consumed every lite topic, so each also has an offset.

use super::{MEMORY, Options, PARENT, START, complete, fill, part};
use crate::alone::{Alone, Side};
use crate::idle::let_pass;
use crate::results::{Figure, Row};
use crate::turns::{Window, bench};
use anyhow::Context as _;
use rmq_e2e::requests::{self, lite_header};
use rmq_protocol::body::ParentTopicInfo;
use rmq_protocol::remoting::{Command, request_code};
use std::time::{Duration, Instant};

/// Small, so that a million messages fit in one file of the log.
pub(super) const BODY_BYTES: u64 = 128;
/// The first lite topic of `rocketmq bench lite`.
const FIRST_NAME: &str = "s00000000";
const BYTES_EACH_MAX: f64 = 200.0;
const READINGS: u32 = 4;
const START_RATIO_MAX: f64 = 10.0;
/// What a broker takes last before a kill, so that its checkpoint is not at the end of the log.
const LAST_LOAD: Duration = Duration::from_secs(1);

/// Makes so many lite topics, of which `existing` already have their message, and consumes them all.
fn populate(broker: &Alone<'_>, count: u64, existing: u64) -> anyhow::Result<()> {
    fill(broker, count, 1, BODY_BYTES)?;
    complete(broker, &part("receive", count), count + existing)?;
    expect_lite_topics(broker, count)
}

fn expect_lite_topics(broker: &Alone<'_>, count: u64) -> anyhow::Result<()> {
    let request = Command::request(request_code::GET_PARENT_TOPIC_INFO).with_ext("topic", PARENT);
    let found = ParentTopicInfo::from_json(&broker.call(request)?.body)?.lite_topic_count;
    anyhow::ensure!(
        u64::try_from(found) == Ok(count),
        "the broker has {found} lite topics of {count}"
    );
    Ok(())
}

/// A broker at rest.
struct Held {
    anonymous_mib: f64,
    files: usize,
}

impl Held {
    /// The least of several readings, because a periodic flush opens files and fills buffers for a moment.
    fn after(rest: Duration, broker: &Alone<'_>) -> anyhow::Result<Self> {
        let (mut anonymous_mib, mut files) = (f64::MAX, usize::MAX);
        for _ in 0..READINGS {
            let_pass(rest / READINGS);
            anonymous_mib = anonymous_mib.min(broker.usage()?.anonymous_mib);
            files = files.min(std::fs::read_dir(format!("/proc/{}/fd", broker.pid()))?.count());
        }
        Ok(Self {
            anonymous_mib,
            files,
        })
    }
}

/// The goal is for the process that has served the load, whatever its allocator has kept.
pub(super) fn memory(options: &Options) -> anyhow::Result<Row> {
    let (few, many) = (options.thousandth(), options.lite_topics);
    let mut broker = options.start(Side::Ours)?;
    populate(&broker, few, 0)?;
    let base = Held::after(options.rest / 3, &broker)?;
    populate(&broker, many, few)?;
    let idle = Held::after(options.rest, &broker)?;
    broker.restart(None, |_| Ok(()))?;
    expect_lite_topics(&broker, many).context("after a restart")?;
    let restarted = Held::after(options.rest / 3, &broker)?;

    let bytes_each = |held: &Held| {
        (held.anonymous_mib - base.anonymous_mib) * f64::from(1 << 20) / (many - few) as f64
    };
    let line = |count, held: &Held| {
        format!(
            "{count} lite topics: {:.1} MiB of anonymous memory, {} open files",
            held.anonymous_mib, held.files
        )
    };
    let mut row = Row::new(MEMORY, Vec::new());
    row.notes = vec![
        line(few, &base),
        format!("{}; {:.0} B for each", line(many, &idle), bytes_each(&idle)),
        format!(
            "after a restart, {}; {:.0} B for each",
            line(many, &restarted),
            bytes_each(&restarted)
        ),
    ];
    if bytes_each(&idle) > BYTES_EACH_MAX {
        row.missed
            .push(format!("more than {BYTES_EACH_MAX} B for each"));
    }
    if idle.files > base.files {
        row.missed.push("the open files grew".to_owned());
    }
    Ok(row)
}

pub(super) fn start(options: &Options) -> anyhow::Result<Row> {
    let kills = |count| {
        let mut broker = options.start(Side::Ours)?;
        populate(&broker, count, 0)?;
        // The offsets are written every five seconds.
        let_pass(options.rest / 2);
        let kills = (0..options.rounds).map(|_| kill_and_start(&mut broker, count));
        kills.collect::<anyhow::Result<Vec<_>>>()
    };
    let (few, many) = (options.tenth(), options.lite_topics);
    let names = [few, many].map(|count| format!("{count} lite topics"));
    Ok(Row::pair(
        START,
        Figure::Millis.goal(START_RATIO_MAX),
        [(&names[0], &kills(few)?), (&names[1], &kills(many)?)],
    ))
}

/// Returns the milliseconds from the start until a lite topic has taken a send.
fn kill_and_start(broker: &mut Alone<'_>, count: u64) -> anyhow::Result<f64> {
    let load = format!("{} -s{BODY_BYTES} --rate=10000", part("send", count));
    bench(&broker.address, &load, Window::without_warmup(LAST_LOAD))?;
    let (until_plain_send, _) = broker.kill_and_start()?;
    let begun = Instant::now();
    let header = lite_header(PARENT, 0, FIRST_NAME);
    broker.call(requests::send(&header, "x"))?;
    let time = until_plain_send + begun.elapsed();
    expect_lite_topics(broker, count).context("after a kill")?;
    Ok(time.as_secs_f64() * 1e3)
}
