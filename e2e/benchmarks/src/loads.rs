//! The loads of `rocketmq bench` on our servers and Apache RocketMQ's: at full speed, then at an equal rate.
//!
//! **Invariant:** a JVM has run a load before it is measured under it. Our servers are new for each load, which
//! bounds their log.

use crate::record::Record;
use crate::results::{Figure, JAVA, OURS, Row};
use crate::turns::{CACHED_MESSAGES, Window, bench, fill, take_turns};
use crate::{Options, jit};
use anyhow::Context as _;
use rmq_e2e::cluster::{Cluster, manifest};
use rmq_e2e::java::{JavaServer, JavaTools};
use rmq_e2e::suite::Trio;
use std::any::Any;

const SINGLE: &str = "loads: send 1 KiB, 64 connections";
const BATCHES: &str = "loads: send batches of 16 × 1 KiB, 64 connections";
const READS: &str = "loads: pull 32 × 1 KiB, 8 connections";
/// The equal rate, as a share of what Java reached at full speed.
const SHARE_OF_JAVA: f64 = 0.5;

/// Which servers a load is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Broker,
    /// A broker that responds to a send when it is on the disk.
    FlushingBroker,
    /// The master of a group of three, which responds when one replica has the message too.
    Quorum,
    NameServer,
    Proxy,
}

#[derive(Clone, Copy)]
enum Pace {
    FullThenEqual,
    /// Requests per second.
    Fixed(f64),
    /// The load pauses between messages by itself.
    Idle,
}

pub(crate) struct Load {
    pub(crate) name: &'static str,
    /// The arguments of `rocketmq bench`.
    arguments: &'static str,
    role: Role,
    pace: Pace,
    /// More arguments, which describe a topic that is filled first.
    filled: Option<&'static str>,
}

const fn load(name: &'static str, arguments: &'static str) -> Load {
    Load {
        name,
        arguments,
        role: Role::Broker,
        pace: Pace::FullThenEqual,
        filled: None,
    }
}

/// Loads that leave the Java broker with background work come after those that do not.
pub(crate) const LOADS: &[Load] = &[
    load(SINGLE, "send"),
    load("loads: send 128 B, 64 connections", "send -s128"),
    load("loads: send 1 KiB, 8 × 32 in flight", "send -c8 -w32"),
    load("loads: send 1 KiB, one connection", "send -c1"),
    load("loads: open loop, 20,000 × 1 KiB a second", "send").at(Pace::Fixed(20_000.0)),
    load(BATCHES, "send -b16"),
    load(READS, "pull -c8 --fill=0").reading("--topic=pull"),
    load("loads: pull by SQL92, 1 in 4 selected", "pull -c8 --fill=0").reading("--topic=sql --sql"),
    load("loads: latency of a message at rest", "latency").at(Pace::Idle),
    load(
        "loads: route queries, 8 × 8 in flight",
        "route -c8 -w8 --register --topic=route",
    )
    .on(Role::NameServer),
    load(
        "loads: pop 32 × 1 KiB, ack each, 8 × 32",
        "pop -c8 -w32 --fill=0",
    )
    .reading("--topic=pop"),
    load(
        "loads: gRPC send 1 KiB, 64 streams",
        "grpc --part=send -c1 -w64",
    )
    .on(Role::Proxy),
    load(
        "loads: gRPC receive, ack, 64 streams",
        "grpc --part=receive -c1 -w64",
    )
    .on(Role::Proxy)
    .reading("--topic=receive"),
    load(
        "loads: transactions 1 KiB, 8 × 32",
        "send --transactional -c8 -w32",
    ),
    load("loads: send 1 KiB, sync flush", "send").on(Role::FlushingBroker),
    load("loads: send 1 KiB, quorum of 2 in 3", "send").on(Role::Quorum),
];

impl Load {
    const fn on(self, role: Role) -> Self {
        Self { role, ..self }
    }

    const fn at(self, pace: Pace) -> Self {
        Self { pace, ..self }
    }

    const fn reading(self, topic: &'static str) -> Self {
        Self {
            filled: Some(topic),
            ..self
        }
    }

    /// Passes each row of this load to `record` as soon as it is measured.
    pub(crate) fn measure(
        &self,
        shared: &mut SharedJava,
        options: &Options,
        record: &mut Record,
    ) -> anyhow::Result<()> {
        let java = shared.target(self.role).context(JAVA)?;
        let ours = start_ours(self.role).context(OURS)?;
        if let Some(topic) = self.filled {
            fill(&ours.broker, topic, CACHED_MESSAGES).context(OURS)?;
            fill(&java.broker, topic, CACHED_MESSAGES).context(JAVA)?;
        }
        let divisor = if shared.warm.contains(&self.role) {
            4
        } else {
            1
        };
        let note = jit::warm_up(JAVA, options.jvm_warmup / divisor, |time| {
            let run = bench(
                &java.address,
                &self.arguments(&java, None),
                Window::without_warmup(time),
            )?;
            Ok(run.server.context("the Java server has ended")?.pid)
        })?;
        shared.warm.push(self.role);
        let run = |name: &str, pace: Pace| {
            let rate = if let Pace::Fixed(rate) = pace {
                Some(rate)
            } else {
                None
            };
            let series = take_turns(&[OURS, JAVA], options, |side| {
                let target = if side == OURS { &ours } else { &java };
                Ok(bench(
                    &target.address,
                    &self.arguments(target, rate),
                    options.window(),
                )?
                .figures())
            })?;
            anyhow::Ok(self.judge(Row::new(name, series), pace))
        };
        let mut row = run(self.name, self.pace)?;
        row.notes.extend(note);
        let reached = row.value(JAVA, Figure::RequestsPerSecond);
        record.report(&row)?;
        if matches!(self.pace, Pace::FullThenEqual) {
            let reached = reached
                .filter(|rate| *rate > 0.0)
                .context("Java completed no request")?;
            let name = format!("{}, at an equal rate", self.name);
            record.report(&run(&name, Pace::Fixed(reached * SHARE_OF_JAVA))?)?;
        }
        Ok(())
    }

    fn arguments(&self, target: &Target, rate: Option<f64>) -> String {
        let mut arguments = vec![self.arguments.to_owned()];
        arguments.extend(self.filled.map(String::from));
        arguments.extend(rate.map(|rate| format!("--rate={rate}")));
        if self.role == Role::Proxy {
            arguments.push(format!("--broker={}", target.broker));
        }
        arguments.join(" ")
    }

    fn judge(&self, mut row: Row, pace: Pace) -> Row {
        let lower = [
            Figure::P50Micros,
            Figure::P99Micros,
            Figure::P999Micros,
            Figure::CpuMicrosPerMessage,
            Figure::ResidentMib,
        ];
        let mut goals = lower.map(|figure| figure.goal(1.0)).to_vec();
        match pace {
            Pace::FullThenEqual => {
                let times = if self.role == Role::Quorum { 3.0 } else { 1.0 };
                goals.push(Figure::MessagesPerSecond.goal(times));
            }
            Pace::Fixed(rate) => row.require_pace(OURS, rate),
            Pace::Idle => {}
        }
        if self.name == READS && matches!(pace, Pace::FullThenEqual) {
            goals.retain(|goal| goal.figure != Figure::CpuMicrosPerMessage);
            goals.push(Figure::CpuMicrosPerMessage.goal(0.2));
        }
        // The load with a rate of its own exists to find stalls.
        if matches!(self.pace, Pace::Fixed(_)) {
            goals.push(Figure::MaxMicros.goal(1.0));
        }
        row.compare(OURS, JAVA, &goals);
        row
    }
}

/// Where a load goes.
struct Target {
    address: String,
    broker: String,
    /// The servers that end with this load.
    _servers: Box<dyn Any>,
}

impl Target {
    fn new(address: String, broker: String, servers: impl Any) -> Self {
        Self {
            address,
            broker,
            _servers: Box::new(servers),
        }
    }

    fn master_of(group: Trio) -> anyhow::Result<Self> {
        group.await_whole()?;
        let master = group.master()?;
        Ok(Self::new(master.clone(), master, group))
    }
}

/// The Java servers that run from one load to the next, so that their code stays compiled.
#[derive(Default)]
pub(crate) struct SharedJava {
    server: Option<JavaServer>,
    warm: Vec<Role>,
}

impl SharedJava {
    /// An idle Java broker uses enough CPU to disturb the rows that do not need it.
    pub(crate) fn stop(&mut self) {
        *self = Self::default();
    }

    fn target(&mut self, role: Role) -> anyhow::Result<Target> {
        let tools = JavaTools::prepare_for_measurements()?;
        if role == Role::Quorum {
            self.stop();
            // Three empty timer wheels would take CPU from both groups.
            let keys = &[
                ("inSyncReplicas", "2"),
                ("minInSyncReplicas", "2"),
                ("timerWheelEnable", "false"),
            ];
            return Target::master_of(Trio::start(Some(&tools), keys)?);
        }
        if role == Role::FlushingBroker {
            self.stop();
            let server =
                JavaServer::start_with(&tools, &[("flushDiskType", "SYNC_FLUSH".to_owned())])?;
            let broker = server.broker().to_owned();
            return Ok(Target::new(broker.clone(), broker, server));
        }
        let running = self.server.take();
        let server = self
            .server
            .insert(running.map_or_else(|| JavaServer::start_with(&tools, &[]), Ok)?);
        let address = match role {
            Role::NameServer => server.name_servers().to_owned(),
            Role::Proxy => server.gateway()?,
            _ => server.broker().to_owned(),
        };
        Ok(Target::new(address, server.broker().to_owned(), ()))
    }
}

fn start_ours(role: Role) -> anyhow::Result<Target> {
    let cluster = match role {
        Role::Quorum => {
            return Target::master_of(Trio::start(None, &[("inSyncReplicas", "2")])?);
        }
        Role::Broker | Role::FlushingBroker => {
            let flush = if role == Role::Broker {
                "Async"
            } else {
                "Sync"
            };
            let brokers = format!("brokers: {{groups: 1, replicasPerGroup: 0, flush: {flush}}}");
            Cluster::builder(manifest::cluster("compared", &brokers)).start()?
        }
        Role::NameServer | Role::Proxy => Cluster::up()?,
    };
    let address = match role {
        Role::NameServer => cluster.name_servers(),
        Role::Proxy => cluster.gateway().to_owned(),
        _ => cluster.broker().to_owned(),
    };
    Ok(Target::new(address, cluster.broker().to_owned(), cluster))
}
