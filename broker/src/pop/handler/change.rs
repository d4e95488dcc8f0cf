//! Changing how long a message stays invisible (200053).
//!
//! **Invariant:** success is answered only when the new time holds even after a kill: where an older
//! record speaks for the message, the new one is written before, and kept as a message in its place
//! would be. Nobody waits for that on an io thread: the answer is parked.

use std::sync::Arc;

use bytes::BytesMut;
use rmq_pop::{ChangeAsk, ChangeError, Changed, Invisible};
use rmq_protocol::{
    header::{ChangeInvisibleTime, ChangeInvisibleTimeResponse, HELD_BY},
    remoting::{Command, Serializer, response_code},
};
use rmq_types::CommitLogOffset;

use super::ack::{fenced, named};
use crate::{
    pop::{Carried, Cell, Pops, step_on},
    shared::{
        Call, Failure,
        commit::{self, Position, no_room},
        namespace, success, write_failure,
    },
};

/// The answer of success, and up to where the log has to be kept before it may leave.
type Outcome = Result<(Command, Option<CommitLogOffset>), Failure>;

impl From<ChangeError> for Failure {
    fn from(error: ChangeError) -> Self {
        let code = match error {
            ChangeError::NotInFlight { .. } => response_code::NO_MESSAGE,
            ChangeError::Busy { .. } => response_code::SYSTEM_BUSY,
        };
        Self::new(code, error.to_string())
    }
}

/// Code 200053.
pub(super) fn change_invisible(pops: &Pops, call: &Call<'_>, out: &mut BytesMut) {
    let settings = pops.shared.settings.get();
    let term = pops.shared.role.term();
    let outcome = match no_room(&pops.shared, &settings) {
        Some(failure) => Err(failure),
        None => change(pops, call),
    };
    let opaque = call.header.opaque;
    let code = match outcome {
        Ok((mut answer, late)) => {
            answer.opaque = opaque;
            match late {
                _ if call.header.is_oneway() => {}
                None => answer.encode(Serializer::Json, out),
                Some(end) => {
                    commit::park_response(&pops.shared, call, Position { end, term }, answer);
                    return;
                }
            }
            response_code::SUCCESS
        }
        Err(failure) => {
            if !call.header.is_oneway() {
                write_failure(out, opaque, &failure);
            }
            failure.code
        }
    };
    call.count(&pops.shared.stats, code);
}

fn change(pops: &Pops, call: &Call<'_>) -> Outcome {
    let mut header: ChangeInvisibleTime<'_> = call.decode()?;
    namespace::pair(
        &pops.shared,
        call,
        &mut header.topic,
        &mut header.consumer_group,
    );
    let named = named(
        pops,
        call,
        (&header.topic, &header.consumer_group),
        (header.queue_id, header.offset, &header.extra_info),
        -1,
    )?;
    let invisible = Invisible::of_change(header.invisible_time)
        .map_err(|error| Failure::parameter(error.to_string()))?;
    let not_in_flight = ChangeError::NotInFlight {
        offset: named.handle.offset,
    };
    let Some(cell) = &named.cell else {
        return Err(not_in_flight.into());
    };
    let ask = ChangeAsk {
        handle: named.handle,
        invisible,
        suspend: call.header.ext.get("suspend") == Some("true"),
    };
    let outcome = if named.receipt.is_order() {
        change_order(pops, cell, ask)
    } else {
        change_unordered(pops, cell, ask)
    };
    outcome.inspect(|_| cell.note_change(ask.handle.offset, call.header.ext.get(HELD_BY)))
}

fn change_unordered(pops: &Pops, cell: &Arc<Cell>, ask: ChangeAsk) -> Outcome {
    let (changed, carried) = step_on(pops, cell, |queue, now, out| {
        let leads = pops.shared.role.leads();
        leads.then(|| queue.change_invisible(now, ask, out))
    });
    told(&changed.ok_or_else(fenced)??, &carried)
}

fn change_order(pops: &Pops, cell: &Arc<Cell>, ask: ChangeAsk) -> Outcome {
    pops.note_order();
    let (changed, carried) = step_on(pops, cell, |queue, now, out| {
        if !pops.shared.role.leads() {
            return Err(fenced());
        }
        if queue.committed().is_some_and(|at| ask.handle.offset < at) {
            return Ok(None);
        }
        Ok(Some(queue.change_order(now, ask, out)?))
    });
    match changed? {
        Some(changed) => {
            let (response, late) = told(&changed, &carried)?;
            Ok((response, late.max(super::ack::report_order(pops, cell))))
        }
        // Consumed already: there is nothing to change, and nothing wrong.
        None => Ok((answer(0, 0, 0), None)),
    }
}

/// What the client is told of a change, after its record if it has one.
fn told(changed: &Changed, carried: &Carried) -> Outcome {
    if changed.record.is_some_and(|key| carried.has_failed(key)) {
        return Err(Failure::system(
            "cannot store the new invisible time; the old or the new one may apply",
        ));
    }
    let late = changed.record.and_then(|_| carried.late());
    let pop_time = changed.pop_time.millis();
    let invisible = changed.invisible_millis.into();
    Ok((answer(pop_time, invisible, changed.revive_queue), late))
}

fn answer(pop_time: i64, invisible_time: i64, revive_qid: i32) -> Command {
    success().with_header(&ChangeInvisibleTimeResponse {
        pop_time,
        invisible_time,
        revive_qid,
    })
}
