//! A StatefulSet that creates its pods from an earlier template, because the manifest's has halted a rollout.
//!
//! **Invariant:** the set records which template it has put aside, so the fallback ends as soon as the manifest results
//! in another one.

use super::objects::ClusterHandle;
use crate::build::object::hash;
use crate::build::{Kind, Object};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PodTemplateSpec;
use kube::ResourceExt as _;
use rmq_operator_api::keys::ANNOTATION_FALLBACK;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// What such a set records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Fallback {
    /// The revision that it creates pods from.
    pub(crate) working: String,
    /// The revision of the manifest's template.
    pub(crate) halted: String,
    /// Shows whether the manifest still results in that template.
    hash: String,
}

impl Fallback {
    /// For `set`, which is built from the manifest.
    pub(crate) fn new(set: &Object, working: &str, halted: &str) -> Self {
        Self {
            working: working.to_owned(),
            halted: halted.to_owned(),
            hash: template_hash(set),
        }
    }

    /// `set` with the earlier template and this record.
    pub(crate) fn impose(&self, set: &Object, template: &PodTemplateSpec) -> Object {
        let mut value = set.value.clone();
        value["spec"]["template"] = json!(template);
        value["metadata"]["annotations"][ANNOTATION_FALLBACK] = json!(json!(self).to_string());
        Object::new(set.kind, set.name.clone(), value)
    }
}

pub(crate) fn recorded(set: &StatefulSet) -> Option<Fallback> {
    serde_json::from_str(set.annotations().get(ANNOTATION_FALLBACK)?).ok()
}

/// Gives a StatefulSet that was built from the manifest the template that it has fallen back to.
pub(super) fn keep(handle: ClusterHandle<'_>, object: &mut Object) {
    if object.kind == Kind::StatefulSet
        && let Some(live) = handle.stateful_set(&object.name)
        && let Some(record) = recorded(&live).filter(|it| it.hash == template_hash(object))
        && let Some(spec) = &live.spec
    {
        *object = record.impose(object, &spec.template);
    }
}

fn template_hash(set: &Object) -> String {
    let template = set.value["spec"]["template"].to_string();
    format!("{:016x}", hash(template.as_bytes()))
}
