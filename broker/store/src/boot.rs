//! Whether acknowledged messages may be missing (ours): the computer went down while a store wrote
//! without waiting for its disk, a start found the log shorter than it was, or a replica made a cut that may
//! have taken some.
//!
//! One line of text: the computer's boot id, `sync` or `async`, `whole` or `lacking`.
//! **Invariant:** once `lacking`, the file says so through any number of starts, until somebody who
//! knows (a replica that has caught up with its master) says that nothing is missing any more.

use std::{fs, io, os::unix::fs::FileExt, path::Path};

use crate::{folder, options::FlushMode, platform, storage::is_full};

const NAME: &str = "boot";

/// How the last owner of a folder ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastRun {
    /// The host went down under it, or may have.
    pub(crate) rebooted: bool,
    /// That happened under async flush.
    pub(crate) lost_unflushed: bool,
}

/// Reads it, before [`note`] replaces the file. `crashed` as there.
pub(crate) fn last_run(root: &Path, crashed: bool) -> LastRun {
    let before = fs::read_to_string(root.join(NAME)).unwrap_or_default();
    let now = platform::boot_id();
    last_run_of(&before, &now, crashed)
}

fn last_run_of(before: &str, boot: &str, crashed: bool) -> LastRun {
    let mut words = before.split_whitespace();
    let (known, flush) = (words.next(), words.next());
    let rebooted = crashed && (known != Some(boot) || boot.is_empty());
    LastRun {
        rebooted,
        lost_unflushed: rebooted && flush != Some("sync"),
    }
}

/// Looks at what the last owner left and notes who owns the folder now. `crashed`: it did not shut down
/// in order. Gives whether acknowledged messages may be missing.
pub(crate) fn note(root: &Path, crashed: bool, flush: FlushMode) -> io::Result<bool> {
    let before = fs::read_to_string(root.join(NAME)).unwrap_or_default();
    let now = platform::boot_id();
    let lacking = may_lack(&before, &now, crashed);
    write(root, &now, flush, lacking)?;
    Ok(lacking)
}

/// Whether anything may be missing from now on.
pub(crate) fn set_lacking(root: &Path, flush: FlushMode, lacking: bool) -> io::Result<()> {
    let now = platform::boot_id();
    write(root, &now, flush, lacking)
}

fn write(root: &Path, boot: &str, flush: FlushMode, lacking: bool) -> io::Result<()> {
    let boot = if boot.is_empty() { "unknown" } else { boot };
    let flush = match flush {
        FlushMode::Sync => "sync",
        FlushMode::Async { .. } => "async",
    };
    let state = if lacking { "lacking" } else { "whole" };
    let (path, line) = (root.join(NAME), format!("{boot} {flush} {state}\n"));
    if fs::read_to_string(&path).is_ok_and(|there| there == line) {
        // The marker of the present owner must be on the disk all the same.
        return fs::File::open(root)?.sync_all();
    }
    match folder::replace(&path, line.as_bytes()) {
        Err(error) if is_full(&error) && path.exists() => {
            // The line fits the one sector that the old one has.
            let file = fs::File::options().write(true).open(&path)?;
            file.write_all_at(line.as_bytes(), 0)?;
            file.set_len(line.len() as u64)?;
            file.sync_all()?;
            fs::File::open(root)?.sync_all()
        }
        replaced => replaced,
    }
}

/// What cannot be known counts as a loss: a file that is missing or says nothing, no boot id, a word
/// that was cut short.
fn may_lack(before: &str, boot: &str, crashed: bool) -> bool {
    let state = before.split_whitespace().nth(2);
    state.is_some_and(|state| state != "whole") || last_run_of(before, boot, crashed).lost_unflushed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_suspected_when_the_computer_went_down_under_async_flush() {
        assert!(may_lack("a async whole", "b", true));
        assert!(!may_lack("a async whole", "b", false));
        assert!(!may_lack("a async whole", "a", true));
        assert!(!may_lack("a sync whole", "b", true));
        assert!(!may_lack("", "b", false));
        assert!(may_lack("a sync lackin", "a", false));
        for unknown in ["", "a", "unknown async whole"] {
            assert!(may_lack(unknown, "", true), "{unknown}");
        }
    }

    #[test]
    fn a_loss_is_remembered_until_it_is_made_good() {
        let dir = tempfile::tempdir().unwrap();
        let flush = FlushMode::Sync;
        fs::write(dir.path().join(NAME), "another async whole").unwrap();
        assert!(note(dir.path(), true, flush).unwrap());
        assert!(note(dir.path(), false, flush).unwrap());
        set_lacking(dir.path(), flush, false).unwrap();
        assert!(!note(dir.path(), true, flush).unwrap());
        set_lacking(dir.path(), flush, true).unwrap();
        assert!(note(dir.path(), false, flush).unwrap());
    }
}
