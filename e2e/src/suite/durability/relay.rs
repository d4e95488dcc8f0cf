//! A TCP relay in front of a port, like the sidecar of a service mesh.
//!
//! **Invariant:** it accepts connections whether or not the process behind it runs, and it closes
//! them cleanly: both ends read an end of file, never a reset.

use crate::suite::fixtures::launcher::BEHIND_RELAY;
use anyhow::Context as _;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncWriteExt as _, copy, copy_bidirectional, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// How long the ends have to close their side.
const LINGER: Duration = Duration::from_secs(5);

/// A running relay; it stops when it is dropped.
#[derive(Debug)]
pub(super) struct Relay {
    closes: watch::Sender<()>,
    _accepting: JoinSet<()>,
}

impl Relay {
    /// Listens on `front` and forwards to the same port of [`BEHIND_RELAY`].
    pub(super) fn start(runtime: &Runtime, front: SocketAddr) -> anyhow::Result<Self> {
        let back = SocketAddr::new(BEHIND_RELAY.parse()?, front.port());
        let listener = runtime.block_on(TcpListener::bind(front));
        let listener = listener.with_context(|| format!("the relay cannot listen on {front}"))?;
        let closes = watch::Sender::new(());
        let subscriptions = closes.clone();
        let mut accepting = JoinSet::new();
        let accept = async move {
            let mut links = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                while links.try_join_next().is_some() {}
                links.spawn(forward(client, back, subscriptions.subscribe()));
            }
        };
        accepting.spawn_on(accept, runtime.handle());
        Ok(Self {
            closes,
            _accepting: accepting,
        })
    }

    /// Closes every open connection, and returns how many there were.
    pub(super) fn close_all(&self) -> usize {
        let open = self.closes.receiver_count();
        self.closes.send_replace(());
        open
    }
}

async fn forward(
    mut client: TcpStream,
    back: SocketAddr,
    mut closes: watch::Receiver<()>,
) -> std::io::Result<()> {
    let mut server = TcpStream::connect(back).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::select! {
        _ = copy_bidirectional(&mut client, &mut server) => {}
        _ = closes.changed() => {}
    }
    drop(closes);
    let _ = timeout(LINGER, async { tokio::join!(close(client), close(server)) }).await;
    Ok(())
}

/// Reads to the end first: a socket that is dropped with unread bytes sends a reset.
async fn close(mut stream: TcpStream) -> std::io::Result<u64> {
    stream.shutdown().await?;
    copy(&mut stream, &mut sink()).await
}
