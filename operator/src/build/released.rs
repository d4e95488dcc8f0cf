//! Pins the pod templates that the last release gives these manifests, configuration hashes included.
//!
//! **Invariant:** upgrading the operator restarts no pod. Kubernetes derives a revision from the whole template, so
//! a new feature may change it only for manifests that ask for the feature. `cargo xtask generate` does not rewrite the
//! pins: change one only together with a note in CHANGELOG.md.

use super::object::hash;
use super::owners::OwnersFile;
use super::{Build, GroupFacts, KeyClass, KeyTable, Site};
use crate::security::stage;
use crate::spec::ha_keys::{HOLDERS, MIN_IN_SYNC};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use rmq_operator_api::{RocketMQCluster, parse_manifest};
use std::collections::BTreeMap;
use std::path::Path;

/// Keys that the operator has written for every broker since the pins were made, and that need no restart.
const NEW_LIVE_KEYS: &[&str] = &[];

fn read(file: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/build/golden/released");
    std::fs::read_to_string(folder.join(file)).expect("the file is checked in")
}

/// The broker's key table is in another crate, so every key counts as one that needs a restart, but for those that did
/// when the pins were made and no longer do.
fn strict_site(cluster: &RocketMQCluster) -> Site {
    let mut site = super::tests::site();
    let keys = Build {
        cluster,
        site: &site,
    }
    .broker_keys(0, 0)
    .into_keys();
    let keys = keys.filter(|key| !NEW_LIVE_KEYS.contains(&key.as_str()));
    let class = |key: &str| match key {
        HOLDERS | MIN_IN_SYNC => KeyClass::Live,
        _ => KeyClass::Restart,
    };
    let classes = keys.map(|key| (key.clone(), class(&key))).collect();
    site.keys = KeyTable::new(classes, BTreeMap::new(), BTreeMap::new());
    site
}

/// With `is_secured`, the cluster has reached the last stage of its security, as a new one does at once.
fn revisions(manifest: &str, is_secured: bool) -> Vec<String> {
    let mut cluster = parse_manifest(&read(&format!("{manifest}.yaml"))).expect("it still parses");
    if is_secured {
        let status = cluster.status.get_or_insert_default();
        status.security.get_or_insert_default().stage = stage::target(&cluster.spec, true);
    }
    cluster.metadata.namespace = Some("mq".to_owned());
    let (site, owner) = (strict_site(&cluster), OwnerReference::default());
    let build = Build {
        cluster: &cluster,
        site: &site,
    };
    let mut objects = build.shared_objects(&owner, &BTreeMap::new());
    objects.extend(build.name_server_objects(&owner));
    objects.extend(build.controller_objects(&owner));
    objects.extend(build.proxy_objects(&owner));
    objects.extend(build.console_objects(&owner, OwnersFile::default));
    for index in 0..cluster.spec.brokers.groups {
        objects.extend(build.group_workload(index, &owner, &GroupFacts::default()));
    }
    let lines = objects.iter_mut().filter_map(|object| {
        let template = object.value.pointer_mut("/spec/template")?;
        template.sort_all_objects();
        let revision = hash(template.to_string().as_bytes());
        Some(format!("{manifest} {} {revision:016x}\n", object.name))
    });
    lines.collect()
}

#[test]
fn an_operator_upgrade_changes_no_pod_template() {
    let manifests = ["minimal", "plain", "replicas", "balanced", "full"];
    let now: String = manifests
        .map(|name| revisions(name, false))
        .concat()
        .concat();
    assert!(
        now == read("revisions.txt"),
        "this change would restart running pods; compare golden/released/revisions.txt with:\n{now}"
    );
}

#[test]
fn an_operator_upgrade_changes_no_pod_template_of_a_cluster_with_tls() {
    let manifests = ["minimal", "replicas", "secured"];
    let now: String = manifests
        .map(|name| revisions(name, true))
        .concat()
        .concat();
    assert!(
        now == read("revisions-with-tls.txt"),
        "this change would restart running pods; compare golden/released/revisions-with-tls.txt with:\n{now}"
    );
}

#[test]
fn security_keys_from_a_java_file_restart_brokers_only_when_they_turn_something_on() {
    let hash = |key: &str, value: Option<&str>| {
        let mut cluster = parse_manifest(&read("minimal.yaml")).expect("it still parses");
        let key = value.map(|value| (key.to_owned(), value.to_owned()));
        cluster.spec.brokers.config.extend(key);
        let build = Build {
            cluster: &cluster,
            site: &strict_site(&cluster),
        };
        build.broker_hash(0, &GroupFacts::default())
    };
    for (key, value, restarts) in [
        ("authenticationEnabled", "true", true),
        ("authenticationEnabled", "false", false),
        ("tls.server.certPath", "/tls.crt", false),
        ("tls.test.mode.enable", "true", false),
        ("innerClientAuthenticationCredentials", "{}", false),
        ("migrateAuthFromV1Enabled", "true", false),
    ] {
        assert_eq!(hash(key, Some(value)) != hash(key, None), restarts, "{key}");
    }
}

/// The hash of the brokers of `replicas.yaml` with this size and minimum, if their pods have `running`.
fn hash_with(replicas: i32, min_in_sync: i32, running: Option<&String>) -> String {
    let mut cluster = parse_manifest(&read("replicas.yaml")).expect("it still parses");
    cluster.spec.brokers.learners_per_group = 0;
    cluster.spec.brokers.replicas_per_group = replicas;
    cluster.spec.brokers.replication.min_in_sync = min_in_sync;
    let site = &strict_site(&cluster);
    let facts = GroupFacts {
        config_hashes: running.into_iter().cloned().collect(),
        ..GroupFacts::default()
    };
    Build {
        cluster: &cluster,
        site,
    }
    .broker_hash(0, &facts)
}

#[test]
fn another_minimum_keeps_the_hash_that_the_pods_have_and_another_majority_does_not() {
    let running = hash_with(2, 2, None);
    for (replicas, min_in_sync, stays) in [(2, 1, true), (2, 3, true), (0, 1, true), (4, 2, false)]
    {
        assert_ne!(hash_with(replicas, min_in_sync, None), running);
        assert_eq!(
            hash_with(replicas, min_in_sync, Some(&running)) == running,
            stays
        );
    }
}
