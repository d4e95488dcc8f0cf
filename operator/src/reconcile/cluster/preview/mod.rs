//! What the operator would do with a manifest: for people who want to know before they apply it.
//!
//! **Invariant:** reads only, from the API server alone: brokers are not asked, since whoever asks here
//! may not reach them. What is named is what would be written; the operator still waits where it must.

mod changes;
mod confirmations;
mod moves;
mod zones;

use super::manifest::{desired, problems, with_controllers};
use super::{archive_change, catalog, default_retention};
use crate::build::owners::OwnersFile;
use crate::build::{GroupFacts, Kind, Object, network};
use crate::live::declared::in_force;
use crate::live::objects::ClusterHandle;
use crate::model::{self, Observed, PodSeen};
use crate::observe::security::stages;
use crate::resources::topic::order;
use crate::runtime::context::Context;
use crate::runtime::metrics::Metrics;
use crate::runtime::options::OperatorOptions;
use crate::runtime::scope::{ListError, Stores};
use crate::spec::config_files::merged;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Client, Resource as _, ResourceExt as _};
use rmq_operator_api::keys::{
    ANNOTATION_ALLOW_RETENTION, ANNOTATION_GIVE_UP_ARCHIVE, ANNOTATION_MOVE_IN_PLACE,
    ANNOTATION_RESTART, ANNOTATION_RESTART_OPERATION, LABEL_GROUP,
};
use rmq_operator_api::{
    BrokerGroupStatus, ConsumerGroup, MemberRole, PendingConfirmation, Problem, RocketMQCluster,
    Topic, validate_change,
};
use rmq_types::Timestamp;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Why nothing can be foretold.
#[derive(Debug, thiserror::Error)]
pub enum PreviewError {
    /// The API server.
    #[error(transparent)]
    List(#[from] ListError),
    /// There is no such cluster, and no manifest was given.
    #[error("RocketMQCluster {0} does not exist; pass a manifest to preview what it would create")]
    NotFound(String),
    /// Figures cannot be kept.
    #[error("metrics: {0}")]
    Metrics(#[from] prometheus::Error),
}

/// The objects that would be applied. Those that it omits stay as they are.
#[derive(Clone, Debug, Default)]
pub struct Edit {
    /// The cluster.
    pub cluster: Option<RocketMQCluster>,
    /// Its topics.
    pub topics: Vec<Topic>,
    /// Its consumer groups.
    pub consumer_groups: Vec<ConsumerGroup>,
}

/// What would be done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preview {
    /// What is wrong; with these nothing is done.
    pub problems: Vec<Problem>,
    /// Why nothing of a sound manifest is done: its version does not fit what runs, or the operator.
    pub held: Option<String>,
    /// Objects that would be written, in the order in which they are.
    pub changes: Vec<ObjectChange>,
    /// Objects that would be deleted, besides those of groups that go.
    pub deleted: Vec<String>,
    /// Live keys that would be sent, by broker name.
    pub live: BTreeMap<String, Vec<String>>,
    /// Pods that would be restarted, in their order.
    pub restarts: Vec<String>,
    /// Groups and pods that would move to new volumes: how, or why that is refused.
    pub moves: Vec<(String, Result<String, String>)>,
    /// Groups that would be emptied and removed.
    pub removed: Vec<String>,
    /// What a scaling means for the order of messages, a line for each topic.
    pub order: Vec<String>,
    /// Whether the cluster has teams, whose objects a preview does not read.
    pub omits_teams: bool,
    /// The archives that groups would lose access to, by broker name. Nothing is applied while those retain history.
    pub abandoned_archives: BTreeMap<String, String>,
    /// The confirmations that the edit may wait for, by the kind and name of the object that takes the token.
    pub confirmations: BTreeMap<String, Vec<PendingConfirmation>>,
}

/// An object that would be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectChange {
    /// `StatefulSet shop-broker-0`.
    pub object: String,
    /// The first field that differs; none for a new object.
    pub field: Option<String>,
}

/// What would be done with the cluster of this namespace and name after `edit`.
pub async fn preview(
    client: Client,
    mut options: OperatorOptions,
    (namespace, name): (&str, &str),
    mut edit: Edit,
) -> Result<Preview, PreviewError> {
    let stores = Stores::listed(client.clone(), namespace).await?;
    let old = stores.cluster(namespace, name);
    let Some(mut cluster) = edit.cluster.take().or_else(|| old.clone()) else {
        return Err(PreviewError::NotFound(name.to_owned()));
    };
    cluster.metadata.namespace = Some(namespace.to_owned());
    if let Some(old) = &old {
        let is_edited = cluster.spec != old.spec;
        confirmations::inherit(&mut cluster, old, is_edited);
        cluster.metadata.creation_timestamp = old.creation_timestamp();
        cluster.status.clone_from(&old.status);
        // An apply leaves what `kubectl annotate` has set: confirmations, and the last restart.
        for key in [
            ANNOTATION_MOVE_IN_PLACE,
            ANNOTATION_RESTART,
            ANNOTATION_RESTART_OPERATION,
            ANNOTATION_ALLOW_RETENTION,
            ANNOTATION_GIVE_UP_ARCHIVE,
        ] {
            if let Some(value) = old.annotations().get(key) {
                let kept = cluster.annotations_mut().entry(key.to_owned());
                kept.or_insert_with(|| value.clone());
            }
        }
        learn(&mut options, &stores, old);
    }
    let context = Context::new(client, stores, Metrics::new()?, Arc::new(options));
    let (cluster, missing) = resolved(&cluster, &context).await;
    let mut found = problems(&cluster, &context);
    found.extend(missing);
    found.extend(old.iter().flat_map(|old| validate_change(old, &cluster)));
    if !found.is_empty() {
        return Ok(Preview {
            problems: found,
            ..Preview::default()
        });
    }
    let handle = ClusterHandle {
        context: &context,
        cluster: &secured(settled(cluster, &context), &context),
    };
    if let Some(why) = held(handle) {
        return Ok(Preview {
            held: Some(why),
            ..Preview::default()
        });
    }
    let old = match old {
        Some(old) => Some(settled(resolved(&old, &context).await.0, &context)),
        None => None,
    };
    let mut preview = look(handle, old.as_ref());
    let mut observed = Box::pin(crate::observe::volumes(handle)).await;
    let desired = desired(handle);
    confirmations::of_cluster(handle, &observed, &desired, &mut preview);
    confirmations::of_topics(handle, &edit, &mut preview);
    confirmations::of_consumer_groups(handle, &edit, &mut preview);
    moves::add(handle, &mut observed, &desired, &mut preview);
    Box::pin(zones::warn(handle, &observed, &desired, &mut preview)).await;
    preview
        .problems
        .extend(default_retention::unconfirmed_offline(handle).map(|hold| hold.problem));
    Ok(preview)
}

/// Takes from what the operator wrote what only it knows.
fn learn(options: &mut OperatorOptions, stores: &Stores, old: &RocketMQCluster) {
    let (namespace, name) = (old.namespace().unwrap_or_default(), old.name_any());
    if let Some(repository) = repository(stores, &namespace, &name) {
        options.site.image_repository = repository;
    }
    let sets = stores.stateful_sets.of_cluster(&namespace, &name);
    options.site.platform_user_ids = sets
        .iter()
        .filter_map(|set| set.spec.as_ref()?.template.spec.as_ref())
        .filter_map(|pod| pod.security_context.as_ref())
        .any(|security| security.run_as_user.is_none());
    let policies = stores.policies.of_cluster(&namespace, &name);
    if let Some(own) = policies
        .iter()
        .find_map(|policy| network::operator_namespace(policy))
    {
        options.site.operator_namespace = own;
    }
    // Who carries it out may be of another version than this program.
    let status = old.status.as_ref();
    if let Some(version) = status.and_then(|status| status.operator_version.clone()) {
        options.version = version;
    }
}

/// A manifest with the image of its catalog and the keys of its files, and what is wrong with the catalog.
async fn resolved(
    cluster: &RocketMQCluster,
    context: &Context,
) -> (RocketMQCluster, Option<Problem>) {
    let (cluster, missing) = match catalog::resolve(cluster, context).await {
        Ok((cluster, missing)) => (cluster.into_owned(), missing),
        Err(error) => (cluster.clone(), Some(catalog::problem(error.to_string()))),
    };
    let recorded = crate::live::restore::recorded(merged(&cluster), context);
    (
        archive_change::recorded(recorded, context).into_owned(),
        missing,
    )
}

/// Controllers stay as many as they are unless the manifest has a section for them.
fn settled(cluster: RocketMQCluster, context: &Context) -> RocketMQCluster {
    if cluster.spec.controller.is_some() {
        return cluster;
    }
    with_controllers(&cluster, context).0.into_owned()
}

/// The cluster as it is after the last of its security rollouts.
fn secured(mut cluster: RocketMQCluster, context: &Context) -> RocketMQCluster {
    let seen = stages(ClusterHandle {
        context,
        cluster: &cluster,
    });
    let status = cluster.status.get_or_insert_default();
    status.security.get_or_insert_default().stage = seen.target;
    cluster
}

/// Why the operator does nothing of the manifest, by what is known of the brokers' pods.
fn held(handle: ClusterHandle<'_>) -> Option<String> {
    let stores = &handle.context.stores;
    let namespace = handle.namespace();
    let name = handle.cluster.name_any();
    let mut observed = Observed::default();
    for group in stores.groups.of_cluster(namespace, &name) {
        if let Ok(group) = &group.0 {
            let seen = observed.groups.entry(group.spec.index).or_default();
            seen.opened = group.status.as_ref().is_some_and(|status| status.opened);
        }
    }
    for pod in stores.pods.of_cluster(namespace, &name) {
        let index = pod.labels().get(LABEL_GROUP);
        if let Some(index) = index.and_then(|index| index.parse().ok()) {
            let seen = observed.groups.entry(index).or_default();
            seen.pods.push(PodSeen::of(&pod, &[], Timestamp::default()));
        }
    }
    let desired = desired(handle);
    model::held(&observed, &desired).filter(|_| !desired.stops_old_servers())
}

/// The image of a pod that runs, without its tag: where the operator takes images from.
fn repository(stores: &Stores, namespace: &str, name: &str) -> Option<String> {
    let sets = stores.stateful_sets.of_cluster(namespace, name);
    let image = sets.iter().find_map(|set| {
        let spec = set.spec.as_ref()?.template.spec.as_ref()?;
        spec.containers.first()?.image.clone()
    })?;
    let without = image.split('@').next()?;
    let (repository, tag) = without.rsplit_once(':').unwrap_or((without, ""));
    Some(
        if tag.contains('/') {
            without
        } else {
            repository
        }
        .to_owned(),
    )
}

fn look(handle: ClusterHandle<'_>, old: Option<&RocketMQCluster>) -> Preview {
    let wanted = objects(handle);
    let earlier = old.map_or_else(Vec::new, |cluster| {
        objects(ClusterHandle { cluster, ..handle })
    });
    let mut preview = Preview {
        omits_teams: old.is_some_and(|it| !it.spec.teams.is_empty()),
        deleted: changes::deleted(handle, &wanted, &earlier),
        ..Preview::default()
    };
    let mut rolled = Vec::new();
    for object in &wanted {
        let before = changes::find(&earlier, object.kind, &object.name);
        let live = changes::live(handle, object, before);
        let changed = |part| changes::field(object, before, live.as_ref()?, part);
        // The console's file names the teams' objects too, so it would always seem to change.
        let field =
            changed("").filter(|it| !(preview.omits_teams && it.ends_with(OwnersFile::NAME)));
        if live.is_some() && field.is_none() {
            continue;
        }
        if object.kind == Kind::StatefulSet && changed("/spec/template").is_some() {
            rolled.push(object.name.clone());
        }
        preview.changes.push(ObjectChange {
            object: format!("{} {}", object.kind, object.name),
            field,
        });
    }
    preview.restarts = rolled.iter().flat_map(|set| pods_of(handle, set)).collect();
    if let Some(old) = old {
        preview.live = live_keys(handle, old);
        let names = handle.build().names();
        let gone = handle.cluster.spec.brokers.groups..old.spec.brokers.groups;
        preview.removed = gone.map(|index| names.broker_name(index)).collect();
        let abandoned = archive_change::abandoned(handle).into_iter();
        let named = abandoned.map(|(index, url)| (names.broker_name(index), url));
        preview.abandoned_archives = named.collect();
        let is_scaled = handle.cluster.spec.brokers.groups != old.spec.brokers.groups;
        for topic in in_force::<Topic>(handle, |_| is_scaled) {
            if let Some(note) = order::advice(&topic, &preview.removed) {
                preview.order.push(format!("{}: {note}", topic.name_any()));
            }
        }
    }
    preview
}

/// Every object of the manifest, with what is known of addresses.
fn objects(handle: ClusterHandle<'_>) -> Vec<Object> {
    let build = handle.build();
    let nobody = || OwnerReference::default();
    let owner = handle
        .cluster
        .controller_owner_ref(&())
        .unwrap_or_else(nobody);
    let mut objects = build.shared_objects(&owner, &crate::live::addresses::broker_ports(handle));
    objects.extend(handle.console_objects(&owner));
    objects.extend(build.address_map(&owner, || crate::live::address_map::text(handle)));
    objects.extend(build.name_server_objects(&owner));
    objects.extend(build.controller_objects(&owner));
    for index in 0..handle.cluster.spec.brokers.groups {
        let group = handle.group(index);
        let owner = group.and_then(|group| group.controller_owner_ref(&()));
        let owner = owner.unwrap_or_else(nobody);
        objects.push(build.broker_group(index, false, &owner));
        objects.extend(build.group_services(index, build.members(), &owner));
        let mut facts = handle.facts(index).unwrap_or_else(|_| GroupFacts {
            members: Some(handle.members(index)),
            config_hashes: handle.config_hashes(index, handle.members(index)),
            ..GroupFacts::default()
        });
        // The set as it is in the end, made anew for other volumes.
        facts.claim = None;
        facts.minimum = None;
        objects.extend(build.group_workload(index, &owner, &facts));
    }
    objects.extend(build.proxy_objects(&owner));
    objects
}

/// Pods of a set in the order of a roll: the master last.
fn pods_of(handle: ClusterHandle<'_>, set: &str) -> Vec<String> {
    let namespace = handle.namespace();
    let name = handle.cluster.name_any();
    let stores = &handle.context.stores;
    let mut pods: Vec<String> = stores
        .pods
        .of_cluster(namespace, &name)
        .iter()
        .map(|pod| pod.name_any())
        .filter(|pod| pod.rsplit_once('-').is_some_and(|(of, _)| of == set))
        .collect();
    let groups = stores.groups.of_cluster(namespace, &name);
    let group = groups.iter().find(|group| group.name_any() == set);
    let status = group.and_then(|group| group.0.as_ref().ok()?.status.clone());
    let status: BrokerGroupStatus = status.unwrap_or_default();
    let is_master = |pod: &String| {
        let member = status.members.iter().find(|member| member.pod == *pod);
        member.is_some_and(|member| member.role == MemberRole::Master)
    };
    pods.sort_by(|a, b| is_master(a).cmp(&is_master(b)).then(b.cmp(a)));
    pods
}

/// Keys that running brokers would be told, by broker name.
fn live_keys(handle: ClusterHandle<'_>, old: &RocketMQCluster) -> BTreeMap<String, Vec<String>> {
    let before = desired(ClusterHandle {
        cluster: old,
        ..handle
    });
    let after = desired(handle);
    let mut told = BTreeMap::new();
    for (index, group) in &after.groups {
        let Some(was) = before.groups.get(index) else {
            continue;
        };
        let all = group.live_config.keys().chain(was.live_config.keys());
        let mut keys: Vec<String> = all
            .filter(|key| group.live_config.get(*key) != was.live_config.get(*key))
            .cloned()
            .collect();
        if group.min_in_sync != was.min_in_sync {
            keys.push(crate::spec::ha_keys::MIN_IN_SYNC.to_owned());
        }
        keys.sort();
        keys.dedup();
        if !keys.is_empty() {
            told.insert(group.broker_name.clone(), keys);
        }
    }
    told
}
