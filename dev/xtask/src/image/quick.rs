//! The files of `cargo xtask image --quick`: the binary of `cargo run`, and this host's libraries for it.
//!
//! **Invariant:** nothing is compiled that `cargo run` has compiled already.

use super::layer::Libraries;
use crate::workspace;
use anyhow::Context as _;

/// The binary and its libraries.
pub(super) fn files() -> anyhow::Result<(Vec<u8>, Libraries)> {
    let built = workspace::build_binary()?;
    // Symbols are much of its size.
    let stripped = built.with_extension("stripped");
    let (built, stripped) = (built.to_string_lossy(), stripped.to_string_lossy());
    workspace::output("strip", &["-o", &stripped, &built])?;
    let read = |path: &str| std::fs::read(path).with_context(|| format!("cannot read {path}"));
    let mut libraries = Libraries::new();
    for word in workspace::output("ldd", &[&built])?.split_whitespace() {
        if let Some(path) = word.strip_prefix('/') {
            libraries.insert(path.to_owned(), read(word)?);
        }
    }
    Ok((read(&stripped)?, libraries))
}
