//! A healthy group on a host whose processors are all taken.
//!
//! **Invariant:** the load is bounded in time and in bytes, and the busy loops end with it.

use super::cases::without_election;
use super::stage::Kind;
use crate::cluster::program;
use crate::process::output;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// A debug build on two busy cores does not reach this rate. Elsewhere it bounds each member's log to about 1.5 GB.
const LOAD: [&str; 3] = ["--duration=600s", "--rate=10000", "--size=64"];

pub(super) fn run(kind: Kind) -> anyhow::Result<String> {
    kind.start()?.judge(|rig| {
        let mut load = Command::new(program()?);
        load.args(["bench", "send", &rig.group().master()?.addr]);
        let mut report = String::new();
        let verdict = without_election(rig, || {
            report = beside_busy_loops(load.args(LOAD))?;
            Ok(())
        })?;
        Ok(format!("{report}{verdict}"))
    })
}

fn beside_busy_loops(command: &mut Command) -> anyhow::Result<String> {
    let cores = thread::available_parallelism()?.get();
    let has_ended = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                while !has_ended.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        let printed = output(command);
        has_ended.store(true, Ordering::Relaxed);
        printed
    })
}
