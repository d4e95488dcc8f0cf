//! The compressed file of a stored cluster.
//!
//! **Invariant:** it holds the servers' data folders and the bucket as the writer left them, and nothing of the host:
//! no log, configuration file, certificate, owner or path.

use crate::process::output;
use anyhow::{Context as _, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

const FILE: &str = "data.tar.gz";
/// The folder of the archive, beside `cluster`.
pub(super) const BUCKET: &str = "bucket";
/// Files that every start makes again.
const LEFT_OUT: [&str; 2] = ["--exclude=process.lock", "--exclude=reserve"];
const ANOTHER_BOOT: &str = "00000000-0000-4000-8000-000000000000";

/// Packs the stopped cluster below `root` into `folder`. The files get this time, in seconds since the epoch.
pub(super) fn pack(root: &Path, folder: &Path, modified: i64) -> anyhow::Result<()> {
    let mut parts = vec![PathBuf::from(BUCKET), "cluster/archive.json".into()];
    for server in root.join("cluster").read_dir()? {
        let data = Path::new("cluster").join(server?.file_name()).join("data");
        forget_boot(&root.join(&data))?;
        parts.push(data);
    }
    parts.retain(|part| root.join(part).exists());
    parts.sort();
    for part in &parts {
        refuse_text(&root.join(part), &root.display().to_string())?;
    }
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sparse", "--sort=name"]);
    tar.args(["--owner=0", "--group=0", "--numeric-owner"]);
    tar.arg(format!("--mtime=@{modified}")).args(LEFT_OUT);
    tar.arg("--file").arg(folder.join(FILE));
    output(tar.arg("--directory").arg(root).args(parts)).map(drop)
}

/// Returns a new folder with the stored cluster of `folder`.
pub(super) fn unpack(folder: &Path) -> anyhow::Result<TempDir> {
    let root = TempDir::with_prefix("rmq-stored-").context("no temporary folder")?;
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(folder.join(FILE));
    output(tar.arg("-C").arg(root.path()))?;
    Ok(root)
}

/// A store notes the kernel's boot id. Without it, the folder opens on the writer's host as it does on any other.
fn forget_boot(data: &Path) -> anyhow::Result<()> {
    let file = data.join("boot");
    if file.is_file() {
        let line = fs::read_to_string(&file)?;
        let (_, rest) = line.split_once(' ').context("a boot file without words")?;
        fs::write(file, format!("{ANOTHER_BOOT} {rest}"))?;
    }
    Ok(())
}

fn refuse_text(path: &Path, text: &str) -> anyhow::Result<()> {
    if path.is_dir() {
        let mut entries = path.read_dir()?;
        return entries.try_for_each(|entry| refuse_text(&entry?.path(), text));
    }
    let has_text = String::from_utf8_lossy(&fs::read(path)?).contains(text);
    ensure!(!has_text, "{} names {text}", path.display());
    Ok(())
}
