//! The running controller: its port, its node, what it does while it leads.
//!
//! **Invariant:** io threads only copy a request and hand it on; too many at once are answered "busy".
//! A connection that its peer closed is told to the detector, whoever closed it otherwise is not.

use std::{collections::BTreeMap, io, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use rmq_net::admission::{Admission, AdmissionError};
use rmq_net::{
    BindError, Client, ClientOptions, Connection, IoThreads, ListenOptions, Listener, Outbox,
    Request, Service, one_way,
};
use rmq_protocol::remoting::{Command, request_code, response_code};
use rmq_raft::{Node, NodeOptions, OpenError, WriteHook};
use rmq_types::Clock;
use tokio::{runtime::Handle, sync::watch, task::JoinSet};

use crate::{
    answer::Call,
    config::ControllerOptions,
    core::Core,
    handler::{class_of, handle, unsupported},
    hearing, lead, peers,
    tasks::Tasks,
};

/// A peer whose computer acknowledges nothing for so long is dialled anew: it is back in touch soon
/// after the network is.
const UNACKED_MAX: Duration = Duration::from_secs(2);

/// Why a controller did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The options make no sense.
    #[error("{0}")]
    Options(String),
    /// The admission keys cannot be used.
    #[error(transparent)]
    Admission(#[from] AdmissionError),
    /// The folder.
    #[error("cannot create the folder {path}: {source}")]
    Folder {
        /// Which.
        path: String,
        /// Why.
        source: io::Error,
    },
    /// The file of log and snapshots.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A certificate, a key or the credentials.
    #[error(transparent)]
    Tls(#[from] rmq_net::tls::TlsError),
    /// The port.
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// A controller that serves. Dropping it closes the port at once.
#[derive(Debug)]
pub struct Controller {
    core: Arc<Core>,
    listener: Listener,
    failed: watch::Receiver<Option<String>>,
    tasks: JoinSet<()>,
}

/// Figures of this moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Figures {
    /// Whether it leads, and a majority has lately confirmed that.
    pub leads: bool,
    /// Whether it votes: not after the loss of its disk, until it has caught up.
    pub votes: bool,
    /// The controllers whose majority decides. One that is being added does not count yet.
    pub voters: usize,
    /// Groups that are known.
    pub groups: usize,
    /// Groups without a master.
    pub groups_waiting: usize,
    /// Index of the last applied entry.
    pub applied: u64,
}

/// Answers questions about a controller, for its health page.
#[derive(Clone, Debug)]
pub struct Probe {
    core: Arc<Core>,
    failed: watch::Receiver<Option<String>>,
}

impl Controller {
    /// Opens the file and the port; when this returns, peers and brokers are answered. Must be called
    /// inside a tokio runtime.
    pub fn start(
        io: &IoThreads,
        options: ControllerOptions,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, StartError> {
        Self::start_with_hook(io, options, clock, WriteHook::default())
    }

    pub(crate) fn start_with_hook(
        io: &IoThreads,
        options: ControllerOptions,
        clock: Arc<dyn Clock>,
        write_hook: WriteHook,
    ) -> Result<Self, StartError> {
        let addr = options.listen_addr().map_err(StartError::Options)?;
        let tls = rmq_net::tls::Tls::open(&options.tls)?;
        let admission = Admission::open(&options.admission, &tls)?;
        std::fs::create_dir_all(&options.store_path).map_err(|source| StartError::Folder {
            path: options.store_path.display().to_string(),
            source,
        })?;
        let peers: BTreeMap<u64, String> = options
            .peers
            .iter()
            .map(|(id, peer)| (*id, peer.address.clone()))
            .collect();
        let node = NodeOptions::new(
            options.group.clone(),
            options.id,
            peers,
            options.store_path.clone(),
        );
        let node = NodeOptions { write_hook, ..node };
        let client = Client::new(ClientOptions {
            unacked_max: UNACKED_MAX,
            security: tls.client_security(),
            ..ClientOptions::default()
        });
        let node = Arc::new(Node::open(node, client.clone())?);
        let runtime = Handle::current();
        let tasks = Tasks::new(runtime);
        let core = Arc::new(Core::new(
            options,
            Arc::clone(&node),
            client,
            tasks,
            clock,
            admission,
        ));
        let port = Arc::new(Port {
            core: Arc::clone(&core),
        });
        let listen = ListenOptions {
            tls,
            ..ListenOptions::new(addr)
        };
        let listener = Listener::bind(io, listen, port)?;
        let (failure, failed) = watch::channel(None);
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            if let Err(error) = node.run().await {
                tracing::error!(%error, "the controller has stopped because of a fatal error");
                failure.send_replace(Some(error.to_string()));
            }
        });
        tasks.spawn(lead::run(Arc::clone(&core)));
        tasks.spawn(hearing::run(Arc::clone(&core)));
        tasks.spawn(peers::run(Arc::clone(&core)));
        tracing::info!(
            addr = %listener.local_addr(), id = core.options.id,
            "controller is listening"
        );
        Ok(Self {
            core,
            listener,
            failed,
            tasks,
        })
    }

    /// The address it listens on.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.listener.local_addr()
    }

    /// A handle for health pages.
    #[must_use]
    pub fn probe(&self) -> Probe {
        Probe {
            core: Arc::clone(&self.core),
            failed: self.failed.clone(),
        }
    }

    /// Has another controller elected if this one leads. To be followed by [`Self::shutdown`].
    pub async fn hand_over(&self) {
        if self.core.node.hand_over().await {
            tracing::info!("another controller has taken over as the leader");
        }
    }

    /// Returns the error that has ended this controller's work, such as a full volume. Only a new process can go on.
    pub async fn failure(&self) -> String {
        let mut failed = self.failed.clone();
        let error = failed.wait_for(Option::is_some).await;
        match error.ok().and_then(|error| error.clone()) {
            Some(error) => error,
            None => std::future::pending().await,
        }
    }

    /// Stops: leaves the group of controllers, lets answers leave, closes the port.
    pub async fn shutdown(mut self) {
        self.listener.pause();
        self.core.node.stop().await;
        self.core.tasks.abort();
        self.tasks.shutdown().await;
        self.listener.shutdown().await;
        tracing::info!("controller stopped");
    }
}

impl Probe {
    /// Whether the process does its work.
    pub fn live(&self) -> Result<(), String> {
        self.failed.borrow().clone().map_or(Ok(()), Err)
    }

    /// Its admission point, which counts denials.
    #[must_use]
    pub fn admission(&self) -> &Admission {
        &self.core.admission
    }

    /// Whether brokers are served: this controller leads, or hears one that does. Controllers reach each other
    /// whether they are ready or not, so a quorum can form while none is.
    pub fn ready(&self) -> Result<(), String> {
        self.live()?;
        match self.core.node.leader() {
            Some(_) => Ok(()),
            None if self.core.node.volume_hangs() => Err(
                "this controller's volume does not respond, so it takes no part in the quorum; check the \
                 volume and its node"
                    .to_owned(),
            ),
            None if self.core.node.votes() => {
                Err("the controllers have no known leader".to_owned())
            }
            None => Err(
                "the controllers have no known leader, and this one started with an empty volume, so it \
                 must hear from all the others. Start them; if one is gone for good, empty the volumes of \
                 all controllers and they rebuild their state from the brokers"
                    .to_owned(),
            ),
        }
    }

    /// Whether this controller may be stopped without harm: JSON that says why, `Err` if not.
    pub fn restart_safety(&self) -> Result<String, String> {
        peers::restart_safety(&self.core)
    }

    /// Figures of this moment.
    #[must_use]
    pub fn figures(&self) -> Figures {
        let node = &self.core.node;
        Figures {
            leads: node.leadership().is_some(),
            votes: node.votes(),
            voters: peers::voters(&self.core).len(),
            groups: node.state(|state| state.groups().count()),
            groups_waiting: node.state(|state| {
                let groups = state.groups();
                groups.filter(|(_, group)| group.master().is_none()).count()
            }),
            applied: node.log_range().0,
        }
    }
}

struct Port {
    core: Arc<Core>,
}

fn refuse(conn: &Connection, request: &Request<'_>, response: &Command, out: &mut Outbox) {
    if request.wants_reply() {
        out.send(response);
    } else {
        one_way::report(conn, request.header.code, &request.header.ext, response);
    }
}

/// Java's brokers send their heartbeats one way to every controller, and need only the leader to take them.
const fn is_for_leader_alone(request: i32, response: &Command) -> bool {
    request == request_code::BROKER_HEARTBEAT
        && response.code == response_code::CONTROLLER_NOT_LEADER
}

impl Service for Port {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        for request in requests {
            let header = &request.header;
            // Before anything is copied or queued: strangers must not use up the room of heartbeats.
            let denied = match class_of(header.code) {
                Some(class) => self.core.admission.deny(conn, request, class),
                None => Some(unsupported(header.opaque, header.code)),
            };
            if let Some(response) = denied {
                refuse(conn, request, &response, out);
                continue;
            }
            let call = Call {
                conn: Arc::clone(conn),
                code: header.code,
                opaque: header.opaque,
                ext: header.ext.clone().into_owned(),
                body: Bytes::copy_from_slice(request.body),
                wants_reply: request.wants_reply(),
                received: self.core.now(),
            };
            let core = Arc::clone(&self.core);
            let begun = self.core.tasks.run(async move {
                let answer = handle(&core, &call).await;
                if call.wants_reply {
                    // A peer that is gone asks the next controller.
                    let _ = call.conn.send(&answer);
                } else if !is_for_leader_alone(call.code, &answer) {
                    one_way::report(&call.conn, call.code, &call.ext, &answer);
                }
            });
            if !begun {
                let busy = Command::response(header.opaque, response_code::SYSTEM_BUSY)
                    .with_remark("[OVERLOAD]too many requests are in progress");
                refuse(conn, request, &busy, out);
            }
        }
    }

    fn closed(&self, conn: &Arc<Connection>) {
        self.core.closed(conn);
    }
}
