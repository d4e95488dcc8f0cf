//! Which groups of a cluster are restored, and with which settings: `status.restore` as a reconcile begins.
//!
//! A group's files order the restore until the group has a master, and only then is it opened. They name the source for
//! as long as a master copies retained messages from it. Its template carries a hash of the restore settings, which
//! restarts unready pods at once and stays fixed afterwards. `archive_keys.rs` turns the spec into broker keys.
//!
//! **Invariant:** a restore begins only on empty volumes and happens once. If the status is lost, the groups' templates
//! say that there was a restore, and their files whether it is over.

use super::addresses::file;
use super::objects::ClusterHandle;
use crate::build::archive::{restore_record, restore_revision};
use crate::build::labels::Component;
use crate::model::units::time;
use crate::runtime::context::Context;
use crate::spec::archive_keys::{COMPLETED, RESTORE_MODE};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use rmq_operator_api::keys::{
    ANNOTATION_PROMOTE_STANDBY, ANNOTATION_RESTORE, LABEL_COMPONENT, LABEL_GROUP,
};
use rmq_operator_api::{
    ClusterRestorePhase, ClusterRestoreStatus, Field, GroupRestoreStatus, Problem, Promotion,
    Reason, RocketMQCluster,
};
use rmq_types::{Clock as _, SystemClock};
use std::borrow::Cow;
use std::sync::Arc;

/// The cluster with the record that its objects are built from.
pub(crate) fn recorded<'a>(
    mut given: Cow<'a, RocketMQCluster>,
    context: &Context,
) -> Cow<'a, RocketMQCluster> {
    let cluster: &RocketMQCluster = &given;
    let handle = ClusterHandle { context, cluster };
    let stored = restore_record(cluster);
    if stored.is_some_and(ClusterRestoreStatus::is_completed) {
        return given;
    }
    let stores = &handle.context.stores;
    let name = cluster.name_any();
    let mut sets = stores.stateful_sets.of_cluster(handle.namespace(), &name);
    sets.retain(|set| set.labels().contains_key(LABEL_GROUP));
    let claims = stores.claims.of_cluster(handle.namespace(), &name);
    let is_empty = sets.is_empty() && !claims.iter().any(|claim| has_data(claim, cluster));
    let record = if is_empty {
        // Nothing has begun, so the manifest may still change its mind.
        let source = cluster.spec.restore_from.as_ref();
        source
            .map(|_| stored.cloned().unwrap_or_default())
            .map(|record| ClusterRestoreStatus {
                standby: false,
                ..record
            })
    } else {
        stored.cloned().or_else(|| recovered(handle, &sets))
    };
    let record = record.map(|record| updated(cluster, record));
    if record.as_ref() != stored {
        given.to_mut().status.get_or_insert_default().restore = record.map(Box::new);
    }
    given
}

/// Controllers that an earlier cluster left would not elect a restored member.
fn has_data(claim: &PersistentVolumeClaim, cluster: &RocketMQCluster) -> bool {
    let component = claim.labels().get(LABEL_COMPONENT).map(String::as_str);
    let created = cluster.creation_timestamp();
    let is_older = created.is_none() || claim.creation_timestamp() < created;
    claim.labels().contains_key(LABEL_GROUP)
        || (component == Some(Component::Controller.as_str()) && is_older)
}

fn recovered(handle: ClusterHandle<'_>, sets: &[Arc<StatefulSet>]) -> Option<ClusterRestoreStatus> {
    let names = handle.build().names();
    let mut record = ClusterRestoreStatus::default();
    for (index, revision) in sets.iter().filter_map(|set| revision_of(set)) {
        let keys = file(handle, index, &names.broker_pod(index, 0));
        let mode = keys.as_ref().map(|keys| keys.get(RESTORE_MODE));
        let promotion = match mode.flatten().map(String::as_str) {
            Some("Promote") => Some(Promotion::Planned),
            Some("ForcePromote") => Some(Promotion::Forced),
            _ => None,
        };
        record.promotion = record.promotion.max(promotion);
        record.standby |= promotion.is_some() || mode.flatten().is_some_and(|it| it == "Standby");
        let is_over = mode.is_some_and(|mode| mode.is_none_or(|it| it == COMPLETED));
        record.groups.push(GroupRestoreStatus {
            name: names.broker_name(index),
            step: if is_over { "Completed" } else { "Unknown" }.to_owned(),
            revision,
            completed_at: is_over.then(|| time(SystemClock.now())),
        });
    }
    record.groups.sort_by(|a, b| a.name.cmp(&b.name));
    if record.groups.iter().all(|it| it.completed_at.is_some()) {
        record.phase = Some(ClusterRestorePhase::Completed);
    }
    (!record.groups.is_empty()).then_some(record)
}

fn revision_of(set: &StatefulSet) -> Option<(i32, String)> {
    let index = set.labels().get(LABEL_GROUP)?.parse().ok()?;
    let template = set.spec.as_ref()?.template.metadata.as_ref()?;
    let revision = template.annotations.as_ref()?.get(ANNOTATION_RESTORE)?;
    Some((index, revision.clone()))
}

/// The record with the manifest's present groups and settings, and the promotion that was asked for.
fn updated(cluster: &RocketMQCluster, mut record: ClusterRestoreStatus) -> ClusterRestoreStatus {
    let spec = cluster.spec.restore_from.as_deref();
    let Some(spec) = spec.filter(|_| !record.is_completed()) else {
        return record;
    };
    record.standby |= spec.standby;
    if record.standby {
        record.promotion = record.promotion.max(asked_promotion(cluster));
    }
    let revision = restore_revision(spec, record.promotion);
    let is_open = |group: &GroupRestoreStatus| group.completed_at.is_none();
    if (record.groups.iter()).all(|group| is_open(group) && group.revision != revision) {
        // Other settings may mean another incarnation.
        record.incarnation = None;
        record.missing_groups.clear();
    }
    let brokers = &cluster.spec.brokers;
    let names: Vec<_> = (0..brokers.groups)
        .map(|it| brokers.broker_name(it))
        .collect();
    (record.groups).retain(|group| !is_open(group) || names.contains(&group.name));
    for name in names {
        if record.group(&name).is_none() {
            record.groups.push(GroupRestoreStatus {
                name,
                ..GroupRestoreStatus::default()
            });
        }
    }
    for group in record.groups.iter_mut().filter(|group| is_open(group)) {
        group.revision.clone_from(&revision);
    }
    record
}

/// The value of the annotation that asks for a promotion. With the UID, a copy of the object asks for nothing.
pub(crate) fn promotion_request(cluster: &RocketMQCluster, promotion: Promotion) -> String {
    format!("{promotion}:{}", cluster.uid().unwrap_or_default())
}

pub(crate) fn asked_promotion(cluster: &RocketMQCluster) -> Option<Promotion> {
    let asked = cluster.annotations().get(ANNOTATION_PROMOTE_STANDBY)?;
    let mut all = Promotion::ALL.iter().copied();
    all.find(|promotion| *asked == promotion_request(cluster, *promotion))
}

/// What in `spec.restoreFrom` contradicts the record of a [`recorded`] cluster.
pub(crate) fn problem(cluster: &RocketMQCluster) -> Option<Problem> {
    let says = match (&cluster.spec.restore_from, restore_record(cluster)) {
        (_, Some(record)) if record.is_completed() => return None,
        (Some(_), None) => {
            "a restore needs a new cluster with empty volumes, but this one has brokers or PVCs: remove \
             restoreFrom to keep their data, or restore into another namespace, or delete the cluster \
             and its PVCs first"
        }
        (None, Some(_)) => {
            "the restore is not complete: put restoreFrom back, or delete the cluster and its PVCs"
        }
        (Some(spec), Some(record))
            if record.standby && !spec.standby && record.promotion.is_none() =>
        {
            "a standby ends only by a promotion: set standby: true again and run `kubectl rmq promote`"
        }
        _ => return None,
    };
    Some(Problem {
        field: Field::Spec("restoreFrom".to_owned()),
        reason: Reason::Rule { says },
    })
}
