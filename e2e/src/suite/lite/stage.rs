//! A replicated group with a proxy, under a load of lite topics that an official client consumes.
//!
//! **Invariant:** every fault is followed by the history checker, and by a check that no offset fell back behind what
//! the replicas had before it.

use super::calls::LIMIT;
use super::reader::Reader;
use super::verdict::{self, offsets};
use crate::cluster::program;
use crate::poll::until_done;
use crate::suite::durability::rig::{Rig, Shape};
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::history::Seen;
use crate::suite::fixtures::wire::TOPIC;
use anyhow::Context as _;
use std::collections::HashSet;
use std::path::Path;
use std::time::Duration;

/// The field of a manifest that adds a proxy.
pub(super) const PROXY: &str = "proxy: {replicas: 1}";
/// Shorter than the 30 s after which the client repeats its subscriptions by itself.
pub(super) const UNAIDED: Duration = Duration::from_secs(20);
/// Enough for some lite topics to begin.
const SENDS_AFTER_FAULT: usize = 20;

pub(in crate::suite) struct Stage<'a> {
    pub(in crate::suite) rig: &'a Rig,
    pub(super) reader: Reader,
}

/// Makes the load's topic a parent, and starts its consumer.
pub(super) fn prepare(group: &mut Group) -> anyhow::Result<Reader> {
    group.wire.use_lite_topics();
    group.create_parent(TOPIC, &[])?;
    Reader::start(group, Vec::new())
}

/// The addresses of all members.
pub(super) fn members(group: &Group) -> Vec<String> {
    group.members().map(|it| it.address.clone()).collect()
}

impl Stage<'_> {
    /// Runs a test, and then judges the lite topics of every member.
    pub(super) fn run(
        play: impl FnOnce(&mut Stage<'_>) -> anyhow::Result<String>,
    ) -> anyhow::Result<String> {
        Self::run_on(Shape::THREE, &program()?, play)
    }

    /// The same on a group of this shape, which begins with this binary.
    pub(in crate::suite) fn run_on(
        shape: Shape,
        binary: &Path,
        play: impl FnOnce(&mut Stage<'_>) -> anyhow::Result<String>,
    ) -> anyhow::Result<String> {
        let manifest = shape.manifest_with(&format!(", {PROXY}"), "");
        let (rig, reader) = Rig::start_with(&manifest, binary, prepare)?;
        rig.judge(|rig| {
            let mut stage = Stage { rig, reader };
            let found = play(&mut stage).and_then(|figures| {
                let stored = stage.judge(&members(rig.group()))?;
                let topics: HashSet<_> = stored.iter().map(|seen| seen.queue).collect();
                Ok(format!("{figures}; {} lite topics", topics.len()))
            });
            found.and_then(|figures| rig.group().kill_proxy().map(|()| figures))
        })
    }

    /// Inflicts a fault, after which the consumer must catch up within `limit`. Returns what it noticed.
    pub(in crate::suite) fn through(
        &mut self,
        limit: Duration,
        fault: impl FnOnce(&Rig) -> anyhow::Result<()>,
    ) -> anyhow::Result<String> {
        let (group, shared) = (self.rig.group(), &self.rig.run.shared);
        self.reader.catch_up(shared, LIMIT)?;
        let replicated = self.replicated_offsets()?;
        let mark = self.reader.deliveries()?.len();
        fault(self.rig)?;
        self.rig.fill(SENDS_AFTER_FAULT)?;
        self.reader
            .catch_up(shared, limit)
            .context("after the fault")?;
        let noticed = self.reader.noticed(shared, mark)?;

        let stored = self.judge(&[group.master_address()?])?.into_iter();
        let settled = stored.filter(|seen| seen.offset < replicated[usize::from(seen.queue)]);
        let settled: HashSet<_> = settled.filter_map(|seen| seen.number).collect();
        let mut since = self.reader.deliveries()?[mark..].iter();
        match since.find(|delivery| settled.contains(&delivery.number)) {
            Some(again) => anyhow::bail!(
                "message {} came again, although every member had its acknowledgement",
                again.number
            ),
            None => Ok(noticed),
        }
    }

    fn judge(&mut self, members: &[String]) -> anyhow::Result<Vec<Seen>> {
        verdict::judge(
            self.rig.group(),
            &self.rig.run.shared,
            &mut self.reader,
            members,
        )
    }

    /// The group's offsets at the master, once every member has them.
    fn replicated_offsets(&self) -> anyhow::Result<Vec<i64>> {
        let group = self.rig.group();
        let committed = until_done(LIMIT, "an offset at the master", || {
            let committed = offsets(group, &group.master_address()?)?;
            anyhow::ensure!(committed.iter().any(|offset| *offset > 0), "it has none");
            Ok(committed)
        })?;
        for member in members(group) {
            until_done(LIMIT, "the master's offsets at every member", || {
                let own = offsets(group, &member)?;
                let has_all = own.iter().zip(&committed).all(|(own, it)| own >= it);
                anyhow::ensure!(
                    has_all,
                    "{member} has {own:?}, the master had {committed:?}"
                );
                Ok(())
            })?;
        }
        Ok(committed)
    }
}
