//! `spec.security` and `status.security`: TLS between servers, TLS for clients, and access control.
//!
//! **Invariant:** a manifest names Secrets and never holds a key or password.

use super::proxy::{TlsMode, TlsSecretRef};
use crate::duration::DurationText;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// TLS and access control.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct SecuritySpec {
    /// Whether the servers and the operator authenticate each other with mutual TLS. All other
    /// security settings need it.
    pub internal_tls: bool,
    /// Whether clients need credentials and permissions. `Disabled`: they do not. `Audit`: requests
    /// that would be denied are logged and served. `Enforced`: they are denied.
    pub access_control: AccessControl,
    /// Whether `accessControl` checks permissions. If false, it checks only credentials.
    pub authorization: bool,
    /// TLS for clients.
    pub tls: ClientTlsSpec,
    /// How the cluster's certificate is issued and renewed.
    pub certificates: CertificatesSpec,
}

impl Default for SecuritySpec {
    fn default() -> Self {
        Self {
            internal_tls: true,
            access_control: AccessControl::Disabled,
            authorization: true,
            tls: ClientTlsSpec::default(),
            certificates: CertificatesSpec::default(),
        }
    }
}

/// Whether clients need credentials and permissions.
#[derive(
    JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize,
)]
pub enum AccessControl {
    /// Every client may do everything.
    #[default]
    Disabled,
    /// Requests that would be denied are logged and served.
    Audit,
    /// Requests without valid credentials or permissions are denied.
    Enforced,
}

/// TLS for clients.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ClientTlsSpec {
    /// Whether clients use TLS. `Disabled`: plaintext only. `Permissive`: TLS and plaintext on the
    /// same ports. `Required`: TLS only. `proxy.tls` takes precedence on the gRPC port, and only it
    /// can disable TLS there.
    pub mode: TlsMode,
    /// Secret with the certificate that clients see. If omitted, they see the cluster's own.
    pub secret_ref: Option<TlsSecretRef>,
    /// Verification of client certificates. If omitted, clients are not asked for one.
    pub client_certificates: Option<ClientCertificatesSpec>,
    /// Whether `/metrics` is served only over HTTPS. Health probes always work over HTTP.
    pub metrics: bool,
}

/// Verification of client certificates.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClientCertificatesSpec {
    /// Secret whose `ca.crt` holds the CAs that sign client certificates.
    pub ca_secret_ref: TlsSecretRef,
    /// Whether a TLS client without a certificate is refused.
    #[serde(default)]
    pub required: bool,
}

/// How the cluster's certificate is issued and renewed.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CertificatesSpec {
    /// A cert-manager issuer that provides `ca.crt`. If omitted, the operator runs its own CA.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// Additional DNS names and IP addresses for the certificate, such as those of load balancers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 64),
        inner(length(min = 1, max = 253), regex(pattern = r"^(\*\.)?[a-z0-9.:-]+$"))
    )]
    pub extra_names: Vec<String>,
    /// Lifetime of the certificate. It is renewed after two thirds of that, without a restart.
    #[schemars(range(min = 1, max = 7300))]
    pub validity_days: i32,
    /// Lifetime of the operator's CA. It is replaced after two thirds of that, without a restart.
    #[schemars(range(min = 1, max = 7300))]
    pub ca_validity_days: i32,
    /// How long a new CA is published beside the old one before servers present its certificate.
    /// Clients that verify servers must load the new bundle within this time.
    pub ca_overlap: DurationText,
}

impl Default for CertificatesSpec {
    fn default() -> Self {
        Self {
            issuer_ref: None,
            extra_names: Vec::new(),
            validity_days: 365,
            ca_validity_days: 1825,
            ca_overlap: DurationText::hours(168),
        }
    }
}

/// A cert-manager issuer.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct IssuerRef {
    /// Name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// `Issuer` (the default), `ClusterIssuer`, or the kind of an external issuer.
    #[schemars(length(min = 1, max = 63))]
    pub kind: Option<String>,
    /// API group of an external issuer.
    #[schemars(length(min = 1, max = 253))]
    pub group: Option<String>,
}

/// Security settings in effect, and the state of the certificates.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SecurityStatus {
    /// Settings in the current pod templates. They approach the spec by one step per rollout.
    pub stage: SecurityStage,
    /// Whether a server has completed a mutual TLS handshake, which shows that the image supports it.
    pub verified: bool,
    /// When the servers' certificate expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_expires_at: Option<Time>,
    /// SHA-256 fingerprints of the trusted CAs. A rotation adds the new CA and later removes the old.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trusted_cas: Vec<String>,
}

/// The settings that must change in steps, because pods with old and new settings run side by side.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SecurityStage {
    /// TLS between servers. `Accept`: they accept it and connect without it. `Dial`: they also
    /// connect with it. `Require`: they refuse servers without it.
    pub links: LinkStage,
    /// Access control for clients.
    pub access_control: AccessControl,
}

/// TLS between servers. Servers of adjacent stages can work together.
#[derive(
    JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize,
)]
pub enum LinkStage {
    /// Plaintext only.
    #[default]
    Disabled,
    /// Servers accept TLS and connect without it.
    Accept,
    /// Servers connect with TLS and still accept plaintext.
    Dial,
    /// Servers refuse other servers without TLS.
    Require,
}
