//! The binary of the earlier commit that clusters are upgraded from and costs are compared with.
//!
//! **Invariant:** it is built from this repository's history, in a folder of its own, once.

use crate::cluster::project_root;
use anyhow::Context as _;
use std::path::PathBuf;
use std::process::Command;

pub(super) const COMMIT: &str = "47a81da";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Profile {
    Debug,
    Release,
}

/// `E2E_EARLIER_BIN`, or a build of [`COMMIT`].
pub(super) fn binary(profile: Profile) -> anyhow::Result<PathBuf> {
    if let Some(path) = std::env::var_os("E2E_EARLIER_BIN").map(PathBuf::from) {
        anyhow::ensure!(
            path.is_file(),
            "E2E_EARLIER_BIN is not a file: {}",
            path.display()
        );
        return Ok(path);
    }
    let (name, output) = match profile {
        Profile::Debug => ("dev", "debug"),
        Profile::Release => ("release", "release"),
    };
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| project_root().join("target"), PathBuf::from);
    let folder = std::path::absolute(target.join("earlier").join(COMMIT))?;
    let binary = folder.join("target").join(output).join("rocketmq");
    if binary.is_file() {
        return Ok(binary);
    }
    eprintln!("building commit {COMMIT} in {}", folder.display());
    let (archive, source) = (folder.join("source.tar"), folder.join("source"));
    std::fs::create_dir_all(&source)?;
    let mut git = Command::new("git");
    git.current_dir(project_root());
    run(git.args(["archive", COMMIT, "--output"]).arg(&archive)).context(
        "the commit is not in this clone: run `git fetch --unshallow`, or set E2E_EARLIER_BIN",
    )?;
    run(Command::new("tar")
        .current_dir(&source)
        .arg("-xf")
        .arg(&archive))?;
    let mut cargo = Command::new("cargo");
    cargo.current_dir(&source);
    cargo.env("CARGO_TARGET_DIR", folder.join("target"));
    run(cargo.args([
        "build",
        "--locked",
        "--package",
        "rocketmq",
        "--profile",
        name,
    ]))?;
    Ok(binary)
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status();
    let status = status.with_context(|| format!("cannot run {command:?}"))?;
    anyhow::ensure!(status.success(), "{command:?} failed: {status}");
    Ok(())
}
