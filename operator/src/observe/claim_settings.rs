//! Compares the labels, annotations and attributes classes of PVCs with the manifest.
//!
//! **Invariant:** only a bound PVC gets an attributes class. Kubernetes allows no edit of an unbound one, so a
//! mistyped class in a template would leave it pending for ever.

use crate::build::claim_metadata::{ClaimMetadata, group_storage};
use crate::live::objects::ClusterHandle;
use crate::live::workloads::{claim_template, ordinal_of};
use crate::model::{ClaimEdit, ClaimSettingsSeen, Component, ObjectId, Observed, VolumePhase};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use rmq_operator_api::{ControllerStorageSpec, RocketMQClusterSpec};
use std::collections::BTreeMap;

pub(super) fn read(handle: ClusterHandle<'_>, observed: &Observed) -> ClaimSettingsSeen {
    let store = &handle.context.stores.claims;
    let mut claims = store.of_cluster(handle.namespace(), &handle.cluster.name_any());
    claims.retain(|claim| claim.metadata.deletion_timestamp.is_none());
    claims.sort_by_cached_key(|claim| claim.name_any());
    let mut seen = ClaimSettingsSeen::default();
    for (component, storage) in storages(&handle.cluster.spec) {
        let set = handle.set_name(component);
        let template = handle
            .stateful_set(&set)
            .and_then(|set| claim_template(&set));
        if template.is_some_and(|has| ClaimMetadata::of(&has) != ClaimMetadata::of(&storage)) {
            seen.outdated_templates.push(component);
        }
        let prefix = format!("data-{set}-");
        for claim in claims
            .iter()
            .filter(|claim| claim.name_any().starts_with(&prefix))
        {
            let class = storage
                .attributes_class
                .as_ref()
                .filter(|_| stays_in_use(observed, component, &claim.name_any(), &storage));
            let edit = edit(claim, &storage, class);
            if seen.pending.is_none() {
                seen.pending = pending(claim, class, edit.as_ref());
            }
            seen.edits.extend(edit);
        }
    }
    seen
}

fn storages(spec: &RocketMQClusterSpec) -> Vec<(Component, ControllerStorageSpec)> {
    let controllers = spec.controller.as_ref().map(|it| it.storage.clone());
    let name_servers = spec.name_server.storage.clone();
    let mut all = vec![
        (Component::Controllers, controllers.unwrap_or_default()),
        (Component::NameServers, name_servers.unwrap_or_default()),
    ];
    for index in 0..spec.brokers.groups {
        all.push((Component::Group(index), group_storage(spec, index)));
    }
    all
}

fn edit(
    claim: &PersistentVolumeClaim,
    storage: &ControllerStorageSpec,
    class: Option<&String>,
) -> Option<ClaimEdit> {
    let before = ClaimMetadata::recorded_on(claim).with_record();
    let wanted = ClaimMetadata::of(storage).with_record();
    let labels = changes(claim.labels(), before.labels, wanted.labels);
    let annotations = changes(claim.annotations(), before.annotations, wanted.annotations);
    let requested = claim.spec.as_ref()?.volume_attributes_class_name.as_ref();
    let class = class.filter(|class| Some(*class) != requested);
    if labels.is_empty() && annotations.is_empty() && class.is_none() {
        return None;
    }
    Some(ClaimEdit {
        claim: ObjectId {
            name: claim.name_any(),
            uid: claim.uid()?,
        },
        labels,
        annotations,
        attributes_class: class.cloned(),
    })
}

fn changes(
    live: &BTreeMap<String, String>,
    before: BTreeMap<String, String>,
    wanted: BTreeMap<String, String>,
) -> BTreeMap<String, Option<String>> {
    let mut all: BTreeMap<_, _> = before.into_keys().map(|key| (key, None)).collect();
    all.extend(wanted.into_iter().map(|(key, value)| (key, Some(value))));
    all.retain(|key, value| live.get(key) != value.as_ref());
    all
}

/// A volume that is about to move, or that a scale-in has left, may belong to another driver. Its StorageClass does
/// not show that: admission or a restore may have given it another one than the manifest names.
fn stays_in_use(
    observed: &Observed,
    component: Component,
    claim: &str,
    storage: &ControllerStorageSpec,
) -> bool {
    let volume = observed.volumes().find(|volume| volume.name == claim);
    let Some((volume, set)) = volume.zip(component.set(observed)) else {
        return false;
    };
    volume.phase == VolumePhase::Bound
        && ordinal_of(claim).is_some_and(|ordinal| ordinal < set.replicas)
        && !volume.is_outdated(Some(set), &storage.clone().into())
}

fn pending(
    claim: &PersistentVolumeClaim,
    class: Option<&String>,
    edit: Option<&ClaimEdit>,
) -> Option<String> {
    let name = claim.name_any();
    if edit.is_some_and(|edit| edit.attributes_class.is_none()) {
        return Some(format!(
            "the labels and annotations of PVC {name} are being updated; if this lasts, see the operator's log"
        ));
    }
    let class = class?;
    let status = claim.status.as_ref()?;
    if status.current_volume_attributes_class_name.as_ref() == Some(class) {
        return None;
    }
    let modification = status.modify_volume_status.as_ref();
    let why = match modification.map(|it| it.status.as_str()) {
        _ if edit.is_some() => {
            "if this lasts, check that Kubernetes has that API, and see the operator's log"
        }
        Some("Infeasible") => "its driver refuses it; see the PVC's events, and choose another",
        Some("InProgress") => "its driver is modifying the volume",
        _ => "check that the class exists and that the driver supports it",
    };
    Some(format!(
        "PVC {name} does not have VolumeAttributesClass {class} yet: {why}"
    ))
}
