//! The suite `arm64`: every role runs from the binary of the arm64 image, under QEMU.
//!
//! **Invariant:** the emulator is registered in a user namespace of the cluster's own, never on the host.

use super::fixtures::jobs::{Jobs, Library, UNSIGNED};
use super::{Case, Chosen, Outcome};
use crate::cluster::{Cluster, manifest, project_root};
use crate::poll::until_done;
use crate::process::{End, output};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const ARCHIVE: &str = "target/image/arm64.tar";
const MESSAGES: usize = 200;
const LIMIT: Duration = Duration::from_mins(2);

/// Runs its arguments. The kernel must know the emulator, because `up` starts its own binary again for each role.
/// Bytes 16 to 19 of an ELF file say that it is an executable for arm64.
const EMULATE: &str = r#"
mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
printf '%s%s:' ':arm64:M:16:\x02\x00\xb7\x00::' "$(command -v qemu-aarch64)" >/proc/sys/fs/binfmt_misc/register
exec "$@"
"#;

type Play = fn(&mut Emulated) -> anyhow::Result<()>;

pub(super) const TESTS: &[(&str, Play)] = &[
    ("Java's remoting client sends and receives", |it| {
        it.send(Library::Java, "remoting")?;
        it.receive(Library::Java, "remoting")
    }),
    ("Java's gRPC client sends and receives", |it| {
        it.send(Library::Grpc, "grpc")?;
        it.receive(Library::Grpc, "grpc")
    }),
    ("messages outlast the kill of a broker", |it| {
        it.send(Library::Java, "kill")?;
        it.cluster.restart_broker(End::Kill)?;
        it.receive(Library::Java, "kill")
    }),
];

pub(super) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let mut emulated = Emulated::start()?;
    let cases = chosen.in_turn(TESTS, |(_, play)| {
        play(&mut emulated).map(|()| format!("{MESSAGES} messages"))
    });
    if cases.iter().any(|case| case.outcome == Outcome::Failed) {
        emulated.cluster.keep_data();
        eprintln!("logs and data: {}", emulated.cluster.root().display());
    }
    Ok(cases)
}

/// A replicated cluster with a proxy, and its clients.
pub(super) struct Emulated {
    jobs: Jobs,
    cluster: Cluster,
    binary: PathBuf,
}

impl Emulated {
    fn start() -> anyhow::Result<Self> {
        let data = tempfile::Builder::new().prefix("rmq-arm64-").tempdir()?;
        let binary = unpack(data.path()).with_context(|| {
            format!("cannot unpack {ARCHIVE}, which `cargo xtask test arm64::` builds")
        })?;
        let manifest = manifest::cluster(
            "arm64",
            "controller: {replicas: 1}, proxy: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 2}",
        );
        let mut up = Command::new("unshare");
        up.args(["--map-root-user", "--mount", "sh", "-ec", EMULATE, "sh"]);
        up.arg(&binary);
        let cluster = Cluster::builder(manifest)
            .command(up)
            .folder(data)
            .start()?;
        let jobs = Jobs::start(
            &[Library::Java, Library::Grpc],
            &cluster.root().join("clients"),
        )?;
        Ok(Self {
            jobs,
            cluster,
            binary,
        })
    }

    fn address_for(&self, library: Library) -> String {
        match library {
            Library::Grpc => self.cluster.gateway().to_owned(),
            Library::Java | Library::Go => self.cluster.name_servers(),
        }
    }

    /// QEMU refuses a binary for any other processor.
    fn admin(&self, line: &str) -> anyhow::Result<String> {
        let mut command = Command::new("qemu-aarch64");
        command.arg(&self.binary);
        command.args(["admin", "-n", &self.cluster.name_servers()]);
        output(command.args(line.split(' ')))
    }

    /// Fills a new topic, which a group of the same name will read from its start.
    fn send(&mut self, library: Library, topic: &str) -> anyhow::Result<()> {
        self.admin(&format!("topic create {topic}"))?;
        self.admin(&format!("group create {topic}"))?;
        until_done(LIMIT, "the route", || {
            self.admin(&format!("topic route {topic}"))
        })?;
        let job = format!("to-{topic}");
        let address = self.address_for(library);
        let order = format!("send {job} {address} {topic} {UNSIGNED} {MESSAGES} 50");
        self.jobs.order(library, &order)?;
        self.jobs.await_done(&job, MESSAGES).map(drop)
    }

    fn receive(&mut self, library: Library, topic: &str) -> anyhow::Result<()> {
        let address = self.address_for(library);
        let order = format!("push {topic} {address} {topic} {UNSIGNED}");
        self.jobs.order(library, &order)?;
        let received = self.jobs.await_done(topic, MESSAGES)?.done.len();
        ensure!(received == MESSAGES, "{received} messages have arrived");
        Ok(())
    }
}

/// Extracts the image's only layer, and returns the path of its binary.
fn unpack(folder: &Path) -> anyhow::Result<PathBuf> {
    let extract = |archive: &Path| {
        output(
            Command::new("tar")
                .arg("-xf")
                .arg(archive)
                .current_dir(folder),
        )
    };
    extract(&project_root().join(ARCHIVE))?;
    let images: Value = serde_json::from_slice(&std::fs::read(folder.join("manifest.json"))?)?;
    let layer = images[0]["Layers"][0].as_str().context("no layer")?;
    extract(&folder.join(layer))?;
    Ok(folder.join("usr/bin/rocketmq"))
}
