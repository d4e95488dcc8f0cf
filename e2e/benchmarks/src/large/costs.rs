//! What tools, a restart and offsets cost a large group.
//!
//! **Invariant:** the consumers are connected and do not pull meanwhile, because their cost would hide the one that is
//! measured. The runner is not optimised, so its own CPU time never counts.

use crate::host::let_pass;
use crate::host::usage::{Reading, Usage};
use crate::results::Figure::{AnonymousMib, CpuMillis, Kib, Millis};
use crate::results::Figures;
use anyhow::Context as _;
use rmq_admin::{AdminClient, AdminOptions, MetadataHashes};
use rmq_e2e::cluster::program;
use rmq_e2e::suite::fixtures::trio::CLUSTER;
use rmq_e2e::suite::large::Large;
use std::collections::HashMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);
/// A figure is the mean of so many calls.
const CALLS: u32 = 3;

/// Calls `sample` again and again until `work` is done.
fn sampling<T: Send>(
    work: impl FnOnce() -> anyhow::Result<T> + Send,
    mut sample: impl FnMut(),
) -> anyhow::Result<T> {
    std::thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            let_pass(SAMPLE_INTERVAL);
            sample();
        }
        worker.join().ok().context("the measured work panicked")?
    })
}

fn pid(large: &Large, address: &str) -> anyhow::Result<u32> {
    Ok(large.trio.group.cluster.process(address)?.pid())
}

/// Adds to the figures of a call the CPU time of the brokers and the NameServer, and the peak of the master's memory.
fn with_servers(
    large: &Large,
    call: impl Fn() -> anyhow::Result<Figures> + Sync,
) -> anyhow::Result<Figures> {
    let master = pid(large, &large.trio.master()?)?;
    let mut readings = Vec::new();
    for server in large.members().into_iter().chain([large.name_server()]) {
        let pid = pid(large, &server)?;
        readings.push((pid, Reading::of("server", pid)?));
    }
    let began = Instant::now();
    let mut peak = Usage::of(master)?.anonymous_mib;
    let calls: Vec<Figures> = sampling(
        || (0..CALLS).map(|_| call()).collect(),
        || peak = peak.max(Usage::of(master).map_or(0.0, |it| it.anonymous_mib)),
    )?;
    let mut parts: Vec<_> = calls.into_iter().flatten().collect();
    parts.push((Millis, began.elapsed().as_secs_f64() * 1e3));
    for (pid, before) in readings {
        let threads = Reading::of("server", pid)?.since(&before);
        parts.extend(threads.iter().map(|it| (CpuMillis, it.seconds * 1e3)));
    }
    let mut figures = Figures::from([(AnonymousMib, peak)]);
    for (figure, value) in parts {
        *figures.entry(figure).or_default() += value / f64::from(CALLS);
    }
    Ok(figures)
}

/// The tool's own CPU time and memory count too.
pub(super) fn status(large: &Large) -> anyhow::Result<Figures> {
    with_servers(large, || {
        let mut tool = Command::new(program()?)
            .args(["admin", "status", "-n", &large.name_server()])
            .stdout(Stdio::null())
            .spawn()?;
        let mut peak: f64 = 0.0;
        while let Ok(usage) = Usage::of(tool.id()) {
            peak = peak.max(usage.anonymous_mib);
            let_pass(SAMPLE_INTERVAL);
        }
        // A process that has ended keeps its times until it is reaped.
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", tool.id()));
        let status = tool.wait()?;
        anyhow::ensure!(status.success(), "admin status ended with {status}");
        let seconds = Usage::parse_cpu_seconds(&stat?).context("no CPU time")?;
        Ok([(CpuMillis, seconds * 1e3), (AnonymousMib, peak)].into())
    })
}

pub(super) fn scrape(large: &Large) -> anyhow::Result<Figures> {
    large.await_whole_metrics()?;
    with_servers(
        large,
        || Ok([(Kib, large.scrape()? as f64 / 1024.0)].into()),
    )
}

/// What a replica's new process has used when it is in sync again.
pub(super) fn restart(large: &mut Large) -> anyhow::Result<Figures> {
    let replica = large.replica()?;
    // The large group takes longer to make, so fewer of its queue files would otherwise still be cached.
    for _ in 0..2 {
        large.restart(&replica, "")?;
    }
    let usage = Usage::of(pid(large, &replica)?)?;
    Ok([
        (CpuMillis, usage.cpu_seconds * 1e3),
        (AnonymousMib, usage.anonymous_mib),
    ]
    .into())
}

/// The calls that the operator's observation makes of the brokers, when it has seen their tables before.
pub(super) fn reconcile(large: &Large) -> anyhow::Result<Figures> {
    let group = &large.trio.group;
    let fetched = Arc::new(AtomicUsize::new(0));
    let mut relays = JoinSet::new();
    let mut addresses = Vec::new();
    for member in large.members() {
        let listener = group.runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        addresses.push(listener.local_addr()?.to_string());
        relays.spawn_on(
            relay(listener, member, Arc::clone(&fetched)),
            group.runtime.handle(),
        );
    }
    let admin = group
        .runtime
        .block_on(async { AdminClient::new(&[large.name_server()], AdminOptions::default()) });
    let master = large.trio.master()?;
    let master = large.members().iter().position(|it| *it == master);
    let master = &addresses[master.context("the master is no member")?];
    let hashes = |known| {
        group
            .runtime
            .block_on(admin.metadata_hashes(master, CLUSTER, group.name.as_str(), known))
    };
    let known = hashes(MetadataHashes::default())?;
    let observe = || {
        fetched.store(0, Relaxed);
        for address in &addresses {
            group.runtime.block_on(admin.broker_config(address))?;
            group.runtime.block_on(admin.runtime(address))?;
        }
        hashes(known.clone())?;
        Ok([(Kib, fetched.load(Relaxed) as f64 / 1024.0)].into())
    };
    with_servers(large, observe)
}

/// Passes one connection on, and counts the bytes of its responses.
async fn relay(
    listener: TcpListener,
    member: String,
    fetched: Arc<AtomicUsize>,
) -> std::io::Result<()> {
    let (client, _) = listener.accept().await?;
    client.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_member, mut to_member) = TcpStream::connect(member).await?.into_split();
    let responses = async {
        let mut buffer = vec![0; 64 << 10];
        while let count @ 1.. = from_member.read(&mut buffer).await? {
            fetched.fetch_add(count, Relaxed);
            to_client.write_all(&buffer[..count]).await?;
        }
        Ok(())
    };
    tokio::try_join!(tokio::io::copy(&mut from_client, &mut to_member), responses).map(drop)
}

/// What the master adds to its offset files and its log while one subscription moves ten times a second, and a new
/// group commits every second.
pub(super) fn offsets(large: &Large) -> anyhow::Result<Figures> {
    const STEPS: u32 = 200;
    const STEP: Duration = Duration::from_millis(100);
    let folder = large
        .trio
        .group
        .cluster
        .data_of(&large.trio.master()?)
        .join("config");
    // Both write their offsets every 5 s, and the filling must not count.
    let_pass(Duration::from_secs(6));
    let mut files = OffsetFiles::default();
    files.read(&folder);
    let before = files.written + large.log_end()? as u64;
    let commit = || {
        let began = Instant::now();
        for step in 0..STEPS {
            large.move_offset(step, step % 10 == 0)?;
            let_pass((STEP * (step + 1)).saturating_sub(began.elapsed()));
        }
        Ok(())
    };
    sampling(commit, || files.read(&folder))?;
    let written = files.written + large.log_end()? as u64 - before;
    Ok([(Kib, written as f64 / 1024.0)].into())
}

/// Adds up the growth of the files that have "consumerOffset" in their names. A file that is renamed counts once.
#[derive(Default)]
struct OffsetFiles {
    /// By inode and time of creation, because inodes are used again.
    lengths: HashMap<(u64, Option<SystemTime>), u64>,
    written: u64,
}

impl OffsetFiles {
    fn read(&mut self, folder: &Path) {
        let entries = folder.read_dir().into_iter().flatten().flatten();
        let entries =
            entries.filter(|it| it.file_name().to_string_lossy().contains("consumerOffset"));
        for file in entries.filter_map(|it| it.metadata().ok()) {
            let before = self
                .lengths
                .insert((file.ino(), file.created().ok()), file.len());
            // A file that is shorter has been written again from its start.
            self.written += file.len() - before.filter(|it| *it <= file.len()).unwrap_or(0);
        }
    }
}
