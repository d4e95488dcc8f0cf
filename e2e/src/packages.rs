//! Other makers' programs that tests run, installed from their packages into `target/packages`.
//!
//! **Invariant:** one installation runs at a time, whichever process starts it, and none for a program that is there.

use crate::cluster::project_root;
use crate::process::output;
use crate::suite::NotHere;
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
