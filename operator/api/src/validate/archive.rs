//! Rules of `archive` and `restoreFrom`.
//!
//! **Invariant:** what a broker would refuse at its start is refused here, and no problem repeats a URL or an
//! endpoint, which may hold a credential by mistake.

use super::Findings;
use crate::cluster::RocketMQCluster;
use crate::cluster::archive::{ArchiveSpec, BucketRef, RestoreFromSpec};
use crate::problem::{Field, Reason};
use crate::rules;
use k8s_openapi::jiff::Timestamp;
use std::time::Duration;

const ONLY_S3: &str = "applies only to an s3:// URL; other stores take it from the bucket";
const FOLDER_NAME: &str = "names a folder of the archive: use letters, digits, '-', '_' and '.', and do not begin with '.'";

pub(super) fn check(cluster: &RocketMQCluster, found: &mut Findings) {
    let spec = &cluster.spec;
    if let Some(spec) = &spec.archive {
        archive(spec, found);
    }
    if let Some(spec) = &spec.restore_from {
        restore(spec, cluster.cluster_name(), found);
    }
    let is_used = spec.archive.is_some() || spec.restore_from.is_some();
    if is_used && !spec.cluster_name.as_deref().is_none_or(is_folder_name) {
        found.rule("clusterName", FOLDER_NAME);
    }
}

fn archive(spec: &ArchiveSpec, found: &mut Findings) {
    bucket(spec.bucket(), found);
    let encryption = spec.encryption.as_deref();
    if encryption.is_some() && !spec.url.starts_with("s3://") {
        found.rule("archive.encryption", ONLY_S3);
    } else if !matches!(
        encryption,
        None | Some("AES256" | "aws:kms" | "aws:kms:dsse")
    ) {
        found.rule(
            "archive.encryption",
            "must be AES256, aws:kms or aws:kms:dsse",
        );
    }
    let uses_kms = encryption.is_some_and(|it| it.starts_with("aws:kms"));
    if (spec.kms_key_id.as_deref()).is_some_and(|key| !uses_kms || !is_plain(key)) {
        let says = "must be a key's ID or ARN, and needs encryption: aws:kms or aws:kms:dsse";
        found.rule("archive.kmsKeyId", says);
    }
    if !(Duration::from_millis(100)..=Duration::from_hours(1)).contains(&spec.interval.get()) {
        found.rule("archive.interval", rules::ARCHIVE_INTERVAL);
    }
    let bounds = Duration::from_secs(1)..=Duration::from_hours(36_500 * 24);
    if !bounds.contains(&spec.recovery_window.get()) {
        found.rule("archive.recoveryWindow", "must be from 1s to 36500d");
    }
    if (spec.retention.as_ref()).is_some_and(|it| !bounds.contains(&it.get())) {
        found.rule("archive.retention", "must be from 1s to 36500d");
    }
}

fn restore(spec: &RestoreFromSpec, own_name: &str, found: &mut Findings) {
    bucket(spec.bucket(), found);
    if let Some(source) = spec.cluster.as_deref().filter(|name| *name != own_name) {
        let says = format!(
            "a restore keeps the source's cluster name, because system topics contain it: set \
             spec.clusterName to {}",
            source.escape_debug()
        );
        let field = Field::Spec("restoreFrom.cluster".to_owned());
        found.add(field, Reason::Program { says });
    }
    if !spec.incarnation.as_deref().is_none_or(is_folder_name) {
        found.rule("restoreFrom.incarnation", FOLDER_NAME);
    }
    match &spec.time {
        Some(_) if spec.standby => found.rule("restoreFrom.time", rules::STANDBY_HAS_NO_TIME),
        Some(time) if time.parse::<Timestamp>().is_err() => found.rule(
            "restoreFrom.time",
            "must be a time with its zone, such as 2030-01-31T09:00:00Z",
        ),
        _ => {}
    }
}

fn bucket(bucket: BucketRef<'_>, found: &mut Findings) {
    let mut rule = |field: &str, says| found.rule(format!("{}.{field}", bucket.section), says);
    if !is_url(bucket.url) {
        return rule("url", rules::ARCHIVE_URL);
    }
    let is_s3 = bucket.url.starts_with("s3://");
    for (field, is_given) in [
        ("endpoint", bucket.endpoint.is_some()),
        ("caBundle", bucket.ca_bundle.is_some()),
        ("credentialsSecret", bucket.credentials_secret.is_some()),
    ] {
        if is_given && bucket.folder().is_some() {
            rule(field, "has no meaning for a file:// URL: remove it");
        }
    }
    if !bucket.endpoint.is_none_or(is_endpoint) {
        let says = "must be like https://HOST:PORT, without credentials or a query";
        rule("endpoint", says);
    }
    let is_region =
        |text: &str| (text.chars()).all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if bucket.region.is_some() && !is_s3 {
        rule("region", ONLY_S3);
    } else if !bucket.region.is_none_or(is_region) {
        rule("region", "may hold only letters, digits, '-' and '_'");
    }
    if bucket.virtual_hosted && !is_s3 {
        rule("virtualHosted", ONLY_S3);
    }
    if (bucket.ca_bundle).is_some_and(|ca| ca.secret.is_some() == ca.config_map.is_some()) {
        rule("caBundle", rules::ONE_CA_SOURCE);
    }
}

fn is_url(url: &str) -> bool {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
    let has_place = match scheme {
        "s3" | "gs" | "az" => is_folder_name(bucket) && !path.contains(['?', '#']),
        "file" => bucket.is_empty() && path.contains(|c: char| c != '/'),
        _ => false,
    };
    has_place
        && !path.contains(char::is_control)
        && !path.split('/').any(|part| matches!(part, "." | ".."))
}

fn is_endpoint(text: &str) -> bool {
    let (scheme, host) = text.split_once("://").unwrap_or_default();
    matches!(scheme, "http" | "https") && !host.starts_with(['/', ':']) && is_plain(host)
}

fn is_plain(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_graphic() && !"@?#\"<>\\^`{|}".contains(c);
    !text.is_empty() && text.chars().all(is_allowed)
}

fn is_folder_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    !name.is_empty() && !name.starts_with('.') && name.chars().all(is_allowed)
}

#[cfg(test)]
mod tests {
    fn problems(spec: &str) -> Vec<String> {
        let text = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: shop}}\n\
             spec: {{version: 0.1.0, {spec}}}\n"
        );
        let found = crate::validate(&crate::parse_manifest(&text).unwrap());
        found.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn every_kind_of_store_is_accepted() {
        for spec in [
            "archive: {url: 's3://a/b/', endpoint: 'https://minio:9000', region: eu-1, \
             caBundle: {secret: ca}, encryption: 'aws:kms', kmsKeyId: 'arn:aws:kms:a/b'}",
            "archive: {url: 'gs://a', interval: 1s, recoveryWindow: 30d}",
            "archive: {url: 'file:///my archive'}, brokers: {config: {archiveWhenFull: RefuseSends}}",
            "restoreFrom: {url: 'az://a/b', cluster: shop, time: '2030-01-31T09:00:00.5+01:00'}",
            "clusterName: orders, restoreFrom: {url: 's3://a', cluster: orders, standby: true}",
        ] {
            assert_eq!(problems(spec), [""; 0], "{spec}");
        }
    }

    #[test]
    fn each_mistake_is_named_at_its_field_and_no_credential_is_repeated() {
        for (section, fields, field) in [
            ("archive", "url: 's3://key:hunter2@a/b'", "url"),
            ("archive", "url: 'az://a/b?sig=hunter2'", "url"),
            ("archive", "url: 'https://hunter2/b'", "url"),
            ("archive", "url: 'file://hunter2/b'", "url"),
            ("restoreFrom", "url: 's3://a/../b'", "url"),
            (
                "archive",
                "url: 's3://a', endpoint: 'minio:9000'",
                "endpoint",
            ),
            (
                "archive",
                "url: 's3://a', endpoint: 'http://a:hunter2@b'",
                "endpoint",
            ),
            (
                "archive",
                "url: 'file:///a', credentialsSecret: b",
                "credentialsSecret",
            ),
            ("archive", "url: 'gs://a', region: b", "region"),
            ("archive", "url: 'gs://a', encryption: AES256", "encryption"),
            ("archive", "url: 's3://a', kmsKeyId: b", "kmsKeyId"),
            ("archive", "url: 's3://a', caBundle: {key: b}", "caBundle"),
            ("archive", "url: 's3://a', interval: 2h", "interval"),
            (
                "archive",
                "url: 's3://a', recoveryWindow: 0d",
                "recoveryWindow",
            ),
            (
                "restoreFrom",
                "url: 's3://a', incarnation: a/b",
                "incarnation",
            ),
            (
                "restoreFrom",
                "url: 's3://a', time: '2030-01-31 09:00'",
                "time",
            ),
            (
                "restoreFrom",
                "url: 's3://a', standby: true, time: '2030-01-31T09:00:00Z'",
                "time",
            ),
        ] {
            let found = problems(&format!("{section}: {{{fields}}}"));
            assert_eq!(found.len(), 1, "{fields}: {found:?}");
            let is_there = found[0].starts_with(&format!("spec.{section}.{field}: "));
            assert!(is_there && !found[0].contains("hunter2"), "{found:?}");
        }
    }

    #[test]
    fn a_restore_under_another_cluster_name_is_refused_with_the_field_to_set() {
        let found = problems("restoreFrom: {url: 's3://a', cluster: orders}");
        assert!(found[0].ends_with("set spec.clusterName to orders"));
        let found = problems("clusterName: 'a%b', archive: {url: 's3://a'}");
        assert!(found[0].starts_with("spec.clusterName: names a folder"));
    }

    #[test]
    fn keys_that_have_a_field_are_not_taken_from_the_broker_configuration() {
        let found = problems("brokers: {config: {archiveUrl: 's3://a', restoreMode: Promote}}");
        assert!(found[0].contains("is set by spec.archive"), "{found:?}");
        assert!(found[1].contains("is set by spec.restoreFrom"), "{found:?}");
    }
}
