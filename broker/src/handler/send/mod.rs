//! Sends: codes 10, 310 and 320, alone or in groups.
//!
//! All sends that one read brought, or one turn of reads on many connections, are checked, then appended
//! under one lock of the store, then answered in one write for each connection. A send whose topic or group
//! must be made first is taken by a worker.

mod check;
mod count;
mod delay;
mod own;
mod prepare;
mod scan;

use std::{sync::Arc, time::Instant};

use bytes::BytesMut;
use rmq_net::Connection;
use rmq_protocol::{
    message::OffsetId,
    remoting::{Command, ReadyFields, ResponseWriter, request_code, response_code},
};
use rmq_store::{AppendError, Appended};
use rmq_types::{CommitLogOffset, Timestamp};

use crate::{
    answer::Failure, arrival, config::Settings, core::Core, handler::Call, metrics::Tally,
    parked::Replies,
};

use check::topic_for_send;
use count::Count;
pub(crate) use delay::rest;
pub(crate) use own::OwnFields;
pub(crate) use prepare::{Group, Prepared, Refusal};

/// Whether a code is one of the sends that go in groups.
pub(crate) const fn is_send(code: i32) -> bool {
    matches!(
        code,
        request_code::SEND_MESSAGE
            | request_code::SEND_MESSAGE_V2
            | request_code::SEND_BATCH_MESSAGE
    )
}

/// What is needed to answer one send.
#[derive(Debug)]
pub(crate) struct SendReply {
    /// Number of the request.
    pub opaque: i32,
    /// Its code.
    pub code: i32,
    /// Offset ids of all its messages.
    pub msg_id: String,
    /// The queue.
    pub queue_id: u32,
    /// Index of its first message.
    pub queue_offset: u64,
    /// Unique key of its first message.
    pub transaction_id: String,
}

/// Serves sends that were read at `since`. Each comes with the index in `outs` of its connection's buffer;
/// those of one connection follow each other.
pub(crate) fn serve<'a>(
    core: &Arc<Core>,
    since: Instant,
    calls: impl ExactSizeIterator<Item = (usize, Call<'a>)>,
    outs: &mut [&mut BytesMut],
) {
    let mut tally = Tally::new(&core.rpc, since);
    let settings = core.settings.get();
    let now = core.now();
    if let Some(failure) = refusal(core, &settings, now) {
        for (out, call) in calls {
            refuse(&call, &failure, &mut tally, outs[out]);
        }
        return;
    }
    let mut group = Group::new(core, &settings, now, calls.len());
    for (out, call) in calls {
        let taken = match group.add(&call, out) {
            Ok(()) => Ok(()),
            Err(Refusal::NeedsWork) => defer(core, &call),
            Err(Refusal::Failure(failure)) => {
                core.stats.put_failures.add(1, 1);
                Err(failure)
            }
        };
        if let Err(failure) = taken {
            refuse(&call, &failure, &mut tally, outs[out]);
        }
    }
    finish(core, (&settings, &mut tally), (group, since), outs);
}

fn refuse(call: &Call<'_>, failure: &Failure, tally: &mut Tally<'_>, out: &mut BytesMut) {
    tally.add(call.answered(failure.code));
    if !call.header.is_oneway() {
        write_failure(out, call.header.opaque, failure);
    }
}

/// Runs one send on a worker, where its topic may be made.
fn defer(core: &Arc<Core>, call: &Call<'_>) -> Result<(), Failure> {
    let (shared, kept) = (Arc::clone(core), call.kept());
    let queue_max = core.settings.get().admin_queue_capacity.get() as usize;
    let job = move || serve_off_thread(&shared, &kept.call());
    core.workers.run_holding((queue_max, call.body.len()), job)
}

fn serve_off_thread(core: &Arc<Core>, call: &Call<'_>) {
    let settings = core.settings.get();
    let mut tally = Tally::new(&core.rpc, call.since);
    let mut out = BytesMut::new();
    let mut group = Group::on_worker(core, &settings, core.now());
    let failure = topic_for_send(core, &settings, call)
        .and_then(|()| match group.add(call, 0) {
            Ok(()) => Ok(()),
            Err(Refusal::Failure(failure)) => Err(failure),
            Err(Refusal::NeedsWork) => Err(Failure::system("the topic was deleted meanwhile")),
        })
        .err();
    if let Some(failure) = failure {
        core.stats.put_failures.add(1, 1);
        refuse(call, &failure, &mut tally, &mut out);
    } else {
        let outs = &mut [&mut out];
        finish(core, (&settings, &mut tally), (group, call.since), outs);
    }
    if !out.is_empty() {
        let _ = call.conn.send_frame(&out);
    }
}

/// Why no send is taken at all right now.
fn refusal(core: &Core, settings: &Settings, now: Timestamp) -> Option<Failure> {
    if core.is_stopping() {
        return Some(Failure::new(
            response_code::SERVICE_NOT_AVAILABLE,
            "the broker is shutting down, retry another one",
        ));
    }
    if now.millis() < settings.start_accept_send_request_time_stamp.get() {
        return Some(Failure::system(
            "broker unable to service, until the configured time",
        ));
    }
    if let Some(failure) = core.refuses_sends() {
        return Some(failure);
    }
    // Who waits for a stalled append keeps all connections of its io thread waiting.
    if core.store.appending_for(now) > settings.append_busy_timeout.get() {
        return Some(busy());
    }
    no_room(core, settings)
}

/// Why nothing is taken whose answer has to wait, if too many wait already.
pub(crate) fn no_room(core: &Core, settings: &Settings) -> Option<Failure> {
    let max = settings.parked_sends_max.get() as usize;
    let full = core.answers_late(settings) && core.parked.len() >= max;
    full.then(busy)
}

fn busy() -> Failure {
    Failure::new(
        response_code::SYSTEM_BUSY,
        "[REJECTREQUEST]system busy, start flow control for a while",
    )
}

/// Replies to one connection that wait.
struct Late<'a> {
    conn: &'a Arc<Connection>,
    /// For the log to be kept up to here.
    end: CommitLogOffset,
    replies: Vec<SendReply>,
}

/// Appends a group and answers what can be answered now; parks what waits for disk or replicas.
fn finish(
    core: &Core,
    (settings, tally): (&Settings, &mut Tally<'_>),
    (group, since): (Group<'_>, Instant),
    outs: &mut [&mut BytesMut],
) {
    let term = core.term();
    let fields = core.own_fields.of(settings);
    let appended = group.append(core);
    let waits = core.answers_late(settings);
    let deposed = core.may_not_answer();
    let mut late: Vec<Late<'_>> = Vec::new();
    let mut count = Count::new(&core.stats);
    for (prepared, results) in appended.iter() {
        let out = &mut *outs[prepared.out];
        let (first, last) = match outcome(results) {
            Ok(both) => both,
            Err(error) => {
                core.stats.put_failures.add(1, 1);
                let failure = Failure::from(error);
                tally.add(prepared.answered(failure.code));
                if prepared.wants_reply {
                    write_failure(out, prepared.opaque, &failure);
                }
                continue;
            }
        };
        count.add(prepared, results);
        let keys = appended.keys_of(prepared);
        let kept = || reply(core, (prepared, keys), first, results);
        if !prepared.wants_reply {
            tally.add(prepared.answered(response_code::SUCCESS));
        } else if waits && prepared.wait {
            add_late(&mut late, prepared.conn, last.end, kept());
        } else if let Some(failure) = &deposed {
            tally.add(prepared.answered(failure.code));
            write_failure(out, prepared.opaque, failure);
        } else {
            tally.add(prepared.answered(response_code::SUCCESS));
            if results.len() == 1 {
                write_single(core, fields, (prepared, keys), first, out);
            } else {
                write_reply(fields, &kept(), response_code::SUCCESS, out);
            }
        }
    }
    // Whoever has an answer finds its message in the figures.
    drop(count);
    for Late { conn, end, replies } in late {
        let replies = Replies::Sends(replies);
        arrival::park(core, settings, (conn, since), (end, term), replies);
    }
}

/// Adds the reply to a send whose records end at `end`, behind those of all others in `late`.
fn add_late<'a>(
    late: &mut Vec<Late<'a>>,
    conn: &'a Arc<Connection>,
    end: CommitLogOffset,
    reply: SendReply,
) {
    if let Some(last) = late.last_mut().filter(|last| Arc::ptr_eq(last.conn, conn)) {
        last.end = end;
        last.replies.push(reply);
    } else {
        let replies = vec![reply];
        late.push(Late { conn, end, replies });
    }
}

/// Where the first and the last message of a send went, if all of them were stored.
fn outcome(
    results: &[Result<Appended, AppendError>],
) -> Result<(&Appended, &Appended), &AppendError> {
    if let Some(Err(error)) = results.iter().find(|result| result.is_err()) {
        return Err(error);
    }
    match (results.first(), results.last()) {
        (Some(Ok(first)), Some(Ok(last))) => Ok((first, last)),
        _ => Err(&AppendError::ShutDown),
    }
}

fn reply(
    core: &Core,
    (prepared, keys): (&Prepared<'_>, &str),
    first: &Appended,
    results: &[Result<Appended, AppendError>],
) -> SendReply {
    let mut msg_id = String::with_capacity(33 * results.len());
    for appended in results.iter().flatten() {
        if !msg_id.is_empty() {
            msg_id.push(',');
        }
        offset_id(core, appended.offset).write(&mut msg_id);
    }
    SendReply {
        opaque: prepared.opaque,
        code: prepared.code,
        msg_id,
        queue_id: prepared.answer_queue,
        queue_offset: first.queue_offset.get(),
        transaction_id: keys.to_owned(),
    }
}

pub(crate) fn offset_id(core: &Core, offset: CommitLogOffset) -> OffsetId {
    OffsetId {
        host: core.identity.address,
        offset: offset.get() as i64,
    }
}

/// The hot answer: one message, nothing kept.
fn write_single(
    core: &Core,
    fields: &ReadyFields,
    (prepared, keys): (&Prepared<'_>, &str),
    first: &Appended,
    out: &mut BytesMut,
) {
    let mut room = [0; 56];
    write_fields(
        fields,
        out,
        (prepared.opaque, response_code::SUCCESS),
        offset_id(core, first.offset).text(&mut room),
        (prepared.answer_queue, first.queue_offset.get()),
        keys,
    );
}

/// Writes the answer to a send that is stored.
pub(crate) fn write_reply(fields: &ReadyFields, reply: &SendReply, code: i32, out: &mut BytesMut) {
    write_fields(
        fields,
        out,
        (reply.opaque, code),
        &reply.msg_id,
        (reply.queue_id, reply.queue_offset),
        &reply.transaction_id,
    );
}

fn write_fields(
    fields: &ReadyFields,
    out: &mut BytesMut,
    (opaque, code): (i32, i32),
    msg_id: &str,
    (queue_id, queue_offset): (u32, u64),
    transaction_id: &str,
) {
    out.reserve(384);
    let mut writer = ResponseWriter::new(out, opaque, code);
    writer
        .ready(fields)
        .text("msgId", msg_id)
        .number("queueId", i64::from(queue_id))
        .number("queueOffset", queue_offset as i64);
    if !transaction_id.is_empty() {
        writer.text("transactionId", transaction_id);
    }
    writer.finish(None, []);
}

/// Writes a refusal.
pub(crate) fn write_failure(out: &mut BytesMut, opaque: i32, failure: &Failure) {
    Command::response(opaque, failure.code)
        .with_remark(failure.remark.as_str())
        .encode(rmq_protocol::remoting::Serializer::Json, out);
}
