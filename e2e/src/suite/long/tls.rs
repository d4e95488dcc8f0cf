//! Short-lived certificates, and the many short connections that check them.
//!
//! **Invariant:** the runner issues the certificates from the cluster's CA, as cert-manager would, since the shortest
//! life that a manifest can ask for is a day. A server that misses a renewal fails [`Prober::check`].

use super::schedule::{Clock, Schedule};
use super::site::{Server, Site};
use crate::poll::until_done;
use anyhow::Context as _;
use rmq_net::tls::{ClientTls, ClientTlsOptions, Pem};
use rmq_net::x509::{self, Issued, Validity};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use std::fs;
use std::net::TcpStream;
use std::time::Duration;

const LIFE: Duration = Duration::from_mins(3);
const RENEWAL: Duration = Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(3);
/// The other connections only open and close, as the health check of a load balancer does.
const HANDSHAKE_EVERY: usize = 20;

/// Renews the servers' certificate until the run ends, and returns how often.
pub(super) fn renew(site: &Site, clock: &Clock) -> anyhow::Result<usize> {
    let read = |name| fs::read_to_string(site.security_file(name));
    let ca = Issued {
        certificate: read("ca.crt")?,
        key: read("ca.key")?,
    };
    let first = x509::parse(&read("tls.crt")?)?;
    let names = &first.first().context("no certificate")?.names;
    let mut renewals = 0;
    loop {
        let validity = Validity::starting(jiff::Timestamp::now().as_second(), LIFE);
        let leaf = x509::issue(&ca, "RocketMQ server", names, validity)?;
        for (name, text) in [("tls.key", leaf.key), ("tls.crt", leaf.certificate)] {
            let next = site.security_file("next");
            fs::write(&next, text)?;
            fs::rename(next, site.security_file(name))?;
        }
        renewals += 1;
        if !clock.pause(RENEWAL) {
            return Ok(renewals);
        }
    }
}

/// A client that verifies the servers.
pub(super) struct Prober {
    tls: ClientTls,
    /// The long-lived certificate with which the cluster starts.
    first: CertificateDer<'static>,
}

impl Prober {
    pub(super) fn new(site: &Site) -> anyhow::Result<Self> {
        let ca = fs::read_to_string(site.security_file("ca.crt"))?;
        Ok(Self {
            tls: ClientTls::new(ClientTlsOptions {
                trust: Some(Pem::Text(ca)),
                ..ClientTlsOptions::default()
            })?,
            first: CertificateDer::from_pem_slice(&fs::read(site.security_file("tls.crt"))?)?,
        })
    }

    /// Opens one connection after the other until the run ends, and returns how many. Faults make some of them fail.
    pub(super) fn connect_often(
        &self,
        server: &Server,
        clock: &Clock,
        schedule: Schedule,
    ) -> usize {
        let mut opened: usize = 0;
        loop {
            let mut connection = connect(server);
            if let Ok(stream) = &mut connection {
                opened += 1;
                if opened.is_multiple_of(HANDSHAKE_EVERY) {
                    let _ = self.shake_hands(server, stream);
                }
            }
            if !clock.pause(schedule.between_connections()) {
                return opened;
            }
        }
    }

    /// Fails unless the server presents a short-lived certificate that is valid now.
    pub(super) fn check(&self, server: &Server) -> anyhow::Result<()> {
        let what = format!("a renewed certificate of {}", server.name);
        until_done(RENEWAL, &what, || {
            let presented = self.shake_hands(server, &mut connect(server)?)?;
            anyhow::ensure!(presented != self.first, "it still has the first one");
            Ok(())
        })
    }

    fn shake_hands(
        &self,
        server: &Server,
        stream: &mut TcpStream,
    ) -> anyhow::Result<CertificateDer<'static>> {
        let (config, name) = self.tls.config_for(&server.address)?;
        let mut connection = rustls::ClientConnection::new(config, name)?;
        connection.complete_io(stream)?;
        let presented = connection.peer_certificates().and_then(<[_]>::first);
        presented.cloned().context("no certificate")
    }
}

fn connect(server: &Server) -> anyhow::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&server.address.parse()?, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    // It ends with a reset. Otherwise closed connections would hold all of the host's free ports.
    rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO))?;
    Ok(stream)
}
