//! Where each request has names that may carry a namespace.
//!
//! **Invariant:** every name that a handler or a permission reads is listed here.

use crate::proto::v2::{self, Resource, settings::PubSub};

/// A request with names.
pub(crate) trait Named: Send {
    /// Its topics and its consumer group.
    fn names(
        &mut self,
    ) -> (
        impl Iterator<Item = &mut Resource> + Send,
        Option<&mut Resource>,
    );

    /// The namespace of its client, if it has one.
    fn namespace(&mut self) -> Option<String> {
        let (topics, group) = self.names();
        let mut namespaces = topics.chain(group).map(|it| &it.resource_namespace);
        namespaces.find(|it| !it.is_empty()).cloned()
    }
}

macro_rules! named {
    ($($($request:ident),+: |$it:ident| $names:expr;)+) => {$($(
        impl Named for v2::$request {
            fn names(&mut self) -> (impl Iterator<Item = &mut Resource> + Send, Option<&mut Resource>) {
                let $it = self;
                $names
            }
        }
    )+)+};
}

named! {
    QueryRouteRequest, RecallMessageRequest, EndTransactionRequest: |it| (it.topic.iter_mut(), None);
    SendMessageRequest: |it| (it.messages.iter_mut().filter_map(|one| one.topic.as_mut()), None);
    QueryAssignmentRequest, AckMessageRequest, ChangeInvisibleDurationRequest,
    ForwardMessageToDeadLetterQueueRequest, SyncLiteSubscriptionRequest:
        |it| (it.topic.iter_mut(), it.group.as_mut());
    ReceiveMessageRequest: |it| {
        let topic = it.message_queue.as_mut().and_then(|queue| queue.topic.as_mut());
        (topic.into_iter(), it.group.as_mut())
    };
    HeartbeatRequest, NotifyClientTerminationRequest: |it| (std::iter::empty(), it.group.as_mut());
    Settings: |it| {
        let (topics, group): (Vec<_>, _) = match &mut it.pub_sub {
            None => (Vec::new(), None),
            Some(PubSub::Publishing(producer)) => (producer.topics.iter_mut().collect(), None),
            Some(PubSub::Subscription(consumer)) => {
                let entries = consumer.subscriptions.iter_mut();
                let topics = entries.filter_map(|entry| entry.topic.as_mut());
                (topics.collect(), consumer.group.as_mut())
            }
        };
        (topics.into_iter(), group)
    };
}

/// A stored topic as a client in `namespace` names it.
pub(crate) fn bare<'t>(namespace: &str, topic: &'t str) -> &'t str {
    let rest = topic
        .strip_prefix(namespace)
        .filter(|_| !namespace.is_empty());
    rest.and_then(|rest| rest.strip_prefix('%'))
        .unwrap_or(topic)
}
