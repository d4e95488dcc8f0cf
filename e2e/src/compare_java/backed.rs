//! Free memory that the hypervisor has already supplied.
//!
//! Some virtual machines give every free block of 2 MiB back to their host, and pay dearly when they next touch it.
//! That cost would be charged to whichever server fills the page cache.
//!
//! **Invariant:** no setting of the host changes. The memory is touched and freed again, except for single pages that
//! keep its blocks from being given back. The kernel hands out such fragments before it splits whole blocks.

use anyhow::Context as _;
use rustix::fs::{FallocateFlags, MemfdFlags, fallocate, memfd_create};
use std::fs::File;
use std::io::Write as _;

const PAGE: u64 = 4096;
/// One page of this many bytes is retained.
const STRIDE: u64 = 256 << 10;
/// A long run must not push the host out of memory.
const MIB_MAX: u64 = 4096;

/// A line of `broker.conf` without which our broker would avoid fresh memory by reusing its own pages.
pub(super) const NO_PAGE_REUSE: (&str, &str) = ("cachedLogBytesMin", "1099511627776");

/// Backs this much free memory for as long as the returned file is open.
pub(super) fn memory(mib: u64) -> anyhow::Result<File> {
    let mut file = File::from(memfd_create("backed", MemfdFlags::CLOEXEC)?);
    let (bytes, zeros) = (mib.min(MIB_MAX) << 20, vec![0; STRIDE as usize]);
    let starts = (0..bytes).step_by(STRIDE as usize);
    for _ in starts.clone() {
        file.write_all(&zeros).context("cannot touch free memory")?;
    }
    let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    for start in starts {
        fallocate(&file, hole, start + PAGE, STRIDE - PAGE)?;
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt as _;

    #[test]
    fn nearly_all_of_the_memory_is_free_again() {
        let held = memory(4).unwrap().metadata().unwrap();
        assert_eq!(held.len(), 4 << 20);
        assert!((1..held.len() / 2).contains(&(held.blocks() * 512)));
    }
}
