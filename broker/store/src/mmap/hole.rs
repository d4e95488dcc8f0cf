//! The hole at the end of a file in memory (tmpfs).
//!
//! There, to read a hole through a mapping takes room, and without any the process gets SIGBUS. Recovery has to look
//! behind the last record. **Invariant:** a mapping reads the same with its hole covered as without.

use std::{fs::File, io};

use memmap2::MmapRaw;
use rustix::{
    fs::{FsWord, SeekFrom, seek},
    io::Errno,
    mm::{MapFlags, ProtFlags},
};

/// `TMPFS_MAGIC` of `statfs`.
const TMPFS: FsWord = 0x0102_1994;

/// Puts zeros that need no room in the place of the last hole of a new mapping, through which nothing will be written.
pub(super) fn cover_last(map: &MmapRaw, file: &File) -> io::Result<()> {
    if rustix::fs::fstatfs(file)?.f_type != TMPFS {
        return Ok(());
    }
    let first = data_end(file)? as usize;
    if first >= map.len() {
        return Ok(());
    }
    // SAFETY: the range lies inside the mapping, which is new: no slice of it exists. It begins at a whole page, as
    // every hole of a tmpfs does, reads as zeros before and after, and is unmapped with the rest.
    unsafe {
        rustix::mm::mmap_anonymous(
            map.as_mut_ptr().add(first).cast(),
            map.len() - first,
            ProtFlags::READ,
            MapFlags::PRIVATE | MapFlags::FIXED,
        )?;
    }
    Ok(())
}

/// Behind the last byte that is in no hole.
fn data_end(file: &File) -> io::Result<u64> {
    let mut end = 0;
    loop {
        match seek(file, SeekFrom::Data(end)) {
            Ok(data) => end = seek(file, SeekFrom::Hole(data))?,
            Err(Errno::NXIO) => return Ok(end),
            Err(error) => return Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileExt, MetadataExt};

    use rustix::fs::{MemfdFlags, memfd_create};

    use crate::mmap::{LARGEST_PAGE as PAGE, Region};

    #[test]
    fn reading_behind_the_last_bytes_of_a_file_in_memory_takes_no_room() {
        let file = std::fs::File::from(memfd_create("log", MemfdFlags::CLOEXEC).unwrap());
        file.set_len(64 * PAGE as u64).unwrap();
        file.write_all_at(b"first", 0).unwrap();
        file.write_all_at(b"last", 2 * PAGE as u64).unwrap();
        let blocks = file.metadata().unwrap().blocks();
        let region = Region::open(file.try_clone().unwrap(), 64 * PAGE, 64 * PAGE).unwrap();
        let (last, rest) = region.bytes()[2 * PAGE..].split_at(4);
        assert!(region.bytes().starts_with(b"first") && last == b"last");
        assert!(rest.iter().all(|byte| *byte == 0));
        assert_eq!(file.metadata().unwrap().blocks(), blocks);
    }
}
