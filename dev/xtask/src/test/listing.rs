//! The names of the tests, from the binaries that run them.
//!
//! **Invariant:** it builds with the selection that the run then uses, so nothing is compiled twice.

use super::catalogue::BUILD_BINARIES;
use super::plan::Test;
use super::row::{Kind, Row};
use super::step;
use crate::workspace::{self, Package};
use anyhow::Context as _;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::process::Stdio;

pub(super) struct Listing<'a> {
    packages: &'a [Package],
    /// `SUITE::NAME`, once the runner has been asked.
    of_runner: Vec<String>,
}

/// A line in which Cargo reports a test binary.
#[derive(Deserialize)]
struct Artifact {
    manifest_path: PathBuf,
    executable: PathBuf,
    target: Target,
    profile: Profile,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

impl<'a> Listing<'a> {
    pub(super) fn new(packages: &'a [Package]) -> Self {
        let of_runner = Vec::new();
        Self {
            packages,
            of_runner,
        }
    }

    /// See [`Lister`](super::plan::Lister).
    pub(super) fn tests(
        &mut self,
        row: &Row,
        packages: &[String],
    ) -> anyhow::Result<Option<Vec<Test>>> {
        match row.kind {
            Kind::Rust => self.of_crates(packages).map(Some),
            Kind::Runner(suite) if suite == row.name => self.of_suite(suite),
            Kind::Runner(_) | Kind::Cargo(_) | Kind::CargoTest(_) => Ok(None),
        }
    }

    fn of_suite(&mut self, suite: &str) -> anyhow::Result<Option<Vec<Test>>> {
        if self.of_runner.is_empty() {
            build(BUILD_BINARIES.split(' ').map(str::to_owned))?;
            let text = workspace::output(step::runner(), &["list"])?;
            self.of_runner = text.lines().map(str::to_owned).collect();
        }
        let prefix = format!("{suite}::");
        let names = self
            .of_runner
            .iter()
            .filter_map(|it| it.strip_prefix(&prefix));
        let tests = names.map(|name| Test {
            name: name.to_owned(),
            own_name: name.to_owned(),
        });
        Ok(Some(tests.collect::<Vec<_>>()).filter(|tests| !tests.is_empty()))
    }

    fn of_crates(&self, packages: &[String]) -> anyhow::Result<Vec<Test>> {
        let words = [
            "build",
            "--tests",
            "--message-format=json-render-diagnostics",
        ];
        let messages = build(
            words
                .map(str::to_owned)
                .into_iter()
                .chain(step::selection(packages)),
        )?;
        let artifacts = messages
            .lines()
            .filter_map(|line| serde_json::from_str::<Artifact>(line).ok());
        let mut tests = Vec::new();
        for artifact in artifacts.filter(|artifact| artifact.profile.test) {
            let package = self
                .packages
                .iter()
                .find(|it| it.manifest_path == artifact.manifest_path);
            let mut prefix = package
                .context("Cargo built tests outside the workspace")?
                .name
                .clone();
            if !artifact
                .target
                .kind
                .iter()
                .any(|it| it == "lib" || it == "bin")
            {
                prefix = format!("{prefix}::{}", artifact.target.name);
            }
            let names = names(&artifact.executable)?.into_iter();
            tests.extend(names.map(|own_name| Test {
                name: format!("{prefix}::{own_name}"),
                own_name,
            }));
        }
        tests.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(tests)
    }
}

/// Runs Cargo, whose progress and errors go to the terminal, and returns its standard output.
fn build(words: impl Iterator<Item = String>) -> anyhow::Result<String> {
    let mut cargo = workspace::command(env!("CARGO"));
    let output = cargo
        .args(words)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start cargo")?;
    anyhow::ensure!(
        output.status.success(),
        "the build of the tests ended with {}",
        output.status
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn names(binary: &Path) -> anyhow::Result<Vec<String>> {
    let text = workspace::output(binary, &["--list"])?;
    let names = text.lines().filter_map(|line| line.strip_suffix(": test"));
    Ok(names.map(str::to_owned).collect())
}
