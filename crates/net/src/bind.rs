//! Opens TCP ports for IPv4 and IPv6.
//!
//! Invariant: `0.0.0.0` and `::` both mean every address of both families, as they do in Java, so one
//! configuration serves IPv4, IPv6 and dual-stack hosts.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

const BACKLOG: i32 = 1024;

/// Opens a non-blocking listener. Pass the addresses that it reports through [`canonical`].
pub fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = bound(addr, Sharing::WithReserved)?;
    socket.set_nonblocking(true)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Undoes the spelling of a dual-stack socket: `::ffff:10.0.0.7` becomes `10.0.0.7`, and the wildcard
/// `0.0.0.0`. Stored messages and address checks need an IPv4 peer as IPv4.
#[must_use]
pub fn canonical(mut addr: SocketAddr) -> SocketAddr {
    if addr.ip().is_unspecified() {
        addr.set_ip(Ipv4Addr::UNSPECIFIED.into());
    } else {
        addr.set_ip(addr.ip().to_canonical());
    }
    addr
}

/// Which ports a bind accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sharing {
    /// Also one that is reserved and has no listener.
    WithReserved,
    /// Only one that nobody has bound.
    Unused,
}

pub(crate) fn bound(addr: SocketAddr, sharing: Sharing) -> io::Result<Socket> {
    if !addr.ip().is_unspecified() {
        return bind_exactly(addr, sharing);
    }
    match bind_exactly((Ipv6Addr::UNSPECIFIED, addr.port()).into(), sharing) {
        // The kernel has no IPv6.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            bind_exactly((Ipv4Addr::UNSPECIFIED, addr.port()).into(), sharing)
        }
        bound => bound,
    }
}

fn bind_exactly(addr: SocketAddr, sharing: Sharing) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
    if addr.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(sharing == Sharing::WithReserved)?;
    socket.bind(&addr.into())?;
    // A listener can join a reserved port only if both sockets have the option.
    socket.set_reuse_address(true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, TcpStream};

    use super::*;

    #[test]
    fn a_wildcard_accepts_both_families_and_reports_each_peer_in_its_own() {
        let mut loopbacks = vec![IpAddr::from(Ipv4Addr::LOCALHOST)];
        if TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok() {
            loopbacks.push(Ipv6Addr::LOCALHOST.into());
        }
        for wildcard in ["0.0.0.0:0", "[::]:0"] {
            let listener = listen(wildcard.parse().unwrap()).unwrap();
            listener.set_nonblocking(false).unwrap();
            let local = canonical(listener.local_addr().unwrap());
            assert_eq!(local.ip(), Ipv4Addr::UNSPECIFIED);
            for ip in &loopbacks {
                let client = TcpStream::connect((*ip, local.port())).unwrap();
                let (_, peer) = listener.accept().unwrap();
                assert_eq!(canonical(peer), client.local_addr().unwrap());
            }
        }
    }

    #[test]
    fn a_wildcard_does_not_share_a_port_with_an_ipv4_listener() {
        let other = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let error = listen(other.local_addr().unwrap()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }
}
