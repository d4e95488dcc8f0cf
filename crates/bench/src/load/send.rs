//! Sending: single messages or batches, over one topic or many.
//!
//! Invariant: a message counts as acknowledged only by an answer of success for its request.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};

use super::{describe, plan, transaction};
use crate::control::{Control, resolve};
use crate::engine::{self, Plan, Traffic};
use crate::frames::{SendShape, Template, topic_names};
use crate::lag::LagWatch;
use crate::reply::Reply;
use crate::report::Report;
use crate::roll::{self, LogEnd};
use crate::{LoadArgs, MessageArgs, SendArgs};

/// See the module.
#[derive(Debug)]
pub(crate) struct Sends {
    templates: Vec<Template>,
    body: bytes::Bytes,
    shape: SendShape,
    /// Percentage of each body that is drawn again for every request, and the generator's state.
    random: u8,
    chance: u64,
    sent: u64,
}

impl Sends {
    /// Requests that go around all queues of all topics.
    pub(crate) fn new(topics: &[String], message: &MessageArgs) -> Result<Self> {
        Self::with_body(topics, message, SendShape::body)
    }

    /// The same with a request body that the caller builds.
    pub(crate) fn with_body(
        topics: &[String],
        message: &MessageArgs,
        body: fn(&SendShape) -> Vec<u8>,
    ) -> Result<Self> {
        ensure!(
            !message.transactional,
            "--transactional cannot be used to fill a topic or the log"
        );
        Self::with_properties(topics, message, "", body)
    }

    fn with_properties(
        topics: &[String],
        message: &MessageArgs,
        more: &str,
        body: fn(&SendShape) -> Vec<u8>,
    ) -> Result<Self> {
        ensure!(
            message.queues > 0 && message.batch > 0,
            "--queues and --batch must be at least 1"
        );
        let shape = SendShape::new(message.batch, message.size, message.queues);
        let body = body(&shape);
        let queues = 0..message.queues;
        let templates = queues
            .flat_map(|queue| topics.iter().map(move |topic| (topic, queue)))
            .map(|(topic, queue)| shape.template_with(topic, queue, body.len(), more))
            .collect();
        Ok(Self {
            templates,
            body: body.into(),
            random: 0,
            chance: shape.born_at as u64 | 1,
            shape,
            sent: 0,
        })
    }
}

impl Traffic for Sends {
    fn request(&mut self, _lane: usize, opaque: i32, out: &mut Vec<u8>) {
        if self.random > 0 {
            self.body = self.shape.random_body(self.random, &mut self.chance).into();
        }
        let count = self.templates.len() as u64;
        if let Some(template) = self.templates.get((self.sent % count) as usize) {
            template.write(opaque, self.sent, out);
            template.write_body(&self.body, out);
        }
        self.sent += 1;
    }

    fn answer(&mut self, _lane: usize, reply: &Reply<'_>) -> Option<u64> {
        (reply.code == 0).then_some(self.shape.batch as u64)
    }
}

/// `bench send`.
pub(crate) fn run(args: &SendArgs) -> Result<Report> {
    let addr = resolve(&args.addr)?;
    let message = &args.message;
    let topics = topic_names(&message.topic, message.topics);
    let mut control = Control::connect(addr)?;
    if !message.no_create {
        control.create_topics(&topics, message.queues, |_| {})?;
    }
    if args.across_roll {
        roll::fill(addr, &args.load, message)?;
    }
    let before = args
        .verify
        .then(|| control.stored(&topics, message.queues))
        .transpose()?;
    let mut report = measure(addr, &args.load, message, args.random)?;
    if let Some(before) = before {
        let after = Control::connect(addr)?.stored(&topics, message.queues)?;
        report.stored = Some(after - before);
    }
    Ok(report)
}

/// Sends over topics that exist. `random` is the percentage of each body that is random.
pub(crate) fn measure(
    addr: SocketAddr,
    load: &LoadArgs,
    message: &MessageArgs,
    random: u8,
) -> Result<Report> {
    let topics = topic_names(&message.topic, message.topics);
    let more = if message.transactional {
        transaction::PROPERTIES
    } else {
        ""
    };
    let mut traffic = Sends::with_properties(&topics, message, more, SendShape::body)?;
    traffic.random = random;
    let plan: Plan = plan(title(load, message), addr, load);
    let begun = LogEnd::ask(addr);
    let lag = LagWatch::start(addr);
    let measured = if message.transactional {
        transaction::run(&plan, traffic)
    } else {
        engine::run(&plan, &mut traffic)
    };
    let measured = measured.context("sending")?;
    let lag = lag.and_then(LagWatch::finish);
    let ends = begun.zip(LogEnd::ask(addr));
    let mut report = plan.report(&measured);
    report.commit_log = ends.map(|(begun, end)| roll::span(begun, end, &measured));
    report.replica_lag = lag;
    Ok(report)
}

fn title(load: &LoadArgs, message: &MessageArgs) -> String {
    let batch = if message.batch > 1 {
        format!("{} × ", message.batch)
    } else {
        String::new()
    };
    let topics = if message.topics > 1 {
        format!("{} topics × ", message.topics)
    } else {
        String::new()
    };
    let verb = if message.transactional {
        "commit"
    } else {
        "send"
    };
    let (size, queues) = (message.size, message.queues);
    format!(
        "{verb} {batch}{size} B, {}, {topics}{queues} queues",
        describe(load)
    )
}
