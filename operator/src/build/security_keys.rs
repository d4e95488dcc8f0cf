//! The configuration keys that carry out `spec.security` at one stage.
//!
//! **Invariant:** keys name files and never hold a secret.

use super::config::Keys;
use super::labels::Component;
use crate::security::files::{ADMINS, CA_CERT, CLIENTS, TLS_CERT, TLS_KEY, USERS_KEY};
use rmq_operator_api::{AccessControl, LinkStage, SecuritySpec, SecurityStage, TlsMode};

/// Variable with further configuration keys for a server, in the format of a properties file.
pub const EXTRA_CONFIG_VARIABLE: &str = "ROCKETMQ_EXTRA_CONFIG";

/// Whether a configuration key belongs to TLS or access control.
#[must_use]
pub fn concerns_security(key: &str) -> bool {
    let prefixes = ["auth", "tls", "peerTls", "metricsTls", "innerClientAuth"];
    rmq_config::security::is_detail(key) || prefixes.iter().any(|prefix| key.starts_with(prefix))
}

/// What the keys of every server follow from.
#[derive(Debug)]
pub struct Settings<'a> {
    /// `spec.security`.
    pub spec: &'a SecuritySpec,
    /// The stage to run at.
    pub stage: SecurityStage,
    /// The name in the servers' certificate.
    pub peer_name: &'a str,
    /// The directory with the [files](crate::security::files).
    pub dir: &'a str,
}

impl Settings<'_> {
    /// The keys of one role.
    pub fn keys(&self, component: Component) -> Keys {
        let peer_mode = match self.stage.links {
            LinkStage::Disabled => return Keys::new(),
            LinkStage::Accept => "accept",
            LinkStage::Dial => "dial",
            LinkStage::Require => "require",
        };
        let mut keys = vec![
            ("peerTlsMode", peer_mode.to_owned()),
            ("peerTlsName", self.peer_name.to_owned()),
            ("peerTlsTrustCertPath", self.path(CA_CERT)),
            ("peerTlsCertPath", self.path(TLS_CERT)),
            ("peerTlsKeyPath", self.path(TLS_KEY)),
        ];
        keys.extend(self.client_tls());
        keys.extend(self.access_control(component));
        keys.into_iter()
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }

    fn client_tls(&self) -> Vec<(&'static str, String)> {
        let tls = &self.spec.tls;
        // Until then, some servers may still connect without TLS.
        let may_refuse_plaintext = self.stage.links == LinkStage::Require;
        let mode = match tls.mode {
            TlsMode::Disabled => "disabled",
            TlsMode::Required if may_refuse_plaintext => "enforcing",
            TlsMode::Required | TlsMode::Permissive => "permissive",
        };
        let path = |file: &str| self.path(&format!("{CLIENTS}/{file}"));
        let mut keys = vec![("tls.server.mode", mode.to_owned())];
        if tls.secret_ref.is_some() {
            keys.push(("tls.server.certPath", path(TLS_CERT)));
            keys.push(("tls.server.keyPath", path(TLS_KEY)));
        }
        if let Some(certificates) = &tls.client_certificates {
            let need = if certificates.required {
                "require"
            } else {
                "optional"
            };
            keys.push(("tls.server.need.client.auth", need.to_owned()));
            keys.push(("tls.server.trustCertPath", path(CA_CERT)));
        }
        if tls.metrics && may_refuse_plaintext {
            keys.push(("metricsTlsRequired", true.to_string()));
        }
        keys
    }

    fn access_control(&self, component: Component) -> Vec<(&'static str, String)> {
        if self.stage.access_control == AccessControl::Disabled {
            return Vec::new();
        }
        let audit_only = self.stage.access_control == AccessControl::Audit;
        let mut keys = vec![
            ("authenticationEnabled", true.to_string()),
            ("authAuditOnly", audit_only.to_string()),
        ];
        if matches!(component, Component::Broker | Component::Proxy) {
            keys.push(("authorizationEnabled", self.spec.authorization.to_string()));
        } else {
            keys.push(("adminCredentialsFile", self.path(ADMINS)));
        }
        if component == Component::Broker {
            keys.push(("authKeyFile", self.path(USERS_KEY)));
        }
        keys
    }

    fn path(&self, file: &str) -> String {
        format!("{}/{file}", self.dir)
    }
}
