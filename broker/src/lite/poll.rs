//! Pops of lite topics (200070) and the lite form of notifications (200054): checking them, and letting them wait.
//!
//! A pop that cannot be served at once continues in a task of its I/O thread, so a send only rings a bell, and the pop
//! finds all that arrived in the same batch.
//!
//! **Invariant:** a pop is checked again after every wait, and takes nothing that it cannot send. It starts to listen
//! under the lock under which it found nothing, so no arrival is missed.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use bytes::BytesMut;
use rmq_net::{Connection, Outbox};
use rmq_pop::{
    Invisible,
    polls::{self, is_late},
};
use rmq_protocol::{
    header::{Notification, PopLiteMessage},
    remoting::{request_code, response_code},
};
use rmq_store::Patience;
use rmq_types::pop::POP_MESSAGES_MAX;
use tokio::{runtime::Handle, sync::futures::OwnedNotified};

use super::{Lite, check_client_id, take};
use crate::{
    metrics::{Answered, Outcome},
    pop::handler::write_notification,
    shared::{
        Call, Failure,
        ledger::Charge,
        limits::{Reading, Turn},
        namespace, write_failure,
    },
};

/// The longest wait, which also ends the pops of closed connections.
const POLL_MILLIS_MAX: i64 = 120_000;
/// How long a pop steps aside for the deletion of expired lite topics.
const EXPIRY_PAUSE: Duration = Duration::from_millis(1);

/// What a pop asks for beyond a notification.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wanted {
    pub(super) max: i32,
    pub(super) invisible: Invisible,
    pub(super) attempt: Option<u64>,
}

/// A pop or a notification, until it is answered.
#[derive(Debug)]
pub(super) struct Poll {
    pub(super) conn: Arc<Connection>,
    pub(super) opaque: i32,
    since: Instant,
    pub(super) parent: Box<str>,
    pub(super) group: Box<str>,
    pub(super) client: Box<str>,
    pub(super) namespace: Option<Box<str>>,
    pub(super) can_resubscribe: bool,
    /// `None` for a notification.
    pub(super) wanted: Option<Wanted>,
    pub(super) reading: Reading,
    pub(super) charge: Arc<Charge>,
    /// It has waited for its quotas.
    pub(super) has_turn: bool,
    /// `None`: it waits for no message, or no longer.
    pub(super) deadline: Option<Instant>,
    was_held: bool,
    /// The value of [`Lite::wakes`] when it came.
    wakes: u64,
    runtime: Handle,
}

/// Why a pop has not been answered yet.
#[derive(Debug)]
pub(super) enum Wait {
    Message(OwnedNotified),
    Quota,
    Disk,
    Expiry,
}

/// `Ok(None)`: a successful response has been written.
pub(super) type Attempt = Result<Option<Wait>, Failure>;

pub(super) fn nothing() -> Failure {
    let remark = "no message arrived within the polling time";
    Failure::new(response_code::POLLING_TIMEOUT, remark)
}

/// Code 200070, and 200054 with `isLiteConsumer`.
pub(crate) fn serve(lite: &Arc<Lite>, call: &Call<'_>, out: &mut Outbox) {
    if call.header.is_oneway() {
        return;
    }
    match admit(lite, call) {
        Ok(poll) => {
            let attempt = take::attempt(lite, &poll, Patience::InMemory, out.buffer());
            settle(lite, poll, attempt, out.buffer());
        }
        Err(failure) => call.reply(&lite.shared.stats, Err(failure), out),
    }
}

fn admit(lite: &Lite, call: &Call<'_>) -> Result<Poll, Failure> {
    let (shared, now) = (&lite.shared, lite.now());
    let (mut header, wanted) = if call.header.code == request_code::NOTIFICATION {
        (as_pop(call.decode()?), None)
    } else {
        let header: PopLiteMessage<'_> = call.decode()?;
        if is_late(now, shared.poll_born(header.born_time), header.poll_time) {
            let remark =
                "the pop arrived after its polling time; check the client's clock and the network";
            return Err(Failure::new(response_code::POLLING_TIMEOUT, remark));
        }
        let wanted = wanted(&header)?;
        (header, Some(wanted))
    };
    check_client_id(&header.client_id)?;
    let namespace = namespace::pair(shared, call, &mut header.topic, &mut header.consumer_group);
    let millis = header.poll_time.min(POLL_MILLIS_MAX);
    let deadline = match polls::patience(now, shared.poll_born(header.born_time), millis) {
        polls::Patience::Until(until) if !shared.role.is_stopping() => Some(lite.instant(until)),
        _ => None,
    };
    Ok(Poll {
        conn: Arc::clone(call.conn),
        opaque: call.header.opaque,
        since: call.since,
        reading: match wanted {
            Some(_) => shared
                .access
                .reading(call, &header.topic, &header.consumer_group)?,
            None => Reading::default(),
        },
        charge: shared.hold_read(call, header.client_id.len())?,
        parent: header.topic.into(),
        group: header.consumer_group.into(),
        client: header.client_id.into(),
        namespace: namespace.map(Into::into),
        can_resubscribe: header.can_resubscribe,
        wanted,
        has_turn: false,
        deadline,
        was_held: false,
        wakes: lite.wakes.load(Ordering::Acquire),
        runtime: Handle::try_current().unwrap_or_else(|_| shared.process.workers.handle().clone()),
    })
}

fn as_pop(header: Notification<'_>) -> PopLiteMessage<'_> {
    PopLiteMessage {
        client_id: header.client_id.unwrap_or_default(),
        consumer_group: header.consumer_group,
        topic: header.topic,
        poll_time: header.poll_time,
        born_time: header.born_time,
        max_msg_num: 0,
        invisible_time: 0,
        attempt_id: None,
        can_resubscribe: false,
    }
}

fn wanted(header: &PopLiteMessage<'_>) -> Result<Wanted, Failure> {
    let max = header.max_msg_num;
    if !(1..=POP_MESSAGES_MAX as i32).contains(&max) {
        let remark = format!("maxMsgNum {max} must be between 1 and {POP_MESSAGES_MAX}");
        return Err(Failure::parameter(remark));
    }
    let invisible = Invisible::of_pop(header.invisible_time)
        .map_err(|error| Failure::parameter(error.to_string()))?;
    let attempt = header.attempt_id.as_deref().filter(|it| !it.is_empty());
    let attempt = attempt.map(|id| {
        let mut hasher = DefaultHasher::new();
        (&header.client_id, id).hash(&mut hasher);
        hasher.finish()
    });
    Ok(Wanted {
        max,
        invisible,
        attempt,
    })
}

/// Completes the response, or arranges for the next attempt.
fn settle(lite: &Arc<Lite>, poll: Poll, attempt: Attempt, out: &mut BytesMut) {
    let mut answered = Answered {
        request: match poll.wanted {
            Some(_) => request_code::POP_LITE_MESSAGE,
            None => request_code::NOTIFICATION,
        },
        response: response_code::SUCCESS,
        held: poll.was_held,
        outcome: Outcome::Success,
    };
    let (opaque, since) = (poll.opaque, poll.since);
    let failure = match attempt {
        Ok(None) => None,
        Ok(Some(wait)) => match hold(lite, poll, wait) {
            Ok(()) => return,
            Err(failure) => Some(failure),
        },
        Err(failure) => Some(failure),
    };
    if let Some(failure) = failure {
        let is_full = failure.code == response_code::POLLING_FULL;
        let is_empty = is_full || failure.code == response_code::POLLING_TIMEOUT;
        if is_empty && answered.request == request_code::NOTIFICATION {
            write_notification(opaque, (false, is_full), out);
        } else {
            write_failure(out, opaque, &failure);
            answered.response = failure.code;
        }
    }
    lite.shared.stats.answered(answered, since, 1);
}

fn hold(lite: &Arc<Lite>, mut poll: Poll, wait: Wait) -> Result<(), Failure> {
    let (owned, runtime) = (Arc::clone(lite), poll.runtime.clone());
    match wait {
        Wait::Message(ready) => {
            let deadline = poll.deadline.ok_or_else(nothing)?;
            (poll.was_held, poll.has_turn) = (true, false);
            lite.waiting.fetch_add(1, Ordering::Relaxed);
            runtime.spawn(async move {
                if tokio::time::timeout_at(deadline.into(), ready)
                    .await
                    .is_err()
                {
                    poll.deadline = None;
                }
                owned.waiting.fetch_sub(1, Ordering::Relaxed);
                resume(&owned, poll, Ok(Patience::InMemory));
            });
        }
        Wait::Expiry => drop(runtime.spawn(async move {
            tokio::time::sleep(EXPIRY_PAUSE).await;
            resume(&owned, poll, Ok(Patience::InMemory));
        })),
        Wait::Disk => {
            let group = poll.group.clone();
            lite.shared.read_cold(&group, move |is_allowed| {
                let patience = is_allowed.then_some(Patience::Waits);
                resume(&owned, poll, patience.ok_or_else(nothing));
            })?;
        }
        Wait::Quota => {
            let left = (poll.deadline).map(|it| it.saturating_duration_since(Instant::now()));
            let left = left.or(poll.was_held.then_some(Duration::ZERO));
            let max = poll.reading.shorten(poll.wanted.map_or(1, |it| it.max));
            (poll.was_held, poll.has_turn) = (true, true);
            let reading = poll.reading.clone();
            reading.note_wait(&lite.shared.access, &poll.parent, &poll.group);
            reading.wait_for_turn(&lite.shared, (max as u64, left), move |turn| {
                let patience = match turn {
                    Turn::Due => Ok(Patience::InMemory),
                    Turn::Missed => Err(nothing()),
                    Turn::Refused(failure) => Err(failure),
                };
                resume(&owned, poll, patience);
            });
        }
    }
    Ok(())
}

/// Tries again after a wait, unless that has ended in a failure.
fn resume(lite: &Arc<Lite>, poll: Poll, patience: Result<Patience, Failure>) {
    let (shared, conn, mut out) = (&lite.shared, Arc::clone(&poll.conn), BytesMut::new());
    // The client polls again, and is then checked again or forwarded to the master.
    let is_outdated = lite.wakes.load(Ordering::Acquire) != poll.wakes
        || shared.role.is_stopping()
        || shared.access.has_changed_since(poll.since);
    let attempt = match patience {
        Ok(_) if is_outdated || !conn.is_open() || !conn.has_room() => Err(nothing()),
        Ok(patience) => take::attempt(lite, &poll, patience, &mut out),
        Err(failure) => Err(failure),
    };
    if let (Err(_), Some(cell)) = (&attempt, lite.cell(&poll.group)) {
        lite.with(&cell, |group, _| group.pass_on(&poll.client));
    }
    settle(lite, poll, attempt, &mut out);
    if !out.is_empty() {
        // The client may have closed its connection.
        let _ = conn.send_frame(&out);
    }
}
