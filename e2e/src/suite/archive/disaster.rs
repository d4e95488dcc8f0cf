//! Official clients send every type of message through outages and a failover; then only the bucket is left.
//!
//! **Invariant:** the new cluster is made from the manifest that the archive holds. What the clients are owed is
//! judged at the source, and the restored cluster must equal the source.

use super::lab::Lab;
use super::site::expect_same;
use crate::bucket::Fault;
use crate::java::{JavaTools, path_text};
use crate::poll::patience;
use crate::process::{Process, output};
use crate::requests::now;
use crate::suite::fixtures::group::{Group, MEMBERS};
use crate::suite::fixtures::load::{Pace, Shared};
use crate::suite::fixtures::run::Run;
use crate::suite::unnoticed::{AFTERMATH, Applications, Endpoints};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

const JAVA: Duration = Duration::from_mins(2);

pub(super) fn every_type(
    lab: &Lab,
    start: fn(&Endpoints) -> anyhow::Result<Applications>,
) -> anyhow::Result<String> {
    let pending = Pending {
        tools: JavaTools::prepare()?,
        home: lab.folder("pending")?.keep(),
    };
    let manifest = lab.manifest(MEMBERS, "controller: {replicas: 1}");
    let group = lab.up("source", &manifest, &[])?;
    group.create_topic()?;
    group.await_whole()?;
    Applications::create_topics(|words| group.admin_verb(words).map(drop))?;
    let mut leaving = pending.leave(&group)?;
    let mut applications = start(&Endpoints {
        name_servers: group.cluster.name_servers(),
        proxy: group.cluster.gateway().to_owned(),
        network_of: None,
    })?;
    let shared = Arc::new(Shared::at(Pace::LIGHT));
    let mut run = Run::on(group, Arc::clone(&shared))?;
    through_faults(lab, &run, &mut applications)?;
    let verdict = run.verdict()?;
    let topics = applications.topics().to_vec();
    applications.discard_logs()?;
    let before = contents(&run.group, &topics)?;

    std::fs::write(pending.home.join("until"), "")?;
    leaving.wait_for_line(JAVA, "last line", |line| (line == "left").then_some(()))?;
    run.group.flush_archive()?;
    run.group.destroy()?;
    let lost_at = now();
    drop(leaving);

    lab.archive(&["verify"])?;
    let group = lab.up("restored", &lab.archive(&["manifest"])?, &[])?;
    let restored = group.judge(&shared)?;
    let after = contents(&group, &topics)?;
    for ((what, before), after) in before.iter().zip(after.values()) {
        expect_same(what, before, after)?;
    }
    // The replicas have copied the restored log, and the group can fail over.
    let mut run = Run::on(group, Arc::clone(&shared))?;
    run.kill_master()?;
    run.group.await_whole()?;
    run.stop_load()?;
    run.group.judge(&shared)?;
    let collected = pending.collect(&run.group, lost_at)?;
    run.group.flush_archive()?;
    Ok(format!("{verdict}; {restored} restored; {collected}"))
}

fn through_faults(lab: &Lab, run: &Run, applications: &mut Applications) -> anyhow::Result<()> {
    let proxy = lab.bucket.proxy()?;
    applications.through("the bucket fails in every way", Duration::ZERO, || {
        for fault in [
            Fault::Away,
            Fault::Hanging,
            Fault::Throttling,
            Fault::WriteDenied,
        ] {
            proxy.inflict(fault)?;
            run.await_ack(run.shared.now(), None)?;
            proxy.set(None);
            run.group.await_window()?;
        }
        Ok(None)
    })?;
    // The successor finds objects that no catalogue names, and a backlog.
    applications.through("the master is killed in an outage", AFTERMATH, || {
        proxy.inflict(Fault::ResponseLost)?;
        proxy.set(Some(Fault::Away));
        run.kill_master()?;
        run.group.await_whole()?;
        proxy.set(None);
        run.group.await_window()?;
        Ok(None)
    })?;
    let reports = applications.finish()?;
    reports[0].no_send_failed()?;
    reports[1].nothing_lost_or_reordered().map(drop)
}

/// The messages of these topics, and the offsets of the consumer groups of the same names.
fn contents(group: &Group, topics: &[&str]) -> anyhow::Result<BTreeMap<String, BTreeSet<String>>> {
    let mut contents = BTreeMap::new();
    for topic in topics {
        contents.insert(format!("messages of {topic}"), group.messages(topic)?);
        // A pop group's offsets still move after its last client has gone.
        if !topic.ends_with("-pop") && !topic.starts_with("grpc-") {
            contents.insert(format!("offsets of {topic}"), group.offsets(topic, topic)?);
        }
    }
    Ok(contents)
}

/// The Java client's delayed and timer messages, transactions and pops, of which some are pending at the disaster.
struct Pending {
    tools: JavaTools,
    home: PathBuf,
}

impl Pending {
    fn driver(&self, verb: &str, group: &Group) -> Command {
        let mut command = self.tools.driver(&self.home, verb, &[verb]);
        command.args(["--namesrv", &group.cluster.name_servers()]);
        command.args(["--patience", &patience().to_string()]);
        command.arg("--ledger").arg(self.home.join("ledger"));
        command
    }

    fn leave(&self, group: &Group) -> anyhow::Result<Process> {
        let mut command = self.driver("leave", group);
        command.args(["--until", path_text(&self.home.join("until"))?]);
        let log = self.home.join("leave.err");
        let mut process = Process::start("the Java client", command, &log)?.disposable();
        process.wait_for_line(JAVA, "first line", |line| (line == "started").then_some(()))?;
        Ok(process)
    }

    fn collect(&self, group: &Group, lost_at: i64) -> anyhow::Result<String> {
        let mut command = self.driver("collect", group);
        let said = output(command.args(["--lost", &lost_at.to_string()]))?;
        Ok(said.lines().last().unwrap_or_default().to_owned())
    }
}
