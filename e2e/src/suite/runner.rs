//! What a row of the [suites](super::suites) says, and running one.
//!
//! **Invariant:** a word of `--only` that matches no test is an error, so a renamed test never shrinks a run in silence.

use super::suites::SUITES;
use super::{Case, Chosen, Results, fixtures};
use crate::target::Against;
use crate::variant;
use clap::builder::PossibleValue;
use rmq_testing::{Flush, Variant};
use std::path::Path;
use std::time::Instant;

pub(super) type List = fn() -> anyhow::Result<Vec<String>>;
type Play = fn(&Call<'_>) -> anyhow::Result<Vec<Case>>;

/// A suite.
#[derive(Clone, Copy, Debug)]
pub struct Suite {
    name: &'static str,
    about: &'static str,
    play: Play,
    /// A suite has no list if it is a single test, or if another language's tool finds its tests.
    list: Option<List>,
    draw: Option<Draw>,
    takes_any_server: bool,
}

/// What a suite is asked to do.
pub(super) struct Call<'a> {
    pub(super) against: Against,
    /// For a suite with a list.
    pub(super) chosen: &'a Chosen,
    /// For a suite without one: a pattern of its own tool.
    pub(super) only: Option<&'a str>,
    pub(super) rounds: Option<u32>,
    pub(super) log: &'a Path,
}

/// Where a cluster that the suite's tests share gets its I/O threads and flush mode. Tests with their own clusters
/// draw from their own names, but only if the suite draws.
#[derive(Clone, Copy, Debug)]
pub(super) enum Draw {
    OfName,
    /// For a suite with one cluster, in which a draw from the name would leave three variants untested.
    OfSeed,
    /// For a suite whose reference is Java's broker, with its default flush mode.
    OnlyThreads,
}

impl clap::ValueEnum for Suite {
    fn value_variants<'a>() -> &'a [Self] {
        SUITES
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new(self.name).help(self.about))
    }
}

/// `SUITE::NAME` for each test of the suites that have a list.
pub fn test_names() -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for suite in SUITES {
        let tests = suite.tests()?.unwrap_or_default();
        names.extend(tests.iter().map(|test| format!("{}::{test}", suite.name)));
    }
    Ok(names)
}

/// Runs a suite. Each of `only` is a test's name or a part of names, or else a pattern of the suite's own tool (Java
/// classes, Go's `-run`). `rounds` counts kills and failovers. The tools' own output goes to `log`.
pub fn run(
    suite: Suite,
    against: Against,
    only: &[String],
    rounds: Option<u32>,
    log: &Path,
) -> anyhow::Result<Results> {
    let started = Instant::now();
    let chosen = &suite.choose(only)?;
    let play = |only| {
        suite.play(&Call {
            against,
            chosen,
            only,
            rounds,
            log,
        })
    };
    let cases = if suite.list.is_some() || only.is_empty() {
        play(None)?
    } else {
        let each = only.iter().map(|pattern| play(Some(pattern)));
        each.collect::<anyhow::Result<Vec<_>>>()?.concat()
    };
    Ok(Results {
        cases,
        seconds: started.elapsed().as_secs(),
    })
}

impl Suite {
    pub(super) const fn new(name: &'static str, about: &'static str, play: Play) -> Self {
        Self {
            name,
            about,
            play,
            list: None,
            draw: None,
            takes_any_server: false,
        }
    }

    pub(super) const fn lists(self, list: List) -> Self {
        let list = Some(list);
        Self { list, ..self }
    }

    pub(super) const fn draws(self, draw: Draw) -> Self {
        let draw = Some(draw);
        Self { draw, ..self }
    }

    /// It accepts every value of `--against`.
    pub(super) const fn any_server(self) -> Self {
        Self {
            takes_any_server: true,
            ..self
        }
    }

    fn tests(self) -> anyhow::Result<Option<Vec<String>>> {
        self.list.map(|list| list()).transpose()
    }

    fn choose(self, only: &[String]) -> anyhow::Result<Chosen> {
        let Some(tests) = self.tests()? else {
            return Ok(Chosen(Vec::new()));
        };
        choose(tests, only.iter().map(String::as_str))
    }

    fn variant(self) -> Option<Variant> {
        let of_name = Variant::of_name(self.name);
        Some(match self.draw? {
            Draw::OfName => of_name,
            Draw::OfSeed => Variant::of_seed(fixtures::chance::seed()),
            Draw::OnlyThreads => Variant {
                flush: Flush::Async,
                ..of_name
            },
        })
    }

    fn play(self, call: &Call<'_>) -> anyhow::Result<Vec<Case>> {
        anyhow::ensure!(
            self.takes_any_server || call.against == Against::Ours,
            "this suite tests only our servers"
        );
        let (played, used) = variant::under(self.variant(), || {
            let cases = (self.play)(call)?;
            let log = call.log.display();
            anyhow::ensure!(!cases.is_empty(), "the suite ran no test; see {log}");
            Ok(cases)
        });
        let Some(used) = used else {
            return played;
        };
        eprintln!("the suite ran with {used}");
        let mut cases = played.map_err(|error| error.context(used))?;
        for case in &mut cases {
            case.note(used);
        }
        Ok(cases)
    }
}

/// A word that is a test's name, or the name in its brackets, means only that test. Any other means the tests that
/// have it in their names. No word means all.
fn choose<'a>(tests: Vec<String>, words: impl Iterator<Item = &'a str>) -> anyhow::Result<Chosen> {
    let mut chosen = Vec::new();
    for word in words {
        let bracketed = format!("[{word}] ");
        let is_name = |name: &&String| *name == word || name.starts_with(&bracketed);
        let mut meant: Vec<_> = tests.iter().filter(is_name).collect();
        if meant.is_empty() {
            meant.extend(tests.iter().filter(|name| name.contains(word)));
        }
        anyhow::ensure!(
            !meant.is_empty(),
            "no test has `{word}` in its name: see `rmq-e2e list`"
        );
        chosen.extend(meant.into_iter().cloned());
    }
    Ok(Chosen(if chosen.is_empty() { tests } else { chosen }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::{self, Set};

    fn chosen(words: &[&str]) -> anyhow::Result<Vec<String>> {
        Ok(choose(kubernetes::tests(Set::Usual), words.iter().copied())?.0)
    }

    #[test]
    fn every_name_selects_exactly_one_test() {
        let tests = [Set::Usual, Set::Soaks].map(kubernetes::tests);
        for tests in tests {
            for test in &tests {
                let (name, _) = test[1..].split_once(']').unwrap();
                for word in [name, test] {
                    assert_eq!(
                        choose(tests.clone(), [word].into_iter()).unwrap().0,
                        [test.as_str()]
                    );
                }
            }
        }
    }

    #[test]
    fn other_words_select_by_title() {
        let found = chosen(&["readme", "image that is missing"]).unwrap();
        let names: Vec<_> = found.iter().filter_map(|it| it.split(' ').next()).collect();
        assert_eq!(names, ["[readme]", "[roll-missing-image]"]);
    }

    #[test]
    fn a_name_in_brackets_that_no_test_has_is_an_error_even_if_sentences_have_the_word() {
        assert_eq!(chosen(&["[readme]", "[switchover]"]).unwrap().len(), 2);
        assert!(chosen(&["[readme]", "master"]).unwrap().len() > 2);
        let error = chosen(&["[readme]", "[master]"]).unwrap_err();
        assert!(error.to_string().contains("[master]"), "{error}");
    }
}
