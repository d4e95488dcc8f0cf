//! The suite `quotas`: official clients with default settings under every kind of quota, on every path.
//!
//! **Invariant:** all tests share one cluster, and a rate never makes a send or a read fail.

mod teams;

use crate::poll::until_done;
use crate::suite::fixtures::jobs::Library;
use crate::suite::{Case, Chosen, Outcome, table};
use rmq_protocol::body::QuotaKind::{self, ConsumerGroup, DefaultUser, Topic, User};
use rmq_protocol::body::QuotaLimit::{
    self, ReadBytesPerSecond, ReadMessagesPerSecond, SendBytesPerSecond, SendMessagesPerSecond,
};
use rustix::process::Signal;
use teams::Path::{self, Go, Grpc, Java, JavaPop, JavaThroughProxy};
use teams::{COUNT, Flow, LIMIT, LONG_COUNT, Teams, login};

type Play = fn(&mut Teams) -> anyhow::Result<String>;

/// Forwarding comes before the consumers, whose requests would be counted too. The default for users comes last, because
/// it applies to every team.
const TESTS: &[(&str, Play)] = &[
    (
        "a producer at ten times the quota of its user or topic is slowed, and no send fails",
        |teams| {
            let limits = [SendMessagesPerSecond, SendBytesPerSecond];
            let paths = [Java, JavaThroughProxy, Go, Grpc];
            every_pair(teams, &paths, &[User, Topic], limits)
        },
    ),
    (
        "sends that a former master forwards keep to the quota",
        forwarded,
    ),
    (
        "a consumer keeps to the quota of its user, topic or group",
        |teams| {
            let limits = [ReadMessagesPerSecond, ReadBytesPerSecond];
            let paths = [Java, JavaPop, JavaThroughProxy, Go, Grpc];
            every_pair(teams, &paths, &[User, Topic, ConsumerGroup], limits)
        },
    ),
    ("reads from replicas keep to the quota", replica_reads),
    ("quotas hold after the master is killed", failover),
    (
        "a connection, a topic or a group beyond the quota is refused with the quota's name",
        counts,
    ),
    ("mqadmin sets and removes cold-read thresholds", cold_reads),
    (
        "the default applies to each user without a quota",
        default_for_users,
    ),
];

pub(super) fn tests() -> Vec<String> {
    table::names(TESTS)
}

pub(super) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let mut teams = Teams::start()?;
    let cases = chosen.in_turn(TESTS, |(_, play)| play(&mut teams));
    if cases.iter().any(|case| case.outcome == Outcome::Failed) {
        eprintln!("logs and data: {}", teams.group.cluster.root().display());
    } else {
        teams.group.cluster.discard_data();
    }
    teams.group.kill_proxy()?;
    Ok(cases)
}

/// Every kind on every path, side by side. The two limits take turns, so that each meets every kind and every path.
fn every_pair(
    teams: &mut Teams,
    paths: &[Path],
    kinds: &[QuotaKind],
    limits: [QuotaLimit; 2],
) -> anyhow::Result<String> {
    let mut flows = Vec::new();
    for (row, path) in paths.iter().enumerate() {
        for (column, kind) in kinds.iter().enumerate() {
            flows.push(teams.flow((*path, *kind, limits[(row + column) % 2]), COUNT)?);
        }
    }
    teams.begin(&flows)?;
    teams.expect_slowed(&flows)
}

fn flows(
    teams: &mut Teams,
    all: &[(Path, QuotaKind, QuotaLimit)],
    count: usize,
) -> anyhow::Result<Vec<Flow>> {
    all.iter().map(|one| teams.flow(*one, count)).collect()
}

fn replica_reads(teams: &mut Teams) -> anyhow::Result<String> {
    let all = [
        (Java, ConsumerGroup, ReadMessagesPerSecond),
        (Java, User, ReadBytesPerSecond),
        (Go, Topic, ReadMessagesPerSecond),
    ];
    // Before the topics are filled, because the members take half a second to begin sharing what they have read.
    teams.set_key("slaveReadEnable", true)?;
    let flows = flows(teams, &all, LONG_COUNT)?;
    teams.await_replicated(&flows)?;
    teams.set_key("slaveReadPreferred", true)?;
    let master = teams.group.master()?.name;
    let served = |teams: &Teams| -> anyhow::Result<i64> {
        let replicas = teams.group.members().filter(|it| it.name != master);
        let served = replicas.map(|it| teams.group.metric(&it.name, "rocketmq_messages_out_total"));
        served.sum()
    };
    let before = served(teams)?;
    teams.begin(&flows)?;
    let slowed = teams.expect_slowed(&flows);
    teams.set_key("slaveReadPreferred", false)?;
    let (rates, served) = (slowed?, served(teams)? - before);
    anyhow::ensure!(served >= COUNT as i64, "replicas served {served} messages");
    Ok(format!("{rates}; replicas served {served}"))
}

/// A client keeps its route for half a minute, and so goes on sending to the former master.
fn forwarded(teams: &mut Teams) -> anyhow::Result<String> {
    const FORWARDED: &str = "rocketmq_forward_requests_total";
    let all = [
        (Java, User, SendMessagesPerSecond),
        (Go, Topic, SendBytesPerSecond),
    ];
    let flows = flows(teams, &all, LONG_COUNT)?;
    teams.group.await_whole()?;
    let old = teams.group.master()?.name;
    let before = teams.group.metric(&old, FORWARDED)?;
    teams.begin(&flows)?;
    for flow in &flows {
        teams.jobs.await_done(&flow.team, 1)?;
    }
    teams.admin(&format!("switchover --group {}", teams.group.name))?;
    let rates = teams.expect_slowed(&flows)?;
    let forwarded = teams.group.metric(&old, FORWARDED)? - before;
    anyhow::ensure!(forwarded >= COUNT as i64, "{forwarded} were forwarded");
    Ok(format!("{rates}; {forwarded} forwarded"))
}

fn failover(teams: &mut Teams) -> anyhow::Result<String> {
    let all = [
        (Java, Topic, SendMessagesPerSecond),
        (Grpc, User, SendMessagesPerSecond),
        (Go, ConsumerGroup, ReadMessagesPerSecond),
    ];
    let flows = flows(teams, &all, COUNT)?;
    let (group, before) = (&teams.group, teams.admin("quota list")?);
    anyhow::ensure!(before.contains("777"), "the manifest's quota is missing");
    group.await_whole()?;
    let old = group.master()?;
    group.cluster.while_up_sleeps(|| {
        group.signal(&old.name, Signal::KILL)?;
        group.await_decided("another master in the routes", |it| {
            it.master_broker_id != Some(old.id) && group.is_routed(it)
        })
    })?;
    until_done(LIMIT, "the same quotas", || {
        let after = teams.admin("quota list")?;
        anyhow::ensure!(after == before, "{after} in place of {before}");
        Ok(())
    })?;
    teams.begin(&flows)?;
    let rates = teams.expect_slowed(&flows);
    teams.group.await_whole().and(rates)
}

fn counts(teams: &mut Teams) -> anyhow::Result<String> {
    let team = teams.take()?;
    let limits = "--connections 1 --topics 1 --consumer-groups 1";
    teams.admin(&format!("quota set --user {team} {limits}"))?;
    let (name_servers, login) = (teams.group.cluster.name_servers(), login(&team));
    let master = teams.group.master_address()?;
    let jobs = &mut teams.jobs;
    let send = |name: &str| format!("send {name} {name_servers} {team} {login} 1 100");
    jobs.order(Library::Java, &send("first"))?;
    jobs.await_done("first", 1)?;
    jobs.order(Library::Java, &send("second"))?;
    expect_refusal(jobs.await_done("second", 1), "connections")?;
    for (create, limit) in [
        ("updateTopic -t", "topics"),
        ("updateSubGroup -g", "consumerGroups"),
    ] {
        let line = |name: &str| format!("{create} {team}-{name} -b {master}");
        jobs.mqadmin(&name_servers, &login, &line("first"))?;
        expect_refusal(jobs.mqadmin(&name_servers, &login, &line("second")), limit)?;
    }
    teams.admin(&format!("quota delete --user {team}"))?;
    teams.jobs.order(Library::Java, &send("third"))?;
    teams.jobs.await_done("third", 1).map(|_| String::new())
}

fn expect_refusal<T>(result: anyhow::Result<T>, limit: &str) -> anyhow::Result<()> {
    let said = result.map_or_else(|error| format!("{error:#}"), |_| "no refusal".to_owned());
    let is_named = said.contains("CODE: 215") && said.contains(limit);
    anyhow::ensure!(is_named, "beyond the limit {limit}: {said}");
    Ok(())
}

fn cold_reads(teams: &mut Teams) -> anyhow::Result<String> {
    let (team, master) = (teams.take()?, teams.group.master_address()?);
    let mut ask = |line: &str| teams.mqadmin(&format!("{line} -b {master}"));
    ask(&format!(
        "updateColdDataFlowCtrGroupConfig -g {team} -v 54321"
    ))?;
    let info = ask("getColdDataFlowCtrInfo")?;
    anyhow::ensure!(info.contains(&team) && info.contains("54321"), "{info}");
    ask(&format!("removeColdDataFlowCtrGroupConfig -g {team}"))?;
    let info = ask("getColdDataFlowCtrInfo")?;
    anyhow::ensure!(!info.contains("54321"), "the threshold stays: {info}");
    for mode in [1, 0] {
        let said = ask(&format!("setCommitLogReadAheadMode -m {mode}"))?;
        anyhow::ensure!(said.contains("success"), "{said}");
    }
    Ok(String::new())
}

fn default_for_users(teams: &mut Teams) -> anyhow::Result<String> {
    // The consumer first: the default would also slow the sends that fill its topic.
    let all = [
        (Go, DefaultUser, ReadMessagesPerSecond),
        (Java, DefaultUser, SendMessagesPerSecond),
        (Grpc, DefaultUser, SendMessagesPerSecond),
    ];
    let flows = flows(teams, &all, COUNT)?;
    teams.begin(&flows)?;
    teams.expect_slowed(&flows)
}
