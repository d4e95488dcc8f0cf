//! A client's socket, which finds out by its first byte whether the client speaks TLS.
//!
//! **Invariant:** nothing is read or written before that is known, and a client that does not begin,
//! or does not finish its greeting, within [`GREETING_WITHIN`] is dropped. Bytes that were read ahead are
//! kept only until they are asked for: an idle connection holds none. They are given out in turns.

#[cfg(test)]
mod tests;
mod turn;

use std::cell::RefCell;
use std::future::Future as _;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Sleep;
use tokio_rustls::Accept;

use self::turn::Turn;
use crate::tls::{Tls, TlsMode};

const GREETING_WITHIN: Duration = Duration::from_secs(10);
/// First byte of a TLS greeting; no HTTP request begins with it.
const TLS_GREETING: u8 = 22;
/// Most bytes of one read. HTTP/2 asks for 8 KiB at a time, which would be a system call for a few sends.
const READ_BYTES: usize = 64 * 1024;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

enum State {
    /// The client said nothing yet.
    Silent(TcpStream),
    Greeting(Box<Accept<TcpStream>>),
    Open(Box<dyn Socket>),
    Broken,
}

/// See the module.
pub(crate) struct Wire {
    state: State,
    /// Read from the socket, and not asked for yet.
    ahead: Bytes,
    turn: Turn,
    tls: Arc<Tls>,
    patience: Option<Pin<Box<Sleep>>>,
}

impl Wire {
    pub(crate) fn new(stream: TcpStream, tls: Arc<Tls>) -> Self {
        Self {
            state: State::Silent(stream),
            ahead: Bytes::new(),
            turn: Turn::default(),
            tls,
            patience: Some(Box::pin(tokio::time::sleep(GREETING_WITHIN))),
        }
    }

    /// The socket, once it is known how to use it.
    fn open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut dyn Socket>>> {
        while !matches!(self.state, State::Open(_)) {
            let patience = self.patience.as_mut();
            if patience.is_some_and(|patience| patience.as_mut().poll(cx).is_ready()) {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            self.state = match std::mem::replace(&mut self.state, State::Broken) {
                State::Silent(stream) => match first_byte(&stream, cx) {
                    Poll::Pending => {
                        self.state = State::Silent(stream);
                        return Poll::Pending;
                    }
                    Poll::Ready(byte) => self.begun(stream, byte?)?,
                },
                State::Greeting(mut accept) => match Pin::new(&mut *accept).poll(cx) {
                    Poll::Pending => {
                        self.state = State::Greeting(accept);
                        return Poll::Pending;
                    }
                    Poll::Ready(stream) => State::Open(Box::new(stream?)),
                },
                State::Open(socket) => State::Open(socket),
                State::Broken => return Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
            };
        }
        self.patience = None;
        match &mut self.state {
            State::Open(socket) => Poll::Ready(Ok(Pin::new(&mut **socket))),
            _ => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }

    /// What the socket has; nothing at its end.
    fn read_ahead(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Bytes>> {
        SCRATCH.with_borrow_mut(|scratch| {
            let mut read = ReadBuf::new(scratch);
            ready!(ready!(self.open(cx))?.poll_read(cx, &mut read))?;
            Poll::Ready(Ok(Bytes::copy_from_slice(read.filled())))
        })
    }

    fn begun(&self, stream: TcpStream, first: u8) -> io::Result<State> {
        let greets = first == TLS_GREETING;
        match self.tls.mode() {
            TlsMode::Permissive | TlsMode::Enforcing if greets => {
                let accept = self.tls.acceptor().accept(stream);
                Ok(State::Greeting(Box::new(accept)))
            }
            TlsMode::Permissive | TlsMode::Disabled => Ok(State::Open(Box::new(stream))),
            TlsMode::Enforcing => Err(io::ErrorKind::ConnectionRefused.into()),
        }
    }
}

/// The first byte, which stays where it is.
fn first_byte(stream: &TcpStream, cx: &mut Context<'_>) -> Poll<io::Result<u8>> {
    let mut byte = [0];
    let mut buffer = ReadBuf::new(&mut byte);
    let read = ready!(stream.poll_peek(cx, &mut buffer))?;
    if read == 0 {
        return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
    }
    Poll::Ready(Ok(byte[0]))
}

impl AsyncRead for Wire {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.ahead.is_empty() {
            let Poll::Ready(read) = self.read_ahead(cx)? else {
                self.turn = Turn::default();
                return Poll::Pending;
            };
            self.ahead = read;
        }
        let wanted = self.ahead.len().min(buf.remaining());
        let count = ready!(self.turn.poll_take(cx, wanted));
        buf.put_slice(&self.ahead.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.open(cx))?.poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.open(cx))?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let State::Open(socket) = &mut self.state {
            return Pin::new(&mut **socket).poll_shutdown(cx);
        }
        // Nothing was said: dropping the socket ends it.
        Poll::Ready(Ok(()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.open(cx))?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        // Both kinds of socket take several buffers at a time.
        true
    }
}
