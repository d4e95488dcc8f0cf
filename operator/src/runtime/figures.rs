//! When the figures in a status that move with traffic may change again.
//!
//! **Invariant:** those of one object change at most once in [`APART`]. A status that is written comes back
//! through the watch and brings a look: if that one wrote new figures, there would be no end to it.

use super::context::key;
use kube::Resource;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// Least time between two changes.
pub(crate) const APART: Duration = Duration::from_secs(5);

/// When they changed, of the objects for which that is less than [`APART`] ago.
#[derive(Debug, Default)]
pub(crate) struct Figures(Mutex<HashMap<String, Instant>>);

impl Figures {
    /// Whether those of `object` may change now; if so, that is taken as done.
    pub(crate) fn are_due<K: Resource<DynamicType = ()>>(&self, object: &K) -> bool {
        let (name, now) = (format!("{}/{}", K::kind(&()), key(object)), Instant::now());
        let mut changed = self.0.lock();
        changed.retain(|_, at| now.duration_since(*at) < APART);
        let due = !changed.contains_key(&name);
        changed.entry(name).or_insert(now);
        due
    }
}
