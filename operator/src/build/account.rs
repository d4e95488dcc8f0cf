//! The names that pods run under.
//!
//! **Invariant:** no pod of a cluster has a token of the API server, and none has a right there.

use super::labels::Component;
use super::{Build, Kind, Object};
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

pub(super) fn of(build: &Build<'_>, component: Component, owner: &OwnerReference) -> Object {
    let name = build.names().role(component);
    let account = ServiceAccount {
        metadata: build.metadata(name, build.labels(component, None), owner),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    };
    Object::typed(Kind::ServiceAccount, &account)
}
