//! Three controllers: ports that stay, folders that may be emptied, nodes that come and go.

use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use rmq_controller_fsm::{ApplyBrokerId, Command, Outcome};
use rmq_net::{
    Client, ClientOptions, Connection, IoThreads, ListenOptions, Listener, Outbox, Request,
    ReservedPort, Service,
};
use rmq_protocol::remoting::Command as Frame;
use rmq_raft::{MemberError, Node, NodeOptions, ProposeError};
use rmq_testing::eventually;
use rmq_types::{BrokerId, BrokerName, ClusterName};
use tempfile::TempDir;
use tokio::{runtime::Handle, task::JoinHandle};

use crate::faults::Faults;

struct Serve {
    faults: Arc<Faults>,
    node: Arc<Node>,
    runtime: Handle,
    round_trip: Duration,
}

impl Service for Serve {
    fn serve(&self, conn: &Arc<Connection>, requests: &[Request<'_>], _: &mut Outbox) {
        for request in requests {
            let code = request.header.code;
            let opaque = request.header.opaque;
            if !self.faults.receives(code) {
                continue;
            }
            let (node, conn) = (Arc::clone(&self.node), Arc::clone(conn));
            let body = request.body.to_vec();
            let ext = request.header.ext.clone().into_owned();
            let round_trip = self.round_trip;
            self.runtime.spawn(async move {
                let answer = match node.serve(code, &ext, &body).await {
                    Ok(body) => Frame::success(opaque).with_body(body),
                    Err(remark) => Frame::response(opaque, 1).with_remark(remark),
                };
                if !round_trip.is_zero() {
                    tokio::time::sleep(round_trip).await;
                }
                let _ = conn.send(&answer);
            });
        }
    }
}

/// A controller that runs.
pub(crate) struct Running {
    pub(crate) node: Arc<Node>,
    task: JoinHandle<()>,
    listener: Listener,
}

pub(crate) struct Rig {
    ports: Vec<ReservedPort>,
    dirs: Vec<TempDir>,
    pub(crate) nodes: Vec<Option<Running>>,
    io: IoThreads,
    pub(crate) snapshot_after: u64,
    /// So many know of each other when the group begins; the others come later.
    pub(crate) founders: usize,
    /// The delay of every response, which stands for the distance between the controllers.
    pub(crate) round_trip: Duration,
    pub(crate) election: Duration,
    pub(crate) faults: Vec<Arc<Faults>>,
}

impl Drop for Rig {
    /// A runtime does not end while one of its writes hangs.
    fn drop(&mut self) {
        for faults in &self.faults {
            faults.flush_in(Duration::ZERO);
        }
    }
}

impl Rig {
    pub(crate) fn new(count: usize) -> Self {
        let free: SocketAddr = "127.0.0.1:0".parse().unwrap();
        Self {
            ports: (0..count)
                .map(|_| ReservedPort::take(free).unwrap())
                .collect(),
            dirs: (0..count).map(|_| TempDir::new().unwrap()).collect(),
            nodes: (0..count).map(|_| None).collect(),
            io: IoThreads::start(1, "raft-test").unwrap(),
            snapshot_after: 1000,
            founders: count,
            round_trip: Duration::ZERO,
            election: Duration::from_millis(300),
            faults: (0..count).map(|_| Arc::default()).collect(),
        }
    }

    pub(crate) fn file(&self, id: usize) -> PathBuf {
        self.dirs[id].path().join("raft.redb")
    }

    pub(crate) fn options(&self, id: usize) -> NodeOptions {
        let known = self.founders.max(id + 1);
        let peers: BTreeMap<u64, String> = (0u64..)
            .zip(self.ports.iter().take(known))
            .map(|(id, port)| (id, port.addr().to_string()))
            .collect();
        let dir: PathBuf = self.dirs[id].path().to_owned();
        NodeOptions {
            snapshot_after: self.snapshot_after,
            entries_kept: 5,
            election: self.election,
            write_hook: self.faults[id].hook(self.file(id)),
            ..NodeOptions::new("controllers".to_owned(), id as u64, peers, dir)
        }
    }

    pub(crate) fn start(&mut self, id: usize) {
        let client = Client::new(ClientOptions::default());
        let node = Arc::new(Node::open(self.options(id), client).unwrap());
        let service = Serve {
            faults: Arc::clone(&self.faults[id]),
            node: Arc::clone(&node),
            runtime: Handle::current(),
            round_trip: self.round_trip,
        };
        let listen = ListenOptions::new(self.ports[id].addr());
        let listener = Listener::bind(&self.io, listen, Arc::new(service)).unwrap();
        let run = Arc::clone(&node);
        let task = Handle::current().spawn(async move { run.run().await.unwrap() });
        self.nodes[id] = Some(Running {
            node,
            task,
            listener,
        });
    }

    pub(crate) fn start_all(&mut self) {
        for id in 0..self.founders {
            self.start(id);
        }
    }

    /// Ends a controller; its file is closed when this returns.
    pub(crate) async fn stop(&mut self, id: usize) {
        let running = self.nodes[id].take().unwrap();
        running.node.stop().await;
        running.task.abort();
        let _ = running.task.await;
        running.listener.shutdown().await;
        let node = running.node;
        eventually("the node is let go", async || Arc::strong_count(&node) == 1).await;
        drop(node);
        // Raft's state machine task holds the file too, and ends a little later.
        let file = self.file(id);
        let is_open = || {
            matches!(
                redb::Database::open(&file),
                Err(redb::DatabaseError::DatabaseAlreadyOpen)
            )
        };
        eventually("the file is closed", async || !is_open()).await;
    }

    pub(crate) fn empty_disk(&mut self, id: usize) {
        self.dirs[id] = TempDir::new().unwrap();
    }

    pub(crate) fn node(&self, id: usize) -> &Arc<Node> {
        &self.nodes[id].as_ref().unwrap().node
    }

    /// Lets a controller in, or lets one go, asking whoever leads again and again.
    pub(crate) async fn change(&self, id: usize, comes: bool) {
        let address = self.ports[id].addr().to_string();
        eventually("the members change", async || {
            for Running { node, .. } in self.nodes.iter().flatten() {
                let changed = if comes {
                    node.add_member(id as u64, &address).await
                } else {
                    node.remove_member(id as u64).await
                };
                match changed {
                    Ok(()) => return true,
                    Err(MemberError::Taken { .. } | MemberError::Last(_)) => panic!("{changed:?}"),
                    Err(_) => {}
                }
            }
            false
        })
        .await;
    }

    /// Proposes to whoever leads, again and again.
    pub(crate) async fn propose(&self, command: Command) -> Outcome {
        eventually("a leader decides", async || {
            for running in self.nodes.iter().flatten() {
                match running.node.propose(command.clone()).await {
                    Ok(outcome) => return Some(outcome),
                    Err(ProposeError::NotLeader | ProposeError::Unknown) => {}
                    Err(error) => panic!("{error}"),
                }
            }
            None
        })
        .await
    }

    /// Who leads once one of them does.
    pub(crate) async fn leader(&self) -> usize {
        let leads = |it: &Option<Running>| it.iter().any(|it| it.node.leadership().is_some());
        eventually("somebody leads", async || self.nodes.iter().position(leads)).await
    }

    /// Waits until a controller has the same state as another one.
    pub(crate) async fn same_state(&self, a: usize, b: usize) {
        eventually("the states are the same", async || {
            let of_b = self.node(b).state(Clone::clone);
            self.node(a).state(|of_a| *of_a == of_b)
        })
        .await;
    }
}

/// A broker takes an id.
pub(crate) fn apply_id(group: &str, id: u64) -> Command {
    Command::ApplyBrokerId(ApplyBrokerId {
        cluster: ClusterName::parse("c").unwrap(),
        group: BrokerName::parse(group).unwrap(),
        broker: BrokerId::new(id),
        check_code: format!("127.0.0.1:{id};{id}"),
    })
}

/// The id that a new broker of a group is told to apply for.
pub(crate) fn next_id(node: &Node, group: &str) -> u64 {
    let group = BrokerName::parse(group).unwrap();
    node.state(|state| state.next_broker_id(&group).get())
}
