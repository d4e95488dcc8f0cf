//! Everything that can be read from a cluster that is to be migrated.
//!
//! **Invariant:** only reads, and judges nothing. Java 4.x never responds to a code that it lacks, so requests are
//! chosen by version. What could not be read is listed, and never looks like an empty answer.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::{
        AclInfo, ClusterInfo, ConsumerConnection, ConsumerRunningInfo, KvConfigFile, KvTable,
        MessageRequestModes, ProducerTable, SubscriptionGroupConfig, TopicConfig,
        TopicConfigWrapper, UserInfo,
    },
    header::{GET_ALL_KV_CONFIG, GetConsumerRunningInfo, KvNamespace, PutKv, ROSTER_NAMESPACE},
    remoting::{Command, request_code, response_code},
};
use rmq_types::{GroupName, TopicName, system};
use tokio::time::{Instant, timeout_at};

use crate::{
    AdminClient, AskError, BrokerRuntime, Cause, ConfigMap, NameServerAnswer, NameServerError,
    Scope, TargetError,
    answers::in_parallel,
    client::{refused, request},
    order::ORDER_NAMESPACE,
    target::resolve,
};

/// A master's consumer groups are asked for this many request timeouts altogether.
const CONSUMER_TIMEOUTS: u32 = 6;

/// Major, minor and patch number of a Java release.
pub type JavaVersion = (u32, u32, u32);

/// One cluster. It holds the secrets of the brokers' configurations and users, and is never to be printed whole.
#[derive(Clone, Default)]
pub struct Inventory {
    /// The cluster's name.
    pub cluster: String,
    /// The NameServers, in the order in which they were given.
    pub name_servers: Vec<OldNameServer>,
    /// The groups that any of them lists, by name.
    pub groups: Vec<OldGroup>,
    /// What could not be read, a line each.
    pub unseen: Vec<String>,
}

/// One of its NameServers.
#[derive(Clone, Debug)]
pub struct OldNameServer {
    /// Its address.
    pub address: String,
    /// The broker names that it lists for the cluster, or why it did not respond.
    pub groups: Result<BTreeSet<String>, String>,
    /// Its configuration; empty if it could not be read.
    pub config: ConfigMap,
    /// Its order configuration, by topic.
    pub order: BTreeMap<String, String>,
}

/// One of its broker groups.
#[derive(Clone)]
pub struct OldGroup {
    /// The broker name.
    pub name: String,
    /// Addresses by broker id.
    pub members: BTreeMap<i64, String>,
    /// What the master reports, or why it could not be read.
    pub master: Result<OldMaster, Cause>,
}

/// What a master reports.
#[derive(Clone, Default)]
pub struct OldMaster {
    /// Its release, if it names one.
    pub version: Option<JavaVersion>,
    /// Its state.
    pub runtime: BrokerRuntime,
    /// Every key of its configuration, defaults included.
    pub config: ConfigMap,
    /// All topics, its own included.
    pub topics: BTreeMap<String, TopicConfig>,
    /// The names of those that are static.
    pub static_topics: Vec<String>,
    /// All consumer groups.
    pub groups: BTreeMap<String, SubscriptionGroupConfig>,
    /// The modes that are set for a topic and a group.
    pub modes: MessageRequestModes,
    /// The groups that have connected consumers.
    pub consumers: BTreeMap<String, OldConsumerGroup>,
    /// Connected producers.
    pub producers: ProducerTable,
    /// Those of the topics of transactions, timers and pop that hold messages.
    pub used_topics: BTreeSet<String>,
    /// Users of ACL 2.0, with their passwords, and their policies; `None` if it has none or they were not read.
    pub accounts: Option<(Vec<UserInfo>, Vec<AclInfo>)>,
    /// What could not be read, a line each.
    pub unseen: Vec<String>,
}

/// The connected consumers of a group.
#[derive(Clone, Debug, Default)]
pub struct OldConsumerGroup {
    /// Who they are, and what they subscribe to.
    pub connection: ConsumerConnection,
    /// Whether one of them consumes in order; `None` if it did not say.
    pub is_orderly: Option<bool>,
}

impl Inventory {
    /// The groups whose master could be read.
    pub fn masters(&self) -> impl Iterator<Item = (&OldGroup, &OldMaster)> {
        let groups = self.groups.iter();
        groups.filter_map(|group| Some((group, group.master.as_ref().ok()?)))
    }
}

impl OldMaster {
    /// The value of a key; empty if this release lacks it.
    pub fn value(&self, key: &str) -> &str {
        self.config.get(key).map_or("", |value| value.trim())
    }

    /// Whether a key is `true`.
    pub fn is_on(&self, key: &str) -> bool {
        self.value(key).eq_ignore_ascii_case("true")
    }

    /// Whether it checks the users of ACL 2.0.
    pub fn has_users(&self) -> bool {
        self.is_on("authenticationEnabled") || self.is_on("authorizationEnabled")
    }

    fn or_unseen<T>(&mut self, what: &str, read: Result<T, AskError>) -> Option<T> {
        read.map_err(|error| self.unseen.push(format!("{what}: {error}")))
            .ok()
    }
}

/// Reads `V4_9_7` or `V4_9_7_SNAPSHOT`.
fn java_version(name: &str) -> Option<JavaVersion> {
    let mut parts = name.strip_prefix('V')?.split('_');
    let mut number = || parts.next()?.parse().ok();
    Some((number()?, number()?, number()?))
}

impl AdminClient {
    /// Reads the cluster that `scope` names, asking all its servers at once.
    pub async fn inventory(&self, scope: &Scope) -> Result<Inventory, TargetError> {
        let addresses = self.name_servers().to_vec();
        let asked = in_parallel(addresses.clone(), |addr| async move {
            self.cluster_info_at(&addr).await
        });
        let infos = asked.await;
        if infos.iter().all(Result::is_err) {
            let causes = infos.into_iter().filter_map(Result::err).collect();
            return Err(NameServerError::NoneAnswers { addresses, causes }.into());
        }
        let all = merged(infos.iter().flatten());
        let masters = resolve(&all, scope, &addresses.join(";"))?;
        let named = masters.iter();
        let found = named.filter_map(|master| all.broker_addr_table.get(master.label()));
        let found: Vec<_> = found.cloned().collect();
        let mut inventory = Inventory {
            cluster: found
                .first()
                .map(|it| it.cluster.clone())
                .unwrap_or_default(),
            ..Inventory::default()
        };
        let asked = in_parallel(found, |group| async move {
            let master = match group.broker_addrs.get(&0) {
                Some(addr) => Box::pin(self.old_master(addr)).await,
                None => Err(AskError::no_master(&group.broker_name)),
            };
            OldGroup {
                name: group.broker_name,
                members: group.broker_addrs,
                master: master.map_err(Cause::from),
            }
        });
        inventory.groups = asked.await;
        let cluster = inventory.cluster.as_str();
        let listed = infos.into_iter().map(|info| {
            let mut info = info.map_err(|error| error.to_string())?;
            Ok(info.cluster_addr_table.remove(cluster).unwrap_or_default())
        });
        let servers = addresses.into_iter().zip(listed).collect();
        let asked = in_parallel(servers, |(addr, groups)| self.old_name_server(addr, groups));
        for (server, unseen) in asked.await {
            inventory.name_servers.push(server);
            inventory.unseen.extend(unseen);
        }
        Ok(inventory)
    }

    /// Reads only the topics, the consumer groups and their modes, from the masters of `scope`.
    pub async fn settings_inventory(&self, scope: &Scope) -> Result<Inventory, TargetError> {
        let work = |addr: String| async move {
            let modes = Command::request(request_code::GET_ALL_MESSAGE_REQUEST_MODE);
            Ok(OldMaster {
                topics: self.topic_configs_at(&addr).await?,
                groups: self.groups_at(&addr).await?,
                modes: self
                    .fetch(&addr, modes, MessageRequestModes::from_json)
                    .await?,
                ..OldMaster::default()
            })
        };
        let mut inventory = Inventory::default();
        for answer in self.ask_scope(scope, work).await? {
            inventory.groups.push(OldGroup {
                name: answer.target.label().to_owned(),
                members: BTreeMap::new(),
                master: answer.outcome.map_err(Cause::from),
            });
            inventory.cluster = answer.target.cluster.unwrap_or_default();
        }
        // Manifests name broker groups by their index, and broker-10 comes after broker-9.
        inventory.groups.sort_by_key(|it| it.name.len());
        Ok(inventory)
    }

    async fn old_name_server(
        &self,
        address: String,
        groups: Result<BTreeSet<String>, String>,
    ) -> (OldNameServer, Vec<String>) {
        let (mut config, mut order, mut unseen) = (ConfigMap::new(), BTreeMap::new(), Vec::new());
        if groups.is_ok() {
            match self.name_server_config(&address).await {
                Ok(read) => config = read,
                Err(error) => unseen.push(format!("a NameServer's configuration: {error}")),
            }
            match self.kv_entries_at(&address, ORDER_NAMESPACE).await {
                Ok(read) => order = read,
                Err(error) => unseen.push(format!("a NameServer's order configuration: {error}")),
            }
        }
        let server = OldNameServer {
            address,
            groups,
            config,
            order,
        };
        (server, unseen)
    }

    async fn old_master(&self, addr: &str) -> Result<OldMaster, AskError> {
        let topics = Command::request(request_code::GET_ALL_TOPIC_CONFIG);
        let (runtime, config, topics, groups) = tokio::try_join!(
            self.runtime(addr),
            self.broker_config(addr),
            self.fetch(addr, topics, TopicConfigWrapper::from_json),
            self.groups_at(addr),
        )?;
        let mut master = OldMaster {
            version: runtime.version.as_deref().and_then(java_version),
            runtime,
            config,
            topics: topics.topic_config_table,
            static_topics: topics.topic_queue_mapping_detail_map.into_keys().collect(),
            groups,
            ..OldMaster::default()
        };
        if master.version >= Some((4, 9, 4)) {
            let read = self.producers_at(addr).await;
            master.producers = master.or_unseen("producers", read).unwrap_or_default();
        } else {
            let line = "producers: a broker older than 4.9.4 cannot list them";
            master.unseen.push(line.to_owned());
        }
        if master.version >= Some((5, 0, 0)) {
            let modes = Command::request(request_code::GET_ALL_MESSAGE_REQUEST_MODE);
            let read = self
                .fetch(addr, modes, MessageRequestModes::from_json)
                .await;
            master.modes = master
                .or_unseen("modes of consumer groups", read)
                .unwrap_or_default();
        }
        if master.has_users() {
            let users = Command::request(request_code::AUTH_LIST_USER);
            let users = self.fetch(addr, users, UserInfo::list_from_json);
            let read = tokio::try_join!(users, self.acls_at(addr));
            master.accounts = master.or_unseen("users", read);
        }
        self.find_used_topics(addr, &mut master).await;
        self.find_consumers(addr, &mut master).await;
        Ok(master)
    }

    async fn find_used_topics(&self, addr: &str, master: &mut OldMaster) {
        let own = master.topics.keys().filter(|name| {
            [system::TRANS_HALF_TOPIC, system::TIMER_TOPIC].contains(&name.as_str())
                || name.starts_with(system::REVIVE_TOPIC_PREFIX)
        });
        let own = own.flat_map(|name| TopicName::parse(name)).collect();
        let asked = in_parallel(own, |topic: TopicName| async move {
            (self.topic_status_at(addr, &topic).await, topic)
        });
        for (read, topic) in asked.await {
            let queues = master.or_unseen(topic.as_str(), read).unwrap_or_default();
            if queues.iter().any(|queue| queue.max > queue.min) {
                master.used_topics.insert(topic.as_str().to_owned());
            }
        }
    }

    async fn find_consumers(&self, addr: &str, master: &mut OldMaster) {
        let deadline = Instant::now() + self.options.timeout * CONSUMER_TIMEOUTS;
        let names = master.groups.keys();
        let names =
            names.filter(|name| !system::is_system_group(name) || *name == "DEFAULT_CONSUMER");
        let names = names.flat_map(|name| GroupName::parse(name)).collect();
        let asked = in_parallel(names, |group: GroupName| async move {
            if Instant::now() >= deadline {
                return (None, group);
            }
            let read = timeout_at(deadline, self.old_consumer_group(addr, &group)).await;
            (read.ok(), group)
        });
        let (mut missed, mut cause) = (0, "the time ran out; raise --timeout".to_owned());
        for (read, group) in asked.await {
            match read {
                Some(Ok(found)) => master
                    .consumers
                    .extend(found.map(|it| (group.to_string(), it))),
                Some(Err(error)) => (missed, cause) = (missed + 1, error.to_string()),
                None => missed += 1,
            }
        }
        if missed > 0 {
            let line = format!("the consumers of {missed} group(s): {cause}");
            master.unseen.push(line);
        }
    }

    async fn old_consumer_group(
        &self,
        addr: &str,
        group: &GroupName,
    ) -> Result<Option<OldConsumerGroup>, AskError> {
        let connection = self.members(addr, group).await?.how.unwrap_or_default();
        let Some(first) = connection.connection_set.first() else {
            return Ok(None);
        };
        let header = GetConsumerRunningInfo {
            consumer_group: group.as_str().into(),
            client_id: first.client_id.as_str().into(),
            jstack_enable: false,
        };
        let asked = request(request_code::GET_CONSUMER_RUNNING_INFO, &header);
        let info = self
            .fetch(addr, asked, ConsumerRunningInfo::from_json)
            .await;
        let said = info
            .ok()
            .and_then(|mut it| it.properties.remove("PROP_CONSUMEORDERLY"));
        Ok(Some(OldConsumerGroup {
            connection,
            is_orderly: said.map(|text| text == "true"),
        }))
    }

    /// The KV entries of one namespace at the NameServer at `addr` (code 219).
    pub async fn kv_entries_at(
        &self,
        addr: &str,
        namespace: &str,
    ) -> Result<BTreeMap<String, String>, AskError> {
        let code = request_code::GET_KVLIST_BY_NAMESPACE;
        let header = KvNamespace {
            namespace: namespace.into(),
        };
        let answer = self.exchange(addr, request(code, &header)).await?;
        match answer.code {
            response_code::SUCCESS => {
                Ok(crate::client::body(addr, code, &answer, KvTable::from_json)?.table)
            }
            response_code::QUERY_NOT_FOUND => Ok(BTreeMap::new()),
            _ => Err(refused(addr, code, answer)),
        }
    }

    /// Sets a KV entry at every NameServer (code 100).
    pub async fn put_kv(&self, namespace: &str, key: &str, value: &str) -> Vec<NameServerAnswer> {
        let header = PutKv {
            namespace: namespace.into(),
            key: key.into(),
            value: value.into(),
        };
        let put = request(request_code::PUT_KV_CONFIG, &header);
        self.ask_every_name_server(&put).await
    }

    /// Gives each of these NameServers the KV entries that it lacks and another one has.
    pub async fn share_kv(&self, addrs: &[String]) -> Result<(), AskError> {
        let mut tables = Vec::new();
        for addr in addrs {
            let list = Command::request(GET_ALL_KV_CONFIG);
            let file = self.fetch(addr, list, KvConfigFile::from_json).await?;
            tables.push(file.config_table);
        }
        // Each NameServer keeps a roster of its own.
        let mut all = BTreeMap::new();
        for (namespace, entries) in tables
            .iter()
            .flatten()
            .filter(|it| it.0 != ROSTER_NAMESPACE)
        {
            all.extend(entries.iter().map(|(key, value)| ((namespace, key), value)));
        }
        for ((namespace, key), value) in all {
            let header = PutKv {
                namespace: namespace.into(),
                key: key.into(),
                value: value.into(),
            };
            for (addr, has) in addrs.iter().zip(&tables) {
                if !has.get(namespace).is_some_and(|it| it.contains_key(key)) {
                    self.ask(addr, request(request_code::PUT_KV_CONFIG, &header))
                        .await?;
                }
            }
        }
        Ok(())
    }
}

/// What any NameServer lists, so that a group which one of them lacks is not overlooked.
fn merged<'a>(infos: impl Iterator<Item = &'a ClusterInfo>) -> ClusterInfo {
    let mut all = ClusterInfo::default();
    for info in infos {
        for (cluster, names) in &info.cluster_addr_table {
            let known = all.cluster_addr_table.entry(cluster.clone()).or_default();
            known.extend(names.iter().cloned());
        }
        for (name, group) in &info.broker_addr_table {
            let known = all.broker_addr_table.entry(name.clone());
            let known = known.or_insert_with(|| group.clone());
            known.broker_addrs.extend(group.broker_addrs.clone());
        }
    }
    all
}

macro_rules! debug_without_secrets {
    ($($name:ident),+) => {$(
        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    )+};
}

debug_without_secrets!(Inventory, OldGroup, OldMaster);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_read_from_its_name() {
        assert_eq!(java_version("V4_9_7"), Some((4, 9, 7)));
        assert_eq!(java_version("V5_0_0_SNAPSHOT"), Some((5, 0, 0)));
        assert_eq!(java_version("HIGHER_VERSION"), None);
    }
}
