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
