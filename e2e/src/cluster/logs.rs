//! The logs that servers leave in a test's folder, and the search for panics in them.
//!
//! **Invariant:** no folder with a server's data is read, since a running server deletes files there.

use anyhow::Context as _;
use std::fs;
use std::path::{Path, PathBuf};

const DATA_FOLDERS: [&str; 2] = ["store", "data"];
/// `up` gives the second ending to a log that has grown too long.
const ENDINGS: [&str; 2] = [".log", ".log.1"];

/// Every log below `folder`.
pub(crate) fn below(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let entries = fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()));
    for entry in entries? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        if ENDINGS.iter().any(|ending| name.ends_with(ending)) {
            found.push(path);
        } else if path.is_dir() && !DATA_FOLDERS.contains(&name.as_str()) {
            found.extend(below(&path)?);
        }
    }
    found.sort();
    Ok(found)
}

/// The first line with these words in a log below `folder`, after the path of that log.
pub(crate) fn find(folder: &Path, words: &str) -> anyhow::Result<Option<String>> {
    for log in below(folder)? {
        let bytes = fs::read(&log).with_context(|| format!("cannot read {}", log.display()))?;
        let text = String::from_utf8_lossy(&bytes);
        if let Some(line) = text.lines().find(|line| line.contains(words)) {
            return Ok(Some(format!("{}: {line}", log.display())));
        }
    }
    Ok(None)
}

/// `up` restarts a process that panicked, so nothing else would show it.
pub(crate) fn refuse_panics(folder: &Path) -> anyhow::Result<()> {
    match find(folder, "panicked at")? {
        Some(line) => anyhow::bail!("{line}"),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(file: &str) -> anyhow::Result<()> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, b"\xff\nthread 'a' panicked at b.rs\n").unwrap();
        refuse_panics(folder.path())
    }

    #[test]
    fn a_panic_is_found_in_a_current_and_in_a_rotated_log_but_not_in_stored_data() {
        for log in ["mq-0-0/log/broker.log", "mq-0-0/log/broker.log.1"] {
            let error = verdict(log).unwrap_err().to_string();
            assert!(error.contains(&format!("{log}: thread 'a'")), "{error}");
        }
        verdict("mq-0-0/data/a.log").unwrap();
    }
}
