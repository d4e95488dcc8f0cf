//! Pending timers when a folder changes hands.
//!
//! **Invariant:** the second broker delivers what the first left pending, honours its recalls and its
//! handles, and repeats nothing that the first had delivered.

use super::{By, Case, Chosen, Files, Folder, START, table};
use crate::java::JavaTools;
use crate::poll::{patience, until_done};
use crate::process::End;
use crate::suite::fixtures::timers::TimerHistory;
use crate::target::Against;
use std::path::Path;

/// Names of the scenarios, and who runs in turn.
const SCENARIOS: &[(&str, [By; 2])] = &[
    (
        "timers and recalls of a Java broker are taken over",
        [By::Java, By::Ours],
    ),
    (
        "our timers and recalls are taken over by a Java broker",
        [By::Ours, By::Java],
    ),
];

pub(in crate::suite) fn tests() -> Vec<String> {
    table::names(SCENARIOS)
}

pub(in crate::suite) fn run(
    against: Against,
    chosen: &Chosen,
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    let tools = JavaTools::prepare()?;
    Ok(chosen.side_by_side(SCENARIOS, |(_, turns)| {
        let mut folder = Folder::new(&tools, against, log, Files::Usual)?;
        folder.play_timers(*turns).inspect_err(|_| folder.keep())?;
        Ok(String::new())
    }))
}

impl Folder<'_> {
    fn play_timers(&self, [first, second]: [By; 2]) -> anyhow::Result<()> {
        // Long enough for one broker to stop and the other to start.
        let delay = 35_000 * i64::from(patience());
        let mut broker = self.start_broker(first)?;
        let mut history = TimerHistory::new(&self.name_server)?;
        history.verdict()?;
        let numbers = (0..20).map(|step| history.send(delay + step * 50));
        let numbers = numbers.collect::<anyhow::Result<Vec<_>>>()?;
        history.recall(numbers[3])?;
        broker.end(End::Orderly)?;
        let _broker = self.start_broker(second)?;
        until_done(START, "a recall with the other broker's handle", || {
            history.recall(numbers[7])
        })?;
        let verdict = history.verdict()?;
        anyhow::ensure!(verdict.repeated == 0, "{verdict}");
        Ok(())
    }
}
