//! `archive manifest`: the cluster's stored manifest, with a `restoreFrom` that names this archive.
//!
//! **Invariant:** the result passes the API's own validation, its time can be restored by every group, and it
//! holds no character that acts on a terminal.

use std::{collections::BTreeSet, fmt::Write as _};

use anyhow::{Context as _, bail, ensure};
use rmq_archive::{Incarnation, RestorePlan, format_time};
use rmq_broker::restore::RestoreError;
use rmq_bucket::{BucketSettings, Location};
use rmq_operator_api::{
    API_VERSION, AccessControl, OLDEST_VERSION, RestoreFromSpec, RocketMQCluster, parse_manifest,
    too_old_problem, validate, write_manifest,
};
use rmq_types::{Clock as _, SystemClock, build::VERSION};
use serde_json::{Value, json};

use super::{
    Source, SourceArgs,
    source::{groups_at, missing_groups},
    words,
};
use crate::{
    admin::output::{Output, write_line},
    say::{say, visible},
};

/// Follows the name of a group that a restore leaves out.
const LEFT_OUT: &str = "is in the archive, but was not in the cluster at that moment; raise \
                        spec.brokers.groups to restore it";

#[derive(Debug, clap::Args)]
pub(super) struct ManifestArgs {
    /// Moment to restore: RFC 3339, milliseconds since the Unix epoch, or an age such as 2h
    /// [default: the latest]
    #[arg(long, conflicts_with = "standby")]
    time: Option<String>,
    /// Make a standby, which follows the archive until it is promoted
    #[arg(long)]
    standby: bool,
    /// Let the restore go on past missing or damaged ranges; their messages are lost
    #[arg(long)]
    accept_gaps: bool,
    /// Secret with which the new cluster reads the archive [default: the one that the source wrote
    /// with]
    #[arg(long, value_name = "NAME")]
    credentials_secret: Option<String>,
    /// Leave out spec.archive, so that the new cluster writes nothing; for drills
    #[arg(long)]
    no_archive: bool,
}

pub(super) async fn run(source: &Source, args: &ManifestArgs, out: Output) -> anyhow::Result<()> {
    let (cluster, mut notes) = build(source, args).await?;
    notes.extend(needs(&cluster)?);
    write_line(&text(&cluster, out)?)?;
    for note in notes {
        say!("note: {}", visible(&note));
    }
    Ok(())
}

/// The manifest with which `rocketmq up` restores a source. Names the groups that it leaves out; the others report
/// their own notes.
pub(crate) async fn manifest_for(asked: &RestoreFromSpec) -> anyhow::Result<RocketMQCluster> {
    let args = ManifestArgs {
        time: asked.time.clone(),
        standby: asked.standby,
        accept_gaps: asked.accept_gaps,
        credentials_secret: None,
        no_archive: false,
    };
    let (cluster, notes) = build(&SourceArgs::of(asked).open()?, &args).await?;
    for note in notes.iter().filter(|it| it.ends_with(LEFT_OUT)) {
        say!("note: {}", visible(note));
    }
    Ok(cluster)
}

/// The manifest, and what the user should know about its restore.
async fn build(
    source: &Source,
    args: &ManifestArgs,
) -> anyhow::Result<(RocketMQCluster, Vec<String>)> {
    let time =
        crate::admin::time::restore_point(args.time.as_deref())?.map(rmq_types::Timestamp::millis);
    if let Some(time) = time.filter(|time| *time > SystemClock.now().millis()) {
        bail!(RestoreError::FutureTime(time));
    }
    let found = source.cluster().await?;
    let incarnation = found.choose(source.incarnation.as_deref(), time)?;
    let mut notes = check(source, incarnation, time, args.accept_gaps).await?;
    let mut cluster = if let Some(text) = incarnation.manifest() {
        parse_manifest(text).context(
            "cannot read the stored manifest; use the release that the cluster ran, or a later one",
        )?
    } else {
        let note = "the archive holds no manifest, so this one has only the groups; add their \
                    volumes' size, security and spec.archive";
        notes.push(note.to_owned());
        minimal(&found.name, incarnation)?
    };
    notes.extend(fit_groups(&mut cluster, &groups_at(incarnation, time)));
    notes.extend(raise_version(&mut cluster));
    let connection = connection(&source.settings, &cluster);
    if source.settings.ca_file.is_some() && connection.ca_bundle.is_none() {
        notes.push("name the CA of --ca-file in spec.restoreFrom.caBundle".to_owned());
    }
    cluster.spec.restore_from = Some(Box::new(RestoreFromSpec {
        credentials_secret: (args.credentials_secret.clone()).or(connection.credentials_secret),
        cluster: Some(found.name.clone()),
        incarnation: Some(incarnation.id.clone()),
        time: time.map(format_time),
        standby: args.standby,
        accept_gaps: args.accept_gaps,
        ..connection
    }));
    if args.no_archive {
        cluster.spec.archive = None;
    }
    if let Some(problem) = validate(&cluster).first() {
        bail!("the manifest would be refused: {problem}");
    }
    Ok((cluster, notes))
}

/// Gives the last manifest the groups of the moment to restore, and says so if they differ.
fn fit_groups(cluster: &mut RocketMQCluster, names: &BTreeSet<String>) -> Option<String> {
    let brokers = &mut cluster.spec.brokers;
    let count = names
        .iter()
        .filter_map(|name| brokers.index_of(name))
        .max()?
        .saturating_add(1);
    let last = std::mem::replace(&mut brokers.groups, count);
    brokers.group_overrides.retain_mut(|it| {
        it.groups.retain(|index| *index < count);
        !it.groups.is_empty()
    });
    (last != count).then(|| {
        format!("spec.brokers.groups is {count}, as at that moment; the cluster's last manifest has {last}")
    })
}

/// Gives this version to a manifest whose own is too old for the operator, and says so.
fn raise_version(cluster: &mut RocketMQCluster) -> Option<String> {
    too_old_problem(&cluster.spec)?;
    VERSION.clone_into(&mut cluster.spec.version);
    if let Some(image) = &mut cluster.spec.image {
        image.tag = None;
        image.digest = None;
    }
    Some(format!(
        "spec.version is {VERSION}, and the image has no tag or digest: the cluster's last manifest names a \
         version below {OLDEST_VERSION}, which the operator does not run"
    ))
}

/// Plans the restore of every group, and returns what the user should know about it.
async fn check(
    source: &Source,
    incarnation: &Incarnation,
    time: Option<i64>,
    accept_gaps: bool,
) -> anyhow::Result<Vec<String>> {
    let (mut notes, mut has_gaps) = (Vec::new(), false);
    let expected = groups_at(incarnation, time);
    for catalogue in &incarnation.groups {
        let group = &catalogue.place.group;
        if incarnation.gained_later(&catalogue.head, time) {
            continue;
        }
        if !expected.contains(group) {
            notes.push(format!("{group} {LEFT_OUT}"));
            continue;
        }
        let plan = RestorePlan::new(&source.bucket, catalogue, time).await?;
        has_gaps |= !plan.gaps.is_empty();
        notes.extend(plan.gaps.iter().map(|gap| words::gap(group, gap)));
        notes.extend(plan.notes);
    }
    if has_gaps && !accept_gaps {
        notes
            .push("the restore will wait at these gaps; --accept-gaps accepts the loss".to_owned());
    }
    let unreadable = incarnation.unreadable.iter();
    notes.extend(unreadable.map(|(group, error)| format!("{group} cannot be restored: {error}")));
    let missing = missing_groups(incarnation)
        .into_iter()
        .filter(|it| expected.contains(it));
    notes.extend(missing.map(|group| format!("{group} cannot be restored: it has no archive")));
    Ok(notes)
}

/// The flags, and for the rest what the source wrote with. Another bucket is a copy, to which that may not apply.
fn connection(settings: &BucketSettings, cluster: &RocketMQCluster) -> RestoreFromSpec {
    let stored = cluster.spec.archive.as_deref();
    let stored = stored.filter(|it| Location::parse(&it.url) == Location::parse(&settings.url));
    let given = |text: &String| (!text.is_empty()).then(|| text.clone());
    let endpoint = given(&settings.endpoint);
    RestoreFromSpec {
        url: settings.url.clone(),
        virtual_hosted: settings.is_virtual_hosted
            || (endpoint.is_none() && stored.is_some_and(|it| it.virtual_hosted)),
        endpoint: endpoint.or_else(|| stored?.endpoint.clone()),
        region: given(&settings.region).or_else(|| stored?.region.clone()),
        ca_bundle: stored.and_then(|it| it.ca_bundle.clone()),
        credentials_secret: stored.and_then(|it| it.credentials_secret.clone()),
        ..RestoreFromSpec::default()
    }
}

/// A cluster with the archive's names, file size and kind of groups.
fn minimal(name: &str, incarnation: &Incarnation) -> anyhow::Result<RocketMQCluster> {
    let readable = incarnation.groups.iter().map(|it| &it.place.group);
    let unreadable = incarnation.unreadable.iter().map(|it| &it.0);
    let groups: BTreeSet<_> = readable.chain(unreadable).cloned().collect();
    let prefix = groups.first().and_then(|it| it.rsplit_once('-'));
    let prefix = prefix.map_or("", |it| it.0);
    ensure!(
        (0..groups.len()).all(|index| groups.contains(&format!("{prefix}-{index}"))),
        "the archive holds no manifest, and its groups are not named PREFIX-0, PREFIX-1 and so on; \
         restore each with `rocketmq archive restore`, or with the broker key restoreUrl"
    );
    let lines = || incarnation.groups.iter().map(|it| &it.head.line);
    let has_replicas = lines().any(|line| line.lineage.epoch() > 0);
    let file_bytes = lines().map(|line| line.file_bytes).max();
    let file_bytes = file_bytes.context("no catalogue can be read: see `rocketmq archive list`")?;
    let document = json!({
        "apiVersion": API_VERSION,
        "kind": "RocketMQCluster",
        "metadata": {"name": "restored"},
        "spec": {
            "version": VERSION,
            "clusterName": name,
            "brokers": {
                "groups": groups.len(),
                "namePrefix": prefix,
                "replicasPerGroup": if has_replicas { 2 } else { 0 },
                "config": {"mappedFileSizeCommitLog": file_bytes.to_string()},
            },
        },
    });
    Ok(parse_manifest(&format!("{document:#}"))?)
}

/// What must exist beside the manifest.
fn needs(cluster: &RocketMQCluster) -> anyhow::Result<Vec<String>> {
    let mut secrets = BTreeSet::new();
    find_secrets(&serde_json::to_value(&cluster.spec)?, &mut secrets);
    let mut notes = Vec::new();
    if !secrets.is_empty() {
        let secrets = Vec::from_iter(secrets).join(", ");
        notes.push(format!("create these Secrets first: {secrets}"));
    }
    let security = cluster.spec.security.as_ref();
    if security.is_some_and(|it| it.access_control != AccessControl::Disabled) {
        notes.push(format!(
            "restore the Secret {}-users-key first (for `rocketmq up`, the file security/users.key), \
             which decrypts the users' passwords; without it they need new ones",
            cluster.metadata.name.as_deref().unwrap_or_default()
        ));
        let note = "add your User objects, which the archive does not hold; without one of type \
                    Super, nobody can administer the whole cluster or set new passwords";
        notes.push(note.to_owned());
    }
    let restore = cluster.spec.restore_from.as_deref();
    if restore.is_some_and(|it| it.credentials_secret.is_none() && it.bucket().folder().is_none()) {
        let note = "the brokers will read the archive with their workload identity; \
                    --credentials-secret names a Secret instead";
        notes.push(note.to_owned());
    }
    Ok(notes)
}

/// By the names of the fields, so that those of Kubernetes' own types and later ones are found too.
fn find_secrets(value: &Value, found: &mut BTreeSet<String>) {
    for item in value.as_array().into_iter().flatten() {
        find_secrets(item, found);
    }
    for (field, value) in value.as_object().into_iter().flatten() {
        let field = field.to_ascii_lowercase();
        let endings = ["secret", "secrets", "secretref", "secretkeyref"];
        if endings.iter().any(|ending| field.ends_with(ending)) {
            let list = value.as_array().into_iter().flatten();
            let names = list.chain([value, &value["name"]]);
            found.extend(names.filter_map(Value::as_str).map(str::to_owned));
        } else if field != "config" {
            find_secrets(value, found);
        }
    }
}

/// YAML, or JSON where only its escapes keep the text both harmless and exact. kubectl reads either.
fn text(cluster: &RocketMQCluster, out: Output) -> anyhow::Result<String> {
    let acts = |c: char| (c.is_control() && c != '\n') || rmq_admin::text::reorders(c);
    let json = if out == Output::Json {
        serde_json::to_string(cluster)?
    } else {
        let yaml = write_manifest(cluster)?;
        if !yaml.contains(acts) && parse_manifest(&yaml).is_ok_and(|read| read == *cluster) {
            return Ok(yaml);
        }
        serde_json::to_string_pretty(cluster)?
    };
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        if acts(c) {
            write!(escaped, "\\u{:04x}", u32::from(c))?;
        } else {
            escaped.push(c);
        }
    }
    Ok(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata:
  name: shop
  annotations: {note: "a\u202eb\u009b"}
spec:
  version: 0.2.0
  image: {pullSecrets: [registry]}
  security: {accessControl: Enforced, tls: {secretRef: {name: certificate}}}
  archive:
    url: s3://backups/rocketmq/
    endpoint: https://minio:9000
    credentialsSecret: keys
    caBundle: {secret: minio-ca}
"#;

    #[test]
    fn a_version_or_tag_that_the_operator_would_refuse_is_raised_and_a_newer_one_stays() {
        let old_tag = STORED
            .replace("0.2.0", "0.5.0")
            .replace("image: {", "image: {tag: v0.4.0, ");
        for stored in [STORED, &old_tag] {
            let mut cluster = parse_manifest(stored).unwrap();
            assert!(raise_version(&mut cluster).unwrap().contains("below 0.5.0"));
            assert_eq!(cluster.spec.image_reference("mq"), format!("mq:{VERSION}"));
            assert_eq!(cluster.spec.image.unwrap().pull_secrets, ["registry"]);
        }
        let mut cluster = parse_manifest(&STORED.replace("0.2.0", "0.5.0")).unwrap();
        assert_eq!(raise_version(&mut cluster), None);
        assert_eq!(cluster.spec.version, "0.5.0");
    }

    #[test]
    fn the_connection_of_the_source_is_kept_only_for_its_own_bucket() {
        let cluster = parse_manifest(STORED).unwrap();
        let of = |url: &str| {
            let settings = BucketSettings {
                url: url.to_owned(),
                ..BucketSettings::default()
            };
            let spec = connection(&settings, &cluster);
            (spec.endpoint, spec.credentials_secret)
        };
        let own = (Some("https://minio:9000".into()), Some("keys".into()));
        assert_eq!(of("s3://backups/rocketmq"), own);
        assert_eq!(of("file:///copy"), (None, None));
    }

    #[test]
    fn every_secret_that_the_manifest_needs_is_named() {
        let notes = needs(&parse_manifest(STORED).unwrap()).unwrap();
        assert_eq!(
            notes[0],
            "create these Secrets first: certificate, keys, minio-ca, registry"
        );
        assert!(notes[1].contains("shop-users-key"));
        assert!(notes[2].contains("of type Super"));
    }

    #[test]
    fn stored_text_that_would_act_on_a_terminal_is_escaped_and_reads_back() {
        let cluster = parse_manifest(STORED).unwrap();
        for out in [Output::Table, Output::Json] {
            let text = text(&cluster, out).unwrap();
            assert!(text.is_ascii(), "{text}");
            assert_eq!(parse_manifest(&text).unwrap(), cluster);
        }
    }
}
