//! The routes that copy no running log: converting a DLedger folder, and draining.
//!
//! **Invariant:** our broker joins the old NameServer, so the applications go on unchanged.

use super::old::Server;
use super::remote::BALLAST;
use super::stage::{GROUPS, LIMIT, ORDERED, Stage};
use crate::client::field;
use crate::poll::until_done;
use crate::ports;
use crate::process::End;
use crate::requests;
use crate::suite::fixtures::group::Role;
use crate::suite::unnoticed::{AFTERMATH, ROUTE_REFRESH};
use anyhow::Context as _;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const BOOKMARK: i64 = 77;

pub(super) fn convert(stage: &mut Stage) -> anyhow::Result<String> {
    let mut members = start_dledger(stage)?;
    let leader = until_done(LIMIT, "a leader with topics", || {
        let leader = stage.routed(0)?;
        stage.create_topics(&leader, true)?;
        stage.remote.add_ballast(&leader, 3)?;
        Ok(leader)
    })?;
    let commit = requests::commit_offset("bookmark", BALLAST, 0, BOOKMARK);
    stage.remote.call(&leader, commit)?;
    stage.stop(stage.load()?)?;
    // A conversion does not carry open transactions.
    let topics = &stage.plan.topics()[..3];
    let mut applications = stage.applications(topics)?;
    applications.through("check", Duration::ZERO, || {
        let report = stage.command("check -o json")?.output()?.stdout;
        let report: Value = serde_json::from_slice(&report)?;
        let group = &report["groups"][0];
        let is_known = group["topology"] == "DLedger" && group["route"] == "Convert";
        anyhow::ensure!(is_known, "the check misreads the cluster: {report}");
        Ok(None)
    })?;
    applications.while_paused(topics, |_| {
        let leader = stage.routed(0)?;
        members.sort_by_key(|member| member.address != leader);
        members.iter_mut().try_for_each(|it| it.end(End::Orderly))?;
        serve_converted(stage, &members[0].store())
    })?;
    applications.through("conversion", Duration::ZERO, || Ok(None))?;
    let reports = applications.finish()?;
    let figures = reports[0]
        .no_send_failed()
        .and(reports[1].nothing_lost_or_reordered());
    let figures = figures.with_context(|| applications.logs())?;
    let query = requests::query_offset("bookmark", BALLAST, 0, None);
    let kept = stage.remote.call(&stage.routed(0)?, query)?;
    let kept: i64 = field(&kept, "offset")?;
    anyhow::ensure!(kept == BOOKMARK, "the consumer offset is {kept}");
    applications.discard_logs()?;
    Ok(format!("{figures}\n{}", stage.judge()?))
}

fn start_dledger(stage: &Stage) -> anyhow::Result<Vec<Server>> {
    let peer = |id| anyhow::Ok(format!("n{id}-127.0.0.1:{}", ports::free()?));
    let peers = [peer(0)?, peer(1)?, peer(2)?].join(";");
    let start = |id| {
        let keys = [
            stage.plan.file_key(),
            ("enableDLegerCommitLog", "true".to_owned()),
            ("dLegerGroup", GROUPS[0].to_owned()),
            ("dLegerPeers", peers.clone()),
            ("dLegerSelfId", format!("n{id}")),
        ];
        let mut member = stage.name_server.broker(GROUPS[0], &keys)?;
        member.start().map(|()| member)
    };
    (0..3).map(start).collect()
}

fn serve_converted(stage: &mut Stage, source: &Path) -> anyhow::Result<()> {
    let address = add_single(stage, GROUPS[0])?;
    let (before, target) = (files(source)?, stage.ours.data_of(&address));
    std::fs::create_dir_all(target.parent().context("no parent folder")?)?;
    let (from, to) = (source.display(), target.display());
    stage.migrate(&format!("convert --from {from} --to {to}"))?;
    anyhow::ensure!(
        files(source)? == before,
        "the conversion changed its source"
    );
    stage.ours.start(&[&address])
}

/// Configures a broker of ours in the old cluster.
fn add_single(stage: &mut Stage, group: &str) -> anyhow::Result<String> {
    let mut keys = stage.keys_of_ours(group);
    keys.push(("namesrvAddr", stage.name_server.address.clone()));
    stage.ours.add(Role::Broker, None, &keys)
}

/// The length and the last change of everything in a folder.
fn files(folder: &Path) -> anyhow::Result<BTreeMap<PathBuf, (u64, SystemTime)>> {
    let mut found = BTreeMap::new();
    for entry in folder.read_dir()? {
        let path = entry?.path();
        let metadata = path.metadata()?;
        if metadata.is_dir() {
            found.extend(files(&path)?);
        }
        found.insert(path, (metadata.len(), metadata.modified()?));
    }
    Ok(found)
}

pub(super) fn drain(stage: &mut Stage) -> anyhow::Result<String> {
    let mut applications = stage.applications(stage.plan.topics())?;
    let ours = add_single(stage, GROUPS[1])?;
    applications.through("our group starts", Duration::ZERO, || {
        stage.ours.start(&[&ours]).map(|()| None)
    })?;
    applications.while_paused(&[ORDERED], |applications| {
        applications.await_deliveries()?;
        stage.create_topics(&ours, false)?;
        stage
            .remote
            .set(&stage.masters[0].address, "brokerPermission=4\n")?;
        until_done(LIMIT, "only our group in the write routes", || {
            for topic in stage.plan.topics() {
                let open = stage.remote.writable(&stage.name_server.address, topic)?;
                anyhow::ensure!(open == GROUPS[1..], "{topic} is open on {open:?}");
            }
            Ok(())
        })?;
        // Nothing shows when a producer has refreshed its routes.
        std::thread::park_timeout(ROUTE_REFRESH + AFTERMATH);
        Ok(())
    })?;
    applications.await_deliveries()?;
    applications.through("the old group drains and stops", AFTERMATH, || {
        stage.masters[0].end(End::Orderly).map(|()| None)
    })?;
    let reports = applications.finish()?;
    let figures: anyhow::Result<Vec<_>> = reports
        .iter()
        .map(|it| it.within(0, |_| Duration::ZERO))
        .collect();
    let figures = figures.with_context(|| applications.logs())?;
    applications.discard_logs()?;
    Ok(figures.join("\n"))
}
