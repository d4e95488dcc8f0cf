//! The KV file: `{"configTable":{namespace:{key:value}}}`, replaced whole on each change.
//!
//! **Invariant:** a start never begins empty while a file or its backup is there that cannot be read.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use rmq_files::Checksum;
use rmq_protocol::body::KvConfigFile;

use super::KvTable;

/// Longest file that is parsed.
const FILE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Why the file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The system refuses it.
    #[error("cannot read the KV configuration {path}: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// Neither the file nor its backup holds a table.
    #[error("the KV configuration {path} is corrupt and has no usable backup: {problem}")]
    Broken {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
}

/// A file that could not be written; what was there before still is.
#[derive(Debug, thiserror::Error)]
#[error("cannot write the KV configuration {path}: {source}")]
pub struct SaveError {
    path: PathBuf,
    source: io::Error,
}

pub(super) fn load(path: &Path) -> Result<KvTable, LoadError> {
    match rmq_files::load(path, Checksum::Json, parse) {
        Ok(table) => Ok(table.unwrap_or_default()),
        Err(rmq_files::LoadError::Io { path, source }) => Err(LoadError::Io { path, source }),
        Err(rmq_files::LoadError::Corrupt { path, problem }) => {
            Err(LoadError::Broken { path, problem })
        }
    }
}

fn parse(text: &[u8]) -> Result<KvTable, String> {
    if text.len() > FILE_BYTES_MAX {
        return Err(format!("the file is too large: {} bytes", text.len()));
    }
    // serde would also take a list for a table.
    if !text.trim_ascii_start().starts_with(b"{") {
        return Err("the file does not contain a JSON object".to_owned());
    }
    let file = KvConfigFile::from_json(text).map_err(|error| error.to_string())?;
    Ok(KvTable::from_file(file))
}

pub(super) fn save(path: &Path, table: &KvTable) -> Result<(), SaveError> {
    let text = table.as_file().to_json_pretty();
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| rmq_files::save(path, &text, Checksum::Json))
        .map_err(|source| SaveError {
            path: path.to_owned(),
            source,
        })
}
