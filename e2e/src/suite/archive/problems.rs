//! Buckets that cannot be used, and objects that are damaged.
//!
//! **Invariant:** each problem is named by its cause, and none stops a send or passes as a good restore.

use super::lab::{Lab, json_lines, log_objects, refuse_keys};
use super::lone::Lone;
use super::restores;
use crate::bucket::{self, Fault, SECRET_KEY};
use crate::java::path_text;
use crate::suite::fixtures::load::Shared;
use crate::suite::fixtures::wire::TOPIC;
use anyhow::{Context as _, ensure};
use std::fs;
use std::sync::Arc;

pub(super) fn named(lab: &Lab) -> anyhow::Result<String> {
    let (credentials, shared) = (lab.folder("credentials")?, Arc::new(Shared::new()));
    bucket::write_credentials(credentials.path())?;
    // With the right key in it, so that the search of the logs finds this one too.
    let wrong = format!("{SECRET_KEY}0");
    fs::write(credentials.path().join("AWS_SECRET_ACCESS_KEY"), wrong)?;
    let mut source = Lone::archiving(lab, "source")?;
    source.set("archiveCredentialsDir", path_text(credentials.path())?);
    source.serve_topic()?;
    expect_problem(&source, &shared, "BadCredentials")?;
    // As when a Secret is corrected: the broker is not restarted.
    bucket::write_credentials(credentials.path())?;
    source.group.flush_archive()?;

    let proxy = lab.bucket.proxy()?;
    proxy.set(Some(Fault::WriteDenied));
    expect_problem(&source, &shared, "AccessDenied")?;
    proxy.set(None);
    source.set("archiveUrl", "s3://missing/mq").serve()?;
    expect_problem(&source, &shared, "BucketMissing")?;

    source.set("archiveUrl", &lab.bucket.url).serve()?;
    source.group.fill(&shared, 50)?;
    let status = source.group.flush_archive()?;
    ensure!(status.gaps.is_empty(), "{status:?}");
    source.destroy()?;
    let mut restored = Lone::restoring(lab, "restored")?;
    restored.serve()?;
    restored.group.judge_and_go_on(&shared)
}

/// Sends, and waits until the broker and `rocketmq admin` give this reason.
fn expect_problem(lone: &Lone, shared: &Arc<Shared>, reason: &str) -> anyhow::Result<String> {
    lone.group.fill(shared, 50)?;
    let status = lone.group.await_archive(reason, |status| {
        let problem = status.problem.as_ref();
        problem.is_some_and(|problem| problem.reason == reason)
    })?;
    let output = lone.group.admin_output(&["archive", "status"])?;
    let shown = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(shown.contains(reason), "admin archive status: {shown}");
    let metrics = lone.http_get("/metrics")?;
    refuse_keys(&format!("{status:?}\n{shown}\n{metrics}"))?;
    lone.group.fill(shared, 50)?;
    Ok(status.problem.unwrap_or_default().message)
}

pub(super) fn private_ca(lab: &Lab) -> anyhow::Result<String> {
    let mut wary = Lone::archiving(lab, "wary")?;
    wary.set("archiveCaFile", "").serve_topic()?;
    let message = expect_problem(&wary, &Arc::new(Shared::new()), "Unreachable")?;
    ensure!(message.contains("certificate"), "{message}");
    wary.destroy()?;
    restores::once(lab)
}

pub(super) fn damaged(lab: &Lab) -> anyhow::Result<String> {
    let (mut source, shared) = (Lone::source(lab)?, Arc::new(Shared::new()));
    let step = || {
        source.group.fill(&shared, 200)?;
        source.group.flush_archive()?;
        let objects = log_objects(&lab.bucket.files())?;
        anyhow::Ok((objects, source.group.messages(TOPIC)?))
    };
    let [(early, first), (middle, second), (_, all)] = [step()?, step()?, step()?];
    source.destroy()?;
    lab.archive(&["verify"])?;

    let added = middle.iter().filter(|object| !early.contains(object));
    let victim = added.max_by_key(|object| object.metadata().map_or(0, |it| it.len()));
    let victim = victim.context("no object was added")?;
    let mut bytes = fs::read(victim)?;
    let at = bytes.len() / 2;
    bytes[at] ^= 1;
    fs::write(victim, bytes)?;
    let name = victim.file_name().unwrap_or_default().to_string_lossy();

    let verified = lab.try_archive(&["verify", "-o", "json"])?;
    let groups = json_lines(&verified.out)?;
    let damaged = groups.first().and_then(|it| it["damaged"].as_array());
    ensure!(
        !verified.ok && damaged.is_some_and(|it| it.len() == 1) && verified.out.contains(&*name),
        "verify must name {name} alone: {verified:?}"
    );
    let folder = lab.folder("refused")?.path().join("data");
    let refused = lab.try_archive(&["restore", "--store", path_text(&folder)?])?;
    ensure!(!refused.ok && refused.err.contains(&*name), "{refused:?}");

    let mut restored = Lone::restoring(lab, "restored")?;
    restored.begin()?;
    restored.await_restore("a refusal that names the object", |status| {
        status.problem.is_some() && format!("{status:?}").contains(&*name)
    })?;
    restored.expect_closed()?;
    restored.set("restoreAcceptGaps", "true").serve()?;
    restored.group.routed_master()?;
    // Each line has the message's queue offset, so this also shows that the later ones kept theirs.
    let held = restored.group.messages(TOPIC)?;
    let unharmed = &first | &(&all - &second);
    ensure!(
        unharmed.is_subset(&held) && held.is_subset(&all) && held.len() < all.len(),
        "{} of {} messages are restored; first missing outside the damage: {:?}; first new: {:?}",
        held.len(),
        all.len(),
        unharmed.difference(&held).next(),
        held.difference(&all).next()
    );
    Ok(format!("{} of {} restored", held.len(), all.len()))
}
