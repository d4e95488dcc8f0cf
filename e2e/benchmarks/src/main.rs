//! The benchmark harness, which `cargo xtask bench` runs. Its README has the methods.
//!
//! **Invariant:** a row is printed and saved as soon as it is measured. A scenario that fails is reported as
//! failed, and the others still run.
#![forbid(unsafe_code)]

mod backlog;
mod catch_up;
mod compare;
mod generator;
mod goals;
mod host;
mod laptop;
mod large;
mod options;
mod print;
mod record;
mod results;
mod steady;
mod systems;
mod waits;

use clap::{CommandFactory as _, FromArgMatches as _};
use options::Options;
use record::Record;
use results::{Method, Row, family};
use rmq_bench::ratio;
use rmq_e2e::cluster::{program, project_root};
use std::io::Write as _;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// The fewest rounds whose interval leaves out the best and the worst one.
const ROUNDS: u32 = 9;

#[derive(Clone, Copy)]
enum Measure {
    Steady(&'static steady::Plan),
    Rows(fn(&Options) -> anyhow::Result<Vec<Row>>),
    Large,
}

struct Scenario {
    name: &'static str,
    /// The default number of rounds.
    rounds: u32,
    /// The default length of a turn, unless it lasts until its work is done.
    duration: Option<Duration>,
    measure: Measure,
}

/// Scenarios whose turns take long or write much have fewer rounds.
fn scenarios() -> Vec<Scenario> {
    use Measure::{Large, Rows, Steady};
    let scenario = |name, rounds, seconds: Option<u64>, measure| Scenario {
        name,
        rounds,
        duration: seconds.map(Duration::from_secs),
        measure,
    };
    let plans = steady::PLANS.iter();
    let steady = plans.map(|it| scenario(it.name, ROUNDS, Some(it.seconds), Steady(it)));
    let others = [
        scenario("backlog", 3, None, Rows(backlog::measure)),
        scenario(catch_up::NAME, ROUNDS, Some(4), Rows(catch_up::measure)),
        scenario(laptop::NAME, 6, None, Rows(laptop::measure)),
        scenario("waits", 3, None, Rows(waits::measure)),
        scenario(waits::FROZEN_NODE, 3, None, Rows(waits::frozen_node)),
        scenario("large", 1, None, Large),
    ];
    steady.chain(others).collect()
}

/// A word that names a family selects that family, and any other word the names that contain it.
fn select(options: &Options) -> anyhow::Result<Vec<Scenario>> {
    let mut all = scenarios();
    let families: Vec<_> = all.iter().map(|it| family(it.name)).collect();
    for (words, families) in [(&options.words, &families[..]), (&options.only, &[][..])] {
        let fits = |it: &Scenario, word: &str| {
            if families.contains(&word) {
                family(it.name) == word
            } else {
                it.name.contains(word)
            }
        };
        for word in words {
            let is_known = all.iter().any(|it| fits(it, word));
            anyhow::ensure!(is_known, "no scenario has {word:?} in its name; see --list");
        }
        all.retain(|it| words.is_empty() || words.iter().any(|word| fits(it, word)));
    }
    Ok(all)
}

impl Scenario {
    fn run(&self, options: &Options, record: &mut Record) -> anyhow::Result<()> {
        let mut options = options.clone();
        options.rounds = options.rounds.or(Some(self.rounds));
        options.duration = self.duration.map(|own| options.duration.unwrap_or(own));
        record.scenario = self.name;
        record.method.runs = options.rounds();
        record.method.seconds = options.duration.map(|it| it.as_secs_f64());
        match self.measure {
            Measure::Steady(plan) => steady::measure(plan, &options, record),
            Measure::Rows(measure) => measure(&options)?
                .iter()
                .try_for_each(|row| record.report(row)),
            Measure::Large => large::measure(&options, record),
        }
    }
}

fn main() -> anyhow::Result<ExitCode> {
    let matches = Options::command().get_matches();
    let options = Options::from_arg_matches(&matches)?;
    let chosen = select(&options)?;
    if options.list {
        for Scenario {
            name,
            rounds,
            duration,
            ..
        } in chosen
        {
            let turns = duration
                .map(|it| format!(", turns of {it:?}"))
                .unwrap_or_default();
            writeln!(std::io::stdout(), "{name} (rounds: {rounds}{turns})")?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let binary = program()?;
    eprintln!("Ours is {}.", binary.display());
    let committed = options.save.then(|| project_root().join(results::FILE));
    let file = committed.or_else(|| options.results.clone());
    let mut record = Record {
        results: file
            .as_deref()
            .map(results::read)
            .transpose()?
            .unwrap_or_default(),
        file,
        output: options.output,
        method: Method {
            host: host::describe()?,
            // A binary does not say how it was built, but its name or its folder does.
            is_release: binary
                .iter()
                .rev()
                .take(2)
                .any(|it| it.to_string_lossy().contains("release")),
            options: options::given(&matches),
            ..Method::default()
        },
        ..Record::default()
    };
    let begun = Instant::now();
    for (number, scenario) in (1..).zip(&chosen) {
        eprintln!(
            "[{number}/{}, {} s] {}",
            chosen.len(),
            begun.elapsed().as_secs(),
            scenario.name
        );
        if let Err(error) = scenario.run(&options, &mut record) {
            record.fail(scenario.name, &error)?;
        }
    }
    for goal in &record.undecided {
        eprintln!("undecided in {goal}");
    }
    for goal in &record.missed {
        eprintln!("missed in {goal}");
    }
    eprintln!(
        "{} goals missed and {} undecided, in {} s",
        record.missed.len(),
        record.undecided.len(),
        begun.elapsed().as_secs()
    );
    Ok(ExitCode::from(u8::from(!record.missed.is_empty())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    fn families(line: &str) -> anyhow::Result<Vec<&'static str>> {
        let chosen = select(&Options::parse_from(line.split(' ')))?;
        Ok(chosen.iter().map(|it| family(it.name)).collect())
    }

    #[test]
    fn the_name_of_a_family_selects_no_other_scenario_that_contains_it() {
        assert_eq!(families("bench group large").unwrap(), ["group", "large"]);
        assert_eq!(families("bench Sync").unwrap(), ["recommended", "cloud"]);
        assert_eq!(families("bench waits --only frozen").unwrap(), ["waits"]);
    }

    #[test]
    fn a_misspelled_word_is_refused_although_another_matches() {
        let error = families("bench group clowd").unwrap_err();
        assert!(error.to_string().contains("clowd"));
    }
}
