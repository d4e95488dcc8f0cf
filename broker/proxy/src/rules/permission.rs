//! The permissions that each gRPC request needs.
//!
//! **Invariant:** a name is checked as brokers will see it, with its namespace. A request type that is not
//! [`Protected`] cannot be served.

use rmq_auth::{Actions, Resource};

use crate::proto::v2::{self, settings::PubSub};
use crate::rules::validate::full_name;

/// One permission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Permission {
    /// To send to a topic.
    Publish(String),
    /// To read a topic.
    Subscribe(String),
    /// Either of those.
    Locate(String),
    /// To consume as a group.
    Join(String),
}

impl Permission {
    /// The resource, and the actions of which any one suffices.
    pub(crate) fn as_policy(&self) -> (Resource<'_>, Actions) {
        match self {
            Self::Publish(topic) => (Resource::topic(topic), Actions::PUB),
            Self::Subscribe(topic) => (Resource::topic(topic), Actions::SUB),
            Self::Locate(topic) => (Resource::topic(topic), Actions::PUB | Actions::SUB),
            Self::Join(group) => (Resource::Group(group), Actions::SUB),
        }
    }
}

/// A request whose permissions are known.
pub(crate) trait Protected: Sync {
    /// All of these are needed. With none, any authenticated user may send the request.
    fn permissions(&self) -> Vec<Permission>;
}

impl Protected for Permission {
    fn permissions(&self) -> Vec<Permission> {
        vec![self.clone()]
    }
}

type Named<'a> = Option<&'a v2::Resource>;

fn publishing<'a>(topics: impl IntoIterator<Item = Named<'a>>) -> Vec<Permission> {
    let mut all: Vec<_> = topics
        .into_iter()
        .map(full_name)
        .map(Permission::Publish)
        .collect();
    all.dedup();
    all
}

fn consuming<'a>(group: Named<'a>, topics: impl IntoIterator<Item = Named<'a>>) -> Vec<Permission> {
    let topics = topics.into_iter().map(full_name).map(Permission::Subscribe);
    std::iter::once(Permission::Join(full_name(group)))
        .chain(topics)
        .collect()
}

/// Producers send no group, or one without a name.
fn membership(group: Named<'_>) -> Vec<Permission> {
    match group {
        Some(named) if !named.name.is_empty() => consuming(group, []),
        _ => Vec::new(),
    }
}

macro_rules! protect {
    ($($request:ident: |$it:ident| $permissions:expr;)+) => {$(
        impl Protected for v2::$request {
            fn permissions(&self) -> Vec<Permission> {
                let $it = self;
                $permissions
            }
        }
    )+};
}

protect! {
    QueryRouteRequest: |it| vec![Permission::Locate(full_name(it.topic.as_ref()))];
    SendMessageRequest: |it| publishing(it.messages.iter().map(|one| one.topic.as_ref()));
    RecallMessageRequest: |it| publishing([it.topic.as_ref()]);
    EndTransactionRequest: |it| publishing([it.topic.as_ref()]);
    QueryAssignmentRequest: |it| consuming(it.group.as_ref(), [it.topic.as_ref()]);
    AckMessageRequest: |it| consuming(it.group.as_ref(), [it.topic.as_ref()]);
    ChangeInvisibleDurationRequest: |it| consuming(it.group.as_ref(), [it.topic.as_ref()]);
    ForwardMessageToDeadLetterQueueRequest: |it| consuming(it.group.as_ref(), [it.topic.as_ref()]);
    SyncLiteSubscriptionRequest: |it| consuming(it.group.as_ref(), [it.topic.as_ref()]);
    ReceiveMessageRequest: |it| {
        let topic = it.message_queue.as_ref().and_then(|queue| queue.topic.as_ref());
        consuming(it.group.as_ref(), [topic])
    };
    NotifyClientTerminationRequest: |it| membership(it.group.as_ref());
    HeartbeatRequest: |it| match it.client_type() {
        v2::ClientType::Producer => Vec::new(),
        _ => membership(it.group.as_ref()),
    };
    Settings: |it| match &it.pub_sub {
        None => Vec::new(),
        Some(PubSub::Publishing(producer)) => publishing(producer.topics.iter().map(Some)),
        Some(PubSub::Subscription(consumer)) => {
            let topics = consumer.subscriptions.iter().map(|entry| entry.topic.as_ref());
            consuming(consumer.group.as_ref(), topics)
        }
    };
}
