//! A run of the depth `full`: slice after slice, with a record of each pass and a table of what is still owed.
//!
//! **Invariant:** a slice is recorded as soon as it ends, so an interrupted run loses only the slice that it was in.

use super::outcome::Outcome;
use super::passes::{self, Pass, Passes};
use super::slices::{self, COVERED, Slice, TIME_LIMIT};
use crate::workspace::say;
use serde::Serialize;
use std::fmt::Write as _;
use std::time::Instant;

/// How many digits of a commit the table shows.
const COMMIT_DIGITS: usize = 8;

/// The name and the outcome of each step that was begun.
pub(super) type Done = Vec<(&'static str, Outcome)>;

/// What is known of a slice.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    name: String,
    suites: Vec<&'static str>,
    /// It has not passed on the files of this checkout.
    owed: bool,
    last_pass: Option<Pass>,
}

impl Status {
    fn of(slice: &Slice, passes: &Passes) -> anyhow::Result<Self> {
        let last_pass = passes.last(&slice.name)?;
        let is_current = |pass: &Pass| passes.matches(&pass.commit);
        Ok(Self {
            name: slice.name.clone(),
            suites: slice.suites.split(' ').collect(),
            owed: !last_pass.as_ref().is_some_and(is_current),
            last_pass,
        })
    }
}

pub(super) fn statuses(passes: &Passes) -> anyhow::Result<Vec<Status>> {
    let slices = slices::all();
    slices.iter().map(|it| Status::of(it, passes)).collect()
}

/// The slices that have not passed on the files of this checkout.
pub(super) fn owed(passes: &Passes) -> anyhow::Result<Vec<Slice>> {
    let mut owed = Vec::new();
    for slice in slices::all() {
        if Status::of(&slice, passes)?.owed {
            owed.push(slice);
        }
    }
    Ok(owed)
}

/// Runs each slice with `play`, also after one has failed. `variables` are the names of the environment.
pub(super) fn run(
    slices: &[Slice],
    passes: &Passes,
    variables: &[String],
    mut play: impl FnMut(&Slice) -> anyhow::Result<Done>,
) -> anyhow::Result<Done> {
    let mut all = Done::new();
    for (slice, number) in slices.iter().zip(1..) {
        let name = &slice.name;
        say(&format!("\nslice {name} ({number} of {})", slices.len()));
        let tested = passes.tested_commit(variables.iter().cloned());
        if let Err(why) = &tested {
            say(&format!("it will not be recorded, because {why}"));
        }
        let started = Instant::now();
        let done = play(slice).unwrap_or_else(|error| {
            let outcome = Outcome::broken(vec![format!("FAILED {name}: {error:#}")]);
            vec![("preparation", outcome)]
        });
        if let Ok(commit) = tested {
            let pass = Pass {
                commit,
                seconds: started.elapsed().as_secs(),
                passed: done.iter().map(|(_, outcome)| outcome.passed).sum(),
                skipped: done.iter().map(|(_, outcome)| outcome.skipped).sum(),
            };
            let verdict = conclude(name, &pass, &done, passes)?;
            say(&format!("slice {name} {verdict}"));
        }
        all.extend(done);
    }
    Ok(all)
}

/// Records the pass if the steps have earned it, and says what became of the slice.
fn conclude(slice: &str, pass: &Pass, done: &Done, passes: &Passes) -> anyhow::Result<String> {
    if done.iter().any(|(_, outcome)| outcome.failed > 0) {
        passes.withdraw(slice)?;
        return Ok("has failed".to_owned());
    }
    let is_left_out = |outcome: &Outcome| outcome.skipped > 0 && outcome.passed == 0;
    if let Some((suite, _)) = done.iter().find(|(_, outcome)| is_left_out(outcome)) {
        return Ok(format!(
            "is not recorded, because this host ran no test of {suite}"
        ));
    }
    if !passes.matches(&pass.commit) {
        return Ok("is not recorded, because files changed while it ran".to_owned());
    }
    passes.record(slice, pass)?;
    Ok(format!(
        "has passed: commit its record in {}",
        passes::FOLDER
    ))
}

/// Each slice with its last pass, and what is owed.
pub(super) fn table(statuses: &[Status]) -> String {
    let mut text = format!(
        "{:<19} {:<7} {:<9} {:>7} {:>7}  suites\n",
        "slice", "state", "last pass", "time", "skipped"
    );
    for status in statuses {
        // Writing to a String does not fail.
        let _ = writeln!(text, "{}", line(status));
    }
    for covered in COVERED {
        let _ = writeln!(text, "{} is covered by {}", covered.suite, covered.by);
    }
    text + &summary(statuses)
}

fn line(status: &Status) -> String {
    let pass = status.last_pass.as_ref();
    let state = if status.owed { "owed" } else { "passed" };
    let commit = pass.map_or("none", |pass| &pass.commit);
    let time = pass.map(|pass| minutes(pass.seconds)).unwrap_or_default();
    let skipped = pass.map(|pass| pass.skipped.to_string());
    format!(
        "{:<19} {state:<7} {commit:<9.COMMIT_DIGITS$} {time:>7} {:>7}  {}",
        status.name,
        skipped.unwrap_or_default(),
        status.suites.join(" ")
    )
}

fn summary(statuses: &[Status]) -> String {
    let names = |is_meant: fn(&Status) -> bool| -> Vec<&str> {
        let meant = statuses.iter().filter(|status| is_meant(status));
        meant.map(|status| status.name.as_str()).collect()
    };
    let passes = statuses.iter().filter_map(|it| it.last_pass.as_ref());
    let mut lines = vec![format!(
        "the last passes of {} of {} slices took {} together",
        passes.clone().count(),
        statuses.len(),
        minutes(passes.map(|pass| pass.seconds).sum())
    )];
    let too_long = names(|status| {
        let pass = status.last_pass.as_ref();
        pass.is_some_and(|pass| pass.seconds >= TIME_LIMIT.as_secs())
    });
    if !too_long.is_empty() {
        let limit = minutes(TIME_LIMIT.as_secs());
        let names = too_long.join(" ");
        lines.push(format!("over {limit}, and to be split: {names}"));
    }
    let with_skips = names(|status| {
        let pass = status.last_pass.as_ref();
        !status.owed && pass.is_some_and(|pass| pass.skipped > 0)
    });
    if !with_skips.is_empty() {
        lines.push(format!(
            "tests skipped themselves in: {}\nrun those with `--slice NAME` on a host that has what they need",
            with_skips.join(" ")
        ));
    }
    let owed = names(|status| status.owed);
    if !owed.is_empty() {
        lines.push(format!(
            "still owed: {}\n`cargo xtask test --depth full` runs those, and `--slice NAME` runs one",
            owed.join(" ")
        ));
    } else if with_skips.is_empty() {
        lines.push(
            "nothing is owed: every test has passed on the files of this checkout".to_owned(),
        );
    }
    lines.join("\n")
}

fn minutes(seconds: u64) -> String {
    format!("{} min", seconds.div_ceil(60))
}

#[cfg(test)]
mod tests {
    use super::super::passes::tests::Checkout;
    use super::*;

    fn outcome(passed: u64, failed: u64, skipped: u64) -> Done {
        let outcome = Outcome {
            passed,
            failed,
            skipped,
            ..Outcome::default()
        };
        vec![("suite", outcome)]
    }

    fn owed_names(checkout: &Checkout) -> Vec<String> {
        let slices = owed(&checkout.passes).unwrap().into_iter();
        slices.map(|slice| slice.name).collect()
    }

    fn run_owed(checkout: &Checkout, play: impl FnMut(&Slice) -> anyhow::Result<Done>) -> Done {
        let slices = owed(&checkout.passes).unwrap();
        run(&slices, &checkout.passes, &[], play).unwrap()
    }

    fn shown(checkout: &Checkout) -> String {
        table(&statuses(&checkout.passes).unwrap())
    }

    #[test]
    fn a_second_run_resumes_with_the_slices_that_failed_could_not_start_or_were_left_out() {
        let checkout = Checkout::new();
        let done = run_owed(&checkout, |slice| match slice.name.as_str() {
            "upgrade" => Ok(outcome(3, 1, 0)),
            "manual" => Ok(outcome(7, 0, 1)),
            "stalls-2" => Err(anyhow::anyhow!("there is no JDK")),
            "image" => Ok(outcome(0, 0, 1)),
            _ => Ok(outcome(1, 0, 0)),
        });
        assert_eq!(done.iter().map(|(_, it)| it.failed).sum::<u64>(), 2);
        assert!(shown(&checkout).contains("still owed: upgrade stalls-2 image\n"));
        assert_eq!(checkout.passes.last("manual").unwrap().unwrap().skipped, 1);
        checkout.commit();
        assert_eq!(run_owed(&checkout, |_| Ok(outcome(1, 0, 0))).len(), 3);
        let table = shown(&checkout);
        assert!(table.contains("tests skipped themselves in: manual\n"));
        assert!(!table.contains("nothing is owed"));
        let manual = slices::named("manual").unwrap();
        run(&manual, &checkout.passes, &[], |_| Ok(outcome(8, 0, 0))).unwrap();
        assert!(shown(&checkout).contains("nothing is owed"));
    }

    #[test]
    fn a_change_makes_every_slice_owed_and_keeps_the_times_of_the_last_passes() {
        let checkout = Checkout::new();
        run_owed(&checkout, |_| Ok(outcome(1, 0, 0)));
        checkout.write("code.rs", "two");
        checkout.commit();
        let count = slices::all().len();
        assert_eq!(owed_names(&checkout).len(), count);
        assert!(shown(&checkout).contains(&format!("of {count} of {count} slices")));
    }

    #[test]
    fn a_failure_withdraws_a_pass_of_the_same_files() {
        let checkout = Checkout::new();
        run_owed(&checkout, |_| Ok(outcome(1, 0, 0)));
        let slices = slices::named("upgrade").unwrap();
        run(&slices, &checkout.passes, &[], |_| Ok(outcome(0, 1, 0))).unwrap();
        assert_eq!(owed_names(&checkout), ["upgrade"]);
    }

    #[test]
    fn a_slice_is_not_recorded_if_a_file_changes_while_it_runs_or_another_binary_is_tested() {
        let checkout = Checkout::new();
        let slices = slices::named("upgrade").unwrap();
        let variables = ["ROCKETMQ_BIN".to_owned()];
        let pass = |_: &Slice| Ok(outcome(1, 0, 0));
        run(&slices, &checkout.passes, &variables, pass).unwrap();
        let edit = |slice: &Slice| {
            checkout.write("code.rs", "two");
            pass(slice)
        };
        run(&slices, &checkout.passes, &[], edit).unwrap();
        assert_eq!(checkout.passes.last("upgrade").unwrap(), None);
    }

    #[test]
    fn the_table_sums_the_last_passes_and_names_a_slice_that_is_too_long() {
        let checkout = Checkout::new();
        for (slice, seconds) in [("upgrade", 600), ("image", 3000)] {
            let pass = Pass {
                commit: checkout.passes.tested_commit([]).unwrap(),
                seconds,
                passed: 1,
                skipped: 0,
            };
            checkout.passes.record(slice, &pass).unwrap();
        }
        let text = shown(&checkout);
        assert!(text.contains("took 60 min together"), "{text}");
        assert!(text.contains("to be split: image\n"), "{text}");
    }
}
