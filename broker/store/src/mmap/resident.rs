//! Asks the page cache through a mapping, for file systems that cannot read without waiting, such as overlayfs.
//!
//! **Invariant:** no page is touched, so asking neither waits nor starts a read. What is unknown counts as cached.

use std::{
    ffi::{c_int, c_void},
    fs::File,
};

use memmap2::{MmapOptions, MmapRaw};

// SAFETY: these are the C library's signatures, and `getpagesize` has no precondition.
unsafe extern "C" {
    safe fn getpagesize() -> c_int;
    fn mincore(start: *mut c_void, len: usize, pages: *mut u8) -> c_int;
}

/// Whether the page cache has a byte of a mapping.
pub(super) fn in_map(map: &MmapRaw, at: usize) -> bool {
    if at >= map.len() {
        return true;
    }
    let size = getpagesize() as usize;
    let page = map.as_mut_ptr().map_addr(|it| (it + at) / size * size);
    let mut state = 0_u8;
    // SAFETY: the call reads no memory, and writes one byte for the one page that it is asked about.
    let result = unsafe { mincore(page.cast(), 1, &raw mut state) };
    result != 0 || state & 1 == 1
}

/// Whether the page cache has what a file holds of a range.
pub(crate) fn in_file(file: &File, at: u64, len: usize) -> bool {
    let rest = file.metadata().map_or(0, |it| it.len().saturating_sub(at));
    let len = rest.min(len as u64) as usize;
    if len == 0 {
        return true;
    }
    let Ok(map) = MmapOptions::new()
        .offset(at)
        .len(len)
        .map_raw_read_only(file)
    else {
        return true;
    };
    let mut pages = (0..len).step_by(super::PAGE).chain([len - 1]);
    pages.all(|at| in_map(&map, at))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::{io::ErrorKind, os::unix::fs::FileExt};

    use rustix::fs::{MemfdFlags, memfd_create};

    use super::*;
    use crate::{mmap::Region, platform};

    /// A file in memory refuses `RWF_NOWAIT` as overlayfs does, and has no pages for its holes.
    #[test]
    fn a_missing_page_is_noticed_where_reads_cannot_ask_for_it() {
        const FAR: u64 = 1 << 30;
        let file = File::from(memfd_create("log", MemfdFlags::CLOEXEC).unwrap());
        file.set_len(2 * FAR).unwrap();
        file.write_all_at(b"cached", 0).unwrap();
        assert!(in_file(&file, 1, 5) && in_file(&file, 2 * FAR, 1));
        assert!(!in_file(&file, FAR + 1, 1));
        if platform::is_native() && platform::probe(&file, 0).is_none() {
            let read = |at| platform::read_cached(&file, &mut [0], at).map_err(|it| it.kind());
            assert_eq!([read(0), read(FAR)], [Ok(()), Err(ErrorKind::WouldBlock)]);
            let region = Region::open(file, 2 * FAR as usize, 0).unwrap();
            assert!(region.is_cached(5) && !region.is_cached(FAR as usize));
        }
    }
}
