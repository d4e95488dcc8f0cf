//! A way to the API server that a test can cut or silence.
//!
//! **Invariant:** it listens on loopback, and leads only to the test's own `kubectl proxy`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// What happens to connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Passage {
    Open,
    /// All are closed, and new ones too.
    Cut,
    /// Those that exist stay open and carry nothing more, as when a firewall has forgotten them. New ones work.
    Silenced,
}

/// A running relay; it stops when it is dropped.
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    passage: watch::Sender<Passage>,
    _accepting: JoinSet<()>,
    _runtime: Runtime,
}

impl Relay {
    pub(super) fn to(socket: &Path) -> anyhow::Result<Self> {
        let runtime = Runtime::new()?;
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        let address = listener.local_addr()?;
        let passage = watch::Sender::new(Passage::Open);
        let changes = passage.clone();
        let socket = socket.to_owned();
        let accept = async move {
            let mut links = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                while links.try_join_next().is_some() {}
                links.spawn(forward(client, socket.clone(), changes.subscribe()));
            }
        };
        let mut accepting = JoinSet::new();
        accepting.spawn_on(accept, runtime.handle());
        Ok(Self {
            address,
            passage,
            _accepting: accepting,
            _runtime: runtime,
        })
    }

    pub(super) fn set(&self, passage: Passage) {
        self.passage.send_replace(passage);
    }
}

async fn forward(
    mut client: TcpStream,
    socket: PathBuf,
    mut passage: watch::Receiver<Passage>,
) -> std::io::Result<()> {
    if *passage.borrow() == Passage::Cut {
        return Ok(());
    }
    let mut server = UnixStream::connect(socket).await?;
    tokio::select! {
        copied = copy_bidirectional(&mut client, &mut server) => return copied.map(drop),
        _ = passage.changed() => {}
    }
    let _ = passage.wait_for(|it| *it != Passage::Silenced).await;
    Ok(())
}
