//! Fallbacks for the calls of Linux, built from reads, writes and `fsync`.
//!
//! **Invariant:** this file has no conditional compilation, so tests on Linux run the code that macOS runs.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    os::unix::fs::FileExt,
    path::Path,
    process::Command,
    sync::LazyLock,
};

/// Bytes per read or write, where the size of a block does not matter.
const CHUNK: usize = 64 * 1024;
/// No file system has smaller holes.
const BLOCK: usize = 4096;
static ZEROS: [u8; CHUNK] = [0; CHUNK];
/// Assumed when the system does not report its memory. It only decides which reads count as cold.
const DEFAULT_MEMORY: u64 = 8 << 30;

/// Makes every file and directory below `dir` durable.
pub(super) fn sync_tree(dir: &Path) -> io::Result<()> {
    // On macOS a plain `fsync` stops at the drive's cache and `sync_all` empties that cache, which takes
    // milliseconds. One `sync_all` at the end covers all the files.
    visit(dir, &mut |file| Ok(rustix::fs::fsync(file)?))?;
    File::open(dir)?.sync_all()
}

/// Opens everything below `dir`, the contents of a directory before the directory. Follows links.
fn visit(dir: &Path, action: &mut dyn FnMut(&File) -> io::Result<()>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let visited = fs::metadata(&path).and_then(|metadata| {
            if metadata.is_dir() {
                visit(&path, action)?;
            } else if !metadata.is_file() {
                return Ok(());
            }
            action(&File::open(&path)?)
        });
        // Retention deletes files meanwhile, and the store has not written what it may not open.
        let harmless = [ErrorKind::NotFound, ErrorKind::PermissionDenied];
        match visited {
            Err(error) if harmless.contains(&error.kind()) => {}
            visited => visited?,
        }
    }
    Ok(())
}

/// Zeroes a range. Parts that are zero already are not written, so that a sparse file stays sparse.
pub(super) fn zero(file: &File, start: u64, len: u64) -> io::Result<()> {
    let len = len.min(file.metadata()?.len().saturating_sub(start));
    read_chunks(file, start, len, |at, bytes| {
        let zeros = &ZEROS[..bytes.len()];
        if bytes == zeros {
            return Ok(());
        }
        file.write_all_at(zeros, at)
    })
}

/// Allocates the blocks of a range by writing those that read as zeros, as holes do. Nothing else may
/// write to the range meanwhile.
pub(crate) fn fill_holes(file: &File, start: usize, len: usize) -> io::Result<()> {
    let first = start / BLOCK * BLOCK;
    let len = start + len - first;
    read_chunks(file, first as u64, len as u64, |at, bytes| {
        for (at, block) in (at..).step_by(BLOCK).zip(bytes.chunks(BLOCK)) {
            if block == &ZEROS[..block.len()] {
                file.write_all_at(block, at)?;
            }
        }
        Ok(())
    })
}

/// Reads a range, which leaves it in the page cache.
pub(super) fn read_through(file: &File, start: u64, len: u64) -> io::Result<()> {
    read_chunks(file, start, len, |_, _| Ok(()))
}

fn read_chunks(
    file: &File,
    start: u64,
    len: u64,
    mut action: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut buffer = vec![0; len.min(CHUNK as u64) as usize];
    for at in (start..start + len).step_by(CHUNK) {
        let chunk = &mut buffer[..(start + len - at).min(CHUNK as u64) as usize];
        file.read_exact_at(chunk, at)?;
        action(at, chunk)?;
    }
    Ok(())
}

/// Bytes of memory in the host.
pub(super) fn installed_memory() -> u64 {
    static BYTES: LazyLock<Option<u64>> = LazyLock::new(|| sysctl("hw.memsize")?.parse().ok());
    BYTES.unwrap_or(DEFAULT_MEMORY)
}

/// The id that macOS generates at each boot.
pub(super) fn boot_id() -> Option<String> {
    static ID: LazyLock<Option<String>> = LazyLock::new(|| sysctl("kern.bootsessionuuid"));
    ID.clone()
}

/// A kernel variable. The command is used because the system call would need `unsafe`. Callers cache
/// the value: while a child process starts, it shares this process's locks and delays their release.
fn sysctl(name: &str) -> Option<String> {
    let output = Command::new("/usr/sbin/sysctl").args(["-n", name]).output();
    let output = output.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, symlink};

    use super::*;

    const LEN: usize = 16 * CHUNK;

    /// A sparse file with ones in its first `filled` bytes.
    fn sparse(filled: usize) -> File {
        let file = tempfile::tempfile().unwrap();
        file.set_len(LEN as u64).unwrap();
        file.write_all_at(&vec![1; filled], 0).unwrap();
        file
    }

    fn assert_ones_then_zeros(file: &File, ones: usize) {
        assert_eq!(file.metadata().unwrap().len(), LEN as u64);
        let mut bytes = vec![9; LEN];
        file.read_exact_at(&mut bytes, 0).unwrap();
        assert!(bytes[..ones].iter().all(|byte| *byte == 1));
        assert!(bytes[ones..].iter().all(|byte| *byte == 0));
    }

    fn allocated(file: &File) -> usize {
        file.metadata().unwrap().blocks() as usize * 512
    }

    #[test]
    fn zeroing_clears_exactly_its_range_and_leaves_the_file_sparse() {
        let file = sparse(2 * CHUNK + 7);
        zero(&file, 100, 2 * LEN as u64).unwrap();
        assert_ones_then_zeros(&file, 100);
        assert!(allocated(&file) < LEN / 2);
    }

    #[test]
    fn filling_holes_allocates_the_range_and_keeps_contents_and_length() {
        let file = sparse(BLOCK + 7);
        fill_holes(&file, 5, LEN / 2 - 5).unwrap();
        assert_ones_then_zeros(&file, BLOCK + 7);
        assert!(allocated(&file) >= LEN / 2);
    }

    #[test]
    fn reading_a_range_that_the_file_has_lost_is_an_error() {
        let file = sparse(10);
        read_through(&file, 3, LEN as u64 - 3).unwrap();
        assert!(read_through(&file, 3, LEN as u64).is_err());
    }

    #[test]
    fn a_tree_sync_reaches_nested_and_linked_files_before_their_directories() {
        let (root, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (link, queue) = (root.path().join("link"), elsewhere.path().join("queue"));
        fs::create_dir(&queue).unwrap();
        fs::write(queue.join("file"), "entries").unwrap();
        symlink(elsewhere.path(), &link).unwrap();
        symlink("deleted", root.path().join("dangling")).unwrap();
        let mut seen = Vec::new();
        visit(root.path(), &mut |file| {
            seen.push(file.metadata()?.ino());
            Ok(())
        })
        .unwrap();
        let expected = [queue.join("file"), queue, link].map(|path| path.metadata().unwrap().ino());
        assert_eq!(seen, expected);
        sync_tree(root.path()).unwrap();
    }

    #[test]
    fn a_tree_sync_reports_a_failed_sync_and_a_missing_root() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("file"), "entries").unwrap();
        assert!(visit(root.path(), &mut |_| Err(io::Error::other("disk"))).is_err());
        assert!(sync_tree(&root.path().join("missing")).is_err());
    }

    #[test]
    fn an_unknown_kernel_variable_has_no_value() {
        assert_eq!(sysctl("rocketmq.unknown"), None);
    }
}
