//! Status of our own kinds, written through the status subresource and only on change.
//!
//! **Invariant:** the whole status belongs to one field manager, so that a field that is left out
//! goes away; a status that is equal to the one last seen is not written.

use super::error::ApplyError;
use super::write::DEADLINE;
use kube::api::{Patch, PatchParams};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use rmq_operator_api::keys::MANAGER_STATUS;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// A status gets these fields without any new field in its spec, so a CRD that was not upgraded yet may lack them.
/// Each list has those of one release, as JSON pointers.
const ADDED_FIELDS: [&[&str]; 2] = [
    &[
        "/pendingConfirmations",
        "/confirmationRound",
        "/givenUpArchives",
    ],
    &["/operatorLease", "/groups/existing"],
];

/// Writes status.
pub struct StatusWriter {
    client: Client,
}

impl std::fmt::Debug for StatusWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StatusWriter").finish_non_exhaustive()
    }
}

impl StatusWriter {
    /// Writes through `client`.
    #[must_use]
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    /// Writes `status` of `object` if it is not `old`; says whether it was written.
    pub async fn write<K, S>(
        &self,
        object: &K,
        old: Option<&S>,
        status: &S,
    ) -> Result<bool, ApplyError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + DeserializeOwned
            + std::fmt::Debug,
        S: Serialize,
    {
        let plain = |status: &S| {
            serde_json::to_value(status).expect("a status is plain JSON: its keys are texts")
        };
        let old = old.map(plain);
        let mut new = plain(status);
        loop {
            let written = self.write_json(object, old.as_ref(), &new).await;
            match &written {
                Err(ApplyError::Status {
                    source: kube::Error::Api(refusal),
                    ..
                }) if drop_undeclared(&mut new, &refusal.message) => {}
                _ => return written,
            }
        }
    }

    async fn write_json<K>(
        &self,
        object: &K,
        old: Option<&Value>,
        new: &Value,
    ) -> Result<bool, ApplyError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + DeserializeOwned
            + std::fmt::Debug,
    {
        if old == Some(new) {
            return Ok(false);
        }
        let name = object.name_any();
        let kind = || K::kind(&()).into_owned();
        let api: Api<K> =
            Api::namespaced(self.client.clone(), &object.namespace().unwrap_or_default());
        let body = body::<K>(object, &name, new);
        let params = PatchParams::apply(MANAGER_STATUS).force();
        let patch = Patch::Apply(&body);
        let call = api.patch_status(&name, &params, &patch);
        match tokio::time::timeout(DEADLINE, call).await {
            Ok(Ok(_)) => Ok(true),
            Ok(Err(source)) => Err(ApplyError::Status {
                kind: kind(),
                name,
                source,
            }),
            Err(_) => Err(ApplyError::StatusDeadline {
                kind: kind(),
                name,
                seconds: DEADLINE.as_secs(),
            }),
        }
    }
}

/// Removes the fields of each release that a refusal names, and returns whether the status had any. Server-side apply
/// names an undeclared field only in its message.
fn drop_undeclared(status: &mut Value, refusal: &str) -> bool {
    let is_named = |field: &&str| refusal.contains(&field.replace('/', "."));
    let undeclared = ADDED_FIELDS
        .into_iter()
        .filter(|all| all.iter().any(is_named));
    let mut has_dropped = false;
    for (parent, name) in undeclared.flatten().filter_map(|it| it.rsplit_once('/')) {
        let fields = status.pointer_mut(parent).and_then(Value::as_object_mut);
        has_dropped |= fields.and_then(|it| it.remove(name)).is_some();
    }
    has_dropped
}

/// With the UID, so that a status is never written onto an object that took the place of another.
fn body<K: Resource<DynamicType = ()>>(object: &K, name: &str, status: &Value) -> Value {
    let mut metadata = json!({"name": name});
    if let Some(uid) = &object.meta().uid {
        metadata["uid"] = json!(uid);
    }
    json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": metadata,
        "status": status,
    })
}
