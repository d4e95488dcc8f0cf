//! `admin dlq`: lists and resends dead letters.
//!
//! **Invariant:** each outcome is printed as it happens, and the exit code is 0 only if every
//! selected message was resent.

use std::num::NonZeroU32;

use anyhow::{Context as _, ensure};
use rmq_admin::{AdminClient, Found, RedriveOptions, RedriveOutcome, RedriveTo, Scope, Search};
use rmq_types::GroupName;
use serde::Serialize;

use super::{
    advice::advise,
    output::{Output, Table, cell, json_line, table, visible, write_line},
    progress::is_known,
    search::{self, PRINTED_BY_DEFAULT, SearchArgs},
    time,
    view::MessageView,
};

#[derive(Debug, clap::Subcommand)]
pub(super) enum DlqVerb {
    /// List the groups that have dead letters, or the dead letters of one group
    List(ListArgs),
    /// Resend dead letters and print an outcome for each; they stay listed, marked as resent
    Resend(ResendArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct ListArgs {
    /// Name of the consumer group
    #[arg(value_name = "GROUP")]
    group: Option<GroupName>,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Debug, clap::Args)]
pub(super) struct ResendArgs {
    /// Name of the consumer group
    #[arg(value_name = "GROUP")]
    group: GroupName,
    /// Offset ID of a dead letter, as shown by `dlq list`, or its unique ID; may be repeated
    #[arg(long, value_name = "ID", conflicts_with_all = ["all", "search", "topic", "min_attempts"])]
    id: Vec<String>,
    /// Resend every dead letter that the other options select
    #[arg(long, required_unless_present = "id")]
    all: bool,
    /// Leave out the dead letters that were resent before
    #[arg(long, conflicts_with = "id")]
    skip_resent: bool,
    /// Where to resend the messages
    #[arg(long, value_enum, default_value_t = Destination::Group)]
    destination: Destination,
    /// Maximum number of messages per second
    #[arg(long, value_name = "N")]
    rate: Option<NonZeroU32>,
    /// Show where each message would go, without sending it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Destination {
    /// The group's retry topic, or the lite topic of a lite group; no other group receives them
    Group,
    /// The original topic; every subscribed group receives them again
    Topic,
    /// A running push consumer of the group, which reports its result
    Consumer,
}

#[derive(Debug, clap::Args)]
struct Selection {
    /// Only messages that were sent to this topic
    #[arg(short = 't', long, value_name = "TOPIC", requires = "group")]
    topic: Option<String>,
    /// Only messages that failed at least this many times
    #[arg(long, value_name = "N", requires = "group")]
    min_attempts: Option<u16>,
    #[command(flatten)]
    options: SearchArgs,
}

impl Selection {
    async fn search(&self, admin: &AdminClient, group: &GroupName) -> anyhow::Result<Search> {
        let mut search = Search::dead_letters(group)?;
        // Dead letters can outlive their group.
        ensure!(
            admin.route(&search.topic).await.is_ok()
                || is_known(admin, group, &Scope::AllClusters).await?,
            "group {group} does not exist; see `rocketmq admin dlq list`"
        );
        search.filter.origin_topic.clone_from(&self.topic);
        search.filter.min_attempts = self.min_attempts.unwrap_or(0).into();
        Ok(search)
    }
}

pub(super) async fn run(admin: &AdminClient, verb: &DlqVerb, out: Output) -> anyhow::Result<()> {
    match verb {
        DlqVerb::List(ListArgs {
            group: Some(group),
            selection,
        }) => out.end_list(list_letters(admin, group, selection, out).await),
        DlqVerb::List(args) => {
            ensure!(
                !args.selection.options.is_given(),
                "these options select messages; name a group"
            );
            list_groups(admin, out).await
        }
        DlqVerb::Resend(args) => out.end_list(resend(admin, args, out).await),
    }
}

#[derive(Debug, Serialize)]
struct GroupsView<'a> {
    groups: Vec<GroupView<'a>>,
}

#[derive(Debug, Serialize)]
struct GroupView<'a> {
    group: &'a str,
    messages: u64,
    newest: Option<String>,
}

async fn list_groups(admin: &AdminClient, out: Output) -> anyhow::Result<()> {
    let queues = admin.dead_letter_queues().await.map_err(advise)?;
    let groups = queues.iter().map(|queue| GroupView {
        group: &queue.group,
        messages: queue.messages,
        newest: queue.newest.map(time::show),
    });
    let view = GroupsView {
        groups: groups.collect(),
    };
    let mut gaps = admin.unlisted_groups(None).await.map_err(advise)?;
    gaps.extend(queues.iter().flat_map(|queue| queue.gaps.clone()));
    out.answer_with_gaps(&view, &gaps, |view| {
        Table::of(&view.groups)
            .column("GROUP", |it| it.group)
            .column("MESSAGES", |it| it.messages)
            .column("NEWEST", |it| cell(it.newest.as_ref()))
            .render()
    })?;
    search::require_no_gaps(&gaps)
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct LetterView<'a> {
    origin_topic: &'a str,
    resent: bool,
    #[serde(flatten)]
    message: MessageView,
}

async fn list_letters(
    admin: &AdminClient,
    group: &GroupName,
    selection: &Selection,
    out: Output,
) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    let mut marks = admin.resent_letters(group);
    let visit = async |letter: &Found| {
        let Found { queue, message } = letter;
        let resent = marks.contains(letter).await.map_err(advise)?;
        if out == Output::Json {
            let view = LetterView {
                origin_topic: message.origin_topic(),
                resent,
                message: MessageView::new(message, Some(queue)),
            };
            return write_line(&json_line(&view)?);
        }
        rows.push([
            message.offset_id(),
            time::show(message.stored_at),
            message.origin_topic().to_owned(),
            message.reconsume_times.to_string(),
            cell(message.tags()),
            cell(message.keys()),
            if resent { "yes" } else { "no" }.to_owned(),
        ]);
        Ok(true)
    };
    let searched = selection
        .options
        .for_each(
            admin,
            selection.search(admin, group).await?,
            PRINTED_BY_DEFAULT,
            visit,
        )
        .await;
    if !rows.is_empty() {
        write_line(&table(
            [
                "OFFSET-ID",
                "STORED",
                "TOPIC",
                "ATTEMPTS",
                "TAG",
                "KEYS",
                "RESENT",
            ],
            rows,
        ))?;
    }
    searched
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct OutcomeView<'a> {
    offset_id: &'a str,
    outcome: &'a str,
    detail: &'a str,
}

/// Rows are printed as they come, so the columns have fixed widths.
fn outcome_line(offset_id: &str, outcome: &str, detail: &str) -> String {
    visible(&format!("{offset_id:<32}  {outcome:<8}  {detail}"))
}

async fn resend(admin: &AdminClient, args: &ResendArgs, out: Output) -> anyhow::Result<()> {
    let to = match args.destination {
        Destination::Group => RedriveTo::Group,
        Destination::Topic => RedriveTo::Topic,
        Destination::Consumer => RedriveTo::Consumer,
    };
    let options = RedriveOptions {
        to,
        per_second: args.rate,
        dry_run: args.dry_run,
    };
    let mut redriver = admin.redriver(&args.group, options);
    let (mut total, mut unconfirmed) = (0_u64, 0_u64);
    let mut report = |offset_id: &str, outcome: &RedriveOutcome, detail: &str| {
        if total == 0 && out == Output::Table {
            write_line(&outcome_line("OFFSET-ID", "OUTCOME", "DETAIL"))?;
        }
        total += 1;
        unconfirmed += u64::from(!outcome.succeeded());
        let view = OutcomeView {
            offset_id,
            outcome: outcome.name(),
            detail,
        };
        out.answer(&view, |_| outcome_line(offset_id, view.outcome, detail))
    };
    let topic = Search::dead_letters(&args.group)?.topic;
    for id in &args.id {
        // A message that died again after a resend has several dead letters.
        let newest = search::by_id(admin, id, Some(&topic))
            .await
            .map(|mut all| all.pop());
        let outcome = match newest.and_then(|it| it.context("no dead letter has this ID")) {
            Ok(letter) => redriver.resend(&letter).await,
            Err(error) => RedriveOutcome::Failed(error.to_string()),
        };
        report(id, &outcome, &redriver.detail(&outcome))?;
    }
    if args.all {
        let mut marks = admin.resent_letters(&args.group);
        let visit = async |letter: &Found| {
            if args.skip_resent && marks.contains(letter).await.map_err(advise)? {
                return Ok(true);
            }
            let outcome = redriver.resend(letter).await;
            let detail = redriver.detail(&outcome);
            report(&letter.message.offset_id(), &outcome, &detail).map(|()| true)
        };
        let search = args.selection.search(admin, &args.group).await?;
        args.selection
            .options
            .for_each(admin, search, u64::MAX, visit)
            .await?;
    }
    ensure!(
        unconfirmed == 0,
        "{unconfirmed} of {total} messages failed or have an unknown outcome; retry them with --id"
    );
    Ok(())
}
