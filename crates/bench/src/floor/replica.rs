//! Both ends of the floor's replication. The master sends bare records, and a replica responds with the count of bytes
//! that it has.
//!
//! Invariant: a transfer costs the replica one read, one write and at most one flush. A small transfer waits for the one
//! in flight.

use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use mio::Poll;

use super::log::Log;
use super::peer::Peer;

/// A transfer of this size waits for nothing.
const FULL_BYTES: usize = 256 << 10;
/// How long records are gathered for the replicas after the first, which no send waits for.
const LAG: Duration = Duration::from_millis(50);

/// Follows one master after the other.
pub(super) fn serve(listener: &TcpListener, mut log: Log) -> Result<()> {
    loop {
        follow(listener.accept()?.0, &mut log).context("cannot flush the log file")?;
    }
}

/// Copies a master's log until the master leaves, which may only have probed the port. An error is one of the file.
pub(super) fn follow(mut master: TcpStream, log: &mut Log) -> io::Result<()> {
    let mut end = 0;
    let mut is_open = master.set_nodelay(true).is_ok();
    while is_open {
        let at = end % log.area.len();
        let Ok(count @ 1..) = master.read(&mut log.area[at..]) else {
            break;
        };
        if let Some(file) = &mut log.file {
            file.store(&log.area[at..at + count])?;
        }
        end += count;
        is_open = master.write_all(&(end as u64).to_be_bytes()).is_ok();
    }
    Ok(())
}

/// A replica as its master sees it.
pub(super) struct Replica {
    peer: Peer,
    /// How long records are gathered for it.
    lag: Duration,
    due: Option<Instant>,
    sent: usize,
    pub(super) acknowledged: usize,
}

impl Replica {
    /// The token of each is its index.
    pub(super) fn connect_all(poll: &Poll, addresses: &[String]) -> Result<Vec<Self>> {
        let mut replicas = Vec::new();
        for (token, addr) in addresses.iter().enumerate() {
            let stream = TcpStream::connect(addr)
                .with_context(|| format!("cannot reach the replica {addr}: start it first"))?;
            stream.set_nonblocking(true)?;
            replicas.push(Self {
                peer: Peer::register(poll, mio::net::TcpStream::from_std(stream), token)?,
                lag: if token == 0 { Duration::ZERO } else { LAG },
                due: None,
                sent: 0,
                acknowledged: 0,
            });
        }
        Ok(replicas)
    }

    pub(super) fn read(&mut self, scratch: &mut [u8]) -> io::Result<()> {
        self.peer.read(scratch, |bytes, _| {
            let (counts, rest) = bytes.as_chunks();
            if let Some(last) = counts.last() {
                self.acknowledged = u64::from_be_bytes(*last) as usize;
            }
            Ok(bytes.len() - rest.len())
        })
    }

    /// When the next transfer leaves, unless it waits for an acknowledgement.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due.filter(|_| self.acknowledged == self.sent)
    }

    /// Takes the records of a round, and sends what is due.
    pub(super) fn feed(&mut self, records: &[u8], now: Instant) -> io::Result<()> {
        if !records.is_empty() {
            self.peer.out.extend_from_slice(records);
            self.due.get_or_insert(now + self.lag);
        }
        let gathered = self.peer.out.len();
        if gathered >= FULL_BYTES || self.due().is_some_and(|due| due <= now) {
            self.peer.flush()?;
            self.sent += gathered - self.peer.out.len();
            self.due = self.due.filter(|_| !self.peer.out.is_empty());
        }
        Ok(())
    }
}
