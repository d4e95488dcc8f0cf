//! Marks a result from which broker groups are missing, in tables and in JSON.
//!
//! **Invariant:** a complete result is printed exactly as [`Output::answer`] prints it.

use std::collections::BTreeSet;

use rmq_admin::{Answers, Gap};
use serde::Serialize;

use super::{outcome::require_all, output::Output};

#[derive(Serialize)]
struct Partial<'a, V> {
    #[serde(flatten)]
    view: V,
    partial: bool,
    gaps: BTreeSet<&'a Gap>,
}

impl<'a, V> Partial<'a, V> {
    fn new(view: V, gaps: &'a [Gap]) -> Self {
        Self {
            view,
            partial: true,
            gaps: gaps.iter().collect(),
        }
    }

    fn notice(&self) -> String {
        let names: BTreeSet<_> = self.gaps.iter().map(|gap| gap.broker.as_str()).collect();
        let names = Vec::from_iter(names).join(", ");
        format!("partial result: the data of {names} is missing")
    }
}

/// The error of a command that could not reach every broker group.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(super) struct Incomplete {
    pub(super) message: String,
    pub(super) gaps: Vec<Gap>,
}

impl Output {
    /// As [`Self::answer`], for a view that lacks the data of the groups in `gaps`.
    pub(super) fn answer_with_gaps<V: Serialize>(
        self,
        view: &V,
        gaps: &[Gap],
        text: impl FnOnce(&V) -> String,
    ) -> anyhow::Result<()> {
        if gaps.is_empty() {
            return self.answer(view, text);
        }
        self.answer(&Partial::new(view, gaps), |partial| {
            format!("{}\n\n{}", text(view), partial.notice())
        })
    }

    /// Prints a view of what brokers answered, and fails if one of them did not.
    pub(super) fn report<V: Serialize, T>(
        self,
        view: &V,
        answers: &Answers<T>,
        text: impl FnOnce(&V) -> String,
    ) -> anyhow::Result<()> {
        self.answer_with_gaps(view, &answers.gaps(), text)?;
        require_all(answers)
    }

    /// Ends a list that was printed line by line. If it is [`Incomplete`], a last line says so.
    pub(super) fn end_list(self, outcome: anyhow::Result<()>) -> anyhow::Result<()> {
        if let Err(error) = &outcome
            && let Some(Incomplete { gaps, .. }) = error.downcast_ref()
        {
            self.answer(&Partial::new(serde_json::Map::new(), gaps), Partial::notice)?;
        }
        outcome
    }
}
