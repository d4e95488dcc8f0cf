//! Rules between a manifest and the one it replaces, for those that admission did not see.
//!
//! **Invariant:** what these name is never carried out; the cluster goes on as it was.

use super::Findings;
use crate::cluster::RocketMQCluster;
use crate::cluster::listener::ListenerType;
use crate::problem::{Field, Problem, Reason};
use crate::rules;

/// What in `new` cannot follow `old`, besides what [`crate::validate`] finds.
#[must_use]
pub fn validate_change(old: &RocketMQCluster, new: &RocketMQCluster) -> Vec<Problem> {
    let mut found = Findings::default();
    let immutable = |found: &mut Findings, field: Field, was: &str, is: &str| {
        if was != is {
            let was = format!("`{was}`");
            found.add(field, Reason::Immutable { was });
        }
    };
    immutable(
        &mut found,
        Field::ClusterName,
        old.cluster_name(),
        new.cluster_name(),
    );

    listener(&mut found, old, new);
    let (was, is) = (&old.spec.brokers, &new.spec.brokers);
    immutable(
        &mut found,
        Field::BrokerNamePrefix,
        &was.name_prefix,
        &is.name_prefix,
    );
    if was.names != is.names {
        found.rule("brokers.names", rules::NAMES_IMMUTABLE);
    }
    if old.spec.name_server.storage.is_some() != new.spec.name_server.storage.is_some() {
        found.rule("nameServer.storage", rules::NAME_SERVER_DISK);
    }
    if old.spec.name_server.port != new.spec.name_server.port && !old.spec.operation.hibernated {
        found.rule("nameServer.port", rules::NAME_SERVER_PORT_CHANGE);
    }
    found.0
}

fn listener(found: &mut Findings, old: &RocketMQCluster, new: &RocketMQCluster) {
    let brokers = &old.spec.brokers;
    if old.spec.operation.hibernated
        || (brokers.replicas_per_group == 0 && brokers.learners_per_group == 0)
    {
        return;
    }
    let of = |cluster: &RocketMQCluster| match cluster.spec.listeners.first() {
        Some(it) => (
            it.port,
            it.kind,
            it.advertised.as_ref().map(|told| told.from),
        ),
        None => (
            crate::defaults::listener_port(),
            ListenerType::Internal,
            None,
        ),
    };
    let ((port, kind, from), (old_port, old_kind, old_from)) = (of(new), of(old));
    let rolls = if port == old_port {
        kind == old_kind && from == old_from
    } else {
        kind != ListenerType::LoadBalancer || old_kind == kind
    };
    if !rolls {
        found.rule("listeners", rules::LISTENER_CHANGE);
    }
}

/// Whether `target` is an older version than `current` by more than its last number: files that a
/// newer one wrote may not be readable then. Texts that are no versions are no downgrade.
#[must_use]
pub fn is_downgrade(current: &str, target: &str) -> bool {
    matches!((numbers(current), numbers(target)), (Some(current), Some(target)) if target < current)
}

fn numbers(version: &str) -> Option<(u64, u64)> {
    let mut parts = version.split(['.', '-', '+']);
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_manifest;

    fn cluster(spec: &str) -> RocketMQCluster {
        let text = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: a}}\n\
             spec: {{version: 0.1.0, {spec}}}\n"
        );
        parse_manifest(&text).unwrap()
    }

    fn problems(old: &str, new: &str) -> Vec<String> {
        validate_change(&cluster(old), &cluster(new))
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn what_cannot_follow_is_named_all_at_once() {
        let found = problems(
            "clusterName: a, brokers: {groups: 4, storage: {class: slow, size: 20Gi}}",
            "clusterName: b, brokers: {groups: 2, namePrefix: x, storage: {class: fast, size: 10Gi}}",
        );
        let fields: Vec<_> = found.iter().filter_map(|p| p.split(':').next()).collect();
        assert_eq!(fields, ["spec.clusterName", "spec.brokers.namePrefix",]);
    }

    #[test]
    fn controllers_come_and_go_and_change_their_volumes() {
        let three = "controller: {replicas: 3}";
        for (old, new) in [
            ("", three),
            (three, three),
            (three, ""),
            (three, "controller: {replicas: 5}"),
        ] {
            assert!(problems(old, new).is_empty());
        }
        assert!(problems(three, "controller: {storage: {size: 2Gi}}").is_empty());
    }

    #[test]
    fn a_version_goes_back_by_its_last_number_only() {
        assert!(is_downgrade("0.2.0", "0.1.9"));
        assert!(is_downgrade("1.0.0", "0.9.0"));
        assert!(!is_downgrade("0.2.1", "0.2.0"));
        assert!(!is_downgrade("0.2.0", "0.10.0"));
        assert!(!is_downgrade("unknown", "0.1.0"));
    }
}
