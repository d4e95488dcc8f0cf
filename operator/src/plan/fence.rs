//! Members that somebody took out of service: they run on, and no client finds them.
//!
//! **Invariant:** a master hands over first, wherever another member may ever be master, and serves until
//! then; so does one that the controllers choose because nobody else has everything. A member that is out
//! of service copies from its master as before, and counts where messages are acknowledged.

use super::Draft;
use crate::model::{GroupSeen, GroupWanted, PodSeen, Step};

pub(super) fn plan(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen, wanted: &GroupWanted) {
    if draft.disturbs(index) {
        return;
    }
    let mut pods = seen.pods.iter();
    if let Some((pod, alone)) = pods.find_map(|pod| fence(seen, wanted, pod)) {
        draft.step(Step::FencePod {
            group: index,
            pod: pod.name.clone(),
            uid: pod.uid.clone(),
            ordinal: pod.ordinal,
            alone,
        });
    }
}

/// Whether `pod` is to be taken out of service now, and whether as a master that nobody can follow.
fn fence<'a>(
    seen: &GroupSeen,
    wanted: &GroupWanted,
    pod: &'a PodSeen,
) -> Option<(&'a PodSeen, bool)> {
    let broker = seen
        .broker(pod.ordinal)
        .filter(|_| pod.fence_asked && !pod.deleting)?;
    let leads = seen.master() == Some(pod.ordinal);
    if leads && wanted.has_heirs(seen) {
        // Another one becomes master first.
        return None;
    }
    let done = if leads {
        broker.is_shut()
    } else {
        broker.name_servers().is_empty()
    };
    (!done).then_some((pod, leads))
}
