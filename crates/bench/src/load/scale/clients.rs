//! Thousands of clients on blocking connections, which take each step together.
//!
//! Invariant: a step returns only when the broker has taken it for every client.

use std::collections::VecDeque;
use std::io::{ErrorKind, Write as _};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use rmq_protocol::remoting::{Split, request_code, response_code, split_frame};

use crate::conn::{FRAME_BYTES_MAX, SCRATCH_BYTES};
use crate::frames::{OPAQUE_FIRST, Template};
use crate::reply::Reply;
use crate::security::Link;

/// Requests or connections started ahead of their responses, which is below every queue limit of a broker.
const WINDOW: usize = 64;
const REQUEST: i32 = OPAQUE_FIRST;
/// The opaque of a cheap request whose response shows that the broker has read all that came before it.
const BARRIER: i32 = OPAQUE_FIRST + 1;

/// A whole request frame.
pub(super) fn frame(template: &Template, body: &Bytes) -> Vec<u8> {
    let mut frame = Vec::new();
    template.write(REQUEST, 0, &mut frame);
    template.write_body(body, &mut frame);
    frame
}

struct Response {
    code: i32,
    remark: Option<String>,
}

struct Connection {
    link: Link<TcpStream>,
    unread: Vec<u8>,
    responses: VecDeque<Response>,
    barriers: usize,
}

impl Connection {
    fn read(&mut self, scratch: &mut [u8]) -> Result<()> {
        let received = self
            .link
            .receive(scratch)
            .context("no response from the broker: check its limit on open files")?;
        self.unread.extend_from_slice(received.bytes);
        let mut used = 0;
        while let Split::Frame { frame, consumed } =
            split_frame(&self.unread[used..], FRAME_BYTES_MAX)?
        {
            let reply = Reply::scan(frame).context("the broker sent an unreadable frame")?;
            match reply.opaque {
                BARRIER => self.barriers += 1,
                REQUEST => self.responses.push_back(Response {
                    code: reply.code,
                    remark: reply.remark(),
                }),
                // The broker notifies the members of a group that has changed.
                _ => {}
            }
            used += consumed;
        }
        self.unread.drain(..used);
        Ok(())
    }
}

/// Clients, numbered from 0.
pub(super) struct Clients {
    count: usize,
    per_connection: usize,
    connections: Vec<Connection>,
    barrier: Vec<u8>,
    scratch: Vec<u8>,
}

impl Clients {
    pub(super) fn connect(
        addr: SocketAddr,
        topic: &str,
        count: usize,
        per_connection: usize,
    ) -> Result<Self> {
        let mut barrier = Vec::new();
        let fields = [("queueId", "0"), ("topic", topic)];
        Template::new(request_code::GET_MAX_OFFSET, &fields, 0).write(BARRIER, 0, &mut barrier);
        let mut clients = Self {
            count,
            per_connection,
            connections: Vec::new(),
            barrier,
            scratch: vec![0; SCRATCH_BYTES],
        };
        for client in (0..count).step_by(per_connection) {
            clients.connections.push(Connection {
                link: Link::connect(addr)?,
                unread: Vec::new(),
                responses: VecDeque::new(),
                barriers: 0,
            });
            if clients.connections.len().is_multiple_of(WINDOW) {
                clients.write(client, &clients.barrier.clone())?;
                clients.await_barrier(client)?;
            }
        }
        Ok(clients)
    }

    /// Every client sends a request that must succeed.
    pub(super) fn call(&mut self, request: impl Fn(usize) -> Vec<u8>) -> Result<()> {
        self.in_windows(request, |clients, client| {
            clients.await_response(client, response_code::SUCCESS)
        })
    }

    /// Every client sends a request that the broker holds.
    pub(super) fn park(&mut self, request: impl Fn(usize) -> Vec<u8>) -> Result<()> {
        let barrier = self.barrier.clone();
        self.in_windows(
            |client| [request(client), barrier.clone()].concat(),
            Self::await_barrier,
        )
    }

    /// Reads the responses to the held requests, which must have this code.
    pub(super) fn await_responses(&mut self, code: i32) -> Result<()> {
        (0..self.count).try_for_each(|client| self.await_response(client, code))
    }

    /// Ends every connection, and waits until the broker has closed its side.
    pub(super) fn disconnect(mut self) -> Result<()> {
        for connection in &self.connections {
            connection.link.shut_down()?;
        }
        for connection in &mut self.connections {
            loop {
                match connection.link.receive(&mut self.scratch) {
                    Ok(_) => {}
                    Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
                    Err(error) => {
                        return Err(error).context("the broker did not close a connection");
                    }
                }
            }
        }
        Ok(())
    }

    fn in_windows(
        &mut self,
        request: impl Fn(usize) -> Vec<u8>,
        wait: impl Fn(&mut Self, usize) -> Result<()>,
    ) -> Result<()> {
        for first in (0..self.count).step_by(WINDOW) {
            let window = first..self.count.min(first + WINDOW);
            for client in window.clone() {
                self.write(client, &request(client))?;
            }
            for client in window {
                wait(self, client)?;
            }
        }
        Ok(())
    }

    fn write(&mut self, client: usize, bytes: &[u8]) -> Result<()> {
        let connection = &mut self.connections[client / self.per_connection];
        connection.link.write_all(bytes).context("connection lost")
    }

    fn await_barrier(&mut self, client: usize) -> Result<()> {
        let connection = &mut self.connections[client / self.per_connection];
        while connection.barriers == 0 {
            connection.read(&mut self.scratch)?;
        }
        connection.barriers -= 1;
        Ok(())
    }

    fn await_response(&mut self, client: usize, expected: i32) -> Result<()> {
        let connection = &mut self.connections[client / self.per_connection];
        loop {
            if let Some(Response { code, remark }) = connection.responses.pop_front() {
                let remark = remark.as_deref().unwrap_or("no remark");
                ensure!(
                    code == expected,
                    "the broker responded with code {code} instead of {expected}: {remark}"
                );
                return Ok(());
            }
            connection.read(&mut self.scratch)?;
        }
    }
}
