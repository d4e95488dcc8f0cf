//! One attempt of a lite pop: claiming messages, reading them, and the response.
//!
//! **Invariant:** a claimed message is sent or given back. A lite topic is sent from its committed offset without a
//! gap, and only a worker waits for the disk.

use std::sync::{Arc, atomic::Ordering};

use bytes::BytesMut;
use rmq_pop::lite::{Claim, Popped, Rest, Take};
use rmq_protocol::remoting::{ResponseWriter, response_code};
use rmq_store::{Patience, ReadOutcome, ReadRequest, ReadStatus, RecordSlice};
use rmq_types::pop::ORDER_REVIVE_QUEUE;

use super::{
    Cell, Lite, binding,
    cell::{Group, GroupOffsets},
    parent,
    poll::{Attempt, Poll, Wait, Wanted, nothing},
};
use crate::{
    pop::handler::{check_readable, write_notification},
    shared::{Failure, Filter, namespace},
};

/// Claims in one attempt. Another one follows only if the messages of the last could not be read.
const ROUNDS: usize = 8;
/// When a lite topic is tried again whose next message is being repaired or fetched.
const UNREADABLE_MILLIS: u64 = 200;

enum Found {
    Messages(Popped, Wanted),
    /// For a notification.
    Something,
    Nothing(Wait),
}

/// The messages of a response.
#[derive(Default)]
struct Read {
    records: Vec<RecordSlice>,
    /// The earlier deliveries of each, separated by `;`.
    counts: String,
    bytes: usize,
    /// The first message is on the disk only, so none was read.
    is_cold: bool,
}

/// Writes a successful response, or says what the pop has to wait for.
pub(super) fn attempt(lite: &Lite, poll: &Poll, patience: Patience, out: &mut BytesMut) -> Attempt {
    let shared = &lite.shared;
    let topic = parent(&shared.tables, &poll.parent)?;
    let config = shared.tables.group(&poll.group)?;
    check_readable(shared, &topic, &config)?;
    shared.role.check_tables_complete()?;
    let cell = lite.cell_for(&poll.group, binding(&config, Some(&*poll.parent))?);
    for _ in 0..ROUNDS {
        let Some(not_expiring) = lite.expiry.deleting.try_read() else {
            return Ok(Some(Wait::Expiry));
        };
        let found = lite.with(&cell, |group, offsets| find(lite, poll, group, offsets))?;
        drop(not_expiring);
        let (popped, wanted) = match found {
            Found::Messages(popped, wanted) => (popped, wanted),
            Found::Something => {
                write_notification(poll.opaque, (true, false), out);
                return Ok(None);
            }
            Found::Nothing(wait) => {
                return lite.resume(&cell, &poll.charge.payer).map(|()| Some(wait));
            }
        };
        let read = read(lite, &cell, &popped, patience);
        if read.is_cold {
            return Ok(Some(Wait::Disk));
        }
        if !read.records.is_empty() {
            respond(poll, (&popped, wanted), &read, out);
            count(lite, poll, &read, patience);
            return Ok(None);
        }
    }
    Err(nothing())
}

fn find(
    lite: &Lite,
    poll: &Poll,
    group: &mut Group,
    offsets: &mut GroupOffsets<'_>,
) -> Result<Found, Failure> {
    // Asked under the lock, so that nothing is given out after a fence has noted what is in flight.
    if !lite.shared.role.leads() {
        return Err(nothing());
    }
    let (now, client) = (lite.now(), &*poll.client);
    offsets.admit(group, client, &poll.charge.payer)?;
    if !group.admit(now, client)? && poll.can_resubscribe {
        return Err(Failure::new(
            response_code::SUBSCRIPTION_NOT_EXIST,
            "this master does not have the client's lite subscriptions: send the whole set, then pop again",
        ));
    }
    if lite.shared.old_batches_below().is_some() {
        return listen(lite, poll, group).map(Found::Nothing);
    }
    let is_throttled = !poll.has_turn && poll.reading.is_in_debt();
    match poll.wanted {
        None if group.is_ready(client, offsets) => {
            group.pass_on(client);
            return Ok(Found::Something);
        }
        None => {}
        Some(_) if is_throttled && group.is_ready(client, offsets) => {
            group.pass_on(client);
            return Ok(Found::Nothing(Wait::Quota));
        }
        Some(wanted) => {
            let take = Take {
                client,
                max: poll.reading.shorten(wanted.max) as usize,
                invisible: wanted.invisible,
                attempt: wanted.attempt,
            };
            let popped = group.pop(now, take, offsets);
            if !popped.claims.is_empty() {
                if let Some(line) = group.waiters(client) {
                    line.connect(&poll.conn, poll.namespace.as_deref());
                }
                return Ok(Found::Messages(popped, wanted));
            }
        }
    }
    listen(lite, poll, group).map(Found::Nothing)
}

fn listen(lite: &Lite, poll: &Poll, group: &mut Group) -> Result<Wait, Failure> {
    let is_wildcard = group.is_wildcard();
    let line = group.waiters(&poll.client).ok_or_else(nothing)?;
    line.connect(&poll.conn, poll.namespace.as_deref());
    poll.deadline.ok_or_else(nothing)?;
    let settings = lite.shared.settings.get();
    // Each waiting pop holds one reference.
    let own = if is_wildcard {
        0
    } else {
        Arc::strong_count(&line.ready)
    };
    if own > settings.pop_polling_size.get() as usize
        || lite.waiting.load(Ordering::Relaxed) >= settings.max_pop_polling_size.get() as usize
    {
        let remark = "too many pops are waiting (popPollingSize, maxPopPollingSize); try again";
        return Err(Failure::new(response_code::POLLING_FULL, remark));
    }
    Ok(Wait::Message(Arc::clone(&line.ready).notified_owned()))
}

fn read(lite: &Lite, cell: &Cell, popped: &Popped, patience: Patience) -> Read {
    let shared = &lite.shared;
    let bytes_max = shared.settings.get().max_transfer_bytes_in_memory.get() as usize;
    let (mut read, mut short) = (Read::default(), Vec::new());
    for claim in &popped.claims {
        if read.is_cold || (read.bytes >= bytes_max && !read.records.is_empty()) {
            short.push((claim, 0, Rest::Next));
            continue;
        }
        let request = ReadRequest {
            topic: &claim.topic,
            queue_id: 0,
            offset: claim.start as i64,
            max_messages: claim.counts.len(),
            max_bytes: bytes_max.saturating_sub(read.bytes),
            filter: &|_| true,
        };
        if patience == Patience::Waits {
            shared.store.fetch(&request);
        }
        let outcome = shared.read_filtered(&request, &Filter::All, patience);
        let offsets = outcome.queue_offsets.iter().zip(request.offset..);
        let sent = offsets
            .take_while(|(found, wanted)| *found == wanted)
            .count();
        if sent < claim.counts.len() {
            short.push((claim, sent, rest(lite, claim, &outcome)));
        }
        // Behind other messages it is left out, and is the first of the next pop.
        read.is_cold = outcome.status == ReadStatus::NotInMemory && sent + read.records.len() == 0;
        for (record, count) in outcome.messages.into_iter().zip(&claim.counts).take(sent) {
            read.push(record, *count);
        }
    }
    if !short.is_empty() {
        lite.with(cell, |group, offsets| {
            // Each goes to the front, so the last one goes first.
            for (claim, sent, rest) in short.into_iter().rev() {
                group.give_back((claim, popped.pop_time), sent, rest, offsets);
            }
        });
    }
    read
}

/// What becomes of a claim whose first message was not read.
fn rest(lite: &Lite, claim: &Claim, outcome: &ReadOutcome) -> Rest {
    let next = outcome.queue_offsets.first().unwrap_or(&outcome.next);
    let next = u64::try_from(*next).unwrap_or(0);
    if outcome.status == ReadStatus::NotInMemory {
        Rest::Next
    } else if next > claim.start && (lite.shared.awaited_repair(&claim.topic, 0, outcome)).is_none()
    {
        Rest::Gone(next)
    } else {
        Rest::Later(lite.now().steady.plus_millis(UNREADABLE_MILLIS))
    }
}

impl Read {
    fn push(&mut self, record: RecordSlice, count: u32) {
        if !self.records.is_empty() {
            self.counts.push(';');
        }
        match count {
            0 => self.counts.push('0'),
            _ => self.counts.push_str(&count.to_string()),
        }
        self.bytes += record.len();
        self.records.push(record);
    }
}

/// The client takes each offset from the record's own properties, so records go out as they are stored.
fn respond(poll: &Poll, (popped, wanted): (&Popped, Wanted), read: &Read, out: &mut BytesMut) {
    out.reserve(read.bytes + 512);
    let mut writer = ResponseWriter::new(out, poll.opaque, response_code::SUCCESS);
    writer
        .number("invisibleTime", wanted.invisible.millis().into())
        .text("orderCountInfo", &read.counts)
        .number("popTime", popped.pop_time.millis())
        .number("reviveQid", ORDER_REVIVE_QUEUE.into());
    let remark = Some(ReadStatus::Found.name());
    let records = read.records.iter().map(|record| &**record);
    match poll.namespace.as_deref() {
        None => writer.finish(remark, records),
        namespace => writer.finish(remark, [&namespace::records(namespace, records)[..]]),
    }
}

fn count(lite: &Lite, poll: &Poll, read: &Read, patience: Patience) {
    let (shared, messages) = (&lite.shared, read.records.len());
    (shared.stats).delivered(
        &poll.parent,
        &poll.group,
        messages as u64,
        read.bytes as u64,
    );
    poll.reading.charge(messages, read.bytes);
    match patience {
        Patience::Waits => shared.note_cold_read(&poll.group, read.bytes),
        Patience::InMemory => shared.reads.cold.note_cached_read(),
    }
}
