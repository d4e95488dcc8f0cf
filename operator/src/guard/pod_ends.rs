//! What holds whenever the operator ends a pod, whatever its role.
//!
//! **Invariant:** a pod ends only if its successor could start, or if it is to have none.

use super::{Case, Invariant, Refusal};
use crate::model::{Component, ObjectId, Step};

impl Case<'_> {
    pub(super) fn successor_starts(&self) -> Result<(), Refusal> {
        let replaces_pod = matches!(
            self.step,
            Step::RestartPod { .. } | Step::ReplaceVolume { .. } | Step::ReplaceServer { .. }
        );
        let lacks = self.observed.cluster.lacks.get(&self.step.component());
        match lacks.and_then(|all| all.first()).filter(|_| replaces_pod) {
            Some(lack) => self.refuse(
                Invariant::Start,
                format!("the pod could not start again, because {lack}"),
            ),
            None => Ok(()),
        }
    }

    pub(super) fn remove_pod(&self, component: Component, pod: &ObjectId) -> Result<(), Refusal> {
        let seen = self.same_pod(component.pods(self.observed), &pod.name, &pod.uid)?;
        let set = component.set(self.observed);
        self.ensure(
            set.is_some_and(|set| seen.ordinal >= set.replicas),
            Invariant::I4,
            "its StatefulSet still includes the pod",
        )
    }
}
