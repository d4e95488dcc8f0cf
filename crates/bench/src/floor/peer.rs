//! One non-blocking connection of the floor's master, to a client or to a replica.
//!
//! Invariant: no call is made only to learn that it would block: a short read has emptied the socket.

use std::io::{self, ErrorKind, Read as _, Write as _};

use bytes::{Buf as _, BytesMut};
use mio::net::TcpStream;
use mio::{Interest, Poll, Token};

/// See the module.
pub(super) struct Peer {
    stream: TcpStream,
    /// The start of a frame whose rest has not arrived.
    tail: Vec<u8>,
    pub(super) out: BytesMut,
}

impl Peer {
    pub(super) fn register(poll: &Poll, mut stream: TcpStream, token: usize) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let interest = Interest::READABLE | Interest::WRITABLE;
        poll.registry()
            .register(&mut stream, Token(token), interest)?;
        Ok(Self {
            stream,
            tail: Vec::new(),
            out: BytesMut::new(),
        })
    }

    /// Passes what has arrived, and `out`, to `take`, which returns how many bytes it has used.
    pub(super) fn read(
        &mut self,
        scratch: &mut [u8],
        mut take: impl FnMut(&[u8], &mut BytesMut) -> io::Result<usize>,
    ) -> io::Result<()> {
        loop {
            let count = match self.stream.read(scratch) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                other => other?,
            };
            if self.tail.is_empty() {
                let used = take(&scratch[..count], &mut self.out)?;
                self.tail.extend_from_slice(&scratch[used..count]);
            } else {
                self.tail.extend_from_slice(&scratch[..count]);
                let used = take(&self.tail, &mut self.out)?;
                self.tail.drain(..used);
            }
            if count < scratch.len() {
                return Ok(());
            }
        }
    }

    /// Writes `out`, as far as the socket takes it.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        while !self.out.is_empty() {
            match self.stream.write(&self.out) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                other => self.out.advance(other?),
            }
        }
        Ok(())
    }
}
