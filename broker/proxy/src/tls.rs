//! TLS on the gateway's port: official clients speak it unless told otherwise, so the same port takes
//! both.
//!
//! **Invariant:** there is always a certificate that was whole when it was read: one that cannot be
//! read later changes nothing. Without files the certificate is made at the start and proves nothing,
//! as that of the Java proxy; official clients do not check it.

mod end;
mod self_signed;
#[cfg(test)]
pub(crate) mod tests;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use rmq_types::{Clock as _, SystemClock};
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

/// Who may speak how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    /// Nobody speaks TLS.
    Disabled,
    /// Each client as it likes.
    #[default]
    Permissive,
    /// Everybody speaks TLS.
    Enforcing,
}

/// The files of a certificate, in PEM form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate, and what it is signed by.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

/// How the port speaks TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsOptions {
    /// Who has to (`tlsServerMode`).
    pub mode: TlsMode,
    /// The certificate (`tlsCertPath`, `tlsKeyPath`); none: one is made.
    pub files: Option<TlsFiles>,
    /// How often the files are read again (`tlsCertWatchIntervalMs`).
    pub watch: Duration,
}

impl Default for TlsOptions {
    fn default() -> Self {
        Self {
            mode: TlsMode::default(),
            files: None,
            watch: Duration::from_hours(1),
        }
    }
}

/// Why there is no certificate.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is not there, or is no certificate or key.
    #[error("{path}: {reason}")]
    File {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The key is not that of the certificate, or one could not be made.
    #[error("cannot use the TLS certificate: {0}")]
    Certificate(String),
}

impl TlsError {
    fn certificate(error: impl std::fmt::Display) -> Self {
        Self::Certificate(error.to_string())
    }
}

/// A certificate that was whole when it was read.
#[derive(Clone, Debug)]
struct Certificate {
    config: Arc<ServerConfig>,
    /// When it ends, in seconds since 1970; none for one that was made, which nobody checks.
    end: Option<i64>,
}

/// The certificate in use.
#[derive(Debug)]
pub(crate) struct Tls {
    options: TlsOptions,
    current: RwLock<Certificate>,
}

impl Tls {
    pub(crate) fn new(options: TlsOptions) -> Result<Self, TlsError> {
        let current = match &options.files {
            Some(files) => read(files),
            None => made(),
        }?;
        Ok(Self {
            options,
            current: RwLock::new(current),
        })
    }

    pub(crate) fn mode(&self) -> TlsMode {
        self.options.mode
    }

    /// For one connection.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&current.config).into()
    }

    /// When the certificate of the files ends, in seconds since 1970.
    fn end(&self) -> Option<i64> {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        current.end
    }

    /// Reads the files again and again, and warns once a day of a certificate that ends soon; ends at once
    /// if there are none.
    pub(crate) async fn watch(&self) {
        let mut told = None;
        while let Some(files) = &self.options.files {
            let now = SystemClock.now().millis() / 1000;
            let days = self.end().and_then(|end| end::few_days(end, now));
            if let Some(days) = days.filter(|_| days != told) {
                let certificate = files.certificate.display();
                tracing::warn!(
                    %certificate, days,
                    "the TLS certificate expires soon or has expired; renew it"
                );
            }
            told = days;
            tokio::time::sleep(self.options.watch).await;
            match read(files) {
                Ok(read) => {
                    let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
                    *current = read;
                }
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot reload the TLS certificate; the previous one stays in use"
                    );
                }
            }
        }
    }

    /// The page's part of the certificate.
    pub(crate) fn write(&self, out: &mut String) {
        if let Some(end) = self.end() {
            let name = "rocketmq_proxy_certificate_end_timestamp_seconds";
            // Writing into a String cannot fail.
            let _ = writeln!(out, "# TYPE {name} gauge\n{name} {end}");
        }
    }
}

fn read(files: &TlsFiles) -> Result<Certificate, TlsError> {
    let bad = |path: &Path, reason: String| TlsError::File {
        path: path.to_owned(),
        reason,
    };
    let path = &files.certificate;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    let chain = chain.map_err(|error| bad(path, error.to_string()))?;
    let Some(first) = chain.first() else {
        return Err(bad(path, "the file contains no certificate".to_owned()));
    };
    let end = end::end(first);
    let key = PrivateKeyDer::from_pem_file(&files.key);
    let key = key.map_err(|error| bad(&files.key, error.to_string()))?;
    let config = config(chain, key)?;
    Ok(Certificate { config, end })
}

/// A certificate for `host` that nobody vouches for, and its key: to try TLS out.
pub fn make_certificate(
    host: &str,
) -> Result<(CertificateDer<'static>, PrivateKeyDer<'static>), TlsError> {
    self_signed::make(host).map_err(TlsError::certificate)
}

fn made() -> Result<Certificate, TlsError> {
    let (certificate, key) = make_certificate("localhost")?;
    let config = config(vec![certificate], key)?;
    Ok(Certificate { config, end: None })
}

fn config(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let builder = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(TlsError::certificate)?;
    let mut config = builder
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .map_err(TlsError::certificate)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}
