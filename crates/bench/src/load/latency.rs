//! End to end on an idle broker: a consumer waits in a pull or pop, a message is sent, it arrives.
//!
//! Invariant: one message at a time, and the consumer's request is on its way before it is sent. What
//! was popped is acknowledged before the next pop.

use std::io;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hdrhistogram::Histogram;
use mio::{Events, Poll, Token};

use super::{pop::Pops, pull::pull_template};
use crate::LatencyArgs;
use crate::conn::{Conn, SCRATCH_BYTES};
use crate::control::{Control, resolve};
use crate::engine::Measured;
use crate::frames::{OPAQUE_FIRST, SendShape, Template};
use crate::process::{listener_of, usage};
use crate::progress::Progress;
use crate::reply::Reply;
use crate::report::Report;
use crate::security::Link;

const SENDER: Token = Token(0);
const RECEIVER: Token = Token(1);
/// How long the server may hold a poll; a message is sent long before.
const HOLD_MILLIS: u32 = 15_000;
const ARRIVE_MAX: Duration = Duration::from_secs(20);
/// Number of an ack, whose answer nobody waits for.
const ACK: i32 = OPAQUE_FIRST + 1;

struct Pair {
    poll: Poll,
    sender: Conn,
    receiver: Conn,
    scratch: Vec<u8>,
}

/// What an answer says.
#[derive(Debug)]
struct Answer {
    code: i32,
    /// Next offset of a pull.
    next: Option<i64>,
    /// Acks of what was popped.
    acks: Vec<Template>,
}

impl Pair {
    fn open(addr: std::net::SocketAddr) -> Result<Self> {
        let poll = Poll::new()?;
        let connect = |token| -> Result<Conn> {
            let stream = Link::connect(addr)?.register(&poll, token)?;
            Ok(Conn::new(stream))
        };
        let (sender, receiver) = (connect(SENDER)?, connect(RECEIVER)?);
        Ok(Self {
            poll,
            sender,
            receiver,
            scratch: vec![0; SCRATCH_BYTES],
        })
    }

    /// Waits for what comes next, up to `limit`: answers to the sender and to the receiver.
    fn wait(
        &mut self,
        limit: Duration,
        pops: Option<&Pops>,
    ) -> Result<(Option<Answer>, Option<Answer>)> {
        let mut events = Events::with_capacity(16);
        match self.poll.poll(&mut events, Some(limit)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok((None, None)),
            other => other?,
        }
        let (mut sent, mut received) = (None, None);
        for event in &events {
            let (conn, answer) = match event.token() {
                SENDER => (&mut self.sender, &mut sent),
                _ => (&mut self.receiver, &mut received),
            };
            conn.read(&mut self.scratch, |_, frame| {
                let reply = Reply::scan(frame).ok_or_else(|| {
                    io::Error::other("the server sent a frame that is not a response")
                })?;
                if reply.opaque == ACK && reply.code == 0 {
                    return Ok(());
                }
                let next = reply.field(b"\"nextBeginOffset\":");
                let acks = pops.and_then(|pops| {
                    let acks = pops.acks_of((0, 0), &reply)?;
                    acks.iter().map(|ack| pops.ack_template(ack)).collect()
                });
                *answer = Some(Answer {
                    code: reply.code,
                    next,
                    acks: acks.unwrap_or_default(),
                });
                Ok(())
            })
            .context("connection lost")?;
        }
        Ok((sent, received))
    }
}

struct Probe<'a> {
    args: &'a LatencyArgs,
    pair: Pair,
    send: Template,
    body: bytes::Bytes,
    /// Where the next pull begins.
    offset: i64,
    /// Pops instead.
    pops: Option<Pops>,
    end_to_end: Histogram<u64>,
}

impl Probe<'_> {
    /// Takes what a new group gets at once, as Java has it: the newest message that was there before.
    fn pass_over(&mut self) -> Result<()> {
        while let Some(pops) = &self.pops {
            let request = pops.waiting(0).context("there is no topic to pop from")?;
            request.write(OPAQUE_FIRST, 0, &mut self.pair.receiver.out);
            self.pair.receiver.flush()?;
            let answer = loop {
                if let (_, Some(answer)) = self.pair.wait(ARRIVE_MAX, Some(pops))? {
                    break answer;
                }
            };
            for ack in answer.acks {
                ack.write(ACK, 0, &mut self.pair.receiver.out);
            }
            if answer.code != 0 {
                break;
            }
        }
        Ok(())
    }

    /// Rests with the poll waiting, then sends one message and times its arrival.
    fn round(&mut self, number: u64) -> Result<()> {
        let request = if let Some(pops) = &self.pops {
            pops.waiting(HOLD_MILLIS)
                .context("there is no topic to pop from")?
        } else {
            let place = (0, self.offset);
            let (group, topic) = (&self.args.group, &self.args.topic);
            pull_template(group, topic, place, 32, HOLD_MILLIS, None)
        };
        request.write(OPAQUE_FIRST, 0, &mut self.pair.receiver.out);
        self.pair.receiver.flush()?;
        let rested = Instant::now() + self.args.gap;
        loop {
            let left = rested.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            let (_, early) = self.pair.wait(left, None)?;
            if let Some(answer) = early {
                bail!(
                    "a long poll returned code {} before a message was sent",
                    answer.code
                );
            }
        }
        self.send
            .write(OPAQUE_FIRST, number, &mut self.pair.sender.out);
        self.send.write_body(&self.body, &mut self.pair.sender.out);
        let start = Instant::now();
        self.pair.sender.flush()?;
        let (mut sent, mut received) = (false, false);
        while !(sent && received) {
            ensure!(
                start.elapsed() < ARRIVE_MAX,
                "timed out waiting for a message to arrive"
            );
            let (ack, arrival) = self.pair.wait(ARRIVE_MAX, self.pops.as_ref())?;
            if let Some(ack) = ack {
                ensure!(ack.code == 0, "a send failed with code {}", ack.code);
                sent = true;
            }
            if let Some(arrival) = arrival {
                ensure!(
                    arrival.code == 0,
                    "a long poll failed with code {}",
                    arrival.code
                );
                self.end_to_end
                    .saturating_record(start.elapsed().as_nanos() as u64);
                self.offset = arrival.next.unwrap_or(self.offset + 1);
                for ack in arrival.acks {
                    ack.write(ACK, 0, &mut self.pair.receiver.out);
                }
                received = true;
            }
        }
        Ok(())
    }
}

/// `bench latency`.
pub(crate) fn run(args: &LatencyArgs) -> Result<Report> {
    let addr = resolve(&args.addr)?;
    let mut control = Control::connect(addr)?;
    let topics = [args.topic.clone()];
    control.create_topics(&topics, 1, |_| {})?;
    control.create_group(&args.group)?;
    let offset = control.stored(&topics, 1)?;
    let shape = SendShape::new(1, args.size, 1);
    let body = bytes::Bytes::from(shape.body());
    let mut probe = Probe {
        args,
        pair: Pair::open(addr)?,
        send: shape.template(&args.topic, 0, body.len()),
        body,
        offset,
        pops: if args.pop {
            Some(Pops::of_one(addr, &args.topic, &args.group)?)
        } else {
            None
        },
        end_to_end: Histogram::new_with_bounds(100, 60_000_000_000, 3)?,
    };
    probe.pass_over()?;
    for number in 0..u64::from(args.count.min(50)) {
        probe.round(number)?;
    }
    probe.end_to_end.reset();
    let pid = args.pid.or_else(|| listener_of(addr));
    let (begun, start) = (pid.and_then(usage), Instant::now());
    let mut progress = Progress::new("latency");
    for number in 0..u64::from(args.count) {
        progress.show(Instant::now(), || format!("{number} of {}", args.count));
        probe.round(100 + number)?;
    }
    let mut measured = Measured::new()?;
    measured.seconds = start.elapsed().as_secs_f64();
    measured.requests = u64::from(args.count);
    measured.messages = measured.requests;
    measured.acknowledged = measured.requests;
    measured.latency = probe.end_to_end;
    measured.server = begun.zip(pid.and_then(usage));
    let way = if args.pop { "pop" } else { "pull" };
    let title = format!(
        "end to end, idle, {} B, every {:?}, to a waiting {way}",
        args.size, args.gap
    );
    Ok(Report::of(title, addr.to_string(), pid, &measured))
}
