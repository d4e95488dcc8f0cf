//! Counts the system calls of processes with `perf stat`.
//!
//! **Invariant:** the count begins before the work and ends after it. It slows every call, so nothing else is measured
//! meanwhile.

use anyhow::Context as _;
use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};

/// All calls, and then those that flush.
const EVENTS: &str = "raw_syscalls:sys_enter,syscalls:sys_enter_msync,syscalls:sys_enter_fsync,syscalls:sys_enter_fdatasync";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Calls {
    pub(crate) all: f64,
    pub(crate) flushes: f64,
}

/// `perf` counts for as long as its command runs. That is `cat`, which ends with its input.
pub(crate) struct Counter(Child);

impl Counter {
    /// Fails without `perf`, or without the right to use it.
    pub(crate) fn start(pids: &[u32]) -> anyhow::Result<Self> {
        let pids: Vec<_> = pids.iter().map(u32::to_string).collect();
        let mut perf = Command::new("perf")
            .args([
                "stat",
                "-x,",
                "-e",
                EVENTS,
                "-p",
                &pids.join(","),
                "--",
                "cat",
            ])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("cannot start perf")?;
        // The echo shows that `cat` runs, and so that the count has begun.
        if let (Some(input), Some(output)) = (&mut perf.stdin, &mut perf.stdout)
            && input.write_all(b"\n").is_ok()
            && output.read_exact(&mut [0]).is_ok()
        {
            return Ok(Self(perf));
        }
        let errors = perf.wait_with_output()?.stderr;
        anyhow::bail!("perf did not start: {}", String::from_utf8_lossy(&errors))
    }

    pub(crate) fn finish(self) -> anyhow::Result<Calls> {
        let text = String::from_utf8(self.0.wait_with_output()?.stderr)?;
        let mut counts = text
            .lines()
            .filter_map(|it| it.split(',').next()?.parse::<f64>().ok());
        Ok(Calls {
            all: counts
                .next()
                .with_context(|| format!("perf printed {text:?}"))?,
            flushes: counts.sum(),
        })
    }
}
