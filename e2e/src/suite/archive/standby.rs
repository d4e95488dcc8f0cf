//! A standby that follows a single broker's archive, and its promotion.
//!
//! **Invariant:** a standby serves nobody until it is promoted, and then holds all that it reported to hold.

use super::lab::{LIMIT, Lab};
use super::lone::Lone;
use crate::bucket::Fault;
use crate::suite::fixtures::load::Shared;
use crate::suite::fixtures::wire::TOPIC;
use anyhow::ensure;
use rmq_protocol::body::{RestorePhase, SealState};
use std::sync::Arc;

/// The seal comes while producers send.
pub(super) fn planned(lab: &Lab) -> anyhow::Result<String> {
    let shared = Arc::new(Shared::new());
    let (source, mut standby) = follow(lab, &shared)?;
    let load = source.group.load(&shared, 300)?;
    source.group.admin_verb(&["archive", "seal"])?;
    let is_sealed = |seal| seal == SealState::Sealed;
    source
        .group
        .await_archive("the seal", |it| is_sealed(it.seal))?;
    standby.await_restore("the sealed end", |it| it.is_sealed)?;
    source.group.runtime.block_on(load.stop(LIMIT))?;
    let late = source.group.admin_verb(&["send", TOPIC, "late"]);
    ensure!(late.is_err(), "a sealed source took a send: {late:?}");
    standby.expect_closed()?;

    standby.set("restoreMode", "Promote").serve()?;
    let found = standby.group.judge_and_go_on(&shared)?;
    standby.group.flush_archive()?;
    // The keys of the restore stay in its configuration, and must not take it back.
    standby.serve()?;
    standby.group.judge(&shared)?;
    Ok(found)
}

pub(super) fn forced(lab: &Lab) -> anyhow::Result<String> {
    let shared = Arc::new(Shared::new());
    let (mut source, mut standby) = follow(lab, &shared)?;
    source.destroy()?;
    standby.set("restoreMode", "Promote").begin()?;
    let status = standby.await_restore("the wait for a seal", |it| {
        it.phase == RestorePhase::Following && it.source_written_at.is_some()
    })?;
    ensure!(!status.is_sealed, "{status:?}");
    standby.expect_closed()?;

    let proxy = lab.bucket.proxy()?;
    proxy.set(Some(Fault::Away));
    standby.set("restoreMode", "ForcePromote").serve()?;
    let found = standby.group.judge_and_go_on(&shared)?;
    proxy.set(None);
    standby.group.flush_archive()?;
    lab.archive(&["verify", "--incarnation", "standby"])?;
    Ok(found)
}

/// A source and its standby, which holds what was there at its start and what came later.
fn follow<'a>(lab: &'a Lab, shared: &Arc<Shared>) -> anyhow::Result<(Lone<'a>, Lone<'a>)> {
    let source = Lone::source(lab)?;
    let mut standby = Lone::restoring(lab, "standby")?;
    source.group.flush_archive()?;
    standby.set("restoreMode", "Standby").begin()?;
    for _ in 0..2 {
        source.group.fill(shared, 1500)?;
        let archived = source.group.flush_archive()?.archived_offset;
        standby.await_restore("a standby that has caught up", |it| {
            let has_all = it.done_bytes >= archived && it.behind_millis.is_some();
            it.phase == RestorePhase::Following && has_all
        })?;
    }
    standby.expect_closed()?;
    Ok((source, standby))
}
