//! What `e2e/kubernetes-node/build.sh` makes: the node image, kubectl and helm. Also the fixture in `e2e/kind`.
//!
//! **Invariant:** nothing is made twice from the same inputs; what takes long is said before it
//! begins.

use super::command;
use crate::packages;
use anyhow::Context as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The folder of the workspace.
pub(super) fn workspace() -> PathBuf {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.parent().unwrap_or(own).to_owned()
}

/// Makes one thing and gives the last line that the script says of it.
fn build(what: &str) -> anyhow::Result<String> {
    let output = Command::new("sh")
        .arg(workspace().join("e2e/kubernetes-node/build.sh"))
        .arg(what)
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start sh")?;
    anyhow::ensure!(
        output.status.success(),
        "e2e/kubernetes-node/build.sh {what} ended with {}; what it said stands above",
        output.status
    );
    let text = String::from_utf8(output.stdout).context("a path that is no text")?;
    let last = text.trim().lines().last().map(str::to_owned);
    last.with_context(|| format!("e2e/kubernetes-node/build.sh {what} said nothing"))
}

/// Helm: the one of `E2E_HELM`, else built from its Go module.
pub(super) fn helm() -> anyhow::Result<PathBuf> {
    match std::env::var_os("E2E_HELM") {
        Some(helm) => Ok(PathBuf::from(helm)),
        None => build("helm").map(PathBuf::from),
    }
}

/// The binary that holds the nodes. It has a target folder of its own, so its build waits for no other.
pub(super) fn kind_fixture() -> anyhow::Result<PathBuf> {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    let target = workspace().join(target).join("kind");
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace());
    cargo.args(["build", "--locked", "--manifest-path=e2e/kind/Cargo.toml"]);
    cargo.arg("--target-dir").arg(&target);
    command::output(cargo, None)?;
    Ok(target.join("debug/rmq-e2e-kind"))
}

/// The runtime for a daemon whose root lacks a capability.
pub(super) fn bounded_runtime() -> anyhow::Result<PathBuf> {
    build("bound").map(PathBuf::from)
}

/// Makes what goes into the node image from packages; says so.
pub(super) fn node_parts() -> anyhow::Result<String> {
    build("parts")
}

/// The node image from packages: its name and a kubectl for it.
pub(super) fn node_image() -> anyhow::Result<(String, PathBuf)> {
    let line = build("image")?;
    let (image, kubectl) = line
        .split_once(' ')
        .with_context(|| format!("e2e/kubernetes-node/build.sh image said {line:?}"))?;
    Ok((image.to_owned(), PathBuf::from(kubectl)))
}

/// The kubectl of this computer.
pub(super) fn own_kubectl() -> anyhow::Result<PathBuf> {
    let mut version = Command::new("kubectl");
    version.args(["version", "--client"]);
    command::output(version, None).context("kubectl is needed for a cluster of somebody else")?;
    Ok(PathBuf::from("kubectl"))
}

/// The archive of the product's image: the one of `E2E_IMAGE_ARCHIVE`, else `cargo xtask image`'s. None
/// when that variable says `program`: then one is made of the program that the tests built.
pub(super) fn image_archive() -> anyhow::Result<Option<PathBuf>> {
    let given = std::env::var_os("E2E_IMAGE_ARCHIVE");
    if given.as_ref().is_some_and(|given| given == "program") {
        return Ok(None);
    }
    let archive = given.map_or_else(
        || workspace().join("target/image/rocketmq.tar"),
        PathBuf::from,
    );
    anyhow::ensure!(
        archive.exists(),
        "{} is missing: cargo xtask image makes it",
        archive.display()
    );
    Ok(Some(archive))
}

/// conda-forge's Prometheus lacks `promtool`. Newer releases of Debian have a package for the tool alone.
pub(super) fn promtool() -> anyhow::Result<PathBuf> {
    packages::debian(&["promtool", "prometheus"], "promtool")
}
