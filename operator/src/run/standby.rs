//! What an operator does while another holds the lease.
//!
//! A node can be lost with both a master and the leading operator. Clients cannot wait until that operator's lease has
//! run out, so a standby keeps its caches filled, and runs the [`stand_in`] loop while the leader is late.
//!
//! **Invariant:** it reconciles nothing. That loop follows the controllers alone, so a leader that is only slow selects
//! the same pods.

use super::{Operator, stopped};
use crate::reconcile::cluster::stand_in;
use crate::runtime::context::Context;
use crate::runtime::lease::Leader;
use futures::future::join_all;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

impl Operator {
    /// Returns only when `stop` turns true.
    pub(super) async fn stand_by(
        &self,
        leader: watch::Receiver<Leader>,
        stop: watch::Receiver<bool>,
    ) {
        let mut acting = Vec::new();
        tokio::select! {
            biased;
            () = stopped(stop) => {}
            () = self.act_while_late(leader, &mut acting) => {}
        }
        for context in &acting {
            Box::pin(stand_in::release_all(context)).await;
        }
    }

    /// Never returns. `acting` has the scopes in which the loop runs.
    async fn act_while_late(
        &self,
        mut leader: watch::Receiver<Leader>,
        acting: &mut Vec<Arc<Context>>,
    ) {
        // An operator that leads at once would list everything twice.
        until(&mut leader, |it| it != Leader::Unknown).await;
        let mut watches = JoinSet::new();
        let mut scopes = Vec::new();
        for namespace in self.scopes() {
            let (stores, _) = self.watch(namespace.clone(), &mut watches);
            scopes.push((namespace, stores));
        }
        loop {
            until(&mut leader, |it| it == Leader::Late).await;
            tracing::warn!(
                "the leader has missed a renewal; moving the addresses of lost brokers in its place"
            );
            // New contexts load the clusters' current certificates.
            for (namespace, stores) in &scopes {
                acting.push(self.context(namespace.clone(), stores.clone()));
            }
            let loops = join_all(acting.iter().cloned().map(move_addresses));
            tokio::select! {
                biased;
                () = until(&mut leader, |it| it != Leader::Late) => {}
                _ = loops => {}
            }
            acting.clear();
        }
    }
}

async fn move_addresses(context: Arc<Context>) {
    context.stores.ready().await;
    Box::pin(stand_in::run(context)).await;
}

async fn until(leader: &mut watch::Receiver<Leader>, holds: impl Fn(Leader) -> bool) {
    // The candidate outlives the standby.
    let _ = leader.wait_for(|it| holds(*it)).await;
}
