//! Restores from each store, under load, to a time, repeated, and with users.
//!
//! **Invariant:** the history checker judges a restored cluster by what clients saw of its source.

use super::lab::{LIMIT, Lab, moment};
use super::lone::Lone;
use super::site::expect_same;
use crate::access::{self, APPLICATION};
use crate::bucket::Fault;
use crate::poll::until_done;
use crate::suite::fixtures::history::{History, judge_queues};
use crate::suite::fixtures::load::Shared;
use crate::suite::fixtures::verdict::{read_queues, refuse_faults};
use crate::suite::fixtures::wire::TOPIC;
use anyhow::{Context as _, ensure};
use rmq_protocol::body::RestorePhase;
use std::collections::HashSet;
use std::sync::Arc;

/// Enough for more than one file of the log.
const SENDS: usize = 3000;

pub(super) fn once(lab: &Lab) -> anyhow::Result<String> {
    let (source, shared) = (Lone::source(lab)?, Arc::new(Shared::new()));
    source.group.fill(&shared, SENDS)?;
    lose_and_restore(lab, source, &shared)
}

/// Each write that is repeated meets the object of its own first attempt, and a restart begins a new branch.
pub(super) fn after_lost_responses(lab: &Lab) -> anyhow::Result<String> {
    let (mut source, shared) = (Lone::source(lab)?, Arc::new(Shared::new()));
    let proxy = lab.bucket.proxy()?;
    for is_killed in [false, true] {
        let load = source.group.load(&shared, 500)?;
        proxy.inflict(Fault::ResponseLost)?;
        if is_killed {
            source.serve()?;
        }
        proxy.set(None);
        source.group.await_window()?;
        source.group.runtime.block_on(load.stop(LIMIT))?;
    }
    lose_and_restore(lab, source, &shared)
}

fn lose_and_restore(lab: &Lab, mut source: Lone, shared: &Arc<Shared>) -> anyhow::Result<String> {
    source.group.flush_archive()?;
    source.destroy()?;
    lab.archive(&["verify"])?;
    let mut restored = Lone::restoring(lab, "restored")?;
    restored.serve()?;
    restored.group.judge_and_go_on(shared)
}

/// Nothing asks for an upload, and the end of the log is lost.
pub(super) fn under_load(lab: &Lab) -> anyhow::Result<String> {
    let (manifest, shared) = (
        lab.manifest(2, "controller: {replicas: 1}"),
        Arc::new(Shared::new()),
    );
    let source = lab.up("source", &manifest, &[])?;
    source.create_topic()?;
    source.await_whole()?;
    let _load = source.load(&shared, 500)?;
    let promised = shared.history().acks.last().context("no send")?.physical;
    source.await_window()?;
    lab.bucket.proxy()?.inflict(Fault::Away)?;
    source.destroy()?;
    lab.bucket.proxy()?.set(None);

    let restored = lab.up("restored", &lab.archive(&["manifest"])?, &[])?;
    let master = restored.routed_master()?;
    let stored = restored
        .runtime
        .block_on(read_queues(&restored.wire, &master))?;
    // The restored log is a prefix of the source's: it has everything before its own last message, too.
    let mut acks = shared.history().acks.clone();
    let (sent, held) = (
        acks.len(),
        stored
            .iter()
            .filter_map(|it| it.number)
            .collect::<HashSet<_>>(),
    );
    let kept = acks.iter().filter(|ack| held.contains(&ack.number));
    let end = kept.map(|ack| ack.physical).fold(promised, i64::max);
    acks.retain(|ack| ack.physical <= end);
    let history = History {
        acks,
        consumed: stored.clone(),
    };
    refuse_faults(judge_queues(&history, &stored))?;
    Ok(format!("{} of {sent} restored", history.acks.len()))
}

pub(super) fn twice_and_again(lab: &Lab) -> anyhow::Result<String> {
    let shared = Arc::new(Shared::new());
    let source = lab.up("source", &lab.manifest(1, ""), &[])?;
    source.create_topic()?;
    source.fill(&shared, SENDS)?;
    let original = source.flush_archive()?.incarnation;
    let stored = source.judge(&shared)?;
    source.destroy()?;

    let from = |incarnation: &str| {
        let bucket = lab.bucket.fields();
        let field = format!("restoreFrom: {{{bucket}, incarnation: '{incarnation}'}}");
        lab.manifest(1, &field)
    };
    let mut lives = Vec::new();
    for name in ["first", "second"] {
        let (restored, history) = (lab.up(name, &from(&original), &[])?, shared.branch());
        // The second must not see what the first has added.
        let held = restored.judge(&history)?;
        ensure!(held == stored, "{name} holds {held} messages of {stored}");
        restored.judge_and_go_on(&history)?;
        lives.push((restored.flush_archive()?.incarnation, history));
        restored.destroy()?;
    }
    let listed = lab.archive_json(&["list"])?;
    let is_restored = |it: &&serde_json::Value| it["restoredFrom"] == original.as_str();
    ensure!(
        (listed.len(), listed.iter().filter(is_restored).count()) == (3, 2),
        "{listed:?}"
    );
    let unclear = lab.try_archive(&["manifest"])?;
    ensure!(
        !unclear.ok && lives.iter().all(|(id, _)| unclear.err.contains(id)),
        "two incarnations fit, and neither may be guessed: {unclear:?}"
    );
    let (first, history) = &lives[0];
    lab.up("again", &from(first), &[])?.judge_and_go_on(history)
}

/// The source goes on running, as in a drill.
pub(super) fn to_a_time(lab: &Lab) -> anyhow::Result<String> {
    let (manifest, shared) = (lab.manifest(1, ""), Arc::new(Shared::new()));
    let source = lab.up("source", &manifest, &[])?;
    let read = ["consume", TOPIC, "-g", "readers", "--from", "first"];
    let read = [&read[..], &["--no-follow"]].concat();
    source.create_topic()?;
    source.admin_verb(&["topic", "create", "deleted-later"])?;
    source.admin_verb(&["send", "deleted-later", "kept", "--count", "5"])?;
    source.fill(&shared, SENDS)?;
    source.admin_verb(&read)?;
    source.fill(&shared, 100)?;
    // Offsets reach the log a moment after their commit, and at once with a flush.
    source.flush_archive()?;
    let (time, history) = (moment()?, shared.branch());
    let (messages, kept) = (source.messages(TOPIC)?, source.messages("deleted-later")?);
    let offsets = source.offsets("readers", TOPIC)?;

    source.fill(&shared, 500)?;
    source.admin_verb(&read)?;
    source.admin_verb(&["topic", "delete", "deleted-later"])?;
    source.admin_verb(&["topic", "create", "created-later"])?;
    source.flush_archive()?;

    let flags = ["--restore-from", &lab.bucket.url, "--restore-time", &time];
    let restored = lab.up("restored", &manifest, &flags)?;
    expect_same("messages", &messages, &restored.messages(TOPIC)?)?;
    expect_same(
        "the deleted topic",
        &kept,
        &restored.messages("deleted-later")?,
    )?;
    expect_same("offsets", &offsets, &restored.offsets("readers", TOPIC)?)?;
    let topics = restored.admin_verb(&["topic", "list"])?;
    ensure!(!topics.contains("created-later"), "{topics}");
    let found = restored.judge_and_go_on(&history)?;
    source.judge(&shared).context("the source")?;
    Ok(found)
}

pub(super) fn users(lab: &Lab) -> anyhow::Result<String> {
    let folder = lab.folder("key")?;
    let keys = access::broker_keys(folder.path())?;
    let secure = |lone: &mut Lone| {
        for (key, value) in &keys {
            lone.set(key, value);
        }
    };
    let mut source = Lone::archiving(lab, "source")?;
    secure(&mut source);
    source.set("authAuditOnly", "true").serve_topic()?;
    source.group.admin_verb(&["topic", "create", "other"])?;
    APPLICATION.create(&source.address, &format!("Topic:{TOPIC}"), "Pub")?;
    source.group.flush_archive()?;
    source.destroy()?;

    let send = |lone: &Lone, topic: &str| {
        APPLICATION.admin(&format!("-n {} send {topic} hello", lone.name_server()))
    };
    let mut restored = Lone::restoring(lab, "with-key")?;
    secure(&mut restored);
    restored.serve()?;
    until_done(LIMIT, "a send of a restored user", || {
        send(&restored, TOPIC)
    })?;
    let refused = send(&restored, "other").map_err(|error| error.to_string());
    ensure!(
        refused
            .as_ref()
            .is_err_and(|it| it.contains("NO_PERMISSION")),
        "a send beyond the user's permissions: {refused:?}"
    );
    restored.destroy()?;

    let other_key = "another-key-for-tests-with-at-least-32-characters\n";
    std::fs::write(folder.path().join("users.key"), other_key)?;
    let mut keyless = Lone::restoring(lab, "without-key")?;
    secure(&mut keyless);
    keyless.serve()?;
    let status = keyless.await_restore("the end", |it| it.phase == RestorePhase::Completed)?;
    let note = status.notes.iter().find(|it| it.contains(APPLICATION.user));
    let note = note.with_context(|| format!("no note names the user: {status:?}"))?;
    keyless.group.routed_master()?;
    ensure!(send(&keyless, TOPIC).is_err(), "the old password works");
    Ok(note.clone())
}
