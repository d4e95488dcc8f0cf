//! Pods that a StatefulSet has given up, and does not delete.
//!
//! **Invariant:** this only does what Kubernetes would. A StatefulSet deletes no pod while it fails to create another,
//! although the surplus pod may hold the very quota that the missing one needs.

use super::Draft;
use crate::model::{Component, ObjectsState, Step};

pub(super) fn plan(draft: &mut Draft<'_>, component: Component, objects: ObjectsState) {
    let observed = draft.observed;
    let Some(set) = component.set(observed).filter(|set| set.refused.is_some()) else {
        return;
    };
    let mut pods = component.pods(observed).iter();
    let surplus = pods.rfind(|pod| pod.ordinal >= set.replicas && !pod.deleting);
    if let Some(pod) = surplus.filter(|_| objects == ObjectsState::Same) {
        let pod = pod.into();
        draft.step(Step::RemovePod { component, pod });
    }
}
