//! Who this broker is, as clients and NameServers are told.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use rmq_protocol::body::MessageQueue;
use rmq_types::{BrokerName, ClusterName};

/// Name, id and addresses of a broker.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    /// Its cluster.
    pub cluster: ClusterName,
    /// Its group.
    pub name: BrokerName,
    /// Address that clients connect to and that stands in offset ids.
    pub address: SocketAddr,
    /// Name that clients are told instead, for those whom a name service leads here.
    pub host: Option<String>,
    /// Address for replicas.
    pub ha_address: SocketAddr,
}

impl Identity {
    /// Puts the address of the advertised name into message ids, as Java does, because tools dial it. The name
    /// of a new load balancer may not resolve yet, which must not stop the broker.
    #[must_use]
    pub(crate) fn resolved(mut self) -> Self {
        let Some(host) = &self.host else {
            return self;
        };
        match (host.as_str(), self.address.port()).to_socket_addrs() {
            Ok(found) => {
                self.address = found
                    .min_by_key(SocketAddr::is_ipv6)
                    .unwrap_or(self.address);
            }
            Err(error) => tracing::warn!(
                host, %error,
                "cannot resolve brokerIP1; message ids carry the local address until the next start"
            ),
        }
        self
    }

    /// A queue of this broker, as clients name it.
    pub(crate) fn queue(&self, topic: impl Into<String>, queue_id: i32) -> MessageQueue {
        MessageQueue {
            broker_name: self.name.to_string(),
            queue_id,
            topic: topic.into(),
        }
    }

    /// `host:port` as in routes.
    #[must_use]
    pub(crate) fn advertised(&self) -> String {
        match &self.host {
            Some(host) => format!("{host}:{}", self.address.port()),
            None => self.address.to_string(),
        }
    }
}

/// Whether a text can be a name that a name service knows.
pub(crate) fn is_host_name(text: &str) -> bool {
    let label = |label: &str| {
        let fits = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
        (1..=63).contains(&label.len()) && label.bytes().all(fits)
    };
    // All digits in the last part: an address that is wrong.
    let last = text.rsplit('.').next().unwrap_or_default();
    text.len() <= 253 && text.split('.').all(label) && !last.bytes().all(|b| b.is_ascii_digit())
}

/// The address of the interface that leads out of this computer, else loopback. Nothing is sent: a
/// UDP socket that is "connected" only looks up the route.
#[must_use]
pub(crate) fn local_ip() -> IpAddr {
    let towards = |any: IpAddr, remote: IpAddr| {
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((remote, 9)).ok()?;
        Some(socket.local_addr().ok()?.ip()).filter(|ip| !ip.is_unspecified())
    };
    let remote_v6 = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1);
    towards(Ipv4Addr::UNSPECIFIED.into(), [192, 0, 2, 1].into())
        .or_else(|| towards(Ipv6Addr::UNSPECIFIED.into(), remote_v6.into()))
        .unwrap_or(Ipv4Addr::LOCALHOST.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_told_apart_from_an_address_that_is_wrong() {
        for name in ["mq-0.example.com", "localhost", "a_b.svc"] {
            assert!(is_host_name(name), "{name}");
        }
        for other in [
            "",
            "10.0.0.1",
            "10.0.0.300",
            "::1",
            "a..b",
            "a b",
            "a:1",
            "x/24",
        ] {
            assert!(!is_host_name(other), "{other}");
        }
    }
}
