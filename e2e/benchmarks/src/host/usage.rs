//! The CPU time, wake-ups and memory of processes and their threads.
//!
//! **Invariant:** they come from counters that the kernel keeps anyway. A wake-up is a voluntary context switch. Of a
//! thread that ends during a run, only the CPU time is counted.

use anyhow::Context as _;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

/// How far the CPU time of a process can be off: two fields in hundredths of a second.
const ROUNDING: f64 = 0.02;

#[derive(Clone, Debug, Default)]
pub(crate) struct Thread {
    pub(crate) name: String,
    pub(crate) seconds: f64,
    pub(crate) wake_ups: f64,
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

    pub(crate) fn add(&mut self, other: &Self) {
        self.seconds += other.seconds;
        self.wake_ups += other.wake_ups;
    }

    pub(crate) fn sum<'a>(threads: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        threads.into_iter().for_each(|it| sum.add(it));
        sum
    }

    /// The kernel truncates "C2 CompilerThread0" to 15 bytes.
    pub(crate) fn is_compiler(&self) -> bool {
        self.name.ends_with(" CompilerThre")
    }
}

/// The counters of one process at one moment.
pub(crate) struct Reading {
    name: String,
    seconds: f64,
    threads: BTreeMap<OsString, Thread>,
}

impl Reading {
    pub(crate) fn of(name: &str, pid: u32) -> anyhow::Result<Self> {
        let tasks = std::fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
        let threads = tasks.filter_map(|it| Some((it.file_name(), Thread::read(&it.path())?)));
        Ok(Self {
            name: name.to_owned(),
            threads: threads.collect(),
            seconds: Usage::of(pid)?.cpu_seconds,
        })
    }

    /// What each thread has spent since an earlier reading. Its name begins with that of the process.
    pub(crate) fn since(&self, earlier: &Self) -> Vec<Thread> {
        let spent = |(id, now): (_, &Thread)| {
            let before = earlier
                .threads
                .get::<OsString>(id)
                .cloned()
                .unwrap_or_default();
            Thread {
                name: format!("{} {}", self.name, now.name),
                seconds: now.seconds - before.seconds,
                wake_ups: now.wake_ups - before.wake_ups,
            }
        };
        let mut threads: Vec<_> = self.threads.iter().map(spent).collect();
        let rest = self.seconds - earlier.seconds - Thread::sum(&threads).seconds;
        threads.extend((rest > ROUNDING).then(|| Thread {
            name: format!("{} (ended)", self.name),
            seconds: rest,
            wake_ups: 0.0,
        }));
        threads
    }
}

/// CPU time and memory of a process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Usage {
    pub(crate) cpu_seconds: f64,
    /// The resident memory that no file backs.
    pub(crate) anonymous_mib: f64,
}

impl Usage {
    pub(crate) fn of(pid: u32) -> anyhow::Result<Self> {
        let read = |file| std::fs::read_to_string(format!("/proc/{pid}/{file}"));
        Self::parse(&read("stat")?, &read("status")?).context("the server has ended")
    }

    /// Fields 14 and 15 of `/proc/PID/stat` count hundredths of a second.
    pub(crate) fn parse_cpu_seconds(stat: &str) -> Option<f64> {
        let fields = stat.rsplit_once(')')?.1.split_ascii_whitespace();
        let ticks = fields.skip(11).take(2).map(|it| it.parse::<f64>().ok());
        Some(ticks.sum::<Option<f64>>()? / 100.0)
    }

    /// Of `/proc/PID/stat` and `/proc/PID/status`.
    fn parse(stat: &str, status: &str) -> Option<Self> {
        let mib = |key: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(key))?;
            Some(line.split_ascii_whitespace().next()?.parse::<f64>().ok()? / 1024.0)
        };
        Some(Self {
            cpu_seconds: Self::parse_cpu_seconds(stat)?,
            anonymous_mib: mib("RssAnon:")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_read_of_a_process_that_lives_and_of_no_other() {
        let stat = "7 (a (b) c) S 1 7 7 0 -1 4194304 1 0 0 0 125 25 9 9 20 0 9 0 1 2 3";
        let usage = Usage {
            cpu_seconds: 1.5,
            anonymous_mib: 1.0,
        };
        let status = "VmRSS:\t 3072 kB\nRssAnon:\t 1024 kB\n";
        assert_eq!(Usage::parse(stat, status), Some(usage));
        assert_eq!(Usage::parse(stat, "State:\tZ (zombie)\n"), None);
    }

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
            Reading {
                name: "b".to_owned(),
                seconds,
                threads,
            }
        };
        let earlier = reading(6.0, [("1", 1.0), ("2", 5.0)]);
        let spent = reading(13.0, [("1", 3.0), ("3", 1.0)]).since(&earlier);
        let lines = spent
            .iter()
            .map(|it| format!("{} {} {}", it.name, it.seconds, it.wake_ups));
        assert_eq!(
            lines.collect::<Vec<_>>(),
            ["b io 2 20", "b io 1 10", "b (ended) 4 0"]
        );
    }
}
