//! The `docker` command, for what `testcontainers` cannot do.
//!
//! **Invariant:** a command that fails is an error with its arguments and its message.

use anyhow::Context as _;
use std::process::{Command, Stdio};

/// Runs `docker` with these arguments, and returns its standard output.
pub(crate) fn docker(words: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new("docker");
    command.args(words).stdin(Stdio::null());
    let output = command.output().context("cannot start docker")?;
    anyhow::ensure!(
        output.status.success(),
        "docker {}: {}",
        words.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
