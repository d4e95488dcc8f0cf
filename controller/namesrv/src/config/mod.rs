//! Options of a NameServer: typed values, the Java keys they are known by, and live changes.
//!
//! **Invariant:** text becomes options whole or not at all, and what a key reads back as is what is
//! in force. Changes made over the wire last until the process ends: nothing that a peer says is
//! ever written to a configuration file (CVE-2023-37582).

mod keys;
mod live;

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use rmq_config::{Given, NamespaceMode, Outcome, Problems, Reader, Sources};
use rmq_net::admission::AdmissionOptions;
use rmq_protocol::java_properties;

pub use live::UpdateError;
pub use rmq_config::{ConfigError, Form};

use crate::route::Policy;
use keys::TABLE;

/// Settings that may change while the server runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveOptions {
    /// Time between two looks for silent brokers.
    pub scan_interval: Duration,
    /// Fill `orderTopicConf` of routes from the KV configuration.
    pub order_message_enable: bool,
    /// Give brokers the ordered topics when they register.
    pub return_order_topic_config_to_broker: bool,
    /// Show the smallest replica in a missing master's place.
    pub support_acting_master: bool,
    /// Tell groups of a new smallest broker id.
    pub notify_min_broker_id_changed: bool,
    /// Answer request 206.
    pub enable_all_topic_list: bool,
    /// Answer requests 224 and 311 to 313.
    pub enable_topic_list: bool,
    /// Refuse route queries until brokers had time to register.
    pub need_wait_for_service: bool,
    /// How long that is.
    pub wait_for_service: Duration,
    /// Take each registration as the broker's whole topic table.
    pub delete_topic_with_broker_registration: bool,
}

impl Default for LiveOptions {
    fn default() -> Self {
        Self {
            scan_interval: Duration::from_secs(5),
            order_message_enable: false,
            return_order_topic_config_to_broker: true,
            support_acting_master: false,
            notify_min_broker_id_changed: false,
            enable_all_topic_list: true,
            enable_topic_list: true,
            need_wait_for_service: false,
            wait_for_service: Duration::from_secs(45),
            delete_topic_with_broker_registration: false,
        }
    }
}

impl LiveOptions {
    /// The part of the settings that the route table follows.
    #[must_use]
    pub fn policy(&self) -> Policy {
        Policy {
            support_acting_master: self.support_acting_master,
            notify_min_broker_id_changed: self.notify_min_broker_id_changed,
            delete_topic_with_registration: self.delete_topic_with_broker_registration,
        }
    }
}

/// Everything a NameServer is started with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamesrvOptions {
    /// Address to listen on.
    pub bind_address: IpAddr,
    /// Port to listen on; 0 takes a free one.
    pub listen_port: u16,
    /// Ports whose clients receive the addresses of an additional listener, by its name.
    pub listener_ports: BTreeMap<String, u16>,
    /// Who may administer it.
    pub admission: AdmissionOptions,
    /// File of the KV configuration.
    pub kv_path: PathBuf,
    /// A connection is closed after this time without traffic.
    pub idle_timeout: Duration,
    /// Most connections served at once.
    pub connections_max: usize,
    /// Whether a connection may start with a PROXY protocol header.
    pub proxy_protocol: bool,
    /// Which route a client with a namespace receives.
    pub namespace_mode: NamespaceMode,
    /// TLS, and how servers identify each other.
    pub tls: rmq_config::tls::TlsSettings,
    /// Keys that cannot be changed over the wire, beyond those that never can.
    pub black_list: Vec<String>,
    /// What may change while the server runs.
    pub live: LiveOptions,
}

/// Options read from a file, and what the reader should know about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parsed {
    /// The options.
    pub options: NamesrvOptions,
    /// Java keys in the text that have no effect here, one line each.
    pub notes: Vec<String>,
}

impl NamesrvOptions {
    /// Java's defaults, with the KV file in `data_dir`.
    #[must_use]
    pub fn new(data_dir: &Path) -> Self {
        Self {
            bind_address: IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            listen_port: 9876,
            listener_ports: BTreeMap::new(),
            admission: AdmissionOptions::default(),
            kv_path: data_dir.join("kvConfig.json"),
            idle_timeout: Duration::from_mins(2),
            connections_max: 65_536,
            proxy_protocol: false,
            namespace_mode: NamespaceMode::Auto,
            tls: rmq_config::tls::TlsSettings::default(),
            black_list: Vec::new(),
            live: LiveOptions::default(),
        }
    }

    /// Where to listen.
    #[must_use]
    pub fn listen_addr(&self) -> SocketAddr {
        SocketAddr::new(self.bind_address, self.listen_port)
    }

    /// Reads a file and arguments on top of these options.
    pub fn read(self, sources: &Sources) -> Result<Outcome<Self>, Problems> {
        let mut reader = Reader::new(&TABLE, self, sources);
        reader.check_tls(|options| &options.tls);
        reader.finish()
    }

    /// As [`NamesrvOptions::parse_as`], for properties.
    pub fn parse(self, text: &str) -> Result<Parsed, ConfigError> {
        self.parse_as(Form::Properties, text)
    }

    /// Applies keys as a manifest gives them: an unknown key is refused, and the first error is returned.
    pub fn parse_as(mut self, form: Form, text: &str) -> Result<Parsed, ConfigError> {
        let mut notes = Vec::new();
        for entry in rmq_config::entries(form, text)? {
            let (name, _) = TABLE.find(form, &entry.key)?;
            let Given::Text(value) = entry.value else {
                return Err(ConfigError::Yaml(format!("{name} needs a single value")));
            };
            if !TABLE.set(&mut self, name, &value)? {
                notes.push(format!("line {}: {name} has no effect here", entry.line));
            }
        }
        Ok(Parsed {
            options: self,
            notes,
        })
    }

    /// The Markdown reference of the NameServer's keys.
    #[must_use]
    pub fn reference() -> String {
        TABLE.reference(&Self::new(Path::new("~/namesrv")))
    }

    /// Applies a change sent over the wire (request 318): all of it, or nothing with the reason.
    pub fn updated(&self, text: &[u8]) -> Result<Self, UpdateError> {
        live::update(self, text)
    }

    /// What is in force, as properties text with Java's keys. Holds no secret: there is none.
    #[must_use]
    pub fn to_properties(&self) -> String {
        java_properties::write(TABLE.entries(self))
    }
}
