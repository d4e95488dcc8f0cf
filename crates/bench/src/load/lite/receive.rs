//! Receiving from lite topics: many clients subscribe, pop, and acknowledge each message.
//!
//! Acks go before pops, and pops go to the clients that are likely to have messages.
//!
//! Invariant: a message counts when its ack has succeeded. Subscribing is outside the measured window.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rmq_protocol::body::{
    KvTable, LiteAction, LiteSubscription, LiteSubscriptionCtl, OffsetOption, OffsetOptionType,
};
use rmq_protocol::lite;
use rmq_protocol::message::Record;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::remoting::response_code::{POLLING_FULL, POLLING_TIMEOUT};
use rmq_protocol::remoting::{Command, request_code};

use super::name;
use crate::LiteArgs;
use crate::control::Control;
use crate::engine::{self, Plan, Traffic};
use crate::frames::Template;
use crate::load::pop::{INVISIBLE_MILLIS, broker_name};
use crate::load::{describe, plan, reading};
use crate::reply::Reply;
use crate::report::Report;

/// What a lane has in flight, and for which client.
#[derive(Clone, Copy, Debug)]
enum Flying {
    Pop(usize),
    Ack(usize),
}

#[derive(Debug)]
struct Pops<'a> {
    args: &'a LiteArgs,
    broker: String,
    /// For each client: a pop that returns at once, and one that waits.
    pops: Vec<[Template; 2]>,
    /// Clients that have just had a message or an ack.
    ready: VecDeque<usize>,
    is_ready: Vec<bool>,
    acks: VecDeque<(usize, Template)>,
    lanes: Vec<Flying>,
    turn: usize,
    /// Empty pops since the last message or ack.
    misses: usize,
    /// Messages that are not acknowledged yet.
    left: u64,
}

fn client_id(args: &LiteArgs, client: usize) -> String {
    format!("{}@{client}", args.group)
}

fn pop_template(args: &LiteArgs, client: usize, hold_millis: &str) -> Template {
    let fields = [
        ("bornTime", "0"),
        ("clientId", &client_id(args, client)),
        ("consumerGroup", &args.group),
        ("invisibleTime", INVISIBLE_MILLIS),
        ("maxMsgNum", &args.max.to_string()),
        ("pollTime", hold_millis),
        ("topic", &args.topic),
    ];
    Template::new(request_code::POP_LITE_MESSAGE, &fields, 0)
}

impl Pops<'_> {
    fn wake(&mut self, client: usize) {
        self.misses = 0;
        if !std::mem::replace(&mut self.is_ready[client], true) {
            self.ready.push_back(client);
        }
    }

    /// Queues an ack for each message of a pop.
    fn take(&mut self, client: usize, reply: &Reply<'_>) -> Option<()> {
        let pop_time = reply.field(b"\"popTime\":")?;
        let revive = reply.field(b"\"reviveQid\":")?;
        let head = format!(
            "0 {pop_time} {INVISIBLE_MILLIS} {revive} 0 {} 0 ",
            self.broker
        );
        let mut rest = reply.body();
        while !rest.is_empty() {
            let (record, length) = Record::decode(rest).ok()?;
            rest = rest.get(length..)?;
            let property = |name| properties::get_str(record.properties, name);
            let offset = property(names::INNER_MULTI_QUEUE_OFFSET)?;
            let fields = [
                ("consumerGroup", &*self.args.group),
                ("extraInfo", &[&*head, offset].concat()),
                ("liteTopic", property(names::LITE_TOPIC)?),
                ("offset", offset),
                ("queueId", "0"),
                ("topic", &self.args.topic),
            ];
            let ack = Template::new(request_code::ACK_MESSAGE, &fields, 0);
            self.acks.push_back((client, ack));
        }
        Some(())
    }
}

impl Traffic for Pops<'_> {
    fn request(&mut self, lane: usize, opaque: i32, out: &mut Vec<u8>) {
        if let Some((client, ack)) = self.acks.pop_front() {
            self.lanes[lane] = Flying::Ack(client);
            return ack.write(opaque, 0, out);
        }
        let client = self.ready.pop_front().unwrap_or_else(|| {
            self.turn += 1;
            self.turn % self.pops.len()
        });
        self.is_ready[client] = false;
        // Once nobody has had a message for a whole round, more empty pops would only burn the server's CPU.
        let waits = self.misses > self.pops.len() + self.lanes.len();
        self.pops[client][usize::from(waits)].write(opaque, 0, out);
        self.lanes[lane] = Flying::Pop(client);
    }

    fn answer(&mut self, lane: usize, reply: &Reply<'_>) -> Option<u64> {
        match (*self.lanes.get(lane)?, reply.code) {
            (Flying::Ack(client), 0) => {
                self.wake(client);
                self.left = self.left.saturating_sub(1);
                Some(1)
            }
            (Flying::Pop(client), 0) => {
                self.wake(client);
                self.take(client, reply).map(|()| 0)
            }
            (Flying::Pop(_), POLLING_FULL | POLLING_TIMEOUT) => {
                self.misses += 1;
                Some(0)
            }
            _ => None,
        }
    }

    fn is_done(&self) -> bool {
        self.left == 0
    }
}

/// Subscribes every client to its share of the lite topics from their first messages, or removes the clients.
fn control_all(args: &LiteArgs, addr: SocketAddr, action: LiteAction) -> Result<()> {
    let firsts = (0..args.lite_topics).step_by(args.per_client as usize);
    let commands = firsts.enumerate().map(|(client, first)| {
        let mut change = LiteSubscription {
            action,
            client_id: client_id(args, client),
            group: args.group.clone(),
            topic: args.topic.clone(),
            ..LiteSubscription::default()
        };
        if action == LiteAction::PartialAdd {
            let end = args.lite_topics.min(first + args.per_client);
            change.lite_topic_set = (first..end).map(name).collect();
            change.offset_option = Some(OffsetOption {
                kind: OffsetOptionType::Policy,
                value: OffsetOption::POLICY_MIN,
            });
        }
        let body = LiteSubscriptionCtl {
            subscription_set: vec![change],
        };
        Command::request(request_code::LITE_SUBSCRIPTION_CTL).with_body(body.to_json())
    });
    // One at a time: brokers shed requests that wait in their queues.
    let mut control = Control::connect(addr)?;
    for command in commands {
        control
            .call(command)
            .context("cannot change the subscriptions")?;
    }
    Ok(())
}

/// Java indexes messages after it has acknowledged them, and until then its queues do not count them.
fn wait_until_indexed(control: &mut Control) -> Result<()> {
    let began = Instant::now();
    loop {
        let info = control.call(Command::request(request_code::GET_BROKER_RUNTIME_INFO))?;
        let behind = KvTable::from_json(&info.body)?
            .table
            .remove("dispatchBehindBytes");
        if behind.is_none_or(|bytes| bytes == "0") {
            return Ok(());
        }
        ensure!(
            began.elapsed() < Duration::from_mins(5),
            "the broker is still indexing messages after 5 minutes: stop other loads, and try again"
        );
        #[expect(
            clippy::disallowed_methods,
            reason = "the broker reports its backlog only when it is asked"
        )]
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Pops and acknowledges until the parent's messages are consumed or the time is over.
pub(super) fn measure(args: &LiteArgs, addr: SocketAddr) -> Result<Report> {
    let began = Instant::now();
    let mut control = Control::connect(addr)?;
    wait_until_indexed(&mut control)?;
    let ends = control.max_offsets(std::slice::from_ref(&args.topic), args.queues)?;
    let left = ends.iter().sum::<i64>().unsigned_abs();
    ensure!(
        left > 0,
        "topic {} has no messages: run --part fill first",
        args.topic
    );
    // Java pauses a client for seconds when more of its lite topics are ready than its event queue takes.
    let events = (2 * args.per_client).max(400).to_string();
    let attributes = [
        (lite::BIND_TOPIC, &*args.topic),
        (lite::CLIENT_MAX_EVENTS, &*events),
    ];
    control.create_group_with(&args.group, &attributes)?;
    control_all(args, addr, LiteAction::PartialAdd)?;
    let setup = began.elapsed();
    let (load, clients) = (
        &args.load,
        args.lite_topics.div_ceil(args.per_client) as usize,
    );
    let mut pops = Pops {
        args,
        broker: broker_name(addr)?,
        pops: (0..clients)
            .map(|client| ["0", "100"].map(|hold| pop_template(args, client, hold)))
            .collect(),
        ready: (0..clients).collect(),
        is_ready: vec![true; clients],
        acks: VecDeque::new(),
        lanes: vec![Flying::Pop(0); load.connections * load.inflight],
        turn: 0,
        misses: 0,
        left,
    };
    let title = format!(
        "pop and ack each, {}, {} lite topics, {clients} clients",
        describe(load),
        args.lite_topics
    );
    let plan = Plan {
        warmup: Duration::ZERO,
        ..plan(title, addr, load)
    };
    let measured = engine::run(&plan, &mut pops).context("popping")?;
    control_all(args, addr, LiteAction::CompleteRemove)?;
    let mut report = reading(plan, &measured)?;
    report.setup_seconds = Some(setup.as_secs_f64());
    Ok(report)
}
