//! Kill -9 of a broker with a long log: the time from its next start until it accepts a send.
//!
//! **Invariant:** each kill follows the same load, with the page cache as that left it; a broker whose log is
//! shorter afterwards is not ahead, however soon it is back.

use super::alone::{Alone, Found, median};
use std::fmt;

pub(super) const NAME: &str = "start after kill -9";
/// No record of a body of 1 KiB is longer.
const RECORD_BYTES_MAX: u64 = 1400;
/// What a broker took last before a kill, so that its checkpoint is not at the end of the log.
const LAST_LOAD: &[&str] = &["--rate=10000", "-d2s", "--warmup=0s"];

#[derive(Debug, Default)]
pub(super) struct Restarts {
    log_bytes: u64,
    seconds: Vec<f64>,
    /// Starts after which the log ended before a message that had been accepted.
    shorter: u32,
}

impl Found for Restarts {
    fn is_ahead_of(&self, other: &Self) -> bool {
        self.shorter == 0 && median(&self.seconds) < median(&other.seconds)
    }
}

impl fmt::Display for Restarts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, mib) = (&self.seconds, self.log_bytes >> 20);
        let middle = median(seconds);
        write!(
            f,
            "a send is accepted after {middle:.2} s, the median of {seconds:.2?}, with {mib} MiB of log"
        )?;
        if self.shorter > 0 {
            write!(f, "; MESSAGES WERE LOST in {} of them", self.shorter)?;
        }
        Ok(())
    }
}

pub(super) fn measure(
    broker: &mut Alone<'_>,
    log_bytes: u64,
    kills: u32,
) -> anyhow::Result<Restarts> {
    while let Some(missing) = log_bytes.checked_sub(broker.log_end()?) {
        // `pull` fills its topic with an exact number of messages.
        let fill = format!("--fill={}", missing / RECORD_BYTES_MAX + 1000);
        broker.bench("pull", &[&fill, "-c1", "-d2s", "--warmup=0s"])?;
    }
    let mut found = Restarts::default();
    for _ in 0..kills {
        broker.bench("send", LAST_LOAD)?;
        found.log_bytes = broker.log_end()?;
        let (time, end) = broker.kill_and_start()?;
        found.seconds.push(time.as_secs_f64());
        found.shorter += u32::from(end <= found.log_bytes);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sooner_one_is_ahead_if_it_has_all_its_log() {
        let restarts = |seconds: &[f64], shorter| Restarts {
            log_bytes: 1 << 30,
            seconds: seconds.to_vec(),
            shorter,
        };
        let java = restarts(&[8.0, 9.0, 7.0], 0);
        assert!(restarts(&[1.0, 20.0, 2.0], 0).is_ahead_of(&java));
        assert!(!restarts(&[1.0, 20.0, 9.0], 0).is_ahead_of(&java));
        let lossy = restarts(&[1.0], 1);
        assert!(!lossy.is_ahead_of(&java));
        assert!(lossy.to_string().contains("LOST"));
    }
}
