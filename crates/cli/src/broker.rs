//! `rocketmq broker`: a broker from Java's `broker.conf`.
//!
//! **Invariant:** arguments win over the file. What is wrong with the configuration is said before
//! anything is opened.

use crate::observe::{HealthSource, StartSource};
use crate::proxy;
use crate::role::{self, Place, RoleArgs, Running};
use anyhow::Context as _;
use rmq_broker::config::Settings;
use rmq_broker::{Broker, Probe, Starting, in_force};
use rmq_config::Outcome;
use rmq_protocol::body::RestoreStatus;
use rmq_proxy::ProxyServer;
use rmq_types::SystemClock;
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

/// Where Java's broker finds its zone; counts if the file names none.
pub(crate) const ZONE_VARIABLE: &str = "ROCKETMQ_ZONE";
/// Sets `expectedMembers` if the file does not.
pub(crate) const MEMBERS_VARIABLE: &str = "ROCKETMQ_EXPECTED_MEMBERS";

/// `rocketmq broker`
#[derive(Debug, clap::Args)]
pub(crate) struct BrokerArgs {
    #[command(flatten)]
    role: RoleArgs,
    /// NameServer addresses, such as host1:9876;host2:9876 [default: namesrvAddr in the
    /// configuration file, or the NAMESRV_ADDR environment variable]
    #[arg(short = 'n', long, alias = "namesrvAddr", value_name = "ADDRS")]
    namesrv_addr: Option<String>,
    /// Addresses of the controllers that elect the master, such as host1:9878;host2:9878
    #[arg(long, value_name = "ADDRS")]
    controllers: Option<String>,
    /// IP address or host name to advertise to clients, if it differs from the listen address
    /// (brokerIP1)
    #[arg(long, value_name = "HOST", value_parser = advertised)]
    advertise: Option<String>,
    /// Run a proxy for gRPC clients in this process (proxyMode LOCAL)
    #[arg(long)]
    enable_proxy: bool,
    /// Configuration file of the embedded proxy: Java's rmq-proxy.json, or YAML
    #[arg(long, value_name = "FILE", requires = "enable_proxy")]
    proxy_config: Option<PathBuf>,
}

pub(crate) fn run(args: &BrokerArgs) -> anyhow::Result<()> {
    let read = configure(args)?;
    let (settings, mut warnings) = (read.config, read.warnings);
    let role = &args.role;
    if role.print_config {
        return role::print_config(&shown(settings, &read.ignored)?, &warnings);
    }
    // A change over the wire may have set or removed the NameServers.
    let name_servers = in_force(settings.clone())?.namesrv_addr;
    if name_servers.trim_matches([';', ',', ' ']).is_empty() {
        warnings.push(
            "no NameServer is configured, so clients cannot discover this broker: use -n \
             host:9876, the key namesrvAddr, or NAMESRV_ADDR"
                .to_owned(),
        );
    }
    let http = SocketAddr::new(
        ip(
            "metricsPromExporterHost",
            &settings.metrics_prom_exporter_host,
        )?,
        settings.metrics_prom_exporter_port.get() as u16,
    );
    let data = PathBuf::from(&settings.store_path_root_dir);
    let proxy = args
        .enable_proxy
        .then(|| proxy::within_broker(args.proxy_config.as_deref(), &settings))
        .transpose()?
        .map(|read| {
            warnings.extend(read.warnings);
            read.config
        });
    let starting = Arc::new(Starting::default());
    let place = Place {
        role: "broker",
        http,
        data: &data,
        starting: Arc::new(Start(Arc::clone(&starting))),
        warnings: &warnings,
        tls: settings.tls.clone(),
    };
    role::run(role, &place, async || {
        let broker = Box::pin(Broker::start(settings, Arc::new(SystemClock), starting)).await?;
        let Some(options) = proxy else {
            let proxy = None;
            return Ok(Server { broker, proxy });
        };
        match Box::pin(ProxyServer::start(options, Arc::new(SystemClock))).await {
            Ok(proxy) => {
                tracing::info!(address = %proxy.local_addr(), "serving gRPC clients");
                let proxy = Some(proxy);
                Ok(Server { broker, proxy })
            }
            Err(error) => {
                broker.shutdown().await?;
                Err(error.into())
            }
        }
    })
}

/// Networks write an address with the size of its net, `10.0.0.7/24`.
fn advertised(text: &str) -> Result<String, String> {
    let host = text.split('/').next().unwrap_or_default().trim();
    if host.is_empty() {
        return Err("the address is empty; it may not have been assigned yet".to_owned());
    }
    Ok(host.to_owned())
}

/// The settings of the file, the arguments and the environment.
fn configure(args: &BrokerArgs) -> anyhow::Result<Outcome<Settings>> {
    let role = &args.role;
    let mut sources = role.sources()?;
    if let Some(name_servers) = &args.namesrv_addr {
        sources.set("-n", "namesrvAddr", name_servers);
    }
    if let Some(controllers) = &args.controllers {
        sources.set("--controllers", "enableControllerMode", "true");
        sources.set("--controllers", "controllerAddr", controllers);
    }
    if let Some(advertise) = &args.advertise {
        sources.set("--advertise", "brokerIP1", advertise);
    }
    if let Some(listen) = role.listen {
        sources.set("--listen", "bindAddress", &listen.ip().to_string());
        sources.set("--listen", "listenPort", &listen.port().to_string());
    }
    if let Some(http) = role.http {
        let (host, port) = (http.ip().to_string(), http.port().to_string());
        sources.set("--http", "metricsPromExporterHost", &host);
        sources.set("--http", "metricsPromExporterPort", &port);
    }
    if let Some(data) = &role.data {
        let data = data.to_str().context("--data is not valid UTF-8")?;
        sources.set("--data", "storePathRootDir", data);
    } else if let Ok(data) = role.data_dir("store") {
        sources.fall_back("HOME", "storePathRootDir", &data.display().to_string());
    }
    role::fall_back_on(&mut sources, role::NAMESRV_VARIABLE, "namesrvAddr");
    role::fall_back_on(&mut sources, ZONE_VARIABLE, "zoneName");
    role::fall_back_on(&mut sources, MEMBERS_VARIABLE, "expectedMembers");
    role::fall_back_on(&mut sources, rmq_up::MANAGED_BY_VARIABLE, "managedBy");
    // A variable or a key for this would restart every pod when the operator is upgraded.
    if let Ok(pod) = std::env::var("POD_NAME")
        && args.role.config == Some(rmq_operator::build::broker::config_path(&pod).into())
    {
        sources.fall_back("POD_NAME", "managedBy", "operator");
    }
    Ok(rmq_broker::config::read(&sources)?)
}

/// What `--print-config` prints: a file that would start the same broker.
fn shown(settings: Settings, without_effect: &[&str]) -> anyhow::Result<String> {
    let settings = in_force(settings)?;
    let mut text = rmq_protocol::java_properties::write(settings.entries());
    for key in without_effect {
        // The value may be a secret.
        let _ = writeln!(text, "# {key}: has no effect here");
    }
    Ok(text)
}

fn ip(key: &str, text: &str) -> anyhow::Result<IpAddr> {
    // Java's default, which it writes into its file.
    if text.is_empty() {
        return Ok(Ipv4Addr::UNSPECIFIED.into());
    }
    text.parse()
        .with_context(|| format!("{key}={text} is not an IP address"))
}

/// How often the store is asked whether it has failed for good.
const FAILURE_POLL: std::time::Duration = std::time::Duration::from_secs(2);

struct Server {
    broker: Broker,
    proxy: Option<ProxyServer>,
}

impl Running for Server {
    fn addr(&self) -> SocketAddr {
        self.broker.local_addr()
    }

    fn health(&self) -> Arc<dyn HealthSource> {
        Arc::new(Health {
            broker: self.broker.probe(),
            proxy: self.proxy.as_ref().map(ProxyServer::probe),
        })
    }

    async fn failure(&self) -> String {
        let probe = self.broker.probe();
        loop {
            let failure = probe.store_failure();
            // Also after a failure: heartbeats report it meanwhile, so a master is replaced without a timeout.
            tokio::time::sleep(FAILURE_POLL).await;
            if let Some(reason) = failure {
                return reason;
            }
        }
    }

    async fn shutdown(self) -> anyhow::Result<()> {
        // First who asks, then who answers.
        if let Some(proxy) = self.proxy {
            proxy.shutdown().await;
        }
        Ok(self.broker.shutdown().await?)
    }

    async fn retire(self) -> anyhow::Result<()> {
        if let Some(proxy) = self.proxy {
            proxy.shutdown().await;
        }
        Ok(self.broker.retire().await?)
    }
}

struct Start(Arc<Starting>);

impl StartSource for Start {
    fn state(&self) -> String {
        self.0.to_string()
    }

    fn restore(&self) -> Option<RestoreStatus> {
        self.0.restore_status()
    }

    fn source_groups(&self) -> Vec<String> {
        self.0.restore_source_groups()
    }

    fn metrics(&self, out: &mut String) {
        self.0.write_metrics(out);
    }
}

struct Health {
    broker: Probe,
    proxy: Option<rmq_proxy::Probe>,
}

impl HealthSource for Health {
    fn live(&self) -> Result<(), String> {
        self.broker.live()
    }

    fn ready(&self) -> Result<(), String> {
        self.broker.ready()?;
        self.proxy.as_ref().map_or(Ok(()), rmq_proxy::Probe::ready)
    }

    fn restart_safety(&self) -> Result<String, String> {
        self.broker.restart_safety()
    }

    fn recovery(&self) -> Result<String, String> {
        self.broker.recovery()
    }

    fn vital_metrics(&self, out: &mut String) {
        out.push_str(&self.broker.vital_metrics_text());
    }

    fn metrics(&self, out: &mut String) {
        out.push_str(&self.broker.metrics_text());
        if let Some(proxy) = &self.proxy {
            proxy.metrics(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[derive(clap::Parser)]
    struct Command {
        #[command(flatten)]
        args: BrokerArgs,
    }

    fn print(config: &str, more: &[&str]) -> anyhow::Result<String> {
        let dir = tempfile::tempdir()?;
        let file = dir.path().join("broker.conf");
        std::fs::write(&file, config)?;
        let data = dir.path().join("store");
        let mut line = vec!["broker", "-c", file.to_str().unwrap()];
        line.extend(["--data", data.to_str().unwrap()]);
        line.extend(more);
        let read = configure(&Command::parse_from(line).args)?;
        shown(read.config, &read.ignored)
    }

    fn has(text: &str, line: &str) -> bool {
        text.lines().any(|found| found == line)
    }

    #[test]
    fn what_is_printed_is_what_the_broker_would_run_with() {
        let secret = "initAuthenticationUser={\"password\":\"S3cr3tWord\"}";
        let file = format!("sendMessageThreadPoolNums=4\n{secret}\n");
        let listen = ["--listen", "127.0.0.1:4321", "--http", "127.0.0.2:99"];
        let text = print(&file, &listen).unwrap();
        for line in [
            "metricsPromExporterHost=127.0.0.2",
            "metricsPromExporterPort=99",
            "brokerIP1=127.0.0.1",
            "brokerIP2=127.0.0.1",
            "haListenPort=4322",
            "# sendMessageThreadPoolNums: has no effect here",
        ] {
            assert!(has(&text, line), "{line} in {text}");
        }
        assert!(!has(&text, "brokerName="), "{text}");
        assert!(!text.contains("S3cr3tWord"), "{text}");
        assert_eq!(
            rmq_protocol::java_properties::parse_map(text.as_bytes()).unwrap()["listenPort"],
            "4321"
        );
    }

    #[test]
    fn the_address_that_clients_are_told_can_be_given_as_an_argument() {
        let more = ["--listen", "0.0.0.0:4321", "--advertise", "10.1.2.3"];
        let text = print("brokerIP1=10.9.9.9\n", &more).unwrap();
        assert!(has(&text, "brokerIP1=10.1.2.3"), "{text}");
        for (given, told) in [
            ("10.1.2.3/24", "10.1.2.3"),
            ("mq-0.example.com", "mq-0.example.com"),
        ] {
            let text = print("", &["--listen", "0.0.0.0:4321", "--advertise", given]).unwrap();
            assert!(has(&text, &format!("brokerIP1={told}")), "{text}");
            assert!(!has(&text, &format!("brokerIP2={told}")) || told.starts_with('1'));
        }
        assert!(advertised("").unwrap_err().contains("is empty"));
        assert!(print("brokerIP1=10.1.2.300\n", &[]).is_err());
    }

    #[test]
    fn a_broker_whose_log_java_has_elsewhere_does_not_start() {
        let error = print("storePathCommitLog=/elsewhere/commitlog\n", &[]).unwrap_err();
        let text = format!("{error:#}");
        assert!(text.contains("storePathCommitLog=/elsewhere"), "{text}");
        assert!(text.contains("store/commitlog"), "{text}");
    }
}
