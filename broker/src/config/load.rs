//! Reading a broker's configuration, and the checks that involve several keys or the store folder.
//!
//! **Invariant:** reading writes nothing, so a refused configuration leaves the store as it was.

use std::path::Path;

use rmq_config::{ConfigError, Outcome, Problems, Reader, Sources};
use rmq_types::{BrokerName, ClusterName};

use super::{
    BrokerRole, Int, Settings, check_group, delete_hours, memory, parse_addresses, parse_labels,
    parse_levels, refused, settings::TABLE,
};

/// Settings that are built key by key, as a manifest gives them.
#[derive(Debug, Default)]
pub struct Loaded {
    /// The settings.
    pub settings: Settings,
    /// Keys that only the Java broker uses.
    pub without_effect: Vec<String>,
}

impl Loaded {
    /// Sets one key. An unknown key is refused.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
        if !TABLE.set(&mut self.settings, key, value)? {
            self.without_effect.push(key.to_owned());
        }
        Ok(())
    }
}

/// Applies properties text, key by key.
#[cfg(test)]
pub(crate) fn parse_properties(loaded: &mut Loaded, text: &str) -> Result<(), ConfigError> {
    let pairs = rmq_protocol::java_properties::parse(text.as_bytes()).unwrap();
    let mut pairs = pairs.iter();
    pairs.try_for_each(|pair| loaded.set(&pair.key, &pair.value))
}

/// The settings that a broker starts with, or everything that would keep it from starting.
pub fn read(sources: &Sources) -> Result<Outcome<Settings>, Problems> {
    let data = rustix::process::getrlimit(rustix::process::Resource::Data).current;
    let memory_bytes = rmq_store::physical_memory().min(data.unwrap_or(u64::MAX));
    let defaults = memory::defaults_within(memory_bytes);
    let mut reader = Reader::new(&TABLE, defaults, sources);
    reset_id_of_master(&mut reader);
    reader.check_tls(|settings| &settings.tls);
    if reader.config.authentication_enabled {
        reader.check_auth_classes();
    }
    let settings = &reader.config;
    let root = Path::new(&settings.store_path_root_dir);
    let commit_log = reader.given(refused::COMMIT_LOG_KEY).unwrap_or_default();
    let name = Some(&settings.broker_name).filter(|name| !name.is_empty());
    let name = name.and_then(|name| BrokerName::parse(name).err());
    let cluster = ClusterName::parse(&settings.broker_cluster_name).err();
    let problems = [
        cluster.map(|error| format!("brokerClusterName: {error}")),
        name.map(|error| format!("brokerName: {error}")),
        check_group(settings).err().map(|error| error.to_string()),
        parse_addresses(&settings.namesrv_addr).err(),
        parse_levels(&settings.message_delay_level).err(),
        parse_labels(&settings.metrics_label).err(),
        delete_hours(&settings.delete_when).err(),
        refused::check_commit_log(commit_log, root).err(),
        refused::check_not_dledger(root).err(),
        refused::check_not_rocksdb(root).err(),
        refused::check_queue_kinds(root).err(),
    ];
    for problem in problems.iter().flatten() {
        reader.refuse(problem);
    }
    // This has the remaining checks of a start, and stops at its first problem.
    if problems.iter().all(Option::is_none)
        && let Err(error) = super::startup::in_force(reader.config.clone())
    {
        reader.refuse(&error.to_string());
    }
    reader.finish()
}

/// Java gives every master the id 0. Without an explicit role the file may be meant for a slave, so
/// its id stays and is refused.
fn reset_id_of_master(reader: &mut Reader<Settings>) {
    let settings = &reader.config;
    if !settings.enable_controller_mode
        && settings.broker_role == BrokerRole::AsyncMaster
        && settings.broker_id.get() != 0
        && reader.given("brokerRole").is_some()
    {
        reader.config.broker_id = Int::literal(0);
        reader.warn("brokerId: using 0 because this broker is a master, as Java does");
    }
}

/// The Markdown reference of the broker's keys.
#[must_use]
pub fn reference() -> String {
    TABLE.reference(&Settings::default())
}
