//! Where brokers and NameServers are asked: the proxy's other side.
//!
//! **Invariant:** every question has a deadline, and what is kept of answers is bounded and grows
//! old. [`Upstream`] is all that differs between ways to brokers: a client over sockets, or whatever
//! a test puts there. A proxy beside a broker uses the same over loopback.

mod cache;
mod cluster;
mod line;
mod poll;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use rmq_net::{CallError, Client, ClientOptions, ClientSecurity};
use rmq_protocol::remoting::Command;

pub(crate) use cluster::{Cluster, REQUEST_TIMEOUT, SILENT_FOR, fields, request};

/// A connection whose peer's host acknowledges nothing for this long is closed. That ends the long polls that
/// were waiting on a lost node, about when its group has elected another master.
pub(crate) const UNACKED_MAX: Duration = Duration::from_secs(4);

/// See [`watched`].
const LATE_AFTER: Duration = Duration::from_millis(500);

/// An answer that is to come.
pub type Answer<'a> = Pin<Box<dyn Future<Output = Result<Command, CallError>> + Send + 'a>>;

/// What a client says to a broker's question; nothing if the question was a one-way request.
pub type Reply = Pin<Box<dyn Future<Output = Option<Command>> + Send>>;

/// A client as brokers see it: they may ask it.
pub trait Peer: Send + Sync + 'static {
    /// A broker asks.
    fn asked(&self, question: Command) -> Reply;
}

/// A way to brokers and NameServers.
pub trait Upstream: std::fmt::Debug + Send + Sync + 'static {
    /// Sends a request to `addr` and waits for its answer, at most `within`. A one-way request is
    /// answered at once, by an empty success.
    fn call<'a>(&'a self, addr: &'a str, cmd: Command, within: Duration) -> Answer<'a>;

    /// The same way for one client alone: brokers know a client by its connection. It ends when the
    /// value is dropped.
    fn line(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream>;

    /// A line for a client's own requests, which must not get the proxy's signature.
    fn relay(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        self.line(peer)
    }

    /// Completes once brokers have read the one-way requests, which are lost if a line is dropped earlier.
    fn drain(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}

impl Upstream for Client {
    fn call<'a>(&'a self, addr: &'a str, cmd: Command, within: Duration) -> Answer<'a> {
        Box::pin(async move {
            if cmd.is_oneway() {
                let opaque = cmd.opaque;
                self.notify(addr, cmd).await?;
                return Ok(Command::success(opaque));
            }
            Client::call(self, addr, cmd, within).await
        })
    }

    fn line(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        open_line(peer, self.security().clone())
    }

    fn relay(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        open_line(peer, self.security().clone().without_credentials())
    }

    fn drain(&self) -> BoxFuture<'_, ()> {
        Box::pin(Client::drain(self))
    }
}

/// Awaits a request that brokers complete at once, and calls `late` if this one does not. Its timeout would come too
/// late: the client gives up first, and the request is dropped with the client's call.
pub(crate) async fn watched<T>(
    mut request: impl Future<Output = T> + Unpin,
    late: impl FnOnce(),
) -> T {
    if let Ok(outcome) = tokio::time::timeout(LATE_AFTER, &mut request).await {
        return outcome;
    }
    late();
    request.await
}

fn open_line(peer: Arc<dyn Peer>, security: ClientSecurity) -> Arc<dyn Upstream> {
    Arc::new(Client::new(ClientOptions {
        on_request: Some(Arc::new(line::Questions::new(peer))),
        unacked_max: UNACKED_MAX,
        security,
        ..ClientOptions::default()
    }))
}
