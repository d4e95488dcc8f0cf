//! Stopping a broker.
//!
//! **Invariant:** a member serves no client from its store once it has begun to hand its group over, because
//! what it answered then would not move with the master. Its ports stay open until the store is closed.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use super::{Broker, StartError};
use crate::{core::lock, forward::OldRoutes, register, replication::Replication, upkeep};

impl Broker {
    /// Stops in order: refuses requests, hands the group over, answers who waits, writes everything, closes.
    pub async fn shutdown(self) -> Result<(), StartError> {
        self.stop(false).await
    }

    /// Like [`Broker::shutdown`], but a member of a group goes on forwarding requests to the master for as long
    /// as clients may hold its address (`clientRouteLifetimeMillis`).
    pub async fn retire(self) -> Result<(), StartError> {
        self.stop(true).await
    }

    async fn stop(mut self, lingers: bool) -> Result<(), StartError> {
        let core = Arc::clone(&self.core);
        let old_routes = OldRoutes::follow(&core);
        let stopping = || core.stopping.store(true, Ordering::Release);
        core.forwarding.between_requests(stopping);
        if core.replication.is_none() {
            // Requests are served meanwhile: a NameServer may hang for as long as a producer waits.
            register::unregister_all(&core, &self.client).await;
            for listener in &self.listeners {
                listener.pause();
            }
        } else {
            // Readers come again at once, and are forwarded.
            Replication::answer_waiting(&core);
        }
        self.end_work().await;
        let old_routes = old_routes.filter(|_| lingers);
        if old_routes.is_none() {
            self.close_ports().await;
        }
        self.tasks.shutdown().await;
        let closed = self.close_store().await;
        if let Some(old_routes) = old_routes {
            old_routes.await_successor().await;
            register::disconnect_all(&core, &self.client);
            old_routes.await_clients().await;
            self.close_ports().await;
        }
        closed
    }

    /// Hands the group over, ends what writes to the store, and answers every waiting request.
    async fn end_work(&mut self) {
        self.core.workers.drain(Duration::from_secs(10)).await;
        self.group.leave(&self.core).await;
        self.core.delays.stop();
        self.core.pops.alarms.stop();
        for thread in [self.scheduler.take(), self.popper.take()]
            .into_iter()
            .flatten()
        {
            let _ = tokio::task::spawn_blocking(move || thread.join()).await;
        }
        let core = Arc::clone(&self.core);
        let flushed = tokio::task::spawn_blocking(move || core.store.flush()).await;
        if let Ok(Err(error)) = flushed {
            tracing::error!(%error, "the final flush before shutdown failed");
        }
        upkeep::answer_everybody(&self.core);
    }

    async fn close_ports(&mut self) {
        self.core.forwarding.close().await;
        for listener in std::mem::take(&mut self.listeners) {
            listener.shutdown().await;
        }
    }

    async fn close_store(&self) -> Result<(), StartError> {
        let core = Arc::clone(&self.core);
        match tokio::task::spawn_blocking(move || upkeep::close(&core)).await {
            Ok(Err(source)) => Err(StartError::Io {
                action: "close the store".into(),
                source,
            }),
            Ok(Ok(())) => Ok(()),
            Err(error) => Err(StartError::Setting(format!(
                "closing the store panicked: {error}"
            ))),
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // First of all: whoever sees a connection end may elect another master.
        if let Some(replication) = &self.core.replication {
            replication.stop();
        }
        // Without an orderly shutdown the threads must still end.
        self.core.delays.stop();
        self.core.pops.alarms.stop();
        drop(self.core.pops.waits.drain());
        drop(lock(&self.core.holds).drain());
    }
}
