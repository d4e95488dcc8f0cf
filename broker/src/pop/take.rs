//! Serves one pop: visits its queues in turn until it has enough messages.
//!
//! **Invariant:** every read that is begun on a queue is finished or abandoned, on every path. A response is bounded: no
//! further message is read once it is as large as that of a pull. Only a worker waits for messages that are not in memory.

use std::sync::{Arc, atomic::Ordering};

use rmq_pop::{
    Action, Batch, Begin, Bounds, Init, Invisible, Nothing, OrderAsk, PopAsk, Popped, Read,
    ReadOrder,
    plan::{PlanAsk, QueueOrder, Source, plan},
    redelivery::retry_max,
};
use rmq_protocol::body::{SubscriptionGroupConfig, TopicConfig};
use rmq_store::{Patience, ReadOutcome, ReadRequest, ReadStatus, RecordSlice};
use rmq_types::{
    CommitLogOffset, QueueOffset,
    pop::{POP_MESSAGES_MAX, PopTopic, REVIVE_QUEUES},
};

use super::{
    Pops, QueueState, archived, priority, statistics::note_taken, step, stored_topic, wake_queue,
};
use crate::{
    metadata::PERM_READ,
    pull,
    shared::{
        Filter, Queues, Shared,
        ledger::Charge,
        limits::Reading,
        losses::GroupQueue,
        order::{cut, old_end},
    },
};

/// The most reads of one queue in one pop. It takes more than one only if a filter rejects every message.
const ROUNDS: usize = 8;
/// A pop visits no further queue after this many fruitless scans, which would occupy its thread.
const FRUITLESS_SCANS_MAX: usize = 8;

/// A pop, peek or notification request that has passed its checks.
#[derive(Clone, Debug)]
pub(crate) struct PopRequest {
    pub(crate) topic: Arc<TopicConfig>,
    pub(crate) group: Arc<SubscriptionGroupConfig>,
    /// The queue to read, or `None` for all.
    pub(crate) queue: Option<u32>,
    /// Applies to the topic itself. Retries have passed it before.
    pub(crate) filter: Filter,
    /// Whether the consumer needs the messages of a queue in order.
    pub(crate) order: bool,
    /// Whether it leaves the retry topics to later pops.
    pub(crate) skips_retries: bool,
    /// The ID with which a client repeats an ordered pop whose response it missed.
    pub(crate) attempt: Option<Box<str>>,
    /// The namespace that was added to the topic.
    pub(crate) namespace: Option<Box<str>>,
    /// The quotas that the request draws on.
    pub(crate) reading: Reading,
    /// The memory that the request is charged for while it waits.
    pub(crate) charge: Arc<Charge>,
    /// Lets a member that is left behind end it.
    pub(crate) open: crate::shared::OpenPoll,
    pub(crate) kind: PopRequestKind,
}

/// Whether a request takes messages, or only asks if there are any.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PopRequestKind {
    Pop {
        /// The most messages to deliver.
        max: usize,
        invisible: Invisible,
        /// Where a consumer group without an offset begins.
        init: Init,
    },
    Notification,
}

impl PopRequest {
    /// Whether it takes messages that can be finished in any order.
    pub(super) fn is_unordered_pop(&self) -> bool {
        matches!(self.kind, PopRequestKind::Pop { .. }) && !self.order
    }

    fn order_ask(&self) -> Option<OrderAsk<'_>> {
        self.order.then(|| OrderAsk {
            attempt: self.attempt.as_deref(),
            retry_max: retry_max(self.group.retry_max_times),
        })
    }
}

/// The messages that one pop has taken.
#[derive(Debug)]
pub(crate) struct Taken {
    /// One batch for each queue that had messages.
    pub(crate) batches: Vec<TakenBatch>,
    /// The number of messages that remain in the pop's queues.
    pub(crate) rest: i64,
    /// The status of the last read.
    pub(crate) status: ReadStatus,
    /// The number of messages in all batches.
    pub(crate) count: usize,
    pub(crate) bytes: usize,
    /// The revive queue that the pop's handles name.
    pub(crate) revive_queue: u8,
    /// Reads in which an SQL92 filter rejected as many records as the store examines at once.
    fruitless_scans: usize,
}

impl Taken {
    /// Whether any of it came from the archive.
    pub(crate) fn is_archived(&self) -> bool {
        let mut firsts = self.batches.iter().filter_map(|it| it.records.first());
        firsts.any(RecordSlice::is_copied)
    }
}

/// The messages that a pop has taken from one queue.
#[derive(Debug)]
pub(crate) struct TakenBatch {
    pub(crate) topic: PopTopic,
    pub(crate) queue: u32,
    /// Their offsets and times, from the state machine.
    pub(crate) batch: Batch,
    /// The records, in the order of `batch.messages`.
    pub(crate) records: Vec<RecordSlice>,
}

/// The pop's first messages are not in memory, so it took nothing. A worker that may wait for the disk repeats the
/// pop with this value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OnDisk {
    /// Makes the repeated pop visit the queues in the same order.
    random: u32,
}

/// One queue that a pop reads.
#[derive(Clone, Copy)]
struct Visit<'a> {
    queue_state: &'a Arc<QueueState>,
    source: Source,
    /// The most messages to take.
    max: usize,
    /// Whether this thread may wait for the disk.
    may_wait: bool,
}

/// What a peek has read.
#[derive(Debug, Default)]
pub(crate) struct Peeked {
    pub(crate) records: Vec<RecordSlice>,
    /// The number of messages that follow them.
    pub(crate) rest: i64,
}

/// The queues that a request reads, in the order in which it visits them.
fn sources(shared: &Shared, request: &PopRequest, random: u32) -> impl Iterator<Item = Source> {
    let topic = &request.topic.topic_name;
    let group = &request.group.group_name;
    let retry = |kind: PopTopic| {
        if request.skips_retries {
            return 0;
        }
        let name = kind.stored_topic(topic, group);
        let found = shared.tables.topics().get(&name);
        let readable = found
            .filter(|it| it.perm & PERM_READ != 0 && shared.tables.may_hold_retries(&name, group));
        readable.map_or(0, |found| found.read_queue_nums.max(0) as u32)
    };
    let settings = shared.settings.get();
    let queue_order = if request.order {
        QueueOrder::Random
    } else {
        priority::queue_order(&request.topic, &request.group, &settings, random)
    };
    let retry_percent = match queue_order {
        QueueOrder::Random => settings.pop_from_retry_probability.get(),
        _ => settings.pop_from_retry_probability_for_priority.get(),
    };
    plan(PlanAsk {
        queue: request.queue,
        queues: request.topic.read_queue_nums.max(0) as u32,
        retry_v1_queues: retry(PopTopic::RetryV1),
        retry_v2_queues: retry(PopTopic::RetryV2),
        retry_percent: retry_percent as u32,
        queue_order,
        random,
    })
}

/// The queues whose batches this attempt has popped before. They come first, because a client repeats an attempt
/// only until it gets any message, and a batch that is left out then holds its queue for the whole invisible time.
fn repeated_sources(pops: &Pops, request: &PopRequest, random: u32) -> Vec<Source> {
    let shared = &pops.shared;
    let Some(attempt) = request.attempt.as_deref().filter(|_| request.order) else {
        return Vec::new();
    };
    let topic = &request.topic.topic_name;
    let group = &request.group.group_name;
    let is_repeated = |source: &Source| {
        let stored = stored_topic(source.topic, topic, group);
        let queue_state = pops.queue_state(&stored, group, source.queue);
        queue_state.is_some_and(|queue_state| queue_state.lock().queue.has_attempt(attempt))
    };
    sources(shared, request, random)
        .filter(is_repeated)
        .collect()
}

fn queue_state_of(pops: &Pops, request: &PopRequest, source: Source) -> Option<Arc<QueueState>> {
    let topic = &request.topic.topic_name;
    let group = &request.group.group_name;
    let queue_state = pops.queue_state_or_create(topic, source.topic, group, source.queue)?;
    let mut state = queue_state.lock();
    state.charge_to(&request.charge.payer);
    state.signs.note_pop(request.order);
    if let PopRequestKind::Pop { invisible, .. } = request.kind {
        state.signs.invisible_millis = invisible.millis();
    }
    drop(state);
    Some(queue_state)
}

/// What the store and the offset table say of a queue.
fn bounds(shared: &Shared, queue_state: &QueueState, stored: Option<i64>) -> Bounds {
    let key = &queue_state.key;
    let topic = key.stored.as_str();
    let queue = key.queue;
    let offset = |value: i64| QueueOffset::new(value.max(0) as u64);
    let seen = shared.queues().bounds(topic, queue);
    let is_near = |first: CommitLogOffset| {
        shared.store.max_offset().get().saturating_sub(first.get()) < shared.reads.memory_window
    };
    // A queue that cannot be read must not count as old, because starting at its end would skip messages.
    let first_in_memory = stored.is_none()
        && shared.settings.get().init_pop_offset_by_check_msg_in_mem
        && !shared.is_archived(topic, queue, 0)
        && shared
            .store
            .log_offset_of(topic, queue, 0)
            .map_or(true, |first| first.is_some_and(is_near));
    if stored.is_some_and(|offset| offset < seen.min) {
        let group = key.group.as_str();
        let id = queue;
        (shared.losses()).starts_at(GroupQueue { group, topic, id }, seen.min);
    }
    let is_new = stored.is_none()
        && shared
            .tables
            .is_new_queue(topic, key.group.as_str(), queue as i32);
    Bounds {
        min: offset(seen.min),
        max: offset(seen.max),
        end: offset(seen.next),
        stored: stored.map(offset),
        first_in_memory: first_in_memory || is_new,
    }
}

/// Gives the consumer group an offset in every queue of the pop. Otherwise a queue that this pop does not reach would
/// start at a later end, and skip what was sent meanwhile.
fn start_all_queues(pops: &Pops, request: &PopRequest) {
    let all = request.topic.read_queue_nums.max(0) as u32;
    let queues = request
        .queue
        .map_or(0..all, |one| one..all.min(one.saturating_add(1)));
    let count = queues.len() as u32;
    let topic = PopTopic::Normal;
    let mut queue_states =
        queues.filter_map(|queue| queue_state_of(pops, request, Source { topic, queue }));
    let is_new = |first: &Arc<QueueState>| first.started_queues.load(Ordering::Acquire) < count;
    let Some(first) = queue_states.next().filter(is_new) else {
        return;
    };
    let topic = &request.topic.topic_name;
    let group = &request.group.group_name;
    for queue_state in queue_states.chain([Arc::clone(&first)]) {
        let id = queue_state.key.queue as i32;
        if pops.offsets().committed(topic, group, id).is_none() {
            // A member that pulled here and hung at its first message has committed nothing.
            if let Some(start) = pops.offsets().offset_or_start(topic, group, id) {
                pops.offsets().commit(topic, group, id, start);
                continue;
            }
            let mut bounds = bounds(&pops.shared, &queue_state, None);
            if let Some(end) = start_after_old_part(request, id, &bounds) {
                pops.offsets().commit(topic, group, id, end);
                bounds.stored = Some(QueueOffset::new(end.unsigned_abs()));
            }
            step(pops, &queue_state, |queue, _, out| {
                queue.start(Init::Max, &bounds, out);
            });
        }
    }
    first.started_queues.fetch_max(count, Ordering::Release);
}

/// A group that begins at the end gets a queue's last message, but not one from before a finished change of the
/// topic's list: it may already have later messages of that key.
fn start_after_old_part(request: &PopRequest, queue: i32, bounds: &Bounds) -> Option<i64> {
    let order = request.topic.kept_order.as_ref()?;
    let end = old_end(order, queue);
    let begins_at_first = bounds.min.get() == 0 && bounds.first_in_memory;
    let is_last_old = (bounds.max.get()..=bounds.end.get()).contains(&end.unsigned_abs());
    (is_last_old && !begins_at_first && !order.plan.is_draining).then_some(end)
}

/// Takes at most `room` messages for a pop. It waits for the disk only if `on_disk` comes from an earlier try.
pub(crate) fn take(
    pops: &Pops,
    request: &PopRequest,
    room: usize,
    on_disk: Option<OnDisk>,
) -> Result<Taken, OnDisk> {
    let shared = &pops.shared;
    let sequence = pops.sequence.load(Ordering::Relaxed);
    let mut taken = Taken {
        batches: Vec::new(),
        rest: 0,
        status: ReadStatus::NoMessageInQueue,
        count: 0,
        bytes: 0,
        revive_queue: (sequence % REVIVE_QUEUES) as u8,
        fruitless_scans: 0,
    };
    let PopRequestKind::Pop { max, init, .. } = request.kind else {
        return Ok(taken);
    };
    if request.topic.kept_order.is_some() {
        let topic = &request.topic.topic_name;
        let starts = shared.tables.reopened_at(topic);
        pops.offsets()
            .start_at(topic, &request.group.group_name, starts);
    }
    if init == Init::Max {
        start_all_queues(pops, request);
    }
    let max = max.min(POP_MESSAGES_MAX).min(room);
    let most_bytes = shared.settings.get().max_transfer_bytes_in_memory.get() as usize;
    let random = on_disk.map_or_else(|| pops.random(), |before| before.random);
    let repeated = repeated_sources(pops, request, random);
    let others = sources(shared, request, random).filter(|source| !repeated.contains(source));
    for source in repeated.iter().copied().chain(others) {
        let Some(queue_state) = queue_state_of(pops, request, source) else {
            continue;
        };
        if taken.count >= max
            || taken.bytes >= most_bytes
            || taken.fruitless_scans >= FRUITLESS_SCANS_MAX
        {
            if request.order {
                break;
            }
            taken.rest += unread(shared, &queue_state);
            continue;
        }
        if !request.order && is_drained(pops, &queue_state) {
            continue;
        }
        let visit = Visit {
            queue_state: &queue_state,
            source,
            max: max - taken.count,
            may_wait: on_disk.is_some(),
        };
        let is_done = take_from(pops, request, visit, &mut taken);
        // If other queues have supplied messages, this one is left for a later pop.
        if !is_done && taken.count == 0 {
            return Err(OnDisk { random });
        }
        // Lower priorities must not overtake it.
        if (!is_done || archived::is_fetching(&queue_state)) && priority::applies_to(&request.topic)
        {
            break;
        }
    }
    if taken.count > 0 {
        note_taken(shared, request, &taken);
    }
    Ok(taken)
}

/// Whether a visit would find nothing and change nothing. That holds for most queues of a consumer that keeps up, and
/// costs less to find out than the visit.
fn is_drained(pops: &Pops, queue_state: &QueueState) -> bool {
    let (topic, group, id) = queue_state.key.offset_key();
    let (is_reset, stored) = pops.offsets().reset_pending(topic, group, id);
    let seen = pops.shared.queues().bounds(topic, queue_state.key.queue);
    let end = QueueOffset::new(seen.max.unsigned_abs());
    !is_reset && stored == Some(seen.max) && queue_state.lock().queue.has_finished_at(end)
}

/// Whether the group would skip messages that this master has yet to copy from another member.
fn waits_for_refill(shared: &Shared, queue_state: &QueueState, init: Init) -> bool {
    if !shared.reads.damage.is_short() {
        return false;
    }
    let (topic, group, id) = queue_state.key.offset_key();
    let committed = shared.tables.offsets().committed(topic, group, id);
    let from = committed.or(matches!(init, Init::Min).then_some(0));
    from.is_some_and(|from| shared.waits_for_refill(topic, queue_state.key.queue, from))
}

/// Whether the Java master from which this group took over may have handed out the queue's next message.
fn waits_for_old_batch(shared: &Shared, queue_state: &QueueState) -> bool {
    shared.old_batches_below().is_some_and(|below| {
        let (topic, group, id) = queue_state.key.offset_key();
        // Java commits an offset with every ordered pop.
        let committed = shared.tables.offsets().committed(topic, group, id);
        committed.is_some()
            && committed
                < shared
                    .store
                    .queue_end_at(topic, queue_state.key.queue, below)
    })
}

/// Where the group must stop until it has finished the messages from before a change of the topic's queues.
fn barrier(pops: &Pops, request: &PopRequest, source: Source) -> Option<i64> {
    let limit = (pops.shared).order_limit(&request.topic, &request.group.group_name, source.queue);
    limit.filter(|_| !source.topic.is_retry())
}

/// Adds one queue's messages to `taken`. Returns `false` if they are not in memory and this pop may not wait.
fn take_from(pops: &Pops, request: &PopRequest, visit: Visit<'_>, taken: &mut Taken) -> bool {
    let Visit {
        queue_state,
        source,
        ..
    } = visit;
    let PopRequestKind::Pop {
        invisible, init, ..
    } = request.kind
    else {
        return true;
    };
    let ask = PopAsk {
        max: visit.max,
        invisible,
        init: if source.topic.is_retry() {
            Init::Min
        } else {
            init
        },
        revive_queue: taken.revive_queue,
        order: request.order_ask(),
    };
    if waits_for_refill(&pops.shared, queue_state, ask.init)
        || (request.order && waits_for_old_batch(&pops.shared, queue_state))
    {
        return true;
    }
    for _ in 0..ROUNDS {
        let order = match begin(pops, queue_state, &ask) {
            (Begin::Read(order), _) => order,
            (Begin::Nothing(why), rest) => {
                if why == Nothing::Locked {
                    queue_state.note_missed();
                }
                taken.rest += rest;
                return true;
            }
        };
        if super::hold::is_closed(pops, queue_state, order.from) {
            step(pops, queue_state, |queue, _, _| queue.abandon(order.ticket));
            return true;
        }
        let retry_filter = source.topic.is_retry().then(|| {
            let (stored, group, _) = queue_state.key.offset_key();
            pops.shared.tables.retry_filter(stored, group)
        });
        let filter = retry_filter.as_ref().unwrap_or(&request.filter);
        let mut outcome = read(&pops.shared, visit, &order, filter, taken.bytes);
        if let Some(limit) = barrier(pops, request, source) {
            cut(&mut outcome, order.from.get() as i64, limit);
        }
        if outcome.status == ReadStatus::Elsewhere {
            step(pops, queue_state, |queue, _, _| queue.abandon(order.ticket));
            archived::wake_when_fetched(pops, queue_state, outcome.next);
            return true;
        }
        if outcome.status == ReadStatus::NotInMemory {
            taken.rest += (outcome.max - outcome.next).max(0);
            step(pops, queue_state, |queue, _, _| queue.abandon(order.ticket));
            wake_missed(pops, queue_state);
            return false;
        }
        taken.status = outcome.status;
        let is_fruitless = outcome.messages.is_empty() && outcome.next < outcome.max;
        taken.fruitless_scans += usize::from(is_fruitless && matches!(filter, Filter::Sql(_)));
        let popped = finish(pops, queue_state, &order, &outcome);
        wake_missed(pops, queue_state);
        match popped {
            Some((Popped::Messages(batch), rest)) => {
                taken.rest += rest;
                add_batch(taken, source, batch, outcome);
                break;
            }
            Some((Popped::Again, _)) => {}
            Some((Popped::Nothing, rest)) => {
                taken.rest += rest;
                break;
            }
            None => break,
        }
    }
    true
}

/// The number of messages that a queue has not delivered yet.
fn unread(shared: &Shared, queue_state: &QueueState) -> i64 {
    let (topic, group, id) = queue_state.key.offset_key();
    let stored = shared.tables.offsets().committed(topic, group, id);
    let bounds = bounds(shared, queue_state, stored);
    let next = queue_state.lock().queue.peek_from(&bounds);
    bounds.max.get().saturating_sub(next.get()) as i64
}

/// Wakes a waiting pop if one skipped this queue while it was being read.
fn wake_missed(pops: &Pops, queue_state: &QueueState) {
    if queue_state.take_missed() {
        wake_queue(pops, queue_state);
    }
}

/// Applies a pending reset, and begins a read. Also returns how many messages the queue has left to deliver.
fn begin(pops: &Pops, queue_state: &Arc<QueueState>, ask: &PopAsk<'_>) -> (Begin, i64) {
    let (topic, group, id) = queue_state.key.offset_key();
    let committed = pops.offsets().committed(topic, group, id);
    let bounds = bounds(&pops.shared, queue_state, committed);
    step(pops, queue_state, |queue, now, out| {
        // An offset from before the lock would undo a reset that another pop took meanwhile.
        let (reset, stored) = pops.offsets().place_for_pop(topic, group, id);
        let bounds = Bounds {
            stored: stored.map(|offset| QueueOffset::new(offset.max(0) as u64)),
            ..bounds
        };
        if let Some(to) = reset {
            queue.reset(QueueOffset::new(to.max(0) as u64), out);
        }
        // The last member to change from pull to pop commits an offset that the others have long passed.
        if let (Some(stored), Some(own)) = (bounds.stored, queue.committed())
            && stored < own
        {
            out.push(Action::Commit(own));
        }
        let begun = queue.begin_pop(now, ask, &bounds, out);
        let position = queue.figures().position.get();
        let rest = bounds.max.get().saturating_sub(position);
        (begun, if ask.order.is_some() { 0 } else { rest as i64 })
    })
}

fn read(
    shared: &Shared,
    visit: Visit<'_>,
    order: &ReadOrder,
    filter: &Filter,
    bytes_taken: usize,
) -> ReadOutcome {
    let queue_state = visit.queue_state;
    let most = shared.settings.get().max_transfer_bytes_in_memory.get() as usize;
    let read = ReadRequest {
        topic: queue_state.key.stored.as_str(),
        queue_id: queue_state.key.queue,
        offset: order.from.get() as i64,
        max_messages: order.max,
        max_bytes: most.saturating_sub(bytes_taken),
        filter: &|code| filter.may_match(code),
    };
    let outcome = read_store(shared, &read, filter, visit.may_wait);
    (shared.losses()).after_read(queue_state.key.group.as_str(), &read, &outcome);
    outcome
}

fn read_store(
    shared: &Shared,
    request: &ReadRequest<'_>,
    filter: &Filter,
    may_wait: bool,
) -> ReadOutcome {
    if !may_wait {
        return shared.read_filtered(request, filter, Patience::InMemory);
    }
    // Wait for the disk now, before the invisible time starts, and not while the response is written.
    shared.store.fetch(request);
    shared.read_filtered(request, filter, Patience::Waits)
}

/// Makes the messages that were read invisible. Returns `None` if the read took so long that another pop has the
/// queue, or if this broker was fenced meanwhile.
fn finish(
    pops: &Pops,
    queue_state: &Arc<QueueState>,
    order: &ReadOrder,
    outcome: &ReadOutcome,
) -> Option<(Popped, i64)> {
    let offsets: Vec<QueueOffset> = outcome
        .queue_offsets
        .iter()
        .map(|&offset| QueueOffset::new(offset as u64))
        .collect();
    let read = Read {
        offsets: &offsets,
        next: QueueOffset::new(outcome.next.max(0) as u64),
    };
    step(pops, queue_state, |queue, now, out| {
        if !pops.shared.role.leads() {
            queue.abandon(order.ticket);
            return None;
        }
        let popped = queue.finish_pop(now, order.ticket, &read, out).ok()?;
        let position = queue.figures().position.get();
        Some((popped, outcome.max.saturating_sub(position as i64).max(0)))
    })
}

fn add_batch(taken: &mut Taken, source: Source, batch: Batch, outcome: ReadOutcome) {
    let given = |offset: i64| {
        let offset = QueueOffset::new(offset as u64);
        batch.messages.binary_search(&offset).is_ok()
    };
    let read = outcome.messages.into_iter().zip(outcome.queue_offsets);
    let records: Vec<RecordSlice> = read
        .filter(|&(_, offset)| given(offset))
        .map(|(record, _)| record)
        .collect();
    taken.count += records.len();
    taken.bytes += records.iter().map(|record| record.len()).sum::<usize>();
    taken.batches.push(TakenBatch {
        topic: source.topic,
        queue: source.queue,
        batch,
        records,
    });
}

/// Whether a pop would find something to read.
pub(crate) fn is_ready(pops: &Pops, request: &PopRequest) -> bool {
    let is_fetching =
        |source| queue_state_of(pops, request, source).is_some_and(|it| archived::is_fetching(&it));
    if priority::applies_to(&request.topic) && sources(&pops.shared, request, 0).any(is_fetching) {
        return false;
    }
    sources(&pops.shared, request, pops.random()).any(|source| {
        let Some(queue_state) = queue_state_of(pops, request, source) else {
            return false;
        };
        let (topic, group, id) = queue_state.key.offset_key();
        let (pending, stored) = pops.offsets().reset_pending(topic, group, id);
        let init = match request.kind {
            PopRequestKind::Pop { init, .. } if !source.topic.is_retry() => init,
            _ => Init::Min,
        };
        if waits_for_refill(&pops.shared, &queue_state, init) {
            return false;
        }
        if pending {
            return true;
        }
        if archived::is_fetching(&queue_state) {
            return false;
        }
        let bounds = bounds(&pops.shared, &queue_state, stored);
        let now = pops.now();
        let state = queue_state.lock();
        if state.queue.is_locked(now) {
            queue_state.note_missed();
            return false;
        }
        let ready = state.queue.is_ready(now, &bounds, request.order_ask());
        let next = ready.then(|| state.queue.peek_from(&bounds).get() as i64);
        drop(state);
        let next = next.filter(|next| barrier(pops, request, source).is_none_or(|it| *next < it));
        next.is_some_and(|next| {
            !pops
                .shared
                .waits_for_repair(topic, queue_state.key.queue, next)
        })
    })
}

/// Reads what a pop would deliver, and leaves it visible. Returns `None` if it is not in memory and `may_wait` is not
/// set, or if the archive has not supplied it.
pub(crate) fn peek(pops: &Pops, request: &PopRequest, may_wait: bool) -> Option<Peeked> {
    let PopRequestKind::Pop { max, .. } = request.kind else {
        return Some(Peeked::default());
    };
    let mut records = Vec::new();
    let mut rest = 0;
    let mut bytes = 0;
    for source in sources(&pops.shared, request, pops.random()) {
        let Some(queue_state) = queue_state_of(pops, request, source) else {
            continue;
        };
        let (topic, group, id) = queue_state.key.offset_key();
        let stored = pops.offsets().committed(topic, group, id);
        let from = {
            let bounds = bounds(&pops.shared, &queue_state, stored);
            queue_state.lock().queue.peek_from(&bounds)
        };
        let read = ReadRequest {
            topic,
            queue_id: queue_state.key.queue,
            offset: from.get() as i64,
            max_messages: max - records.len(),
            max_bytes: pull::ANSWER_BYTES_MAX.saturating_sub(bytes),
            filter: &|_| true,
        };
        if may_wait && records.is_empty() {
            let fetch = |queues: &Queues<'_>| queues.fetch(topic, read.queue_id, read.offset);
            pops.shared.ask_queues(fetch).ok()?;
        }
        let outcome = read_store(&pops.shared, &read, &Filter::All, may_wait);
        let is_away = matches!(
            outcome.status,
            ReadStatus::NotInMemory | ReadStatus::Elsewhere
        );
        if is_away && records.is_empty() {
            return None;
        }
        bytes += outcome.bytes;
        rest += (outcome.max - outcome.next).max(0);
        records.extend(outcome.messages);
        if records.len() >= max || bytes > pull::ANSWER_BYTES_MAX / 2 {
            break;
        }
    }
    Some(Peeked { records, rest })
}
