//! The expiry of lite topics, and their restore.
//!
//! **Invariant:** each test has a cluster of its own.

use super::calls::{LIMIT, Lite};
use super::reader::Reader;
use super::stage::{PROXY, members, prepare};
use super::verdict::{self, offsets};
use crate::bucket::Store;
use crate::cluster::program;
use crate::poll::{until, until_done, until_every};
use crate::suite::archive::lab::Lab;
use crate::suite::durability::controllers::fail_over;
use crate::suite::durability::rig::{Rig, Shape};
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::load::Shared;
use anyhow::{Context as _, ensure};
use rustix::process::Signal;
use std::sync::Arc;
use std::time::Duration;

/// The shortest expiry is a minute.
const EXPIRED: Duration = Duration::from_mins(2);

pub(super) fn restore() -> anyhow::Result<String> {
    Lab::run(Store::Folder, |lab| {
        let (manifest, shared) = (lab.manifest(1, PROXY), Arc::new(Shared::new()));
        let mut source = lab.up("source", &manifest, &[])?;
        let mut reader = prepare(&mut source)?;
        source.fill(&shared, 200)?;
        let master = source.routed_master()?;
        let consumed = verdict::judge(&source, &shared, &mut reader, &members(&source))?.len();
        until(LIMIT, "an offset behind every message", || {
            Ok(offsets(&source, &master)?.iter().sum::<i64>() == consumed as i64)
        })?;
        let (committed, earlier) = (offsets(&source, &master)?, reader.deliveries()?.to_vec());
        drop(reader);
        source.fill(&shared, 100)?;
        source.flush_archive()?;
        source.kill_proxy()?;
        source.destroy()?;

        let mut restored = lab.up("restored", &manifest, &["--restore-from", &lab.bucket.url])?;
        restored.wire.use_lite_topics();
        let found = offsets(&restored, &restored.routed_master()?)?;
        ensure!(
            found == committed,
            "the offsets were {committed:?} and are {found:?}"
        );
        let mark = earlier.len();
        let mut reader = Reader::start(&restored, earlier)?;
        let messages = restored.judge_and_go_on(&shared)?;
        verdict::judge(&restored, &shared, &mut reader, &members(&restored))?;
        let (before, after) = reader.deliveries()?.split_at(mark);
        let again = after
            .iter()
            .find(|it| before.iter().any(|old| old.number == it.number));
        ensure!(
            again.is_none(),
            "{again:?} was acknowledged before the backup"
        );
        restored.kill_proxy()?;
        Ok(format!("{messages}, {consumed} of them consumed"))
    })
}

/// The master that expires the lite topic is not the one that wrote it.
pub(super) fn expiry() -> anyhow::Result<String> {
    let keys = ", minLiteTTl: '1000', liteTtlCheckInterval: '1000'";
    let [idle, busy] = ["idle", "busy"].map(|name| Lite {
        parent: "brief",
        name,
    });
    let (rig, ()) = Rig::start_with(
        &Shape::THREE.manifest_with("", keys),
        &program()?,
        |group| {
            group.create_topic()?;
            group.create_parent(idle.parent, &["--lite-expiry", "1m"])
        },
    )?;
    rig.judge(|rig| {
        let group = rig.group();
        let master = group.master_address()?;
        for lite in [idle, busy] {
            (0..3).try_for_each(|number| group.send_lite(&master, lite, number))?;
            group.commit_lite(&master, lite, 2)?;
            expect_everywhere(group, lite, 3, 2)?;
        }
        fail_over(rig)?;
        let (master, mut sent) = (group.master_address()?, 3);
        until_every(Duration::from_secs(2), EXPIRED, "the expiry", || {
            group.send_lite(&master, busy, sent)?;
            sent += 1;
            Ok(group.read_lite(&master, idle)?.is_empty())
        })?;
        expect_everywhere(group, idle, 0, 0)?;
        expect_everywhere(group, busy, sent as usize, 2)?;

        rig.stop(&rig.brokers, Signal::KILL)?;
        rig.resume(&rig.brokers)?;
        rig.settle()?;
        expect_everywhere(group, idle, 0, 0).context("after a restart of all members")?;
        group.send_lite(&group.master_address()?, idle, 3)?;
        fail_over(rig)?;
        expect_everywhere(group, idle, 1, 0).context("after it has begun again")?;
        Ok(format!("its neighbour kept {sent} messages"))
    })
}

/// Waits until every member has so many messages in a lite topic, and this offset.
fn expect_everywhere(
    group: &Group,
    lite: Lite<'_>,
    messages: usize,
    offset: i64,
) -> anyhow::Result<()> {
    members(group).iter().try_for_each(|member| {
        until_done(
            LIMIT,
            &format!("{messages} messages and offset {offset} in {lite:?}"),
            || {
                let found = (
                    group.read_lite(member, lite)?.len(),
                    group.lite_offset(member, lite)?,
                );
                ensure!(found == (messages, offset), "{member} has {found:?}");
                Ok(())
            },
        )
    })
}
