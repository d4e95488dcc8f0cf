//! Acks: of one message (200051), of many (200151).
//!
//! Acks that came together are taken together: those of one queue under its lock at once.
//!
//! **Invariant:** an ack of something that is not in flight by its handle (acked before, late, from
//! before a change, a reset or a restart) changes nothing and is answered as success, as in Java.
//! What no pop of this broker can have given is refused, and so is an ack that a fence overtook: the
//! next master may not hear of it.

use std::{borrow::Cow, sync::Arc, time::Instant};

use bytes::BytesMut;
use rmq_net::{Connection, Request};
use rmq_pop::{AckOutcome, Handle, OrderAck};
use rmq_protocol::{
    header::AckMessage,
    pop::{BatchAck, BatchAckRequest, HandleError, ReceiptHandle},
    remoting::{ResponseWriter, response_code},
};
use rmq_types::{
    CommitLogOffset, QueueOffset, Timestamp,
    pop::{ORDER_REVIVE_QUEUE, PopTopic},
    system::RETRY_PREFIX,
};

use crate::{
    metrics::Stats,
    pop::{Cell, Pops, note_acks, step, stored_topic},
    shared::{
        Answer, Call, Failure, Shared,
        commit::{self, Position},
        namespace, success, write_failure,
    },
};

impl From<HandleError> for Failure {
    fn from(error: HandleError) -> Self {
        Self::new(response_code::MESSAGE_ILLEGAL, error.to_string())
    }
}

/// The answer to what was let in a moment before this broker lost the right to write.
pub(super) fn fenced() -> Failure {
    Failure::system("this broker is not accepting writes at the moment; try again")
}

/// What a request says of one message, after its checks.
#[derive(Debug)]
pub(super) struct Named<'a> {
    pub(super) receipt: ReceiptHandle<'a>,
    pub(super) handle: Handle,
    /// The queue; `None`: nothing of it was popped since anybody remembers.
    pub(super) cell: Option<Arc<Cell>>,
}

/// Checks topic, queue, offset and handle. `end`: how far behind the last message is allowed.
pub(super) fn named<'a>(
    pops: &Pops,
    call: &Call<'_>,
    (topic, group): (&str, &str),
    (queue, offset, extra_info): (i32, i64, &'a str),
    end: i64,
) -> Result<Named<'a>, Failure> {
    let shared = &pops.shared;
    let config = shared.tables.topic(topic)?;
    let receipt = ReceiptHandle::parse(extra_info)?;
    receipt.check(shared.identity.name.as_str())?;
    let stored = stored(receipt.topic, topic, group);
    let id = queue as u32;
    let cell = pops.cell(&stored, group, id);
    // A queue that is not read any more may still have messages in flight.
    if queue < 0 || queue >= config.read_queue_nums && cell.is_none() {
        let remark = Failure::illegal_queue(call, &config, queue).remark;
        return Err(Failure::new(response_code::MESSAGE_ILLEGAL, remark));
    }
    // What a new master may not show yet was popped from the one before it.
    let seen = shared.store.queue_bounds(&stored, id).unwrap_or_default();
    let (min, max) = (seen.min, seen.next);
    if (offset < min && !shared.is_archived(&stored, id, offset)) || offset > max + end {
        return Err(Failure::new(
            response_code::NO_MESSAGE,
            format!("offset {offset} of {stored}@{queue} is not between {min} and {max}"),
        ));
    }
    let handle = Handle {
        offset: QueueOffset::new(offset.max(0) as u64),
        pop_time: Timestamp::from_millis(receipt.pop_time),
    };
    Ok(Named {
        receipt,
        handle,
        cell,
    })
}

/// Code 200051, the one that comes for every message: requests that came together.
pub(crate) fn acks(
    pops: &Pops,
    (conn, since): (&Arc<Connection>, Instant),
    requests: &[Request<'_>],
    out: &mut BytesMut,
) {
    let read = requests.iter().map(|request| {
        let call = Call::new(conn, request, since);
        (call, Plain::read(&pops.shared, &call))
    });

    let mut rest = read.peekable();
    let mut run = Run::default();
    while let Some((call, plain)) = rest.next() {
        let found = plain.and_then(|plain| Some((plain.cell(pops)?, plain)));
        let Some((cell, plain)) = found else {
            ack(pops, &call, out);
            continue;
        };
        run.add(call, &plain);
        let is_beside =
            |other: &Option<Plain<'_>>| other.as_ref().is_some_and(|other| other.is_beside(&plain));
        while let Some((call, Some(other))) = rest.next_if(|(_, other)| is_beside(other)) {
            run.add(call, &other);
        }
        run.serve(pops, &cell, out);
    }
}

/// Acks of one queue, answered alike.
#[derive(Debug, Default)]
struct Run<'a> {
    calls: Vec<Call<'a>>,
    handles: Vec<Handle>,
    outcomes: Vec<AckOutcome>,
}

impl<'a> Run<'a> {
    fn add(&mut self, call: Call<'a>, ack: &Plain<'_>) {
        self.calls.push(call);
        self.handles.push(ack.handle);
    }

    /// Acks them and is empty again.
    fn serve(&mut self, pops: &Pops, cell: &Arc<Cell>, out: &mut BytesMut) {
        let (handles, outcomes) = (&self.handles, &mut self.outcomes);
        step(pops, cell, |queue, _, out| {
            queue.ack_each(handles, |outcome| outcomes.push(outcome), out);
        });
        let leads = pops.shared.role.leads();
        let mut done = 0;
        let mut last = None;
        for (call, outcome) in self.calls.drain(..).zip(self.outcomes.drain(..)) {
            if outcome == AckOutcome::Stale || !leads {
                ack(pops, &call, out);
                continue;
            }
            done += 1;
            last = Some(call);
            if !call.header.is_oneway() {
                answer_success(out, call.header.opaque);
            }
        }
        self.handles.clear();
        if let Some(call) = last {
            note_acks(&pops.shared, cell, done);
            let answered = call.answered(response_code::SUCCESS);
            pops.shared.stats.answered(answered, call.since, done);
        }
    }
}

/// An ack as nearly all are: of one message that an unordered pop of this broker gave. If it is in
/// flight by this very handle, nothing is left to be checked.
#[derive(Debug)]
struct Plain<'a> {
    header: AckMessage<'a>,
    topic: PopTopic,
    queue: u32,
    handle: Handle,
    is_oneway: bool,
}

impl<'a> Plain<'a> {
    /// `None`: it goes the long way, where it is told what is wrong.
    fn read(shared: &Shared, call: &Call<'a>) -> Option<Self> {
        let mut header: AckMessage<'a> = call.decode().ok()?;
        namespace::pair(shared, call, &mut header.topic, &mut header.consumer_group);
        let receipt = ReceiptHandle::parse(&header.extra_info).ok()?;
        receipt.check(shared.identity.name.as_str()).ok()?;
        if receipt.is_order() {
            return None;
        }
        let (topic, pop_time) = (receipt.topic, Timestamp::from_millis(receipt.pop_time));
        Some(Self {
            topic,
            queue: u32::try_from(header.queue_id).ok()?,
            handle: Handle {
                offset: QueueOffset::new(u64::try_from(header.offset).ok()?),
                pop_time,
            },
            header,
            is_oneway: call.header.is_oneway(),
        })
    }

    fn cell(&self, pops: &Pops) -> Option<Arc<Cell>> {
        let (topic, group) = (&*self.header.topic, &*self.header.consumer_group);
        pops.cell(&stored(self.topic, topic, group), group, self.queue)
    }

    /// Whether both are of one queue and answered alike.
    fn is_beside(&self, other: &Self) -> bool {
        self.queue == other.queue
            && self.topic == other.topic
            && self.is_oneway == other.is_oneway
            && self.header.topic == other.header.topic
            && self.header.consumer_group == other.header.consumer_group
    }
}

fn answer_success(out: &mut BytesMut, opaque: i32) {
    ResponseWriter::new(out, opaque, response_code::SUCCESS).finish(None, []);
}

/// An ack with all its checks.
fn ack(pops: &Pops, call: &Call<'_>, out: &mut BytesMut) {
    let term = pops.shared.role.term();
    match ack_checked(pops, call) {
        Ok(Some(end)) if !call.header.is_oneway() => {
            commit::park_response(&pops.shared, call, Position { end, term }, success());
        }
        outcome => answer(&pops.shared.stats, call, outcome.map(drop), out),
    }
}

/// Tells replicas of a change to an ordered batch. Returns the offset that the response must wait for, if any.
pub(super) fn report_order(pops: &Pops, cell: &Cell) -> Option<CommitLogOffset> {
    let end = pops.group_marks.report_batch(pops, cell)?;
    let has_room = || commit::no_room(&pops.shared, &pops.shared.settings.get()).is_none();
    (pops.shared.role.awaits(end) && has_room()).then_some(end)
}

fn answer(stats: &Stats, call: &Call<'_>, outcome: Result<(), Failure>, out: &mut BytesMut) {
    match &outcome {
        _ if call.header.is_oneway() => {}
        Ok(()) => answer_success(out, call.header.opaque),
        Err(failure) => write_failure(out, call.header.opaque, failure),
    }
    call.count(
        stats,
        outcome.map_or_else(|failure| failure.code, |()| response_code::SUCCESS),
    );
}

/// An unordered ack that comes here is of nothing in flight, and changes nothing.
fn ack_checked(pops: &Pops, call: &Call<'_>) -> Result<Option<CommitLogOffset>, Failure> {
    let shared = &pops.shared;
    let mut header: AckMessage<'_> = call.decode()?;
    namespace::pair(shared, call, &mut header.topic, &mut header.consumer_group);
    let named = named(
        pops,
        call,
        (&header.topic, &header.consumer_group),
        (header.queue_id, header.offset, &header.extra_info),
        0,
    )?;
    let mut late = None;
    if let Some(cell) = &named.cell
        && named.receipt.is_order()
    {
        let done = ack_order(pops, cell, named.handle)?;
        note_acks(shared, cell, u64::from(done));
        late = report_order(pops, cell);
    }
    shared.role.leads().then_some(late).ok_or_else(fenced)
}

/// The topic that a handle's message lies in: clients name either the popped topic or that one.
fn stored<'t>(kind: PopTopic, topic: &'t str, group: &str) -> Cow<'t, str> {
    if topic.starts_with(RETRY_PREFIX) {
        topic.into()
    } else {
        stored_topic(kind, topic, group)
    }
}

fn ack_order(pops: &Pops, cell: &Arc<Cell>, handle: Handle) -> Result<bool, Failure> {
    pops.note_order();
    let outcome = step(pops, cell, |queue, now, out| {
        queue.ack_order(now, handle, out)
    });
    match outcome {
        OrderAck::Done => Ok(true),
        OrderAck::Stale => Ok(false),
        OrderAck::Illegal => Err(Failure::new(
            response_code::MESSAGE_ILLEGAL,
            format!(
                "the message at offset {} of {}@{} is not in flight",
                handle.offset.get(),
                cell.place.stored,
                cell.place.queue
            ),
        )),
    }
}

/// Code 200151.
pub(crate) fn batch_ack(pops: &Arc<Pops>, call: &Call<'_>) -> Answer {
    let nothing = || Failure::new(response_code::NO_MESSAGE, "the request contains no acks");
    if call.body.is_empty() {
        return Err(nothing());
    }
    let request = BatchAckRequest::from_json(call.body)?;
    if request.acks.is_empty() {
        return Err(nothing());
    }
    let named = &request.broker_name;
    if !named.is_empty() && named != pops.shared.identity.name.as_str() {
        let found = named.chars().take(64).collect();
        return Err(HandleError::Foreign { found }.into());
    }
    for mut ack in request.acks {
        namespace::pair(&pops.shared, call, &mut ack.topic, &mut ack.group);
        ack_many(pops, &ack);
    }
    pops.shared.role.leads().then(success).ok_or_else(fenced)
}

/// Offsets outside the queue are passed over.
fn ack_many(pops: &Pops, ack: &BatchAck) {
    let Ok(queue) = u32::try_from(ack.queue_id) else {
        return;
    };
    let stored = stored(ack.retry, &ack.topic, &ack.group);
    let Some(cell) = pops.cell(&stored, &ack.group, queue) else {
        return;
    };
    let end = pops
        .shared
        .store
        .next_queue_offset(&stored, queue)
        .unwrap_or(0);
    let offsets = ack.offsets().take_while(|&offset| offset < end);
    let offsets = offsets.map(|offset| QueueOffset::new(offset as u64));
    let pop_time = Timestamp::from_millis(ack.pop_time);
    let acked = if ack.revive_queue_id == ORDER_REVIVE_QUEUE {
        let handles = offsets.map(|offset| Handle { offset, pop_time });
        let acked = handles
            .filter(|&handle| matches!(ack_order(pops, &cell, handle), Ok(true)))
            .count();
        pops.group_marks.report_batch(pops, &cell);
        acked
    } else {
        step(pops, &cell, |queue, _, out| {
            queue.ack_batch(offsets, pop_time, out)
        })
    };
    note_acks(&pops.shared, &cell, acked as u64);
}
