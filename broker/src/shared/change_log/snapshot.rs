//! Snapshots of all tables in the log.
//!
//! A snapshot is the changes between [`SNAPSHOT_BEGIN`], whose text is a [`Beginning`], and [`SNAPSHOT_END`], whose
//! text is a [`Queues`].
//!
//! **Invariant:** incomplete tables are never written, and no topic is deleted between the reading of [`Queues`]
//! and the end of its snapshot.

use std::collections::BTreeMap;

use rmq_archive::Base;
use rmq_store::MessageStore;
use rmq_types::CommitLogOffset;
use serde::{Deserialize, Serialize};

use super::{
    ChangeLog, note_progress,
    old_queues::{Ends, ends_at},
    replicate,
};
use crate::shared::Shared;

pub(crate) const SNAPSHOT_BEGIN: &str = "snapshotBegin";
pub(crate) const SNAPSHOT_END: &str = "snapshotEnd";

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Beginning {
    /// The earlier changes do not lead to these tables, and may have higher versions.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replaces: bool,
}

/// What the store knows about queues, and a later part of the log does not show.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Queues {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) queue_ends: Ends,
    /// Records of these topics below the log offset were deleted.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    deleted_topics: BTreeMap<String, u64>,
}

impl Queues {
    fn of(store: &MessageStore) -> Self {
        let deleted = store.deleted_topics().into_iter();
        Self {
            deleted_topics: deleted.map(|(topic, at)| (topic, at.get())).collect(),
            queue_ends: ends_at(store, store.max_offset()),
        }
    }

    /// Repeats the deletions that this store has not seen.
    pub(crate) fn apply_deletions(&self, shared: &Shared) {
        let store = &shared.store;
        let all = self.deleted_topics.clone().into_iter();
        let earlier = all.filter(|(_, at)| *at <= store.min_offset().get());
        if let Err(error) = store.note_earlier_deletions(earlier.collect()) {
            tracing::warn!(%error, "cannot save which topics were deleted before this log began");
        }
        for (topic, at) in &self.deleted_topics {
            let at = CommitLogOffset::new(*at);
            if at > store.deleted_below(topic).max(store.min_offset()) {
                delete_queues(shared, topic, at);
            }
        }
    }
}

/// The master deleted a topic with the change at `at`. A whole table cannot say so: it may have another
/// topic of the same name.
pub(crate) fn delete_queues(shared: &Shared, topic: &str, at: CommitLogOffset) {
    let old_queues = shared.role.member().map(|it| &it.change_log().old_queues);
    if let Some(Err(error)) = old_queues.map(|it| it.keep(|old, _, _| old != topic)) {
        tracing::warn!(
            topic, %error,
            "cannot remove the saved end offsets of a deleted topic's queues"
        );
    }
    let deleted = shared.store.delete_topic_below(topic, at);
    shared.reads.starts.forget(topic);
    match deleted {
        Ok(true) => shared.stats.forget(topic),
        Ok(false) => {}
        Err(error) => {
            tracing::warn!(topic, %error, "cannot remove the queues of a deleted topic");
        }
    }
}

/// Whether a snapshot must also hold the state that replicas get by following the log or by asking.
pub(crate) fn snapshots_stand_alone(shared: &Shared) -> bool {
    shared.settings.get().has_archive() || shared.role.change_log().is_some_and(ChangeLog::is_ahead)
}

/// Appends a snapshot, and says whether all of it is in the log. `last` is [`ChangeLog::snapshot`], locked.
pub(crate) fn append_snapshot(
    shared: &Shared,
    log: &ChangeLog,
    last: &mut Option<(u64, u64)>,
    (beginning, queues): (Beginning, &Queues),
) -> bool {
    let (changes, from) = (&log.changes, shared.store.max_offset().get());
    let text = |value: serde_json::Value| value.to_string().into_bytes();
    changes.push(SNAPSHOT_BEGIN, text(serde_json::json!(beginning)));
    // First, because the offsets in the snapshot must not be ahead of the marks of pops.
    note_progress(shared);
    let noting = log.noting.lock();
    shared.snapshot_tables(changes);
    drop(noting);
    changes.push(SNAPSHOT_END, text(serde_json::json!(queues)));
    let in_log = replicate(shared);
    *last = Some((from, shared.store.max_offset().get().saturating_sub(from)));
    in_log
}

/// Appends a snapshot from which a restore can begin. Waits for the disk, and for a deletion of a topic.
///
/// `None`: this broker is not master, its tables are incomplete, or its log takes nothing now.
pub(crate) fn write_base(shared: &Shared) -> Option<Base> {
    let log = shared.role.change_log()?;
    let is_master = shared.role.member().is_none_or(|one| one.admits_progress());
    // While the log takes nothing, snapshots must not pile up in memory.
    if log.is_incomplete() || !is_master || !replicate(shared) {
        return None;
    }
    append_base(shared, log, false)
}

/// Appends a snapshot that replaces whatever the earlier changes lead to. What the log does not take now follows
/// with the next change.
pub(crate) fn replace_tables(shared: &Shared, log: &ChangeLog) -> bool {
    append_base(shared, log, true).is_some()
}

fn append_base(shared: &Shared, log: &ChangeLog, replaces: bool) -> Option<Base> {
    let (store, term) = (&shared.store, shared.role.term());
    let _no_deletion = shared.tables.writing();
    let mut last = log.snapshot.lock();
    let queues = Queues::of(store);
    // Read after the deletions, because the store forgets those below the start of its log.
    let (log_start, from) = (store.min_offset().get(), store.max_offset().get());
    let in_log = append_snapshot(shared, log, &mut last, (Beginning { replaces }, &queues));
    let state = store.state();
    (in_log && shared.role.term() == term).then(|| Base {
        at: shared.now().max(state.last_stored_at).millis(),
        log_start,
        from,
        to: state.log_end,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_ordinary_snapshot_begins_and_ends_as_in_older_releases() {
        assert_eq!(json!(Beginning::default()), json!({}));
        assert_eq!(json!(Queues::default()), json!({}));
    }
}
