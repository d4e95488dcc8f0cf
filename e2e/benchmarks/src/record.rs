//! Prints rows, and merges them into a results file.
//!
//! **Invariant:** all rows of a scenario were measured by one method on one kind of host. The file is replaced
//! whole, so an interrupted run leaves it readable.

use crate::options::Output;
use crate::results::{Measured, Method, Results, Row, family};
use anyhow::Context as _;
use std::io::Write as _;
use std::path::PathBuf;

#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) file: Option<PathBuf>,
    pub(crate) results: Results,
    pub(crate) output: Output,
    /// The scenario that is being measured.
    pub(crate) scenario: &'static str,
    pub(crate) method: Method,
    pub(crate) missed: Vec<String>,
    pub(crate) undecided: Vec<String>,
}

impl Record {
    /// The scenario's rows so far, with those of earlier runs by the same method.
    fn rows(&mut self) -> &mut Vec<Row> {
        let measured = self.results.entry(self.scenario.to_owned()).or_default();
        if measured.method != self.method {
            *measured = Measured {
                method: self.method.clone(),
                rows: Vec::new(),
            };
        }
        &mut measured.rows
    }

    /// The row of this name, which is added if it is new.
    pub(crate) fn row(&mut self, name: &str) -> &mut Row {
        let rows = self.rows();
        let index = rows
            .iter()
            .position(|row| row.name == name)
            .unwrap_or_else(|| {
                rows.push(Row::new(name, Vec::new()));
                rows.len() - 1
            });
        &mut rows[index]
    }

    fn save(&self) -> anyhow::Result<()> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        let next = file.with_extension("next");
        std::fs::write(&next, serde_json::to_string_pretty(&self.results)? + "\n")
            .and_then(|()| std::fs::rename(&next, file))
            .with_context(|| format!("cannot write {}", file.display()))
    }

    /// Prints and saves a row.
    pub(crate) fn report(&mut self, row: &Row) -> anyhow::Result<()> {
        match self.output {
            Output::Table => writeln!(std::io::stdout(), "{row}")?,
            Output::Json => {
                eprintln!("{row}");
                writeln!(std::io::stdout(), "{}", row.to_json())?;
            }
        }
        let named = |goal| format!("{}, {}: {goal}", family(self.scenario), row.name);
        self.missed.extend(row.missed.iter().map(named));
        self.undecided.extend(row.undecided.iter().map(named));
        self.row(&row.name).clone_from(row);
        // The lowest fixed rate comes first, and rows without one keep their order.
        self.rows().sort_by_key(|it| it.rate.unwrap_or(u32::MAX));
        self.save()
    }

    /// An error is not saved, because it may name paths of this host.
    pub(crate) fn fail(&mut self, name: &str, error: &anyhow::Error) -> anyhow::Result<()> {
        let error = format!("{error:#}");
        eprintln!("{name}: {error}");
        self.missed.push(format!("{name}: failed"));
        if self.output == Output::Json {
            let line =
                serde_json::json!({"name": name, "missed": ["not measured"], "error": error});
            writeln!(std::io::stdout(), "{line}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::{Figure, OURS, Series, read};

    #[test]
    fn a_later_run_adds_to_its_scenario_unless_the_method_differs() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("results.json");
        let run = |scenario, runs, name| {
            let mut record = Record {
                file: Some(file.clone()),
                results: read(&file).unwrap(),
                scenario,
                ..Record::default()
            };
            record.method.runs = runs;
            let series = Series::single(OURS, Figure::Millis, &[1.0, f64::NAN]);
            record.report(&Row::new(name, vec![series])).unwrap();
            let rows = read(&file).unwrap().into_values().flat_map(|it| it.rows);
            rows.map(|row| row.name).collect::<String>()
        };
        assert_eq!(run("one", 1, "a"), "a");
        assert_eq!(run("two", 1, "b"), "ab");
        assert_eq!(run("two", 1, "c"), "abc");
        assert_eq!(run("two", 1, "b"), "abc");
        assert_eq!(run("two", 3, "c"), "ac");
    }
}
