//! `admin topic top` and `admin group top`: topics and consumer groups in the order of a figure.
//!
//! **Invariant:** each broker is asked for one listing. An unknown figure is empty and ranks last.

use std::cmp::Ordering;

use clap::ValueEnum;
use rmq_admin::{
    AdminClient, Answers, GroupTotal, Scope, Summary, SummaryParts, TopicTotal, Unchecked, text,
};
use rmq_protocol::body::Activity;
use rmq_types::system;
use serde::Serialize;

use super::{
    advice::advise,
    outcome::require_all,
    output::{Output, Table, cell},
    rates::RatesView,
    scope::ScopeArgs,
    trouble::{self, StateView},
    watch::WatchArgs,
};

#[derive(Debug, clap::Args)]
pub(super) struct TopicsArgs {
    /// The figure to rank by
    #[arg(long, value_enum, default_value_t)]
    by: TopicFigure,
    #[command(flatten)]
    top: TopArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct GroupsArgs {
    /// The figure to rank by
    #[arg(long, value_enum, default_value_t)]
    by: GroupFigure,
    #[command(flatten)]
    top: TopArgs,
}

#[derive(Debug, clap::Args)]
struct TopArgs {
    /// Show this many rows
    #[arg(short = 'm', long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    max: u32,
    /// Include those of the system
    #[arg(short = 'a', long)]
    all: bool,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum TopicFigure {
    #[default]
    Rate,
    Size,
    Messages,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum GroupFigure {
    #[default]
    State,
    Lag,
    Rate,
}

#[derive(Debug, Serialize)]
struct TopicsView {
    topics: Vec<TopicRow>,
    /// Also counts those that `--max` leaves out.
    total: usize,
}

#[derive(Debug, Serialize)]
struct TopicRow {
    topic: String,
    #[serde(rename = "type")]
    kind: String,
    queues: i32,
    messages: Option<i64>,
    bytes: Option<i64>,
    rate: Option<f64>,
}

#[derive(Debug, Serialize)]
struct GroupsView {
    groups: Vec<GroupRow>,
    /// Also counts those that `--max` leaves out.
    total: usize,
    unchecked: Vec<Unchecked>,
    #[serde(skip)]
    notes: Vec<String>,
}

/// A consumer group in a list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct GroupRow {
    group: String,
    #[serde(flatten)]
    state: Option<StateView>,
    members: Option<usize>,
    lag: Option<i64>,
    delivered: f64,
    rates: Option<RatesView>,
}

/// Fails if no broker responds, since an empty ranking would read as an empty cluster.
async fn read(
    admin: &AdminClient,
    parts: SummaryParts<'_>,
    scope: &ScopeArgs,
) -> anyhow::Result<Answers<Activity>> {
    let answers = admin
        .summaries(parts, &scope.scope_or(Scope::AllClusters))
        .await;
    let answers = answers.map_err(advise)?;
    if answers.successes().next().is_none() {
        require_all(&answers)?;
    }
    Ok(answers)
}

pub(super) async fn topics(
    admin: &AdminClient,
    TopicsArgs { by, top: args }: &TopicsArgs,
    out: Output,
) -> anyhow::Result<()> {
    let read = async || read(admin, SummaryParts::Topics, &args.scope).await;
    let show = |answers: &Answers<Activity>| {
        let all = Summary::of(answers).topics.into_values();
        let rows = all.filter(|it| args.all || !it.is_system).map(TopicRow::of);
        let mut topics: Vec<_> = rows.collect();
        let total = rank(&mut topics, args.max, |it| {
            let size = it.bytes.map(|it| it as f64);
            let count = it.messages.map(|it| it as f64);
            match by {
                TopicFigure::Rate => [it.rate, size],
                TopicFigure::Size => [size, count],
                TopicFigure::Messages => [count, size],
            }
        });
        out.report(&TopicsView { topics, total }, answers, topics_text)
    };
    args.watch.run(out, read, show).await
}

pub(super) async fn groups(
    admin: &AdminClient,
    GroupsArgs { by, top: args }: &GroupsArgs,
    out: Output,
) -> anyhow::Result<()> {
    let read = async || read(admin, SummaryParts::Groups, &args.scope).await;
    let show = |answers: &Answers<Activity>| {
        let Summary {
            groups, diagnoses, ..
        } = Summary::of(answers);
        let all = groups.into_iter();
        let rows = all.filter(|(name, _)| args.all || !system::is_system_group(name));
        let rows =
            rows.map(|(name, it)| GroupRow::of(StateView::among(&diagnoses, &name), name, &it));
        let mut groups: Vec<_> = rows.collect();
        let total = rank(&mut groups, args.max, |it| it.figures(*by));
        let worst = groups.first().map(|it| (it.group.as_str(), it.state));
        let view = GroupsView {
            notes: trouble::lines(worst, &diagnoses),
            unchecked: diagnoses.unchecked(),
            groups,
            total,
        };
        out.report(&view, answers, groups_text)
    };
    args.watch.run(out, read, show).await
}

/// Keeps the `max` rows with the highest figures, and returns how many there were. Equal rows keep their order.
fn rank<R>(rows: &mut Vec<R>, max: u32, figures: impl Fn(&R) -> [Option<f64>; 2]) -> usize {
    let total = rows.len();
    rows.sort_by(|a, b| {
        figures(b)
            .partial_cmp(&figures(a))
            .unwrap_or(Ordering::Equal)
    });
    rows.truncate(max as usize);
    total
}

impl TopicRow {
    fn of(total: TopicTotal) -> Self {
        let it = total.activity;
        Self {
            topic: it.name,
            kind: topic_type(it.kind.as_deref()),
            queues: it.queues,
            messages: it.messages,
            bytes: it.bytes,
            rate: it.rate,
        }
    }
}

/// A topic's attribute `message.type`, which Java takes as normal if it is absent.
pub(super) fn topic_type(attribute: Option<&str>) -> String {
    attribute.unwrap_or("NORMAL").to_owned()
}

impl GroupRow {
    fn of(state: Option<StateView>, group: String, total: &GroupTotal) -> Self {
        Self {
            group,
            state,
            members: total.members,
            lag: total.lag,
            delivered: total.delivered,
            rates: total
                .rates
                .zip(total.lag)
                .map(|(rates, lag)| RatesView::new(rates, lag)),
        }
    }

    fn figures(&self, by: GroupFigure) -> [Option<f64>; 2] {
        let first = match by {
            GroupFigure::State => {
                let trouble = self.state.filter(|it| it.state.is_trouble());
                trouble.map(|it| f64::from(it.state as u8))
            }
            GroupFigure::Lag => None,
            GroupFigure::Rate => Some(self.rates.map_or(self.delivered, |it| it.rates.finished)),
        };
        [first, self.lag.map(|it| it as f64)]
    }
}

pub(super) fn size(bytes: Option<i64>) -> String {
    cell(bytes.map(|it| text::size(it.max(0).unsigned_abs())))
}

pub(super) fn age(millis: Option<i64>) -> String {
    cell(millis.map(|it| text::duration(it.max(0).unsigned_abs())))
}

pub(super) fn rate(per_second: Option<f64>) -> String {
    cell(per_second.map(|it| format!("{it:.2}")))
}

fn with_rest(table: String, shown: usize, total: usize, notes: &[String]) -> String {
    let rest = (total > shown).then(|| format!("{shown} of {total}; raise --max to see more"));
    let lines: Vec<_> = rest.into_iter().chain(notes.iter().cloned()).collect();
    if lines.is_empty() {
        return table;
    }
    format!("{table}\n\n{}", lines.join("\n"))
}

fn topics_text(view: &TopicsView) -> String {
    let table = Table::of(&view.topics)
        .column("TOPIC", |it| &it.topic)
        .column("TYPE", |it| &it.kind)
        .column("QUEUES", |it| it.queues)
        .column("MESSAGES", |it| cell(it.messages))
        .column("SIZE", |it| size(it.bytes))
        .column("IN/S", |it| rate(it.rate))
        .render();
    let lacks_sizes = view.topics.iter().any(|it| it.bytes.is_none());
    let note =
        "a figure is missing where a broker runs Java, or has the messages only in its archive";
    let notes = Vec::from_iter(lacks_sizes.then(|| note.to_owned()));
    with_rest(table, view.topics.len(), view.total, &notes)
}

fn groups_text(view: &GroupsView) -> String {
    let table = Table::of(&view.groups)
        .column("GROUP", |it| &it.group)
        .column("MEMBERS", |it| cell(it.members))
        .column("LAG", |it| cell(it.lag))
        .column("ARRIVING/S", |it| {
            rate(it.rates.map(|it| it.rates.arriving))
        })
        .column("FINISHED/S", |it| {
            rate(it.rates.map(|it| it.rates.finished))
        })
        .column("STATE", |it| cell(it.state))
        .render();
    with_rest(table, view.groups.len(), view.total, &view.notes)
}
