//! One step of a run: a row of the catalogue with the tests that were chosen from it.
//!
//! **Invariant:** a step's own output goes to a log of its name. A step that was to run tests and ran none has failed,
//! and so has one whose tool ends with an error, whatever it has reported.

use super::options::ALL;
use super::outcome::{self, FAILURE_LINES_MAX, Outcome, Report};
use super::plan::Test;
use super::row::{Kind, Row};
use super::schedule::Turn;
use super::{needs, process};
use crate::workspace;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

/// Most tests wait more than they compute.
const THREADS_MIN: usize = 6;

/// The tests of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Tests {
    /// What the suite's tool finds for these patterns; without any, all.
    Patterns(Vec<String>),
    /// Exactly these.
    Listed {
        /// The crates that have them; none stands for all.
        packages: Vec<String>,
        tests: Vec<Test>,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) row: &'static Row,
    pub(super) tests: Tests,
    pub(super) variables: Vec<(&'static str, String)>,
    /// The build that it needs, beside the binaries.
    pub(super) build: Option<&'static str>,
    /// Otherwise a test that skips itself has failed.
    pub(super) may_skip: bool,
}

impl Step {
    pub(super) fn new(
        row: &'static Row,
        tests: Tests,
        mut variables: Vec<(&'static str, String)>,
    ) -> Self {
        variables.extend(
            row.variables
                .iter()
                .map(|(name, value)| (*name, (*value).to_owned())),
        );
        Self {
            row,
            tests,
            variables,
            build: row.build,
            may_skip: true,
        }
    }

    /// The filters that select its tests.
    pub(super) fn names(&self) -> Vec<String> {
        let names = match &self.tests {
            _ if self.row.depth().is_none() => Vec::new(),
            Tests::Patterns(patterns) if patterns.is_empty() => vec![ALL],
            Tests::Patterns(patterns) => patterns.iter().map(String::as_str).collect(),
            Tests::Listed { tests, .. } => tests.iter().map(|test| test.name.as_str()).collect(),
        };
        names
            .iter()
            .map(|name| format!("{}::{name}", self.row.name))
            .collect()
    }

    /// Runs it; says on the way that it still does.
    pub(super) fn run(&self, logs: &Path, place: &str) -> Outcome {
        let started = Instant::now();
        let log = logs.join(format!("{}.log", self.row.name));
        let mut cargo = self.command(env!("CARGO"));
        let outcome = match self.row.kind {
            Kind::Rust => self.test_crates(cargo, &log, place),
            Kind::CargoTest(words) => {
                cargo
                    .arg("test")
                    .args(words.split(' '))
                    .args(["--no-fail-fast", "--"])
                    .args(self.patterns());
                tests(cargo, &log, place)
                    .and_then(|outcome| Ok(self.with_unmatched(outcome, &process::text(&log)?)))
            }
            Kind::Cargo(words) => {
                cargo.args(words.split(' '));
                build(cargo, &log, place)
            }
            Kind::Runner(name) => {
                let mut runner = self.command(runner());
                runner.args(["run", name]);
                runner.args(self.patterns().iter().map(|it| format!("--only={it}")));
                suite(runner, &log, place)
            }
        }
        .unwrap_or_else(|error| Outcome::broken(vec![format!("{error:#}")]));
        let mut outcome = self.judge(outcome);
        outcome.seconds = started.elapsed().as_secs();
        if outcome.failed > 0 {
            outcome.failures.push(format!("log: {}", log.display()));
        }
        outcome
    }

    fn patterns(&self) -> Vec<&str> {
        match &self.tests {
            Tests::Patterns(patterns) => patterns.iter().map(String::as_str).collect(),
            Tests::Listed { tests, .. } => {
                tests.iter().map(|test| test.own_name.as_str()).collect()
            }
        }
    }

    fn judge(&self, mut outcome: Outcome) -> Outcome {
        if !self.may_skip && outcome.skipped > 0 {
            outcome.failed += std::mem::take(&mut outcome.skipped);
            let why = "FAILED: every test of this step must run";
            outcome.failures.push(why.to_owned());
        }
        if self.row.counts() && outcome.passed + outcome.failed + outcome.skipped == 0 {
            outcome.failed = 1;
            outcome.failures.push(format!(
                "FAILED: no test matches {}",
                self.names().join(" ")
            ));
        }
        outcome
    }

    /// `cargo test` ignores a pattern that matches nothing, as long as another one does.
    fn with_unmatched(&self, mut outcome: Outcome, log: &str) -> Outcome {
        if outcome.failed > 0 {
            return outcome;
        }
        let ran = log
            .lines()
            .filter_map(|line| line.strip_prefix("test ")?.split_once(" ... "));
        let names: Vec<_> = ran.map(|(name, _)| name).collect();
        for pattern in self.patterns() {
            if !names.iter().any(|name| name.contains(pattern)) {
                outcome.failed += 1;
                let suite = self.row.name;
                outcome
                    .failures
                    .push(format!("FAILED: no test matches {suite}::{pattern}"));
            }
        }
        outcome
    }

    fn test_crates(&self, mut cargo: Command, log: &Path, place: &str) -> anyhow::Result<Outcome> {
        let threads = std::env::var("RUST_TEST_THREADS").ok();
        if workspace::output(env!("CARGO"), &["nextest", "--version"]).is_ok() {
            cargo.args(nextest_arguments(threads.as_deref()));
        } else {
            let cores = std::thread::available_parallelism().map_or(1, usize::from);
            let threads = threads.unwrap_or_else(|| cores.max(THREADS_MIN).to_string());
            cargo.arg("test").env("RUST_TEST_THREADS", threads);
        }
        let has_openssl = needs::has_openssl();
        if !has_openssl {
            workspace::say(&format!(
                "{place}   left out: the TLS tests that need `openssl`"
            ));
        }
        cargo.args(["--tests", "--no-fail-fast"]);
        let Tests::Listed { packages, .. } = &self.tests else {
            cargo.arg("--workspace");
            if !has_openssl {
                cargo.args(["--", "--skip", "openssl::"]);
            }
            return tests(cargo, log, place);
        };
        let mut names = self.patterns();
        names.retain(|name| has_openssl || !name.contains("openssl::"));
        anyhow::ensure!(
            !names.is_empty(),
            "these tests need the openssl command: install it"
        );
        cargo
            .args(selection(packages))
            .args(["--", "--exact"])
            .args(&names);
        Ok(among_chosen(tests(cargo, log, place)?, names.len()))
    }

    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = if self.row.turn == Turn::Background {
            let mut nice = workspace::command("nice");
            // At the lowest priority it would get almost no time on a host that is busy with other work.
            nice.args(["-n", "10"]).arg(program);
            nice
        } else {
            workspace::command(program)
        };
        let unset = self
            .variables
            .iter()
            .filter(|(name, _)| std::env::var_os(name).is_none());
        command.envs(unset.cloned());
        command
    }
}

/// Nextest also counts the tests that were not chosen as skipped, and Cargo succeeds if none of the chosen ones runs.
fn among_chosen(mut outcome: Outcome, chosen: usize) -> Outcome {
    let ran = outcome.passed + outcome.failed;
    if ran == 0 {
        let why = "FAILED: none of the chosen tests has a result";
        outcome.failed = 1;
        outcome.failures.push(why.to_owned());
    }
    outcome.skipped = (chosen as u64).saturating_sub(outcome.passed + outcome.failed);
    outcome
}

/// Cargo's options for these crates, or for all. Each crate's tests use `dev/features`, so that any selection shares
/// the dependencies of the whole workspace.
pub(super) fn selection(packages: &[String]) -> Vec<String> {
    if packages.is_empty() {
        return vec!["--workspace".to_owned()];
    }
    packages
        .iter()
        .map(|name| format!("--package={name}"))
        .collect()
}

/// Nextest ignores `RUST_TEST_THREADS`. Its options outrank its own variables, such as `NEXTEST_RETRIES`.
fn nextest_arguments(threads: Option<&str>) -> Vec<&str> {
    let mut arguments = vec!["nextest", "run", "--color=never", "--retries=0"];
    if let Some(threads) = threads {
        arguments.extend(["--test-threads", threads]);
    }
    arguments
}

fn build(command: Command, log: &Path, place: &str) -> anyhow::Result<Outcome> {
    let ended = process::run(command, log, place)?;
    Ok(with_end(Outcome::default(), &ended, log))
}

fn tests(command: Command, log: &Path, place: &str) -> anyhow::Result<Outcome> {
    let ended = process::run(command, log, place)?;
    let text = process::text(log)?;
    let outcome = outcome::count_nextest(&text).unwrap_or_else(|| Outcome {
        failures: outcome::failures_of_unit_tests(&text),
        ..outcome::count_unit_tests(&text)
    });
    Ok(with_end(outcome, &ended, log))
}

/// A tool can fail without a failed test: the code does not compile, the process is killed, or the runner finds after
/// its report that a server broke a rule for locks.
fn with_end(mut outcome: Outcome, ended: &process::Ended, log: &Path) -> Outcome {
    if !ended.status.success() && outcome.failed == 0 {
        outcome.failed = 1;
        outcome.failures = last_words(ended, log);
    }
    outcome.cpu = ended.cpu;
    outcome
}

fn last_words(ended: &process::Ended, log: &Path) -> Vec<String> {
    let mut lines = process::tail(log, FAILURE_LINES_MAX);
    if lines.is_empty() {
        lines.push("its log is empty: check whether the log's volume is full".to_owned());
    }
    lines.push(format!("FAILED: it ended with {}", ended.status));
    lines
}

pub(super) fn runner() -> PathBuf {
    workspace::target().join("debug/rmq-e2e")
}

/// The dev build, unless `ROCKETMQ_BIN` names another.
fn tested_binary() -> PathBuf {
    let given = std::env::var_os("ROCKETMQ_BIN");
    // The steps run in the workspace's root, not in the caller's folder.
    let given = given.and_then(|path| std::path::absolute(path).ok());
    given.unwrap_or_else(|| workspace::target().join("debug/rocketmq"))
}

fn suite(mut command: Command, log: &Path, place: &str) -> anyhow::Result<Outcome> {
    let report = log.with_extension("report.json");
    // A report of an earlier run must not speak for this one.
    let _ = std::fs::remove_file(&report);
    command
        .arg("--log")
        .arg(log.with_extension("tools.log"))
        .arg("--report")
        .arg(&report)
        .env("ROCKETMQ_BIN", tested_binary());
    let ended = process::run(command, log, place)?;
    let text = std::fs::read_to_string(&report).unwrap_or_default();
    let outcome = match serde_json::from_str::<Report>(&text) {
        Ok(cases) => outcome::count_cases(&cases),
        Err(error) => {
            let mut why = last_words(&ended, log);
            why.push(format!("{} has no results: {error}", report.display()));
            Outcome::broken(why)
        }
    };
    Ok(with_end(outcome, &ended, log))
}

#[cfg(test)]
mod tests {
    use super::super::catalogue;
    use super::*;

    fn step(name: &str) -> Step {
        let row = catalogue::suites().find(|row| row.name == name).unwrap();
        Step::new(row, Tests::Patterns(vec!["a".to_owned()]), Vec::new())
    }

    #[test]
    fn a_test_that_skips_itself_fails_only_in_a_step_that_allows_no_skips() {
        let judged = |may_skip| {
            let step = Step {
                may_skip,
                ..step("kubernetes")
            };
            let outcome = step.judge(Outcome::left_out("there is no Maven"));
            (outcome.failed, outcome.skipped)
        };
        assert_eq!(judged(false), (1, 0));
        assert_eq!(judged(true), (0, 1));
    }

    #[test]
    fn a_pattern_for_which_the_tool_finds_no_test_fails() {
        let outcome = step("simulation").judge(Outcome::default());
        assert_eq!(outcome.failures, ["FAILED: no test matches simulation::a"]);
        assert_eq!(step("clippy").judge(Outcome::default()).failed, 0);
    }

    #[test]
    fn a_pattern_that_matches_nothing_fails_beside_one_that_does() {
        let step = Step {
            tests: Tests::Patterns(vec!["seeds".to_owned(), "passed".to_owned()]),
            ..step("simulation")
        };
        let log = "test seeds::a ... ok\ntest result: ok. 1 passed; 0 failed\n";
        let outcome = step.with_unmatched(outcome::count_unit_tests(log), log);
        assert_eq!(
            outcome.failures,
            ["FAILED: no test matches simulation::passed"]
        );
    }

    #[test]
    fn nextest_never_retries_and_runs_as_many_tests_at_once_as_asked() {
        assert!(nextest_arguments(None).ends_with(&["--retries=0"]));
        assert!(nextest_arguments(Some("16")).ends_with(&["--retries=0", "--test-threads", "16"]));
    }

    #[test]
    fn only_chosen_tests_count_as_skipped_and_one_of_them_must_run() {
        let judged = |passed| {
            let reported = Outcome {
                passed,
                skipped: 90,
                ..Outcome::default()
            };
            let outcome = among_chosen(reported, 3);
            (outcome.failed, outcome.skipped)
        };
        assert_eq!(judged(2), (0, 1));
        assert_eq!(judged(0), (1, 2));
    }

    #[test]
    fn a_runner_that_fails_after_a_clean_report_has_failed() {
        let log = std::env::temp_dir().join(format!("xtask-late-{}.log", std::process::id()));
        let script = r#"echo '{"cases":[{"name":"a","outcome":"passed","detail":""}]}' > "$4"
            echo a server broke a rule; exit 1"#;
        let mut runner = Command::new("sh");
        runner.args(["-c", script, "runner"]);
        let outcome = suite(runner, &log, "").unwrap();
        std::fs::remove_file(log.with_extension("report.json")).unwrap();
        std::fs::remove_file(log).unwrap();
        assert_eq!((outcome.passed, outcome.failed), (1, 1));
        assert!(outcome.failures.concat().contains("broke a rule"));
    }

    #[test]
    fn a_suite_that_cannot_start_has_failed_whatever_an_earlier_run_reported() {
        let log = std::env::temp_dir().join(format!("xtask-suite-{}.log", std::process::id()));
        std::fs::write(log.with_extension("report.json"), r#"{"cases":[]}"#).unwrap();
        let mut runner = Command::new("sh");
        runner.args(["-c", "echo no cluster; exit 1"]);
        let outcome = suite(runner, &log, "").unwrap();
        std::fs::remove_file(log).unwrap();
        assert_eq!((outcome.failed, outcome.skipped), (1, 0));
        assert!(outcome.failures.concat().contains("no cluster"));
    }
}
