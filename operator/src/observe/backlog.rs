//! What a group that is drained still holds.
//!
//! **Invariant:** a consumer group that reads a topic anywhere in the cluster is waited for in every queue of
//! it, also where it has not been yet. Only a gap in that knowledge makes a drain wait for another group.

use super::ask::{BrokerToAsk, number, twice};
use super::readers;
use crate::live::objects::ClusterHandle;
use crate::model::{Answer, Backlog, GroupSeen, Observed};
use rmq_admin::{AdminClient, AskError, Extract, Part, order_wait};
use rmq_operator_api::{Expendable, ScaleInPolicy};
use rmq_protocol::body::{HoldingKind, Holdings, OtherReaders, TopicConfig};
use rmq_protocol::order::is_kept;
use rmq_types::{Clock as _, SystemClock, TopicName};
use std::collections::{BTreeMap, BTreeSet};

/// Adds their backlog to the groups that are drained. Consumers are the master's: a group without one gets none.
pub(crate) async fn add(
    handle: ClusterHandle<'_>,
    admin: &AdminClient,
    brokers: &[BrokerToAsk],
    groups: &mut BTreeMap<i32, GroupSeen>,
) {
    let spec = &handle.cluster.spec;
    let drained: Vec<(i32, String)> = groups
        .iter()
        .filter(|(index, group)| group.cordoned || **index >= spec.brokers.groups)
        .filter_map(|(at, group)| Some((*at, readers::address(brokers, *at, group.master())?)))
        .collect();
    let known = readers::refresh(handle, admin, brokers, groups, !drained.is_empty());
    let Some(known) = Box::pin(known).await.filter(|_| !drained.is_empty()) else {
        return;
    };
    let others = OtherReaders {
        readers: known.readers(),
    };
    for (index, address) in drained {
        let Some(group) = groups.get_mut(&index) else {
            continue;
        };
        let by_age =
            index >= spec.brokers.groups && spec.scale_in.policy == ScaleInPolicy::WaitRetention;
        let found =
            twice(|| backlog(admin, &address, &others, &spec.scale_in.give_up, by_age)).await;
        group.backlog = Some(match (found, known.gap(index).filter(|_| !by_age)) {
            (Err(error), _) => Answer::Unknown(error.to_string()),
            // An unknown reader matters once the known ones are done, and only if there are messages.
            (Ok((left, true)), Some(why)) if left.waiting_for.is_none() => {
                Answer::Unknown(why.clone())
            }
            (Ok((left, _)), _) => Answer::Known(left),
        });
    }
}

/// The backlog, and whether the broker has any message at all.
async fn backlog(
    admin: &AdminClient,
    address: &str,
    others: &OtherReaders,
    give_up: &[Expendable],
    by_age: bool,
) -> Result<(Backlog, bool), AskError> {
    let holdings = admin.holdings_at(address, Part::Broker, others).await?;
    let has_messages = !holdings.items.is_empty();
    let mut backlog = Backlog::of(&holdings, give_up);
    if by_age {
        let config = admin.broker_config(address).await?;
        backlog.retention_hours = number(&config, "fileReservedTime").unwrap_or_default();
        if backlog.has_log_expired(SystemClock.now()) {
            backlog = Backlog::of(&outliving_the_log(holdings), give_up);
        }
    }
    if let Some(why) = Box::pin(needed_for_order(admin, address)).await? {
        (backlog.waiting_for, backlog.keeps_order) = (Some(why), true);
    }
    Ok((backlog, has_messages))
}

/// Why a fixed list of queues still needs the group. Closing a group diverts none of its keys.
async fn needed_for_order(admin: &AdminClient, address: &str) -> Result<Option<String>, AskError> {
    let mut kept = Extract::<(String, i32)>::default();
    let pick =
        |name, it: TopicConfig| is_kept(&it.attributes).then_some((name, it.write_queue_nums));
    admin.refresh_topics(address, &mut kept, pick).await?;
    for (name, write_queues) in kept.rows() {
        let Ok(name) = TopicName::parse(name) else {
            continue;
        };
        let why = match admin.order_status(&name).await {
            Ok(status) if let Some(why) = status.as_ref().and_then(order_wait) => why,
            Ok(_) if *write_queues == 0 => continue,
            Ok(_) => "it lists this group; see its Topic, or use `admin topic scale`".to_owned(),
            Err(error) => error.to_string(),
        };
        return Ok(Some(format!("topic {name} keeps its order: {why}")));
    }
    Ok(None)
}

/// A broker never deletes its last log file, so it lists the messages in there even after their retention.
fn outliving_the_log(mut holdings: Holdings) -> Holdings {
    use HoldingKind::{Delayed, History, Other, Timer, Transaction};
    let history = holdings.items.iter().filter(|it| it.kind == History);
    let retained: BTreeSet<String> = history.map(|it| it.topic.clone()).collect();
    holdings.items.retain(|it| {
        matches!(it.kind, Delayed | Timer | Transaction | Other)
            || it.messages.is_none()
            || retained.contains(&it.topic)
    });
    holdings
}

/// Keeps the figures that a status has until new ones are due. That something is left, or nothing, is never
/// held back: the plan decides by it.
pub(crate) fn steady(handle: ClusterHandle<'_>, observed: &mut Observed) {
    for (index, group) in &mut observed.groups {
        let (Some(Answer::Known(backlog)), Some(object)) =
            (&mut group.backlog, handle.group(*index))
        else {
            continue;
        };
        let Some(drain) = object.status.as_ref().and_then(|s| s.drain.as_ref()) else {
            continue;
        };
        let told = drain.remaining_messages.unwrap_or_default();
        let moved = (
            backlog.remaining,
            &backlog.slowest_group,
            &backlog.waiting_for,
        ) != (told, &drain.slowest_group, &drain.waiting_for);
        let still_waits = drain.waiting_for.is_some() && backlog.waiting_for.is_some();
        if moved && still_waits && !handle.context.figures.are_due(&object) {
            backlog.remaining = told;
            backlog.slowest_group.clone_from(&drain.slowest_group);
            backlog.waiting_for.clone_from(&drain.waiting_for);
        }
    }
}
