//! The manifest that `rocketmq up` runs: read from a file or built in, and checked before anything starts.
//!
//! **Invariant:** all problems are reported in one run, and an object that is not applied is named.

use super::keys;
use crate::say::say;
use anyhow::Context as _;
use kube::ResourceExt as _;
use rmq_config::typed;
use rmq_operator::resources::consumer_group::consumption;
use rmq_operator::resources::lite::{check_binding, lite_topic_expiry};
use rmq_operator::spec::config_files;
use rmq_operator::teams::grants::{grant_of, warning};
use rmq_operator::teams::{Declared, Ledger};
use rmq_operator_api::{
    AccessControl, AclPolicy, ArchiveSpec, ConsumerGroup, MANIFEST_BYTES_MAX, Manifest,
    ManifestError, RestoreFromSpec, RocketMQCluster, RocketMQClusterSpec, Topic, User, UserQuota,
    UserType, read_manifest,
};
use rmq_types::{GroupName, TopicName};
use rmq_up::{Contents, check_user};
use std::path::Path;

pub(super) const QUICKSTART: &[u8] = include_bytes!("../../../../examples/quickstart.yaml");

/// The objects that are applied once the cluster runs.
#[derive(Default)]
pub(super) struct Objects {
    pub(super) topics: Vec<(TopicName, Topic)>,
    pub(super) consumer_groups: Vec<ConsumerGroup>,
    pub(super) users: Vec<User>,
    pub(super) acl_policies: Vec<AclPolicy>,
    pub(super) default_user_quota: Option<Box<UserQuota>>,
    /// Read before the cluster starts.
    pub(super) contents: Contents,
}

/// Reads a manifest from a file, or from standard input for `-`.
pub(crate) fn read(path: &Path) -> anyhow::Result<Manifest> {
    let bytes = crate::input::read(path, MANIFEST_BYTES_MAX)?;
    let read = read_manifest(&bytes).map_err(|error| explained(&bytes, error));
    read.with_context(|| path.display().to_string())
}

/// Names a character that only looks like ASCII, in what the error quotes or near its line.
pub(super) fn explained(bytes: &[u8], error: ManifestError) -> anyhow::Error {
    let error = at_section(bytes, &error).unwrap_or(error);
    let near = || match &error {
        ManifestError::Malformed { line, .. } => {
            typed::note_near(&rmq_config::decode(bytes).ok()?, *line as usize)
        }
        _ => None,
    };
    match typed::note(&error.to_string()).or_else(near) {
        Some(note) => anyhow::anyhow!("{error}; {note}"),
        None => error.into(),
    }
}

/// The error of a missing field, moved from the last key of its section, where the parser notices it, to the section's
/// first line.
fn at_section(bytes: &[u8], error: &ManifestError) -> Option<ManifestError> {
    let ManifestError::Malformed {
        line,
        column,
        message,
    } = error
    else {
        return None;
    };
    let text = rmq_config::decode(bytes).ok()?;
    let indent = |text: &str| (text.len() - text.trim_start().len()) as u64;
    let is_blank = |text: &str| text.trim().is_empty() || text.trim_start().starts_with('#');
    let lines = (1..=*line).zip(text.lines());
    let mut lines: Vec<_> = lines.filter(|(_, text)| !is_blank(text)).collect();
    let depth = indent(lines.pop()?.1);
    // A section in braces begins on the line of its key.
    if !message.starts_with("missing field") || depth + 1 != *column {
        return None;
    }
    let mut above = lines
        .iter()
        .rev()
        .take_while(|(_, text)| !text.starts_with("---"));
    let (line, first) = match depth {
        0 => above.last()?,
        _ => above.find(|(_, text)| indent(text) < depth)?,
    };
    Some(ManifestError::Malformed {
        line: *line,
        column: indent(first) + 1,
        message: message.clone(),
    })
}

/// The text with the note on such a character in it.
pub(super) fn noted(text: String) -> String {
    match typed::note(&text) {
        Some(note) if !text.contains("U+") => format!("{text}; {note}"),
        _ => text,
    }
}

/// Says which objects name another cluster, and returns their titles.
fn report_strangers(manifest: &Manifest) -> Vec<String> {
    fn named<K: Declared>(objects: &[K]) -> impl Iterator<Item = (String, String)> {
        objects.iter().map(|it| {
            let kind = K::kind(&());
            let name = if kind == "AclPolicy" {
                it.name_any()
            } else {
                it.stored_name().to_owned()
            };
            let title = format!("{kind} {}", name.escape_debug());
            (title, it.cluster_name().to_owned())
        })
    }
    let own = manifest.cluster.name_any();
    let all = named(&manifest.topics)
        .chain(named(&manifest.consumer_groups))
        .chain(named(&manifest.users))
        .chain(named(&manifest.acl_policies));
    let mut titles = Vec::new();
    for (title, cluster) in all.filter(|(_, cluster)| *cluster != own) {
        let text = format!(
            "skipping {title}: its spec.cluster is \"{cluster}\", but this cluster is \"{own}\""
        );
        say!("note: {}", noted(text));
        titles.push(title);
    }
    titles
}

/// The manifest of a file; without one, the quickstart.
pub(super) fn load(path: Option<&Path>) -> anyhow::Result<Manifest> {
    path.map_or_else(|| Ok(read_manifest(QUICKSTART)?), read)
}

/// The checked cluster and objects of a manifest, which errors call `shown`.
pub(super) fn check(manifest: Manifest, shown: &str) -> anyhow::Result<(RocketMQCluster, Objects)> {
    let cluster = config_files::merged(&manifest.cluster).into_owned();
    let found = config_files::validate(&cluster);
    let keys = keys::check(&cluster, &found);
    let mut problems: Vec<_> = found.iter().map(ToString::to_string).collect();
    problems.extend(keys.problems);
    let manifest = admitted(manifest, &mut problems);
    let strangers = report_strangers(&manifest);
    let (objects, mut left_out) = objects(manifest, &mut problems);
    left_out.retain(|title| !strangers.contains(title));
    let problems: Vec<_> = problems.into_iter().map(noted).collect();
    if let [problem] = problems.as_slice() {
        anyhow::bail!("{shown}: {problem}");
    }
    if !problems.is_empty() {
        for problem in &problems {
            say!("  {problem}");
        }
        anyhow::bail!("{shown} has {} problems, listed above", problems.len());
    }
    for note in keys.notes.iter().chain(&warning(&cluster)) {
        say!("note: {note}");
    }
    let security = cluster.spec.security.as_ref();
    let is_admin = |user: &User| user.spec.enabled && user.spec.kind == UserType::Super;
    if security.is_some_and(|it| it.access_control == AccessControl::Enforced)
        && !objects.users.iter().any(is_admin)
    {
        say!(
            "note: {shown} has no User of type Super, so nobody can administer the whole cluster: \
             add one to the manifest and start again"
        );
    }
    for object in left_out {
        say!(
            "note: skipping {object}: only the cluster and its own topics and consumer groups are \
             applied, and with spec.security.accessControl its users and their policies"
        );
    }
    Ok((cluster, objects))
}

/// The manifest with the teams' objects as the operator would admit them.
pub(super) fn admitted(mut it: Manifest, problems: &mut Vec<String>) -> Manifest {
    problems.extend(admit(&mut it.topics, &it.cluster));
    problems.extend(admit(&mut it.consumer_groups, &it.cluster));
    problems.extend(admit(&mut it.users, &it.cluster));
    problems.extend(admit(&mut it.acl_policies, &it.cluster));
    for user in &it.users {
        if let Some(source) = &user.spec.password_secret_ref
            && let title = format!("Secret {}", source.name)
            && let Some(secret) = it.contents.get(&title)
            && let namespace = secret["metadata"]["namespace"].as_str().unwrap_or_default()
            && namespace != user.own_namespace()
            && (user.needs_grant() || grant_of(&it.cluster.spec.teams, namespace).is_ok())
        {
            problems.push(format!("{title} must be only in its user's namespace"));
        }
    }
    it
}

/// Returns the refusals. No two kinds share a ceiling, so each has its own ledger.
fn admit<K: Declared>(objects: &mut [K], cluster: &RocketMQCluster) -> Vec<String> {
    let kind = K::kind(&());
    let mut ledger = Ledger::default();
    let mut refusals = Vec::new();
    let names: Vec<_> = objects
        .iter()
        .map(|object| object.stored_name().to_owned())
        .collect();
    for object in objects {
        let grant = grant_of(&cluster.spec.teams, object.own_namespace());
        let is_of_team = object.needs_grant() || grant.is_ok();
        if object.cluster_name() != cluster.name_any() || !is_of_team {
            continue;
        }
        let names_other_namespace = cluster
            .namespace()
            .is_some_and(|namespace| namespace != object.cluster_namespace());
        let namesakes = names.iter().filter(|name| *name == object.stored_name());
        let admitted = if !object.needs_grant() || names_other_namespace {
            Err("set spec.clusterNamespace to the cluster's namespace".to_owned())
        } else if kind != "AclPolicy" && namesakes.count() > 1 {
            Err("another object has the same name: remove one".to_owned())
        } else {
            grant
                .and_then(|grant| ledger.admit(grant, &*object))
                .map_err(|error| error.to_string())
        };
        match admitted {
            Ok(admitted) => *object = admitted,
            Err(why) => refusals.push(format!("{kind} {}: {why}", object.name_any())),
        }
    }
    refusals
}

/// The objects of the manifest's cluster, and the titles of all others.
pub(super) fn objects(manifest: Manifest, problems: &mut Vec<String>) -> (Objects, Vec<String>) {
    let own = manifest.cluster.metadata.name.unwrap_or_default();
    let (mut objects, mut left_out) = (Objects::default(), manifest.others);
    let mut used = store_objects(&manifest.cluster.spec);
    let passwords = manifest.users.iter();
    let passwords = passwords.filter_map(|user| user.spec.password_secret_ref.as_ref());
    used.extend(passwords.map(|secret| format!("Secret {}", secret.name)));
    used.extend(super::console::objects(&manifest.cluster.spec));
    left_out.retain(|title| !used.contains(title));
    objects.contents = manifest.contents;
    objects.default_user_quota = manifest.cluster.spec.default_user_quota;
    for topic in manifest.topics {
        let title = format!("Topic {}", topic.topic_name().escape_debug());
        let (write, read) = (topic.spec.write_queues, topic.spec.read_queues);
        let groups = 0..manifest.cluster.spec.brokers.groups;
        match TopicName::parse(topic.topic_name()) {
            _ if topic.spec.cluster != own => left_out.push(title),
            Err(error) => problems.push(format!("{title}: {error}")),
            Ok(_) if write < 1 || read < write => {
                problems.push(format!(
                    "{title}: writeQueues must be between 1 and readQueues"
                ));
            }
            Ok(_) if !topic.spec.groups.iter().all(|index| groups.contains(index)) => {
                problems.push(format!(
                    "{title}: each index in groups must be less than {}",
                    groups.end
                ));
            }
            Ok(_) if let Err(problem) = lite_topic_expiry(&topic) => {
                problems.push(format!("{title}: {problem}"));
            }
            Ok(name) => objects.topics.push((name, topic)),
        }
    }
    for group in manifest.consumer_groups {
        let title = format!("ConsumerGroup {}", group.group_name().escape_debug());
        match GroupName::parse(group.group_name()) {
            _ if group.spec.cluster != own => left_out.push(title),
            Err(error) => problems.push(format!("{title}: {error}")),
            Ok(_) if let Err(problem) = check_binding(&group).and(consumption(&group)) => {
                problems.push(format!("{title}: {problem}"));
            }
            Ok(_) => objects.consumer_groups.push(group),
        }
    }
    let security = manifest.cluster.spec.security;
    let has_users = security.is_some_and(|spec| spec.access_control != AccessControl::Disabled);
    for policy in manifest.acl_policies {
        let is_subject =
            |user: &User| user.spec.cluster == own && user.username() == policy.spec.user;
        if has_users && policy.spec.cluster == own && manifest.users.iter().any(is_subject) {
            objects.acl_policies.push(policy);
        } else {
            let name = policy.metadata.name.unwrap_or_default();
            left_out.push(format!("AclPolicy {}", name.escape_debug()));
        }
    }
    for user in manifest.users {
        let title = format!("User {}", user.username().escape_debug());
        match check_user(&user, &objects.acl_policies) {
            _ if !has_users || user.spec.cluster != own => left_out.push(title),
            Err(why) => problems.push(format!("{title}: {why}")),
            Ok(()) => objects.users.push(user),
        }
    }
    (objects, left_out)
}

/// The titles of the Secrets and ConfigMaps with which the archive, the source and the old cluster are reached.
fn store_objects(spec: &RocketMQClusterSpec) -> Vec<String> {
    let buckets = [
        spec.archive.as_deref().map(ArchiveSpec::bucket),
        spec.restore_from.as_deref().map(RestoreFromSpec::bucket),
    ];
    let old = spec.migrate_from.as_deref();
    let old = old.and_then(|it| it.credentials_secret.as_deref());
    let mut titles = Vec::from_iter(old.map(|name| format!("Secret {name}")));
    for bucket in buckets.into_iter().flatten() {
        let ca = bucket.ca_bundle;
        let secrets = [
            bucket.credentials_secret,
            ca.and_then(|ca| ca.secret.as_deref()),
        ];
        titles.extend(
            secrets
                .iter()
                .flatten()
                .map(|name| format!("Secret {name}")),
        );
        titles.extend(ca.and_then(|ca| Some(format!("ConfigMap {}", ca.config_map.as_ref()?))));
    }
    titles
}
