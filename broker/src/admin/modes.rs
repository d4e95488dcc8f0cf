//! Whether a consumer group pulls or pops a topic.
//!
//! A client asks any one broker for its queues on all of them. So a broker on which no mode is set, such as a new
//! one, responds as the other broker groups would. It saves a topic's mode, which no tool copies. The mode of a whole
//! group can be removed again, so that one is only repeated.
//!
//! **Invariant:** the other groups are asked at most once in [`FRESH_MILLIS`], and only for a client's sake. The last
//! report of one that does not respond stays in use.

use std::sync::Arc;

use futures::future::join_all;
use rmq_protocol::{
    body::{
        MessageRequestMode, MessageRequestModes, QueryAssignmentRequest, SetMessageRequestMode,
    },
    remoting::{Command, request_code},
};
use rmq_types::system::RETRY_PREFIX;

use crate::{
    config::{RequestMode, Settings},
    features::Features,
    new_queues::NewQueues,
    shared::{Call, Needs, Shared, Tables, change_log},
};

const FRESH_MILLIS: i64 = 5_000;
/// With this field, a request for the table also gets the modes of whole groups, as those of [`ALL_TOPICS`].
const WITH_GROUPS: &str = "withGroups";
const ALL_TOPICS: &str = "*";

/// The group's mode, or else the topic's, or else the broker's default. Retry topics are pulled.
///
/// `None` while another thread asks the other broker groups for the first time. Waits for peers.
pub(super) fn in_force(
    features: &Features,
    settings: &Settings,
    asked: &QueryAssignmentRequest,
) -> Option<SetMessageRequestMode> {
    let tables = &features.shared.tables;
    let topic = &asked.topic;
    let group = &asked.consumer_group;
    let plain = |mode| SetMessageRequestMode {
        consumer_group: group.clone(),
        mode,
        pop_share_queue_num: settings.default_pop_share_queue_num.get() as i32,
        topic: topic.clone(),
    };
    if topic.starts_with(RETRY_PREFIX) {
        return Some(plain(MessageRequestMode::Pull));
    }
    let mut stated = tables.stated_mode(topic, group);
    let mut of_topic = tables.modes().get(topic, group);
    if stated.is_none() {
        refresh(features);
        let peers = features.routes.modes.lock();
        let reports = peers.tables.as_ref()?;
        let find = |topic: &str| {
            let mut reports = reports.values();
            reports.find_map(|it| it.message_request_mode_map.get(topic)?.get(group).cloned())
        };
        let of_group = find(ALL_TOPICS);
        of_topic = find(topic);
        drop(peers);
        if let (None, Some(mode)) = (&of_group, &of_topic) {
            save(&features.shared, mode);
        }
        stated = of_group.as_ref().or(of_topic.as_ref()).map(|it| it.mode);
    }
    let mode = stated.unwrap_or(match settings.default_message_request_mode {
        RequestMode::Pull => MessageRequestMode::Pull,
        RequestMode::Pop => MessageRequestMode::Pop,
    });
    // The topic's entry also says how many members share a queue.
    let agreeing = of_topic.filter(|it| it.mode == mode);
    Some(agreeing.unwrap_or_else(|| plain(mode)))
}

fn refresh(features: &Features) {
    let shared = &features.shared;
    let now = shared.steady();
    {
        let mut peers = features.routes.modes.lock();
        if peers
            .asked_at
            .is_some_and(|at| now.since(at) < FRESH_MILLIS)
        {
            return;
        }
        peers.asked_at = Some(now);
    }
    let cluster = &NewQueues::new(Arc::clone(shared));
    let masters = shared.process.block_on(cluster.masters());
    let requests = masters.iter().flatten().map(|(name, master)| async move {
        let request = Command::request(request_code::GET_ALL_MESSAGE_REQUEST_MODE);
        let request = request.with_ext(WITH_GROUPS, "true");
        let response = cluster.call(master.as_deref()?, request).await?;
        let table = MessageRequestModes::from_json(&response.body).ok()?;
        Some((name.clone(), table))
    });
    let reports = shared.process.block_on(join_all(requests));
    let mut peers = features.routes.modes.lock();
    let tables = peers.tables.get_or_insert_default();
    tables.retain(|name, _| masters.as_ref().is_none_or(|it| it.contains_key(name)));
    tables.extend(reports.into_iter().flatten());
}

/// Lets a mode outlast the broker group that it came from.
fn save(shared: &Shared, mode: &SetMessageRequestMode) {
    let tables = &shared.tables;
    if shared.role.refuses(Needs::Master).is_some()
        || !tables.topics().contains(&mode.topic)
        || !tables.groups().contains(&mode.consumer_group)
    {
        return;
    }
    match tables.modes().set_if_absent(mode.clone()) {
        Ok(()) => _ = change_log::replicate(shared),
        Err(error) => tracing::warn!(%error, "cannot save a consumer group's mode; will retry"),
    }
}

/// The modes that are set on this broker.
pub(super) fn report(tables: &Tables, call: &Call<'_>) -> MessageRequestModes {
    let mut all = tables.modes().all();
    if call.header.ext.get(WITH_GROUPS).is_some() {
        let (_, groups) = tables.groups().snapshot();
        let modes = groups.iter().filter_map(|group| {
            let mode = SetMessageRequestMode {
                mode: group.mode()?,
                ..SetMessageRequestMode::default()
            };
            Some((group.group_name.clone(), mode))
        });
        let topics = &mut all.message_request_mode_map;
        topics.insert(ALL_TOPICS.to_owned(), modes.collect());
    }
    all
}
