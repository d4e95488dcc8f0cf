//! The figures of a topic or group in a summary, and the names that a user may see.
//!
//! **Invariant:** the figures are those of codes 202, 208 and 303 added up, so a list and a detail
//! page agree. No lock is held for longer than one topic or group takes.

use std::{collections::BTreeMap, sync::Arc};

use rmq_auth::{Actions, Resource};
use rmq_protocol::body::{
    GroupActivity, MessageModel, Rates, SubscriptionGroupConfig, TopicActivity, TopicBacklog,
    TopicConfig, VisibleNames,
};

use super::{page::Pager, progress, stuck};
use crate::{
    features::Features,
    lite,
    metrics::Stat,
    shared::{Answer, Call, Shared, access::Access},
};

/// The size of a topic is estimated from so many of the newest records of its fullest queue.
const SIZE_SAMPLE: i64 = 64;

/// Whether a backlog has the age of its oldest message, which takes a read for each queue that lags.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ages {
    Read,
    Skipped,
}

pub(super) fn topic(shared: &Shared, config: &TopicConfig) -> TopicActivity {
    let name = config.topic_name.as_str();
    let mut messages = 0;
    let mut fullest = (0, 0, 0);
    for queue in 0..config.read_queue_nums.max(config.write_queue_nums).max(0) as u32 {
        let bounds = shared.queues().bounds(name, queue);
        messages += bounds.max - bounds.min;
        fullest = fullest.max((bounds.max - bounds.min, bounds.max, queue));
    }
    let (held, end, queue) = fullest;
    let count = held.min(SIZE_SAMPLE);
    let mean = match count {
        ..=0 => Some(0.0),
        _ => (shared.store).mean_record_bytes(name, queue, (end - count) as u64, count as u64),
    };
    TopicActivity {
        messages: Some(messages),
        bytes: mean.map(|mean| (mean * messages as f64).round() as i64),
        rate: Some((shared.stats).minute_rate(shared.now(), Stat::TopicPutNums, name)),
        ..config.into()
    }
}

pub(super) fn group(
    features: &Features,
    config: &SubscriptionGroupConfig,
    topics: &[Arc<TopicConfig>],
    ages: Ages,
) -> GroupActivity {
    let (shared, name) = (&features.shared, config.group_name.as_str());
    let topics: Vec<_> = topics
        .iter()
        .map(|it| backlog(features, name, it, ages))
        .collect();
    let history = shared.tables.history();
    let online = shared.sessions.consumers().view(name);
    let dead_letters = shared.letter_counts(name);
    let has_popped = topics
        .iter()
        .any(|backlog| !features.pops.of_group(&backlog.topic, name).is_empty());
    // The state of pops outlasts a return to pull.
    let has_returned = config.mode() == Some(rmq_protocol::body::MessageRequestMode::Pull);
    GroupActivity {
        name: name.to_owned(),
        enabled: config.consume_enable,
        broadcasting: online.as_ref().map_or_else(
            || history.last_subscriptions(name).broadcasting,
            |view| view.model == MessageModel::Broadcasting,
        ),
        pops: lite::parent_of(&shared.tables, name).is_some() || (has_popped && !has_returned),
        dead_letters: Some(dead_letters),
        rates: stuck::flows(shared, name).map(|it| Rates::of(&it)),
        // After a change of master, a client is also connected through its former one.
        clients: Some(shared.sessions.consumers().client_ids(name).len()),
        topics,
    }
}

fn backlog(features: &Features, group: &str, config: &TopicConfig, ages: Ages) -> TopicBacklog {
    let topic = config.topic_name.as_str();
    let queues = features.shared.queues();
    let mut backlog = TopicBacklog {
        topic: topic.to_owned(),
        rate: progress::rate(&features.shared, topic, group),
        ..TopicBacklog::default()
    };
    let rows = progress::queue_rows(features, (topic, group), config.read_queue_nums, |_, _| {
        None
    });
    for (id, offsets) in (0..).zip(rows) {
        let (ready, in_flight) = offsets.ready_and_in_flight(queues.min(topic, id));
        backlog.ready += ready;
        backlog.in_flight += in_flight;
        if ages == Ages::Read && ready + in_flight > 0 {
            let age = progress::delay(features, &queues, (topic, group, id));
            backlog.oldest_millis = backlog.oldest_millis.max((age > 0).then_some(age));
        }
    }
    backlog
}

/// `GET_VISIBLE_NAMES`: the topics and groups whose statistics the caller may request.
pub(crate) fn visible_names(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let caller = shared.access.caller(call);
    let mut names = VisibleNames {
        authentication: shared.access.is_enforced(),
        everything: caller.is_unrestricted(),
        ..VisibleNames::default()
    };
    let mut pager = Pager::of(call)?;
    if names.everything {
        return Ok(pager.finish().with_body(names.to_json()));
    }
    let changes = names.changes.insert(BTreeMap::new());
    // Every action that makes a name visible is among these, so a name without rows is not in the response.
    let mut add_changes = |kind: &str, name: &str, resource: Resource<'_>| {
        let mut rows = 0;
        for (action, actions) in [
            ("Create", Actions::CREATE),
            ("Update", Actions::UPDATE),
            ("Delete", Actions::DELETE),
            ("Pub", Actions::PUB),
            ("Sub", Actions::SUB),
            ("Read", Actions::SUB | Actions::GET),
        ] {
            if caller.may(resource, actions) {
                let allowed = changes.entry(action.to_owned()).or_default();
                allowed.insert(format!("{kind}:{name}"));
                rows = 1;
            }
        }
        rows
    };
    let cluster = shared.identity.cluster.as_str();
    names.cluster = caller.may(Resource::Cluster(cluster), Actions::GET | Actions::LIST);
    if pager.begin_part().is_some() {
        add_changes("Cluster", cluster, Resource::Cluster(cluster));
        for pattern in patterns(&shared.access, call) {
            add_changes("Topic", &pattern, Resource::topic(&pattern));
            add_changes("Group", &pattern, Resource::Group(&pattern));
        }
    }
    pager.each(shared.tables.topics(), |topic| {
        let name = &topic.topic_name;
        if caller.may(
            Resource::topic(name),
            Actions::GET | Actions::SUB | Actions::PUB,
        ) {
            names.topics.insert(name.clone());
        }
        add_changes("Topic", name, Resource::topic(name))
    });
    pager.each(shared.tables.groups(), |group| {
        let name = &group.group_name;
        if caller.may(Resource::Group(name), Actions::GET | Actions::SUB) {
            names.groups.insert(name.clone());
        }
        add_changes("Group", name, Resource::Group(name))
    });
    Ok(pager.finish().with_body(names.to_json()))
}

/// The names in the caller's policies. They stand for the topics and groups that do not exist yet.
fn patterns(access: &Access, call: &Call<'_>) -> Vec<String> {
    let directory = access.directory();
    let user = access.event(call).user.and_then(|name| directory.get(name));
    let policies = user.map(|user| user.acl().policies()).unwrap_or_default();
    let entries = policies.iter().flat_map(|policy| &policy.entries);
    let names = entries.map(|entry| {
        let pattern = entry.resource.as_str();
        pattern.split_once(':').map_or(pattern, |(_, name)| name)
    });
    names.map(str::to_owned).collect()
}
