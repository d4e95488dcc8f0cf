//! Generated files that no longer are what their generator makes.
//!
//! **Invariant:** compares, never writes; the finding has the command that writes.

use super::Finding;
use crate::generate::COMMAND;
use crate::{bench, charts, workspace};
use anyhow::Context as _;
use std::path::{Path, PathBuf};

const CRDS: &str = "crds";

/// Compares the files that are generated from `crds/` and from the charts' values.
pub(super) fn charts() -> anyhow::Result<Vec<Finding>> {
    let problem = format!("is out of date: run `{COMMAND}`");
    let stale = charts::stale()?.into_iter();
    Ok(stale
        .map(|path| Finding::new(&path, 0, problem.clone()))
        .collect())
}

/// Compares the tables and charts that are generated from the results of the benchmarks.
pub(super) fn figures() -> anyhow::Result<Vec<Finding>> {
    let problem = format!("does not match the benchmarks' results: run `{COMMAND}`");
    let stale = bench::stale()?.into_iter();
    Ok(stale
        .map(|(path, _)| Finding::new(Path::new(path), 0, &problem))
        .collect())
}

/// Compares the files of `crds/`, one after the other, with what `rocketmq crd` prints.
pub(super) fn check() -> anyhow::Result<Vec<Finding>> {
    let folder = workspace::root().join(CRDS);
    let committed = joined(&folder)?;
    let output = workspace::output(workspace::build_binary()?, &["crd"])?;
    if committed == output.as_bytes() {
        return Ok(Vec::new());
    }
    let problem = format!("does not match the API types: run `{COMMAND}`");
    Ok(vec![Finding::new(Path::new(CRDS), 0, problem)])
}

/// The YAML files of `folder` in the order of their names, as one text.
fn joined(folder: &Path) -> anyhow::Result<Vec<u8>> {
    let mut paths: Vec<PathBuf> = Vec::new();
    let entries = folder
        .read_dir()
        .with_context(|| format!("cannot read {}", folder.display()))?;
    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|end| end == "yaml") {
            paths.push(path);
        }
    }
    paths.sort();
    let mut text = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        if index > 0 {
            text.extend_from_slice(b"---\n");
        }
        text.extend(std::fs::read(path)?);
    }
    Ok(text)
}
