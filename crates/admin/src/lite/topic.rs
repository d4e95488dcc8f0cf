//! One lite topic: its bounds, its subscribers, each group's progress, and its messages.
//!
//! **Invariant:** looking at a lite topic neither creates it nor moves an offset.

use rmq_protocol::{
    body::{LiteTopicInfo, TopicOffset},
    header::{GetLiteTopicInfo, PullMessage, PullMessageResponse},
    remoting::{request_code, response_code},
};
use rmq_types::{TopicName, light};
use serde::Serialize;

use super::{LiteName, known_time};
use crate::{
    AdminClient, Answers, AskError, Message, Scope, TOOLS_GROUP, TargetError,
    client::{fields, refused, request},
};

/// Messages in one pull.
const PULL_MAX: i32 = 32;

/// A lite topic on one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LiteTopic {
    /// The offset of its first message.
    pub min_offset: i64,
    /// The offset that its next message gets; 0 if it does not exist.
    pub max_offset: i64,
    /// When its last message was stored, in milliseconds.
    pub last_stored_at: Option<i64>,
    /// Whether new messages go to this broker.
    pub is_home: bool,
    /// The groups that are bound to its parent.
    pub groups: Vec<LiteProgress>,
}

impl LiteTopic {
    /// Whether it has neither had a message nor has a subscriber that waits for one.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.max_offset <= 0 && self.groups.iter().all(|it| it.subscribers.is_empty())
    }
}

/// One group in one lite topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LiteProgress {
    /// The group.
    pub group: String,
    /// The offset that it consumes next; none before its first subscription.
    pub committed: Option<i64>,
    /// Stored messages that it has not consumed; none if the user may not see the group's progress.
    pub lag: Option<i64>,
    /// When the oldest of these was stored, in milliseconds.
    pub oldest_unconsumed_at: Option<i64>,
    /// The IDs of its clients that subscribe to the lite topic.
    pub subscribers: Vec<String>,
}

/// A message of a lite topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiteMessage {
    /// Its offset in the lite topic, if its record says so.
    pub offset: Option<i64>,
    /// The message, with its place in the parent topic.
    pub message: Message,
}

impl LiteMessage {
    fn new(message: Message, queue: &str) -> Self {
        let place = message.light_places().find(|it| it.0 == queue);
        let offset = place.and_then(|it| i64::try_from(it.1).ok());
        Self { offset, message }
    }
}

impl AdminClient {
    /// A lite topic on each master of its parent (codes 200075, 200076 and 200078). `None` where it has no message
    /// and would get none.
    pub async fn lite_topic(
        &self,
        parent: &TopicName,
        lite: &LiteName,
    ) -> Result<Answers<Option<LiteTopic>>, TargetError> {
        let work = |addr: String| async move { self.lite_topic_at(&addr, parent, lite).await };
        self.ask_scope(&Scope::Having(parent.clone()), work).await
    }

    async fn lite_topic_at(
        &self,
        addr: &str,
        parent: &TopicName,
        lite: &LiteName,
    ) -> Result<Option<LiteTopic>, AskError> {
        let info = self.lite_topic_info(addr, parent.as_str(), lite).await?;
        let bounds = &info.topic_offset;
        if bounds.max_offset <= 0 && !info.sharding_to_broker {
            return Ok(None);
        }
        let mut groups = Vec::new();
        for group in self.lite_parent_at(addr, parent).await?.groups {
            let mut progress = self.lite_progress(addr, group, lite, bounds).await?;
            let own = info
                .subscriber
                .iter()
                .filter(|it| it.group == progress.group);
            progress.subscribers = own.map(|it| it.client_id.clone()).collect();
            groups.push(progress);
        }
        Ok(Some(LiteTopic {
            min_offset: bounds.min_offset,
            max_offset: bounds.max_offset,
            last_stored_at: known_time(bounds.last_update_timestamp),
            is_home: info.sharding_to_broker,
            groups,
        }))
    }

    async fn lite_progress(
        &self,
        addr: &str,
        group: String,
        lite: &LiteName,
        bounds: &TopicOffset,
    ) -> Result<LiteProgress, AskError> {
        let mut progress = LiteProgress {
            group,
            ..LiteProgress::default()
        };
        match self
            .lite_group_info(addr, &progress.group, Some(lite.as_str()), 1)
            .await
        {
            Ok(Some(info)) => {
                progress.committed = super::group::committed(&info);
                let next = progress.committed.unwrap_or(0).max(bounds.min_offset);
                let lag = bounds.max_offset.saturating_sub(next).max(0);
                progress.lag = Some(lag);
                progress.oldest_unconsumed_at =
                    known_time(info.earliest_unconsumed_timestamp).filter(|_| lag > 0);
            }
            Err(error) if error.code() != Some(response_code::NO_PERMISSION) => return Err(error),
            Ok(None) | Err(_) => {}
        }
        Ok(progress)
    }

    pub(super) async fn lite_topic_info(
        &self,
        addr: &str,
        parent: &str,
        lite: &LiteName,
    ) -> Result<LiteTopicInfo, AskError> {
        let header = GetLiteTopicInfo {
            parent_topic: parent.into(),
            lite_topic: lite.as_str().into(),
        };
        let request = request(request_code::GET_LITE_TOPIC_INFO, &header);
        self.fetch(addr, request, LiteTopicInfo::from_json).await
    }

    /// At most `max` messages of a lite topic from each master of its parent, oldest first: those from offset `from`
    /// on, or else the last ones (codes 200076 and 11).
    pub async fn lite_messages(
        &self,
        parent: &TopicName,
        lite: &LiteName,
        from: Option<i64>,
        max: u16,
    ) -> Result<Answers<Vec<LiteMessage>>, TargetError> {
        let queue = &light::lite_queue(parent.as_str(), lite.as_str());
        let work = |addr: String| async move {
            let bounds = self
                .lite_topic_info(&addr, parent.as_str(), lite)
                .await?
                .topic_offset;
            let start = from.unwrap_or(bounds.max_offset.saturating_sub(max.into()));
            let start = start.max(bounds.min_offset);
            let end = start.saturating_add(max.into()).min(bounds.max_offset);
            self.read_light_queue(&addr, queue, start, end).await
        };
        self.ask_scope(&Scope::Having(parent.clone()), work).await
    }

    pub(crate) async fn read_light_queue(
        &self,
        addr: &str,
        queue: &str,
        mut next: i64,
        end: i64,
    ) -> Result<Vec<LiteMessage>, AskError> {
        let (code, mut found) = (request_code::PULL_MESSAGE, Vec::new());
        while next < end {
            let count = i32::try_from(end - next).map_or(PULL_MAX, |left| left.min(PULL_MAX));
            let header = PullMessage::of_all(TOOLS_GROUP, queue, 0, next, count);
            let answer = self.pull(addr, &header, self.options.timeout).await?;
            match answer.code {
                response_code::SUCCESS => {
                    let messages = self.decode(addr, code, &answer.body)?.into_iter();
                    found.extend(messages.map(|message| LiteMessage::new(message, queue)));
                }
                // Messages have expired since the bounds were read.
                response_code::PULL_RETRY_IMMEDIATELY | response_code::PULL_OFFSET_MOVED => {}
                response_code::PULL_NOT_FOUND => break,
                _ => return Err(refused(addr, code, answer)),
            }
            let header: PullMessageResponse = fields(addr, code, &answer.ext)?;
            if header.next_begin_offset > next {
                next = header.next_begin_offset;
            } else if answer.code == response_code::PULL_RETRY_IMMEDIATELY {
                // The broker cannot read it now, which is not the end of the queue.
                return Err(refused(addr, code, answer));
            } else {
                break;
            }
        }
        Ok(found)
    }
}
