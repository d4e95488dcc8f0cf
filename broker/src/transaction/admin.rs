//! Listing open and abandoned transactions, and resuming an abandoned one (code 323).

use rmq_protocol::{
    body::{HoldingKind, TransactionInfo, TransactionList},
    header::{ListTransactions, ResumeTransaction},
    message::{
        OffsetId,
        properties::{self, names},
    },
};
use rmq_transaction::Open;
use rmq_types::{
    CommitLogOffset,
    system::{TRANS_CHECK_MAX_TIME_TOPIC, TRANS_HALF_TOPIC},
};

use super::{Transactions, check, half::HalfRecord, metrics};
use crate::shared::{Answer, Call, Failure, Tally, commit, copy, success};

const LISTED_MAX: usize = 1000;
/// Abandoned transactions that one request searches for those of a topic.
const SEARCHED_MAX: usize = 100_000;
/// Ids and keys are shortened to this, so that a list always fits into a response.
const TEXT_CHARS_MAX: usize = 256;

impl Transactions {
    /// Adds the open transactions, and the abandoned ones as dead letters, because a person can resume them.
    pub(crate) fn add_holdings(&self, tally: &mut Tally<'_>) {
        let shared = &*self.shared;
        for (topic, count) in self.open_by_topic() {
            if topic.is_empty() {
                tally.unknown(HoldingKind::Transaction, "some have not been read yet");
            } else if shared.tables.topics().contains(&topic) {
                tally.add(HoldingKind::Transaction, &topic, None, count as i64);
            }
        }
        let bounds = shared.volume_bounds(TRANS_CHECK_MAX_TIME_TOPIC, 0);
        let abandoned = (TRANS_CHECK_MAX_TIME_TOPIC, 0, bounds.min..bounds.max);
        tally.read(
            shared,
            HoldingKind::DeadLetter,
            abandoned,
            |tally, record| {
                if let Some(topic) = properties::get_str(record.properties, names::REAL_TOPIC)
                    && copy::target_queue(shared, record, topic, 0).is_some()
                {
                    tally.add(HoldingKind::DeadLetter, topic, None, 1);
                }
            },
        );
    }
}

/// The oldest open transactions, or the newest abandoned ones.
pub(crate) fn list(transactions: &Transactions, call: &Call<'_>) -> Answer {
    let header: ListTransactions<'_> = call.decode()?;
    let max = usize::try_from(header.max)
        .ok()
        .filter(|max| *max <= LISTED_MAX);
    let max =
        max.ok_or_else(|| Failure::parameter(format!("max must be between 0 and {LISTED_MAX}")))?;
    let is_wanted = |topic: &str| header.topic.as_deref().is_none_or(|wanted| wanted == topic);

    let mut state = transactions.state.lock();
    let ledger = transactions.refresh(&mut state)?;
    let mut open = metrics::open_by_topic(ledger);
    open.retain(|topic, _| is_wanted(topic));
    let oldest = ledger
        .open()
        .iter()
        .filter(|(_, open)| is_wanted(&open.half.topic));
    let oldest: Vec<_> = oldest
        .take(max)
        .map(|(offset, open)| (*offset, open.clone()))
        .collect();
    drop(state);

    let bounds = transactions
        .shared
        .store
        .queue_bounds(TRANS_CHECK_MAX_TIME_TOPIC, 0)
        .unwrap_or_default();
    let listed = if header.abandoned {
        let newest = (bounds.min..bounds.max).rev().take(SEARCHED_MAX);
        let found = newest.filter_map(|offset| describe(transactions, offset as u64, None));
        found
            .filter(|info| is_wanted(&info.topic))
            .take(max)
            .collect()
    } else {
        oldest
            .iter()
            .filter_map(|(offset, open)| describe(transactions, *offset, Some(open)))
            .collect()
    };
    let body = TransactionList {
        abandoned: (bounds.max - bounds.min) as u64,
        open,
        transactions: listed,
    };
    Ok(success().with_body(body.to_json()))
}

fn describe(
    transactions: &Transactions,
    offset: u64,
    open: Option<&Open>,
) -> Option<TransactionInfo> {
    let topic = open.map_or(TRANS_CHECK_MAX_TIME_TOPIC, |_| TRANS_HALF_TOPIC);
    let bytes = transactions.queues().read(topic, offset).ok()??;
    let half = HalfRecord::decode(&bytes)?;
    let short = |text: &str| text.chars().take(TEXT_CHARS_MAX).collect::<String>();
    Some(TransactionInfo {
        checks: open
            .map(|open| open.checks)
            .or(half.summary().copied_after_checks)
            .unwrap_or(0),
        keys: properties::get_str(half.record.properties, names::KEYS).map(short),
        next_check_at: open.map(|open| {
            let left = open.due_at - transactions.clock.now();
            transactions.shared.now().plus_millis(left).millis()
        }),
        offset_id: half.offset_id(&transactions.shared.identity),
        producer_group: short(half.group),
        producers: check::producers(&transactions.shared, half.topic, half.group).len() as u64,
        stored_at: half.record.stored_at,
        topic: half.topic.to_owned(),
        transaction_id: short(half.id),
    })
}

/// Code 323: opens an abandoned transaction again, unless it is open already.
pub(crate) fn resume(transactions: &Transactions, call: &Call<'_>) -> Answer {
    let header: ResumeTransaction<'_> = call.decode()?;
    let shared = &transactions.shared;
    let offset = OffsetId::parse(&header.msg_id)
        .ok()
        .and_then(|id| u64::try_from(id.offset).ok());
    let bytes = offset.and_then(|offset| shared.store.read_at(CommitLogOffset::new(offset)).ok());
    let half = bytes
        .as_deref()
        .and_then(HalfRecord::decode)
        .filter(|half| {
            // A message body may hold bytes that look like a record, so the queue must confirm it.
            let entry =
                shared
                    .store
                    .entry_of(TRANS_CHECK_MAX_TIME_TOPIC, 0, half.record.queue_offset);
            entry.map(|(at, ..)| at.get()) == offset
        });
    let half = half.ok_or_else(|| {
        Failure::system(format!(
            "msgId is not the offset id of a message in {TRANS_CHECK_MAX_TIME_TOPIC} on this broker"
        ))
    })?;
    shared.tables.topic(half.topic)?;
    transactions.admit(&shared.settings.get())?;
    let mut state = transactions.state.lock();
    if transactions
        .refresh(&mut state)?
        .copy_of(half.identity())
        .is_none()
    {
        let text = half.properties_after(0);
        let copy = copy::of(&half.record, (TRANS_HALF_TOPIC, 0), &text);
        shared
            .store
            .append_one(&copy)
            .map_err(|error| Failure::from(&error))?;
        tracing::info!(topic = half.topic, id = ?half.id, peer = %call.conn.peer_addr(), "resumed a transaction");
    }
    drop(state);
    commit::flush_if_sync(shared)?;
    Ok(success())
}
