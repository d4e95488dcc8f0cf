//! `cargo xtask generate`: rewrites every generated file.
//!
//! **Invariant:** a generator runs after those whose files it reads or is compiled from. The digests of translations
//! are not rewritten: each says that somebody has translated the page.

use crate::workspace::{self, say};
use crate::{bench, charts};
use anyhow::Context as _;
use std::fs;
use std::path::Path;
use std::process::Stdio;

/// For messages, and for the first lines of generated files.
pub(crate) const COMMAND: &str = "cargo xtask generate";

pub(crate) fn run() -> anyhow::Result<bool> {
    write_by_tests("--package=rmq-proxy --test=proxy", &["proto::"])?;
    write_crds()?;
    charts::run()?;
    bench::run(&["--render"])?;
    write_by_tests("--package=rmq-operator --lib", &["build::tests::"])?;
    write_by_tests(
        "--package=rocketmq --tests",
        &[
            "the_cli_reference",
            "the_key_reference",
            "the_metrics_reference",
        ],
    )?;
    say("the generated files are current: review them with `git diff`");
    Ok(true)
}

fn write_crds() -> anyhow::Result<()> {
    let fresh = workspace::target().join("xtask/crds");
    if fresh.exists() {
        fs::remove_dir_all(&fresh).with_context(|| format!("cannot empty {}", fresh.display()))?;
    }
    fs::create_dir_all(&fresh).with_context(|| format!("cannot make {}", fresh.display()))?;
    let words = ["crd", "--dir", &fresh.to_string_lossy()];
    workspace::output(workspace::build_binary()?, &words)?;
    mirror_yaml(&fresh, &workspace::root().join("crds")).context("cannot write crds")
}

/// Gives `to` exactly the YAML files of `from`, so that the file of a kind that is gone goes too.
fn mirror_yaml(from: &Path, to: &Path) -> anyhow::Result<()> {
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        let is_yaml = entry.path().extension().is_some_and(|it| it == "yaml");
        if is_yaml && !from.join(entry.file_name()).exists() {
            fs::remove_file(entry.path())?;
        }
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        fs::copy(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

/// Runs tests that otherwise compare a file with what they generate.
fn write_by_tests(selection: &str, filters: &[&str]) -> anyhow::Result<()> {
    let output = workspace::command(env!("CARGO"))
        .arg("test")
        .args(selection.split(' '))
        .args(["--", "--color=never"])
        .args(filters)
        .envs([("RMQ_GOLDEN", "write"), ("RMQ_WRITE_PROTO", "1")])
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start cargo")?;
    let results = String::from_utf8_lossy(&output.stdout);
    anyhow::ensure!(
        output.status.success(),
        "`cargo test {selection}` ended with {}:\n{results}",
        output.status
    );
    if let Some(filter) = filters.iter().find(|it| !has_run(&results, it)) {
        anyhow::bail!(
            "`cargo test {selection}` has no test `{filter}`, so its files were not written: put its new name into {}",
            file!()
        );
    }
    Ok(())
}

/// Cargo succeeds with a filter that matches nothing, as after a test was renamed.
fn has_run(results: &str, filter: &str) -> bool {
    let mut tests = results.lines().filter(|line| line.starts_with("test "));
    tests.any(|line| line.contains(filter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_without_a_test_is_noticed() {
        let results = "running 1 test\ntest a::the_keys ... ok\n\ntest result: ok. 1 passed";
        assert!(has_run(results, "the_keys"));
        assert!(!has_run(results, "the_metrics"));
    }

    #[test]
    fn the_file_of_a_removed_kind_is_deleted_and_other_files_stay() {
        let root = std::env::temp_dir().join(format!("xtask-crds-{}", std::process::id()));
        for file in ["new/a.yaml", "old/a.yaml", "old/gone.yaml", "old/README.md"] {
            workspace::write(&root.join(file), file.as_bytes()).unwrap();
        }
        mirror_yaml(&root.join("new"), &root.join("old")).unwrap();
        let read = |name| fs::read_to_string(root.join("old").join(name)).ok();
        let found = ["a.yaml", "gone.yaml", "README.md"].map(read);
        fs::remove_dir_all(&root).unwrap();
        assert_eq!(
            found.each_ref().map(Option::as_deref),
            [Some("new/a.yaml"), None, Some("old/README.md")]
        );
    }
}
