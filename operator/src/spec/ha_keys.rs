//! What a manifest says about replicas, controllers and failover, as configuration keys of both.
//!
//! **Invariant:** pods and processes of this computer get the same keys, from here alone. Where the
//! others are (`controllerAddr`, `controllerDLegerPeers`) is added by whoever places them.

use rmq_operator_api::{AckPolicy, ReadFromReplicaSpec, ReadMode, RocketMQClusterSpec, defaults};

/// The broker key that says how many members its group has. An election without earlier state waits for them.
pub const EXPECTED_MEMBERS: &str = "expectedMembers";
/// The environment variable with the same meaning. Brokers get the number this way at start, as the pod
/// templates of the last release have it, which an upgrade of the operator must not change.
pub const EXPECTED_MEMBERS_VARIABLE: &str = "ROCKETMQ_EXPECTED_MEMBERS";

/// The broker key of `minInSync`.
pub const MIN_IN_SYNC: &str = "minInSyncReplicas";
/// The broker key that says how many members hold a message before it is acknowledged.
pub const HOLDERS: &str = "inSyncReplicas";

/// A key of a properties file with its value.
pub type Key = (&'static str, String);

/// The broker keys that follow from `minInSync`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Minimum {
    /// The fewest members in sync with which a master accepts sends.
    pub in_sync: i32,
    /// Members that hold a message before it is acknowledged, the master counted.
    pub holders: i32,
}

impl Minimum {
    /// As the manifest would have them with this `minInSync`.
    #[must_use]
    pub fn of(spec: &RocketMQClusterSpec, in_sync: i32) -> Self {
        let holders = match spec.brokers.replication.ack {
            AckPolicy::Async | AckPolicy::AllInSync => 1,
            AckPolicy::Quorum => (candidates(spec) / 2 + 1).max(in_sync),
        };
        Self { in_sync, holders }
    }

    /// The one in force for a group whose status has `recorded`, which is 0 before its first status. A lower
    /// `minInSync` holds at once, and a higher one only when the status has it.
    #[must_use]
    pub fn in_force(spec: &RocketMQClusterSpec, recorded: i32) -> Self {
        let wanted = spec.brokers.replication.min_in_sync;
        let bound = if recorded > 0 { recorded } else { wanted };
        Self::of(spec, wanted.min(bound))
    }

    /// As lines of `broker.conf`.
    #[must_use]
    pub fn keys(self) -> [(String, String); 2] {
        [(HOLDERS, self.holders), (MIN_IN_SYNC, self.in_sync)]
            .map(|(key, value)| (key.to_owned(), value.to_string()))
    }
}

/// How many controllers run: as the manifest says, the usual number where replicas need some, or none.
#[must_use]
pub fn controllers(spec: &RocketMQClusterSpec) -> i32 {
    match &spec.controller {
        Some(controller) => controller.replicas,
        None if members(spec) > 1 => defaults::CONTROLLER_REPLICAS,
        None => 0,
    }
}

/// How many brokers a group has: those that may be its master first, then the learners.
#[must_use]
pub fn members(spec: &RocketMQClusterSpec) -> i32 {
    candidates(spec) + spec.brokers.learners_per_group.max(0)
}

/// How many brokers of a group may be its master.
#[must_use]
pub fn candidates(spec: &RocketMQClusterSpec) -> i32 {
    spec.brokers.replicas_per_group.max(0) + 1
}

/// Keys of `broker.conf` for member `ordinal` of a group, counted from 0. None without controllers:
/// then each group is one broker, which is master for ever.
#[must_use]
pub fn broker(spec: &RocketMQClusterSpec, ordinal: i32) -> Vec<Key> {
    if controllers(spec) == 0 {
        return Vec::new();
    }
    let replication = &spec.brokers.replication;
    let mut keys = vec![
        ("enableControllerMode", "true".to_owned()),
        // Among equal logs the first member is preferred.
        ("brokerElectionPriority", ordinal.to_string()),
        (HOLDERS, holders(spec).to_string()),
        (MIN_IN_SYNC, replication.min_in_sync.to_string()),
        (
            "allAckInSyncStateSet",
            (replication.ack == AckPolicy::AllInSync).to_string(),
        ),
        (
            "haMaxTimeSlaveNotCatchup",
            replication.max_lag_time.get().as_millis().to_string(),
        ),
        (
            "slaveReadEnable",
            (!spec.brokers.read_from_replica.mode.is_off()).to_string(),
        ),
    ];
    // A replica that is about to go stays one: it may be the only member that has everything.
    if spec.brokers.learners_per_group > 0 && ordinal >= candidates(spec) {
        keys.push(("asyncLearner", "true".to_owned()));
    }
    let reads = &spec.brokers.read_from_replica;
    if reads.mode == ReadMode::PreferReplica {
        keys.push(("slaveReadPreferred", "true".to_owned()));
    }
    if reads.prefer_same_zone == Some(true) {
        keys.push(("slaveReadSameZone", "true".to_owned()));
    }
    if reads.max_lag != ReadFromReplicaSpec::default().max_lag {
        keys.push(("slaveReadMaxLag", reads.max_lag.bytes().to_string()));
    }
    keys
}

/// Keys of `controller.conf`, the same for each controller. They are kept by all controllers together
/// from their first start on; a change goes to the leader over the wire.
#[must_use]
pub fn controller(spec: &RocketMQClusterSpec) -> Vec<Key> {
    let failover = spec
        .controller
        .as_ref()
        .map(|controller| controller.failover.clone())
        .unwrap_or_default();
    let ack = match (spec.brokers.replication.ack, holders(spec)) {
        (AckPolicy::Async, _) => "Async".to_owned(),
        (AckPolicy::Quorum, holders) if holders > 1 => format!("Quorum:{holders}"),
        (AckPolicy::Quorum | AckPolicy::AllInSync, _) => "AllInSync".to_owned(),
    };
    let millis = |time: &rmq_operator_api::DurationText| time.get().as_millis().to_string();
    vec![
        ("masterLeaseMillis", millis(&failover.master_lease)),
        ("masterDetectMillis", millis(&failover.detect_timeout)),
        (
            "enableElectUncleanMaster",
            failover.elect_unclean_master.to_string(),
        ),
        ("replicationAck", ack),
    ]
}

/// How many candidates must be left for a group to elect a master and accept sends. With a quorum, they must
/// include a holder of every acknowledged message.
#[must_use]
pub fn survivors_min(spec: &RocketMQClusterSpec) -> i32 {
    let replication = &spec.brokers.replication;
    let electors = match replication.ack {
        AckPolicy::Async | AckPolicy::AllInSync => 1,
        AckPolicy::Quorum => candidates(spec) - holders(spec) + 1,
    };
    electors.max(replication.min_in_sync)
}

fn holders(spec: &RocketMQClusterSpec) -> i32 {
    Minimum::of(spec, spec.brokers.replication.min_in_sync).holders
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn spec(text: &str) -> RocketMQClusterSpec {
        let text = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata:\n  name: a\n\
             spec: {{version: 0.1.0, {text}}}\n"
        );
        rmq_operator_api::parse_manifest(&text).unwrap().spec
    }

    fn map(keys: Vec<Key>) -> BTreeMap<&'static str, String> {
        keys.into_iter().collect()
    }

    #[test]
    fn a_single_broker_needs_no_controller_unless_the_manifest_asks_for_one() {
        let alone = spec("brokers: {replicasPerGroup: 0}");
        assert_eq!((controllers(&alone), members(&alone)), (0, 1));
        assert_eq!(broker(&alone, 0), []);
        let asked = spec("brokers: {replicasPerGroup: 0}, controller: {replicas: 1}");
        assert_eq!(controllers(&asked), 1);
        assert_eq!(map(broker(&asked, 0))["inSyncReplicas"], "1");
        assert_eq!(map(controller(&asked))["replicationAck"], "AllInSync");
    }

    #[test]
    fn replicas_bring_the_usual_number_of_controllers() {
        assert_eq!(controllers(&spec("brokers: {replicasPerGroup: 1}")), 3);
        let learner = "brokers: {replicasPerGroup: 0, learnersPerGroup: 1}";
        assert_eq!(controllers(&spec(learner)), 3);
    }

    #[test]
    fn a_quorum_is_more_than_half_of_those_who_may_be_master() {
        for (replicas, least, holders) in [(1, 1, 2), (2, 1, 2), (2, 3, 3), (3, 1, 3), (4, 2, 3)] {
            let spec = spec(&format!(
                "brokers: {{replicasPerGroup: {replicas}, learnersPerGroup: 3, \
                 replication: {{minInSync: {least}}}}}"
            ));
            assert_eq!(map(broker(&spec, 0))["inSyncReplicas"], holders.to_string());
            let wanted = format!("Quorum:{holders}");
            assert_eq!(map(controller(&spec))["replicationAck"], wanted);
        }
    }

    #[test]
    fn the_other_ways_to_acknowledge_are_told_to_both() {
        let of = |ack: &str| spec(&format!("brokers: {{replication: {{ack: {ack}}}}}"));
        let all = of("AllInSync");
        assert_eq!(map(broker(&all, 0))["allAckInSyncStateSet"], "true");
        assert_eq!(map(controller(&all))["replicationAck"], "AllInSync");
        let alone = of("Async");
        assert_eq!(map(broker(&alone, 0))["inSyncReplicas"], "1");
        assert_eq!(map(controller(&alone))["replicationAck"], "Async");
    }

    #[test]
    fn a_replica_that_is_about_to_go_may_still_be_elected() {
        let spec = spec("brokers: {replicasPerGroup: 1}");
        assert!(!map(broker(&spec, 2)).contains_key("asyncLearner"));
    }

    #[test]
    fn learners_come_last_and_are_told_so() {
        let spec = spec("brokers: {replicasPerGroup: 1, learnersPerGroup: 1}");
        assert_eq!(members(&spec), 3);
        let learns = |ordinal| map(broker(&spec, ordinal)).contains_key("asyncLearner");
        assert_eq!([0, 1, 2].map(learns), [false, false, true]);
    }

    #[test]
    fn readers_go_where_the_manifest_sends_them() {
        let reads = |text: &str| {
            let spec = spec(&format!("brokers: {{readFromReplica: {{{text}}}}}"));
            map(broker(&spec, 0))
        };
        let preferred = reads("mode: PreferReplica, maxLag: 1Gi");
        assert_eq!(preferred["slaveReadPreferred"], "true");
        assert_eq!(preferred["slaveReadMaxLag"], (1 << 30).to_string());
        let usual = reads("mode: OnSlowConsume, maxLag: 256Mi");
        assert_eq!(usual["slaveReadEnable"], "true");
        assert!(
            !usual.contains_key("slaveReadPreferred") && !usual.contains_key("slaveReadMaxLag")
        );
    }

    #[test]
    fn a_hung_replica_holds_sends_for_as_long_as_the_brokers_default_allows() {
        let broker = map(broker(&spec("brokers: {replicasPerGroup: 1}"), 0));
        assert_eq!(broker["haMaxTimeSlaveNotCatchup"], "2500");
    }

    #[test]
    fn times_are_told_in_milliseconds() {
        let spec = spec(
            "controller: {failover: {masterLease: 2s, detectTimeout: 3500ms}}, \
             brokers: {replication: {maxLagTime: 10s}, readFromReplica: {mode: 'Off'}}",
        );
        let controller = map(controller(&spec));
        assert_eq!(controller["masterLeaseMillis"], "2000");
        assert_eq!(controller["masterDetectMillis"], "3500");
        let broker = map(broker(&spec, 0));
        assert_eq!(broker["haMaxTimeSlaveNotCatchup"], "10000");
        assert_eq!(broker["slaveReadEnable"], "false");
    }
}
