//! Every rule a manifest must keep on its own, without the object it replaces.
//!
//! **Invariant:** all problems at once, in the order of the manifest; no problem stops the search.
//! What only a running part can know (unknown configuration keys, free ports) is not asked here.

mod archive;
mod change;
mod claims;
mod listeners;
mod migrate;
mod oidc;
mod oldest;
mod parts;
mod security;
mod unique;

use crate::cluster::brokers::BrokersSpec;
use crate::cluster::proxy::ProxySpec;
use crate::cluster::{ControllerSpec, NameServerSpec, RocketMQCluster};
use crate::defaults;
use crate::problem::{Field, Problem, Reason};
use rmq_types::ClusterName;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

pub use change::{is_downgrade, validate_change};
pub use oldest::{OLDEST_VERSION, image_version, is_too_old, too_old_problem};
pub use security::internal_tls_conflicts;

/// Everything that is wrong with `cluster`.
#[must_use]
pub fn validate(cluster: &RocketMQCluster) -> Vec<Problem> {
    let mut found = Findings::default();
    let spec = &cluster.spec;
    match cluster.metadata.name.as_deref() {
        None | Some("") => found.add(Field::Name, Reason::Missing),
        Some(name) => found.label(Field::Name, name, defaults::NAME_BYTES_MAX),
    }
    let name = cluster.metadata.name.as_deref().unwrap_or_default();
    if name.len() + spec.brokers.name_prefix.len() > defaults::NAMES_TOGETHER_BYTES_MAX {
        found.add(
            Field::Name,
            Reason::Rule {
                says: crate::rules::NAMES_TOGETHER,
            },
        );
    }
    if !is_version(&spec.version) {
        found.add(
            Field::Version,
            Reason::NotAVersion {
                text: spec.version.clone(),
            },
        );
    }
    if let Some(Err(error)) = spec.cluster_name.as_deref().map(ClusterName::check) {
        found.add(Field::ClusterName, error.into());
    }
    name_server(&spec.name_server, &mut found);
    brokers(&spec.brokers, &mut found);
    if let Some(spec) = &spec.controller {
        controller(spec, &mut found);
    }
    if let Some(spec) = &spec.proxy {
        proxy(spec, &mut found);
    }
    if let Some(console) = &spec.console {
        parts::console(console, &mut found);
        oidc::check(spec, &mut found);
    }
    if let Some(dashboard) = &spec.dashboard {
        parts::dashboard(dashboard, &mut found);
    }
    parts::listeners(&spec.listeners, &mut found);
    listeners::check(spec, &mut found);
    security::check(spec, &mut found);
    found.0.extend(crate::team_problems(cluster));
    archive::check(cluster, &mut found);
    migrate::check(spec, &mut found);
    unique::check(spec, &mut found);
    claims::check(spec, &mut found);
    parts::policies(spec, &mut found);
    found.0
}

fn proxy(proxy: &ProxySpec, found: &mut Findings) {
    found.range(
        Field::ProxyReplicas,
        proxy.replicas,
        defaults::PROXY_REPLICAS_RANGE,
    );
    if let Some(scaling) = proxy.autoscaling {
        let at = |field: &str| Field::Spec(format!("proxy.autoscaling.{field}"));
        let most = scaling.max_replicas;
        if !found.range(at("maxReplicas"), most, defaults::PROXY_REPLICAS_RANGE)
            && most < proxy.replicas
        {
            found.rule("proxy.autoscaling.maxReplicas", crate::rules::PROXIES_MOST);
        }
        found.range(at("cpuPercent"), scaling.cpu_percent, 10..=1000);
    }
    let of_pods =
        proxy.autoscaling.is_some() || proxy.resources.is_some() || proxy.pod_template.is_some();
    if proxy.is_local() && of_pods {
        found.rule("proxy.mode", crate::rules::LOCAL_PROXY);
    }
    parts::pods(
        "proxy",
        proxy.resources.as_ref(),
        proxy.pod_template.as_deref(),
        &parts::PROXY_FLOOR,
        found,
    );
}

fn controller(controller: &ControllerSpec, found: &mut Findings) {
    let value = controller.replicas;
    if !found.range(
        Field::ControllerReplicas,
        value,
        defaults::CONTROLLER_REPLICAS_RANGE,
    ) && value % 2 == 0
    {
        found.add(Field::ControllerReplicas, Reason::Even { value });
    }
    parts::failover(&controller.failover, found);
    if controller.storage.size.bytes() == 0 {
        found.add(
            Field::Spec("controller.storage.size".to_owned()),
            Reason::Zero,
        );
    }
    parts::pods(
        "controller",
        controller.resources.as_ref(),
        controller.pod_template.as_deref(),
        &parts::CONTROLLER_FLOOR,
        found,
    );
}

fn name_server(spec: &NameServerSpec, found: &mut Findings) {
    found.range(
        Field::NameServerReplicas,
        spec.replicas,
        defaults::NAME_SERVER_REPLICAS_RANGE,
    );
    let port = Field::Spec("nameServer.port".to_owned());
    found.range(port, spec.port, defaults::NAME_SERVER_PORT_RANGE);
    if spec.port == defaults::HTTP_PORT {
        found.rule("nameServer.port", crate::rules::NAME_SERVER_PORT_TAKEN);
    }
    found.config(
        &spec.config,
        Field::NameServerConfig,
        Field::NameServerConfigKey,
        owned_name_server_key,
    );
    if spec
        .storage
        .as_ref()
        .is_some_and(|disk| disk.size.bytes() == 0)
    {
        found.add(
            Field::Spec("nameServer.storage.size".to_owned()),
            Reason::Zero,
        );
    }
    parts::external("nameServer.externalRef", &spec.external_ref, found);
    parts::pods(
        "nameServer",
        spec.resources.as_ref(),
        spec.pod_template.as_deref(),
        &parts::NAME_SERVER_FLOOR,
        found,
    );
}

fn brokers(spec: &BrokersSpec, found: &mut Findings) {
    found.range(
        Field::BrokerGroups,
        spec.groups,
        defaults::BROKER_GROUPS_RANGE,
    );
    found.label(
        Field::BrokerNamePrefix,
        &spec.name_prefix,
        defaults::BROKER_NAME_PREFIX_BYTES_MAX,
    );
    found.range(
        Field::ReplicasPerGroup,
        spec.replicas_per_group,
        defaults::REPLICAS_PER_GROUP_RANGE,
    );
    found.range(
        Field::Spec("brokers.learnersPerGroup".to_owned()),
        spec.learners_per_group,
        defaults::LEARNERS_PER_GROUP_RANGE,
    );
    parts::replication(spec, found);
    if spec.storage.size.bytes() == 0 {
        found.add(Field::StorageSize, Reason::Zero);
    }
    parts::auto_expand(&spec.storage, found);
    found.config(
        &spec.config,
        Field::BrokerConfig,
        Field::BrokerConfigKey,
        owned_broker_key,
    );
    parts::overrides(spec, found);
    parts::pods(
        "brokers",
        spec.resources.as_ref(),
        spec.pod_template.as_deref(),
        &parts::BROKER_FLOOR,
        found,
    );
    let delay = spec.replace_on_lost_node_after.as_ref();
    if delay.is_some_and(|delay| delay.get().as_secs() < 30) {
        found.rule(
            "brokers.replaceOnLostNodeAfter",
            crate::rules::LOST_NODE_DELAY,
        );
    }
    parts::grace(spec, found);
}

/// Which field of the manifest, or which part of the system, sets this key of `broker.conf`.
#[must_use]
pub fn owned_broker_key(key: &str) -> Option<&'static str> {
    Some(match key {
        "brokerPermission" => "the operator when it opens or drains a group",
        "brokerClusterName" => "spec.clusterName",
        "brokerName" => "spec.brokers.namePrefix or names",
        "flushDiskType" => "spec.brokers.flush",
        "brokerId" | "brokerRole" | "enableControllerMode" | "controllerAddr" | "asyncLearner" => {
            "the role of each broker"
        }
        "advertisedListeners" => "spec.listeners",
        "memberZones" => "the zone labels of the nodes",
        "expectedMembers" => "spec.brokers.replicasPerGroup",
        "inSyncReplicas"
        | "minInSyncReplicas"
        | "allAckInSyncStateSet"
        | "haMaxTimeSlaveNotCatchup" => "spec.brokers.replication",
        "slaveReadEnable" | "slaveReadPreferred" | "slaveReadMaxLag" | "slaveReadSameZone" => {
            "spec.brokers.readFromReplica"
        }
        "namesrvAddr" | "fetchNamesrvAddrByAddressServer" | "fetchNameSrvAddrByDnsLookup" => {
            "spec.nameServer"
        }
        "listenPort"
        | "advertisedPort"
        | "fastListenPort"
        | "haListenPort"
        | "managedBy"
        | "bindAddress"
        | "brokerIP1"
        | "brokerIP2"
        | "metricsPromExporterHost"
        | "metricsPromExporterPort" => "the environment that the broker runs in",
        "storePathRootDir"
        | "storePathCommitLog"
        | "storePathConsumeQueue"
        | "storePathIndex"
        | "storePathBrokerIdentity"
        | "storePathEpochFile"
        | "storeCheckpoint"
        | "abortFile" => "spec.brokers.storage",
        "archiveUrl"
        | "archiveIncarnation"
        | "archiveEndpoint"
        | "archiveRegion"
        | "archiveVirtualHosted"
        | "archiveCaFile"
        | "archiveCredentialsDir"
        | "archiveEncryption"
        | "archiveKmsKeyId"
        | "archiveIntervalMillis"
        | "archiveRetentionMillis"
        | "archiveRecoveryWindowMillis" => "spec.archive",
        "restoreUrl"
        | "restoreEndpoint"
        | "restoreRegion"
        | "restoreVirtualHosted"
        | "restoreCaFile"
        | "restoreCredentialsDir"
        | "restoreCluster"
        | "restoreIncarnation"
        | "restoreTime"
        | "restoreMode"
        | "restoreAcceptGaps" => "spec.restoreFrom",
        "migrateNamesrvAddr" | "migrateCredentialsDir" | "migrateMaxBytesPerSecond" => {
            "spec.migrateFrom"
        }
        _ => return None,
    })
}

/// As [`owned_broker_key`], for `namesrv.conf`.
#[must_use]
pub fn owned_name_server_key(key: &str) -> Option<&'static str> {
    Some(match key {
        "listenPort" => "spec.nameServer.port",
        "listenerPorts" => "spec.listeners",
        "bindAddress" => "the environment that the NameServer runs in",
        "kvConfigPath" | "configStorePath" | "rocketmqHome" => "the NameServer's data directory",
        "enableControllerInNamesrv" => "spec.controller",
        _ => return None,
    })
}

#[derive(Default)]
struct Findings(Vec<Problem>);

impl Findings {
    fn add(&mut self, field: Field, reason: Reason) {
        self.0.push(Problem { field, reason });
    }

    fn rule(&mut self, path: impl Into<String>, says: &'static str) {
        self.add(Field::Spec(path.into()), Reason::Rule { says });
    }

    /// Whether a problem was found.
    fn range(&mut self, field: Field, value: i32, range: RangeInclusive<i32>) -> bool {
        let outside = !range.contains(&value);
        if outside {
            let (min, max) = range.into_inner();
            self.add(field, Reason::OutOfRange { value, min, max });
        }
        outside
    }

    fn label(&mut self, field: Field, text: &str, max: usize) {
        if !is_label(text) || text.len() > max {
            self.add(
                field,
                Reason::NotALabel {
                    text: text.to_owned(),
                    max,
                },
            );
        }
    }

    fn config(
        &mut self,
        config: &BTreeMap<String, String>,
        whole: Field,
        at: fn(String) -> Field,
        owned: fn(&str) -> Option<&'static str>,
    ) {
        if config.len() > defaults::CONFIG_KEYS_MAX {
            let reason = Reason::TooManyKeys {
                count: config.len(),
                max: defaults::CONFIG_KEYS_MAX,
            };
            self.add(whole, reason);
        }
        for (key, value) in config {
            if !is_config_key(key) {
                self.add(at(key.clone()), Reason::BadKey);
            } else if let Some(owner) = owned(key) {
                self.add(at(key.clone()), Reason::Owned { owner });
            }
            if value.chars().any(char::is_control) {
                self.add(at(key.clone()), Reason::BadValue);
            }
        }
    }
}

fn is_label(text: &str) -> bool {
    text.bytes()
        .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
        && text.starts_with(|c: char| c.is_ascii_lowercase())
        && !text.ends_with('-')
}

fn is_config_key(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'))
}

fn is_version(text: &str) -> bool {
    let core = text
        .find(['-', '+'])
        .map_or(text, |at| text.get(..at).unwrap_or_default());
    let rest = text.get(core.len()..).unwrap_or_default();
    let parts: Vec<&str> = core.split('.').collect();
    let digits = |part: &&str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    text.len() <= 64
        && parts.len() == 3
        && parts.iter().all(digits)
        && (rest.is_empty()
            || rest.len() > 1
                && rest
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || b"-+.".contains(&b)))
}

#[cfg(test)]
mod tests;
