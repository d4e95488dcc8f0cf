//! The requests that make a large group's topics, consumer groups, messages and subscriptions. Pure.

use super::CLIENT_TOPICS;
use super::link::Frame;
use super::size::{self, POP_GROUP, QUEUES, Size, TIMER_TOPIC, queues_of};
use crate::access::Login;
use crate::requests::{self, send_header};
use rmq_protocol::body::{GroupConfigList, SubscriptionGroupConfig, TopicConfig, TopicConfigList};
use rmq_protocol::remoting::{Command, request_code as code};
use std::ops::Range;

const NAMES_IN_A_REQUEST: usize = 1000;
/// The topic of the past, which is deleted in the end.
pub(super) const PAST: &str = "past";
pub(super) const PAST_QUEUES: i32 = 1024;

/// Creates all topics and consumer groups.
pub(super) fn names(size: Size) -> Vec<Command> {
    let clients = CLIENT_TOPICS.map(String::from);
    // A consumer's first heartbeat would create its retry topic.
    let retries = (0..size.clients()).map(|it| format!("%RETRY%{}", size::group(it)));
    let topics: Vec<TopicConfig> = (size.topics().chain(size.quiet_topics()))
        .chain(size.pop_topics())
        .chain(clients.clone())
        .chain([TIMER_TOPIC.to_owned()])
        .map(|name| topic_config(name, QUEUES))
        .chain(retries.map(|name| topic_config(name, 1)))
        .chain([topic_config(PAST.to_owned(), PAST_QUEUES)])
        .collect();
    let groups: Vec<SubscriptionGroupConfig> = (0..size.groups())
        .map(size::group)
        .chain(clients)
        .chain([POP_GROUP.to_owned()])
        .map(SubscriptionGroupConfig::named)
        .collect();
    let for_topics = topics.chunks(NAMES_IN_A_REQUEST).map(|part| {
        let topic_config_list = part.to_vec();
        let body = TopicConfigList { topic_config_list }.to_json();
        Command::request(code::UPDATE_AND_CREATE_TOPIC_LIST).with_body(body)
    });
    let for_groups = groups.chunks(NAMES_IN_A_REQUEST).map(|part| {
        let group_config_list = part.to_vec();
        let body = GroupConfigList { group_config_list }.to_json();
        Command::request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST).with_body(body)
    });
    for_topics.chain(for_groups).collect()
}

/// Sends the message with this offset to every queue of the topics.
pub(super) fn messages(
    topics: impl Iterator<Item = String>,
    offset: i64,
) -> impl Iterator<Item = Command> {
    queues_of(topics).map(move |(topic, queue)| {
        requests::send(
            &send_header(&topic, queue),
            size::body(&topic, queue, offset),
        )
    })
}

/// Moves these groups to one offset in all their queues. Like clients, it asks for no responses.
pub(super) fn commits(
    size: Size,
    groups: Range<u32>,
    offset: i64,
) -> impl Iterator<Item = Command> {
    groups.flat_map(move |number| {
        let group = size::group(number);
        let queues = queues_of(size.topics_of(number));
        queues.map(move |(topic, queue)| commit(&group, &topic, queue, offset))
    })
}

/// Encodes the requests, and one more whose response shows that one-way requests before it have been read.
pub(super) fn frames(
    requests: impl IntoIterator<Item = Command>,
    login: Option<Login>,
) -> impl Iterator<Item = Frame> {
    let last = requests::max_offset(TIMER_TOPIC, 0);
    let all = requests.into_iter().chain([last]);
    all.map(move |request| Frame::new(request, login))
}

fn topic_config(name: String, queues: i32) -> TopicConfig {
    TopicConfig {
        read_queue_nums: queues,
        write_queue_nums: queues,
        ..TopicConfig::named(name)
    }
}

pub(super) fn commit(group: &str, topic: &str, queue_id: i32, commit_offset: i64) -> Command {
    requests::one_way(requests::commit_offset(
        group,
        topic,
        queue_id,
        commit_offset,
    ))
}
