//! Pulling: every lane walks one queue from its start to its end, again and again.
//!
//! Invariant: messages are counted in the answer's body, not taken from what was asked for.

use anyhow::{Context as _, Result, bail, ensure};
use rmq_protocol::remoting::request_code::PULL_MESSAGE;
use rmq_protocol::remoting::response_code::{
    PULL_NOT_FOUND, PULL_OFFSET_MOVED, PULL_RETRY_IMMEDIATELY, SYSTEM_BUSY,
};

use super::{describe, fill_plan, plan, reading, send::Sends, sql};
use crate::PullArgs;
use crate::control::{Control, resolve};
use crate::engine::{self, Traffic};
use crate::frames::{Template, topic_names};
use crate::reply::Reply;
use crate::report::Report;

/// Messages of one request when filling.
const FILL_BATCH: usize = 32;
/// Attempts to bring a busy server what it refused.
const FILL_ROUNDS: usize = 20;

/// Where one lane reads.
#[derive(Clone, Debug)]
struct Cursor {
    topic: String,
    queue: u32,
    offset: i64,
}

/// See the module.
#[derive(Debug)]
struct Pulls {
    cursors: Vec<Cursor>,
    group: String,
    max: u32,
    sql: Option<&'static str>,
    once: bool,
    has_ended: bool,
}

/// A pull request at an offset; `hold` is how long the server may keep it, in milliseconds.
pub(crate) fn pull_template(
    group: &str,
    topic: &str,
    (queue, offset): (u32, i64),
    max: u32,
    hold: u32,
    sql: Option<&str>,
) -> Template {
    // Subscription in the header (4), and suspend (2) when it may be held.
    let sys_flag = if hold > 0 { "6" } else { "4" };
    let fields = [
        ("commitOffset", "0"),
        ("consumerGroup", group),
        ("expressionType", sql.map_or("TAG", |_| "SQL92")),
        ("maxMsgNums", &max.to_string()),
        ("queueId", &queue.to_string()),
        ("queueOffset", &offset.to_string()),
        ("subVersion", "0"),
        ("subscription", sql.unwrap_or("*")),
        ("suspendTimeoutMillis", &hold.to_string()),
        ("sysFlag", sys_flag),
        ("topic", topic),
    ];
    Template::new(PULL_MESSAGE, &fields, 0)
}

/// Counts the records of a pull answer by their length words.
fn count_records(mut body: &[u8]) -> u64 {
    let mut count = 0;
    while let Some(word) = body.first_chunk::<4>() {
        let length = u32::from_be_bytes(*word) as usize;
        match body.get(length..) {
            Some(rest) if length > 0 => body = rest,
            _ => break,
        }
        count += 1;
    }
    count
}

impl Traffic for Pulls {
    fn request(&mut self, lane: usize, opaque: i32, out: &mut Vec<u8>) {
        if let Some(at) = self.cursors.get(lane) {
            let place = (at.queue, at.offset);
            pull_template(&self.group, &at.topic, place, self.max, 0, self.sql)
                .write(opaque, 0, out);
        }
    }

    fn answer(&mut self, lane: usize, reply: &Reply<'_>) -> Option<u64> {
        let cursor = self.cursors.get_mut(lane)?;
        match reply.code {
            0 | PULL_RETRY_IMMEDIATELY => {
                let count = count_records(reply.body());
                let next = reply.field(b"\"nextBeginOffset\":");
                cursor.offset = next.unwrap_or(cursor.offset + count as i64);
                Some(count)
            }
            PULL_NOT_FOUND if self.once => {
                self.has_ended = true;
                Some(0)
            }
            PULL_NOT_FOUND | PULL_OFFSET_MOVED => {
                cursor.offset = reply.field(b"\"minOffset\":").unwrap_or(0);
                Some(0)
            }
            _ => None,
        }
    }

    fn is_done(&self) -> bool {
        self.has_ended
    }
}

/// `bench pull` and `bench pop`, which differ in how they `measure`.
pub(crate) fn run(args: &PullArgs, measure: fn(&PullArgs) -> Result<Report>) -> Result<Report> {
    let setup_seconds = prepare(args)?;
    let mut report = measure(args)?;
    report.setup_seconds = setup_seconds;
    Ok(report)
}

/// Makes the topics and fills them; how many seconds filling took.
pub(crate) fn prepare(args: &PullArgs) -> Result<Option<f64>> {
    let addr = resolve(&args.addr)?;
    let mut message = args.message.clone();
    ensure!(message.queues > 0, "--queues must be at least 1");
    let topics = topic_names(&message.topic, message.topics);
    if !message.no_create {
        let mut control = Control::connect(addr)?;
        control.create_topics(&topics, message.queues, |_| {})?;
        control.create_group(&args.pull.group)?;
    }
    if args.pull.fill == 0 {
        return Ok(None);
    }
    message.batch = FILL_BATCH;
    let mut sends = if args.pull.sql {
        Sends::with_body(&topics, &message, |shape| {
            sql::with_properties(&shape.body())
        })?
    } else {
        Sends::new(&topics, &message)?
    };
    let mut requests = args.pull.fill.div_ceil(FILL_BATCH as u64);
    let mut seconds = 0.0;
    for _ in 0..FILL_ROUNDS {
        let filled = engine::run(&fill_plan(addr, requests), &mut sends).context("filling")?;
        seconds += filled.seconds;
        let reason = filled.first_error.unwrap_or_default();
        let busy = filled.errors.get(&SYSTEM_BUSY);
        ensure!(
            filled.errors.len() <= usize::from(busy.is_some()),
            "cannot fill the topic: {:?} {reason}",
            filled.errors
        );
        // A Java broker refuses what it cannot take in 200 ms, which is much while it is cold.
        match busy {
            None => return Ok(Some(seconds)),
            Some(refused) => requests = *refused,
        }
    }
    bail!("cannot fill the topic: the server was still busy after {FILL_ROUNDS} rounds")
}

/// Pulls what is there.
pub(crate) fn measure(args: &PullArgs) -> Result<Report> {
    let addr = resolve(&args.addr)?;
    let (load, message, max) = (&args.load, &args.message, args.pull.max);
    ensure!(message.queues > 0, "--queues must be at least 1");
    let topics = topic_names(&message.topic, message.topics);
    let cursors = (0..load.connections * load.inflight)
        .map(|lane| Cursor {
            topic: topics[lane / message.queues as usize % topics.len()].clone(),
            queue: (lane % message.queues as usize) as u32,
            offset: 0,
        })
        .collect();
    let mut pulls = Pulls {
        cursors,
        group: args.pull.group.clone(),
        max,
        sql: args.pull.sql.then_some(sql::EXPRESSION),
        once: args.pull.once,
        has_ended: false,
    };
    let filter = if args.pull.sql { " by SQL92" } else { "" };
    let title = format!(
        "pull {max} × {} B{filter}, {}",
        message.size,
        describe(load)
    );
    let plan = plan(title, addr, load);
    let measured = engine::run(&plan, &mut pulls).context("pulling")?;
    reading(plan, &measured)
}

#[cfg(test)]
mod tests {
    use rmq_protocol::remoting::{Command, Serializer, Split, split_frame};

    use super::*;

    #[test]
    fn a_lane_starts_over_at_the_end_of_its_queue_but_not_on_a_retry_or_with_once() {
        let cursor = Cursor {
            topic: "T".to_owned(),
            queue: 0,
            offset: 40,
        };
        let mut pulls = Pulls {
            cursors: vec![cursor],
            group: "G".to_owned(),
            max: 32,
            sql: None,
            once: false,
            has_ended: false,
        };
        for (code, once, offset) in [
            (PULL_RETRY_IMMEDIATELY, false, 42),
            (PULL_NOT_FOUND, true, 42),
            (PULL_NOT_FOUND, false, 7),
        ] {
            (pulls.once, pulls.has_ended) = (once, false);
            let mut bytes = bytes::BytesMut::new();
            Command::response(1, code)
                .with_ext("nextBeginOffset", "42")
                .with_ext("minOffset", "7")
                .encode(Serializer::Json, &mut bytes);
            let Split::Frame { frame, .. } = split_frame(&bytes, 1 << 20).unwrap() else {
                panic!("no frame")
            };
            assert_eq!(pulls.answer(0, &Reply::scan(frame).unwrap()), Some(0));
            assert_eq!(pulls.cursors[0].offset, offset);
            assert_eq!(pulls.is_done(), once);
        }
    }

    #[test]
    fn records_are_counted_up_to_a_torn_one() {
        let record = |length: u32| {
            let mut bytes = length.to_be_bytes().to_vec();
            bytes.resize(length as usize, 0);
            bytes
        };
        let body = [record(10), record(20), record(4)].concat();
        assert_eq!(count_records(&body), 3);
        assert_eq!(count_records(&body[..29]), 1);
        assert_eq!(count_records(&[0, 0, 0, 0, 1]), 0);
        assert_eq!(count_records(&[]), 0);
    }
}
