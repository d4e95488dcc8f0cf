//! `admin lite summary`, `show` and `messages`.

use anyhow::Context as _;
use anyhow::bail;
use itertools::Itertools as _;
use rmq_admin::{
    AdminClient, LiteMessage, LiteName, LiteParent, LiteTopic, OnBroker, Position, Queue,
};
use rmq_types::{NameError, TopicName, light::lite_queue};
use serde::Serialize;

use super::ByBroker;
use crate::admin::{
    advice::advise,
    archive::text::moment,
    outcome::require_all,
    output::{Output, Table, cell, json_line, write_line},
    view::{self, MessageView},
};

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct SummaryArgs {
    /// Name of the parent topic
    #[arg(value_name = "TOPIC")]
    topic: TopicName,
}

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct ShowArgs {
    /// Name of the parent topic
    #[arg(value_name = "TOPIC")]
    topic: TopicName,
    /// Name of the lite topic
    #[arg(value_name = "LITE_TOPIC")]
    lite_topic: LiteName,
}

impl ShowArgs {
    pub(super) fn queue(&self) -> Result<TopicName, NameError> {
        TopicName::parse_for_reader(&lite_queue(self.topic.as_str(), self.lite_topic.as_str()))
    }
}

#[derive(Debug, clap::Args)]
pub(in crate::admin) struct MessagesArgs {
    #[command(flatten)]
    which: ShowArgs,
    /// Where to start: earliest, offset:42 or last:10 [default: the last messages, as many as --max]
    #[arg(long, value_name = "POSITION", value_parser = crate::admin::time::position, conflicts_with = "offset")]
    from: Option<Position>,
    /// The same as --from offset:N
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..))]
    offset: Option<i64>,
    /// Maximum number of messages from each broker
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    max: u16,
}

pub(super) async fn summary(
    admin: &AdminClient,
    args: &SummaryArgs,
    out: Output,
) -> anyhow::Result<()> {
    let answers = admin.lite_parent(&args.topic).await.map_err(advise)?;
    let brokers = OnBroker::all(&answers, |parent| Some(parent.clone()));
    if brokers.is_empty() {
        require_all(&answers)?;
    }
    out.report(&ByBroker { brokers }, &answers, summary_text)
}

fn summary_text(view: &ByBroker<LiteParent>) -> String {
    Table::of(&view.brokers)
        .column("BROKER", |it| &it.broker)
        .column("LITE TOPICS", |it| it.report.lite_topics)
        .column("EXPIRY", |it| &it.report.expiry)
        .column("GROUPS", |it| it.report.groups.iter().join(","))
        .render()
}

pub(super) async fn show(admin: &AdminClient, args: &ShowArgs, out: Output) -> anyhow::Result<()> {
    let (topic, lite) = (&args.topic, &args.lite_topic);
    let answers = admin.lite_topic(topic, lite).await.map_err(advise)?;
    let brokers = OnBroker::all(&answers, Clone::clone);
    if brokers.iter().all(|it| it.report.is_unused()) {
        require_all(&answers)?;
        bail!("topic {topic} has no lite topic {lite}: it never had a message, or it has expired");
    }
    out.report(&ByBroker { brokers }, &answers, show_text)
}

fn show_text(view: &ByBroker<LiteTopic>) -> String {
    let places = Table::of(&view.brokers)
        .column("BROKER", |it| &it.broker)
        .column("MIN", |it| it.report.min_offset)
        .column("MAX", |it| it.report.max_offset)
        .column("LAST STORED", |it| {
            cell(it.report.last_stored_at.map(moment))
        })
        .column(
            "TAKES SENDS",
            |it| if it.report.is_home { "yes" } else { "no" },
        )
        .render();
    let brokers = view.brokers.iter();
    let groups = brokers.flat_map(|on| on.report.groups.iter().map(move |it| (on, it)));
    let groups = Table::of(groups)
        .column("GROUP", |(_, it)| &it.group)
        .column("BROKER", |(on, _)| &on.broker)
        .column("COMMITTED", |(_, it)| cell(it.committed))
        .column("LAG", |(_, it)| {
            it.lag
                .map_or_else(|| "unknown".to_owned(), |lag| lag.to_string())
        })
        .column("OLDEST UNCONSUMED", |(_, it)| {
            cell(it.oldest_unconsumed_at.map(moment))
        })
        .column("SUBSCRIBERS", |(_, it)| it.subscribers.join(","))
        .render();
    format!("{places}\n\n{groups}")
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct LiteMessageView {
    /// The offset in the lite topic; `offset` is the one in the parent's queue.
    lite_offset: Option<i64>,
    #[serde(flatten)]
    message: MessageView,
}

pub(super) async fn messages(
    admin: &AdminClient,
    args: &MessagesArgs,
    out: Output,
) -> anyhow::Result<()> {
    let (topic, lite) = (&args.which.topic, &args.which.lite_topic);
    let mut max = args.max;
    let offset = match args.from {
        None => args.offset,
        Some(Position::Earliest) => Some(0),
        Some(Position::Offset(offset)) => Some(i64::try_from(offset.get()).unwrap_or(i64::MAX)),
        Some(Position::Last(count)) => {
            let count = u16::try_from(count.get()).ok().filter(|it| *it <= 1000);
            max = count.context("at most last:1000 can be printed; give an offset")?;
            None
        }
        Some(Position::Latest | Position::Time(_)) => {
            anyhow::bail!("a lite topic is read from earliest, offset:N or last:N, and not by time")
        }
    };
    let answers = admin.lite_messages(topic, lite, offset, max).await;
    let answers = answers.map_err(advise)?;
    let mut found: Vec<_> = answers
        .successes()
        .filter(|(_, all)| !all.is_empty())
        .collect();
    found.sort_by_key(|(_, all)| all.first().map(|it| it.message.stored_at));
    for (target, all) in &found {
        for LiteMessage { offset, message } in *all {
            let queue = Queue {
                broker: target.label().to_owned(),
                id: message.queue,
            };
            let line = match out {
                Output::Table => format!("{}\t{}", cell(*offset), view::line(message, &queue)),
                Output::Json => json_line(&LiteMessageView {
                    lite_offset: *offset,
                    message: MessageView::new(message, Some(&queue)),
                })?,
            };
            if !write_line(&line)? {
                return Ok(());
            }
        }
    }
    require_all(&answers)?;
    if found.is_empty() {
        out.remark(&format!(
            "no messages; see `rocketmq admin lite show {topic} {lite}` for the offsets of the lite topic"
        ));
    }
    Ok(())
}
