//! Looking at topics: one (351), all (21), the system's own (305), the bounds of a topic's queues
//! (202). Changes nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rmq_protocol::{
    body::{TopicConfig, TopicConfigWrapper, TopicList, TopicOffset, TopicStatsTable},
    header::{GetAllTopics, TopicHeader},
};
use rmq_types::{Timestamp, light};

use super::{
    is_system_topic,
    page::{self, Asked},
};
use crate::{
    metadata::system_topics,
    metrics::Stat,
    shared::{Answer, Call, Queues, Shared, Tables, namespace, success},
};

/// Code 351.
pub(crate) fn one(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: TopicHeader<'_> = call.decode()?;
    let added = namespace::topic(shared, call, &mut header.topic);
    let topic = shared.tables.topic(&header.topic)?;
    let body = TopicConfig {
        topic_name: namespace::shown(added, &topic.topic_name),
        kept_order: None,
        ..TopicConfig::clone(&topic)
    };
    Ok(success().with_body(body.to_json()))
}

/// Code 21.
pub(crate) fn all(tables: &Tables, call: &Call<'_>) -> Answer {
    let header: GetAllTopics<'_> = call.decode()?;
    let asked = Asked {
        seq: call.header.ext.get("topicSeq").map(|_| header.topic_seq),
        max: header.max_topic_num,
        version: header.data_version.as_deref(),
    };
    let page = page::of_table(tables.topics(), call, asked)?;
    let table: BTreeMap<_, _> = page
        .rows
        .iter()
        .map(|topic| (topic.topic_name.clone(), TopicConfig::clone(topic)))
        .collect();
    let body = TopicConfigWrapper {
        data_version: page.version,
        topic_config_table: table,
        ..TopicConfigWrapper::default()
    };
    Ok(page
        .response
        .with_ext("totalTopicNum", page.total.to_string())
        .with_body(body.to_json()))
}

/// Code 305.
pub(crate) fn system_list(shared: &Arc<Shared>, _call: &Call<'_>) -> Answer {
    let own = system_topics(&shared.settings.get())
        .into_iter()
        .map(|topic| topic.topic_name);
    let (_, topics) = shared.tables.topics().snapshot();
    let more = topics.iter().map(|topic| topic.topic_name.clone());
    let topic_list: BTreeSet<String> = own
        .chain(more.filter(|topic| is_system_topic(shared, topic)))
        .collect();
    let body = TopicList {
        broker_addr: None,
        topic_list,
    };
    Ok(success().with_body(body.to_json()))
}

/// Code 202.
pub(crate) fn stats(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: TopicHeader<'_> = call.decode()?;
    let added = namespace::topic(shared, call, &mut header.topic);
    let topic = header.topic.as_ref();
    let config = shared.tables.topic(topic)?;
    let count = config.read_queue_nums.max(config.write_queue_nums);
    let offset_table: BTreeMap<_, _> = shared.estimate(|queues| {
        let named = |id| shared.identity.queue(namespace::shown(added, topic), id);
        let of = |id| (named(id), bounds(shared, queues, topic, id as u32));
        (0..count).map(of).collect()
    });
    let (stats, now) = (&shared.stats, shared.now());
    let body = TopicStatsTable {
        offset_table,
        topic_put_tps: stats.minute_rate(now, Stat::TopicPutNums, topic),
    };
    Ok(success().with_body(body.to_json()))
}

fn bounds(shared: &Shared, queues: &Queues<'_>, topic: &str, queue: u32) -> TopicOffset {
    let (min, max) = (queues.min(topic, queue), queues.max(topic, queue));
    let last = queues.store_time_of(topic, queue, max - 1);
    TopicOffset {
        last_update_timestamp: last.map_or(0, Timestamp::millis),
        max_offset: max,
        min_offset: light::split(topic).map_or(min, |_| shared.shown_from(topic, min)),
    }
}
