//! Resends dead letters, with an outcome for each.
//!
//! **Invariant:** a message is sent at most once for each call, and success is reported only when a
//! broker or a consumer confirmed it. The body, keys, tag, unique ID and user properties are kept.

use std::{fmt, num::NonZeroU32, time::Instant};

use rmq_protocol::{
    body::{PERM_READ, PERM_WRITE, TopicConfig},
    header::{SendMessageResponse, ViewMessage},
    message::{
        OffsetId, Record,
        properties::{self, names},
    },
    remoting::{Command, request_code, response_code},
};
use rmq_types::{GroupName, Pacer, TopicName, java_hash, pop::PopTopic, system};
use tokio::time::sleep_until;

use crate::{
    AdminClient, AskError, ConsumeError, Found, LetterState, LetterStates, Queue, SendStatus,
    client::{fields, refused, request},
    send::{as_produced, send_header},
};

/// Properties that describe earlier deliveries, or that would hold the message back again.
pub(crate) const DROPPED: [&str; 24] = [
    names::WAIT,
    names::CLUSTER,
    names::MSG_REGION,
    names::TRACE_ON,
    names::CRC32,
    names::RETRY_TOPIC,
    names::RECONSUME_TIME,
    names::MAX_RECONSUME_TIMES,
    names::CONSUME_START_TIME,
    names::DLQ_ORIGIN_TOPIC,
    names::DLQ_ORIGIN_MESSAGE_ID,
    names::POP_CK,
    names::FIRST_POP_TIME,
    names::REAL_TOPIC,
    names::REAL_QID,
    names::TRAN_MSG,
    names::DELAY,
    names::TIMER_DELAY_SEC,
    names::TIMER_DELAY_MS,
    names::TIMER_DELIVER_MS,
    names::TIMER_OUT_MS,
    names::TIMER_ENQUEUE_MS,
    names::TIMER_DEQUEUE_MS,
    names::TIMER_ROLL_TIMES,
];
const OTHER_DESTINATIONS: &str = "resend to the topic or to a consumer instead";

/// Where dead letters are resent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RedriveTo {
    /// To the group's retry topic, so that no other group receives them. A lite group has none, so its letters go
    /// to their lite topics, if no other group reads those.
    #[default]
    Group,
    /// To the original topic, so that every subscribed group receives them again.
    Topic,
    /// Directly to a running push consumer of the group.
    Consumer,
}

/// How dead letters are resent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RedriveOptions {
    /// The destination.
    pub to: RedriveTo,
    /// The most messages per second.
    pub per_second: Option<NonZeroU32>,
    /// Find each destination, but send nothing.
    pub dry_run: bool,
}

/// What became of one dead letter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RedriveOutcome {
    /// A dry run would have sent it.
    Planned {
        /// Where it would go.
        destination: String,
    },
    /// A broker stored a copy.
    Stored {
        /// The topic of the copy.
        topic: String,
        /// The offset ID of the copy.
        offset_id: String,
    },
    /// A consumer processed it.
    Consumed {
        /// The consumer.
        client_id: String,
    },
    /// It was not resent, for this reason.
    Failed(String),
    /// It may have been resent, so another attempt may duplicate it.
    Unknown(String),
}

impl RedriveOutcome {
    /// One word for tables and JSON.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Planned { .. } => "planned",
            Self::Stored { .. } => "sent",
            Self::Consumed { .. } => "consumed",
            Self::Failed(_) => "failed",
            Self::Unknown(_) => "unknown",
        }
    }

    /// Whether the message needs no further attention.
    #[must_use]
    pub fn succeeded(&self) -> bool {
        !matches!(self, Self::Failed(_) | Self::Unknown(_))
    }
}

/// The details that follow [`RedriveOutcome::name`].
impl fmt::Display for RedriveOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Planned { destination } => write!(f, "to {destination}"),
            Self::Stored { topic, offset_id } => write!(f, "to {topic} as {offset_id}"),
            Self::Consumed { client_id } => write!(f, "by {client_id}"),
            Self::Failed(reason) | Self::Unknown(reason) => f.write_str(reason),
        }
    }
}

/// Why a message was certainly not resent. Any error converts into it.
struct NotSent(String);

impl<E: std::error::Error> From<E> for NotSent {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

struct Destination {
    topic: TopicName,
    queue: Queue,
    addr: String,
}

/// Resends dead letters of one group.
#[derive(Debug)]
pub struct Redriver {
    admin: AdminClient,
    group: GroupName,
    options: RedriveOptions,
    pacer: Pacer,
    /// A broker turned a retry into another dead letter, as it does for an orderly group.
    bounced: bool,
    /// Why the last letter was resent but not marked.
    unmarked: Option<String>,
    states: LetterStates,
}

impl AdminClient {
    /// Prepares to resend dead letters of a group.
    #[must_use]
    pub fn redriver(&self, group: &GroupName, options: RedriveOptions) -> Redriver {
        Redriver {
            admin: self.clone(),
            group: group.clone(),
            options,
            pacer: Pacer::default(),
            bounced: false,
            unmarked: None,
            states: self.letter_states(group),
        }
    }
}

impl Redriver {
    /// The details of the outcome that [`Self::resend`] has just returned.
    #[must_use]
    pub fn detail(&self, outcome: &RedriveOutcome) -> String {
        match self.unmarked.as_ref().filter(|_| outcome.succeeded()) {
            Some(reason) => format!("{outcome}; not marked as resent: {reason}"),
            None => outcome.to_string(),
        }
    }

    /// The state that a letter has before it is resent. `None` if that cannot be read, which does not prevent a resend.
    pub async fn state_before(&mut self, letter: &Found) -> Option<LetterState> {
        let is_letter = letter.message.topic == system::dlq_topic(self.group.as_str());
        self.states.of(letter).await.ok().filter(|_| is_letter)
    }

    /// Resends one dead letter and marks it as resent, after waiting as long as the rate requires.
    pub async fn resend(&mut self, letter: &Found) -> RedriveOutcome {
        if letter.message.topic != system::dlq_topic(self.group.as_str()) {
            return RedriveOutcome::Failed(format!(
                "the message is not a dead letter of group {}",
                self.group
            ));
        }
        if let Some(rate) = self.options.per_second.filter(|_| !self.options.dry_run) {
            let due = self.pacer.reserve(1, rate.get().into(), Instant::now());
            sleep_until(due.into()).await;
        }
        let outcome = match self.options.to {
            RedriveTo::Consumer => self.hand_over(letter).await,
            RedriveTo::Group | RedriveTo::Topic => self.store(letter).await,
        };
        let outcome = outcome.unwrap_or_else(|NotSent(reason)| RedriveOutcome::Failed(reason));
        if outcome.succeeded() && !self.options.dry_run {
            let marked = self.admin.mark_resent(&self.group, letter).await;
            self.unmarked = marked.err().map(|error| error.to_string());
        }
        outcome
    }

    async fn hand_over(&self, letter: &Found) -> Result<RedriveOutcome, NotSent> {
        if self.options.dry_run {
            return Ok(RedriveOutcome::Planned {
                destination: format!("a consumer of {}", self.group),
            });
        }
        match self.admin.consume_directly(letter, &self.group, None).await {
            Ok(consumed) if consumed.succeeded() => Ok(RedriveOutcome::Consumed {
                client_id: consumed.client_id,
            }),
            Ok(consumed) => Err(NotSent(consumed.to_string())),
            Err(error @ ConsumeError::Unknown(_)) => Ok(RedriveOutcome::Unknown(error.to_string())),
            Err(error) => Err(error.into()),
        }
    }

    async fn store(&mut self, letter: &Found) -> Result<RedriveOutcome, NotSent> {
        if letter.message.origin_topic() == letter.message.topic {
            return Err(NotSent(
                "the dead letter does not name its topic; resend it to a consumer".to_owned(),
            ));
        }
        self.check_not_bounced()?;
        let source = self.admin.master_of(&letter.queue.broker).await?;
        let is_retry =
            self.options.to == RedriveTo::Group && !self.reads_lite_topic(letter, &source).await?;
        let destination = if is_retry {
            self.retry_queue(letter, &source).await?
        } else {
            self.origin_queue(letter).await?
        };
        let (topic, addr) = (destination.topic.to_string(), &destination.addr);
        if self.options.dry_run {
            return Ok(RedriveOutcome::Planned { destination: topic });
        }
        let send = self
            .send_request(letter, &source, &destination, is_retry)
            .await?;
        let code = send.code;
        let unknown = |cause: &dyn fmt::Display| {
            RedriveOutcome::Unknown(format!("{cause}; the message may have been stored"))
        };
        let response = match self.admin.exchange(addr, send).await {
            Err(error) if !error.is_unsent() => return Ok(unknown(&error)),
            response => response?,
        };
        if response.code != response_code::SUCCESS {
            return match SendStatus::from_code(response.code) {
                Some(status) => Ok(unknown(&status.name())),
                None => Err(refused(addr, code, response).into()),
            };
        }
        let offset_id = match fields::<SendMessageResponse<'_>>(addr, code, &response.ext) {
            Ok(header) => header.msg_id.into_owned(),
            Err(error) => return Ok(unknown(&error)),
        };
        // The response does not show that the broker diverted a retry.
        if is_retry
            && let Ok(id) = OffsetId::parse(&offset_id)
            && let Ok(Some(copy)) = self.admin.message_in_log(addr, id.offset).await
        {
            self.bounced = copy.topic == letter.message.topic;
        }
        self.check_not_bounced()?;
        Ok(RedriveOutcome::Stored { topic, offset_id })
    }

    fn check_not_bounced(&self) -> Result<(), NotSent> {
        if self.bounced {
            return Err(NotSent(format!(
                "group {} consumes in order, so its retries become dead letters; {OTHER_DESTINATIONS}",
                self.group
            )));
        }
        Ok(())
    }

    /// Whether the group received the letter from a lite topic. Fails if a copy there would reach other groups.
    async fn reads_lite_topic(&self, letter: &Found, addr: &str) -> Result<bool, NotSent> {
        let Some(lite) = letter.message.property(names::LITE_TOPIC) else {
            return Ok(false);
        };
        let Some(parent) = self.admin.lite_parent_of(addr, &self.group).await? else {
            return Ok(false);
        };
        // Whoever wrote the letter chose its properties.
        let origin = letter.message.origin_topic();
        if origin != parent {
            return Err(NotSent(format!(
                "the dead letter names topic {origin:?}, but group {} is bound to {parent}; if the letter belongs \
                 there, resend to the topic",
                self.group
            )));
        }
        let parent = TopicName::parse(&parent)?;
        let mut readers = self.admin.lite_parent_at(addr, &parent).await?.groups;
        readers.extend(self.admin.readers_at(addr, &parent).await?);
        let is_other =
            |name: &&String| *name != self.group.as_str() && !system::is_system_group(name);
        match readers.iter().find(is_other) {
            Some(other) => Err(NotSent(format!(
                "a lite group has no retry topic, and group {other} would also receive a copy in lite topic \
                 {lite}; to accept that, resend to the topic"
            ))),
            None => Ok(true),
        }
    }

    /// A retry topic that the group is known to read, because it has an offset there or a connected
    /// consumer subscribes to it. A new consumer commits its first offset only after a while.
    async fn retry_queue(&self, letter: &Found, addr: &str) -> Result<Destination, NotSent> {
        let group = self.group.as_str();
        let was_popped = letter.message.property(names::FIRST_POP_TIME).is_some();
        let topic = if was_popped {
            self.pop_retry_topic(letter, addr).await?
        } else {
            TopicName::parse(&system::retry_topic(group))?
        };
        if self
            .admin
            .committed(addr, &self.group, &topic, 0)
            .await?
            .is_none()
            && !self.admin.readers_at(addr, &topic).await?.contains(group)
            && !(was_popped && self.start_pop_retries(letter, addr, &topic).await?)
        {
            return Err(NotSent(format!(
                "group {group} does not read {topic}; {OTHER_DESTINATIONS}"
            )));
        }
        let queue = Queue {
            broker: letter.queue.broker.clone(),
            id: 0,
        };
        Ok(Destination {
            topic,
            queue,
            addr: addr.to_owned(),
        })
    }

    /// Gives a group that pops the letter's topic its retry topic, as a broker does at the first retry. A group that
    /// allows no retries never had one. Returns false if the group does not read the letter's topic, and fails if the
    /// name may be that of another group's retries.
    async fn start_pop_retries(
        &self,
        letter: &Found,
        addr: &str,
        retries: &TopicName,
    ) -> Result<bool, NotSent> {
        let admin = &self.admin;
        let origin = TopicName::parse(letter.message.origin_topic())?;
        let name = retries.as_str().trim_start_matches(system::RETRY_PREFIX);
        let readers = admin.readers_at(addr, &origin).await?;
        if !readers.contains(self.group.as_str()) {
            return Ok(false);
        }
        if !admin.readers_at(addr, retries).await?.is_empty()
            || admin
                .groups_including(addr, &[name])
                .await?
                .contains_key(name)
        {
            return Err(NotSent(format!(
                "another consumer group may read {retries}, so {}",
                self.only_brokers_write(letter)
            )));
        }
        if self.options.dry_run {
            return Ok(true);
        }
        if admin.topic_config(addr, retries).await?.is_none() {
            let config = TopicConfig {
                read_queue_nums: 1,
                write_queue_nums: 1,
                perm: PERM_READ | PERM_WRITE,
                ..TopicConfig::named(retries.as_str())
            };
            admin.put_topic_config(addr, &config).await?;
        }
        // Without an offset, the group's first pop there could begin behind the letter.
        let end = admin.max_offset(addr, retries, 0).await?;
        admin.commit(addr, &self.group, retries, 0, end).await?;
        Ok(true)
    }

    /// The first form of the name. Fails if the group uses the second, since another group may then share the first.
    async fn pop_retry_topic(&self, letter: &Found, addr: &str) -> Result<TopicName, NotSent> {
        let named = |form: PopTopic| {
            TopicName::parse(&form.stored_topic(letter.message.origin_topic(), self.group.as_str()))
        };
        let second = named(PopTopic::RetryV2)?;
        // The caller checks the first form, and reports what a broker refuses.
        match self.admin.committed(addr, &self.group, &second, 0).await {
            Ok(Some(_)) => Err(NotSent(self.only_brokers_write(letter))),
            Ok(None) | Err(_) => Ok(named(PopTopic::RetryV1)?),
        }
    }

    /// Brokers refuse a client's request to create, or to send to, a topic whose name has a `+`.
    fn only_brokers_write(&self, letter: &Found) -> String {
        let group = self.group.as_str();
        let second = PopTopic::RetryV2.stored_topic(letter.message.origin_topic(), group);
        format!(
            "the retries of group {group} go to {second}, to which only brokers can write; {OTHER_DESTINATIONS}"
        )
    }

    /// Letters of one message group or lite topic go to one queue, which keeps their order among themselves.
    async fn origin_queue(&self, letter: &Found) -> Result<Destination, NotSent> {
        let message = &letter.message;
        let topic = TopicName::parse(message.origin_topic())?;
        let route = self.admin.route(&topic).await?;
        let mut queues = route.write_queues();
        if queues.is_empty() {
            return Err(NotSent(format!("topic {topic} has no writable queue")));
        }
        let spread = match message.property(names::SHARDING_KEY) {
            Some(key) => java_hash(key).unsigned_abs() as usize,
            None => message.queue_offset.get() as usize,
        };
        let home = message
            .property(names::LITE_TOPIC)
            .and_then(|lite| route.home(lite));
        let queue = home.unwrap_or_else(|| queues.swap_remove(spread % queues.len()));
        let Some(addr) = route.master(&queue.broker).map(str::to_owned) else {
            return Err(AskError::no_master(&queue.broker).into());
        };
        Ok(Destination { topic, queue, addr })
    }

    /// Reads the record again, because a decompressed body may be too large to send.
    async fn send_request(
        &self,
        letter: &Found,
        source: &str,
        destination: &Destination,
        is_retry: bool,
    ) -> Result<Command, NotSent> {
        let message = &letter.message;
        let view = ViewMessage {
            topic: Some(message.topic.as_str().into()),
            offset: message.commit_log_offset,
        };
        let stored = self
            .admin
            .ask(source, request(request_code::VIEW_MESSAGE_BY_ID, &view))
            .await?;
        let (record, _) = Record::decode(&stored.body)?;
        record.verify_body()?;
        if record.topic != message.topic || record.stored_at != message.stored_at.millis() {
            return Err(NotSent("the dead letter is no longer stored".to_owned()));
        }
        let mut kept = Vec::new();
        let mut dropped = DROPPED.to_vec();
        if !is_retry || message.property(names::LITE_TOPIC).is_some() {
            // No broker has checked the queues that a dead letter lists, and a lite topic needs no list.
            dropped.extend([names::INNER_MULTI_DISPATCH, names::INNER_MULTI_QUEUE_OFFSET]);
        }
        if is_retry {
            // Without it, a pop would skip the letter in a retry topic that another group shares.
            dropped.retain(|name| *name != names::FIRST_POP_TIME);
        }
        properties::copy_without(record.properties, &dropped, &mut kept);
        properties::push(&mut kept, names::WAIT, b"true");
        if is_retry {
            properties::push(
                &mut kept,
                names::RETRY_TOPIC,
                message.origin_topic().as_bytes(),
            );
        }
        let Destination { topic, queue, .. } = destination;
        let kept = String::from_utf8(kept)?;
        let header = send_header(topic.as_str(), (&queue.broker, queue.id as i32), &kept);
        let header = as_produced(&record, header);
        Ok(request(request_code::SEND_MESSAGE_V2, &header).with_body(record.body.to_vec()))
    }
}
