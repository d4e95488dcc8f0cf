//! Chooses the certificate of the gRPC port.
//!
//! **Invariant:** there always is one, because official clients use TLS by default. Without any file it is
//! self-signed, as in Java; official clients do not verify it.

use std::path::PathBuf;

use rmq_metrics::Page;
use rmq_net::tls::{Acceptor, ClientAuth, Protocol, Tls, TlsSettings};
pub use rmq_net::tls::{TlsError, TlsMode};

/// The files of a certificate, in PEM form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate chain.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

/// Where the gRPC port differs from the remoting port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// Whether clients may or must use TLS (`tlsServerMode`).
    pub mode: TlsMode,
    /// A certificate for this port alone (`tlsCertPath`, `tlsKeyPath`).
    pub files: Option<TlsFiles>,
    /// Whether it is self-signed even though the remoting port has a certificate (`tlsTestModeEnable`).
    pub test_mode: bool,
}

impl TlsOptions {
    pub(crate) fn is_self_signed(&self, remoting: &TlsSettings) -> bool {
        self.files.is_none() && (self.test_mode || !remoting.has_certificate())
    }

    fn settings(&self, remoting: &Tls) -> TlsSettings {
        let is_usable = remoting.offers_certificate();
        let remoting = remoting.settings();
        let test_mode = self.files.is_none() && (self.test_mode || !is_usable);
        if self.files.is_none() && !test_mode {
            return remoting.clone();
        }
        TlsSettings {
            // Makes unusable files an error. The acceptor gets the port's real mode.
            mode: TlsMode::Enforcing,
            cert_path: self.files.as_ref().map(|files| files.certificate.clone()),
            key_path: self.files.as_ref().map(|files| files.key.clone()),
            test_mode,
            client_auth: if is_usable {
                remoting.client_auth
            } else {
                ClientAuth::None
            },
            trust_path: remoting.trust_path.clone(),
            watch: remoting.watch,
            ..TlsSettings::default()
        }
    }
}

/// The TLS of the gRPC port.
#[derive(Debug)]
pub(crate) struct GrpcTls {
    tls: Tls,
    pub(crate) acceptor: Acceptor,
}

impl GrpcTls {
    pub(crate) fn open(options: &TlsOptions, remoting: &TlsSettings) -> Result<Self, TlsError> {
        let remoting = Tls::open(remoting)?;
        let tls = Tls::open(&options.settings(&remoting))?;
        let acceptor = tls
            .acceptor(Protocol::Grpc)
            .ok_or_else(|| TlsError::Setup("the gRPC port has no certificate".to_owned()))?
            .with_mode(options.mode);
        Ok(Self { tls, acceptor })
    }

    /// Appends the metrics of expiry and lifetime, unless the certificate is self-signed.
    pub(crate) fn write(&self, out: &mut String) {
        if let Some(validity) = self.tls.validity() {
            let (mut page, end) = (Page::new(out), validity.not_after);
            page.gauge(
                "rocketmq_proxy_certificate_end_timestamp_seconds",
                "Expiry of the TLS certificate as a Unix time in seconds.",
                end,
            );
            page.gauge(
                "rocketmq_proxy_certificate_lifetime_seconds",
                "Time from the start of the TLS certificate's validity to its expiry, in seconds.",
                end.saturating_sub(validity.not_before),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use rmq_net::tls::{PeerMode, TestCluster};

    use super::*;

    #[test]
    fn only_the_ports_own_missing_files_are_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let missing = folder.path().join("missing");
        let remoting = TlsSettings {
            cert_path: Some(missing.clone()),
            key_path: Some(missing.clone()),
            client_auth: ClientAuth::Optional,
            trust_path: Some(missing.clone()),
            ..TlsSettings::default()
        };
        let mut options = TlsOptions::default();
        assert!(
            GrpcTls::open(&options, &remoting)
                .unwrap()
                .tls
                .offers_certificate()
        );
        options.files = Some(TlsFiles {
            certificate: missing.clone(),
            key: missing,
        });
        assert!(GrpcTls::open(&options, &remoting).is_err());
    }

    #[test]
    fn the_port_uses_its_own_files_or_the_remoting_certificate_or_a_self_signed_one() {
        let folder = tempfile::tempdir().unwrap();
        let remoting = TestCluster::create(folder.path())
            .unwrap()
            .settings(PeerMode::Off);
        let expiry = |options: &TlsOptions, remoting: &TlsSettings| {
            let mut out = String::new();
            GrpcTls::open(options, remoting).unwrap().write(&mut out);
            out
        };
        let mut options = TlsOptions::default();
        assert_eq!(expiry(&options, &TlsSettings::default()), "");
        assert!(expiry(&options, &remoting).contains("_seconds 2524607999\n"));
        options.test_mode = true;
        assert_eq!(expiry(&options, &remoting), "");
        options.files = Some(TlsFiles {
            certificate: folder.path().join("tls.crt"),
            key: folder.path().join("tls.key"),
        });
        assert!(expiry(&options, &TlsSettings::default()).contains("_seconds 2524607999\n"));
    }
}
