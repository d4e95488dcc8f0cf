//! The topics and consumer groups that a user may see, added up over the brokers, with each group's diagnosis.
//!
//! **Invariant:** no request is about a single group, nor about a single topic unless the caller names one. A figure
//! that one broker does not report is unknown, and a broker that does not respond is a gap.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{Activity, GroupActivity, Rates, TopicActivity},
    header::{GET_SUMMARY, GetSummary},
};
use rmq_types::TopicName;

use crate::{
    AdminClient, Answers, AskError, Diagnoses, Gap, Scope, Target, TargetError,
    activity::join_activity, client::request, is_own_topic,
};

/// What a summary is to have. Brokers do no work for the rest.
#[derive(Clone, Copy, Debug)]
pub enum SummaryParts<'a> {
    /// The topics, and the groups with their facts.
    All,
    /// The topics.
    Topics,
    /// One topic, and its groups with their facts.
    Topic(&'a TopicName),
    /// The topics that may have a message with this key. Brokers that cannot tell list all of theirs.
    TopicsWithKey(&'a str),
    /// The groups with their facts, but without the ages of their oldest messages.
    Groups,
    /// The same without their facts.
    Members,
    /// Only the facts of the groups.
    Facts,
}

impl<'a> SummaryParts<'a> {
    fn header(self) -> GetSummary<'a> {
        GetSummary {
            topics: !matches!(self, Self::Groups | Self::Members | Self::Facts),
            groups: matches!(
                self,
                Self::All | Self::Topic(_) | Self::Groups | Self::Members
            ),
            facts: !matches!(self, Self::Topics | Self::TopicsWithKey(_) | Self::Members),
            ages: Some(matches!(self, Self::All | Self::Topic(_))),
            topic: match self {
                Self::Topic(topic) => Some(topic.as_str().into()),
                _ => None,
            },
            key: match self {
                Self::TopicsWithKey(key) => Some(key.into()),
                _ => None,
            },
        }
    }
}

/// The sums of all brokers that responded.
#[derive(Debug, Default)]
pub struct Summary {
    /// By name.
    pub topics: BTreeMap<String, TopicTotal>,
    /// By name.
    pub groups: BTreeMap<String, GroupTotal>,
    /// What is wrong with each group.
    pub diagnoses: Diagnoses,
    /// The broker groups that are missing from the sums.
    pub gaps: Vec<Gap>,
}

/// A topic on all brokers.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicTotal {
    /// Its figures.
    pub activity: TopicActivity,
    /// How many broker groups have it.
    pub brokers: usize,
    /// Whether brokers or clients create it by themselves.
    pub is_system: bool,
}

/// A consumer group on all brokers.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupTotal {
    /// Connected members.
    pub members: Option<usize>,
    /// Messages that it has not finished. Unknown while its members broadcast, and so keep their own offsets.
    pub lag: Option<i64>,
    /// The age of the oldest of them.
    pub oldest_millis: Option<i64>,
    /// Messages delivered per second, whether or not they are finished.
    pub delivered: f64,
    /// `None` unless every broker that has the group has measured them.
    pub rates: Option<Rates>,
}

impl GroupTotal {
    const ZERO: Self = Self {
        members: None,
        lag: Some(0),
        oldest_millis: None,
        delivered: 0.0,
        rates: Some(Rates {
            arriving: 0.0,
            finished: 0.0,
        }),
    };

    fn add(&mut self, part: &GroupActivity) {
        // Each member connects to every broker.
        self.members = self.members.max(part.clients);
        self.rates = self.rates.zip(part.rates).map(|(a, b)| a.plus(b));
        for topic in &part.topics {
            let lag = topic.ready.saturating_add(topic.in_flight);
            self.lag = self.lag.map(|sum| sum.saturating_add(lag));
            self.oldest_millis = self.oldest_millis.max(topic.oldest_millis);
            self.delivered += topic.rate;
        }
        if part.broadcasting || self.lag.is_none() {
            self.lag = None;
            self.oldest_millis = None;
            self.rates = None;
        }
    }
}

impl Summary {
    /// Adds up what [`AdminClient::summaries`] returned.
    #[must_use]
    pub fn of(answers: &Answers<Activity>) -> Self {
        let mut sum = Self {
            gaps: answers.gaps(),
            ..Self::default()
        };
        for answer in answers {
            let outcome = answer.outcome.as_ref();
            sum.diagnoses.add(answer.target.label(), outcome);
            if let Ok(activity) = outcome {
                sum.add(&answer.target, activity);
            }
        }
        sum
    }

    fn add(&mut self, target: &Target, activity: &Activity) {
        let cluster = target.cluster.as_deref().unwrap_or_default();
        for topic in &activity.topics {
            let name = &topic.name;
            let entry = self.topics.entry(name.clone()).and_modify(|total| {
                total.activity.add(topic);
                total.brokers += 1;
            });
            entry.or_insert_with(|| TopicTotal {
                activity: topic.clone(),
                brokers: 1,
                is_system: name.starts_with("RMQ_SYS_")
                    || is_own_topic(name, cluster, target.label()),
            });
        }
        for group in &activity.groups {
            let total = self.groups.entry(group.name.clone());
            total.or_insert(GroupTotal::ZERO).add(group);
        }
    }
}

impl AdminClient {
    /// The summary of each master of `scope`.
    pub async fn summaries(
        &self,
        parts: SummaryParts<'_>,
        scope: &Scope,
    ) -> Result<Answers<Activity>, TargetError> {
        let work = |addr: String| async move {
            let read = Box::pin(self.summary_at(&addr, parts));
            self.asker().check(&addr, read).await
        };
        self.ask_scope(scope, work).await
    }

    /// The summary of the broker at `addr` (code 10975). Java's brokers have no facts and no
    /// sizes, and respond only to a user who may read the whole cluster.
    pub async fn summary_at(
        &self,
        addr: &str,
        parts: SummaryParts<'_>,
    ) -> Result<Activity, AskError> {
        let request = request(GET_SUMMARY, &parts.header());
        let pages = self.fetch_pages(addr, request, Activity::from_json, join_activity);
        match pages.await {
            Err(error) if error.is_unsupported() => {}
            outcome => return outcome,
        }
        if matches!(parts, SummaryParts::Facts) {
            return Ok(Activity::default());
        }
        let mut all = self.activity_from_tables(addr).await?;
        if let SummaryParts::Topic(topic) = parts {
            all.topics.retain(|it| it.name == topic.as_str());
        }
        Ok(all)
    }
}
