//! Popping (200050), and asking whether there is something to pop (200054), with long polling.
//!
//! A pop that finds nothing waits in `pop::waits`; an arrival, a redelivery or an ordered batch that
//! is free again makes it look once more. **Invariant:** who is put among the waiting looks once
//! more afterwards, so nothing that came in between is waited for; and who is woken while others are
//! served on the same thread waits for its turn, so waking never goes deep. A pop whose messages are on
//! the disk only is served again by a worker, before it took anything. A woken pop whose connection has
//! no room for messages, or whose user may have lost its rights, takes none and is answered as empty.

mod ack;
mod admit;
mod answer;
mod change;
mod look;
mod throttle;

use std::{cell::RefCell, sync::Arc, time::Instant};

use bytes::BytesMut;
use rmq_net::{Connection, Outbox};
use rmq_pop::polls::{Patience, patience};
use rmq_protocol::remoting::{request_code, response_code};
use rmq_types::Moment;

use super::{Held, OnDisk, Pops, Wish, WishKind, is_ready, take};
use crate::{
    metrics::{Answered, Outcome, Stats},
    shared::{Call, Failure, namespace, write_failure},
};
use admit::{Admitted, admit, check_again};
use change::change_invisible;
use look::peek;

pub(crate) use super::cell::PoppedQueue;
pub(crate) use ack::{acks, batch_ack};
pub(crate) use admit::check_readable;
pub(crate) use answer::notification as write_notification;
pub(crate) use look::{polling_info, rollback};

/// Looks at the queues before a pop is put among the waiting, or answered.
const ROUNDS: usize = 4;

/// Serves a request whose code is direct.
pub(crate) fn serve_direct(pops: &Arc<Pops>, call: &Call<'_>, out: &mut Outbox) {
    let wants_reply = !call.header.is_oneway();
    let begun = match call.header.code {
        request_code::CHANGE_MESSAGE_INVISIBLETIME => {
            change_invisible(pops, call, out.buffer());
            Ok(())
        }
        // The others take nothing back: without an answer they mean nothing.
        request_code::PEEK_MESSAGE if wants_reply => peek(pops, call, out),
        _ if wants_reply => serve(pops, call, out),
        _ => Ok(()),
    };
    if let Err(failure) = begun {
        refuse(&pops.shared.stats, call, &failure, out.buffer());
    }
}

/// Who asks.
#[derive(Clone, Debug)]
struct Asker {
    conn: Arc<Connection>,
    opaque: i32,
    code: i32,
    since: Instant,
    held: bool,
    /// It has waited for its quotas.
    has_turn: bool,
    /// A worker serves it, which may wait for the disk.
    on_disk: Option<OnDisk>,
}

/// Serves one pop or notification.
fn serve(pops: &Arc<Pops>, call: &Call<'_>, out: &mut Outbox) -> Result<(), Failure> {
    match admit(pops, call)? {
        Some(admitted) => begin(pops, call, admitted, out.buffer()),
        None => defer(pops, call)?,
    }
    Ok(())
}

fn begin(pops: &Pops, call: &Call<'_>, admitted: Admitted, out: &mut BytesMut) {
    let asker = Asker {
        conn: Arc::clone(call.conn),
        opaque: call.header.opaque,
        code: call.header.code,
        since: call.since,
        held: false,
        has_turn: false,
        on_disk: None,
    };
    let now = pops.now();
    let until = match patience(now, admitted.born, admitted.poll_millis) {
        Patience::Until(deadline) if !pops.shared.role.is_stopping() => Some(deadline),
        Patience::Until(_) | Patience::None => None,
    };
    attempt(pops, &asker, admitted.wish, until, out);
}

fn refuse(stats: &Stats, call: &Call<'_>, failure: &Failure, out: &mut BytesMut) {
    write_failure(out, call.header.opaque, failure);
    call.count(stats, failure.code);
}

/// A pop whose group must be made first.
fn defer(pops: &Arc<Pops>, call: &Call<'_>) -> Result<(), Failure> {
    let owned = Arc::clone(pops);
    pops.shared.write_on_worker(call, move |call, buffer| {
        let pops = &owned;
        let group = namespace::consumer_group(&pops.shared, call);
        let admitted = pops.shared.find_group_for(call, &group).and_then(|_| {
            let admitted = admit(pops, call)?;
            admitted.ok_or_else(|| Failure::no_group(&group))
        });
        match admitted {
            Ok(admitted) => begin(pops, call, admitted, buffer),
            Err(failure) => refuse(&pops.shared.stats, call, &failure, buffer),
        }
    })
}

/// Answers with what there is, or lets the request wait.
fn attempt(pops: &Pops, asker: &Asker, wish: Wish, until: Option<Moment>, out: &mut BytesMut) {
    let mut wish = wish;
    for _ in 0..ROUNDS {
        if throttle::delays(pops, asker, &wish, until) {
            return;
        }
        match try_answer(pops, asker, &wish, out) {
            Ok(true) => return,
            Ok(false) => {}
            Err(on_disk) => {
                leave_to_worker(pops, (asker, on_disk), wish, until, out);
                return;
            }
        }
        let Some(deadline) = until else { break };
        let held = Held {
            conn: Arc::clone(&asker.conn),
            opaque: asker.opaque,
            code: asker.code,
            since: asker.since,
            deadline,
            wish: wish.clone(),
        };
        let id = match pops.waits.hold(held) {
            Ok(id) => id,
            Err((_, full)) => {
                let failure = Failure::new(response_code::POLLING_FULL, full.to_string());
                answer_empty(&pops.shared.stats, asker, &wish, &failure, out);
                return;
            }
        };
        pops.alarms.note_deadline(deadline);
        if !asker.conn.is_open() {
            pops.waits.forget(asker.conn.id().0);
            return;
        }
        if !is_ready(pops, &wish) {
            return;
        }
        // Whoever took it meanwhile answers it.
        let Some(held) = pops.waits.cancel(id) else {
            return;
        };
        wish = held.wish;
    }
    answer_nothing(&pops.shared.stats, asker, &wish, out);
}

/// Lets a thread for cold reads serve a pop that comes to messages on the disk only: others wait for this thread.
fn leave_to_worker(
    pops: &Pops,
    (asker, on_disk): (&Asker, OnDisk),
    wish: Wish,
    until: Option<Moment>,
    out: &mut BytesMut,
) {
    let Some(owned) = pops.this.upgrade() else {
        answer_nothing(&pops.shared.stats, asker, &wish, out);
        return;
    };
    let patient = Asker {
        on_disk: Some(on_disk),
        ..asker.clone()
    };
    let group = Arc::clone(&wish.group);
    let begun = pops.shared.read_cold(&group.group_name, move |is_allowed| {
        if is_allowed {
            let until = until.filter(|_| !owned.shared.role.is_stopping());
            look_again(&owned, &patient, wish, until);
        } else {
            let mut out = BytesMut::new();
            answer_nothing(&owned.shared.stats, &patient, &wish, &mut out);
            // The client may have closed its connection.
            let _ = patient.conn.send_frame(&out);
        }
    });
    if let Err(failure) = begun {
        fail(&pops.shared.stats, asker, &failure, out);
    }
}

/// Answers if there is something.
fn try_answer(pops: &Pops, asker: &Asker, wish: &Wish, out: &mut BytesMut) -> Result<bool, OnDisk> {
    match wish.kind {
        WishKind::Notification => {
            if !is_ready(pops, wish) {
                return Ok(false);
            }
            answer::notification(asker.opaque, (true, false), out);
        }
        WishKind::Pop { .. } => {
            let taken = take(pops, wish, asker.on_disk)?;
            if taken.count == 0 {
                return Ok(false);
            }
            if asker.on_disk.is_some() || taken.is_archived() {
                (pops.shared).note_cold_read(&wish.group.group_name, taken.bytes);
            } else {
                pops.shared.reads.cold.note_cached_read();
            }
            if wish.order {
                pops.note_order();
            }
            answer::messages(&pops.shared.identity, asker.opaque, wish, &taken, out);
            wish.reading.charge(taken.count, taken.bytes);
            if taken.rest > 0 {
                // There is something for another one too.
                let (topic, group) = (&wish.topic.topic_name, &wish.group.group_name);
                let woken = pops.waits.wake(topic, group, wish.queue);
                serve_woken(pops, woken);
            }
        }
    }
    note(&pops.shared.stats, asker, response_code::SUCCESS);
    Ok(true)
}

fn answer_nothing(stats: &Stats, asker: &Asker, wish: &Wish, out: &mut BytesMut) {
    let remark = "no message arrived within the polling time";
    let failure = Failure::new(response_code::POLLING_TIMEOUT, remark);
    answer_empty(stats, asker, wish, &failure, out);
}

/// A pop fails for `reason`. A notification succeeds, and says whether too many requests are waiting.
fn answer_empty(stats: &Stats, asker: &Asker, wish: &Wish, reason: &Failure, out: &mut BytesMut) {
    match wish.kind {
        WishKind::Notification => {
            let is_full = reason.code == response_code::POLLING_FULL;
            answer::notification(asker.opaque, (false, is_full), out);
            note(stats, asker, response_code::SUCCESS);
        }
        WishKind::Pop { .. } => fail(stats, asker, reason, out),
    }
}

fn fail(stats: &Stats, asker: &Asker, failure: &Failure, out: &mut BytesMut) {
    write_failure(out, asker.opaque, failure);
    note(stats, asker, failure.code);
}

fn note(stats: &Stats, asker: &Asker, response: i32) {
    let answered = Answered {
        request: asker.code,
        response,
        held: asker.held,
        outcome: Outcome::Success,
    };
    stats.answered(answered, asker.since, 1);
}

thread_local! {
    /// Those that are to be served on this thread; `None` while nobody is.
    static WOKEN: RefCell<Option<Vec<Held>>> = const { RefCell::new(None) };
}

/// Ends the turn of this thread, also by a panic: others that it wakes later are served.
struct Turn;

impl Drop for Turn {
    fn drop(&mut self) {
        WOKEN.set(None);
    }
}

/// Lets those that were woken look again.
pub(crate) fn serve_woken(pops: &Pops, woken: Vec<Held>) {
    if woken.is_empty() {
        return;
    }
    let first = WOKEN.with_borrow_mut(|list| {
        let first = list.is_none();
        list.get_or_insert_default().extend(woken);
        first
    });
    if !first {
        return;
    }
    let _turn = Turn;
    while let Some(held) = WOKEN.with_borrow_mut(|list| list.as_mut().and_then(Vec::pop)) {
        look_again(pops, &asker_of(&held), held.wish, Some(held.deadline));
    }
}

/// Answers one whose wait is over, with what there is.
pub(crate) fn answer_now(pops: &Pops, held: Held) {
    look_again(pops, &asker_of(&held), held.wish, None);
}

/// Answers one without looking, for the shutdown.
pub(crate) fn answer_last(stats: &Stats, held: &Held) {
    let mut out = BytesMut::new();
    answer_nothing(stats, &asker_of(held), &held.wish, &mut out);
    let _ = held.conn.send_frame(&out);
}

fn asker_of(held: &Held) -> Asker {
    Asker {
        conn: Arc::clone(&held.conn),
        opaque: held.opaque,
        code: held.code,
        since: held.since,
        held: true,
        has_turn: false,
        on_disk: None,
    }
}

fn look_again(pops: &Pops, asker: &Asker, mut wish: Wish, until: Option<Moment>) {
    let shared = &pops.shared;
    // Nobody is there to take what it would get.
    if !asker.conn.is_open() {
        return;
    }
    let mut out = BytesMut::new();
    let name = &wish.topic.topic_name;
    match (
        shared.tables.topic(name).ok(),
        shared.tables.groups().get(&wish.group.group_name),
    ) {
        // What is taken cannot be put back, and an answer beyond the bound closes the connection. The
        // client's next pop is served when it has read; meanwhile another one may have the messages.
        (Some(_), Some(_))
            if matches!(wish.kind, WishKind::Pop { .. })
                && (!asker.conn.has_room() || shared.access.has_changed_since(asker.since)) =>
        {
            answer_nothing(&shared.stats, asker, &wish, &mut out);
            if until.is_some() {
                let group = &wish.group.group_name;
                serve_woken(pops, pops.waits.wake(name, group, wish.queue));
            }
        }
        (Some(topic), Some(group)) => {
            (wish.topic, wish.group) = (topic, group);
            match check_again(shared, &wish) {
                Ok(()) => attempt(pops, asker, wish, until, &mut out),
                Err(failure) => fail(&shared.stats, asker, &failure, &mut out),
            }
        }
        (None, _) => fail(&shared.stats, asker, &Failure::no_topic(name), &mut out),
        (_, None) => {
            let failure = Failure::no_group(&wish.group.group_name);
            fail(&shared.stats, asker, &failure, &mut out);
        }
    }
    if !out.is_empty()
        && let Err(error) = asker.conn.send_frame(&out)
    {
        tracing::debug!(
            peer = %asker.conn.peer_addr(), %error,
            "cannot send the response to a long-polling pop"
        );
    }
}
