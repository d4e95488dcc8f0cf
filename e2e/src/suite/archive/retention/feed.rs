//! Topics that are filled with messages which name their own place, and read back with plain pulls.
//!
//! **Invariant:** a body begins with `QUEUE/OFFSET.` and compresses about 2:1. A pull is served by the member that
//! gets it, and fails unless it brings the next messages of its queue.

use crate::client::{Caller, records};
use crate::requests::{self, Batch, send_header};
use anyhow::Context as _;
use rmq_protocol::header::{DIRECT_FIELD, PULL_SUSPEND, PullMessage};
use rmq_protocol::remoting::{Command, response_code};
use rmq_testing::Chance;
use std::time::{Duration, Instant};

/// Messages of one send.
pub const BATCH: u64 = 16;
pub const BODY_BYTES: usize = 1024;
/// Keeps random bytes valid as text, which `rocketmq admin` shows as it is.
const ASCII: u64 = 0x7F7F_7F7F_7F7F_7F7F;
const REQUEST: Duration = Duration::from_secs(30);
/// As the Java client's push consumer asks.
const PULL_MESSAGES: i32 = 32;
const HOLD_MILLIS: i64 = 15_000;

/// A topic, and how much of it was sent. Even offsets have the tag `even`, and each message has the property `n`.
#[derive(Clone, Debug)]
pub struct Feed {
    pub topic: &'static str,
    pub queues: u64,
    pub batches: u64,
    pub(super) body_bytes: usize,
}

impl Feed {
    pub const fn new(topic: &'static str, queues: u64) -> Self {
        Self {
            topic,
            queues,
            batches: 0,
            body_bytes: BODY_BYTES,
        }
    }

    /// The messages that every queue has.
    pub const fn length(&self) -> u64 {
        self.batches / self.queues * BATCH
    }

    fn next_request(&mut self) -> Command {
        let (queue, first) = (self.batches % self.queues, self.length());
        self.batches += 1;
        let mut chance = Chance::spread(self.batches);
        let mut batch = Batch::default();
        for offset in first..first + BATCH {
            let mut body = format!("{queue}/{offset}.").into_bytes();
            while body.len() < self.body_bytes / 2 {
                body.extend_from_slice(&(chance.number() & ASCII).to_le_bytes());
            }
            body.resize(self.body_bytes, b'-');
            let tag = ["even", "odd"][offset as usize % 2];
            let properties = format!("TAGS\u{1}{tag}\u{2}n\u{1}{offset}\u{2}");
            batch.add(&body, properties.as_bytes());
        }
        batch.send(send_header(self.topic, queue as i32))
    }
}

/// A connection to one member, which is driven by the thread that calls.
#[derive(Debug)]
pub struct Link {
    caller: Caller,
    address: String,
    runtime: tokio::runtime::Runtime,
}

impl Link {
    pub fn to(address: &str) -> anyhow::Result<Self> {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        Ok(Self {
            caller: Caller::new(REQUEST),
            address: address.to_owned(),
            runtime: runtime.enable_all().build()?,
        })
    }

    /// The response to a request that must succeed.
    pub(super) fn ask(&self, request: Command) -> anyhow::Result<Command> {
        self.runtime
            .block_on(self.caller.ask(&self.address, request))
    }

    /// Sends so many batches, to the queues in turn.
    pub fn send(&self, feed: &mut Feed, batches: u64) -> anyhow::Result<()> {
        (0..batches).try_for_each(|_| self.ask(feed.next_request()).map(drop))
    }

    /// Reads all queues side by side from their start to their end, and returns the bytes of the records.
    pub fn read(&self, feed: &Feed) -> anyhow::Result<u64> {
        self.read_at(feed, 0..feed.queues, feed.length(), None)
    }

    /// The same for the first `length` messages of some queues, and with `pace` at most so many in a second.
    pub fn read_at(
        &self,
        feed: &Feed,
        queues: std::ops::Range<u64>,
        length: u64,
        pace: Option<f64>,
    ) -> anyhow::Result<u64> {
        let lanes = (queues.end - queues.start) as f64;
        let each = pace.map(|pace| Duration::from_secs_f64(lanes / pace));
        self.runtime.block_on(async {
            let reader = |queue| {
                let reader = Reader {
                    caller: self.caller.clone(),
                    address: self.address.clone(),
                    topic: feed.topic,
                    queue,
                };
                reader.read(length, each)
            };
            let readers: tokio::task::JoinSet<_> = queues.map(reader).collect();
            readers.join_all().await.into_iter().sum()
        })
    }
}

struct Reader {
    caller: Caller,
    address: String,
    topic: &'static str,
    queue: u64,
}

impl Reader {
    async fn read(self, length: u64, each: Option<Duration>) -> anyhow::Result<u64> {
        let (mut next, mut bytes) = (0, 0);
        let (began, mut advanced) = (Instant::now(), Instant::now());
        while next < length {
            if let Some(each) = each {
                tokio::time::sleep_until((began + each * next as u32).into()).await;
            }
            let place = format!("{} {}/{next}", self.topic, self.queue);
            let (messages, size) = self.pull(next).await.with_context(|| place.clone())?;
            if messages > 0 {
                advanced = Instant::now();
            }
            anyhow::ensure!(advanced.elapsed() < REQUEST, "nothing comes at {place}");
            next += messages;
            bytes += size;
        }
        Ok(bytes)
    }

    /// Returns how many messages and bytes came.
    async fn pull(&self, from: u64) -> anyhow::Result<(u64, u64)> {
        let (queue, offset) = (self.queue as i32, from as i64);
        let mut header = PullMessage::of_all("feed", self.topic, queue, offset, PULL_MESSAGES);
        header.sys_flag |= PULL_SUSPEND;
        header.suspend_timeout_millis = HOLD_MILLIS;
        let request = requests::pull_with(&header).with_ext(DIRECT_FIELD, "true");
        let response = self.caller.call(&self.address, request).await?;
        match response.code {
            response_code::SUCCESS => {}
            response_code::PULL_NOT_FOUND | response_code::PULL_RETRY_IMMEDIATELY => {
                return Ok((0, 0));
            }
            code => anyhow::bail!("code {code}: {:?}, {:?}", response.remark, response.ext),
        }
        let mut next = from;
        for record in records(&response.body)? {
            let label = format!("{queue}/{next}.");
            anyhow::ensure!(
                record.queue_offset == next as i64 && record.body.starts_with(label.as_bytes()),
                "the message at offset {} came in place of {label}",
                record.queue_offset
            );
            next += 1;
        }
        Ok((next - from, response.body.len() as u64))
    }
}
