//! Options of a controller and the Java keys they are known by.
//!
//! **Invariant:** a file that describes a quorum never starts a controller that is alone. Keys of the
//! replicated configuration are read too: a leader sets those that nobody has set yet.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

use rmq_config::{
    Change, Form, Key, Outcome, Problems, Reader, Sources, Table, java, key, syntax::Syntax,
};
use rmq_controller_fsm::{State, config_in_force};
use rmq_net::admission::AdmissionOptions;
use rmq_protocol::java_properties;

/// Controllers of a group.
const PEERS_MAX: usize = 16;

/// Why a configuration was refused.
pub type ConfigError = Problems;
/// Options that were read, with their warnings.
pub type Parsed = Outcome<ControllerOptions>;

/// The options while they are read.
#[derive(Debug)]
struct Draft {
    options: ControllerOptions,
    store_path: Option<PathBuf>,
    bind_address: Option<IpAddr>,
}

static TABLE: Table<Draft> = Table {
    java_form: Form::Properties,
    keys: KEYS,
    shared: rmq_config::tls_keys!(Draft => options.tls),
    pinned: &[java::TLS],
    ignored: &[IGNORED, java::NETTY],
    guarded: &[
        "authenticationEnabled",
        "bindAddress",
        "controllerDLegerGroup",
        "controllerDLegerPeers",
        "controllerDLegerSelfId",
        "controllerStorePath",
        "controllerType",
        "jRaftInitConf",
        "replicationAck",
    ],
};

/// A key of the replicated configuration, whose state machine knows the accepted values.
macro_rules! seed {
    ($name:literal, $doc:literal) => {
        Key::<Draft> {
            name: $name,
            change: Change::Live,
            doc: $doc,
            expected: || expected_seed($name),
            get: |draft| draft.options.seeds.get($name).cloned(),
            set: |draft, text| set_seed(&mut draft.options, $name, text),
        }
    };
}

#[rustfmt::skip]
const KEYS: &[Key<Draft>] = &[
    key!(Draft, Restart "controllerDLegerGroup": Group => options.group,
        "Name of the quorum."),
    key!(Draft, Restart "controllerDLegerPeers": Peers => options.peers,
        "All controllers of the quorum."),
    key!(Draft, Restart "controllerDLegerSelfId": Id => options.id,
        "This controller's id among the peers."),
    key!(Draft, Restart "controllerStorePath": Option<PathBuf> => store_path,
        "Data folder; ~/DledgerController when empty."),
    key!(Draft, Restart "bindAddress": Option<IpAddr> => bind_address,
        "Address to listen on; all when empty. The port is that of this controller's own peer entry."),
    key!(Draft, Restart "adminCredentialsFile": Option<PathBuf> => options.admission.administrators,
        "JSON list of the administrators' accessKey and secretKey; reloaded when it changes."),
    key!(Draft, Restart "authAuditOnly": bool => options.admission.audit_only,
        "Whether requests that authenticationEnabled would deny are logged and served."),
    key!(Draft, Restart "authenticationEnabled": bool => options.admission.authentication,
        "Whether administrative requests and those of servers need credentials."),
    seed!("scanNotActiveBrokerInterval",
        "Accepted and reported as in Java; masterDetectMillis and replicaTimeoutMillis control detection."),
    seed!("scanInactiveMasterInterval",
        "Accepted and reported as in Java; masterDetectMillis controls detection."),
    seed!("enableElectUncleanMaster",
        "Whether an administrator may force an election that can lose messages. It never starts one."),
    seed!("notifyBrokerRoleChanged",
        "Whether brokers are notified of a new master at once."),
    seed!("masterLeaseMillis",
        "How long a confirmed heartbeat lets a master accept writes."),
    seed!("masterDetectMillis",
        "Silence after which a master is considered lost; at least masterLeaseMillis + 1000."),
    seed!("closedConnectionGraceMillis",
        "Least time between a master's closed connection and the end of its epoch, if it acknowledges without replicas."),
    seed!("replicaTimeoutMillis",
        "Silence after which a replica is considered down, unless its heartbeat sets another timeout."),
    seed!("replicationAck",
        "Which members hold a message before it is acknowledged."),
    seed!("restartWaitMillis",
        "How long an election that must rely on restarted members waits for the others."),
];

/// Keys of Java 5.0 to 5.5 that have no effect here.
#[rustfmt::skip]
const IGNORED: &[&str] = &[
    "configBlackList", "configStorePath", "controllerRequestThreadPoolQueueCapacity",
    "controllerThreadPoolNums", "controllerType", "electMasterMaxRetryCount", "isProcessReadEvent",
    "jRaftControllerRPCAddr", "jRaftElectionTimeoutMs", "jRaftGroupId", "jRaftInitConf",
    "jRaftScanWaitTimeoutMs", "jRaftServerId", "jRaftSnapshotIntervalSecs", "jraftConfig",
    "listenPort", "mappedFileSize", "metricGrpcExporterIntervalInMills",
    "metricGrpcExporterTimeOutInMills", "metricLoggingExporterIntervalInMills",
    "metricsExporterType", "metricsGrpcExporterHeader", "metricsGrpcExporterTarget",
    "metricsInDelta", "metricsLabel", "metricsPromExporterHost", "metricsPromExporterPort",
    "processReadEvent", "rocketmqHome", "serverChannelMaxIdleTimeSeconds", "serverSelectorThreads",
];

struct Group;

impl Syntax for Group {
    type Value = String;
    fn parse(text: &str) -> Result<String, String> {
        let name = Some(text.to_owned()).filter(|name| !name.is_empty());
        name.ok_or_else(Self::mismatch)
    }
    fn render(value: &String) -> Option<String> {
        Some(value.clone())
    }
    fn expected() -> String {
        "a name".to_owned()
    }
}

struct Peers;

impl Syntax for Peers {
    type Value = BTreeMap<u64, Peer>;
    fn parse(text: &str) -> Result<Self::Value, String> {
        parse_peers(text)
    }
    fn render(value: &Self::Value) -> Option<String> {
        Some(peers_text(value))
    }
    fn expected() -> String {
        format!("1 to {PEERS_MAX} of id-host:port, separated by semicolons")
    }
}

struct Id;

impl Syntax for Id {
    type Value = u64;
    fn parse(text: &str) -> Result<u64, String> {
        parse_name(text)
    }
    fn render(value: &u64) -> Option<String> {
        Some(format!("n{value}"))
    }
    fn expected() -> String {
        "n0 to n255".to_owned()
    }
}

/// One controller of the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// `n0`.
    pub name: String,
    /// `host:port`.
    pub address: String,
}

/// Everything a controller is started with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerOptions {
    /// Name of the group of controllers.
    pub group: String,
    /// All controllers by number: the digits of their names.
    pub peers: BTreeMap<u64, Peer>,
    /// This one's number.
    pub id: u64,
    /// Who may administer it.
    pub admission: AdmissionOptions,
    /// Its folder.
    pub store_path: PathBuf,
    /// Where to listen, if not on every address with the port of its own peer.
    pub listen: Option<SocketAddr>,
    /// TLS, and how servers identify each other.
    pub tls: rmq_config::tls::TlsSettings,
    /// Keys of the replicated configuration that the file sets.
    pub seeds: BTreeMap<String, String>,
}

impl ControllerOptions {
    /// One controller alone on this computer.
    #[must_use]
    pub fn new(store_path: &Path) -> Self {
        let alone = Peer {
            name: "n0".to_owned(),
            address: "127.0.0.1:9878".to_owned(),
        };
        Self {
            group: "DefaultControllerGroup".to_owned(),
            peers: BTreeMap::from([(0, alone)]),
            id: 0,
            admission: AdmissionOptions::default(),
            store_path: store_path.to_owned(),
            listen: None,
            tls: rmq_config::tls::TlsSettings::default(),
            seeds: BTreeMap::new(),
        }
    }

    /// Reads a file and arguments on top of these options.
    pub fn read(self, sources: &Sources) -> Result<Parsed, ConfigError> {
        let mut reader = Reader::new(&TABLE, self.draft(), sources);
        check_quorum(&mut reader);
        reader.check_tls(|draft| &draft.options.tls);
        if let Err(problem) = check_seeds(&reader.config.options.seeds) {
            reader.refuse(&problem);
        }
        Ok(reader.finish()?.map(|draft| {
            let mut options = draft.options;
            options.store_path = draft.store_path.unwrap_or(options.store_path);
            if let (Some(ip), Ok(own)) = (draft.bind_address, options.listen_addr()) {
                options.listen = Some(SocketAddr::new(ip, own.port()));
            }
            options
        }))
    }

    fn draft(self) -> Draft {
        Draft {
            options: self,
            store_path: None,
            bind_address: None,
        }
    }

    /// The Markdown reference of the controller's keys.
    #[must_use]
    pub fn reference() -> String {
        let mut defaults = Self::new(Path::new(""));
        defaults.seeds = config_in_force(&State::default());
        TABLE.reference(&defaults.draft())
    }

    /// Where to listen.
    pub fn listen_addr(&self) -> Result<SocketAddr, String> {
        if let Some(listen) = self.listen {
            return Ok(listen);
        }
        let own = self
            .peers
            .get(&self.id)
            .map_or("", |peer| peer.address.as_str());
        let port = own.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let port = port.ok_or_else(|| format!("{own:?} is not in the form host:port"))?;
        Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port))
    }

    /// What is in force, as properties text: a file that would start the same controller.
    #[must_use]
    pub fn to_properties(&self) -> String {
        java_properties::write(TABLE.entries(&Draft {
            options: self.clone(),
            store_path: Some(self.store_path.clone()),
            bind_address: self.listen.map(|listen| listen.ip()),
        }))
    }
}

/// The defaults describe one controller alone, so every member of a quorum that is described in
/// other keys would lead a quorum of its own.
fn check_quorum(reader: &mut Reader<Draft>) {
    let has = |key| reader.given(key).is_some();
    let (has_peers, has_id) = (has("controllerDLegerPeers"), has("controllerDLegerSelfId"));
    let kind = reader.given("controllerType").unwrap_or_default();
    let jraft_key = if kind.to_ascii_lowercase().starts_with("jraft") {
        Some("controllerType")
    } else {
        let keys = ["jRaftInitConf", "jRaftServerId", "jRaftControllerRPCAddr"];
        keys.into_iter().find(|key| has(key))
    };
    let options = &reader.config.options;
    let (id, is_peer) = (options.id, options.peers.contains_key(&options.id));
    let lacks_id = !has_id && options.peers.len() > 1;
    if let Some(key) = jraft_key.filter(|_| !has_peers || lacks_id) {
        reader.refuse(&format!(
            "{key}: the jRaft keys do not form a quorum here; list the addresses of \
             jRaftControllerRPCAddr as controllerDLegerPeers=n0-host:port;n1-host:port;... and \
             give each controller its own controllerDLegerSelfId"
        ));
    } else if !is_peer && reader.is_valid() {
        reader.refuse(&format!(
            "controllerDLegerSelfId=n{id} is not in controllerDLegerPeers"
        ));
    } else if is_peer && lacks_id {
        reader.warn(&format!(
            "controllerDLegerPeers: controllerDLegerSelfId is not set, so this controller is n{id}"
        ));
    }
}

/// `n0-host:port;n1-host:port`.
pub(crate) fn peers_text(peers: &BTreeMap<u64, Peer>) -> String {
    let peers = peers.values();
    let texts: Vec<String> = peers.map(|p| format!("{}-{}", p.name, p.address)).collect();
    texts.join(";")
}

/// Checks one seed by itself, next to timing values that conflict with no valid one.
fn check_seed(name: &str, value: &str) -> Result<(), String> {
    let seeds = [
        ("masterLeaseMillis", "200"),
        ("masterDetectMillis", "120000"),
        (name, value),
    ];
    let mut all = BTreeMap::new();
    all.extend(seeds.map(|(key, value)| (key.to_owned(), value.to_owned())));
    check_seeds(&all)
}

fn set_seed(options: &mut ControllerOptions, name: &str, text: &str) -> Result<(), String> {
    let value = bool::parse(text).map_or_else(|_| text.to_owned(), |flag| flag.to_string());
    check_seed(name, &value)?;
    options.seeds.insert(name.to_owned(), value);
    Ok(())
}

fn expected_seed(name: &str) -> String {
    let refusal = check_seed(name, "").err().unwrap_or_default();
    let expected = refusal.split_once("must be ").unwrap_or_default().1;
    expected.to_owned()
}

/// The seeds are values that the replicated state would take.
fn check_seeds(seeds: &BTreeMap<String, String>) -> Result<(), String> {
    let command = rmq_controller_fsm::Command::SetConfig(seeds.clone());
    let mut state = State::default();
    rmq_controller_fsm::apply(&mut state, &rmq_controller_fsm::Command::Upgrade);
    let outcome = rmq_controller_fsm::apply(&mut state, &command);
    match outcome.refusal() {
        None => Ok(()),
        Some(refusal) => Err(refusal.to_string()),
    }
}

/// The number of `n7`.
pub(crate) fn parse_name(name: &str) -> Result<u64, String> {
    let digits = name
        .strip_prefix('n')
        .filter(|d| !d.is_empty() && d.len() <= 3);
    let number: Option<u64> = digits.and_then(|digits| digits.parse().ok());
    number
        .filter(|number| *number < 256)
        .ok_or_else(|| format!("{name:?} is not a controller id: use n0 to n255"))
}

/// Refuses what is no `host:port`.
pub(crate) fn parse_address(address: &str) -> Result<(), String> {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    let fits = !host.is_empty() && !host.contains([';', ' ', '\n']) && address.len() < 256;
    if fits && matches!(port.parse::<u16>(), Ok(1..)) {
        return Ok(());
    }
    Err(format!("{address:?} is not in the form host:port"))
}

fn parse_peers(text: &str) -> Result<BTreeMap<u64, Peer>, String> {
    let mut peers = BTreeMap::new();
    for part in text
        .split(';')
        .map(str::trim)
        .filter(|part| !part.is_empty())
    {
        let (name, address) = part
            .split_once('-')
            .ok_or_else(|| format!("{part:?} is not in the form id-host:port"))?;
        let number = parse_name(name)?;
        parse_address(address)?;
        let peer = Peer {
            name: name.to_owned(),
            address: address.to_owned(),
        };
        if peers.insert(number, peer).is_some() {
            return Err(format!("{name} is listed twice"));
        }
    }
    if peers.is_empty() || peers.len() > PEERS_MAX {
        return Err(format!("list 1 to {PEERS_MAX} controllers"));
    }
    Ok(peers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Parsed, ConfigError> {
        ControllerOptions::new(Path::new("data")).read(&Sources::file("a.conf", text))
    }

    const THREE: &str = "controllerDLegerGroup = g\n\
        controllerDLegerPeers = n0-a-host:9877;n1-127.0.0.1:9878;n2-127.0.0.1:9868\n\
        controllerDLegerSelfId = n1\nreplicationAck = Quorum:2\nmappedFileSize = 1\n";

    #[test]
    fn javas_file_is_read_and_printed_back_as_the_same() {
        let parsed = parse(THREE).unwrap();
        let options = parsed.config;
        assert_eq!((options.id, options.peers.len()), (1, 3));
        assert_eq!(options.peers[&0].address, "a-host:9877");
        assert_eq!(options.listen_addr().unwrap().port(), 9878);
        assert_eq!(parsed.ignored, ["mappedFileSize"]);
        assert_eq!(parse(&options.to_properties()).unwrap().config, options);
    }

    #[test]
    fn jraft_keys_are_harmless_once_the_quorum_is_described() {
        let text = format!("{THREE}controllerType=jRaft\njRaftInitConf=a:1\nbindAddress=127.0.0.1");
        let options = parse(&text).unwrap().config;
        assert_eq!(options.peers.len(), 3);
        assert_eq!(options.listen_addr().unwrap().to_string(), "127.0.0.1:9878");
    }

    #[test]
    fn every_key_of_the_replicated_configuration_can_be_seeded() {
        let defaults = config_in_force(&State::default());
        let parsed = parse(&java_properties::write(&defaults)).unwrap();
        assert_eq!(parsed.config.seeds, defaults);
    }

    #[test]
    fn what_nobody_knows_or_makes_no_sense_is_refused_by_name() {
        for (text, part) in [
            ("controllerDLedgerPeers = n0-a:1", "controllerDLegerPeers"),
            ("controllerType = JRAFT", "controllerDLegerPeers"),
            ("jRaftInitConf = a:1,b:1,c:1", "controllerDLegerPeers"),
            (
                "controllerType = jRaft\ncontrollerDLegerPeers = n0-a:1;n1-b:1",
                "controllerDLegerSelfId",
            ),
            ("controllerDLegerPeers = n0", "id-host:port"),
            ("controllerDLegerPeers = n0-a:0", "host:port"),
            ("controllerDLegerPeers = x-a:1", "is not a controller id"),
            ("controllerDLegerPeers = n0-a:1;n0-b:1", "twice"),
            ("controllerDLegerPeers =", "1 to 16"),
            ("controllerDLegerSelfId = n9", "n9"),
            ("masterLeaseMillis = 5000", "masterDetectMillis"),
            ("replicationAck = Some", "Quorum"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
