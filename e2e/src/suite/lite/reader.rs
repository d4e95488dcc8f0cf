//! The application: an official gRPC consumer of all lite topics of the load.
//!
//! **Invariant:** it subscribes once, without an offset option, and is never told about a fault.

use crate::poll::until;
use crate::requests::now;
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::jobs::{Jobs, Library, UNSIGNED};
use crate::suite::fixtures::load::Shared;
use crate::suite::fixtures::wire::{LITE_TOPICS, TOPIC, lite_name, lite_of};
use anyhow::Context as _;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// One call of the consumer's listener.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delivery {
    pub(super) number: u64,
    /// In milliseconds since 1970.
    at: u64,
}

pub(super) struct Reader {
    pub(super) jobs: Jobs,
    deliveries: Vec<Delivery>,
    /// How many of them an earlier process received.
    inherited: usize,
}

impl Reader {
    /// Returns once it has subscribed. `earlier` is what the group has received before.
    pub(super) fn start(group: &Group, earlier: Vec<Delivery>) -> anyhow::Result<Self> {
        let mut reader = Self {
            jobs: Jobs::start(&[Library::Grpc], &group.cluster.root().join("clients"))?,
            inherited: earlier.len(),
            deliveries: earlier,
        };
        let names: Vec<_> = (0..LITE_TOPICS).map(lite_name).collect();
        reader.subscribe(group, TOPIC, &names.join(" "))?;
        Ok(reader)
    }

    /// Starts a job with the parent's name, which consumes these lite topics.
    pub(super) fn subscribe(
        &mut self,
        group: &Group,
        parent: &str,
        names: &str,
    ) -> anyhow::Result<()> {
        let proxy = group.cluster.gateway();
        let order = format!("lite {parent} {proxy} {parent} {UNSIGNED} {names}");
        self.jobs.order(Library::Grpc, &order)?;
        self.jobs.await_begun(parent)
    }

    /// In the order of their arrival.
    pub(super) fn deliveries(&mut self) -> anyhow::Result<&[Delivery]> {
        let progress = self.jobs.progress(TOPIC)?;
        let all = progress.done.iter().zip(&progress.done_at);
        for (label, &at) in all.skip(self.deliveries.len() - self.inherited) {
            let (lite, number) = label.split_once('/').context("a label without a number")?;
            let number = number.parse()?;
            let home = lite_name(lite_of(number));
            anyhow::ensure!(
                lite == home,
                "message {number} of {home} came as one of {lite}"
            );
            self.deliveries.push(Delivery { number, at });
        }
        Ok(&self.deliveries)
    }

    /// Waits until it has every message that is acknowledged now, and returns how many those are.
    pub(super) fn catch_up(&mut self, shared: &Shared, limit: Duration) -> anyhow::Result<usize> {
        let mut missing: HashSet<_> = shared.history().acks.iter().map(|ack| ack.number).collect();
        let acknowledged = missing.len();
        let waited = until(limit, "a consumer that has every message", || {
            for delivery in self.deliveries()? {
                missing.remove(&delivery.number);
            }
            Ok(missing.is_empty())
        });
        waited.with_context(|| {
            let first = missing.iter().min().map(|&it| (it, lite_name(lite_of(it))));
            format!(
                "{} of {acknowledged} are missing, the first {first:?}",
                missing.len()
            )
        })?;
        Ok(acknowledged)
    }

    /// What the application has noticed since it had so many deliveries.
    pub(super) fn noticed(&mut self, shared: &Shared, since: usize) -> anyhow::Result<String> {
        let all = self.deliveries()?;
        let started = now() as u64 - shared.now() / 1000;
        let mut sent_at: HashMap<_, _> = (shared.history().acks.iter())
            .map(|ack| (ack.number, started + ack.ended / 1000))
            .collect();
        let (mut seen, mut gap, mut slowest, mut repeated) = (HashSet::new(), 0, 0, 0);
        let mut previous = None;
        for (index, delivery) in all.iter().enumerate() {
            let is_first = seen.insert(delivery.number);
            let (before, sent) = (
                previous.replace(delivery.at),
                sent_at.remove(&delivery.number),
            );
            if index >= since {
                let after = |time: Option<u64>| time.map_or(0, |it| delivery.at.saturating_sub(it));
                gap = gap.max(after(before));
                slowest = slowest.max(after(sent));
                repeated += usize::from(!is_first);
            }
        }
        Ok(format!(
            "the consumer's longest gap was {gap} ms, its slowest message took {slowest} ms, and {repeated} came again"
        ))
    }
}
