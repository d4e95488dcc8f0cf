//! How fast a follower and a Java slave copy the same log, one after the other.
//!
//! **Invariant:** both must reach the end. The rates are printed and not judged: they mean something only for a
//! release build on an idle host.

use super::stage::{LIMIT, Stage};
use crate::poll::until_every;
use crate::process::End;
use anyhow::Context as _;
use std::time::{Duration, Instant};

/// The log fits into one file, because a Java slave begins with the last.
pub(super) const FILE_BYTES: usize = 512 << 20;
const LOG_MEBIBYTES: usize = 400;
const POLL: Duration = Duration::from_millis(20);

pub(super) fn compare(stage: &mut Stage) -> anyhow::Result<String> {
    let master = stage.masters[0].address.clone();
    stage.remote.add_ballast(&master, LOG_MEBIBYTES)?;
    let end = stage.remote.log_end(&master)?;
    stage.start_slave()?;
    let slave = stage.slave.as_mut().context("no slave")?;
    let java = rate(end, || stage.remote.log_end(&slave.address))?;
    slave.end(End::Kill)?;
    stage.start_followers(&[])?;
    let follower = &stage.followers[0][0];
    let ours = rate(end, || Ok(stage.remote.status(follower)?.copied_offset))?;
    let ratio = ours / java;
    Ok(format!(
        "the follower copied {ours:.0} MiB/s and the slave {java:.0} MiB/s: {ratio:.2} to 1"
    ))
}

/// MiB per second, from the first progress that is seen, so that the start of a process does not count.
fn rate(end: u64, copied: impl Fn() -> anyhow::Result<u64>) -> anyhow::Result<f64> {
    let mut first = None;
    until_every(POLL, LIMIT, "the whole log", || {
        let offset = copied().unwrap_or(0);
        if (1..end).contains(&offset) {
            first.get_or_insert((offset, Instant::now()));
        }
        Ok(offset >= end)
    })?;
    let (offset, began) = first.context("the copy ended before it was seen")?;
    Ok((end - offset) as f64 / f64::from(1 << 20) / began.elapsed().as_secs_f64())
}
