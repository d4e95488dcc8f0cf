//! One test's bucket, and the folder that holds everything that the test starts.
//!
//! **Invariant:** a test fails if a server panicked, or if a key of the bucket is in a log or in the output of a
//! command. A test that fails keeps its folder.

use crate::bucket::{ACCESS_KEY, Bucket, SECRET_KEY, Store};
use crate::cluster::{Cluster, logs, manifest, program};
use crate::poll::until;
use crate::requests::now;
use crate::suite::fixtures::group::Group;
use anyhow::Context as _;
use jiff::Timestamp;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// The name of every cluster.
pub(super) const CLUSTER: &str = "archived";
/// The name of its broker group.
pub const GROUP: &str = "broker-0";
/// The longest wait for something that must happen.
pub const LIMIT: Duration = Duration::from_mins(1);
/// Small, so that a log has several files.
pub(super) const FILE_BYTES: &str = "1048576";

#[derive(Debug)]
pub struct Lab {
    pub bucket: Bucket,
    root: PathBuf,
}

/// How a command ended.
#[derive(Debug)]
pub(super) struct Said {
    pub(super) ok: bool,
    pub(super) out: String,
    pub(super) err: String,
}

impl Lab {
    pub fn run<T>(
        store: Store,
        play: impl FnOnce(&Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut folder = tempfile::Builder::new().prefix("rmq-archive-").tempdir()?;
        let root = folder.path().to_owned();
        let bucket = Bucket::start(store, &root.join("store"))?;
        let lab = Self { bucket, root };
        let played = play(&lab).and_then(|found| check_logs(&lab.root).map(|()| found));
        folder.disable_cleanup(played.is_err());
        played.with_context(|| format!("logs and data: {}", lab.root.display()))
    }

    /// A new folder, which stays until the test has passed.
    pub fn folder(&self, name: &str) -> anyhow::Result<TempDir> {
        let mut folder = TempDir::with_prefix_in(format!("{name}-"), &self.root)?;
        folder.disable_cleanup(true);
        Ok(folder)
    }

    /// A cluster with one group of so many members, which archives every second. `more` are fields of the spec.
    pub(in crate::suite) fn manifest(&self, members: usize, more: &str) -> String {
        let (replicas, bucket) = (members - 1, self.bucket.fields());
        let fields = format!(
            "archive: {{{bucket}, interval: 1s}}, brokers: {{groups: 1, replicasPerGroup: {replicas}, \
             config: {{mappedFileSizeCommitLog: '{FILE_BYTES}'}}}}, {more}"
        );
        manifest::cluster(CLUSTER, &fields)
    }

    /// Runs `rocketmq up` in a new folder.
    pub(in crate::suite) fn up(
        &self,
        name: &str,
        manifest: &str,
        more: &[&str],
    ) -> anyhow::Result<Group> {
        let cluster = Cluster::builder(manifest)
            .command(self.bucket.command(program()?))
            .folder(self.folder(name)?)
            .restart_within(1)
            .without_console()
            .arguments(more)
            .kept_on_failure()
            .start()?;
        Group::of(cluster, program()?)
    }

    /// Runs `rocketmq archive`, whatever its exit code.
    pub(super) fn try_archive(&self, words: &[&str]) -> anyhow::Result<Said> {
        let mut command = self.bucket.archive_command(&self.bucket.endpoint)?;
        let output = command.args(words).output()?;
        let [out, err] =
            [output.stdout, output.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
        refuse_keys(&format!("{out}{err}"))?;
        let ok = output.status.success();
        Ok(Said { ok, out, err })
    }

    /// Runs `rocketmq archive`, which must succeed, and returns its output.
    pub(super) fn archive(&self, words: &[&str]) -> anyhow::Result<String> {
        let Said { ok, out, err } = self.try_archive(words)?;
        anyhow::ensure!(ok, "rocketmq archive {}: {out}{err}", words.join(" "));
        Ok(out)
    }

    /// The same as JSON, one value for each line.
    pub(super) fn archive_json(&self, words: &[&str]) -> anyhow::Result<Vec<Value>> {
        json_lines(&self.archive(&[words, &["-o", "json"]].concat())?)
    }
}

pub fn json_lines(text: &str) -> anyhow::Result<Vec<Value>> {
    let read = |line| serde_json::from_str(line).with_context(|| format!("cannot read {line}"));
    text.lines().map(read).collect()
}

/// A time after everything that has happened and before everything that will, in the form of RFC 3339.
pub(super) fn moment() -> anyhow::Result<String> {
    let moment = now() + 1;
    until(LIMIT, "the next millisecond", || Ok(now() > moment))?;
    Ok(Timestamp::from_millisecond(moment)?.to_string())
}

pub(super) fn refuse_keys(text: &str) -> anyhow::Result<()> {
    let has_key = |line: &&str| line.contains(ACCESS_KEY) || line.contains(SECRET_KEY);
    match text.lines().find(has_key) {
        Some(line) => anyhow::bail!("a key of the bucket is shown: {line}"),
        None => Ok(()),
    }
}

/// The objects of a bucket's folder whose names end in `.log`. A store may keep each as a folder.
pub(super) fn log_objects(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "log") {
            found.push(path);
        } else if path.is_dir() {
            found.extend(log_objects(&path)?);
        }
    }
    found.sort();
    Ok(found)
}

pub(in crate::suite) fn check_logs(root: &Path) -> anyhow::Result<()> {
    for log in logs::below(root)? {
        let text = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
        refuse_keys(&text).with_context(|| log.display().to_string())?;
    }
    logs::refuse_panics(root)
}
