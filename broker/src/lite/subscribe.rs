//! Changes of a client's subscriptions (200071), and notices to displaced clients (200073).
//!
//! **Invariant:** each entry of a request is applied whole or not at all, and an offset that it has moved is in the log
//! before the response.

use std::sync::{Arc, atomic::Ordering};

use rmq_pop::lite::{Displaced, Name, Offsets as _, Refusal, Rules};
use rmq_protocol::{
    body::{LiteAction, LiteSubscription, LiteSubscriptionCtl, OffsetOption, OffsetOptionType},
    header::NotifyUnsubscribeLite,
    lite::Binding,
    remoting::{Command, FLAG_ONEWAY, request_code, response_code},
};
use rmq_store::Boundary;
use rmq_types::Timestamp;
use rustc_hash::FxHashSet;

use super::{Cell, Lite, binding, check_client_id, parent, queue_of, short_name};
use crate::shared::{
    Answer, Call, Failure, Needs, Shared, change_log,
    ledger::{ENTRY_BYTES, Kept, key},
    namespace, success,
};

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let code = response_code::LITE_SUBSCRIPTION_QUOTA_EXCEEDED;
        Self::new(code, refusal.to_string())
    }
}

fn illegal(remark: impl Into<String>) -> Failure {
    Failure::new(response_code::ILLEGAL_OPERATION, remark)
}

/// Code 200071.
pub(crate) fn control(lite: &Arc<Lite>, call: &Call<'_>) -> Answer {
    let entries = match call.body {
        [] => Vec::new(),
        body => LiteSubscriptionCtl::from_json(body)?.subscription_set,
    };
    if entries.is_empty() {
        return Err(illegal("the request contains no subscriptions"));
    }
    for mut entry in entries {
        let added = namespace::pair(&lite.shared, call, &mut entry.topic, &mut entry.group);
        check_client_id(&entry.client_id)?;
        match entry.action {
            LiteAction::PartialAdd | LiteAction::CompleteAdd => add(lite, call, added, &entry)?,
            LiteAction::PartialRemove | LiteAction::CompleteRemove => remove(lite, &entry)?,
        }
    }
    Ok(success())
}

fn add(
    lite: &Lite,
    call: &Call<'_>,
    namespace: Option<&str>,
    entry: &LiteSubscription,
) -> Result<(), Failure> {
    let (shared, id) = (&lite.shared, entry.client_id.as_str());
    parent(&shared.tables, &entry.topic)?;
    let config = shared.tables.group(&entry.group)?;
    let binding = binding(&config, Some(&entry.topic))?;
    if !config.consume_enable {
        let remark = format!("consumption is disabled for group {}", entry.group);
        return Err(illegal(remark));
    }
    let queues = queues(entry, binding)?;
    let thing = |queue: &Name| (key(&[&entry.group, id, queue]), ENTRY_BYTES + queue.len());
    shared.charge(call, Kept::LiteSubscription, queues.iter().map(thing))?;
    let moves = moves(shared, call, entry, &queues)?;
    let cell = lite.cell_for(&entry.group, binding);
    let not_expiring = lite.expiry.deleting.read();
    let displaced = lite.with(&cell, |group, offsets| {
        shared.role.refuses(Needs::Progress).map_or(Ok(()), Err)?;
        offsets.admit(group, id, &shared.access.payer(call, Kept::Client))?;
        group.admit(lite.now(), id)?;
        if let Some(line) = group.waiters(id) {
            line.connect(call.conn, namespace);
        }
        let rules = rules(lite, binding);
        let changed = match entry.action {
            LiteAction::CompleteAdd => group.replace(id, queues, rules, offsets),
            _ => group.subscribe(id, &queues, rules, offsets),
        };
        let displaced = changed.inspect_err(|_| {
            cell.refused.fetch_add(1, Ordering::Relaxed);
        })?;
        for (queue, offset) in &moves {
            offsets.commit(queue, *offset);
            group.reset(queue, offsets);
        }
        Ok::<_, Failure>(displaced)
    })?;
    drop(not_expiring);
    if !moves.is_empty() || (binding.reset_on_takeover && !displaced.is_empty()) {
        change_log::note_progress(shared);
    }
    for one in &displaced {
        notify(lite, &cell, one);
    }
    Ok(())
}

fn queues(entry: &LiteSubscription, binding: Binding<'_>) -> Result<FxHashSet<Name>, Failure> {
    match (binding.wildcard, entry.action) {
        (false, _) => (entry.lite_topic_set.iter())
            .map(|name| queue_of(&entry.topic, name).map(Name::from))
            .collect(),
        (true, LiteAction::CompleteAdd) => Ok(FxHashSet::default()),
        (true, _) => Err(illegal(format!(
            "group {} receives all lite topics (lite.sub.wildcard), so it cannot subscribe to single ones",
            entry.group
        ))),
    }
}

fn rules(lite: &Lite, binding: Binding<'_>) -> Rules {
    let max = lite.shared.settings.get().max_lite_subscription_count.get();
    Rules {
        is_exclusive: binding.exclusive,
        resets_on_takeover: binding.reset_on_takeover,
        client_quota: usize::try_from(binding.client_quota).unwrap_or(usize::MAX),
        room: (max as usize).saturating_sub(lite.subscriptions.load(Ordering::Relaxed)),
    }
}

/// The offsets that the option of a partial subscription changes.
fn moves(
    shared: &Shared,
    call: &Call<'_>,
    entry: &LiteSubscription,
    queues: &FxHashSet<Name>,
) -> Result<Vec<(Name, u64)>, Failure> {
    let option = (entry.offset_option).filter(|_| entry.action == LiteAction::PartialAdd);
    let Some(OffsetOption { kind, value }) = option else {
        return Ok(Vec::new());
    };
    let limit = match kind {
        OffsetOptionType::Policy => OffsetOption::POLICY_MAX,
        _ => i64::MAX,
    };
    if !(0..=limit).contains(&value) {
        let remark = format!("the value {value} of the offset option {kind:?} is out of range");
        return Err(Failure::parameter(remark));
    }
    let mut moves = Vec::new();
    for queue in queues {
        let end = shared.store.max_queue_offset(queue, 0).unwrap_or(0);
        let committed = shared.tables.offsets().committed(queue, &entry.group, 0);
        let target = match (kind, value) {
            (OffsetOptionType::Policy, OffsetOption::POLICY_LAST) => continue,
            (OffsetOptionType::Policy, OffsetOption::POLICY_MIN) => 0,
            (OffsetOptionType::Policy, _) => end,
            (OffsetOptionType::Offset, _) => value.min(end),
            (OffsetOptionType::TailN, _) => (committed.unwrap_or(end) - value).max(0),
            (OffsetOptionType::Timestamp, _) => shared.ask_queues(|queues| {
                queues.offset_by_time(queue, 0, Timestamp::from_millis(value), Boundary::Lower)
            })?,
        };
        if target != committed.unwrap_or(0) {
            shared.admit_offset(call, &*shared.tables.topic(queue)?, &entry.group, 0)?;
            moves.push((Arc::clone(queue), target.max(0) as u64));
        }
    }
    Ok(moves)
}

/// Succeeds for a client or a group that is not known, so that a client can always clean up.
fn remove(lite: &Lite, entry: &LiteSubscription) -> Result<(), Failure> {
    let (shared, id) = (&lite.shared, entry.client_id.as_str());
    let Some(cell) = lite
        .cell(&entry.group)
        .filter(|it| *it.parent == entry.topic)
    else {
        return Ok(());
    };
    if entry.action == LiteAction::CompleteRemove {
        lite.with(&cell, |group, offsets| group.remove(id, offsets));
        return Ok(());
    }
    let config = shared.tables.group(&entry.group)?;
    let resets = binding(&config, Some(&entry.topic))?.reset_on_unsubscribe;
    for name in &entry.lite_topic_set {
        let queue = rmq_types::light::lite_queue(&entry.topic, name);
        lite.with(&cell, |group, offsets| {
            group.unsubscribe(id, &queue, resets, offsets);
        });
    }
    if resets {
        change_log::note_progress(shared);
    }
    Ok(())
}

/// A client that misses the notice gets it again when it next sends its whole set.
fn notify(lite: &Lite, cell: &Cell, displaced: &Displaced) {
    // Of several proxies, only the one that sends the client's heartbeats can reach it.
    let member = (lite.shared.sessions.consumers()).member(&cell.group, &displaced.client);
    let reached = lite.with(cell, |group, _| {
        let line = group.waiters(&displaced.client)?;
        let shown = namespace::shown(line.namespace.as_deref(), &cell.group);
        let conn = member.map(|it| it.channel).or_else(|| line.conn.upgrade());
        Some((conn?, shown))
    });
    if let Some((conn, group)) = reached {
        let header = NotifyUnsubscribeLite {
            lite_topic: short_name(&displaced.topic).into(),
            consumer_group: group.into(),
            client_id: (*displaced.client).into(),
        };
        let mut notice =
            Command::request(request_code::NOTIFY_UNSUBSCRIBE_LITE).with_header(&header);
        notice.flag |= FLAG_ONEWAY;
        let _ = conn.send(&notice);
    }
}
