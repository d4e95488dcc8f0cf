//! A whole migration under the official client of the old release, by the commands of the guide.
//!
//! **Invariant:** the pauses that applications see are held against those that `migrate check` announced.

use super::old::CLUSTER;
use super::remote::{BALLAST, Remote, ballast};
use super::stage::{ADMINISTRATOR, GROUPS, LIMIT, ORDERED, PLAIN, Stage};
use crate::access::{APPLICATION, ROOT};
use crate::cluster::Cluster;
use crate::poll::{patience, until_done};
use crate::process::{End, Process};
use crate::suite::fixtures::wire::TOPIC;
use crate::suite::unnoticed::{AFTERMATH, EventReport};
use anyhow::Context as _;
use rmq_net::ClientSecurity;
use rmq_protocol::body::{MigrationPhase, TopicConfigWrapper};
use rmq_protocol::message::Record;
use rmq_protocol::remoting::{Command, request_code as code};
use serde_json::{Value, json};
use std::time::Duration;

/// One route refresh and five seconds.
pub(crate) const PAUSE_MAX: u64 = 35;
/// What a topic's consumers handle between two commits, which are five seconds apart, and one second more.
pub(crate) const UNCOMMITTED: usize = 120;

/// How long sends pause in a cut-over.
#[derive(Clone, Copy, Debug, Default)]
struct Pauses {
    unordered: Duration,
    ordered: Duration,
}

pub(super) fn migrate(stage: &mut Stage) -> anyhow::Result<String> {
    // Several files, of which a Java slave would get only the last.
    stage.remote.add_ballast(&stage.masters[0].address, 3)?;
    // That load does not sign.
    let load = (!stage.plan.acl)
        .then(|| stage.insisting_load())
        .transpose()?;
    let mut applications = stage.applications(stage.plan.topics())?;
    let mut pauses = Pauses::default();
    applications.through("check, manifests and following", Duration::ZERO, || {
        pauses = check(stage)?;
        manifests(stage)?;
        stage.follow().map(|()| None)
    })?;
    for group in 0..stage.plan.groups {
        applications.through("cut-over", Duration::ZERO, || {
            stage.migrate_group(group, &format!("cutover --ordered-topics {ORDERED}"))?;
            stage.expect_our_route(group).map(|()| None)
        })?;
    }
    let consumers = stage.migrate_group(0, "status --consumers")?;
    anyhow::ensure!(
        consumers.contains(PLAIN),
        "a consumer that uses the old NameServer is not listed:\n{consumers}"
    );
    applications.through("old brokers restarted and stopped", AFTERMATH, || {
        retire(stage).map(|()| None)
    })?;
    let reports = applications.finish()?;
    let mut figures = judge(&reports, pauses).with_context(|| applications.logs())?;
    if let Some(load) = load {
        stage.stop(load)?;
        figures.push(stage.judge()?);
        find_by_old_ids(stage)?;
    }
    applications.discard_logs()?;
    Ok(figures.join("\n"))
}

/// Runs the printed manifests, unchanged, with `rocketmq up`. They undo no later change of the old cluster.
pub(super) fn under_up(stage: &mut Stage) -> anyhow::Result<String> {
    let load = stage.insisting_load()?;
    let (old, changed) = (&stage.masters[0].address, ["grown", "closed", "deleted"]);
    for topic in changed {
        stage.remote.put_topic(old, topic, 2, 6)?;
    }
    let manifests = stage.migrate("manifests --name moved")?;
    stage.remote.put_topic(old, "grown", 8, 6)?;
    stage.remote.put_topic(old, "closed", 2, 4)?;
    stage.remote.delete_topic(old, "deleted")?;
    let mut up = follow_under_up(stage, &manifests)?;
    stage.begin_cut_over(5)?;
    up.wait_for_line(LIMIT, "report", |line| line.starts_with('{').then_some(()))?;
    stage.expect_our_route(0)?;
    let response = stage.remote.call(
        &stage.routed(0)?,
        Command::request(code::GET_ALL_TOPIC_CONFIG),
    )?;
    let topics = TopicConfigWrapper::from_json(&response.body)?.topic_config_table;
    let shapes = changed.map(|name| topics.get(name).map(|it| (it.read_queue_nums, it.perm)));
    anyhow::ensure!(
        shapes == [Some((8, 6)), Some((2, 4)), None],
        "the manifests made {shapes:?} of {changed:?}"
    );
    let log = std::fs::read_to_string(up.log())?;
    let is_reported = |name: &&str| log.contains(&format!("cannot apply topic {name}"));
    anyhow::ensure!(
        changed.iter().all(is_reported),
        "a difference is not reported:\n{log}"
    );
    stage.stop(load)?;
    stage.judge()
}

/// The same with the users of ACL 2.0, who keep their passwords and are never denied.
pub(super) fn with_users(stage: &mut Stage) -> anyhow::Result<String> {
    let granted = format!("Topic:{BALLAST}");
    APPLICATION.create(&stage.masters[0].address, &granted, "Pub")?;
    // A broker of version 5 may report its start before its first registration has succeeded.
    until_done(LIMIT, "the old master's route", || stage.routed(0))?;
    let report = stage.migrate("check -o json")?;
    anyhow::ensure!(
        report.contains("acl-2"),
        "the check misses ACL 2.0: {report}"
    );
    let manifests =
        stage.migrate("manifests --name moved --show-passwords --credentials-secret old")?;
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "old"},
        "stringData": {"accessKey": ROOT.user, "secretKey": ROOT.password},
    });
    let _up = follow_under_up(stage, &format!("{manifests}\n---\n{secret}\n"))?;
    let application = Remote::new(APPLICATION.security())?;
    let leader = stage.await_phase(0, MigrationPhase::Following)?;
    // The role is checked after the user.
    let early = application
        .call(&leader, ballast())
        .err()
        .context("a follower took a send")?;
    anyhow::ensure!(format!("{early:#}").contains("cutover"), "{early:#}");
    stage.begin_cut_over(5)?;
    let master = stage.await_phase(0, MigrationPhase::Merging)?;
    application.call(&master, ballast())?;
    let stranger = Remote::new(ClientSecurity::default())?.call(&master, ballast());
    anyhow::ensure!(stranger.is_err(), "a send without a signature was taken");
    Ok("the old password is accepted before and after the promotion".to_owned())
}

/// Returns once the first group follows.
fn follow_under_up(stage: &mut Stage, manifests: &str) -> anyhow::Result<Process> {
    let file = stage.root.join("up.yaml");
    let builder = Cluster::builder(manifests).without_console();
    let up = builder.spawn(&stage.root.join("up"), &file)?;
    // It reports the cluster only after the cut-over, and prints the command for that before.
    let hint = until_done(LIMIT, "the command for the cut-over", || {
        let log = std::fs::read_to_string(up.log())?;
        let line = log.lines().find(|line| line.contains("migrate cutover"));
        line.map(str::to_owned).with_context(|| up.log_tail())
    })?;
    let brokers = hint.split(' ').filter(|it| it.starts_with("127.0.0.1:"));
    stage.followers = vec![brokers.map(str::to_owned).collect()];
    Ok(up)
}

fn judge(reports: &[EventReport], pauses: Pauses) -> anyhow::Result<Vec<String>> {
    let [before, cut_overs @ .., after] = reports else {
        anyhow::bail!("events are missing");
    };
    let pause = |topic: &str| match topic {
        ORDERED => pauses.ordered,
        _ => pauses.unordered,
    };
    let mut figures = vec![before.no_send_failed()?];
    for report in cut_overs {
        figures.push(report.within(UNCOMMITTED, pause)?);
    }
    figures.push(after.within(UNCOMMITTED, |_| Duration::ZERO)?);
    Ok(figures)
}

fn check(stage: &Stage) -> anyhow::Result<Pauses> {
    let report: Value = serde_json::from_str(&stage.migrate("check -o json")?)?;
    let (plan, group) = (stage.plan, &report["groups"][0]);
    let topology = if plan.slave { "MasterSlave" } else { "Single" };
    let has = |list: &str, holds: &dyn Fn(&Value) -> bool| {
        report[list]
            .as_array()
            .is_some_and(|all| all.iter().any(holds))
    };
    anyhow::ensure!(
        group["name"] == GROUPS[0]
            && group["version"] == plan.release.version()
            && group["topology"] == topology
            && group["route"] == "Follow"
            && has("clients", &|client| client["group"] == PLAIN)
            && has("orderedTopics", &|topic| topic == ORDERED),
        "the check misreads the cluster: {report}"
    );
    let seconds = |name: &str| group[name].as_u64().with_context(|| format!("no {name}"));
    let (unordered, ordered) = (seconds("pauseSeconds")?, seconds("orderedPauseSeconds")?);
    // The history's topic is on the first group only, and those of the applications are on all.
    let is_named = |topic: &str| {
        has("findings", &|finding| {
            let message = finding["message"].as_str().unwrap_or_default();
            finding["id"] == "pause" && message.contains(topic)
        })
    };
    anyhow::ensure!(
        [unordered, ordered]
            .iter()
            .all(|it| (1..=PAUSE_MAX).contains(it))
            && (plan.groups == 1 || is_named(TOPIC) && !is_named(PLAIN)),
        "the check announces the wrong pauses: {report}"
    );
    let unordered = if plan.groups == 1 { unordered } else { 0 };
    Ok(Pauses {
        unordered: Duration::from_secs(unordered) * patience(),
        ordered: Duration::from_secs(ordered) * patience(),
    })
}

fn manifests(stage: &Stage) -> anyhow::Result<()> {
    let file_bytes = stage.plan.file_bytes.to_string();
    let mut wanted = vec![
        "kind: RocketMQCluster",
        "kind: Topic",
        "kind: ConsumerGroup",
    ];
    wanted.extend([CLUSTER, GROUPS[0], "migrateFrom", &file_bytes]);
    wanted.extend(stage.plan.topics());
    let text = if stage.plan.acl {
        let accounts = stage.masters[0].home.join("conf/plain_acl.yml");
        wanted.extend(["kind: User", APPLICATION.user]);
        stage.migrate(&format!("manifests --plain-acl {}", accounts.display()))?
    } else {
        stage.migrate("manifests")?
    };
    wanted.retain(|part| !text.contains(part));
    anyhow::ensure!(wanted.is_empty(), "the manifests lack {wanted:?}:\n{text}");
    let has_password = [ADMINISTRATOR, APPLICATION].map(|it| text.contains(it.password));
    anyhow::ensure!(
        !has_password.contains(&true),
        "the manifests show a password"
    );
    Ok(())
}

/// A 4.x broker that stops cleanly removes whoever has its id from the routes, and one that starts takes that id.
fn retire(stage: &mut Stage) -> anyhow::Result<()> {
    let groups = stage.plan.groups;
    let expect_routes = |stage: &Stage| (0..groups).try_for_each(|it| stage.expect_our_route(it));
    if let Some(slave) = &mut stage.slave {
        slave.end(End::Orderly)?;
        slave.start()?;
        expect_routes(stage).context("after a restart of the old slave")?;
    }
    stage.masters[0].end(End::Orderly)?;
    expect_routes(stage).context("after a stop of the old master")?;
    stage.masters[0].start()?;
    expect_routes(stage).context("after a start of the old master")?;
    for server in stage.masters.iter_mut().chain(&mut stage.slave) {
        server.end(End::Orderly)?;
    }
    let listed = stage
        .remote
        .members(&stage.name_server.address, GROUPS[0])?;
    let ours = &stage.followers[0];
    anyhow::ensure!(
        listed.len() == ours.len() && listed.values().all(|it| ours.contains(it)),
        "the old NameServer lists {listed:?} instead of {ours:?}"
    );
    expect_routes(stage)
}

/// The first and the last message that the old master acknowledged are at the log offsets in their ids.
fn find_by_old_ids(stage: &Stage) -> anyhow::Result<()> {
    let (acks, master) = (stage.history.history().acks.clone(), stage.routed(0)?);
    let mut old = acks
        .iter()
        .filter(|it| it.broker == stage.masters[0].address);
    for ack in [old.next(), old.next_back()] {
        let ack = ack.context("the old master acknowledged nothing")?;
        let request = Command::request(code::VIEW_MESSAGE_BY_ID)
            .with_ext("topic", TOPIC)
            .with_ext("offset", ack.physical.to_string());
        let response = stage.remote.call(&master, request)?;
        let (record, _) = Record::decode(&response.body)?;
        let place = (record.queue_id, record.queue_offset);
        anyhow::ensure!(
            place == (ack.queue.into(), ack.offset),
            "{ack:?} is at {place:?}"
        );
    }
    Ok(())
}
