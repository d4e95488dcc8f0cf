//! Delays, retries, timers and pops that fall due behind the fence.
//!
//! **Invariant:** they are added until the fence refuses one, so some fall due behind it on a host of any speed.

use super::messages::{GROUP, Messages};
use super::stage::{LIMIT, Stage};
use crate::client::Receipt;
use crate::poll::{until, until_done, until_every};
use crate::requests;
use anyhow::Context as _;
use rmq_protocol::body::MigrationPhase as Phase;
use rmq_protocol::header::ABORT_CUT_OVER;
use rmq_protocol::remoting::Command;
use rmq_types::system::retry_topic;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const DUE: &str = "due";
const FAILED: &str = "failed";
const POPPED: &str = "popped";
const POPPED_IN_ORDER: &str = "popped-in-order";
const PACE: Duration = Duration::from_millis(100);
const ARRIVAL: Duration = Duration::from_secs(30);
/// Rounds before the cut-over, which use each of 16 revive queues.
const EARLY_ROUNDS: usize = 20;
const HOUR_MILLIS: i64 = 3_600_000;

/// The messages that the old master has acknowledged.
struct Owed {
    is_v5: bool,
    rounds: usize,
    bodies: BTreeSet<String>,
}

impl Owed {
    /// Returns as soon as the old master is fenced.
    fn until_fence(stage: &Stage) -> anyhow::Result<Self> {
        let old = Messages(&stage.remote, &stage.masters[0].address);
        for topic in [DUE, FAILED, POPPED, POPPED_IN_ORDER] {
            stage.remote.put_topic(old.1, topic, 1, 6)?;
        }
        let mut owed = Self {
            is_v5: stage.plan.release.is_v5(),
            rounds: 0,
            bodies: BTreeSet::new(),
        };
        if owed.is_v5 {
            old.send((POPPED_IN_ORDER, 0), "in flight", "")?;
            until(LIMIT, "an ordered pop", || {
                Ok(old.pop(POPPED_IN_ORDER, 60_000, true)?.is_some())
            })?;
        }
        until_every(PACE, LIMIT, "the first messages", || {
            owed.add(old).map(|()| owed.rounds >= EARLY_ROUNDS)
        })?;
        std::thread::scope(|scope| {
            let adding = scope.spawn(|| {
                until_every(PACE, LIMIT, "the fence", || {
                    Ok(owed.add(old).is_err() && old.0.config(old.1)?["brokerRole"] == "SLAVE")
                })
            });
            stage.begin_cut_over(5)?;
            adding.join().ok().context("the sender panicked")?
        })?;
        Ok(owed)
    }

    /// One message of each kind, due in a second.
    fn add(&mut self, old: Messages<'_>) -> anyhow::Result<()> {
        self.rounds += 1;
        let [delay, retry, timer, pop] =
            ["delay", "retry", "timer", "pop"].map(|kind| format!("{kind}-{}", self.rounds));
        old.send((DUE, 0), &delay, "DELAY=1")?;
        self.bodies.insert(delay);
        let sent = old.send((FAILED, 0), &retry, "")?;
        let offset = Receipt::of(&sent)?.log_offset;
        let send_back = requests::send_back(GROUP, FAILED, offset, 1, Some(16));
        old.0.call(old.1, send_back)?;
        self.bodies.insert(retry);
        if self.is_v5 {
            old.send((DUE, 0), &timer, "TIMER_DELAY_SEC=1")?;
            self.bodies.insert(timer);
            old.send((POPPED, 0), &pop, "")?;
            self.bodies.insert(pop);
            old.pop(POPPED, 5000, false)?;
        }
        Ok(())
    }

    /// Waits until `broker` has delivered them all.
    fn collect(&self, broker: Messages<'_>) -> anyhow::Result<String> {
        let mut popped = Vec::new();
        let counts = until_done(ARRIVAL, "every message", || {
            while self.is_v5
                && let Some(body) = broker.pop(POPPED, HOUR_MILLIS, false)?
            {
                popped.push(body);
            }
            let mut counts = BTreeMap::<String, usize>::new();
            for body in [
                broker.read(DUE, 0)?,
                broker.read(&retry_topic(GROUP), 0)?,
                popped.clone(),
            ]
            .concat()
            {
                *counts.entry(body).or_default() += 1;
            }
            let lost: Vec<_> = self
                .bodies
                .iter()
                .filter(|it| !counts.contains_key(*it))
                .collect();
            anyhow::ensure!(
                lost.is_empty(),
                "{} of {} are lost: {lost:?}",
                lost.len(),
                self.bodies.len()
            );
            Ok(counts)
        })?;
        let repeated: Vec<_> = counts
            .iter()
            .filter(|it| *it.1 > 1)
            .map(|it| it.0)
            .collect();
        // The fence may interrupt one second's timers, but the log shows exactly which delays were delivered.
        let may_repeat = |body: &&String| body.starts_with("timer") || body.starts_with("pop");
        anyhow::ensure!(repeated.iter().all(may_repeat), "repeated: {repeated:?}");
        Ok(format!(
            "all {} arrived, {} twice",
            self.bodies.len(),
            repeated.len()
        ))
    }
}

pub(super) fn cut_over(stage: &mut Stage) -> anyhow::Result<String> {
    stage.follow()?;
    let owed = Owed::until_fence(stage)?;
    let is_over = |phase| phase >= Phase::Merging || phase <= Phase::Aborting;
    let (master, status) = stage.await_status(0, "the promotion", |it| is_over(it.phase))?;
    anyhow::ensure!(status.phase >= Phase::Merging, "{status:?}");
    let new = Messages(&stage.remote, &master);
    let early = new.pop(POPPED_IN_ORDER, HOUR_MILLIS, true)?;
    let figures = owed
        .collect(new)
        .with_context(|| format!("ordered pop: {early:?}"))?;
    anyhow::ensure!(
        early.is_none(),
        "an ordered pop in flight was handed out again"
    );
    Ok(figures)
}

pub(super) fn abort(stage: &mut Stage) -> anyhow::Result<String> {
    stage.follow()?;
    let leader = stage.await_phase(0, Phase::Following)?;
    let owed = Owed::until_fence(stage)?;
    let old = Messages(&stage.remote, &stage.masters[0].address);
    stage.await_status(0, "the wait behind the fence", |it| {
        it.detail.contains("last writes") || it.phase != Phase::Fencing
    })?;
    // The fence lasts little more than a second, which is too short to start a command on a busy host.
    stage
        .remote
        .call(&leader, Command::request(ABORT_CUT_OVER))?;
    let (_, status) = stage.await_status(0, "the abort", |it| it.phase == Phase::Following)?;
    Ok(format!(
        "{}; {}",
        owed.collect(old)?,
        status.notes.join("; ")
    ))
}
