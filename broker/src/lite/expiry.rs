//! Deleting lite topics whose last message is older than their parent's expiration.
//!
//! The store deletes a queue by a record in the log, and only if it has not grown since it was seen, so replicas agree
//! and a racing send wins. Subscriptions stay: the next message starts the lite topic again at offset 0.
//!
//! **Invariant:** no batch is in flight across the deletion of its lite topic, so no ack of an old message can move an
//! offset in the new queue.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicI64, Ordering},
};

use parking_lot::{Mutex, RwLock};
use rmq_protocol::lite::{expiration_minutes, is_parent};
use rmq_store::LightQueue;
use rmq_types::{Timestamp, light};

use super::{Lite, upkeep};
use crate::shared::{Capability, Shared};

/// Lite topics in one deletion, for which pops step aside.
const DELETIONS_MAX: usize = 256;
/// What the light queues of all parents begin with.
const PREFIX: &str = "%LMQ%$";

#[derive(Debug, Default)]
pub(super) struct Expiry {
    /// Written for a deletion, and read by whoever starts a batch or moves an offset.
    pub(super) deleting: RwLock<()>,
    /// When this broker became master, by the monotonic clock.
    pub(super) leads_since: AtomicI64,
    /// Deleted lite topics by parent.
    pub(super) counts: Mutex<BTreeMap<String, u64>>,
}

/// What a sweep has found.
#[derive(Default)]
struct Sweep {
    /// The result of [`cutoff`] by parent, for one slice.
    cutoffs: BTreeMap<String, Option<Timestamp>>,
    /// Queues with their ends.
    idle: Vec<(String, i64)>,
}

pub(super) fn sweep(lite: &Lite) {
    let shared = &lite.shared;
    // After an outage, consumers get time to catch up, as in Java.
    let since = Timestamp::from_millis(lite.expiry.leads_since.load(Ordering::Relaxed));
    if shared.store.light_queue_count() == 0
        || shared.steady().since(since) < shared.settings.get().min_lite_ttl.get()
        || shared.role.check_tables_complete().is_err()
        || shared.role.require(Capability::LightQueues).is_err()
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
            sweep.idle.push((name.to_owned(), queue.bounds.next));
        }
    };
    let after_slice = |sweep: &mut Sweep| {
        for idle in std::mem::take(sweep).idle.chunks(DELETIONS_MAX) {
            delete(lite, idle);
        }
    };
    upkeep::walk(lite, (PREFIX, &mut Sweep::default()), visit, after_slice);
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

fn delete(lite: &Lite, idle: &[(String, i64)]) {
    let shared = &lite.shared;
    let cells_of = |queue: &str| light::split(queue).and_then(|(parent, _)| lite.cells_of(parent));
    let is_in_flight = |queue: &str| {
        let cells = cells_of(queue).unwrap_or_default();
        cells
            .iter()
            .any(|it| it.view(|group| group.is_in_flight(queue)))
    };
    let _deleting = lite.expiry.deleting.write();
    let idle = idle.iter().map(|(queue, end)| (queue.as_str(), *end));
    let idle: Vec<_> = idle.filter(|(queue, _)| !is_in_flight(queue)).collect();
    // A batch that is visible again can still be acknowledged.
    for (queue, _) in &idle {
        for cell in cells_of(queue).unwrap_or_default().iter() {
            lite.with(cell, |group, offsets| group.reset(queue, offsets));
        }
    }
    let mut deleted = Vec::new();
    let outcome = (shared.store).delete_light_queues(&idle, |queue| deleted.push(queue.to_owned()));
    if let Err(error) = outcome {
        tracing::warn!(%error, "cannot delete expired lite topics; will retry");
    }
    for queue in &deleted {
        shared.tables.offsets().light().remove_lite_topic(queue);
        // A send may have started it again while the old offsets were still there.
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
