//! What is done for a cluster whose manifest is not carried out: it has a fault, a version that
//! cannot follow the one that runs, or an image that cannot read the controllers' state.
//!
//! **Invariant:** nothing of that manifest enters here. Labels follow whoever is master, the other members
//! of a group that takes sends may take them too, and a master leaves a node or a disk that goes. The guard
//! lets nothing else pass.

use super::{Draft, group, labels, members};

pub(super) fn plan(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    for (index, seen) in &observed.groups {
        if seen.has_set() {
            labels::plan(draft, *index, seen);
            group::open_heirs(draft, *index, seen);
            members::leave(draft, *index, seen);
        }
    }
}
