//! A group that gets its data from an archive.
//!
//! **Invariant:** its pods are unready on purpose and serve nobody, so they get a new template at once, whatever the
//! update strategy says: a corrected source or a promotion reaches them in no other way.

use super::Draft;
use super::roll::restart;
use crate::model::{Component, GroupSeen, ObjectsState, PodSeen, RestartReason, WaitKind};

pub(super) fn plan(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen) {
    let component = Component::Group(index);
    let set = seen.set.as_ref();
    let newest = set.and_then(|set| set.update_revision.as_deref());
    let may_go = |pod: &&PodSeen| {
        let serves = pod.ready || seen.broker(pod.ordinal).is_some();
        pod.is_outdated(newest) && !serves && !pod.deleting && !pod.fence_asked
    };
    let is_applied = seen.objects == ObjectsState::Same;
    if let Some(pod) = seen.pods.iter().find(may_go).filter(|_| is_applied) {
        draft.step(restart(component, pod, RestartReason::of(pod)));
    }
    if !draft.desired.stands_by() {
        let reason = "the group is being restored; the Restored condition has the details";
        draft.wait(component, None, WaitKind::Restore, reason);
    }
}
