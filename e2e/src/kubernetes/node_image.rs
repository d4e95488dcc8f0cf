//! Which image the nodes of our own cluster have: kind's where it can be had, else one from packages.
//!
//! **Invariant:** no registry is waited for without a limit. What the user asked for is taken or is an
//! error; only kind's image gives way to the other, and the run says why.

use super::command::{self, Progress};
use super::docker::docker;
use super::own::{Launch, OwnCluster};
use super::tools;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Of kind 0.31, with the Kubernetes of the packages. By its digest, for it runs with every privilege.
const OF_KIND: &str =
    "kindest/node:v1.34.3@sha256:08497ee19eace7b4b5348db5c6a1591d7752b164530a36f855cb0f2bdcbadd48";
const ANSWER_SECONDS: &str = "15";
const PULL_SECONDS: &str = "600";

/// What the user asked for.
enum Wish {
    /// `E2E_NODE_IMAGE`.
    Named(String),
    /// `E2E_KUBERNETES`, which says what the image is made of.
    Made,
    Any,
}

fn wish() -> Wish {
    let value = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    match (value("E2E_NODE_IMAGE"), value("E2E_KUBERNETES")) {
        (Some(image), _) => Wish::Named(image),
        (None, Some(_)) => Wish::Made,
        (None, None) => Wish::Any,
    }
}

/// Makes the parts of an image unless one will be pulled, and says which it is; needs no daemon.
pub(super) fn prepare() -> anyhow::Result<String> {
    match wish() {
        Wish::Named(image) => Ok(image),
        Wish::Any if within_reach(OF_KIND).is_ok() => Ok(OF_KIND.to_owned()),
        Wish::Any | Wish::Made => tools::node_parts(),
    }
}

/// A running cluster and a kubectl for it, which may lie in `folder`.
pub(super) fn cluster(
    folder: &Path,
    keep: bool,
    progress: Progress,
) -> anyhow::Result<(OwnCluster, PathBuf)> {
    let launch = Launch {
        fixture: &tools::kind_fixture()?,
        folder,
        keep,
        progress,
    };
    let pulled = |image: &str| -> anyhow::Result<_> {
        progress.say(&format!("node image {image}"));
        if !is_here(image) {
            docker_within(PULL_SECONDS, &["pull", "--quiet", image])?;
        }
        let cluster = OwnCluster::up(image, launch)?;
        let kubectl = cluster.kubectl(folder)?;
        Ok((cluster, kubectl))
    };
    match wish() {
        Wish::Named(image) => return pulled(&image),
        Wish::Any => match within_reach(OF_KIND).and_then(|()| pulled(OF_KIND)) {
            Ok(cluster) => return Ok(cluster),
            Err(why) => progress.say(&format!("kind's node image is not taken: {why:#}")),
        },
        Wish::Made => {}
    }
    progress.say("node image from packages");
    let (image, kubectl) = tools::node_image()?;
    Ok((OwnCluster::up(&image, launch)?, kubectl))
}

fn is_here(image: &str) -> bool {
    docker(&["image", "inspect", image]).is_ok()
}

fn within_reach(image: &str) -> anyhow::Result<()> {
    if is_here(image) {
        return Ok(());
    }
    docker_within(ANSWER_SECONDS, &["manifest", "inspect", image])
}

fn docker_within(seconds: &str, words: &[&str]) -> anyhow::Result<()> {
    let mut command = Command::new("timeout");
    // In the foreground, where Ctrl-C reaches it.
    command.args(["--foreground", "--verbose", "--signal=KILL"]);
    command.args([seconds, "docker"]).args(words);
    command::output(command, None).map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_workflows_that_run_tests_choose_the_image_that_has_the_provisioner() {
        for name in ["ci", "scheduled"] {
            let path = tools::workspace().join(format!(".github/workflows/{name}.yaml"));
            let text = std::fs::read_to_string(path).unwrap();
            let workflow: serde_json::Value = serde_saphyr::from_str(&text).unwrap();
            assert_eq!(workflow["env"]["E2E_KUBERNETES"], "packages", "{name}");
        }
    }
}
