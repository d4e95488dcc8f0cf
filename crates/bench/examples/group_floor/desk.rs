//! What the master answers, and the sends and pulls that wait.
//!
//! **Invariant:** neither a producer nor a consumer hears of a record beyond `committed`. It does no IO.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::ops::Range;
use std::str::FromStr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::BytesMut;
use rmq_protocol::body::{BrokerData, QueueData, TopicRouteData};
use rmq_protocol::message::{BatchItem, Record, batch, body_crc};
use rmq_protocol::remoting::response_code::{
    PULL_NOT_FOUND, PULL_OFFSET_MOVED, SUCCESS, SYSTEM_ERROR,
};
use rmq_protocol::remoting::{Header, RawFrame, ResponseWriter, request_code as code};
use serde_json::{Value, json};

use crate::conn::Conn;
use crate::log::Log;

/// Clients want an id for each message. Nothing is looked up by it.
const ID: &str = "7F00000100002A9F0000000000000000";
/// The bit of a pull's system flag that lets it wait.
const MAY_WAIT: u32 = 2;

#[derive(Default)]
struct Queue {
    /// The offset of the first of `places`.
    first: usize,
    places: VecDeque<Range<usize>>,
    /// The offset behind the last committed record.
    visible: usize,
    consumed: i64,
}

/// A send that waits for a replica.
struct Sent {
    client: usize,
    /// `None` for a one-way send.
    opaque: Option<i32>,
    queue: usize,
    offsets: Range<usize>,
    log_end: usize,
}

/// A pull that waits for a record, or for the end of the round.
struct Pull {
    client: usize,
    opaque: i32,
    queue: usize,
    offset: usize,
    count: usize,
    until: Instant,
}

pub(crate) struct Desk {
    pub(crate) log: Log,
    /// How much of the log a replica has.
    pub(crate) committed: usize,
    addr: SocketAddr,
    /// The count of each topic's queues, which lie side by side in `queues`.
    width: usize,
    topics: Vec<String>,
    queues: Vec<Queue>,
    sends: VecDeque<Sent>,
    pulls: Vec<Pull>,
    /// Client ids by connection.
    consumers: BTreeMap<usize, Value>,
}

fn text<'a>(header: &'a Header<'_>, name: &str) -> Result<&'a str> {
    header
        .ext
        .get(name)
        .with_context(|| format!("the field {name} is missing"))
}

fn number<T: FromStr>(header: &Header<'_>, name: &str) -> Result<T> {
    let parsed = text(header, name)?.parse().ok();
    parsed.with_context(|| format!("the field {name} is not a valid number"))
}

impl Desk {
    pub(crate) fn new(log: Log, addr: SocketAddr, queues: u16) -> Self {
        Self {
            log,
            committed: 0,
            addr,
            width: queues.into(),
            topics: Vec::new(),
            queues: Vec::new(),
            sends: VecDeque::new(),
            pulls: Vec::new(),
            consumers: BTreeMap::new(),
        }
    }

    /// Takes one request. Sends and pulls are answered by [`Self::release`], and the others into `out`.
    pub(crate) fn take(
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
            code::PULL_MESSAGE => self.pull(client, &header, now),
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

    pub(crate) fn forget(&mut self, client: usize) {
        self.consumers.remove(&client);
        self.pulls.retain(|pull| pull.client != client);
    }

    fn queue(&mut self, topic: &str, id: usize) -> Result<usize> {
        ensure!(id < self.width, "there is no queue {id}: raise --queues");
        let known = self.topics.iter().position(|it| it == topic);
        let place = known.unwrap_or_else(|| {
            self.topics.push(topic.to_owned());
            self.queues
                .resize_with(self.topics.len() * self.width, Queue::default);
            self.topics.len() - 1
        });
        Ok(place * self.width + id)
    }

    fn queue_of(&mut self, header: &Header<'_>) -> Result<usize> {
        self.queue(text(header, "topic")?, number(header, "queueId")?)
    }

    fn send(&mut self, client: usize, header: &Header<'_>, body: &[u8]) -> Result<()> {
        let (topic, id) = (text(header, "b")?, number(header, "e")?);
        let (sys_flag, born_at) = (number(header, "f")?, number(header, "g")?);
        let index = self.queue(topic, id)?;
        let queue = &mut self.queues[index];
        let first = queue.end();
        let mut append = |item: BatchItem<'_>| -> Result<()> {
            let record = Record {
                body_crc: body_crc(item.body),
                queue_id: id as i32,
                flag: item.flag,
                queue_offset: queue.end() as i64,
                physical_offset: self.log.end as i64,
                sys_flag,
                born_at,
                born_host: self.addr,
                stored_at: born_at,
                store_host: self.addr,
                reconsume_times: 0,
                prepared_transaction_offset: 0,
                body: item.body,
                topic,
                properties: item.properties,
            };
            queue.places.push_back(self.log.append(&record)?);
            Ok(())
        };
        if header.code == code::SEND_BATCH_MESSAGE {
            batch::iter(body).try_for_each(|item| append(item?))?;
        } else {
            let properties = header.ext.get("i").unwrap_or_default().as_bytes();
            append(BatchItem {
                flag: number(header, "h")?,
                body,
                properties,
            })?;
        }
        queue.trim(&self.log);
        self.sends.push_back(Sent {
            client,
            opaque: (!header.is_oneway()).then_some(header.opaque),
            queue: index,
            offsets: first..queue.end(),
            log_end: self.log.end,
        });
        Ok(())
    }

    fn pull(&mut self, client: usize, header: &Header<'_>, now: Instant) -> Result<()> {
        let millis: u32 = match number::<u32>(header, "sysFlag")? & MAY_WAIT {
            0 => 0,
            _ => number(header, "suspendTimeoutMillis")?,
        };
        let queue = self.queue_of(header)?;
        self.pulls.push(Pull {
            client,
            opaque: header.opaque,
            queue,
            offset: number(header, "queueOffset")?,
            count: number(header, "maxMsgNums")?,
            until: now + Duration::from_millis(millis.into()),
        });
        Ok(())
    }

    /// The requests that come every few seconds at most.
    fn manage(
        &mut self,
        client: usize,
        header: &Header<'_>,
        body: &[u8],
        out: &mut BytesMut,
    ) -> Result<()> {
        let mut writer = ResponseWriter::new(out, header.opaque, SUCCESS);
        let mut answer = Vec::new();
        match header.code {
            code::GET_ROUTEINFO_BY_TOPIC => answer = self.route(text(header, "topic")?),
            code::HEART_BEAT => {
                let beat: Value = serde_json::from_slice(body)?;
                if beat["consumerDataSet"][0].is_object() {
                    self.consumers.insert(client, beat["clientID"].clone());
                }
            }
            code::GET_CONSUMER_LIST_BY_GROUP => {
                let ids: Vec<_> = self.consumers.values().collect();
                answer = serde_json::to_vec(&json!({"consumerIdList": ids}))?;
            }
            code::QUERY_CONSUMER_OFFSET => {
                let queue = self.queue_of(header)?;
                writer.number("offset", self.queues[queue].consumed);
            }
            code::UPDATE_CONSUMER_OFFSET => {
                let queue = self.queue_of(header)?;
                self.queues[queue].consumed = number(header, "commitOffset")?;
            }
            code::UNREGISTER_CLIENT => {}
            other => bail!("the floor broker does not serve request {other}"),
        }
        writer.finish(None, [answer.as_slice()]);
        Ok(())
    }

    fn route(&self, topic: &str) -> Vec<u8> {
        let queues = if topic.starts_with("%RETRY%") {
            1
        } else {
            self.width as i32
        };
        let route = TopicRouteData {
            broker_datas: vec![BrokerData {
                broker_addrs: BTreeMap::from([(0, self.addr.to_string())]),
                broker_name: "floor".to_owned(),
                cluster: "floor".to_owned(),
                ..BrokerData::default()
            }],
            queue_datas: vec![QueueData {
                broker_name: "floor".to_owned(),
                perm: 6,
                read_queue_nums: queues,
                write_queue_nums: queues,
                ..QueueData::default()
            }],
            ..TopicRouteData::default()
        };
        route.to_json()
    }

    /// Answers whatever need not wait any longer, and returns when the next pull expires.
    pub(crate) fn release(
        &mut self,
        clients: &mut BTreeMap<usize, Conn>,
        now: Instant,
    ) -> Option<Instant> {
        while let Some(sent) = self.sends.pop_front_if(|it| it.log_end <= self.committed) {
            self.queues[sent.queue].visible = sent.offsets.end;
            if let (Some(conn), Some(opaque)) = (clients.get_mut(&sent.client), sent.opaque) {
                let mut writer = ResponseWriter::new(&mut conn.out, opaque, SUCCESS);
                match sent.offsets.len() {
                    1 => writer.plain("msgId", ID.as_bytes()),
                    count => writer.plain("msgId", vec![ID; count].join(",").as_bytes()),
                };
                writer.number("queueId", (sent.queue % self.width) as i64);
                writer.number("queueOffset", sent.offsets.start as i64);
                writer.finish(None, []);
            }
        }
        self.pulls.retain(|pull| {
            let queue = &mut self.queues[pull.queue];
            let waits = pull.offset == queue.visible && now < pull.until;
            if !waits && let Some(conn) = clients.get_mut(&pull.client) {
                queue.answer(pull, &self.log, &mut conn.out);
            }
            waits
        });
        self.pulls.iter().map(|pull| pull.until).min()
    }
}

impl Queue {
    fn end(&self) -> usize {
        self.first + self.places.len()
    }

    /// Forgets the records that the log has overwritten.
    fn trim(&mut self, log: &Log) {
        while self
            .places
            .pop_front_if(|it| log.get(it).is_none())
            .is_some()
        {
            self.first += 1;
        }
    }

    fn answer(&mut self, pull: &Pull, log: &Log, out: &mut BytesMut) {
        self.trim(log);
        let from = pull.offset.clamp(self.first, self.visible);
        let (code, count) = match self.visible - from {
            _ if from != pull.offset => (PULL_OFFSET_MOVED, 0),
            0 => (PULL_NOT_FOUND, 0),
            ready => (SUCCESS, ready.min(pull.count)),
        };
        let mut writer = ResponseWriter::new(out, pull.opaque, code);
        writer
            .number("maxOffset", self.visible as i64)
            .number("minOffset", self.first as i64)
            .number("nextBeginOffset", (from + count) as i64)
            .number("suggestWhichBrokerId", 0);
        let places = self.places.range(from - self.first..).take(count);
        writer.finish(None, places.filter_map(|place| log.get(place)));
    }
}
