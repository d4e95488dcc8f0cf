//! Free memory that the hypervisor has already supplied.
//!
//! Some virtual machines give every free block of 2 MiB back to their host, and pay dearly when they next touch it.
//! That cost would be charged to whichever server fills the page cache.
//!
//! **Invariant:** no setting of the host changes. The memory is touched and freed again, except for small pieces that
//! keep its blocks from being given back. The kernel hands out such fragments before it splits whole blocks.

use anyhow::Context as _;
use rustix::fs::{FallocateFlags, fallocate};
use std::fs::File;
use std::io::Write as _;

/// The page cache keeps each write of this size in one block. Single pages, as of a file in memory, would be freed into
/// lists that such blocks are not taken from.
const PIECE: u64 = 64 << 10;
/// One piece of this many bytes is retained.
const STRIDE: u64 = 1 << 20;
/// The kernel would begin to write much more to the disk.
const MIB_MAX: u64 = 2048;

/// Backs this much free memory for as long as the returned file is open.
pub(crate) fn memory(mib: u64) -> anyhow::Result<File> {
    let mut file = tempfile::tempfile()?;
    let (bytes, zeros) = (mib.min(MIB_MAX) << 20, vec![0; PIECE as usize]);
    for _ in 0..bytes / PIECE {
        file.write_all(&zeros).context("cannot touch free memory")?;
    }
    let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    for start in (0..bytes).step_by(STRIDE as usize) {
        fallocate(&file, hole, start + PIECE, STRIDE - PIECE)?;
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
