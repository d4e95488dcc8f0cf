//! `admin dlq`: lists, resends and dismisses dead letters.
//!
//! **Invariant:** each outcome is printed as it happens, and the exit code is 0 only if every
//! selected message was resent.

mod dismiss;

use std::num::NonZeroU32;

use anyhow::{Context as _, ensure};
use rmq_admin::{
    AdminClient, CommandLine, DeadLetterQueue, Found, LetterChange, LetterCounts, LetterState,
    RedriveOptions, RedriveOutcome, RedriveTo, Redriver, Scope, Search,
};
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
use crate::say::say;

#[derive(Debug, clap::Subcommand)]
pub(super) enum DlqVerb {
    /// List the groups that have dead letters, or the dead letters of one group
    List(ListArgs),
    /// Resend dead letters and print an outcome for each; they stay listed, marked as resent
    Resend(ResendArgs),
    /// Mark dead letters as needing no resend; they stay listed, and no longer count as open
    Dismiss(dismiss::DismissArgs),
    /// Count dismissed dead letters as open again
    Reopen(dismiss::DismissArgs),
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
    #[arg(long, value_name = "ID", conflicts_with_all = ["all", "search", "topic", "min_attempts", "state"])]
    id: Vec<String>,
    /// Resend every dead letter that the other options select; dismissed ones only with --state dismissed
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

impl ResendArgs {
    /// How to select the failed letters again, and none that these options left out.
    fn what_is_left(&self, failed_ids: &[String]) -> String {
        if !self.all {
            let add = |options: CommandLine, id| options.option("--id", id);
            let options = failed_ids.iter().fold(CommandLine::of(""), add);
            return format!(
                "the same command with only `{}`",
                options.as_str().trim_start()
            );
        }
        let way = match self.selection.state {
            None if self.skip_resent => "the same command",
            None => "the same command with --skip-resent",
            Some(State::Open | State::Dismissed) if !self.selection.options.is_limited() => {
                "the same command"
            }
            // The same options would select letters that have just been resent, or later ones.
            Some(_) => "--id with the ID of each failed message",
        };
        way.to_owned()
    }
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

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum State {
    /// Neither resent nor dismissed
    Open,
    /// Resent at least once
    Resent,
    /// Marked as needing no resend
    Dismissed,
}

#[derive(Debug, clap::Args)]
struct Selection {
    /// Only dead letters in this state
    #[arg(long, value_enum, requires = "group")]
    state: Option<State>,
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
        if let Some(state) = self.state {
            let state = match state {
                State::Open => LetterState::Open,
                State::Resent => LetterState::Resent,
                State::Dismissed => LetterState::Dismissed,
            };
            let filter = admin.letter_filter(group, &search.topic, state).await;
            search.filter.letters = Some(filter.map_err(advise)?);
        }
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
        DlqVerb::Dismiss(args) => dismiss::run(admin, args, LetterChange::Dismiss, out).await,
        DlqVerb::Reopen(args) => dismiss::run(admin, args, LetterChange::Reopen, out).await,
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
    /// Unknown unless every broker has counted its own letters.
    open: Option<i64>,
    resent: Option<i64>,
    dismissed: Option<i64>,
    newest: Option<String>,
}

impl<'a> GroupView<'a> {
    fn of(queue: &'a DeadLetterQueue) -> Self {
        let counts = queue.counts.filter(|_| queue.gaps.is_empty());
        Self {
            group: &queue.group,
            messages: queue.messages,
            open: counts.map(|it| it.open),
            resent: counts.map(|it| it.resent),
            dismissed: counts.map(|it| it.dismissed),
            newest: queue.newest.map(time::show),
        }
    }
}

async fn list_groups(admin: &AdminClient, out: Output) -> anyhow::Result<()> {
    let queues = admin.dead_letter_queues().await.map_err(advise)?;
    let view = GroupsView {
        groups: queues.iter().map(GroupView::of).collect(),
    };
    let mut gaps = admin.unlisted_groups(None).await.map_err(advise)?;
    gaps.extend(queues.iter().flat_map(|queue| queue.gaps.clone()));
    out.answer_with_gaps(&view, &gaps, |view| {
        Table::of(&view.groups)
            .column("GROUP", |it| it.group)
            .column("MESSAGES", |it| it.messages)
            .column("OPEN", |it| cell(it.open))
            .column("RESENT", |it| cell(it.resent))
            .column("DISMISSED", |it| cell(it.dismissed))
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
    state: LetterState,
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
    let mut states = admin.letter_states(group);
    let visit = async |letter: &Found| {
        let Found { queue, message } = letter;
        let state = states.of(letter).await.map_err(advise)?;
        if out == Output::Json {
            let view = LetterView {
                origin_topic: message.origin_topic(),
                resent: state == LetterState::Resent,
                state,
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
            state.name().to_owned(),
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
                "STATE",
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
    previous_state: Option<LetterState>,
}

/// Rows are printed as they come, so the columns have fixed widths.
fn outcome_line(offset_id: &str, outcome: &str, detail: &str) -> String {
    visible(&format!("{offset_id:<32}  {outcome:<8}  {detail}"))
}

/// The newest dead letter with an ID. A message that died again after a resend has several.
async fn letter_by_id(admin: &AdminClient, group: &GroupName, id: &str) -> anyhow::Result<Found> {
    let topic = Search::dead_letters(group)?.topic;
    let mut all = search::by_id(admin, id, Some(&topic)).await?;
    all.pop().context("no dead letter has this ID")
}

/// Resends letters, prints their outcomes and counts them.
struct Resending {
    redriver: Redriver,
    out: Output,
    total: u64,
    failed: u64,
    unknown: u64,
    /// The letters that were resent now, by their state before.
    confirmed: LetterCounts,
}

impl Resending {
    async fn resend(&mut self, id: &str, letter: &Found) -> anyhow::Result<()> {
        let previous_state = self.redriver.state_before(letter).await;
        let outcome = self.redriver.resend(letter).await;
        self.report(id, &outcome, previous_state)
    }

    fn report(
        &mut self,
        offset_id: &str,
        outcome: &RedriveOutcome,
        previous_state: Option<LetterState>,
    ) -> anyhow::Result<()> {
        if self.total == 0 && self.out == Output::Table {
            write_line(&outcome_line("OFFSET-ID", "OUTCOME", "DETAIL"))?;
        }
        self.total += 1;
        self.failed += u64::from(matches!(outcome, RedriveOutcome::Failed(_)));
        self.unknown += u64::from(matches!(outcome, RedriveOutcome::Unknown(_)));
        if let Some(state) = previous_state.filter(|_| outcome.succeeded()) {
            self.confirmed.add_one(state);
        }
        let detail = &self.redriver.detail(outcome);
        let note = match previous_state {
            Some(LetterState::Resent) => "; it was resent before",
            Some(LetterState::Dismissed) => "; it was dismissed",
            Some(LetterState::Open) | None => "",
        };
        let view = OutcomeView {
            offset_id,
            outcome: outcome.name(),
            detail,
            previous_state,
        };
        let line = outcome_line(offset_id, view.outcome, &format!("{detail}{note}"));
        self.out.answer(&view, |_| line)
    }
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
    let mut resending = Resending {
        redriver: admin.redriver(&args.group, options),
        out,
        total: 0,
        failed: 0,
        unknown: 0,
        confirmed: LetterCounts::default(),
    };
    let mut failed_ids = Vec::new();
    for id in &args.id {
        let failed_before = resending.failed;
        match letter_by_id(admin, &args.group, id).await {
            Ok(letter) => resending.resend(id, &letter).await?,
            Err(error) => resending.report(id, &RedriveOutcome::Failed(error.to_string()), None)?,
        }
        if resending.failed > failed_before {
            failed_ids.push(id.clone());
        }
    }
    let searched = if args.all {
        resend_range(admin, args, &mut resending).await
    } else {
        Ok(())
    };
    let Resending {
        total,
        failed,
        unknown,
        confirmed,
        ..
    } = resending;
    if confirmed.resent > 0 {
        let verb = if args.dry_run { "would be" } else { "are" };
        let advice = if args.all {
            "; --skip-resent leaves those out"
        } else {
            ""
        };
        say!(
            "warning: {} of {total} messages were resent before, and {verb} delivered again{advice}",
            confirmed.resent
        );
    }
    searched?;
    ensure!(
        unknown == 0,
        "{unknown} of {total} messages may have been resent, and {failed} were not; repeating one with --id \
         may deliver it twice"
    );
    ensure!(
        failed == 0,
        "{failed} of {total} messages failed, and their details say why; after removing the cause, or with \
         another --destination, {} resends what is left",
        args.what_is_left(&failed_ids)
    );
    Ok(())
}

async fn resend_range(
    admin: &AdminClient,
    args: &ResendArgs,
    resending: &mut Resending,
) -> anyhow::Result<()> {
    let mut states = admin.letter_states(&args.group);
    let mut dismissed = 0_u64;
    let visit = async |letter: &Found| {
        if args.skip_resent && states.of(letter).await.map_err(advise)? == LetterState::Resent {
            return Ok(true);
        }
        if args.selection.state.is_none() && states.is_dismissed(letter).await.map_err(advise)? {
            dismissed += 1;
            return Ok(true);
        }
        let id = letter.message.offset_id();
        resending.resend(&id, letter).await.map(|()| true)
    };
    let search = args.selection.search(admin, &args.group).await?;
    let options = &args.selection.options;
    let searched = options.for_each(admin, search, u64::MAX, visit).await;
    if dismissed > 0 {
        say!("dismissed messages left out: {dismissed}; --state dismissed resends those");
    }
    searched
}

#[cfg(test)]
mod tests {
    use rmq_admin::Gap;

    use super::*;

    #[test]
    fn a_group_whose_broker_did_not_respond_is_not_said_to_have_no_open_letters() {
        let mut queue = DeadLetterQueue {
            group: "billing".to_owned(),
            messages: 0,
            counts: Some(LetterCounts::default()),
            newest: None,
            gaps: Vec::new(),
        };
        assert_eq!(GroupView::of(&queue).open, Some(0));
        queue.gaps.push(Gap {
            broker: "b".to_owned(),
            reason: "no response".into(),
        });
        assert_eq!(GroupView::of(&queue).open, None);
    }
}
