//! `admin holdings`, and the same list before a deletion or a change that hides messages.
//!
//! **Invariant:** a broker that cannot list its messages counts as holding some.
//!
//! A script inherits the terminal that it is started from, so a terminal is no reason to add a prompt to a command.

use std::collections::BTreeSet;
use std::io::{IsTerminal as _, stderr, stdin};

use anyhow::{Context as _, bail, ensure};
use rmq_admin::{AdminClient, Answers, OnBroker, Part, Remains, Scope};
use rmq_protocol::body::Holdings;
use rmq_types::{GroupName, TopicName};
use serde::Serialize;

use super::{
    advice::advise,
    output::{Output, cell, table},
    scope::ScopeArgs,
};
use crate::say::say;

#[derive(Debug, clap::Args)]
pub(super) struct HoldingsArgs {
    /// Name of the topic [default: everything on the brokers]
    #[arg(value_name = "TOPIC", value_parser = TopicName::parse_for_reader)]
    topic: Option<TopicName>,
    /// Show only this queue of the topic
    #[arg(
        long,
        value_name = "ID",
        requires = "topic",
        conflicts_with = "from_queue"
    )]
    queue: Option<u32>,
    /// Show only the queues from this one on, which a topic with that many queues would lack
    #[arg(long, value_name = "ID", requires = "topic")]
    from_queue: Option<u32>,
    /// Show only what is held for this consumer group
    #[arg(
        short = 'g',
        long = "consumer-group",
        visible_alias = "group",
        value_name = "GROUP",
        conflicts_with = "topic"
    )]
    group: Option<GroupName>,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Clone, Copy, Debug, clap::Args)]
pub(super) struct DeletionArgs {
    /// Show the messages that would be given up, and delete nothing
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Ask before giving up messages
    #[arg(short = 'i', long, conflicts_with = "yes")]
    interactive: bool,
    /// Delete without checking which messages are given up
    #[arg(long)]
    pub(super) yes: bool,
}

#[derive(Debug, Serialize)]
struct View {
    /// Whether it is certain that nobody needs any of it.
    clear: bool,
    summary: String,
    brokers: Vec<OnBroker<Holdings>>,
}

impl View {
    fn of(answers: &Answers<Holdings>) -> Self {
        let remains = Remains::of_all(answers);
        Self {
            clear: remains.is_clear(),
            summary: remains.to_string(),
            brokers: OnBroker::all(answers, |it| Some(it.clone())),
        }
    }

    fn text(&self) -> String {
        let rows = self.brokers.iter().flat_map(|OnBroker { broker, report }| {
            report.items.iter().map(move |item| {
                [
                    broker.clone(),
                    format!("{:?}", item.kind),
                    item.topic.clone(),
                    cell(item.group.as_ref()),
                    item.messages
                        .map_or_else(|| "unknown".to_owned(), |it| it.to_string()),
                ]
            })
        });
        let rows = table(["BROKER", "KIND", "TOPIC", "GROUP", "MESSAGES"], rows);
        format!("{rows}\nstill needed: {}", self.summary)
    }
}

pub(super) async fn run(
    admin: &AdminClient,
    args: &HoldingsArgs,
    out: Output,
) -> anyhow::Result<()> {
    let part = match (&args.topic, args.queue, args.from_queue) {
        (Some(topic), Some(id), _) => Part::Queue(topic, id),
        (Some(topic), None, Some(id)) => Part::QueuesFrom(topic, id),
        (Some(topic), None, None) => Part::Topic(topic),
        (None, ..) => args.group.as_ref().map_or(Part::Broker, Part::Group),
    };
    let all = args.topic.clone().map_or(Scope::AllClusters, Scope::Having);
    let answers = admin.holdings(part, &args.scope.scope_or(all)).await;
    show(&answers.map_err(advise)?, out)
}

fn show(answers: &Answers<Holdings>, out: Output) -> anyhow::Result<()> {
    out.report(&View::of(answers), answers, View::text)
}

fn warn_of(cut_off: &BTreeSet<String>) {
    for group in cut_off {
        say!("warning: this cuts off the lite consumers of group {group}");
    }
}

/// Fails unless the person agrees.
fn confirm(remains: &Remains) -> anyhow::Result<()> {
    let loss = (!remains.is_clear()).then(|| format!("this gives up {remains}. "));
    let question = format!("{}Type yes to continue:", loss.unwrap_or_default());
    ensure!(crate::say::user_agrees(&question)?, "nothing was changed");
    Ok(())
}

/// Fails with the list if a change hides what is needed.
pub(super) fn guard(
    answers: &Answers<Holdings>,
    cut_off: &BTreeSet<String>,
    dry_run: bool,
    out: Output,
) -> anyhow::Result<()> {
    warn_of(cut_off);
    let remains = Remains::of_all(answers);
    if dry_run || remains.is_clear() {
        return Ok(());
    }
    show(answers, out).context("nothing was changed")?;
    bail!(
        "nothing was changed: consumers would no longer reach {remains}. Stop the sends first (for fewer \
         queues, lower only --write-queues) and let consumers finish, or pass --yes to give the messages up"
    )
}

impl DeletionArgs {
    /// For `lite delete`, which asks at a terminal by default.
    pub(super) fn asking_at_terminal(mut self) -> Self {
        self.interactive |= stdin().is_terminal() && stderr().is_terminal();
        self
    }

    /// Whether to go on after this list. Unless it is interactive, the command itself is the confirmation.
    pub(super) fn proceeds(
        self,
        answers: &Answers<Holdings>,
        cut_off: &BTreeSet<String>,
        out: Output,
    ) -> anyhow::Result<bool> {
        warn_of(cut_off);
        if self.dry_run {
            return show(answers, out).map(|()| false);
        }
        let remains = Remains::of_all(answers);
        let is_harmless = remains.is_clear() && cut_off.is_empty();
        if self.interactive && !is_harmless {
            confirm(&remains)?;
        } else if remains.messages() > 0 {
            out.remark(&format!("giving up {remains}"));
        }
        Ok(true)
    }
}
