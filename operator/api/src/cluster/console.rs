//! The web console of a cluster.
//!
//! **Invariant:** a manifest names the Secrets with passwords and never holds one.

use super::archive::CaBundleRef;
use super::pod::{PodTemplate, ResourcesSpec};
use super::policy::PeerSpec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The web console: one pod that runs the cluster's image.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ConsoleSpec {
    /// Secret with the keys `username` and `password`: the login that allows changes on a cluster
    /// without access control. If omitted, the console of such a cluster is read-only.
    pub login_secret_ref: Option<ConsoleSecretRef>,

    /// Secret with the keys `accessKey` and `secretKey`, such as that of a `User`. With access
    /// control, the console collects its lists and plots as this user. If omitted, the operator creates
    /// a read-only `User` for it.
    pub credentials_secret_ref: Option<ConsoleSecretRef>,

    /// Single sign-on through an OpenID Connect provider. Needs `security.accessControl: Enforced`.
    pub oidc: Option<OidcSpec>,

    /// Host names under which an Ingress or Gateway exposes the console, such as `mq.example.com`
    /// or `*.example.com`. `localhost`, IP addresses and the Service's names are always accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 16),
        inner(length(max = 253), regex(pattern = r"^(\*\.)?[a-z0-9][a-z0-9.-]*$"))
    )]
    pub hosts: Vec<String>,

    /// Path under which the console is served, such as `/rocketmq`.
    #[schemars(length(max = 128), regex(pattern = r"^(/[A-Za-z0-9_-]+)+$"))]
    pub path_prefix: Option<String>,

    /// Peers that may connect when `networkPolicy.enabled` is true. If omitted, the console is
    /// reachable only through `kubectl rmq console`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub allow_from: Vec<PeerSpec>,

    /// Resource requests and limits of the console.
    pub resources: Option<ResourcesSpec>,

    /// Customization of the console pod, with the fields of `brokers.podTemplate`.
    #[schemars(transform = super::pod::without_descriptions)]
    pub pod_template: Option<Box<PodTemplate>>,
}

/// The identity provider, and which of its groups act as which users.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OidcSpec {
    /// URL of the provider, exactly as its tokens name it, such as
    /// `https://login.example.com/realms/staff`.
    #[schemars(length(max = 1024), regex(pattern = r"^https?://[^?#@ ]+$"))]
    pub issuer: String,

    /// The console's client ID at the provider. Register the redirect URI
    /// `https://HOST/PATH_PREFIX/login/callback` for it.
    #[schemars(length(min = 1, max = 256))]
    pub client_id: String,

    /// Secret with the key `clientSecret`. If omitted, the console is a public client.
    pub client_secret_ref: Option<ConsoleSecretRef>,

    /// Certificates that are trusted for the provider, beside the public ones.
    pub ca_bundle: Option<CaBundleRef>,

    /// Scopes to request beside `openid`. If omitted, `profile` and `email`. Some providers send
    /// groups only for the scope `groups`.
    #[schemars(
        length(max = 16),
        inner(length(max = 256), regex(pattern = r"^[^, ]+$"))
    )]
    pub scopes: Option<Vec<String>>,

    /// Claim that names a person on pages and in the audit log. If omitted, `preferred_username`.
    #[schemars(length(min = 1, max = 256))]
    pub name_claim: Option<String>,

    /// Claim that lists a person's groups, or a path to it such as `realm_access.roles`. If
    /// omitted, `groups`.
    #[schemars(length(min = 1, max = 256))]
    pub groups_claim: Option<String>,

    /// Who may log in. The first entry whose group a person is in applies.
    #[schemars(length(min = 1, max = 64))]
    pub groups: Vec<OidcGroup>,
}

impl OidcSpec {
    /// The key of `clientSecretRef`'s Secret.
    pub const CLIENT_SECRET_KEY: &str = "clientSecret";
}

/// A group of the identity provider, whose members act as one user.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OidcGroup {
    /// The group, as the claim names it.
    #[schemars(length(min = 1, max = 512))]
    pub group: String,

    /// `metadata.name` of a `User` of this cluster, whose permissions the members get.
    #[schemars(length(max = 200), regex(pattern = r"^[a-z0-9][a-z0-9.-]*$"))]
    pub user: String,
}

/// A Secret that the console reads when it starts.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ConsoleSecretRef {
    /// Name of the Secret, in the same namespace.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}
