//! Cgroups that limit a broker as a container does.
//!
//! **Invariant:** no existing cgroup is changed, and the new ones are removed when they are dropped.

use anyhow::Context as _;
use rmq_e2e::process::output;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// Enters each pair of a cgroup and its hierarchy. The broker reads its limits at the root of a hierarchy, where a
/// container sees its own cgroup.
const ENTER: &str = r#"while [ "$1" != -- ]; do
    echo $$ > "$1/cgroup.procs" && mount --bind "$1" "$2" && shift 2 || exit
done
exec unshare --cgroup "$@""#;
const UNIFIED: &str = "/sys/fs/cgroup";
/// The kernel's default, which Kubernetes keeps.
const PERIOD_MICROS: u64 = 100_000;

static CREATED: AtomicU32 = AtomicU32::new(0);

#[derive(Debug)]
struct Hierarchy {
    mount: PathBuf,
    /// Where a cgroup can be created.
    parent: PathBuf,
}

impl Hierarchy {
    /// The one with this controller, from the text of `/proc/self/cgroup`.
    fn of(controller: &str, memberships: &str) -> Option<Self> {
        let path = |wanted: &str| {
            memberships.lines().find_map(|line| {
                let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
                let is_wanted = controllers.split(',').any(|name| name == wanted);
                is_wanted.then_some(Path::new(path))
            })
        };
        let (mount, parent) = if let Some(own) = path(controller) {
            (Path::new(UNIFIED).join(controller), own)
        } else {
            // In version 2, a cgroup that has processes cannot limit its children.
            let own = path("")?;
            (PathBuf::from(UNIFIED), own.parent().unwrap_or(own))
        };
        let parent = mount.join(parent);
        Some(Self { mount, parent })
    }
}

/// The cgroups of one broker.
#[derive(Debug)]
pub(crate) struct Container {
    name: String,
    hierarchies: Vec<Hierarchy>,
}

impl Container {
    pub(crate) fn create(mib: u64, millicores: Option<u64>) -> anyhow::Result<Self> {
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let mut container = Self {
            name: format!("rmq-e2e-{}-{number}", std::process::id()),
            hierarchies: Vec::new(),
        };
        container.limit("memory", ["limit_in_bytes", "max"], mib << 20)?;
        if let Some(millicores) = millicores {
            let quota = PERIOD_MICROS * millicores / 1000;
            container.limit("cpu", ["cfs_quota_us", "max"], quota)?;
        }
        output(&mut container.confine(&Command::new("true")))?;
        Ok(container)
    }

    /// `keys` names the limit in versions 1 and 2.
    fn limit(&mut self, controller: &str, keys: [&str; 2], value: u64) -> anyhow::Result<()> {
        let memberships = std::fs::read_to_string("/proc/self/cgroup")?;
        let hierarchy = Hierarchy::of(controller, &memberships)
            .with_context(|| format!("no {controller} controller is mounted"))?;
        let key = keys[usize::from(hierarchy.mount == Path::new(UNIFIED))];
        let folder = hierarchy.parent.join(&self.name);
        if self.folders().all(|known| known != folder) {
            std::fs::create_dir(&folder)
                .with_context(|| format!("cannot create {}", folder.display()))?;
            self.hierarchies.push(hierarchy);
        }
        let file = folder.join(format!("{controller}.{key}"));
        std::fs::write(&file, value.to_string())
            .with_context(|| format!("cannot write {}", file.display()))
    }

    fn folders(&self) -> impl Iterator<Item = PathBuf> {
        self.hierarchies.iter().map(|it| it.parent.join(&self.name))
    }

    /// The same binary and arguments, run inside the cgroups in private mount and cgroup namespaces.
    pub(crate) fn confine(&self, command: &Command) -> Command {
        let mut confined = Command::new("unshare");
        confined.args(["--mount", "sh", "-c", ENTER, "sh"]);
        for (folder, hierarchy) in self.folders().zip(&self.hierarchies) {
            confined.arg(folder).arg(&hierarchy.mount);
        }
        confined.arg("--");
        confined.arg(command.get_program()).args(command.get_args());
        confined.envs(command.get_envs().filter_map(|(key, it)| Some((key, it?))));
        confined
    }

    /// In how many periods the CPU limit has held the broker back.
    pub(crate) fn throttled_periods(&self) -> u64 {
        self.counter(&["cpu.stat"], "nr_throttled ")
    }

    pub(crate) fn was_killed_for_memory(&self) -> bool {
        self.counter(&["memory.oom_control", "memory.events"], "oom_kill ") > 0
    }

    fn counter(&self, files: &[&str], key: &str) -> u64 {
        let paths = (self.folders()).flat_map(|it| files.iter().map(move |file| it.join(file)));
        let read = |text: String| {
            text.lines()
                .find_map(|it| it.strip_prefix(key)?.parse().ok())
        };
        let mut values = paths.filter_map(|path| read(std::fs::read_to_string(path).ok()?));
        values.next().unwrap_or(0)
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        for folder in self.folders() {
            if let Err(error) = std::fs::remove_dir(&folder) {
                eprintln!("cannot remove {}: {error}", folder.display());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_new_cgroup_is_a_child_in_version_1_and_a_sibling_in_version_2() {
        for (controller, memberships, parent) in [
            ("memory", "4:memory:/a/b\n0::/\n", "memory/a/b"),
            ("cpu", "3:cpuset:/x\n2:cpu,cpuacct:/a\n", "cpu/a"),
            ("memory", "0::/a/b\n", "a"),
            ("cpu", "0::/\n", ""),
        ] {
            let hierarchy = Hierarchy::of(controller, memberships).unwrap();
            assert_eq!(hierarchy.parent, Path::new(UNIFIED).join(parent));
        }
        assert!(Hierarchy::of("memory", "1:cpu:/\n").is_none());
    }
}
