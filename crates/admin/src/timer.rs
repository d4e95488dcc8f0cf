//! Timer messages: listing the pending ones, and recalling one.
//!
//! **Invariant:** a recall goes to the master of the group that its handle names, and can be repeated.

use rmq_protocol::{
    body::PendingTimers,
    header::{LIST_TIMERS, ListTimers, RecallMessage},
    remoting::request_code,
    timer::{InvalidRecallHandle, RecallHandle},
};
use rmq_types::{Timestamp, TopicName};

use crate::{
    AdminClient, Answers, AskError, BrokerRef, Scope, TargetError, client::request,
    send::PRODUCER_GROUP,
};

/// Which pending timer messages to report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimerQuery {
    /// Only those of this topic.
    pub topic: Option<TopicName>,
    /// List the messages that are due at this time or later.
    pub due_from: Option<Timestamp>,
    /// How many messages each broker lists, up to 1,000; 0 for the counts alone.
    pub max: u16,
}

/// A message that will not be delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recalled {
    /// Its topic.
    pub topic: String,
    /// The broker group that held it.
    pub broker: String,
    /// The producer's id of it.
    pub unique_id: String,
}

/// Why a message was not recalled.
#[derive(Debug, thiserror::Error)]
pub enum RecallError {
    /// The caller's mistake.
    #[error(transparent)]
    Handle(#[from] InvalidRecallHandle),
    /// The broker group was not found.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// The master refused, for example because the message is due, or did not respond.
    #[error(transparent)]
    Broker(#[from] AskError),
}

impl AdminClient {
    /// The pending timer messages of each master. Java brokers refuse this request.
    pub async fn pending_timers(
        &self,
        scope: &Scope,
        query: &TimerQuery,
    ) -> Result<Answers<PendingTimers>, TargetError> {
        let work = |addr: String| async move { self.pending_timers_at(&addr, query).await };
        self.ask_scope(scope, work).await
    }

    /// The pending timer messages of the broker at `addr`.
    pub async fn pending_timers_at(
        &self,
        addr: &str,
        query: &TimerQuery,
    ) -> Result<PendingTimers, AskError> {
        let header = ListTimers {
            topic: query.topic.as_ref().map(|topic| topic.as_str().into()),
            due_from: query.due_from.map(Timestamp::millis),
            max: query.max.into(),
        };
        let request = request(LIST_TIMERS, &header);
        self.fetch(addr, request, PendingTimers::from_json).await
    }

    /// Recalls a timer message by the handle that its send or a listing returned (code 370).
    pub async fn recall(&self, handle: &str) -> Result<Recalled, RecallError> {
        let RecallHandle {
            topic,
            broker_name: broker,
            unique_key,
            ..
        } = RecallHandle::decode(handle)?;
        let scope = Scope::Brokers(vec![BrokerRef::Name(broker.clone())]);
        let master = self.targets(&scope).await?.pop();
        let Some(addr) = master.and_then(|master| master.addr) else {
            return Err(AskError::NoMaster { broker }.into());
        };
        let header = RecallMessage {
            producer_group: Some(PRODUCER_GROUP.into()),
            topic: topic.as_str().into(),
            recall_handle: handle.into(),
        };
        self.ask(&addr, request(request_code::RECALL_MESSAGE, &header))
            .await?;
        Ok(Recalled {
            topic,
            broker,
            unique_id: unique_key,
        })
    }
}
