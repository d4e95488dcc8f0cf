//! What a manifest says about its archive and its restore, as broker keys, and the manifest that the archive keeps.
//!
//! **Invariant:** pods and processes of this host get the same keys, from here alone. Where the files are is added by
//! whoever places them. Neither the keys nor the kept manifest hold a secret.

use super::ha_keys::Key;
use k8s_openapi::api::core::v1::EnvVar;
use k8s_openapi::jiff::Timestamp;
use rmq_operator_api::{
    ArchiveSpec, BucketRef, PodTemplate, Promotion, RestoreFromSpec, RocketMQCluster,
    write_manifest,
};
use rmq_protocol::header::MANIFEST_GROUPS_PREFIX;
use std::collections::{BTreeMap, BTreeSet};

/// The keys of [`archive`] that a running broker takes.
pub const LIVE: [&str; 2] = ["archiveIntervalMillis", "archiveRecoveryWindowMillis"];
/// The live key for topics without a retention of their own.
pub const RETENTION: &str = "archiveRetentionMillis";
/// The live key that lists the URLs of archives which were given up.
pub const GIVE_UP: &str = "archiveGiveUp";
/// The key that says what a restoring broker does.
pub const RESTORE_MODE: &str = "restoreMode";
/// The mode of a broker that never restores, and reads older messages from the source.
pub const COMPLETED: &str = "Completed";
/// The keys that say how the source of a restore is reached.
const SOURCE: [&str; 6] = [
    "restoreUrl",
    "restoreEndpoint",
    "restoreRegion",
    "restoreVirtualHosted",
    "restoreCaFile",
    "restoreCredentialsDir",
];

/// Where a broker finds what it needs to reach a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketFiles {
    /// The folder with the credentials; without one, the broker reads its environment.
    pub credentials: Option<String>,
    /// The file with the CAs.
    pub ca: Option<String>,
}

/// An id of the form `20300131T090000Z-1a2b3c4d`, which sorts by the time of creation.
#[must_use]
pub fn incarnation(created_millis: i64, random: u32) -> String {
    let time = Timestamp::from_millisecond(created_millis).unwrap_or(Timestamp::UNIX_EPOCH);
    format!("{}-{random:08x}", time.strftime("%Y%m%dT%H%M%SZ"))
}

/// The keys of every broker of a cluster that archives under `incarnation`.
#[must_use]
pub fn archive(spec: &ArchiveSpec, incarnation: &str, files: &BucketFiles) -> Vec<Key> {
    let names = [
        "archiveUrl",
        "archiveEndpoint",
        "archiveRegion",
        "archiveVirtualHosted",
        "archiveCaFile",
        "archiveCredentialsDir",
    ];
    let millis = |time: std::time::Duration| Some(time.as_millis().to_string());
    let own = [
        ("archiveIncarnation", Some(incarnation.to_owned())),
        ("archiveEncryption", spec.encryption.clone()),
        ("archiveKmsKeyId", spec.kms_key_id.clone()),
        (LIVE[0], millis(spec.interval.get())),
        (LIVE[1], millis(spec.recovery_window.get())),
        (
            RETENTION,
            (spec.retention.as_ref()).and_then(|it| millis(it.get())),
        ),
    ];
    given(names, spec.bucket(), files, own)
}

/// The keys of member `ordinal` of a group that is not restored yet. The first member restores, and the others
/// copy from it.
#[must_use]
pub fn restore(
    spec: &RestoreFromSpec,
    promotion: Option<Promotion>,
    ordinal: i32,
    files: &BucketFiles,
) -> Vec<Key> {
    let mode = match promotion {
        _ if ordinal > 0 => "Wait",
        Some(Promotion::Planned) => "Promote",
        Some(Promotion::Forced) => "ForcePromote",
        None if spec.standby => "Standby",
        None => "Restore",
    };
    let time = spec.time.clone().filter(|_| promotion.is_none());
    let own = [
        (RESTORE_MODE, Some(mode.to_owned())),
        ("restoreIncarnation", spec.incarnation.clone()),
        ("restoreTime", time),
        ("restoreAcceptGaps", flag(spec.accept_gaps)),
    ];
    given(SOURCE, spec.bucket(), files, own)
}

/// The keys of every member of a restored group, while it copies what it retains from the source into its own archive.
#[must_use]
pub fn restored(spec: &RestoreFromSpec, files: &BucketFiles) -> Vec<Key> {
    let mode = (RESTORE_MODE, Some(COMPLETED.to_owned()));
    let gaps = ("restoreAcceptGaps", flag(spec.accept_gaps));
    given(SOURCE, spec.bucket(), files, [mode, gaps])
}

fn flag(is_set: bool) -> Option<String> {
    is_set.then(|| true.to_string())
}

fn given(
    names: [&'static str; 6],
    bucket: BucketRef<'_>,
    files: &BucketFiles,
    own: impl IntoIterator<Item = (&'static str, Option<String>)>,
) -> Vec<Key> {
    let values = [
        Some(bucket.url.to_owned()),
        bucket.endpoint.map(str::to_owned),
        bucket.region.map(str::to_owned),
        flag(bucket.virtual_hosted),
        files.ca.clone(),
        files.credentials.clone(),
    ];
    let all = names.into_iter().zip(values).chain(own);
    all.filter_map(|(key, value)| Some((key, value?))).collect()
}

/// The YAML from which the cluster can be made again, in any namespace. It has the name and the spec, without
/// `restoreFrom` and `migrateFrom`, and without the keys and variables that look like secrets. Its last line
/// names the groups of the spec and those that are still `running`, which a restore to this moment needs.
pub fn manifest(cluster: &RocketMQCluster, running: &[String]) -> Result<String, String> {
    let mut spec = crate::spec::config_files::merged(cluster).spec.clone();
    // Written out, so that the object may get another name.
    spec.cluster_name = Some(cluster.cluster_name().to_owned());
    (spec.restore_from, spec.migrate_from, spec.config_files) = (None, None, None);
    (spec.operation.paused, spec.operation.hibernated) = (false, false);
    let clean = |config: &mut BTreeMap<String, String>| {
        config.retain(|key, value| !is_secret(key) && !is_secret(value));
    };
    clean(&mut spec.name_server.config);
    clean(&mut spec.brokers.config);
    for group in &mut spec.brokers.group_overrides {
        clean(&mut group.config);
    }
    let templates = [
        Some(&mut spec.name_server.pod_template),
        Some(&mut spec.brokers.pod_template),
        spec.controller.as_mut().map(|it| &mut it.pod_template),
        spec.proxy.as_mut().map(|it| &mut it.pod_template),
        spec.console.as_mut().map(|it| &mut it.pod_template),
        spec.dashboard.as_mut().map(|it| &mut it.pod_template),
    ];
    for template in templates.into_iter().flatten().flatten() {
        drop_secret_variables(template);
    }
    let name = cluster.metadata.name.as_deref().unwrap_or_default();
    let wanted = (0..spec.brokers.groups).map(|index| spec.brokers.broker_name(index));
    let groups: BTreeSet<_> = wanted.chain(running.iter().cloned()).collect();
    let groups = Vec::from_iter(groups).join(" ");
    let text =
        write_manifest(&RocketMQCluster::new(name, spec)).map_err(|error| error.to_string())?;
    let end = if text.ends_with('\n') { "" } else { "\n" };
    Ok(format!("{text}{end}{MANIFEST_GROUPS_PREFIX}{groups}\n"))
}

/// References to Secrets stay.
fn drop_secret_variables(template: &mut PodTemplate) {
    let is_harmless = |variable: &EnvVar| {
        let is_key = variable.name.to_ascii_lowercase().ends_with("key");
        variable.value.as_ref().is_none_or(|value| {
            // A proxy's URL may hold a password.
            let has_user = value.contains("://") && value.contains('@');
            !(is_key || has_user || is_secret(&variable.name) || is_secret(value))
        })
    };
    template.env.retain(is_harmless);
    let containers = template.init_containers.iter_mut();
    for container in containers.chain(&mut template.sidecars) {
        if let Some(env) = &mut container.env {
            env.retain(is_harmless);
        }
    }
}

fn is_secret(text: &str) -> bool {
    const WORDS: [&str; 7] = [
        "password",
        "secret",
        "token",
        "credentials",
        "authenticationuser",
        "exporterheader",
        "socksproxy",
    ];
    let text = text.to_ascii_lowercase();
    WORDS.iter().any(|word| text.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::{owned_broker_key, parse_manifest};

    fn cluster(spec: &str) -> RocketMQCluster {
        let text = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\n\
             metadata: {{name: shop, namespace: mq, uid: u1, annotations: {{a: hunter2}}}}\n\
             spec: {{version: 0.1.0, {spec}}}\n"
        );
        parse_manifest(&text).unwrap()
    }

    #[test]
    fn an_archive_gives_keys_that_no_user_may_set_and_times_in_milliseconds() {
        let spec = "archive: {url: 's3://a/b', endpoint: 'https://e', region: r, virtualHosted: true, \
                    encryption: 'aws:kms', kmsKeyId: k, recoveryWindow: 2d}";
        let files = BucketFiles {
            credentials: Some("/c".to_owned()),
            ca: Some("/ca.crt".to_owned()),
        };
        let id = incarnation(1_896_080_400_000, 0x1a2b);
        let keys = BTreeMap::from_iter(archive(&cluster(spec).spec.archive.unwrap(), &id, &files));
        assert_eq!(keys.len(), 11);
        assert!((keys.keys()).all(|key| owned_broker_key(key) == Some("spec.archive")));
        assert_eq!(keys["archiveIncarnation"], "20300131T090000Z-00001a2b");
        assert_eq!(LIVE.map(|key| keys[key].as_str()), ["30000", "172800000"]);
        assert_eq!(keys["archiveCaFile"], "/ca.crt");
    }

    #[test]
    fn the_first_member_restores_and_a_promotion_overrides_the_manifest() {
        let mode = |standby, promotion, ordinal| {
            let spec = RestoreFromSpec {
                standby,
                ..RestoreFromSpec::default()
            };
            let keys = restore(&spec, promotion, ordinal, &BucketFiles::default());
            BTreeMap::from_iter(keys)[RESTORE_MODE].clone()
        };
        assert_eq!(mode(false, None, 0), "Restore");
        assert_eq!(mode(true, None, 0), "Standby");
        assert_eq!(mode(true, Some(Promotion::Planned), 0), "Promote");
        assert_eq!(mode(false, Some(Promotion::Forced), 0), "ForcePromote");
        assert_eq!(mode(true, Some(Promotion::Forced), 1), "Wait");
    }

    #[test]
    fn the_kept_manifest_reads_back_without_secrets_or_its_own_source() {
        let text = manifest(
            &cluster(
                "archive: {url: 's3://a', credentialsSecret: keys}, restoreFrom: {url: 's3://b'}, \
             configFiles: {broker.conf: \"fileReservedTime=1\\ninitAuthenticationUser=hunter2\"}, \
             brokers: {groups: 3, podTemplate: {env: [{name: TZ, value: UTC}, \
               {name: AZURE_STORAGE_ACCOUNT_KEY, value: hunter2}, \
               {name: HTTPS_PROXY, value: 'http://a:hunter2@b'}, \
               {name: AWS_SECRET_ACCESS_KEY, valueFrom: {secretKeyRef: {name: a, key: b}}}]}}",
            ),
            &["broker-3".to_owned()],
        )
        .unwrap();
        assert!(
            text.ends_with(": broker-0 broker-1 broker-2 broker-3\n"),
            "{text}"
        );
        assert!(!text.contains("hunter2"), "{text}");
        let kept = parse_manifest(&text).unwrap();
        assert_eq!((kept.metadata.namespace, kept.metadata.uid), (None, None));
        assert_eq!(kept.spec.cluster_name.as_deref(), Some("shop"));
        assert!(kept.spec.archive.is_some() && kept.spec.restore_from.is_none());
        assert_eq!(kept.spec.brokers.config["fileReservedTime"], "1");
        assert_eq!(kept.spec.brokers.pod_template.unwrap().env.len(), 2);
    }
}
