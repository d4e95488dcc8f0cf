//! One non-blocking connection of the master, to a client or to a replica.
//!
//! **Invariant:** no call is made only to learn that it would block: a short read has emptied the socket.

use std::io::{self, ErrorKind, Read as _, Write as _};

use bytes::{Buf as _, BytesMut};
use mio::net::TcpStream;
use mio::{Interest, Poll, Token};

pub(crate) struct Conn {
    stream: TcpStream,
    pub(crate) received: BytesMut,
    pub(crate) out: BytesMut,
}

impl Conn {
    pub(crate) fn register(poll: &Poll, mut stream: TcpStream, token: usize) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let interest = Interest::READABLE | Interest::WRITABLE;
        poll.registry()
            .register(&mut stream, Token(token), interest)?;
        Ok(Self {
            stream,
            received: BytesMut::new(),
            out: BytesMut::new(),
        })
    }

    /// Adds what has arrived to `received`.
    pub(crate) fn read(&mut self, scratch: &mut [u8]) -> io::Result<()> {
        loop {
            let count = match self.stream.read(scratch) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
                other => other?,
            };
            self.received.extend_from_slice(&scratch[..count]);
            if count < scratch.len() {
                return Ok(());
            }
        }
    }

    /// Writes `out`, as far as the socket takes it.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        while !self.out.is_empty() {
            match self.stream.write(&self.out) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                other => self.out.advance(other?),
            }
        }
        Ok(())
    }
}
