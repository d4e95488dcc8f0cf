//! The threads that serve gRPC clients: the runtime that starts the proxy, and any number beside it.
//!
//! **Invariant:** a call stays on the thread of its client's connection, which has its own connections to the brokers.
//! So it wakes no other thread, and the requests of one turn leave in one write.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rmq_net::{Client, IoThreads};
use rmq_protocol::remoting::Command;
use tokio::runtime::{self, Handle};
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;

use crate::backend::{Answer, Peer, Upstream};
use crate::incoming::Incoming;
use crate::wire::Wire;

/// See the module. Dropping it ends the further threads and their tasks.
#[derive(Debug)]
pub(crate) struct Threads {
    further: Option<IoThreads>,
}

impl Threads {
    /// Starts all but one of `count`.
    pub(crate) fn start(count: usize) -> io::Result<Self> {
        let further = (count > 1).then(|| IoThreads::start(count - 1, "proxy-grpc"));
        let further = further.transpose()?;
        Ok(Self { further })
    }

    pub(crate) fn runtimes(&self) -> impl Iterator<Item = Handle> {
        std::iter::once(Handle::current()).chain(self.further_runtimes())
    }

    fn further_runtimes(&self) -> impl Iterator<Item = Handle> {
        self.further.iter().flat_map(IoThreads::handles)
    }

    /// Gives each thread a client of its own.
    pub(crate) fn upstream(&self, client: impl Fn() -> Client) -> Arc<dyn Upstream> {
        let further = self.further_runtimes().map(|it| (it.id(), client()));
        Arc::new(Clients {
            first: client(),
            further: further.collect(),
        })
    }
}

/// Hands new connections to the threads in turn, until one of them stops.
pub(crate) async fn spread(mut incoming: Incoming, threads: Vec<mpsc::Sender<io::Result<Wire>>>) {
    for thread in threads.iter().cycle() {
        let wire = tokio::select! {
            Some(wire) = incoming.next() => wire,
            () = thread.closed() => return,
        };
        if thread.send(wire).await.is_err() {
            return;
        }
    }
}

#[derive(Debug)]
struct Clients {
    /// Also serves the threads of the remoting port.
    first: Client,
    further: Vec<(runtime::Id, Client)>,
}

impl Upstream for Clients {
    fn call<'a>(&'a self, addr: &'a str, cmd: Command, within: Duration) -> Answer<'a> {
        let here = Handle::current().id();
        let own = self.further.iter().find(|(id, _)| *id == here);
        let client = own.map_or(&self.first, |(_, client)| client);
        Upstream::call(client, addr, cmd, within)
    }

    fn line(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        self.first.line(peer)
    }

    fn relay(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        self.first.relay(peer)
    }
}
