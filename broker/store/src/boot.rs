//! Whether acknowledged messages may be missing (ours): the host went down or the volume was mounted again while a
//! store wrote without waiting for its disk, a start found the log shorter than it was, or a replica made a cut that
//! may have taken some.
//!
//! One line of text: the host's boot id, `sync` or `async`, `whole` or `lacking`, and the id of the mount.
//! The last word may be absent.
//! **Invariant:** once `lacking`, the file says so through any number of starts, until somebody who
//! knows (a replica that has caught up with its master) says that nothing is missing any more.

use std::{fs, io, os::unix::fs::FileExt, path::Path};

use crate::{folder, options::FlushMode, platform, storage::is_full};

const NAME: &str = "boot";
/// Stands for an id that the system does not give, and equals no other.
const UNKNOWN: &str = "unknown";

/// What holds the pages that are not flushed yet. They are lost when either id changes.
#[derive(Clone, Debug)]
pub(crate) struct PageCache {
    boot: String,
    mount: String,
}

impl PageCache {
    /// The present one of a store, whose log may have a volume of its own.
    pub(crate) fn of(root: &Path, log: &Path) -> Self {
        let mount = match (platform::mount::id(root), platform::mount::id(log)) {
            (Some(root), Some(log)) if root == log => root,
            (Some(root), Some(log)) => format!("{root}+{log}"),
            _ => UNKNOWN.to_owned(),
        };
        let boot = Some(platform::boot_id()).filter(|id| !id.is_empty());
        let boot = boot.unwrap_or_else(|| UNKNOWN.to_owned());
        Self { boot, mount }
    }

    fn recorded_in(line: &str) -> Self {
        let word = |at| line.split_whitespace().nth(at).unwrap_or(UNKNOWN);
        Self {
            boot: word(0).to_owned(),
            mount: word(3).to_owned(),
        }
    }

    fn is_same_as(&self, other: &Self) -> bool {
        let is_known = self.boot != UNKNOWN && self.mount != UNKNOWN;
        is_known && self.boot == other.boot && self.mount == other.mount
    }
}

/// How the last owner of a folder ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastRun {
    /// The host went down under it or its volume was mounted again, or either may have happened.
    pub(crate) lost_cache: bool,
    /// That happened under async flush.
    pub(crate) lost_unflushed: bool,
}

fn read(root: &Path) -> String {
    fs::read_to_string(root.join(NAME)).unwrap_or_default()
}

/// Reads it, before [`note`] replaces the file. `crashed` as there.
pub(crate) fn last_run(root: &Path, now: &PageCache, crashed: bool) -> LastRun {
    last_run_of(&read(root), now, crashed)
}

fn last_run_of(before: &str, now: &PageCache, crashed: bool) -> LastRun {
    let lost_cache = crashed && !PageCache::recorded_in(before).is_same_as(now);
    LastRun {
        lost_cache,
        lost_unflushed: lost_cache && before.split_whitespace().nth(1) != Some("sync"),
    }
}

/// Looks at what the last owner left and notes who owns the folder now. `crashed`: it did not shut down
/// in order. Gives whether acknowledged messages may be missing.
pub(crate) fn note(
    root: &Path,
    now: &PageCache,
    crashed: bool,
    flush: FlushMode,
) -> io::Result<bool> {
    let lacking = may_lack(&read(root), now, crashed);
    write(root, now, flush, lacking)?;
    Ok(lacking)
}

/// Whether anything may be missing from now on. The ids stay those of the start: the open files are on that mount,
/// even if the path leads to a newer one by now.
pub(crate) fn set_lacking(root: &Path, flush: FlushMode, lacking: bool) -> io::Result<()> {
    write(root, &PageCache::recorded_in(&read(root)), flush, lacking)
}

fn write(root: &Path, cache: &PageCache, flush: FlushMode, lacking: bool) -> io::Result<()> {
    rmq_locks::disk_access();
    let PageCache { boot, mount } = cache;
    let flush = match flush {
        FlushMode::Sync => "sync",
        FlushMode::Async { .. } => "async",
    };
    let state = if lacking { "lacking" } else { "whole" };
    let path = root.join(NAME);
    let line = format!("{boot} {flush} {state} {mount}\n");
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

/// What cannot be known counts as a loss: a file that is missing or says nothing, no boot or mount id, a word
/// that was cut short.
fn may_lack(before: &str, now: &PageCache, crashed: bool) -> bool {
    let state = before.split_whitespace().nth(2);
    state.is_some_and(|state| state != "whole") || last_run_of(before, now, crashed).lost_unflushed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache(boot: &str, mount: &str) -> PageCache {
        PageCache {
            boot: boot.to_owned(),
            mount: mount.to_owned(),
        }
    }

    #[test]
    fn a_loss_is_suspected_when_the_computer_went_down_under_async_flush() {
        let same = cache("a", "m");
        let rebooted = cache("b", "m");
        assert!(may_lack("a async whole m", &rebooted, true));
        assert!(!may_lack("a async whole m", &rebooted, false));
        assert!(!may_lack("a async whole m", &same, true));
        assert!(!may_lack("a sync whole m", &rebooted, true));
        assert!(!may_lack("", &rebooted, false));
        assert!(may_lack("a sync lackin", &same, false));
        for unknown in ["", "a", "unknown async whole m"] {
            assert!(may_lack(unknown, &cache(UNKNOWN, "m"), true), "{unknown}");
        }
    }

    #[test]
    fn a_loss_is_suspected_unless_the_mount_is_known_to_be_the_same() {
        let now = cache("a", "n");
        for before in ["a async whole m", "a async whole"] {
            assert!(may_lack(before, &now, true), "{before}");
            assert!(!may_lack(before, &now, false), "{before}");
        }
        assert!(!may_lack("a sync whole m", &now, true));
        assert!(may_lack(
            "a async whole unknown",
            &cache("a", UNKNOWN),
            true
        ));
    }

    #[test]
    fn a_loss_is_remembered_until_it_is_made_good() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        let now = cache("a", "m");
        let flush = FlushMode::Sync;
        fs::write(root.join(NAME), "another async whole").unwrap();
        assert!(note(root, &now, true, flush).unwrap());
        assert!(note(root, &now, false, flush).unwrap());
        set_lacking(root, flush, false).unwrap();
        assert_eq!(read(root), "a sync whole m\n");
        assert!(!note(root, &now, true, flush).unwrap());
        set_lacking(root, flush, true).unwrap();
        assert!(note(root, &now, false, flush).unwrap());
    }
}
