//! Operations whose target cannot exist.
//!
//! **Invariant:** a target is judged by the manifest too, so that a pod which is only being restarted is waited for.

use crate::build::{Names, migrate};
use crate::spec::ha_keys;
use itertools::Itertools as _;
use rmq_operator_api::{GroupMigrationStatus, OperationSpec, OperationType, RocketMQCluster};
use std::collections::BTreeSet;

/// Most pods that a refusal offers instead.
const OFFERED_MAX: usize = 12;

/// Why the operation can never succeed. `existing` names the cluster's pods, which may outlast their place in the
/// manifest.
pub(super) fn impossible(
    spec: &OperationSpec,
    cluster: &RocketMQCluster,
    existing: Vec<String>,
) -> Option<String> {
    let (names, manifest) = (Names::of(cluster), &cluster.spec);
    let mut pods = BTreeSet::from_iter(existing);
    for index in 0..manifest.brokers.groups {
        pods.extend(
            (0..ha_keys::members(manifest)).map(|ordinal| names.broker_pod(index, ordinal)),
        );
    }
    pods.extend((0..manifest.own_name_servers()).map(|ordinal| names.name_server_pod(ordinal)));
    pods.extend((0..ha_keys::controllers(manifest)).map(|ordinal| names.controller_pod(ordinal)));
    if let Some(index) = spec.group {
        let prefix = format!("{}-", names.group(index));
        pods.retain(|pod| pod.starts_with(&prefix));
        if pods.is_empty() {
            let last = manifest.brokers.groups - 1;
            return Some(format!(
                "{} has no group {index}: its groups are 0 to {last}",
                spec.cluster
            ));
        }
        let needs_clients = matches!(
            spec.kind,
            OperationType::Switchover | OperationType::DrainGroup
        );
        if needs_clients
            && migrate::entry(cluster, index).is_some_and(GroupMigrationStatus::follows)
        {
            let (name, kind) = (names.broker_name(index), spec.kind);
            return Some(format!(
                "{name} serves nobody before its cut-over, so a {kind} does not apply yet"
            ));
        }
    }
    let Some(pod) = &spec.pod else {
        let alone = ha_keys::candidates(manifest) == 1 && ha_keys::controllers(manifest) > 0;
        return (alone && spec.kind == OperationType::Switchover)
            .then(|| "the group has no replica that could become master".to_owned());
    };
    let offered = pods.iter().map(String::as_str).take(OFFERED_MAX).join(", ");
    (!pods.contains(pod))
        .then(|| format!("pod {pod} cannot be the target: choose a pod such as {offered}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn refusal(kind: OperationType, group: Option<i32>, pod: Option<&str>) -> String {
        let manifest = json!({"version": "0.1.0", "brokers": {"groups": 2, "replicasPerGroup": 1}});
        let cluster = RocketMQCluster::new("a", serde_json::from_value(manifest).unwrap());
        let spec = OperationSpec {
            group,
            pod: pod.map(str::to_owned),
            ..OperationSpec::new("a", kind)
        };
        impossible(&spec, &cluster, vec!["a-broker-2-0".to_owned()]).unwrap_or_default()
    }

    #[test]
    fn a_pod_or_group_that_cannot_exist_is_refused_with_the_alternatives() {
        for pod in ["nosuch", "a-broker-0-2", "a-broker-1-0", "a-namesrv-0"] {
            let why = refusal(OperationType::Switchover, Some(0), Some(pod));
            assert!(why.ends_with("such as a-broker-0-0, a-broker-0-1"), "{why}");
        }
        assert!(refusal(OperationType::Restart, Some(3), None).contains("0 to 1"));
        assert_ne!(
            refusal(OperationType::ReplaceReplica, None, Some("a-broker-0-7")),
            ""
        );
    }

    #[test]
    fn a_pod_that_is_restarting_or_being_removed_is_a_target() {
        assert_eq!(
            refusal(OperationType::Restart, None, Some("a-controller-2")),
            ""
        );
        assert_eq!(refusal(OperationType::Restart, Some(2), None), "");
    }
}
