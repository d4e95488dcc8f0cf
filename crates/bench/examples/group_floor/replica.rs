//! Both ends of replication. The master sends bare records, and a replica answers with the count of bytes it has.
//!
//! **Invariant:** a transfer costs the replica one read and one write. A small transfer waits for the one in flight.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use bytes::Buf as _;

use crate::conn::Conn;

/// A transfer of this size waits for nothing.
const FULL_BYTES: usize = 256 << 10;

/// Copies a master's log into `area`, until the master leaves.
pub(crate) fn follow(mut master: TcpStream, area: &mut [u8]) -> io::Result<()> {
    master.set_nodelay(true)?;
    let mut end = 0;
    loop {
        let at = end % area.len();
        match master.read(&mut area[at..])? {
            0 => return Ok(()),
            count => end += count,
        }
        master.write_all(&(end as u64).to_be_bytes())?;
    }
}

/// A replica as its master sees it.
pub(crate) struct Replica {
    conn: Conn,
    /// How long records are gathered for it.
    lag: Duration,
    due: Option<Instant>,
    sent: usize,
    pub(crate) acknowledged: usize,
}

impl Replica {
    pub(crate) fn new(conn: Conn, lag: Duration) -> Self {
        Self {
            conn,
            lag,
            due: None,
            sent: 0,
            acknowledged: 0,
        }
    }

    pub(crate) fn read(&mut self, scratch: &mut [u8]) -> io::Result<()> {
        self.conn.read(scratch)?;
        while let Ok(end) = self.conn.received.try_get_u64() {
            self.acknowledged = end as usize;
        }
        Ok(())
    }

    /// When the next transfer leaves, unless it waits for an acknowledgement.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due.filter(|_| self.acknowledged == self.sent)
    }

    /// Takes the records of a round, and sends what is due.
    pub(crate) fn feed(&mut self, records: &[u8], now: Instant) -> io::Result<()> {
        if !records.is_empty() {
            self.conn.out.extend_from_slice(records);
            self.due.get_or_insert(now + self.lag);
        }
        let gathered = self.conn.out.len();
        if gathered >= FULL_BYTES || self.due().is_some_and(|due| due <= now) {
            self.conn.flush()?;
            self.sent += gathered - self.conn.out.len();
            self.due = self.due.filter(|_| !self.conn.out.is_empty());
        }
        Ok(())
    }
}
