//! What to print about a restore or a standby, and what to do next.
//!
//! **Invariant:** pure, and no time limit ends a restore. Only a problem that needs a person does, and never
//! that of a standby which has caught up once.

use crate::admin::archive::text::{gaps, moment};
use rmq_admin::text::{duration, size};
use rmq_admin::{RestoreTrouble, RestoreView};
use rmq_protocol::body::{ArchiveProblem, RestorePhase};
use std::collections::BTreeSet;
use std::time::Duration;

const PROGRESS_EVERY: Duration = Duration::from_secs(2);
/// Between two lines about a state that may last.
const REMINDER_EVERY: Duration = Duration::from_mins(1);
/// A broker that has just been started needs a moment to open its endpoint.
const SILENCE_PATIENCE: Duration = Duration::from_secs(5);

/// Problems that pass without a person.
const PASSING: [&str; 4] = [
    "Unreachable",
    "OtherWriter",
    "NameServersUnreachable",
    "ControllersUnreachable",
];
/// Problems after which a forced promotion goes on with what the standby holds.
const OF_THE_BUCKET: [&str; 5] = [
    "BadSettings",
    "BadCredentials",
    "BucketMissing",
    "AccessDenied",
    "Refused",
];

/// What the brokers are doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aim {
    /// A restore, or a planned promotion whose seals are there.
    Complete,
    /// A forced promotion.
    Force,
    /// A standby that has not caught up yet.
    CatchUp,
    /// A standby that has.
    Follow,
    /// A standby that is promoted once every group is sealed.
    AwaitSeals,
}

/// What `up` does after a look at the brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    /// Show the standby, which has caught up.
    Announce,
    /// Restart the brokers for their promotion.
    Promote,
    Done,
    /// End with this error.
    Refuse(String),
}

#[derive(Debug)]
pub(super) struct Watch {
    aim: Aim,
    /// The troubles that have been printed.
    troubles: BTreeSet<(String, String)>,
    /// When all groups last responded.
    heard_at: Duration,
    /// The state that was last printed, and when.
    said: Option<(RestorePhase, bool, Duration)>,
}

impl Watch {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            aim,
            troubles: BTreeSet::new(),
            heard_at: Duration::ZERO,
            said: None,
        }
    }

    /// The lines to print and the next step, at `now` since the start.
    pub(super) fn look(&mut self, view: &RestoreView, now: Duration) -> (Vec<String>, Step) {
        if let Some(error) = self.refusal(view) {
            return (Vec::new(), Step::Refuse(error));
        }
        if view.is_complete() {
            return (completion(view), Step::Done);
        }
        let mut lines = self.new_troubles(view, now);
        let is_sealed = view.unsealed().is_empty();
        if self.aim == Aim::AwaitSeals && is_sealed {
            *self = Self {
                heard_at: now,
                ..Self::new(Aim::Complete)
            };
            lines.push("every group holds its sealed end: promoting".to_owned());
            return (lines, Step::Promote);
        }
        lines.extend(self.progress(view, is_sealed, now));
        if self.aim == Aim::CatchUp && view.phase() == RestorePhase::Following {
            self.aim = Aim::Follow;
            return (lines, Step::Announce);
        }
        (lines, Step::Wait)
    }

    fn refusal(&self, view: &RestoreView) -> Option<String> {
        let passes = |reason: &str| {
            self.aim == Aim::Follow
                || PASSING.contains(&reason)
                || (self.aim == Aim::Force && OF_THE_BUCKET.contains(&reason))
        };
        view.groups.iter().find_map(|group| {
            let status = group.status()?;
            let problem = status.problem.as_ref().filter(|it| !passes(&it.reason))?;
            let is_gap = problem.reason == "Gaps" && !status.gaps.is_empty();
            let cause = if is_gap {
                format!("its archive lacks {}", gaps(&status.gaps))
            } else {
                problem.message.clone()
            };
            Some(format!(
                "cannot restore {}: {cause}{}",
                group.name,
                self.remedy(problem)
            ))
        })
    }

    /// What a broker's message lacks, because it speaks of its own keys.
    fn remedy(&self, problem: &ArchiveProblem) -> &'static str {
        match problem.reason.as_str() {
            "Gaps" => ". To go on without those messages, repeat the command with --accept-gaps",
            _ if self.aim == Aim::AwaitSeals => {
                ". To promote with what the standby holds, repeat the command with --force"
            }
            "SourceUnclear" => ". The flag --incarnation chooses among a cluster's incarnations",
            "GroupMissing" => ". spec.brokers.groups and namePrefix must be those of the source",
            "FileSizeDiffers" => " in spec.brokers.config",
            _ => "",
        }
    }

    fn new_troubles(&mut self, view: &RestoreView, now: Duration) -> Vec<String> {
        if view.silent().next().is_none() {
            self.heard_at = now;
        }
        let is_patient = now < self.heard_at + SILENCE_PATIENCE;
        let (mut lines, mut known) = (Vec::new(), BTreeSet::new());
        for (group, trouble) in view.troubles() {
            let line = match trouble {
                RestoreTrouble::Silent(_) if is_patient => continue,
                RestoreTrouble::Silent(why) => format!("{group} does not respond: {why}"),
                RestoreTrouble::Failing(problem) => {
                    format!("{group} cannot go on and keeps trying: {}", problem.message)
                }
                RestoreTrouble::Behind(millis) => {
                    format!("{group} is {} behind its source", duration(millis))
                }
                RestoreTrouble::Gaps(all) => format!("the archive of {group} lacks {}", gaps(all)),
            };
            let key = (group.to_owned(), trouble.reason().to_owned());
            if !self.troubles.contains(&key) {
                lines.push(format!("warning: {line}"));
            }
            known.insert(key);
        }
        if self.troubles.iter().any(|it| !known.contains(it)) {
            // The next line of progress shows that the trouble is over.
            self.said = None;
        }
        self.troubles = known;
        lines
    }

    fn progress(&mut self, view: &RestoreView, is_sealed: bool, now: Duration) -> Option<String> {
        let phase = view.phase();
        // A standby copies a little at every poll.
        let is_steady = |last| {
            last == RestorePhase::Following && view.seconds_left().is_none_or(|left| left < 2)
        };
        let phase = match self.said {
            Some((last, ..)) if is_steady(last) && phase == RestorePhase::Copying => last,
            _ => phase,
        };
        let moves =
            phase == RestorePhase::Copying && view.statuses().all(|it| it.problem.is_none());
        let every = if moves {
            PROGRESS_EVERY
        } else {
            REMINDER_EVERY
        };
        let is_known = |(last, sealed, at): (RestorePhase, bool, Duration)| {
            (last, sealed) == (phase, is_sealed) && now < at + every
        };
        if self.said.is_some_and(is_known) || view.silent().next().is_some() {
            return None;
        }
        self.said = Some((phase, is_sealed, now));
        Some(match phase {
            RestorePhase::Planning | RestorePhase::Waiting => {
                "restoring: reading the archive".to_owned()
            }
            RestorePhase::Copying => copying(view),
            RestorePhase::Following if self.aim == Aim::CatchUp || self.aim == Aim::Follow => {
                standby(view)
            }
            // A broker that restarts for its promotion has not read the seal again yet.
            RestorePhase::Following
                if self.aim == Aim::Complete && view.source_written_at().is_none() =>
            {
                "promoting".to_owned()
            }
            RestorePhase::Following => awaited_seals(view),
            RestorePhase::Rebuilding | RestorePhase::Completed => {
                "restoring: rebuilding queues and tables".to_owned()
            }
        })
    }
}

fn copying(view: &RestoreView) -> String {
    let (done, total) = view.bytes();
    let left = view
        .seconds_left()
        .map(|it| duration(it.saturating_mul(1000)));
    format!(
        "restoring: {} of {} ({}%){}",
        size(done),
        size(total),
        view.percent().unwrap_or(0),
        left.map(|left| format!(", {left} left"))
            .unwrap_or_default()
    )
}

fn standby(view: &RestoreView) -> String {
    if view.unsealed().is_empty() {
        return "standby: the source is sealed, and a promotion loses nothing".to_owned();
    }
    let behind = duration(view.behind_millis().unwrap_or(0));
    let until = view
        .restored_to()
        .map(|at| format!(", complete until {}", moment(at)));
    format!("standby: {behind} behind{}", until.unwrap_or_default())
}

fn awaited_seals(view: &RestoreView) -> String {
    let groups: Vec<_> = view.unsealed().iter().map(|it| it.name.as_str()).collect();
    if groups.is_empty() {
        return "promoting".to_owned();
    }
    format!(
        "waiting for the seal of {}: run `rocketmq admin archive seal` against the source, which \
         last wrote at {}. If it is lost, repeat this command with --force, which may lose what it \
         stored in the last {}",
        groups.join(", "),
        view.source_written_at()
            .map_or_else(|| "an unknown time".to_owned(), moment),
        duration(view.behind_millis().unwrap_or(0))
    )
}

fn completion(view: &RestoreView) -> Vec<String> {
    let restored = view.groups.iter().filter_map(|group| {
        let status = group.status()?;
        Some(format!(
            "restored {} to {} from incarnation {} ({})",
            group.name,
            moment(status.restored_to?),
            status.incarnation,
            size(status.total_bytes)
        ))
    });
    let notes = view.notes().into_iter().map(|note| format!("note: {note}"));
    restored.chain(notes).collect()
}
