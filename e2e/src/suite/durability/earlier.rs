//! The binaries of the earlier commits that clusters are upgraded from and costs are compared with.
//!
//! **Invariant:** each is built from this repository's history, in a folder of its own, once. A dev build
//! takes the dependencies that the workspace has compiled, and never the workspace's own crates.

use crate::cluster::project_root;
use crate::suite::Case;
use anyhow::Context as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commit of format version 1.
pub(super) const FORMAT_1: &str = "47a81da";
/// The commit of format version 2, to which a cluster can also roll back.
pub(in crate::suite) const FORMAT_2: &str = "e84371d0";
/// The commit of format version 3: release 0.2.0.
pub(in crate::suite) const FORMAT_3: &str = "f1d4b4a2";
/// The commit of format version 4.
pub(super) const FORMAT_4: &str = "c96886e1";
/// The commit of format version 5.
pub(super) const FORMAT_5: &str = "def7137c";
/// The commit of release 0.3.0.
pub(in crate::suite) const RELEASE_0_3: &str = "48174df1";
/// The commit of release 0.4.0.
pub(in crate::suite) const RELEASE_0_4: &str = "24c71b41";
/// Features that the workspace has and that release lacks. Without them, its build would compile clap, kube and
/// openraft again. They only add support for completions and proxies.
const FEATURES_SINCE_0_4: &str = "--features=clap/unstable-ext,kube/http-proxy,kube/socks5";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::suite) enum Profile {
    Debug,
    Release,
}

/// The release build that the benchmarks compare with.
pub fn last_release_binary() -> anyhow::Result<PathBuf> {
    binary(RELEASE_0_4, Profile::Release)
}

/// Builds the release from which CI upgrades, so that its test need not wait for the compiler.
pub(in crate::suite) fn prepare_last_release() -> anyhow::Result<Vec<Case>> {
    binary(RELEASE_0_4, Profile::Debug)?;
    Ok(vec![Case::of("release 0.4.0 is built", Ok(String::new()))])
}

/// A build of `commit`, unless `E2E_EARLIER_BIN` (format 1), `E2E_FORMAT_<N>_BIN` or `E2E_RELEASE_0_<N>_BIN` names
/// a ready one.
pub(in crate::suite) fn binary(commit: &str, profile: Profile) -> anyhow::Result<PathBuf> {
    let variable = match commit {
        FORMAT_1 => "E2E_EARLIER_BIN",
        FORMAT_2 => "E2E_FORMAT_2_BIN",
        FORMAT_4 => "E2E_FORMAT_4_BIN",
        FORMAT_5 => "E2E_FORMAT_5_BIN",
        RELEASE_0_3 => "E2E_RELEASE_0_3_BIN",
        RELEASE_0_4 => "E2E_RELEASE_0_4_BIN",
        _ => "E2E_FORMAT_3_BIN",
    };
    if let Some(path) = std::env::var_os(variable).map(PathBuf::from) {
        anyhow::ensure!(
            path.is_file(),
            "{variable} is not a file: {}",
            path.display()
        );
        return Ok(path);
    }
    let output = match profile {
        Profile::Debug => "debug",
        Profile::Release => "release",
    };
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| project_root().join("target"), PathBuf::from);
    let folder = std::path::absolute(target.join("earlier").join(commit))?;
    let binary = folder.join("target").join(output).join("rocketmq");
    if binary.is_file() {
        return Ok(binary);
    }
    eprintln!("building commit {commit} in {}", folder.display());
    let (archive, source) = (folder.join("source.tar"), folder.join("source"));
    std::fs::create_dir_all(&source)?;
    let mut git = Command::new("git");
    git.current_dir(project_root());
    run(git.args(["archive", commit, "--output"]).arg(&archive)).with_context(|| {
        format!("the commit is not in this clone: run `git fetch --unshallow`, or set {variable}")
    })?;
    run(Command::new("tar")
        .current_dir(&source)
        .arg("-xf")
        .arg(&archive))?;
    let mut cargo = Command::new("cargo");
    cargo.current_dir(&source);
    cargo.env("CARGO_TARGET_DIR", folder.join("target"));
    cargo
        .args(["build", "--locked"])
        .env("CARGO_INCREMENTAL", "0");
    match profile {
        Profile::Debug => {
            share_dependencies(&mut cargo, &std::path::absolute(target)?, &folder)?;
            if commit == RELEASE_0_4 {
                cargo.arg(FEATURES_SINCE_0_4);
            }
        }
        Profile::Release => {
            cargo.args(["--package=rocketmq", "--release"]);
        }
    }
    run(&mut cargo)?;
    Ok(binary)
}

/// Puts the intermediate files into the workspace's `target`, where most dependencies are compiled already.
fn share_dependencies(cargo: &mut Command, target: &Path, folder: &Path) -> anyhow::Result<()> {
    // Cargo would take two commits' crates of one version for the same. It hashes the path of this wrapper into the
    // names of their files, and not into those of the dependencies.
    let wrapper = folder.join("rustc-wrapper");
    std::fs::write(&wrapper, "#!/bin/sh\nexec \"$@\"\n")?;
    std::fs::set_permissions(&wrapper, std::fs::Permissions::from_mode(0o755))?;
    cargo
        .env("RUSTC_WORKSPACE_WRAPPER", wrapper)
        .env("CARGO_BUILD_BUILD_DIR", target);
    // Without `--package`, the dependencies get the features of `dev/features`.
    cargo.arg("--bin=rocketmq");
    Ok(())
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status();
    let status = status.with_context(|| format!("cannot run {command:?}"))?;
    anyhow::ensure!(status.success(), "{command:?} failed: {status}");
    Ok(())
}
