//! What an archive and a restore add to the brokers' files and pods.
//!
//! **Invariant:** without either, nothing is added. The end of a restore takes its keys out of the files and leaves
//! the template as it is, so it restarts no pod. A Secret that is missing keeps no pod from starting.

use super::Build;
use super::object::hash;
use super::pod::{attach, secret_volume};
use crate::spec::archive_keys::{self, BucketFiles};
use crate::spec::ha_keys::Key;
use k8s_openapi::api::core::v1::{ConfigMapVolumeSource, KeyToPath, PodSpec, Volume};
use kube::ResourceExt as _;
use rmq_operator_api::keys::ANNOTATION_GIVE_UP_ARCHIVE;
use rmq_operator_api::{
    BucketRef, CaBundleRef, ClusterRestoreStatus, ExtraVolume, Field, GroupRestoreStatus, Problem,
    Promotion, Reason, RestoreFromSpec, RocketMQCluster,
};
use rmq_protocol::java_properties;
use std::path::Path;

pub(super) const CA_FILE: &str = "ca.crt";

/// The id under which a cluster archives. An object that is created again has another one.
pub(crate) fn incarnation(cluster: &RocketMQCluster) -> String {
    let created = cluster.metadata.creation_timestamp.as_ref();
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let millis = created.map_or(0, |time| time.0.as_millisecond());
    archive_keys::incarnation(millis, hash(uid.as_bytes()) as u32)
}

/// What a restoring broker reads at its start, as a hash.
pub(crate) fn restore_revision(spec: &RestoreFromSpec, promotion: Option<Promotion>) -> String {
    let keys = archive_keys::restore(spec, promotion, 0, &files(spec.bucket()));
    let text = java_properties::write(keys);
    format!("{:016x}", hash(text.as_bytes()))
}

/// What is known of the restore of a cluster.
pub(crate) fn restore_record(cluster: &RocketMQCluster) -> Option<&ClusterRestoreStatus> {
    cluster.status.as_ref()?.restore.as_deref()
}

impl<'a> Build<'a> {
    /// The entry of group `index` in [`restore_record`].
    pub(crate) fn restored_group(&self, index: i32) -> Option<&'a GroupRestoreStatus> {
        restore_record(self.cluster)?.group(&self.names().broker_name(index))
    }

    pub(super) fn archive_keys(&self) -> Vec<Key> {
        let spec = self.cluster.spec.archive.as_deref();
        let mut keys = spec.map_or_else(Vec::new, |spec| {
            archive_keys::archive(spec, &incarnation(self.cluster), &files(spec.bucket()))
        });
        let annotated = self.cluster.annotations().get(ANNOTATION_GIVE_UP_ARCHIVE);
        let confirmed = self
            .cluster
            .status
            .iter()
            .flat_map(|status| &status.given_up_archives);
        let given_up: Vec<_> = annotated.into_iter().chain(confirmed).cloned().collect();
        if !given_up.is_empty() {
            keys.push((archive_keys::GIVE_UP, given_up.join(",")));
        }
        keys
    }

    /// Whether brokers keep the credentials, the CAs and the folder with which the pod `before` reached `url`.
    pub(crate) fn keeps_access(&self, url: &str, before: &PodSpec) -> bool {
        let spec = &self.cluster.spec;
        let Some(bucket) = spec.archive.as_ref().map(|it| it.bucket()) else {
            return false;
        };
        if let Some(folder) = url.strip_prefix("file://") {
            let mut volumes = spec.brokers.pod_template.iter().flat_map(|it| &it.volumes);
            return volumes.any(|volume| holds(volume, folder, false));
        }
        let mut after = PodSpec::default();
        mount(bucket, &mut after);
        ["credentials", "ca"].into_iter().all(|what| {
            let name = volume_name(bucket, what);
            source(before, &name).is_none_or(|old| source(&after, &name) == Some(old))
        })
    }

    /// Once the group is restored, at most the way to the source: a member that loses its volume must not return to the old time.
    pub(super) fn restore_keys(&self, index: i32, ordinal: i32) -> Vec<Key> {
        let group = self.restored_group(index);
        let (Some(spec), Some(record), Some(None)) = (
            self.cluster.spec.restore_from.as_deref(),
            restore_record(self.cluster),
            group.map(|group| &group.completed_at),
        ) else {
            return group.and_then(|_| self.source_keys()).unwrap_or_default();
        };
        let pinned = RestoreFromSpec {
            incarnation: (spec.incarnation.clone()).or_else(|| record.incarnation.clone()),
            ..spec.clone()
        };
        archive_keys::restore(&pinned, record.promotion, ordinal, &files(spec.bucket()))
    }

    fn source_keys(&self) -> Option<Vec<Key>> {
        let spec = self.cluster.spec.restore_from.as_deref()?;
        let archive = self.cluster.status.as_ref()?.archive.as_deref()?;
        let is_needed = archive.source_may_be_deleted == Some(false);
        is_needed.then(|| archive_keys::restored(spec, &files(spec.bucket())))
    }

    /// Mounts the credentials and CAs of the stores that group `index` uses.
    pub(super) fn add_buckets(&self, index: i32, pod: &mut PodSpec) {
        let spec = &self.cluster.spec;
        if let Some(archive) = &spec.archive {
            mount(archive.bucket(), pod);
        }
        if let (Some(source), Some(_)) = (&spec.restore_from, self.restored_group(index)) {
            mount(source.bucket(), pod);
        }
    }

    /// The `file://` URLs that lead to no lasting volume of the brokers.
    pub(crate) fn unmounted_folders(&self) -> Vec<Problem> {
        let spec = &self.cluster.spec;
        let is_over = restore_record(self.cluster).is_some_and(ClusterRestoreStatus::is_completed);
        let source = spec.restore_from.as_ref().filter(|_| !is_over);
        let buckets = [
            spec.archive.as_ref().map(|it| (it.bucket(), true)),
            source.map(|it| (it.bucket(), false)),
        ];
        let is_unmounted = |(bucket, writes): &(BucketRef<'_>, bool)| {
            bucket.folder().is_some_and(|folder| {
                let templates = spec.brokers.pod_template.iter();
                let mut volumes = templates.flat_map(|template| &template.volumes);
                !volumes.any(|volume| holds(volume, folder, *writes))
            })
        };
        let unmounted = buckets.into_iter().flatten().filter(is_unmounted);
        let problem = |(bucket, _): (BucketRef<'_>, bool)| Problem {
            field: Field::Spec(format!("{}.url", bucket.section)),
            reason: Reason::Rule {
                says: "on Kubernetes, a file:// URL must lie in a persistentVolumeClaim or hostPath of \
                       brokers.podTemplate.volumes, with readOnly: false for an archive: add one, or use a bucket",
            },
        };
        unmounted.map(problem).collect()
    }
}

/// The Secret or the ConfigMap behind a pod's volume.
fn source<'a>(pod: &'a PodSpec, volume: &str) -> Option<&'a String> {
    let volume = pod.volumes.iter().flatten().find(|it| it.name == volume)?;
    let secret = volume
        .secret
        .as_ref()
        .and_then(|it| it.secret_name.as_ref());
    secret.or(volume.config_map.as_ref().map(|it| &it.name))
}

fn holds(volume: &ExtraVolume, folder: &str, writes: bool) -> bool {
    let lasts = volume.persistent_volume_claim.is_some() || volume.host_path.is_some();
    lasts && !(writes && volume.read_only) && Path::new(folder).starts_with(&volume.mount_path)
}

fn volume_name(bucket: BucketRef<'_>, what: &str) -> String {
    format!("rocketmq-{}-{what}", bucket.section.to_ascii_lowercase())
}

fn folder(volume: &str) -> String {
    format!("/etc/{volume}")
}

fn files(bucket: BucketRef<'_>) -> BucketFiles {
    let at = |what| folder(&volume_name(bucket, what));
    BucketFiles {
        credentials: bucket.credentials_secret.map(|_| at("credentials")),
        ca: bucket.ca_bundle.map(|_| format!("{}/{CA_FILE}", at("ca"))),
    }
}

fn mount(bucket: BucketRef<'_>, pod: &mut PodSpec) {
    let credentials = bucket.credentials_secret;
    let volumes = [
        credentials.map(|name| optional_secret(volume_name(bucket, "credentials"), name, None)),
        (bucket.ca_bundle).map(|ca| ca_volume(volume_name(bucket, "ca"), ca)),
    ];
    for volume in volumes.into_iter().flatten() {
        let at = folder(&volume.name);
        attach(pod, volume, &at, &[]);
    }
}

pub(super) fn optional_secret(name: String, secret: &str, items: Option<Vec<KeyToPath>>) -> Volume {
    let mut volume = secret_volume(name, secret.to_owned());
    if let Some(source) = &mut volume.secret {
        (source.optional, source.items) = (Some(true), items);
    }
    volume
}

pub(super) fn ca_volume(name: String, ca: &CaBundleRef) -> Volume {
    let items = Some(vec![KeyToPath {
        key: ca.key.clone(),
        path: CA_FILE.to_owned(),
        mode: None,
    }]);
    if let Some(secret) = &ca.secret {
        return optional_secret(name, secret, items);
    }
    Volume {
        name,
        config_map: Some(ConfigMapVolumeSource {
            name: ca.config_map.clone().unwrap_or_default(),
            items,
            optional: Some(true),
            default_mode: None,
        }),
        ..Volume::default()
    }
}
