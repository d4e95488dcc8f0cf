//! Forwarding and quotas, which lite topics share with all other topics.
//!
//! **Invariant:** each test has parents of its own, beside that of the load.

use super::calls::{Entry, LIMIT, Lite, entries_of};
use super::stage::Stage;
use crate::poll::until;
use crate::requests::{self, now};
use crate::suite::fixtures::jobs::{Library, UNSIGNED};
use anyhow::{Context as _, ensure};
use rmq_protocol::body::{LiteSubscription, LiteSubscriptionCtl};
use rmq_protocol::header::{AckMessage, PopLiteMessage};
use rmq_protocol::remoting::{Command, request_code};
use std::time::Duration;

const CLIENT: &str = "client-of-a-former-master";
const INVISIBLE_MILLIS: i64 = 60_000;
/// Messages a second that each quota allows.
const RATE: u64 = 10;
const COUNT: u64 = 45;
/// What a second saves up passes at once, and as much on credit.
const SLOWED: Duration = Duration::from_millis((COUNT - 2 * RATE) * 1000 / RATE);

pub(super) fn forwarded(stage: &mut Stage<'_>) -> anyhow::Result<String> {
    const FORWARDED: &str = "rocketmq_forward_requests_total";
    let (group, lite) = (
        stage.rig.group(),
        Lite {
            parent: "forwarded",
            name: "one",
        },
    );
    group.create_parent(lite.parent, &[])?;
    let former = group.master()?;
    stage.rig.run.switch_over()?;
    stage.rig.settle()?;
    let before = group.metric(&former.name, FORWARDED)?;

    group.ask(&former.addr, subscription(lite))?;
    group.send_lite(&former.addr, lite, 7)?;
    let popped = group.ask(&former.addr, pop(lite))?;
    let entries = entries_of(&popped.body)?;
    ensure!(
        entries
            == [Entry {
                offset: 0,
                number: Some(7)
            }],
        "the pop gave {entries:?}"
    );
    group.ask(
        &former.addr,
        acknowledgement(lite, &popped, group.name.as_str())?,
    )?;
    let master = group.master_address()?;
    until(LIMIT, "the offset at the master", || {
        Ok(group.lite_offset(&master, lite)? == 1)
    })?;
    let forwarded = group.metric(&former.name, FORWARDED)? - before;
    ensure!(forwarded >= 4, "{forwarded} requests were forwarded");
    Ok(format!("{forwarded} forwarded"))
}

fn subscription(lite: Lite<'_>) -> Command {
    let subscription_set = vec![LiteSubscription {
        client_id: CLIENT.to_owned(),
        group: lite.parent.to_owned(),
        topic: lite.parent.to_owned(),
        lite_topic_set: [lite.name.to_owned()].into(),
        ..LiteSubscription::default()
    }];
    Command::request(request_code::LITE_SUBSCRIPTION_CTL)
        .with_body(LiteSubscriptionCtl { subscription_set }.to_json())
}

fn pop(lite: Lite<'_>) -> Command {
    Command::request(request_code::POP_LITE_MESSAGE).with_header(&PopLiteMessage {
        client_id: CLIENT.into(),
        consumer_group: lite.parent.into(),
        topic: lite.parent.into(),
        max_msg_num: 32,
        invisible_time: INVISIBLE_MILLIS,
        poll_time: 10_000,
        born_time: now(),
        attempt_id: None,
        can_resubscribe: false,
    })
}

/// For the first message of the lite topic.
fn acknowledgement(lite: Lite<'_>, popped: &Command, broker: &str) -> anyhow::Result<Command> {
    let field = |name: &'static str| popped.ext.get(name).context(name);
    let (time, revive) = (field("popTime")?, field("reviveQid")?);
    Ok(requests::ack(&AckMessage {
        consumer_group: lite.parent.into(),
        topic: lite.parent.into(),
        queue_id: 0,
        extra_info: format!("0 {time} {INVISIBLE_MILLIS} {revive} 0 {broker} 0 0").into(),
        offset: 0,
        lite_topic: Some(lite.name.into()),
    }))
}

/// Both clients are official ones, behind the proxy.
pub(super) fn quotas(stage: &mut Stage<'_>) -> anyhow::Result<String> {
    const NAMES: [&str; 3] = ["one", "two", "three"];
    let group = stage.rig.group();
    for parent in ["send", "read"] {
        group.create_parent(parent, &[])?;
        let limit = format!("--{parent}-messages-per-second={RATE}");
        group.admin_verb(&["quota", "set", "--topic", parent, &limit])?;
    }
    let (proxy, master) = (group.cluster.gateway(), group.master_address()?);
    let order = format!(
        "send send {proxy} send {UNSIGNED} {COUNT} {} lite=one",
        10 * RATE
    );
    stage.reader.jobs.order(Library::Grpc, &order)?;
    stage.reader.subscribe(group, "read", &NAMES.join(" "))?;
    for (number, name) in (0..COUNT).zip(NAMES.iter().cycle()) {
        group.send_lite(
            &master,
            Lite {
                parent: "read",
                name,
            },
            number,
        )?;
    }
    let mut rates = Vec::new();
    for job in ["send", "read"] {
        let span = stage.reader.jobs.await_done(job, COUNT as usize)?.span();
        ensure!(span >= SLOWED, "the job {job} took only {span:?}");
        rates.push(COUNT as f64 / span.as_secs_f64());
    }
    let stored = group
        .read_lite(
            &master,
            Lite {
                parent: "send",
                name: "one",
            },
        )?
        .len();
    ensure!(
        stored >= COUNT as usize,
        "the lite topic has {stored} messages"
    );
    Ok(format!("{rates:.1?} a second under a quota of {RATE}"))
}
