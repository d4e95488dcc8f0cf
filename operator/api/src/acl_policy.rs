//! `AclPolicy`: permissions of a user that are kept apart from its `User`.
//!
//! **Invariant:** a user's permissions are those of its `User` and of all its policies together.
#![expect(
    clippy::duplicated_attributes,
    reason = "several printed columns have the same type"
)]

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Desired permissions of a user.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[kube(
    group = "rocketmq.rs",
    version = "v1alpha1",
    kind = "AclPolicy",
    doc = "Permissions of one user of a RocketMQCluster.",
    namespaced,
    status = "AclPolicyStatus",
    derive = "PartialEq",
    shortname = "rmqacl",
    category = "rocketmq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "User", type_ = "string", json_path = ".spec.user"),
    printcolumn(name = "Applied", type_ = "string", json_path = ".status.summary"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[x_kube(
    validation = Rule::new("self.cluster == oldSelf.cluster").message("cluster is immutable"),
    validation = Rule::new(crate::team::SAME_HOME).message("clusterNamespace is immutable"),
    validation = Rule::new("self.user == oldSelf.user").message("user is immutable")
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AclPolicySpec {
    /// Name of the `RocketMQCluster`.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// Namespace of the cluster, whose `spec.teams` must list this object's. Defaults to the object's own. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub cluster_namespace: Option<String>,
    /// The user's name on the brokers. Immutable.
    #[schemars(length(min = 1, max = 128))]
    pub user: String,
    /// What the user may or may not do.
    #[schemars(length(min = 1, max = 64))]
    pub permissions: Vec<Permission>,
}

/// Actions on resources that are allowed or denied.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(validation = Rule::new("has(self.topics) || has(self.groups) || self.cluster")
    .message(crate::rules::PERMISSION_NEEDS_RESOURCE))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Permission {
    /// Topic names. A final `*` matches any suffix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 64),
        inner(length(min = 1, max = 128), regex(pattern = r"^[%|a-zA-Z0-9_-]*\*?$"))
    )]
    pub topics: Vec<String>,
    /// Consumer group names. A final `*` matches any suffix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 64),
        inner(length(min = 1, max = 128), regex(pattern = r"^[%|a-zA-Z0-9_-]*\*?$"))
    )]
    pub groups: Vec<String>,
    /// Whether the permission covers the cluster itself, such as its configuration and status.
    #[serde(default)]
    pub cluster: bool,
    /// The actions: `Pub`, `Sub`, `Create`, `Update`, `Delete`, `Get`, `List` or `All`.
    #[schemars(length(min = 1, max = 8))]
    pub actions: Vec<PermissionAction>,
    /// Client addresses or CIDR ranges that the permission applies to. If omitted, it applies to all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 2, max = 49)))]
    pub source_ips: Vec<String>,
    /// Whether the actions are allowed or denied.
    #[serde(default)]
    pub decision: PermissionDecision,
}

crate::words::words! {
    /// What a request does with a resource.
    PermissionAction {
        /// Send messages.
        Pub,
        /// Consume messages.
        Sub,
        /// Create the resource.
        Create,
        /// Change the resource.
        Update,
        /// Delete the resource.
        Delete,
        /// Read the resource's settings and state.
        Get,
        /// List resources.
        List,
        /// Every action.
        All,
    }
}

/// Whether actions are allowed or denied.
#[derive(
    JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize,
)]
pub enum PermissionDecision {
    /// The actions are allowed.
    #[default]
    Allow,
    /// The actions are denied.
    Deny,
}

/// Observed state of a policy.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AclPolicyStatus {
    /// The `metadata.generation` that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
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
