//! What brokers still hold: the one list behind every drain, shrink, deletion and preview.
//!
//! **Invariant:** a broker that cannot list its messages never seems empty.

mod change;
mod remains;

use std::collections::BTreeSet;

use rmq_protocol::{
    body::{GroupList, Holding, HoldingKind, Holdings, OtherReaders},
    header::{GET_HOLDINGS, GetHoldings, READERS_ONLY, TopicHeader},
    remoting::request_code,
};
use rmq_types::{GroupName, TopicName};

use crate::{AdminClient, Answers, AskError, Extract, Scope, TargetError, client::request};

pub use remains::Remains;

/// Other readers are sent with every page, so a longer list is first cut down to those that matter.
const READERS_SENT_AS_GIVEN: usize = 2000;

/// The part of a broker that a list is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    /// Everything.
    Broker,
    /// A topic with its light queues and the retries of its pops.
    Topic(&'a TopicName),
    /// A topic's queues from this id on, also those that consumers no longer see.
    /// Messages that wait for a time or a commit belong to no queue: they will enter one that accepts sends.
    QueuesFrom(&'a TopicName, u32),
    /// One queue.
    Queue(&'a TopicName, u32),
    /// What waits for one consumer group, and its dead letters.
    Group(&'a GroupName),
}

impl<'a> Part<'a> {
    fn header(self) -> GetHoldings<'a> {
        let (topic, from, below) = match self {
            Self::Broker | Self::Group(_) => (None, None, None),
            Self::Topic(topic) => (Some(topic), None, None),
            Self::QueuesFrom(topic, id) => (Some(topic), Some(id), None),
            Self::Queue(topic, id) => (Some(topic), Some(id), Some(id.saturating_add(1))),
        };
        let signed = |id: u32| i32::try_from(id).unwrap_or(i32::MAX);
        GetHoldings {
            topic: topic.map(|it| it.as_str().into()),
            group: match self {
                Self::Group(group) => Some(group.as_str().into()),
                _ => None,
            },
            from_queue: from.map(signed),
            below_queue: below.map(signed),
        }
    }
}

impl AdminClient {
    /// What each master of `scope` holds.
    pub async fn holdings(
        &self,
        part: Part<'_>,
        scope: &Scope,
    ) -> Result<Answers<Holdings>, TargetError> {
        let others = &match part {
            Part::Broker | Part::Group(_) => OtherReaders::default(),
            Part::Topic(topic) | Part::QueuesFrom(topic, _) | Part::Queue(topic, _) => {
                self.readers_anywhere(topic).await
            }
        };
        let work = |addr: String| async move { self.holdings_at(&addr, part, others).await };
        self.ask_scope(scope, work).await
    }

    /// What [`Self::delete_group`] would give up on each master of `scope`.
    pub async fn given_up_with_group(
        &self,
        group: &GroupName,
        keep_dead_letters: bool,
        scope: &Scope,
    ) -> Result<Answers<Holdings>, TargetError> {
        let work = |addr: String| async move {
            let mut held = self
                .holdings_at(&addr, Part::Group(group), &OtherReaders::default())
                .await?;
            held.items
                .retain(|it| !keep_dead_letters || it.kind != HoldingKind::DeadLetter);
            Ok(held)
        };
        self.ask_scope(scope, work).await
    }

    /// The consumer groups that read a topic on the masters that respond (code 300).
    pub async fn readers_anywhere(&self, topic: &TopicName) -> OtherReaders {
        let header = TopicHeader {
            topic: topic.as_str().into(),
        };
        let ask = &request(request_code::QUERY_TOPIC_CONSUME_BY_WHO, &header)
            .with_ext(READERS_ONLY, "true");
        let work = |addr: String| async move {
            self.fetch(&addr, ask.clone(), GroupList::from_json).await
        };
        let answers = self.ask_scope(&Scope::Having(topic.clone()), work).await;
        let lists = answers.into_iter().flatten().flat_map(|it| it.outcome);
        let groups = lists.flat_map(|it| it.group_list).collect();
        OtherReaders {
            readers: [(topic.to_string(), groups)].into(),
        }
    }

    /// What the master at `addr` holds (code 11000). One of the `others` that has no offset there has read nothing.
    /// The list of a broker that does not know the request has one unknown item.
    pub async fn holdings_at(
        &self,
        addr: &str,
        part: Part<'_>,
        others: &OtherReaders,
    ) -> Result<Holdings, AskError> {
        let readers: usize = others.readers.values().map(BTreeSet::len).sum();
        let body = if part == Part::Broker && readers > READERS_SENT_AS_GIVEN {
            Box::pin(self.unknown_at(addr, others)).await?.to_json()
        } else {
            others.to_json()
        };
        let request = request(GET_HOLDINGS, &part.header()).with_body(body);
        let join = |all: &mut Holdings, page: Holdings| {
            all.items.extend(page.items);
            all.newest_at = all.newest_at.max(page.newest_at);
        };
        match self
            .fetch_pages(addr, request, Holdings::from_json, join)
            .await
        {
            Err(error) if error.is_unsupported() => {
                let problem = "it is a Java broker, which cannot list them";
                Ok(Holdings {
                    items: vec![Holding::unknown(HoldingKind::Other, problem)],
                    newest_at: None,
                })
            }
            other => other.map(added_up),
        }
    }

    /// Those of `others` that read a topic of the broker at `addr` and have no offset there.
    async fn unknown_at(
        &self,
        addr: &str,
        others: &OtherReaders,
    ) -> Result<OtherReaders, AskError> {
        let mut topics = Extract::<String>::default();
        self.refresh_topics(addr, &mut topics, |name, _| Some(name))
            .await?;
        let known = self.topic_readers_at(addr).await?;
        let known: BTreeSet<_> = known.pairs().collect();
        let mut unknown = OtherReaders::default();
        for topic in topics.rows() {
            for group in others.readers.get(topic).into_iter().flatten() {
                if !known.contains(&(topic.as_str(), group.as_str())) {
                    let of_topic = unknown.readers.entry(topic.clone()).or_default();
                    of_topic.insert(group.clone());
                }
            }
        }
        Ok(unknown)
    }
}

/// Several pages may count messages of one kind, topic and group, or name the same problem.
fn added_up(mut holdings: Holdings) -> Holdings {
    holdings.items.sort();
    holdings.items.dedup_by(|next, first| {
        let is_same =
            (next.kind, &next.topic, &next.group) == (first.kind, &first.topic, &first.group);
        if is_same && let (Some(sum), Some(more)) = (&mut first.messages, next.messages) {
            *sum = sum.saturating_add(more);
            return true;
        }
        next == first
    });
    holdings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counts_of_pages_add_up_and_what_is_unknown_stays_so() {
        let retries = |group, count| Holding::counted(HoldingKind::Retry, "T", Some(group), count);
        let unknown = || Holding::unknown(HoldingKind::Retry, "too many");
        let pages = Holdings {
            items: vec![
                retries("a", 2),
                unknown(),
                retries("b", 1),
                retries("a", 2),
                unknown(),
            ],
            newest_at: None,
        };
        assert_eq!(
            added_up(pages).items,
            [unknown(), retries("a", 4), retries("b", 1)]
        );
    }
}
