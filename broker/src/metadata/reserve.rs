//! A file that does nothing but take up room, so that the tables can still be written on a volume without a free byte.
//!
//! The room above `diskSpaceWarningLevelRatio` serves the same purpose only until something else fills the volume.
//!
//! **Invariant:** half of the file is given up only to a request that helps to free the volume or lets a consumer get
//! on, so whatever keeps filling the volume cannot take that half.

use std::{
    fs::File,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use rmq_locks::{Mutex, rank};

const FILE: &str = "reserve";
const BYTES: u64 = 4 << 20;
/// What is given up at once, and the free room below which that happens.
const STEP: u64 = BYTES / 8;

/// The size that the file should have on a volume with `free` bytes, if it has `size` and must keep `floor`.
fn next_size(size: u64, free: u64, floor: u64) -> u64 {
    if free < STEP {
        size.saturating_sub(STEP).max(floor.min(size))
    } else if free >= 2 * BYTES {
        BYTES
    } else {
        size
    }
}

#[derive(Debug)]
pub(crate) struct Reserve {
    /// The store's folder.
    root: PathBuf,
    resizing: Mutex<(), rank::File>,
}

impl Reserve {
    /// For the tables in `folder`, which lies in the store's folder.
    pub(crate) fn beside(folder: &Path) -> Self {
        Self {
            root: folder.parent().unwrap_or(folder).to_owned(),
            resizing: Mutex::default(),
        }
    }

    /// Restores the file if the volume has room, or makes room for the periodic writes. Waits for the disk.
    pub(crate) fn maintain(&self) {
        self.resize(BYTES / 2);
    }

    /// Makes room for a write that follows at once, if the volume is full. Waits for the disk.
    pub(crate) fn draw(&self) {
        self.resize(0);
    }

    fn resize(&self, floor: u64) {
        if let Err(error) = self.try_resize(floor) {
            // The write that needed the room reports its own failure.
            tracing::debug!(%error, "cannot resize the reserve file");
        }
    }

    fn try_resize(&self, floor: u64) -> io::Result<()> {
        rmq_locks::disk_access();
        let _resizing = self.resizing.lock();
        let path = self.root.join(FILE);
        let size = rmq_files::if_present(path.metadata())?.map_or(0, |it| it.len());
        let volume = rustix::fs::statvfs(&self.root)?;
        let wanted = next_size(size, volume.f_bavail.saturating_mul(volume.f_frsize), floor);
        if wanted == size {
            return Ok(());
        }
        let mut file = File::options().create(true).append(true).open(path)?;
        if wanted > size {
            // A dev build of `io::repeat` fills byte by byte, which slows the start of every test's broker.
            return file.write_all(&vec![0; (wanted - size) as usize]);
        }
        tracing::warn!(
            left = wanted,
            "the volume has no free space; using the broker's reserve. Expand the volume"
        );
        file.set_len(wanted)?;
        // Some file systems hand out freed blocks only once that is durable.
        file.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_volume_gets_half_of_the_reserve_by_itself_and_the_rest_on_request() {
        let drained = |size, floor| (0..20).fold(size, |size, _| next_size(size, 0, floor));
        assert_eq!(next_size(BYTES, 0, BYTES / 2), BYTES - STEP);
        assert_eq!(drained(BYTES, BYTES / 2), BYTES / 2);
        assert_eq!(drained(BYTES / 2, 0), 0);
        assert_eq!(next_size(STEP, 0, BYTES / 2), STEP);
    }

    #[test]
    fn the_reserve_does_not_take_back_the_room_that_it_has_given() {
        assert_eq!(next_size(0, BYTES, 0), 0);
        assert_eq!(next_size(0, 2 * BYTES, 0), BYTES);
    }

    #[test]
    fn the_file_takes_up_real_room_beside_the_tables() {
        use std::os::unix::fs::MetadataExt as _;
        let root = tempfile::tempdir().unwrap();
        Reserve::beside(&root.path().join("config")).maintain();
        let file = root.path().join(FILE).metadata().unwrap();
        assert_eq!(file.len(), BYTES);
        assert!(file.blocks() > 0);
    }
}
