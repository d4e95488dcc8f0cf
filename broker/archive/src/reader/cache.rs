//! Decoded indexes, by the object and the position that they come from.
//!
//! **Invariant:** it holds no more than its size. Objects never change, so nothing in it is ever stale.

use std::{
    any::Any,
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

type Key = (String, u64);

/// The indexes that were used last. Readers of successive catalogues share one.
#[derive(Debug)]
pub struct IndexCache {
    bytes_max: usize,
    entries: Mutex<Entries>,
}

#[derive(Debug, Default)]
struct Entries {
    by_key: BTreeMap<Key, Cached>,
    by_use: BTreeMap<u64, Key>,
    uses: u64,
    bytes: usize,
}

#[derive(Debug)]
struct Cached {
    value: Arc<dyn Any + Send + Sync>,
    bytes: usize,
    used: u64,
}

impl IndexCache {
    /// Takes about this much memory when it is full.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            entries: Mutex::default(),
        }
    }

    /// About how much memory it takes now.
    pub fn bytes(&self) -> usize {
        self.entries().bytes
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get<T: Send + Sync + 'static>(&self, key: &str, at: u64) -> Option<Arc<T>> {
        let (mut entries, key) = (self.entries(), (key.to_owned(), at));
        let cached = entries.remove(&key)?;
        let value = cached.value.clone();
        entries.insert(key, cached.value, cached.bytes);
        value.downcast().ok()
    }

    pub(crate) fn put<T: Send + Sync + 'static>(
        &self,
        key: &str,
        at: u64,
        value: Arc<T>,
        weight: usize,
    ) {
        let bytes = weight + 2 * key.len() + 128;
        if bytes > self.bytes_max {
            return;
        }
        let (mut entries, key) = (self.entries(), (key.to_owned(), at));
        entries.remove(&key);
        entries.insert(key, value, bytes);
        while entries.bytes > self.bytes_max
            && let Some((_, oldest)) = entries.by_use.pop_first()
        {
            entries.remove(&oldest);
        }
    }
}

impl Entries {
    fn insert(&mut self, key: Key, value: Arc<dyn Any + Send + Sync>, bytes: usize) {
        self.uses += 1;
        self.bytes += bytes;
        let used = self.uses;
        self.by_use.insert(used, key.clone());
        self.by_key.insert(key, Cached { value, bytes, used });
    }

    fn remove(&mut self, key: &Key) -> Option<Cached> {
        let cached = self.by_key.remove(key)?;
        self.by_use.remove(&cached.used);
        self.bytes -= cached.bytes;
        Some(cached)
    }
}
