//! Messages that are popped and never acknowledged: what they cost while they are out, and how they
//! come back.
//!
//! Invariant: every message has a number of its own, so that one that comes back twice within its
//! invisible time is counted. Times are taken from answers: nothing is asked of the server's own
//! statistics.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rmq_protocol::message::Record;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::remoting::request_code;
use rmq_protocol::remoting::response_code::{POLLING_FULL, POLLING_TIMEOUT, PULL_NOT_FOUND};

use super::{now_millis, send::Sends};
use crate::args::ExpireArgs;
use crate::control::{Control, resolve};
use crate::engine::{self, Plan, Traffic};
use crate::frames::{Template, topic_names};
use crate::process::{listener_of, usage};
use crate::progress::Progress;
use crate::reply::Reply;
use crate::report::Expiry;

/// How long a pop of the second part waits for messages, in milliseconds.
const POLL: &str = "500";
/// What came back stays out for so long: longer than the run.
const AFTERWARDS: Duration = Duration::from_hours(1);
/// Longest wait for messages whose time is over.
const PATIENCE: Duration = Duration::from_mins(5);

/// Pops and counts each message by its number.
struct Taken {
    template: Template,
    /// How often each message came.
    counts: Vec<u8>,
    /// Messages that came.
    distinct: u64,
    /// Messages beyond the first time.
    again: u64,
    /// When the last new one came, in milliseconds since the epoch.
    last_at: i64,
}

impl Taken {
    fn new(args: &ExpireArgs, topic: &str, invisible: Duration, poll: &str) -> Self {
        let fields = [
            ("bornTime", "0"),
            ("consumerGroup", &*args.pull.pull.group),
            ("exp", "*"),
            ("expType", "TAG"),
            ("initMode", "0"),
            ("invisibleTime", &invisible.as_millis().to_string()),
            ("maxMsgNums", &args.pull.pull.max.to_string()),
            ("order", "false"),
            ("pollTime", poll),
            ("queueId", "-1"),
            ("topic", topic),
        ];
        Self {
            template: Template::new(request_code::POP_MESSAGE, &fields, 0),
            counts: vec![0; usize::try_from(args.pull.pull.fill).unwrap_or(0)],
            distinct: 0,
            again: 0,
            last_at: 0,
        }
    }

    fn count(&mut self, mut body: &[u8]) -> u64 {
        let mut came = 0;
        while let Ok((record, length)) = Record::decode(body) {
            came += 1;
            if let Some(count) = number_of(&record).and_then(|at| self.counts.get_mut(at)) {
                if *count == 0 {
                    self.distinct += 1;
                    self.last_at = now_millis();
                } else {
                    self.again += 1;
                }
                *count = count.saturating_add(1);
            }
            body = body.get(length..).unwrap_or_default();
        }
        came
    }
}

/// The number that `Template::write` put into a message's id.
fn number_of(record: &Record<'_>) -> Option<usize> {
    let key = properties::get_str(record.properties, names::UNIQ_KEY)?;
    usize::from_str_radix(key.get(20..)?, 16).ok()
}

impl Traffic for Taken {
    fn request(&mut self, _lane: usize, opaque: i32, out: &mut Vec<u8>) {
        self.template.write(opaque, 0, out);
    }

    fn answer(&mut self, _lane: usize, reply: &Reply<'_>) -> Option<u64> {
        match reply.code {
            0 => Some(self.count(reply.body())),
            PULL_NOT_FOUND | POLLING_FULL | POLLING_TIMEOUT => Some(0),
            _ => None,
        }
    }
}

/// `bench expire`.
pub(crate) fn run(args: &ExpireArgs) -> Result<Expiry> {
    let addr = resolve(&args.pull.addr)?;
    let (load, wanted) = (&args.pull.load, args.pull.pull.fill);
    args.pull.pull.check_for_pop()?;
    ensure!(
        (1..=1 << 32).contains(&wanted),
        "--fill must be between 1 and 4294967296"
    );
    let mut message = args.pull.message.clone();
    message.batch = 1;
    message.topics = 1;
    // A topic of its own: what others left in it would count.
    message.topic = format!("{}-{}", message.topic, now_millis());
    let topics = topic_names(&message.topic, 1);
    let mut control = Control::connect(addr)?;
    control.create_topics(&topics, message.queues, |_| {})?;
    control.create_group(&args.pull.pull.group)?;
    let mut sends = Sends::new(&topics, &message)?;
    let filled = engine::run(&super::fill_plan(addr, wanted), &mut sends).context("filling")?;
    ensure!(
        filled.errors.is_empty(),
        "cannot fill the topic: {:?}",
        filled.errors
    );

    let pid = load.pid.or_else(|| listener_of(addr));
    let memory = || Some(usage(pid?)?.anon_kib);
    let before = memory();
    let round = |title: &str, requests_max, duration| Plan {
        title: title.to_owned(),
        connections: load.connections,
        inflight: load.inflight,
        duration,
        requests_max,
        ..super::fill_plan(addr, wanted)
    };
    let mut out = Taken::new(args, &message.topic, args.invisible, "0");
    let began = now_millis();
    while out.distinct < wanted {
        let left = (wanted - out.distinct).div_ceil(u64::from(args.pull.pull.max.max(1)));
        let plan = round("popping", Some(left), Duration::MAX);
        engine::run(&plan, &mut out).context("popping")?;
        let took = Duration::from_millis((now_millis() - began).unsigned_abs());
        ensure!(
            took < args.invisible,
            "only {} of {wanted} messages were popped before the first was redelivered: use a \
             longer --invisible",
            out.distinct
        );
    }
    let after = memory();
    let due = out.last_at + i64::try_from(args.invisible.as_millis()).unwrap_or(i64::MAX);

    let mut back = Taken::new(args, &message.topic, AFTERWARDS, POLL);
    let mut progress = Progress::new("redelivering");
    let patience = i64::try_from(PATIENCE.as_millis()).unwrap_or(i64::MAX);
    while back.distinct < wanted && now_millis() < due.saturating_add(patience) {
        let plan = round("redelivering", None, Duration::from_secs(1));
        engine::run(&plan, &mut back).context("waiting for redelivery")?;
        progress.show(std::time::Instant::now(), || {
            format!("{} of {wanted}", back.distinct)
        });
    }
    Ok(Expiry {
        target: addr.to_string(),
        messages: wanted,
        taken_seconds: (out.last_at - began) as f64 / 1e3,
        came_back: back.distinct,
        came_twice: back.again,
        last_seconds_after_its_time: (back.last_at - due) as f64 / 1e3,
        bytes_in_flight: before
            .zip(after)
            .map(|(before, after)| after.saturating_sub(before) as f64 * 1024.0 / wanted as f64),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_known_by_the_number_in_its_id() {
        let text = format!("UNIQ_KEY\u{1}7F0000010001{:08X}{:012X}\u{2}", 7, 4_711);
        let record = Record {
            body_crc: 0,
            queue_id: 0,
            flag: 0,
            queue_offset: 0,
            physical_offset: 0,
            sys_flag: 0,
            born_at: 0,
            born_host: ([127, 0, 0, 1], 1).into(),
            stored_at: 0,
            store_host: ([127, 0, 0, 1], 1).into(),
            reconsume_times: 1,
            prepared_transaction_offset: 0,
            body: b"b",
            topic: "t",
            properties: text.as_bytes(),
        };
        assert_eq!(number_of(&record), Some(4_711));
    }
}
