//! Sending messages as a plain producer does: route, queue in turn, code 310.
//!
//! **Invariant:** a message is sent again only if it never left or a broker refused it, and under the
//! same unique id: a master that loses its place refuses what its successor may have all the same.
//! Compresses nothing and keeps no batch.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use bytes::Bytes;
use rmq_protocol::{
    header::{SendMessageResponse, SendMessageV2},
    message::{
        Record, UniqueIds,
        properties::{self, ENTRY_SEPARATOR, NAME_VALUE_SEPARATOR, names},
        sys_flag,
    },
    remoting::{Command, request_code, response_code},
};
use rmq_types::{QueueOffset, TopicName, limits, system};
use tokio::time::{Instant, sleep};

use crate::{
    AdminClient, AskError, Queue, SendError, TopicRoute,
    client::{fields, refused, request},
    offset::offset,
    route::summary,
};

/// The producer group that tools use (`MixAll.TOOLS_…`).
pub(crate) const PRODUCER_GROUP: &str = system::INNER_PRODUCER_GROUP;
/// How often one message is tried.
const ATTEMPTS_MAX: usize = 3;
/// Between two looks for a new master.
const ELECTION_POLL: Duration = Duration::from_millis(250);

/// A message to send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outgoing {
    /// The body.
    pub body: Bytes,
    /// The tag.
    pub tags: Option<String>,
    /// The keys, separated by spaces.
    pub keys: Option<String>,
    /// Further properties.
    pub properties: Vec<(String, String)>,
}

impl Outgoing {
    /// The lite topic or the message group, which decides the queue.
    fn sharding_key(&self) -> Option<&str> {
        let value = |wanted: &str| self.properties.iter().rfind(|(name, _)| name == wanted);
        let found = value(names::LITE_TOPIC).or_else(|| value(names::SHARDING_KEY));
        found.map(|(_, value)| value.as_str())
    }
}

/// Where messages are to go; what is `None` is chosen in turn.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SendTo {
    /// The broker group.
    pub broker: Option<String>,
    /// The queue.
    pub queue: Option<u32>,
}

/// How safe a stored message is (`SendStatus`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendStatus {
    /// As safe as the broker's settings ask for.
    Ok,
    /// Stored, but not yet known to be on disk.
    FlushDiskTimeout,
    /// Stored, but not yet on a replica.
    FlushSlaveTimeout,
    /// Stored, but there is no replica.
    SlaveNotAvailable,
}

impl SendStatus {
    /// Java's name of it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Ok => "SEND_OK",
            Self::FlushDiskTimeout => "FLUSH_DISK_TIMEOUT",
            Self::FlushSlaveTimeout => "FLUSH_SLAVE_TIMEOUT",
            Self::SlaveNotAvailable => "SLAVE_NOT_AVAILABLE",
        }
    }

    pub(crate) fn from_code(code: i32) -> Option<Self> {
        match code {
            response_code::SUCCESS => Some(Self::Ok),
            response_code::FLUSH_DISK_TIMEOUT => Some(Self::FlushDiskTimeout),
            response_code::FLUSH_SLAVE_TIMEOUT => Some(Self::FlushSlaveTimeout),
            response_code::SLAVE_NOT_AVAILABLE => Some(Self::SlaveNotAvailable),
            _ => None,
        }
    }
}

/// A message that was stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sent {
    /// The producer's id of it.
    pub unique_id: String,
    /// The broker's id of it.
    pub offset_id: String,
    /// Where it is.
    pub queue: Queue,
    /// Its offset there.
    pub queue_offset: QueueOffset,
    /// How safe it is.
    pub status: SendStatus,
    /// Recalls it, if it is a timer message.
    pub recall_handle: Option<String>,
}

/// Sends to one topic.
#[derive(Debug)]
pub struct Sender {
    admin: AdminClient,
    to: SendTo,
    route: TopicRoute,
    queues: Vec<Queue>,
    turn: usize,
    ids: UniqueIds,
    election_wait: Duration,
    /// Whether [`Self::keep_homes`] was called; `route` then includes the missing groups.
    keeps_homes: bool,
}

impl AdminClient {
    /// A sender to a topic that exists. Brokers that make topics by themselves are not made to.
    pub async fn sender(&self, topic: &TopicName, to: &SendTo) -> Result<Sender, SendError> {
        self.patient_sender(topic, to, Duration::ZERO).await
    }

    /// As [`Self::sender`]. While it can reach no master, each send waits up to `election_wait` for a new one.
    pub async fn patient_sender(
        &self,
        topic: &TopicName,
        to: &SendTo,
        election_wait: Duration,
    ) -> Result<Sender, SendError> {
        let route = self.registered_route(topic).await?;
        let queues = match choose(&route, to) {
            Err(SendError::Broker(_)) if !election_wait.is_zero() => Vec::new(),
            chosen => chosen?,
        };
        let conn = self.client().connection(&route.name_server).await;
        let ip = conn.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |conn| {
            conn.local_addr().ip()
        });
        let now = self.options.clock.now().millis();
        Ok(Sender {
            admin: self.clone(),
            to: to.clone(),
            turn: usize::try_from(now.unsigned_abs() % queues.len().max(1) as u64).unwrap_or(0),
            ids: UniqueIds::new(ip, std::process::id(), next_maker(now)),
            route,
            queues,
            election_wait,
            keeps_homes: false,
        })
    }
}

/// Distinguishes senders, also those that start in one millisecond: a recall removes every message of
/// its time that has its id.
fn next_maker(now: i64) -> u32 {
    static SENDERS: AtomicU32 = AtomicU32::new(0);
    (now as u32).wrapping_add(SENDERS.fetch_add(1, Ordering::Relaxed))
}

fn choose(route: &TopicRoute, to: &SendTo) -> Result<Vec<Queue>, SendError> {
    let all = route.write_queues();
    let fits = |queue: &&Queue| queue.is_at(to.broker.as_deref(), to.queue);
    let queues: Vec<_> = all.iter().filter(fits).cloned().collect();
    if !queues.is_empty() {
        return Ok(queues);
    }
    let is_wanted = |broker: &&str| to.broker.as_deref().is_none_or(|only| only == *broker);
    let groups = route.data.broker_datas.iter();
    let mut groups = groups.map(|it| it.broker_name.as_str()).filter(is_wanted);
    if let Some(broker) = groups.find(|broker| route.master(broker).is_none()) {
        return Err(SendError::Broker(AskError::no_master(broker)));
    }
    Err(SendError::NoQueue {
        topic: route.topic.clone(),
        wanted: Queue::describe("writable", to.broker.as_deref(), to.queue),
        have: summary(&all),
    })
}

impl Sender {
    /// From now on, a send waits and then fails while a missing broker group would move message groups to other queues.
    pub async fn keep_homes(&mut self) -> Result<(), SendError> {
        self.keeps_homes = true;
        let route = self.admin.route(&self.route.topic).await?;
        self.follow(route);
        Ok(())
    }

    /// The missing broker group because of which this message may go to another queue than earlier ones of its
    /// message group or lite topic. `None` also if the route cannot be read.
    pub async fn home_moved_by(&self, message: &Outgoing) -> Option<String> {
        if self.keeps_homes || self.to != SendTo::default() || message.sharding_key().is_none() {
            return None;
        }
        let route = self.admin.route(&self.route.topic).await;
        route.ok()?.moves_homes()
    }

    /// Sends one message and waits until it is stored. A broker that cannot be reached or is too
    /// busy is passed over if another one has a queue that fits; a master that moved is followed.
    /// A message of a lite topic or a message group goes only to that one's queue, which keeps its order.
    pub async fn send(&mut self, message: &Outgoing) -> Result<Sent, SendError> {
        let unique_id = self.ids.make(self.admin.options.clock.now());
        let text = properties_text(message, &unique_id)?;
        let deadline = Instant::now() + self.election_wait;
        loop {
            match self.attempt(message, &unique_id, &text).await {
                Err(SendError::Broker(error)) if error.is_unsent() && Instant::now() < deadline => {
                }
                Err(SendError::NoHome { .. }) if Instant::now() < deadline => {}
                outcome => return outcome,
            }
            sleep(ELECTION_POLL).await;
            self.look_again().await;
        }
    }

    /// Whether the topic is of type FIFO while this message would go to any of its queues. False if its type cannot
    /// be read.
    pub async fn loses_order(&self, message: &Outgoing) -> bool {
        let master = self
            .queues
            .first()
            .and_then(|it| self.route.master(&it.broker));
        let has_place = message.sharding_key().is_some() || self.to.queue.is_some();
        let Some(addr) = master.filter(|_| !has_place) else {
            return false;
        };
        let config = self.admin.topic_config(addr, &self.route.topic).await;
        let kind = config
            .ok()
            .flatten()
            .and_then(|mut it| it.attributes.remove("message.type"));
        kind.as_deref() == Some("FIFO")
    }

    async fn attempt(
        &mut self,
        message: &Outgoing,
        unique_id: &str,
        text: &str,
    ) -> Result<Sent, SendError> {
        let mut last = None;
        for _ in 0..ATTEMPTS_MAX {
            if last.is_some() || self.queues.is_empty() {
                self.look_again().await;
            }
            if self.keeps_homes
                && let Some(broker) = self.route.moves_homes()
            {
                let topic = self.route.topic.clone();
                return Err(SendError::NoHome { topic, broker });
            }
            let queue = match message.sharding_key() {
                Some(key) if self.to == SendTo::default() => self.route.home(key),
                _ => self.next_queue(last.as_ref().map(|(queue, _)| queue)),
            };
            let Some(queue) = queue else {
                break;
            };
            match self.send_to(&queue, message, text).await {
                Ok((answer, addr)) => return sent(&answer, &addr, unique_id.to_owned(), queue),
                Err(error) if may_try_again(&error) => last = Some((queue, error)),
                Err(error @ AskError::NoAnswer(_)) if !error.is_unsent() => {
                    return Err(SendError::Unknown(error));
                }
                Err(error) => return Err(SendError::Broker(error)),
            }
        }
        Err(match last {
            Some((_, error)) => SendError::Broker(error),
            None => choose(&self.route, &self.to).err().unwrap_or_else(|| {
                SendError::Broker(AskError::no_master(self.route.topic.as_str()))
            }),
        })
    }

    /// Asks where the topic is now: a group may have another master, or none.
    async fn look_again(&mut self) {
        let route = if self.keeps_homes {
            self.admin.route(&self.route.topic).await
        } else {
            self.admin.registered_route(&self.route.topic).await
        };
        match route {
            Ok(route) => self.follow(route),
            Err(cause) => {
                tracing::debug!(%cause, "cannot refresh the route; keeping the previous one");
            }
        }
    }

    fn follow(&mut self, route: TopicRoute) {
        self.queues = choose(&route, &self.to).unwrap_or_default();
        self.route = route;
    }

    /// The next queue in turn, on another broker than the one that failed if there is one.
    fn next_queue(&mut self, failed: Option<&Queue>) -> Option<Queue> {
        let count = self.queues.len();
        let candidate = |step: usize| self.queues.get((self.turn + step) % count.max(1));
        let elsewhere = |step: &usize| {
            candidate(*step)
                .is_some_and(|queue| failed.is_none_or(|failed| failed.broker != queue.broker))
        };
        let step = (0..count).find(elsewhere).unwrap_or(0);
        let queue = candidate(step)?.clone();
        self.turn = (self.turn + step + 1) % count;
        Some(queue)
    }

    async fn send_to(
        &self,
        queue: &Queue,
        message: &Outgoing,
        properties: &str,
    ) -> Result<(Command, String), AskError> {
        let Some(addr) = self.route.master(&queue.broker) else {
            return Err(AskError::no_master(&queue.broker));
        };
        let code = request_code::SEND_MESSAGE_V2;
        let header = SendMessageV2 {
            default_topic_queue_nums: 4,
            born_timestamp: self.admin.options.clock.now().millis(),
            ..send_header(
                self.route.topic.as_str(),
                (&queue.broker, queue.id as i32),
                properties,
            )
        };
        let send = request(code, &header).with_body(message.body.clone());
        let answer = self.admin.exchange(addr, send).await?;
        if SendStatus::from_code(answer.code).is_none() {
            return Err(refused(addr, code, answer));
        }
        Ok((answer, addr.to_owned()))
    }
}

/// The header of a tool's send to a queue of a broker group.
pub(crate) fn send_header<'a>(
    topic: &'a str,
    (broker, queue_id): (&'a str, i32),
    properties: &'a str,
) -> SendMessageV2<'a> {
    SendMessageV2 {
        producer_group: PRODUCER_GROUP.into(),
        topic: topic.into(),
        default_topic: system::AUTO_CREATE_TOPIC.into(),
        default_topic_queue_nums: 1,
        queue_id,
        sys_flag: 0,
        born_timestamp: 0,
        flag: 0,
        properties: Some(properties.into()),
        reconsume_times: Some(0),
        unit_mode: false,
        max_reconsume_times: None,
        batch: false,
        broker_name: Some(broker.into()),
    }
}

/// `header` with the flags and the time that the producer of `record` gave it.
pub(crate) fn as_produced<'a>(record: &Record<'_>, header: SendMessageV2<'a>) -> SendMessageV2<'a> {
    let of_producer = sys_flag::COMPRESSED | sys_flag::COMPRESSION_MASK | sys_flag::MULTI_TAGS;
    SendMessageV2 {
        sys_flag: record.sys_flag & of_producer,
        born_timestamp: record.born_at,
        flag: record.flag,
        ..header
    }
}

/// Whether the message never left or was refused, and may be taken a little later.
fn may_try_again(error: &AskError) -> bool {
    error.is_retryable() && (error.is_unsent() || error.code().is_some())
}

fn sent(answer: &Command, addr: &str, unique_id: String, queue: Queue) -> Result<Sent, SendError> {
    let code = request_code::SEND_MESSAGE_V2;
    let header: SendMessageResponse<'_> =
        fields(addr, code, &answer.ext).map_err(SendError::Broker)?;
    Ok(Sent {
        unique_id,
        offset_id: header.msg_id.into_owned(),
        queue: Queue {
            id: u32::try_from(header.queue_id).unwrap_or(queue.id),
            ..queue
        },
        queue_offset: offset(header.queue_offset).unwrap_or_default(),
        status: SendStatus::from_code(answer.code).unwrap_or(SendStatus::Ok),
        recall_handle: header.recall_handle.map(Into::into),
    })
}

fn properties_text(message: &Outgoing, unique_id: &str) -> Result<String, SendError> {
    let mut text = Vec::new();
    let own = [
        (names::KEYS, message.keys.as_deref()),
        (names::TAGS, message.tags.as_deref()),
        (names::UNIQ_KEY, Some(unique_id)),
        (names::WAIT, Some("true")),
    ];
    let own = own
        .iter()
        .filter_map(|(name, value)| Some((*name, (*value)?)));
    let given = message
        .properties
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    for (name, value) in own.chain(given) {
        check_property(name, value)?;
        properties::push(&mut text, name, value.as_bytes());
    }
    if text.len() > limits::PROPERTIES_BYTES_MAX {
        let max = limits::PROPERTIES_BYTES_MAX;
        return Err(SendError::PropertiesTooLong {
            bytes: text.len(),
            max,
        });
    }
    Ok(String::from_utf8_lossy(&text).into_owned())
}

fn check_property(name: &str, value: &str) -> Result<(), SendError> {
    let separates = |byte: u8| byte == NAME_VALUE_SEPARATOR || byte == ENTRY_SEPARATOR;
    let problem = if name.is_empty() {
        "its name is empty"
    } else if value.is_empty() {
        "its value is empty"
    } else if name.bytes().chain(value.bytes()).any(separates) {
        "it contains the control character 0x01 or 0x02, which are property separators"
    } else {
        return Ok(());
    };
    Err(SendError::Property {
        name: name.to_owned(),
        problem,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_without_a_master_is_not_taken_for_a_topic_that_forbids_sends() {
        let chosen = |member: u8, perm: u8| {
            let json = format!(
                r#"{{"brokerDatas":[{{"cluster":"c","brokerName":"a","brokerAddrs":{{"{member}":"h:1"}}}}],
                "queueDatas":[{{"brokerName":"a","perm":{perm},"readQueueNums":1,"writeQueueNums":1}}]}}"#
            );
            let route = TopicRoute {
                topic: TopicName::parse("t").unwrap(),
                name_server: String::new(),
                data: rmq_protocol::body::TopicRouteData::from_json(json.as_bytes()).unwrap(),
            };
            choose(&route, &SendTo::default()).unwrap_err().to_string()
        };
        assert_eq!(chosen(2, 6), "broker group a has no master");
        assert_eq!(chosen(0, 4), "topic t has no writable queue");
    }

    #[test]
    fn properties_are_keys_tag_id_and_then_the_given_ones() {
        let message = Outgoing {
            tags: Some("red".into()),
            keys: Some("k1 k2".into()),
            properties: vec![("a".into(), "1".into())],
            ..Outgoing::default()
        };
        let text = properties_text(&message, "ID").unwrap();
        assert_eq!(
            text,
            "KEYS\x01k1 k2\x02TAGS\x01red\x02UNIQ_KEY\x01ID\x02WAIT\x01true\x02a\x011\x02"
        );
    }

    #[test]
    fn properties_that_would_break_the_text_are_refused() {
        for (name, value) in [("", "v"), ("n", ""), ("n\x01", "v"), ("n", "v\x02")] {
            let message = Outgoing {
                properties: vec![(name.into(), value.into())],
                ..Outgoing::default()
            };
            let refused = properties_text(&message, "ID");
            assert!(
                matches!(refused, Err(SendError::Property { .. })),
                "{name:?} {value:?}"
            );
        }
        let message = Outgoing {
            properties: vec![("n".into(), "v".repeat(32_767))],
            ..Outgoing::default()
        };
        let refused = properties_text(&message, "ID");
        assert!(matches!(refused, Err(SendError::PropertiesTooLong { .. })));
    }
}
