//! Rules of `migrateFrom` and `brokers.names`.
//!
//! **Invariant:** no two groups can get one name, however many groups are added.

use super::{Findings, parts};
use crate::problem::{Field, Reason};
use crate::{BrokersSpec, ProxySpec, RocketMQClusterSpec, defaults, rules};
use rmq_types::BrokerName;

/// The bound of the broker key `migrateMaxBytesPerSecond`.
const RATE_MAX: u64 = 1 << 40;

pub(super) fn check(spec: &RocketMQClusterSpec, found: &mut Findings) {
    names(&spec.brokers, found);
    let Some(source) = &spec.migrate_from else {
        return;
    };
    if spec.brokers.names.is_empty() {
        found.rule("migrateFrom", rules::MIGRATION_NEEDS_NAMES);
    }
    if spec.restore_from.is_some() {
        found.rule("migrateFrom", rules::MIGRATE_OR_RESTORE);
    }
    if spec.proxy.as_ref().is_some_and(ProxySpec::is_local) {
        let says = "cannot be Local with migrateFrom, because a proxy would keep its broker's pod unready until a \
                    cut-over: use Cluster until migrateFrom is removed";
        found.rule("proxy.mode", says);
    }
    let (field, old) = ("migrateFrom.nameServers", &source.name_servers);
    if !(1..=9).contains(&old.len()) {
        found.rule(field, "must list from 1 to 9 addresses");
    }
    parts::external(field, old, found);
    let is_plain = |c: char| c.is_ascii_alphanumeric() || ".-:".contains(c);
    if !old.iter().all(|address| address.chars().all(is_plain)) {
        found.rule(field, "must have one host:port in each entry");
    }
    let own = &spec.name_server.external_ref;
    if old.iter().any(|address| own.contains(address)) {
        let says = "must not be in nameServer.externalRef too, where the Java brokers would count as this \
                    cluster's; after its cut-over a group registers with the old NameServers anyway";
        found.rule(field, says);
    }
    if (source.max_bytes_per_second.as_ref()).is_some_and(|rate| rate.bytes() > RATE_MAX) {
        found.rule("migrateFrom.maxBytesPerSecond", "must be at most 1Ti");
    }
}

fn names(brokers: &BrokersSpec, found: &mut Findings) {
    let most = *defaults::BROKER_GROUPS_RANGE.end();
    if brokers.names.len() > most as usize {
        return found.rule("brokers.names", "must list at most 128 names");
    }
    for (index, name) in (0..).zip(&brokers.names) {
        let field = Field::Spec(format!("brokers.names[{index}]"));
        let shares = |other: i32| other != index && brokers.broker_name(other) == *name;
        if let Err(error) = BrokerName::check(name) {
            found.add(field, error.into());
        } else if let Some(other) = (index..most).find(|other| shares(*other)) {
            let says = format!(
                "{name} is also the name of group {other}: change it or brokers.namePrefix"
            );
            found.add(field, Reason::Program { says });
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::RocketMQCluster;

    fn cluster(spec: &str) -> RocketMQCluster {
        let text = format!(
            "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: shop}}\n\
             spec: {{version: 0.1.0, {spec}}}\n"
        );
        crate::parse_manifest(&text).unwrap()
    }

    #[test]
    fn named_groups_keep_the_old_names_and_further_groups_get_the_prefix() {
        let cluster = cluster(
            "brokers: {groups: 3, names: [RaftNode00, broker-0]}, \
             migrateFrom: {nameServers: ['old:9876'], maxBytesPerSecond: 50Mi}",
        );
        assert_eq!(crate::validate(&cluster), []);
        let brokers = &cluster.spec.brokers;
        let names = [0, 1, 2].map(|index| brokers.broker_name(index));
        assert_eq!(names, ["RaftNode00", "broker-0", "broker-2"]);
        let indexes = [
            "RaftNode00",
            "broker-0",
            "broker-1",
            "broker-2",
            "broker-02",
        ];
        assert_eq!(
            indexes.map(|name| brokers.index_of(name)),
            [Some(0), Some(1), None, Some(2), None]
        );
        let sources = [1, 2].map(|index| cluster.spec.source_of(index).is_some());
        assert_eq!(sources, [true, false]);
    }

    #[test]
    fn each_mistake_of_a_migration_is_named_at_its_field() {
        let named = |rest: &str| format!("brokers: {{names: [a]}}, migrateFrom: {rest}");
        for (spec, wanted) in [
            (
                "brokers: {names: [a, a]}".to_owned(),
                "names[0]: a is also the name of group 1",
            ),
            ("brokers: {names: [broker-7]}".to_owned(), "name of group 7"),
            (
                "brokers: {names: [a/b]}".to_owned(),
                "spec.brokers.names[0]: ",
            ),
            (
                "migrateFrom: {nameServers: ['a:1']}".to_owned(),
                "needs brokers.names",
            ),
            (
                "brokers: {config: {migrateNamesrvAddr: 'a:1'}}".to_owned(),
                "set by spec.migrateFrom",
            ),
            (
                named("{nameServers: ['a:1']}, proxy: {mode: Local}"),
                "proxy.mode: cannot be Local",
            ),
            (named("{nameServers: []}"), "from 1 to 9"),
            (
                named("{nameServers: [a]}"),
                "migrateFrom.nameServers[0]: must be host:port",
            ),
            (named("{nameServers: ['a:1;b:1']}"), "one host:port in each"),
            (
                named("{nameServers: ['a:1'], maxBytesPerSecond: 2Ti}"),
                "at most 1Ti",
            ),
            (
                named("{nameServers: ['a:1']}, restoreFrom: {url: 's3://a'}"),
                "restoreFrom",
            ),
            (
                named("{nameServers: ['a:1']}, nameServer: {externalRef: ['a:1']}"),
                "externalRef",
            ),
        ] {
            let found = crate::validate(&cluster(&spec));
            assert_eq!(found.len(), 1, "{spec}: {found:?}");
            assert!(found[0].to_string().contains(wanted), "{}", found[0]);
        }
    }

    #[test]
    fn the_names_of_groups_cannot_change() {
        let (old, new) = (
            cluster("brokers: {names: [a]}"),
            cluster("brokers: {names: [b]}"),
        );
        assert_eq!(crate::validate_change(&old, &old), []);
        let found = crate::validate_change(&old, &new);
        assert!(found[0].to_string().starts_with("spec.brokers.names: "));
    }
}
