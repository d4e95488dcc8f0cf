//! What came of a step, read from the output of its tool.
//!
//! **Invariant:** what a person needs of a log (counts, failures, measurements) is in the [`Outcome`].

use serde::Deserialize;
use std::time::Duration;

pub(super) const FAILURE_LINES_MAX: usize = 60;

/// What came of a step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) passed: u64,
    pub(super) failed: u64,
    pub(super) skipped: u64,
    pub(super) seconds: u64,
    /// Of its process and of all that this one waited for. Containers are not among them.
    pub(super) cpu: Duration,
    /// Tests that passed and measured something, a line each.
    pub(super) figures: Vec<String>,
    /// What a person needs to see, already in lines.
    pub(super) failures: Vec<String>,
}

impl Outcome {
    /// In words.
    pub(super) fn summary(&self, counts: bool) -> String {
        if !counts {
            let word = if self.failed == 0 { "ok" } else { "not ok" };
            return word.to_owned();
        }
        format!(
            "{} tests passed, {} failed, {} skipped",
            self.passed, self.failed, self.skipped
        )
    }

    /// Of a suite that was not begun.
    pub(super) fn left_out(why: &str) -> Self {
        Self {
            skipped: 1,
            failures: vec![format!("left out: {why}")],
            ..Self::default()
        }
    }

    pub(super) fn broken(why: Vec<String>) -> Self {
        Self {
            failed: 1,
            failures: why,
            ..Self::default()
        }
    }
}

/// The report of the runner.
#[derive(Deserialize)]
pub(super) struct Report {
    cases: Vec<Case>,
}

#[derive(Deserialize)]
struct Case {
    name: String,
    outcome: String,
    detail: String,
}

/// Reads `Summary [ 1.0s] 5 tests run: 3 passed (1 slow), 1 failed, 1 timed out, 0 skipped`, the names of the
/// failed tests below it, and their panics above it.
pub(super) fn count_nextest(text: &str) -> Option<Outcome> {
    let (output, summary) = text.rsplit_once("  Summary [")?;
    let mut lines = summary.lines();
    let words: Vec<&str> = lines.next()?.split([' ', ',', '/']).collect();
    let count = |what: &str| -> u64 {
        let pair = words.windows(2).find(|pair| pair[1].starts_with(what));
        pair.and_then(|pair| pair[0].parse().ok()).unwrap_or(0)
    };
    let panics = output.split("  thread ").skip(1);
    let failures = lines.chain(panics.flat_map(|panic| panic.lines().take(4)));
    Some(Outcome {
        passed: count("passed"),
        failed: count("test").saturating_sub(count("passed")),
        skipped: count("skipped"),
        failures: failures
            .take(FAILURE_LINES_MAX)
            .map(str::to_owned)
            .collect(),
        ..Outcome::default()
    })
}

/// The name of each test that failed, and the first lines that it left.
pub(super) fn failures_of_unit_tests(text: &str) -> Vec<String> {
    let told = text.split("\n---- ").skip(1).flat_map(|report| {
        let lines = report.lines().take_while(|line| *line != "failures:");
        lines.filter(|line| !line.is_empty()).take(6)
    });
    let shown = |line: &str| match line.strip_suffix(" stdout ----") {
        Some(name) => format!("FAILED {name}"),
        None => format!("    {line}"),
    };
    told.take(FAILURE_LINES_MAX).map(shown).collect()
}

/// Adds up the lines `test result: ok. 3 passed; 0 failed; 1 ignored; …`.
pub(super) fn count_unit_tests(text: &str) -> Outcome {
    let mut outcome = Outcome::default();
    let results = text
        .lines()
        .filter_map(|line| line.strip_prefix("test result: "));
    for line in results {
        let counted = line.split_once(". ").map_or(line, |(_, counted)| counted);
        for part in counted.split("; ") {
            let mut words = part.split_whitespace();
            let number = words.next().and_then(|word| word.parse::<u64>().ok());
            match (number, words.next()) {
                (Some(number), Some("passed")) => outcome.passed += number,
                (Some(number), Some("failed")) => outcome.failed += number,
                (Some(number), Some("ignored")) => outcome.skipped += number,
                _ => {}
            }
        }
    }
    outcome
}

pub(super) fn count_cases(report: &Report) -> Outcome {
    let mut outcome = Outcome::default();
    for case in &report.cases {
        match case.outcome.as_str() {
            "passed" => {
                outcome.passed += 1;
                let figures = case.detail.lines().next();
                outcome
                    .figures
                    .extend(figures.map(|figures| format!("{}: {figures}", case.name)));
            }
            "skipped" => {
                outcome.skipped += 1;
                let why = format!(
                    "skipped: {}",
                    case.detail.lines().next().unwrap_or_default()
                );
                if !outcome.failures.contains(&why) {
                    outcome.failures.push(why);
                }
            }
            _ => {
                outcome.failed += 1;
                outcome.failures.push(format!("FAILED {}", case.name));
                let detail = case.detail.lines().take(40);
                outcome
                    .failures
                    .extend(detail.map(|line| format!("    {line}")));
            }
        }
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_of_all_test_programs_are_added_up() {
        let text = "test a ... ok\n\
            test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.01s\n\
            test result: FAILED. 2 passed; 4 failed; 0 ignored; 0 measured; 0 filtered out\n";
        let outcome = count_unit_tests(text);
        assert_eq!((outcome.passed, outcome.failed, outcome.skipped), (5, 4, 1));
    }

    #[test]
    fn under_nextest_every_test_that_did_not_pass_has_failed() {
        let text = "    thread 'a' panicked\n    why\n\n\n     Summary [ 1.0s] 5 tests run: \
            3 passed (1 slow), 1 failed, 1 timed out, 4 skipped\nFAIL a\n";
        let outcome = count_nextest(text).unwrap();
        assert_eq!((outcome.passed, outcome.failed, outcome.skipped), (3, 2, 4));
        assert_eq!(outcome.failures[..3], ["FAIL a", "'a' panicked", "    why"]);
    }

    #[test]
    fn a_unit_test_that_failed_is_named_with_its_reason() {
        let text =
            "test a ... FAILED\n\nfailures:\n\n---- a stdout ----\n\nwhy\n\nfailures:\n    a\n";
        assert_eq!(failures_of_unit_tests(text), ["FAILED a", "    why"]);
    }

    #[test]
    fn a_failed_case_is_named_and_what_is_skipped_has_its_reason_once() {
        let text = r#"{"cases":[{"name":"a","outcome":"passed","detail":"7 ms"},
            {"name":"b","outcome":"failed","detail":"why\nmore"},
            {"name":"c","outcome":"skipped","detail":"no docker"},
            {"name":"d","outcome":"skipped","detail":"no docker"}],"seconds":3}"#;
        let report: Report = serde_json::from_str(text).unwrap();
        let outcome = count_cases(&report);
        assert_eq!((outcome.passed, outcome.failed, outcome.skipped), (1, 1, 2));
        let lines = ["FAILED b", "    why", "    more", "skipped: no docker"];
        assert_eq!(outcome.failures, lines);
        assert_eq!(outcome.figures, ["a: 7 ms"]);
    }
}
