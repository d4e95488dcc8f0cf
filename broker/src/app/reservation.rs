//! Holding the port for clients while the store opens. With `listenPort=0` a free one is chosen that early, because it
//! stands in message ids.
//!
//! **Invariant:** a chosen port comes with that of its VIP channel. The broker would otherwise listen on a port that
//! another server keeps for its restart, and get that server's requests.

use std::net::SocketAddr;

use rmq_net::{BindError, ReservedPort, port_beside};

/// The distance of the VIP channel from the main port.
const FAST_STEP: i16 = -2;

/// To be kept until the listeners are bound.
#[derive(Debug)]
pub(super) struct Reservation(ReservedPort);

impl Reservation {
    pub(super) fn take(addr: SocketAddr) -> Result<Self, BindError> {
        let taken = match addr.port() {
            0 => ReservedPort::take_free(addr, &[FAST_STEP]),
            _ => ReservedPort::take(addr),
        };
        taken
            .map(Self)
            .map_err(|source| BindError::Listen { addr, source })
    }

    pub(super) fn addr(&self) -> SocketAddr {
        self.0.addr()
    }
}

/// Where the VIP channel listens.
pub(super) fn fast_port(main: SocketAddr) -> Option<SocketAddr> {
    port_beside(main, FAST_STEP)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_vip_channel_of_a_free_port_is_never_on_a_port_that_another_server_keeps() {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let kept = [any; 100].map(|any| ReservedPort::take(any).unwrap());
        // By chance, more than ten of these would collide.
        for _ in 0..2000 {
            let fast = fast_port(Reservation::take(any).unwrap().addr()).unwrap();
            assert!(kept.iter().all(|port| port.addr() != fast), "{fast}");
        }
    }
}
