//! How a gateway is set up: Java's keys of `rmq-proxy.json`, which YAML reads as well.
//!
//! **Invariant:** a key that is not known is an error, named; a value out of its range too. Only the
//! program reads files; this crate gets the text.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use tonic::codegen::http::uri::Authority;

use crate::tls::{TlsFiles, TlsMode, TlsOptions};

/// Why a configuration is none.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The text cannot be read, or has a key that is not known.
    #[error("the configuration cannot be read: {0}")]
    Text(#[source] Box<serde_saphyr::Error>),
    /// A value is out of its range.
    #[error("{key}={value} is not within {range}")]
    Range {
        /// Which key.
        key: &'static str,
        /// What stands there.
        value: u64,
        /// What may stand there.
        range: &'static str,
    },
    /// No NameServer is named.
    #[error("no NameServer is named: namesrvAddr=host:9876;host:9876")]
    NoNameServer,
    /// An address that is none.
    #[error("remotingAccessAddr={0} is neither host nor host:port")]
    AccessAddr(String),
    /// A mode that there is not.
    #[error("proxyMode={0} is neither CLUSTER nor LOCAL")]
    Mode(String),
    /// A way to speak TLS that there is not.
    #[error("tlsServerMode={0} is none of DISABLED, PERMISSIVE and ENFORCING")]
    TlsMode(String),
    /// Half a certificate, or none where one was asked for.
    #[error("a certificate needs tlsCertPath and tlsKeyPath; tlsTestModeEnable=true does without")]
    TlsFiles,
    /// A key that is locked.
    #[error("tlsKeyPassword is not supported: give the key without a password")]
    TlsPassword,
    /// A gateway of its own that was to be part of a broker.
    #[error("proxyMode=LOCAL is a gateway within a broker: start it with `broker --enable-proxy`")]
    Local,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Raw {
    #[serde(rename = "rocketMQClusterName")]
    _cluster: Option<String>,
    proxy_mode: Option<String>,
    namesrv_addr: Option<String>,
    bind_address: Option<IpAddr>,
    grpc_server_port: Option<u16>,
    remoting_listen_port: Option<u16>,
    remoting_access_addr: Option<String>,
    remoting_request_bytes_max: Option<u64>,
    grpc_max_inbound_message_size: Option<u64>,
    grpc_shutdown_time_seconds: Option<u64>,
    max_message_size: Option<u64>,
    grpc_connections_max: Option<u64>,
    grpc_streams_per_connection_max: Option<u64>,
    grpc_requests_max: Option<u64>,
    grpc_receives_max: Option<u64>,
    grpc_clients_max: Option<u64>,
    registered_clients_max: Option<u64>,
    grpc_delivery_bytes_max: Option<u64>,
    renewed_messages_max: Option<u64>,
    enable_topic_message_type_check: Option<bool>,
    tls_server_mode: Option<String>,
    tls_test_mode_enable: Option<bool>,
    tls_cert_path: Option<PathBuf>,
    tls_key_path: Option<PathBuf>,
    tls_key_password: Option<String>,
    tls_cert_watch_interval_ms: Option<u64>,
}

/// Bounds of what clients may hold in the gateway. Beyond each of them the answer is
/// `TOO_MANY_REQUESTS`, or a connection that is closed at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Longest request, in bytes (`grpcMaxInboundMessageSize`).
    pub request_bytes_max: usize,
    /// Longest body of a message, in bytes (`maxMessageSize`).
    pub body_bytes_max: usize,
    /// Open connections.
    pub connections_max: usize,
    /// Calls at a time on one connection.
    pub streams_per_connection_max: u32,
    /// Calls at a time that do not wait for messages.
    pub requests_max: usize,
    /// Calls at a time that wait for messages.
    pub receives_max: usize,
    /// Clients with settings, and streams of telemetry.
    pub clients_max: usize,
    /// Clients that are registered at brokers, each with connections of its own; one beyond is served
    /// and not shown there.
    pub registered_max: usize,
    /// Bytes of popped messages that clients have not taken yet.
    pub delivery_bytes_max: usize,
    /// Bytes of requests of all 4.x clients that are not answered yet; beyond it: `SYSTEM_BUSY`.
    pub remoting_bytes_max: usize,
    /// Messages that are kept invisible for push consumers.
    pub renewed_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            request_bytes_max: 16 * 1024 * 1024,
            body_bytes_max: rmq_types::limits::BODY_BYTES_MAX,
            connections_max: 20_000,
            streams_per_connection_max: 1_024,
            requests_max: 10_000,
            receives_max: 50_000,
            clients_max: 50_000,
            registered_max: 10_000,
            delivery_bytes_max: 256 * 1024 * 1024,
            remoting_bytes_max: 256 * 1024 * 1024,
            renewed_max: 500_000,
        }
    }
}

/// Where clients of the 4.x protocol connect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RemotingPort {
    /// One port below that of gRPC (8080 beside 8081), if nobody has it.
    #[default]
    Beside,
    /// This port.
    At(u16),
    /// Nowhere.
    Off,
}

/// Where clients of the 4.x protocol reach a gateway behind a balancer: a host, as in Java, or `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessAddr(Authority);

impl AccessAddr {
    /// Reads one; an empty text, which is Java's default, is none.
    pub fn parse(text: &str) -> Result<Option<Self>, ConfigError> {
        if text.is_empty() {
            return Ok(None);
        }
        let is_whole = |addr: &Authority| {
            let has_port = addr.port_u16().is_some_and(|port| port > 0);
            !addr.host().is_empty() && !text.contains('@') && (has_port || addr.host() == text)
        };
        match text.parse() {
            Ok(addr) if is_whole(&addr) => Ok(Some(Self(addr))),
            _ => Err(ConfigError::AccessAddr(text.to_owned())),
        }
    }

    /// As `host:port`, with this port if it names none.
    pub(crate) fn or_port(&self, port: u16) -> String {
        format!("{}:{}", self.0.host(), self.0.port_u16().unwrap_or(port))
    }
}

/// A gateway's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// It is to be part of a broker's process (`proxyMode=LOCAL`); whoever starts both takes this
    /// back, because the gateway itself works in the same way.
    pub local: bool,
    /// Where clients connect; port 0 takes a free one.
    pub listen: SocketAddr,
    /// Where clients of the 4.x protocol connect (`remotingListenPort`; 0: nowhere).
    pub remoting: RemotingPort,
    /// What their routes name (`remotingAccessAddr`); without it, where their connection came in.
    pub remoting_access: Option<AccessAddr>,
    /// NameServers, `host:port`.
    pub name_servers: Vec<String>,
    /// Bounds.
    pub limits: Limits,
    /// Whether a message must be of the kind its topic takes.
    pub check_message_type: bool,
    /// How long an orderly stop waits for calls.
    pub shutdown_patience: Duration,
    /// How the port of gRPC speaks TLS.
    pub tls: TlsOptions,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            local: false,
            listen: SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 8081),
            remoting: RemotingPort::default(),
            remoting_access: None,
            name_servers: Vec::new(),
            limits: Limits::default(),
            check_message_type: true,
            shutdown_patience: Duration::from_secs(30),
            tls: TlsOptions::default(),
        }
    }
}

impl Options {
    /// Reads a configuration: JSON or YAML with Java's keys.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        Self::parse_within(text, u64::MAX)
    }

    /// As [`Options::parse`], for a process that may use `memory_bytes`: deliveries take at most a quarter
    /// of them, and so do requests of 4.x clients, unless the text says how much.
    pub fn parse_within(text: &str, memory_bytes: u64) -> Result<Self, ConfigError> {
        let raw: Raw = if text.trim().is_empty() {
            Raw::default()
        } else {
            serde_saphyr::from_str(text).map_err(|e| ConfigError::Text(Box::new(e)))?
        };
        let mut options = Self::default();
        match raw.proxy_mode.as_deref() {
            None => {}
            Some(mode) if mode.eq_ignore_ascii_case("cluster") => {}
            Some(mode) if mode.eq_ignore_ascii_case("local") => options.local = true,
            Some(mode) => return Err(ConfigError::Mode(mode.to_owned())),
        }
        if let Some(ip) = raw.bind_address {
            options.listen.set_ip(ip);
        }
        if let Some(port) = raw.grpc_server_port {
            options.listen.set_port(port);
        }
        options.remoting = match raw.remoting_listen_port {
            None => RemotingPort::Beside,
            Some(0) => RemotingPort::Off,
            Some(port) => RemotingPort::At(port),
        };
        if let Some(addr) = &raw.remoting_access_addr {
            options.remoting_access = AccessAddr::parse(addr)?;
        }
        if let Some(list) = &raw.namesrv_addr {
            options.name_servers = addresses(list);
        }
        if let Some(check) = raw.enable_topic_message_type_check {
            options.check_message_type = check;
        }
        if let Some(seconds) = raw.grpc_shutdown_time_seconds {
            let seconds = ranged("grpcShutdownTimeSeconds", seconds, 0..=3_600, "0 and 3600")?;
            options.shutdown_patience = Duration::from_secs(seconds);
        }
        options.limits = raw.limits(memory_bytes)?;
        options.tls = raw.tls()?;
        Ok(options)
    }

    /// The configuration in force, as [`Options::parse`] reads it.
    #[must_use]
    pub fn show(&self) -> String {
        let limits = &self.limits;
        let mode = if self.local { "LOCAL" } else { "CLUSTER" };
        let lines = [
            ("proxyMode", mode.to_owned()),
            ("namesrvAddr", format!("{:?}", self.name_servers.join(";"))),
            ("bindAddress", format!("{:?}", self.listen.ip().to_string())),
            ("grpcServerPort", self.listen.port().to_string()),
            (
                "grpcMaxInboundMessageSize",
                limits.request_bytes_max.to_string(),
            ),
            ("maxMessageSize", limits.body_bytes_max.to_string()),
            ("grpcConnectionsMax", limits.connections_max.to_string()),
            (
                "grpcStreamsPerConnectionMax",
                limits.streams_per_connection_max.to_string(),
            ),
            ("grpcRequestsMax", limits.requests_max.to_string()),
            ("grpcReceivesMax", limits.receives_max.to_string()),
            ("grpcClientsMax", limits.clients_max.to_string()),
            ("registeredClientsMax", limits.registered_max.to_string()),
            (
                "grpcDeliveryBytesMax",
                limits.delivery_bytes_max.to_string(),
            ),
            (
                "remotingRequestBytesMax",
                limits.remoting_bytes_max.to_string(),
            ),
            ("renewedMessagesMax", limits.renewed_max.to_string()),
            (
                "enableTopicMessageTypeCheck",
                self.check_message_type.to_string(),
            ),
            (
                "grpcShutdownTimeSeconds",
                self.shutdown_patience.as_secs().to_string(),
            ),
        ];
        let remoting = match self.remoting {
            RemotingPort::Beside => None,
            RemotingPort::Off => Some(("remotingListenPort", "0".to_owned())),
            RemotingPort::At(port) => Some(("remotingListenPort", port.to_string())),
        };
        let access = self.remoting_access.as_ref();
        let access = access.map(|addr| ("remotingAccessAddr", format!("{:?}", addr.0.as_str())));
        let mut text = String::new();
        let tls = shown_tls(&self.tls);
        for (key, value) in lines.into_iter().chain(remoting).chain(access).chain(tls) {
            text.push_str(key);
            text.push_str(": ");
            text.push_str(&value);
            text.push('\n');
        }
        text
    }

    /// Whether a gateway can be started with it.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.local {
            return Err(ConfigError::Local);
        }
        if self.name_servers.is_empty() {
            return Err(ConfigError::NoNameServer);
        }
        Ok(())
    }
}

/// The addresses of a list with semicolons between.
fn addresses(list: &str) -> Vec<String> {
    list.split(';')
        .map(str::trim)
        .filter(|addr| !addr.is_empty())
        .map(str::to_owned)
        .collect()
}

fn shown_tls(tls: &TlsOptions) -> Vec<(&'static str, String)> {
    let mode = match tls.mode {
        TlsMode::Disabled => "DISABLED",
        TlsMode::Permissive => "PERMISSIVE",
        TlsMode::Enforcing => "ENFORCING",
    };
    let mut lines = vec![
        ("tlsServerMode", mode.to_owned()),
        ("tlsTestModeEnable", tls.files.is_none().to_string()),
        ("tlsCertWatchIntervalMs", tls.watch.as_millis().to_string()),
    ];
    if let Some(files) = &tls.files {
        let quoted = |path: &PathBuf| format!("{:?}", path.display().to_string());
        lines.push(("tlsCertPath", quoted(&files.certificate)));
        lines.push(("tlsKeyPath", quoted(&files.key)));
    }
    lines
}

fn ranged(
    key: &'static str,
    value: u64,
    range: std::ops::RangeInclusive<u64>,
    told: &'static str,
) -> Result<u64, ConfigError> {
    if range.contains(&value) {
        return Ok(value);
    }
    Err(ConfigError::Range {
        key,
        value,
        range: told,
    })
}

impl Raw {
    fn tls(&self) -> Result<TlsOptions, ConfigError> {
        let mut tls = TlsOptions::default();
        tls.mode = match self.tls_server_mode.as_deref() {
            None => tls.mode,
            Some(mode) if mode.eq_ignore_ascii_case("disabled") => TlsMode::Disabled,
            Some(mode) if mode.eq_ignore_ascii_case("permissive") => TlsMode::Permissive,
            Some(mode) if mode.eq_ignore_ascii_case("enforcing") => TlsMode::Enforcing,
            Some(mode) => return Err(ConfigError::TlsMode(mode.to_owned())),
        };
        if self
            .tls_key_password
            .as_deref()
            .is_some_and(|it| !it.is_empty())
        {
            return Err(ConfigError::TlsPassword);
        }
        // As in Java, the test mode wins over the files.
        tls.files = match (
            self.tls_test_mode_enable,
            &self.tls_cert_path,
            &self.tls_key_path,
        ) {
            (Some(true), _, _) | (None, None, None) => None,
            (_, Some(certificate), Some(key)) => Some(TlsFiles {
                certificate: certificate.clone(),
                key: key.clone(),
            }),
            _ => return Err(ConfigError::TlsFiles),
        };
        if let Some(millis) = self.tls_cert_watch_interval_ms {
            let range = 1_000..=86_400_000;
            let millis = ranged("tlsCertWatchIntervalMs", millis, range, "1000 and 86400000")?;
            tls.watch = Duration::from_millis(millis);
        }
        Ok(tls)
    }

    fn limits(&self, memory_bytes: u64) -> Result<Limits, ConfigError> {
        let mut limits = Limits::default();
        let bytes = |key, value: Option<u64>, old: usize| match value {
            None => Ok(old),
            Some(value) => ranged(key, value, 1_024..=(1 << 32), "1024 and 4294967296")
                .map(|value| value as usize),
        };
        let count = |key, value: Option<u64>, old: usize| match value {
            None => Ok(old),
            Some(value) => {
                ranged(key, value, 1..=10_000_000, "1 and 10000000").map(|value| value as usize)
            }
        };
        limits.request_bytes_max = bytes(
            "grpcMaxInboundMessageSize",
            self.grpc_max_inbound_message_size,
            limits.request_bytes_max,
        )?;
        limits.body_bytes_max = bytes(
            "maxMessageSize",
            self.max_message_size,
            limits.body_bytes_max,
        )?;
        limits.delivery_bytes_max = bytes(
            "grpcDeliveryBytesMax",
            self.grpc_delivery_bytes_max,
            (limits.delivery_bytes_max as u64).min(memory_bytes / 4) as usize,
        )?;
        limits.remoting_bytes_max = bytes(
            "remotingRequestBytesMax",
            self.remoting_request_bytes_max,
            (limits.remoting_bytes_max as u64).min(memory_bytes / 4) as usize,
        )?;
        limits.connections_max = count(
            "grpcConnectionsMax",
            self.grpc_connections_max,
            limits.connections_max,
        )?;
        limits.streams_per_connection_max = count(
            "grpcStreamsPerConnectionMax",
            self.grpc_streams_per_connection_max,
            limits.streams_per_connection_max as usize,
        )? as u32;
        limits.requests_max = count(
            "grpcRequestsMax",
            self.grpc_requests_max,
            limits.requests_max,
        )?;
        limits.receives_max = count(
            "grpcReceivesMax",
            self.grpc_receives_max,
            limits.receives_max,
        )?;
        limits.clients_max = count("grpcClientsMax", self.grpc_clients_max, limits.clients_max)?;
        limits.registered_max = count(
            "registeredClientsMax",
            self.registered_clients_max,
            limits.registered_max,
        )?;
        limits.renewed_max = count(
            "renewedMessagesMax",
            self.renewed_messages_max,
            limits.renewed_max,
        )?;
        Ok(limits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn javas_json_and_yaml_are_read_and_what_is_shown_reads_back() {
        let json = r#"{"rocketMQClusterName":"DefaultCluster","namesrvAddr":"a:1; b:2",
            "grpcServerPort":18081,"proxyMode":"cluster"}"#;
        let options = Options::parse(json).unwrap();
        assert_eq!(options.name_servers, ["a:1", "b:2"]);
        assert_eq!(options.listen.port(), 18_081);
        let yaml = "bindAddress: 127.0.0.1\ngrpcReceivesMax: 7\nmaxMessageSize: 2048\n\
            remotingListenPort: 18080\n";
        let other = Options::parse(yaml).unwrap();
        assert_eq!(other.remoting, RemotingPort::At(18_080));
        assert_eq!(other.limits.receives_max, 7);
        for options in [options, other, Options::default()] {
            assert_eq!(Options::parse(&options.show()).unwrap(), options);
        }
    }

    #[test]
    fn an_access_address_is_a_host_with_or_without_a_port() {
        let parse = |addr: &str| Options::parse(&format!("remotingAccessAddr: '{addr}'"));
        for (addr, named) in [("mq", "mq:80"), ("mq:7", "mq:7"), ("[::1]", "[::1]:80")] {
            let options = parse(addr).unwrap();
            assert_eq!(Options::parse(&options.show()).unwrap(), options);
            assert_eq!(options.remoting_access.unwrap().or_port(80), named);
        }
        assert_eq!(parse("").unwrap().remoting_access, None);
        for bad in ["mq:", "mq:0", "mq:99999", ":7", "a b", "a@mq:7", "tcp://mq"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn deliveries_take_a_quarter_of_a_small_memory_unless_told_otherwise() {
        let limits = |text, memory| Options::parse_within(text, memory).unwrap().limits;
        assert_eq!(limits("", 128 << 20).delivery_bytes_max, 32 << 20);
        assert_eq!(limits("", 128 << 20).remoting_bytes_max, 32 << 20);
        assert_eq!(limits("", 8 << 30), Limits::default());
        let told = limits("grpcDeliveryBytesMax: 100000000", 128 << 20);
        assert_eq!(told.delivery_bytes_max, 100_000_000);
    }

    #[test]
    fn what_is_unknown_or_out_of_range_is_named() {
        let said = |text: &str| Options::parse(text).unwrap_err().to_string();
        assert!(said("nonsense: 1").contains("nonsense"));
        assert!(said("proxyMode: SOMEWHERE").contains("SOMEWHERE"));
        assert!(said("grpcReceivesMax: 0").contains("grpcReceivesMax=0"));
        assert!(said("grpcServerPort: 99999").contains("cannot be read"));
        assert!(said("[").contains("cannot be read"));
    }

    #[test]
    fn a_certificate_is_whole_or_made_and_the_test_mode_wins() {
        let both = "tlsCertPath: /c.pem\ntlsKeyPath: /k.pem\ntlsServerMode: enforcing\n";
        let options = Options::parse(both).unwrap();
        assert_eq!(options.tls.mode, TlsMode::Enforcing);
        assert_eq!(Options::parse(&options.show()).unwrap(), options);
        let test = Options::parse(&format!("{both}tlsTestModeEnable: true")).unwrap();
        assert_eq!(test.tls.files, None);
        let said = |text: &str| Options::parse(text).unwrap_err().to_string();
        assert!(said("tlsCertPath: /c.pem").contains("tlsKeyPath"));
        assert!(said("tlsTestModeEnable: false").contains("tlsCertPath"));
        assert!(said("tlsKeyPassword: secret").contains("tlsKeyPassword"));
        assert!(said("tlsServerMode: some").contains("some"));
    }

    #[test]
    fn local_mode_is_the_brokers_business() {
        let mut options = Options::parse("proxyMode: LOCAL\nnamesrvAddr: 'a:1'").unwrap();
        assert_eq!(Options::parse(&options.show()).unwrap(), options);
        assert!(
            options
                .check()
                .unwrap_err()
                .to_string()
                .contains("--enable-proxy")
        );
        options.local = false;
        assert!(options.check().is_ok());
    }

    #[test]
    fn a_gateway_needs_a_name_server() {
        assert!(Options::default().check().is_err());
        assert!(
            Options::parse("namesrvAddr: ' ; '")
                .unwrap()
                .check()
                .is_err()
        );
    }
}
