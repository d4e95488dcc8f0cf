//! The replicated scenarios: their settings, systems, rates and goals.
//!
//! **Invariant:** all systems of a scenario get the same flush mode, security and kind of client.

use crate::options::System;
use crate::results::Figure;
use crate::row::Goal;
use std::time::Duration;

pub(crate) const NAMES: [&str; 8] = [
    RECOMMENDED,
    CLOUD,
    PROXIED,
    THREADS,
    GROUP,
    SECURED,
    UNBATCHED,
    LIMITED,
];
const RECOMMENDED: &str = "recommended: Sync and four I/O threads";
const CLOUD: &str = "cloud: Sync with flushes of 2 ms";
const PROXIED: &str = "proxied: the clients of RocketMQ 5";
const THREADS: &str = "threads: four I/O threads against one";
pub(super) const GROUP: &str = "group";
const SECURED: &str = "secured: production set-up";
const UNBATCHED: &str = "unbatched: secured, with the default producer";
const LIMITED: &str = "containers: half a core and 256 MiB";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flush {
    Async,
    Sync,
    /// Each flush takes so much longer than on the host's volume.
    SlowSync(Duration),
}

/// The clients of RocketMQ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clients {
    Remoting,
    /// Remoting, with a producer that fills batches.
    Batching,
    /// Through a proxy.
    Grpc,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    /// Ours comes first.
    pub(super) systems: &'static [System],
    /// Messages a second; 0 is idle.
    pub(super) rates: &'static [u32],
    /// It leaves the JIT compilers a part of the cores.
    pub(super) warmup_rate: u32,
    pub(super) has_highest_rate: bool,
    /// With TLS and credentials.
    pub(super) is_secured: bool,
    /// In containers.
    pub(super) is_limited: bool,
    pub(super) flush: Flush,
    /// Of our brokers; `None` leaves the number to them.
    pub(super) io_threads: Option<u32>,
    pub(super) clients: Clients,
}

impl Plan {
    pub(super) fn of(name: &str) -> Self {
        use System::{Baseline, Floor, Java, Kafka, Nats, OneThread, Ours, Release};
        let group = Self {
            systems: &[Ours, Java, Floor, Baseline],
            rates: &[5000, 500, 0],
            warmup_rate: 5000,
            has_highest_rate: false,
            is_secured: false,
            is_limited: false,
            flush: Flush::Async,
            io_threads: None,
            clients: Clients::Remoting,
        };
        let recommended = Self {
            systems: &[Ours, Java, Release],
            rates: &[2500, 500],
            warmup_rate: 2500,
            flush: Flush::Sync,
            io_threads: Some(4),
            ..group
        };
        let secured = Self {
            systems: &[Ours, Java, Kafka, Nats],
            rates: &[2500, 10_000, 20_000, 40_000],
            warmup_rate: 10_000,
            has_highest_rate: true,
            is_secured: true,
            clients: Clients::Batching,
            ..group
        };
        match name {
            RECOMMENDED => recommended,
            CLOUD => Self {
                flush: Flush::SlowSync(Duration::from_millis(2)),
                ..recommended
            },
            THREADS => Self {
                systems: &[Ours, OneThread],
                flush: Flush::Async,
                ..recommended
            },
            PROXIED => Self {
                systems: &[Ours, Java, Release],
                rates: &[600, 200],
                warmup_rate: 600,
                has_highest_rate: true,
                clients: Clients::Grpc,
                ..group
            },
            SECURED => secured,
            UNBATCHED => Self {
                systems: &[Ours, Java],
                rates: &[5000],
                warmup_rate: 5000,
                clients: Clients::Remoting,
                ..secured
            },
            LIMITED => Self {
                rates: &[10_000],
                is_limited: true,
                ..secured
            },
            _ => group,
        }
    }
}

/// The goals of ours against another system, at a fixed rate or else at the highest.
pub(super) fn goals(name: &str, other: System, rate: Option<u32>) -> Vec<Goal> {
    use Figure::{
        CorePercent, CpuMicrosPerMessage as Cpu, MessagesPerSecond, P50Micros, P99Micros,
        P999Micros, WakeUpsPerMessage,
    };
    let with_tails = |cpu| vec![Cpu.goal(cpu), P99Micros.goal(1.0), P999Micros.goal(1.0)];
    match (name, other, rate) {
        (GROUP, System::Baseline, Some(0)) => vec![CorePercent.goal(0.25)],
        (LIMITED, ..) | (_, _, Some(0)) => Vec::new(),
        (RECOMMENDED, System::Java, Some(..=500)) => vec![Cpu.goal(0.33), P99Micros.goal(1.0)],
        (RECOMMENDED, System::Java, _) => vec![Cpu.goal(0.45), P99Micros.goal(1.0)],
        (RECOMMENDED, _, Some(..=500)) => vec![WakeUpsPerMessage.goal(0.6)],
        (PROXIED, System::Release, Some(_)) => vec![Cpu.goal(0.6)],
        (RECOMMENDED | CLOUD | PROXIED, _, Some(_)) => vec![Cpu.goal(1.0)],
        (THREADS, ..) => vec![Cpu.goal(1.1)],
        (GROUP, System::Java, Some(..=500)) => vec![Cpu.goal(0.2)],
        (GROUP, System::Java, _) => vec![Cpu.goal(1.0 / 3.0)],
        (GROUP, System::Floor, _) => vec![Cpu.goal(1.5)],
        (GROUP, ..) => vec![P50Micros.goal(1.0), P99Micros.goal(1.0)],
        (_, System::Java, None) => vec![MessagesPerSecond.goal(3.0)],
        (_, _, None) => vec![MessagesPerSecond.goal(1.0)],
        (_, System::Java, _) => with_tails(0.125),
        _ => with_tails(1.0 / 3.0),
    }
}
