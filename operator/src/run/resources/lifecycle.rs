//! The reconcile of every [`BrokerResource`]: find its cluster, apply or delete it, and report.
//!
//! **Invariant:** brokers are not written while their cluster is paused, nor for the younger of two objects with
//! one name. Deleting an object deletes on brokers only with `deletionPolicy: Delete` and no other owner.

use super::broker_object::{self, AT_REST, BUSY, Outcome};
use crate::build::Kind;
use crate::run::cluster::objects::Parts;
use crate::run::runtime::context::{Context, ReconcileError};
use crate::run::runtime::control::Reconcile;
use crate::run::runtime::scope::{Guarded, Stores, Watched};
use crate::run::runtime::store::Store;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;
use kube::runtime::controller::Action;
use rmq_admin::AdminClient;
use rmq_operator_api::keys::FINALIZER_BROKER_OBJECT;
use rmq_operator_api::{ConditionReason, ObjectDeletionPolicy, RocketMQCluster};
use rmq_types::ClusterName;
use std::collections::HashSet;

/// The reason and message of a `Ready` condition that is false before any broker was asked.
pub(crate) type NotApplied = (ConditionReason, String);

/// For `map_err`, on a spec that cannot be applied.
pub(crate) fn invalid(why: String) -> NotApplied {
    (ConditionReason::InvalidSpec, why)
}

/// The fields that all of these kinds have.
pub(crate) struct Common<'a> {
    /// The `RocketMQCluster`, in the object's namespace.
    pub(crate) cluster: &'a str,
    /// The name on the brokers. Of several objects with one name, the oldest manages it.
    pub(crate) name: &'a str,
    pub(crate) deletion_policy: ObjectDeletionPolicy,
    pub(crate) conditions: &'a [Condition],
}

/// A cluster whose brokers may be written.
pub(crate) struct Target<'a> {
    pub(crate) context: &'a Context,
    pub(crate) cluster: &'a RocketMQCluster,
    pub(crate) admin: AdminClient,
}

impl<'a> Target<'a> {
    pub(crate) fn parts(&self) -> Parts<'a> {
        Parts {
            context: self.context,
            cluster: self.cluster,
        }
    }

    async fn new(context: &'a Context, cluster: &'a RocketMQCluster) -> Result<Self, NotApplied> {
        if let Some(why) = broker_object::paused(cluster) {
            return Err(why);
        }
        let admin = Parts { context, cluster }.identified_admin().await;
        Ok(Self {
            context,
            cluster,
            admin,
        })
    }
}

/// What goes into a status.
pub(crate) struct Report<D> {
    pub(crate) ready: Condition,
    pub(crate) outcome: Outcome,
    /// None if no broker was asked.
    pub(crate) details: Option<D>,
}

/// A kind whose objects are kept on the brokers of one cluster. Implementing it provides [`Reconcile`].
pub(crate) trait BrokerResource: Watched {
    const KIND: Kind;
    /// What messages call the thing on the brokers.
    const NOUN: &'static str;
    /// [`Common::name`], validated.
    type Name: Send + Sync;
    /// What the kind's status shows besides the [`Outcome`].
    type Details: Send;

    fn store(stores: &Stores) -> &Store<Guarded<Self>>;

    fn common(&self) -> Common<'_>;

    fn parse_name(name: &str) -> Result<Self::Name, String>;

    /// Makes every broker group match the spec.
    fn apply(
        &self,
        name: &Self::Name,
        target: &Target<'_>,
    ) -> impl Future<Output = Result<(Outcome, Self::Details), NotApplied>> + Send;

    /// Deletes it and returns the brokers that did so. Fails if any broker that was asked did not.
    fn delete(
        &self,
        name: &Self::Name,
        cluster: ClusterName,
        target: &Target<'_>,
    ) -> impl Future<Output = Result<Vec<String>, String>> + Send;

    fn write_status(
        &self,
        context: &Context,
        report: Report<Self::Details>,
    ) -> impl Future<Output = Result<(), ReconcileError>> + Send;
}

/// What the store of such a kind must be indexed by: users put no cluster label on their objects.
pub(crate) fn by_spec<K: BrokerResource>(object: &Guarded<K>) -> Option<&str> {
    Some(object.0.as_ref().ok()?.common().cluster)
}

impl<K: BrokerResource> Reconcile for K {
    async fn reconcile(&self, context: &Context) -> Result<Action, ReconcileError> {
        let deletes = self.common().deletion_policy == ObjectDeletionPolicy::Delete;
        let hold = |held| context.set_finalizer(K::KIND, self, (FINALIZER_BROKER_OBJECT, held));
        if self.meta().deletion_timestamp.is_none() {
            hold(deletes).await?;
            let applied = Box::pin(apply(self, context)).await;
            return report(self, context, applied).await;
        }
        if deletes && let Err(why) = Box::pin(delete(self, context)).await {
            return report(self, context, Err(why)).await;
        }
        hold(false).await?;
        Ok(context.succeeded(self, None))
    }
}

async fn apply<K: BrokerResource>(
    object: &K,
    context: &Context,
) -> Result<(Outcome, K::Details), NotApplied> {
    let common = object.common();
    let Some(cluster) = broker_object::cluster_of(context, object, common.cluster) else {
        let text = format!("RocketMQCluster {} does not exist", common.cluster);
        return Err((ConditionReason::ClusterNotFound, text));
    };
    if let Some(other) = broker_object::rival(object, &namesakes(object, context)) {
        let (kind, noun) = (K::KIND, K::NOUN);
        let text = format!("the older {kind} {other} already manages the same {noun}");
        return Err((ConditionReason::NameConflict, text));
    }
    let name = K::parse_name(common.name).map_err(invalid)?;
    object
        .apply(&name, &Target::new(context, &cluster).await?)
        .await
}

/// Succeeds once the brokers hold nothing that this object should delete.
async fn delete<K: BrokerResource>(object: &K, context: &Context) -> Result<(), NotApplied> {
    let common = object.common();
    let owns = broker_object::is_sole_owner(common.conditions.iter(), &namesakes(object, context));
    if owns
        && !broker_object::skips_cleanup(object)
        && let Some(cluster) = broker_object::cluster_of(context, object, common.cluster)
        && cluster.metadata.deletion_timestamp.is_none()
        && let Ok(name) = K::parse_name(common.name)
        && let Ok(cluster_name) = ClusterName::parse(cluster.cluster_name())
    {
        let deleted = object
            .delete(&name, cluster_name, &Target::new(context, &cluster).await?)
            .await;
        // Its quota went with it, and another object may ask for the same a moment later.
        context.quota_tables.forget();
        let brokers = deleted.map_err(|why| broker_object::not_deleted(&why))?;
        if let Some(why) = broker_object::passed_over(context, &cluster, &brokers) {
            return Err(broker_object::not_deleted(&why));
        }
        tracing::info!(kind = %K::KIND, name = common.name, "deleted");
    }
    Ok(())
}

async fn report<K: BrokerResource>(
    object: &K,
    context: &Context,
    applied: Result<(Outcome, K::Details), NotApplied>,
) -> Result<Action, ReconcileError> {
    let (verdict, outcome, details) = match applied {
        Ok((outcome, details)) => (outcome.verdict(), outcome, Some(details)),
        Err((reason, text)) => ((false, reason, text), Outcome::default(), None),
    };
    let again = if verdict.0 { AT_REST } else { BUSY };
    let ready = broker_object::ready(
        object.common().conditions,
        object.meta().generation,
        verdict,
    );
    object
        .write_status(
            context,
            Report {
                ready,
                outcome,
                details,
            },
        )
        .await?;
    Ok(context.succeeded(object, Some(again)))
}

/// A cluster's `selected` objects, without those that are being deleted or have lost a name conflict.
pub(crate) fn in_force<K: BrokerResource>(
    parts: Parts<'_>,
    selected: impl Fn(&K) -> bool,
) -> Vec<K> {
    let all =
        K::store(&parts.context.stores).of_cluster(parts.namespace(), &parts.cluster.name_any());
    let mut oldest_first: Vec<&K> = all
        .iter()
        .filter_map(|object| object.0.as_ref().ok())
        .collect();
    oldest_first.sort_by_key(|object| (&object.meta().creation_timestamp, &object.meta().uid));
    let mut names = HashSet::new();
    let owners = oldest_first
        .into_iter()
        .filter(|object| names.insert(object.common().name));
    owners
        .filter(|object| object.meta().deletion_timestamp.is_none() && selected(object))
        .cloned()
        .collect()
}

/// The other objects that have the same name on the same cluster.
fn namesakes<K: BrokerResource>(object: &K, context: &Context) -> Vec<K> {
    let common = object.common();
    let namespace = object.namespace().unwrap_or_default();
    let all = K::store(&context.stores).of_cluster(&namespace, common.cluster);
    all.iter()
        .filter_map(|other| other.0.as_ref().ok())
        .filter(|other| other.common().name == common.name && other.uid() != object.uid())
        .cloned()
        .collect()
}
