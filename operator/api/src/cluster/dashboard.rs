//! Apache RocketMQ's dashboard, beside a cluster.
//!
//! **Invariant:** its image is the user's choice, and nobody reaches it who is not named: as it comes it
//! asks for no password, and can delete topics.

use super::pod::{PodTemplate, ResourcesSpec};
use super::policy::PeerSpec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The dashboard: one pod that always knows the cluster's NameServers.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DashboardSpec {
    /// Dashboard image with a tag or digest, such as `apacherocketmq/rocketmq-dashboard:2.1.0`.
    #[schemars(length(min = 1, max = 512))]
    pub image: String,

    /// Peers that may connect when `networkPolicy.enabled` is true. If omitted, the dashboard is
    /// reachable only through `kubectl port-forward`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub allow_from: Vec<PeerSpec>,

    /// Resource requests and limits of the dashboard.
    pub resources: Option<ResourcesSpec>,

    /// Customization of the dashboard pod, with the fields of `brokers.podTemplate`.
    #[schemars(transform = super::pod::without_descriptions)]
    pub pod_template: Option<Box<PodTemplate>>,
}
