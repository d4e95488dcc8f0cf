//! The copyright notices and license texts of the linked crates and of the toolchain's libraries.
//!
//! **Invariant:** each text is its authors' own file and appears once. A crate without one is an error, unless
//! our license text or another crate of its repository covers it.

use super::sbom::Graph;
use super::toolchain::Library;
use super::{LICENSE, RUST_NOTICES, read};
use crate::workspace;
use anyhow::Context as _;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// How the names of notices, and of folders with notices, begin.
const PREFIXES: [&str; 6] = [
    "license",
    "licence",
    "unlicense",
    "copying",
    "copyright",
    "notice",
];
const RULE_WIDTH: usize = 80;

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Debug, Default, Deserialize)]
struct Package {
    name: String,
    version: String,
    license: Option<String>,
    repository: Option<String>,
    /// The workspace's own crates have none.
    source: Option<String>,
    manifest_path: PathBuf,
    /// Texts by their path inside the crate.
    #[serde(skip)]
    notices: BTreeMap<PathBuf, String>,
}

/// The whole file.
pub(super) fn text(
    graph: &Graph<'_>,
    libraries: &[Library],
    target: &str,
) -> anyhow::Result<String> {
    let arguments = [
        "metadata",
        "--locked",
        "--format-version=1",
        "--filter-platform",
        target,
    ];
    let metadata = workspace::output(env!("CARGO"), &arguments)?;
    let Metadata { mut packages } = serde_json::from_str(&metadata)?;
    packages
        .retain(|package| package.source.is_some() && graph.has(&package.name, &package.version));
    for package in &mut packages {
        let folder = package.manifest_path.with_file_name("");
        package.notices = notices_in(&folder, Path::new(""))?;
    }
    render(&packages, libraries)
}

/// Subfolders count too, because crates bring other projects' code along.
fn notices_in(root: &Path, folder: &Path) -> anyhow::Result<BTreeMap<PathBuf, String>> {
    let mut notices = BTreeMap::new();
    let full = root.join(folder);
    let entries = full.read_dir();
    for entry in entries.with_context(|| format!("cannot list {}", full.display()))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            notices.extend(notices_in(root, &path)?);
        } else if is_notice(&path) {
            notices.insert(path, read(&entry.path())?);
        }
    }
    Ok(notices)
}

fn is_notice(path: &Path) -> bool {
    let is_code = path.extension().is_some_and(|extension| extension == "rs");
    let has_prefix = path.iter().any(|part| {
        let name = part.to_string_lossy().to_lowercase();
        let name = name.trim_start_matches('.');
        PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    });
    has_prefix && !is_code
}

fn render(packages: &[Package], libraries: &[Library]) -> anyhow::Result<String> {
    let mut text = format!(
        "The rocketmq binary contains the software below. Its own license is in {LICENSE}, and the\n\
         notices of Rust's standard library are in {RUST_NOTICES}.\n\n\
         You may modify the GNU C Library and link the binary again: install your version, and run\n\
         `cargo xtask dist` in the sources of this release.\n\n"
    );
    let mut owners: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for library in libraries {
        let Library {
            name,
            license,
            source,
            ..
        } = library;
        let version = library.version.as_deref().unwrap_or("of unknown version");
        writeln!(text, "{name} {version} ({license}). Source: {source}")?;
        for notice in &library.notices {
            owners
                .entry(notice.trim_end())
                .or_default()
                .push((*name).to_owned());
        }
    }
    for package in packages {
        let title = format!("{} {}", package.name, package.version);
        let license = package.license.as_deref().unwrap_or("see its text");
        write!(text, "{title} ({license})")?;
        if package.notices.is_empty() {
            write!(text, ". Text: see {}", covering_text(package, packages)?)?;
        }
        text.push('\n');
        for (path, notice) in &package.notices {
            let owner = format!("{title}: {}", path.display());
            owners.entry(notice.trim_end()).or_default().push(owner);
        }
    }
    let rule = "=".repeat(RULE_WIDTH);
    for (notice, owners) in owners {
        writeln!(text, "\n{rule}\n{}\n{rule}\n{notice}", owners.join("\n"))?;
    }
    Ok(text)
}

/// Where to find the license of a crate that was published without its file.
fn covering_text<'a>(package: &Package, packages: &'a [Package]) -> anyhow::Result<&'a str> {
    let license = package.license.as_deref().unwrap_or_default();
    if !license.contains(" AND ") && license.split(" OR ").any(|choice| choice == "Apache-2.0") {
        return Ok(LICENSE);
    }
    let sibling = packages.iter().find(|other| {
        other.repository.is_some()
            && other.repository == package.repository
            && other.license == package.license
            && !other.notices.is_empty()
    });
    let sibling = sibling.with_context(|| {
        format!(
            "the crate {} {} has no license file to ship: use a version that has one",
            package.name, package.version
        )
    })?;
    Ok(&sibling.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, license: &str, notice: Option<&str>) -> Package {
        Package {
            name: name.to_owned(),
            version: "1.0.0".to_owned(),
            license: Some(license.to_owned()),
            notices: notice
                .iter()
                .map(|text| ("COPYING".into(), (*text).to_owned()))
                .collect(),
            ..Package::default()
        }
    }

    #[test]
    fn a_text_that_two_crates_share_appears_once_under_both_names() {
        let packages = [
            package("a", "MIT", Some("shared")),
            package("b", "MIT", Some("shared\n")),
        ];
        let text = render(&packages, &[]).unwrap();
        assert_eq!(text.matches("shared").count(), 1);
        assert!(
            text.contains("a 1.0.0: COPYING\nb 1.0.0: COPYING\n"),
            "{text}"
        );
    }

    #[test]
    fn a_crate_without_a_file_needs_our_license_or_a_crate_of_its_repository() {
        assert!(render(&[package("a", "MIT OR Apache-2.0", None)], &[]).is_ok());
        assert!(render(&[package("a", "ISC AND Apache-2.0", None)], &[]).is_err());
        let mut packages = [package("a", "MIT", None), package("b", "MIT", Some("text"))];
        let error = render(&packages, &[]).unwrap_err().to_string();
        assert!(error.contains("a 1.0.0 has no license file"), "{error}");
        for package in &mut packages {
            package.repository = Some("one".to_owned());
        }
        assert!(
            render(&packages, &[])
                .unwrap()
                .contains("a 1.0.0 (MIT). Text: see b\n")
        );
    }

    #[test]
    fn notices_are_found_by_their_name_or_their_folder() {
        for path in ["LICENSE-MIT", "vendor/z/Copying.txt", ".licenses/Author"] {
            assert!(is_notice(path.as_ref()), "{path}");
        }
        assert!(!is_notice("src/notice.rs".as_ref()));
    }
}
