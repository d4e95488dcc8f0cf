//! The configuration files of pods, and the hash that says whether a pod runs with its own.
//!
//! **Invariant:** only keys that need a restart enter the hash, and none that is of one pod alone: a
//! group that grows restarts nobody. The keys of [`Minimum`] are in it with the values that the pods' hash was made
//! with. Keys that the operator sets follow the user's, and validation
//! keeps users from setting them.

use super::object::hash;
use super::security_keys::concerns_security;
use super::{Build, GroupFacts, KeyClass};
use crate::spec::ha_keys::{self, HOLDERS, MIN_IN_SYNC, Minimum};
use rmq_operator_api::{AckPolicy, Flush};
use rmq_protocol::java_properties;
use std::cell::LazyCell;
use std::collections::BTreeMap;

/// `brokerPermission` of a group that clients may only read from.
pub const READ_ONLY: &str = "4";
/// `brokerPermission` of a master that is out of service.
pub const SHUT: &str = "0";
/// The permission that a broker begins with: 4 and a bit that means nothing to it. Its disk remembers any
/// other that it is given, so this one says that it never was opened on this disk.
pub const PERMISSION_NEW: i32 = 5;
/// `brokerPermission` of a group that takes sends.
pub const READ_WRITE: &str = "6";

/// The key by which members of a group differ, besides their addresses.
const ELECTION_PRIORITY: &str = "brokerElectionPriority";
/// The key by which brokers find the controllers at their start.
const CONTROLLERS: &str = "controllerAddr";
/// The key of members that only follow.
pub const LEARNER: &str = "asyncLearner";

/// The most members that may be master of one group.
const CANDIDATES_MAX: i32 = 9;

/// First line of every file.
pub(super) const HEAD: &str = "# Written by the operator; change the RocketMQCluster instead.\n";

/// Keys and values of one file.
pub type Keys = BTreeMap<String, String>;

impl Build<'_> {
    /// What member `ordinal` of group `index` runs with, wherever it runs.
    #[must_use]
    pub fn broker_keys(&self, index: i32, ordinal: i32) -> Keys {
        let names = self.names();
        let brokers = &self.cluster.spec.brokers;
        let mut keys = brokers.config_of(index);
        let flush = match brokers.flush {
            Flush::Async => "ASYNC_FLUSH",
            Flush::Sync => "SYNC_FLUSH",
        };
        let mut set = |key: &str, value: String| keys.insert(key.to_owned(), value);
        set("brokerClusterName", self.cluster.cluster_name().to_owned());
        set("brokerName", names.broker_name(index));
        set("namesrvAddr", names.name_server_list());
        set("flushDiskType", flush.to_owned());
        // A broker without topics and consumer groups must not take sends. It is opened over the
        // wire, which its disk remembers; an empty disk is a closed broker again.
        set("brokerPermission", PERMISSION_NEW.to_string());
        let replication = ha_keys::broker(&self.cluster.spec, ordinal);
        if replication.is_empty() {
            set("brokerId", "0".to_owned());
        } else {
            set(CONTROLLERS, names.controller_addresses().join(";"));
        }
        let others = [replication, self.archive_keys(), self.migrate_keys(index)];
        for (key, value) in others.into_iter().flatten() {
            set(key, value);
        }
        keys
    }

    /// The keys of [`Minimum`] need no restart, but they are in the hash of the pods of the last release. Neither
    /// an upgrade of the operator nor another `minInSync` may change it, so a hash stays if only that has changed.
    pub(crate) fn broker_hash(&self, index: i32, facts: &GroupFacts) -> String {
        let mut keys = self.broker_keys(index, 0);
        keys.remove(ELECTION_PRIORITY);
        // Who the controllers are is learned from them.
        keys.remove(CONTROLLERS);
        let spec = &self.cluster.spec.brokers;
        if spec.learners_per_group > 0 {
            // With another number of replicas another member is the first that learns.
            let first = facts.candidates.unwrap_or(spec.replicas_per_group + 1);
            keys.insert(LEARNER.to_owned(), format!("from {first}"));
        }
        let class = |key: &str| match self.site.keys.broker(key) {
            Some(_) if is_of_minimum(key) => Some(KeyClass::Restart),
            class => class,
        };
        let own = restart_hash(&keys, class);
        // The search needs no record that could be lost. It is made at most once, and only for another hash.
        let former = LazyCell::new(|| {
            let hash_with = |minimum: Minimum| {
                keys.extend(minimum.keys());
                restart_hash(&keys, class)
            };
            self.former_minimums().map(hash_with).collect::<Vec<_>>()
        });
        let stays = |known: &&String| **known == own || former.contains(known);
        let kept = facts.config_hashes.iter().find(stays).cloned();
        kept.unwrap_or(own)
    }

    /// Those that a group leaves without a restart. Another majority needs the election that a rollout brings, except
    /// in a group that is left without replicas, which a restart would stop.
    fn former_minimums(&self) -> impl Iterator<Item = Minimum> {
        let spec = &self.cluster.spec;
        let is_alone =
            ha_keys::candidates(spec) == 1 && spec.brokers.replication.ack == AckPolicy::Quorum;
        (1..=CANDIDATES_MAX).flat_map(move |in_sync| {
            let least = Minimum::of(spec, in_sync).holders;
            let most = if is_alone { CANDIDATES_MAX } else { least };
            (least..=most).map(move |holders| Minimum { in_sync, holders })
        })
    }

    pub(super) fn name_server_keys(&self) -> Keys {
        let mut keys = self.cluster.spec.name_server.config.clone();
        let listeners = self.additional_listeners();
        let ports: Vec<_> = listeners
            .map(|it| format!("{}={}", it.spec.name, it.pod_port))
            .collect();
        if !ports.is_empty() {
            keys.insert("listenerPorts".to_owned(), ports.join(";"));
        }
        keys
    }

    pub(super) fn name_server_hash(&self) -> String {
        let keys = &self.name_server_keys();
        restart_hash(keys, |key| self.site.keys.name_server(key))
    }

    /// Live keys of every broker that follow from the manifest's replication and archive, but for those of [`Minimum`].
    #[must_use]
    pub fn live_replication(&self) -> Keys {
        let keys = ha_keys::broker(&self.cluster.spec, 0).into_iter();
        let keys = keys.chain(self.archive_keys());
        keys.filter(|(key, _)| self.site.keys.broker(key) == Some(KeyClass::Live))
            .filter(|(key, _)| *key != ELECTION_PRIORITY && !is_of_minimum(key))
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }
}

fn is_of_minimum(key: &str) -> bool {
    [HOLDERS, MIN_IN_SYNC].contains(&key)
}

/// Files from Java often have security keys with security off. Operators whose servers lacked the keys left them out
/// of the hash, so they count only where they have an effect, or an operator upgrade would restart the pods.
fn enables_security(keys: &Keys) -> bool {
    keys.iter()
        .any(|(key, value)| rmq_config::security::turns_on(key, value))
}

fn restart_hash(keys: &Keys, class: impl Fn(&str) -> Option<KeyClass>) -> String {
    let is_secured = enables_security(keys);
    let restart = keys
        .iter()
        .filter(|(key, _)| is_secured || !concerns_security(key))
        .filter(|(key, _)| class(key) == Some(KeyClass::Restart));
    let text = format!("{}\n", java_properties::write(restart));
    format!("{:016x}", hash(text.as_bytes()))
}

/// The text of a properties file.
#[must_use]
pub fn render(keys: &Keys) -> String {
    format!("{HEAD}{}", java_properties::write(keys))
}
