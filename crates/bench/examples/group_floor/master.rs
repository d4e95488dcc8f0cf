//! The master's event loop.
//!
//! **Invariant:** a round reads everything first, and then writes at most once to each peer. The loss of a replica
//! ends the process, because a smaller group would look cheaper.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{self, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bytes::Buf as _;
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token};
use rmq_protocol::remoting::{Split, split_frame};

use crate::conn::Conn;
use crate::desk::Desk;
use crate::log::Log;
use crate::replica::Replica;

const LISTENER: Token = Token(usize::MAX);
const FRAME_BYTES_MAX: usize = 16 << 20;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Address of a replica; repeat it for each
    #[arg(long = "replica", required = true)]
    pub(crate) replicas: Vec<SocketAddr>,
    /// Queues of each topic
    #[arg(long, default_value_t = 8)]
    pub(crate) queues: u16,
    /// Milliseconds for which records are gathered for the replicas after the first, which nobody waits for
    #[arg(long, default_value_t = 50)]
    pub(crate) lag: u16,
}

pub(crate) fn serve(listener: net::TcpListener, options: &Options, area: Vec<u8>) -> Result<()> {
    let mut desk = Desk::new(Log::new(area), listener.local_addr()?, options.queues);
    let mut poll = Poll::new()?;
    listener.set_nonblocking(true)?;
    let mut listener = TcpListener::from_std(listener);
    poll.registry()
        .register(&mut listener, LISTENER, Interest::READABLE)?;
    let mut replicas = connect(&poll, options)?;
    // A token is never used again, so a late answer cannot reach another client.
    let (mut clients, mut next_token) = (BTreeMap::new(), replicas.len());
    let (mut events, mut scratch) = (Events::with_capacity(1024), vec![0; 256 << 10]);
    let mut timeout = None;
    loop {
        match poll.poll(&mut events, timeout) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            other => other?,
        }
        let now = Instant::now();
        for event in &events {
            let Token(token) = event.token();
            if let Some(replica) = replicas.get_mut(token) {
                ensure!(!event.is_read_closed(), "replica {token} has left");
                replica.read(&mut scratch)?;
                desk.committed = desk.committed.max(replica.acknowledged);
            } else if let Some(conn) = clients.get_mut(&token) {
                let outcome = read_requests(&mut desk, token, conn, &mut scratch, now);
                if outcome.is_err() || event.is_read_closed() {
                    clients.remove(&token);
                    desk.forget(token);
                }
            } else {
                while let Ok((stream, _)) = listener.accept() {
                    clients.insert(next_token, Conn::register(&poll, stream, next_token)?);
                    next_token += 1;
                }
            }
        }
        for replica in &mut replicas {
            let behind = desk.log.end - replica.acknowledged;
            ensure!(behind <= desk.log.lap, "a replica is a whole log behind");
            replica.feed(&desk.log.fresh, now)?;
        }
        desk.log.fresh.clear();
        let expiry = desk.release(&mut clients, now);
        for conn in clients.values_mut() {
            // A broken connection is removed at its next event.
            let _ = conn.flush();
        }
        let next = replicas.iter().filter_map(Replica::due).chain(expiry).min();
        timeout = next.map(|at| at.saturating_duration_since(now));
    }
}

fn connect(poll: &Poll, options: &Options) -> Result<Vec<Replica>> {
    let mut replicas = Vec::new();
    for (token, addr) in options.replicas.iter().enumerate() {
        let stream = net::TcpStream::connect(addr)
            .with_context(|| format!("cannot reach the replica {addr}: start it first"))?;
        stream.set_nonblocking(true)?;
        let conn = Conn::register(poll, TcpStream::from_std(stream), token)?;
        let lag = if token == 0 { 0 } else { options.lag };
        replicas.push(Replica::new(conn, Duration::from_millis(lag.into())));
    }
    Ok(replicas)
}

fn read_requests(
    desk: &mut Desk,
    token: usize,
    conn: &mut Conn,
    scratch: &mut [u8],
    now: Instant,
) -> Result<()> {
    conn.read(scratch)?;
    while let Split::Frame { frame, consumed } = split_frame(&conn.received, FRAME_BYTES_MAX)? {
        desk.take(token, frame, &mut conn.out, now)?;
        conn.received.advance(consumed);
    }
    Ok(())
}
