//! Asks the masters about the archive, and the first members about their restore.
//!
//! **Invariant:** a cluster without either causes no request. A pod that still has earlier restore settings does not
//! speak for its group, unless it has finished. Of a Secret only the names of its keys are used.

use super::ask::check;
use crate::build::archive::restore_record;
use crate::build::{HTTP_PORT_NAME, Kind};
use crate::live::addresses::{broker_address, named};
use crate::live::objects::ClusterHandle;
use crate::live::secret::StoredSecret;
use crate::model::pod::UNREADY_AFTER_MILLIS;
use crate::model::units::timestamp;
use crate::model::{ArchiveSeen, GroupSeen, Observed};
use futures::future::join_all;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use rmq_admin::{
    AdminClient, GroupArchive, GroupRestore, RESTORE_PATH, Report, RestoreView, restore_report,
};
use rmq_http::GetOptions;
use rmq_operator_api::BucketRef;
use rmq_operator_api::keys::ANNOTATION_RESTORE;
use rmq_protocol::body::{RestorePhase, RestoreStatus};
use rmq_types::Timestamp;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(3);

/// What `/restore` has beside the status.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Source {
    source_groups: Vec<String>,
}

pub(crate) async fn look(handle: ClusterHandle<'_>, observed: &Observed) -> ArchiveSeen {
    let spec = &handle.cluster.spec;
    let mut seen = ArchiveSeen::default();
    if let Some(archive) = &spec.archive {
        let admin = handle.admin();
        let groups = (0..spec.brokers.groups).map(|index| uploads(handle, &admin, observed, index));
        seen.uploads.groups = join_all(groups).await;
        seen.upload_files = lacking_file(handle, archive.bucket()).await;
    }
    if restore_record(handle.cluster).is_some_and(|record| !record.is_completed()) {
        (seen.restore, seen.missing_groups) = restores(handle).await;
        if let Some(source) = &spec.restore_from {
            seen.restore_files = lacking_file(handle, source.bucket()).await;
        }
    }
    seen
}

/// Whether the pods of a group are unready because of a restore: during it, or while they start after it.
pub(super) fn excuses(handle: ClusterHandle<'_>, index: i32, now: Timestamp) -> bool {
    handle.build().restored_group(index).is_some_and(|group| {
        let end = group.completed_at.as_ref();
        end.is_none_or(|end| now.since(timestamp(end)) < UNREADY_AFTER_MILLIS)
    })
}

/// Where the master of a group listens; the error is why it cannot be asked.
pub(crate) fn master_address(
    handle: ClusterHandle<'_>,
    observed: &Observed,
    index: i32,
) -> Result<String, String> {
    let master = observed.groups.get(&index).and_then(GroupSeen::master);
    let ordinal = master.ok_or("it has no master that responds")?;
    broker_address(&*handle.pod(&handle.build().names().broker_pod(index, ordinal))?)
}

async fn uploads(
    handle: ClusterHandle<'_>,
    admin: &AdminClient,
    observed: &Observed,
    index: i32,
) -> GroupArchive {
    let report = match master_address(handle, observed, index) {
        Ok(address) => Report::of(check(admin, &address, || admin.archive_status(&address)).await),
        Err(why) => Report::Silent(why.into()),
    };
    let name = handle.build().names().broker_name(index);
    GroupArchive { name, report }
}

/// What each group of the manifest reports, and the groups of the source that the manifest lacks.
pub(crate) async fn restores(handle: ClusterHandle<'_>) -> (RestoreView, BTreeSet<String>) {
    let indexes = 0..handle.cluster.spec.brokers.groups;
    let answers = join_all(indexes.clone().map(|index| restore(handle, index))).await;
    let (mut view, mut missing) = (RestoreView::default(), BTreeSet::new());
    for (index, answer) in indexes.zip(answers) {
        let entry = handle.build().restored_group(index);
        let report = match answer {
            Ok((status, source)) => {
                missing.extend(source.source_groups);
                Report::Given(status)
            }
            Err(_) if entry.is_some_and(|it| it.completed_at.is_some()) => Report::Absent,
            Err(why) => Report::Silent(why.into()),
        };
        let name = handle.build().names().broker_name(index);
        view.groups.push(GroupRestore { name, report });
    }
    missing.retain(|name| view.groups.iter().all(|group| group.name != *name));
    (view, missing)
}

async fn restore(handle: ClusterHandle<'_>, index: i32) -> Result<(RestoreStatus, Source), String> {
    let build = handle.build();
    let pod = handle.pod(&build.names().broker_pod(index, 0))?;
    let address = named(&pod, HTTP_PORT_NAME)?;
    let options = GetOptions {
        timeout: DEADLINE,
        ..GetOptions::default()
    };
    let response = rmq_http::get(&format!("http://{address}{RESTORE_PATH}"), &options).await;
    let response = response.map_err(|error| error.to_string())?;
    let status = match restore_report(response.status.as_u16(), &response.body) {
        Report::Given(status) => status,
        Report::Absent => return Err("its broker was started without a source".to_owned()),
        Report::Silent(why) => return Err(why.to_string()),
    };
    let revision = build.restored_group(index).map(|group| &group.revision);
    let is_current = pod.annotations().get(ANNOTATION_RESTORE) == revision;
    if !is_current && status.phase != RestorePhase::Completed {
        return Err("its pod is about to restart with new settings".to_owned());
    }
    let source = serde_json::from_str(&response.body).unwrap_or_default();
    Ok((status, source))
}

/// What a store's Secret or CA bundle lacks. One that the operator cannot read now may well be mounted.
async fn lacking_file(handle: ClusterHandle<'_>, bucket: BucketRef<'_>) -> Option<String> {
    let needed: &[&str] = match bucket.url.split_once("://")?.0 {
        "s3" => &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
        "gs" => &["GOOGLE_SERVICE_ACCOUNT_KEY"],
        _ => &["AZURE_STORAGE_ACCOUNT_NAME"],
    };
    let section = bucket.section;
    if let Some(name) = bucket.credentials_secret
        && let Some(lack) = lack(handle, Kind::Secret, name, needed).await
    {
        return Some(format!("spec.{section}.credentialsSecret: {lack}"));
    }
    let ca = bucket.ca_bundle?;
    let (kind, name) = match &ca.secret {
        Some(name) => (Kind::Secret, name),
        None => (Kind::ConfigMap, ca.config_map.as_ref()?),
    };
    let lack = lack(handle, kind, name, &[ca.key.as_str()]).await?;
    Some(format!("spec.{section}.caBundle: {lack}"))
}

pub(super) async fn lack(
    handle: ClusterHandle<'_>,
    kind: Kind,
    name: &str,
    needed: &[&str],
) -> Option<String> {
    let files: Option<BTreeMap<String, String>> = if kind == Kind::Secret {
        let secret = StoredSecret::read(handle, name.to_owned()).await.ok()?;
        secret.exists().then(|| secret.files())
    } else {
        let map = handle
            .context
            .read::<ConfigMap>(kind, handle.namespace(), name);
        let map = Box::pin(map).await.ok()?;
        map.map(|map| map.data.unwrap_or_default())
    };
    let Some(files) = files else {
        return Some(format!(
            "{kind} {name} does not exist: create it in namespace {} with {}",
            handle.namespace(),
            needed.join(" and ")
        ));
    };
    let is_missing = |key: &&&str| files.get(**key).is_none_or(|it| it.trim().is_empty());
    let key = needed.iter().find(is_missing)?;
    Some(format!("{kind} {name} lacks the key {key}: add it"))
}
