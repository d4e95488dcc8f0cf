//! Noticing that the files with which the bucket is reached have changed.
//!
//! **Invariant:** keeps only a hash of their contents.

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    path::PathBuf,
    time::{Duration, Instant},
};

use rmq_bucket::{BucketSettings, CREDENTIAL_NAMES};

const READ_EVERY: Duration = Duration::from_secs(2);

pub(super) struct Rotation {
    files: Vec<PathBuf>,
    hash: u64,
    read_at: Instant,
}

impl Rotation {
    /// Must be called before the bucket is opened.
    pub(super) fn watch(settings: &BucketSettings) -> Self {
        let folder = settings.credentials_folder.iter();
        let credentials = folder.flat_map(|it| CREDENTIAL_NAMES.map(|name| it.join(name)));
        let files: Vec<_> = credentials.chain(settings.ca_file.clone()).collect();
        Self {
            hash: hash_of(&files),
            files,
            read_at: Instant::now(),
        }
    }

    /// True once for each change.
    pub(super) fn has_happened(&mut self) -> bool {
        if self.read_at.elapsed() < READ_EVERY {
            return false;
        }
        self.read_at = Instant::now();
        let hash = hash_of(&self.files);
        std::mem::replace(&mut self.hash, hash) != hash
    }
}

fn hash_of(files: &[PathBuf]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for file in files {
        std::fs::read(file).ok().hash(&mut hasher);
    }
    hasher.finish()
}
