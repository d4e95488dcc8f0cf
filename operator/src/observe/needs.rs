//! Checks that the objects exist which the pod templates name.
//!
//! **Invariant:** each object is read at most once, and not at all if a watch has it. One that the operator has no right
//! to read counts as present, or withholding that right would stop every rollout.

use super::DEADLINE;
use crate::build::Kind;
use crate::live::objects::ClusterHandle;
use crate::model::{Component, Lack, Needed, NeededKind, Needs, Observed};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret, ServiceAccount};
use k8s_openapi::api::node::v1::RuntimeClass;
use k8s_openapi::api::scheduling::v1::PriorityClass;
use kube::Api;
use kube::core::{ApiResource, DynamicObject};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// What is known of an object. It holds no value of a Secret.
enum Found {
    Keys(BTreeSet<String>),
    Absent,
    Forbidden,
    Unread,
}

impl Found {
    fn keys_of(object: &Value) -> Self {
        let maps = ["data", "binaryData"].into_iter();
        let entries = maps.filter_map(|field| object.get(field)?.as_object());
        Self::Keys(entries.flat_map(|map| map.keys().cloned()).collect())
    }

    fn lack(&self, needed: Needed, keys: &BTreeSet<String>) -> Option<Lack> {
        match self {
            Self::Keys(has) => Some(Lack::Key(needed, keys.difference(has).next()?.clone())),
            Self::Absent => Some(Lack::Object(needed)),
            Self::Forbidden => None,
            Self::Unread => Some(Lack::Unread(needed)),
        }
    }
}

pub(super) async fn add(handle: ClusterHandle<'_>, observed: &mut Observed) {
    let groups = observed.groups.keys().copied().map(Component::Group);
    let others = [
        Component::NameServers,
        Component::Controllers,
        Component::Proxies,
    ];
    let templates: Vec<_> = groups
        .chain(others)
        .filter_map(|component| Some((component, needs(handle, component)?)))
        .collect();
    let objects: BTreeSet<Needed> = templates
        .iter()
        .flat_map(|(_, needs)| needs.0.keys().cloned())
        .collect();
    let reads: Vec<_> = objects.iter().map(|it| find(handle, it)).collect();
    let results = join_all(reads).await;
    let found: BTreeMap<Needed, Found> = objects.into_iter().zip(results).collect();
    for (component, needs) in templates {
        for (needed, keys) in needs.0 {
            if let Some(lack) = found[&needed].lack(needed, &keys) {
                let lacks = observed.cluster.lacks.entry(component).or_default();
                lacks.push(lack);
            }
        }
    }
}

/// Those of the template from which Kubernetes would create the next pod.
fn needs(handle: ClusterHandle<'_>, component: Component) -> Option<Needs> {
    if component == Component::Proxies {
        let deployments = &handle.context.stores.deployments;
        let proxies = deployments.named(handle.namespace(), &handle.build().names().proxy())?;
        return Some(Needs::of(proxies.spec.as_ref()?.template.spec.as_ref()?));
    }
    let set = handle.stateful_set(&handle.set_name(component))?;
    Some(Needs::of(set.spec.as_ref()?.template.spec.as_ref()?))
}

async fn find(handle: ClusterHandle<'_>, needed: &Needed) -> Found {
    let watched = match needed.kind {
        NeededKind::ConfigMap => Some(Kind::ConfigMap),
        NeededKind::ServiceAccount => Some(Kind::ServiceAccount),
        _ => None,
    };
    let stores = &handle.context.stores;
    if let Some(object) =
        watched.and_then(|kind| stores.live(kind, handle.namespace(), &needed.name))
    {
        return Found::keys_of(&object);
    }
    let api = api(handle, needed.kind);
    match Box::pin(tokio::time::timeout(DEADLINE, api.get_opt(&needed.name))).await {
        // A claim in use outlasts its deletion, but no new pod gets it.
        Ok(Ok(Some(object))) if object.metadata.deletion_timestamp.is_none() => {
            Found::keys_of(&object.data)
        }
        Ok(Ok(_)) => Found::Absent,
        Ok(Err(kube::Error::Api(status))) if status.code == 403 => Found::Forbidden,
        _ => Found::Unread,
    }
}

fn api(handle: ClusterHandle<'_>, kind: NeededKind) -> Api<DynamicObject> {
    let client = || handle.context.client.clone();
    let local = |resource| Api::namespaced_with(client(), handle.namespace(), &resource);
    let global = |resource| Api::all_with(client(), &resource);
    match kind {
        NeededKind::Secret => local(ApiResource::erase::<Secret>(&())),
        NeededKind::ConfigMap => local(ApiResource::erase::<ConfigMap>(&())),
        NeededKind::PersistentVolumeClaim => {
            local(ApiResource::erase::<PersistentVolumeClaim>(&()))
        }
        NeededKind::ServiceAccount => local(ApiResource::erase::<ServiceAccount>(&())),
        NeededKind::PriorityClass => global(ApiResource::erase::<PriorityClass>(&())),
        NeededKind::RuntimeClass => global(ApiResource::erase::<RuntimeClass>(&())),
    }
}
