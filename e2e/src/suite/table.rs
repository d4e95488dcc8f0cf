//! Runs the tests of a table whose rows begin with a name.
//!
//! **Invariant:** a result is printed as soon as its test ends, and a failure does not stop the other tests.

use super::Case;
use crate::lanes;

/// A row of such a table.
pub(super) trait Named {
    fn name(&self) -> &str;
}

impl<A> Named for (&str, A) {
    fn name(&self) -> &str {
        self.0
    }
}

impl<A, B> Named for (&str, A, B) {
    fn name(&self) -> &str {
        self.0
    }
}

/// Runs the tests whose names contain `only`, one after the other.
pub(super) fn in_turn<T: Named>(
    tests: &[T],
    only: Option<&str>,
    mut play: impl FnMut(&T) -> anyhow::Result<String>,
) -> Vec<Case> {
    let chosen = chosen(tests, only).into_iter();
    chosen.map(|test| report(test, play(test))).collect()
}

/// The same, several at a time.
pub(super) fn side_by_side<T: Named + Sync>(
    tests: &[T],
    only: Option<&str>,
    play: impl Fn(&T) -> anyhow::Result<String> + Sync,
) -> Vec<Case> {
    lanes::side_by_side(&chosen(tests, only), |test| report(*test, play(test)))
}

/// The tests whose names contain `only`.
pub(super) fn chosen<'a, T: Named>(tests: &'a [T], only: Option<&str>) -> Vec<&'a T> {
    let is_wanted = |test: &&T| only.is_none_or(|part| test.name().contains(part));
    tests.iter().filter(is_wanted).collect()
}

fn report(test: &impl Named, played: anyhow::Result<String>) -> Case {
    let case = Case::of(test.name(), played);
    eprintln!("{}: {:?}: {}", case.name, case.outcome, case.detail);
    case
}
