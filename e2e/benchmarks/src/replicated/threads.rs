//! The CPU time, wake-ups and system calls of processes.
//!
//! **Invariant:** times and wake-ups come from counters that the kernel keeps anyway. A wake-up is a voluntary
//! context switch. Of a thread that ends during a run, only the CPU time is counted.

use crate::alone::Usage;
use anyhow::Context as _;
use rmq_e2e::process::output;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

/// How far the CPU time of a process can be off: two fields in hundredths of a second.
const ROUNDING: f64 = 0.02;

#[derive(Clone, Debug, Default)]
pub(crate) struct Thread {
    pub(super) name: String,
    pub(crate) seconds: f64,
    pub(super) wake_ups: f64,
}

impl Thread {
    fn read(folder: &Path) -> Option<Self> {
        let read = |file| std::fs::read_to_string(folder.join(file)).ok();
        let (status, times) = (read("status")?, read("schedstat")?);
        let field = |key: &str| {
            status
                .lines()
                .find_map(|it| Some(it.strip_prefix(key)?.trim()))
        };
        Some(Self {
            name: field("Name:")?
                .trim_end_matches(char::is_numeric)
                .to_owned(),
            seconds: times.split(' ').next()?.parse::<f64>().ok()? / 1e9,
            wake_ups: field("voluntary_ctxt_switches:")?.parse().ok()?,
        })
    }

    /// The kernel truncates "C2 CompilerThread0" to 15 bytes.
    pub(super) fn is_compiler(&self) -> bool {
        self.name.ends_with(" CompilerThre")
    }
}

/// The counters of one process at one moment.
pub(crate) struct Reading {
    seconds: f64,
    threads: BTreeMap<OsString, Thread>,
}

impl Reading {
    pub(crate) fn of(pid: u32) -> anyhow::Result<Self> {
        let tasks = std::fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
        let threads = tasks.filter_map(|it| Some((it.file_name(), Thread::read(&it.path())?)));
        Ok(Self {
            threads: threads.collect(),
            seconds: Usage::of(pid)?.cpu_seconds,
        })
    }

    /// What was spent since an earlier reading. Threads of one name are added up, and get `process` before it.
    pub(crate) fn since(&self, earlier: &Self, process: &str) -> Vec<Thread> {
        let mut sums = BTreeMap::<&str, (f64, f64)>::new();
        for (id, now) in &self.threads {
            let before = earlier.threads.get(id).cloned().unwrap_or_default();
            let sum = sums.entry(&now.name).or_default();
            sum.0 += now.seconds - before.seconds;
            sum.1 += now.wake_ups - before.wake_ups;
        }
        let rest = self.seconds - earlier.seconds - sums.values().map(|it| it.0).sum::<f64>();
        if rest > ROUNDING {
            sums.insert("(ended)", (rest, 0.0));
        }
        let named = |(name, (seconds, wake_ups))| Thread {
            name: format!("{process} {name}"),
            seconds,
            wake_ups,
        };
        sums.into_iter().map(named).collect()
    }
}

/// System calls in a second.
#[derive(Clone, Copy, Debug)]
pub(super) struct Calls {
    pub(super) all: f64,
    pub(super) flushes: f64,
}

/// Counting slows every call, so nothing else is measured meanwhile.
pub(super) fn calls_per_second(pids: &[String], seconds: u32) -> anyhow::Result<Calls> {
    const EVENTS: &str = "raw_syscalls:sys_enter,syscalls:sys_enter_msync,syscalls:sys_enter_fsync,syscalls:sys_enter_fdatasync";
    let mut perf = Command::new("perf");
    perf.args(["stat", "-x,", "--log-fd", "1", "-e", EVENTS, "-p"]);
    let text = output(perf.args([&pids.join(","), "--", "sleep", &seconds.to_string()]))?;
    let mut rates = text
        .lines()
        .filter_map(|it| it.split(',').next()?.parse::<f64>().ok())
        .map(|count| count / f64::from(seconds));
    let all = rates
        .next()
        .with_context(|| format!("perf printed {text:?}"))?;
    Ok(Calls {
        all,
        flushes: rates.sum(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_that_begin_or_end_during_a_run_are_counted() {
        let reading = |seconds, threads: [(&str, f64); 2]| {
            let thread = |seconds| Thread {
                name: "io".to_owned(),
                seconds,
                wake_ups: 10.0 * seconds,
            };
            let threads = threads
                .map(|(id, seconds)| (OsString::from(id), thread(seconds)))
                .into();
            Reading { seconds, threads }
        };
        let earlier = reading(6.0, [("1", 1.0), ("2", 5.0)]);
        let spent = reading(13.0, [("1", 3.0), ("3", 1.0)]).since(&earlier, "b");
        let lines = spent
            .iter()
            .map(|it| format!("{} {} {}", it.name, it.seconds, it.wake_ups));
        assert_eq!(lines.collect::<Vec<_>>(), ["b (ended) 4 0", "b io 3 30"]);
    }
}
