//! Labels: how objects are found.
//!
//! **Invariant:** selectors are made of immutable labels only; `version` is never in one. The labels
//! of a role stand on pods only and are written by one field manager of their own.

use super::Build;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use rmq_operator_api::MemberRole;
use rmq_operator_api::keys::{LABEL_CLUSTER, LABEL_GROUP};
use std::collections::BTreeMap;

/// `app.kubernetes.io/managed-by` of everything the operator makes.
pub const MANAGED_BY: &str = "rmq-operator";
/// Label of everything the operator makes.
pub const MANAGED_LABEL: &str = "app.kubernetes.io/managed-by";
/// Selects everything the operator makes.
pub const MANAGED_SELECTOR: &str = "app.kubernetes.io/managed-by=rmq-operator";
/// Selects the pods of every cluster by what their sets select them by: a pod that loses one of these labels
/// is no member any more. The cluster's label alone is not enough: clients carry it to pass NetworkPolicies.
pub const POD_SELECTOR: &str = "rocketmq.rs/cluster,app.kubernetes.io/name=rocketmq,\
    app.kubernetes.io/instance,\
    app.kubernetes.io/component in (namesrv,broker,controller,proxy,console,dashboard)";

/// A part of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    /// The NameServers.
    NameServer,
    /// The brokers.
    Broker,
    /// The controllers.
    Controller,
    /// The gateways of gRPC clients.
    Proxy,
    /// The web console.
    Console,
    /// The dashboard, which is not our program.
    Dashboard,
}

impl Component {
    /// As in `app.kubernetes.io/component`, and the sub-command that runs it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NameServer => "namesrv",
            Self::Broker => "broker",
            Self::Controller => "controller",
            Self::Proxy => "proxy",
            Self::Console => "console",
            Self::Dashboard => "dashboard",
        }
    }
}

impl Build<'_> {
    /// What selects the pods of a component, or of one group.
    #[must_use]
    pub fn selector(&self, component: Component, group: Option<i32>) -> BTreeMap<String, String> {
        let names = self.names();
        let mut labels = BTreeMap::from([
            label("app.kubernetes.io/name", "rocketmq"),
            label("app.kubernetes.io/instance", names.cluster()),
            label("app.kubernetes.io/component", component.as_str()),
            label(LABEL_CLUSTER, names.cluster()),
        ]);
        if let Some(index) = group {
            labels.insert(LABEL_GROUP.to_owned(), index.to_string());
        }
        labels
    }

    /// The labels of an object.
    #[must_use]
    pub fn labels(&self, component: Component, group: Option<i32>) -> BTreeMap<String, String> {
        let mut labels = self.selector(component, group);
        labels.extend([
            label(MANAGED_LABEL, MANAGED_BY),
            label("app.kubernetes.io/part-of", "rocketmq"),
            label(
                "app.kubernetes.io/version",
                &self.cluster.spec.version.replace('+', "-"),
            ),
        ]);
        labels
    }
}

fn label(key: &str, value: &str) -> (String, String) {
    (key.to_owned(), value.to_owned())
}

pub(super) fn matching(labels: BTreeMap<String, String>) -> LabelSelector {
    LabelSelector {
        match_labels: Some(labels),
        ..LabelSelector::default()
    }
}

/// The word of a role label.
#[must_use]
pub const fn role_label(role: MemberRole) -> &'static str {
    match role {
        MemberRole::Master => "master",
        // Both are read, through one Service.
        MemberRole::Replica | MemberRole::Learner => "replica",
        MemberRole::Joining => "joining",
        MemberRole::Fenced => "fenced",
        MemberRole::Unknown => "unhealthy",
    }
}
