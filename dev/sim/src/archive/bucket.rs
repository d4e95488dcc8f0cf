//! A bucket that is away, slow, loses answers and ignores conditions.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use bytes::Bytes;
use rmq_archive::{MemoryStorage, Storage, StorageError, StorageFault};

use rmq_testing::Chance;

pub(super) struct Conditions {
    pub(super) rng: Chance,
    pub(super) is_away: bool,
    /// Some requests fail, before or after they took effect.
    pub(super) is_flaky: bool,
    /// The tenure that wrote each key that was ever written.
    pub(super) authors: BTreeMap<String, usize>,
    pub(super) was_overwritten: bool,
}

/// One client's view of the bucket.
#[derive(Clone)]
pub(super) struct Bucket {
    pub(super) memory: Arc<MemoryStorage>,
    conditions: Arc<Mutex<Conditions>>,
    author: usize,
    /// While the bucket is flaky, a request or a response fails once in this many.
    odds: u64,
}

impl Bucket {
    pub(super) fn new(seed: u64) -> Self {
        let conditions = Conditions {
            rng: Chance::spread(seed),
            is_away: false,
            is_flaky: false,
            authors: BTreeMap::new(),
            was_overwritten: false,
        };
        Self {
            memory: Arc::default(),
            conditions: Arc::new(Mutex::new(conditions)),
            author: 0,
            odds: 12,
        }
    }

    pub(super) fn of(&self, author: usize) -> Self {
        Self {
            author,
            ..self.clone()
        }
    }

    /// For work that takes many requests in a row, and would otherwise never succeed.
    pub(super) fn steadier(&self) -> Self {
        Self {
            odds: 60,
            ..self.clone()
        }
    }

    pub(super) fn conditions(&self) -> MutexGuard<'_, Conditions> {
        self.conditions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    async fn request<T>(
        &self,
        effect: impl Future<Output = Result<T, StorageError>>,
    ) -> Result<T, StorageError> {
        self.travel().await?;
        let response = effect.await;
        self.travel().await?;
        response
    }

    async fn travel(&self) -> Result<(), StorageError> {
        pause().await;
        let mut conditions = self.conditions();
        if conditions.is_away || (conditions.is_flaky && conditions.rng.one_in(self.odds)) {
            return Err(StorageError {
                fault: StorageFault::Unreachable,
                message: "away".to_owned(),
            });
        }
        Ok(())
    }
}

/// Lets the world and the other tasks go on.
pub(super) async fn pause() {
    let mut has_paused = false;
    poll_fn(|_| {
        if std::mem::replace(&mut has_paused, true) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}

impl Storage for Bucket {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StorageError> {
        let write = async {
            let earlier = self
                .conditions()
                .authors
                .insert(key.to_owned(), self.author);
            self.conditions().was_overwritten |= earlier.is_some();
            self.memory.put(key, bytes).await
        };
        self.request(write).await
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>, StorageError> {
        self.request(self.memory.get(key)).await
    }

    async fn list(&self, folder: &str, limit: usize) -> Result<Vec<String>, StorageError> {
        self.request(self.memory.list(folder, limit)).await
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StorageError> {
        self.request(self.memory.folders(folder)).await
    }

    async fn delete(&self, key: &str) -> Result<(), StorageError> {
        self.request(self.memory.delete(key)).await
    }
}
