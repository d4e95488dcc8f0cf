//! Timer messages: the cost of sending them, and how late each one reaches its queue.
//!
//! Invariant: lateness is the store time of the delivered record minus the requested time, so it does
//! not depend on this reader. A message that is early, missing or repeated fails the measurement.

use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rmq_protocol::header::PullMessage;
use rmq_protocol::message::Record;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::remoting::{Command, request_code};

use super::{fill_plan, now_millis};
use crate::TimerArgs;
use crate::control::{Control, resolve};
use crate::engine::{self, Measured, Plan, Traffic};
use crate::frames::{SendShape, Template};
use crate::process::{listener_of, usage};
use crate::progress::Progress;
use crate::report::Report;

const GROUP: &str = "bench-consumer";
/// Stands for the due time in the template, and has as many digits.
const PLACEHOLDER: &str = "#############";
/// A prime above every count: multiplying by it shuffles the messages.
const SHUFFLE: u128 = 11_400_714_819_323_198_549;
/// The wait ends when everything is due and nothing has arrived for this long.
const SILENCE_MILLIS: i64 = 120_000;
const POLL: Duration = Duration::from_millis(20);

struct TimerSends<'a> {
    args: &'a TimerArgs,
    template: Template,
    /// Where the placeholder is in a frame.
    due_at: usize,
    body: bytes::Bytes,
    born_at: i64,
    sent: u64,
}

impl<'a> TimerSends<'a> {
    fn new(args: &'a TimerArgs) -> Result<Self> {
        let shape = SendShape::new(1, args.size, 1);
        let body = bytes::Bytes::from(shape.body());
        let time = format!("{}\\u0001{PLACEHOLDER}\\u0002", names::TIMER_DELIVER_MS);
        let template = shape.template_with(&args.topic, 0, body.len(), &time);
        let mut frame = Vec::new();
        template.write(0, 0, &mut frame);
        let due_at = frame
            .windows(PLACEHOLDER.len())
            .rposition(|bytes| bytes == PLACEHOLDER.as_bytes())
            .context("the request has no delivery time")?;
        Ok(Self {
            args,
            template,
            due_at,
            body,
            born_at: shape.born_at,
            sent: 0,
        })
    }

    /// When the message of this rank is due.
    fn due(&self, rank: u128) -> i64 {
        let spread = self.args.spread.as_millis() * rank / u128::from(self.args.count);
        self.born_at
            .saturating_add((self.args.delay.as_millis() + spread) as i64)
    }
}

impl Traffic for TimerSends<'_> {
    fn request(&mut self, _lane: usize, opaque: i32, out: &mut Vec<u8>) {
        let start = out.len() + self.due_at;
        self.template.write(opaque, self.sent, out);
        let due = self.due(u128::from(self.sent) * SHUFFLE % u128::from(self.args.count));
        // The broker refuses any time that has more digits.
        let _ = write!(
            &mut out[start..start + PLACEHOLDER.len()],
            "{:013}",
            due.min(9_999_999_999_999)
        );
        self.template.write_body(&self.body, out);
        self.sent += 1;
    }
}

/// `bench timer`: the report of the sends, then that of the deliveries.
pub(crate) fn run(args: &TimerArgs) -> Result<Vec<Report>> {
    let addr = resolve(&args.addr)?;
    let mut control = Control::connect(addr)?;
    control.create_topics(std::slice::from_ref(&args.topic), 1, |_| {})?;
    control.create_group(GROUP)?;
    let first = control.stored(std::slice::from_ref(&args.topic), 1)?;
    let TimerArgs {
        size,
        connections,
        inflight,
        ..
    } = *args;
    let plan = Plan {
        title: format!("send timers of {size} B, {connections} connections × {inflight} in flight"),
        connections,
        inflight,
        pid: listener_of(addr),
        ..fill_plan(addr, args.count.into())
    };
    let mut sends = TimerSends::new(args)?;
    let sent = engine::run(&plan, &mut sends).context("sending")?;
    let report =
        |title: &str, measured| Report::of(title.into(), addr.to_string(), plan.pid, measured);
    let mut reports = vec![report(&plan.title, &sent)];
    if args.no_wait || sent.acknowledged == 0 {
        return Ok(reports);
    }
    // The first connection may have been closed as idle.
    let mut control = Control::connect(addr)?;
    let mut delivered = Measured::new()?;
    let before = plan.pid.and_then(usage);
    let end = wait(&mut control, &sends, first + sent.acknowledged as i64)?;
    delivered.server = before.zip(plan.pid.and_then(usage));
    delivered.seconds = (now_millis() - sends.due(0)) as f64 / 1e3;
    read(&mut control, &sends, first..end, &mut delivered)?;
    let (arrived, expected) = (delivered.messages, sent.acknowledged);
    ensure!(
        arrived == expected,
        "{arrived} messages arrived for {expected} sends; use a topic without other pending timers"
    );
    (delivered.requests, delivered.acknowledged) = (arrived, arrived);
    reports.push(report(
        &format!("lateness of timers due over {:?}", args.spread),
        &delivered,
    ));
    Ok(reports)
}

/// Waits until the queue reaches `expected` or stops growing, and returns its end.
fn wait(control: &mut Control, sends: &TimerSends<'_>, expected: i64) -> Result<i64> {
    let mut progress = Progress::new("waiting for timers");
    let topics = std::slice::from_ref(&sends.args.topic);
    let (mut end, mut active_until) = (0, sends.due(sends.args.count.into()));
    loop {
        let previous = std::mem::replace(&mut end, control.stored(topics, 1)?);
        if end > previous {
            active_until = active_until.max(now_millis());
        }
        if end >= expected || now_millis() - active_until > SILENCE_MILLIS {
            return Ok(end);
        }
        progress.show(Instant::now(), || format!("{} pending", expected - end));
        std::thread::park_timeout(POLL);
    }
}

fn read(
    control: &mut Control,
    sends: &TimerSends<'_>,
    mut offsets: std::ops::Range<i64>,
    delivered: &mut Measured,
) -> Result<()> {
    while !offsets.is_empty() {
        let header = PullMessage::of_all(GROUP, &sends.args.topic, 0, offsets.start, 256);
        let response =
            control.call(Command::request(request_code::PULL_MESSAGE).with_header(&header))?;
        let mut rest = &response.body[..];
        ensure!(!rest.is_empty(), "a pull succeeded without messages");
        while !rest.is_empty() {
            let (record, length) = Record::decode(rest)?;
            rest = &rest[length..];
            offsets.start += 1;
            if record.born_at != sends.born_at {
                continue;
            }
            let due = properties::get_str(record.properties, names::TIMER_DELIVER_MS);
            let late = record.stored_at - due.context("a message lost its time")?.parse::<i64>()?;
            ensure!(late >= 0, "a message was delivered {} ms early", -late);
            delivered
                .latency
                .saturating_record(late.unsigned_abs() * 1_000_000);
            delivered.messages += 1;
        }
    }
    Ok(())
}
