//! `cargo xtask generate`: rewrites every generated file.
//!
//! **Invariant:** a generator runs after those whose files it reads or is compiled from. The digests of translations
//! are not rewritten: each says that somebody has translated the page.

use crate::workspace::{self, say};
use crate::{bench, charts};
use anyhow::Context as _;

/// For messages, and for the first lines of generated files.
pub(crate) const COMMAND: &str = "cargo xtask generate";

pub(crate) fn run() -> anyhow::Result<bool> {
    write_by_tests("--package=rmq-proxy --test=proxy -- proto::")?;
    workspace::output(workspace::build_binary()?, &["crd", "--dir", "crds"])?;
    charts::run()?;
    bench::run(&["--render"])?;
    write_by_tests("--package=rmq-operator --lib -- build::tests::")?;
    write_by_tests(
        "--package=rocketmq --tests -- the_cli_reference the_key_reference the_metrics_reference",
    )?;
    say("the generated files are current: review them with `git diff`");
    Ok(true)
}

/// Runs tests that otherwise compare a file with what they generate.
fn write_by_tests(selection: &str) -> anyhow::Result<()> {
    let status = workspace::command(env!("CARGO"))
        .args(["test", "--quiet"])
        .args(selection.split(' '))
        .envs([("RMQ_GOLDEN", "write"), ("RMQ_WRITE_PROTO", "1")])
        .status()
        .context("cannot start cargo")?;
    anyhow::ensure!(
        status.success(),
        "`cargo test {selection}` ended with {status}"
    );
    Ok(())
}
