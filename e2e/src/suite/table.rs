//! Chooses and runs the tests of a table whose rows begin with a name.
//!
//! **Invariant:** a result is printed as soon as its test ends, and every chosen test has a result.

use super::{Case, Outcome};
use crate::{lanes, variant};
use rmq_testing::Variant;

/// A row of such a table.
pub(crate) trait Named {
    fn name(&self) -> &str;
}

impl<S: AsRef<str>, A> Named for (S, A) {
    fn name(&self) -> &str {
        self.0.as_ref()
    }
}

impl<A, B> Named for (&str, A, B) {
    fn name(&self) -> &str {
        self.0
    }
}

pub(crate) fn names(tests: &[impl Named]) -> Vec<String> {
    tests.iter().map(|test| test.name().to_owned()).collect()
}

/// The names of the tests that a suite is to run.
#[derive(Debug)]
pub(crate) struct Chosen(pub(super) Vec<String>);

impl Chosen {
    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|chosen| chosen == name)
    }

    pub(super) fn among<'a, T: Named>(&self, tests: &'a [T]) -> Vec<&'a T> {
        tests.iter().filter(|test| self.has(test.name())).collect()
    }

    /// Runs the chosen tests one after the other.
    pub(crate) fn in_turn<T: Named>(
        &self,
        tests: &[T],
        mut play: impl FnMut(&T) -> anyhow::Result<String>,
    ) -> Vec<Case> {
        let chosen = self.among(tests).into_iter();
        let of_suite = variant::drawn();
        chosen
            .map(|test| with_own_draw(of_suite, test, || play(test)))
            .collect()
    }

    /// The same for tests that share a cluster, which a failure leaves broken: the rest are then skipped.
    pub(super) fn until_failure<T: Named>(
        &self,
        tests: &[T],
        mut play: impl FnMut(&T) -> anyhow::Result<String>,
    ) -> Vec<Case> {
        let mut cases: Vec<Case> = Vec::new();
        for test in self.among(tests) {
            if cases.iter().any(|case| case.outcome == Outcome::Failed) {
                cases.push(Case::skipped(test.name(), "a case before it failed"));
            } else {
                cases.push(report(Case::of(test.name(), play(test))));
            }
        }
        cases
    }

    /// Runs the chosen tests all at once, for those that mostly wait. Each gets a number of its own.
    pub(super) fn all_at_once<T: Named + Sync>(
        &self,
        tests: &[T],
        play: impl Fn(usize, &T) -> anyhow::Result<String> + Sync,
    ) -> Vec<Case> {
        let play = &play;
        std::thread::scope(|scope| {
            let chosen = self.among(tests).into_iter().enumerate();
            let threads: Vec<_> = chosen
                .map(|(number, test)| {
                    scope.spawn(move || report(Case::of(test.name(), play(number, test))))
                })
                .collect();
            let ended = threads.into_iter().map(std::thread::ScopedJoinHandle::join);
            ended
                .map(|it| it.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        })
    }

    /// Runs the chosen tests, several at a time.
    pub(super) fn side_by_side<T: Named + Sync>(
        &self,
        tests: &[T],
        play: impl Fn(&T) -> anyhow::Result<String> + Sync,
    ) -> Vec<Case> {
        self.side_by_side_in(lanes::LANES, tests, play)
    }

    /// The same with another number of lanes.
    pub(super) fn side_by_side_in<T: Named + Sync>(
        &self,
        lanes: usize,
        tests: &[T],
        play: impl Fn(&T) -> anyhow::Result<String> + Sync,
    ) -> Vec<Case> {
        let of_suite = variant::drawn();
        lanes::side_by_side_in(lanes, &self.among(tests), |test| {
            with_own_draw(of_suite, *test, || play(test))
        })
    }
}

/// In a suite that draws, the brokers that a test starts itself get the variant of its name.
fn with_own_draw(
    of_suite: Option<Variant>,
    test: &impl Named,
    play: impl FnOnce() -> anyhow::Result<String>,
) -> Case {
    let drawn = of_suite.map(|_| Variant::of_name(test.name()));
    report(Case::under(drawn, test.name(), play))
}

fn report(case: Case) -> Case {
    eprintln!("{}: {:?}: {}", case.name, case.outcome, case.detail);
    case
}
