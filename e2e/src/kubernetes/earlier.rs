//! The image of the last release, for the tests of upgrades.
//!
//! **Invariant:** its tag is its version and its repository is that of the tested image, so `spec.version` alone
//! selects it.

use super::NotHere;
use super::cluster::KubeCluster;
use super::command::output;
use super::program::Files;
use crate::suite::fixtures::last_release;
use anyhow::Context as _;
use rmq_types::build::VERSION;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The version under which the tested binary stands in for an earlier one. No release has it, and the operator
/// manages it.
const STAND_IN: &str = "0.5.99";

/// Gives the tested image an earlier version too, and returns that. It takes no build.
pub(super) fn stand_in(kube: &KubeCluster) -> anyhow::Result<String> {
    anyhow::ensure!(!kube.nodes().is_empty(), NotHere("the nodes are not ours"));
    kube.tag_image(STAND_IN)?;
    Ok(STAND_IN.to_owned())
}

/// Puts the image of the last release into the nodes, and returns its version. `E2E_EARLIER_IMAGE_ARCHIVE` names a
/// ready one.
pub(super) fn load(kube: &KubeCluster) -> anyhow::Result<String> {
    anyhow::ensure!(!kube.nodes().is_empty(), NotHere("the nodes are not ours"));
    let given = std::env::var_os("E2E_EARLIER_IMAGE_ARCHIVE").map(PathBuf::from);
    let (repository, folder) = (kube.image().0, tempfile::tempdir()?);
    let (version, archive) = if let Some(archive) = given {
        (version_of_image(&archive, repository)?, archive)
    } else {
        let binary = last_release::binary()?;
        let version = version_of_binary(&binary)?;
        let files = Files::of_binary(&binary, folder.path(), &[])?;
        let archive = files.archive(&format!("{repository}:{version}"), "")?;
        (version, archive)
    };
    anyhow::ensure!(
        version != VERSION,
        "the earlier image is {version} too, and would replace the tested one"
    );
    kube.load(&archive)?;
    Ok(version)
}

fn version_of_image(archive: &Path, repository: &str) -> anyhow::Result<String> {
    let mut tar = Command::new("tar");
    tar.arg("-xOf").arg(archive).arg("manifest.json");
    let manifest: Value = serde_json::from_str(&output(tar, None)?)?;
    let name = manifest[0]["RepoTags"][0].as_str().unwrap_or_default();
    let version = name.strip_prefix(&format!("{repository}:"));
    let version = version.with_context(|| format!("{name:?} is not {repository}:VERSION"))?;
    Ok(version.to_owned())
}

fn version_of_binary(binary: &Path) -> anyhow::Result<String> {
    let mut command = Command::new(binary);
    command.arg("--version");
    let line = output(command, None)?;
    let version = line.split_whitespace().nth(1);
    Ok(version.context("--version prints no version")?.to_owned())
}
