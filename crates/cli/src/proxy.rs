//! `rocketmq proxy`: a proxy for 5.x clients from Java's `rmq-proxy.json`, or our own YAML.
//!
//! **Invariant:** arguments win over the file. What is wrong with the configuration is said before
//! anything is opened.

use crate::observe::HealthSource;
use crate::role::{self, Place, RoleArgs, Running};
use anyhow::Context as _;
use rmq_config::{Outcome, Sources};
use rmq_proxy::{AccessOptions, Options, Probe, ProxyServer};
use rmq_types::SystemClock;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// How long after a pod's SIGTERM its Service may still send it new connections.
const ENDPOINT_REMOVAL: Duration = Duration::from_secs(5);
/// Each thread has buffers and a connection to every broker, also in a small pod on a large host.
const THREADS_MAX: usize = 16;
/// Twice what a thread may hold for a broker that does not read.
const MEMORY_PER_THREAD: u64 = 128 << 20;
/// Where the Java proxy has its metrics.
const HTTP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 5557);
/// `remotingAccessAddr` where the file has none: in a pod it may be made of the node's address.
pub(crate) const ACCESS_ADDR: &str = "ROCKETMQ_REMOTING_ACCESS_ADDR";

/// `rocketmq proxy`
#[derive(Debug, clap::Args)]
pub(crate) struct ProxyArgs {
    #[command(flatten)]
    role: RoleArgs,
    /// NameServer addresses, such as host1:9876;host2:9876 [default: namesrvAddr in the
    /// configuration file, or the NAMESRV_ADDR environment variable]
    #[arg(short = 'n', long, alias = "namesrvAddr", value_name = "ADDRS")]
    namesrv_addr: Option<String>,
    /// Java's -pm
    #[arg(long = "proxyMode", hide = true)]
    proxy_mode: Option<String>,
    /// Java's -bc
    #[arg(long = "brokerConfigPath", hide = true)]
    broker_config: Option<String>,
}

pub(crate) fn run(args: &ProxyArgs) -> anyhow::Result<()> {
    let read = configure(args)?;
    let (options, warnings) = (read.config, read.warnings);
    let role = &args.role;
    if role.print_config {
        return role::print_config(&options.show(), &warnings);
    }
    options.check()?;
    // Nothing but the lock that keeps a second proxy of the same folder out.
    let data = role.data_dir("proxy")?;
    let place = Place {
        role: "proxy",
        http: role.http.unwrap_or(HTTP),
        data: &data,
        starting: Arc::new(|| "opening the port".to_owned()),
        warnings: &warnings,
        tls: options.remoting_tls.clone(),
    };
    role::run(role, &place, async || {
        let proxy = Box::pin(ProxyServer::start(options, Arc::new(SystemClock))).await?;
        Ok(Server(proxy))
    })
}

/// Settings of a proxy within a broker's process, which Java calls local mode. NameServers are the
/// broker's, unless the file names others.
pub(crate) fn within_broker(
    config: Option<&Path>,
    broker: &rmq_broker::config::Settings,
) -> anyhow::Result<Outcome<Options>> {
    let name_servers = &broker.namesrv_addr;
    // One process has one identity, and enforces TLS and access control on all its ports.
    let defaults = Options {
        remoting_tls: broker.tls.clone(),
        access: AccessOptions {
            authentication: broker.authentication_enabled,
            authorization: broker.authorization_enabled,
            audit_only: broker.auth_audit_only,
            ..AccessOptions::default()
        },
        ..Options::default()
    };
    let mut read = read(defaults, role::read_file(config)?)?;
    let options = &mut read.config;
    options.local = false;
    // The broker takes half of the cores.
    options.threads = options.threads.div_ceil(2);
    if options.name_servers.is_empty() && !name_servers.is_empty() {
        options.name_servers = rmq_admin::parse_addresses(name_servers)?;
    }
    options
        .check()
        .context("cannot start the proxy of --enable-proxy")?;
    Ok(read)
}

fn read(defaults: Options, mut sources: Sources) -> anyhow::Result<Outcome<Options>> {
    role::fall_back_on(&mut sources, ACCESS_ADDR, "remotingAccessAddr");
    let memory = rmq_broker::container_memory();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut read = defaults.read_over(&sources, memory)?;
    read.config.threads = threads_for(cores, memory);
    Ok(read)
}

/// One core is left to the kernel's work on the sockets.
fn threads_for(cores: usize, memory: u64) -> usize {
    let affordable = usize::try_from(memory / MEMORY_PER_THREAD).unwrap_or(usize::MAX);
    (cores - 1).min(affordable).clamp(1, THREADS_MAX)
}

fn configure(args: &ProxyArgs) -> anyhow::Result<Outcome<Options>> {
    anyhow::ensure!(
        args.broker_config.is_none(),
        "-bc starts a broker inside the proxy: use `rocketmq broker --enable-proxy -c BROKER_FILE \
         --proxy-config PROXY_FILE`"
    );
    let role = &args.role;
    let mut sources = role.sources()?;
    if let Some(mode) = &args.proxy_mode {
        sources.set("-pm", "proxyMode", mode);
    }
    role::fall_back_on(&mut sources, role::NAMESRV_VARIABLE, "namesrvAddr");
    let mut read = read(Options::default(), sources)?;
    if let Some(list) = &args.namesrv_addr {
        read.config.name_servers = rmq_admin::parse_addresses(list)?;
    }
    if let Some(listen) = role.listen {
        read.config.listen = listen;
    }
    Ok(read)
}

struct Server(ProxyServer);

impl Running for Server {
    /// The proxy starts its further threads itself.
    fn threads() -> usize {
        1
    }

    fn addr(&self) -> SocketAddr {
        self.0.local_addr()
    }

    fn health(&self) -> Arc<dyn HealthSource> {
        Arc::new(Health(self.0.probe()))
    }

    async fn shutdown(self) -> anyhow::Result<()> {
        self.0.shutdown().await;
        Ok(())
    }

    /// A gRPC client reconnects at once. If that still leads here and is refused, it fails every send during its backoff.
    async fn retire(self) -> anyhow::Result<()> {
        if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            tracing::info!("serving until the Service has dropped this pod");
            tokio::time::sleep(ENDPOINT_REMOVAL).await;
        }
        self.shutdown().await
    }
}

struct Health(Probe);

impl HealthSource for Health {
    fn live(&self) -> Result<(), String> {
        Ok(())
    }

    fn ready(&self) -> Result<(), String> {
        self.0.ready()
    }

    fn metrics(&self, out: &mut String) {
        self.0.metrics(out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[derive(clap::Parser)]
    struct Command {
        #[command(flatten)]
        args: ProxyArgs,
    }

    fn options(config: &str, more: &[&str]) -> anyhow::Result<Options> {
        let dir = tempfile::tempdir()?;
        let file = dir.path().join("rmq-proxy.json");
        std::fs::write(&file, config)?;
        let mut line = vec!["proxy", "-c", file.to_str().unwrap()];
        line.extend(more);
        Ok(configure(&Command::parse_from(line).args)?.config)
    }

    #[test]
    fn the_threads_follow_the_cores_as_far_as_the_memory_allows() {
        let threads = [1, 2, 8, 64].map(|cores| threads_for(cores, u64::MAX));
        assert_eq!(threads, [1, 1, 7, 16]);
        assert_eq!([64, 512].map(|mib| threads_for(64, mib << 20)), [1, 4]);
    }

    #[test]
    fn arguments_win_over_the_file() {
        let file = r#"{"namesrvAddr":"10.0.0.1:9876","grpcServerPort":18081}"#;
        let plain = options(file, &[]).unwrap();
        assert_eq!(plain.name_servers, ["10.0.0.1:9876"]);
        assert_eq!(plain.listen.port(), 18_081);
        let more = [
            "--namesrv-addr",
            "127.0.0.1:1;127.0.0.1:2",
            "--listen",
            "127.0.0.1:9",
        ];
        let both = options(file, &more).unwrap();
        assert_eq!(both.name_servers, ["127.0.0.1:1", "127.0.0.1:2"]);
        assert_eq!(both.listen.to_string(), "127.0.0.1:9");
    }

    #[test]
    fn a_proxy_within_a_broker_asks_the_brokers_name_servers() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("rmq-proxy.json");
        std::fs::write(&file, r#"{"proxyMode":"LOCAL"}"#).unwrap();
        let mut broker = rmq_broker::config::Settings::default();
        "127.0.0.1:1;127.0.0.1:2".clone_into(&mut broker.namesrv_addr);
        let options = within_broker(Some(&file), &broker).unwrap().config;
        assert_eq!(options.name_servers, ["127.0.0.1:1", "127.0.0.1:2"]);
        broker.namesrv_addr.clear();
        let error = within_broker(None, &broker).unwrap_err();
        assert!(format!("{error:#}").contains("NameServer"), "{error:#}");
    }

    #[test]
    fn a_file_that_is_wrong_is_named_with_its_key() {
        let error = options("grpcServerPorts: 1\n", &[]).unwrap_err();
        let text = format!("{error:#}");
        assert!(
            text.contains("rmq-proxy.json") && text.contains("grpcServerPorts"),
            "{text}"
        );
    }
}
