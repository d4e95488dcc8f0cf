//! Gives a StatefulSet an earlier pod template, or the manifest's again.

use super::{Executor, StepError};
use crate::build::Kind;
use crate::live::fallback::Fallback;
use crate::model::Component;
use k8s_openapi::api::core::v1::PodTemplateSpec;
use kube::Resource as _;

impl Executor<'_> {
    pub(super) async fn set_fallback(
        &self,
        component: Component,
        revision: Option<&str>,
    ) -> Result<(), StepError> {
        let handle = self.handle;
        let mut objects = handle.of_manifest(component, false).objects.into_iter();
        let built = objects.find(|object| object.kind == Kind::StatefulSet);
        let seen = component.set(self.observed);
        let halted = seen.and_then(|set| set.update_revision.as_deref());
        let Some((mut set, halted)) = built.zip(halted) else {
            return Err(StepError::NotThere(format!(
                "{component} has no StatefulSet"
            )));
        };
        if let Some(working) = revision {
            let template = self.template_of(working).await?;
            set = Fallback::new(&set, working, halted).impose(&set, &template);
        }
        let about = handle.cluster.object_ref(&());
        self.context()
            .ensure(handle.namespace(), &set, &about)
            .await?;
        Ok(())
    }

    /// Kubernetes keeps the template of every revision that a pod has. The pod itself also has what admission added.
    async fn template_of(&self, revision: &str) -> Result<PodTemplateSpec, StepError> {
        let writer = &self.context().writer;
        let found = writer
            .fetch(self.handle.namespace(), Kind::ControllerRevision, revision)
            .await?
            .unwrap_or_default();
        let template = found.pointer("/data/spec/template").cloned();
        let template = template.and_then(|it| serde_json::from_value(it).ok());
        template
            .ok_or_else(|| StepError::NotThere(format!("revision {revision} has no pod template")))
    }
}
