//! Objects and pods: apply, delete, label.
//!
//! **Invariant:** see the module. What the server makes of a field it normalises (`1024Mi` becomes
//! `1Gi`) is remembered by object, so that such an object is written once and not for ever; the
//! memory has one entry for each object there is, and losing it costs one write that changes nothing.

use super::compare::{covers, difference, projected};
use super::error::{ApplyError, class_of};
use crate::build::{Kind, Object};
use crate::model::Storage;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions, PropagationPolicy};
use kube::core::DynamicObject;
use kube::{Api, Client};
use parking_lot::Mutex;
use rmq_operator_api::keys::{MANAGER_OBJECTS, MANAGER_ROUTING};
use rmq_operator_api::{ByteQuantity, keys::ANNOTATION_MADE_FOR};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::Duration;

/// Longest wait for one answer of the API server.
pub(super) const DEADLINE: Duration = Duration::from_secs(15);

/// What an apply did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// Nothing: it was there already.
    Unchanged,
    /// It was not there.
    Created,
    /// What was wanted of it has changed.
    Updated,
    /// Somebody else had changed it; where is the first field that differed.
    Corrected {
        /// The field as a path.
        field: String,
    },
}

/// Writes objects.
pub struct Writer {
    client: Client,
    made: Mutex<HashMap<Key, Made>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Key {
    kind: Kind,
    namespace: String,
    name: String,
}

impl Key {
    fn new(kind: Kind, namespace: &str, name: &str) -> Self {
        Self {
            kind,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }
}

/// What was wanted of an object and what the server made of it.
#[derive(PartialEq, Eq)]
struct Made {
    wanted: u64,
    live: u64,
}

impl Made {
    fn of(object: &Object, live: &Value) -> Self {
        let hash = |value: &Value| crate::build::object::hash(value.to_string().as_bytes());
        Self {
            wanted: hash(&object.value),
            live: hash(&projected(&object.value, live)),
        }
    }
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

impl Writer {
    /// Writes through `client`.
    #[must_use]
    pub fn new(client: Client) -> Self {
        Self {
            client,
            made: Mutex::default(),
        }
    }

    fn api(&self, kind: Kind, namespace: &str) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), namespace, &kind.resource())
    }

    /// Whether `live` says already what `object` does, so that applying it would write nothing.
    #[must_use]
    pub fn is_same(&self, namespace: &str, object: &Object, live: &Value) -> bool {
        covers(&object.value, live) || {
            let key = Key::new(object.kind, namespace, &object.name);
            let now = Made::of(object, live);
            self.made.lock().get(&key) == Some(&now)
        }
    }

    /// As [`Self::is_same`], for a kind that no watch caches.
    pub async fn is_applied(&self, namespace: &str, object: &Object) -> Result<bool, ApplyError> {
        let Some(live) = self.fetch(namespace, object.kind, &object.name).await? else {
            return Ok(false);
        };
        check_owner(object, &live)?;
        Ok(self.is_same(namespace, object, &live))
    }

    /// Reads an object that no watch caches.
    pub async fn fetch(
        &self,
        namespace: &str,
        kind: Kind,
        name: &str,
    ) -> Result<Option<Value>, ApplyError> {
        let api = self.api(kind, namespace);
        let found = within(kind, name, api.get_opt(name)).await?;
        Ok(found.map(|found| serde_json::to_value(found).expect("a dynamic object is plain JSON")))
    }

    /// Applies `object`. `live` is the object as it was last seen; without it, the server is asked
    /// first whether it is there, and whose it is.
    pub async fn apply(
        &self,
        namespace: &str,
        object: &Object,
        live: Option<&Value>,
    ) -> Result<Applied, ApplyError> {
        let (kind, name) = (object.kind, object.name.as_str());
        let api = self.api(kind, namespace);
        let asked;
        let live = if let Some(live) = live {
            Some(live)
        } else {
            asked = self.fetch(namespace, object.kind, &object.name).await?;
            asked.as_ref()
        };

        if let Some(live) = live {
            check_owner(object, live)?;
            if self.is_same(namespace, object, live) {
                return Ok(Applied::Unchanged);
            }
        }
        let params = PatchParams::apply(MANAGER_OBJECTS).force();
        let value = pinned(object, live);
        let done = within(kind, name, api.patch(name, &params, &Patch::Apply(&value))).await?;
        let done = serde_json::to_value(done).expect("a dynamic object is plain JSON");
        let (key, made) = (Key::new(kind, namespace, name), Made::of(object, &done));
        self.made.lock().insert(key, made);
        let applied = outcome(object, live);
        tracing::info!(kind = %object.kind, name = object.name, ?applied, "applied");
        Ok(applied)
    }

    /// Creates a Secret, or replaces exactly the version that it names.
    pub async fn put_secret(&self, namespace: &str, secret: &Secret) -> Result<Secret, ApplyError> {
        let (kind, name) = (
            Kind::Secret,
            secret.metadata.name.as_deref().unwrap_or_default(),
        );
        let params = PostParams {
            field_manager: Some(MANAGER_OBJECTS.to_owned()),
            ..PostParams::default()
        };
        let api: Api<Secret> = Api::namespaced(self.client.clone(), namespace);
        let written = if secret.metadata.resource_version.is_some() {
            within(kind, name, api.replace(name, &params, secret)).await?
        } else {
            within(kind, name, api.create(&params, secret)).await?
        };
        tracing::info!(%kind, name, "written");
        Ok(written)
    }

    /// Deletes exactly the object with this UID; that it is gone already is no error.
    pub async fn delete(
        &self,
        namespace: &str,
        kind: Kind,
        name: &str,
        uid: &str,
        propagation: PropagationPolicy,
    ) -> Result<(), ApplyError> {
        let params = DeleteParams {
            propagation_policy: Some(propagation),
            ..DeleteParams::default()
        };
        self.delete_with(namespace, kind, name, uid, params).await
    }

    /// Removes a pod without waiting for its node to confirm that it has stopped.
    pub async fn force_delete_pod(
        &self,
        namespace: &str,
        name: &str,
        uid: &str,
    ) -> Result<(), ApplyError> {
        let params = DeleteParams::default().grace_period(0);
        self.delete_with(namespace, Kind::Pod, name, uid, params)
            .await
    }

    async fn delete_with(
        &self,
        namespace: &str,
        kind: Kind,
        name: &str,
        uid: &str,
        params: DeleteParams,
    ) -> Result<(), ApplyError> {
        let params = params.preconditions(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: None,
        });
        match within(kind, name, self.api(kind, namespace).delete(name, &params)).await {
            Ok(_) => tracing::info!(%kind, name, uid, "deleted"),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
        self.made.lock().remove(&Key::new(kind, namespace, name));
        Ok(())
    }

    /// Whether the namespace itself is being deleted: then the server takes no new object, `name` being one
    /// that nobody has. Nothing is written.
    pub async fn namespace_ends(&self, namespace: &str, name: &str) -> Result<bool, ApplyError> {
        let kind = Kind::ConfigMap;
        let params = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let one = DynamicObject::new(name, &kind.resource());
        let asked = self.api(kind, namespace);
        match within(kind, name, asked.create(&params, &one)).await {
            Ok(_) => Ok(false),
            Err(ApplyError::Api {
                source: kube::Error::Api(status),
                ..
            }) if status.is_forbidden() => {
                let mut causes = status.details.iter().flat_map(|details| &details.causes);
                Ok(causes.any(|cause| cause.reason == "NamespaceTerminating"))
            }
            Err(error) => Err(error),
        }
    }

    /// Forgets what was made of the objects of a cluster that is gone.
    pub fn forget_cluster(&self, namespace: &str, cluster: &str) {
        let prefix = format!("{cluster}-");
        self.made
            .lock()
            .retain(|key, _| key.namespace != namespace || !key.name.starts_with(&prefix));
    }

    /// Changes a few fields of an object that somebody else made, as `manager`; the body is an
    /// apply configuration without kind and name.
    pub async fn apply_part(
        &self,
        namespace: &str,
        (kind, name): (Kind, &str),
        manager: &str,
        mut part: Value,
    ) -> Result<(), ApplyError> {
        let resource = kind.resource();
        part["apiVersion"] = json!(resource.api_version);
        part["kind"] = json!(resource.kind);
        part["metadata"]["name"] = json!(name);

        let params = PatchParams::apply(manager).force();
        let api = self.api(kind, namespace);
        within(kind, name, api.patch(name, &params, &Patch::Apply(&part))).await?;
        tracing::info!(%kind, name, manager, "patched");
        Ok(())
    }

    /// Writes the labels of a role and their epoch on a pod; `uid` is the pod that is meant.
    pub async fn label_role(
        &self,
        namespace: &str,
        pod: &str,
        uid: &str,
        labels: Value,
        annotations: Value,
    ) -> Result<(), ApplyError> {
        let part = json!({"metadata": {"uid": uid, "labels": labels, "annotations": annotations}});
        self.apply_part(namespace, (Kind::Pod, pod), MANAGER_ROUTING, part)
            .await
    }

    /// Merges `patch` into an object: for fields that are set once and belong to nobody, such as
    /// the size of a claim.
    pub async fn merge(
        &self,
        namespace: &str,
        kind: Kind,
        name: &str,
        patch: &Value,
    ) -> Result<(), ApplyError> {
        let params = PatchParams {
            field_manager: Some(MANAGER_OBJECTS.to_owned()),
            ..PatchParams::default()
        };
        let api = self.api(kind, namespace);
        within(kind, name, api.patch(name, &params, &Patch::Merge(patch))).await?;
        tracing::info!(%kind, name, "changed");
        Ok(())
    }
}

fn outcome(object: &Object, live: Option<&Value>) -> Applied {
    let Some(live) = live else {
        return Applied::Created;
    };
    let hash = |value: &Value| {
        let pointer = "/metadata/annotations/rocketmq.rs~1applied-hash";
        value.pointer(pointer).cloned()
    };
    if hash(live) == hash(&object.value) {
        Applied::Corrected {
            field: difference(&object.value, live).unwrap_or_default(),
        }
    } else {
        Applied::Updated
    }
}

/// Refuses an object that is controlled by another owner than the one it was built for.
fn check_owner(object: &Object, live: &Value) -> Result<(), ApplyError> {
    let controller = |value: &Value| {
        let owners = value.pointer("/metadata/ownerReferences")?.as_array()?;
        let owner = owners
            .iter()
            .find(|owner| owner.get("controller") == Some(&Value::Bool(true)))?;
        let text = |key: &str| owner.get(key).and_then(Value::as_str).unwrap_or_default();
        Some((
            text("uid").to_owned(),
            format!("{} {}", text("kind"), text("name")),
        ))
    };
    let (Some((ours, _)), found) = (controller(&object.value), controller(live)) else {
        return Ok(());
    };
    let owner = match found {
        Some((theirs, _)) if theirs == ours => return Ok(()),
        Some((_, owner)) => owner,
        // Orphaned by a recreation of ours: adopted if it carries our mark.
        None if is_marked(live) => return Ok(()),
        None => "no known owner".to_owned(),
    };
    Err(ApplyError::NotOurs {
        kind: object.kind,
        name: object.name.clone(),
        owner,
    })
}

fn is_marked(live: &Value) -> bool {
    live.pointer("/metadata/labels/app.kubernetes.io~1managed-by")
        .and_then(Value::as_str)
        == Some(crate::build::labels::MANAGED_BY)
}

/// What is sent where `live` is there. A StatefulSet's claims can never be changed in place: those that are there stay in what is
/// sent. Growing disks is a step of its own.
fn pinned(object: &Object, live: Option<&Value>) -> Value {
    let mut value = object.value.clone();
    let at = "/spec/volumeClaimTemplates";
    if object.kind == Kind::StatefulSet
        && let Some(found) = live.and_then(|live| live.pointer(at))
        && let Some(place) = value.pointer_mut(at)
    {
        *place = projected(&place.clone(), found);
    }
    if let Some(record) = requested_storage(object, live) {
        value["metadata"]["annotations"][ANNOTATION_MADE_FOR] = record;
    }
    // Whoever scales a Deployment goes on from the number there is: one that nobody says any more
    // would become 1 first.
    let at = "/spec/replicas";
    if object.kind == Kind::Deployment
        && value.pointer(at).is_none()
        && let Some(found) = live.and_then(|live| live.pointer(at))
        && let Some(spec) = value.pointer_mut("/spec").and_then(Value::as_object_mut)
    {
        spec.insert("replicas".to_owned(), found.clone());
    }
    value
}

/// The record of the claim template with which a StatefulSet was created. Admission may change the template itself.
fn requested_storage(object: &Object, live: Option<&Value>) -> Option<Value> {
    let claim = object.value.pointer("/spec/volumeClaimTemplates/0/spec")?;
    if let Some(live) = live {
        return live["metadata"]["annotations"]
            .get(ANNOTATION_MADE_FOR)
            .cloned();
    }
    let size = claim["resources"]["requests"]["storage"].as_str()?;
    let storage = Storage {
        class: claim["storageClassName"].as_str().map(str::to_owned),
        bytes: ByteQuantity::parse(size).ok()?.bytes(),
    };
    Some(json!(storage).to_string().into())
}

/// One call with its deadline.
async fn within<T>(
    kind: Kind,
    name: &str,
    call: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, ApplyError> {
    let name = name.to_owned();
    match tokio::time::timeout(DEADLINE, call).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(source)) => {
            tracing::debug!(%kind, name, class = ?class_of(&source), %source, "write rejected");
            Err(ApplyError::Api { kind, name, source })
        }
        Err(_) => Err(ApplyError::Deadline {
            kind,
            name,
            seconds: DEADLINE.as_secs(),
        }),
    }
}
