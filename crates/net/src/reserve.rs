//! Ports that are kept for a listener that opens later.
//!
//! Invariant: a free port and its neighbours are never ports that another server has reserved.

use std::io;
use std::net::SocketAddr;

use socket2::Socket;

use crate::bind::{Sharing, bound, canonical};

const ATTEMPTS_MAX: usize = 200;

/// An address that is this process's own before anybody listens on it.
///
/// The port is bound, without listening, until the value is dropped, so the kernel gives it to no
/// other process; a [`Listener`](crate::Listener) binds it as well, since both ask for
/// `SO_REUSEADDR`. Keep it until the listener is bound. Only Linux allows that second bind, so other
/// systems check the port and release it at once.
#[derive(Debug)]
pub struct ReservedPort {
    addr: SocketAddr,
    _held: Option<Vec<Socket>>,
}

impl ReservedPort {
    /// Takes `addr`; with port 0 a free port. Fails if another process listens there.
    pub fn take(addr: SocketAddr) -> io::Result<Self> {
        let socket = bound(addr, Sharing::WithReserved)?;
        Ok(Self::holding(address_of(&socket)?, vec![socket]))
    }

    /// Takes a free port on the host of `addr`, together with the ports at these distances from it.
    pub fn take_free(mut addr: SocketAddr, neighbours: &[i16]) -> io::Result<Self> {
        addr.set_port(0);
        // Rejected ports are kept until the end, so that no attempt meets the same one again.
        let mut rejected = Vec::new();
        for _ in 0..ATTEMPTS_MAX {
            let socket = bound(addr, Sharing::Unused)?;
            let taken = address_of(&socket)?;
            let hold = |step: &i16| bound(port_beside(taken, *step)?, Sharing::Unused).ok();
            if let Some(mut held) = neighbours.iter().map(hold).collect::<Option<Vec<_>>>() {
                held.push(socket);
                return Ok(Self::holding(taken, held));
            }
            rejected.push(socket);
        }
        let ip = addr.ip();
        Err(io::Error::new(
            io::ErrorKind::AddrInUse,
            format!("cannot find a free port with free adjacent ports on {ip}; configure a port"),
        ))
    }

    /// The address taken.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn holding(addr: SocketAddr, sockets: Vec<Socket>) -> Self {
        Self {
            addr,
            _held: cfg!(target_os = "linux").then_some(sockets),
        }
    }
}

/// The address `step` ports away; `None` where there is none for an ordinary user.
#[must_use]
pub fn port_beside(mut addr: SocketAddr, step: i16) -> Option<SocketAddr> {
    let port = addr.port().checked_add_signed(step);
    addr.set_port(port.filter(|port| *port > 1024)?);
    Some(addr)
}

fn address_of(socket: &Socket) -> io::Result<SocketAddr> {
    let addr = socket.local_addr()?.as_socket();
    Ok(canonical(addr.ok_or(io::ErrorKind::Unsupported)?))
}
