//! Reads certificates, keys and CA bundles.
//!
//! Invariant: a key is only ever paired with its own certificate, and no error quotes a file's content.

use std::fmt;
use std::fs::File;
use std::hash::{DefaultHasher, Hasher as _};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rmq_auth::Credentials;
use rustls::RootCertStore;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::CertifiedKey;

use super::TlsError;
use crate::x509::{self, Certificate, Validity};

/// The limit of a Kubernetes Secret, and several times a system's CA bundle.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// Where PEM text comes from.
#[derive(Clone, PartialEq, Eq)]
pub enum Pem {
    /// A file, which is reloaded when it changes.
    File(PathBuf),
    /// The text itself.
    Text(String),
}

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Text(_) => f.write_str("the PEM text"),
        }
    }
}

impl Pem {
    pub(super) fn error(&self, reason: impl fmt::Display) -> TlsError {
        match self {
            Self::File(path) => TlsError::File {
                path: path.clone(),
                reason: reason.to_string(),
            },
            Self::Text(_) => TlsError::Setup(format!("{self:?} is unusable: {reason}")),
        }
    }
}

/// A certificate chain and its private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The certificate, followed by any intermediate CAs.
    pub certificate: Pem,
    /// The key, without a password.
    pub key: Pem,
}

impl Identity {
    /// The identity in two files, if both are given.
    pub fn from_files(certificate: Option<&Path>, key: Option<&Path>) -> Option<Self> {
        Some(Self {
            certificate: Pem::File(certificate?.to_owned()),
            key: Pem::File(key?.to_owned()),
        })
    }
}

/// The validity of a certificate that was read from a file.
#[derive(Debug)]
pub(super) struct Lifetime {
    /// What the certificate is for; the label of its metric.
    pub(super) label: &'static str,
    pub(super) source: Pem,
    pub(super) validity: Validity,
}

/// One pass over a set of files.
#[derive(Debug, Default)]
pub(super) struct Files {
    /// Shows whether anything has changed since another pass.
    content: DefaultHasher,
    pub(super) lifetimes: Vec<Lifetime>,
}

impl Files {
    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        self.content.finish() == other.content.finish()
    }

    pub(super) fn validity(&self, label: &str) -> Option<Validity> {
        let found = self.lifetimes.iter().find(|it| it.label == label);
        found.map(|it| it.validity)
    }

    pub(super) fn identity(
        &mut self,
        label: &'static str,
        identity: &Identity,
    ) -> Result<Arc<CertifiedKey>, TlsError> {
        let Identity { certificate, key } = identity;
        let chain = self.certificates(certificate)?;
        let text = self.text(key)?;
        if text.contains("ENCRYPTED") {
            return Err(key.error("the key is encrypted; decrypt it with `openssl pkey`"));
        }
        let der = PrivateKeyDer::from_pem_slice(x509::normalized(&text).as_bytes())
            .map_err(|_| key.error("it contains no complete private key in PEM form"))?;
        let signer = any_supported_type(&der).map_err(|_| {
            key.error("the key must be RSA of 2048 to 4096 bits, ECDSA P-256 or P-384, or Ed25519")
        })?;
        // rustls's own comparison refuses version 1 certificates, which Java clusters often have.
        let Some(own) = chain.first().filter(|own| own.belongs_to(&*signer)) else {
            return Err(key.error(format_args!(
                "it is not the key of the first certificate in {certificate:?}"
            )));
        };
        self.note(label, certificate, own.validity);
        let chain = chain.into_iter().map(|it| it.der).collect();
        Ok(Arc::new(CertifiedKey::new(chain, signer)))
    }

    /// A bundle lasts as long as its last CA, because a rotation leaves the old one in it for a while.
    pub(super) fn roots(
        &mut self,
        label: &'static str,
        bundle: &Pem,
    ) -> Result<RootCertStore, TlsError> {
        let all = self.certificates(bundle)?;
        let span = all
            .iter()
            .map(|ca| ca.validity)
            .reduce(|one, other| Validity {
                not_before: one.not_before.min(other.not_before),
                not_after: one.not_after.max(other.not_after),
            });
        if let Some(span) = span {
            self.note(label, bundle, span);
        }
        let mut roots = RootCertStore::empty();
        for ca in all {
            roots.add(ca.der).map_err(|error| bundle.error(error))?;
        }
        Ok(roots)
    }

    fn note(&mut self, label: &'static str, source: &Pem, validity: Validity) {
        if matches!(source, Pem::File(_)) {
            let source = source.clone();
            self.lifetimes.push(Lifetime {
                label,
                source,
                validity,
            });
        }
    }

    fn certificates(&mut self, source: &Pem) -> Result<Vec<Certificate>, TlsError> {
        x509::parse(&self.text(source)?).map_err(|error| source.error(error))
    }

    fn text(&mut self, source: &Pem) -> Result<String, TlsError> {
        let text = match source {
            Pem::File(path) => read_pem(path).map_err(|error| source.error(error))?,
            Pem::Text(text) => text.clone(),
        };
        self.content.write(text.as_bytes());
        Ok(text)
    }
}

pub(super) fn read_credentials(path: &Path) -> Result<Credentials, TlsError> {
    let parsed = read(path).and_then(|bytes| {
        let text = rmq_config::decode_secret(&bytes).map_err(io::Error::other)?;
        Credentials::from_json(&text).map_err(io::Error::other)
    });
    parsed.map_err(|error| TlsError::Credentials {
        path: path.to_owned(),
        reason: error.to_string(),
    })
}

fn read_pem(path: &Path) -> io::Result<String> {
    rmq_config::decode(&read(path)?)
        .map_err(|_| io::Error::other("it is a binary file; convert DER, PKCS #12 or JKS to PEM"))
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other("it is larger than 1 MiB"));
    }
    Ok(bytes)
}
