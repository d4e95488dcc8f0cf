//! An HTTP proxy in front of a store, which counts requests, and delays or fails them on demand.
//!
//! **Invariant:** it changes nothing that is signed. A connection carries one request, so a fault applies to
//! every request that arrives after it was set.

use crate::poll::until;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const LIMIT: Duration = Duration::from_mins(1);

/// What goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Every connection is closed without a response.
    Away,
    /// No request gets a response until the fault ends.
    Hanging,
    /// Every request gets 503.
    Throttling,
    /// Writes reach the store, and their responses are lost.
    ResponseLost,
    /// Writes get 403.
    WriteDenied,
}

#[derive(Debug, Default)]
struct State {
    fault: Option<Fault>,
    requests: u64,
    delay: Duration,
    /// Requests that the current fault has hit.
    failed: u64,
    is_closed: bool,
}

#[derive(Debug)]
struct Shared {
    store: String,
    state: Mutex<State>,
    changed: Condvar,
}

/// A running proxy; it stops when it is dropped.
#[derive(Debug)]
pub struct FaultProxy {
    address: String,
    shared: Arc<Shared>,
}

impl FaultProxy {
    pub(super) fn start(store: &str) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let shared = Arc::new(Shared {
            store: store.to_owned(),
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let proxy = Self {
            address: listener.local_addr()?.to_string(),
            shared: Arc::clone(&shared),
        };
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.state().is_closed {
                    return;
                }
                let shared = Arc::clone(&shared);
                // The client reports a broken connection, and it may have been killed on purpose.
                std::thread::spawn(move || shared.serve(&client).ok());
            }
        });
        Ok(proxy)
    }

    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// Begins a fault, or with `None` ends it.
    pub fn set(&self, fault: Option<Fault>) {
        let mut state = self.shared.state();
        (state.fault, state.failed) = (fault, 0);
        self.shared.changed.notify_all();
    }

    /// Begins a fault, and waits until it has hit a request.
    pub(crate) fn inflict(&self, fault: Fault) -> anyhow::Result<()> {
        self.set(Some(fault));
        until(LIMIT, &format!("a request that meets {fault:?}"), || {
            Ok(self.shared.state().failed > 0)
        })
    }

    /// Makes every request wait so long before it reaches the store.
    pub fn delay(&self, delay: Duration) {
        self.shared.state().delay = delay;
    }

    /// How many requests have arrived.
    pub fn requests(&self) -> u64 {
        self.shared.state().requests
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.set(None);
        self.shared.state().is_closed = true;
        // Wakes the thread that accepts.
        let _ = TcpStream::connect(&self.address);
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a request, and returns the fault that hits it.
    fn admit(&self, is_write: bool) -> Option<Fault> {
        let mut state = self.state();
        let hits_reads = |fault| !matches!(fault, Fault::ResponseLost | Fault::WriteDenied);
        let fault = state.fault.filter(|fault| is_write || hits_reads(*fault));
        state.requests += 1;
        state.failed += u64::from(fault.is_some());
        fault
    }

    fn serve(&self, mut client: &TcpStream) -> io::Result<()> {
        let mut reader = BufReader::new(client);
        let (head, length) = read_head(&mut reader)?;
        let mut body = reader.take(length);
        let fault = self.admit(head.starts_with("PUT "));
        let (status, code) = match fault {
            Some(Fault::Away) => return Ok(()),
            Some(Fault::Hanging) => {
                let hangs = |state: &mut State| state.fault == fault;
                drop(self.changed.wait_while(self.state(), hangs));
                return Ok(());
            }
            Some(Fault::Throttling) => ("503 Service Unavailable", "SlowDown"),
            Some(Fault::WriteDenied) => ("403 Forbidden", "AccessDenied"),
            Some(Fault::ResponseLost) | None => {
                let delay = self.state().delay;
                std::thread::park_timeout(delay);
                let mut store = TcpStream::connect(&self.store)?;
                store.set_nodelay(true)?;
                store.write_all(format!("{head}Connection: close\r\n\r\n").as_bytes())?;
                io::copy(&mut body, &mut store)?;
                match fault {
                    None => io::copy(&mut store, &mut client)?,
                    Some(_) => io::copy(&mut store, &mut io::sink())?,
                };
                return Ok(());
            }
        };
        // A socket that is closed with unread bytes sends a reset, which can overtake the response.
        io::copy(&mut body, &mut io::sink())?;
        let error = format!("<Error><Code>{code}</Code></Error>");
        let length = error.len();
        let response = format!(
            "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{error}"
        );
        client.write_all(response.as_bytes())
    }
}

/// The lines before the empty one, and the length of the body.
fn read_head(reader: &mut BufReader<&TcpStream>) -> io::Result<(String, u64)> {
    let (mut head, mut length) = (String::new(), 0);
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if line == "\r\n" {
            return Ok((head, length));
        }
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().map_err(io::Error::other)?;
        }
        head.push_str(&line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_whose_response_is_lost_reaches_the_store_and_a_denied_one_does_not() {
        let store = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = FaultProxy::start(&store.local_addr().unwrap().to_string()).unwrap();
        let put = |fault, body: &str| {
            proxy.set(fault);
            let mut client = TcpStream::connect(proxy.address()).unwrap();
            let request = format!("PUT /a HTTP/1.1\r\ncontent-length: 1\r\n\r\n{body}");
            client.write_all(request.as_bytes()).unwrap();
            io::read_to_string(client).unwrap()
        };
        std::thread::scope(|scope| {
            let stored = scope.spawn(|| {
                [(); 2].map(|()| {
                    let (stream, _) = store.accept().unwrap();
                    let mut reader = BufReader::new(&stream);
                    let (_, length) = read_head(&mut reader).unwrap();
                    let body = io::read_to_string(reader.take(length)).unwrap();
                    (&stream).write_all(b"stored").unwrap();
                    body
                })
            });
            assert!(put(Some(Fault::WriteDenied), "1").contains("403 Forbidden"));
            assert_eq!(put(Some(Fault::ResponseLost), "2"), "");
            assert_eq!(put(None, "3"), "stored");
            assert_eq!(stored.join().unwrap(), ["2", "3"]);
        });
        assert_eq!(proxy.requests(), 3);
    }
}
