//! Whether a consumer group pulls or pops a topic.
//!
//! A client asks any one broker for its queues on all of them. So a broker on which no mode is set, such as a new
//! one, responds as the other broker groups would. It saves a copy of a topic's mode, which no tool would bring to it.
//! The mode of a whole group can be removed again, so that one is only repeated.
//!
//! **Invariant:** the other groups are asked at most once in [`FRESH_MILLIS`], and only for a client's sake. The last
//! report of one that does not respond stays in use. An original always counts over a copy, and updates it.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use rmq_protocol::{
    body::{
        MessageRequestMode, MessageRequestModes, QueryAssignmentRequest, SetMessageRequestMode,
    },
    remoting::{Command, request_code},
};
use rmq_types::system::RETRY_PREFIX;
use tokio::{sync::oneshot, time::timeout};

use crate::{
    config::Settings,
    features::Features,
    shared::{Call, Needs, Shared, Tables, change_log},
};

const FRESH_MILLIS: i64 = 5_000;
/// How long a client's request waits for the other groups. A hung one would outlast the client's timeout of 3 s.
const WAIT_MAX: Duration = Duration::from_millis(500);
/// The same while there is no earlier report to fall back on.
const FIRST_WAIT_MAX: Duration = Duration::from_millis(2500);
/// With this field, a request for the table also gets the modes of whole groups, as those of [`ALL_TOPICS`].
const WITH_GROUPS: &str = "withGroups";
const ALL_TOPICS: &str = "*";

/// The group's mode, or else the topic's, or else the broker's default. Retry topics are pulled.
///
/// `None` if no mode is known while the other broker groups are asked for the first time. Waits for peers.
pub(super) fn in_force(
    features: &Arc<Features>,
    settings: &Settings,
    asked: &QueryAssignmentRequest,
) -> Option<SetMessageRequestMode> {
    let tables = &features.shared.tables;
    let topic = &asked.topic;
    let group = &asked.consumer_group;
    let plain = |mode| SetMessageRequestMode {
        consumer_group: group.clone(),
        is_copy: false,
        mode,
        pop_share_queue_num: settings.default_pop_share_queue_num.get() as i32,
        topic: topic.clone(),
    };
    if topic.starts_with(RETRY_PREFIX) {
        return Some(plain(MessageRequestMode::Pull));
    }
    let mut of_group = tables.groups().get(group).and_then(|it| it.mode());
    let mut of_topic = tables.modes().get(topic, group);
    if of_group.is_none() && of_topic.as_ref().is_none_or(|it| it.is_copy) {
        refresh(features);
        let is_known = features.routes.modes.lock().is_known;
        of_group = reported(features, ALL_TOPICS, group)
            .first()
            .map(|it| it.mode);
        let of_peers = reported(features, topic, group);
        // An original, or else this broker's copy, or else another's.
        let candidates = of_topic.into_iter().chain(of_peers);
        of_topic = candidates.min_by_key(|it| it.is_copy);
        match (of_group, &of_topic) {
            (None, Some(mode)) => save_copy(&features.shared, mode),
            (None, None) if !is_known => return None,
            _ => {}
        }
    }
    let stated = of_group.or(of_topic.as_ref().map(|it| it.mode));
    let mode = stated.unwrap_or(settings.default_message_request_mode.into());
    // The topic's entry also says how many members share a queue.
    let agreeing = of_topic.filter(|it| it.mode == mode);
    Some(agreeing.unwrap_or_else(|| plain(mode)))
}

/// The entries of the other broker groups.
fn reported(features: &Features, topic: &str, group: &str) -> Vec<SetMessageRequestMode> {
    let peers = features.routes.modes.lock();
    let tables = peers.tables.values();
    let entries = tables.filter_map(|it| it.message_request_mode_map.get(topic)?.get(group));
    entries.cloned().collect()
}

/// Begins a round of requests if one is due. One that takes too long continues in the background.
fn refresh(features: &Arc<Features>) {
    let shared = &features.shared;
    let now = shared.steady();
    let patience = {
        let mut peers = features.routes.modes.lock();
        if peers
            .asked_at
            .is_some_and(|at| now.since(at) < FRESH_MILLIS)
        {
            return;
        }
        peers.asked_at = Some(now);
        if peers.is_known {
            WAIT_MAX
        } else {
            FIRST_WAIT_MAX
        }
    };
    let features = Arc::clone(features);
    let (report_end, ended) = oneshot::channel();
    let round = async move {
        ask_peers(&features).await;
        _ = report_end.send(());
    };
    let process = &shared.process;
    // One round runs at a time, so it needs no limit.
    if process
        .workers
        .wait_for_peer((usize::MAX, 0), round)
        .is_ok()
    {
        _ = process.block_on(async { timeout(patience, ended).await });
    }
}

async fn ask_peers(features: &Features) {
    let cluster = &features.orders.groups;
    let masters = cluster.masters().await;
    let requests = masters.iter().flatten().map(|(name, master)| async move {
        let request = Command::request(request_code::GET_ALL_MESSAGE_REQUEST_MODE);
        let request = request.with_ext(WITH_GROUPS, "true");
        let response = cluster.call(master.as_deref()?, request).await?;
        let table = MessageRequestModes::from_json(&response.body).ok()?;
        // At once, so that a hung group does not hold back the reports of the others.
        let mut peers = features.routes.modes.lock();
        peers.tables.insert(name.clone(), table);
        Some(())
    });
    join_all(requests).await;
    let mut peers = features.routes.modes.lock();
    peers.is_known = true;
    if let Some(masters) = &masters {
        peers.tables.retain(|name, _| masters.contains_key(name));
    }
}

/// Lets a mode outlast the broker group that it came from.
fn save_copy(shared: &Shared, mode: &SetMessageRequestMode) {
    let tables = &shared.tables;
    let copy = SetMessageRequestMode {
        is_copy: true,
        ..mode.clone()
    };
    let saved = tables.modes().get(&mode.topic, &mode.consumer_group);
    if saved.as_ref() == Some(&copy)
        || shared.role.refuses(Needs::Master).is_some()
        || !tables.topics().contains(&mode.topic)
        || !tables.groups().contains(&mode.consumer_group)
    {
        return;
    }
    match tables.modes().set_copy(copy) {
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
