//! One loop for one kind: which object is looked at when.
//!
//! **Invariant:** an object is never looked at twice at the same time; one that does not parse, or
//! whose look fails, is put aside and holds up no other. [`Turns`] orders those that wait.

use super::context::{Context, ReconcileError};
use super::scope::{Guarded, Queue, Watched};
use super::turns::Turns;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Resource, ResourceExt};
use rmq_operator_api::EventReason;
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::time::Instant;
use tokio::{sync::watch, task::JoinSet};
use tracing::Instrument as _;

/// How long an object that does not change waits for its next reconcile. With none, it waits for a change.
pub(crate) type Again = Option<Duration>;

/// What is done with an object of a kind.
pub(crate) trait Reconcile: Watched {
    /// Makes the world as the object says, as far as one pass goes.
    fn reconcile(
        &self,
        context: &Context,
    ) -> impl Future<Output = Result<Again, ReconcileError>> + Send;
}

/// Runs the loop of a kind until `stop`; what is being looked at then comes to its end.
///
/// Each object that waits has a task. kube's own loop polls all of them at every step, which takes quadratic time.
/// The tasks end when this future is dropped, as it is when the Lease is lost.
pub(crate) async fn run<K: Reconcile>(
    store: Store<Guarded<K>>,
    mut queue: Queue<K>,
    context: Arc<Context>,
    stop: impl Future<Output = ()> + Send,
) {
    let turns = Arc::new(Turns::new(context.options.concurrency));
    let follow = |name: ObjectRef<Guarded<K>>, mut change: watch::Receiver<()>| {
        let (turns, store, context) = (Arc::clone(&turns), store.clone(), Arc::clone(&context));
        let span = tracing::info_span!("reconciling object", "object.ref" = %name);
        let task = async move {
            let mut again = Some(Duration::ZERO);
            while let Some(wait) = again {
                // As it is after the wait.
                let reconcile = async { Box::pin(look::<K>(store.get(&name)?, &context)).await };
                again = turns.run(&mut change, wait, reconcile).await.flatten();
            }
            (name, change)
        };
        task.instrument(span)
    };
    let mut changes = HashMap::<ObjectRef<Guarded<K>>, watch::Sender<()>>::new();
    let mut tasks = JoinSet::<(ObjectRef<Guarded<K>>, watch::Receiver<()>)>::new();
    let mut stop = std::pin::pin!(stop);
    loop {
        tokio::select! {
            biased;
            () = &mut stop => break,
            Some(ended) = tasks.join_next() => match ended {
                // The change came too late for the task that has ended.
                Ok((name, change)) if change.has_changed().unwrap_or(false) => {
                    tasks.spawn(follow(name, change));
                }
                Ok((name, _)) => drop(changes.remove(&name)),
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                Err(_) => break,
            },
            name = queue.recv() => {
                let Some(name) = name else { break };
                if let Some(signal) = changes.get(&name) {
                    signal.send_replace(());
                } else {
                    let (signal, mut change) = watch::channel(());
                    change.mark_changed();
                    changes.insert(name.clone(), signal);
                    tasks.spawn(follow(name, change));
                }
            }
        }
    }
    turns.close();
    // This wakes the tasks that wait.
    drop(changes);
    while tasks.join_next().await.is_some() {}
}

async fn look<K: Reconcile>(object: Arc<Guarded<K>>, context: &Context) -> Again {
    let kind = K::kind(&());
    let begun = Instant::now();
    let _running = context.metrics.running(&kind);
    let result = match &object.0 {
        Ok(object) => Box::pin(object.reconcile(context)).await,
        Err(invalid) => {
            let about = object.object_ref(&());
            let name = object.name_any();
            let error = &invalid.error;
            tracing::warn!(%kind, name, error, "skipping an object that cannot be parsed");
            context
                .events
                .tell(&about, EventReason::InvalidSpec, error)
                .await;
            Ok(None)
        }
    };
    context.metrics.reconciled(&kind, begun.elapsed());
    result.unwrap_or_else(|error| Some(context.failed(&*object, &error)))
}
