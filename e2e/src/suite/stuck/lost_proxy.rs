//! A proxy is killed under a slow, ordered gRPC consumer whose messages it has renewed for minutes.
//!
//! **Invariant:** the client is the official one, and neither it nor a server has a changed timer.

use crate::cluster::{Cluster, manifest, program};
use crate::poll::{patience, until_done};
use crate::process::output;
use crate::suite::fixtures::jobs::{Jobs, Library, UNSIGNED};
use anyhow::ensure;
use rustix::process::Signal;
use std::collections::HashSet;
use std::process::Command;
use std::time::Duration;

const MESSAGES: usize = 40;
const SECONDS_EACH: usize = 5;
/// The kill comes after two minutes, while the consumer still works on its first batch.
const BEFORE_KILL: usize = 26;
/// An invisible time of one minute, and a long poll that began just before it ended.
const PAUSE_MAX: Duration = Duration::from_secs(90);
const LIMIT: Duration = Duration::from_mins(6);

const SERVERS: &str = "brokers: {groups: 1, replicasPerGroup: 0}, proxy: {replicas: 1}";

pub(super) fn play() -> anyhow::Result<String> {
    let cluster = Cluster::builder(manifest::cluster("shop", SERVERS))
        .without_console()
        .start()?;
    let admin = |line: &str| {
        let mut command = Command::new(program()?);
        command.args(["admin", "-n", &cluster.name_servers()]);
        output(command.args(line.split(' ')))
    };
    admin("topic create steps -q 1 -a message.type=FIFO")?;
    admin("group create worker --ordered true")?;
    let sent: Vec<_> = (0..MESSAGES).map(|it| it.to_string()).collect();
    for body in &sent {
        admin(&format!("send steps {body} -p __SHARDINGKEY=key"))?;
    }

    let mut jobs = Jobs::start(&[Library::Grpc], cluster.root())?;
    let address = cluster.gateway();
    let order = format!("push worker {address} steps {UNSIGNED} seconds={SECONDS_EACH}");
    jobs.order(Library::Grpc, &order)?;
    jobs.await_done("worker", BEFORE_KILL / 2)?;
    jobs.await_done("worker", BEFORE_KILL)?;
    // `up` starts it again, without what it knew of the messages.
    cluster.signal("proxy-0", Signal::KILL)?;
    until_done(LIMIT, "the last message", || {
        let done = &jobs.progress("worker")?.done;
        ensure!(done.last() == sent.last(), "consumed so far: {done:?}");
        Ok(())
    })?;

    let progress = jobs.progress("worker")?;
    let mut seen = HashSet::new();
    let firsts = progress.done.iter().filter(|it| seen.insert(*it));
    ensure!(firsts.eq(&sent), "out of order: {:?}", progress.done);
    let pauses = progress.done_at.windows(2).map(|pair| pair[1] - pair[0]);
    let pause = Duration::from_millis(pauses.max().unwrap_or(0));
    ensure!(pause <= PAUSE_MAX * patience(), "no message for {pause:?}");
    Ok(format!("the longest pause was {pause:.0?}"))
}
