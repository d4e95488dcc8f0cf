//! `admin topic retention`, and the preview that comes before a change of retention.
//!
//! **Invariant:** without `--yes`, no broker gets a shorter retention unless every broker has reported that it
//! would lose nothing.

use std::str::FromStr;

use anyhow::bail;
use rmq_admin::{AdminClient, Answers, OnBroker, Remains, Scope, needs_confirmation, text::size};
use rmq_protocol::{
    body::{Holding, RetentionPreview, RetentionReport, RetentionSource, TopicRetention},
    retention::Retention,
};
use rmq_types::TopicName;
use serde::Serialize;

use super::{
    advice::advise,
    archive::text::moment,
    outcome::require_all,
    output::{Output, Table, cell},
    scope::ScopeArgs,
};

#[derive(Debug, clap::Args)]
pub(super) struct RetentionArgs {
    /// Name of the topic [default: all topics]
    #[arg(value_name = "TOPIC")]
    topic: Option<TopicName>,
    #[command(flatten)]
    scope: ScopeArgs,
}

/// A topic's own retention, or none for `default`.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnRetention(pub(super) Option<Retention>);

impl FromStr for OwnRetention {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "default" {
            return Ok(Self(None));
        }
        let retention = text.parse::<Retention>();
        Ok(Self(Some(
            retention.map_err(|it| format!("{it}, or default"))?,
        )))
    }
}

#[derive(Debug, Default, Serialize)]
struct ListView {
    topics: Vec<OnBroker<TopicRetention>>,
    /// Groups whose figures of the archive are absent or old, and parents whose lite topics keep less.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl ListView {
    fn of<'a>(reports: impl Iterator<Item = (&'a str, &'a RetentionReport)>) -> Self {
        let mut view = Self::default();
        for (broker, report) in reports {
            view.topics.extend(report.topics.iter().map(|it| OnBroker {
                broker: broker.to_owned(),
                report: it.clone(),
            }));
            view.warnings.extend(report.topics.iter().filter_map(|it| {
                let (topic, time) = (&it.topic, show(it.lite_millis?));
                Some(format!(
                    "the lite topics of {topic} on {broker} keep messages for only {time}"
                ))
            }));
            view.warnings.extend(report.problem.as_ref().map(|it| {
                format!(
                    "the archive's figures of {broker} are missing or old: {}",
                    it.message
                )
            }));
        }
        view.topics
            .sort_by(|a, b| a.report.topic.cmp(&b.report.topic));
        view
    }

    fn text(&self) -> String {
        let rows = Table::of(&self.topics)
            .column("TOPIC", |it| &it.report.topic)
            .column("BROKER", |it| &it.broker)
            .column("RETENTION", |it| show(it.report.retention_millis))
            .column("SET BY", |it| match it.report.source {
                RetentionSource::Topic => "topic",
                RetentionSource::Archive => "archive",
                RetentionSource::Log => "log",
            })
            .column("ARCHIVED", |it| cell(it.report.archived_bytes.map(size)))
            .column("OLDEST MESSAGE", |it| {
                cell(it.report.oldest_message_at.map(moment))
            })
            .render();
        [&[rows], &self.warnings[..]].concat().join("\n")
    }
}

fn show(millis: i64) -> String {
    cell(Retention::from_millis(millis))
}

pub(super) async fn list(
    admin: &AdminClient,
    args: &RetentionArgs,
    out: Output,
) -> anyhow::Result<()> {
    let all = args.topic.clone().map_or(Scope::AllClusters, Scope::Having);
    let scope = args.scope.scope_or(all);
    let answers = admin
        .retention(args.topic.as_ref(), &scope)
        .await
        .map_err(advise)?;
    let view = ListView::of(answers.successes().map(|(target, it)| (target.label(), it)));
    out.report(&view, &answers, ListView::text)
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PreviewView {
    topic: String,
    removed_messages: u64,
    needs_confirmation: bool,
    /// The groups on which the retention would change.
    brokers: Vec<OnBroker<RetentionPreview>>,
    /// What fewer read queues, another permission or another type would hide.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    hidden: Vec<Holding>,
}

impl PreviewView {
    fn of(topic: &TopicName, answers: &Answers<Option<RetentionPreview>>) -> Self {
        let brokers = OnBroker::all(answers, |preview| *preview);
        let removed = brokers.iter().map(|it| it.report.removed_messages);
        Self {
            topic: topic.to_string(),
            removed_messages: removed.fold(0, u64::saturating_add),
            needs_confirmation: brokers.iter().any(|it| needs_confirmation(&it.report)),
            brokers,
            hidden: Vec::new(),
        }
    }

    fn text(&self) -> String {
        if self.brokers.is_empty() {
            return format!("the change would remove no message of topic {}", self.topic);
        }
        let rows = Table::of(&self.brokers)
            .column("BROKER", |it| &it.broker)
            .column("RETENTION", |it| show(it.report.current_millis))
            .column("NEW RETENTION", |it| show(it.report.next_millis))
            .column("REMOVED", |it| it.report.removed_messages)
            .column("KEPT", |it| it.report.kept_messages)
            .render();
        let only_hides = |it: RetentionPreview| it.shortens() && !it.frees_space;
        let space = if self.brokers.iter().any(|it| only_hides(it.report)) {
            "; it only hides messages, and frees no space"
        } else {
            ""
        };
        let (topic, removed) = (&self.topic, self.removed_messages);
        format!("{rows}\nthe change would remove {removed} messages of topic {topic} now{space}")
    }
}

/// Prints what a change would remove.
pub(super) fn preview(
    topic: &TopicName,
    answers: &Answers<Option<RetentionPreview>>,
    hidden: Remains,
    out: Output,
) -> anyhow::Result<()> {
    if answers.successes().next().is_none() {
        // A count of 0 would read as if the change were harmless.
        require_all(answers)?;
    }
    let mut view = PreviewView::of(topic, answers);
    if hidden.is_clear() {
        return out.report(&view, answers, PreviewView::text);
    }
    let line = format!("consumers would no longer reach {hidden}");
    (view.needs_confirmation, view.hidden) = (true, hidden.items);
    out.report(&view, answers, |view| {
        if view.brokers.is_empty() {
            line
        } else {
            format!("{}\n{line}", view.text())
        }
    })
}

/// Fails with the preview, unless the change is harmless on every broker.
pub(super) fn guard(
    topic: &TopicName,
    answers: &Answers<Option<RetentionPreview>>,
    out: Output,
) -> anyhow::Result<()> {
    let view = PreviewView::of(topic, answers);
    if view.needs_confirmation {
        out.report(&view, answers, PreviewView::text)?;
        bail!(
            "nothing was changed: the shorter retention removes {} messages of topic {topic} now, \
             and later ones sooner; pass --yes to confirm it",
            view.removed_messages
        );
    }
    require_all(answers).map_err(|error| error.context("nothing was changed"))
}

#[cfg(test)]
mod tests {
    use rmq_protocol::body::ArchiveProblem;

    use super::*;

    #[test]
    fn a_list_of_retentions_names_the_group_whose_archive_cannot_be_read() {
        let topic = TopicRetention {
            lite_millis: None,
            archived_bytes: Some(2048),
            oldest_message_at: Some(1_700_000_000_000),
            retention_millis: 400 * 86_400_000,
            source: RetentionSource::Topic,
            topic: "audit".to_owned(),
        };
        let report = RetentionReport {
            problem: Some(ArchiveProblem {
                message: "access denied".to_owned(),
                ..ArchiveProblem::default()
            }),
            topics: vec![topic],
            ..RetentionReport::default()
        };
        assert_eq!(
            ListView::of([("a", &report)].into_iter()).text(),
            "TOPIC  BROKER  RETENTION  SET BY  ARCHIVED  OLDEST MESSAGE\n\
             audit  a       400d       topic   2.0 KiB   2023-11-14T22:13:20.000Z\n\
             the archive's figures of a are missing or old: access denied"
        );
    }
}
