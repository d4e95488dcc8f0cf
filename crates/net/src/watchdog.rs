//! Finds I/O threads that are blocked, closes their connections, and provides spare threads in their place.
//!
//! **Invariant:** nothing here waits for a watched thread. Time is counted in checks, so a pause of the whole
//! process makes no thread look blocked.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::io::Seat;
use crate::socket::Socket;
use crate::{ConnectionId, IoThreads};

/// A thread that has missed this many checks in a row may be abandoned.
const BLOCKED_CHECKS: u32 = 2;
/// A spare thread can become blocked too.
const SPARES_MAX: usize = 8;

/// What the watchdog knows of one thread.
#[derive(Debug, Default)]
pub(crate) struct Vitals {
    is_pinged: AtomicBool,
    missed_checks: AtomicU32,
    is_abandoned: AtomicBool,
    sockets: Mutex<HashMap<ConnectionId, Weak<Socket>>>,
}

impl Vitals {
    pub(crate) fn responds(&self) -> bool {
        self.missed_checks.load(SeqCst) == 0
    }

    /// Lets the watchdog close a connection of this thread, until the result is dropped.
    pub(crate) fn list(self: &Arc<Self>, socket: &Arc<Socket>) -> Listed {
        let id = socket.conn.id();
        self.sockets.lock().insert(id, Arc::downgrade(socket));
        Listed {
            vitals: Arc::clone(self),
            id,
        }
    }

    /// Returns how many were open.
    fn reset_connections(&self) -> usize {
        let sockets = std::mem::take(&mut *self.sockets.lock());
        let open: Vec<_> = sockets.values().filter_map(Weak::upgrade).collect();
        for socket in &open {
            socket.conn.close();
            socket.reset();
        }
        open.len()
    }
}

/// See [`Vitals::list`].
#[derive(Debug)]
pub(crate) struct Listed {
    vitals: Arc<Vitals>,
    id: ConnectionId,
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.vitals.sockets.lock().remove(&self.id);
    }
}

/// The watchdog of a set of [`IoThreads`]. It acts only when its owner calls it.
#[derive(Clone, Debug)]
pub struct Watchdog(Arc<Watched>);

#[derive(Debug)]
struct Watched {
    seats: Mutex<Vec<Seat>>,
    /// `None` once the threads have ended.
    spares: Mutex<Option<Vec<IoThreads>>>,
    changed: watch::Sender<()>,
}

impl Watchdog {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Watched {
            seats: Mutex::default(),
            spares: Mutex::new(Some(Vec::new())),
            changed: watch::Sender::default(),
        }))
    }

    /// Watches these threads too.
    pub fn add(&self, threads: &IoThreads) {
        self.0.seats.lock().extend_from_slice(threads.seats());
    }

    /// Returns whether a thread has not run since an earlier check. Call it at a steady pace. Threads are woken for it
    /// only while `is_suspected`.
    #[must_use]
    pub fn check(&self, is_suspected: bool) -> bool {
        let mut has_missed = false;
        for Seat { handle, vitals, .. } in self.0.seats.lock().iter() {
            if vitals.is_pinged.load(SeqCst) {
                vitals.missed_checks.fetch_add(1, SeqCst);
                has_missed = true;
                continue;
            }
            vitals.missed_checks.store(0, SeqCst);
            if vitals.is_abandoned.swap(false, SeqCst) {
                self.0.changed.send_replace(());
            }
            if is_suspected {
                vitals.is_pinged.store(true, SeqCst);
                let vitals = Arc::clone(vitals);
                handle.spawn(async move { vitals.is_pinged.store(false, SeqCst) });
            }
        }
        has_missed
    }

    /// Resets the connections of the threads that are blocked, so that their clients connect again. Returns their
    /// number. Such a thread is abandoned until it runs again.
    #[must_use]
    pub fn abandon_blocked(&self) -> usize {
        let seats = self.0.seats.lock().clone();
        let mut closed = 0;
        for Seat { vitals, .. } in seats {
            if vitals.missed_checks.load(SeqCst) < BLOCKED_CHECKS {
                continue;
            }
            if !vitals.is_abandoned.swap(true, SeqCst) {
                self.0.changed.send_replace(());
            }
            closed += vitals.reset_connections();
        }
        closed
    }

    /// See [`Self::abandon_blocked`].
    #[must_use]
    pub fn is_abandoned(&self, thread: &Handle) -> bool {
        let seats = self.0.seats.lock();
        let seat = seats.iter().find(|it| it.handle.id() == thread.id());
        seat.is_some_and(|it| it.vitals.is_abandoned.load(SeqCst))
    }

    /// Changes whenever a thread is abandoned or comes back.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    /// A spare thread that responds, which is started if there is none.
    #[must_use]
    pub fn spare(&self) -> Option<Handle> {
        self.spare_seat().map(|seat| seat.handle)
    }

    pub(crate) fn spare_seat(&self) -> Option<Seat> {
        let mut spares = self.0.spares.lock();
        let spares = spares.as_mut()?;
        let mut seats = spares.iter().flat_map(IoThreads::seats);
        if let Some(seat) = seats.find(|seat| seat.vitals.responds()) {
            return Some(seat.clone());
        }
        if spares.len() >= SPARES_MAX {
            return None;
        }
        let spare = IoThreads::start(1, "io-spare")
            .inspect_err(|error| tracing::warn!(%error, "cannot start a spare I/O thread"))
            .ok()?;
        self.add(&spare);
        let seat = spare.seats().first().cloned();
        spares.push(spare);
        seat
    }

    /// Ends the spare threads, and waits for them.
    pub(crate) fn end(&self) {
        let spares = self.0.spares.lock().take();
        drop(spares);
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::mpsc::{SyncSender, sync_channel};
    use std::time::Duration;

    use rmq_protocol::remoting::Command;
    use rmq_testing::{eventually, soon};
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpStream;

    use super::*;
    use crate::{Client, ClientOptions, ListenOptions, Listener, Service};

    struct Refusing;

    impl Service for Refusing {}

    /// Blocks a thread until the result is dropped.
    fn block(thread: &Handle) -> SyncSender<()> {
        let (blocked, signals) = sync_channel(0);
        thread.spawn(async move { signals.iter().for_each(drop) });
        blocked.send(()).unwrap();
        blocked
    }

    #[tokio::test]
    async fn a_blocked_thread_loses_its_connections_and_is_replaced_even_if_it_is_a_spare() {
        let io = IoThreads::start(1, "io").unwrap();
        let io = io.with_acceptor("accept").unwrap();
        let options = ListenOptions::new(([127, 0, 0, 1], 0).into());
        let listener = Listener::bind(&io, options, Arc::new(Refusing)).unwrap();
        let watchdog = io.watchdog();
        let address = listener.local_addr();
        let mut thread = io.handles().remove(0);
        let mut blocked = Vec::new();
        for round in 1..=2 {
            let mut stream = TcpStream::connect(address).await.unwrap();
            eventually("it is open", async || listener.stats().open >= round).await;
            blocked.push(block(&thread));
            eventually("the connection is closed", async || {
                watchdog.check(true) && watchdog.abandon_blocked() > 0
            })
            .await;
            assert!(watchdog.is_abandoned(&thread));
            let read = soon(stream.read(&mut [0])).await.map_err(|it| it.kind());
            if cfg!(target_os = "linux") {
                assert_eq!(read, Err(io::ErrorKind::ConnectionReset));
            }
            thread = watchdog.spare().unwrap();
        }
        let client = Client::new(ClientOptions::default());
        let address = address.to_string();
        let within = Duration::from_hours(1);
        let response = soon(client.call(&address, Command::request(1), within)).await;
        assert!(response.is_ok(), "{response:?}");

        drop(blocked);
        eventually("the threads respond", async || !watchdog.check(false)).await;
        assert!(!watchdog.is_abandoned(&io.handles()[0]));
    }
}
