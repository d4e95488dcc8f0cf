//! The requests that an archive needs from an object store.

use std::ops::Range;

use bytes::Bytes;
use futures::future::join_all;

/// Deletions that are under way together. Uploads wait for a batch of several hundred.
const DELETIONS_MAX: usize = 16;

/// An object store. Keys are relative to the archive's URL, with `/` between folders.
pub trait Storage: Send + Sync {
    /// Writes a whole object. After an error it may exist or not.
    fn put(&self, key: &str, bytes: Bytes)
    -> impl Future<Output = Result<(), StorageError>> + Send;

    /// Reads a whole object; `None` if there is none.
    fn get(&self, key: &str) -> impl Future<Output = Result<Option<Bytes>, StorageError>> + Send;

    /// Reads the part of `range` that an object has; `None` if there is no object. A store that can read a range
    /// replaces this default, which reads the whole object.
    fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
    ) -> impl Future<Output = Result<Option<Bytes>, StorageError>> + Send {
        async move { Ok(self.get(key).await?.map(|bytes| clip(&bytes, &range))) }
    }

    /// The first `limit` names of the objects in a folder that has no subfolders, in ascending order.
    fn list(
        &self,
        folder: &str,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<String>, StorageError>> + Send;

    /// Like [`Self::list`], with the size of each object. A store whose listings have sizes replaces this default,
    /// which reads every object.
    fn sizes(
        &self,
        folder: &str,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<(String, u64)>, StorageError>> + Send {
        async move {
            let mut found = Vec::new();
            for name in self.list(folder, limit).await? {
                let object = self.get(&format!("{folder}/{name}")).await?;
                found.extend(object.map(|it| (name, it.len() as u64)));
            }
            Ok(found)
        }
    }

    /// The names of a folder's subfolders, in ascending order. The empty string names the root.
    fn folders(
        &self,
        folder: &str,
    ) -> impl Future<Output = Result<Vec<String>, StorageError>> + Send;

    /// Deletes an object, which need not exist.
    fn delete(&self, key: &str) -> impl Future<Output = Result<(), StorageError>> + Send;
}

/// Deletes objects in no particular order. After an error, some of them remain.
pub(crate) async fn delete_all(
    storage: &impl Storage,
    keys: &[String],
) -> Result<(), StorageError> {
    for keys in keys.chunks(DELETIONS_MAX) {
        let outcomes = join_all(keys.iter().map(|key| storage.delete(key))).await;
        outcomes.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(())
}

/// The part of `range` that `bytes` have.
pub(crate) fn clip(bytes: &Bytes, range: &Range<u64>) -> Bytes {
    let end = range.end.min(bytes.len() as u64);
    bytes.slice(range.start.min(end) as usize..end as usize)
}

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct StorageError {
    /// The kind of failure.
    pub fault: StorageFault,
    /// What failed and what to do. Holds no credential.
    pub message: String,
}

/// The failures that need different remedies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageFault {
    /// The settings cannot work, whatever the store does.
    BadSettings,
    /// The store does not accept the credentials, or there are none.
    BadCredentials,
    /// The bucket or container does not exist.
    BucketMissing,
    /// The credentials lack a permission.
    AccessDenied,
    /// The store does not respond, or fails for now.
    Unreachable,
    /// The store refuses the request for another reason, such as a quota.
    Refused,
}

impl StorageFault {
    /// One word for a condition or a metric's label.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::BadSettings => "BadSettings",
            Self::BadCredentials => "BadCredentials",
            Self::BucketMissing => "BucketMissing",
            Self::AccessDenied => "AccessDenied",
            Self::Unreachable => "Unreachable",
            Self::Refused => "Refused",
        }
    }
}
