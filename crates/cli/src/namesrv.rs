//! `rocketmq namesrv`: a NameServer from Java's `namesrv.conf`, or our own YAML.
//!
//! **Invariant:** arguments win over the file; nothing else in the environment counts.

use crate::observe::HealthSource;
use crate::role::{self, Place, RoleArgs, Running, UnusedNameServers};
use anyhow::Context as _;
use parking_lot::Mutex;
use rmq_metrics::{Page, counter};
use rmq_namesrv::NameServer;
use rmq_namesrv::config::NamesrvOptions;
use rmq_net::IoThreads;
use rmq_types::SystemClock;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

const HTTP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 9976);
/// Route queries are short: more threads than this only wait for the table.
const IO_THREADS_MAX: usize = 4;

/// `rocketmq namesrv`
#[derive(Debug, clap::Args)]
pub(crate) struct NamesrvArgs {
    #[command(flatten)]
    role: RoleArgs,
    #[command(flatten)]
    unused: UnusedNameServers,
}

pub(crate) fn run(args: &NamesrvArgs) -> anyhow::Result<()> {
    let (unused, args) = (&args.unused, &args.role);
    let data = args.data_dir("namesrv")?;
    let read = NamesrvOptions::new(&data).read(&args.sources()?)?;
    let (mut options, mut warnings) = (read.config, read.warnings);
    warnings.extend(unused.warning());
    if args.data.is_some() {
        options.kv_path = NamesrvOptions::new(&data).kv_path;
    }
    if let Some(listen) = args.listen {
        (options.bind_address, options.listen_port) = (listen.ip(), listen.port());
    }
    if args.print_config {
        return role::print_config(&options.to_properties(), &warnings);
    }
    let place = Place {
        role: "namesrv",
        http: args.http.unwrap_or(HTTP),
        data: &data,
        starting: Arc::new(|| "starting".to_owned()),
        warnings: &warnings,
        tls: options.tls.clone(),
    };
    role::run(args, &place, async || {
        let io = IoThreads::start(io_threads(), "namesrv-io").context("cannot start threads")?;
        let server = NameServer::start(&io, options, Arc::new(SystemClock))?;
        Ok(Server {
            addr: server.local_addr(),
            server: Shared::new(server),
            _io: io,
        })
    })
}

/// A thread for every two cores, as in a broker: the kernel's part of the work runs beside them, and a
/// thread that finds many queries at once sleeps and is woken less often.
fn io_threads() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (cores / 2).clamp(1, IO_THREADS_MAX)
}

/// The server, until it is taken out to be stopped.
#[derive(Clone)]
struct Shared(Arc<Mutex<Option<NameServer>>>);

impl Shared {
    fn new(server: NameServer) -> Self {
        Self(Arc::new(Mutex::new(Some(server))))
    }

    fn ask<T>(&self, question: impl FnOnce(&NameServer) -> T) -> Result<T, String> {
        let server = self.0.lock();
        server
            .as_ref()
            .map(question)
            .ok_or_else(|| "stopping".to_owned())
    }
}

struct Server {
    addr: SocketAddr,
    server: Shared,
    // Dropped last: connections run on it.
    _io: IoThreads,
}

impl Running for Server {
    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn health(&self) -> Arc<dyn HealthSource> {
        Arc::new(self.server.clone())
    }

    async fn shutdown(self) -> anyhow::Result<()> {
        let server = self.server.0.lock().take();
        if let Some(server) = server {
            server.shutdown().await;
        }
        Ok(())
    }
}

impl HealthSource for Shared {
    fn live(&self) -> Result<(), String> {
        // Also takes the route table's lock: a stuck table does not answer. A server that is being
        // stopped is at work.
        match self.ask(|server| (server.metrics(), server.is_live())) {
            Ok((_, false)) => Err("the housekeeping thread has exited".to_owned()),
            Ok((_, true)) | Err(_) => Ok(()),
        }
    }

    fn ready(&self) -> Result<(), String> {
        if self.ask(NameServer::is_ready)? {
            Ok(())
        } else {
            Err("waiting for brokers to register (needWaitForService)".to_owned())
        }
    }

    fn metrics(&self, out: &mut String) {
        let _ = self.ask(|server| write_metrics(server, &mut Page::new(out)));
    }
}

fn write_metrics(server: &NameServer, page: &mut Page<'_>) {
    let (figures, port) = (server.metrics(), server.listener_stats());
    let denied = "rocketmq_namesrv_auth_denied_total";
    rmq_net::admission::write_denials(denied, server.admission().audit(), page);
    page.gauge(
        "rocketmq_namesrv_clusters",
        "Number of clusters with a registered broker.",
        figures.clusters,
    );
    page.gauge(
        "rocketmq_namesrv_broker_groups",
        "Number of registered broker groups.",
        figures.broker_groups,
    );
    page.gauge(
        "rocketmq_namesrv_brokers",
        "Number of registered brokers, including replicas.",
        figures.brokers,
    );
    page.gauge(
        "rocketmq_namesrv_topics",
        "Number of topics that have a route.",
        figures.topics,
    );
    page.gauge(
        "rocketmq_namesrv_connections",
        "Number of open connections.",
        port.open,
    );
    page.counter(
        "rocketmq_namesrv_route_queries_total",
        "Number of route queries.",
        figures.route_queries,
    );
    page.counter(
        "rocketmq_namesrv_route_misses_total",
        "Number of route queries for topics that have no route.",
        figures.route_misses,
    );
    page.counter(
        "rocketmq_namesrv_requests_unsupported_total",
        "Number of requests with an unsupported request code.",
        figures.requests_unsupported,
    );
    page.counter(
        "rocketmq_namesrv_connections_accepted_total",
        "Number of connections accepted.",
        port.accepted,
    );
    page.counter(
        "rocketmq_namesrv_connections_refused_total",
        "Number of connections refused because of the connection limit.",
        port.refused,
    );
    page.counter(
        "rocketmq_namesrv_connections_broken_total",
        "Number of connections closed because they sent invalid remoting data.",
        port.broken,
    );
    let about = counter(
        "rocketmq_namesrv_requests_total",
        "Number of requests with a supported request code.",
    );
    page.by(about, "request_code", figures.requests);
}
