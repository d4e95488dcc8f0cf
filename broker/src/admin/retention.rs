//! What each topic retains, and what another retention would remove.
//!
//! **Invariant:** a report and a scrape never wait for the bucket. A preview does, and fails rather than count too
//! few messages.

use std::{collections::BTreeSet, sync::Arc};

use rmq_protocol::{
    body::{RetentionPreview, RetentionReport, RetentionSource, TopicConfig, TopicRetention},
    header::{GetRetention, PreviewRetention},
    retention::{ATTRIBUTE, Retention},
};
use rmq_store::Boundary;
use rmq_types::{AgreedTime, Timestamp, system};

use super::page::{Pager, rows_for};
use crate::{
    features::Features,
    metrics::{Merge, Page, gauge},
    retention::change,
    shared::{Answer, Call, Failure, Queues, Shared, Tables, retention, success},
};

/// Topics that have series of their own.
const SERIES_MAX: usize = 100;

/// `GET_RETENTION`.
pub(crate) fn report(features: &Arc<Features>, call: &Call<'_>) -> Answer {
    let header: GetRetention<'_> = call.decode()?;
    let (shared, settings) = (&features.shared, features.shared.settings.get());
    let named = header.topic.as_deref().unwrap_or_default();
    shared.tables.check_not_light(named, "retention")?;
    let mut pager = Pager::of(call)?;
    let mut topics = Vec::new();
    match header.topic.as_deref() {
        Some(topic) => topics.push(shared.tables.topic(topic)?),
        None => pager.each(shared.tables.topics(), |config| {
            if system::is_system_topic(&config.topic_name) {
                return 0;
            }
            topics.push(Arc::clone(config));
            rows_for(config.read_queue_nums)
        }),
    }
    let mut topics = listed(features, &topics);
    for topic in &mut topics {
        topic.oldest_message_at = oldest(shared, topic);
    }
    let report = RetentionReport {
        has_archive: settings.has_archive(),
        log_millis: retention::log_millis(&settings),
        problem: features.archive.status().problem,
        topics,
    };
    Ok(pager.finish().with_body(report.to_json()))
}

fn users_topics(tables: &Tables) -> Vec<Arc<TopicConfig>> {
    let (_, mut topics) = tables.topics().snapshot();
    topics.retain(|it| !system::is_system_topic(&it.topic_name));
    topics
}

/// What memory knows of these topics.
fn listed(features: &Features, topics: &[Arc<TopicConfig>]) -> Vec<TopicRetention> {
    let settings = features.shared.settings.get();
    let usages = features.archive.usages();
    let now = features.shared.agreed();
    let describe = |config: &Arc<TopicConfig>| {
        let (name, attributes) = (&config.topic_name, &config.attributes);
        let in_force = retention::in_force(name, attributes, &settings);
        let usage = usages.as_ref().map(|all| all.get(name).copied());
        // Expired messages stay in the archive for a while, so the first retained one is only known to be later.
        let oldest = usage.flatten().zip(in_force.map(|it| it.cutoff(now)));
        let oldest = oldest.filter(|(usage, cutoff)| usage.newest_at >= *cutoff);
        TopicRetention {
            archived_bytes: usage.map(|it| it.map_or(0, |it| it.bytes)),
            lite_millis: change::lite_millis(&settings, config),
            oldest_message_at: oldest.map(|(usage, cutoff)| usage.oldest_at.max(cutoff)),
            retention_millis: change::millis_of(&settings, name, attributes),
            source: match in_force {
                None => RetentionSource::Log,
                Some(_) if retention::stated(attributes, &settings).is_some() => {
                    RetentionSource::Topic
                }
                Some(_) => RetentionSource::Archive,
            },
            topic: name.clone(),
        }
    };
    topics.iter().map(describe).collect()
}

/// The older of what the archive has and the first retained message on the volume. May wait for the disk.
fn oldest(shared: &Shared, listed: &TopicRetention) -> Option<i64> {
    let (store, topic) = (&shared.store, listed.topic.as_str());
    let first_of = |queue| {
        let first = store.min_queue_offset(topic, queue)?;
        let first = first.max(shared.reads.starts.retained_start(topic, queue));
        Some(store.store_time_of(topic, queue, first)?.millis())
    };
    let on_volume = store.queues(topic).into_iter().filter_map(first_of);
    let oldest = on_volume.chain(listed.oldest_message_at).min()?;
    // A start offset follows the clock with a delay.
    Some(oldest.max(shared.retained_since(topic).unwrap_or(oldest)))
}

/// `PREVIEW_RETENTION`.
pub(crate) fn preview(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let header: PreviewRetention<'_> = call.decode()?;
    let asked = header.retention.as_deref().map(str::parse::<Retention>);
    let asked = (asked.transpose()).map_err(|error| Failure::parameter(error.to_string()))?;
    let settings = shared.settings.get();
    let default = retention::by_default(&settings);
    let (current, next, topics) = if let Some(topic) = header.topic.as_deref() {
        shared.tables.check_not_light(topic, "retention")?;
        let config = shared.tables.topic(topic)?;
        let (before, mut after) = (&config.attributes, config.attributes.clone());
        after.remove(ATTRIBUTE);
        after.extend(asked.map(|it| (ATTRIBUTE.to_owned(), it.to_string())));
        change::check(shared, topic, Some(before), &after)?;
        let [current, next] = [before, &after].map(|it| retention::in_force(topic, it, &settings));
        (current, next, vec![Arc::clone(&config)])
    } else {
        let mut topics = users_topics(&shared.tables);
        topics.retain(|it| retention::stated(&it.attributes, &settings).is_none());
        (default, asked.filter(|_| settings.has_archive()), topics)
    };
    let millis =
        |it: Option<Retention>| it.map_or(retention::log_millis(&settings), Retention::millis);
    let mut preview = RetentionPreview {
        current_millis: millis(current),
        next_millis: millis(next),
        frees_space: settings.has_archive() && current.is_some() && millis(next) < millis(current),
        ..RetentionPreview::default()
    };
    // A preview counts what goes once the time is confirmed.
    let now = AgreedTime::assumed(shared.now().millis());
    let cutoff = next.map(|it| Timestamp::from_millis(it.cutoff(now)));
    let counts = shared.ask_queues(|queues| count(shared, queues, &topics, cutoff))?;
    (preview.removed_messages, preview.kept_messages) = counts;
    Ok(success().with_body(preview.to_json()))
}

/// The readable messages before `cutoff` and from it on. Without one, the border is the start of the volume.
fn count(
    shared: &Shared,
    queues: &Queues<'_>,
    topics: &[Arc<TopicConfig>],
    cutoff: Option<Timestamp>,
) -> (u64, u64) {
    let (mut removed, mut kept) = (0, 0);
    for config in topics {
        let topic = config.topic_name.as_str();
        // A queue whose messages are all in the archive may be unknown to the store.
        let mut ids: BTreeSet<u32> = (0..config.read_queue_nums.unsigned_abs()).collect();
        ids.extend(shared.store.queues(topic));
        for id in ids {
            let from = queues.exact_min(topic, id);
            let border = match cutoff {
                Some(time) => queues.offset_by_time(topic, id, time, Boundary::Lower),
                None => shared.volume_bounds(topic, id).min,
            };
            let border = border.max(from);
            removed += (border - from).unsigned_abs();
            kept += (queues.max(topic, id) - border).max(0).unsigned_abs();
        }
    }
    (removed, kept)
}

/// On a master, for the topics that have a retention: the largest in the archive, then those with one of their own.
pub(super) fn metrics(page: &mut Page, features: &Features) {
    let shared = &features.shared;
    if !shared.role.leads() {
        return;
    }
    let settings = shared.settings.get();
    let mut topics = users_topics(&shared.tables);
    topics.retain(|it| retention::in_force(&it.topic_name, &it.attributes, &settings).is_some());
    let mut topics = listed(features, &topics);
    topics.sort_by_key(|it| {
        let is_own = it.source == RetentionSource::Topic;
        std::cmp::Reverse((it.archived_bytes, is_own))
    });
    topics.truncate(SERIES_MAX);
    let seconds = |millis: i64| millis as f64 / 1000.0;
    page.by(
        gauge(
            "rocketmq_topic_retention_seconds",
            "How long a topic keeps its messages. Masters report at most 100 topics that have a retention, the largest in the archive first.",
        )
        .merged_by(Merge::Max),
        "topic",
        (topics.iter()).map(|it| (&it.topic, seconds(it.retention_millis))),
    );
    page.by(
        gauge(
            "rocketmq_topic_oldest_message_timestamp_seconds",
            "When the oldest retained message of those topics was stored.",
        )
        .merged_by(Merge::Min),
        "topic",
        (topics.iter()).filter_map(|it| Some((&it.topic, seconds(oldest(shared, it)?)))),
    );
    if !settings.has_archive() {
        return;
    }
    page.by(
        gauge(
            "rocketmq_archive_topic_bytes",
            "Size of those topics in the compacted part of the archive.",
        ),
        "topic",
        (topics.iter()).filter_map(|it| Some((&it.topic, it.archived_bytes?))),
    );
}
