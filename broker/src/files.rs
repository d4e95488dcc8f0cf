//! The broker's tables and other small files, written and read through `rmq-files`.

use std::{
    io,
    path::{Path, PathBuf},
};

pub(crate) use rmq_files::{Checksum, LoadError, sync_folder};

/// Why a table could not be written. The change was not taken.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {path}: {source}")]
pub struct PersistError {
    /// The file.
    pub path: PathBuf,
    /// Why.
    pub source: io::Error,
}

/// Replaces `path` and its backup. A crash leaves the old content or the new one.
pub(crate) fn write(path: &Path, content: &[u8], checksum: Checksum) -> Result<(), PersistError> {
    rmq_files::save(path, content, checksum).map_err(|source| PersistError {
        path: path.to_owned(),
        source,
    })
}

/// The same for text, which gets a checksum if it is a JSON object.
pub(crate) fn write_json(path: &Path, text: &[u8]) -> Result<(), PersistError> {
    write(path, text, Checksum::Json)
}

/// Reads `path`, or its backup when it is missing or damaged. `None`: neither exists.
pub(crate) fn read_json<T, E: std::fmt::Display>(
    path: &Path,
    parse: impl Fn(&[u8]) -> Result<T, E>,
) -> Result<Option<T>, LoadError> {
    rmq_files::load(path, Checksum::Json, parse)
}
