//! What is done to a cluster of the suite `stalls`, and what must come of it.
//!
//! **Invariant:** a new master counts only if it is elected, and takes sends, while the fault is in force.

use super::stage::{self, Kind, LARGE_FILES};
use crate::poll::{patience, until_done};
use crate::suite::durability::rig::Rig;
use crate::suite::durability::stall::{
    DELETE_AT_ANY_HOUR, HOURS_PER_YEAR, LIVE_WITHIN, Peers, Stall, Stalled, await_live,
};
use crate::suite::durability::volume;
use crate::suite::fixtures::group::Broker;
use crate::suite::unnoticed::{AFTERMATH, EventReport};
use crate::target::one_below;
use anyhow::Context as _;
use rmq_net::CLIENT_TIMEOUT;
use rustix::process::Signal;
use std::thread::park_timeout;
use std::time::Duration;

pub(super) const SLOW_FLUSHES: Stall = Stall::SlowFlushes { millis: 1000 };

/// Twice the minute in which a slow master should hand over.
const HANDED_OVER: Duration = Duration::from_mins(2);
/// Longer than that minute.
const SLOWNESS_WATCHED: Duration = Duration::from_secs(70);
/// Longer than a stalled master stays, and than the time between two rounds of a broker's clean-up.
const WATCHED: Duration = Duration::from_secs(15);
/// Longer than a NameServer keeps a broker that it does not hear from.
const UNROUTED: Duration = Duration::from_secs(150);
const SHORT_STALL: Duration = Duration::from_secs(2);
/// Far below what a slow or starved master takes.
const NORMAL_LATENCY: Duration = Duration::from_millis(150);

/// A fault of the master.
struct Incident<'a> {
    rig: &'a Rig,
    master: Broker,
    /// On the history's clock.
    began: u64,
    fault: Stalled<'a>,
}

impl<'a> Incident<'a> {
    fn begin(rig: &'a Rig, stall: Stall) -> anyhow::Result<Self> {
        let master = rig.group().master()?;
        Ok(Self {
            rig,
            fault: Stalled::begin(rig, &master.name, stall)?,
            began: rig.run.shared.now(),
            master,
        })
    }

    /// Waits for another master and then for sends at normal latency, and says when each came.
    fn await_successor(&self, limit: Duration) -> anyhow::Result<String> {
        self.await_successor_at(limit, NORMAL_LATENCY * patience())
    }

    fn await_successor_at(&self, limit: Duration, latency: Duration) -> anyhow::Result<String> {
        let planned = until_done(limit, "a new master", || {
            let mut decided = self.rig.group().decided()?;
            let id = decided.master_broker_id;
            anyhow::ensure!(id.is_some_and(|id| id != self.master.id), "{decided:?}");
            Ok(decided.elections.pop().context("no election")?.planned)
        })?;
        let how = if planned { "switchover" } else { "failover" };
        let elected = self.rig.run.shared.now();
        let live = await_live(self.rig, latency)?;
        Ok(format!(
            "a {how} after {} ms, sends within {latency:?} each after {} ms",
            (elected - self.began) / 1000,
            (live - self.began) / 1000
        ))
    }

    /// A former master may drop out of the set for a moment, and delay every send again when it rejoins.
    fn check_latency_lasts(&self) -> anyhow::Result<()> {
        park_timeout(WATCHED);
        await_live(self.rig, NORMAL_LATENCY * patience()).map(drop)
    }

    /// A former master that is the only successor stays in sync, although every send waits for it.
    fn check_successor_stays(&self) -> anyhow::Result<()> {
        park_timeout(WATCHED);
        let decided = self.rig.group().decided()?;
        anyhow::ensure!(
            decided.in_sync_replicas.len() == 2,
            "the pair has given up its successor: {decided:?}"
        );
        await_live(self.rig, CLIENT_TIMEOUT).map(drop)
    }
}

pub(super) fn replaced(kind: Kind, stall: Stall) -> anyhow::Result<String> {
    moves(
        kind,
        stall,
        LIVE_WITHIN,
        EventReport::nothing_lost_or_reordered,
    )
}

pub(super) fn hands_over(kind: Kind, stall: Stall) -> anyhow::Result<String> {
    moves(kind, stall, HANDED_OVER, EventReport::no_send_failed)
}

pub(super) fn cut_from_name_servers(kind: Kind) -> anyhow::Result<String> {
    let stall = Stall::CutFrom(Peers::NameServers);
    moves(
        kind,
        stall,
        UNROUTED,
        EventReport::nothing_lost_or_reordered,
    )
}

fn moves(
    kind: Kind,
    stall: Stall,
    limit: Duration,
    judge: fn(&EventReport) -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    kind.with_clients(judge, |rig, clients| {
        let mut incident = None;
        let mut figures = String::new();
        clients.through("the fault", AFTERMATH, || {
            let incident = incident.insert(Incident::begin(rig, stall)?);
            if matches!((kind, stall), (Kind::Pair, Stall::Starved)) {
                figures = incident.await_successor_at(limit, CLIENT_TIMEOUT)?;
                incident.check_successor_stays()?;
                return Ok(None);
            }
            figures = incident.await_successor(limit)?;
            if matches!(stall, Stall::Starved | Stall::SlowFlushes { .. }) {
                incident.check_latency_lasts()?;
            }
            Ok(None)
        })?;
        incident.context("no fault")?.fault.end()?;
        Ok(figures)
    })
}

pub(super) fn switchover(kind: Kind) -> anyhow::Result<String> {
    kind.start()?.judge(|rig| {
        let group = rig.group();
        let successor = group.replica()?.id.to_string();
        let incident = Incident::begin(rig, Stall::HungVolume)?;
        park_timeout(SHORT_STALL);
        group.admin_verb(&[
            "switchover",
            "--group",
            group.name.as_str(),
            "--to",
            &successor,
        ])?;
        let figures = incident.await_successor(LIVE_WITHIN)?;
        incident.fault.end()?;
        Ok(figures)
    })
}

pub(super) fn sigterm(kind: Kind) -> anyhow::Result<String> {
    kind.start()?.judge(|rig| {
        let incident = Incident::begin(rig, Stall::HungVolume)?;
        park_timeout(SHORT_STALL);
        let pid = rig.group().signal(&incident.master.name, Signal::TERM)?;
        let figures = incident.await_successor(LIVE_WITHIN)?;
        // The process may have ended by now.
        drop(incident.fault);
        rig.group().await_next_process(&incident.master.name, pid)?;
        Ok(figures)
    })
}

/// Fails if a master was elected during `play`, or before the group had settled again.
pub(super) fn without_election(
    rig: &Rig,
    play: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<String> {
    let epoch = rig.group().decided_soon()?.master_epoch;
    play()?;
    rig.settle()?;
    let decided = rig.group().decided_soon()?;
    anyhow::ensure!(
        decided.master_epoch == epoch,
        "there was an election: {decided:?}"
    );
    Ok("no election".to_owned())
}

pub(super) fn goes_on_alone(kind: Kind) -> anyhow::Result<String> {
    kind.start()?.judge(|rig| {
        without_election(rig, || {
            let incident = Incident::begin(rig, Stall::CutFrom(Peers::Members))?;
            rig.group().await_set(1, "a master without its replica")?;
            park_timeout(WATCHED);
            await_live(rig, CLIENT_TIMEOUT)?;
            incident.fault.end()
        })
    })
}

pub(super) fn all_slow(kind: Kind) -> anyhow::Result<String> {
    kind.with_clients(EventReport::no_send_failed, |rig, clients| {
        without_election(rig, || {
            let set_epoch = rig.group().decided_soon()?.sync_state_set_epoch;
            let mut faults = Vec::new();
            clients.through("the fault", SLOWNESS_WATCHED, || {
                for name in &rig.brokers {
                    faults.push(Stalled::begin(rig, name, SLOW_FLUSHES)?);
                }
                Ok(None)
            })?;
            let decided = rig.group().decided_soon()?;
            anyhow::ensure!(
                decided.sync_state_set_epoch == set_epoch,
                "the in-sync set changed: {decided:?}"
            );
            faults.into_iter().try_for_each(Stalled::end)
        })
    })
}

pub(super) fn short_stalls(kind: Kind) -> anyhow::Result<String> {
    kind.start()?.judge(|rig| {
        without_election(rig, || {
            for stall in [Stall::HungVolume, Stall::Frozen] {
                let incident = Incident::begin(rig, stall)?;
                park_timeout(SHORT_STALL);
                incident.fault.end()?;
                park_timeout(WATCHED);
            }
            Ok(())
        })
    })
}

/// Both clients go through the proxy, which has not seen their topics before.
pub(super) fn clients_start(kind: Kind, groups: usize, frozen: &[&str]) -> anyhow::Result<String> {
    kind.start_with(groups, LARGE_FILES)?.judge(|rig| {
        stage::create_topics(rig)?;
        let faults = frozen
            .iter()
            .map(|name| Stalled::begin(rig, name, Stall::Frozen));
        let faults = faults.collect::<anyhow::Result<Vec<_>>>()?;
        let mut clients = stage::start_clients(rig, one_below(rig.group().cluster.gateway()))?;
        clients.through("the fault", WATCHED, || Ok(None))?;
        let tables = stage::finish(rig, clients, EventReport::no_send_failed)?;
        faults.into_iter().try_for_each(Stalled::end)?;
        Ok(tables)
    })
}

/// Files are kept for an hour, and the log has several.
pub(super) fn wrong_clocks(kind: Kind) -> anyhow::Result<String> {
    let keys = format!(
        "mappedFileSizeCommitLog: '131072', maxMessageSize: '16384', fileReservedTime: '1'{DELETE_AT_ANY_HOUR}"
    );
    kind.start_with(1, &keys)?.judge(|rig| {
        rig.fill(1000)?;
        let names = rig.master_first()?;
        let leader = rig.group().leading_controller()?;
        let years = 2 * HOURS_PER_YEAR;
        let steps = [
            (&names[0], years, Duration::from_mins(1)),
            (&names[0], -years, WATCHED),
            (&names[1], 8, WATCHED),
            (&leader, years, WATCHED),
            (&leader, -8, WATCHED),
        ];
        for (name, hours, time) in steps {
            let fault = Stalled::begin(rig, name, Stall::ClockStep { hours })?;
            park_timeout(time);
            await_live(rig, CLIENT_TIMEOUT)?;
            for member in &names {
                let start = volume::log_start(&rig.data(member));
                anyhow::ensure!(
                    start == Some(0),
                    "the clock of {name} is off by {hours} h, and the log of {member} begins at {start:?}"
                );
            }
            fault.end()?;
        }
        Ok(format!("{} steps", steps.len()))
    })
}
