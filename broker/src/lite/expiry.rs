//! Deleting lite topics whose last message is older than their parent's expiration.
//!
//! The store deletes a queue by a record in the log, and only if it has not grown since the sweep read it. So replicas
//! agree, and a concurrent send wins. Subscriptions stay: the next message starts the lite topic again at offset 0.
//!
//! **Invariant:** no batch is in flight across the deletion of its lite topic, so no ack of an old message can move an
//! offset in the new queue.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicI64, Ordering},
};

use rmq_locks::{Mutex, RwLock, rank};
use rmq_protocol::lite::{expiration_minutes, is_parent};
use rmq_store::LightQueue;
use rmq_types::{Timestamp, light};

use super::{Lite, upkeep};
use crate::shared::Shared;

/// The most lite topics in one deletion. Pops pause during a deletion, so it must be short.
const DELETIONS_MAX: usize = 256;
/// The prefix of the light queue of every lite topic.
const PREFIX: &str = "%LMQ%$";

#[derive(Debug, Default)]
pub(super) struct Expiry {
    /// A deletion takes this lock for writing. Whoever starts a batch or resets an offset takes it for reading.
    pub(super) deleting: RwLock<(), rank::Delivery>,
    /// When this broker became master, by the monotonic clock.
    pub(super) leads_since: AtomicI64,
    /// The number of deleted lite topics, by parent.
    pub(super) counts: Mutex<BTreeMap<String, u64>>,
}

/// What a sweep has found in its current slice of the lite topics.
#[derive(Default)]
struct Sweep {
    /// The result of [`cutoff`] by parent.
    cutoffs: BTreeMap<String, Option<Timestamp>>,
    idle: Vec<IdleQueue>,
}

/// The light queue of an expired lite topic.
struct IdleQueue {
    name: String,
    /// The offset of its next message. The store deletes the queue only if this has not changed.
    end: i64,
}

/// Deletes the expired lite topics of all parents.
pub(super) fn sweep(lite: &Lite) {
    let shared = &lite.shared;
    // After an outage, consumers get time to catch up, as in Java.
    let since = Timestamp::from_millis(lite.expiry.leads_since.load(Ordering::Relaxed));
    if shared.store.light_queue_count() == 0
        || shared.steady().since(since) < shared.settings.get().min_lite_ttl.get()
        || shared.role.check_tables_complete().is_err()
        || shared.role.has_java_member()
    {
        return;
    }
    let visit = |sweep: &mut Sweep, name: &str, queue: LightQueue| {
        let Some((parent, _)) = light::split(name) else {
            return;
        };
        let cutoff = sweep.cutoffs.get(parent).copied().unwrap_or_else(|| {
            let entry = sweep.cutoffs.entry(parent.to_owned());
            *entry.or_insert(cutoff(shared, parent))
        });
        if cutoff.is_some_and(|cutoff| queue.last_stored_at < cutoff) {
            sweep.idle.push(IdleQueue {
                name: name.to_owned(),
                end: queue.bounds.next,
            });
        }
    };
    let after_slice = |sweep: &mut Sweep| {
        for idle in std::mem::take(sweep).idle.chunks(DELETIONS_MAX) {
            delete(lite, idle);
        }
    };
    upkeep::walk(lite, PREFIX, &mut Sweep::default(), visit, after_slice);
}

/// The lite topics of a parent expire if their last message is older than this.
fn cutoff(shared: &Shared, parent: &str) -> Option<Timestamp> {
    let millis = match shared.tables.topics().get(parent) {
        Some(topic) if !is_parent(&topic.attributes) => return None,
        Some(topic) => i64::from(expiration_minutes(&topic.attributes)?) * 60_000,
        // A failover has interrupted the deletion of the parent.
        None => 0,
    };
    let millis = millis.max(shared.settings.get().min_lite_ttl.get());
    Some(Timestamp::from_millis(shared.agreed().cutoff(millis)))
}

/// Deletes those of the queues that have no batch in flight, and their offsets.
fn delete(lite: &Lite, idle: &[IdleQueue]) {
    let shared = &lite.shared;
    let states_of =
        |queue: &str| light::split(queue).and_then(|(parent, _)| lite.states_of_parent(parent));
    let is_in_flight = |queue: &str| {
        let states = states_of(queue).unwrap_or_default();
        states
            .iter()
            .any(|it| it.view(|group| group.is_in_flight(queue)))
    };
    let _deleting = lite.expiry.deleting.write();
    let idle = idle.iter().map(|it| (it.name.as_str(), it.end));
    let idle: Vec<_> = idle.filter(|(queue, _)| !is_in_flight(queue)).collect();
    // Discard the batches whose invisible time has ended, because they could still be acknowledged.
    for (queue, _) in &idle {
        for state in states_of(queue).unwrap_or_default().iter() {
            lite.update(state, |group, offsets| group.reset(queue, offsets));
        }
    }
    let mut deleted = Vec::new();
    let outcome = (shared.store).delete_light_queues(&idle, |queue| deleted.push(queue.to_owned()));
    if let Err(error) = outcome {
        tracing::warn!(%error, "cannot delete expired lite topics; will retry");
    }
    for queue in &deleted {
        shared.tables.offsets().light().remove_lite_topic(queue);
        // A send may have created the lite topic again while the old offsets still hid its messages.
        lite.arrived(queue);
        if let Some((parent, _)) = light::split(queue) {
            *lite
                .expiry
                .counts
                .lock()
                .entry(parent.to_owned())
                .or_default() += 1;
        }
    }
}
