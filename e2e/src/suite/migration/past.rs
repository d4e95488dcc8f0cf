//! A master that has run for a long time: expired files, deleted and recreated topics, and tuned keys.
//!
//! **Invariant:** the result is read from the member that was a replica during the cut-over too.

use super::due;
use super::messages::Messages;
use super::remote::QUEUES;
use super::stage::{LIMIT, Plan, Stage};
use crate::java::Release;
use crate::poll::{until, until_done};
use crate::process::End;
use anyhow::Context as _;
use serde_json::Value;
use std::fs;
use std::time::{Duration, SystemTime};

const EXPIRED: &str = "expired";
const DELETED: &str = "deleted";
const RECREATED: &str = "recreated";
const SHRUNK: &str = "shrunk";

const TUNED: &[(&str, &str)] = &[
    (
        "deleteWhen",
        "00;01;02;03;04;05;06;07;08;09;10;11;12;13;14;15;16;17;18;19;20;21;22;23",
    ),
    ("cleanResourceInterval", "1000"),
    ("fileReservedTime", "48"),
    // Lets Java delete for age only, however full the host's volume is.
    ("cleanFileForciblyEnable", "false"),
    ("reviveQueueNum", "16"),
    ("sendMessageThreadPoolNums", "3"),
    ("filterSupportRetry", "true"),
];
/// Those of them and of the fixture's own keys that `check` must report.
const LEFT_BEHIND: &str =
    ": filterSupportRetry, osPageCacheBusyTimeOutMills, waitTimeMillsInSendQueue";

pub(super) const fn plan(release: Release) -> Plan {
    Plan {
        release,
        members: 2,
        keys: TUNED,
        ..Plan::LONE
    }
}

pub(super) fn cut_over(stage: &mut Stage) -> anyhow::Result<String> {
    age(stage)?;
    let report: Value = serde_json::from_str(&stage.migrate("check -o json")?)?;
    let load = stage.insisting_load()?;
    let figures = due::cut_over(stage)?;
    stage.stop(load)?;
    let first = stage.routed(0)?;
    expect_past(stage, &first)?;
    stage.ours.end(&first, End::Orderly)?;
    let second = stage.followers[0]
        .iter()
        .find(|it| **it != first)
        .context("no replica")?;
    until(LIMIT, "the next master", || {
        Ok(stage.routed(0).is_ok_and(|it| it == *second))
    })?;
    expect_past(stage, second).context("on the former replica")?;
    let new = Messages(&stage.remote, second);
    let sent = until_done(LIMIT, "a send", || new.send((EXPIRED, 0), "later", ""))?;
    anyhow::ensure!(
        sent.ext.get("queueOffset") == Some("1"),
        "an expired queue began again: {sent:?}"
    );
    let figures = format!("{figures}; {}", stage.judge()?);
    expect_findings(&report).with_context(|| figures.clone())?;
    Ok(figures)
}

fn age(stage: &Stage) -> anyhow::Result<()> {
    let (remote, master) = (&stage.remote, &stage.masters[0]);
    let old = Messages(remote, &master.address);
    let fill = |topic| {
        remote.create_topic(old.1, topic)?;
        for queue in 0..QUEUES {
            old.send((topic, queue), "earlier", "")?;
            until(LIMIT, "a dispatch", || {
                Ok(!old.read(topic, queue)?.is_empty())
            })?;
        }
        anyhow::Ok(())
    };
    fill(EXPIRED)?;
    remote.add_ballast(old.1, 2)?;
    [DELETED, RECREATED, SHRUNK]
        .into_iter()
        .try_for_each(fill)?;
    remote.delete_topic(old.1, DELETED)?;
    remote.delete_topic(old.1, RECREATED)?;
    remote.put_topic(old.1, RECREATED, 2, 6)?;
    remote.put_topic(old.1, SHRUNK, 2, 6)?;
    old.send((RECREATED, 0), "later", "")?;
    let first_file = fs::File::open(master.store().join(format!("commitlog/{:020}", 0)))?;
    first_file.set_modified(SystemTime::now() - Duration::from_hours(100))?;
    // Java begins to delete a minute after its start.
    until(LIMIT, "an expired file", || {
        Ok(remote.runtime_number(old.1, "commitLogMinOffset")? > 0)
    })
}

fn expect_past(stage: &Stage, master: &str) -> anyhow::Result<()> {
    for (topic, wanted) in [
        (DELETED, &[][..]),
        (RECREATED, &["later"]),
        (SHRUNK, &["earlier"; QUEUES as usize]),
    ] {
        until_done(LIMIT, "a topic", || {
            stage.remote.create_topic(master, topic)
        })?;
        let mut found = Vec::new();
        for queue in 0..QUEUES {
            found.extend(Messages(&stage.remote, master).read(topic, queue)?);
        }
        anyhow::ensure!(found == wanted, "{topic} holds {found:?}");
    }
    Ok(())
}

fn expect_findings(report: &Value) -> anyhow::Result<()> {
    let findings = report["findings"].as_array().context("no findings")?;
    let message = |id: &str| findings.iter().find(|it| it["id"] == id)?["message"].as_str();
    let (untested, settings) = (message("untested-release"), message("settings"));
    anyhow::ensure!(
        untested.is_none() && settings.is_some_and(|it| it.ends_with(LEFT_BEHIND)),
        "the check reports {untested:?} and {settings:?}"
    );
    Ok(())
}
