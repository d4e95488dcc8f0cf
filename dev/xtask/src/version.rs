//! `cargo xtask version`: the places that name the current version.
//!
//! **Invariant:** the command, `tidy` and `release` share one rule: a file agrees with a version if setting that
//! version changes nothing in it. Code and tests take the number from Cargo, so none of them is such a place.

use crate::tidy::Finding;
use crate::workspace::{self, root, say};
use std::path::Path;

/// The version in `Cargo.toml` when this binary was built.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");
const CHANGELOG: &str = "CHANGELOG.md";
/// Pages that are about particular versions.
const HISTORY: [&str; 3] = [CHANGELOG, "CHANGELOG-older.md", "upgrading.md"];
/// Beginnings of lines that the version follows: in manifests, charts and the Dockerfile.
const KEYS: [&str; 3] = ["version: ", "appVersion: \"", "ARG VERSION="];
/// What it follows within a line: as an image's tag, and as the cluster chart's default in the reference.
const PREFIXES: [&str; 2] = ["/rocketmq:", "{\"version\":\""];
const JAVA_IMAGE: &str = "apache/rocketmq:";

/// Writes `version` into every place.
pub(crate) fn set(version: &str) -> anyhow::Result<bool> {
    anyhow::ensure!(
        leading(version) == Some(version),
        "{version} is not a version: give three numbers, such as 1.2.3"
    );
    for path in workspace::files()? {
        let text = workspace::text(&path)?.unwrap_or_default();
        let changed = with_version(&path, &text, version);
        if changed != text {
            workspace::write(&root().join(&path), changed.as_bytes())?;
            say(&path.display().to_string());
        }
    }
    let left = check(version)?;
    for finding in &left {
        say(&finding.to_string());
    }
    Ok(left.is_empty())
}

/// Every line that names another version. The changelog needs a section for this one, and may have later ones.
pub(crate) fn check(version: &str) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for path in workspace::files()? {
        let text = workspace::text(&path)?.unwrap_or_default();
        let wanted = with_version(&path, &text, version);
        for (index, (line, wanted)) in text.lines().zip(wanted.lines()).enumerate() {
            if line != wanted {
                let problem = format!("names another version: run `cargo xtask version {version}`");
                findings.push(Finding::new(&path, index + 1, problem));
            }
        }
        if path == Path::new(CHANGELOG) && !text.contains(&format!("\n## {version}\n")) {
            findings.push(Finding::new(
                &path,
                0,
                format!("add the section `## {version}`"),
            ));
        }
    }
    Ok(findings)
}

fn with_version(path: &Path, text: &str, version: &str) -> String {
    let mut lines = text.split_inclusive('\n').peekable();
    let mut changed = String::with_capacity(text.len());
    while let Some(line) = lines.next() {
        match named(path, line, lines.peek().copied().unwrap_or_default()) {
            Some(old) => changed.push_str(&line.replace(old, version)),
            None => changed.push_str(line),
        }
    }
    changed
}

/// The version that `line` gives as the current one.
fn named<'a>(path: &Path, line: &'a str, next_line: &str) -> Option<&'a str> {
    if path == Path::new("Cargo.toml") || path == Path::new("Cargo.lock") {
        // In the lock file, every package from outside the workspace has a source.
        let is_ours = !next_line.starts_with("source = ");
        return leading(line.strip_prefix("version = \"").filter(|_| is_ours)?);
    }
    if !is_for_users(path) || line.contains(JAVA_IMAGE) {
        return None;
    }
    let keyed = KEYS.map(|key| line.trim_start().strip_prefix(key));
    let inside = PREFIXES.map(|prefix| line.split_once(prefix).map(|(_, rest)| rest));
    keyed.into_iter().chain(inside).flatten().find_map(leading)
}

fn is_for_users(path: &Path) -> bool {
    let is_page = path.extension().is_some_and(|end| end == "md");
    let is_installed = ["Dockerfile", "charts", "examples"].map(|top| path.starts_with(top));
    (is_page || is_installed.contains(&true)) && !HISTORY.iter().any(|page| path.ends_with(page))
}

/// The three numbers at the start of `text`.
fn leading(text: &str) -> Option<&str> {
    let digits = text
        .split(|c: char| !c.is_ascii_digit() && c != '.')
        .next()?;
    let version = digits.strip_suffix('.').unwrap_or(digits);
    let numbers: Vec<&str> = version.split('.').collect();
    (numbers.len() == 3 && !numbers.contains(&"")).then_some(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_current_version_is_replaced_wherever_users_meet_it() {
        for (path, text) in [
            ("Cargo.toml", "[workspace.package]\nversion = \"1.2.3\"\n"),
            ("Cargo.lock", "version = \"1.2.3\"\ndependencies = [\n"),
            ("Dockerfile", "ARG VERSION=1.2.3"),
            (
                "charts/a/Chart.yaml",
                "version: 1.2.3\nappVersion: \"1.2.3\"\n",
            ),
            ("examples/a.yaml", "spec:\r\n  version: 1.2.3 # why\r\n"),
            ("README.md", "Load localhost/rocketmq:1.2.3.\n"),
            ("pages/a/b.md", "  1.2.3: example.com/rocketmq:1.2.3\n"),
        ] {
            let changed = with_version(Path::new(path), text, "4.50.6");
            assert_eq!(changed, text.replace("1.2.3", "4.50.6"), "{path}");
        }
    }

    #[test]
    fn history_fixtures_and_the_versions_of_others_stay() {
        for (path, text) in [
            (
                "Cargo.toml",
                "a = { version = \"1.2.3\" }\nrust-version = \"1.2.3\"\n",
            ),
            ("Cargo.lock", "version = \"1.2.3\"\nsource = \"registry\"\n"),
            ("e2e/clients/rust-grpc/Cargo.toml", "version = \"1.2.3\"\n"),
            ("operator/src/build/golden/a.yaml", "  version: 1.2.3\n"),
            ("CHANGELOG.md", "localhost/rocketmq:1.2.3\n"),
            ("docs/upgrading.md", "  version: 1.2.3\n"),
            (
                "pages/a.md",
                "apache/rocketmq:1.2.3\nBrokers of 1.2.3 lack it.\n",
            ),
            (
                "charts/a/b.yaml",
                "version: v1\nimage: a/rocketmq:1.2.3.4\n",
            ),
        ] {
            assert_eq!(with_version(Path::new(path), text, "4.5.6"), text, "{path}");
        }
    }

    #[test]
    fn every_place_in_this_tree_names_this_version_and_would_follow_another() {
        assert_eq!(check(VERSION).unwrap(), []);
        let findings = check("0.0.0").unwrap();
        for file in [
            "Cargo.toml",
            "Cargo.lock",
            "CHANGELOG.md",
            "Dockerfile",
            "charts/cluster/Chart.yaml",
            "charts/cluster/values.yaml",
            "charts/operator/Chart.yaml",
            "charts/operator-crds/Chart.yaml",
            "docs/reference/chart-values.md",
            "examples/quickstart.yaml",
        ] {
            let is_found = findings.iter().any(|it| it.path == Path::new(file));
            assert!(is_found, "{file}");
        }
    }

    #[test]
    fn anything_but_three_numbers_is_refused() {
        for text in [
            "",
            "1.2",
            "1..3",
            "1.2.3.",
            "1.2.3.4",
            "v1.2.3",
            "1.2.3-rc.1",
        ] {
            assert_ne!(leading(text), Some(text));
        }
    }
}
