//! The host on which everything runs: what it is, what it has left, and what processes use of it.

pub(crate) mod backed;
pub(crate) mod calls;
pub(crate) mod usage;

use anyhow::Context as _;
use std::time::{Duration, Instant};

const RESERVE_MIB: u64 = 4096;

/// Fails unless the temporary folder has room for this much, and a reserve.
pub(crate) fn require_space(mib: u64) -> anyhow::Result<()> {
    let folder = std::env::temp_dir();
    let volume = rustix::fs::statvfs(&folder)?;
    let free = (volume.f_bavail * volume.f_frsize) >> 20;
    let needed = mib + RESERVE_MIB;
    anyhow::ensure!(
        free >= needed,
        "{} has {free} MiB free and the next run needs {needed}; use fewer or shorter runs, or set TMPDIR",
        folder.display()
    );
    Ok(())
}

pub(crate) fn let_pass(time: Duration) {
    let end = Instant::now() + time;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        std::thread::park_timeout(left);
    }
}

/// The processor, the memory and the kernel of this host.
pub(crate) fn describe() -> anyhow::Result<String> {
    let read = |file| std::fs::read_to_string(format!("/proc/{file}"));
    let text = read("cpuinfo")? + &read("meminfo")?;
    let field = |key: &str| {
        text.lines()
            .find_map(|it| Some(it.strip_prefix(key)?.split_once(':')?.1.trim()))
    };
    let kib: u64 = field("MemTotal")
        .context("no MemTotal")?
        .trim_end_matches(" kB")
        .parse()?;
    let release = read("sys/kernel/osrelease")?;
    Ok(format!(
        "a {} with {} cores ({}), {} GiB and Linux {}",
        if text.contains(" hypervisor") {
            "virtual machine"
        } else {
            "host"
        },
        std::thread::available_parallelism()?,
        field("model name").unwrap_or(std::env::consts::ARCH),
        kib >> 20,
        release.split('.').take(2).collect::<Vec<_>>().join(".")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_could_fill_the_disk_is_refused() {
        let error = require_space(1 << 60).unwrap_err();
        assert!(error.to_string().contains("TMPDIR"));
    }
}
