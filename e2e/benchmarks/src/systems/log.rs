//! Frees the old part of the brokers' commit logs, because a full load writes up to a gigabyte a second.
//!
//! **Invariant:** only what every member had stored and indexed by the call before is freed. The files keep their
//! names and lengths, so a broker notices nothing unless a consumer or the scrub reads that part.

use super::Deployment;
use anyhow::Context as _;
use rustix::fs::{FallocateFlags, fallocate};
use std::fs::File;
use std::path::Path;

#[derive(Debug, Default)]
pub(crate) struct Trimmer {
    /// The offset up to which the next call frees the logs.
    end: u64,
}

impl Trimmer {
    pub(crate) fn trim(&mut self, deployment: &Deployment) -> anyhow::Result<()> {
        let Some(rocketmq) = &deployment.rocketmq else {
            return Ok(());
        };
        for store in rocketmq.stores(&deployment.servers) {
            free(&store.join("commitlog"), self.end).context("cannot free the old log")?;
        }
        self.end = rocketmq.indexed_end()?;
        Ok(())
    }
}

/// A segment's name is the offset of its first byte.
fn free(log: &Path, end: u64) -> anyhow::Result<()> {
    for entry in log.read_dir()? {
        let entry = entry?;
        let first = entry
            .file_name()
            .to_string_lossy()
            .parse()
            .unwrap_or(u64::MAX);
        if first < end {
            let file = File::options().write(true).open(entry.path())?;
            let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            fallocate(file, hole, 0, end - first)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_is_freed_up_to_an_offset_and_no_further() {
        let log = tempfile::tempdir().unwrap();
        let segments = ["00", "04", "08", "other"].map(|name| log.path().join(name));
        for segment in &segments {
            std::fs::write(segment, "abcd").unwrap();
        }
        free(log.path(), 6).unwrap();
        let texts = segments.map(|it| std::fs::read_to_string(it).unwrap());
        assert_eq!(texts, ["\0\0\0\0", "\0\0cd", "abcd", "abcd"]);
    }
}
