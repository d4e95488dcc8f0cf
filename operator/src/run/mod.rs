//! The operator as a process: it takes the lease, starts the watches, and runs one loop for each kind.
//!
//! Each object has a task. Periodic reconciles start one by one, and those of changed objects overtake them
//! (`runtime/turns.rs`).
//!
//! **Invariant:** only the holder of the lease reconciles, and an operator that loses the lease stands by. All that
//! a [standby] writes is the Service of a lost member.

mod standby;

pub use crate::reconcile::cluster::preview::{Edit, ObjectChange, Preview, PreviewError, preview};
pub use crate::runtime::guarded::Guarded;
pub use crate::runtime::health::OperatorProbe;
pub use crate::runtime::lease::LeaseError;
pub use crate::runtime::options::OperatorOptions;
pub use crate::runtime::scope::ListError;
pub use crate::runtime::time_limit::{close_silent_connections, time_limited};

use crate::reconcile::cluster::stand_in;
use crate::reconcile::namespace::{release_when_deleted, until_lost};
use crate::runtime::context::Context;
use crate::runtime::control::{self, Reconcile};
use crate::runtime::health;
use crate::runtime::lease::Candidate;
use crate::runtime::metrics::Metrics;
use crate::runtime::scope::{Queue, Queues, Stores, Watches};
use crate::runtime::store::Store;
use kube::Client;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Why the operator ended.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The operator may not use the lease.
    #[error(transparent)]
    Lease(#[from] LeaseError),
    /// A loop or a watch ended, which none does by itself.
    #[error("an operator task stopped unexpectedly: {0}")]
    Ended(String),
    /// Figures cannot be kept.
    #[error("metrics: {0}")]
    Metrics(#[from] prometheus::Error),
}

/// An operator that was not started yet.
pub struct Operator {
    client: Client,
    options: Arc<OperatorOptions>,
    metrics: Metrics,
    state: Arc<health::State>,
}

impl std::fmt::Debug for Operator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Operator")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

impl Operator {
    /// An operator that speaks through `client`. Needs a Tokio runtime.
    pub fn new(client: Client, options: OperatorOptions) -> Result<Self, RunError> {
        Ok(Self {
            client: time_limited(client),
            options: Arc::new(options),
            metrics: Metrics::new()?,
            state: Arc::default(),
        })
    }

    /// Who answers for its health.
    #[must_use]
    pub fn probe(&self) -> OperatorProbe {
        OperatorProbe::new(Arc::clone(&self.state), self.metrics.clone())
    }

    /// Runs until `stop` turns true. A leader that loses the lease drops its watches and loops, with all that they
    /// knew, and stands by. To exit instead would add the kubelet's growing back-off to every slow spell.
    pub async fn run(self, stop: watch::Receiver<bool>) -> Result<(), RunError> {
        let candidate = self.options.lease.as_ref().map(|name| {
            let namespace = &self.options.site.operator_namespace;
            Candidate::new(self.client.clone(), namespace, name, &self.options.identity)
                .watching(&self.options.namespaces)
        });
        let result = loop {
            self.state.stands_by();
            if let Some(candidate) = &candidate {
                tokio::select! {
                    biased;
                    () = Box::pin(self.stand_by(candidate.leader(), stop.clone())) => return Ok(()),
                    led = candidate.lead() => led?,
                }
            }
            let _leading = self.metrics.leading();
            self.state.leads();
            tokio::select! {
                biased;
                error = keep(candidate.as_ref()) => tracing::warn!(%error, "standing by"),
                result = Box::pin(self.work(stop.clone())) => break result,
            }
        };
        if let (Ok(()), Some(candidate)) = (&result, &candidate) {
            candidate.release().await;
        }
        result
    }

    /// The loops of every scope; they end in order when asked to.
    async fn work(&self, stop: watch::Receiver<bool>) -> Result<(), RunError> {
        let mut watches = JoinSet::new();
        let mut loops = JoinSet::new();
        let scopes = self.scopes();
        let unread = Arc::new(AtomicUsize::new(scopes.len()));
        let mut contexts = Vec::new();
        for namespace in scopes {
            contexts.push(self.begin(namespace, &unread, &mut watches, &mut loops, &stop));
        }
        tokio::select! {
            biased;
            ended = watches.join_next() => return Err(RunError::Ended(of(ended, "watch"))),
            ended = loops.join_next() => {
                if !*stop.borrow() {
                    return Err(RunError::Ended(of(ended, "loop")));
                }
            }
            () = stopped(stop.clone()) => {}
        }
        // Each object that is being looked at comes to the end of its pass.
        while loops.join_next().await.is_some() {}
        watches.shutdown().await;
        for context in &contexts {
            Box::pin(stand_in::release_all(context)).await;
        }
        Ok(())
    }

    /// Each watched namespace, or `None` for all.
    fn scopes(&self) -> Vec<Option<String>> {
        if self.options.namespaces.is_empty() {
            vec![None]
        } else {
            self.options.namespaces.iter().cloned().map(Some).collect()
        }
    }

    fn watch(&self, namespace: Option<String>, tasks: &mut JoinSet<()>) -> (Stores, Queues) {
        Watches {
            client: self.client.clone(),
            namespace,
            teams: &self.options.teams,
            tasks,
            metrics: self.metrics.clone(),
            nodes: self.options.nodes,
        }
        .begin()
    }

    fn context(&self, namespace: Option<String>, stores: Stores) -> Arc<Context> {
        let mut context = Context::new(
            self.client.clone(),
            stores,
            self.metrics.clone(),
            Arc::clone(&self.options),
        );
        context.namespace = namespace;
        Arc::new(context)
    }

    fn begin(
        &self,
        namespace: Option<String>,
        unread: &Arc<AtomicUsize>,
        watches: &mut JoinSet<()>,
        loops: &mut JoinSet<()>,
        stop: &watch::Receiver<bool>,
    ) -> Arc<Context> {
        let (stores, queues) = self.watch(namespace.clone(), watches);
        let context = self.context(namespace, stores.clone());
        // One waits and tells all: of several who wait for a store itself only the last is woken.
        let (known, ready) = watch::channel(false);
        let state = Arc::clone(&self.state);
        let unread = Arc::clone(unread);
        let scope = Arc::clone(&context);
        watches.spawn(release_when_deleted(Arc::clone(&context)));
        watches.spawn(async move {
            let mut listed = std::pin::pin!(scope.stores.ready());
            let is_lost = tokio::select! {
                biased;
                () = &mut listed => false,
                () = Box::pin(until_lost(&scope)) => true,
            };
            // The last namespace that is read or lost makes the operator ready.
            if unread.fetch_sub(1, Ordering::AcqRel) == 1 {
                state.synced();
            }
            if is_lost {
                listed.await;
            }
            let _ = known.send(true);
            Box::pin(stand_in::run(Arc::clone(&scope))).await;
        });
        let mut lane = Lane {
            context: &context,
            ready: &ready,
            loops,
            stop,
        };
        lane.begin(&stores.clusters, queues.clusters);
        lane.begin(&stores.topics, queues.topics);
        lane.begin(&stores.consumer_groups, queues.consumer_groups);
        lane.begin(&stores.users, queues.users);
        lane.begin(&stores.acl_policies, queues.acl_policies);
        lane.begin(&stores.operations, queues.operations);
        context
    }
}

/// Begins the loops of one scope.
struct Lane<'a> {
    context: &'a Arc<Context>,
    ready: &'a watch::Receiver<bool>,
    loops: &'a mut JoinSet<()>,
    stop: &'a watch::Receiver<bool>,
}

impl Lane<'_> {
    fn begin<K: Reconcile>(&mut self, store: &Store<Guarded<K>>, mut queue: Queue<K>) {
        let store = (**store).clone();
        let (context, stop) = (Arc::clone(self.context), self.stop.clone());
        let mut ready = self.ready.clone();
        self.loops.spawn(async move {
            tokio::select! {
                biased;
                () = stopped(stop.clone()) => return,
                known = ready.wait_for(|known| *known) => if known.is_err() { return },
                () = queue.gather() => return,
            }
            Box::pin(control::run::<K>(store, queue, context, stopped(stop))).await;
        });
    }
}

async fn keep(candidate: Option<&Candidate>) -> LeaseError {
    match candidate {
        Some(candidate) => candidate.keep().await,
        None => std::future::pending().await,
    }
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    // A sender that is gone asks for a stop as well.
    let _ = stop.wait_for(|stop| *stop).await;
}

fn of(ended: Option<Result<(), tokio::task::JoinError>>, what: &str) -> String {
    match ended {
        Some(Err(error)) => format!("{what}: {error}"),
        Some(Ok(())) | None => what.to_owned(),
    }
}

#[cfg(test)]
mod tests;
