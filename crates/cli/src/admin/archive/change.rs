//! `admin archive flush`, `seal` and `unseal`: one request to each master, and the wait for its effect.
//!
//! **Invariant:** the command succeeds only when every group reports the effect. Masters are looked up
//! in each round, so a failover delays it and does not fail it.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{anyhow, bail};
use futures::future::join_all;
use rmq_admin::{
    AdminClient, ArchiveTrouble, ArchiveView, AskError, GroupArchive, Report, Scope, Target,
    text::size,
};
use rmq_protocol::body::{ArchiveStatus, SealState};
use tokio::time::{Instant, sleep};

use super::{ChangeArgs, text};
use crate::{
    admin::advice::{Advice as _, advise},
    say::say,
};

const POLL: Duration = Duration::from_millis(200);
const PROGRESS_EVERY: Duration = Duration::from_secs(2);

/// What every group shall reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    Flushed,
    Sealed,
    Open { is_forced: bool },
}

/// What the groups have reported so far.
#[derive(Debug)]
pub(super) struct Pursuit {
    goal: Goal,
    /// Each group's response to the request itself.
    accepted: BTreeMap<String, ArchiveStatus>,
    /// Groups that refused it for good, and why.
    refused: BTreeMap<String, String>,
    /// How far each group has got.
    reached: BTreeMap<String, (u64, SealState)>,
}

impl Pursuit {
    pub(super) fn new(goal: Goal) -> Self {
        Self {
            goal,
            accepted: BTreeMap::new(),
            refused: BTreeMap::new(),
            reached: BTreeMap::new(),
        }
    }

    /// Whether a group's master must get the request, and not only be asked for its status.
    pub(super) fn needs_request(&self, group: &str) -> bool {
        !self.accepted.contains_key(group) && !self.refused.contains_key(group)
    }

    /// A response counts what arrived during its own upload as behind. That would wait for the next interval.
    fn needs_another_flush(&self, group: &str) -> bool {
        let both = self.accepted.get(group).zip(self.reached.get(group));
        both.is_some_and(|(then, now)| {
            now.0.saturating_sub(then.archived_offset) < then.behind_bytes
        })
    }

    /// Takes a master's response, and says whether the group has got further.
    pub(super) fn observe(
        &mut self,
        name: &str,
        outcome: &Result<Option<ArchiveStatus>, AskError>,
    ) -> bool {
        let is_request = self.needs_request(name);
        let status = match outcome {
            Ok(Some(status)) => status,
            Err(error) if is_request && !error.is_retryable() => {
                self.refused.insert(name.to_owned(), error.advised());
                return false;
            }
            Ok(None) | Err(_) => return false,
        };
        let is_open = status.seal == SealState::Open;
        if is_request {
            self.accepted.insert(name.to_owned(), status.clone());
        } else if self.goal != Goal::Flushed && is_open == (self.goal == Goal::Sealed) {
            // A new master may never have learned of the request.
            self.accepted.remove(name);
        }
        // Uploads of new messages bring an open group no closer to its seal.
        let counts = self.goal == Goal::Flushed || !is_open;
        let now = (if counts { status.archived_offset } else { 0 }, status.seal);
        self.reached.insert(name.to_owned(), now) != Some(now)
    }

    /// The groups that may still reach the goal, each with what it waits for.
    pub(super) fn pending(&self, view: &ArchiveView) -> Vec<String> {
        let groups = view.groups.iter();
        let open = groups.filter(|it| !self.is_done(it) && !self.refused.contains_key(&it.name));
        open.map(waits_for).collect()
    }

    fn is_done(&self, group: &GroupArchive) -> bool {
        let seal = group.status().map(|status| status.seal);
        match self.goal {
            Goal::Flushed => {
                let then = self.accepted.get(&group.name);
                then.is_some_and(|then| group.has_caught_up_with(then))
            }
            Goal::Sealed => seal == Some(SealState::Sealed),
            Goal::Open { .. } => seal == Some(SealState::Open),
        }
    }

    /// How the command ends while these groups are pending.
    pub(super) fn outcome(&self, pending: &[String]) -> anyhow::Result<()> {
        let refused = self.refused.iter();
        let refused = refused.map(|(group, why)| format!("{group}: {why}"));
        let all: Vec<_> = refused.chain(pending.iter().cloned()).collect();
        if all.is_empty() {
            return Ok(());
        }
        let all = all.join("; ");
        Err(match self.goal {
            Goal::Flushed => anyhow!("the flush did not finish: {all}"),
            Goal::Sealed => anyhow!(
                "the seal is not complete: {all}. Groups that have begun to seal accept no sends: \
                 repeat the command or, if no standby was promoted, run `rocketmq admin archive unseal`"
            ),
            Goal::Open { .. } => anyhow!("not every group accepts sends again: {all}"),
        })
    }

    async fn ask(
        &self,
        admin: &AdminClient,
        master: &Target,
    ) -> Result<Option<ArchiveStatus>, AskError> {
        let addr = master.address()?;
        let repeats = self.goal == Goal::Flushed && self.needs_another_flush(master.label());
        match self.goal {
            _ if !repeats && !self.needs_request(master.label()) => {
                admin.archive_status(addr).await
            }
            Goal::Flushed => admin.flush_archive(addr).await.map(Some),
            Goal::Sealed => admin.seal_archive(addr).await.map(Some),
            Goal::Open { is_forced: false } => admin.unseal_archive(addr).await.map(Some),
            Goal::Open { is_forced: true } => admin.force_unseal_archive(addr).await.map(Some),
        }
    }
}

fn waits_for(group: &GroupArchive) -> String {
    let mut troubles = group.troubles().into_iter();
    let obstacle = troubles.find(|trouble| {
        use ArchiveTrouble::{Failing, NotArchiving, Silent, Unreadable};
        matches!(
            trouble,
            Failing(_) | Unreadable(_) | Silent(_) | NotArchiving
        )
    });
    if let Some(obstacle) = obstacle {
        return text::trouble(&group.name, obstacle);
    }
    let left = group.status().map_or(0, |status| status.behind_bytes);
    format!("{} has {} left to upload", group.name, size(left))
}

/// Refuses what cannot succeed before any master is asked for it.
pub(super) fn check(goal: Goal, view: &ArchiveView) -> anyhow::Result<()> {
    if !view.is_on() && view.silent().next().is_none() {
        bail!("{}", text::NO_ARCHIVE);
    }
    // A seal of some groups would stop their sends and still not allow a planned promotion.
    let unable = view.groups.iter().find(|group| group.status().is_none());
    if let Some(group) = unable.filter(|_| goal == Goal::Sealed) {
        bail!(
            "nothing was sealed, because {}. Repair that group, or choose groups with --broker",
            waits_for(group)
        );
    }
    Ok(())
}

/// Returns the last state of the archive, and whether every group reached the goal.
pub(super) async fn pursue(
    admin: &AdminClient,
    goal: Goal,
    args: &ChangeArgs,
) -> anyhow::Result<(ArchiveView, anyhow::Result<()>)> {
    let scope = args.scope.scope_or(Scope::OnlyCluster);
    let mut masters = admin.targets(&scope).await.map_err(advise)?;
    check(goal, &admin.archive_at(masters.clone()).await)?;
    let mut pursuit = Pursuit::new(goal);
    let (mut moved, mut said) = (Instant::now(), Instant::now());
    let mut last_line = String::new();
    loop {
        let outcomes = join_all(masters.iter().map(|it| pursuit.ask(admin, it))).await;
        let mut view = ArchiveView::default();
        for (master, outcome) in masters.iter().zip(outcomes) {
            let has_moved = pursuit.observe(master.label(), &outcome);
            let group = GroupArchive {
                name: master.label().to_owned(),
                report: Report::of(outcome),
            };
            // A group that is done goes on uploading, which must not prolong the wait for another.
            if has_moved && !pursuit.is_done(&group) {
                moved = Instant::now();
            }
            view.groups.push(group);
        }
        let pending = pursuit.pending(&view);
        if pending.is_empty() || moved.elapsed() >= Duration::from_secs(args.wait) {
            return Ok((view, pursuit.outcome(&pending)));
        }
        let line = pending.join("; ");
        if said.elapsed() >= PROGRESS_EVERY && line != last_line {
            say!("waiting: {line}");
            (said, last_line) = (Instant::now(), line);
        }
        sleep(POLL).await;
        // Without a NameServer the last known masters are still the best guess.
        let found = admin.targets(&scope).await.unwrap_or_default();
        for master in &mut masters {
            if let Some(now) = found.iter().find(|it| it.label() == master.label()) {
                master.clone_from(now);
            }
        }
    }
}
