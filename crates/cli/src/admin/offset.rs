//! `admin offset`: makes a group go on somewhere else, or skip one message.

mod copy;

use anyhow::{bail, ensure};
use clap::{ArgGroup, Subcommand};
use rmq_admin::{
    AdminClient, Answer, MessagePlace, OffsetMove, Position, Queue, ResetCounts, ResetOutcome,
    ResetTo, Scope, SkipError,
};
use rmq_types::{Clock, GroupName, QueueOffset, SystemClock, TopicName};
use serde::Serialize;

use super::{
    advice::advise,
    outcome::{ChangeView, Row, require_all},
    output::{Output, Table, cell},
    progress::is_among,
    time,
    view::{self, MessageView},
};

#[derive(Debug, Subcommand)]
pub(super) enum OffsetVerb {
    /// Reset a group's offsets in a topic; online members use them from their next pull
    Reset(ResetArgs),
    /// Skip only the message that blocks a group's ordered queue
    Skip(SkipArgs),
    /// Give a consumer group the offsets of another, so that it goes on where that one is
    Copy(copy::CopyArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct SkipArgs {
    /// Name of the consumer group
    #[arg(
        short = 'g',
        long = "consumer-group",
        visible_alias = "group",
        value_name = "GROUP"
    )]
    group: GroupName,
    /// Name of the topic
    #[arg(short = 't', long, value_name = "TOPIC", value_parser = TopicName::parse_for_reader)]
    topic: TopicName,
    /// Name of the broker; needed if several brokers have the queue
    #[arg(short = 'b', long = "broker-group", value_name = "NAME")]
    broker: Option<String>,
    /// Queue ID
    #[arg(short = 'q', long, value_name = "N")]
    queue: u32,
    /// Offset of the message, which must be the group's oldest unconsumed one in the queue
    #[arg(long, value_name = "N")]
    offset: u64,
    /// Show the message without skipping it
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, clap::Args)]
#[command(group(ArgGroup::new("exact").arg("offset").requires("queue")))]
pub(super) struct ResetArgs {
    /// Name of the consumer group
    #[arg(
        short = 'g',
        long = "consumer-group",
        visible_alias = "group",
        value_name = "GROUP"
    )]
    group: GroupName,
    /// Name of the topic
    #[arg(short = 't', long, value_name = "TOPIC", value_parser = TopicName::parse_for_reader)]
    topic: TopicName,
    #[command(flatten)]
    destination: Destination,
    /// Reset only on the broker with this name
    #[arg(
        short = 'b',
        long = "broker-group",
        value_name = "NAME",
        requires = "queue"
    )]
    broker: Option<String>,
    /// Reset only this queue of the broker
    #[arg(short = 'q', long, value_name = "N", requires = "broker")]
    queue: Option<u32>,
    /// Show the new offsets and count the messages that are skipped or repeated, without resetting
    #[arg(long)]
    dry_run: bool,
}

/// Where a reset goes, in a queue or in a lite topic.
#[derive(Debug, clap::Args)]
pub(super) struct Destination {
    /// Where to go on: earliest (or first), latest (or last), an age such as 10m, a time such as
    /// 2026-01-31T12:00:00Z, last:10 of each queue, or offset:42 in one queue or lite topic
    #[arg(
        long,
        value_name = "POSITION",
        value_parser = reset_position,
        required_unless_present_any = ["since", "offset"],
        conflicts_with_all = ["since", "offset"]
    )]
    to: Option<ResetTo>,
    /// The same as --to with an age or a time
    #[arg(long, value_name = "TIME", conflicts_with = "offset")]
    since: Option<String>,
    /// The same as --to offset:N
    #[arg(long, value_name = "N")]
    offset: Option<u64>,
}

impl Destination {
    pub(super) fn resolve(&self) -> anyhow::Result<ResetTo> {
        Ok(match (self.to, &self.since, self.offset) {
            (_, Some(text), _) => ResetTo::Timestamp(time::parse(text, SystemClock.now())?),
            (_, _, Some(offset)) => ResetTo::Offset(QueueOffset::new(offset)),
            (to, ..) => to.unwrap_or(ResetTo::Last),
        })
    }
}

fn reset_position(text: &str) -> anyhow::Result<ResetTo> {
    Ok(match time::position(text)? {
        Position::Earliest => ResetTo::First,
        Position::Latest => ResetTo::Last,
        Position::Offset(offset) => ResetTo::Offset(offset),
        Position::Time(time) => ResetTo::Timestamp(time),
        Position::Last(count) => ResetTo::BeforeEnd(count.get()),
    })
}

#[derive(Debug, Serialize)]
struct MoveView<'a> {
    broker: &'a str,
    queue: u32,
    /// Unknown if the old offset could not be read.
    from: Option<i64>,
    to: i64,
}

#[derive(Debug, Serialize)]
struct ResetView<'a> {
    #[serde(flatten)]
    change: ChangeView,
    queues: Vec<MoveView<'a>>,
}

#[derive(Debug, Serialize)]
struct DryRunView<'a> {
    #[serde(flatten)]
    reset: ResetView<'a>,
    #[serde(flatten)]
    counts: ResetCounts,
}

impl ResetView<'_> {
    fn text(&self) -> String {
        let queues = Table::of(&self.queues)
            .column("BROKER", |it| it.broker)
            .column("QUEUE", |it| it.queue)
            .column("OLD OFFSET", |it| cell(it.from))
            .column("NEW OFFSET", |it| it.to)
            .render();
        format!("{}\n\n{queues}", self.change.text())
    }
}

impl DryRunView<'_> {
    fn text(&self) -> String {
        let counts = &self.counts;
        let about = if counts.estimated { "about " } else { "" };
        let filter = counts.filter.as_ref().map(|it| format!(" that match {it}"));
        let caveat = if counts.broadcasting {
            "\nwarning: the group broadcasts, so its members keep their own offsets and these counts \
             do not apply to them"
        } else {
            ""
        };
        format!(
            "{}\n\nwould skip {about}{} and repeat {about}{} messages{}; nothing was changed{caveat}",
            self.reset.text(),
            counts.skipped,
            counts.repeated,
            cell(filter)
        )
    }
}

pub(super) async fn run(admin: &AdminClient, verb: &OffsetVerb, out: Output) -> anyhow::Result<()> {
    match verb {
        OffsetVerb::Reset(args) => reset(admin, args, out).await,
        OffsetVerb::Skip(args) => skip(admin, args, out).await,
        OffsetVerb::Copy(args) => copy::run(admin, args, out).await,
    }
}

async fn reset(admin: &AdminClient, args: &ResetArgs, out: Output) -> anyhow::Result<()> {
    let to = args.destination.resolve()?;
    let queue = args.broker.clone().zip(args.queue);
    let queue = queue.map(|(broker, id)| Queue { broker, id });
    ensure!(
        queue.is_some() || !matches!(to, ResetTo::Offset(_)),
        "an offset belongs to one queue; name it with --broker-group and --queue"
    );
    if args.dry_run {
        return dry_run(admin, args, (queue.as_ref(), to), out).await;
    }
    let (group, topic) = (&args.group, &args.topic);
    // A user may be allowed to reset offsets without being allowed to read them.
    let before = admin.preview_reset(group, topic, to).await.ok();
    let before: Vec<_> = before
        .iter()
        .flat_map(rmq_admin::Answers::successes)
        .flat_map(|(_, moves)| moves)
        .collect();
    let reset = admin
        .reset_stepwise(group, topic, queue.as_ref(), to)
        .await
        .map_err(advise)?;
    let subject = format!("group {group} on topic {topic}");
    let moved = reset.made().flat_map(|(_, outcome)| &outcome.0);
    let queues = moved.map(|(queue, to)| MoveView {
        broker: &queue.broker,
        queue: queue.id,
        from: before
            .iter()
            .find(|it| it.queue == *queue)
            .map(|it| it.from),
        to: *to,
    });
    let view = ResetView {
        change: ChangeView {
            subject,
            servers: reset.answers.iter().map(row).collect(),
        },
        queues: queues.collect(),
    };
    out.answer(&view, ResetView::text)?;
    require_all(&reset.answers)
}

/// Fails where the reset itself would.
async fn dry_run(
    admin: &AdminClient,
    args: &ResetArgs,
    (only, to): (Option<&Queue>, ResetTo),
    out: Output,
) -> anyhow::Result<()> {
    let (group, topic) = (&args.group, &args.topic);
    let answers = admin
        .preview_reset(group, topic, to)
        .await
        .map_err(advise)?;
    // Brokers report offsets for any name. A user who may not list the groups gets no check.
    if let Ok(masters) = admin.has_group(group, &Scope::AllClusters).await {
        if let Ok(false) = is_among(&masters) {
            bail!("group {group} does not exist; see `rocketmq admin group list`");
        }
        let parent = admin.lite_parent_among(group, &masters).await;
        ensure!(
            parent.as_deref() != Some(topic.as_str()),
            "group {group} has an offset in each lite topic of {topic}; reset one with `rocketmq admin lite reset`"
        );
    }
    let selects = |it: &OffsetMove| only.is_none_or(|queue| *queue == it.queue);
    let all = answers.successes().flat_map(|(_, moves)| moves);
    let moves: Vec<_> = all.filter(|it| selects(it)).collect();
    if let Some(queue) = only {
        let Some(one) = moves.first() else {
            require_all(&answers)?;
            bail!("topic {topic} has no queue {queue}; see `rocketmq admin topic route {topic}`");
        };
        one.check(to).map_err(anyhow::Error::msg)?;
    }
    let counts = admin.count_reset((group, topic), &answers, selects).await;
    let counts = counts.map_err(advise)?;
    let asked = answers
        .iter()
        .filter(|it| only.is_none_or(|queue| queue.broker == it.target.label()));
    let queues = moves.iter().map(|one| MoveView {
        broker: &one.queue.broker,
        queue: one.queue.id,
        from: Some(one.from),
        to: one.to,
    });
    let view = DryRunView {
        reset: ResetView {
            change: ChangeView {
                subject: format!("group {group} on topic {topic}"),
                servers: asked.map(|it| Row::of(it, |_| ("planned", None))).collect(),
            },
            queues: queues.collect(),
        },
        counts,
    };
    if only.is_some() {
        return out.answer(&view, DryRunView::text);
    }
    out.report(&view, &answers, DryRunView::text)
}

#[derive(Debug, Serialize)]
struct SkipView {
    outcome: &'static str,
    message: MessageView,
}

async fn skip(admin: &AdminClient, args: &SkipArgs, out: Output) -> anyhow::Result<()> {
    let explain = |error: SkipError| match error {
        SkipError::Read(error) => advise(error),
        SkipError::Reset(error) => advise(error),
        SkipError::NotOldest { .. } => error.into(),
    };
    let place = MessagePlace {
        topic: args.topic.clone(),
        broker: args.broker.clone(),
        queue: args.queue,
        offset: QueueOffset::new(args.offset),
    };
    let found = admin
        .skippable(&args.group, &place)
        .await
        .map_err(explain)?;
    if !args.dry_run {
        admin
            .skip(&args.group, &args.topic, &found)
            .await
            .map_err(explain)?;
    }
    let shown = SkipView {
        outcome: if args.dry_run { "planned" } else { "skipped" },
        message: MessageView::new(&found.message, Some(&found.queue)),
    };
    out.answer(&shown, |shown| {
        format!(
            "{}\t{}",
            shown.outcome,
            view::line(&found.message, &found.queue)
        )
    })
}

fn row(answer: &Answer<ResetOutcome>) -> Row {
    Row::of(answer, |outcome| {
        let queue = |(queue, offset): &(Queue, i64)| format!("queue {} to {offset}", queue.id);
        let moved = outcome.0.iter().map(queue).collect::<Vec<_>>().join(", ");
        ("reset", Some(moved).filter(|moved| !moved.is_empty()))
    })
}
