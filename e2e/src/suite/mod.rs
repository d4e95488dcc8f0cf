//! The suites and what came of them.
//!
//! **Invariant:** a suite that could not run at all is an error, never an empty list of results.

mod admin_java;
pub mod archive;
mod arm64;
mod clients;
mod console;
pub mod differential;
pub mod durability;
mod failover;
mod first_run;
pub mod fixtures;
mod formats;
mod go;
mod junit;
mod kill;
mod laptop;
pub mod large;
pub(crate) mod lifecycle;
mod lite;
mod lite_limits;
mod long;
mod manual;
pub(crate) mod migration;
mod order;
mod outages;
mod quotas;
mod runner;
mod scripts;
mod security;
mod sql;
mod stalls;
mod stuck;
mod suites;
mod swap;
pub(crate) mod table;
pub mod unnoticed;

pub use durability::{CampaignOptions, run_campaign};
pub(crate) use failover::{Endurance, Said};
pub use fixtures::last_release::last_release_binary;
pub use fixtures::trio::Trio;
pub use formats::{StoreOptions, store_folder};
pub use lifecycle::{LifecycleOptions, run_lifecycle};
pub use long::{LongOptions, run_long};
pub use runner::{Suite, run, test_names};
pub(crate) use table::Chosen;

use crate::variant;
use rmq_testing::Variant;
use serde::Serialize;

/// How one test ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It held.
    Passed,
    /// It did not.
    Failed,
    /// It did not run, for a reason that it gave.
    Skipped,
}

/// Why a test cannot be tried here: it is skipped, and not taken for passed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NotHere(pub(crate) &'static str);

/// One test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Case {
    /// Its name, a sentence.
    pub name: String,
    /// How it ended.
    pub outcome: Outcome,
    /// The first words of a failure; of a success, figures if there are some.
    pub detail: String,
}

impl Case {
    /// Of a test that did not run.
    pub(crate) fn skipped(name: &str, why: &str) -> Self {
        Self {
            name: name.to_owned(),
            outcome: Outcome::Skipped,
            detail: why.to_owned(),
        }
    }

    /// Runs a test with a draw of its own.
    fn under(
        drawn: Option<Variant>,
        name: &str,
        play: impl FnOnce() -> anyhow::Result<String>,
    ) -> Self {
        let (played, used) = variant::under(drawn, play);
        let mut case = Self::of(name, played);
        if let Some(used) = used {
            case.note(used);
        }
        case
    }

    /// Puts a variant before the figures or the failure, unless they begin with it.
    fn note(&mut self, used: Variant) {
        let has_report = self.outcome == Outcome::Failed || !self.detail.is_empty();
        if has_report && !self.detail.starts_with(&used.to_string()) {
            self.detail = format!("{used}: {}", self.detail);
        }
    }

    /// Of a test that gave its figures, or failed.
    pub(crate) fn of(name: &str, played: anyhow::Result<String>) -> Self {
        let (outcome, detail) = match played {
            Ok(figures) => (Outcome::Passed, figures),
            Err(error) if error.is::<NotHere>() => (Outcome::Skipped, error.to_string()),
            Err(error) => (Outcome::Failed, format!("{error:#}")),
        };
        Self {
            name: name.to_owned(),
            outcome,
            detail,
        }
    }
}

/// What came of a suite.
#[derive(Clone, Debug, Serialize)]
pub struct Results {
    /// The tests in the order in which they ran.
    pub cases: Vec<Case>,
    /// How long it took, with starting the server.
    pub seconds: u64,
}

impl Results {
    /// How many tests ended so.
    pub fn count(&self, outcome: Outcome) -> usize {
        let cases = self.cases.iter();
        cases.filter(|case| case.outcome == outcome).count()
    }
}
