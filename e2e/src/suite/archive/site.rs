//! What the archive's tests do to a running cluster and read from it, whoever runs its processes.
//!
//! **Invariant:** the master is the one in the routes, so that single brokers and groups are treated alike.

use super::lab::{LIMIT, json_lines};
use crate::poll::{patience, until, until_done, until_every};
use crate::requests::now;
use crate::suite::fixtures::group::{Group, Processes};
use crate::suite::fixtures::history::judge_queues;
use crate::suite::fixtures::load::{Load, Shared};
use crate::suite::fixtures::verdict::{read_queues, refuse_faults};
use anyhow::Context as _;
use rmq_protocol::body::ArchiveStatus;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(200);

impl<P: Processes> Group<P> {
    pub(in crate::suite) fn routed_master(&self) -> anyhow::Result<String> {
        until_done(LIMIT, "a master in the routes", || {
            let master = self.runtime.block_on(self.wire.broker(0));
            master.context("the topic has no route")
        })
        .with_context(|| self.cluster.log_tail())
    }

    /// Starts the load, and waits until so many more sends are acknowledged.
    pub(super) fn load(&self, shared: &Arc<Shared>, sends: usize) -> anyhow::Result<Load> {
        let wanted = shared.history().acks.len() + sends;
        let load = Load::start(self.runtime.handle(), shared, &self.wire);
        until(LIMIT, "acknowledged sends", || {
            Ok(shared.history().acks.len() >= wanted)
        })
        .with_context(|| self.cluster.log_tail())?;
        Ok(load)
    }

    /// Has at least so many more messages acknowledged and consumed.
    pub(in crate::suite) fn fill(&self, shared: &Arc<Shared>, sends: usize) -> anyhow::Result<()> {
        let load = self.load(shared, sends)?;
        self.runtime.block_on(load.stop(LIMIT * patience()))
    }

    /// Runs the history checker on the master's queues, and returns how many messages they hold.
    pub(super) fn judge(&self, shared: &Shared) -> anyhow::Result<usize> {
        let master = self.routed_master()?;
        let stored = self.runtime.block_on(read_queues(&self.wire, &master))?;
        refuse_faults(judge_queues(&shared.history(), &stored))?;
        Ok(stored.len())
    }

    /// Checks a restored cluster against the history, and again after it has taken more sends.
    pub(in crate::suite) fn judge_and_go_on(&self, shared: &Arc<Shared>) -> anyhow::Result<String> {
        let restored = self.judge(shared).context("after the restore")?;
        self.fill(shared, 100)?;
        self.judge(shared).context("after further sends")?;
        Ok(format!("{restored} messages restored"))
    }

    pub fn archive_status(&self) -> anyhow::Result<ArchiveStatus> {
        let master = self.routed_master()?;
        let status = self.runtime.block_on(self.admin.archive_status(&master))?;
        status.with_context(|| format!("{master} has no archive"))
    }

    /// Waits until the master's status meets a condition, and returns it.
    pub(super) fn await_archive(
        &self,
        what: &str,
        mut holds: impl FnMut(&ArchiveStatus) -> bool,
    ) -> anyhow::Result<ArchiveStatus> {
        let mut last = Err(anyhow::anyhow!("not asked"));
        until_every(POLL, LIMIT, what, || {
            last = self.archive_status();
            Ok(last.as_ref().is_ok_and(&mut holds))
        })
        .with_context(|| format!("last seen: {last:?}"))?;
        last
    }

    /// Waits until the present moment can be restored. An idle group does not write by itself.
    pub(super) fn await_window(&self) -> anyhow::Result<ArchiveStatus> {
        let moment = now();
        self.await_archive("the present in the window", |it| reaches(it, moment))
    }

    /// The same, without waiting for the interval.
    pub fn flush_archive(&self) -> anyhow::Result<ArchiveStatus> {
        let moment = now() - 1;
        let master = self.routed_master()?;
        self.runtime.block_on(self.admin.flush_archive(&master))?;
        self.await_archive("the end of a flush", |it| reaches(it, moment))
    }

    /// Every message of a topic, with its place, times, properties and body.
    pub(super) fn messages(&self, topic: &str) -> anyhow::Result<BTreeSet<String>> {
        let read = ["consume", topic, "--from", "first", "--no-follow"];
        Ok(self.admin_verb(&read)?.lines().map(str::to_owned).collect())
    }

    /// A consumer group's committed offset in each queue of a topic.
    pub(super) fn offsets(&self, group: &str, topic: &str) -> anyhow::Result<BTreeSet<String>> {
        let progress = json_lines(&self.admin_verb(&["group", "progress", group, "-t", topic])?)?;
        let queues = progress.iter().filter_map(|it| it["queues"].as_array());
        let offset = |it: &Value| format!("queue {} at {}", it["queue"], it["committed"]);
        let offsets: BTreeSet<_> = queues.flatten().map(offset).collect();
        anyhow::ensure!(!offsets.is_empty(), "{group} has no offsets in {topic}");
        Ok(offsets)
    }
}

impl Group {
    /// Kills the brokers, so that none uploads its end, stops the rest, and deletes every volume.
    pub(in crate::suite) fn destroy(self) -> anyhow::Result<()> {
        self.cluster.while_up_sleeps(|| {
            let mut members = self.members();
            members.try_for_each(|member| self.signal(&member.name, Signal::KILL).map(drop))
        })?;
        let processes = self.cluster.data_dir();
        drop(self.cluster.stop()?);
        for process in std::fs::read_dir(processes)? {
            let volume = process?.path().join("data");
            if volume.exists() {
                std::fs::remove_dir_all(volume)?;
            }
        }
        Ok(())
    }
}

fn reaches(status: &ArchiveStatus, moment: i64) -> bool {
    status.problem.is_none() && status.window.is_some_and(|window| window.to >= moment)
}

/// Names the first difference between what was there and what was restored.
pub(super) fn expect_same(
    what: &str,
    before: &BTreeSet<String>,
    after: &BTreeSet<String>,
) -> anyhow::Result<()> {
    anyhow::ensure!(
        before == after,
        "{what}: {} before and {} after the restore; first missing: {:?}; first new: {:?}",
        before.len(),
        after.len(),
        before.difference(after).next(),
        after.difference(before).next()
    );
    Ok(())
}
