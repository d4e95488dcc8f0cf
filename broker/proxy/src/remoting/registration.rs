//! A remoting client's last full heartbeat, for masters that have not had it.
//!
//! The client sees one address for all brokers, so it cannot notice that a master has changed.
//!
//! **Invariant:** the heartbeat is repeated as it came, with the client's own signature, and never after the client
//! has unregistered. A client whose heartbeat finds no room is registered by its next one.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rmq_protocol::body::HeartbeatData;
use rmq_protocol::remoting::{Command, request_code};
use tokio::sync::{OnceCell, Semaphore};

use super::{Admitted, bytes_of};
use crate::backend::{REQUEST_TIMEOUT, Upstream};

/// The heartbeats of all clients together.
pub(super) const HEARTBEATS_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Brokers refuse a longer one.
const HEARTBEAT_BYTES_MAX: usize = 1024 * 1024;

/// See the module.
pub(super) struct Registration {
    room: Arc<Semaphore>,
    heartbeat: Mutex<Option<Admitted>>,
    /// The masters that have been sent the heartbeat, or are being sent it.
    informed: Mutex<HashMap<String, Arc<OnceCell<()>>>>,
}

impl Registration {
    pub(super) fn new(room: Arc<Semaphore>) -> Self {
        Self {
            room,
            heartbeat: Mutex::default(),
            informed: Mutex::default(),
        }
    }

    /// Follows a request that goes to all masters. Returns whether it is a heartbeat with the subscriptions.
    pub(super) fn note(&self, request: &Command) -> bool {
        let is_full = request.code == request_code::HEART_BEAT
            && request.body.len() <= HEARTBEAT_BYTES_MAX
            && HeartbeatData::from_json(&request.body)
                .is_ok_and(|it| it.heartbeat_fingerprint == 0 || !it.without_sub);
        // One group cannot be taken out of a signed heartbeat.
        if is_full || request.code == request_code::UNREGISTER_CLIENT {
            self.discard();
        }
        if is_full {
            *self.heartbeat.lock() = self.copy(request);
        }
        is_full
    }

    fn copy(&self, request: &Command) -> Option<Admitted> {
        let bytes = bytes_of(&request.ext, request.remark.as_deref(), &request.body);
        let room = Arc::clone(&self.room)
            .try_acquire_many_owned(bytes.try_into().ok()?)
            .ok()?;
        Some((request.clone(), room))
    }

    pub(super) fn discard(&self) {
        *self.heartbeat.lock() = None;
    }

    /// Exactly these masters have accepted the latest heartbeat.
    pub(super) fn accepted_by(&self, masters: &[&str]) {
        let entry = |addr: &&str| ((*addr).to_owned(), Arc::new(OnceCell::new_with(Some(()))));
        *self.informed.lock() = masters.iter().map(entry).collect();
    }

    /// The master may no longer know the client.
    pub(super) fn doubt(&self, addr: &str) {
        self.informed.lock().remove(addr);
    }

    /// Forgets the brokers that are not among these masters.
    pub(super) fn retain(&self, masters: &[String]) {
        self.informed
            .lock()
            .retain(|addr, _| masters.contains(addr));
    }

    /// Sends the heartbeat to a master that has not had it. Concurrent callers share one attempt.
    pub(super) async fn introduce(&self, line: &dyn Upstream, addr: &str) {
        let attempt = {
            let mut informed = self.informed.lock();
            if informed.get(addr).is_some_and(|it| it.initialized()) {
                return;
            }
            Arc::clone(informed.entry(addr.to_owned()).or_default())
        };
        let send = || async {
            let heartbeat = self.heartbeat.lock().as_ref().map(|it| it.0.clone());
            if let Some(heartbeat) = heartbeat
                && let Err(error) = line.call(addr, heartbeat, REQUEST_TIMEOUT).await
            {
                tracing::debug!(addr, %error, "cannot register a client with a broker");
                self.doubt(addr);
            }
        };
        // Boxed, as it is rare: otherwise every request carries the room for it.
        Box::pin(attempt.get_or_init(send)).await;
    }
}
