//! One pop: its queues one after the other, until it has enough.
//!
//! **Invariant:** a queue that was begun is finished or given up on every way out. Bytes of an
//! answer are bounded: no further message is read once a pull's worth is there. Only a worker waits for
//! messages that are on the disk only.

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

use super::{Cell, Pops, archived, figures::note_taken, priority, step, wake_cell};
use crate::{
    metadata::PERM_READ,
    pull,
    shared::{
        Filter, Queues, Shared,
        ledger::Charge,
        limits::Reading,
        order::{cut, old_end},
    },
};

/// Reads of one queue in one pop: more only when a filter leaves everything out.
const ROUNDS: usize = 8;
/// A pop visits no further queue after this many of fruitless scans, which would hold its thread.
const FRUITLESS_SCANS_MAX: usize = 8;

/// What a client wants.
#[derive(Clone, Debug)]
pub(crate) struct Wish {
    /// The topic.
    pub(crate) topic: Arc<TopicConfig>,
    /// The group.
    pub(crate) group: Arc<SubscriptionGroupConfig>,
    /// The queue; `None` for all.
    pub(crate) queue: Option<u32>,
    /// Which messages of the topic itself.
    pub(crate) filter: Filter,
    /// In order.
    pub(crate) order: bool,
    /// The client's attempt, of ordered pops.
    pub(crate) attempt: Option<Box<str>>,
    /// The namespace that was added to the topic.
    pub(crate) namespace: Option<Box<str>>,
    /// Its quotas.
    pub(crate) reading: Reading,
    /// Its memory.
    pub(crate) charge: Arc<Charge>,
    /// Messages, or to hear of them.
    pub(crate) kind: WishKind,
}

/// What is done with what there is.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WishKind {
    /// It is given out.
    Pop {
        /// Most messages.
        max: usize,
        /// For how long they are invisible.
        invisible: Invisible,
        /// Where a new group begins.
        init: Init,
    },
    /// The client is told that there is something.
    Notification,
}

impl Wish {
    fn order_ask(&self) -> Option<OrderAsk<'_>> {
        self.order.then(|| OrderAsk {
            attempt: self.attempt.as_deref(),
            retry_max: retry_max(self.group.retry_max_times),
        })
    }
}

/// What a pop got.
#[derive(Debug)]
pub(crate) struct Taken {
    /// Messages, by queue.
    pub(crate) batches: Vec<TakenBatch>,
    /// Messages that were left in the queues of the pop.
    pub(crate) rest: i64,
    /// How the last read went.
    pub(crate) status: ReadStatus,
    /// Messages in all.
    pub(crate) count: usize,
    /// Their bytes.
    pub(crate) bytes: usize,
    /// Revive queue of its handles.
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

/// What it got of one queue.
#[derive(Debug)]
pub(crate) struct TakenBatch {
    /// Which of the topics.
    pub(crate) topic: PopTopic,
    /// The queue.
    pub(crate) queue: u32,
    /// What the machine says of them.
    pub(crate) batch: Batch,
    /// The records, in the order of `batch.messages`.
    pub(crate) records: Vec<RecordSlice>,
}

/// The messages that a pop came to first are on the disk only: it took nothing, and whoever may wait for
/// the disk pops again with this.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OnDisk {
    /// Gives the queues the same order again.
    random: u32,
}

fn sources(shared: &Shared, wish: &Wish, random: u32) -> impl Iterator<Item = Source> {
    let (topic, group) = (&wish.topic.topic_name, &wish.group.group_name);
    let retry = |kind: PopTopic| {
        if wish.order {
            return 0;
        }
        let found = shared.tables.topics().get(&kind.stored_topic(topic, group));
        let readable = found.filter(|found| found.perm & PERM_READ != 0);
        readable.map_or(0, |found| found.read_queue_nums.max(0) as u32)
    };
    let settings = shared.settings.get();
    let queue_order = if wish.order {
        QueueOrder::Random
    } else {
        priority::queue_order(&wish.topic, &wish.group, &settings, random)
    };
    let retry_percent = match queue_order {
        QueueOrder::Random => settings.pop_from_retry_probability.get(),
        _ => settings.pop_from_retry_probability_for_priority.get(),
    };
    plan(PlanAsk {
        queue: wish.queue,
        order: wish.order,
        queues: wish.topic.read_queue_nums.max(0) as u32,
        retry_v1_queues: retry(PopTopic::RetryV1),
        retry_v2_queues: retry(PopTopic::RetryV2),
        retry_percent: retry_percent as u32,
        queue_order,
        random,
    })
}

/// The queues whose batches this attempt has popped before. They come first, because a client repeats an attempt
/// only until it gets any message, and a batch that is left out then holds its queue for the whole invisible time.
fn repeated_sources(pops: &Pops, wish: &Wish, random: u32) -> Vec<Source> {
    let shared = &pops.shared;
    let Some(attempt) = wish.attempt.as_deref().filter(|_| wish.order) else {
        return Vec::new();
    };
    let (topic, group) = (&wish.topic.topic_name, &wish.group.group_name);
    let is_repeated = |source: &Source| {
        let cell = pops.cell(topic, group, source.queue);
        cell.is_some_and(|cell| cell.lock().queue.has_attempt(attempt))
    };
    sources(shared, wish, random).filter(is_repeated).collect()
}

fn cell_of(pops: &Pops, wish: &Wish, source: Source) -> Option<Arc<Cell>> {
    let (topic, group) = (&wish.topic.topic_name, &wish.group.group_name);
    let cell = pops.cell_or_made((topic, source.topic), group, source.queue)?;
    let mut state = cell.lock();
    state.charge_to(&wish.charge.payer);
    state.signs.note_pop(wish.order);
    drop(state);
    Some(cell)
}

/// What the store and the offset table say of a queue.
fn bounds(shared: &Shared, cell: &Cell, stored: Option<i64>) -> Bounds {
    let place = &cell.place;
    let (topic, queue) = (place.stored.as_str(), place.queue);
    let offset = |value: i64| QueueOffset::new(value.max(0) as u64);
    let seen = shared.queues().bounds(topic, queue);
    let is_near = |first: CommitLogOffset| {
        shared.store.max_offset().get().saturating_sub(first.get()) < shared.reads.memory_window
    };
    // A queue that cannot be read is no new one: to begin at its end would pass messages over.
    let first_in_memory = stored.is_none()
        && shared.settings.get().init_pop_offset_by_check_msg_in_mem
        && !shared.is_archived(topic, queue, 0)
        && shared
            .store
            .log_offset_of(topic, queue, 0)
            .map_or(true, |first| first.is_some_and(is_near));
    let is_new = stored.is_none()
        && shared
            .tables
            .is_new_queue(topic, place.group.as_str(), queue as i32);
    Bounds {
        min: offset(seen.min),
        max: offset(seen.max),
        end: offset(seen.next),
        stored: stored.map(offset),
        first_in_memory: first_in_memory || is_new,
    }
}

/// Gives the group an offset in every queue of the pop. A queue that the pop does not come to would
/// else begin at a later end, and pass over what was sent meanwhile.
fn place_all(pops: &Pops, wish: &Wish) {
    let all = wish.topic.read_queue_nums.max(0) as u32;
    let queues = wish
        .queue
        .map_or(0..all, |one| one..all.min(one.saturating_add(1)));
    let count = queues.len() as u32;
    let topic = PopTopic::Normal;
    let mut cells = queues.filter_map(|queue| cell_of(pops, wish, Source { topic, queue }));
    let is_new = |first: &Arc<Cell>| first.placed.load(Ordering::Acquire) < count;
    let Some(first) = cells.next().filter(is_new) else {
        return;
    };
    let (topic, group) = (&wish.topic.topic_name, &wish.group.group_name);
    for cell in cells.chain([Arc::clone(&first)]) {
        let id = cell.place.queue as i32;
        if pops.offsets().committed(topic, group, id).is_none() {
            // A member that pulled here and hung at its first message has committed nothing.
            if let Some(start) = pops.offsets().offset_or_start(topic, group, id) {
                pops.offsets().commit(topic, group, id, start);
                continue;
            }
            let mut bounds = bounds(&pops.shared, &cell, None);
            if let Some(end) = start_after_old_part(wish, id, &bounds) {
                pops.offsets().commit(topic, group, id, end);
                bounds.stored = Some(QueueOffset::new(end.unsigned_abs()));
            }
            step(pops, &cell, |queue, _, out| {
                queue.start(Init::Max, &bounds, out);
            });
        }
    }
    first.placed.fetch_max(count, Ordering::Release);
}

/// A group that begins at the end gets a queue's last message, but not one from before a finished change of the
/// topic's list: it may already have later messages of that key.
fn start_after_old_part(wish: &Wish, queue: i32, bounds: &Bounds) -> Option<i64> {
    let order = wish.topic.kept_order.as_ref()?;
    let end = old_end(order, queue);
    let begins_at_first = bounds.min.get() == 0 && bounds.first_in_memory;
    let is_last_old = (bounds.max.get()..=bounds.end.get()).contains(&end.unsigned_abs());
    (is_last_old && !begins_at_first && !order.plan.is_draining).then_some(end)
}

/// Pops. Waits for the disk only where `on_disk` says that it was come to before.
pub(crate) fn take(pops: &Pops, wish: &Wish, on_disk: Option<OnDisk>) -> Result<Taken, OnDisk> {
    let shared = &pops.shared;
    let turn = pops.turn.load(Ordering::Relaxed);
    let mut taken = Taken {
        batches: Vec::new(),
        rest: 0,
        status: ReadStatus::NoMessageInQueue,
        count: 0,
        bytes: 0,
        revive_queue: (turn % REVIVE_QUEUES) as u8,
        fruitless_scans: 0,
    };
    let WishKind::Pop { max, init, .. } = wish.kind else {
        return Ok(taken);
    };
    if wish.topic.kept_order.is_some() {
        let topic = &wish.topic.topic_name;
        let starts = shared.tables.reopened_at(topic);
        pops.offsets()
            .start_at(topic, &wish.group.group_name, starts);
    }
    if init == Init::Max {
        place_all(pops, wish);
    }
    let max = max.min(POP_MESSAGES_MAX);
    let most_bytes = shared.settings.get().max_transfer_bytes_in_memory.get() as usize;
    let random = on_disk.map_or_else(|| pops.random(), |before| before.random);
    let repeated = repeated_sources(pops, wish, random);
    let others = sources(shared, wish, random)
        .filter(|source| !repeated.iter().any(|it| it.queue == source.queue));
    for source in repeated.iter().copied().chain(others) {
        let Some(cell) = cell_of(pops, wish, source) else {
            continue;
        };
        if taken.count >= max
            || taken.bytes >= most_bytes
            || taken.fruitless_scans >= FRUITLESS_SCANS_MAX
        {
            if wish.order {
                break;
            }
            taken.rest += unread(shared, &cell);
            continue;
        }
        let is_done = take_from(pops, wish, (&cell, source, on_disk.is_some()), &mut taken);
        // Behind messages of other queues this one is left out: at another pop it is the first.
        if !is_done && taken.count == 0 {
            return Err(OnDisk { random });
        }
        // Lower priorities must not overtake it.
        if (!is_done || archived::is_fetching(&cell)) && priority::applies_to(&wish.topic) {
            break;
        }
    }
    if taken.count > 0 {
        note_taken(shared, wish, &taken);
    }
    Ok(taken)
}

/// Whether the group would pass over messages that this master has yet to copy from another member.
fn waits_for_refill(shared: &Shared, cell: &Cell, init: Init) -> bool {
    if !shared.reads.damage.is_short() {
        return false;
    }
    let (topic, group, id) = cell.place.key();
    let committed = shared.tables.offsets().committed(topic, group, id);
    let from = committed.or(matches!(init, Init::Min).then_some(0));
    from.is_some_and(|from| shared.waits_for_refill(topic, cell.place.queue, from))
}

/// Whether the Java master from which this group took over may have handed out the queue's next message.
fn waits_for_old_batch(shared: &Shared, cell: &Cell) -> bool {
    shared.old_batches_below().is_some_and(|below| {
        let (topic, group, id) = cell.place.key();
        // Java commits an offset with every ordered pop.
        let committed = shared.tables.offsets().committed(topic, group, id);
        committed.is_some() && committed < shared.store.queue_end_at(topic, cell.place.queue, below)
    })
}

/// Where the group must stop until it has finished the messages from before a change of the topic's queues.
fn barrier(pops: &Pops, wish: &Wish, source: Source) -> Option<i64> {
    let limit = (pops.shared).order_limit(&wish.topic, &wish.group.group_name, source.queue);
    limit.filter(|_| !source.topic.is_retry())
}

/// `false`: what comes next is on the disk only, and this pop does not wait.
fn take_from(
    pops: &Pops,
    wish: &Wish,
    (cell, source, waits): (&Arc<Cell>, Source, bool),
    taken: &mut Taken,
) -> bool {
    let WishKind::Pop {
        max,
        invisible,
        init,
    } = wish.kind
    else {
        return true;
    };
    let ask = PopAsk {
        max: max.min(POP_MESSAGES_MAX) - taken.count,
        invisible,
        init: if source.topic.is_retry() {
            Init::Min
        } else {
            init
        },
        revive_queue: taken.revive_queue,
        order: wish.order_ask(),
    };
    if waits_for_refill(&pops.shared, cell, ask.init)
        || (wish.order && waits_for_old_batch(&pops.shared, cell))
    {
        return true;
    }
    for _ in 0..ROUNDS {
        let order = match begin(pops, cell, &ask) {
            (Begin::Read(order), _) => order,
            (Begin::Nothing(why), rest) => {
                if why == Nothing::Locked {
                    cell.note_missed();
                }
                taken.rest += rest;
                return true;
            }
        };
        let filter = if source.topic.is_retry() {
            &Filter::All
        } else {
            &wish.filter
        };
        let mut outcome = read(&pops.shared, cell, &order, (filter, taken.bytes, waits));
        if let Some(limit) = barrier(pops, wish, source) {
            cut(&mut outcome, order.from.get() as i64, limit);
        }
        if outcome.status == ReadStatus::Elsewhere {
            step(pops, cell, |queue, _, _| queue.abandon(order.ticket));
            archived::wake_when_fetched(pops, cell, outcome.next);
            return true;
        }
        if outcome.status == ReadStatus::NotInMemory {
            taken.rest += (outcome.max - outcome.next).max(0);
            step(pops, cell, |queue, _, _| queue.abandon(order.ticket));
            wake_missed(pops, cell);
            return false;
        }
        taken.status = outcome.status;
        let is_fruitless = outcome.messages.is_empty() && outcome.next < outcome.max;
        taken.fruitless_scans += usize::from(is_fruitless && matches!(filter, Filter::Sql(_)));
        let popped = finish(pops, cell, &order, &outcome);
        wake_missed(pops, cell);
        match popped {
            Some((Popped::Messages(batch), rest)) => {
                taken.rest += rest;
                keep(taken, source, batch, outcome);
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

/// How many messages a queue has not given out yet.
fn unread(shared: &Shared, cell: &Cell) -> i64 {
    let (topic, group, id) = cell.place.key();
    let stored = shared.tables.offsets().committed(topic, group, id);
    let bounds = bounds(shared, cell, stored);
    let next = cell.lock().queue.peek_from(&bounds);
    bounds.max.get().saturating_sub(next.get()) as i64
}

/// Who found the queue locked looks again.
fn wake_missed(pops: &Pops, cell: &Cell) {
    if cell.take_missed() {
        wake_cell(pops, cell);
    }
}

/// Begins, a pending reset first; also says how many messages the queue has to give.
fn begin(pops: &Pops, cell: &Arc<Cell>, ask: &PopAsk<'_>) -> (Begin, i64) {
    let (topic, group, id) = cell.place.key();
    let committed = pops.offsets().committed(topic, group, id);
    let bounds = bounds(&pops.shared, cell, committed);
    step(pops, cell, |queue, now, out| {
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
    cell: &Cell,
    order: &ReadOrder,
    (filter, bytes, waits): (&Filter, usize, bool),
) -> ReadOutcome {
    let most = shared.settings.get().max_transfer_bytes_in_memory.get() as usize;
    let request = ReadRequest {
        topic: cell.place.stored.as_str(),
        queue_id: cell.place.queue,
        offset: order.from.get() as i64,
        max_messages: order.max,
        max_bytes: most.saturating_sub(bytes),
        filter: &|code| filter.may_match(code),
    };
    read_store(shared, &request, filter, waits)
}

fn read_store(
    shared: &Shared,
    request: &ReadRequest<'_>,
    filter: &Filter,
    waits: bool,
) -> ReadOutcome {
    if !waits {
        return shared.read_filtered(request, filter, Patience::InMemory);
    }
    // The disk is waited for before messages become invisible, not while they are written.
    shared.store.fetch(request);
    shared.read_filtered(request, filter, Patience::Waits)
}

/// `None`: the pop took too long, its messages are another one's; or a fence came since it was let in.
fn finish(
    pops: &Pops,
    cell: &Arc<Cell>,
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
    step(pops, cell, |queue, now, out| {
        if !pops.shared.role.leads() {
            queue.abandon(order.ticket);
            return None;
        }
        let popped = queue.finish_pop(now, order.ticket, &read, out).ok()?;
        let position = queue.figures().position.get();
        Some((popped, outcome.max.saturating_sub(position as i64).max(0)))
    })
}

fn keep(taken: &mut Taken, source: Source, batch: Batch, outcome: ReadOutcome) {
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
pub(crate) fn is_ready(pops: &Pops, wish: &Wish) -> bool {
    let is_fetching =
        |source| cell_of(pops, wish, source).is_some_and(|it| archived::is_fetching(&it));
    if priority::applies_to(&wish.topic) && sources(&pops.shared, wish, 0).any(is_fetching) {
        return false;
    }
    sources(&pops.shared, wish, pops.random()).any(|source| {
        let Some(cell) = cell_of(pops, wish, source) else {
            return false;
        };
        let (topic, group, id) = cell.place.key();
        let (pending, stored) = pops.offsets().reset_pending(topic, group, id);
        let init = match wish.kind {
            WishKind::Pop { init, .. } if !source.topic.is_retry() => init,
            _ => Init::Min,
        };
        if waits_for_refill(&pops.shared, &cell, init) {
            return false;
        }
        if pending {
            return true;
        }
        if archived::is_fetching(&cell) {
            return false;
        }
        let bounds = bounds(&pops.shared, &cell, stored);
        let now = pops.now();
        let state = cell.lock();
        if state.queue.is_locked(now) {
            cell.note_missed();
            return false;
        }
        let ready = state.queue.is_ready(now, &bounds, wish.order_ask());
        let next = ready.then(|| state.queue.peek_from(&bounds).get() as i64);
        drop(state);
        let next = next.filter(|next| barrier(pops, wish, source).is_none_or(|it| *next < it));
        next.is_some_and(|next| !pops.shared.waits_for_repair(topic, cell.place.queue, next))
    })
}

/// Reads what a pop would give, without giving it out; `None`: it is on the disk only and `waits` is
/// not set, or the archive has not supplied it.
pub(crate) fn peek(pops: &Pops, wish: &Wish, waits: bool) -> Option<(Vec<RecordSlice>, i64)> {
    let WishKind::Pop { max, .. } = wish.kind else {
        return Some((Vec::new(), 0));
    };
    let (mut records, mut rest, mut bytes) = (Vec::new(), 0, 0);
    for source in sources(&pops.shared, wish, pops.random()) {
        let Some(cell) = cell_of(pops, wish, source) else {
            continue;
        };
        let (topic, group, id) = cell.place.key();
        let stored = pops.offsets().committed(topic, group, id);
        let from = {
            let bounds = bounds(&pops.shared, &cell, stored);
            cell.lock().queue.peek_from(&bounds)
        };
        let request = ReadRequest {
            topic,
            queue_id: cell.place.queue,
            offset: from.get() as i64,
            max_messages: max - records.len(),
            max_bytes: pull::ANSWER_BYTES_MAX.saturating_sub(bytes),
            filter: &|_| true,
        };
        if waits && records.is_empty() {
            let fetch = |queues: &Queues<'_>| queues.fetch(topic, request.queue_id, request.offset);
            pops.shared.ask_queues(fetch).ok()?;
        }
        let outcome = read_store(&pops.shared, &request, &Filter::All, waits);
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
    Some((records, rest))
}
