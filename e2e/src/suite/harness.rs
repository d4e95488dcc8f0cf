//! The suites as tests that are listed, filtered and reported as by `cargo test`.
//!
//! **Invariant:** a suite runs once, with all of its chosen tests, because they may share a cluster. A check that
//! the suite adds, such as the verdict on the whole history, belongs to each of them.

use super::runner::Call;
use super::suites::SUITES;
use super::{Case, Chosen, Outcome, Suite};
use crate::target::Against;
use libtest_mimic::{Arguments, Completion, Failed, Trial};
use std::sync::{Arc, LazyLock};

/// Lists or runs the tests that the arguments select; `Ok(false)` if one failed.
pub fn test(mut arguments: Arguments) -> anyhow::Result<bool> {
    // Some suites need the host to themselves.
    arguments.test_threads.get_or_insert(1);
    let mut all = Vec::new();
    for suite in SUITES {
        all.extend(trials(*suite, &arguments)?);
    }
    anyhow::ensure!(
        arguments.list || !all.iter().all(|it| arguments.is_filtered_out(it)),
        "no test matches the filter: see --list"
    );
    anyhow::ensure!(
        std::env::var_os("E2E_PROMISES").is_none(),
        "E2E_PROMISES is for whole suites: unset it, and give a filter such as '[switchover]'"
    );
    Ok(!libtest_mimic::run(&arguments, all).has_failed())
}

fn trials(suite: Suite, arguments: &Arguments) -> anyhow::Result<Vec<Trial>> {
    let prefix = suite.name;
    let is_ignored = suite.is_ignored;
    let path = |name: &str| format!("{prefix}::{name}");
    let is_chosen = |name: &&String| {
        let trial = Trial::test(path(name), || Ok(())).with_ignored_flag(is_ignored);
        !arguments.is_filtered_out(&trial)
    };
    let names = suite.tests()?.unwrap_or_else(|| vec![WHOLE.to_owned()]);
    let chosen = Chosen(names.iter().filter(is_chosen).cloned().collect());
    let log = std::env::temp_dir().join(format!("rmq-e2e-{}-{prefix}.log", std::process::id()));
    let run = Arc::new(LazyLock::new(move || {
        let call = Call {
            against: Against::Ours,
            chosen: &chosen,
            only: None,
            rounds: None,
            log: &log,
        };
        (suite.play(&call), chosen)
    }));
    let trials = names.into_iter().map(|name| {
        let run = Arc::clone(&run);
        let trial = Trial::ignorable_test(path(&name), move || match &**run {
            (Ok(cases), chosen) => verdict(&name, chosen, cases),
            (Err(error), _) => Err(format!("{error:#}").into()),
        });
        trial.with_ignored_flag(is_ignored)
    });
    Ok(trials.collect())
}

/// The one test of a suite that has no list of its own.
const WHOLE: &str = "all";

fn verdict(name: &str, chosen: &Chosen, cases: &[Case]) -> Result<Completion, Failed> {
    let failures: Vec<String> = cases
        .iter()
        .filter(|case| case.outcome == Outcome::Failed)
        .filter(|case| case.name == name || !chosen.has(&case.name))
        .map(|case| format!("{}: {}", case.name, case.detail))
        .collect();
    if !failures.is_empty() {
        return Err(failures.join("\n").into());
    }
    let own = cases
        .iter()
        .filter(|case| case.name == name || name == WHOLE);
    match own.max_by_key(|case| case.outcome == Outcome::Passed) {
        Some(case) if case.outcome == Outcome::Passed => Ok(Completion::Completed),
        Some(case) => Ok(Completion::ignored_with(&case.detail)),
        None => Err("the suite ended before this test".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_that_matches_no_test_is_an_error() {
        let error = test(Arguments::from_iter(["test", "no such test"])).unwrap_err();
        assert!(error.to_string().contains("--list"), "{error}");
    }

    #[test]
    fn a_test_fails_with_a_check_of_its_suite_and_not_with_another_test() {
        let chosen = Chosen(["a", "b", "c"].map(str::to_owned).to_vec());
        let failed = |name| Case::of(name, Err(anyhow::anyhow!("lost")));
        let mut cases = vec![Case::of("a", Ok(String::new())), failed("b")];
        let passed = ["a", "b", "c"].map(|name| verdict(name, &chosen, &cases).is_ok());
        assert_eq!(passed, [true, false, false]);
        cases.push(failed("the history"));
        assert!(verdict("a", &chosen, &cases).is_err());
    }
}
