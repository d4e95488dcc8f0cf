//! Gives running members the minimum in force.
//!
//! **Invariant:** this comes before the group's other steps, so that none of them delays the end of an outage.

use super::Draft;
use super::group::{report_refused, takes_changes};
use super::name_servers::different;
use crate::model::{Component, GroupSeen, Step, WaitKind};

pub(super) fn plan(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen) {
    let Some(minimum) = seen.minimum.filter(|_| !draft.desired.hibernated) else {
        return;
    };
    if let Some(wanted) = draft.desired.groups.get(&index)
        && let Some(why) = seen.why_raise_waits(wanted)
    {
        let reason = format!(
            "minInSync rises from {} to {} once {why}",
            minimum.in_sync, wanted.min_in_sync
        );
        draft.wait(Component::Group(index), None, WaitKind::Scaling, &reason);
    }
    // A broker that runs without controllers would refuse the keys.
    if seen.sync.is_none() {
        return;
    }
    let mut members: Vec<_> = seen.known_brokers().collect();
    members.sort_by_key(|(ordinal, _)| seen.master() != Some(*ordinal));
    for (ordinal, broker) in members {
        let mut keys = different(&minimum.keys().into(), &broker.config);
        keys.retain(|key, _| broker.config.contains_key(key));
        report_refused(draft, index, ordinal, broker, &mut keys);
        if !keys.is_empty() && takes_changes(seen, ordinal) {
            draft.step(Step::PushBrokerConfig {
                group: index,
                ordinal,
                keys,
            });
        }
    }
}
