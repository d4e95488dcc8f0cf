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
mod reply;
mod scan;

use std::{sync::Arc, time::Instant};

use bytes::BytesMut;
use rmq_protocol::remoting::{Command, request_code, response_code};
use rmq_store::{AppendError, Appended};
use rmq_types::Timestamp;

use crate::{
    answer::Failure, arrival, config::Settings, core::Core, handler::Call, metrics::Tally,
    parked::Replies,
};

use check::topic_for_send;
use count::Count;
pub(crate) use delay::rest;
pub(crate) use own::OwnFields;
pub(crate) use prepare::{Group, Prepared, Refusal};
use reply::Stored;
pub(crate) use reply::{SendReplies, SendReply, offset_id};

/// Whether a code is one of the sends that go in groups.
pub(crate) const fn is_send(code: i32) -> bool {
    matches!(
        code,
        request_code::SEND_MESSAGE
            | request_code::SEND_MESSAGE_V2
            | request_code::SEND_BATCH_MESSAGE
    )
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
            Err(Refusal::NeedsWork) => Err(Failure::system(
                "the topic was deleted while the request was being processed",
            )),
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
        return Some(Failure::stopping());
    }
    if now.millis() < settings.start_accept_send_request_time_stamp.get() {
        return Some(Failure::system(
            "broker unable to service, until the time set in startAcceptSendRequestTimeStamp",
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
    let is_late = |one: &Prepared<'_>| waits && one.wants_reply && one.wait;
    let deposed = core.may_not_answer();
    let mut late =
        SendReplies::with_capacity(appended.iter().filter(|(one, _)| is_late(one)).count());
    let mut late_end = None;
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
        let stored = Stored {
            prepared,
            keys: appended.keys_of(prepared),
            first,
            results,
        };
        if !prepared.wants_reply {
            tally.add(prepared.answered(response_code::SUCCESS));
        } else if is_late(prepared) {
            late.push(core, &stored);
            late_end = Some(last.end);
        } else if let Some(failure) = &deposed {
            tally.add(prepared.answered(failure.code));
            write_failure(out, prepared.opaque, failure);
        } else {
            tally.add(prepared.answered(response_code::SUCCESS));
            stored.write(core, fields, out);
        }
    }
    // Whoever has an answer finds its message in the figures.
    drop(count);
    if let Some(end) = late_end {
        arrival::park(core, settings, since, (end, term), Replies::Sends(late));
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

/// Writes a refusal.
pub(crate) fn write_failure(out: &mut BytesMut, opaque: i32, failure: &Failure) {
    Command::response(opaque, failure.code)
        .with_remark(failure.remark.as_str())
        .encode(rmq_protocol::remoting::Serializer::Json, out);
}
