//! Compares the groups' offsets with the starts of their queues, for the groups whose reads do not.
//!
//! **Invariant:** a record that the group's offset has not passed is never removed for its age, or the next search
//! would report it as new.

use rmq_types::{light::is_light, system};

use crate::shared::{
    RoleState, Shared,
    losses::{ANY_GROUP, GroupQueue, LostRange, QueueLosses},
};

const DAY_MILLIS: i64 = 86_400_000;
/// How long a loss stays in the record.
const KEPT_MILLIS: i64 = 30 * DAY_MILLIS;
/// The same in light queues, of which a group can have only so many in the record.
const LIGHT_KEPT_MILLIS: i64 = DAY_MILLIS;

/// A master that lacks some of its tables may hold outdated offsets.
pub(super) fn is_allowed(role: &RoleState) -> bool {
    role.keeps_progress() && !role.is_migrating() && role.check_tables_complete().is_ok()
}

pub(super) fn all_groups(shared: &Shared) {
    let offsets = shared.tables.offsets();
    for topic in &offsets.topics() {
        for (group, queues) in &offsets.progress_in(topic) {
            for (id, _) in queues {
                let id = id.unsigned_abs();
                unread(shared, GroupQueue { group, topic, id });
            }
        }
    }
    // A retention hides the messages of a light queue without moving its start.
    if shared.store.min_offset().get() > 0 {
        offsets.light().each_offset(|topic, group, _| {
            unread(
                shared,
                GroupQueue {
                    group,
                    topic,
                    id: 0,
                },
            );
        });
    }
    for group in shared.tables.groups().after("") {
        dead_letters(shared, &group.group_name);
    }
    for (key, losses) in &shared.tables.losses().all() {
        review(shared, key.borrowed(), losses);
    }
}

/// The same for one group, except for its light queues, which only a scan of all groups finds.
pub(super) fn one_group(shared: &Shared, group: &str) {
    let offsets = shared.tables.offsets();
    for topic in &offsets.topics_of(group) {
        for id in offsets.of_group(topic, group).keys() {
            let id = id.unsigned_abs();
            unread(shared, GroupQueue { group, topic, id });
        }
    }
    dead_letters(shared, group);
    for (key, losses) in &shared.tables.losses().of_group(group) {
        review(shared, key.borrowed(), losses);
    }
}

fn unread(shared: &Shared, queue: GroupQueue<'_>) {
    let first = shared.queues().min(queue.topic, queue.id);
    if first == 0 {
        return;
    }
    let Some(committed) = shared.losses().committed(queue).filter(|it| *it < first) else {
        return;
    };
    // A running member can still finish what it has pulled. If it fails to, a later read or search records that.
    let is_online = shared.sessions.consumers().model(queue.group).is_some();
    let offsets = shared.tables.offsets();
    let pulled = offsets.pulled(queue.topic, queue.group, queue.id as i32);
    let from = committed.max(pulled.filter(|_| is_online).unwrap_or(0));
    shared.losses().gone(queue, from..first);
}

/// Records the dead letters that have left their queue, unless they were resent or dismissed, or some group has consumed them.
pub(super) fn dead_letters(shared: &Shared, group: &str) {
    let topic = &system::dlq_topic(group);
    let Some(config) = shared.tables.topics().get(topic) else {
        return;
    };
    for id in 0..config.write_queue_nums.max(0).unsigned_abs() {
        let queue = GroupQueue { group, topic, id };
        let first = shared.queues().min(topic, id);
        let checked_below = shared.tables.losses().get(queue).checked_below;
        if first <= checked_below || shared.awaits_older_log() || !shared.losses().applies_to(queue)
        {
            continue;
        }
        let readers = shared.tables.offsets().groups_of(topic);
        let consumed = readers.iter().filter_map(|reader| {
            let group = reader.as_str();
            shared.losses().committed(GroupQueue { group, ..queue })
        });
        let from = consumed.fold(checked_below, i64::max);
        let marks = shared.tables.history().letter_marks(group);
        for open in marks.open_in(id, from..first) {
            shared.losses().gone(queue, open);
        }
        let advance = |losses: &mut QueueLosses| losses.checked_below = first;
        shared.losses().change(queue, advance);
    }
}

/// Withdraws what the group can read after all, and removes what is old or describes something that was deleted.
fn review(shared: &Shared, queue: GroupQueue<'_>, losses: &QueueLosses) {
    let recorder = shared.losses();
    // A Java master deletes topics and groups without their records.
    let is_deleted = queue.group != ANY_GROUP
        && !(shared.tables.groups().contains(queue.group)
            && (is_light(queue.topic) || shared.tables.topics().contains(queue.topic)));
    if is_deleted {
        recorder.change(queue, |it| *it = QueueLosses::default());
        return;
    }
    let committed = recorder.committed(queue);
    let is_ahead = |it: &LostRange| committed.is_some_and(|offset| offset < it.to);
    let has_returned = |it: &&LostRange| {
        let last = it.to.saturating_sub(1);
        it.may_return() && is_ahead(it) && shared.queues().has(queue.topic, queue.id, last)
    };
    let returned: Vec<_> = losses.ranges.iter().filter(has_returned).collect();
    if !returned.is_empty() {
        let queues = shared.queues();
        let first = queues.exact_min(queue.topic, queue.id);
        // The offset is read after the start, so that a reader that was just moved past the range keeps its record.
        if let Some(offset) = recorder.committed(queue).filter(|_| queues.is_answered()) {
            recorder.change(queue, |it| {
                it.withdraw_from(first.max(offset), |range| returned.contains(&range));
            });
        }
    }
    let kept_millis = if is_light(queue.topic) {
        LIGHT_KEPT_MILLIS
    } else {
        KEPT_MILLIS
    };
    let now = shared.agreed();
    let is_old = |it: &LostRange| now.age_of(it.recorded_at) > kept_millis && !is_ahead(it);
    if losses.ranges.iter().any(is_old) {
        recorder.change(queue, |it| it.ranges.retain(|range| !is_old(range)));
    }
}
