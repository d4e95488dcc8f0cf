//! What the current security stage adds to pods, and the names in the cluster's certificate.
//!
//! **Invariant:** without TLS a template is unchanged. The keys travel in the template, not in the ConfigMap: a
//! container that restarts in an old pod must not read keys whose files only a new pod mounts.

use super::labels::{Component, MANAGED_BY, MANAGED_LABEL};
use super::security_keys::{EXTRA_CONFIG_VARIABLE, Settings};
use super::{Build, Kind, Names, Object, pod};
use crate::security::files::{ADMINS, CA_CERT, CLIENTS, TLS_CERT, TLS_KEY, USERS_KEY};
use crate::security::stage;
use k8s_openapi::api::core::v1::{
    EnvVar, KeyToPath, PodTemplateSpec, ProjectedVolumeSource, SecretProjection, Volume,
    VolumeProjection,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use rmq_net::dial::TLS_OPTIONAL_VARIABLE;
use rmq_operator_api::keys::{ANNOTATION_SECURITY_STAGE, LABEL_CLUSTER};
use rmq_operator_api::{AccessControl, IssuerRef, LinkStage, SecuritySpec, SecurityStage, TlsMode};
use rmq_protocol::java_properties;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::IpAddr;

const VOLUME: &str = "rocketmq-security";
const DIR: &str = "/etc/rocketmq-security";
/// The limit of X.509, in bytes.
const COMMON_NAME_MAX: usize = 64;

impl Names<'_> {
    /// The name in a certificate that makes its holder a server of this cluster. It never resolves.
    #[must_use]
    pub fn peer_name(&self) -> String {
        format!(
            "peer.{}.{}.rocketmq.internal",
            self.cluster(),
            self.namespace()
        )
    }

    /// Secret with the operator's CA and the latest certificate that it has issued.
    pub(crate) fn ca_secret(self) -> String {
        format!("{}-ca", self.cluster())
    }

    /// cert-manager's Certificate, and the Secret that it writes.
    pub(crate) fn issued_secret(self) -> String {
        format!("{}-issued-tls", self.cluster())
    }

    /// Secret with the certificate and CAs that the servers use.
    pub(crate) fn peer_secret(self) -> String {
        format!("{}-peer-tls", self.cluster())
    }

    /// Secret with the CAs for clients to trust.
    pub(crate) fn ca_cert_secret(self) -> String {
        format!("{}-ca-cert", self.cluster())
    }

    /// Secret with the key that encrypts passwords on the brokers' volumes.
    pub(crate) fn users_key_secret(self) -> String {
        format!("{}-users-key", self.cluster())
    }

    /// Secret with the credentials of the super users.
    pub(crate) fn admins_secret(self) -> String {
        format!("{}-admins", self.cluster())
    }
}

impl Build<'_> {
    /// The stage that pod templates are built with.
    #[must_use]
    pub fn stage(&self) -> SecurityStage {
        stage::current(self.cluster)
    }

    /// `spec.security`, or its defaults.
    pub(crate) fn security(&self) -> SecuritySpec {
        self.cluster
            .spec
            .security
            .as_deref()
            .cloned()
            .unwrap_or_default()
    }

    /// Whether brokers without the cluster's certificate may register. A manifest does not say who uses its
    /// NameServers, and no other manifest may weaken this cluster, so only `spec.security` closes them.
    fn admits_other_clusters(&self) -> bool {
        self.cluster.spec.security.is_none()
            && self.stage().access_control == AccessControl::Disabled
    }

    /// Gives a server its certificate and security keys.
    pub(super) fn secure(&self, component: Component, template: &mut PodTemplateSpec) {
        let (stage, spec, peer_name) = (self.stage(), self.security(), self.names().peer_name());
        if stage.links == LinkStage::Disabled {
            return;
        }
        let mut links = stage.links;
        if self.admits_other_clusters() && component == Component::NameServer {
            links = links.min(LinkStage::Dial);
        }
        let settings = Settings {
            spec: &spec,
            stage: SecurityStage { links, ..stage },
            peer_name: &peer_name,
            dir: DIR,
        };
        let config = java_properties::write(settings.keys(component));
        let mut env = self.trust_variables();
        env.extend([
            variable(EXTRA_CONFIG_VARIABLE, config),
            // With these, `rocketmq admin` in the pod is a peer.
            variable("ROCKETMQ_TLS_CERT", format!("{DIR}/{TLS_CERT}")),
            variable("ROCKETMQ_TLS_KEY", format!("{DIR}/{TLS_KEY}")),
        ]);
        if self.admits_other_clusters()
            && matches!(component, Component::NameServer | Component::Proxy)
        {
            env.push(variable(TLS_OPTIONAL_VARIABLE, true.to_string()));
        }
        attach(template, self.server_files(component, &spec), &env);
        self.mount_address_map(template);
        let metadata = template.metadata.get_or_insert_default();
        let annotations = metadata.annotations.get_or_insert_default();
        annotations.insert(
            ANNOTATION_SECURITY_STAGE.to_owned(),
            json!(stage).to_string(),
        );
        if component == Component::Broker && stage.access_control == AccessControl::Enforced {
            // An image without access control would ignore the variable and serve everybody. It refuses this argument.
            for container in template.spec.iter_mut().flat_map(|pod| &mut pod.containers) {
                container
                    .args
                    .get_or_insert_default()
                    .push("authenticationEnabled=true".to_owned());
            }
        }
    }

    /// Makes a pod that runs one of our tools a TLS client of the cluster, once all servers offer TLS.
    pub fn trust_cluster(&self, template: &mut PodTemplateSpec) {
        if self.stage().links >= LinkStage::Dial && self.security().tls.mode != TlsMode::Disabled {
            let bundle = files(self.names().ca_cert_secret(), "", &[CA_CERT]);
            attach(template, vec![bundle], &self.trust_variables());
        }
    }

    fn trust_variables(&self) -> Vec<EnvVar> {
        vec![
            variable("ROCKETMQ_TLS_CA", format!("{DIR}/{CA_CERT}")),
            variable("ROCKETMQ_TLS_SERVER_NAME", self.names().peer_name()),
        ]
    }

    fn server_files(&self, component: Component, spec: &SecuritySpec) -> Vec<VolumeProjection> {
        let (names, clients) = (self.names(), format!("{CLIENTS}/"));
        let mut sources = vec![files(
            names.peer_secret(),
            "",
            &[CA_CERT, TLS_CERT, TLS_KEY],
        )];
        if let Some(secret) = &spec.tls.secret_ref {
            sources.push(files(secret.name.clone(), &clients, &[TLS_CERT, TLS_KEY]));
        }
        if let Some(certificates) = &spec.tls.client_certificates {
            sources.push(files(
                certificates.ca_secret_ref.name.clone(),
                &clients,
                &[CA_CERT],
            ));
        }
        if self.stage().access_control != AccessControl::Disabled {
            match component {
                Component::Broker => {
                    sources.push(files(names.users_key_secret(), "", &[USERS_KEY]));
                }
                Component::NameServer | Component::Controller => {
                    sources.push(files(names.admins_secret(), "", &[ADMINS]));
                }
                _ => {}
            }
        }
        sources
    }

    /// The names in the cluster's certificate. None depends on the number of pods, so scaling issues nothing.
    pub(crate) fn certificate_names(&self) -> Vec<String> {
        let names = self.names();
        let mut all = vec![names.peer_name()];
        for service in [
            names.name_server(),
            names.proxy(),
            format!("*.{}", names.name_server_headless()),
        ] {
            let host = format!("{service}.{}.svc", names.namespace());
            all.extend([format!("{host}.cluster.local"), host]);
        }
        all.extend(self.security().certificates.extra_names);
        all
    }

    /// The labels of Secrets and other objects that belong to no single role.
    pub(crate) fn cluster_labels(&self) -> BTreeMap<String, String> {
        BTreeMap::from([
            (LABEL_CLUSTER.to_owned(), self.names().cluster().to_owned()),
            (MANAGED_LABEL.to_owned(), MANAGED_BY.to_owned()),
        ])
    }

    /// The request to cert-manager for the cluster's certificate.
    pub(crate) fn certificate(&self, issuer: &IssuerRef, owner: &OwnerReference) -> Object {
        let name = self.names().issued_secret();
        let names = self.certificate_names().into_iter();
        let (addresses, mut hosts): (Vec<_>, Vec<_>) =
            names.partition(|name| name.parse::<IpAddr>().is_ok());
        // No server reads the common name, but Vault and Venafi issue nothing without one.
        let mut common_name = self.names().peer_name();
        if common_name.len() > COMMON_NAME_MAX {
            common_name = format!("{}.rocketmq.internal", self.names().cluster());
            hosts.push(common_name.clone());
        }
        let spec = json!({
            "commonName": common_name,
            "dnsNames": hosts,
            "duration": format!("{}h0m0s", 24 * self.security().certificates.validity_days),
            "ipAddresses": addresses,
            "issuerRef": issuer,
            "privateKey": {"algorithm": "ECDSA", "encoding": "PKCS8", "rotationPolicy": "Always", "size": 256},
            "secretName": name,
            "usages": ["digital signature", "server auth", "client auth"],
        });
        let metadata = self.metadata(name, self.cluster_labels(), owner);
        Object::custom(Kind::Certificate, &metadata, &spec)
    }
}

/// Mounts `sources` as one volume, which the kubelet updates atomically.
fn attach(template: &mut PodTemplateSpec, sources: Vec<VolumeProjection>, env: &[EnvVar]) {
    let volume = Volume {
        name: VOLUME.to_owned(),
        projected: Some(ProjectedVolumeSource {
            default_mode: Some(0o440),
            sources: Some(sources),
        }),
        ..Volume::default()
    };
    pod::attach(template.spec.get_or_insert_default(), volume, DIR, env);
}

fn files(secret: String, prefix: &str, keys: &[&str]) -> VolumeProjection {
    let items = keys.iter().map(|key| KeyToPath {
        key: (*key).to_owned(),
        path: format!("{prefix}{key}"),
        mode: None,
    });
    VolumeProjection {
        secret: Some(SecretProjection {
            name: secret,
            items: Some(items.collect()),
            optional: None,
        }),
        ..VolumeProjection::default()
    }
}

pub(super) fn variable(name: &str, value: String) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value: Some(value),
        value_from: None,
    }
}
