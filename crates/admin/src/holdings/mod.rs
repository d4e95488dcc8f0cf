//! What brokers still hold: the one list behind every drain, shrink, deletion and preview.
//!
//! **Invariant:** a broker that cannot list its messages never seems empty.

mod change;
mod remains;

use rmq_protocol::{
    body::{GroupList, Holding, HoldingKind, Holdings, OtherReaders},
    header::{GET_HOLDINGS, GetHoldings, READERS_ONLY, TopicHeader},
    remoting::request_code,
};
use rmq_types::{GroupName, TopicName};

use crate::{AdminClient, Answers, AskError, Scope, TargetError, client::request};

pub use remains::Remains;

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
        let request = request(GET_HOLDINGS, &part.header()).with_body(others.to_json());
        match self.fetch(addr, request, Holdings::from_json).await {
            Err(error) if error.is_unsupported() => {
                let problem = "the broker runs Java or an older release, which cannot list them";
                Ok(Holdings {
                    items: vec![Holding::unknown(HoldingKind::Other, problem)],
                    newest_at: None,
                })
            }
            other => other,
        }
    }
}
