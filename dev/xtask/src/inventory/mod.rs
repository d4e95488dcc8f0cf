//! What is linked into the binary: the license, the notices and the SBOM that travel with it.
//!
//! **Invariant:** the image and the release archive get the same files, and the notices and the SBOM are made
//! from one list. What cannot be found out is reported, never guessed.

mod notices;
mod sbom;
mod toolchain;

use crate::processor::Processor;
use crate::workspace::{self, root};
use std::collections::BTreeMap;
use std::path::Path;

pub(crate) use toolchain::{Built, check_host};

pub(crate) const SBOM: &str = "sbom.cdx.json";
const LICENSE: &str = "LICENSE";
const NOTICES: &str = "THIRD-PARTY-NOTICES.txt";
const RUST_NOTICES: &str = "THIRD-PARTY-NOTICES-RUST.html";

/// Contents by file name.
pub(crate) type Documents = BTreeMap<&'static str, Vec<u8>>;

/// `cargo xtask notices`: writes the documents of a binary that this host builds for itself.
pub(crate) fn write(folder: &Path) -> anyhow::Result<bool> {
    let processor = Processor::named(std::env::consts::ARCH)?;
    for (name, bytes) in documents(processor, Built::Here)? {
        let path = folder.join(name);
        workspace::write(&path, &bytes)?;
        workspace::say(&path.display().to_string());
    }
    Ok(true)
}

/// The documents of the binary for one processor.
pub(crate) fn documents(processor: Processor, built: Built) -> anyhow::Result<Documents> {
    let target = processor.target();
    let tree = sbom::cargo_tree(&target)?;
    let graph = sbom::Graph::parse(&tree)?;
    let libraries = toolchain::libraries(processor, built);
    let lock = read(&root().join("Cargo.lock"))?;
    let bill = sbom::document(&graph, &lock, &libraries, &target);
    let notices = notices::text(&graph, &libraries, &target)?;
    let mut documents = Documents::from([
        (LICENSE, read(&root().join(LICENSE))?.into_bytes()),
        (NOTICES, notices.into_bytes()),
        (SBOM, serde_json::to_vec_pretty(&bill)?),
    ]);
    documents.extend(toolchain::rust_notices().map(|page| (RUST_NOTICES, page.into_bytes())));
    Ok(documents)
}

/// Some license files are in Latin-1.
fn read(path: &Path) -> anyhow::Result<String> {
    let bytes = workspace::read(path)?;
    Ok(String::from_utf8(bytes)
        .unwrap_or_else(|error| error.into_bytes().into_iter().map(char::from).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn every_crate_of_the_sbom_has_a_notice_and_a_foreign_toolchain_has_no_version() {
        let host = Processor::named(std::env::consts::ARCH).unwrap();
        let documents = documents(host, Built::Elsewhere).unwrap();
        let notices = std::str::from_utf8(&documents[NOTICES]).unwrap();
        let bill: Value = serde_json::from_slice(&documents[SBOM]).unwrap();
        let components = bill["components"].as_array().unwrap();
        let crates = components.iter().filter(|it| it["hashes"].is_array());
        assert!(crates.clone().count() > 100);
        for component in crates {
            let name = component["name"].as_str().unwrap();
            let version = component["version"].as_str().unwrap();
            assert!(notices.contains(&format!("\n{name} {version} (")), "{name}");
        }
        // The C sources inside a crate have their own license.
        assert!(notices.contains("c_src/mimalloc/"));
        assert!(!notices.contains("registry/src"));
        let glibc = components.iter().find(|it| it["name"] == "glibc").unwrap();
        assert!(glibc["version"].is_null());
    }
}
