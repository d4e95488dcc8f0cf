//! The software bill of materials of the `rocketmq` binary, in CycloneDX 1.5.
//!
//! **Invariant:** it lists the libraries that are linked into the binary of one target, and holds no
//! time or path, so the same sources and toolchain give the same bytes.

use super::toolchain::Library;
use crate::workspace;
use anyhow::Context as _;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Crate<'a> {
    name: &'a str,
    version: &'a str,
    license: &'a str,
}

impl Crate<'_> {
    fn reference(&self) -> String {
        format!("{}@{}", self.name, self.version.replace('+', "%2B"))
    }

    /// The workspace's own crates have none.
    fn checksum<'l>(&self, lock: &'l str) -> Option<&'l str> {
        let head = format!("name = \"{}\"\nversion = \"{}\"", self.name, self.version);
        let package = lock
            .split("[[package]]")
            .find(|text| text.contains(&head))?;
        package.split_once("checksum = \"")?.1.split('"').next()
    }

    fn component(&self, kind: &str, lock: &str) -> Value {
        // Old crates separate alternatives with a slash, which SPDX does not allow.
        let licenses: Vec<&str> = self.license.split('/').map(str::trim).collect();
        let mut component = json!({
            "type": kind,
            "bom-ref": self.reference(),
            "name": self.name,
            "version": self.version,
            "licenses": [{ "expression": licenses.join(" OR ") }],
        });
        // A package URL names a crate of the registry, where `rocketmq` is another project.
        if let Some(checksum) = self.checksum(lock) {
            component["purl"] = json!(format!("pkg:cargo/{}", self.reference()));
            component["hashes"] = json!([{ "alg": "SHA-256", "content": checksum }]);
        }
        component
    }
}

/// The crates that are linked for a target triple, as [`Graph::parse`] reads them.
pub(super) fn cargo_tree(target: &str) -> anyhow::Result<String> {
    // `cargo metadata` would add the features, and so the crates, that only tests turn on.
    let arguments = [
        "tree",
        "--locked",
        "--package=rocketmq",
        "--edges=normal,no-proc-macro",
        "--prefix=depth",
        "--format=|{l}|{p}",
        "--target",
        target,
    ];
    workspace::output(env!("CARGO"), &arguments)
}

/// Reads `DEPTH|LICENSE|NAME vVERSION …`.
fn parse_line(line: &str) -> Option<(usize, Crate<'_>)> {
    let (depth, rest) = line.split_once('|')?;
    let (license, package) = rest.split_once('|')?;
    let mut words = package.split(' ');
    let (name, version) = (words.next()?, words.next()?.strip_prefix('v')?);
    Some((
        depth.parse().ok()?,
        Crate {
            name,
            version,
            license,
        },
    ))
}

/// The crates of the binary.
#[derive(Debug)]
pub(super) struct Graph<'a> {
    binary: Crate<'a>,
    /// The references of each crate's direct dependencies.
    needs: BTreeMap<Crate<'a>, BTreeSet<String>>,
}

impl<'a> Graph<'a> {
    pub(super) fn parse(tree: &'a str) -> anyhow::Result<Self> {
        let mut needs: BTreeMap<Crate<'_>, BTreeSet<String>> = BTreeMap::new();
        let mut ancestors: Vec<Crate<'_>> = Vec::new();
        for line in tree.lines() {
            let (depth, found) = parse_line(line)
                .with_context(|| format!("unexpected line from `cargo tree`: {line}"))?;
            ancestors.truncate(depth);
            if let Some(parent) = ancestors.last() {
                needs.entry(*parent).or_default().insert(found.reference());
            }
            needs.entry(found).or_default();
            ancestors.push(found);
        }
        let binary = *ancestors.first().context("`cargo tree` printed nothing")?;
        Ok(Self { binary, needs })
    }

    pub(super) fn has(&self, name: &str, version: &str) -> bool {
        let mut crates = self.needs.keys();
        crates.any(|found| found.name == name && found.version == version)
    }
}

fn toolchain_component(library: &Library) -> Value {
    let mut component = json!({
        "type": "library",
        "bom-ref": library.name,
        "name": library.name,
        "description": format!("Source: {}", library.source),
        "licenses": [{ "expression": library.license }],
    });
    if let Some(version) = &library.version {
        component["version"] = json!(version);
    }
    if let Some(purl) = &library.purl {
        component["purl"] = json!(purl);
    }
    component
}

pub(super) fn document(
    graph: &Graph<'_>,
    lock: &str,
    toolchain: &[Library],
    target: &str,
) -> Value {
    let crates = graph.needs.keys().filter(|found| **found != graph.binary);
    let components: Vec<Value> = crates
        .map(|found| found.component("library", lock))
        .chain(toolchain.iter().map(toolchain_component))
        .collect();
    let mut needs = graph.needs.clone();
    let of_binary = needs.entry(graph.binary).or_default();
    of_binary.extend(toolchain.iter().map(|library| library.name.to_owned()));
    let dependencies: Vec<Value> = needs
        .iter()
        .map(|(found, needs)| json!({ "ref": found.reference(), "dependsOn": needs }))
        .collect();
    json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {
            "component": graph.binary.component("application", lock),
            "properties": [{ "name": "target", "value": target }],
        },
        "components": components,
        "dependencies": dependencies,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_crate_is_listed_once_with_its_checksum_license_and_dependencies() {
        let tree =
            "0|MIT|app v1.0.0 (/checkout)\n1|MIT/Zlib|a v2.0.0\n2|ISC|b v3.0.0\n1|ISC|b v3.0.0 (*)";
        let lock = "[[package]]\nname = \"a\"\nversion = \"1.0.0\"\nchecksum = \"01\"\n\
                    [[package]]\nname = \"a\"\nversion = \"2.0.0\"\nchecksum = \"02\"\n";
        let bom = document(&Graph::parse(tree).unwrap(), lock, &[], "triple");
        assert_eq!(bom["components"].as_array().unwrap().len(), 2);
        let first = &bom["components"][0];
        assert_eq!(first["purl"], "pkg:cargo/a@2.0.0");
        assert_eq!(first["hashes"][0]["content"], "02");
        assert_eq!(first["licenses"][0]["expression"], "MIT OR Zlib");
        assert_eq!(bom["dependencies"][0]["dependsOn"], json!(["b@3.0.0"]));
        assert_eq!(
            bom["dependencies"][1]["dependsOn"],
            json!(["a@2.0.0", "b@3.0.0"])
        );
        assert!(bom["metadata"]["component"]["purl"].is_null());
        assert!(!bom.to_string().contains("checkout"));
    }
}
