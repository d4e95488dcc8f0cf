//! Turns the options into the steps of a run.
//!
//! **Invariant:** pure. It asks for the names of a suite's tests only if it must choose among them, because that
//! takes a build. A filter that matches nothing is an error.

use super::catalogue::{self, BINARIES, CATALOGUE, DEV_IMAGE, IMAGE};
use super::change::Change;
use super::needs::Need;
use super::options::{Filter, Options};
use super::row::{Depth, Kind, Reason, Row};
use super::slices::Slice;
use super::step::{Step, Tests};
use std::collections::BTreeSet;

/// A test that its suite lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Test {
    /// What filters match: for a Rust test, its crate, its test binary unless that is the crate's, and its path.
    pub(super) name: String,
    /// What the tool that runs it calls it.
    pub(super) own_name: String,
}

/// Lists a row's tests; of the Rust tests, those of the given crates or of all. `None` if only its tool finds them.
pub(super) type Lister<'a> = dyn FnMut(&Row, &[String]) -> anyhow::Result<Option<Vec<Test>>> + 'a;

pub(super) struct Planner<'a> {
    options: &'a Options,
    /// At the quick depth.
    change: Option<&'a Change>,
    /// If the run is one slice of the depth `full`.
    slice: Option<&'a Slice>,
    list: &'a mut Lister<'a>,
    /// The filters and skips that have matched.
    matched: BTreeSet<&'a str>,
    /// Every listed test, for suggestions.
    seen: Vec<String>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        options: &'a Options,
        change: Option<&'a Change>,
        list: &'a mut Lister<'a>,
    ) -> Self {
        Self {
            options,
            change,
            slice: None,
            list,
            matched: BTreeSet::new(),
            seen: Vec::new(),
        }
    }

    pub(super) fn within(self, slice: Option<&'a Slice>) -> Self {
        Self { slice, ..self }
    }

    /// `has_image` says that the caller names an image for the Kubernetes tests.
    pub(super) fn plan(mut self, has_image: bool) -> anyhow::Result<Vec<Step>> {
        let options = self.options;
        let mut steps = Vec::new();
        for row in catalogue::suites() {
            steps.extend(self.choose(row)?);
        }
        let partial_skips = options.skips.iter().filter(|skip| !skip.is_whole());
        let mut filters = options.filters.iter().chain(partial_skips);
        if let Some(filter) = filters.find(|it| !self.matched.contains(it.given.as_str())) {
            anyhow::bail!(
                "`{}` matches no test. {}",
                filter.given,
                self.advice(filter)
            );
        }
        anyhow::ensure!(
            !steps.is_empty() || self.change.is_some(),
            "these options leave no test at the depth {}: `cargo xtask test --suites` shows each suite's depth and labels",
            options.depth().name()
        );
        if options.filters.is_empty() && self.change.is_none() {
            require_each_label(&steps, options)?;
        }
        for step in steps
            .iter_mut()
            .filter(|step| step.row.needs.contains(&Need::Cluster))
        {
            if has_image || options.production_image {
                step.variables.retain(|(name, _)| *name != DEV_IMAGE.0);
                step.build = (!has_image).then_some(IMAGE);
            }
        }
        Ok(with_builds(steps, options))
    }

    /// Whether the depth and the labels admit the row, and if so, whether only its sample.
    fn admits(&self, row: &Row) -> Option<Extent> {
        let options = self.options;
        if let Some(slice) = self.slice {
            return slice.has(row).then_some(Extent::Whole);
        }
        let has_label = row.labels().any(|label| options.labels.contains(&label));
        if !options.labels.is_empty() && !has_label {
            return None;
        }
        if let Some(change) = self.change {
            return change.runs(row).then_some(Extent::Whole);
        }
        let is_named = options.filters.iter().any(|it| it.suite == Some(row.name));
        if row.depth() <= Some(options.depth()) || (is_named && options.given_depth.is_none()) {
            return Some(Extent::Whole);
        }
        (options.depth() >= Depth::Ci && !row.sample.is_empty()).then_some(Extent::Sample)
    }

    fn choose(&mut self, row: &'static Row) -> anyhow::Result<Option<Step>> {
        let options = self.options;
        let filters = options.filters.iter();
        let mut filters: Vec<_> = filters.filter(|it| it.concerns(row)).collect();
        let skips: Vec<_> = options.skips.iter().filter(|it| it.skips_in(row)).collect();
        let is_out = skips.iter().any(|it| it.is_whole())
            || (filters.is_empty() && !options.filters.is_empty());
        let Some(extent) = self.admits(row).filter(|_| !is_out) else {
            return Ok(None);
        };
        let whole = filters.iter().filter(|it| it.is_whole());
        self.matched.extend(whole.map(|it| it.given.as_str()));
        let is_whole = filters.iter().all(|it| it.is_whole());
        let change = self.change.filter(|_| row.kind == Kind::Rust);
        let part = self.slice.filter(|slice| slice.is_part());
        let must_list = !is_whole
            || !skips.is_empty()
            || change.is_some()
            || part.is_some()
            || (options.list && !row.is_repeat);
        let packages = packages(&filters, change);
        let listed = if must_list {
            (self.list)(row, &packages)?
        } else {
            None
        };
        let tests = if let Some(mut tests) = listed {
            self.seen.extend(
                tests
                    .iter()
                    .map(|test| format!("{}::{}", row.name, test.name)),
            );
            tests.retain(|test| {
                let is_sampled = row.sample.iter().any(|part| test.name.contains(part));
                (extent == Extent::Whole || is_sampled)
                    && change.is_none_or(|change| change.runs_test(&test.name))
                    && (self.match_any(&filters, test) || filters.is_empty())
                    && !self.match_any(&skips, test)
            });
            if let Some(part) = part {
                tests = part.share(tests);
            }
            if tests.is_empty() {
                return Ok(None);
            }
            Tests::Listed { packages, tests }
        } else {
            filters.retain(|it| it.suite.is_some());
            if filters.is_empty() && !options.filters.is_empty() {
                return Ok(None);
            }
            self.patterns(row, extent, &filters, &skips)?
        };
        let mut step = Step::new(row, tests, options.seed_variables());
        // Each test of a sample guards something that no other test of the run does.
        step.may_skip = extent == Extent::Whole;
        Ok(Some(step))
    }

    /// What a suite's own tool is to run.
    fn patterns(
        &mut self,
        row: &Row,
        extent: Extent,
        filters: &[&'a Filter],
        skips: &[&Filter],
    ) -> anyhow::Result<Tests> {
        let name = row.name;
        anyhow::ensure!(
            skips.iter().all(|skip| skip.suite.is_none()),
            "the suite {name} can only be skipped as a whole: use `--skip {name}::`"
        );
        self.matched
            .extend(filters.iter().map(|it| it.given.as_str()));
        if filters.is_empty() || filters.iter().any(|it| it.is_whole()) {
            let patterns = if extent == Extent::Sample {
                row.sample
            } else {
                row.patterns
            };
            return Ok(Tests::Patterns(
                patterns.iter().map(|it| (*it).to_owned()).collect(),
            ));
        }
        anyhow::ensure!(row.counts(), "{name} has no single tests: use `{name}::`");
        Ok(Tests::Patterns(
            filters.iter().map(|it| it.text.clone()).collect(),
        ))
    }

    fn match_any(&mut self, filters: &[&'a Filter], test: &Test) -> bool {
        let mut is_matched = false;
        for filter in filters.iter().filter(|it| it.matches(&test.name)) {
            self.matched.insert(&filter.given);
            is_matched = true;
        }
        is_matched
    }

    fn advice(&self, filter: &Filter) -> String {
        let given = &filter.given;
        let suite = catalogue::suites().find(|row| Some(row.name) == filter.suite);
        if let Some(row) = suite.filter(|row| self.admits(row).is_none()) {
            let name = row.name;
            return format!(
                "The depth or the labels leave out {name}: try `cargo xtask test {name}::` alone."
            );
        }
        let suites = catalogue::suites().map(|row| format!("{}::", row.name));
        let nearest = suites.chain(self.seen.iter().cloned()).max_by_key(|name| {
            // Among names that have as much of the filter, the shortest has least else.
            (likeness(given, name), std::cmp::Reverse(name.len()))
        });
        format!(
            "Did you mean `{}`? A test in another language needs the name of its suite, as in `java::TagsTest`.",
            nearest.unwrap_or_default()
        )
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extent {
    Whole,
    Sample,
}

fn require_each_label(steps: &[Step], options: &Options) -> anyhow::Result<()> {
    let chosen: BTreeSet<_> = steps.iter().flat_map(|step| step.row.labels()).collect();
    if let Some(label) = options.labels.iter().find(|it| !chosen.contains(*it)) {
        anyhow::bail!(
            "the label {label} has no test at the depth {}: `cargo xtask test --suites` shows each suite's depth and labels",
            options.depth().name()
        );
    }
    Ok(())
}

/// How many of the filter's runs of three bytes the name has.
fn likeness(filter: &str, name: &str) -> usize {
    let runs = filter.as_bytes().windows(3);
    runs.filter(|run| name.as_bytes().windows(3).any(|other| other == *run))
        .count()
}

/// The crates whose tests must be built; none stands for all.
fn packages(filters: &[&Filter], change: Option<&Change>) -> Vec<String> {
    if let Some(change) = change {
        return change.packages();
    }
    let named: Option<BTreeSet<_>> = filters.iter().map(|it| it.package.clone()).collect();
    named.into_iter().flatten().collect()
}

/// Adds the builds, in the order of the catalogue.
fn with_builds(mut steps: Vec<Step>, options: &Options) -> Vec<Step> {
    let is_plain = !options.is_narrowed() && options.depth() > Depth::Quick;
    let builds = CATALOGUE.iter().filter(|row| {
        steps.iter().any(|step| match row.reason {
            Reason::Depth(_) => false,
            Reason::Required if row.name == BINARIES => matches!(step.row.kind, Kind::Runner(_)),
            Reason::Required => step.build == Some(row.name),
            Reason::AheadOf(suite) => is_plain && step.row.name == suite,
        })
    });
    let builds: Vec<_> = builds
        .map(|row| Step::new(row, Tests::Patterns(Vec::new()), Vec::new()))
        .collect();
    steps.extend(builds);
    steps.sort_by_key(|step| CATALOGUE.iter().position(|row| row.name == step.row.name));
    steps
}

#[cfg(test)]
mod tests;
