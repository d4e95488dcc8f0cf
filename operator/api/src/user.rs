//! `User`: an account on every broker group of a cluster, with its Secret and permissions.
//!
//! **Invariant:** neither spec nor status holds a password.

use crate::acl_policy::Permission;
use crate::duration::DurationText;
use crate::quota::UserQuota;
use crate::topic::{ManagedSetting, ObjectDeletionPolicy};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Desired state of a user.
#[serde_with::skip_serializing_none]
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[kube(
    group = "rocketmq.rs",
    version = "v1alpha1",
    kind = "User",
    doc = "A user of a RocketMQCluster, with its credentials and permissions.",
    namespaced,
    status = "UserStatus",
    derive = "PartialEq",
    shortname = "rmquser",
    category = "rocketmq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.secret"),
    printcolumn(name = "Applied", type_ = "string", json_path = ".status.summary"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name.size() <= 200")
        .message("metadata.name must be at most 200 characters, because the name of the Secret is derived from it")
)]
#[x_kube(
    validation = Rule::new("self.cluster == oldSelf.cluster").message("cluster is immutable"),
    validation = Rule::new(crate::team::SAME_HOME).message("clusterNamespace is immutable"),
    validation = Rule::new(
        "has(self.username) == has(oldSelf.username) && \
         (!has(self.username) || self.username == oldSelf.username)"
    ).message("username is immutable")
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UserSpec {
    /// Name of the `RocketMQCluster`.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// Namespace of the cluster, whose `spec.teams` must list this object's. Defaults to the object's own. Immutable.
    #[schemars(length(min = 1, max = 63))]
    pub cluster_namespace: Option<String>,
    /// The access key that clients sign with. Defaults to `metadata.name`. Immutable.
    #[schemars(length(min = 1, max = 128))]
    pub username: Option<String>,
    /// `Normal`: the user may do what its permissions allow. `Super`: it may do everything.
    #[serde(default, rename = "type")]
    pub kind: UserType,
    /// Whether the user may connect.
    #[serde(default = "enabled")]
    pub enabled: bool,
    /// A Secret that holds the password. If omitted, the operator generates one.
    pub password_secret_ref: Option<PasswordSecretRef>,
    /// How long the previous password stays valid after a change.
    #[serde(default = "password_overlap")]
    pub password_overlap: DurationText,
    /// What the user may do, together with every `AclPolicy` that names it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub permissions: Vec<Permission>,
    /// Limits on each broker group. Those that are omitted come from the cluster's `defaultUserQuota`.
    pub quota: Option<UserQuota>,
    /// What happens to the user when this object is deleted. `Delete`: it is deleted on every
    /// broker. `Retain`: it stays, and so does its Secret.
    #[serde(default = "deletion_policy")]
    pub deletion_policy: ObjectDeletionPolicy,
}

/// Whether permissions apply to a user.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum UserType {
    /// May do what its permissions allow.
    #[default]
    Normal,
    /// May do everything.
    Super,
}

/// A password in a Secret.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PasswordSecretRef {
    /// Name of the Secret, in the same namespace.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Key of the password in the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// Observed state of a user.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UserStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: Option<i64>,
    /// Name of the Secret that holds `accessKey` and `secretKey`.
    pub secret: Option<String>,
    /// When the previous password stops working. Absent if only one password is valid.
    pub previous_password_expires_at: Option<Time>,
    /// Settings that the operator removes from the brokers when they leave the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub managed_settings: Vec<ManagedSetting>,
    /// Number of up-to-date broker groups out of all, such as `2/2`.
    #[serde(default)]
    pub summary: String,
    /// Changes that wait for a confirmation. `kubectl rmq confirm` lists and approves them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_confirmations: Vec<crate::PendingConfirmation>,
    /// Standard Kubernetes conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

impl User {
    /// Name of the Secret that holds its credentials.
    #[must_use]
    pub fn secret_name(&self) -> String {
        let name = self.metadata.name.as_deref().unwrap_or_default();
        Self::secret_name_of(&self.spec.cluster, name)
    }

    /// The same for the object with this name.
    #[must_use]
    pub fn secret_name_of(cluster: &str, name: &str) -> String {
        format!("{cluster}-user-{name}")
    }

    /// The user's name on the brokers.
    #[must_use]
    pub fn username(&self) -> &str {
        let name = self.spec.username.as_deref();
        name.or(self.metadata.name.as_deref()).unwrap_or_default()
    }
}

fn enabled() -> bool {
    true
}

fn password_overlap() -> DurationText {
    DurationText::hours(24)
}

/// Unlike a topic, a user holds no data, and whoever deletes it means to revoke its access.
fn deletion_policy() -> ObjectDeletionPolicy {
    ObjectDeletionPolicy::Delete
}
