//! The preview that comes before a change of the expiry of lite topics.
//!
//! **Invariant:** without `--yes`, no broker gets a shorter expiry unless every broker has reported that it has no
//! lite topic to lose.

use anyhow::bail;
use rmq_admin::{Answers, ExpiryPreview, OnBroker};
use rmq_types::TopicName;
use serde::Serialize;

use crate::admin::{
    outcome::require_all,
    output::{Output, Table},
};

type Previews = Answers<Option<ExpiryPreview>>;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PreviewView<'a> {
    topic: &'a str,
    needs_confirmation: bool,
    /// The groups on which the expiry would change.
    brokers: Vec<OnBroker<ExpiryPreview>>,
}

impl<'a> PreviewView<'a> {
    fn of(topic: &'a TopicName, answers: &Previews) -> Self {
        let brokers = OnBroker::all(answers, |preview| *preview);
        Self {
            topic: topic.as_str(),
            needs_confirmation: brokers.iter().any(|it| it.report.needs_confirmation()),
            brokers,
        }
    }

    fn text(&self) -> String {
        Table::of(&self.brokers)
            .column("BROKER", |it| &it.broker)
            .column("EXPIRY", |it| &it.report.current)
            .column("NEW EXPIRY", |it| &it.report.next)
            .column("LITE TOPICS", |it| it.report.lite_topics)
            .render()
    }
}

/// Prints the lite topics that a change applies to.
pub(in crate::admin) fn preview(
    topic: &TopicName,
    answers: &Previews,
    out: Output,
) -> anyhow::Result<()> {
    if answers.successes().next().is_none() {
        // An empty table would read as if the change were harmless.
        require_all(answers)?;
    }
    out.report(&PreviewView::of(topic, answers), answers, PreviewView::text)
}

/// Fails with the preview, unless the change is harmless on every broker.
pub(in crate::admin) fn guard(
    topic: &TopicName,
    answers: &Previews,
    out: Output,
) -> anyhow::Result<()> {
    let view = PreviewView::of(topic, answers);
    if view.needs_confirmation {
        out.report(&view, answers, PreviewView::text)?;
        bail!(
            "nothing was changed: the shorter expiry deletes the lite topics of {topic} that have been \
             idle for that long, with their offsets and unconsumed messages; pass --yes to confirm it"
        );
    }
    require_all(answers).map_err(|error| error.context("nothing was changed"))
}
