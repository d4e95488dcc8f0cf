//! How a console is set up.

use std::{collections::BTreeMap, fmt, time::Duration};

use rmq_admin::{AdminClient, Scope};
use rmq_types::ClusterName;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::{OidcOptions, StartError};

/// The settings of a console.
#[derive(Clone, Debug)]
pub struct Options {
    /// Reads the cluster in the background. Users' requests get its TLS settings but never its
    /// credentials, so its certificate must not be a peer's.
    pub admin: AdminClient,
    /// The cluster to show, if the NameServers know several.
    pub cluster: Option<ClusterName>,
    /// The controllers' addresses; if empty, the brokers are asked for them.
    pub controllers: Vec<String>,
    /// The path under which all pages are served, such as `/rocketmq`.
    pub path_prefix: String,
    /// Host names to serve besides `localhost` and IP addresses. A leading `*` matches anything.
    pub allowed_hosts: Vec<String>,
    /// Allows changes without a login on a cluster without ACL. Needs a loopback listener.
    pub anonymous_changes: bool,
    /// Any listener counts as loopback, because the container's published ports decide who reaches it.
    pub in_container: bool,
    /// Who may log in to make changes on a cluster without ACL.
    pub local_user: Option<LocalUser>,
    /// The identity provider through which people may log in as users of a cluster with ACL.
    pub oidc: Option<OidcOptions>,
    /// How often the lists of topics, groups and producers are read.
    pub refresh: Duration,
    /// Which topics, groups and users are managed by Kubernetes objects.
    pub owners: watch::Receiver<Owners>,
}

impl Options {
    /// The defaults: a read-only console at `/`.
    pub fn new(admin: AdminClient) -> Self {
        Self {
            admin,
            cluster: None,
            controllers: Vec::new(),
            path_prefix: String::new(),
            allowed_hosts: Vec::new(),
            anonymous_changes: false,
            in_container: false,
            local_user: None,
            oidc: None,
            refresh: Duration::from_secs(10),
            owners: watch::channel(Owners::default()).1,
        }
    }

    pub(crate) fn scope(&self) -> Scope {
        self.cluster
            .clone()
            .map_or(Scope::OnlyCluster, Scope::Cluster)
    }

    pub(crate) fn checked(mut self) -> Result<Self, StartError> {
        self.path_prefix
            .truncate(self.path_prefix.trim_end_matches('/').len());
        let prefix = &self.path_prefix;
        let is_path = prefix.starts_with('/')
            && !prefix.contains("//")
            && prefix
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "/-_".contains(c));
        if prefix == "/healthz" || !(is_path || prefix.is_empty()) {
            return Err(StartError::PathPrefix(self.path_prefix));
        }
        if self
            .local_user
            .as_ref()
            .is_some_and(|user| user.name.is_empty() || user.password.is_empty())
        {
            return Err(StartError::LocalUser);
        }
        if let Some(oidc) = &self.oidc {
            oidc.check().map_err(StartError::Oidc)?;
        }
        Ok(self)
    }
}

/// A login that the console checks itself.
#[derive(Clone)]
pub struct LocalUser {
    /// The user's name.
    pub name: String,
    /// The user's password.
    pub password: String,
}

impl fmt::Debug for LocalUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalUser")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The Kubernetes objects that manage parts of the cluster, by the name in RocketMQ.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Owners {
    /// `Topic` objects.
    pub topics: BTreeMap<String, Owner>,
    /// `ConsumerGroup` objects.
    pub groups: BTreeMap<String, Owner>,
    /// `User` objects.
    pub users: BTreeMap<String, Owner>,
}

/// A Kubernetes object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its API group and version.
    pub api_version: String,
}
