//! The memory limit of this process.
//!
//! **Invariant:** it is the least limit from the process's cgroup up to the root, where a container sees its own.

use std::{fs, path::Path};

/// The controller's name, which is also its folder, and the file of the limit, in versions 2 and 1.
const HIERARCHIES: [(&str, &str); 2] = [("", "memory.max"), ("memory", "memory.limit_in_bytes")];

/// Bytes of memory that this process's container or service may use; `u64::MAX` without a limit.
#[must_use]
pub fn container_memory() -> u64 {
    let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    least_limit(Path::new("/sys/fs/cgroup"), &memberships)
}

fn least_limit(root: &Path, memberships: &str) -> u64 {
    let files = HIERARCHIES.into_iter().flat_map(|(controller, file)| {
        let own = memberships.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            controllers
                .split(',')
                .any(|it| it == controller)
                .then_some(path)
        });
        let groups = Path::new(own.unwrap_or_default()).ancestors();
        groups.map(move |group| root.join(controller).join(group).join(file))
    });
    // Without a limit, the file has the word `max`.
    let limits = files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse::<u64>().ok());
    limits.min().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_limit_between_the_process_and_the_root_counts() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(least_limit(root.path(), ""), u64::MAX);
        for (file, limit) in [
            ("memory.max", "900\n"),
            ("slice/memory.max", "500\n"),
            ("slice/free/memory.max", "max\n"),
            ("slice/a:b/memory.max", "300\n"),
            ("memory/old/memory.limit_in_bytes", "200\n"),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, limit).unwrap();
        }
        for (memberships, limit) in [
            ("", 900),
            ("0::/not/mounted", 900),
            ("0::/slice/free", 500),
            ("0::/slice/a:b", 300),
            ("5:cpu:/slice\n4:blkio,memory:/old\n0::/", 200),
        ] {
            assert_eq!(
                least_limit(root.path(), memberships),
                limit,
                "{memberships}"
            );
        }
    }
}
