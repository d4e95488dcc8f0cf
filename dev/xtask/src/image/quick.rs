//! The files of `cargo xtask image --quick`: the binary of `cargo run`, and this host's libraries for it.
//!
//! **Invariant:** nothing is compiled that `cargo run` has compiled already.

use super::layer::{Contents, Libraries};
use crate::inventory::{self, Built};
use crate::processor::Processor;
use crate::workspace;

/// The binary, its libraries and their notices.
pub(super) fn contents(host: Processor) -> anyhow::Result<Contents> {
    let built = workspace::build_binary()?;
    // Symbols are much of its size.
    let stripped = built.with_extension("stripped");
    let (built, stripped) = (built.to_string_lossy(), stripped.to_string_lossy());
    workspace::output("strip", &["-o", &stripped, &built])?;
    let read = |path: &str| workspace::read(path.as_ref());
    let mut libraries = Libraries::new();
    for word in workspace::output("ldd", &[&built])?.split_whitespace() {
        if let Some(path) = word.strip_prefix('/') {
            libraries.insert(path.to_owned(), read(word)?);
        }
    }
    Ok(Contents {
        architecture: host.oci,
        program: read(&stripped)?,
        libraries,
        documents: inventory::documents(host, Built::Here)?,
    })
}
