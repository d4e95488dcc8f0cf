//! Trying each kind of request on a small object, so that a wrong endpoint or permission is named at once.
//!
//! **Invariant:** the object always has the same key and bytes, so failures leave only one behind.

use crate::{Place, Storage, StorageError, StorageFault};

const NAME: &str = "round-trip";
const TEXT: &str = "A broker tests its access with this object. It may be deleted.\n";

/// The round trip of one group.
#[derive(Debug)]
pub struct RoundTrip {
    folder: String,
    key: String,
}

impl RoundTrip {
    /// Writes the object and lists it. If that fails, nothing may be uploaded: it could reach another bucket.
    pub async fn begin(storage: &impl Storage, place: &Place) -> Result<Self, StorageError> {
        let folder = format!("{}/probe", place.folder());
        let key = format!("{folder}/{NAME}");
        storage.put(&key, TEXT.into()).await?;
        if storage.list(&folder, 8).await?.iter().all(|it| it != NAME) {
            return Err(not_listed(&key));
        }
        Ok(Self { folder, key })
    }

    /// Reads a range of the object and deletes it. A backup is still worth writing if that fails.
    pub async fn end(self, storage: &impl Storage) -> Result<(), StorageError> {
        let part = storage.get_range(&self.key, 2..8).await?;
        if part.is_none_or(|it| it != TEXT[2..8]) {
            return Err(StorageError {
                fault: StorageFault::Refused,
                message: format!(
                    "the store does not return the bytes that were written to {}; check the endpoint, and any \
                     proxy or cache in front of it",
                    self.folder
                ),
            });
        }
        storage.delete(&self.key).await
    }
}

pub(crate) fn not_listed(key: &str) -> StorageError {
    StorageError {
        fault: StorageFault::BadSettings,
        message: format!(
            "{key} was written, but the store does not list it; check that the endpoint names the bucket if \
             virtualHosted is set, and only then, and that nothing else deletes there"
        ),
    }
}
