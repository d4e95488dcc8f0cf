//! From what three brokers did with each variation to the differences that count.
//!
//! We are compared with the newest release that serves a request, and must also have the fields of an older one
//! that serves it. If none does, we may refuse as either does. An exception in Java is no protocol, so any refusal
//! is like it.
//!
//! **Invariant:** a difference is named once, at the simplest variation that shows it.

use super::super::listed::Difference;
use super::cases::{Case, VALID};
use super::facts::Facts;
use super::vary::{Edit, Variation};
use rmq_protocol::remoting::{request_code, response_code as code};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Begins a difference in the response to the query for the effect.
const THEN: &str = "then ";
/// So many characters of a value are named.
const SHOWN_MAX: usize = 40;

/// How a broker dealt with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Code(i32),
    /// The request was one-way, or was not sent.
    Unawaited,
    Silence,
    Closed,
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "{code}"),
            Self::Unawaited | Self::Silence => f.write_str("none"),
            Self::Closed => f.write_str("closed"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) ending: Ending,
    pub(super) remark: String,
    pub(super) facts: Facts,
}

impl Response {
    pub(super) fn none(ending: Ending) -> Self {
        Self {
            ending,
            remark: String::new(),
            facts: Facts::new(),
        }
    }

    /// An empty pull or pop has codes of its own.
    pub(super) fn is_served(&self) -> bool {
        matches!(
            self.ending,
            Ending::Unawaited
                | Ending::Code(
                    code::SUCCESS
                        | code::PULL_NOT_FOUND
                        | code::PULL_RETRY_IMMEDIATELY
                        | code::PULL_OFFSET_MOVED
                        | code::POLLING_TIMEOUT
                )
        )
    }

    pub(super) fn is_known(&self) -> bool {
        self.ending != Ending::Code(code::REQUEST_CODE_NOT_SUPPORTED)
    }

    fn is_exception(&self) -> bool {
        self.ending == Ending::Code(code::SYSTEM_ERROR) && self.remark.contains("Exception")
    }

    fn refuses_like(&self, java: &Self) -> bool {
        let is_refusal = !self.is_served() && matches!(self.ending, Ending::Code(_));
        self.ending == java.ending || (is_refusal && self.is_known() && java.is_exception())
    }

    fn differences(&self, java: &Self) -> Vec<String> {
        if !self.refuses_like(java) {
            vec![format!("code {} for {}", self.ending, java.ending)]
        } else if java.is_exception() {
            Vec::new()
        } else {
            differing_facts(&self.facts, &java.facts)
        }
    }
}

/// What is inside a part that one side lacks is not named again.
fn differing_facts(ours: &Facts, java: &Facts) -> Vec<String> {
    let shown = |values: &BTreeSet<String>| {
        let text = values.iter().cloned().collect::<Vec<_>>().join(" and ");
        text.chars().take(SHOWN_MAX).collect::<String>()
    };
    let both_have = |path: &str| ours.contains_key(path) && java.contains_key(path);
    let has_parent = |path: &&String| {
        let parents = path.match_indices('.').map(|(at, _)| &path[..at]);
        let mut parents = parents.filter(|it| ours.contains_key(*it) || java.contains_key(*it));
        parents.all(both_have)
    };
    let paths: BTreeSet<&String> = ours.keys().chain(java.keys()).filter(has_parent).collect();
    let differences = paths.into_iter().filter_map(|path| {
        Some(match (ours.get(path), java.get(path)) {
            (None, _) => format!("lacks {path}"),
            (_, None) => format!("adds {path}"),
            (Some(ours), Some(java)) if ours == java => return None,
            (Some(ours), Some(java)) => format!("{path} {} for {}", shown(ours), shown(java)),
        })
    });
    differences.map(|it| it.replace(['`', '|'], "/")).collect()
}

/// What one broker did.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    pub(super) response: Response,
    /// The response to the query that shows the effect.
    pub(super) effect: Option<Response>,
}

impl Seen {
    /// Only a request that both serve in the same way has an effect to compare.
    fn differences(&self, java: &Self) -> Vec<String> {
        let mut all = self.response.differences(&java.response);
        if let (Some(ours), Some(theirs)) = (&self.effect, &java.effect)
            && self.response.is_served()
            && self.response.ending == java.response.ending
            && theirs.is_known()
        {
            let later = ours.differences(theirs).into_iter();
            all.extend(later.map(|it| format!("{THEN}{it}")));
        }
        all
    }
}

/// One variation of one case, at all brokers.
#[derive(Debug)]
pub(super) struct Trial<'a> {
    pub(super) case: &'a Case,
    pub(super) variation: Variation,
    pub(super) ours: Seen,
    /// The newest release first.
    pub(super) java: [Seen; 2],
}

impl Trial<'_> {
    pub(super) fn is_known_to_java(&self) -> bool {
        self.java.iter().any(|it| it.response.is_known())
    }

    /// Where 5.5 is no judge of a variation, we must do what it does with the unchanged request.
    fn correct_judge(&mut self, unchanged: &Seen) {
        let judge = &mut self.java[0];
        match &self.variation {
            // It skips such a key, which every release up to 5.3 reads.
            Variation::Field(path, Edit::CapitalKey) if path.starts_with("/body") => {
                judge.clone_from(unchanged);
            }
            // Every five seconds its replica forgets what it has popped, and would deliver that again.
            Variation::AtReplica if self.case.code == request_code::POP_MESSAGE => {
                judge.effect.clone_from(&unchanged.effect);
            }
            _ => {}
        }
    }

    /// Each difference, with the release that shows it.
    fn differences(&self) -> Vec<(usize, String)> {
        // A frame that no release can read has no judge, and a request that was not sent only checks its case.
        let is_unread = self.variation != Variation::Unchanged && !self.is_known_to_java();
        if is_unread || self.variation == Variation::Unsent {
            return Vec::new();
        }
        let first =
            |holds: &dyn Fn(&Response) -> bool| self.java.iter().position(|it| holds(&it.response));
        let judge = first(&Response::is_served)
            .or_else(|| first(&|it| it.is_known() && self.ours.response.refuses_like(it)))
            .or_else(|| first(&Response::is_known))
            .unwrap_or_default();
        let mut all = Vec::new();
        for (release, java) in self.java.iter().enumerate() {
            let is_lack = |what: &String| java.response.is_served() && what.starts_with("lacks ");
            let differences = self.ours.differences(java).into_iter();
            let differences = differences.filter(|what| release == judge || is_lack(what));
            all.extend(differences.map(|what| (release, what)));
        }
        all.retain(|(_, what)| !(self.case.open && what.starts_with("adds ")));
        all
    }

    /// As `COMPAT.md` has it.
    fn name(&self) -> String {
        match (self.case.name.as_str(), &self.variation) {
            (case, Variation::Unchanged) => case.to_owned(),
            (VALID, variation) => variation.to_string(),
            (case, variation) => format!("{case}, {variation}"),
        }
    }
}

/// A difference, and what the brokers said.
#[derive(Debug)]
pub(super) struct Finding {
    pub(super) difference: Difference,
    remarks: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.difference, self.remarks)
    }
}

/// All trials of a run, by the id of their case.
#[derive(Debug, Default)]
pub(super) struct Comparison<'a>(BTreeMap<String, Vec<Trial<'a>>>);

impl<'a> Comparison<'a> {
    pub(super) fn extend(&mut self, trials: Vec<Trial<'a>>) {
        for mut trial in trials {
            if let Some(unchanged) = self.trial(&trial.case.id(), &Variation::Unchanged) {
                trial.correct_judge(&unchanged.java[0]);
            }
            self.0.entry(trial.case.id()).or_default().push(trial);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    fn trial(&self, id: &str, variation: &Variation) -> Option<&Trial<'a>> {
        self.0.get(id)?.iter().find(|it| it.variation == *variation)
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for trial in self.0.values().flatten() {
            let sides = std::iter::once(&trial.ours).chain(&trial.java);
            let said = |it: &Seen| format!("{} {:?}", it.response.ending, it.response.remark);
            let remarks = sides.map(said).collect::<Vec<_>>().join(" / ");
            let mut differences = trial.differences();
            differences.retain(|(release, what)| !self.is_explained(trial, *release, what));
            let differences: BTreeSet<String> = differences.into_iter().map(|it| it.1).collect();
            findings.extend(differences.into_iter().map(|what| Finding {
                difference: Difference {
                    subject: trial.case.row.clone(),
                    variation: trial.name(),
                    what,
                },
                remarks: remarks.clone(),
            }));
        }
        findings
    }

    /// Whether a simpler trial differs from this release in the same way, or else the query for the effect does.
    fn is_explained(&self, trial: &Trial<'_>, release: usize, what: &str) -> bool {
        let shows = |id: &str, variation: &Variation, what: &str| {
            let other = self.trial(id, variation);
            let other = other.filter(|other| !std::ptr::addr_eq(*other, trial));
            other.is_some_and(|it| {
                let differences = it.ours.differences(&it.java[release]);
                differences.iter().any(|shown| shown == what)
            })
        };
        let mut variations = vec![Variation::Unchanged, trial.variation.clone()];
        variations.extend(trial.variation.simpler());
        let ids = [trial.case.id(), trial.case.row.clone()];
        let query = trial.case.effect.as_deref().zip(what.strip_prefix(THEN));
        variations.iter().any(|variation| {
            let is_general = !matches!(variation, Variation::Field(..));
            ids.iter().any(|id| shows(id, variation, what))
                || query.is_some_and(|(id, what)| is_general && shows(id, variation, what))
        })
    }

    /// Fails if a case proves less than it claims.
    pub(super) fn check_cases(&self) -> anyhow::Result<()> {
        let mut faults = Vec::new();
        for (id, trials) in &self.0 {
            let Some(sent) = trials.first().filter(|it| it.case.is_varied()) else {
                continue;
            };
            let judge = sent.java.iter().position(|it| it.response.is_served());
            if sent.is_known_to_java() && judge.is_none() {
                let remark = &sent.java[0].response.remark;
                faults.push(format!("no release serves {id}: {remark}"));
            }
            let unsent = self.trial(id, &Variation::Unsent);
            if let Some((judge, unsent)) = judge.zip(unsent)
                && sent.java[judge].effect == unsent.java[judge].effect
            {
                faults.push(format!("the query for the effect of {id} shows none"));
            }
        }
        anyhow::ensure!(
            faults.is_empty(),
            "mend these cases:\n{}",
            faults.join("\n")
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests;
