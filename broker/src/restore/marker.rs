//! `restore.json`: how far the restore of a store folder is.
//!
//! **Invariant:** a marker that cannot be read keeps the broker from starting, because the log beside it may be
//! incomplete.

use std::{collections::BTreeMap, ops::Range, path::Path};

use rmq_archive::Origin;
use rmq_protocol::body::RestoreStatus;
use serde::{Deserialize, Serialize};

use super::{RestoreError, filling::Filling};
use crate::{
    config::{RestoreMode, Settings},
    files::{LoadError, read_json, write_json},
};

pub(super) const FILE: &str = "restore.json";
const ORIGIN_FILE: &str = "restoreOrigin.json";
const MISSED_FILE: &str = "restoreMissed.json";

/// The content of the file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Marker {
    /// The folder is not a store yet.
    Filling(Box<Filling>),
    /// The restore has ended, or this folder needed none. It is never repeated here.
    Complete(Box<RestoreStatus>),
}

impl Marker {
    pub(super) fn load(root: &Path) -> Result<Option<Self>, RestoreError> {
        let parse = |text: &[u8]| serde_json::from_slice(text);
        read_json(&root.join(FILE), parse).map_err(|error| match error {
            LoadError::Io { path, source } => RestoreError::io("read", &path)(source),
            LoadError::Corrupt { path, problem } => RestoreError::Setting(format!(
                "{} is corrupt ({problem}) and so is its .bak file. If the restore of this folder \
                 had completed, remove both files and restoreUrl; otherwise empty the folder",
                path.display()
            )),
        })
    }

    pub(super) fn save(&self, root: &Path) -> Result<(), RestoreError> {
        save(&root.join(FILE), self)
    }
}

fn save(path: &Path, content: &impl Serialize) -> Result<(), RestoreError> {
    let text = serde_json::to_vec(content).map_err(std::io::Error::other);
    let saved = text.and_then(|text| write_json(path, &text).map_err(|error| error.source));
    saved.map_err(RestoreError::io("write", path))
}

pub(super) fn save_origin(
    root: &Path,
    origin: &Origin,
    missed: &Range<i64>,
) -> Result<(), RestoreError> {
    let by_cluster = BTreeMap::from([(&origin.place.cluster, missed)]);
    save(&root.join(MISSED_FILE), &by_cluster)?;
    save(&root.join(ORIGIN_FILE), origin)
}

/// From the restored snapshot to the restored moment of the cluster: the group may have been away then. Reads a file.
pub(crate) fn missed_times(settings: &Settings) -> Range<i64> {
    let path = Path::new(&settings.store_path_root_dir).join(MISSED_FILE);
    let all = read_json(&path, |text| serde_json::from_slice(text));
    let mut all: BTreeMap<String, Range<i64>> = all.ok().flatten().unwrap_or_default();
    all.remove(&settings.broker_cluster_name).unwrap_or(0..0)
}

/// Where the messages are that precede the log which was restored into this broker's folder. Reads a file.
pub(crate) fn origin(settings: &Settings) -> Result<Option<Origin>, LoadError> {
    let path = Path::new(&settings.store_path_root_dir).join(ORIGIN_FILE);
    read_json(&path, |text| serde_json::from_slice(text))
}

/// The incarnation from which this broker's folder was restored. A member that copied its log from another has
/// none. Reads a file.
pub fn restored_from(settings: &Settings) -> Option<String> {
    match Marker::load(Path::new(&settings.store_path_root_dir)) {
        Ok(Some(Marker::Complete(status))) => Some(status.incarnation).filter(|it| !it.is_empty()),
        _ => None,
    }
}

/// Whether this broker's restore was meant to replace its source, unlike a drill. Reads a file.
pub(crate) fn took_over(settings: &Settings) -> bool {
    let marker = Marker::load(Path::new(&settings.store_path_root_dir));
    settings.restore_mode == RestoreMode::ForcePromote
        || matches!(marker, Ok(Some(Marker::Complete(status))) if status.is_sealed)
}
