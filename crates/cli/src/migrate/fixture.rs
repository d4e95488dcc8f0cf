//! Inventories for the tests of `check` and `manifests`.

use rmq_admin::{BrokerRuntime, ConfigMap, Inventory, OldGroup, OldMaster, OldNameServer};
use rmq_protocol::body::{SubscriptionGroupConfig, TopicConfig};

/// A 4.9.7 cluster whose groups have a master and a slave, the topic `orders` and the consumer group `billing`.
pub(super) fn cluster(names: &[&str]) -> Inventory {
    let group = |name: &&str| {
        let topics = ["orders", "TBW102", "DefaultCluster", "%RETRY%billing", name];
        let groups = ["billing", "TOOLS_CONSUMER"];
        let mut master = OldMaster {
            version: Some((4, 9, 7)),
            runtime: BrokerRuntime {
                log_start: Some(1 << 30),
                log_end: Some(101 << 30),
                ..BrokerRuntime::default()
            },
            topics: topics
                .map(|it| (it.to_owned(), TopicConfig::named(it)))
                .into(),
            groups: groups
                .map(|it| (it.to_owned(), SubscriptionGroupConfig::named(it)))
                .into(),
            ..OldMaster::default()
        };
        set(&mut master, "mappedFileSizeCommitLog=1073741824");
        OldGroup {
            name: (*name).to_owned(),
            members: [0, 1].map(|id| (id, format!("{name}-{id}:10911"))).into(),
            master: Ok(master),
        }
    };
    Inventory {
        cluster: "DefaultCluster".to_owned(),
        name_servers: vec![OldNameServer {
            address: "old:9876".to_owned(),
            groups: Ok(names.iter().map(|name| (*name).to_owned()).collect()),
            config: ConfigMap::new(),
            order: ConfigMap::new(),
        }],
        groups: names.iter().map(group).collect(),
        unseen: Vec::new(),
    }
}

pub(super) fn master(inventory: &mut Inventory, index: usize) -> &mut OldMaster {
    inventory.groups[index].master.as_mut().unwrap()
}

/// Sets a key that is given as `key=value`.
pub(super) fn set(master: &mut OldMaster, line: &str) {
    let (key, value) = line.split_once('=').unwrap();
    master.config.insert(key.to_owned(), value.to_owned());
}

pub(super) fn add_topic<'a>(master: &'a mut OldMaster, name: &str) -> &'a mut TopicConfig {
    let topic = master.topics.entry(name.to_owned());
    topic.or_insert_with(|| TopicConfig::named(name))
}
