//! What consumers have left in a group that is drained.
//!
//! **Invariant:** a consumer group that reads a topic anywhere in the cluster is waited for in every queue of
//! it, also where it has not been yet. Only a gap in that knowledge makes a drain wait for another group.

use super::ask::{BrokerToAsk, number, twice};
use super::readers::{self, Readers};
use crate::observe::{Answer, Backlog, GroupSeen, Observed};
use crate::run::cluster::objects::Parts;
use crate::status::rounded;
use futures::{StreamExt as _, TryStreamExt as _};
use rmq_admin::{AdminClient, AskError, QueueProgress, TOOLS_GROUP, TopicLags};
use rmq_operator_api::ScaleInPolicy;
use rmq_protocol::remoting::response_code::TOPIC_NOT_EXIST;
use rmq_types::{GroupName, TopicName};
use std::collections::BTreeMap;

/// Questions that wait for an answer at the same time.
const AT_ONCE: usize = 8;
const HOUR_MILLIS: i64 = 3_600_000;

/// Adds their backlog to the groups that are drained. Consumers are the master's: a group without one gets none.
pub(crate) async fn add(
    parts: Parts<'_>,
    admin: &AdminClient,
    brokers: &[BrokerToAsk],
    groups: &mut BTreeMap<i32, GroupSeen>,
) {
    let spec = &parts.cluster.spec;
    let drained: Vec<(i32, String)> = groups
        .iter()
        .filter(|(index, group)| group.cordoned || **index >= spec.brokers.groups)
        .filter_map(|(at, group)| Some((*at, readers::address(brokers, *at, group.master())?)))
        .collect();
    let known = readers::refresh(parts, admin, brokers, groups, !drained.is_empty());
    let Some(known) = Box::pin(known).await else {
        return;
    };
    let (readers, policy) = (known.readers(), spec.scale_in.policy);
    for (index, address) in drained {
        let Some(group) = groups.get_mut(&index) else {
            continue;
        };
        let found = twice(|| backlog(admin, &address, policy, &readers)).await;
        let needs_readers = group.cordoned || policy != ScaleInPolicy::WaitRetention;
        group.backlog = Some(match (found, known.gap(index).filter(|_| needs_readers)) {
            (Err(error), _) => Answer::Unknown(error.to_string()),
            // An unknown reader matters once the known ones are done, and only if there are messages.
            (Ok(left), Some(why)) if left.remaining == 0 && left.newest_at.is_some() => {
                Answer::Unknown(why.clone())
            }
            (Ok(left), _) => Answer::Known(left),
        });
    }
}

async fn backlog(
    admin: &AdminClient,
    address: &str,
    policy: ScaleInPolicy,
    readers: &Readers,
) -> Result<Backlog, AskError> {
    // First: a message that is delivered meanwhile is then counted twice instead of not at all.
    let runtime = admin.runtime(address).await?;
    let (mut lags, config) = tokio::try_join!(lags(admin, address), admin.broker_config(address))?;
    add_newcomers(admin, address, readers, &mut lags).await?;
    let of_groups = lags
        .iter()
        .map(|(group, topics)| (group, sum(topics.values().copied())));
    let slowest = of_groups
        .clone()
        .filter(|(_, lag)| *lag > 0)
        .max_by_key(|(_, lag)| *lag)
        .map(|(name, _)| name.clone());
    let unread = sum(of_groups.map(|(_, lag)| lag));
    let later = sum(runtime.delayed.values().flatten().copied());
    let undelivered = runtime.undelivered(None);
    let remaining = sum([unread, later, undelivered.total()].into_iter());
    // Last: whatever was sent meanwhile shows here.
    let newest_at = if policy == ScaleInPolicy::WaitRetention || remaining == 0 {
        admin.newest_message_at(address).await?
    } else {
        None
    };
    let mut retention_hours = number(&config, "fileReservedTime").unwrap_or_default();
    if policy == ScaleInPolicy::WaitRetention {
        retention_hours = retained_hours(admin, address).await?.max(retention_hours);
    }
    Ok(Backlog {
        remaining,
        undelivered,
        slowest_group: slowest,
        newest_at,
        retention_hours,
    })
}

/// The longest retention of a topic that may still have messages: the group's archive is unreadable without it.
async fn retained_hours(admin: &AdminClient, address: &str) -> Result<i64, AskError> {
    let report = match admin.retention_at(address, None).await {
        Err(error) if error.is_unsupported() => return Ok(0),
        other => other?,
    };
    let topics = report.topics.iter();
    let holders = topics.filter(|it| it.oldest_message_at.is_some() || report.problem.is_some());
    let millis = holders.map(|it| it.retention_millis).max().unwrap_or(0);
    Ok(millis.saturating_add(HOUR_MILLIS - 1) / HOUR_MILLIS)
}

/// What consumer groups have left in the topics of which they have offsets here. Asked about all groups, a
/// broker counts the queues that are written; asked about one, those that are read. Either may be more.
async fn lags(admin: &AdminClient, address: &str) -> Result<TopicLags, AskError> {
    let mut lags = admin.topic_lags_at(address).await?;
    // Somebody had a look at a topic, and does not come back for the rest.
    lags.remove(TOOLS_GROUP);
    let groups: Vec<GroupName> = lags
        .keys()
        .filter_map(|group| GroupName::parse(group).ok())
        .collect();
    let mut answers = futures::stream::iter(groups)
        .map(|group| async move {
            let progress = admin.progress_at(address, &group, None).await;
            progress.map(|progress| (group, progress.queues))
        })
        .buffered(AT_ONCE);
    while let Some((group, mut queues)) = answers.try_next().await? {
        queues.sort_by(|a, b| a.topic.cmp(&b.topic));
        let topics = lags.entry(group.as_str().to_owned()).or_default();
        for of_topic in queues.chunk_by(|a, b| a.topic == b.topic) {
            let lag = topics.entry(of_topic[0].topic.clone()).or_default();
            *lag = sum(of_topic.iter().map(QueueProgress::lag)).max(*lag);
        }
    }
    Ok(lags)
}

/// Who reads a topic elsewhere and has no offset here has all of it left.
async fn add_newcomers(
    admin: &AdminClient,
    address: &str,
    readers: &Readers,
    lags: &mut TopicLags,
) -> Result<(), AskError> {
    for (topic, groups) in readers {
        let is_new = |group: &&String| lags.get(*group).is_none_or(|has| !has.contains_key(topic));
        let new: Vec<&String> = groups.iter().filter(is_new).collect();
        let (false, Ok(name)) = (new.is_empty(), TopicName::parse(topic)) else {
            continue;
        };
        let queues = match admin.topic_status_at(address, &name).await {
            Err(error) if error.code() == Some(TOPIC_NOT_EXIST) => continue,
            other => other?,
        };
        let kept = sum(queues.iter().map(|one| one.max.saturating_sub(one.min)));
        for group in new {
            let topics = lags.entry(group.clone()).or_default();
            topics.insert(topic.clone(), kept);
        }
    }
    Ok(())
}

pub(crate) fn sum(counts: impl Iterator<Item = i64>) -> i64 {
    counts.fold(0, |sum, count| sum.saturating_add(count.max(0)))
}

/// Keeps the figures that a status has until new ones are due. That something is left, or nothing, is never
/// held back: the plan decides by it.
pub(crate) fn steady(parts: Parts<'_>, observed: &mut Observed) {
    for (index, group) in &mut observed.groups {
        let (Some(Answer::Known(backlog)), Some(object)) =
            (&mut group.backlog, parts.group(*index))
        else {
            continue;
        };
        let Some(drain) = object.status.as_ref().and_then(|s| s.drain.as_ref()) else {
            continue;
        };
        let told = drain.remaining_messages.unwrap_or_default();
        let moved =
            (rounded(backlog.remaining), &backlog.slowest_group) != (told, &drain.slowest_group);
        if moved && told > 0 && backlog.remaining > 0 && !parts.context.figures.are_due(&object) {
            backlog.remaining = told;
            backlog.slowest_group.clone_from(&drain.slowest_group);
        }
    }
}
