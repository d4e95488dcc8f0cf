//! The images that charts and examples name.
//!
//! **Invariant:** a cluster's image is the one that the chart's operator would give it; one that cannot be
//! told is an error.

use crate::workspace::root;
use anyhow::Context as _;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The Kubernetes manifests of `examples/`.
pub(super) fn examples() -> anyhow::Result<Vec<PathBuf>> {
    let entries = root().join("examples").read_dir()?;
    let paths = entries.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<anyhow::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|end| end == "yaml"));
    paths.retain(|path| !path.ends_with("compose.yaml"));
    Ok(paths)
}

/// Every image that nodes would pull for these YAML documents, among which is the operator.
pub(super) fn images(manifests: &str) -> anyhow::Result<BTreeSet<String>> {
    let documents = manifests.split("\n---\n").map(serde_saphyr::from_str);
    let documents: Vec<Value> = documents.collect::<Result<_, _>>().context("no YAML")?;
    let values: Vec<&Value> = documents.iter().flat_map(all_within).collect();
    let repository = values
        .iter()
        .find_map(|value| value.as_str()?.strip_prefix("--image-repository="))
        .context("the chart does not tell the operator where images come from")?;
    let of_containers = values.iter().filter_map(|value| value["image"].as_str());
    let mut images: BTreeSet<String> = of_containers.map(str::to_owned).collect();
    for document in &documents {
        if document["kind"] == "RocketMQCluster" {
            images.insert(of_cluster(&document["spec"], repository)?);
        }
    }
    Ok(images)
}

fn of_cluster(spec: &Value, repository: &str) -> anyhow::Result<String> {
    anyhow::ensure!(
        spec["imageCatalogRef"].is_null(),
        "the images of a catalog cannot be checked"
    );
    let image = &spec["image"];
    let repository = image["repository"].as_str().unwrap_or(repository);
    if let Some(digest) = image["digest"].as_str() {
        return Ok(format!("{repository}@{digest}"));
    }
    let tag = image["tag"].as_str().or(spec["version"].as_str());
    let tag = tag.context("a cluster without a version")?;
    Ok(format!("{repository}:{tag}"))
}

fn all_within(value: &Value) -> Vec<&Value> {
    let items = value.as_array().into_iter().flatten();
    let fields = value.as_object().into_iter().flatten();
    let parts = items.chain(fields.map(|(_, field)| field));
    parts.flat_map(all_within).chain([value]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dockerfile_builds_with_the_toolchain_of_the_workspace() {
        let text = |file| std::fs::read_to_string(root().join(file)).unwrap();
        let toolchain = text("rust-toolchain.toml");
        let channel = toolchain.split('"').nth(1).unwrap();
        assert!(text("Dockerfile").contains(&format!("FROM rust:{channel}-")));
    }

    #[test]
    fn images_are_those_of_containers_and_those_that_the_operator_gives_clusters() {
        let manifests = [
            "containers: [{image: 'a:1', args: [--image-repository=b]}]",
            "# nothing",
            "{kind: RocketMQCluster, spec: {version: 1.0.0}}",
            "{kind: RocketMQCluster, spec: {version: 1.0.0, image: {tag: t}}}",
            "{kind: RocketMQCluster, spec: {image: {repository: c, tag: t, digest: d}}}",
        ];
        let found = images(&manifests.join("\n---\n")).unwrap();
        assert_eq!(Vec::from_iter(found), ["a:1", "b:1.0.0", "b:t", "c@d"]);
        assert!(images(manifests[2]).is_err());
    }
}
