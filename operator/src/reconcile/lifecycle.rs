//! The reconcile of every [`BrokerResource`]: find its cluster, apply or delete it, and report.
//!
//! **Invariant:** brokers are not written while their cluster is paused or too old, nor for the younger of two
//! objects with one name. Deleting an object deletes on brokers only with `deletionPolicy: Delete` and no other owner.

use super::broker_object::{self, AT_REST, BUSY};
use crate::build::Kind;
use crate::live::declared::{Stored, objects, rank};
use crate::live::objects::ClusterHandle;
use crate::live::{masters, teams};
use crate::resources::brokers::{Brokers, Host, Master};
use crate::resources::outcome::{NotApplied, Outcome, invalid};
use crate::resources::quota::QuotaTables;
use crate::runtime::context::{Context, ReconcileError};
use crate::runtime::control::{Again, Reconcile};
use crate::teams::{AdmissionError, grants};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;
use rmq_admin::AdminClient;
use rmq_operator_api::keys::FINALIZER_BROKER_OBJECT;
use rmq_operator_api::{ConditionReason, RocketMQCluster};
use rmq_types::ClusterName;

/// A cluster whose brokers may be written.
pub(crate) struct Target<'a> {
    pub(crate) context: &'a Context,
    pub(crate) cluster: &'a RocketMQCluster,
    pub(crate) admin: AdminClient,
}

impl<'a> Target<'a> {
    pub(crate) fn handle(&self) -> ClusterHandle<'a> {
        ClusterHandle {
            context: self.context,
            cluster: self.cluster,
        }
    }

    async fn new(context: &'a Context, cluster: &'a RocketMQCluster) -> Result<Self, NotApplied> {
        let handle = ClusterHandle { context, cluster };
        let refusal = broker_object::paused(cluster).or_else(|| broker_object::too_old(handle));
        if let Some(why) = refusal {
            return Err(why);
        }
        let admin = handle.identified_admin().await;
        Ok(Self {
            context,
            cluster,
            admin,
        })
    }
}

impl Brokers for Target<'_> {
    fn admin(&self) -> &AdminClient {
        &self.admin
    }

    fn masters(&self) -> Vec<Master> {
        masters::masters(self.context, self.cluster)
    }

    fn draining_masters(&self) -> Vec<Master> {
        masters::masters_that_go(self.context, self.cluster)
    }

    fn hosts(&self) -> Vec<Host> {
        masters::hosts(self.handle())
    }

    fn cluster_generation(&self) -> i64 {
        self.cluster.metadata.generation.unwrap_or_default()
    }

    fn quota_tables(&self) -> &QuotaTables {
        &self.context.quota_tables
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
pub(crate) trait BrokerResource: Stored {
    /// What messages call the thing on the brokers.
    const NOUN: &'static str;
    /// The name on the brokers, validated.
    type Name: Send + Sync;
    /// What the kind's status shows besides the [`Outcome`].
    type Details: Send;

    /// Whether deleting the object deletes it on the brokers.
    fn deletes(&self) -> bool;

    fn parse_name(name: &str) -> Result<Self::Name, String>;

    /// Makes every broker group match the spec.
    fn apply(
        &self,
        name: &Self::Name,
        target: &Target<'_>,
    ) -> impl Future<Output = Result<(Outcome, Self::Details), NotApplied>> + Send;

    /// What still takes effect of a team's refused edit.
    fn when_refused(&self, _handle: ClusterHandle<'_>) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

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

impl<K: BrokerResource> Reconcile for K {
    async fn reconcile(&self, context: &Context) -> Result<Again, ReconcileError> {
        let cluster_namespace = self.cluster_namespace();
        let namespace = self.own_namespace();
        let scope = context.namespace.as_deref();
        if scope.is_some_and(|scope| scope != cluster_namespace) {
            // Another scope or another operator may serve it, so no status is overwritten.
            if context.options.serves(cluster_namespace, namespace) || !self.conditions().is_empty()
            {
                return Ok(context.succeeded(self, None));
            }
            let why = format!("check spec.clusterNamespace, and that watch.teams has {namespace}");
            return report(self, context, Err((ConditionReason::ClusterNotFound, why))).await;
        }
        let clusters = &context.stores.clusters;
        let cached = clusters.named(cluster_namespace, self.cluster_name());
        let cluster = cached.as_ref().and_then(|cached| cached.0.as_ref().ok());
        let handle = cluster.map(|cluster| ClusterHandle { context, cluster });
        let owns = || cluster.is_some_and(|cluster| team_owns_name(self, cluster));
        let deletes = self.deletes() && (!self.needs_grant() || owns());
        // A team's object that was never admitted has nothing to delete.
        let is_held = self.finalizers().contains(&FINALIZER_BROKER_OBJECT.into());
        let was_admitted = is_held || !self.needs_grant();
        let waits = is_held && self.deletes() && cluster.is_some_and(|it| awaits_grant(self, it));
        let hold = |held| context.set_finalizer(K::KIND, self, (FINALIZER_BROKER_OBJECT, held));
        if self.meta().deletion_timestamp.is_none() {
            let admitted = Box::pin(admit(self, handle)).await;
            hold(waits || (deletes && (was_admitted || admitted.is_ok()))).await?;
            if let (Err((ConditionReason::NotGranted, _)), Some(handle)) = (&admitted, handle)
                && (is_held && owns())
            {
                Box::pin(self.when_refused(handle)).await;
            }
            let applied = match admitted {
                Ok((object, name, target)) => Box::pin(object.apply(&name, &target)).await,
                Err(why) => Err(why),
            };
            return report(self, context, applied).await;
        }
        if waits && !broker_object::skips_cleanup(self) {
            return report(self, context, Err(AdmissionError::GrantNotAccepted.into())).await;
        }
        if let Some(handle) = handle.filter(|_| deletes && was_admitted)
            && let Err(why) = Box::pin(delete(self, handle)).await
        {
            return report(self, context, Err(why)).await;
        }
        hold(false).await?;
        Ok(context.succeeded(self, None))
    }
}

/// Whether only the cluster's status lacks the object's grant, as it does after a restore. That is no withdrawal, so
/// nothing else would end the rights of an object that is deleted meanwhile.
fn awaits_grant<K: BrokerResource>(object: &K, cluster: &RocketMQCluster) -> bool {
    object.needs_grant()
        && cluster.metadata.deletion_timestamp.is_none()
        && matches!(
            grants::for_admission(cluster, object.own_namespace()),
            Err(AdmissionError::GrantNotAccepted)
        )
}

/// Whether a grant in force covers the object's name. A policy may name the user of any team.
fn team_owns_name<K: BrokerResource>(object: &K, cluster: &RocketMQCluster) -> bool {
    grants::in_force(cluster, object.own_namespace()).is_ok_and(|grant| {
        K::KIND == Kind::AclPolicy || object.stored_name().starts_with(&grant.prefix)
    })
}

/// The object as it may be applied, and where.
async fn admit<'a, K: BrokerResource>(
    object: &K,
    handle: Option<ClusterHandle<'a>>,
) -> Result<(Box<K>, K::Name, Target<'a>), NotApplied> {
    let Some(handle) = handle else {
        let text = format!("RocketMQCluster {} does not exist", object.cluster_name());
        return Err((ConditionReason::ClusterNotFound, text));
    };
    let others = namesakes(object, handle);
    let may_know = || !object.needs_grant() || grants::is_granted(object, handle.cluster);
    if let Some(other) = others.first()
        && rank(other) < rank(object)
        && may_know()
    {
        let text = format!(
            "the {} {} in {} already manages the same {}",
            K::KIND,
            other.name_any(),
            other.own_namespace(),
            K::NOUN
        );
        return Err((ConditionReason::NameConflict, text));
    }
    let name = K::parse_name(object.stored_name()).map_err(invalid)?;
    let target = Target::new(handle.context, handle.cluster).await?;
    Ok((Box::new(teams::admit(object, handle).await?), name, target))
}

/// Succeeds once the brokers hold nothing that this object should delete.
async fn delete<K: BrokerResource>(
    object: &K,
    handle: ClusterHandle<'_>,
) -> Result<(), NotApplied> {
    let ClusterHandle { context, cluster } = handle;
    let owns = broker_object::is_sole_owner(object.conditions().iter(), &namesakes(object, handle));
    if owns
        && !broker_object::skips_cleanup(object)
        && cluster.metadata.deletion_timestamp.is_none()
        && let Ok(name) = K::parse_name(object.stored_name())
        && let Ok(cluster_name) = ClusterName::parse(cluster.cluster_name())
    {
        let deleted = object
            .delete(&name, cluster_name, &Target::new(context, cluster).await?)
            .await;
        // Its quota went with it, and another object may ask for the same a moment later.
        context.quota_tables.forget();
        let brokers = deleted.map_err(|why| broker_object::not_deleted(&why))?;
        if let Some(why) = broker_object::passed_over(context, cluster, &brokers) {
            return Err(broker_object::not_deleted(&why));
        }
        tracing::info!(kind = %K::KIND, name = object.stored_name(), "deleted");
    }
    Ok(())
}

async fn report<K: BrokerResource>(
    object: &K,
    context: &Context,
    applied: Result<(Outcome, K::Details), NotApplied>,
) -> Result<Again, ReconcileError> {
    let (verdict, outcome, details) = match applied {
        Ok((outcome, details)) => (outcome.verdict(), outcome, Some(details)),
        Err((reason, text)) => {
            let mut outcome = Outcome::default();
            outcome
                .confirmations
                .extend(broker_object::cleanup_request(object, reason));
            ((false, reason, text), outcome, None)
        }
    };
    let again = if verdict.0 { AT_REST } else { BUSY };
    let ready = broker_object::ready(object.conditions(), object.meta().generation, verdict);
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

/// The other objects that have the same name on the same cluster. Policies add up, so they have none.
fn namesakes<K: BrokerResource>(object: &K, handle: ClusterHandle<'_>) -> Vec<K> {
    objects(handle, Some(object.stored_name()), |other: &K| {
        K::KIND != Kind::AclPolicy
            && other.uid() != object.uid()
            && grants::may_name(other, handle.cluster)
    })
}
