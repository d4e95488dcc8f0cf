//! Turning sends into records to append: checks, queue, properties text, redirections.
//!
//! The texts of a whole group stand in one buffer, so that a send costs no allocation of its own.

use std::{borrow::Cow, ops::Range, sync::Arc, time::Duration};

use rmq_locks::RwLockReadGuard;
use rmq_protocol::{
    body::TopicConfig,
    header::SendMessageV2,
    message::{
        batch,
        properties::{self, names},
        sys_flag,
    },
    order::{PAUSE_MILLIS, STAMP},
    remoting::request_code,
};
use rmq_store::{Append, AppendError, Appended, MessageStore};
use rmq_types::{Timestamp, light::dispatches, limits, system};

use super::{
    Sends, check,
    light::{self, Dispatch},
    origin, scan, send_back,
    target::{Target, queue_of_priority},
};
use crate::{
    config::{Identity, Settings},
    delay,
    metadata::PERM_WRITE,
    metrics::{Answered, MessageType, Outcome},
    shared::{
        Call, Failure, Shared,
        ledger::{Charge, ENTRY_BYTES, Kept},
        order, traces,
    },
    timer, transaction,
};

/// Properties of a message with those of the broker, and a unique key.
const TEXT_BYTES_USUAL: usize = 256;
const KEY_BYTES_USUAL: usize = 64;

/// Why a send is not in the group.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// Answer this.
    Failure(Failure),
    /// Its topic must be made first, which an io thread must not do.
    NeedsWork,
}

impl<E: Into<Failure>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self::Failure(error.into())
    }
}

/// One send of the group.
#[derive(Debug)]
pub(crate) struct Prepared<'a> {
    /// The request, and the index of its connection's buffer.
    pub(crate) call: Call<'a>,
    pub(crate) out: usize,
    pub(crate) opaque: i32,
    pub(crate) code: i32,
    /// Type of its messages.
    pub(crate) kind: MessageType,
    pub(crate) wants_reply: bool,
    /// Whether the answer waits for the flush.
    pub(crate) wait: bool,
    /// Topic that the client named, or where it was redirected.
    pub(crate) topic: Cow<'a, str>,
    /// Queue that the client is told.
    pub(crate) answer_queue: u32,
    /// Where the unique keys of its messages stand in those of the group.
    keys: Range<usize>,
    /// Where its messages are stored first.
    pub(crate) target: Target,
    messages: Range<usize>,
}

impl Prepared<'_> {
    /// How it was answered at once.
    pub(crate) fn answered(&self, response: i32) -> Answered {
        Answered {
            request: self.code,
            response,
            held: false,
            outcome: Outcome::of(!self.wants_reply),
        }
    }

    /// What recalls its message, if that is a timer message.
    pub(super) fn recall_handle(&self, identity: &Identity, unique_key: &str) -> Option<String> {
        let Target::Timer(slot) = self.target else {
            return None;
        };
        Some(timer::request::recall_handle(
            identity,
            &self.topic,
            slot,
            unique_key,
        ))
    }

    /// Topic that its messages are stored in.
    pub(crate) fn stored_in(&self) -> &str {
        self.target.system_topic().unwrap_or(&self.topic)
    }
}

/// One record to append.
#[derive(Debug)]
struct Message<'a> {
    topic: Cow<'a, str>,
    queue_id: u32,
    tags_code: i64,
    flag: i32,
    sys_flag: i32,
    born_at: i64,
    born_host: std::net::SocketAddr,
    reconsume_times: i32,
    body: &'a [u8],
    text: Range<usize>,
}

/// Sends that are appended together.
#[derive(Debug)]
pub(crate) struct Group<'a> {
    sends: &'a Sends,
    shared: &'a Shared,
    settings: &'a Settings,
    now: Timestamp,
    /// On a worker: a missing dead-letter topic may be made.
    may_wait: bool,
    /// Topic of the last send, which mostly is that of the next.
    topic: Option<Arc<TopicConfig>>,
    /// Held once a topic keeps its order.
    in_progress: Option<RwLockReadGuard<'a, ()>>,
    dispatch: Dispatch,
    /// Set for a send to the trace topic: whether its sender may speak for a client.
    may_mark: Option<bool>,
    /// The charge for each half message, with its index.
    halves: Vec<(usize, Charge)>,
    prepared: Vec<Prepared<'a>>,
    messages: Vec<Message<'a>>,
    texts: Vec<u8>,
    /// Unique keys; those of one send have commas between them. All are UTF-8.
    keys: Vec<u8>,
}

/// A group with its outcomes.
#[derive(Debug)]
pub(crate) struct AppendedGroup<'a> {
    prepared: Vec<Prepared<'a>>,
    keys: String,
    results: Vec<Result<Appended, AppendError>>,
}

impl<'a> AppendedGroup<'a> {
    /// Unique keys of the messages of a send, with commas between them.
    pub(crate) fn keys_of(&self, prepared: &Prepared<'_>) -> &str {
        self.keys.get(prepared.keys.clone()).unwrap_or_default()
    }

    /// Each send with the outcomes of its messages.
    pub(crate) fn iter(
        &self,
    ) -> impl Iterator<Item = (&Prepared<'a>, &[Result<Appended, AppendError>])> {
        self.prepared.iter().map(|prepared| {
            (
                prepared,
                self.results
                    .get(prepared.messages.clone())
                    .unwrap_or_default(),
            )
        })
    }
}

impl<'a> Group<'a> {
    /// With room for `count` usual sends.
    pub(crate) fn new(
        sends: &'a Sends,
        settings: &'a Settings,
        now: Timestamp,
        count: usize,
    ) -> Self {
        Self {
            sends,
            shared: &sends.shared,
            settings,
            now,
            may_wait: false,
            topic: None,
            in_progress: None,
            dispatch: Dispatch::default(),
            may_mark: None,
            halves: Vec::new(),
            prepared: Vec::with_capacity(count),
            messages: Vec::with_capacity(count),
            texts: Vec::with_capacity(count * TEXT_BYTES_USUAL),
            keys: Vec::with_capacity(count * KEY_BYTES_USUAL),
        }
    }

    /// The same on a worker, which may wait for a disk.
    pub(crate) fn on_worker(sends: &'a Sends, settings: &'a Settings, now: Timestamp) -> Self {
        Self {
            may_wait: true,
            ..Self::new(sends, settings, now, 1)
        }
    }

    /// Checks a send and takes it in, to be answered in buffer `out`; a refused one leaves nothing behind.
    pub(crate) fn add(&mut self, call: &Call<'a>, out: usize) -> Result<(), Refusal> {
        let (messages, texts, keys) = (self.messages.len(), self.texts.len(), self.keys.len());
        self.try_add(call, out).inspect_err(|_| {
            self.messages.truncate(messages);
            self.texts.truncate(texts);
            self.keys.truncate(keys);
        })
    }

    fn try_add(&mut self, call: &Call<'a>, out: usize) -> Result<(), Refusal> {
        let mut header = check::decode(self.shared, call)?;
        if header.sys_flag & sys_flag::TRANSACTION_MASK != 0
            && header.topic.starts_with(system::RETRY_PREFIX)
        {
            forget_transaction(&mut header);
        }
        let is_known = |config: &Arc<TopicConfig>| config.topic_name == header.topic;
        if !self.topic.as_ref().is_some_and(is_known) {
            check::check_name(&header.topic)?;
            self.shared.tables.check_served(&header.topic)?;
            self.topic = self.shared.tables.topics().get(&header.topic);
            if self
                .topic
                .as_ref()
                .is_some_and(|it| it.kept_order.is_some())
            {
                self.begin_ordered(call, &header);
            }
        }
        let Some(config) = &self.topic else {
            return Err(Refusal::NeedsWork);
        };
        let is_closed = self.settings.broker_permission.get() as i32 & PERM_WRITE == 0;
        if is_closed && config.order && config.kept_order.is_none() {
            return Err(Failure::no_permission("the broker sending message is forbidden").into());
        }
        if let Some(kept) = &config.kept_order {
            let is_listed = header.queue_id.max(0) < config.write_queue_nums;
            order::admit(kept, call.header.ext.get(STAMP), is_listed, self.now)?;
        }
        let queues = config.read_queue_nums.max(config.write_queue_nums);
        if header.queue_id >= queues {
            return Err(Failure::parameter(format!(
                "request queueId[{}] is illegal, topic[{}] has {queues} queues",
                header.queue_id, header.topic
            ))
            .into());
        }
        let queue_id = match u32::try_from(header.queue_id) {
            Ok(id) => id,
            Err(_) => any_queue(self.now, self.messages.len(), config.write_queue_nums),
        };
        let is_trace = header.topic == system::TRACE_TOPIC;
        self.may_mark = is_trace.then(|| traces::may_mark(&self.shared.access, call));
        if call.header.code == request_code::SEND_BATCH_MESSAGE || header.batch {
            self.add_batch((call, out), header, queue_id)
        } else {
            self.add_single((call, out), &header, queue_id)
        }
    }

    /// Makes a change of the topic's list of queues wait for this group's append.
    fn begin_ordered(&mut self, call: &Call<'_>, header: &SendMessageV2<'_>) {
        let shared = self.shared;
        if self.in_progress.is_none() {
            self.in_progress = Some(shared.writes.ordered.in_progress.read());
            self.topic = shared.tables.topics().get(&header.topic);
        }
        // A proxy whose route is older than the first list sends no stamp. It names the topic as its group.
        let kept = self.topic.as_ref().and_then(|it| it.kept_order.as_ref());
        let fixed_at = kept.map_or(0, |it| it.plan.list.fixed_at);
        let is_early = fixed_at == 0 || self.now.millis() - PAUSE_MILLIS < fixed_at;
        let is_proxy = is_early && header.producer_group == header.topic;
        if !is_proxy && call.header.ext.get(STAMP).is_none() {
            let mut seen = shared.writes.ordered.remoting.lock();
            if let Some(at) = seen.get_mut(header.topic.as_ref()) {
                *at = self.now;
            } else {
                seen.insert(header.topic.to_string(), self.now);
            }
        }
    }

    fn add_single(
        &mut self,
        (call, out): (&Call<'a>, usize),
        header: &SendMessageV2<'a>,
        mut queue_id: u32,
    ) -> Result<(), Refusal> {
        let (start, keys) = (self.messages.len(), self.keys.len());
        let mut queue = (header.topic.clone(), queue_id);
        let reconsume = header.reconsume_times.unwrap_or(0).max(0);
        let mut text = Cow::Borrowed(header.properties.as_deref().unwrap_or_default().as_bytes());
        if header.topic.starts_with(system::RETRY_PREFIX)
            && let Some(letter) = self.dead_letter(call, header, reconsume)?
        {
            queue = (Cow::Owned(letter), 0);
            // A dead letter is not delayed once more.
            let mut plain = Vec::with_capacity(text.len());
            let dropped = [&[names::DELAY, names::PRIORITY][..], &timer::request::TIMES].concat();
            properties::copy_without(&text, &dropped, &mut plain);
            text = Cow::Owned(plain);
        }
        let source = Source::new(call.body, &text, header.flag, Origin::Single);
        // A producer runs its local transaction as soon as it has the response.
        let wait = !source.found.no_wait || source.found.transaction;
        let kind = source.found.kind();
        if kind == MessageType::Priority
            && let (Some(priority), Some(topic)) = (source.found.priority, &self.topic)
        {
            queue_id = queue_of_priority(priority, topic.write_queue_nums)?;
            queue.1 = queue_id;
        }
        let target = self.add_message(header, call, queue.clone(), source, reconsume)?;
        self.prepared.push(Prepared {
            call: *call,
            out,
            opaque: call.header.opaque,
            code: call.header.code,
            kind,
            wants_reply: !call.header.is_oneway(),
            wait,
            topic: queue.0,
            answer_queue: queue_id,
            keys: keys..self.keys.len(),
            target,
            messages: start..self.messages.len(),
        });
        Ok(())
    }

    /// Where a retried message goes that was tried too often, or whose group consumes in order.
    fn dead_letter(
        &self,
        call: &Call<'_>,
        header: &SendMessageV2<'_>,
        reconsume: i32,
    ) -> Result<Option<String>, Refusal> {
        let groups = self.shared.tables.groups();
        let topic = header.topic.as_ref();
        let group = topic.strip_prefix(system::RETRY_PREFIX).unwrap_or(topic);
        // `admin dlq resend` also sends to the retry topic of a pop group, `%RETRY%<group>_<topic>`.
        let of_pop_group = || {
            let origin =
                properties::get_str(header.properties.as_deref()?.as_bytes(), names::RETRY_TOPIC)?;
            groups.get(group.strip_suffix(origin)?.strip_suffix('_')?)
        };
        let Some(config) = groups.get(group).or_else(of_pop_group) else {
            return Err(Failure::no_group(group).into());
        };
        let max = send_back::retry_limit(call.header.version, header.max_reconsume_times, &config);
        let ordered = || {
            self.shared
                .sessions
                .locks()
                .is_held(self.shared.steady(), group)
        };
        if reconsume <= max && !ordered() {
            return Ok(None);
        }
        let letter = system::dlq_topic(&config.group_name);
        if !self.shared.tables.topics().contains(&letter) {
            if !self.may_wait {
                return Err(Refusal::NeedsWork);
            }
            send_back::make_dead_letter_topic(self.shared, call, &letter)?;
        }
        Ok(Some(letter))
    }

    fn add_batch(
        &mut self,
        (call, out): (&Call<'a>, usize),
        header: SendMessageV2<'a>,
        queue_id: u32,
    ) -> Result<(), Refusal> {
        if header.topic.starts_with(system::RETRY_PREFIX) {
            return Err(illegal("batch request does not support retry group"));
        }
        let max = self.settings.max_message_size.get() as usize;
        if call.body.len() > max {
            return Err(illegal(format!(
                "the batch has {} bytes; the limit (maxMessageSize) is {max}",
                call.body.len()
            )));
        }
        let (start, keys) = (self.messages.len(), self.keys.len());
        let mut wait = true;
        for item in batch::iter(call.body) {
            let item = item.map_err(|error| illegal(error.to_string()))?;
            let source = Source::new(item.body, item.properties, item.flag, Origin::Batch);
            let found = &source.found;
            if found.timer
                || found.priority.is_some()
                || Target::of(found, header.sys_flag, || Ok(None))? != Target::Direct
            {
                return Err(illegal(
                    "a batch cannot contain priority, delayed or transactional messages",
                ));
            }
            wait &= !found.no_wait;
            let target = (header.topic.clone(), queue_id);
            if self.keys.len() > keys {
                self.keys.push(b',');
            }
            self.add_message(&header, call, target, source, 0)?;
        }
        if self.messages.len() == start {
            return Err(illegal("the batch contains no messages"));
        }
        self.prepared.push(Prepared {
            call: *call,
            out,
            opaque: call.header.opaque,
            code: call.header.code,
            kind: MessageType::Normal,
            wants_reply: !call.header.is_oneway(),
            wait,
            topic: header.topic,
            answer_queue: queue_id,
            keys: keys..self.keys.len(),
            target: Target::Direct,
            messages: start..self.messages.len(),
        });
        Ok(())
    }

    fn add_message(
        &mut self,
        header: &SendMessageV2<'a>,
        call: &Call<'a>,
        (topic, queue_id): (Cow<'a, str>, u32),
        source: Source<'a, '_>,
        reconsume_times: i32,
    ) -> Result<Target, Refusal> {
        let Source {
            body,
            text,
            flag,
            origin,
            mut found,
        } = source;
        let max = self.settings.max_message_size.get() as usize;
        if body.len() > max {
            return Err(illegal(format!(
                "the message body has {} bytes; the limit (maxMessageSize) is {max}",
                body.len()
            )));
        }
        let slot = || timer::request::slot_of(text, self.now, self.settings);
        let target = Target::of(&found, header.sys_flag, slot)?;
        let (start, mut reserved) = (self.texts.len(), target.reserved_bytes());
        // A retry or a dead letter keeps the names and offsets of its original, by which clients recognise it.
        let may_dispatch = (found.has_dispatch || found.lite.is_some()) && dispatches(&topic);
        found.has_dispatch &= may_dispatch;
        let mut text = Cow::Borrowed(text);
        let is_forged =
            found.has_origin && origin::is_forged(self.shared, call, &topic, &mut text)?;
        let client = (self.may_mark).and_then(|may_mark| traces::client_of(&mut text, may_mark));
        self.write_text(&text, &found, is_forged);
        if may_dispatch {
            reserved += self.write_dispatch(call, &found, target)?;
        }
        if origin == Origin::Single {
            let own = self.shared.writes.own_fields.properties(self.settings);
            self.texts.extend_from_slice(own);
        }
        let mut message = Message {
            topic,
            queue_id,
            tags_code: found.tags_code,
            flag,
            sys_flag: header.sys_flag,
            born_at: header.born_timestamp,
            born_host: client.unwrap_or_else(|| call.conn.peer_addr()),
            reconsume_times,
            body,
            text: start..0,
        };
        if target != Target::Direct {
            self.redirect(target, &header.producer_group, &mut message)?;
        }
        message.text.end = self.texts.len();
        check_text(message.text.len(), reserved)?;
        if target == Target::Half {
            let charge = self.shared.hold(call, Kept::Transaction, 2 * ENTRY_BYTES)?;
            self.halves.push((self.messages.len(), charge));
        }
        self.messages.push(message);
        Ok(target)
    }

    /// Moves a message to the system topic in which it waits. Its properties are the end of `self.texts`.
    fn redirect(
        &mut self,
        target: Target,
        producer_group: &str,
        message: &mut Message<'a>,
    ) -> Result<(), Failure> {
        match target {
            Target::Direct => {}
            Target::Delay(level) => {
                let real = delay::Target {
                    topic: &message.topic,
                    queue_id: message.queue_id,
                };
                let queue = delay::redirect(&self.sends.delays.table, level, real, &mut self.texts);
                message.topic = Cow::Borrowed(queue.topic);
                message.queue_id = queue.queue_id;
            }
            Target::Timer(slot) => {
                timer::request::push_target(
                    &mut self.texts,
                    slot,
                    &message.topic,
                    message.queue_id,
                );
                message.topic = Cow::Borrowed(system::TIMER_TOPIC);
                message.queue_id = 0;
            }
            Target::Half => {
                self.sends.transactions.admit(self.settings)?;
                transaction::write_properties(
                    &mut self.texts,
                    message.text.start,
                    &message.topic,
                    message.queue_id,
                    producer_group,
                )?;
                message.topic = Cow::Borrowed(system::TRANS_HALF_TOPIC);
                message.queue_id = 0;
                // A record that is flagged as prepared would get no queue entry.
                message.sys_flag = sys_flag::with_transaction(message.sys_flag, 0);
            }
        }
        Ok(())
    }

    /// Copies the client's properties into the group's buffer, adds a unique key.
    fn write_text(&mut self, text: &[u8], found: &scan::Scan<'_>, is_forged: bool) {
        let ignores_priority = found.priority.is_some() && found.kind() != MessageType::Priority;
        if found.internal
            || is_forged
            || found.has_dispatch
            || ignores_priority
            || (found.timer && found.delay.is_some())
        {
            let mut dropped = scan::INTERNAL.to_vec();
            if found.delay.is_some() {
                dropped.extend(timer::request::TIMES);
            }
            if found.has_dispatch {
                dropped.extend(scan::DISPATCH);
            }
            dropped.extend(origin::CLAIMS.into_iter().filter(|_| is_forged));
            dropped.extend(ignores_priority.then_some(names::PRIORITY));
            properties::copy_without(text, &dropped, &mut self.texts);
        } else {
            self.texts.extend_from_slice(text);
            // Texts of a group stand back to back: close the last entry here.
            if text
                .last()
                .is_some_and(|last| *last != properties::ENTRY_SEPARATOR)
            {
                self.texts.push(properties::ENTRY_SEPARATOR);
            }
        }
        if let Some(key) = found.unique_key {
            self.keys.extend_from_slice(key);
        } else {
            let key = self.shared.writes.unique_ids.make(self.now);
            properties::push(&mut self.texts, names::UNIQ_KEY, key.as_bytes());
            self.keys.extend_from_slice(key.as_bytes());
        }
    }

    /// Names the light queues of a message, and returns the bytes that their offsets may take.
    fn write_dispatch(
        &mut self,
        call: &Call<'_>,
        found: &scan::Scan<'_>,
        target: Target,
    ) -> Result<usize, Refusal> {
        let topic = self.topic.as_ref().ok_or(Refusal::NeedsWork)?;
        let list = self
            .dispatch
            .names((self.shared, self.settings), call, topic, found)?;
        if let Some(list) = &list {
            light::charge(self.sends, call, list, target)?;
        }
        Ok(list.map_or(0, |list| {
            properties::push(
                &mut self.texts,
                names::INNER_MULTI_DISPATCH,
                list.as_bytes(),
            );
            light::reserved_bytes(&list)
        }))
    }

    /// Appends all messages of the group under one lock of the store.
    pub(crate) fn append(self, store: &MessageStore) -> AppendedGroup<'a> {
        let mut results = Vec::with_capacity(self.messages.len());
        if !self.messages.is_empty() {
            let appends: Vec<Append<'_>> = self
                .messages
                .iter()
                .map(|message| Append {
                    topic: &message.topic,
                    queue_id: message.queue_id,
                    tags_code: message.tags_code,
                    flag: message.flag,
                    sys_flag: message.sys_flag,
                    born_at: message.born_at,
                    born_host: message.born_host,
                    reconsume_times: message.reconsume_times,
                    prepared_transaction_offset: 0,
                    body: message.body,
                    properties: self.texts.get(message.text.clone()).unwrap_or_default(),
                })
                .collect();
            let patience = self.settings.wait_time_mills_in_send_queue.get();
            let patience = Duration::from_millis(patience.unsigned_abs());
            store.append_within(patience, &appends, &mut results);
            if matches!(results.last(), Some(Err(AppendError::DiskFull))) {
                send_back::append_retries(store, patience, &appends, &mut results);
            }
        }
        for (index, charge) in self.halves {
            if let Some(Ok(half)) = results.get(index) {
                let mut charges = self.sends.transactions.charges.lock();
                charges.insert(half.queue_offset.get(), charge);
            }
        }
        AppendedGroup {
            prepared: self.prepared,
            keys: String::from_utf8(self.keys).unwrap_or_default(),
            results,
        }
    }
}

/// What a client sent of one message, its properties looked through once.
struct Source<'a, 't> {
    body: &'a [u8],
    text: &'t [u8],
    flag: i32,
    origin: Origin,
    found: scan::Scan<'t>,
}

/// How a message came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// Alone: the broker adds cluster, region and trace switch.
    Single,
    /// In a batch, whose messages keep the properties they came with, as in Java.
    Batch,
}

impl<'a, 't> Source<'a, 't> {
    fn new(body: &'a [u8], text: &'t [u8], flag: i32, origin: Origin) -> Self {
        Self {
            body,
            text,
            flag,
            origin,
            found: scan::scan(text),
        }
    }
}

/// Java leaves `TRAN_MSG` on a committed message, so a consumer that sends one back seems to begin a transaction.
fn forget_transaction(header: &mut SendMessageV2<'_>) {
    header.sys_flag = sys_flag::with_transaction(header.sys_flag, 0);
    let mut text = Vec::new();
    properties::copy_without(
        header.properties.as_deref().unwrap_or_default().as_bytes(),
        &[names::TRAN_MSG],
        &mut text,
    );
    header.properties = String::from_utf8(text).ok().map(Cow::Owned);
}

/// Properties must fit with all that the broker adds. The store would say so too late: when the rest of
/// a batch is stored, or when a delayed message is due.
fn check_text(bytes: usize, reserved: usize) -> Result<(), Refusal> {
    let max = limits::PROPERTIES_BYTES_MAX - reserved;
    if bytes > max {
        return Err(Failure::from(&AppendError::PropertiesTooLong { bytes, max }).into());
    }
    Ok(())
}

fn illegal(remark: impl Into<String>) -> Refusal {
    Refusal::Failure(Failure::new(
        rmq_protocol::remoting::response_code::MESSAGE_ILLEGAL,
        remark,
    ))
}

/// A queue for a send that does not name one: spread, without a random source.
fn any_queue(now: Timestamp, position: usize, queues: i32) -> u32 {
    let queues = u32::try_from(queues).unwrap_or(1).max(1);
    (now.millis() as u32)
        .wrapping_mul(0x9E37_79B1)
        .wrapping_add(position as u32)
        % queues
}
