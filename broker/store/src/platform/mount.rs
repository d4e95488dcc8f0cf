//! Tells whether a file system has stayed mounted, and so has kept its unflushed pages.
//!
//! **Invariant:** within one boot, a file system that was mounted again never has its former id. One that stayed
//! mounted may get another, which only costs trust.

use std::{fs, os::unix::fs::MetadataExt as _, path::Path};

/// A word for the present mount of the file system that holds `folder`; `None` if the system cannot say.
#[cfg(target_os = "linux")]
pub(crate) fn id(folder: &Path) -> Option<String> {
    /// `TMPFS_MAGIC` of `statfs`.
    const TMPFS: rustix::fs::FsWord = 0x0102_1994;
    if rustix::fs::statfs(folder).ok()?.f_type == TMPFS {
        // No file outlives an unmount.
        return Some("memory".to_owned());
    }
    of_superblock(folder).or_else(|| of_mount_point(folder))
}

/// macOS cannot unmount the volume that holds its own data.
#[cfg(not(target_os = "linux"))]
pub(crate) fn id(folder: &Path) -> Option<String> {
    let device = |path: &Path| fs::metadata(path).ok().map(|it| it.dev());
    (device(folder)? == device(Path::new("/private/var"))?).then(|| "system".to_owned())
}

/// ext4 and XFS make a folder in sysfs when they read their superblock, and remove it at the last unmount. sysfs
/// counts its inode numbers up, and shows the same ones in every container.
#[cfg(target_os = "linux")]
fn of_superblock(folder: &Path) -> Option<String> {
    let device = fs::metadata(folder).ok()?.dev();
    let major = rustix::fs::major(device);
    let minor = rustix::fs::minor(device);
    let link = fs::read_link(format!("/sys/dev/block/{major}:{minor}")).ok()?;
    let name = link.file_name()?;
    ["ext4", "xfs"].into_iter().find_map(|kind| {
        let entry = fs::metadata(Path::new("/sys/fs").join(kind).join(name)).ok()?;
        Some(format!("{kind}:{}", entry.ino()))
    })
}

/// Linux 6.8 has a mount id that is never reused, unlike the older one. Every container has mounts of its own, so
/// this id changes when a container restarts.
#[cfg(target_os = "linux")]
fn of_mount_point(folder: &Path) -> Option<String> {
    use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
    /// `STATX_MNT_ID_UNIQUE`.
    const UNIQUE_ID: u32 = 0x4000;
    let wanted = StatxFlags::from_bits_retain(UNIQUE_ID);
    let found = statx(CWD, folder, AtFlags::empty(), wanted).ok()?;
    (found.stx_mask & UNIQUE_ID != 0).then(|| format!("mount:{}", found.stx_mnt_id))
}
