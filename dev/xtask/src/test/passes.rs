//! The record of each slice's last pass, and whether it speaks for the files of this checkout.
//!
//! **Invariant:** a pass counts only while no file but the records differs from its commit. Each slice has a file of
//! its own, so the records of runs on several hosts can be put together.

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::PathBuf;

/// In the repository, so that a clone knows what has passed.
pub(super) const FOLDER: &str = "dev/passes";
/// Git's pattern for all other files.
const OTHER_FILES: &str = ":(exclude)dev/passes";

/// The variables of the tests begin with one of these.
const PREFIXES: [&str; 6] = ["E2E_", "RMQ_", "SIM_", "PROPTEST_", "NEXTEST_", "ROCKETMQ_"];
/// Those of them that change neither what is tested nor how much.
const HARMLESS: [&str; 5] = [
    "E2E_CHROMIUM",
    "E2E_HELM",
    "E2E_KUBERNETES",
    "E2E_LANES",
    "E2E_LAST_RELEASE_BIN",
];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pass {
    pub(super) commit: String,
    /// Wall time, with the builds that the slice needed.
    pub(super) seconds: u64,
    pub(super) passed: u64,
    pub(super) skipped: u64,
}

/// The records in one checkout.
pub(super) struct Passes {
    root: PathBuf,
}

impl Passes {
    pub(super) fn under(root: PathBuf) -> Self {
        Self { root }
    }

    pub(super) fn last(&self, slice: &str) -> anyhow::Result<Option<Pass>> {
        let path = self.path(slice);
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.with_context(|| format!("cannot read {}", path.display()))?,
        };
        serde_json::from_slice(&bytes).with_context(|| {
            let path = path.display();
            format!("{path} is not the record of a pass: delete it, and run that slice again")
        })
    }

    pub(super) fn record(&self, slice: &str, pass: &Pass) -> anyhow::Result<()> {
        let text = serde_json::to_string(pass)? + "\n";
        crate::workspace::write(&self.path(slice), text.as_bytes())
    }

    /// After a failure, an earlier pass of the same files must not make the slice look sound.
    pub(super) fn withdraw(&self, slice: &str) -> anyhow::Result<()> {
        if self.last(slice)?.is_some_and(|it| self.matches(&it.commit)) {
            let path = self.path(slice);
            let removed = std::fs::remove_file(&path);
            removed.with_context(|| format!("cannot delete {}", path.display()))?;
        }
        Ok(())
    }

    /// Whether the checkout has exactly the files of the commit, apart from the records. It has not if the clone lacks
    /// that commit.
    pub(super) fn matches(&self, commit: &str) -> bool {
        let changed = ["diff", "--name-only", "--end-of-options", commit];
        let new = ["ls-files", "--others", "--exclude-standard"];
        [&changed[..], &new[..]].into_iter().all(|words| {
            let names = self.git(&[words, &["--", OTHER_FILES]].concat());
            names.is_ok_and(|names| names.is_empty())
        })
    }

    /// The commit that a run would test, or why no commit describes it. `variables` are the names of its environment.
    pub(super) fn tested_commit(
        &self,
        variables: impl IntoIterator<Item = String>,
    ) -> anyhow::Result<String> {
        if let Some(name) = variables.into_iter().find(|name| changes_the_tests(name)) {
            anyhow::bail!("{name} changes what the tests do: unset it");
        }
        let head = self.git(&["rev-parse", "HEAD"])?;
        anyhow::ensure!(
            self.matches(&head),
            "files differ from the last commit: commit them first"
        );
        Ok(head)
    }

    fn path(&self, slice: &str) -> PathBuf {
        self.root.join(FOLDER).join(format!("{slice}.json"))
    }

    fn git(&self, words: &[&str]) -> anyhow::Result<String> {
        let root = self.root.to_string_lossy();
        let text = crate::workspace::output("git", &[&["-C", &root], words].concat())?;
        Ok(text.trim().to_owned())
    }
}

fn changes_the_tests(variable: &str) -> bool {
    PREFIXES.iter().any(|prefix| variable.starts_with(prefix)) && !HARMLESS.contains(&variable)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A repository with one commit.
    pub(in crate::test) struct Checkout {
        pub(in crate::test) passes: Passes,
        _folder: tempfile::TempDir,
    }

    impl Checkout {
        pub(in crate::test) fn new() -> Self {
            let folder = tempfile::tempdir().unwrap();
            let checkout = Self {
                passes: Passes::under(folder.path().to_owned()),
                _folder: folder,
            };
            checkout.passes.git(&["init"]).unwrap();
            checkout.write("code.rs", "one");
            checkout.commit();
            checkout
        }

        pub(in crate::test) fn write(&self, file: &str, text: &str) {
            crate::workspace::write(&self.passes.root.join(file), text.as_bytes()).unwrap();
        }

        pub(in crate::test) fn commit(&self) {
            self.passes.git(&["add", "--all"]).unwrap();
            let commit = "-c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -m change";
            let words: Vec<_> = commit.split(' ').collect();
            self.passes.git(&words).unwrap();
        }
    }

    #[test]
    fn a_pass_counts_after_its_record_is_committed_and_not_after_any_other_change() {
        let checkout = Checkout::new();
        let passes = &checkout.passes;
        let commit = passes.tested_commit([]).unwrap();
        checkout.write("dev/passes/a.json", "{}");
        assert!(passes.matches(&commit));
        checkout.commit();
        assert!(passes.matches(&commit));
        checkout.write("new.rs", "");
        assert!(!passes.matches(&commit));
        checkout.commit();
        assert!(!passes.matches(&commit));
    }

    #[test]
    fn a_commit_that_the_clone_lacks_matches_nothing() {
        let checkout = Checkout::new();
        assert!(!checkout.passes.matches(&"1".repeat(40)));
        assert!(!checkout.passes.matches("--quiet"));
    }

    #[test]
    fn no_commit_describes_a_run_with_changed_files_or_with_another_binary() {
        let checkout = Checkout::new();
        let tested = |variable: &str| checkout.passes.tested_commit([variable.to_owned()]);
        assert!(tested("E2E_LANES").is_ok());
        assert!(tested("E2E_PATIENCE").is_err());
        let error = tested("ROCKETMQ_BIN").unwrap_err().to_string();
        assert!(error.contains("ROCKETMQ_BIN"), "{error}");
        checkout.write("code.rs", "two");
        let error = tested("HOME").unwrap_err().to_string();
        assert!(error.contains("commit them"), "{error}");
    }

    #[test]
    fn a_damaged_record_is_an_error_that_names_its_file() {
        let checkout = Checkout::new();
        checkout.write("dev/passes/a.json", "<<<<<<< HEAD");
        let error = checkout.passes.last("a").unwrap_err().to_string();
        assert!(error.contains("a.json"), "{error}");
    }
}
