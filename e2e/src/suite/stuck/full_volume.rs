//! A volume fills: beside a stopped consumer group under a real Prometheus with the operator's alerts, and to its last byte.
//!
//! **Invariant:** the volume is in memory and in a mount namespace of its own, so no disk of the host fills.

use crate::cluster::{Cluster, manifest, program};
use crate::kubernetes::charts::alerts;
use crate::poll::until_every;
use crate::process::output;
use crate::prometheus;
use crate::suite::NotHere;
use crate::suite::fixtures::jobs::{Jobs, Library, UNSIGNED};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const LIMIT: Duration = Duration::from_mins(5);
const POLL: Duration = Duration::from_secs(2);
const VOLUME_BYTES: u64 = 256 << 20;
const BODY_BYTES: u64 = 100_000;
/// What the stopped group consumes before it stops.
const CONSUMED: usize = 5;
/// Outlasts the alerts' waits, so that the messages still wait when their file is deleted. It is delay level 8.
const DELAY: &str = "4m";

const BROKERS: &str = "brokers: {groups: 1, replicasPerGroup: 0, \
    config: {mappedFileSizeCommitLog: '1048576', maxHashSlotNum: '1000', maxIndexNum: '40000'}}";

struct SmallCluster(Cluster);

/// A command that runs its further arguments with a small volume at `folder`.
fn on_small_volume(folder: &Path) -> Command {
    let script = format!("mount -t tmpfs -o size={VOLUME_BYTES} tmpfs \"$0\" && exec \"$@\"");
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", &script]).arg(folder);
    command
}

impl SmallCluster {
    fn start() -> anyhow::Result<Self> {
        let data = tempfile::tempdir()?;
        let folder = data.path().join("cluster");
        std::fs::create_dir(&folder)?;
        let can_mount = output(on_small_volume(&folder).arg("true")).is_ok();
        ensure!(can_mount, NotHere("this test needs root to mount a volume"));
        let mut command = on_small_volume(&folder);
        command.arg(program()?);
        let cluster = Cluster::builder(manifest::cluster("shop", BROKERS))
            .command(command)
            .folder(data)
            .without_console()
            .start()?;
        Ok(Self(cluster))
    }

    fn admin(&self, line: &str) -> anyhow::Result<String> {
        let mut command = Command::new(program()?);
        command.args(["admin", "-n", &self.0.name_servers(), "--timeout", "30"]);
        output(command.args(line.split(' ')))
    }

    fn progress(&self, group: &str) -> anyhow::Result<Value> {
        let text = self.admin(&format!("group progress {group} -o json"))?;
        Ok(serde_json::from_str(&text)?)
    }

    /// The volume, as seen from outside the cluster's mount namespace.
    fn volume(&self) -> PathBuf {
        let folder = self.0.data_dir();
        format!("/proc/{}/root{}", self.0.up_pid(), folder.display()).into()
    }

    /// Takes every free byte, as another program on the volume might.
    fn take_all_room(&self) -> anyhow::Result<()> {
        let path = self.volume().join("ballast");
        let mut file = File::options().create(true).append(true).open(path)?;
        let written = io::copy(&mut io::repeat(0).take(VOLUME_BYTES), &mut file);
        let is_full = written.is_err_and(|it| it.kind() == io::ErrorKind::StorageFull);
        ensure!(is_full, "the volume did not fill");
        Ok(())
    }

    fn used_bytes(&self) -> anyhow::Result<u64> {
        let volume = rustix::fs::statvfs(self.volume())?;
        Ok((volume.f_blocks - volume.f_bfree) * volume.f_frsize)
    }

    /// Approaches the level in halves, because the broker takes space ahead of its messages.
    fn fill_to(&self, percent: u64) -> anyhow::Result<()> {
        let body = "x".repeat(BODY_BYTES as usize);
        let wanted = VOLUME_BYTES * percent / 100 + BODY_BYTES;
        while let Some(left @ 1..) = wanted.checked_sub(self.used_bytes()?) {
            let count = (left / 2).div_ceil(BODY_BYTES).max(1);
            self.admin(&format!("send orders {body} --count {count}"))?;
        }
        Ok(())
    }

    fn prometheus(&self) -> anyhow::Result<prometheus::Server> {
        let address = self.0.report().brokers[0].metrics.as_deref();
        let address = address.context("the broker serves no metrics")?;
        let labels =
            json!({"namespace": "mq", "rocketmq_rs_cluster": "shop", "pod": "shop-broker-0-0"});
        let target = json!({"targets": [address], "labels": labels});
        prometheus::Server::start(&[target], &alerts::rules()?)
    }
}

fn await_alert(prometheus: &prometheus::Server, labels: &str) -> anyhow::Result<()> {
    let query = format!("ALERTS{{alertstate=\"firing\",{labels}}}");
    until_every(POLL, LIMIT, &query, || {
        Ok(!prometheus.query(&query)?.is_empty())
    })
}

fn has_finding(progress: &Value, reason: &str) -> bool {
    let mut findings = progress["findings"].as_array().into_iter().flatten();
    findings.any(|it| it["reason"] == reason)
}

pub(super) fn play() -> anyhow::Result<String> {
    let cluster = SmallCluster::start()?;
    let prometheus = cluster.prometheus()?;
    for topic in ["orders", "reminders"] {
        cluster.admin(&format!("topic create {topic} -q 1"))?;
    }
    cluster.admin(&format!("send orders first --count {CONSUMED}"))?;
    cluster.admin(&format!(
        "consume orders -g stopped --from first -m {CONSUMED}"
    ))?;
    cluster.admin("send reminders now")?;
    cluster.admin("consume reminders -g running --from first -m 1")?;
    cluster.admin(&format!("send reminders timer --delay {DELAY}"))?;
    cluster.admin("send reminders delayed -p DELAY=8")?;

    cluster.fill_to(83)?;
    await_alert(&prometheus, "alertname=\"RocketMQDiskNearlyFull\"")?;
    let at_risk = "alertname=\"RocketMQMessagesAtRisk\",consumer_group=\"stopped\"";
    await_alert(&prometheus, at_risk)?;
    let warned = cluster.progress("stopped")?;
    ensure!(has_finding(&warned, "VolumeFilling"), "{warned}");
    ensure!(warned["losses"] == json!([]), "the alert is late: {warned}");

    cluster.fill_to(87)?;
    until_every(POLL, LIMIT, "the volume has room again", || {
        Ok(cluster.used_bytes()? * 100 / VOLUME_BYTES <= 85)
    })?;
    await_alert(&prometheus, "alertname=\"RocketMQMessagesLost\"")?;
    let status = cluster.admin("status")?;
    ensure!(status.contains("stopped has lost messages"), "{status}");
    let lost = expect_exact_range(&cluster)?;

    let mut reminders = String::new();
    until_every(POLL, LIMIT, "the waiting messages arrive", || {
        reminders += &cluster.admin("consume reminders -g running --no-follow --body-only")?;
        Ok(reminders.contains("timer") && reminders.contains("delayed"))
    })?;
    let running = cluster.progress("running")?;
    ensure!(running["losses"] == json!([]), "{running}");
    Ok(lost)
}

pub(super) fn play_without_room() -> anyhow::Result<String> {
    let cluster = SmallCluster::start()?;
    let home = tempfile::tempdir()?;
    let mut jobs = Jobs::start(&[Library::Java], home.path())?;
    for topic in ["orders", "obsolete"] {
        cluster.admin(&format!("topic create {topic} -q 1"))?;
        cluster.admin(&format!("send {topic} first --count {CONSUMED}"))?;
    }
    cluster.admin("group create billing")?;

    cluster.take_all_room()?;
    cluster.admin("topic delete obsolete --yes")?;
    cluster.take_all_room()?;
    let name_servers = cluster.0.name_servers();
    let order = format!("retry billing {name_servers} orders {UNSIGNED}");
    jobs.order(Library::Java, &order)?;
    // The listener accepts only a message that has come back from the broker as a retry.
    jobs.await_done("billing", CONSUMED)?;
    let retries = cluster.admin("consume %RETRY%billing --from first --no-follow --body-only")?;
    ensure!(retries.lines().count() == CONSUMED, "retries: {retries}");
    Ok(String::new())
}

/// The group gets every message that it had not consumed, except those of the one reported range.
fn expect_exact_range(cluster: &SmallCluster) -> anyhow::Result<String> {
    let stopped = cluster.progress("stopped")?;
    ensure!(
        has_finding(&stopped, "NoMembers") && has_finding(&stopped, "MessagesLost"),
        "{stopped}"
    );
    let losses = stopped["losses"].as_array().context("no losses")?;
    let [loss] = losses.as_slice() else {
        anyhow::bail!("expected one loss: {stopped}");
    };
    ensure!(
        loss["from"] == CONSUMED && loss["cause"] == "DeletedEarly",
        "{loss}"
    );
    let first = loss["to"].as_i64().context("no end of the range")?;
    let end = stopped["queues"][0]["end"].as_i64().context("no queue")?;
    ensure!(stopped["lag"] == end - first, "{stopped}");
    let mut offsets = Vec::new();
    let consumed = cluster.admin("consume orders -g stopped --no-follow -o json")?;
    for line in consumed.lines() {
        offsets.extend(serde_json::from_str::<Value>(line)?["offset"].as_i64());
    }
    ensure!(
        offsets.iter().copied().eq(first..end),
        "{loss}: {offsets:?}"
    );
    Ok(format!("offsets {CONSUMED} to {first} of {end} were lost"))
}
