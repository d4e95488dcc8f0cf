//! The topics a broker makes at its start (`TopicConfigManager.init`).

use rmq_protocol::body::{PERM_READ, PERM_WRITE, TopicConfig};
use rmq_types::{Timestamp, system};

use super::ConfigTable;
use crate::{config::Settings, files::PersistError};

/// Other topics may inherit its settings.
pub(crate) const PERM_INHERIT: i32 = 1;

/// Queues of the schedule topic: one per delay level.
const SCHEDULE_QUEUES: i32 = 18;
/// Queues of the pop revive topic.
const REVIVE_QUEUES: i32 = 8;

/// All system topics of a broker with these settings.
#[must_use]
pub(crate) fn system_topics(settings: &Settings) -> Vec<TopicConfig> {
    let cluster = &settings.broker_cluster_name;
    let broker = &settings.broker_name;
    let inherit = |usable: bool| PERM_INHERIT | if usable { PERM_READ | PERM_WRITE } else { 0 };
    let plain = PERM_READ | PERM_WRITE;
    let mut topics = vec![
        topic(system::SELF_TEST_TOPIC, 1, plain),
        topic(system::BENCHMARK_TOPIC, 1024, plain),
        topic(cluster, 16, inherit(settings.cluster_topic_enable)),
        topic(broker, 1, inherit(settings.broker_topic_enable)),
        topic(system::OFFSET_MOVED_TOPIC, 1, plain),
        topic(system::SCHEDULE_TOPIC, SCHEDULE_QUEUES, plain),
        topic(
            &format!("{cluster}{}", system::REPLY_TOPIC_SUFFIX),
            1,
            plain,
        ),
        topic(
            &format!("{}{cluster}", system::REVIVE_TOPIC_PREFIX),
            REVIVE_QUEUES,
            plain,
        ),
        topic(
            &format!("{}{broker}", system::SYNC_MEMBER_TOPIC_PREFIX),
            1,
            PERM_INHERIT,
        ),
        topic(system::TRANS_HALF_TOPIC, 1, plain),
        topic(system::TRANS_OP_HALF_TOPIC, 1, plain),
        topic(system::TIMER_TOPIC, 1, plain),
    ];
    if settings.auto_create_topic_enable {
        topics.push(template(settings));
    }
    if settings.trace_topic_enable {
        topics.push(topic(&settings.msg_trace_topic_name, 1, plain));
    }
    topics
}

/// Puts the system topics that are not there yet; those that are keep what somebody made of them. Waits for
/// the disk.
pub(crate) fn add_system_topics(
    topics: &ConfigTable<TopicConfig>,
    settings: &Settings,
    now: Timestamp,
) -> Result<(), PersistError> {
    let mut missing = system_topics(settings);
    missing.retain(|topic| !topics.contains(&topic.topic_name));
    topics.put_own(missing, now).map(drop)
}

/// Lets the template of topics that sends make follow the settings: it is there while they may, with as
/// many queues as they may have. Waits for the disk.
pub(crate) fn align_template(
    topics: &ConfigTable<TopicConfig>,
    settings: &Settings,
    now: Timestamp,
) -> Result<(), PersistError> {
    if settings.auto_create_topic_enable {
        topics.put_own(vec![template(settings)], now)?;
    } else {
        topics.remove(system::AUTO_CREATE_TOPIC, now)?;
    }
    Ok(())
}

fn template(settings: &Settings) -> TopicConfig {
    let queues = settings.default_topic_queue_nums.get() as i32;
    topic(
        system::AUTO_CREATE_TOPIC,
        queues,
        PERM_INHERIT | PERM_READ | PERM_WRITE,
    )
}

fn topic(name: &str, queues: i32, perm: i32) -> TopicConfig {
    TopicConfig {
        read_queue_nums: queues,
        write_queue_nums: queues,
        perm,
        ..TopicConfig::named(name)
    }
}
