//! The files that remember a broker's id in its group, in Java's form:
//! `cluster#group#id`, and while the id is asked for `cluster#group#id#check code` in a file beside it.
//!
//! **Invariant:** an id is asked for only after it stands on the disk with its check code, so that an
//! answer that was lost is asked for again and never costs a second id.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use rmq_types::BrokerId;

use crate::{
    config::Identity,
    files::{LoadError, PersistError, read_json, write_json},
};

/// Why a text is no id of this broker.
#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("its content is not in the form cluster#group#id")]
    Form,
    #[error("this file and its store belong to group {0}")]
    Other(String),
}

fn beside(path: &Path) -> PathBuf {
    let mut name = OsString::from(path);
    name.push("-temp");
    PathBuf::from(name)
}

fn words<'t>(text: &'t [u8], identity: &Identity, count: usize) -> Result<Vec<&'t str>, Problem> {
    let text = std::str::from_utf8(text).map_err(|_| Problem::Form)?;
    let words: Vec<&str> = text.trim().splitn(count, '#').collect();
    let [cluster, group, ..] = *words.as_slice() else {
        return Err(Problem::Form);
    };
    if words.len() != count {
        return Err(Problem::Form);
    }
    if cluster != identity.cluster.as_str() || group != identity.name.as_str() {
        return Err(Problem::Other(format!("{group} in cluster {cluster}")));
    }
    Ok(words)
}

fn id_of(word: &str) -> Result<BrokerId, Problem> {
    let id = word.parse().map_err(|_| Problem::Form)?;
    Ok(BrokerId::new(id))
}

/// The id, if there is one.
pub(super) fn load(path: &Path, identity: &Identity) -> Result<Option<BrokerId>, LoadError> {
    read_json(path, |text| {
        let words = words(text, identity, 3)?;
        id_of(words.get(2).copied().unwrap_or_default())
    })
}

/// An id that was asked for, with its check code.
pub(super) fn load_asked(
    path: &Path,
    identity: &Identity,
) -> Result<Option<(BrokerId, String)>, LoadError> {
    read_json(&beside(path), |text| {
        let words = words(text, identity, 4)?;
        let id = id_of(words.get(2).copied().unwrap_or_default())?;
        let code = words.get(3).copied().unwrap_or_default();
        Ok::<_, Problem>((id, code.to_owned()))
    })
}

/// Writes an id down that will be asked for.
pub(super) fn store_asked(
    path: &Path,
    identity: &Identity,
    id: BrokerId,
    code: &str,
) -> Result<(), PersistError> {
    let text = format!("{}#{}#{id}#{code}", identity.cluster, identity.name);
    write_json(&beside(path), text.as_bytes())
}

/// The id is this broker's.
pub(super) fn store(path: &Path, identity: &Identity, id: BrokerId) -> Result<(), PersistError> {
    let text = format!("{}#{}#{id}", identity.cluster, identity.name);
    write_json(path, text.as_bytes())?;
    forget_asked(path)
}

/// The id that was asked for is somebody else's.
pub(super) fn forget_asked(path: &Path) -> Result<(), PersistError> {
    remove(&beside(path))
}

/// The controllers know nothing of the id any more.
pub(super) fn forget(path: &Path) -> Result<(), PersistError> {
    remove(path)
}

/// Removes a file and the copy that stands in for it.
fn remove(path: &Path) -> Result<(), PersistError> {
    for file in [path.to_owned(), rmq_files::backup_of(path)] {
        rmq_files::remove_if_present(&file)
            .map_err(|source| PersistError { path: file, source })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_types::{BrokerName, ClusterName};

    fn identity(name: &str) -> Identity {
        Identity {
            cluster: ClusterName::parse("c").unwrap(),
            name: BrokerName::parse(name).unwrap(),
            address: ([127, 0, 0, 1], 1).into(),
            host: None,
            ha_address: ([127, 0, 0, 1], 2).into(),
        }
    }

    #[test]
    fn an_id_is_remembered_and_so_is_one_that_was_only_asked_for() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("brokerIdentity");
        let (me, id) = (identity("b"), BrokerId::new(3));
        assert_eq!(load(&path, &me).unwrap(), None);
        store_asked(&path, &me, id, "127.0.0.1:1;5").unwrap();
        let asked = load_asked(&path, &me).unwrap();
        assert_eq!(asked, Some((id, "127.0.0.1:1;5".to_owned())));
        store(&path, &me, id).unwrap();
        assert_eq!(load_asked(&path, &me).unwrap(), None);
        assert_eq!(load(&path, &me).unwrap(), Some(id));
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "c#b#3");
        forget(&path).unwrap();
        assert_eq!(load(&path, &me).unwrap(), None);
    }

    #[test]
    fn a_folder_of_another_group_is_refused_by_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("brokerIdentity");
        store(&path, &identity("b"), BrokerId::new(1)).unwrap();
        let error = load(&path, &identity("other")).unwrap_err().to_string();
        assert!(error.contains("group b in cluster c"), "{error}");
    }
}
