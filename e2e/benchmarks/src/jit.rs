//! Warms up a JVM until its compiler has finished.
//!
//! **Invariant:** a JVM that is still compiling at the time limit is measured with a note that says so.

use crate::alone::Usage;
use crate::turns::require_space;
use std::time::{Duration, Instant};

const STEP: Duration = Duration::from_secs(2);
/// The share of a core below which the compiler counts as finished.
const QUIET: f64 = 0.05;

/// Options of a JVM that is measured. Page faults of a new heap are no cost of a message, and a compiler thread that
/// ended could not be accounted.
pub(crate) const STEADY: &[&str] = &[
    "-XX:+AlwaysPreTouch",
    "-XX:-UseDynamicNumberOfCompilerThreads",
];

/// The CPU time of a process's JIT compiler threads.
pub(crate) fn cpu_seconds(pid: u32) -> anyhow::Result<f64> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
    let stats =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
    Ok(stats.filter_map(|stat| compiler_seconds(&stat)).sum())
}

fn compiler_seconds(stat: &str) -> Option<f64> {
    // The kernel truncates "C2 CompilerThread0" to 15 bytes.
    Usage::parse_cpu_seconds(stat).filter(|_| stat.contains(" CompilerThre)"))
}

/// Repeats `load`, which returns the server's process id. Returns a note if the limit ended the warm-up.
pub(crate) fn warm_up(
    name: &str,
    limit: Duration,
    mut load: impl FnMut(Duration) -> anyhow::Result<u32>,
) -> anyhow::Result<Option<String>> {
    let begun = Instant::now();
    let mut before = cpu_seconds(load(STEP / 2)?)?;
    while begun.elapsed() < limit {
        require_space(0)?;
        let after = cpu_seconds(load(STEP)?)?;
        if (after - before).abs() < QUIET * STEP.as_secs_f64() {
            return Ok(None);
        }
        before = after;
    }
    let seconds = begun.elapsed().as_secs();
    Ok(Some(format!(
        "{name}: the JIT compiler does not settle within {seconds} s, the limit of `--jvm-warmup`"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_compiler_threads_count() {
        let stat = |name| format!("7 ({name}) S 1 7 7 0 -1 4194304 1 0 0 0 125 25 9 9");
        assert_eq!(compiler_seconds(&stat("C2 CompilerThre")), Some(1.5));
        assert_eq!(compiler_seconds(&stat("GC Thread#0")), None);
    }

    #[test]
    fn a_warm_up_that_is_cut_short_leaves_a_note() {
        let note = warm_up("Kafka", Duration::ZERO, |_| Ok(std::process::id()));
        assert!(note.unwrap().unwrap().contains("--jvm-warmup"));
    }
}
