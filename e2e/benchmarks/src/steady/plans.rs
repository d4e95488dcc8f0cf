//! The scenarios of steady load as data: their settings, systems, loads and goals.
//!
//! **Invariant:** the highest rate comes first, because it decides who is offered the others. Those then rise.

use super::{Load, Shape};
use crate::goals::Goal;
use crate::options::Options;
use crate::options::Rate::{self, Fixed, Highest};
use crate::results::Figure::{CpuMicrosPerMessage as Cpu, P50Micros, P99Micros, P999Micros};
use crate::results::{FLOOR, JAVA, KAFKA, NATS};
use crate::systems::System::{self, Floor, Itself, Java, Kafka, Nats, Ours, Release};
use crate::systems::{Clients, Flush, Setup};
use std::time::Duration;

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) name: &'static str,
    /// The default length of a turn. Those at full speed are short, because they write so much.
    pub(crate) seconds: u64,
    pub(super) setup: Setup,
    pub(super) systems: &'static [System],
    /// Those that `--systems` can add.
    pub(super) further_systems: &'static [System],
    rates: &'static [Rate],
    /// It leaves the JIT compilers a part of the cores. Without it, the first load is used.
    pub(super) warm_up_rate: Option<u32>,
    shapes: &'static [Shape],
    /// At a fixed rate, or else at full speed. Every row must also be no worse than the last release.
    pub(super) goals: fn(Option<u32>) -> Vec<Goal>,
}

impl Plan {
    /// As `--rates` and `--shapes` choose them.
    pub(super) fn loads(&self, options: &Options) -> anyhow::Result<Vec<Load>> {
        if self.setup.clients.is_some() {
            let mut rates = options.rates.as_deref().unwrap_or(self.rates).to_vec();
            rates.sort_unstable();
            return Ok(rates.into_iter().map(Load::Clients).collect());
        }
        let is_chosen = |shape: &&Shape| {
            options.shapes.is_empty() || options.shapes.iter().any(|part| shape.name.contains(part))
        };
        let loads: Vec<_> = self
            .shapes
            .iter()
            .filter(is_chosen)
            .map(Load::Generator)
            .collect();
        let names: Vec<_> = self.shapes.iter().map(|it| it.name).collect();
        anyhow::ensure!(
            !loads.is_empty(),
            "--shapes has no part of any of {names:?}"
        );
        Ok(loads)
    }
}

pub(crate) const PLANS: &[Plan] = &[
    RECOMMENDED,
    FULL,
    BATCHES,
    CLOUD,
    PROXIED,
    GROUP,
    SECURED,
    REQUESTS,
    ITSELF,
];

const GROUP: Plan = Plan {
    name: "group",
    seconds: 3,
    setup: Setup {
        is_replicated: true,
        clients: Some(Clients::Remoting),
        ..Setup::ONE_BROKER
    },
    systems: &[Ours, Java, Release, Floor],
    further_systems: &[Itself],
    rates: &[Fixed(0), Fixed(500), Fixed(5000)],
    warm_up_rate: Some(5000),
    shapes: &[],
    goals: cheaper_than_the_others,
};

const RECOMMENDED: Plan = Plan {
    name: "recommended: Sync and four I/O threads",
    setup: Setup {
        flush: Flush::Sync,
        // As on a host with eight cores.
        io_threads: Some(4),
        ..GROUP.setup
    },
    rates: &[Highest, Fixed(500), Fixed(2500)],
    warm_up_rate: Some(2500),
    goals: |rate| match rate {
        Some(2500) => vec![
            Cpu.goal(0.45, JAVA).or(1.25, FLOOR),
            P50Micros.goal(0.5, JAVA),
        ],
        Some(500) => vec![Cpu.goal(0.33, JAVA), P99Micros.goal(1.0, JAVA)],
        None => vec![Cpu.goal(0.33, JAVA)],
        _ => cheaper_than_the_others(rate),
    },
    ..GROUP
};

const ITSELF: Plan = Plan {
    name: "itself: one binary on both sides",
    systems: &[Ours, Itself],
    further_systems: &[],
    goals: |_| Vec::new(),
    ..RECOMMENDED
};

const CLOUD: Plan = Plan {
    name: "cloud: Sync with flushes of 2 ms",
    setup: Setup {
        flush: Flush::SlowSync(Duration::from_millis(2)),
        ..RECOMMENDED.setup
    },
    systems: &[Ours, Java, Release],
    further_systems: &[Itself, Floor],
    rates: &[Fixed(500), Fixed(2500)],
    goals: cheaper_than_the_others,
    ..RECOMMENDED
};

const PROXIED: Plan = Plan {
    name: "proxied: the clients of RocketMQ 5",
    setup: Setup {
        has_proxy: true,
        clients: Some(Clients::Grpc),
        ..GROUP.setup
    },
    systems: &[Ours, Java, Release],
    rates: &[Highest, Fixed(200), Fixed(600)],
    warm_up_rate: Some(600),
    goals: |rate| match rate {
        Some(600) => vec![Cpu.goal(1.0, JAVA)],
        _ => cheaper_than_the_others(rate),
    },
    ..GROUP
};

const SECURED: Plan = Plan {
    name: "secured: production set-up",
    setup: Setup {
        is_secured: true,
        clients: Some(Clients::Batching),
        ..GROUP.setup
    },
    systems: &[Ours, Java, Release, Kafka, Nats],
    rates: &[Highest, Fixed(2500), Fixed(10_000)],
    warm_up_rate: Some(10_000),
    ..GROUP
};

const fn shape(name: &'static str, arguments: &'static str, sent_bytes: u32) -> Shape {
    Shape {
        name,
        arguments,
        sent_bytes,
    }
}

const FULL: Plan = Plan {
    name: "full: the recommended group at full load",
    seconds: 2,
    setup: Setup {
        // The harness then frees the old log, which the scrub would report as damage.
        has_scrub: false,
        clients: None,
        ..RECOMMENDED.setup
    },
    systems: &[Ours, Java, Release],
    further_systems: &[Itself, Floor],
    rates: &[],
    warm_up_rate: None,
    // Many queues leave background work behind, so they come last.
    shapes: &[
        shape("1 KiB over 64 connections", "send -c64", 1 << 10),
        shape("1 KiB over one connection", "send -c1 -w64", 1 << 10),
        shape("64 KiB over 64 connections", "send -c64", 64 << 10),
        shape("1 MiB over 16 connections", "send -c16", 1 << 20),
        shape(
            "1 KiB to 4,000 queues",
            "send -c64 --topic=many --topics=500",
            1 << 10,
        ),
    ],
    goals: |_| {
        vec![
            Cpu.goal(0.33, JAVA),
            P99Micros.goal(1.0, JAVA),
            P999Micros.goal(1.0, JAVA),
        ]
    },
};

const BATCHES: Plan = Plan {
    name: "batches: one broker at full load",
    setup: Setup {
        has_scrub: false,
        ..Setup::ONE_BROKER
    },
    shapes: &[shape("batches of 16 × 1 KiB", "send -c64 -b16", 1 << 10)],
    ..FULL
};

const REQUESTS: Plan = Plan {
    name: "requests: one broker beside the last release",
    seconds: 1,
    setup: Setup {
        has_proxy: true,
        ..BATCHES.setup
    },
    systems: &[Ours, Release],
    further_systems: &[Itself],
    // Reads come before the sends, whose old log is freed.
    shapes: &[
        shape("pulls of 32 × 1 KiB", "pull -c8 --fill=0", 0),
        shape("pops of 32 × 1 KiB", "pop -c8 -w32 --fill=0", 0),
        shape(
            "gRPC receives",
            "grpc --part=receive -c1 -w64 --topic=bench",
            0,
        ),
        shape("heartbeats", "heartbeat -c8 -w8", 0),
        shape("sends of 1 KiB", "send -c64", 1 << 10),
        shape("gRPC sends of 1 KiB", "grpc --part=send -c1 -w64", 1 << 10),
    ],
    goals: |_| Vec::new(),
    ..FULL
};

fn cheaper_than_the_others(rate: Option<u32>) -> Vec<Goal> {
    match rate {
        Some(0) => Vec::new(),
        _ => [JAVA, KAFKA, NATS].map(|other| Cpu.goal(1.0, other)).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[test]
    fn options_choose_the_loads_and_the_highest_rate_comes_first() {
        let names = |plan: &Plan, line: &str| {
            let loads = plan.loads(&Options::parse_from(line.split(' ')));
            loads.map(|all| all.into_iter().map(Load::name).collect::<Vec<_>>())
        };
        let rates = names(&RECOMMENDED, "bench --rates 1500,0,highest").unwrap();
        assert_eq!(rates, ["highest rate", "idle", "1,500 messages/s"]);
        assert_eq!(
            names(&FULL, "bench --shapes MiB").unwrap(),
            ["1 MiB over 16 connections"]
        );
        assert!(names(&FULL, "bench --shapes GiB").is_err());
    }
}
