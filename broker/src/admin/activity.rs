//! A summary of all topics and groups in one response, and the names that a user may see.
//!
//! **Invariant:** the figures are those of codes 202, 208 and 303 added up, so a list and a detail
//! page agree. No lock is held for longer than one topic or group takes.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use rmq_auth::{Actions, Resource};
use rmq_protocol::body::{
    Activity, ConsumeStats, GroupActivity, MessageModel, SubscriptionGroupConfig, TopicActivity,
    TopicBacklog, TopicConfig, VisibleNames,
};

use super::{is_left_behind, progress};
use crate::{
    features::Features,
    lite,
    metrics::Stat,
    shared::{Answer, Call, Shared, success},
};

/// `GET_ACTIVITY`.
pub(crate) fn summary(features: &Arc<Features>, _call: &Call<'_>) -> Answer {
    let shared = &features.shared;
    // Offsets are stored by topic, so a search for each group's topics would be quadratic.
    let mut backlogs: HashMap<String, Vec<TopicBacklog>> = HashMap::new();
    let ((_, groups), mut pairs) = (shared.tables.groups().snapshot(), BTreeSet::new());
    for group in &groups {
        pairs.extend(
            lite::sums(&shared.tables, group).map(|it| (it.to_owned(), group.group_name.clone())),
        );
    }
    for topic in shared.tables.offsets().topics() {
        let groups = shared.tables.offsets().groups_of(&topic).into_iter();
        pairs.extend(groups.map(|group| (topic.to_string(), group)));
    }
    for (topic, group) in pairs {
        let backlog = backlog(features, &group, topic);
        backlogs.entry(group).or_default().extend(backlog);
    }
    let (_, topics) = shared.tables.topics().snapshot();
    let groups = groups.into_iter().map(|config| {
        let topics = backlogs.remove(&config.group_name).unwrap_or_default();
        group(features, &config, topics)
    });
    let activity = Activity {
        topics: topics.iter().map(|config| topic(shared, config)).collect(),
        groups: groups.collect(),
    };
    Ok(success().with_body(activity.to_json()))
}

fn topic(shared: &Shared, config: &TopicConfig) -> TopicActivity {
    let name = config.topic_name.as_str();
    let queues = 0..config.read_queue_nums.max(config.write_queue_nums).max(0) as u32;
    let sizes = queues.map(|queue| {
        let bounds = shared.queues().bounds(name, queue);
        bounds.max - bounds.min
    });
    let (stats, now) = (&shared.stats, shared.now());
    TopicActivity {
        messages: Some(sizes.sum()),
        rate: Some(stats.minute_rate(now, Stat::TopicPutNums, name)),
        ..config.into()
    }
}

fn group(
    features: &Features,
    config: &SubscriptionGroupConfig,
    topics: Vec<TopicBacklog>,
) -> GroupActivity {
    let (shared, name) = (&features.shared, config.group_name.as_str());
    let history = shared.tables.history();
    let online = shared.sessions.consumers().view(name);

    GroupActivity {
        name: name.to_owned(),
        enabled: config.consume_enable,
        broadcasting: online.as_ref().map_or_else(
            || history.last_subscriptions(name).broadcasting,
            |view| view.model == MessageModel::Broadcasting,
        ),
        pops: lite::parent_of(&shared.tables, name).is_some()
            || topics
                .iter()
                .any(|backlog| !features.pops.of_group(&backlog.topic, name).is_empty()),
        clients: Some(online.map_or(0, |view| view.members.len())),
        topics,
    }
}

fn backlog(features: &Features, group: &str, topic: String) -> Option<TopicBacklog> {
    let shared = &features.shared;
    let queues = shared.queues();
    let config = shared.tables.topic(&topic).ok();
    let config = config.filter(|_| !is_left_behind(&shared.sessions, group, &topic))?;
    let mut stats = ConsumeStats::default();
    progress::add_queues(
        features,
        &mut stats,
        (&topic, group),
        config.read_queue_nums,
    );
    let mut backlog = TopicBacklog {
        topic,
        rate: stats.consume_tps,
        ..TopicBacklog::default()
    };
    for (queue, offsets) in &stats.offset_table {
        let first = queues.min(&queue.topic, queue.queue_id as u32);
        let (ready, in_flight) = offsets.ready_and_in_flight(first);
        backlog.ready += ready;
        backlog.in_flight += in_flight;
        if ready + in_flight > 0 {
            let age =
                progress::span(features, &queues, (&queue.topic, group, queue.queue_id)).delay_time;
            backlog.oldest_millis = backlog.oldest_millis.max((age > 0).then_some(age));
        }
    }
    Some(backlog)
}

/// `GET_VISIBLE_NAMES`: the topics and groups whose statistics the caller may request.
pub(crate) fn visible_names(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let caller = shared.access.caller(call);
    let mut names = VisibleNames {
        authentication: shared.access.is_enforced(),
        everything: caller.is_unrestricted(),
        ..VisibleNames::default()
    };
    if !names.everything {
        names.cluster = caller.may(
            Resource::Cluster(shared.identity.cluster.as_str()),
            Actions::GET | Actions::LIST,
        );
        for topic in shared.tables.topics().snapshot().1 {
            if caller.may(
                Resource::topic(&topic.topic_name),
                Actions::GET | Actions::SUB | Actions::PUB,
            ) {
                names.topics.insert(topic.topic_name.clone());
            }
        }
        for group in shared.tables.groups().snapshot().1 {
            if caller.may(
                Resource::Group(&group.group_name),
                Actions::GET | Actions::SUB,
            ) {
                names.groups.insert(group.group_name.clone());
            }
        }
        names.changes = Some(changes(shared, call));
    }
    Ok(success().with_body(names.to_json()))
}

/// The resources on which the caller has each action that changes something, and those that it may read.
fn changes(shared: &Shared, call: &Call<'_>) -> BTreeMap<String, BTreeSet<String>> {
    let (_, topics) = shared.tables.topics().snapshot();
    let (_, groups) = shared.tables.groups().snapshot();
    let (caller, directory) = (shared.access.caller(call), shared.access.directory());
    let user = shared
        .access
        .event(call)
        .user
        .and_then(|name| directory.get(name));
    let policies = user.map(|user| user.acl().policies()).unwrap_or_default();
    // A pattern stands for the topics and groups that do not exist yet.
    let patterns = policies
        .iter()
        .flat_map(|policy| &policy.entries)
        .map(|entry| {
            let pattern = entry.resource.as_str();
            pattern.split_once(':').map_or(pattern, |(_, name)| name)
        });
    let topics = topics
        .iter()
        .map(|it| it.topic_name.as_str())
        .chain(patterns.clone());
    let groups = groups
        .iter()
        .map(|it| it.group_name.as_str())
        .chain(patterns);
    let cluster = shared.identity.cluster.as_str();
    let resources = topics
        .map(|name| ("Topic", name, Resource::topic(name)))
        .chain(groups.map(|name| ("Group", name, Resource::Group(name))))
        .chain([("Cluster", cluster, Resource::Cluster(cluster))]);
    let mut changes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (kind, name, resource) in resources {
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
            }
        }
    }
    changes
}
