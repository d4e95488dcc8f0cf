//! The bucket, with each request counted and timed.
//!
//! **Invariant:** a request that hangs shows in the status long before the client gives it up.

use std::ops::Range;

use bytes::Bytes;
use rmq_archive::{Storage, StorageError};
use rmq_bucket::Bucket;

use super::Archive;

#[derive(Clone, Copy)]
pub(super) struct Watched<'a> {
    pub(super) archive: &'a Archive,
    pub(super) bucket: &'a Bucket,
    /// Deletions are only pretended, to learn whether a sweep has work.
    pub(super) is_dry_run: bool,
}

impl Watched<'_> {
    async fn watch<T>(&self, operation: &'static str, request: impl Future<Output = T>) -> T {
        let reports = &self.archive.reports;
        reports.begin_request(operation, self.archive.shared.now().millis());
        let outcome = request.await;
        reports.end_request();
        outcome
    }
}

impl Storage for Watched<'_> {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StorageError> {
        let size = bytes.len() as u64;
        self.watch("put", self.bucket.put(key, bytes)).await?;
        self.archive.reports.count_upload(size);
        Ok(())
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>, StorageError> {
        self.watch("get", self.bucket.get(key)).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>, StorageError> {
        self.watch("get", self.bucket.get_range(key, range)).await
    }

    async fn list(&self, folder: &str, limit: usize) -> Result<Vec<String>, StorageError> {
        self.watch("list", self.bucket.list(folder, limit)).await
    }

    async fn sizes(&self, folder: &str, limit: usize) -> Result<Vec<(String, u64)>, StorageError> {
        self.watch("list", self.bucket.sizes(folder, limit)).await
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StorageError> {
        self.watch("list", self.bucket.folders(folder)).await
    }

    async fn delete(&self, key: &str) -> Result<(), StorageError> {
        if self.is_dry_run {
            return Ok(());
        }
        let outcome = self.watch("delete", self.bucket.delete(key)).await;
        let shared = &self.archive.shared;
        // The writer goes on when an old head cannot be deleted, and the first expiry may be a week away.
        if key.starts_with(&shared.settings.get().archive_place().heads()) {
            let (reports, now) = (&self.archive.reports, shared.now().millis());
            reports.note_head_deletion(outcome.clone().err(), now);
        }
        outcome
    }
}
