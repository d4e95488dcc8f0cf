//! The running NameServer: a port, the table behind it, and one housekeeping thread.
//!
//! **Invariant:** io threads never touch the disk and hold the table's lock only as long as one
//! request needs it; files and large registrations are the housekeeper's. It reads no environment
//! and no configuration file.

mod broker;
mod call;
mod cluster;
mod config;
mod core;
mod dispatch;
mod housekeeper;
mod kv;
mod metrics;
mod registration;
mod roster;
mod route;
mod topic;

use std::{io, net::SocketAddr, sync::Arc};

use rmq_net::admission::{Admission, AdmissionError};
use rmq_net::{BindError, IoThreads, ListenOptions, Listener, ListenerStats};
use rmq_types::Clock;

pub use metrics::Metrics;

use self::{
    core::Core,
    housekeeper::{Housekeeper, Jobs},
};
use crate::{
    config::NamesrvOptions,
    kv::{KvConfig, LoadError},
};

/// Why a NameServer did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A certificate, a key or the credentials.
    #[error(transparent)]
    Tls(#[from] rmq_net::tls::TlsError),
    /// The port cannot be taken.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The KV configuration cannot be used.
    #[error(transparent)]
    Kv(#[from] LoadError),
    /// The admission keys cannot be used.
    #[error(transparent)]
    Admission(#[from] AdmissionError),
    /// There is no thread for housekeeping.
    #[error("cannot start the housekeeping thread: {0}")]
    Thread(#[source] io::Error),
}

/// A NameServer that serves. Dropping it closes the port at once.
#[derive(Debug)]
pub struct NameServer {
    core: Arc<Core>,
    listener: Listener,
    /// The ports of `listenerPorts`.
    additional: Vec<Listener>,
    housekeeper: Housekeeper,
}

impl NameServer {
    /// Opens the KV file and the port; when this returns, clients are served.
    pub fn start(
        io: &IoThreads,
        options: NamesrvOptions,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, StartError> {
        let tls = rmq_net::tls::Tls::open(&options.tls)?;
        let kv = KvConfig::open(&options.kv_path)?;
        let listen = ListenOptions {
            idle_timeout: options.idle_timeout,
            connections_max: options.connections_max,
            proxy_protocol: options.proxy_protocol,
            tls: tls.clone(),
            ..ListenOptions::new(options.listen_addr())
        };
        let (jobs, queue) = Jobs::new();
        let admission = Admission::open(&options.admission, &listen.tls)?;
        let core = Arc::new(Core::new(options, kv, clock, jobs, admission));
        let additional = bind_additional(io, &core, &listen)?;
        let service = Arc::new(dispatch::Dispatch::new(Arc::clone(&core), None));
        let listener = Listener::bind(io, listen, service)?;
        core.bound(listener.local_addr());
        let housekeeper = Housekeeper::start(Arc::clone(&core), queue, tls.client_security())
            .map_err(StartError::Thread)?;
        tracing::info!(addr = %listener.local_addr(), "NameServer is listening");
        Ok(Self {
            core,
            listener,
            additional,
            housekeeper,
        })
    }

    /// The address it listens on.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.listener.local_addr()
    }

    /// Whether route queries are answered: the housekeeper is alive and a wait that was asked for
    /// is over.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.housekeeper.is_alive() && !self.core.waits_for_brokers(&self.core.read().options)
    }

    /// Whether the process does its work: registrations are taken up.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.housekeeper.is_alive()
    }

    /// Figures of this moment.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        self.core.metrics()
    }

    /// Figures of the port.
    #[must_use]
    pub fn listener_stats(&self) -> ListenerStats {
        self.listener.stats()
    }

    /// Its admission point, which counts denials.
    #[must_use]
    pub fn admission(&self) -> &Admission {
        &self.core.admission
    }

    /// The options in force.
    #[must_use]
    pub fn options(&self) -> NamesrvOptions {
        self.core.read().options.clone()
    }

    /// Stops accepting and reading, does what was asked already, lets replies leave.
    pub async fn shutdown(self) {
        self.listener.pause();
        self.additional.iter().for_each(Listener::pause);
        self.housekeeper.stop().await;
        self.listener.shutdown().await;
        for listener in self.additional {
            listener.shutdown().await;
        }
        tracing::info!("NameServer stopped");
    }
}

/// Opens the port of each additional listener with the options of the main port.
fn bind_additional(
    io: &IoThreads,
    core: &Arc<Core>,
    main: &ListenOptions,
) -> Result<Vec<Listener>, BindError> {
    let ports = core.read().options.listener_ports.clone();
    let mut listeners = Vec::new();
    for (name, port) in ports {
        let mut options = main.clone();
        options.addr.set_port(port);
        let service = dispatch::Dispatch::new(Arc::clone(core), Some(name.clone()));
        let listener = Listener::bind(io, options, Arc::new(service))?;
        let addr = listener.local_addr();
        tracing::info!(%addr, listener = name, "serving the routes of an additional listener");
        core.write()
            .options
            .listener_ports
            .insert(name, addr.port());
        listeners.push(listener);
    }
    Ok(listeners)
}
