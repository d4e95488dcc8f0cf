//! Running a command with its output in a log, and saying that it still runs.
//!
//! **Invariant:** nothing of the command's output is lost, and a person who watches sees a sign of
//! life at least every half minute.

use crate::workspace::say;
use anyhow::Context as _;
use std::fs::File;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(200);
const SIGN_OF_LIFE: Duration = Duration::from_secs(30);
const LINE_CHARS_MAX: usize = 100;
/// The unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

pub(super) struct Ended {
    pub(super) status: ExitStatus,
    /// Of the process and of the children that it waited for; zero without `/proc`.
    pub(super) cpu: Duration,
}

/// The processor time in the `stat` file of a process, if that has ended.
fn final_cpu(stat: &str) -> Option<Duration> {
    // The command's name may have spaces and brackets.
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    fields.next().filter(|state| *state == "Z")?;
    let ticks = fields
        .skip(10)
        .take(4)
        .filter_map(|it| it.parse::<u32>().ok());
    Some(TICK * ticks.sum::<u32>())
}

/// Runs to the end.
pub(super) fn run(mut command: Command, log: &Path, place: &str) -> anyhow::Result<Ended> {
    let output = File::create(log).with_context(|| format!("cannot write {}", log.display()))?;
    let mut child = command
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()
        .with_context(|| format!("cannot start {}", command.get_program().display()))?;
    let started = Instant::now();
    let mut next_sign = SIGN_OF_LIFE;
    loop {
        // The file goes once the process is waited for.
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id()));
        if let Some(cpu) = stat.map_or(Some(Duration::ZERO), |stat| final_cpu(&stat))
            && let Some(status) = child.try_wait()?
        {
            return Ok(Ended { status, cpu });
        }
        if started.elapsed() >= next_sign {
            next_sign += SIGN_OF_LIFE;
            let last = tail(log, 1).pop().unwrap_or_default();
            let last: String = last.chars().take(LINE_CHARS_MAX).collect();
            say(&format!(
                "{place}   {} s  {last}",
                started.elapsed().as_secs()
            ));
        }
        std::thread::park_timeout(PAUSE);
    }
}

/// The whole log.
pub(super) fn text(log: &Path) -> anyhow::Result<String> {
    let bytes = std::fs::read(log).with_context(|| format!("cannot read {}", log.display()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Its last lines that are not blank.
pub(super) fn tail(log: &Path, lines: usize) -> Vec<String> {
    let text = text(log).unwrap_or_default();
    let all: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .collect();
    let from = all.len().saturating_sub(lines);
    all.iter()
        .skip(from)
        .map(|line| (*line).to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_processor_time_of_an_ended_process_includes_its_children() {
        let stat = "7 (a) b) Z 1 7 7 0 -1 4227084 90 91 92 93 1 20 300 4000 20 0 1";
        assert_eq!(final_cpu(stat), Some(Duration::from_millis(43_210)));
        assert_eq!(final_cpu(&stat.replace('Z', "S")), None);
    }
}
