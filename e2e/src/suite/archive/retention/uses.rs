//! The other ways to reach a message that only the bucket holds, and a member that has never held it.
//!
//! **Invariant:** what is read from the bucket is compared with what was sent, or with what the volume gave before.

use super::super::lab::{CLUSTER, LIMIT, Lab, json_lines, moment};
use super::aging::{BRIEF, log_start};
use super::feed::{BATCH, Feed, Link};
use super::{FILE_BYTES, LONG};
use crate::poll::until_done;
use crate::suite::fixtures::group::{Group, MEMBERS};
use crate::suite::fixtures::jobs::{Jobs, Library, UNSIGNED};
use crate::suite::fixtures::load::{Pace, Shared};
use crate::suite::fixtures::run::Run;
use anyhow::Context as _;
use rmq_protocol::body::RetentionReport;
use rmq_protocol::header::GET_RETENTION;
use rmq_protocol::remoting::Command;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Each consumer of the topic `payments`: its library, its kind, its group and that group's retries.
const CONSUMERS: [(Library, &str, &str, &str); 5] = [
    (Library::Java, "retry", "java-retries", "16"),
    (Library::Java, "retry-pop", "pop-retries", "16"),
    (Library::Grpc, "retry", "grpc-retries", "16"),
    (Library::Java, "reject", "java-rejects", "16"),
    (Library::Grpc, "reject", "grpc-rejects", "0"),
];

pub(super) fn every_read(lab: &Lab) -> anyhow::Result<String> {
    let group = lab.up("cluster", &lab.manifest(1, "proxy: {replicas: 1}"), &[])?;
    group.create_topic()?;
    let libraries = [Library::Java, Library::Grpc];
    let mut jobs = Jobs::start(&libraries, lab.folder("clients")?.path())?;
    let (mut orders, mut payments) = (Feed::new("orders", 1), Feed::new("payments", 1));
    let mut brief = BRIEF;
    group.create(&brief, &[])?;
    for (topic, attribute) in [
        ("orders", "retention=400d"),
        ("payments", "reserve.time=9600"),
    ] {
        let line = format!("updateTopic -c {CLUSTER} -t {topic} -r 1 -w 1 -a +{attribute}");
        jobs.mqadmin(&group.cluster.name_servers(), UNSIGNED, &line)?;
    }
    let master = Link::to(&group.routed_master()?)?;
    master.send(&mut payments, 1)?;
    master.send(&mut brief, 4)?;
    master.send(&mut orders, 2)?;
    let middle = moment()?;
    master.send(&mut orders, 2)?;

    let first = json_lines(&admin(&group, "message -t orders -q 0 --offset 0")?)?;
    let id = first.first().and_then(|it| it["offsetId"].as_str());
    let id = id.with_context(|| format!("no offset id in {first:?}"))?;
    let all = "consume orders --no-follow";
    let reads = [
        (format!("{all} --from first"), 4 * BATCH),
        (format!("{all} --from first --tags odd"), 2 * BATCH),
        (format!("{all} --from first --sql n<5"), 5),
        (format!("{all} --since {middle}"), 2 * BATCH),
        (format!("message -t orders --to {middle}"), 2 * BATCH),
        ("message -t orders -q 0 --offset 7".to_owned(), 1),
        (format!("message --id {id}"), 1),
    ];
    let read_all = || -> anyhow::Result<Vec<String>> {
        let read = |(line, count): &(String, u64)| {
            let said = admin(&group, line)?;
            let found = said.lines().filter(|it| it.contains("offsetId")).count();
            anyhow::ensure!(found as u64 == *count, "{line} gave {found} messages");
            Ok(said)
        };
        reads.iter().map(read).collect()
    };
    let local = read_all().context("on the volume")?;
    group.expire(&group.volumes(), FILE_BYTES)?;
    let plain = read_all().context("in the bucket")?;
    anyhow::ensure!(plain == local, "the bucket has other messages");
    group.allow_compaction()?;
    group.await_compacted(4 * FILE_BYTES)?;
    let compacted = read_all().context("after compaction")?;
    anyhow::ensure!(compacted == local, "compaction has changed messages");
    anyhow::ensure!(
        master.read_at(&brief, 0..1, 1, None).is_err(),
        "a topic without a retention has outlived the log"
    );
    let report = master.ask(Command::request(GET_RETENTION))?;
    let topics = RetentionReport::from_json(&report.body)?.topics;
    let kept = topics.iter().find(|it| it.topic == orders.topic);
    anyhow::ensure!(
        kept.is_some_and(
            |it| it.archived_bytes > Some(0) && it.oldest_message_at.is_some_and(|at| at > 0)
        ),
        "the status of the topic is {kept:?}"
    );

    decline(&group, &mut jobs)?;
    group.kill_proxy()?;
    Ok(format!("{} kinds of reads", reads.len() + CONSUMERS.len()))
}

fn admin(group: &Group, line: &str) -> anyhow::Result<String> {
    group.admin_verb(&line.split(' ').collect::<Vec<_>>())
}

/// Consumers decline every message of `payments`. Then the dead letters leave the volume too.
fn decline(group: &Group, jobs: &mut Jobs) -> anyhow::Result<()> {
    let name_servers = group.cluster.name_servers();
    // Dead letters have no retention of their own here, so they follow this key.
    group.set_keys(&[("archiveRetentionMillis", "34560000000")])?;
    for (library, kind, name, retries) in CONSUMERS {
        admin(group, &format!("group create {name} --retries {retries}"))?;
        let reset = format!("offset reset -g {name} -t payments --to first");
        admin(group, &reset)?;
        if kind.ends_with("pop") {
            let line = format!("setConsumeMode -c {CLUSTER} -t payments -g {name} -m POP -q 8");
            jobs.mqadmin(&name_servers, UNSIGNED, &line)?;
        }
        let address = match library {
            Library::Grpc => group.cluster.gateway(),
            _ => &name_servers,
        };
        let order = format!("{kind} {name} {address} payments {UNSIGNED}");
        jobs.order(library, &order)?;
    }
    let sent: BTreeSet<_> = (0..BATCH).map(|offset| format!("0/{offset}")).collect();
    let expect_letters = |name: &str| {
        let line = format!("consume %DLQ%{name} --from first --no-follow");
        let letters = json_lines(&admin(group, &line)?)?;
        let label = |it: &Value| Some(it["body"].as_str()?.split_once('.')?.0.to_owned());
        let labels: BTreeSet<_> = letters.iter().filter_map(label).collect();
        anyhow::ensure!(labels == sent, "{name} has the dead letters {labels:?}");
        Ok(())
    };
    for (_, kind, name, _) in CONSUMERS {
        if kind == "reject" {
            until_done(LIMIT, "dead letters", || expect_letters(name))?;
        } else {
            jobs.await_job(name, "a second delivery of every message", |it| {
                Ok(it.done.iter().cloned().collect::<BTreeSet<_>>() == sent)
            })?;
        }
        // A Java client whose message the broker cannot take back sends a copy by itself, and gets that too.
        let declined = jobs.progress(name)?.declined.len();
        anyhow::ensure!(declined == sent.len(), "{name} declined {declined} times");
    }
    group.expire(&group.volumes(), FILE_BYTES)?;
    let mut rejecting = CONSUMERS.iter().filter(|(_, kind, ..)| *kind == "reject");
    rejecting
        .try_for_each(|(_, _, name, _)| expect_letters(name))
        .context("after their log files expired")
}

pub(super) fn replaced_member(lab: &Lab) -> anyhow::Result<String> {
    let manifest = lab.manifest(MEMBERS, "controller: {replicas: 1}");
    let group = lab.up("cluster", &manifest, &[])?;
    group.create_topic()?;
    group.await_whole()?;
    let mut orders = Feed::new("orders", 4);
    group.create(&orders, &LONG)?;
    group.create(&BRIEF, &[])?;
    let first_master = Link::to(&group.routed_master()?)?;
    first_master.send(&mut orders, 128)?;
    let expired = group.expire(&group.volumes(), FILE_BYTES)?;
    // So that every queue has a part in the bucket and a part on the volumes.
    first_master.send(&mut orders, 16)?;

    let mut run = Run::on(group, Arc::new(Shared::at(Pace::LIGHT)))?;
    run.lose_disk()?;
    run.verdict()?;
    let (group, replaced) = (&run.group, run.group.master()?);
    let start = log_start(&group.data_of(&replaced.name))?;
    anyhow::ensure!(start >= expired, "the new member's log starts at {start}");
    let bytes = Link::to(&replaced.addr)?.read(&orders);
    let bytes = bytes.context("at the new member, which is master")?;

    group.admin_verb(&["switchover", "--group", group.name.as_str()])?;
    group.await_whole()?;
    group.set_keys(&[("slaveReadEnable", "true")])?;
    for member in group.members() {
        let read = Link::to(&member.address)?.read(&orders);
        read.with_context(|| format!("at {}", member.name))?;
    }
    Ok(format!("every member served {} KiB", bytes >> 10))
}
