//! Validates a cluster's manifest, and derives the desired state from it.

use super::{layout, security};
use crate::build::{Build, KeyClass, Names};
use crate::live::objects::ClusterHandle;
use crate::live::servers::Servers;
use crate::live::{migration, restore, versions};
use crate::model::{Desired, Observed};
use crate::observe::state_format;
use crate::plan;
use crate::runtime::context::Context;
use crate::spec::{archive_keys, config_files, config_keys, ha_keys};
use rmq_operator_api::{
    Field, ListenerSpec, PendingConfirmation, Problem, Reason, RocketMQCluster,
};
use std::borrow::Cow;

/// An edit that holds the whole manifest back until it is confirmed.
pub(super) struct Unconfirmed {
    pub(super) problem: Problem,
    pub(super) request: PendingConfirmation,
}

impl Unconfirmed {
    pub(super) fn new(field: &str, says: String, request: PendingConfirmation) -> Self {
        let problem = Problem {
            field: Field::Spec(field.to_owned()),
            reason: Reason::Program { says },
        };
        Self { problem, request }
    }
}

/// What the manifest asks for.
pub(crate) fn desired(handle: ClusterHandle<'_>) -> Desired {
    let keys = &handle.context.options.site.keys;
    let live = |class: Option<KeyClass>| class.map(|class| class == KeyClass::Live);
    let mut desired = Desired::of(
        handle.cluster,
        handle.build().names().name_server_addresses(),
        &|key| config_keys::broker(key, live(keys.broker(key))),
        &|key| config_keys::name_server(key, live(keys.name_server(key))),
        &keys.live_defaults(),
        &handle.build().live_replication(),
    );
    let status = handle.cluster.status.as_ref();
    if let Some(told) = status.and_then(|status| status.name_servers.as_ref()) {
        let mut defaults = keys.name_server_defaults();
        defaults.retain(|key, _| told.managed_keys.contains(key));
        desired.name_servers.managed_defaults = defaults;
    }
    desired.operator_version = Some(handle.context.options.version.clone());
    desired.old_server = versions::old_server(handle);
    desired.old_manifest = versions::old_manifest(handle).map(|problem| problem.to_string());
    let formats = state_format::recorded(handle);
    desired.unreadable_state = formats.and_then(|formats| formats.refusal(&handle.build().image()));
    desired
}

/// Fills in the parts of the desired state that depend on what runs.
pub(super) fn complete(handle: ClusterHandle<'_>, observed: &Observed, desired: &mut Desired) {
    plan::finish_removals(observed, desired);
    if let Some(formats) = &observed.upkeep.unrecorded_formats {
        desired.unreadable_state = formats.refusal(&handle.build().image());
    }
    if observed.archive.uploads.is_on() && !desired.faulty {
        let running = observed.groups.values().filter(|group| group.has_objects);
        let names: Vec<_> = running.map(|group| group.broker_name.clone()).collect();
        match archive_keys::manifest(handle.cluster, &names) {
            Ok(text) => desired.archive_manifest = Some(text),
            Err(error) => tracing::warn!(error, "cannot write the manifest for the archive"),
        }
    }
}

/// The manifest with the controllers that are there, and how many there shall be. Without a section they
/// stay as many as they are; those that are too many run until the others have let them go.
pub(crate) fn with_controllers<'a>(
    cluster: &'a RocketMQCluster,
    context: &Context,
) -> (Cow<'a, RocketMQCluster>, i32) {
    let set = ClusterHandle { context, cluster }.stateful_set(&Names::of(cluster).controller());
    let running = set.and_then(|set| set.spec.as_ref()?.replicas);
    // Stopped controllers have no pods; the status still knows how many there were.
    let told = cluster.status.as_ref().and_then(|s| s.controllers.as_ref());
    let running = running
        .filter(|running| *running > 0)
        .or(told.map(|controllers| controllers.desired))
        .unwrap_or_default();
    let wanted = match &cluster.spec.controller {
        None if running > 0 => running,
        _ => ha_keys::controllers(&cluster.spec),
    };
    let now = running.max(wanted);
    if now == ha_keys::controllers(&cluster.spec) {
        return (Cow::Borrowed(cluster), wanted);
    }
    let mut fixed = cluster.clone();
    fixed.spec.controller.get_or_insert_default().replicas = now;
    (Cow::Owned(fixed), wanted)
}

/// Everything that is wrong with the manifest: what its own rules say, and what the programs would
/// say of their keys.
pub(crate) fn problems(cluster: &RocketMQCluster, context: &Context) -> Vec<Problem> {
    let mut problems = config_files::validate(cluster);
    let keys = &context.options.site.keys;
    let spec = &cluster.spec;
    let build = Build {
        cluster,
        site: &context.options.site,
    };
    let handle = ClusterHandle { context, cluster };
    // A cluster that exists is only on hold for its version: it may be serving, and it can be stopped.
    problems.extend(versions::old_manifest(handle).filter(|_| Servers::of(handle).is_new()));
    problems.extend(too_few_node_ports(build));
    problems.extend(layout::problem(handle));
    problems.extend(build.unmounted_folders());
    problems.extend(restore::problem(cluster));
    problems.extend(migration::problem(handle));
    let mut conflicts = security::problems(handle);
    conflicts.retain(|conflict| !problems.contains(conflict));
    problems.extend(conflicts);
    let mut add = |field: Field, said: Result<(), String>| {
        let Err(says) = said else { return };
        let field = config_files::origin(spec, field);
        if !problems.iter().any(|problem| problem.field == field) {
            let reason = Reason::Program { says };
            problems.push(Problem { field, reason });
        }
    };
    for (key, value) in &spec.name_server.config {
        let field = Field::NameServerConfigKey(key.clone());
        add(field, keys.check_name_server(key, value));
    }
    for (key, value) in &spec.brokers.config {
        let field = Field::BrokerConfigKey(key.clone());
        add(field, keys.check_broker(key, value));
    }
    for (at, part) in spec.brokers.group_overrides.iter().enumerate() {
        for (key, value) in &part.config {
            let path = format!("brokers.groupOverrides[{at}].config.{key}");
            add(Field::Spec(path), keys.check_broker(key, value));
        }
    }
    // The files are written before a rollout tries them, and every broker that restarts meanwhile reads them.
    if problems.is_empty()
        && let Some(says) = config_keys::conflict(spec, |all| keys.check_broker_keys(all))
    {
        let field = Field::Spec("brokers".to_owned());
        let reason = Reason::Program { says };
        problems.push(Problem { field, reason });
    }
    problems
}

/// Every member of every group needs one of its own.
fn too_few_node_ports(build: Build<'_>) -> Option<Problem> {
    let (spec, members) = (&build.cluster.spec, build.members());
    let last = spec
        .listeners
        .first()?
        .port_of_member(spec.brokers.groups - 1, members - 1);
    let fits = last <= 32_767 && spec.brokers.groups <= ListenerSpec::MEMBER_PORTS_APART;
    (build.is_node_port() && members > 1 && !fits).then(|| Problem {
        field: Field::Spec("listeners[0].port".to_owned()),
        reason: Reason::Rule {
            says: "a member's NodePort is port + group + 100 × its ordinal, so there can be at \
                 most 100 groups and the highest port must not exceed 32767",
        },
    })
}
