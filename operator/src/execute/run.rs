//! Takes the steps of a plan in their order, each after the guard has checked it.
//!
//! **Invariant:** a step that fails holds up the later steps of its own component only.

use super::{Executor, StepError, events};
use crate::apply::Class;
use crate::live::objects::ClusterHandle;
use crate::model::{Step, Upkeep, Wait, WaitKind};
use crate::runtime::context::{ReconcileError, key};
use crate::{guard, observe, status};
use kube::Resource as _;
use rmq_operator_api::EventReason;
use std::collections::BTreeSet;

/// What came of the steps of a plan.
#[derive(Default)]
pub(crate) struct Execution {
    completed: Vec<Step>,
    failures: Vec<Failure>,
    /// The groups whose opening was begun. No watch has reported yet what that wrote into their status.
    pub(crate) opened: BTreeSet<i32>,
}

/// A step that was tried and not completed.
pub(crate) struct Failure {
    step: Step,
    pub(crate) error: StepError,
}

impl Executor<'_> {
    /// The only way to take a step.
    pub(crate) async fn run(self, steps: &[Step]) -> Execution {
        let cluster = key(self.handle.cluster);
        let mut execution = Execution::default();
        for step in steps {
            if execution.holds_up(step) {
                continue;
            }
            if let Err(error) = Box::pin(self.check_and_take(step, &mut execution)).await {
                tracing::warn!(cluster, %step, %error, "step failed");
                let step = step.clone();
                execution.failures.push(Failure { step, error });
                continue;
            }
            if step.is_upkeep() {
                tracing::debug!(cluster, %step, "step completed");
            } else {
                tracing::info!(cluster, %step, "step completed");
            }
            if let Some(note) = status::of_step(step) {
                Box::pin(events::publish(self.handle, &note)).await;
            }
            execution.completed.push(step.clone());
        }
        execution
    }

    async fn check_and_take(self, step: &Step, execution: &mut Execution) -> Result<(), StepError> {
        let fresh;
        let observed = if step.needs_fresh_state() {
            fresh = Box::pin(observe::cluster(self.handle)).await;
            &fresh
        } else {
            self.observed
        };
        if let Err(refusal) = guard::check(observed, self.desired, step, &execution.completed) {
            let cluster = self.handle.cluster.object_ref(&());
            let events = &self.handle.context.events;
            events
                .tell(&cluster, EventReason::StepRefused, &refusal.to_string())
                .await;
            return Err(refusal.into());
        }
        if let Step::OpenGroup { group, .. } = step {
            execution.opened.insert(*group);
        }
        Executor { observed, ..self }.take(step).await
    }
}

impl Execution {
    fn holds_up(&self, step: &Step) -> bool {
        let mut failed = self.failures.iter().map(|failure| &failure.step);
        !step.is_upkeep()
            && failed
                .any(|failed| failed.holds_up_others() && failed.component() == step.component())
    }

    pub(crate) fn has_completed(&self, step: &Step) -> bool {
        self.completed.contains(step)
    }

    /// The failures of all steps but upkeep, which the next reconcile repeats without a backoff.
    pub(crate) fn failed_changes(&self) -> impl Iterator<Item = &Failure> {
        self.failures
            .iter()
            .filter(|failure| !failure.step.is_upkeep())
    }

    /// The failures that the status reports. It remembers them all for the next reconcile.
    pub(crate) fn waits(&self, handle: ClusterHandle<'_>) -> Vec<Wait> {
        let errors = self
            .failed_changes()
            .map(|failure| failure.error.to_string())
            .collect();
        let before = handle
            .context
            .step_errors
            .lock()
            .insert(key(handle.cluster), errors)
            .unwrap_or_default();
        self.failed_changes()
            .filter(|failure| !failure.is_overtaken(handle))
            .filter_map(|failure| failure.as_wait(&before))
            .collect()
    }

    /// Why this upkeep is not done; none if it was completed.
    pub(crate) fn why_undone(&self, upkeep: Upkeep) -> Option<String> {
        let step = Step::Upkeep(upkeep);
        match self.failures.iter().find(|failure| failure.step == step) {
            Some(failure) => Some(failure.error.to_string()),
            None if self.has_completed(&step) => None,
            None => Some(format!("step '{step}' is pending")),
        }
    }

    /// The error of the API server that decides when the reconcile is repeated.
    pub(crate) fn into_api_result(self) -> Result<(), ReconcileError> {
        let failures = self.failures.into_iter();
        let errors = failures.filter_map(|failure| match failure.error {
            // If later steps went on, they need the next reconcile sooner than a backoff brings it.
            StepError::Reconcile(error) if failure.step.holds_up_others() => Some(error),
            _ => None,
        });
        // A conflict is retried at once, and must not wait for the backoff of another component.
        let first = errors.min_by_key(|error| error.class() != Class::Conflict);
        first.map_or(Ok(()), Err)
    }
}

impl Failure {
    /// Whether the pod that the step was meant for has begun to terminate, as in a drain of its node.
    fn is_overtaken(&self, handle: ClusterHandle<'_>) -> bool {
        let name = match &self.step {
            Step::LabelPod { pod, .. } | Step::FencePod { pod, .. } => pod.clone(),
            Step::PushBrokerConfig { group, ordinal, .. }
            | Step::OpenGroup { group, ordinal }
            | Step::CloseGroup { group, ordinal } => {
                handle.build().names().broker_pod(*group, *ordinal)
            }
            _ => return false,
        };
        let stays = handle
            .pod(&name)
            .is_ok_and(|pod| pod.metadata.deletion_timestamp.is_none());
        !stays
    }

    /// Whether somebody has said no to a change, rather than not responded or not finished in time.
    fn is_rejection(&self) -> bool {
        match &self.error {
            StepError::Ask(error) => error.code().is_some(),
            StepError::Controllers(_) => matches!(self.step, Step::PushControllerConfig { .. }),
            StepError::Switchover(_)
            | StepError::Users(_)
            | StepError::NotThere(_)
            | StepError::Refused(_) => false,
            StepError::Reconcile(_)
            | StepError::NotTaken { .. }
            | StepError::Secret(_)
            | StepError::Retain(..)
            | StepError::Name(_) => true,
        }
    }

    /// What the status says of it. A transient error is left out unless the reconcile `before` had it too, or the status
    /// would change with every attempt.
    fn as_wait(&self, before: &BTreeSet<String>) -> Option<Wait> {
        let is_transient = match &self.error {
            StepError::Reconcile(error) => match error.class() {
                Class::Conflict => true,
                Class::Transient => !before.contains(&self.error.to_string()),
                Class::Permanent => false,
            },
            StepError::NotThere(_) | StepError::Refused(_) => true,
            StepError::Ask(_)
            | StepError::NotTaken { .. }
            | StepError::Controllers(_)
            | StepError::Switchover(_)
            | StepError::Users(_)
            | StepError::Secret(_)
            | StepError::Retain(..)
            | StepError::Name(_) => false,
        };
        (!is_transient).then(|| Wait {
            component: self.step.component(),
            pod: None,
            kind: if self.is_rejection() {
                WaitKind::Failed
            } else {
                WaitKind::Incomplete
            },
            reason: self.error.to_string(),
            deadline: None,
        })
    }
}
