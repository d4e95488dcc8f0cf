//! What StorageClasses, PersistentVolumes and events add to a cluster's claims.
//!
//! **Invariant:** claims that are bound and match the manifest cost no request, and a class is read at most once for
//! each observation.

use super::lost_node::volume_terms;
use super::refused::{REASON_MAX, last_seen};
use super::stranded::is_zone;
use super::{ASK_EVENTS_AFTER_MILLIS, DEADLINE, Sight, events};
use crate::build::Kind;
use crate::build::labels::Component as Role;
use crate::live::objects::ClusterHandle;
use crate::model::units::shortened;
use crate::model::{
    Answer, Component, DefaultClass, GroupSeen, Observed, PodSeen, SetSeen, Storage, StuckReason,
    VolumePhase, VolumeSeen,
};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::{Api, ResourceExt as _};
use parking_lot::Mutex;
use rmq_operator_api::keys::{ANNOTATION_MADE_FOR, LABEL_COMPONENT, LABEL_GROUP};
use std::collections::BTreeMap;

const DEFAULT_MARKS: [&str; 2] = [
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
];

/// What matters of a StorageClass.
#[derive(Clone, Copy)]
struct Class {
    is_default: bool,
    expands: bool,
    binds_at_once: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ClassError {
    Missing,
    Forbidden,
    Unavailable,
}

/// The classes that one observation has read.
#[derive(Default)]
pub(super) struct Classes(Mutex<BTreeMap<String, Result<Class, ClassError>>>);

impl Classes {
    async fn read(
        &self,
        handle: ClusterHandle<'_>,
        name: Option<&str>,
    ) -> Result<Class, ClassError> {
        let name = name
            .filter(|name| !name.is_empty())
            .ok_or(ClassError::Missing)?;
        if let Some(known) = self.0.lock().get(name) {
            return *known;
        }
        let api: Api<StorageClass> = Api::all(handle.context.client.clone());
        let read = match Box::pin(tokio::time::timeout(DEADLINE, api.get_opt(name))).await {
            Ok(Ok(Some(class))) => Ok(Class {
                is_default: DEFAULT_MARKS
                    .iter()
                    .any(|key| class.annotations().get(*key).is_some_and(|it| it == "true")),
                expands: class.allow_volume_expansion == Some(true),
                binds_at_once: class.volume_binding_mode.as_deref() != Some("WaitForFirstConsumer"),
            }),
            Ok(Ok(None)) => Err(ClassError::Missing),
            Ok(Err(kube::Error::Api(status))) if status.is_forbidden() => {
                Err(ClassError::Forbidden)
            }
            _ => Err(ClassError::Unavailable),
        };
        self.0.lock().insert(name.to_owned(), read);
        read
    }

    async fn expands(&self, handle: ClusterHandle<'_>, volume: &VolumeSeen) -> Option<bool> {
        Some(
            self.read(handle, volume.class.as_deref())
                .await
                .ok()?
                .expands,
        )
    }
}

/// Whether the class is known to create a volume before its pod has a node.
pub(crate) async fn binds_at_once(handle: ClusterHandle<'_>, class: &str) -> bool {
    let class = Classes::default().read(handle, Some(class)).await;
    class.is_ok_and(|class| class.binds_at_once)
}

/// The claim template as the operator sent it. A StatefulSet of an earlier release has no such record.
pub(super) fn requested(set: &StatefulSet) -> Option<Storage> {
    serde_json::from_str(set.annotations().get(ANNOTATION_MADE_FOR)?).ok()
}

/// What the manifest asks for. None where it has no section for that.
fn wanted(handle: ClusterHandle<'_>, component: Component) -> Option<Storage> {
    let spec = &handle.cluster.spec;
    Some(match component {
        Component::Group(index) => Storage {
            class: spec.brokers.storage.class.clone(),
            bytes: spec.brokers.storage_size(index).bytes(),
        },
        Component::Controllers => spec.controller.clone().unwrap_or_default().storage.into(),
        _ => spec.name_server.storage.clone()?.into(),
    })
}

/// Asked only while the manifest names another class than the claim template `has`.
pub(super) async fn class_problem(
    handle: ClusterHandle<'_>,
    sight: &Sight,
    component: Component,
    has: &Storage,
) -> Option<String> {
    let class = wanted(handle, component)?.class;
    let class = class.filter(|class| !class.is_empty() && Some(class) != has.class.as_ref())?;
    let error = sight.classes.read(handle, Some(&class)).await.err()?;
    (error == ClassError::Missing)
        .then(|| format!("StorageClass {class} does not exist: create it, or revert the edit"))
}

/// Completes the volumes, and the pods that use them.
pub(super) async fn add(handle: ClusterHandle<'_>, sight: &Sight, observed: &mut Observed) {
    for claim in &sight.claims {
        let component = component_of(claim);
        let set = component.set(observed).cloned();
        let name = claim.name_any();
        let volume = observed.volumes_mut().find(|volume| volume.name == name);
        if let (Some(volume), Some(set), Some(wanted)) = (volume, set, wanted(handle, component)) {
            complete(handle, sight, volume, &set, &wanted).await;
        }
    }
    for (index, group) in &mut observed.groups {
        if let Some(wanted) = wanted(handle, Component::Group(*index)) {
            find_arbitrary_zones(handle, sight, group, &wanted).await;
        }
    }
    observed.relate_claims(sight.now);
}

fn component_of(claim: &PersistentVolumeClaim) -> Component {
    let label = |key: &str| claim.labels().get(key).map(String::as_str);
    match label(LABEL_GROUP).and_then(|index| index.parse().ok()) {
        Some(index) => Component::Group(index),
        None if label(LABEL_COMPONENT) == Some(Role::Controller.as_str()) => Component::Controllers,
        None => Component::NameServers,
    }
}

async fn complete(
    handle: ClusterHandle<'_>,
    sight: &Sight,
    volume: &mut VolumeSeen,
    set: &SetSeen,
    wanted: &Storage,
) {
    if volume.phase == VolumePhase::Pending
        && sight.now.since(volume.created_at) > ASK_EVENTS_AFTER_MILLIS
    {
        volume.refusal = Box::pin(refusal(handle, &volume.uid)).await;
    }
    if volume.requested < wanted.bytes {
        volume.expandable = sight.classes.expands(handle, volume).await;
    }
    if volume.was_given_up && volume.made_for.is_none() && wanted.class.is_some() {
        // An earlier operator has removed its group, and recorded nothing.
        let class = volume.class.clone();
        volume.made_for = Some(Storage { class, bytes: 0 });
    }
    let kept_for = volume.made_for.as_ref().filter(|_| volume.was_given_up);
    if wanted.class.is_none() && kept_for.unwrap_or(&set.storage).class.is_some() {
        volume.default_class = match sight.classes.read(handle, volume.class.as_deref()).await {
            Ok(class) if class.is_default => DefaultClass::Same,
            Err(ClassError::Unavailable) => DefaultClass::Unknown,
            _ => DefaultClass::Other,
        };
    }
}

/// The latest event that says why a claim is unbound. One without any class gets `FailedBinding`.
async fn refusal(handle: ClusterHandle<'_>, uid: &str) -> Option<String> {
    let mut events = events(handle, &format!("involvedObject.uid={uid}")).await;
    events.retain(|it| {
        matches!(
            it.reason.as_deref(),
            Some("ProvisioningFailed" | "FailedBinding")
        )
    });
    let latest = events.into_iter().max_by_key(last_seen)?;
    Some(shortened(&latest.message.or(latest.reason)?, REASON_MAX))
}

/// Marks the new volumes of a moving group whose zones the driver has picked.
async fn find_arbitrary_zones(
    handle: ClusterHandle<'_>,
    sight: &Sight,
    group: &mut GroupSeen,
    wanted: &Storage,
) {
    let is_old = |volume: &VolumeSeen| volume.is_outdated(group.set.as_ref(), wanted);
    let mut in_use = group
        .pods
        .iter()
        .filter_map(|pod| group.volumes.get(&pod.ordinal));
    if !in_use.any(is_old)
        || !handle.cluster.spec.brokers.placement.spread_zones
        || handle.context.stores.nodes.is_none()
    {
        return;
    }
    let mut unread = None;
    for volume in group.volumes.values_mut() {
        if !is_old(volume) {
            match has_arbitrary_zone(handle, sight, volume).await {
                Some(found) => volume.has_arbitrary_zone = found,
                None => {
                    unread = Some(format!(
                        "the zone of volume {} cannot be read yet",
                        volume.name
                    ));
                }
            }
        }
    }
    // One failed request must not release a move that has stopped.
    if let Some(set) = &mut group.set {
        set.class_problem = set.class_problem.take().or(unread);
    }
}

/// None if the API server did not say.
async fn has_arbitrary_zone(
    handle: ClusterHandle<'_>,
    sight: &Sight,
    volume: &VolumeSeen,
) -> Option<bool> {
    let Some(name) = volume
        .volume
        .as_ref()
        .filter(|_| volume.phase == VolumePhase::Bound)
    else {
        return Some(false);
    };
    match sight.classes.read(handle, volume.class.as_deref()).await {
        Ok(class) if class.binds_at_once => {}
        Err(ClassError::Unavailable) => return None,
        _ => return Some(false),
    }
    let terms = Box::pin(volume_terms(handle.context, name)).await?;
    let mut rules = terms
        .iter()
        .flat_map(|term| &term.match_expressions)
        .flatten();
    Some(rules.any(|rule| is_zone(&rule.key)))
}

/// Adds whether their classes can expand them to the volumes that `autoExpand` finds full.
pub(super) async fn add_to_full(handle: ClusterHandle<'_>, sight: &Sight, group: &mut GroupSeen) {
    let Some(expand) = &handle.cluster.spec.brokers.storage.auto_expand else {
        return;
    };
    let threshold = i64::from(expand.threshold_percent) * 10;
    for (ordinal, volume) in &mut group.volumes {
        let broker = group.brokers.get(ordinal).and_then(Answer::known);
        if broker.is_some_and(|broker| i64::from(broker.disk_used_permille) >= threshold) {
            volume.expandable = sight.classes.expands(handle, volume).await;
        }
    }
}

/// Notes that a pod is unschedulable because its claim is gone. The scheduler gives the same reason for every cause.
pub(super) async fn note_missing(handle: ClusterHandle<'_>, pod: &Pod, seen: &mut PodSeen) {
    let Some(stuck) = seen
        .stuck
        .as_mut()
        .filter(|it| it.reason == StuckReason::Unschedulable)
    else {
        return;
    };
    let name = format!("data-{}", seen.name);
    let is_mounted = (pod.spec.iter().flat_map(|spec| &spec.volumes).flatten())
        .filter_map(|volume| volume.persistent_volume_claim.as_ref())
        .any(|source| source.claim_name == name);
    let context = handle.context;
    if !is_mounted
        || context
            .stores
            .claims
            .named(handle.namespace(), &name)
            .is_some()
    {
        return;
    }
    // The cache lacks a claim that somebody created without the operator's labels.
    let claim = context.read::<PersistentVolumeClaim>(
        Kind::PersistentVolumeClaim,
        handle.namespace(),
        &name,
    );
    if matches!(claim.await, Ok(None)) {
        stuck.reason = StuckReason::VolumeLost;
    }
}
