//! A broker that nobody asks for anything: its memory and processor time.
//!
//! **Invariant:** each side first rests for as long as it is then watched, so that its start is not counted.

use super::alone::{Alone, Found, Usage};
use std::fmt;
use std::time::{Duration, Instant};

pub(super) const NAME: &str = "idle broker";

#[derive(Debug)]
pub(super) struct Idle {
    percent_of_a_core: f64,
    usage: Usage,
}

impl Found for Idle {
    fn is_ahead_of(&self, other: &Self) -> bool {
        self.percent_of_a_core < other.percent_of_a_core
            && self.usage.resident_mib < other.usage.resident_mib
    }
}

impl fmt::Display for Idle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = self.percent_of_a_core;
        write!(f, "{percent:.1} % of a core, {}", self.usage.memory())
    }
}

pub(super) fn measure(broker: &Alone<'_>, time: Duration) -> anyhow::Result<Idle> {
    let_pass(time);
    let (before, begun) = (broker.usage()?, Instant::now());
    let_pass(time);
    let usage = broker.usage()?;
    let used = usage.cpu_seconds - before.cpu_seconds;
    Ok(Idle {
        percent_of_a_core: 100.0 * used / begun.elapsed().as_secs_f64(),
        usage,
    })
}

pub(super) fn let_pass(time: Duration) {
    let end = Instant::now() + time;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        std::thread::park_timeout(left);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_ahead_needs_less_of_both() {
        let idle = |percent_of_a_core, resident_mib| Idle {
            percent_of_a_core,
            usage: Usage {
                cpu_seconds: 0.0,
                resident_mib,
                anonymous_mib: 0.0,
            },
        };
        let java = idle(15.0, 450.0);
        assert!(idle(0.2, 31.0).is_ahead_of(&java));
        assert!(!idle(16.0, 31.0).is_ahead_of(&java));
        assert!(!idle(0.2, 451.0).is_ahead_of(&java));
    }
}
