//! The event loop of the floor's master.
//!
//! Invariant: a round reads everything first, then feeds the replicas, flushes once while they do, and writes at most
//! once to each client. The loss of a replica ends the process, because a smaller group would look cheaper.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};

use super::log::Log;
use super::peer::Peer;
use super::replica::Replica;
use super::requests::Broker;
use crate::FloorArgs;
use crate::conn::{SCRATCH_BYTES, frames};

const LISTENER: Token = Token(usize::MAX);

pub(super) fn serve(listener: net::TcpListener, args: &FloorArgs, log: Log) -> Result<()> {
    let mut broker = Broker::new(log, listener.local_addr()?, args.size);
    let mut poll = Poll::new()?;
    listener.set_nonblocking(true)?;
    let mut listener = TcpListener::from_std(listener);
    poll.registry()
        .register(&mut listener, LISTENER, Interest::READABLE)?;
    let mut replicas = Replica::connect_all(&poll, &args.replicas)?;
    let mut clients = BTreeMap::<usize, Peer>::new();
    // A token is never used again, so a late response cannot reach another client.
    let mut next_token = replicas.len();
    let mut events = Events::with_capacity(1024);
    let mut scratch = vec![0; SCRATCH_BYTES];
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
            } else if let Some(client) = clients.get_mut(&token) {
                let outcome = client.read(&mut scratch, |bytes, out| {
                    frames(bytes, |frame| {
                        broker
                            .take(token, frame, out, now)
                            .map_err(io::Error::other)
                    })
                });
                if outcome.is_err() || event.is_read_closed() {
                    clients.remove(&token);
                    broker.forget(token);
                }
            } else {
                while let Ok((stream, _)) = listener.accept() {
                    // A client that cannot be registered has already left.
                    let client = Peer::register(&poll, stream, next_token);
                    clients.extend(client.map(|it| (next_token, it)));
                    next_token += 1;
                }
            }
        }
        let committed = commit(&mut broker.log, &mut replicas, now)?;
        let expiry = broker.release(committed, &mut clients, now);
        for client in clients.values_mut() {
            // A broken connection is removed at its next event.
            let _ = client.flush();
        }
        let next = replicas.iter().filter_map(Replica::due).chain(expiry).min();
        timeout = next.map(|at| at.saturating_duration_since(now));
    }
}

/// Replicates and flushes the records of a round. Returns how much of the log may be acknowledged.
fn commit(log: &mut Log, replicas: &mut [Replica], now: Instant) -> Result<usize> {
    for replica in replicas.iter_mut() {
        let behind = log.end.saturating_sub(replica.acknowledged);
        ensure!(
            behind <= log.area.len(),
            "a replica is a whole log behind: raise --area"
        );
        replica.feed(log.fresh.as_deref().unwrap_or_default(), now)?;
    }
    log.flush().context("cannot flush the log file")?;
    let replicated = replicas.iter().map(|it| it.acknowledged).max();
    Ok(replicated.unwrap_or(log.end))
}
