//! A row as a table for people, and as a line of JSON. Pure.
//!
//! **Invariant:** a figure that was not measured is absent, never zero.

use crate::results::{Figure, Figures, Row};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

impl Row {
    /// Adds a column with one contender's figures divided by another's.
    pub(crate) fn show_ratios(&mut self, of: &str, to: &str) {
        let pair = [of, to].map(String::from);
        if !self.compared.contains(&pair) {
            self.compared.push(pair);
        }
    }

    /// Adds such a column for the first contender and each other one.
    pub(crate) fn show_all_ratios(&mut self) {
        let names: Vec<_> = self.series.iter().map(|it| it.name.clone()).collect();
        for other in names.iter().skip(1) {
            self.show_ratios(&names[0], other);
        }
    }

    fn figures(&self) -> BTreeSet<Figure> {
        let runs = self.series.iter().flat_map(|it| &it.runs);
        runs.flat_map(Figures::keys).copied().collect()
    }

    fn each<T>(&self, value: impl Fn(Figure) -> Option<T>) -> BTreeMap<Figure, T> {
        let figures = self.figures().into_iter();
        figures.filter_map(|it| Some((it, value(it)?))).collect()
    }

    /// The line of `-o json`.
    pub(crate) fn to_json(&self) -> Value {
        let series = self.series.iter().map(|it| {
            let summary = self.each(|figure| it.value(figure));
            json!({"name": it.name, "summary": summary, "runs": it.runs})
        });
        let ratios = self.compared.iter().map(|[of, to]| {
            let figures = self.each(|figure| self.ratio(of, to, figure));
            let intervals =
                self.each(|figure| self.interval(of, to, figure).map(|it| [it.low, it.high]));
            json!({"of": of, "to": to, "figures": figures, "intervals": intervals})
        });
        json!({
            "name": self.name,
            "series": series.collect::<Value>(),
            "ratios": ratios.collect::<Value>(),
            "notes": self.notes,
            "missed": self.missed,
            "undecided": self.undecided,
        })
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{:28}", self.name, "")?;
        let names = self.series.iter().map(|it| it.name.clone());
        for name in names.chain(self.compared.iter().map(|it| it.join(" / "))) {
            write!(f, " {name:>24}")?;
        }
        for figure in self.figures() {
            write!(f, "\n  {:26}", figure.title())?;
            let values = self.series.iter().map(|it| it.cell(figure));
            let pairs = self.compared.iter();
            for cell in values.chain(pairs.map(|[of, to]| self.ratio_cell(of, to, figure))) {
                write!(f, " {:>24}", cell.as_deref().unwrap_or("-"))?;
            }
        }
        writeln!(f)?;
        for (mark, lines) in [
            ("", &self.notes),
            ("UNDECIDED: ", &self.undecided),
            ("MISSED: ", &self.missed),
        ] {
            lines
                .iter()
                .try_for_each(|line| writeln!(f, "  {mark}{line}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::{JAVA, OURS, Series};

    #[test]
    fn the_table_and_json_show_values_and_ratios_with_their_intervals() {
        let ours = Series::single(OURS, Figure::P99Micros, &[9.0, 1.0, 4.0, 6.0, 5.0, 5.0]);
        let java = Series::single(JAVA, Figure::P99Micros, &[10.0; 6]);
        let mut row = Row::new("load", vec![ours, java]);
        row.is_paired = true;
        row.show_all_ratios();
        let table = row.to_string();
        let words: Vec<_> = table.split_whitespace().collect();
        assert_eq!(
            words.join(" "),
            "load ours Java ours / Java p99, µs 5.00 (1.00–9.00) 10.0 0.50 [0.10–0.90]"
        );
        let json = row.to_json();
        assert_eq!(json["series"][1]["summary"]["p99_micros"], 10.0);
        assert_eq!(json["ratios"][0]["figures"]["p99_micros"], 0.5);
        assert_eq!(
            json["ratios"][0]["intervals"]["p99_micros"],
            json!([0.1, 0.9])
        );
    }
}
