//! Disks that something else fills.
//!
//! **Invariant:** mastership moves once, to a disk with room. Where no disk has any, sends are refused until one
//! has, and nobody is made master for it. What was taken is read in the end.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::{Said, until};
use super::super::rocketmq::{CHANGE, READY, RocketMq, condition, is_early};
use super::super::small_disk::SmallDisk;
use super::replicas::{FAILOVER, Group, light};
use anyhow::Context as _;
use std::collections::HashSet;
use std::time::Instant;

/// The master's disk is full, then its successor's too, and then there is room again.
pub(super) fn check(kube: &KubeCluster) -> Found {
    kube.own()?;
    let cluster = RocketMq::prepare(kube, "full")?;
    let place = (cluster.namespace(), "full");
    let first = SmallDisk::make(kube, place, 0)?;
    let second = SmallDisk::make(kube, place, 1)?;
    let group = Group::up_in(cluster, "full", (&light(), "2/2"))?;
    let cluster = &group.cluster;
    cluster.admin(&["topic", "create", "t", "--cluster", "full"])?;
    let mut producer = Producer::new(cluster);
    producer.until_taken()?;
    let (before, pods) = (group.master()?, cluster.pods()?);
    let (old, new) = if before.ends_with("-0") {
        (&first, &second)
    } else {
        (&second, &first)
    };

    let started = Instant::now();
    old.fill()?;
    until(CHANGE, "another member takes sends", || {
        Ok(producer.send()?.ok && group.master()? != before)
    })?;
    let seconds = started.elapsed().as_secs_f64();
    cluster.until(CHANGE, "the status names the full disk", |object| {
        condition(object, "Degraded") == ("True", "DiskPressure")
    })?;
    group.until_in_sync("2/2")?;

    new.fill()?;
    refused(&group, &mut producer)?;
    new.clear()?;
    producer.until_taken()?;
    group.until(CHANGE, "the status says that sends are taken", |status| {
        status["writable"] == true
    })?;
    old.clear()?;
    cluster.until(CHANGE, "no disk is full", |object| {
        condition(object, "Degraded").0 == "False"
    })?;
    cluster.until_ready(CHANGE)?;

    let status = group.until(READY, "the move is told", |status| {
        status["history"][0].is_object()
    })?;
    let moves = status["history"].as_array().map_or(0, Vec::len);
    // The controllers' failover and the operator's switchover race, so the move may be of either kind.
    anyhow::ensure!(moves == 1, "mastership moved {moves} times: {status}");
    anyhow::ensure!(cluster.pods()? == pods, "a pod was started again");
    producer.read_all()?;
    Ok(format!(
        "(another member took sends {seconds:.1} s after the disk was full; one move in {:.0} s)",
        started.elapsed().as_secs_f64()
    ))
}

/// No disk has room: clients and the status are told so.
fn refused(group: &Group<'_>, producer: &mut Producer<'_>) -> anyhow::Result<()> {
    let why = producer.until_refused()?;
    anyhow::ensure!(
        why.contains("SERVICE_NOT_AVAILABLE") && why.contains("disk is full"),
        "a send was refused for another reason: {why}"
    );
    group.until(CHANGE, "the status says why no send is taken", |status| {
        let why = status["unwritableReason"].as_str().unwrap_or_default();
        status["writable"] == false && why.contains("volume")
    })?;
    Ok(())
}

/// Sends messages that differ, and remembers those that were taken.
struct Producer<'a> {
    cluster: &'a RocketMq<'a>,
    tried: u32,
    taken: Vec<String>,
}

impl<'a> Producer<'a> {
    fn new(cluster: &'a RocketMq<'a>) -> Self {
        Self {
            cluster,
            tried: 0,
            taken: Vec::new(),
        }
    }

    fn send(&mut self) -> anyhow::Result<Said> {
        self.tried += 1;
        let body = format!("message-{}", self.tried);
        let said = self.cluster.try_admin(&["send", "t", &body])?;
        if said.ok {
            self.taken.push(body);
        }
        Ok(said)
    }

    fn until_taken(&mut self) -> anyhow::Result<()> {
        until(FAILOVER, "a send is taken", || Ok(self.send()?.ok))
    }

    /// Sends until the first refusal that does not pass by itself, and gives its words.
    fn until_refused(&mut self) -> anyhow::Result<String> {
        let mut why = String::new();
        until(FAILOVER, "a send is refused", || {
            let said = self.send()?;
            why = said.err;
            Ok(!said.ok && !is_early(&why))
        })
        .with_context(|| why.clone())?;
        Ok(why)
    }

    fn read_all(&self) -> anyhow::Result<()> {
        let words = ["consume", "t", "--from", "first", "--no-follow"];
        let text = self
            .cluster
            .admin(&[&words[..], &["--body-only"]].concat())?;
        let read: HashSet<&str> = text.lines().collect();
        let mut lost = self.taken.clone();
        lost.retain(|body| !read.contains(body.as_str()));
        anyhow::ensure!(lost.is_empty(), "taken and not there: {lost:?}");
        Ok(())
    }
}
