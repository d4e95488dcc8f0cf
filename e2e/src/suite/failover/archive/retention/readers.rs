//! Official clients read one topic from its first message to its last, while its messages move and servers fail.
//!
//! **Invariant:** the readers never stop. Between two events each gets further than it can have fetched ahead, so
//! every event meets all of them in the middle of the topic. A message may come twice, but none before its turn.

use super::super::super::cases::Run;
use super::super::super::group::MEMBERS;
use super::super::super::jobs::{Jobs, Library, Progress, UNSIGNED};
use super::super::super::load::{Pace, Shared};
use super::super::lab::Lab;
use super::aging::BRIEF;
use super::feed::{BATCH, Feed, Link};
use super::{FILE_BYTES, LONG};
use crate::bucket::Fault;
use anyhow::Context as _;
use std::sync::Arc;
use std::time::Duration;

const QUEUES: usize = 2;
/// A push consumer of Java or Go holds up to 1,024 messages of a queue, and one more response.
const STAGE: u64 = 1200;
/// One for each event, and a second for the outage, which the broker's cache must not bridge.
const LENGTH: u64 = 5 * STAGE;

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
    let (mut orders, mut brief) = (Feed::new("orders", QUEUES as u64), BRIEF);
    group.create(&orders, &LONG)?;
    group.create(&brief, &[])?;
    let master = Link::to(&group.routed_master()?)?;
    for _ in 0..LENGTH / BATCH {
        master.send(&mut orders, QUEUES as u64)?;
        master.send(&mut brief, 1)?;
    }

    let mut jobs = Jobs::start(&Library::ALL, lab.folder("clients")?.path())?;
    jobs.gate(0)?;
    for library in Library::ALL {
        let (name, topic) = (name(library), orders.topic);
        group.admin_verb(&["group", "create", &name, "--ordered", "true"])?;
        group.admin_verb(&["offset", "reset", "-g", &name, "-t", topic, "--to", "first"])?;
        let address = match library {
            Library::Grpc => group.cluster.gateway().to_owned(),
            _ => group.cluster.name_servers(),
        };
        let order = format!("orderly {name} {address} {topic} {UNSIGNED}");
        jobs.order(library, &order)?;
    }
    await_offset(&mut jobs, 1).context("at the start")?;

    group.expire(&group.volumes(), FILE_BYTES)?;
    advance(&mut jobs, STAGE).context("after the log files expired")?;

    let mut run = Run::on(group, Arc::new(Shared::at(Pace::LIGHT)))?;
    jobs.gate(2 * STAGE)?;
    run.kill_master()?;
    await_offset(&mut jobs, 2 * STAGE).context("after the master was killed")?;
    run.group.await_whole()?;
    run.verdict()?;

    let before = run.group.archive_status()?.stored_bytes;
    run.group.allow_compaction()?;
    advance(&mut jobs, 3 * STAGE).context("during compaction")?;
    let compacted = run.group.await_compacted(before / 4)?.compacted_bytes;

    let proxy = lab.bucket.proxy()?;
    proxy.set(Some(Fault::Away));
    jobs.gate(LENGTH)?;
    std::thread::park_timeout(outage);
    for library in Library::ALL {
        let reached = reached(jobs.progress(&name(library))?)?;
        anyhow::ensure!(reached < LENGTH, "{library:?} did not need the bucket");
    }
    proxy.set(None);
    await_offset(&mut jobs, LENGTH).context("after the outage")?;

    run.group.kill_proxy()?;
    let mut repeated = 0;
    for library in Library::ALL {
        repeated += jobs.progress(&name(library))?.done.len() - QUEUES * LENGTH as usize;
    }
    Ok(format!(
        "{} messages for each client, {repeated} repeated; {} KiB compacted to {} KiB",
        QUEUES as u64 * LENGTH,
        before >> 10,
        compacted >> 10
    ))
}

fn advance(jobs: &mut Jobs, offset: u64) -> anyhow::Result<()> {
    jobs.gate(offset)?;
    await_offset(jobs, offset)
}

fn await_offset(jobs: &mut Jobs, offset: u64) -> anyhow::Result<()> {
    for library in Library::ALL {
        let what = format!("offset {offset} of every queue");
        jobs.await_job(&name(library), &what, |it| Ok(reached(it)? >= offset))?;
    }
    eprintln!(
        "{}: all readers are at offset {offset}",
        jiff::Timestamp::now()
    );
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
