//! Faults that leave a process alive and not working, and the check that sends succeed in spite of them.
//!
//! **Invariant:** a fault touches only processes of the test's own cluster, by signals or through `preload.c`. It is
//! in force when [`Stalled::begin`] returns, and ends when that value is dropped.

use super::rig::{LIMIT, Rig};
use crate::cluster::signal;
use crate::poll::{until, until_every};
use crate::suite::fixtures::group::{Processes as _, Role};
use crate::suite::fixtures::history::Ack;
use anyhow::Context as _;
use rustix::process::Signal;
use std::net::SocketAddr;
use std::path::Path;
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
const STARVED_RUNS: Duration = Duration::from_millis(100);
const STARVED_WAITS: Duration = Duration::from_millis(900);
const SOON: Duration = Duration::from_millis(5);

/// What is wrong with a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::suite) enum Stall {
    SlowFlushes {
        millis: u32,
    },
    HungFlushes,
    /// Writes and changes of folders hang too.
    HungVolume,
    /// It runs a tenth of the time.
    Starved,
    Frozen,
    CutFrom(Peers),
    ClockStep {
        hours: i64,
    },
}

/// Whom a member cannot reach. Clients and all other servers still reach both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::suite) enum Peers {
    /// The master; for the master, one replica.
    OneMember,
    Members,
    Controllers,
    NameServers,
}

/// What `preload.c` does to its process. The default is nothing.
#[derive(Debug, Default)]
struct Order {
    flush_millis: u32,
    writes_hang: bool,
    clock_seconds: i64,
    /// Packets from these ports are lost.
    ports: Vec<u16>,
}

impl Order {
    /// Returns once the process has applied it.
    fn give(&self, volume: &Path) -> anyhow::Result<()> {
        let ports: Vec<String> = self.ports.iter().map(u16::to_string).collect();
        let line = format!(
            "{} {} {} {} {}",
            std::process::id(),
            self.flush_millis,
            u8::from(self.writes_hang),
            self.clock_seconds,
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
            Stall::HungFlushes | Stall::HungVolume => {
                order.flush_millis = u32::MAX;
                order.writes_hang = stall == Stall::HungVolume;
            }
            Stall::ClockStep { hours } => order.clock_seconds = hours * 3600,
            Stall::CutFrom(peers) => order.ports = stalled.cut_off(peers)?,
            Stall::Starved => stalled.pauses.push(Pauses::begin(pid, STARVED_WAITS)?),
            Stall::Frozen => {
                // `up` would kill a process that fails its liveness probes.
                for pid in [pid, rig.group().cluster.up_pid()] {
                    stalled.pauses.push(Pauses::begin(pid, Duration::MAX)?);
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
        let is_running = Path::new(&format!("/proc/{}", self.pid)).exists();
        anyhow::ensure!(is_running, "{} ended during its fault", self.name);
        self.rig.note(&format!("heal {}", self.name));
        self.lift_orders()
    }

    fn order(&mut self, name: &str, order: &Order) -> anyhow::Result<()> {
        self.ordered.push(name.to_owned());
        order.give(&self.rig.data(name))
    }

    fn lift_orders(&mut self) -> anyhow::Result<()> {
        let mut names = self.ordered.drain(..);
        names.try_for_each(|name| Order::default().give(&self.rig.data(&name)))
    }

    /// Cuts the connections that other members make to this one, and returns the ports of the peers.
    fn cut_off(&mut self, peers: Peers) -> anyhow::Result<Vec<u16>> {
        let group = self.rig.group();
        let port = |address: &String| anyhow::Ok(address.parse::<SocketAddr>()?.port());
        let ports_of_role = |role| group.cluster.addresses(role).iter().map(port).collect();
        let ports_of_member = |name: &str| {
            let member = group.members().find(|member| member.name == name);
            let for_clients = port(&member.context("no such member")?.address)?;
            // Replicas connect to the next one.
            anyhow::Ok(vec![for_clients, for_clients + 1])
        };
        let count = match peers {
            Peers::Controllers => return ports_of_role(Role::Controller),
            Peers::NameServers => return ports_of_role(Role::NameServer),
            Peers::OneMember => 1,
            Peers::Members => usize::MAX,
        };
        let mut others = self.rig.master_first()?;
        others.retain(|other| *other != self.name);
        let order = Order {
            ports: ports_of_member(&self.name)?,
            ..Order::default()
        };
        let mut ports = Vec::new();
        for other in others.iter().take(count) {
            self.order(other, &order)?;
            ports.extend(ports_of_member(other)?);
        }
        Ok(ports)
    }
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
    fn begin(pid: u32, pause: Duration) -> anyhow::Result<Self> {
        let (end, ended) = sync_channel(1);
        let ends_within = move |time| ended.recv_timeout(time) != Err(RecvTimeoutError::Timeout);
        signal(pid, Signal::STOP)?;
        let thread = Some(std::thread::spawn(move || {
            loop {
                let has_ended = ends_within(pause);
                signal(pid, Signal::CONT)?;
                if has_ended || ends_within(STARVED_RUNS) {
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

/// The check of liveness: waits for a streak of new sends that each took at most `latency`. Returns when the first of
/// them was acknowledged, on the history's clock.
pub(in crate::suite) fn await_live(rig: &Rig, latency: Duration) -> anyhow::Result<u64> {
    let shared = &rig.run.shared;
    let moment = shared.now();
    let what = format!("{STREAK} sends in a row that succeed within {latency:?}");
    let mut found = None;
    until(LIVE_WITHIN, &what, || {
        found = first_streak(&shared.history().acks, moment, latency);
        Ok(found.is_some())
    })
    .with_context(|| format!("the controllers say {:?}", rig.group().decided()))
    .context("the group is not live")?;
    found.context(what)
}

/// Every attempt has a number of its own, so a failed send leaves a gap.
fn first_streak(acks: &[Ack], moment: u64, latency: Duration) -> Option<u64> {
    let mut timely: Vec<&Ack> = acks.iter().filter(|ack| ack.began >= moment).collect();
    timely.retain(|ack| Duration::from_micros(ack.ended - ack.began) <= latency);
    timely.sort_by_key(|ack| ack.number);
    let mut streaks = timely.chunk_by(|one, next| one.number + 1 == next.number);
    Some(streaks.find(|streak| streak.len() >= STREAK)?[0].ended)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_a_late_or_a_failed_send_is_no_part_of_a_streak() {
        let ack = |number| Ack {
            number,
            queue: 0,
            offset: 0,
            physical: 0,
            broker: String::new(),
            began: number * 100,
            ended: number * 100 + if number == 12 { 50 } else { 1 },
        };
        let acks: Vec<Ack> = (0..20).chain(21..31).map(ack).collect();
        let found = |moment| first_streak(&acks, moment, Duration::from_micros(10));
        assert_eq!([0, 500, 2200].map(found), [Some(1), Some(2101), None]);
    }
}
