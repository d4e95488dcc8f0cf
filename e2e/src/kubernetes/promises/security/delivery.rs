//! The promise of delivery on the production example, while it loses a master.
//!
//! **Invariant:** the clients are official ones. What became of a message is known only from their listeners and from
//! `rocketmq admin`, as a user would know it.

use super::super::under_load::tools;
use super::running::endpoints;
use super::{Account, apply, object, until_applied};
use crate::kubernetes::Found;
use crate::kubernetes::rocketmq::RocketMq;
use crate::poll::until_done;
use crate::process::in_network_of;
use crate::suite::fixtures::delivery::{Entry, Outcome, Progress, Tally, judge};
use crate::suite::fixtures::jobs::{Jobs, Library};
use anyhow::Context as _;
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashSet};
use std::process::Command;
use std::time::Duration;

const TOPIC: &str = "orders";
const USER: &str = "applications";
const PRODUCER: &str = "producer";
const SENDS: usize = 1200;
const SENDS_PER_SECOND: usize = 20;
/// The beginnings of the bodies, in turn.
const LABELS: &str = "labels=fine,fine,fine,once,always";
const LISTENER: &str = "declines=once fails=always";
const RETRIES: u32 = 2;
/// A refresh of the routes, the invisible time of a lost pop, and the delays of all retries.
const SETTLING: Duration = Duration::from_mins(5);

/// An application, and the consumer group that it has to itself.
struct Consumer {
    group: &'static str,
    mode: &'static str,
    library: Library,
    kind: &'static str,
}

const CONSUMERS: [Consumer; 3] = [
    Consumer {
        group: "pulls",
        mode: "Pull",
        library: Library::Java,
        kind: "push",
    },
    Consumer {
        group: "pops",
        mode: "Pop",
        library: Library::Java,
        kind: "pop",
    },
    Consumer {
        group: "grpc",
        mode: "Pull",
        library: Library::Grpc,
        kind: "push",
    },
];

/// Runs `lose_master` while messages are sent and retries wait. Every group must then account for every message.
pub(super) fn accounted_through(
    cluster: &RocketMq<'_>,
    lose_master: impl FnOnce() -> anyhow::Result<()>,
) -> Found {
    tools(cluster.kube)?;
    declare(cluster)?;
    let mut folder = tempfile::tempdir()?;
    folder.disable_cleanup(true);
    let mut jobs = start(cluster, folder.path())?;
    let logs = format!("the clients' logs are in {}", folder.path().display());
    for Consumer { group, .. } in CONSUMERS {
        let failed = jobs.await_job(group, "failed messages", |it| Ok(it.declined.len() >= 20));
        failed.context(logs.clone())?;
    }
    lose_master()?;
    let sent = jobs.await_job(PRODUCER, "every send", |it| {
        Ok(it.done.len() + it.errors.len() >= SENDS)
    })?;
    let acknowledged = sent.done.clone();
    let mut report = format!("{} of {SENDS} sends acknowledged", acknowledged.len());
    let administrator = Account::of(cluster, "admin")?;
    for Consumer { group, .. } in CONSUMERS {
        let tally = until_done(SETTLING, &format!("the end of {group}"), || {
            account(&administrator, &mut jobs, group, &acknowledged)
        });
        report = format!("{report}\n{group}: {}", tally.context(logs.clone())?);
    }
    drop(jobs);
    folder.disable_cleanup(false);
    Ok(report)
}

fn declare(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let groups = CONSUMERS.map(|it| it.group);
    let permissions = json!({"permissions": [
        {"topics": [TOPIC], "actions": ["Pub", "Sub"]},
        {"groups": groups, "actions": ["Sub"]},
    ]});
    let mut objects = vec![object(cluster, "User", USER, permissions)];
    for Consumer { group, mode, .. } in CONSUMERS {
        let spec = json!({"mode": mode, "retryMaxTimes": RETRIES});
        objects.push(object(cluster, "ConsumerGroup", group, spec));
    }
    apply(cluster, &objects)?;
    until_applied(cluster, "rmquser", USER)?;
    groups
        .iter()
        .try_for_each(|group| until_applied(cluster, "rmqcg", group))
}

/// Starts the consumers, and then the producer.
fn start(cluster: &RocketMq<'_>, folder: &std::path::Path) -> anyhow::Result<Jobs> {
    let endpoints = endpoints(cluster)?;
    let node = endpoints.network_of.context("no node's network")?;
    let on_node = |command: Command| {
        let mut entered = in_network_of(node, &command);
        entered.env("JDK_JAVA_OPTIONS", "-Dtls.enable=true");
        entered
    };
    let mut jobs = Jobs::start_with(&[Library::Java, Library::Grpc], folder, on_node)?;
    let login = format!("{USER} {}", Account::of(cluster, USER)?.password);
    for consumer in CONSUMERS {
        let Consumer { group, kind, .. } = consumer;
        let address = match consumer.library {
            Library::Grpc => &endpoints.proxy,
            Library::Java | Library::Go => &endpoints.name_servers,
        };
        let order = format!("{kind} {group} {address} {TOPIC} {login} {LISTENER}");
        let order = match (consumer.library, consumer.mode) {
            // This client ignores its group's limit. If a late retry meets the lost master, the client sends it again
            // with a delay that grows to two hours.
            (Library::Java, "Pull") => format!("{order} attempts={}", RETRIES + 1),
            _ => order,
        };
        jobs.order(consumer.library, &order)?;
        jobs.await_begun(group)?;
    }
    let address = &endpoints.name_servers;
    let order =
        format!("send {PRODUCER} {address} {TOPIC} {login} {SENDS} {SENDS_PER_SECOND} {LABELS}");
    jobs.order(Library::Java, &order)?;
    Ok(jobs)
}

/// Fails unless the promise holds for the group, and nothing waits.
fn account(
    administrator: &Account<'_>,
    jobs: &mut Jobs,
    group: &str,
    acknowledged: &[String],
) -> anyhow::Result<Tally> {
    let admin = |line: &str| {
        let words: Vec<_> = line.split(' ').chain(["-o", "json"]).collect();
        let said = administrator.admin(&words)?;
        anyhow::ensure!(said.ok, "{line}: {}", said.err);
        Ok(said.out)
    };
    let dead_letters = labels_of(&admin(&format!("dlq list {group} --max {}", 2 * SENDS))?)?;
    let progress = Progress::of(&admin, group)?;
    let listener = jobs.progress(group)?;
    let finished: HashSet<_> = listener.done.iter().collect();
    let failed: HashSet<_> = listener.declined.iter().collect();
    let mut entries = Vec::new();
    for label in acknowledged {
        let outcome = if finished.contains(label) {
            Outcome::Finished
        } else if dead_letters.contains(label) {
            Outcome::DeadLetter
        } else {
            Outcome::Unfinished
        };
        entries.push(Entry {
            number: label.trim_start_matches(char::is_alphabetic).parse()?,
            outcome,
            has_failed: failed.contains(label),
            ..Entry::default()
        });
    }
    let tally = judge(&entries, &BTreeSet::new(), &progress.losses)?;
    anyhow::ensure!(progress.lag == Some(0), "messages still wait: {progress:?}");
    Ok(tally)
}

/// The labels of the messages that `dlq list` has printed.
fn labels_of(lines: &str) -> anyhow::Result<HashSet<String>> {
    let label = |line: &str| {
        let message: Value = serde_json::from_str(line)?;
        let body = message["body"].as_str().unwrap_or_default();
        let (label, _) = body
            .split_once('.')
            .with_context(|| format!("no label in {line}"))?;
        Ok(label.to_owned())
    };
    lines.lines().map(label).collect()
}
