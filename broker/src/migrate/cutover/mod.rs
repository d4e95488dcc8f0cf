//! Cutting a following group over from its Java master.
//!
//! | file | what it owns |
//! |---|---|
//! | `machine` | the order of the steps; pure |
//! | `record`, `keys` | the durable state, and the settings that stop a Java master; pure |
//! | `old`, `own` | the steps that concern the old cluster, and those that concern this group |
//! | `compare` | whether the copy equals the old master, and which topics that has deleted |
//! | `delays` | the delayed messages that fall due behind the fence |
//! | `requests` | what tools ask, the status and the metrics |
//!
//! `machine.rs` decides each step from a saved record and a fresh look at the old master, so any master can continue.
//! It closes the unordered topics that have another writable group, waits for a route refresh, and changes the settings
//! in `keys.rs` in two steps: first those that keep timers and revivals from being dropped, then the fence. The old
//! master keeps id 0 in the routes until ours replaces it. The promotion needs the same end of the fenced log before
//! and after a comparison; a fence that leads nowhere for 30 s is undone. Afterwards the master checks the NameServers
//! and the old master every second, until `migrateNamesrvAddr` is removed. Under a Java master in controller mode,
//! `rmq-admin` (`migration/`) performs a switchover instead.
//!
//! Progress behind the fence is not trusted. The record holds the old master's offsets from just before it; beyond
//! those, a delayed message counts as delivered only if the log has its copy (`delays.rs`). The promotion continues at
//! the first one without, and an abort sends the skipped ones again. Java logs no deletion, so `compare.rs` derives
//! deletions from the queues that the old master lacks, and `migration.json` carries them to the replicas.
//!
//! **Invariant:** only the group's master acts, one step at a time, and a new master begins from the saved record.

mod compare;
mod delays;
mod keys;
mod machine;
mod old;
mod own;
mod record;
pub(crate) mod requests;
#[cfg(test)]
mod tests;

use std::{
    sync::{Arc, mpsc::SyncSender},
    time::Duration,
};

use rmq_locks::Mutex;
use rmq_protocol::{
    body::{ArchiveProblem, CutOver, MigrationPhase},
    remoting::response_code,
};
use tokio::{sync::mpsc, time::Instant};

use super::follow::{Follower, Problem, Stage};
use crate::shared::{Capability, Failure, Shared};
use machine::{Action, Machine, Seen};
use own::Offsets;
use record::Record;

/// How often a broker without a cut-over checks its role.
const IDLE: Duration = Duration::from_millis(250);
const WISHES_MAX: usize = 8;

/// What a tool asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Wish {
    CutOver(CutOver),
    Abort,
}

type Asked = (Wish, SyncSender<Result<(), Failure>>);

/// What only the master knows.
#[derive(Clone, Debug, Default)]
struct Live {
    detail: String,
    problem: Option<ArchiveProblem>,
}

/// The cut-over of this broker's group.
pub(crate) struct CutOvers {
    shared: Arc<Shared>,
    follower: Arc<Follower>,
    wishes: mpsc::Sender<Asked>,
    inbox: Mutex<Option<mpsc::Receiver<Asked>>>,
    /// A refusal that came too late for its request, for the repetition of that request.
    late_refusal: Mutex<Option<(Wish, Failure)>>,
    live: Mutex<Live>,
}

/// One period as master.
struct Tenure {
    machine: Machine,
    merged: Offsets,
    began: Instant,
}

impl Tenure {
    fn now(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }
}

/// A refusal that passes by itself, so that tools repeat the request.
fn not_yet(remark: impl Into<String>) -> Failure {
    Failure::new(response_code::SERVICE_NOT_AVAILABLE, remark)
}

impl CutOvers {
    pub(crate) fn new(shared: Arc<Shared>, follower: Arc<Follower>) -> Self {
        let (wishes, inbox) = mpsc::channel(WISHES_MAX);
        Self {
            shared,
            follower,
            wishes,
            inbox: Mutex::new(Some(inbox)),
            late_refusal: Mutex::default(),
            live: Mutex::default(),
        }
    }

    /// Works on the cut-over whenever this broker is the master, until it stops.
    pub(crate) async fn run(self: Arc<Self>) {
        let Some(mut inbox) = self.inbox.lock().take() else {
            return;
        };
        let (role, migrates) = (&self.shared.role, || self.follower.stage() != Stage::None);
        // A replica can learn from its master that the group migrates.
        while !role.is_stopping() && (migrates() || role.is_member()) {
            if migrates()
                && self.follower.is_leading()
                && let Ok(record) = self.record()
            {
                crate::sync::steps_may_block(self.lead(record, &mut inbox)).await;
                *self.live.lock() = Live::default();
            }
            let until = rmq_net::next_tick(IDLE).deadline();
            if let Ok(Some((_, reply))) = tokio::time::timeout_at(until, inbox.recv()).await {
                let _ = reply.send(Err(not_yet("this broker is not its group's master")));
            }
        }
    }

    fn record(&self) -> Result<Record, Problem> {
        let record: Result<Option<Record>, _> = serde_json::from_value(self.follower.note());
        record.map(Option::unwrap_or_default).map_err(|error| {
            let message = format!(
                "cannot read the state of the cut-over ({error}); run the version that began it"
            );
            Problem::new("UnreadableState", message)
        })
    }

    async fn lead(&self, record: Record, inbox: &mut mpsc::Receiver<Asked>) {
        let role = &self.shared.role;
        let term = role.term();
        let mut tenure = Tenure {
            machine: Machine::new(record),
            merged: Offsets::new(),
            began: Instant::now(),
        };
        let leads = || self.follower.is_leading() && role.term() == term && !role.is_stopping();
        while leads() {
            let pause = self.step(&mut tenure).await;
            // A wish that waits is taken even without a pause.
            if let Ok(Some((wish, reply))) = tokio::time::timeout(pause, inbox.recv()).await {
                let outcome = if leads() {
                    self.grant(&wish, &mut tenure).await
                } else {
                    Err(not_yet("this broker is not its group's master"))
                };
                if let Err(unsent) = reply.send(outcome) {
                    *self.late_refusal.lock() = unsent.0.err().map(|failure| (wish, failure));
                }
            }
        }
    }

    /// Takes the next step, and returns the time until the one after it.
    async fn step(&self, tenure: &mut Tenure) -> Duration {
        let (now, is_promoted) = (tenure.now(), self.follower.stage() == Stage::Promoted);
        let is_over = tenure.machine.record().phase == MigrationPhase::Completed
            && !tenure.machine.is_unsaved()
            && self.follower.old.name_servers().is_empty();
        if is_over {
            *self.live.lock() = Live::default();
            return IDLE;
        }
        if !is_promoted {
            tenure.machine.move_source(&self.follower.progress().source);
        }
        let action = match tenure.machine.next(now, is_promoted) {
            None => return IDLE,
            Some(Action::Wait(until)) => return IDLE.min(Duration::from_millis(until - now)),
            Some(action) => action,
        };
        let record = tenure.machine.record();
        let outcome = Box::pin(self.perform(&action, record, &mut tenure.merged)).await;
        let now = tenure.now();
        tenure.machine.done(now, &action, outcome);
        self.publish(&tenure.machine);
        Duration::ZERO
    }

    async fn perform(
        &self,
        action: &Action,
        record: &Record,
        merged: &mut Offsets,
    ) -> Result<Seen, Problem> {
        let source = record.source.as_str();
        match action {
            Action::Look => {
                let copied = self.follower.progress().copied_offset;
                return Ok(Seen::Source(self.look(source).await?, copied));
            }
            Action::ReadDrain => return self.read_drain(record).await,
            Action::Compare => return self.compare(record).await.map(Seen::Compared),
            Action::ReadRoutes => return self.read_routes().await.map(Seen::Routes),
            Action::ListStrays => return self.list_strays(record).await.map(Seen::Strays),
            Action::Mark => return self.mark(source).await.map(Seen::Marked),
            Action::Resend(mark) => {
                return self.resend(source, mark.clone()).await.map(Seen::Resent);
            }
            Action::Wait(_) => {}
            Action::Save => {
                let note = serde_json::to_value(record).unwrap_or_default();
                self.follower.save_note(note).await?;
                let (phase, stray_bytes) = (record.phase, record.stray_bytes);
                tracing::info!(?phase, stray_bytes, notes = ?record.notes, "saved the state of the cut-over");
            }
            Action::Configure(keys) => self.configure(source, keys).await?,
            Action::Permit(wanted) => self.permit(source, wanted).await?,
            Action::Promote => {
                let refresh = Duration::from_millis(record.refresh_millis);
                self.follower.promote(record.end, refresh).await?;
            }
            Action::Reopen => self.reopen(record).await?,
            Action::Register => self.register().await?,
            Action::Renumber { addr, id } => self.renumber(addr, *id).await?,
            Action::Merge => self.merge(record, merged).await?,
        }
        Ok(Seen::Done)
    }

    fn publish(&self, machine: &Machine) {
        let mut live = self.live.lock();
        machine.detail().clone_into(&mut live.detail);
        let before = live.problem.take();
        live.problem = machine.problem().map(|problem| {
            let before = before.filter(|it| it.reason == problem.reason);
            if before.is_none() {
                tracing::warn!(%problem, "the cut-over has a problem");
            }
            ArchiveProblem {
                message: problem.message.clone(),
                reason: problem.reason.to_owned(),
                since: before.map_or(self.shared.now().millis(), |it| it.since),
            }
        });
    }

    /// Returns once the wish is durable.
    async fn grant(&self, wish: &Wish, tenure: &mut Tenure) -> Result<(), Failure> {
        let is_promoted = self.follower.stage() == Stage::Promoted;
        match (wish, tenure.machine.record().phase) {
            (Wish::Abort, _) => tenure.machine.abort(is_promoted).map_err(Failure::system)?,
            (Wish::CutOver(_), MigrationPhase::Aborting) => {
                return Err(not_yet("an earlier cut-over is still being aborted"));
            }
            (Wish::CutOver(wanted), MigrationPhase::None) if !is_promoted => {
                tenure.machine = Machine::new(self.plan(wanted).await?);
            }
            (Wish::CutOver(_), _) => {}
        }
        if tenure.machine.is_unsaved() {
            self.step(tenure).await;
        }
        if tenure.machine.is_unsaved() {
            return Err(not_yet(
                "the request is not saved on the replicas yet; this broker keeps trying",
            ));
        }
        Ok(())
    }

    async fn plan(&self, wanted: &CutOver) -> Result<Record, Failure> {
        // A Java successor could neither finish the cut-over nor abort it.
        self.shared.role.require(Capability::Native, "a cut-over")?;
        let progress = self.follower.progress();
        if let Some(problem) = progress.problem {
            return Err(not_yet(format!("the copy is stuck: {}", problem.message)));
        }
        if !progress.keeps_up {
            return Err(not_yet(
                "the copy has not caught up; wait for the phase Following",
            ));
        }
        let survey = Box::pin(self.survey(&wanted.ordered_topics)).await;
        let survey = survey.map_err(|problem| {
            not_yet(format!("cannot read the old cluster: {}", problem.message))
        })?;
        let record = Record::plan(survey, wanted).map_err(Failure::system)?;
        // A difference is better found before sends have paused for it.
        let compared = Box::pin(self.find_deletions(&record.source)).await;
        compared.map_err(|problem| not_yet(problem.message))?;
        Ok(record)
    }
}
