//! The list of queues of a topic that keeps its order: its status, a preview, and the request for another list.
//!
//! **Invariant:** every call can be repeated. The brokers finish a change by themselves.

use rmq_protocol::{
    body::{PERM_READ, PERM_WRITE, TopicConfig},
    order::{
        ATTRIBUTE, CHANGE_ORDER, GET_ORDER, OrderChange, OrderPhase, OrderStatus, QueueCounts,
        is_legal,
    },
    remoting::{Command, response_code},
};
use rmq_types::{TopicName, limits::QUEUES_MAX};
use serde::Serialize;

use crate::{AdminClient, AskError, NameServerError};

/// What a request for a list would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OrderPreview {
    /// The state before it.
    pub status: OrderStatus,
    /// Whether it differs from the list that the topic has or will have.
    pub changes: bool,
    /// Whether remoting producers use the topic, and would pause for up to 35 s.
    pub pauses_remoting: bool,
}

/// Why a list of queues was not read or changed.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    /// The topic has no fixed list.
    #[error("topic {0} does not keep its order; set the attribute keep.order=true first")]
    NotKept(TopicName),
    /// The pause was not allowed.
    #[error("the change would pause remoting producers for up to 35 s, which needs a confirmation")]
    NeedsPause,
    /// The same call may succeed later.
    #[error("{0}")]
    Waits(String),
    /// The list is illegal.
    #[error("{0}")]
    Invalid(String),
    /// The NameServers failed.
    #[error(transparent)]
    NameServer(#[from] NameServerError),
    /// A broker failed.
    #[error(transparent)]
    Ask(#[from] AskError),
}

impl AdminClient {
    /// The state of a topic's list, for which one master asks the others; `None` if it does not keep its order.
    pub async fn order_status(&self, topic: &TopicName) -> Result<Option<OrderStatus>, OrderError> {
        let (route, mut failure, mut is_plain) = (self.route(topic).await?, None, false);
        let (mut masters, list) = (route.masters(), route.data.queue_list.as_ref());
        // A group outside the list may have an outdated plan.
        masters.sort_by_key(|one| list.is_none_or(|it| !it.queues.contains_key(one.label())));
        for master in masters {
            let request = Command::request(GET_ORDER).with_ext("topic", topic.to_string());
            let asked =
                async { (self.fetch(master.address()?, request, OrderStatus::from_json)).await };
            match asked.await {
                Ok(status) => return Ok(Some(status)),
                Err(it)
                    if it.is_unsupported() || it.code() == Some(response_code::QUERY_NOT_FOUND) =>
                {
                    is_plain = list.is_none();
                }
                Err(error) => failure = Some(error),
            }
        }
        (failure.filter(|_| !is_plain)).map_or(Ok(None), |error| Err(error.into()))
    }

    async fn kept_order(&self, topic: &TopicName) -> Result<OrderStatus, OrderError> {
        let status = self.order_status(topic).await?;
        status.ok_or_else(|| OrderError::NotKept(topic.clone()))
    }

    /// What [`Self::change_order`] would do. Changes nothing.
    pub async fn preview_order(
        &self,
        topic: &TopicName,
        wanted: &QueueCounts,
    ) -> Result<OrderPreview, OrderError> {
        if !is_legal(wanted) {
            return Err(OrderError::Invalid(format!(
                "a list needs at least one broker group, each with a legal name and 1 to {QUEUES_MAX} queues"
            )));
        }
        let status = self.kept_order(topic).await?;
        let changes = status.target() != wanted;
        Ok(OrderPreview {
            changes,
            pauses_remoting: changes && status.queues != *wanted && status.has_remoting_producers,
            status,
        })
    }

    /// Creates the queues of `wanted`, and asks the brokers to make it the topic's list. Does not wait for that.
    pub async fn change_order(
        &self,
        topic: &TopicName,
        wanted: &QueueCounts,
        allow_pause: bool,
    ) -> Result<OrderStatus, OrderError> {
        let preview = self.preview_order(topic, wanted).await?;
        let status = preview.status;
        if !preview.changes && status.waits_for.is_empty() {
            return Ok(status);
        }
        let leader = self.order_leader(&status).await?;
        if preview.pauses_remoting && !allow_pause {
            return Err(OrderError::NeedsPause);
        }
        // To cancel a change must work while a group is away.
        if !preview.changes || status.queues != *wanted {
            Box::pin(self.check_name_servers_keep(topic)).await?;
            Box::pin(self.add_listed_queues(topic, &leader, wanted)).await?;
        }
        if !preview.changes {
            return self.kept_order(topic).await;
        }
        let change = OrderChange {
            wanted: Some(wanted.clone()),
            give_up: None,
        };
        self.send_order_change(topic, &leader, &change).await
    }

    /// Stops waiting for a consumer group, which then reads the old and the new part side by side, or for a lost broker
    /// group of an earlier list. It holds for the present change only.
    pub async fn give_up_order(
        &self,
        topic: &TopicName,
        blocker: &str,
    ) -> Result<OrderStatus, OrderError> {
        let leader = self.order_leader(&self.kept_order(topic).await?).await?;
        let change = OrderChange {
            wanted: None,
            give_up: Some(blocker.to_owned()),
        };
        self.send_order_change(topic, &leader, &change).await
    }

    async fn send_order_change(
        &self,
        topic: &TopicName,
        leader: &str,
        change: &OrderChange,
    ) -> Result<OrderStatus, OrderError> {
        let request = Command::request(CHANGE_ORDER).with_ext("topic", topic.to_string());
        match self.tell(leader, request.with_body(change.to_json())).await {
            Ok(()) => self.kept_order(topic).await,
            Err(AskError::Refused {
                code: response_code::SERVICE_NOT_AVAILABLE,
                remark,
                ..
            }) => Err(OrderError::Waits(remark)),
            Err(error) => Err(error.into()),
        }
    }

    async fn order_leader(&self, status: &OrderStatus) -> Result<String, OrderError> {
        match status.queues.keys().next() {
            Some(first) if status.phase != OrderPhase::Fixing => self.listed_master(first).await,
            _ => Err(OrderError::Waits(status.waits_for.iter().fold(
                "the brokers are still fixing the topic's list of queues".to_owned(),
                |text, why| format!("{text}; {why}"),
            ))),
        }
    }

    async fn listed_master(&self, name: &str) -> Result<String, OrderError> {
        let (_, mut info) = self.expected_brokers().await?;
        let group = info.broker_addr_table.remove(name);
        (group.and_then(|mut it| it.broker_addrs.remove(&0)))
            .ok_or_else(|| OrderError::Waits(format!("broker group {name} has no master")))
    }

    /// Producers that ask a NameServer without this feature would choose from another list.
    async fn check_name_servers_keep(&self, topic: &TopicName) -> Result<(), OrderError> {
        for addr in self.name_servers() {
            let one = self.with_name_servers(std::slice::from_ref(addr));
            if let Ok(route) = one.registered_route(topic).await
                && route.data.queue_list.is_none()
                && !route.write_queues().is_empty()
            {
                return Err(OrderError::Waits(format!(
                    "NameServer {addr} does not serve the topic's list of queues; Java's NameServers do not support keepOrder"
                )));
            }
        }
        Ok(())
    }

    /// Uses the usual request, so that rights and quotas apply. The queues take no sends before their list opens.
    async fn add_listed_queues(
        &self,
        topic: &TopicName,
        leader: &str,
        wanted: &QueueCounts,
    ) -> Result<(), OrderError> {
        let model = self.topic_config(leader, topic).await?;
        let model = model.ok_or_else(|| OrderError::NotKept(topic.clone()))?;
        for (name, count) in wanted {
            let addr = self.listed_master(name).await?;
            let before = self.topic_config(&addr, topic).await?;
            let mut after = before.clone().unwrap_or_else(|| TopicConfig {
                read_queue_nums: 0,
                write_queue_nums: 0,
                ..model.clone()
            });
            after.read_queue_nums = after.read_queue_nums.max(*count as i32);
            after.perm |= model.perm & (PERM_READ | PERM_WRITE);
            after.attributes.insert(ATTRIBUTE.into(), "true".into());
            if before.as_ref() != Some(&after) {
                self.put_topic_config(&addr, &after).await?;
            }
        }
        Ok(())
    }
}
