//! `cargo xtask test`: the tests that a name, a label and a depth select, with progress, a table and one closing line.
//!
//! **Invariant:** the quick and the usual depth install nothing. A step that cannot run fails or says why it is left
//! out, and the closing line is the last one.

mod catalogue;
mod change;
mod full;
mod listing;
mod needs;
mod options;
mod outcome;
mod passes;
mod plan;
mod process;
mod readers;
mod row;
mod schedule;
mod slices;
mod step;

use crate::workspace::{self, Package, root, say};
use anyhow::Context as _;
use change::Change;
use full::Done;
use listing::Listing;
use options::Options;
use outcome::Outcome;
use passes::Passes;
use plan::Planner;
use row::{Depth, Row};
use schedule::Turn;
use slices::Slice;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use step::Step;

const LEFT_OUT: &str = "left out: the other clients, the console, the archive, migration, the charts, Kubernetes \
    and the long suites. `cargo xtask test --depth full` runs them; see e2e/README.md";

/// A step of this run.
struct Entry<'a> {
    step: &'a Step,
    /// Stands before each line about it.
    place: String,
    outcome: OnceLock<Outcome>,
}

impl Entry<'_> {
    fn end(&self, outcome: Outcome) {
        let Self { step, place, .. } = self;
        for line in outcome.figures.iter().chain(&outcome.failures) {
            say(&format!("{place}   {line}"));
        }
        let word = if outcome.failed == 0 {
            "done"
        } else {
            "FAILED"
        };
        let summary = outcome.summary(step.row.counts());
        say(&format!(
            "{place} {word} in {} s: {summary}",
            outcome.seconds
        ));
        self.outcome.get_or_init(|| outcome);
    }

    /// Whether it is a lint, or a build that the later steps need, and has failed.
    fn is_failed_build(&self) -> bool {
        !self.step.row.counts()
            && self.step.row.turn == Turn::Exclusive
            && self.outcome.get().is_some_and(|outcome| outcome.failed > 0)
    }
}

/// Lists or runs the chosen tests; `Ok(false)` if one failed.
pub(crate) fn run(words: &[&str]) -> anyhow::Result<bool> {
    let started = Instant::now();
    let packages = workspace::packages()?;
    let names: Vec<&str> = packages.iter().map(|it| it.name.as_str()).collect();
    let options = Options::parse(words, &names)?;
    if options.list_suites {
        say(&suites());
        return Ok(true);
    }
    let passes = Passes::under(root());
    if options.list_slices {
        let statuses = full::statuses(&passes)?;
        if options.json {
            say(&serde_json::to_string(&statuses)?);
        } else {
            say(&full::table(&statuses));
        }
        return Ok(true);
    }
    let depth = options.depth();
    let change = (depth == Depth::Quick)
        .then(|| read_change(&options, &packages))
        .transpose()?;
    let plan = |slice: Option<&Slice>| {
        let mut listing = Listing::new(&packages);
        let mut list = |row: &Row, packages: &[String]| listing.tests(row, packages);
        let planner = Planner::new(&options, change.as_ref(), &mut list);
        planner.within(slice).plan(given_image())
    };
    if options.list {
        list(&options, plan)?;
        return Ok(true);
    }
    let done = if options.runs_slices() {
        let slices = match options.slices.as_slice() {
            [] => full::owed(&passes)?,
            named => named.to_vec(),
        };
        full::run(&slices, &passes, &variable_names(), |slice| {
            run_steps(&plan(Some(slice))?, &options)
        })?
    } else {
        run_steps(&plan(None)?, &options)?
    };
    // Once more, for whoever sees only the end of a long run.
    for (name, outcome) in done.iter().filter(|(_, outcome)| outcome.failed > 0) {
        say(&format!("\n{name}:\n{}", outcome.failures.join("\n")));
    }
    say(&table(&done, started.elapsed().as_secs()));
    if let Some(change) = &change {
        say(&change.left_out());
    } else if depth == Depth::Usual {
        say(LEFT_OUT);
    } else if options.runs_slices() {
        say(&format!("\n{}", full::table(&full::statuses(&passes)?)));
    }
    say(&closing_line(&done));
    Ok(done.iter().all(|(_, outcome)| outcome.failed == 0))
}

/// Prints the names of the chosen tests, also of slices that have passed.
fn list(
    options: &Options,
    plan: impl Fn(Option<&Slice>) -> anyhow::Result<Vec<Step>>,
) -> anyhow::Result<()> {
    let slices = match options.slices.as_slice() {
        _ if !options.runs_slices() => vec![None],
        [] => slices::all().into_iter().map(Some).collect(),
        named => named.iter().cloned().map(Some).collect(),
    };
    for slice in slices {
        for name in plan(slice.as_ref())?.iter().flat_map(Step::names) {
            say(&name);
        }
    }
    Ok(())
}

fn variable_names() -> Vec<String> {
    let names = std::env::vars_os().map(|(name, _)| name);
    names.filter_map(|name| name.into_string().ok()).collect()
}

/// Fails if nothing differs: the change then lies before the base, and a run of no tests would pass it.
fn read_change(options: &Options, packages: &[Package]) -> anyhow::Result<Change> {
    let since = options.since.as_deref();
    let since = since.unwrap_or_else(|| change::default_base());
    let change = Change::read(since, packages)?;
    anyhow::ensure!(
        !change.is_empty(),
        "no file differs from `{since}`, so there is nothing to test: name an earlier commit, as in `--since HEAD~1`"
    );
    eprintln!("since {since}, {}", change.chosen());
    Ok(change)
}

/// Provides what the steps need, and runs them.
fn run_steps(steps: &[Step], options: &Options) -> anyhow::Result<Done> {
    let depth = options.depth();
    if depth > Depth::Usual {
        let needs: BTreeSet<_> = steps.iter().flat_map(|step| step.row.needs).collect();
        for need in needs {
            need.provide(!options.is_narrowed())?;
        }
    }
    let logs = root().join("target/xtask");
    std::fs::create_dir_all(&logs).context("cannot make a folder for logs")?;
    let entries = steps.iter().zip(1..).map(|(step, number)| Entry {
        step,
        place: format!("[{number}/{}]", steps.len()),
        outcome: OnceLock::new(),
    });
    let entries: Vec<Entry> = entries.collect();
    let turn = |entry: &Entry| entry.step.row.turn;
    for stage in schedule::stages(&entries, turn) {
        schedule::run_stage(stage, turn, |entry| {
            let Entry { step, place, .. } = entry;
            say(&format!("{place} {}", step.row.name));
            let why = step
                .row
                .needs
                .iter()
                .find_map(|need| need.why_left_out(depth));
            entry.end(why.map_or_else(|| step.run(&logs, place), Outcome::left_out));
        });
        if stage.iter().any(Entry::is_failed_build) {
            break;
        }
    }
    let entries = entries.into_iter();
    Ok(entries
        .filter_map(|entry| Some((entry.step.row.name, entry.outcome.into_inner()?)))
        .collect())
}

/// Whether the image is there already: an archive of it, or one that a given cluster pulls.
fn given_image() -> bool {
    let given = |name| std::env::var_os(name).is_some();
    given("E2E_IMAGE_ARCHIVE") || given("E2E_IMAGE")
}

/// The catalogue as a table.
fn suites() -> String {
    let mut text = format!("{:<21} {:<19} {:<26} needs", "suite", "depth", "labels");
    for row in catalogue::suites() {
        let depth = row.depth().map(Depth::name).unwrap_or_default();
        let depth = if row.sample.is_empty() {
            depth
        } else {
            format!("{depth}, sample in ci")
        };
        let labels = row.labels().collect::<Vec<_>>().join(" ");
        let needs = row.needs.iter().map(|need| format!("{need:?}"));
        let needs = needs.collect::<Vec<_>>().join(" ");
        let line = format!("{:<21} {depth:<19} {labels:<26} {needs}", row.name);
        // Writing to a String does not fail.
        let _ = write!(text, "\n{}", line.trim_end());
    }
    text
}

fn table(done: &[(&str, Outcome)], seconds: u64) -> String {
    let mut text = format!(
        "\n{:<24} {:>7} {:>7} {:>7} {:>8} {:>8}\n",
        "step", "passed", "failed", "skipped", "time", "CPU"
    );
    for (name, outcome) in done {
        // Writing to a String does not fail.
        let _ = writeln!(
            text,
            "{name:<24} {:>7} {:>7} {:>7} {:>6} s {:>6} s",
            outcome.passed,
            outcome.failed,
            outcome.skipped,
            outcome.seconds,
            outcome.cpu.as_secs()
        );
    }
    let cpu: Duration = done.iter().map(|(_, outcome)| outcome.cpu).sum();
    let _ = write!(text, "{:<24} {seconds:>30} s {:>6} s", "all", cpu.as_secs());
    text
}

fn closing_line(done: &[(&str, Outcome)]) -> String {
    let sum =
        |part: fn(&Outcome) -> u64| done.iter().map(|(_, outcome)| part(outcome)).sum::<u64>();
    let skipped = sum(|outcome| outcome.skipped);
    let mut line = format!(
        "{} passed, {} failed",
        sum(|outcome| outcome.passed),
        sum(|outcome| outcome.failed)
    );
    if skipped > 0 {
        let _ = write!(line, ", {skipped} skipped");
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closing_line_adds_up_all_steps() {
        let outcome = |passed, failed| Outcome {
            passed,
            failed,
            ..Outcome::default()
        };
        let done = [("rust", outcome(3, 0)), ("java", outcome(4, 1))];
        assert_eq!(closing_line(&done), "7 passed, 1 failed");
    }
}
