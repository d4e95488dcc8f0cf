//! `rocketmq controller`: a controller from Java's `controller.conf`.
//!
//! **Invariant:** arguments win over the file; what is wrong with either is said before anything is
//! opened.

use crate::observe::HealthSource;
use crate::role::{self, Place, RoleArgs, Running, UnusedNameServers};
use anyhow::Context as _;
use rmq_controller::{Controller, ControllerOptions, Probe};
use rmq_metrics::Page;
use rmq_net::IoThreads;
use rmq_types::SystemClock;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

const HTTP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 9978);
/// One thread reads the requests, answers them and runs Raft, so that no message wakes a second one.
const IO_THREADS: usize = 1;

/// `rocketmq controller`
#[derive(Debug, clap::Args)]
pub(crate) struct ControllerArgs {
    #[command(flatten)]
    role: RoleArgs,
    /// IDs and addresses of all controllers, such as n0-host1:9878;n1-host2:9878
    /// (controllerDLegerPeers)
    #[arg(long, value_name = "PEERS")]
    peers: Option<String>,
    #[command(flatten)]
    unused: UnusedNameServers,
}

pub(crate) fn run(args: &ControllerArgs) -> anyhow::Result<()> {
    let (peers, unused, args) = (&args.peers, &args.unused, &args.role);
    let mut sources = args.sources()?;
    if let Some(peers) = peers {
        sources.set("--peers", "controllerDLegerPeers", peers);
    }
    let read = ControllerOptions::new(&args.data_dir("DledgerController")?).read(&sources)?;
    let (mut options, mut warnings) = (read.config, read.warnings);
    warnings.extend(unused.warning());
    if let Some(data) = &args.data {
        options.store_path.clone_from(data);
    }
    options.listen = args.listen.or(options.listen);
    if args.print_config {
        return role::print_config(&options.to_properties(), &warnings);
    }
    let data = options.store_path.clone();
    let place = Place {
        role: "controller",
        http: args.http.unwrap_or(HTTP),
        data: &data,
        starting: Arc::new(|| "starting".to_owned()),
        warnings: &warnings,
        tls: options.tls.clone(),
    };
    role::run(args, &place, async || {
        let io = IoThreads::start(IO_THREADS, "controller-io").context("cannot start threads")?;
        let handles = io.handles();
        let _entered = handles.first().map(tokio::runtime::Handle::enter);
        let controller = Controller::start(&io, options, Arc::new(SystemClock))?;
        Ok(Server {
            controller,
            _io: io,
        })
    })
}

struct Server {
    controller: Controller,
    // Dropped last: connections run on it.
    _io: IoThreads,
}

/// How long a controller in a pod keeps working after SIGTERM. A drain evicts it together with the masters on its
/// node, and they can hand over without a pause only while the controllers have a leader.
const EVICTION_OVERLAP: std::time::Duration = std::time::Duration::from_secs(5);

impl Running for Server {
    fn addr(&self) -> SocketAddr {
        self.controller.local_addr()
    }

    fn health(&self) -> Arc<dyn HealthSource> {
        Arc::new(Health(self.controller.probe()))
    }

    async fn failure(&self) -> String {
        self.controller.failure().await
    }

    async fn shutdown(self) -> anyhow::Result<()> {
        self.controller.shutdown().await;
        Ok(())
    }

    async fn retire(self) -> anyhow::Result<()> {
        if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            tokio::time::sleep(EVICTION_OVERLAP).await;
        }
        self.controller.hand_over().await;
        self.shutdown().await
    }
}

struct Health(Probe);

impl HealthSource for Health {
    fn live(&self) -> Result<(), String> {
        self.0.live()
    }

    fn ready(&self) -> Result<(), String> {
        self.0.ready()
    }

    fn restart_safety(&self) -> Result<String, String> {
        self.0.restart_safety()
    }

    fn recovery(&self) -> Result<String, String> {
        let sound = self.0.ready().is_ok() && self.0.figures().votes;
        let text = format!("{{\"percent\":{}}}", if sound { 100 } else { 0 });
        if sound { Ok(text) } else { Err(text) }
    }

    fn metrics(&self, out: &mut String) {
        let (mut page, figures) = (Page::new(out), self.0.figures());
        let denied = "rocketmq_controller_auth_denied_total";
        rmq_net::admission::write_denials(denied, self.0.admission().audit(), &mut page);
        page.gauge(
            "rocketmq_controller_leads",
            "1 if this controller is the leader, otherwise 0.",
            figures.leads,
        );
        page.gauge(
            "rocketmq_controller_votes",
            "1 if this controller votes; 0 while it catches up after losing its data.",
            figures.votes,
        );
        page.gauge(
            "rocketmq_controller_voters",
            "Number of controllers in the quorum, without those that are still being added.",
            figures.voters,
        );
        page.gauge(
            "rocketmq_controller_broker_groups",
            "Number of known broker groups.",
            figures.groups,
        );
        page.gauge(
            "rocketmq_controller_groups_waiting",
            "Number of broker groups without a master.",
            figures.groups_waiting,
        );
        page.gauge(
            "rocketmq_controller_applied_index",
            "Index of the last applied Raft log entry.",
            figures.applied,
        );
    }
}
