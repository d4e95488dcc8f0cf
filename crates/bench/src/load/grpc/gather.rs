//! The writes of an HTTP/2 connection, gathered into one for each turn of its task.
//!
//! Invariant: a flush sends nothing, since h2 flushes after every message of more than 256 bytes; so
//! whoever polls the connection calls [`Gather::poll_send`] afterwards. No more is taken while
//! [`GATHERED_BYTES_MAX`] wait.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use tokio::io::AsyncWrite;

const GATHERED_BYTES_MAX: usize = 256 * 1024;

struct State {
    socket: Box<dyn AsyncWrite + Send + Unpin>,
    unsent: BytesMut,
}

/// See the module; clones share the socket.
#[derive(Clone)]
pub(super) struct Gather(Arc<Mutex<State>>);

impl Gather {
    pub(super) fn new(socket: impl AsyncWrite + Send + Unpin + 'static) -> Self {
        let socket = Box::new(socket);
        let unsent = BytesMut::new();
        Self(Arc::new(Mutex::new(State { socket, unsent })))
    }

    /// Writes what was gathered.
    pub(super) fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let State { socket, unsent } = &mut *self.0.lock();
        while !unsent.is_empty() {
            match ready!(Pin::new(&mut *socket).poll_write(cx, unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => unsent.advance(count),
            }
        }
        // TLS may hold records back.
        Pin::new(socket).poll_flush(cx)
    }
}

impl AsyncWrite for Gather {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.0.lock().unsent.len() >= GATHERED_BYTES_MAX {
            ready!(self.poll_send(cx))?;
        }
        self.0.lock().unsent.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.0.lock().socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn flushed_writes_wait_up_to_a_bound_and_all_arrive_in_their_order() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap());
        let (socket, accepted) = tokio::join!(socket, listener.accept());
        let (_reader, writer) = socket.unwrap().into_split();
        let (mut gather, mut peer) = (Gather::new(writer), accepted.unwrap().0);
        let sent: Vec<u8> = (0..4 * GATHERED_BYTES_MAX)
            .map(|at| (at % 251) as u8)
            .collect();
        let writing = async {
            for piece in sent.chunks(1024) {
                gather.write_all(piece).await.unwrap();
                gather.flush().await.unwrap();
                assert!((1..=GATHERED_BYTES_MAX).contains(&gather.0.lock().unsent.len()));
            }
            gather.shutdown().await.unwrap();
        };
        let mut came = Vec::new();
        let ((), read) = tokio::join!(writing, peer.read_to_end(&mut came));
        read.unwrap();
        assert!(came == sent);
    }
}
