//! Everything about one topic: its settings, what it holds, and who reads it.
//!
//! **Invariant:** a right on the topic is enough. A part that a broker refuses or lacks is absent, and a note says why.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::body::{Activity, TopicConfig};
use rmq_types::{TopicName, light, pop::popped_topic, system};

use crate::{
    AdminClient, Answers, AskError, Diagnosis, GroupTotal, NameServerError, QueueStatus,
    RetentionSummary, Summary, SummaryParts, Target, TopicTotal, answers::ask_all,
};

/// A topic on all the broker groups that have it.
#[derive(Debug)]
pub struct TopicDescription {
    /// What each master has.
    pub places: Answers<TopicPlace>,
    /// Its size and its rate.
    pub total: Option<TopicTotal>,
    /// How long it keeps its messages.
    pub retention: Option<RetentionSummary>,
    /// The consumer groups that read it, by name.
    pub readers: BTreeMap<String, Option<TopicReader>>,
    /// What is unknown and why, a line each.
    pub notes: Vec<String>,
}

/// A topic on one master.
#[derive(Debug)]
pub struct TopicPlace {
    /// Its settings. Brokers before 5.0 do not report them.
    pub config: Option<TopicConfig>,
    /// Its queues.
    pub queues: Vec<QueueStatus>,
}

/// A reader that the user may see.
#[derive(Debug)]
pub struct TopicReader {
    /// Its members, and its lag and deliveries in this topic. The rates are those of the whole group.
    pub total: GroupTotal,
    /// Of the whole group.
    pub diagnosis: Diagnosis,
}

impl AdminClient {
    /// Describes a topic with five listings or requests to each of its masters.
    pub async fn describe_topic(
        &self,
        topic: &TopicName,
    ) -> Result<TopicDescription, NameServerError> {
        let masters = self.route(topic).await?.masters();
        let places = ask_all(
            masters,
            |addr| async move { self.place_at(&addr, topic).await },
        )
        .await;
        let alive: Vec<Target> = places.successes().map(|it| it.0.clone()).collect();
        let (mut figures, retention, readers) = tokio::join!(
            ask_all(alive.clone(), |addr| async move {
                self.summary_at(&addr, SummaryParts::Topic(topic)).await
            }),
            ask_all(alive.clone(), |addr| async move {
                self.retention_at(&addr, Some(topic)).await
            }),
            ask_all(alive.clone(), |addr| async move {
                self.readers_at(&addr, topic).await
            }),
        );
        let mut notes = Vec::new();
        note(&mut notes, "the size, the rate and the lag", &figures);
        // A light queue has no retention of its own.
        if !light::is_light(topic.as_str()) {
            note(&mut notes, "the retention", &retention);
        }
        note(&mut notes, "the readers", &readers);
        figures.successes_mut().for_each(|it| keep_only(topic, it));
        let names = readers.successes().flat_map(|(_, names)| names);
        let mut readers = with_figures(names.cloned().collect(), Summary::of(&figures));
        if figures.is_complete() {
            let count = readers.len();
            readers.retain(|_, it| it.is_some());
            if let hidden @ 1.. = count - readers.len() {
                notes.push(format!(
                    "readers that were deleted or that you may not see: {hidden}"
                ));
            }
        }
        let retention = RetentionSummary::by_topic(retention.successes().map(|it| it.1));
        let mut total = Summary::of(&figures).topics.remove(topic.as_str());
        total.take_if(|_| !figures.is_complete());
        Ok(TopicDescription {
            places,
            total,
            retention: retention.into_values().next(),
            readers,
            notes,
        })
    }

    async fn place_at(&self, addr: &str, topic: &TopicName) -> Result<TopicPlace, AskError> {
        let config = match self.topic_config(addr, topic).await {
            Err(error) if error.is_unsupported() => None,
            config => config?,
        };
        let queues = self.topic_status_at(addr, topic).await?;
        Ok(TopicPlace { config, queues })
    }
}

fn note<T>(notes: &mut Vec<String>, what: &str, answers: &Answers<T>) {
    for (target, error) in answers.failures() {
        let broker = target.label();
        notes.push(if error.is_unsupported() {
            format!("{what}: {broker} runs Java's broker")
        } else {
            format!("{what} on {broker}: {error}")
        });
    }
}

/// Leaves each group with its backlog in `topic` and in the retries of its pops there.
fn keep_only(topic: &TopicName, summary: &mut Activity) {
    for group in &mut summary.groups {
        let name = &group.name;
        group
            .topics
            .retain(|it| popped_topic(&it.topic, name) == topic.as_str());
    }
}

fn with_figures(
    names: BTreeSet<String>,
    mut sum: Summary,
) -> BTreeMap<String, Option<TopicReader>> {
    let names = names.into_iter().filter(|it| !system::is_system_group(it));
    let readers = names.map(|name| {
        let reader = sum.groups.remove(&name).map(|total| TopicReader {
            total,
            diagnosis: sum.diagnoses.of(&name),
        });
        (name, reader.filter(|_| sum.gaps.is_empty()))
    });
    readers.collect()
}
