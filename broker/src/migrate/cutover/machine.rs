//! The steps of a cut-over. Pure: time is an argument, and the shell performs each [`Action`].
//!
//! **Invariant:** a changed record is saved before any other action, and every action can be repeated. A machine
//! that is built from the saved record therefore continues where another one crashed. This group is promoted only
//! after it has seen the same end of the fenced log before and after the comparison.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::body::{MigrationPhase as Phase, PERM_WRITE};

use super::{
    keys::{self, FENCE, ID_SHIFT, Keys, QUIET, RETIRE},
    record::{Mark, Record, Sight},
};
use crate::migrate::follow::Problem;

/// A client's refresh takes a moment after its period.
const REFRESH_MARGIN: u64 = 2000;
/// A scan for revivals that has begun waits up to 4 s for more records.
const REVIVALS_END: u64 = 6000;
/// Puts that passed the fence land, and the timers' checkpoint is written once a second.
const SETTLE: u64 = 1200;
/// A cut-over that cannot finish gives the writes back after this time.
const FENCING_MAX: u64 = 30_000;
/// The same for a complete copy that differs, which only a queue that is still being built can explain.
const DIFFERING_MAX: u64 = 3000;
/// Writes are not stopped while more than this is left to copy.
const BEHIND_BYTES_MAX: u64 = 16 << 20;
/// Java 4.7 repeats a refused delivery after 10 s.
const DELIVERIES_RESUME: u64 = 11_000;
/// How long a client trusts a queue lock.
const LOCK_TRUST: u64 = 30_000;
const MERGE_MIN: u64 = 60_000;
const POLL: u64 = 100;
const RETRY: u64 = 500;
const WATCH: u64 = 1000;

/// What the shell does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Makes the record durable for the group.
    Save,
    /// Waits until this time.
    Wait(u64),
    /// Reads the old master's settings and the end of its log: [`Seen::Source`].
    Look,
    /// Sets keys of the old master.
    Configure(Keys),
    /// Gives topics of the old master these permissions.
    Permit(BTreeMap<String, i32>),
    /// Reads the routes of the drained topics: [`Seen::Drain`].
    ReadDrain,
    /// Reads the old master's progress while that can be trusted: [`Seen::Marked`].
    Mark,
    /// Sends the old master the delayed messages that it skipped behind the fence: [`Seen::Resent`].
    Resend(Mark),
    /// Copies the tables once more, copies the rest of the log, and fails unless the tables and the queue ends
    /// equal the old master's: [`Seen::Compared`].
    Compare,
    /// Makes this group the master.
    Promote,
    /// Gives this group's copies of the drained topics their original permissions.
    Reopen,
    /// Reads the group's members from every NameServer: [`Seen::Routes`].
    ReadRoutes,
    /// Registers with a new version of the topics, without which 4.x keeps the old master's permissions.
    Register,
    /// Gives an old slave another id.
    Renumber { addr: String, id: i64 },
    /// Reads the ids of the first messages beyond the promotion: [`Seen::Strays`].
    ListStrays,
    /// Takes the old master's consumer offsets where they are further on.
    Merge,
}

/// What an action found.
#[derive(Clone, Debug)]
pub(super) enum Seen {
    Done,
    /// The old master, and the end of this group's copy.
    Source(Sight, u64),
    Marked(Mark),
    /// Notes about what was sent.
    Resent(Vec<String>),
    /// Where this group's log ends.
    Compared(u64),
    Drain {
        /// A topic and a NameServer that still offer the old group for writes.
        still_writable: Option<String>,
        /// Whether a drained topic has lost its other groups meanwhile.
        has_closed_topic: bool,
    },
    Routes(Routes),
    Strays(Vec<String>),
}

/// The group at the old and new NameServers. At least one responded, if there are any.
#[derive(Clone, Debug, Default)]
pub(super) struct Routes {
    /// NameServers whose id 0 is not this broker.
    pub(super) lacking: Vec<String>,
    /// Why the others did not respond.
    pub(super) silent: Vec<String>,
    /// Each id and address that any of them lists.
    pub(super) members: BTreeSet<(i64, String)>,
    /// The address of an old broker that has id 0 at one of them.
    pub(super) old_master: Option<String>,
}

/// The reason of a [`Problem`] when a server does not respond.
pub(super) const UNREACHABLE: &str = "Unreachable";
/// The reason when the comparison finds a difference.
pub(super) const DIFFERS: &str = "CopyDiffers";

/// How far a phase has come. A crash loses this, and the phase begins again.
#[derive(Clone, Debug, Default)]
struct Progress {
    /// Done in this order; the phase decides what follows when none is left.
    queued: Vec<Action>,
    since: Option<u64>,
    quiet_since: Option<u64>,
    differs_since: Option<u64>,
    restored_since: Option<u64>,
    /// The end of the fenced log, the start of its process, and since when both are unchanged.
    settled: Option<(u64, i64, u64)>,
    /// The end of the log at a comparison that was the last action.
    compared: Option<u64>,
    /// The last step of the phase was taken; what is left is to confirm it.
    is_closing: bool,
    /// Nothing has failed since the round began.
    is_clean: bool,
    is_reopened: bool,
}

/// One master's work on a cut-over.
#[derive(Clone, Debug, Default)]
pub(super) struct Machine {
    record: Record,
    is_unsaved: bool,
    is_promoted: bool,
    progress: Progress,
    /// The old slaves that this master has asked to change their ids.
    renumbered: BTreeSet<String>,
    not_before: u64,
    detail: String,
    problem: Option<Problem>,
}

impl Machine {
    /// Begins with a new record, or continues from one whose last save may not have reached the replicas.
    pub(super) fn new(record: Record) -> Self {
        Self {
            is_unsaved: record.phase != Phase::None,
            record,
            ..Self::default()
        }
    }

    pub(super) fn record(&self) -> &Record {
        &self.record
    }

    pub(super) fn is_unsaved(&self) -> bool {
        self.is_unsaved
    }

    /// What the phase waits for.
    pub(super) fn detail(&self) -> &str {
        &self.detail
    }

    pub(super) fn problem(&self) -> Option<&Problem> {
        self.problem.as_ref()
    }

    /// The old master has restarted at another address.
    pub(super) fn move_source(&mut self, addr: &str) {
        if self.record.phase != Phase::None && self.record.source != addr {
            addr.clone_into(&mut self.record.source);
            self.is_unsaved = true;
        }
    }

    /// Turns back. Without a cut-over this does nothing.
    pub(super) fn abort(&mut self, is_promoted: bool) -> Result<(), String> {
        if is_promoted || self.record.phase >= Phase::Promoting {
            return Err(
                "the promotion has begun, so the cut-over cannot be aborted; the migration guide describes the way back"
                    .to_owned(),
            );
        }
        if matches!(self.record.phase, Phase::Draining | Phase::Fencing) {
            self.enter(Phase::Aborting);
        }
        Ok(())
    }

    /// What to do now; `None` without a cut-over. `now` is in milliseconds of a monotonic clock.
    pub(super) fn next(&mut self, now: u64, is_promoted: bool) -> Option<Action> {
        // A promotion can take effect although it was reported as failed.
        if is_promoted && !self.is_promoted {
            (self.is_promoted, self.progress) = (true, Progress::default());
        }
        if now < self.not_before {
            return Some(Action::Wait(self.not_before));
        }
        if self.is_unsaved {
            return Some(Action::Save);
        }
        if self.progress.queued.is_empty() {
            self.progress.queued = match self.record.phase {
                Phase::None | Phase::Copying | Phase::Following => return None,
                _ if self.is_promoted => self.round(),
                Phase::Draining => self.drain(),
                _ => vec![Action::Look],
            };
        }
        if self.is_unsaved {
            return Some(Action::Save);
        }
        self.progress.queued.first().cloned()
    }

    /// Takes the outcome of the action that [`Machine::next`] returned.
    pub(super) fn done(&mut self, now: u64, action: &Action, outcome: Result<Seen, Problem>) {
        match (action, &outcome) {
            (Action::Wait(_), _) => return,
            (Action::Save, Ok(_)) => {
                self.is_unsaved = false;
                self.problem = self.problem.take().filter(|_| self.is_promoted);
                return;
            }
            (Action::Save, Err(problem)) => {
                (self.problem, self.not_before) = (Some(problem.clone()), now + RETRY);
                return;
            }
            _ => self.progress.queued.retain(|queued| queued != action),
        }
        match outcome {
            _ if self.is_promoted => self.watch(now, action, outcome),
            Ok(seen) => {
                self.problem = None;
                self.advance(now, seen);
            }
            Err(problem) => self.fail(now, action, problem),
        }
    }

    fn enter(&mut self, phase: Phase) {
        self.record.phase = phase;
        self.is_unsaved = true;
        self.progress = Progress::default();
        self.not_before = 0;
        self.detail.clear();
    }

    fn pause(&mut self, until: u64, detail: impl Into<String>) {
        (self.not_before, self.detail) = (until, detail.into());
    }

    fn note(&mut self, note: impl Into<String>) {
        self.is_unsaved |= self.record.note(note.into());
    }

    fn keys(&self, wanted: &[(&str, &str)]) -> Keys {
        keys::applicable(wanted, &self.record.settings)
    }

    fn drain(&mut self) -> Vec<Action> {
        if self.record.drained.is_empty() || self.progress.is_closing {
            self.enter(Phase::Fencing);
            return Vec::new();
        }
        let closed = self.record.drained.iter();
        let closed = closed.map(|(name, perm)| (name.clone(), perm & !PERM_WRITE));
        let register = keys::only(&[keys::PERMISSION], &self.record.settings);
        vec![
            Action::Permit(closed.collect()),
            Action::Configure(register),
            Action::ReadDrain,
        ]
    }

    /// An action succeeded before the promotion.
    fn advance(&mut self, now: u64, seen: Seen) {
        match seen {
            Seen::Drain {
                still_writable: Some(place),
                ..
            } => {
                self.pause(now + WATCH, format!("the old group still takes {place}"));
            }
            Seen::Drain {
                has_closed_topic, ..
            } => {
                self.progress.is_closing = true;
                // Waiting would only lengthen the pause of a topic that no group takes.
                if !has_closed_topic {
                    let until = now + self.record.refresh_millis + REFRESH_MARGIN;
                    self.pause(until, "waiting for clients to refresh their routes");
                }
            }
            Seen::Source(sight, _) if self.record.phase == Phase::Aborting => {
                self.restore(now, &sight);
            }
            Seen::Source(sight, copied) => self.fence(now, &sight, copied),
            Seen::Marked(mark) => (self.record.mark, self.is_unsaved) = (Some(mark), true),
            Seen::Resent(notes) => {
                self.record.notes.extend(notes);
                (self.record.mark, self.is_unsaved) = (None, true);
            }
            Seen::Compared(end) => self.progress.compared = Some(end),
            _ => {}
        }
    }

    /// An action failed before the promotion.
    fn fail(&mut self, now: u64, action: &Action, problem: Problem) {
        self.progress.queued.clear();
        // The settings of a master that serves again need not be restored for each attempt.
        self.progress.is_closing &= matches!(action, Action::Resend(_));
        self.progress.compared = None;
        self.not_before = now
            + if *action == Action::Compare {
                POLL
            } else {
                RETRY
            };
        if *action == Action::Look {
            // An old master that is away cannot be given its writes back either, and may return.
            self.progress.since = None;
        } else if problem.reason == DIFFERS {
            let since = *self.progress.differs_since.get_or_insert(now);
            self.give_up_if(now > since + DIFFERING_MAX, &problem.message);
        } else {
            self.give_up_if_late(now, &problem.message);
        }
        self.problem = Some(problem);
    }

    fn give_up_if_late(&mut self, now: u64, why: &str) {
        let since = *self.progress.since.get_or_insert(now);
        self.give_up_if(now > since + FENCING_MAX, why);
    }

    fn give_up_if(&mut self, is_late: bool, why: &str) {
        if self.record.phase == Phase::Fencing && is_late {
            self.note(format!("the cut-over was aborted: {why}"));
            self.enter(Phase::Aborting);
        }
    }

    /// Stops the old master's writes, and promotes when the copy is equal. Each look decides again, because a
    /// restart can undo any setting.
    fn fence(&mut self, now: u64, sight: &Sight, copied: u64) {
        let (quiet, fence) = (self.keys(QUIET), self.keys(FENCE));
        let compared = self.progress.compared.take();
        let seen = (sight.log_end, sight.booted_at);
        let settled = self.progress.settled.take();
        let waits_for = if !keys::hold(&quiet, &sight.config) {
            self.progress.quiet_since = None;
            self.progress.queued.push(Action::Configure(quiet));
            "the old master to take its new settings".to_owned()
        } else if !keys::hold(&fence, &sight.config) {
            let since = *self.progress.quiet_since.get_or_insert(now);
            let behind = sight.log_end.saturating_sub(copied);
            if quiet.contains_key(keys::REVIVE_SCAN) && now < since + REVIVALS_END {
                "the old master's revivals to end".to_owned()
            } else if behind > BEHIND_BYTES_MAX {
                format!("the copy, which is {behind} bytes behind")
            } else if self.record.mark.is_none() {
                self.progress.queued.push(Action::Mark);
                "the old master's progress".to_owned()
            } else {
                self.progress.queued.push(Action::Configure(fence));
                "the old master to stop its writes".to_owned()
            }
        } else {
            let same = settled.filter(|(end, booted_at, _)| (*end, *booted_at) == seen);
            let since = same.map_or(now, |(_, _, since)| since);
            self.progress.settled = Some((seen.0, seen.1, since));
            if now < since + SETTLE {
                "the old master's last writes".to_owned()
            } else if let Some(end) = compared.filter(|end| *end != sight.log_end) {
                format!("the copy, which ends at {end} and not at {}", seen.0)
            } else if compared.is_some() {
                self.enter(Phase::Promoting);
                self.record.end = sight.log_end;
                self.progress.queued.push(Action::Promote);
                return;
            } else {
                self.progress.queued.push(Action::Compare);
                return;
            }
        };
        self.pause(now + POLL, format!("waiting for {waits_for}"));
        self.give_up_if_late(now, &format!("it waited too long for {waits_for}"));
    }

    /// Undoes the fence first: until then the old master refuses changes of topics, and needs the other settings.
    fn restore(&mut self, now: u64, sight: &Sight) {
        let originals = self.record.settings.clone();
        let role = keys::only(&[keys::ROLE, keys::ID], &originals);
        if !keys::hold(&role, &sight.config) {
            if sight.booted_at != self.record.booted_at {
                self.note(
                    "the old master restarted during the cut-over; restart it once more, because a broker that \
                     started as a slave delivers no delayed messages and checks no transactions",
                );
            }
            (self.progress.is_closing, self.progress.restored_since) = (false, None);
            self.progress.queued.push(Action::Configure(role));
        } else if self.progress.is_closing && keys::hold(&originals, &sight.config) {
            if let Some(mark) = self.record.mark.clone() {
                let since = *self.progress.restored_since.get_or_insert(now);
                self.progress.queued.push(Action::Resend(mark));
                let detail =
                    "the old master serves again; checking for delayed messages that it skipped";
                return self.pause(since + DELIVERIES_RESUME, detail);
            }
            let notes = std::mem::take(&mut self.record.notes);
            self.record = Record {
                notes,
                ..Record::default()
            };
            self.enter(Phase::None);
            return;
        } else {
            self.progress.is_closing = true;
            let permit = Action::Permit(self.record.drained.clone());
            self.progress.queued = vec![permit, Action::Configure(originals)];
        }
        self.pause(now + POLL, "restoring the old master's settings");
    }

    fn round(&mut self) -> Vec<Action> {
        self.progress.is_clean = true;
        let mut round = vec![Action::ReadRoutes, Action::Look];
        if self.record.phase == Phase::Promoting && !self.progress.is_reopened {
            round.insert(0, Action::Reopen);
        }
        round
    }

    /// After the promotion, in rounds. No failure holds up the rest of a round: the old brokers may be gone.
    fn watch(&mut self, now: u64, action: &Action, outcome: Result<Seen, Problem>) {
        match outcome {
            Ok(Seen::Routes(routes)) => self.keep_routes(now, &routes),
            Ok(Seen::Source(sight, _)) => self.keep_fence(&sight),
            Ok(Seen::Strays(ids)) => {
                self.is_unsaved |= self.record.stray_messages != ids;
                self.record.stray_messages = ids;
            }
            Ok(_) => self.progress.is_reopened |= *action == Action::Reopen,
            // Stopping the old brokers is what the user is asked to do.
            Err(problem) if problem.reason == UNREACHABLE && *action != Action::ReadRoutes => {}
            Err(problem) => self.trouble(problem),
        }
        if !self.progress.queued.is_empty() {
            return;
        }
        if self.progress.is_clean {
            self.problem = None;
        }
        let window = MERGE_MIN.max(self.record.refresh_millis + REFRESH_MARGIN + LOCK_TRUST);
        match self.record.phase {
            Phase::Merging if now >= *self.progress.since.get_or_insert(now) + window => {
                self.enter(Phase::Completed);
            }
            Phase::Merging => self.pause(
                now + WATCH,
                "merging the old master's offsets; no queue lock is granted while an old one may be valid",
            ),
            Phase::Completed => self.pause(now + WATCH, ""),
            _ => self.pause(now + RETRY, "waiting for the NameServers"),
        }
    }

    fn trouble(&mut self, problem: Problem) {
        self.progress.is_clean = false;
        self.problem = Some(problem);
    }

    fn keep_routes(&mut self, now: u64, routes: &Routes) {
        if let Some(addr) = &routes.old_master {
            self.move_source(addr);
        }
        if !routes.silent.is_empty() {
            let message = format!("a NameServer was not checked: {}", routes.silent.join("; "));
            self.trouble(Problem::new("NameServerUnreachable", message));
        }
        if !routes.lacking.is_empty() {
            let lacking = routes.lacking.join(", ");
            let message = format!("NameServer {lacking} does not name this broker as the master");
            if self.record.phase != Phase::Promoting {
                self.trouble(Problem::new("RouteLost", message));
            }
            self.progress.queued.insert(0, Action::Register);
            // Clients may have been sent to the old master for its locks until now.
            self.progress.since = None;
        } else if self.record.phase == Phase::Promoting && self.progress.is_reopened {
            (self.record.phase, self.is_unsaved) = (Phase::Merging, true);
            self.progress.since = Some(now);
        }
        for (addr, id) in &self.record.slaves {
            let mut listed = routes.members.iter();
            let is_back = listed.any(|(id, at)| at == addr && *id < ID_SHIFT);
            if self.renumbered.insert(addr.clone()) || is_back {
                self.progress.queued.push(Action::Renumber {
                    addr: addr.clone(),
                    id: id.saturating_add(ID_SHIFT),
                });
            }
        }
    }

    fn keep_fence(&mut self, sight: &Sight) {
        let mut first = Vec::new();
        let all = self.keys(&[QUIET, FENCE, RETIRE].concat());
        if !keys::hold(&all, &sight.config) {
            first.push(Action::Configure(all));
        }
        if !keys::hold(&self.keys(FENCE), &sight.config) {
            first.push(Action::Register);
            self.note(
                "the old master came back as a master and was fenced again; stop it for good",
            );
        }
        let stray_bytes = sight.log_end.saturating_sub(self.record.end);
        if stray_bytes > self.record.stray_bytes {
            self.record.stray_bytes = stray_bytes;
            self.record.stray_messages.clear();
            self.is_unsaved = true;
        }
        if stray_bytes > 0 && self.record.stray_messages.is_empty() {
            first.push(Action::ListStrays);
        }
        // Offsets that count stray messages would skip messages of this group.
        if self.record.stray_bytes == 0 && self.record.phase != Phase::Completed {
            first.push(Action::Merge);
        }
        self.progress.queued.splice(0..0, first);
    }
}
