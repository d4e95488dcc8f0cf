//! Faults that leave a process alive and not working, and the check that clients are served in spite of them.
//!
//! **Invariant:** a fault touches only processes of the test's own cluster, by signals or through `preload.c`. It is
//! in force when [`Stalled::begin`] returns, and ends when that value is dropped.

use super::rig::{LIMIT, Rig};
use crate::cluster::signal;
use crate::poll::{patience, until, until_every};
use crate::suite::fixtures::group::{Broker, Processes as _, Role};
use crate::suite::fixtures::history::{Ack, Seen};
use crate::suite::fixtures::launcher::compile_library;
use anyhow::Context as _;
use rmq_net::CLIENT_TIMEOUT;
use rustix::process::Signal;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// Broker keys with which expired files go at any hour, so that a wrong clock would delete some.
pub(in crate::suite) const DELETE_AT_ANY_HOUR: &str =
    ", deleteWhen: '00;01;02;03;04;05;06;07;08;09;10;11;12;13;14;15;16;17;18;19;20;21;22;23'";
pub(in crate::suite) const HOURS_PER_YEAR: i64 = 365 * 24;

/// The bound of liveness: twice the product's goal, since tests share their host.
pub(in crate::suite) const LIVE_WITHIN: Duration = Duration::from_secs(30);
/// So many sends in a row must succeed, so that a lucky one does not count.
const STREAK: usize = 10;
const STARVED: Duty = Duty {
    runs_millis: 100,
    waits_millis: 900,
};
const FROZEN: Duty = Duty {
    runs_millis: 0,
    waits_millis: u64::MAX,
};
const SOON: Duration = Duration::from_millis(5);

/// What is wrong with a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::suite) enum Stall {
    SlowFlushes {
        millis: u32,
    },
    /// Flushes take 20 ms, and every eighth 400 ms.
    FlushSpikes,
    HungFlushes,
    /// Writes and changes of folders hang too.
    HungVolume,
    /// It runs a tenth of the time.
    Starved,
    Throttled(Duty),
    Frozen,
    CutFrom(Peers),
    /// A controller can call others, and nobody can call it.
    Unreachable,
    ClockStep {
        hours: i64,
    },
}

/// How long a process runs and is stopped in turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::suite) struct Duty {
    pub(in crate::suite) runs_millis: u64,
    pub(in crate::suite) waits_millis: u64,
}

/// Whom a server cannot reach. Clients and all other servers still reach both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::suite) enum Peers {
    /// The master; for the master, one replica.
    OneMember,
    Members,
    /// All members but one replica, which is cut from them too.
    OtherSide,
    /// A controller with this fault can still be called by its peers.
    Controllers,
    NameServers,
}

/// What `preload.c` does to its process. The default is nothing.
#[derive(Debug, Default)]
struct Order {
    flush_millis: u32,
    /// Added to every eighth flush.
    spike_millis: u32,
    writes_hang: bool,
    clock_seconds: i64,
    /// Packets to this port are lost.
    own_port: Option<u16>,
    /// Packets from these ports are lost.
    ports: Vec<u16>,
}

impl Order {
    /// Returns once the process has applied it.
    fn give(&self, volume: &Path) -> anyhow::Result<()> {
        let ports: Vec<String> = self.ports.iter().map(u16::to_string).collect();
        let line = format!(
            "{} {} {} {} {} {} {}",
            std::process::id(),
            self.flush_millis,
            self.spike_millis,
            u8::from(self.writes_hang),
            self.clock_seconds,
            self.own_port.unwrap_or(0),
            ports.join(" ")
        );
        let draft = volume.with_extension("draft");
        let path = draft.with_extension("order");
        std::fs::write(&draft, line)?;
        std::fs::rename(draft, &path)?;
        let volume = volume.display();
        let what = format!(
            "the server of {volume} applies {self:?}, which needs a dynamically linked binary"
        );
        until_every(SOON, LIMIT, &what, || Ok(!path.exists()))
    }
}

/// Compiles `preload.c` into a folder, and returns the path of the library.
pub fn build_preload(folder: &Path) -> anyhow::Result<PathBuf> {
    compile_library(folder, "preload", include_str!("preload.c"))
}

/// Makes every flush and write of a preloaded server's volume hang, and returns when `time` is over.
pub fn hang_volume(volume: &Path, time: Duration) -> anyhow::Result<()> {
    let order = Order {
        flush_millis: u32::MAX,
        writes_hang: true,
        ..Order::default()
    };
    order.give(volume)?;
    std::thread::park_timeout(time);
    Order::default().give(volume)
}

/// A fault that is in force.
#[derive(Debug)]
pub(in crate::suite) struct Stalled<'a> {
    rig: &'a Rig,
    name: String,
    pid: u32,
    /// The processes that have an order.
    ordered: Vec<String>,
    pauses: Vec<Pauses>,
}

impl<'a> Stalled<'a> {
    /// The rig must come from [`Rig::start_preloaded`].
    pub(in crate::suite) fn begin(rig: &'a Rig, name: &str, stall: Stall) -> anyhow::Result<Self> {
        rig.note(&format!("{stall:?} on {name}"));
        let pid = rig.group().pid_of(name)?;
        let mut stalled = Self {
            rig,
            name: name.to_owned(),
            pid,
            ordered: Vec::new(),
            pauses: Vec::new(),
        };
        let mut order = Order::default();
        match stall {
            Stall::SlowFlushes { millis } => order.flush_millis = millis,
            Stall::FlushSpikes => {
                order.flush_millis = 20;
                order.spike_millis = 380;
            }
            Stall::HungFlushes | Stall::HungVolume => {
                order.flush_millis = u32::MAX;
                order.writes_hang = stall == Stall::HungVolume;
            }
            Stall::ClockStep { hours } => order.clock_seconds = hours * 3600,
            Stall::CutFrom(peers) => order.ports = stalled.cut_off(peers)?,
            Stall::Unreachable => {
                let mut controllers = rig.group().cluster.report().controllers.iter();
                let own = controllers.find(|controller| controller.name == name);
                order.own_port = Some(port(&own.context("no such controller")?.address)?);
            }
            Stall::Starved => stalled.pauses.push(Pauses::begin(pid, STARVED)?),
            Stall::Throttled(duty) => stalled.pauses.push(Pauses::begin(pid, duty)?),
            Stall::Frozen => {
                // `up` would kill a process that fails its liveness probes.
                for pid in [pid, rig.group().cluster.up_pid()] {
                    stalled.pauses.push(Pauses::begin(pid, FROZEN)?);
                }
            }
        }
        if stalled.pauses.is_empty() {
            stalled.order(name, &order)?;
        }
        Ok(stalled)
    }

    /// Fails if the process has ended, since `up` then started one without the fault.
    pub(in crate::suite) fn end(mut self) -> anyhow::Result<()> {
        anyhow::ensure!(self.is_running(), "{} ended during its fault", self.name);
        self.rig.note(&format!("heal {}", self.name));
        self.lift_orders()
    }

    fn is_running(&self) -> bool {
        Path::new(&format!("/proc/{}", self.pid)).exists()
    }

    fn order(&mut self, name: &str, order: &Order) -> anyhow::Result<()> {
        self.ordered.push(name.to_owned());
        order.give(&self.rig.data(name))
    }

    fn lift_orders(&mut self) -> anyhow::Result<()> {
        if !self.is_running() {
            self.ordered.retain(|name| *name != self.name);
        }
        let mut names = self.ordered.drain(..);
        names.try_for_each(|name| Order::default().give(&self.rig.data(&name)))
    }

    /// Gives their orders to the other members that the cut concerns, and returns the ports of the peers.
    fn cut_off(&mut self, peers: Peers) -> anyhow::Result<Vec<u16>> {
        let group = self.rig.group();
        let ports_of_role = |role| {
            let addresses = group.cluster.addresses(role);
            addresses.iter().map(|address| port(address)).collect()
        };
        let cut_from = |names: &[String]| {
            let mut order = Order::default();
            for member in group.members().filter(|it| names.contains(&it.name)) {
                let for_clients = port(&member.address)?;
                // Replicas connect to the next one.
                order.ports.extend([for_clients, for_clients + 1]);
            }
            anyhow::Ok(order)
        };
        match peers {
            Peers::Controllers => return ports_of_role(Role::Controller),
            Peers::NameServers => return ports_of_role(Role::NameServer),
            Peers::OneMember | Peers::Members | Peers::OtherSide => {}
        }
        let mut far = self.rig.master_first()?;
        far.retain(|other| *other != self.name);
        let mut near = vec![self.name.clone()];
        if peers == Peers::OneMember {
            far.truncate(1);
        } else if peers == Peers::OtherSide {
            near.extend(far.pop());
        }
        for name in &far {
            self.order(name, &cut_from(&near)?)?;
        }
        for name in &near[1..] {
            self.order(name, &cut_from(&far)?)?;
        }
        Ok(cut_from(&far)?.ports)
    }
}

fn port(address: &str) -> anyhow::Result<u16> {
    Ok(address.parse::<SocketAddr>()?.port())
}

impl Drop for Stalled<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.lift_orders() {
            eprintln!("{error:#}");
        }
    }
}

/// Keeps a process stopped, but for a moment after each pause, until it is dropped.
#[derive(Debug)]
struct Pauses {
    end: SyncSender<()>,
    thread: Option<JoinHandle<anyhow::Result<()>>>,
}

impl Pauses {
    fn begin(pid: u32, duty: Duty) -> anyhow::Result<Self> {
        let (end, ended) = sync_channel(1);
        let ends_within = move |millis| {
            ended.recv_timeout(Duration::from_millis(millis)) != Err(RecvTimeoutError::Timeout)
        };
        signal(pid, Signal::STOP)?;
        let thread = Some(std::thread::spawn(move || {
            loop {
                let has_ended = ends_within(duty.waits_millis);
                signal(pid, Signal::CONT)?;
                if has_ended || ends_within(duty.runs_millis) {
                    return Ok(());
                }
                signal(pid, Signal::STOP)?;
            }
        }));
        Ok(Self { end, thread })
    }
}

impl Drop for Pauses {
    fn drop(&mut self) {
        // Both fail only if the process has ended, which `Stalled::end` reports.
        let _ = self.end.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// The check of liveness: waits for a streak of new sends that each took at most `latency`, and until the consumer has
/// them. Returns when the first of them was acknowledged, on the history's clock.
pub(in crate::suite) fn await_live(rig: &Rig, latency: Duration) -> anyhow::Result<u64> {
    let shared = &rig.run.shared;
    let moment = shared.now();
    let what = format!("{STREAK} sends in a row that succeed within {latency:?}, and are consumed");
    let mut streak = None;
    until(LIVE_WITHIN, &what, || {
        let history = shared.history();
        streak = first_streak(&history.acks, moment, latency);
        let has_arrived = |acks: &Vec<Ack>| are_consumed(acks, &history.consumed);
        Ok(streak.as_ref().is_some_and(has_arrived))
    })
    .with_context(|| controllers_view(rig))
    .with_context(|| match streak {
        Some(_) => "the group takes sends, and does not serve its consumer",
        None => "the group is not live",
    })?;
    Ok(streak.context(what)?[0].ended)
}

/// Waits until the consumer has the newest message that is acknowledged now.
pub(super) fn await_consumer(rig: &Rig) -> anyhow::Result<()> {
    let shared = &rig.run.shared;
    let newest = shared.history().acks.last().cloned();
    until_every(SOON, LIVE_WITHIN, "a consumer that has caught up", || {
        Ok(are_consumed(newest.as_slice(), &shared.history().consumed))
    })
}

/// Waits until another member than `former` takes sends, and then for liveness. Returns how long after `moment` the
/// first send was acknowledged.
pub(in crate::suite) fn await_takeover(
    rig: &Rig,
    former: &Broker,
    moment: u64,
    limit: Duration,
) -> anyhow::Result<Duration> {
    let limit = limit * patience();
    let acknowledged = rig.run.shared.ack_after(moment, Some(&former.addr), limit);
    let time = rig.group().runtime.block_on(acknowledged);
    let time = time
        .with_context(|| controllers_view(rig))
        .with_context(|| format!("no other member took a send within {limit:?}"))?;
    await_live(rig, CLIENT_TIMEOUT)?;
    Ok(time)
}

fn controllers_view(rig: &Rig) -> String {
    match rig.group().decided() {
        Ok(decided) => format!("the controllers say {decided:?}"),
        Err(error) => format!("{error:#}"),
    }
}

/// Every attempt has a number of its own, so a failed send leaves a gap.
fn first_streak(acks: &[Ack], moment: u64, latency: Duration) -> Option<Vec<Ack>> {
    let mut timely: Vec<&Ack> = acks.iter().filter(|ack| ack.began >= moment).collect();
    timely.retain(|ack| Duration::from_micros(ack.ended - ack.began) <= latency);
    timely.sort_by_key(|ack| ack.number);
    let mut streaks = timely.chunk_by(|one, next| one.number + 1 == next.number);
    let first = streaks.find_map(|streak| streak.get(..STREAK))?;
    Some(first.iter().copied().cloned().collect())
}

fn are_consumed(acks: &[Ack], consumed: &[Seen]) -> bool {
    let has = |ack: &Ack| {
        consumed
            .iter()
            .rev()
            .any(|it| it.number == Some(ack.number))
    };
    acks.iter().all(has)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ack(number: u64) -> Ack {
        Ack {
            number,
            queue: 0,
            offset: 0,
            physical: 0,
            broker: String::new(),
            began: number * 100,
            ended: number * 100 + if number == 12 { 50 } else { 1 },
        }
    }

    #[test]
    fn an_earlier_a_late_or_a_failed_send_is_no_part_of_a_streak() {
        let acks: Vec<Ack> = (0..20).chain(21..31).map(ack).collect();
        let found = |moment| Some(first_streak(&acks, moment, Duration::from_micros(10))?[0].ended);
        assert_eq!([0, 500, 2200].map(found), [Some(1), Some(2101), None]);
    }

    #[test]
    fn a_streak_counts_only_when_the_consumer_has_all_of_it() {
        let consumed = [1, 3].map(|number| Seen {
            queue: 0,
            offset: 0,
            number: Some(number),
        });
        assert!(are_consumed(&[1, 3].map(ack), &consumed));
        assert!(!are_consumed(&[1, 2, 3].map(ack), &consumed));
    }
}
