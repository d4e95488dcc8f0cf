//! The requests about a topic's list of queues, and the check of other changes to such a topic.
//!
//! **Invariant:** no request changes the list itself; it only states a wish.

use std::{sync::Arc, time::Duration};

use rmq_protocol::{
    body::TopicConfig,
    header::TopicHeader,
    lite::is_parent,
    order::{ATTRIBUTE, OrderChange, OrderPlan, is_kept, is_legal},
    remoting::response_code,
};
use rmq_types::system;

use super::{Orders, barrier};
use crate::shared::{Answer, Call, Capability, Failure, Shared, namespace, success};

fn kept_topic(shared: &Shared, call: &Call<'_>) -> Result<Arc<TopicConfig>, Failure> {
    let mut header: TopicHeader<'_> = call.decode()?;
    namespace::topic(shared, call, &mut header.topic);
    let topic = shared.tables.topics().get(&header.topic);
    topic.filter(|it| is_kept(&it.attributes)).ok_or_else(|| {
        let remark = format!("this broker has no such topic with {ATTRIBUTE}=true");
        Failure::new(response_code::QUERY_NOT_FOUND, remark)
    })
}

/// `GET_ORDER`.
pub(crate) fn status(orders: &Arc<Orders>, call: &Call<'_>) -> Answer {
    let topic = &kept_topic(&orders.shared, call)?.topic_name;
    let mut masters = orders.masters()?;
    let mut survey = orders.survey(topic, &mut masters)?;
    if *survey.latest() != survey.plan {
        orders.adopt(topic, |_| Ok(survey.latest().clone()))?;
        survey = orders.survey(topic, &mut masters)?;
    }
    if survey.next(0).is_some() {
        orders.shared.await_order(topic, Duration::ZERO);
    }
    let status = survey.status(orders.shared.now().millis());
    Ok(success().with_body(status.to_json()))
}

/// `CHANGE_ORDER`.
pub(crate) fn change(orders: &Arc<Orders>, call: &Call<'_>) -> Answer {
    let (shared, term) = (&orders.shared, orders.shared.role.term());
    let (config, change) = (
        kept_topic(shared, call)?,
        OrderChange::from_json(call.body)?,
    );
    let (topic, mut masters) = (config.topic_name.as_str(), orders.masters()?);
    let exists = |it: &String| masters.contains_key(it) || it == shared.identity.name.as_str();
    if (change.wanted.iter()).any(|it| !is_legal(it) || !it.keys().all(exists)) {
        return Err(Failure::parameter(
            "a list needs broker groups of this cluster, each with a legal number of queues",
        ));
    }
    if let Some(name) = &change.give_up
        && !shared.tables.groups().contains(name)
        && !orders.survey(topic, &mut masters)?.waits_for(name)
    {
        return Err(Failure::parameter(
            "only a consumer group, or a broker group that has left the list and does not respond, can be given up; \
             if a listed group is lost, remove keep.order and set it again",
        ));
    }
    tracing::info!(peer = %call.conn.peer_addr(), topic, ?change, "asked to change a list of queues");
    orders.adopt(topic, |own| {
        // After a failover, a closed plan must open the same list that its last master may have announced.
        if !orders.leads(&own.plan)
            || own.is_held
            || (own.plan.is_closed && change.wanted.is_some())
        {
            let remark = "the masters are agreeing on the topic's list of queues; try again";
            return Err(Failure::new(response_code::SERVICE_NOT_AVAILABLE, remark));
        }
        Ok(barrier::wish(
            &own.plan,
            change,
            is_parent(&config.attributes),
        ))
    })?;
    shared.wait_until_kept(term)?;
    Ok(success())
}

/// `SYNC_ORDER`.
pub(crate) fn sync(orders: &Arc<Orders>, call: &Call<'_>) -> Answer {
    let (header, plan): (TopicHeader<'_>, _) = (call.decode()?, OrderPlan::from_json(call.body)?);
    if plan.list.version > 0 && is_legal(&plan.list.queues) {
        orders.adopt(&header.topic, |_| Ok(plan))?;
    }
    // A master asks the leader for as long as its barrier holds a consumer group back.
    let own = orders.stored(&header.topic).plan;
    if orders.leads(&own) && own.floor < own.list.version {
        orders.shared.await_order(&header.topic, Duration::ZERO);
    }
    Ok(success().with_body(orders.report(&header.topic)?.to_json()))
}

/// Refuses settings that would change a topic's list without the barrier, or hide a part of it.
pub(crate) fn check_settings(shared: &Shared, topic: &TopicConfig) -> Result<(), Failure> {
    if !is_kept(&topic.attributes) {
        return Ok(());
    }
    let name = topic.topic_name.as_str();
    if name.starts_with(system::RETRY_PREFIX) || name.starts_with(system::DLQ_PREFIX) {
        return Err(Failure::parameter(
            "a retry or dead-letter topic cannot keep its order",
        ));
    }
    let current = shared.tables.topics().get(name).unwrap_or_default();
    let Some(order) = (current.kept_order.as_ref()).filter(|it| it.plan.list.version > 0) else {
        return shared.role.require(Capability::Native, "keepOrder");
    };
    let wanted = (order.plan.wanted.as_ref()).and_then(|it| it.get(shared.identity.name.as_str()));
    let write = current.write_queue_nums;
    let read = wanted.map_or(0, |it| *it as i32).max(write);
    if topic.write_queue_nums == write && topic.read_queue_nums >= read {
        return Ok(());
    }
    Err(Failure::parameter(format!(
        "topic {name} keeps its order, so it needs {write} write queues and at least {read} read queues here; change \
         its queues with `rocketmq admin topic scale` or its Topic, or remove the attribute {ATTRIBUTE}"
    )))
}
