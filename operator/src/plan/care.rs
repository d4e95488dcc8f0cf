//! What is done for a cluster whose manifest is not carried out: it has a fault, a version that is too old or
//! cannot follow the one that runs, or an image that cannot read the controllers' state.
//!
//! **Invariant:** nothing of that manifest enters here. Labels follow whoever is master, the other members
//! of a group that takes sends may take them too, and a master leaves a node or a disk that goes. Servers that are
//! too old get no switchover, but the manifest may stop them. The guard lets nothing else pass.

use super::{Draft, group, labels, members};
use crate::model::{Component, ObjectsState, Step};

pub(super) fn plan(draft: &mut Draft<'_>) {
    if draft.desired.stops_old_servers() {
        stop(draft);
        return;
    }
    let observed = draft.observed;
    for (index, seen) in &observed.groups {
        if seen.has_set() {
            labels::plan(draft, *index, seen);
            group::open_heirs(draft, *index, seen);
            if draft.desired.old_server.is_none() {
                members::leave(draft, *index, seen);
            }
        }
    }
}

/// A workload gets its new template and no replicas in one write, so no new pod starts beside an old one.
fn stop(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    let shared = [
        (Component::Shared, observed.cluster.objects),
        (Component::Proxies, observed.proxies.objects),
        (Component::NameServers, observed.name_servers.objects),
        (Component::Controllers, observed.controllers.objects),
    ];
    for (component, objects) in shared {
        if objects != ObjectsState::Same {
            draft.step(Step::Apply { component });
        }
    }
    for (index, seen) in &observed.groups {
        if seen.has_set() && seen.objects.needs_apply() {
            let component = Component::Group(*index);
            draft.step(Step::Apply { component });
        }
    }
}
