//! What the toolchain links in beside the crates: the C library, GCC's runtime and Rust's standard library.
//!
//! **Invariant:** a version is that of the package which owns the file that the linker uses. Where that cannot be
//! found out, the library is listed without one, and a warning says why.

use super::read;
use crate::processor::Processor;
use crate::workspace::output;
use anyhow::Context as _;
use std::path::Path;

/// Whose toolchain made a binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Built {
    Here,
    Elsewhere,
}

/// A linked library that is no crate.
#[derive(Debug)]
pub(super) struct Library {
    pub(super) name: &'static str,
    /// An SPDX expression.
    pub(super) license: &'static str,
    pub(super) version: Option<String>,
    /// The package URL, by which scanners find advisories.
    pub(super) purl: Option<String>,
    /// Where to get its source code, in words.
    pub(super) source: String,
    pub(super) notices: Vec<String>,
}

/// A library of the C toolchain, as Debian and Ubuntu package it.
struct SystemLibrary {
    name: &'static str,
    license: &'static str,
    /// How the name of its source package begins.
    project: &'static str,
    archive: &'static str,
    /// The host's own package has the notices for every processor.
    notices: [&'static str; 2],
}

const SYSTEM_LIBRARIES: [SystemLibrary; 2] = [
    SystemLibrary {
        name: "glibc",
        license: "LGPL-2.1-or-later",
        project: "glibc",
        archive: "libc.a",
        notices: [
            "/usr/share/doc/libc6/copyright",
            "/usr/share/common-licenses/LGPL-2.1",
        ],
    },
    SystemLibrary {
        name: "libgcc",
        license: "GPL-3.0-or-later WITH GCC-exception-3.1",
        project: "gcc",
        archive: "libgcc_eh.a",
        notices: [
            "/usr/share/doc/libgcc-s1/copyright",
            "/usr/share/common-licenses/GPL-3",
        ],
    },
];

#[derive(Debug, PartialEq, Eq)]
struct SourcePackage {
    name: String,
    version: String,
}

pub(super) fn libraries(processor: Processor, built: Built) -> Vec<Library> {
    if built == Built::Elsewhere {
        eprintln!("warning: with --program, the SBOM has no version for the toolchain's libraries");
    }
    let system = SYSTEM_LIBRARIES
        .iter()
        .map(|library| library.describe(processor, built));
    system.chain([rust_library(built)]).collect()
}

/// An error unless this host has all notices of the toolchain.
pub(crate) fn check_host() -> anyhow::Result<()> {
    let remedy = "a release must carry this notice: publish from Debian or Ubuntu, with rustup";
    for library in &SYSTEM_LIBRARIES {
        library.read_notices().context(remedy)?;
    }
    read_rust_notices().context(remedy).map(drop)
}

/// The page on which Rust lists the notices of its standard library.
pub(super) fn rust_notices() -> Option<String> {
    or_warn(read_rust_notices(), "the notices of rust-std")
}

fn read_rust_notices() -> anyhow::Result<String> {
    let sysroot = output("rustc", &["--print=sysroot"])?;
    read(&Path::new(sysroot.trim()).join("share/doc/rust/COPYRIGHT-library.html"))
}

fn rust_library(built: Built) -> Library {
    let version = match built {
        Built::Here => or_warn(output("rustc", &["--version"]), "the version of rust-std"),
        Built::Elsewhere => None,
    };
    Library {
        name: "rust-std",
        license: "MIT OR Apache-2.0",
        version: version.and_then(|line| line.split_whitespace().nth(1).map(str::to_owned)),
        purl: None,
        source: "the component rust-src of that Rust release".to_owned(),
        notices: Vec::new(),
    }
}

/// An image for trying must build on any Linux.
fn or_warn<T>(found: anyhow::Result<T>, what: &str) -> Option<T> {
    let found = found.inspect_err(|error| {
        eprintln!(
            "warning: leaving out {what}: {error:#}. Build what you distribute on Debian or Ubuntu, with rustup"
        );
    });
    found.ok()
}

impl SystemLibrary {
    fn read_notices(&self) -> anyhow::Result<Vec<String>> {
        self.notices
            .iter()
            .map(|path| read(path.as_ref()))
            .collect()
    }

    fn describe(&self, processor: Processor, built: Built) -> Library {
        let notices = self.read_notices();
        let mut library = Library {
            name: self.name,
            license: self.license,
            version: None,
            purl: None,
            source: format!("the GNU project's {}", self.project),
            notices: or_warn(notices, &format!("the notices of {}", self.name)).unwrap_or_default(),
        };
        if built == Built::Here {
            let added = self.add_package(&mut library, processor);
            or_warn(added, &format!("the version of {}", self.name));
        }
        library
    }

    fn add_package(&self, library: &mut Library, processor: Processor) -> anyhow::Result<()> {
        let SourcePackage { name, version } = self.source_package(processor)?;
        let host = output(
            "sh",
            &[
                "-c",
                ". /etc/os-release && echo $ID ${VERSION_ID:-$VERSION_CODENAME}",
            ],
        )?;
        let (vendor, release) = host
            .trim()
            .split_once(' ')
            .context("/etc/os-release names no release")?;
        let encoded = version.replace('+', "%2B");
        library.purl = Some(format!(
            "pkg:deb/{vendor}/{name}@{encoded}?arch=source&distro={vendor}-{release}"
        ));
        library.source = format!("the source package {name} {version} of {vendor} {release}");
        library.version = Some(version);
        Ok(())
    }

    fn source_package(&self, processor: Processor) -> anyhow::Result<SourcePackage> {
        let path = output(
            processor.linker(),
            &[&format!("-print-file-name={}", self.archive)],
        )?;
        let path = Path::new(path.trim()).canonicalize();
        let path = path.with_context(|| format!("the linker has no {}", self.archive))?;
        let owner = output("dpkg-query", &["--search", &path.to_string_lossy()])?;
        let (package, _) = owner
            .split_once(": ")
            .context("dpkg-query names no package")?;
        // A cross package has a source of its own, and names the real one in Built-Using.
        let format = "--showformat=${Built-Using}, ${source:Package} (= ${source:Version})";
        let sources = output("dpkg-query", &["--show", format, package])?;
        first_source(&sources, self.project)
            .with_context(|| format!("{package} is not built from {}", self.project))
    }
}

/// Reads `NAME (= VERSION), …`.
fn first_source(sources: &str, project: &str) -> Option<SourcePackage> {
    let source = sources
        .split(", ")
        .find(|source| source.starts_with(project))?;
    let (name, version) = source.strip_suffix(')')?.split_once(" (= ")?;
    Some(SourcePackage {
        name: name.to_owned(),
        version: version.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cross_package_has_the_version_of_the_library_and_not_that_of_its_packaging() {
        let version = |sources, project| first_source(sources, project).map(|found| found.version);
        assert_eq!(
            version(", glibc (= 2.36-9+u1)", "glibc").unwrap(),
            "2.36-9+u1"
        );
        let cross = "linux (= 6.1-1), glibc (= 2.36-8), cross-toolchain-base (= 66)";
        assert_eq!(version(cross, "glibc").unwrap(), "2.36-8");
        assert_eq!(
            version("gcc-12 (= 12.2-14), gcc-12-cross (= 15)", "gcc").unwrap(),
            "12.2-14"
        );
        assert_eq!(version(", musl (= 1.2)", "glibc"), None);
    }
}
