//! Pins the pod templates of manifests that are already in use, configuration hashes included.
//!
//! **Invariant:** upgrading the operator restarts no pod. Kubernetes derives a revision from the whole template, so
//! a new feature may change it only for manifests that ask for the feature. `RMQ_GOLDEN=write` does not rewrite the
//! pins: change one only together with a note in docs/upgrading.md.

use super::object::hash;
use super::owners::OwnersFile;
use super::{Build, GroupFacts, KeyClass, KeyTable, Site};
use crate::security::stage;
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

/// The broker's key table is in another crate, so every key counts as one that needs a restart.
fn strict_site(cluster: &RocketMQCluster) -> Site {
    let mut site = super::tests::site();
    let keys = Build {
        cluster,
        site: &site,
    }
    .broker_keys(0, 0)
    .into_keys();
    let keys = keys.filter(|key| !NEW_LIVE_KEYS.contains(&key.as_str()));
    let classes = keys.map(|key| (key, KeyClass::Restart)).collect();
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
