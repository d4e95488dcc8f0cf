//! Issues and reads X.509 certificates, in PEM form.
//!
//! Invariant: every issued certificate has a new ECDSA P-256 key. Times are arguments, in seconds since 1970.

use std::fmt::{self, Write as _};
use std::net::IpAddr;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SigningKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::time::ASN1Time;

use crate::tls::{Identity, Pem};

/// A new certificate must also be valid on hosts whose clocks are behind.
const BACKDATE_SECONDS: i64 = 300;

/// Why a certificate cannot be read or issued. The text never quotes the input, which may hold a key.
#[derive(Debug, thiserror::Error)]
pub enum X509Error {
    /// There is no certificate.
    #[error("it contains no certificate in PEM form")]
    Empty,
    /// The PEM or DER encoding is broken.
    #[error("it contains an incomplete or malformed certificate")]
    Malformed,
    /// A certificate is in one of OpenSSL's own forms.
    #[error(
        "it contains a TRUSTED CERTIFICATE or X509 CERTIFICATE block; convert that with `openssl x509`"
    )]
    Label,
    /// A time cannot be encoded.
    #[error("the validity period is out of range")]
    Validity,
    /// A name or the CA is unusable.
    #[error("cannot issue a certificate: {0}")]
    Issue(#[from] rcgen::Error),
}

/// When a certificate is valid, both ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The first second.
    pub not_before: i64,
    /// The last second.
    pub not_after: i64,
}

impl Validity {
    /// From 2020 to the end of 2049, for certificates that nobody renews.
    pub const ALWAYS: Self = Self {
        not_before: 1_577_836_800,
        not_after: 2_524_607_999,
    };

    /// From five minutes before `now` until `lifetime` after it.
    pub fn starting(now: i64, lifetime: Duration) -> Self {
        Self {
            not_before: now.saturating_sub(BACKDATE_SECONDS),
            not_after: now.saturating_add_unsigned(lifetime.as_secs()),
        }
    }

    /// Whether the certificate is valid at `time`.
    pub fn contains(self, time: i64) -> bool {
        (self.not_before..=self.not_after).contains(&time)
    }
}

/// A certificate with its private key.
#[derive(Clone, PartialEq, Eq)]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// The key, in PKCS #8.
    pub key: String,
}

impl Issued {
    /// The pair as a TLS client presents it.
    pub fn identity(&self) -> Identity {
        Identity {
            certificate: Pem::Text(self.certificate.clone()),
            key: Pem::Text(self.key.clone()),
        }
    }
}

impl fmt::Debug for Issued {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issued").finish_non_exhaustive()
    }
}

/// Creates a CA that can issue certificates, but no further CAs.
pub fn authority(common_name: &str, validity: Validity) -> Result<Issued, X509Error> {
    let mut params = parameters(common_name, &[], validity)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    sign(&params, None)
}

/// Issues a certificate for servers and clients. `names` are DNS names or IP addresses.
pub fn issue(
    ca: &Issued,
    common_name: &str,
    names: &[String],
    validity: Validity,
) -> Result<Issued, X509Error> {
    let mut params = parameters(common_name, names, validity)?;
    params.use_authority_key_identifier_extension = true;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    sign(&params, Some(ca))
}

/// Creates a certificate without a CA.
pub fn self_signed(names: &[String], validity: Validity) -> Result<Issued, X509Error> {
    let common_name = names.first().map_or("localhost", String::as_str);
    sign(&parameters(common_name, names, validity)?, None)
}

fn parameters(
    common_name: &str,
    names: &[String],
    validity: Validity,
) -> Result<CertificateParams, X509Error> {
    let time = |seconds: i64| {
        let time = ASN1Time::from_timestamp(seconds.max(0));
        time.map(|time| time.to_datetime())
            .map_err(|_| X509Error::Validity)
    };
    let mut params = CertificateParams::new(names)?;
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.not_before = time(validity.not_before)?;
    params.not_after = time(validity.not_after)?;
    Ok(params)
}

fn sign(params: &CertificateParams, ca: Option<&Issued>) -> Result<Issued, X509Error> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let certificate = match ca {
        Some(ca) => {
            let issuer = Issuer::from_ca_cert_pem(&ca.certificate, KeyPair::from_pem(&ca.key)?)?;
            params.signed_by(&key, &issuer)?
        }
        None => params.self_signed(&key)?,
    };
    Ok(Issued {
        certificate: certificate.pem(),
        key: key.serialize_pem(),
    })
}

/// What a certificate states. Nothing of it is verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The subject, such as `CN=broker`.
    pub subject: String,
    /// The DNS names and IP addresses.
    pub names: Vec<String>,
    /// When it is valid.
    pub validity: Validity,
    /// Whether it may issue certificates.
    pub is_ca: bool,
    pub(crate) der: CertificateDer<'static>,
}

/// Reads every certificate of a chain or bundle; there is at least one.
pub fn parse(pem: &str) -> Result<Vec<Certificate>, X509Error> {
    let pem = normalized(pem);
    let all = CertificateDer::pem_slice_iter(pem.as_bytes())
        .map(|der| der.ok().and_then(Certificate::from_der))
        .collect::<Option<Vec<_>>>()
        .ok_or(X509Error::Malformed)?;
    if pem.contains("TRUSTED CERTIFICATE-----") || pem.contains("X509 CERTIFICATE-----") {
        return Err(X509Error::Label);
    }
    // The parser skips a certificate whose first line is damaged.
    if pem.matches("CERTIFICATE-----").count() != 2 * all.len() {
        return Err(X509Error::Malformed);
    }
    if all.is_empty() {
        return Err(X509Error::Empty);
    }
    Ok(all)
}

/// Starts every block on a line of its own. The parser would silently skip one that is indented, or that follows
/// another file without a line break or with a byte order mark.
pub(crate) fn normalized(pem: &str) -> String {
    let pem = pem.replace('\u{feff}', "");
    let lines = pem.split(['\r', '\n']).map(str::trim);
    let lines: Vec<&str> = lines.filter(|line| !line.starts_with('#')).collect();
    lines.join("\n").replace("-----BEGIN ", "\n-----BEGIN ")
}

impl Certificate {
    pub(crate) fn from_der(der: CertificateDer<'static>) -> Option<Self> {
        let parsed = decode(&der)?;
        let alternatives = parsed.subject_alternative_name().ok()?;
        let names = alternatives
            .iter()
            .flat_map(|names| &names.value.general_names);
        Some(Self {
            subject: parsed.subject().to_string(),
            names: names.filter_map(name_text).collect(),
            validity: Validity {
                not_before: parsed.validity().not_before.timestamp(),
                not_after: parsed.validity().not_after.timestamp(),
            },
            is_ca: parsed.is_ca(),
            der,
        })
    }

    /// Whether the key of `ca` signed this certificate.
    pub fn is_issued_by(&self, ca: &Self) -> bool {
        let both = decode(&self.der).zip(decode(&ca.der));
        both.is_some_and(|(own, ca)| own.verify_signature(Some(ca.public_key())).is_ok())
    }

    /// The SHA-256 digest in lower-case hexadecimal.
    pub fn fingerprint(&self) -> String {
        let mut text = String::new();
        for byte in ring::digest::digest(&ring::digest::SHA256, &self.der).as_ref() {
            let _ = write!(text, "{byte:02x}");
        }
        text
    }

    /// This certificate alone.
    pub fn to_pem(&self) -> String {
        let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
        pem::encode_config(&pem::Pem::new("CERTIFICATE", self.der.to_vec()), config)
    }

    /// Whether `key_pem` is its private key.
    pub fn matches_key(&self, key_pem: &str) -> bool {
        let key = PrivateKeyDer::from_pem_slice(normalized(key_pem).as_bytes()).ok();
        let key = key.and_then(|key| any_supported_type(&key).ok());
        key.is_some_and(|key| self.belongs_to(&*key))
    }

    pub(crate) fn belongs_to(&self, key: &dyn SigningKey) -> bool {
        let both = decode(&self.der).zip(key.public_key());
        both.is_some_and(|(own, public)| own.public_key().raw == &public[..])
    }
}

fn decode(der: &[u8]) -> Option<X509Certificate<'_>> {
    Some(x509_parser::parse_x509_certificate(der).ok()?.1)
}

fn name_text(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let ip = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(ip.ok()?.to_string())
        }
        _ => None,
    }
}
