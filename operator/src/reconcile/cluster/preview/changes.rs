//! How the objects of a manifest differ from those that are there.
//!
//! **Invariant:** what the server or somebody else added to an object is no change. A field that is there
//! and not wanted counts only if the manifest before made it.

use crate::apply::difference;
use crate::build::{Kind, Object};
use crate::live::objects::ClusterHandle;
use kube::ResourceExt as _;
use rmq_operator_api::keys::ANNOTATION_APPLIED_HASH;
use serde_json::Value;

/// Kinds that a Kubernetes may lack are not listed: they are taken to be as the manifest before made them.
const fn is_listed(kind: Kind) -> bool {
    !matches!(
        kind,
        Kind::PodMonitor | Kind::PrometheusRule | Kind::GRPCRoute
    )
}

pub(super) fn find<'a>(objects: &'a [Object], kind: Kind, name: &str) -> Option<&'a Object> {
    objects
        .iter()
        .find(|object| object.kind == kind && object.name == name)
}

/// What is there in the place of `object`.
pub(super) fn live(
    handle: ClusterHandle<'_>,
    object: &Object,
    before: Option<&Object>,
) -> Option<Value> {
    if !is_listed(object.kind) {
        return before.map(|before| before.value.clone());
    }
    let stores = &handle.context.stores;
    stores.live(object.kind, handle.namespace(), &object.name)
}

/// The first field below the pointer `part` that would be written or taken out.
pub(super) fn field(
    object: &Object,
    before: Option<&Object>,
    live: &Value,
    part: &str,
) -> Option<String> {
    let (wanted, before) = (said(object), before.map(said));
    let (wanted, live) = (wanted.pointer(part)?, live.pointer(part)?);
    difference(wanted, live).or_else(|| dropped(before?.pointer(part)?, wanted, live))
}

/// An object without what only the operator knows: who owns it, and the hash of what was written.
fn said(object: &Object) -> Value {
    let mut value = object.value.clone();
    if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("ownerReferences");
        if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
            annotations.remove(ANNOTATION_APPLIED_HASH);
        }
    }
    value
}

/// The first field of `before` that is there and not wanted any more.
fn dropped(before: &Value, wanted: &Value, live: &Value) -> Option<String> {
    let below = |key: &str, rest: String| format!("{key}.{rest}");
    match before {
        Value::Object(fields) => fields.iter().find_map(|(key, was)| {
            let has = live.get(key)?;
            match wanted.get(key) {
                Some(value) => Some(below(key, dropped(was, value, has)?)),
                None => Some(key.clone()),
            }
        }),
        // Lists of another length differ anyway.
        Value::Array(items) => items.iter().enumerate().find_map(|(at, was)| {
            let rest = dropped(was, wanted.get(at)?, live.get(at)?)?;
            Some(below(&at.to_string(), rest))
        }),
        _ => None,
    }
}

/// Objects of the cluster, and of groups that stay, which are not `wanted`.
pub(super) fn deleted(
    handle: ClusterHandle<'_>,
    wanted: &[Object],
    earlier: &[Object],
) -> Vec<String> {
    let groups = (0..handle.cluster.spec.brokers.groups).filter_map(|at| handle.group(at)?.uid());
    let owners: Vec<String> = groups.chain(handle.cluster.uid()).collect();
    let stores = &handle.context.stores;
    let cluster = handle.cluster.name_any();
    let unlisted = earlier.iter().filter(|object| !is_listed(object.kind));
    let mut there: Vec<_> = unlisted
        .map(|object| (object.kind, object.name.clone()))
        .collect();
    for kind in Kind::MADE
        .into_iter()
        .filter(|kind| *kind != Kind::BrokerGroup)
    {
        let mut found = stores.of_cluster(kind, handle.namespace(), &cluster);
        found.retain(|one| !one.deleting && one.owner.iter().any(|uid| owners.contains(uid)));
        there.extend(found.into_iter().map(|one| (kind, one.name)));
    }
    there.retain(|(kind, name)| find(wanted, *kind, name).is_none());
    there.sort();
    there
        .iter()
        .map(|(kind, name)| format!("{kind} {name}"))
        .collect()
}
