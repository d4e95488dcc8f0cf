//! Finds out whether a process of this run has aborted, panicked or broken a rule of `rmq-locks`.
//!
//! `rocketmq up` or the test starts such a process again, and a test of failover may pass all the same. So all of these
//! go to one file. A debug build writes its own panics and violations there, `up` writes the crashes of its roles, and
//! the runner writes those of its own children.

use rmq_types::is_crash_signal;
use std::fs::File;
use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};

fn file() -> PathBuf {
    std::env::temp_dir().join(format!("rmq-e2e-{}-violations.log", std::process::id()))
}

/// Has the process, and the roles that it starts, write to the file of this run.
pub(crate) fn collect_from(command: &mut Command) {
    command.env("ROCKETMQ_TEST_CRASHES", file());
}

/// Whether a process has ended through its own fault.
pub(crate) fn is_crash(status: ExitStatus) -> bool {
    status.signal().is_some_and(is_crash_signal)
}

/// Makes this run fail.
pub(crate) fn record(what: &str) -> anyhow::Result<()> {
    let mut file = File::options().create(true).append(true).open(file())?;
    Ok(file.write_all(format!("{what}\n").as_bytes())?)
}

/// Fails with the violations of this run, if there are any.
pub fn check() -> anyhow::Result<()> {
    let Ok(bytes) = std::fs::read(file()) else {
        return Ok(());
    };
    std::fs::remove_file(file())?;
    let text = String::from_utf8_lossy(&bytes);
    anyhow::bail!(
        "a process aborted, panicked, or broke a rule for locks or disk accesses:\n{text}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Process;
    use std::time::Duration;

    fn verdict_after(signal: &str) -> anyhow::Result<()> {
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", &format!("ulimit -c 0; kill -{signal} $$")]);
        let mut server = Process::start("the server", command, log.path()).unwrap();
        let has_ended = || Ok(server.status()?.is_some());
        crate::until(Duration::from_mins(1), "its end", has_ended).unwrap();
        drop(server);
        check()
    }

    #[test]
    fn a_child_that_aborts_fails_the_run_and_one_that_is_killed_does_not() {
        verdict_after("KILL").unwrap();
        verdict_after("QUIT").unwrap();
        verdict_after("BUS").unwrap_err();
        let error = verdict_after("ABRT").unwrap_err().to_string();
        assert!(error.contains("the server ended with signal: 6"), "{error}");
    }
}
