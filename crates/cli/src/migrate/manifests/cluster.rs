//! The `RocketMQCluster` for an old cluster: its names, size and settings.
//!
//! **Invariant:** only keys that applications or stored data depend on carry over. Java reports its defaults too,
//! and its tuning of threads and timeouts would be wrong here.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use rmq_operator_api::defaults::BROKER_NAME_PREFIX;
use serde_json::{Value, json};

use super::Draft;
use crate::migrate::{
    check::{Report, Route, has_namespace_conflict, names_of},
    keys::{Keys, carried, left_behind},
};

const GIB: u64 = 1 << 30;
const VOLUME_GIB_MIN: u64 = 20;

pub(super) fn add(
    draft: &mut Draft<'_>,
    report: &Report,
    has_accounts: bool,
) -> anyhow::Result<()> {
    let (inventory, wishes) = (draft.inventory, draft.wishes);
    let masters = || inventory.masters().map(|(_, master)| master);
    let old_servers = inventory
        .name_servers
        .iter()
        .map(|it| &it.address)
        .collect::<Vec<_>>();
    let has_access_control = masters().any(|it| it.is_on("aclEnable") || it.has_users());
    let mut spec = json!({"version": env!("CARGO_PKG_VERSION"), "brokers": brokers(draft, report)});
    spec["brokers"]["namePrefix"] = json!(unused_prefix(draft));
    if wishes.drain {
        if wishes.name == inventory.cluster {
            bail!("a cluster that runs beside the old one needs another name; pass --name");
        }
        spec["nameServer"] = json!({"externalRef": old_servers});
    } else {
        spec["clusterName"] = json!(inventory.cluster);
        spec["brokers"]["names"] = inventory.groups.iter().map(|it| json!(it.name)).collect();
        if let Some(name_server) = name_server(draft) {
            spec["nameServer"] = name_server;
        }
        if follows(draft, report)? {
            spec["migrateFrom"] = json!({"nameServers": old_servers});
            let secret = has_access_control.then(|| format!("{}-old-admin", wishes.name));
            if let Some(secret) = wishes.credentials_secret.clone().or(secret) {
                draft.notes.push(format!(
                    "create the Secret {secret}, with accessKey and secretKey of an administrator of the old cluster"
                ));
                spec["migrateFrom"]["credentialsSecret"] = json!(secret);
            }
        }
    }
    if has_access_control || has_accounts {
        spec["security"] = json!({"accessControl": "Enforced"});
        if spec.get("migrateFrom").is_some() {
            let note = "a group takes its users while it follows; wait until the User objects are Ready before you cut over";
            draft.notes.push(note.to_owned());
        }
        if !has_accounts && !masters().any(|it| it.is_on("authorizationEnabled")) {
            spec["security"]["authorization"] = json!(false);
        }
    }
    let note = "listeners, TLS, proxies, resources, the storage class and Java's tuning keys are not taken \
                over; if clients run outside Kubernetes, add one entry to spec.listeners for them";
    draft.notes.push(note.to_owned());
    draft.add("RocketMQCluster", &wishes.name, spec);
    Ok(())
}

/// Whether the groups follow the old masters. One object cannot mix that with another route.
fn follows(draft: &mut Draft<'_>, report: &Report) -> anyhow::Result<bool> {
    let mut others = Vec::from_iter(&report.groups);
    others.retain(|group| ![Route::Follow, Route::None].contains(&group.route));
    if others.is_empty() {
        return Ok(true);
    }
    if others.len() < report.groups.len() || others.iter().any(|it| it.route == Route::Drain) {
        bail!(
            "these groups cannot be followed: {}; see `rocketmq migrate check`, or pass --drain for a \
             cluster that runs beside the old one",
            names_of(others.iter().map(|group| &group.name))
        );
    }
    let note = "only static masters are followed, so there is no spec.migrateFrom and this cluster starts \
                empty. Brokers that take over a DLedger or controller-mode group run outside the operator, \
                with these names and keys; --drain prints a cluster that the operator can run";
    draft.notes.push(note.to_owned());
    Ok(false)
}

/// A prefix under which no new group gets the name of an old one that it does not replace.
fn unused_prefix(draft: &Draft<'_>) -> String {
    let is_taken = |prefix: &str| {
        let mut groups = draft.inventory.groups.iter().enumerate();
        groups.any(|(index, group)| {
            let number = group
                .name
                .strip_prefix(prefix)
                .and_then(|it| it.strip_prefix('-'));
            let number = number.and_then(|it| it.parse::<usize>().ok());
            number.is_some_and(|number| draft.wishes.drain || number != index)
        })
    };
    let (mut prefix, mut number) = (BROKER_NAME_PREFIX.to_owned(), 1);
    while is_taken(&prefix) {
        number += 1;
        prefix = format!("{BROKER_NAME_PREFIX}{number}");
    }
    prefix
}

fn brokers(draft: &mut Draft<'_>, report: &Report) -> Value {
    let inventory = draft.inventory;
    let masters = || inventory.masters().map(|(_, master)| master);
    let mut each: Vec<Keys> = masters().map(|it| carried(it, &mut draft.notes)).collect();
    let left: BTreeSet<&str> = masters().flat_map(left_behind).collect();
    if !left.is_empty() {
        let names = Vec::from_iter(left).join(", ");
        draft.notes.push(format!(
            "these changed settings do not carry over: {names}; see `rocketmq migrate check`"
        ));
    }
    let mut common = each.first().cloned().unwrap_or_default();
    common.retain(|key, value| each.iter().all(|keys| keys.get(key) == Some(value)));
    let mut overrides: BTreeMap<&Keys, Vec<usize>> = BTreeMap::new();
    for (index, keys) in each.iter_mut().enumerate() {
        keys.retain(|key, _| !common.contains_key(key));
        if !keys.is_empty() {
            overrides.entry(keys).or_default().push(index);
        }
    }
    if has_namespace_conflict(inventory) {
        common.insert("namespaceMode", "IGNORE".to_owned());
    }
    let files = masters().filter_map(|it| it.value("mappedFileSizeCommitLog").parse().ok());
    let log = report
        .groups
        .iter()
        .filter_map(|group| group.log_bytes)
        .max();
    let gib = volume_gib(log.unwrap_or(0), files.max().unwrap_or(GIB));
    let members = inventory
        .groups
        .iter()
        .map(|group| group.members.len())
        .max();
    let replicas = members.unwrap_or(1).saturating_sub(1).min(8);
    let mut brokers = json!({
        "groups": inventory.groups.len(),
        "replicasPerGroup": replicas,
        "storage": {"size": format!("{gib}Gi")},
        "config": common,
    });
    if masters().any(|it| it.value("flushDiskType") == "SYNC_FLUSH") {
        brokers["flush"] = json!("Sync");
    }
    if replicas > 0 && masters().any(|it| it.value("brokerRole") == "ASYNC_MASTER") {
        let note = "sends will wait for a replica, unlike those to an ASYNC_MASTER; \
                    spec.brokers.replication.ack: Async changes that";
        draft.notes.push(note.to_owned());
    }
    if !overrides.is_empty() {
        let overrides = overrides.iter();
        let overrides =
            overrides.map(|(config, groups)| json!({"groups": groups, "config": config}));
        brokers["groupOverrides"] = overrides.collect();
    }
    brokers
}

/// Twice the largest log leaves room for queues and index below the share at which files are deleted early. A log
/// takes whole files, and the next one is made ahead.
fn volume_gib(log_bytes: u64, file_bytes: u64) -> u64 {
    let bytes = log_bytes.saturating_add(file_bytes.saturating_mul(2));
    bytes.saturating_mul(2).div_ceil(GIB).max(VOLUME_GIB_MIN)
}

fn name_server(draft: &mut Draft<'_>) -> Option<Value> {
    let servers = &draft.inventory.name_servers;
    let is_on = |key: &str| {
        servers
            .iter()
            .any(|it| it.config.get(key).is_some_and(|it| it == "true"))
    };
    let has_entries = servers.iter().any(|server| !server.order.is_empty());
    let mut spec = Value::Null;
    if is_on("orderMessageEnable") {
        spec["config"] = json!({"orderMessageEnable": "true"});
    }
    if has_entries {
        // Without a volume, a NameServer forgets its entries with its pod.
        spec["storage"] = json!({"size": "1Gi"});
        let note = "copy the order configuration with `rocketmq migrate copy-kv` once the new NameServers run";
        draft.notes.push(note.to_owned());
    }
    draft.notes.extend(
        draft
            .inventory
            .unseen
            .iter()
            .map(|it| format!("could not read {it}")),
    );
    (!spec.is_null()).then_some(spec)
}
