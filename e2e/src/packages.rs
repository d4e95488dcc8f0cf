//! Other makers' programs that tests run, installed from their packages into `target/packages`.
//!
//! **Invariant:** one installation runs at a time, whichever process starts it, and none for a program that is there.

use crate::cluster::project_root;
use crate::process::output;
use crate::suite::NotHere;
use anyhow::Context as _;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A binary on the `PATH`, or else from this package of conda-forge.
pub(crate) fn conda(package: &str, binary: &str) -> anyhow::Result<PathBuf> {
    if let Some(found) = on_path(binary) {
        return Ok(found);
    }
    from_conda(package, binary)
}

/// A binary from this package of conda-forge, whatever the `PATH` has.
pub(crate) fn from_conda(package: &str, binary: &str) -> anyhow::Result<PathBuf> {
    provide(package, &format!("bin/{binary}"), |prefix| {
        let missing = NotHere("install micromamba, which provides the servers that this test runs");
        let mut install = Command::new(on_path("micromamba").ok_or(missing)?);
        install.args(["create", "-y", "-q", "-c", "conda-forge", package, "-p"]);
        output(install.arg(prefix))
    })
}

/// A binary on the `PATH`, or else from the first of these Debian packages that exists. The package is only
/// unpacked, because installing it can start a server.
pub(crate) fn debian(packages: &[&str], binary: &str) -> anyhow::Result<PathBuf> {
    // A new machine has no package lists yet.
    const UNPACK: &str = r#"get() { for name; do apt-get download "$name" && return; done; }
        { get "$@" || { apt-get update && get "$@"; }; } && dpkg-deb -x ./*.deb ."#;
    if let Some(found) = on_path(binary) {
        return Ok(found);
    }
    let provided = provide(binary, binary, |prefix| {
        on_path("apt-get").ok_or(NotHere("this host has no apt-get"))?;
        std::fs::create_dir_all(prefix)?;
        let scratch = tempfile::tempdir_in(prefix)?;
        let mut unpack = Command::new("sh");
        unpack.args(["-c", UNPACK, "sh"]).args(packages);
        let said = output(unpack.current_dir(scratch.path()))?;
        std::fs::rename(
            scratch.path().join("usr/bin").join(binary),
            prefix.join(binary),
        )?;
        Ok(said)
    });
    provided.with_context(|| format!("cannot get {binary}: put it on the PATH"))
}

/// A script of this version of an npm package. No install script runs.
pub(crate) fn npm(package: &str, version: &str, script: &str) -> anyhow::Result<PathBuf> {
    let (folder, script) = (
        format!("{package}-{version}"),
        format!("node_modules/.bin/{script}"),
    );
    provide(&folder, &script, |prefix| {
        let mut install = Command::new(on_path("npm").ok_or(NotHere("install npm"))?);
        install
            .args(["install", "--ignore-scripts", "--no-audit", "--no-fund"])
            .args(["--loglevel=error", &format!("{package}@{version}")]);
        output(install.arg("--prefix").arg(prefix))
    })
}

/// The folder of a Go module, given as `PATH@VERSION`, in Go's own cache.
pub(crate) fn go_module(module: &str) -> anyhow::Result<PathBuf> {
    let mut download = Command::new(on_path("go").ok_or(NotHere("install Go"))?);
    let said = output(download.args(["mod", "download", "-json", module]))?;
    let said: serde_json::Value = serde_json::from_str(&said)?;
    Ok(serde_json::from_value(said["Dir"].clone())?)
}

fn provide(
    folder: &str,
    file: &str,
    install: impl FnOnce(&Path) -> anyhow::Result<String>,
) -> anyhow::Result<PathBuf> {
    let packages = project_root().join("target/packages");
    std::fs::create_dir_all(&packages)?;
    let turn = File::create(packages.join("install.lock"))?;
    turn.lock()?;
    let prefix = packages.join(folder);
    if !prefix.join(file).exists() {
        install(&prefix)?;
    }
    Ok(prefix.join(file))
}

pub(crate) fn on_path(name: &str) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?)
        .map(|folder| folder.join(name))
        .find(|file| file.is_file())
}
