//! What one reconcile of a cluster leaves for the next.
//!
//! **Invariant:** losing it costs only time or requests.

use parking_lot::Mutex;
use rmq_admin::{MetadataHashes, TopicReaders};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Most addresses whose refusal is remembered.
const REFUSALS_MAX: usize = 4096;

/// When a Service was first refused its old address. Forgetting that costs another wait for it.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<HashMap<(String, IpAddr), Instant>>);

impl Refusals {
    /// Notes one; how long ago the first was.
    pub(crate) fn note(&self, service: &str, address: IpAddr) -> Duration {
        let mut all = self.0.lock();
        if all.len() >= REFUSALS_MAX {
            all.clear();
        }
        let first = all.entry((service.to_owned(), address));
        first.or_insert_with(Instant::now).elapsed()
    }

    pub(crate) fn forget(&self, service: &str, address: IpAddr) {
        let mut all = self.0.lock();
        all.remove(&(service.to_owned(), address));
    }
}

/// Hashes of the names of topics and consumer groups, for each group that responds.
pub(crate) type Names = BTreeMap<i32, BTreeSet<u64>>;

/// The last answers, by cluster. After a restart, a drain waits until it has heard from every group.
#[derive(Default)]
pub(crate) struct LastReaders(pub(crate) Mutex<HashMap<String, Remembered>>);

impl LastReaders {
    pub(crate) fn forget(&self, cluster: &str) {
        self.0.lock().remove(cluster);
    }
}

#[derive(Clone, Default)]
pub(crate) struct Remembered {
    /// The names when the groups were last asked.
    pub(crate) names: Arc<Names>,
    /// Each group's last answer, with the names at that time.
    pub(crate) answers: BTreeMap<i32, (Arc<Names>, Arc<TopicReaders>)>,
}

/// What was last read of one cluster, by group.
pub(crate) type Hashes = BTreeMap<i32, MetadataHashes>;
