//! Official clients read a topic from its first message to its last, while its messages move and servers fail.
//!
//! **Invariant:** the readers never stop. Between two events each gets further than it can have fetched ahead, so
//! every event meets all of them in the middle of the topic. A message may come twice, but none before its turn.

use super::super::lab::Lab;
use super::aging::BRIEF;
use super::feed::{BATCH, Feed, Link};
use super::{FILE_BYTES, LONG};
use crate::bucket::Fault;
use crate::suite::fixtures::group::MEMBERS;
use crate::suite::fixtures::jobs::{Jobs, Library, Progress, UNSIGNED};
use crate::suite::fixtures::load::{Pace, Shared};
use crate::suite::fixtures::run::Run;
use anyhow::Context as _;
use std::sync::Arc;
use std::time::Duration;

const QUEUES: usize = 2;
/// One for each event, and a second for the outage, which the broker's cache must not bridge.
const STAGES: u64 = 5;

/// A library's topic, and the messages of each queue that make a stage.
fn topic_of(library: Library) -> (Feed, u64) {
    let mut feed = Feed::new("orders", QUEUES as u64);
    if library != Library::Grpc {
        // These clients hold up to 1,024 messages of a queue, and one more response.
        return (feed, 1120);
    }
    // This one holds a single response, and is slow: it waits for the acknowledgement of each message.
    (feed.topic, feed.body_bytes) = ("invoices", 6 * 1024);
    (feed, 160)
}

fn name(library: Library) -> String {
    format!("{library:?}").to_lowercase()
}

pub(super) fn through_faults(lab: &Lab, outage: Duration) -> anyhow::Result<String> {
    let manifest = lab.manifest(MEMBERS, "controller: {replicas: 1}, proxy: {replicas: 1}");
    let group = lab.up("cluster", &manifest, &[])?;
    group.create_topic()?;
    group.await_whole()?;
    group.set_keys(&[
        ("archiveReadCacheBytes", "2097152"),
        ("archiveReadAheadBytes", "262144"),
        // So slowly that the master is killed in the middle of it.
        ("archiveCompactionBytesPerSecond", "262144"),
    ])?;
    let (master, mut brief) = (Link::to(&group.routed_master()?)?, BRIEF);
    let mut feeds = [Library::Java, Library::Grpc].map(topic_of);
    group.create(&brief, &[])?;
    for (feed, _) in &feeds {
        group.create(feed, &LONG)?;
    }
    for _ in 0..STAGES {
        for (feed, stage) in &mut feeds {
            master.send(feed, QUEUES as u64 * *stage / BATCH)?;
        }
        master.send(&mut brief, 32)?;
    }

    let mut jobs = Jobs::start(&Library::ALL, lab.folder("clients")?.path())?;
    open(&mut jobs, 0)?;
    for library in Library::ALL {
        let (name, topic) = (name(library), topic_of(library).0.topic);
        group.admin_verb(&["group", "create", &name, "--ordered", "true"])?;
        group.admin_verb(&["offset", "reset", "-g", &name, "-t", topic, "--to", "first"])?;
        let address = match library {
            Library::Grpc => group.cluster.gateway().to_owned(),
            _ => group.cluster.name_servers(),
        };
        let order = format!("orderly {name} {address} {topic} {UNSIGNED}");
        jobs.order(library, &order)?;
    }
    await_stages(&mut jobs, 0).context("at the start")?;

    group.expire(&group.volumes(), FILE_BYTES)?;
    open(&mut jobs, 1)?;
    await_stages(&mut jobs, 1).context("after the log files expired")?;

    let mut run = Run::on(group, Arc::new(Shared::at(Pace::LIGHT)))?;
    open(&mut jobs, 2)?;
    run.kill_master()?;
    await_stages(&mut jobs, 2).context("after the master was killed")?;
    run.group.await_whole()?;
    run.verdict()?;

    let before = run.group.archive_status()?.stored_bytes;
    run.group.allow_compaction()?;
    open(&mut jobs, 3)?;
    await_stages(&mut jobs, 3).context("during compaction")?;
    let compacted = run.group.await_compacted(before / 4)?.compacted_bytes;

    let proxy = lab.bucket.proxy()?;
    proxy.set(Some(Fault::Away));
    open(&mut jobs, STAGES)?;
    std::thread::park_timeout(outage);
    for library in Library::ALL {
        let reached = reached(jobs.progress(&name(library))?)?;
        let end = STAGES * topic_of(library).1;
        anyhow::ensure!(reached < end, "{library:?} did not need the bucket");
    }
    proxy.set(None);
    await_stages(&mut jobs, STAGES).context("after the outage")?;

    let (mut read, mut repeated) = (0, 0);
    for library in Library::ALL {
        let sent = QUEUES * (STAGES * topic_of(library).1) as usize;
        repeated += jobs.progress(&name(library))?.done.len() - sent;
        read += sent;
    }
    // A member that stops serves its clients until they have left.
    drop(jobs);
    run.group.kill_proxy()?;
    Ok(format!(
        "{read} messages read, {repeated} repeated; {} KiB compacted to {} KiB",
        before >> 10,
        compacted >> 10
    ))
}

/// Lets the readers run at full speed through so many stages.
fn open(jobs: &mut Jobs, stages: u64) -> anyhow::Result<()> {
    let mut libraries = Library::ALL.into_iter();
    libraries.try_for_each(|library| jobs.gate(library, stages * topic_of(library).1))
}

/// Waits until the readers are past so many stages, and have a first message of every queue.
fn await_stages(jobs: &mut Jobs, stages: u64) -> anyhow::Result<()> {
    for library in Library::ALL {
        let offset = (stages * topic_of(library).1).max(1);
        let what = format!("offset {offset} of every queue");
        jobs.await_job(&name(library), &what, |it| Ok(reached(it)? >= offset))?;
        eprintln!("{}: {library:?} is at {what}", jiff::Timestamp::now());
    }
    Ok(())
}

/// The offset below which every queue was delivered. Fails if a message was skipped.
fn reached(progress: &Progress) -> anyhow::Result<u64> {
    anyhow::ensure!(progress.errors.is_empty(), "{:?}", progress.errors);
    let mut ends = [0; QUEUES];
    for label in &progress.done {
        let (queue, offset) = label.split_once('/').context("a message has no label")?;
        let end = ends.get_mut(queue.parse::<usize>()?);
        let (end, offset) = (end.context("an unknown queue")?, offset.parse::<u64>()?);
        anyhow::ensure!(offset <= *end, "{label} came before offset {end}");
        *end = (offset + 1).max(*end);
    }
    Ok(ends.into_iter().min().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_message_is_accepted_and_a_skipped_one_is_not() {
        let after = |labels: &str| {
            let mut progress = Progress::default();
            progress.done = labels.split(' ').map(str::to_owned).collect();
            reached(&progress).ok()
        };
        assert_eq!(after("0/0 1/0 0/1 0/0 0/1 0/2 1/1"), Some(2));
        assert_eq!(after("0/0 1/0 0/2"), None);
        assert_eq!(after("0/1"), None);
    }
}
