//! What every reconcile of a scope has at hand.
//!
//! **Invariant:** no state of a cluster lives here that a restart may not lose: counts of failures,
//! connections and what was last written are all made anew from nothing.

use super::admin::AdminPool;
use super::backoff;
use super::control::Again;
use super::events::Events;
use super::figures::Figures;
use super::memory::{self, Refusals};
use super::metrics::Metrics;
use super::options::OperatorOptions;
use super::scope::{Stores, Watched};
use crate::apply::{Applied, ApplyError, Class, StatusWriter, Writer};
use crate::build::{Kind, Object};
use crate::resources::quota::QuotaTables;
use crate::teams::inventory::Inventory;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{Api, Client, Resource, ResourceExt};
use parking_lot::Mutex;
use rmq_operator_api::EventReason;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Longest wait before a broker or NameServer is asked again: it may be back any time.
const ASKED_AGAIN: Duration = Duration::from_secs(30);
/// Longest wait for an object that no watch knows.
const READ_WITHIN: Duration = Duration::from_secs(5);
/// Most pods whose refusals are remembered.
const REJECTED_MAX: usize = 4096;

/// Why a reconcile did not come to its end: an object or a status could not be read or written.
pub(crate) type ReconcileError = ApplyError;

/// See the module.
pub(crate) struct Context {
    pub(crate) client: Client,
    pub(crate) writer: Writer,
    pub(crate) status: StatusWriter,
    pub(crate) stores: Stores,
    pub(crate) events: Events,
    pub(crate) metrics: Metrics,
    pub(crate) options: Arc<OperatorOptions>,
    pub(crate) admin: AdminPool,
    pub(crate) quota_tables: QuotaTables,
    pub(crate) figures: Figures,
    /// The namespace of this scope's clusters; none for all.
    pub(crate) namespace: Option<String>,
    pub(crate) teams: Mutex<HashMap<String, Arc<tokio::sync::Mutex<Inventory>>>>,
    pub(crate) readers: memory::LastReaders,
    pub(crate) needs: memory::LastNeeds,
    pub(crate) tables: Mutex<HashMap<String, memory::Hashes>>,
    pub(crate) refused_addresses: Refusals,
    /// The errors of the steps of each cluster's last reconcile.
    pub(crate) step_errors: Mutex<HashMap<String, BTreeSet<String>>>,
    failures: Mutex<HashMap<String, u32>>,
    /// Live keys that a program refused, by the UID of its pod; as many entries as there are such
    /// pods, and asked anew after a restart.
    rejected: Mutex<HashMap<String, BTreeMap<String, String>>>,
}

impl Context {
    pub(crate) fn new(
        client: Client,
        stores: Stores,
        metrics: Metrics,
        options: Arc<OperatorOptions>,
    ) -> Self {
        Self {
            writer: Writer::new(client.clone()),
            status: StatusWriter::new(client.clone()),
            events: Events::new(client.clone(), &options.identity),
            admin: AdminPool::default(),
            quota_tables: QuotaTables::default(),
            figures: Figures::default(),
            namespace: None,
            teams: Mutex::default(),
            readers: memory::LastReaders::default(),
            needs: memory::LastNeeds::default(),
            tables: Mutex::default(),
            refused_addresses: Refusals::default(),
            client,
            stores,
            metrics,
            options,
            step_errors: Mutex::default(),
            failures: Mutex::default(),
            rejected: Mutex::default(),
        }
    }

    /// Asks the API server for an object as it is now; none if it is not there.
    pub(crate) async fn read<K: Watched>(
        &self,
        kind: Kind,
        namespace: &str,
        name: &str,
    ) -> Result<Option<K>, ApplyError> {
        let api: Api<K> = Api::namespaced(self.client.clone(), namespace);
        let name = name.to_owned();
        match timeout(READ_WITHIN, api.get_opt(&name)).await {
            Ok(Ok(found)) => Ok(found),
            Ok(Err(source)) => Err(ApplyError::Api { kind, name, source }),
            Err(_) => Err(ApplyError::Deadline {
                kind,
                name,
                seconds: READ_WITHIN.as_secs(),
            }),
        }
    }

    /// Live keys that the program of a pod refused, with the values.
    pub(crate) fn rejected(&self, uid: &str) -> BTreeMap<String, String> {
        let all = self.rejected.lock();
        all.get(uid).cloned().unwrap_or_default()
    }

    /// Remembers that the program of a pod refused a key; a later value is tried again.
    pub(crate) fn reject(&self, uid: &str, key: &str, value: &str) {
        let mut all = self.rejected.lock();
        if all.len() >= REJECTED_MAX && !all.contains_key(uid) {
            // Forgetting costs one more question to each of them.
            all.clear();
        }
        all.entry(uid.to_owned())
            .or_default()
            .insert(key.to_owned(), value.to_owned());
    }

    /// Applies an object that belongs to `cluster` and says in an event if it was put right.
    pub(crate) async fn ensure(
        &self,
        namespace: &str,
        object: &Object,
        cluster: &ObjectReference,
    ) -> Result<Applied, ApplyError> {
        let live = self.stores.live(object.kind, namespace, &object.name);
        let applied = self.writer.apply(namespace, object, live.as_ref()).await?;
        if applied != Applied::Unchanged {
            self.metrics.wrote(&object.kind.to_string());
        }
        if let Applied::Corrected { field } = &applied {
            self.metrics.corrected(&object.kind.to_string());
            let note = format!(
                "{} {} was modified outside the operator at {field}; the change was reverted",
                object.kind, object.name
            );
            self.events
                .tell(cluster, EventReason::DriftCorrected, &note)
                .await;
        }
        Ok(applied)
    }

    /// Writes a status if it is new.
    pub(crate) async fn write_status<K: Watched, S: Serialize>(
        &self,
        object: &K,
        old: Option<&S>,
        status: &S,
    ) -> Result<bool, ApplyError> {
        let written = self.status.write(object, old, status).await?;
        if written {
            self.metrics.wrote(&K::kind(&()));
        }
        Ok(written)
    }

    /// Adds a finalizer to the version of an object that was read, or removes it. Returns whether that wrote anything.
    pub(crate) async fn set_finalizer(
        &self,
        kind: Kind,
        object: &impl Resource,
        (finalizer, held): (&str, bool),
    ) -> Result<bool, ApplyError> {
        let mut finalizers = object.finalizers().to_vec();
        if finalizers.iter().any(|name| name == finalizer) == held {
            return Ok(false);
        }
        finalizers.retain(|name| name != finalizer);
        finalizers.extend(held.then(|| finalizer.to_owned()));
        let patch = serde_json::json!({"metadata": {
            "resourceVersion": object.resource_version(),
            "finalizers": finalizers,
        }});
        let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
        match self.writer.merge(&namespace, kind, &name, &patch).await {
            Err(error) if error.is_not_found() => Ok(false),
            written => written.map(|()| true),
        }
    }

    /// When an object that failed is tried again.
    pub(crate) fn failed<K: Resource<DynamicType = ()>>(
        &self,
        object: &K,
        error: &ReconcileError,
    ) -> Duration {
        let kind = K::kind(&());
        let name = key(object);
        self.metrics.failed(&kind, error.label());
        let attempt = self.count(&name);
        let wait = match error.class() {
            Class::Conflict => backoff::CONFLICT,
            Class::Transient => backoff::wait(attempt, &name),
            Class::Permanent => backoff::spread(backoff::LAST, attempt, &name),
        };
        tracing::warn!(%kind, name, attempt, wait = wait.as_secs_f32(), %error, "reconcile failed");
        wait
    }

    fn count(&self, name: &str) -> u32 {
        let mut failures = self.failures.lock();
        let attempt = failures.entry(name.to_owned()).or_insert(0);
        *attempt = attempt.saturating_add(1);
        *attempt
    }

    /// When an object is looked at again of which a broker or NameServer did not take a step.
    pub(crate) fn refused<K: Resource<DynamicType = ()>>(&self, object: &K) -> Duration {
        let name = key(object);
        self.metrics.failed(&K::kind(&()), "step");
        let attempt = self.count(&name);
        backoff::wait(attempt, &name).min(ASKED_AGAIN)
    }

    /// Forgets the failures of an object; looks at it again after `again`.
    pub(crate) fn succeeded<K: Resource<DynamicType = ()>>(
        &self,
        object: &K,
        again: Again,
    ) -> Again {
        let name = key(object);
        self.failures.lock().remove(&name);
        again.map(|again| backoff::spread(again, 0, &name))
    }

    /// Forgets everything about a cluster that is gone.
    pub(crate) fn forget<K: Resource<DynamicType = ()>>(&self, object: &K) {
        let name = key(object);
        self.failures.lock().remove(&name);
        self.step_errors.lock().remove(&name);
        self.admin.forget(&name);
        self.teams.lock().remove(&name);
        self.readers.forget(&name);
        self.needs.forget(&name);
        self.metrics.forget_cluster(object);
        self.tables.lock().remove(&name);
        self.writer
            .forget_cluster(&object.namespace().unwrap_or_default(), &object.name_any());
    }
}

/// Namespace and name.
pub(crate) fn key<K: Resource>(object: &K) -> String {
    format!(
        "{}/{}",
        object.namespace().unwrap_or_default(),
        object.name_any()
    )
}
