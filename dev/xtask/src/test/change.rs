//! The quick depth: the tests that a change calls for.
//!
//! **Invariant:** it takes every test of a touched crate and of the crates that depend on it, except for the
//! [`COSTLY`] ones, and says what it left out.

use super::catalogue;
use super::readers::named_paths;
use super::row::{Depth, Kind, Row};
use crate::workspace::{self, Package};
use anyhow::Context as _;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const MAIN: &str = "main";
const REMOTE_MAIN: &str = "origin/main";

/// Files that every crate is built or tested with.
const OF_ALL: &[&str] = &[
    "Cargo.toml",
    "Cargo.lock",
    "rust-toolchain.toml",
    ".cargo/config.toml",
    ".config/nextest.toml",
];

/// Tests that start several servers each. They are known by their module, so a new one needs no entry.
struct Costly {
    /// How their names begin.
    prefix: &'static str,
    /// Those that run all the same.
    except: &'static [&'static str],
    /// A change to these paths runs them all.
    subjects: &'static [&'static str],
}

const COSTLY: &[Costly] = &[
    Costly {
        prefix: "rmq-broker::tests::group_of_brokers::",
        except: &[],
        subjects: &[
            "broker/src/tests/group_of_brokers",
            "broker/src/replication",
            "broker/replica/",
            "controller/",
        ],
    },
    Costly {
        prefix: "rocketmq::program::",
        except: &["gateway::", "config_files::"],
        subjects: &[
            "crates/cli/",
            "crates/admin/",
            "crates/console/",
            "operator/up/",
            "examples/",
        ],
    },
];

#[derive(Debug)]
pub(super) struct Change {
    files: Vec<String>,
    touched: BTreeSet<String>,
    dependents: BTreeSet<String>,
}

impl Change {
    /// What differs from the commit at which `HEAD` left `since`, committed or not.
    pub(super) fn read(since: &str, packages: &[Package]) -> anyhow::Result<Self> {
        let base = workspace::output("git", &["merge-base", "--end-of-options", since, "HEAD"])
            .with_context(|| {
                format!("cannot compare with `{since}`: name a branch or commit with --since")
            })?;
        let changed = workspace::output(
            "git",
            &["diff", "--name-only", "--no-renames", "-z", base.trim()],
        )?;
        let new = workspace::output("git", &["ls-files", "--others", "--exclude-standard", "-z"])?;
        let files = (changed + &new)
            .split_terminator('\0')
            .map(str::to_owned)
            .collect();
        let mut sources = BTreeMap::new();
        for path in workspace::files()?.iter().filter(|path| is_rust(path)) {
            sources.extend(workspace::text(path)?.map(|text| (path.display().to_string(), text)));
        }
        Ok(Self::of(files, packages, &sources))
    }

    /// `sources` has the text of each Rust file.
    fn of(files: Vec<String>, packages: &[Package], sources: &BTreeMap<String, String>) -> Self {
        let mut touched = BTreeSet::new();
        // The crates whose changes other crates can see.
        let mut built = BTreeSet::new();
        // This file names many paths, and reads none of them.
        for (source, code) in sources.iter().filter(|(path, _)| *path != file!()) {
            let reader = owner(packages, source).filter(|it| reads_any(it, source, code, &files));
            touched.extend(reader.map(|package| package.name.clone()));
        }
        for file in &files {
            if OF_ALL.contains(&file.as_str()) {
                touched.extend(packages.iter().map(|package| package.name.clone()));
            }
            let is_page = Path::new(file).extension().is_some_and(|it| it == "md");
            if let Some(package) = owner(packages, file).filter(|_| !is_page) {
                touched.insert(package.name.clone());
                built.extend((!is_test(file)).then_some(package.name.as_str()));
            }
        }
        let mut dependents = dependents(packages, built);
        dependents.retain(|name| !touched.contains(name));
        Self {
            files,
            touched,
            dependents,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    pub(super) fn packages(&self) -> Vec<String> {
        self.touched.union(&self.dependents).cloned().collect()
    }

    pub(super) fn runs(&self, row: &Row) -> bool {
        let is_cheap = row.depth() == Some(Depth::Usual) || row.labels().any(|it| it == "lint");
        is_cheap && self.touches(row)
    }

    fn touches(&self, row: &Row) -> bool {
        if row.kind == Kind::Rust {
            return !row.is_repeat && !self.touched.is_empty();
        }
        self.files.iter().any(|file| row.owns(file))
    }

    pub(super) fn runs_test(&self, name: &str) -> bool {
        self.deferred().all(|costly| {
            let rest = name.strip_prefix(costly.prefix);
            rest.is_none_or(|rest| costly.except.iter().any(|it| rest.starts_with(it)))
        })
    }

    fn deferred(&self) -> impl Iterator<Item = &'static Costly> {
        COSTLY.iter().filter(|costly| {
            let mut files = self.files.iter();
            !files.any(|file| costly.subjects.iter().any(|it| file.starts_with(it)))
        })
    }

    /// What it found, for the start of a run.
    pub(super) fn chosen(&self) -> String {
        let list =
            |names: &BTreeSet<String>| match names.iter().cloned().collect::<Vec<_>>().join(", ") {
                text if text.is_empty() => "none".to_owned(),
                text => text,
            };
        format!(
            "changed files: {}\ntouched crates: {}\ntheir dependents: {}",
            self.files.len(),
            list(&self.touched),
            list(&self.dependents)
        )
    }

    /// What concerns the change and did not run, for the end of a run.
    pub(super) fn left_out(&self) -> String {
        let packages = self.packages();
        let costly = self.deferred().map(|costly| costly.prefix);
        let costly = costly.filter(|prefix| {
            packages
                .iter()
                .any(|it| prefix.starts_with(&format!("{it}::")))
        });
        let suites = catalogue::suites().filter(|row| self.touches(row) && !self.runs(row));
        let mut filters: Vec<String> = costly.map(str::to_owned).collect();
        filters.extend(suites.map(|row| format!("{}::", row.name)));
        let general = "left out: the other crates and suites. `cargo xtask test` runs all crates, a failover and the Java clients";
        if filters.is_empty() {
            return general.to_owned();
        }
        format!(
            "{general}\nleft out as slow, although the change concerns them: cargo xtask test {}",
            filters.join(" ")
        )
    }
}

/// What the quick depth compares with unless `--since` says.
pub(super) fn default_base() -> &'static str {
    let git = |words: &[&str]| workspace::output("git", words);
    let branch = git(&["branch", "--show-current"]).unwrap_or_default();
    base_among(branch.trim(), |name| {
        git(&["rev-parse", "--verify", name]).is_ok()
    })
}

/// Commits on `main` itself differ only from the remote's, and a clone of another branch has no `main` of its own.
fn base_among(branch: &str, exists: impl Fn(&str) -> bool) -> &'static str {
    if (branch == MAIN || !exists(MAIN)) && exists(REMOTE_MAIN) {
        REMOTE_MAIN
    } else {
        MAIN
    }
}

fn is_rust(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "rs")
}

fn is_test(file: &str) -> bool {
    file.contains("/tests/") || file.ends_with("/tests.rs")
}

/// Whether a Rust file of this crate names one of the files, or a folder above it.
fn reads_any(package: &Package, source: &str, code: &str, files: &[String]) -> bool {
    let folder = package.manifest_path.parent();
    let folder = folder.and_then(|it| it.strip_prefix(workspace::root()).ok());
    let named = named_paths(code, source.as_ref(), folder.unwrap_or(Path::new("")));
    let is_named = |file: &String| named.iter().any(|it| Path::new(file).starts_with(it));
    files.iter().any(is_named)
}

/// The innermost crate whose folder has the file.
fn owner<'a>(packages: &'a [Package], file: &str) -> Option<&'a Package> {
    let file = workspace::root().join(file);
    let around = packages.iter().filter(|it| {
        it.manifest_path
            .parent()
            .is_some_and(|folder| file.starts_with(folder))
    });
    around.max_by_key(|package| package.manifest_path.components().count())
}

/// The crates that use those of `built`. A use in tests alone does not pass the change on.
fn dependents<'a>(packages: &'a [Package], mut built: BTreeSet<&'a str>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut pending: Vec<_> = built.iter().copied().collect();
    while let Some(name) = pending.pop() {
        for package in packages {
            for dependency in package.dependencies.iter().filter(|it| it.name == name) {
                found.insert(package.name.clone());
                if dependency.kind.as_deref() != Some("dev") && built.insert(&package.name) {
                    pending.push(&package.name);
                }
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(file: &str) -> Change {
        let reader = (
            "operator/src/a.rs".to_owned(),
            "include_str!(\"../../docs/README.md\")".to_owned(),
        );
        Change::of(
            vec![file.to_owned()],
            &workspace::packages().unwrap(),
            &[reader].into(),
        )
    }

    fn suites(change: &Change) -> Vec<&'static str> {
        catalogue::suites()
            .filter(|row| change.runs(row))
            .map(|row| row.name)
            .collect()
    }

    #[test]
    fn the_remote_stands_in_for_a_main_that_is_checked_out_or_missing() {
        assert_eq!(base_among("topic", |_| true), MAIN);
        assert_eq!(base_among(MAIN, |_| true), REMOTE_MAIN);
        assert_eq!(base_among("", |name| name == REMOTE_MAIN), REMOTE_MAIN);
        assert_eq!(base_among(MAIN, |name| name == MAIN), MAIN);
    }

    #[test]
    fn a_change_reaches_dependents_but_not_through_their_tests() {
        let packages = change("broker/store/src/lib.rs").packages();
        let has = |name: &str| packages.iter().any(|it| it == name);
        assert!(has("rmq-store") && has("rmq-broker") && has("rocketmq"));
        // The proxy's tests use the broker, and the load generator uses the proxy.
        assert!(has("rmq-proxy") && !has("rmq-bench") && !has("rmq-operator"));
    }

    #[test]
    fn a_changed_test_concerns_only_its_crate_and_the_lock_file_concerns_all() {
        assert_eq!(
            change("broker/store/tests/store/main.rs").packages(),
            ["rmq-store"]
        );
        assert_eq!(
            change("Cargo.lock").packages().len(),
            workspace::packages().unwrap().len()
        );
    }

    #[test]
    fn a_page_runs_tidy_and_the_tests_of_the_crates_that_read_it() {
        assert_eq!(suites(&change("broker/README.md")), ["tidy"]);
        assert_eq!(suites(&change("docs/README.md")), ["tidy", "rust"]);
        assert_eq!(change("docs/README.md").packages(), ["rmq-operator"]);
    }

    #[test]
    fn costly_tests_run_only_for_their_subject_and_are_otherwise_named() {
        let test = "rmq-broker::tests::group_of_brokers::hung::a";
        assert!(change("broker/src/replication/role.rs").runs_test(test));
        let other = change("broker/src/lib.rs");
        assert!(!other.runs_test(test) && !other.runs_test("rocketmq::program::up::a"));
        assert!(
            other.runs_test("rmq-broker::tests::a")
                && other.runs_test("rocketmq::program::gateway::a")
        );
        assert!(
            other
                .left_out()
                .ends_with("test rmq-broker::tests::group_of_brokers:: rocketmq::program::")
        );
    }

    #[test]
    fn a_changed_suite_runs_if_it_is_a_usual_one_and_is_otherwise_named() {
        assert_eq!(
            suites(&change("e2e/clients/java-grpc/pom.xml")),
            ["java-grpc", "rust"]
        );
        assert!(
            change("e2e/src/suite/stalls/mod.rs")
                .left_out()
                .ends_with("cargo xtask test stalls::")
        );
    }

    #[test]
    fn the_subjects_of_costly_tests_exist() {
        for subject in COSTLY.iter().flat_map(|costly| costly.subjects) {
            assert!(workspace::root().join(subject).exists(), "{subject}");
        }
    }
}
