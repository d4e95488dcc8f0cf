//! An archive's [`Storage`] in S3 and compatible stores, GCS, Azure Blob or a local folder.
//!
//! Layer 2: a thin shell around `object_store`. Requests need a Tokio runtime with I/O and time.
//!
//! **Invariant:** no credential reaches an error or a log.
#![warn(missing_docs)]

mod client;
mod environment;
mod failure;
mod location;
mod transport;

use std::{
    ops::Range,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::{
    ObjectMeta, ObjectStoreExt as _, PutPayload, list::PaginatedListOptions, path::Path,
};
use rmq_archive::{Storage, StorageError, StorageFault};

use client::{Client, Credentials};
use failure::Failures;

pub use client::{BucketSettings, CREDENTIAL_NAMES};
pub use location::{Location, Scheme};

/// No object that an archive writes is larger.
const OBJECT_BYTES_MAX: u64 = 2 * rmq_archive::OBJECT_LOG_BYTES_MAX as u64;
/// The most keys that S3 lists at once.
const PAGE_KEYS: usize = 1000;

/// A connection to a store. Clones share it.
#[derive(Clone)]
pub struct Bucket {
    client: Client,
    /// Writes instead of `client`, once the store has asked for checksums.
    with_checksums: Arc<OnceLock<Client>>,
    opened_with: Arc<(BucketSettings, Credentials)>,
    location: Location,
    failures: Arc<Failures>,
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Bucket({})", self.location)
    }
}

impl Bucket {
    /// Reads the credentials and certificates, and makes no request. Open it again to use rotated credentials.
    pub fn open(settings: &BucketSettings) -> Result<Self, StorageError> {
        let location = Location::parse(&settings.url).map_err(failure::bad_settings)?;
        let credentials = client::credentials(settings.credentials_folder.as_deref())?;
        let failures = Arc::new(Failures::new(&location, &credentials));

        Ok(Self {
            client: client::connect(&location, settings, &credentials, false)?,
            with_checksums: Arc::default(),
            opened_with: Arc::new((settings.clone(), credentials)),
            location,
            failures,
        })
    }

    /// Asks for no more than `limit` keys: with versioning, the deleted ones behind them make a listing slow.
    async fn first_objects(
        &self,
        folder: &Path,
        limit: usize,
    ) -> object_store::Result<Vec<ObjectMeta>> {
        let Some(pages) = &self.client.pages else {
            // A file system lists in no order.
            return self.client.objects.list(Some(folder)).try_collect().await;
        };
        let (prefix, mut found, mut page_token) = (format!("{folder}/"), Vec::new(), None);
        while found.len() < limit {
            let options = PaginatedListOptions {
                max_keys: Some(PAGE_KEYS.min(limit - found.len())),
                page_token,
                ..PaginatedListOptions::default()
            };
            let page = pages.list_paginated(Some(&prefix), options).await?;
            found.extend(page.result.objects);
            page_token = page.page_token.filter(|it| !it.is_empty());
            if page_token.is_none() {
                break;
            }
        }
        Ok(found)
    }

    fn path(&self, key: &str) -> Result<Path, StorageError> {
        let whole = format!("{}/{key}", self.location.prefix);
        Path::parse(whole.trim_matches('/')).map_err(|error| StorageError {
            fault: StorageFault::Refused,
            message: format!("{key:?} is not a valid key in {}: {error}", self.location),
        })
    }
}

impl Storage for Bucket {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StorageError> {
        let (path, pieces) = (self.path(key)?, bytes.chunks(transport::PIECE_BYTES));
        let payload: PutPayload = pieces.map(|it| bytes.slice_ref(it)).collect();
        let client = self.with_checksums.get().unwrap_or(&self.client);
        let mut written = client.objects.put(&path, payload.clone()).await;
        if written
            .as_ref()
            .is_err_and(|it| it.to_string().contains(failure::LOCKED))
        {
            let (settings, credentials) = &*self.opened_with;
            let client = client::connect(&self.location, settings, credentials, true)?;
            let client = self.with_checksums.get_or_init(|| client);
            written = client.objects.put(&path, payload).await;
        }
        written
            .map(drop)
            .map_err(|error| self.failures.of("write to", &error))
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>, StorageError> {
        let failed = |error| self.failures.of("read from", &error);
        match self.client.objects.get(&self.path(key)?).await {
            // Not read at all: to its reader it is an object that fails its checksum.
            Ok(found) if found.meta.size > OBJECT_BYTES_MAX => Ok(Some(Bytes::new())),
            Ok(found) => found.bytes().await.map(Some).map_err(failed),
            Err(error) if failure::is_missing_object(&error) => Ok(None),
            Err(error) => Err(failed(error)),
        }
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>, StorageError> {
        let (path, Range { start, end }) = (self.path(key)?, range.clone());
        let is_empty = range.is_empty();
        let failure = match self.client.objects.get_range(&path, range).await {
            Ok(bytes) => return Ok(Some(bytes)),
            Err(error) if failure::is_missing_object(&error) => return Ok(None),
            Err(error) => self.failures.of("read from", &error),
        };
        // Stores refuse a range that has no byte in the object, and OSS ignores one that ends beyond it. That is a
        // truncated object, which no retry mends.
        if (is_empty || failure.fault == StorageFault::Refused)
            && let Ok(found) = self.client.objects.head(&path).await
            && (is_empty || found.size < end)
        {
            if is_empty || found.size <= start {
                return Ok(Some(Bytes::new()));
            }
            let whole = self.get(key).await?;
            return Ok(whole.map(|it| it.slice(it.len().min(start as usize)..)));
        }
        Err(failure)
    }

    async fn list(&self, folder: &str, limit: usize) -> Result<Vec<String>, StorageError> {
        let found = self.sizes(folder, limit).await?;
        Ok(found.into_iter().map(|(name, _)| name).collect())
    }

    async fn sizes(&self, folder: &str, limit: usize) -> Result<Vec<(String, u64)>, StorageError> {
        let found = self.first_objects(&self.path(folder)?, limit).await;
        let found = found.map_err(|error| self.failures.of("list", &error))?;
        let named = |it: &ObjectMeta| Some((it.location.filename()?.to_owned(), it.size));
        let mut sizes: Vec<_> = found.iter().filter_map(named).collect();
        sizes.sort();
        sizes.truncate(limit);
        Ok(sizes)
    }

    async fn folders(&self, folder: &str) -> Result<Vec<String>, StorageError> {
        let listed = self
            .client
            .objects
            .list_with_delimiter(Some(&self.path(folder)?))
            .await;
        let listed = listed.map_err(|error| self.failures.of("list", &error))?;
        Ok(sorted_names(&listed.common_prefixes))
    }

    async fn delete(&self, key: &str) -> Result<(), StorageError> {
        match self.client.objects.delete(&self.path(key)?).await {
            Err(error) if !failure::is_missing_object(&error) => {
                Err(self.failures.of("delete from", &error))
            }
            _ => Ok(()),
        }
    }
}

fn sorted_names(paths: &[Path]) -> Vec<String> {
    let mut names: Vec<_> = paths
        .iter()
        .filter_map(Path::filename)
        .map(str::to_owned)
        .collect();
    names.sort();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn s3(folder: &std::path::Path) -> BucketSettings {
        BucketSettings {
            url: "s3://backups/mq".into(),
            endpoint: "http://127.0.0.1:1".into(),
            credentials_folder: Some(folder.to_owned()),
            ..BucketSettings::default()
        }
    }

    #[tokio::test]
    async fn a_folder_stores_lists_and_deletes_like_a_bucket() {
        let folder = tempfile::tempdir().unwrap();
        let url = format!("file://{}/not yet", folder.path().display());
        let bucket = Bucket::open(&BucketSettings {
            url,
            ..BucketSettings::default()
        })
        .unwrap();
        assert!(bucket.folders("").await.unwrap().is_empty());
        for key in ["b/3", "b/1", "b/2", "a/1"] {
            bucket.put(key, key.into()).await.unwrap();
        }
        assert_eq!(bucket.folders("").await.unwrap(), ["a", "b"]);
        assert_eq!(bucket.list("b", 2).await.unwrap(), ["1", "2"]);
        assert_eq!(bucket.get("b/2").await.unwrap().unwrap(), "b/2");
        for (range, part) in [(1..2, "/"), (1..9, "/2"), (3..9, ""), (1..1, "")] {
            assert_eq!(bucket.get_range("b/2", range).await.unwrap().unwrap(), part);
        }
        assert_eq!(bucket.get_range("b/4", 0..1).await.unwrap(), None);
        for _ in 0..2 {
            bucket.delete("b/2").await.unwrap();
        }
        assert_eq!(bucket.get("b/2").await.unwrap(), None);
        assert!(bucket.get("../outside").await.is_err());
    }

    #[test]
    fn credentials_as_editors_save_them_are_read_and_a_missing_one_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        write("AWS_ACCESS_KEY_ID", "\u{feff}key\r\n");
        let error = Bucket::open(&s3(folder.path())).unwrap_err();
        assert!(
            error.message.contains("lack AWS_SECRET_ACCESS_KEY"),
            "{error}"
        );
        write("AWS_SECRET_ACCESS_KEY", "hunter2\n");
        let read = client::credentials(Some(folder.path())).unwrap();
        assert_eq!([&read[0].1, &read[1].1], ["key", "hunter2"]);
        assert!(Bucket::open(&s3(folder.path())).is_ok());
    }

    #[test]
    fn a_setting_that_the_store_would_ignore_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let base = || s3(folder.path());
        for (settings, words) in [
            (
                BucketSettings {
                    url: "gs://b".into(),
                    encryption: "AES256".into(),
                    ..base()
                },
                "only for an s3://",
            ),
            (
                BucketSettings {
                    endpoint: "minio:9000".into(),
                    ..base()
                },
                "https://HOST:PORT",
            ),
            (
                BucketSettings {
                    kms_key_id: "key".into(),
                    ..base()
                },
                "needs the encryption",
            ),
        ] {
            let error = Bucket::open(&settings).unwrap_err();
            assert!(error.message.contains(words), "{error}");
        }
    }
}
