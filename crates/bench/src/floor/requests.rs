//! How the floor responds, and the sends and pulls that wait.
//!
//! | Request | Work |
//! |---|---|
//! | Send | Checksum the body, copy a record into the log, and respond once it is committed |
//! | Pull that may wait | Copy committed records out of the log, as soon as there are some |
//! | Pull that may not wait | Copy prepared records, so that no topic has to be filled |
//! | Route, heartbeat, offsets | The least that keeps Apache's push consumer running |
//! | Any other | Respond with success |
//!
//! Invariant: neither a producer nor a consumer learns of a record before it is committed. This module does no I/O.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::ops::Range;
use std::str::FromStr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bytes::BytesMut;
use rmq_protocol::message::{BatchItem, Record, batch};
use rmq_protocol::remoting::response_code::{SUCCESS, SYSTEM_ERROR};
use rmq_protocol::remoting::{Header, RawFrame, ResponseWriter, request_code as code};
use serde_json::{Value, json};

use super::log::Log;
use super::peer::Peer;
use super::prepared::{self, Backlog};
use super::queue::Queues;

/// Clients want an ID for each message. Nothing is looked up by it.
const ID: &str = "7F00000100002A9F0000000000000000";
/// The bit of a pull's system flag that lets it wait.
const MAY_WAIT: u32 = 2;
/// Of a topic's route. A request may name any other queue too.
const QUEUES: i32 = 8;
const PULLS_MAX: usize = 1 << 16;
const RECORDS_MAX: u32 = 1024;

/// A send that waits for its commit.
struct Sent {
    client: usize,
    /// `None` for a one-way send.
    opaque: Option<i32>,
    queue: usize,
    queue_id: i32,
    offsets: Range<usize>,
    log_end: usize,
}

/// A pull that waits for a record, or for the end of the round.
struct Pull {
    client: usize,
    opaque: i32,
    queue: usize,
    offsets: Range<usize>,
    until: Instant,
}

/// See the module.
pub(super) struct Broker {
    pub(super) log: Log,
    addr: SocketAddr,
    route: Vec<u8>,
    /// Made by the first pull that needs it, with bodies of `body_bytes`.
    backlog: Option<Backlog>,
    body_bytes: usize,
    queues: Queues,
    sends: VecDeque<Sent>,
    pulls: Vec<Pull>,
    /// Client IDs by connection.
    consumers: BTreeMap<usize, Value>,
}

fn text<'a>(header: &'a Header<'_>, name: &str) -> Result<&'a str> {
    let value = header.ext.get(name);
    value.with_context(|| format!("the field {name} is missing"))
}

fn number<T: FromStr>(header: &Header<'_>, name: &str) -> Result<T> {
    let parsed = text(header, name)?.parse().ok();
    parsed.with_context(|| format!("the field {name} is not a valid number"))
}

impl Broker {
    pub(super) fn new(log: Log, addr: SocketAddr, body_bytes: usize) -> Self {
        Self {
            log,
            addr,
            route: prepared::route(addr, QUEUES),
            backlog: None,
            body_bytes,
            queues: Queues::default(),
            sends: VecDeque::new(),
            pulls: Vec::new(),
            consumers: BTreeMap::new(),
        }
    }

    /// Takes one request. Its response goes into `out`, or comes from [`Self::release`].
    pub(super) fn take(
        &mut self,
        client: usize,
        frame: RawFrame<'_>,
        out: &mut BytesMut,
        now: Instant,
    ) -> Result<()> {
        let header = Header::decode(frame.serializer, frame.header)?;
        let before = out.len();
        let outcome = match header.code {
            code::SEND_MESSAGE_V2 | code::SEND_BATCH_MESSAGE => {
                self.send(client, &header, frame.body)
            }
            code::PULL_MESSAGE => self.pull(client, &header, out, now),
            _ => self.manage(client, &header, frame.body, out),
        };
        if let Err(error) = outcome {
            out.truncate(before);
            ResponseWriter::new(out, header.opaque, SYSTEM_ERROR)
                .finish(Some(&error.to_string()), []);
        }
        if header.is_oneway() {
            out.truncate(before);
        }
        Ok(())
    }

    pub(super) fn forget(&mut self, client: usize) {
        self.consumers.remove(&client);
        self.pulls.retain(|pull| pull.client != client);
    }

    fn queue_of(&mut self, header: &Header<'_>) -> Result<usize> {
        self.queues
            .index(text(header, "topic")?, number(header, "queueId")?)
    }

    fn send(&mut self, client: usize, header: &Header<'_>, body: &[u8]) -> Result<()> {
        let topic = text(header, "b")?;
        let queue_id = number(header, "e")?;
        let sys_flag = number(header, "f")?;
        let born_at = number(header, "g")?;
        let index = self.queues.index(topic, queue_id)?;
        let queue = &mut self.queues.all[index];
        let first = queue.end();
        let mut append = |message: BatchItem<'_>| -> Result<()> {
            let position = self.log.append(&Record {
                queue_id,
                queue_offset: queue.end() as i64,
                physical_offset: self.log.end as i64,
                sys_flag,
                born_at,
                stored_at: born_at,
                ..prepared::record(topic, &message, self.addr)
            })?;
            queue.push(position, &self.log);
            Ok(())
        };
        if header.code == code::SEND_BATCH_MESSAGE {
            batch::iter(body).try_for_each(|message| append(message?))?;
        } else {
            append(BatchItem {
                flag: number(header, "h")?,
                body,
                properties: header.ext.get("i").unwrap_or_default().as_bytes(),
            })?;
        }
        self.sends.push_back(Sent {
            client,
            opaque: (!header.is_oneway()).then_some(header.opaque),
            queue: index,
            queue_id,
            offsets: first..queue.end(),
            log_end: self.log.end,
        });
        Ok(())
    }

    fn pull(
        &mut self,
        client: usize,
        header: &Header<'_>,
        out: &mut BytesMut,
        now: Instant,
    ) -> Result<()> {
        let first: usize = number(header, "queueOffset")?;
        let count = number::<u32>(header, "maxMsgNums")?.min(RECORDS_MAX);
        let offsets = first..first.saturating_add(count as usize);
        if number::<u32>(header, "sysFlag")? & MAY_WAIT == 0 {
            let backlog = match self.backlog.take() {
                Some(backlog) => backlog,
                None => Backlog::new(self.addr, self.body_bytes, self.log.area.len())?,
            };
            self.backlog
                .insert(backlog)
                .respond(header.opaque, &offsets, out);
            return Ok(());
        }
        ensure!(
            self.pulls.len() < PULLS_MAX,
            "too many pulls wait: use fewer consumers"
        );
        let millis: u32 = number(header, "suspendTimeoutMillis")?;
        let queue = self.queue_of(header)?;
        self.pulls.push(Pull {
            client,
            opaque: header.opaque,
            queue,
            offsets,
            until: now + Duration::from_millis(millis.into()),
        });
        Ok(())
    }

    /// The requests that carry no messages.
    fn manage(
        &mut self,
        client: usize,
        header: &Header<'_>,
        body: &[u8],
        out: &mut BytesMut,
    ) -> Result<()> {
        let mut writer = ResponseWriter::new(out, header.opaque, SUCCESS);
        let mut response = Vec::new();
        match header.code {
            code::GET_ROUTEINFO_BY_TOPIC if text(header, "topic")?.starts_with("%RETRY%") => {
                response = prepared::route(self.addr, 1);
            }
            code::GET_ROUTEINFO_BY_TOPIC => response.clone_from(&self.route),
            code::HEART_BEAT => {
                let beat: Value = serde_json::from_slice(body)?;
                if beat["consumerDataSet"][0].is_object() {
                    self.consumers.insert(client, beat["clientID"].clone());
                }
            }
            code::GET_CONSUMER_LIST_BY_GROUP => {
                let ids: Vec<_> = self.consumers.values().collect();
                response = serde_json::to_vec(&json!({"consumerIdList": ids}))?;
            }
            code::GET_MAX_OFFSET => {
                let queue = self.queue_of(header)?;
                writer.number("offset", self.queues.all[queue].visible as i64);
            }
            code::QUERY_CONSUMER_OFFSET => {
                let queue = self.queue_of(header)?;
                writer.number("offset", self.queues.all[queue].consumed);
            }
            code::UPDATE_CONSUMER_OFFSET => {
                let queue = self.queue_of(header)?;
                self.queues.all[queue].consumed = number(header, "commitOffset")?;
            }
            _ => {}
        }
        writer.finish(None, [response.as_slice()]);
        Ok(())
    }

    /// Responds to whatever need not wait any longer, now that so much of the log is `committed`. Returns when the
    /// next pull expires.
    pub(super) fn release(
        &mut self,
        committed: usize,
        clients: &mut BTreeMap<usize, Peer>,
        now: Instant,
    ) -> Option<Instant> {
        while let Some(sent) = self.sends.pop_front_if(|it| it.log_end <= committed) {
            self.queues.all[sent.queue].visible = sent.offsets.end;
            if let (Some(client), Some(opaque)) = (clients.get_mut(&sent.client), sent.opaque) {
                let mut writer = ResponseWriter::new(&mut client.out, opaque, SUCCESS);
                match sent.offsets.len() {
                    1 => writer.plain("msgId", ID.as_bytes()),
                    count => writer.plain("msgId", vec![ID; count].join(",").as_bytes()),
                };
                writer.number("queueId", sent.queue_id.into());
                writer.number("queueOffset", sent.offsets.start as i64);
                writer.finish(None, []);
            }
        }
        self.pulls.retain(|pull| {
            let queue = &mut self.queues.all[pull.queue];
            let waits = pull.offsets.start == queue.visible && now < pull.until;
            if !waits && let Some(client) = clients.get_mut(&pull.client) {
                queue.respond(pull.opaque, &pull.offsets, &self.log, &mut client.out);
            }
            waits
        });
        self.pulls.iter().map(|pull| pull.until).min()
    }
}
