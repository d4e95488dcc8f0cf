//! Changing topics: create or change one (17) or many (18), delete one (215) or many (5002).
//!
//! **Invariant:** a name is checked before it touches a table or a path, and what a request asks is
//! checked as a whole before any of it is done.

use std::{collections::BTreeMap, sync::Arc};

use rmq_auth::Actions;
use rmq_protocol::{
    body::{DeleteTopicList, QuotaKind, TopicConfig, TopicConfigList, TopicFilterType},
    header::{CreateTopic, TopicHeader},
    lite, order,
};
use rmq_types::{
    TopicName, light,
    pop::{PopTopic, popped_topic},
    system,
};

use super::{check_not_system, names_of};
use crate::{
    features::Features,
    metadata::{check_attributes, check_settings},
    pop,
    retention::change,
    shared::{
        Answer, Call, Capability, Failure, Shared, Subsystem as _, Tables, ledger::Kept, namespace,
        retention::stated, success,
    },
};

/// Code 17.
pub(crate) fn create(features: &Arc<Features>, call: &Call<'_>) -> Answer {
    let shared = &features.shared;
    let mut header: CreateTopic<'_> = call.decode()?;
    namespace::topic(shared, call, &mut header.topic);
    let system = system::is_system_topic(&header.topic);
    shared
        .stats
        .topic_creation()
        .measure(system, || create_one(features, call, &header))
}

fn create_one(features: &Features, call: &Call<'_>, header: &CreateTopic<'_>) -> Answer {
    let filter = TopicFilterType::from_text(&header.topic_filter_type).ok_or_else(|| {
        Failure::system(format!(
            "the custom field <topicFilterType> is not a valid filter type: {:?}",
            header
                .topic_filter_type
                .chars()
                .take(32)
                .collect::<String>()
        ))
    })?;
    let asked = TopicConfig {
        order: header.order,
        perm: header.perm,
        read_queue_nums: header.read_queue_nums,
        topic_filter_type: filter,
        topic_sys_flag: header.topic_sys_flag.unwrap_or(0),
        write_queue_nums: header.write_queue_nums,
        ..TopicConfig::named(header.topic.as_ref())
    };
    let topic = merged(
        &features.shared,
        asked,
        header.attributes.as_deref().unwrap_or_default(),
    )?;
    put(features, call, vec![topic])
}

/// Code 18: all topics, or none.
pub(crate) fn create_list(features: &Arc<Features>, call: &Call<'_>) -> Answer {
    let shared = &features.shared;
    let mut body = TopicConfigList::from_json(call.body_of("topicConfigList")?)?;
    if body.topic_config_list.is_empty() {
        return Ok(success());
    }
    for topic in &mut body.topic_config_list {
        namespace::topic(shared, call, &mut topic.topic_name);
    }
    shared
        .stats
        .topic_creation()
        .measure(false, || create_all(features, call, body.topic_config_list))
}

fn create_all(features: &Features, call: &Call<'_>, list: Vec<TopicConfig>) -> Answer {
    let shared = &features.shared;
    let mut topics = Vec::with_capacity(list.len());
    for mut asked in list {
        let text = changes(&std::mem::take(&mut asked.attributes));
        let name = asked.topic_name.clone();
        topics.push(merged(shared, asked, &text).map_err(|refused| refused.about(&name))?);
    }
    put(features, call, topics)
}

/// A shorter retention removes messages, so it needs the right to delete the topic.
fn put(features: &Features, call: &Call<'_>, topics: Vec<TopicConfig>) -> Answer {
    let (shared, mut moves_starts) = (&features.shared, false);
    let settings = shared.settings.get();
    let mut with_more_read_queues = Vec::new();
    for topic in &topics {
        let name = topic.topic_name.as_str();
        let Some(current) = shared.tables.topics().get(name) else {
            continue;
        };
        if topic.read_queue_nums > current.read_queue_nums {
            with_more_read_queues.push(name.to_owned());
        }
        let (before, after) = (&current.attributes, &topic.attributes);
        moves_starts |= stated(before, &settings) != stated(after, &settings);
        if change::shortens(&settings, name, (before, after)) {
            let allowed = shared.authorize(call, |on| on.topic(name, Actions::DELETE));
            allowed.map_err(|mut refusal| {
                refusal.remark =
                    format!("a shorter retention removes messages: {}", refusal.remark);
                refusal
            })?;
            let millis = change::millis_of(&settings, name, after);
            tracing::info!(peer = %call.conn.peer_addr(), topic = name, millis, "shortening a retention");
        }
        if lite_minutes(after) < lite_minutes(before) {
            let allowed = shared.authorize(call, |on| on.topic(name, Actions::DELETE));
            allowed.map_err(|mut refusal| {
                refusal
                    .remark
                    .insert_str(0, "a shorter expiration removes lite topics: ");
                refusal
            })?;
        }
    }
    features.archive.note_shortened(&topics)?;
    let keeps_order = topics.iter().any(|it| order::is_kept(&it.attributes));
    let names: Vec<_> = topics.iter().map(|it| it.topic_name.clone()).collect();
    shared.create_within_quota(call, (QuotaKind::Topic, &names), || {
        for topic in &topics {
            shared.charge_topic(&shared.access.payer(call, Kept::Topic), topic)?;
        }
        Ok(shared.put_topics(topics)?)
    })?;
    // These queues may hold messages already, so no arrival would wake the pops that wait.
    for topic in &with_more_read_queues {
        pop::complete_long_polls(&features.pops, topic);
    }
    if keeps_order {
        features.orders.wake();
    }
    if moves_starts {
        features.retentions.refresh();
    }
    Ok(success())
}

/// How long an idle lite topic stays.
fn lite_minutes(attributes: &BTreeMap<String, String>) -> u32 {
    let minutes = lite::expiration_minutes(attributes).filter(|_| lite::is_parent(attributes));
    minutes.unwrap_or(u32::MAX)
}

/// Attributes of a list's entry as a list of changes; a key without a sign is set.
fn changes(attributes: &BTreeMap<String, String>) -> String {
    let change = |(key, value): (&String, &String)| match key.chars().next() {
        Some('-') => key.clone(),
        Some('+') => format!("{key}={value}"),
        _ => format!("+{key}={value}"),
    };
    attributes.iter().map(change).collect::<Vec<_>>().join(",")
}

/// What becomes of a topic when `asked` and the attribute changes are applied to it.
fn merged(shared: &Shared, asked: TopicConfig, attributes: &str) -> Result<TopicConfig, Failure> {
    let name = asked.topic_name.as_str();
    TopicName::check_for_client(name)?;
    if [system::RETRY_PREFIX, system::DLQ_PREFIX].contains(&name) {
        return Err(Failure::parameter(format!(
            "topic {name:?} lacks a group name after its prefix"
        )));
    }
    check_not_system(shared, name)?;
    check_settings(&asked)?;
    let current = shared.tables.topics().get(name);
    if current.is_none() && light::is_light(name) {
        return Err(Failure::parameter(
            "a name that begins with %LMQ% is that of a light queue, which its first message creates",
        ));
    }
    let before = current.as_ref().map(|topic| &topic.attributes);
    let attributes = check_attributes(attributes, before)?;
    change::check(shared, name, before, &attributes)?;
    let is_mixed = |map: &BTreeMap<String, String>| {
        map.get("message.type").is_some_and(|kind| kind == "MIXED")
    };
    if is_mixed(&attributes)
        && !before.is_some_and(is_mixed)
        && !shared.settings.get().enable_mixed_message_type
    {
        return Err(Failure::parameter("MIXED message type is not supported."));
    }
    let merged = TopicConfig {
        attributes,
        kept_order: None,
        ..asked
    };
    if lite::is_parent(&merged.attributes)
        && !current.is_some_and(|it| lite::is_parent(&it.attributes))
    {
        shared.role.require(Capability::Native, "lite topics")?;
    }
    crate::order::requests::check_settings(shared, &merged)?;
    Ok(merged)
}

/// Code 215. A topic that is not there is deleted already; remains on the disk go all the same.
pub(crate) fn delete(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: TopicHeader<'_> = call.decode()?;
    namespace::topic(shared, call, &mut header.topic);
    let topic = header.topic.as_ref();
    TopicName::parse_for_reader(topic)?;
    check_not_system(shared, topic)?;
    delete_with_retries(shared, topic)?;
    Ok(success())
}

fn delete_light_queue(shared: &Shared, name: &str) -> Result<(), Failure> {
    let (term, queue) = (shared.role.term(), shared.store.light_queue(name));
    if let Some(queue) = &queue {
        shared.role.require(Capability::Native, "light queues")?;
        let mut is_deleted = false;
        let deleted = shared
            .store
            .delete_light_queues(&[(name, queue.bounds.next)], |_| is_deleted = true);
        deleted.map_err(|error| Failure::from(&error))?;
        if !is_deleted {
            return Err(Failure::system(
                "the light queue has just received a message; stop its producers and delete it again",
            ));
        }
    }
    // Before the wait, because neither a late ack nor this removal must touch an offset in a new queue of this name.
    shared.each_subsystem(|it| it.topic_deleted(name));
    let offsets = shared.tables.offsets().light();
    match light::split(name) {
        Some(_) => offsets.remove_lite_topic(name),
        None => offsets.remove_all(|queue, _| queue == name),
    }
    if queue.is_some() {
        shared.wait_until_kept(term)?;
        tracing::info!(queue = ?name, "light queue deleted");
    }
    Ok(())
}

/// Code 5002. Deletes nothing if a name is illegal.
pub(crate) fn delete_list(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let body = DeleteTopicList::from_json(call.body_of("topicList")?)?;
    let topics = names_of("topicList", &body.topic_list, |name| {
        namespace::topic(shared, call, name);
    })?;
    for topic in &topics {
        TopicName::parse_for_reader(topic).map_err(|error| Failure::from(error).about(topic))?;
        check_not_system(shared, topic)?;
    }
    for topic in &topics {
        delete_with_retries(shared, topic).map_err(|failure| failure.about(topic))?;
    }
    Ok(success())
}

pub(super) fn delete_with_retries(shared: &Arc<Shared>, topic: &str) -> Result<(), Failure> {
    let topics = shared.tables.topics();
    let (is_light, mut retries) = (shared.tables.is_light_queue(topic), Vec::new());
    if shared.settings.get().clear_retry_topic_on_delete {
        let mut groups = shared.tables.offsets().groups_of(topic);
        if is_light {
            // A deletion that was cut short has removed the offsets already.
            let (_, all) = shared.tables.groups().snapshot();
            groups.extend(all.iter().map(|it| it.group_name.clone()));
        }
        for group in groups {
            let old = PopTopic::RetryV1.stored_topic(topic, &group);
            if !is_of_another(&shared.tables, &old[system::RETRY_PREFIX.len()..], &group) {
                retries.push(old);
            }
            retries.push(PopTopic::RetryV2.stored_topic(topic, &group));
        }
    }
    if is_light {
        delete_light_queue(shared, topic)?;
    } else {
        delete_one(shared, topic)?;
        shared.peers.registrar.refresh();
    }
    for retry in retries.iter().filter(|name| topics.contains(name)) {
        delete_one(shared, retry)?;
        shared.peers.registrar.refresh();
    }
    Ok(())
}

/// Deletes the retry topics of a group's pops, before its offsets go. Without those, a new group of this name would
/// get every retry again, also the finished ones.
pub(super) fn delete_pop_retries(shared: &Arc<Shared>, group: &str) -> Result<(), Failure> {
    for topic in shared.tables.offsets().topics_of(group) {
        if is_only_for_pops_of(&shared.tables, &topic, group) {
            delete_one(shared, &topic)?;
            shared.peers.registrar.refresh();
        }
    }
    Ok(())
}

/// An offset alone does not show that: a group can get one in any retry topic, as by a copy of another's offsets.
fn is_only_for_pops_of(tables: &Tables, topic: &str, group: &str) -> bool {
    let Some(name) = topic.strip_prefix(system::RETRY_PREFIX) else {
        return false;
    };
    let popped = popped_topic(topic, group);
    // No topic has a `+`, so `a_b+c` is for the group `a_b`, and not for `a`.
    let is_own = popped != topic && !popped.contains('+');
    // A group that was deleted without its offsets may return to the retries of its pulls.
    let has_puller = !tables.offsets().of_group(topic, name).is_empty();
    is_own && !has_puller && !is_of_another(tables, name, group)
}

/// Whether `group_topic`, as old retry topics of pops are named, also reads as the name of another
/// group, or as another group with a topic that it consumes.
fn is_of_another(tables: &Tables, both: &str, group: &str) -> bool {
    let mut readings = both
        .match_indices('_')
        .filter_map(|(at, _)| both.get(..at).zip(both.get(at + 1..)));
    tables.groups().contains(both)
        || readings.any(|(other, topic)| {
            other != group && !tables.offsets().of_group(topic, other).is_empty()
        })
}

/// First the settings, durably and for the whole group: from then on nobody can send, and no next master
/// has the topic. Then all that hangs on it, its files last, so that a deletion cut short can be repeated.
fn delete_one(shared: &Arc<Shared>, topic: &str) -> Result<(), Failure> {
    let _nobody_makes_it = shared.tables.writing();
    let term = shared.role.term();
    shared.tables.reserve().draw();
    let was_known = shared.tables.topics().remove(topic, shared.now())?;
    shared.wait_until_kept(term)?;
    shared.each_subsystem(|it| it.topic_deleted(topic));
    if shared.store.lite_topic_count(topic) > 0 {
        let deleted = shared.store.delete_lite_topics(topic, |_| {});
        deleted.map_err(|error| {
            Failure::system(format!("cannot delete the lite topics of {topic}: {error}"))
        })?;
    }
    shared.tables.offsets().remove_topic(topic);
    shared.stats.forget(topic);

    let had_files = shared.store.delete_topic(topic).map_err(|error| {
        Failure::system(format!("cannot delete the files of topic {topic}: {error}"))
    })?;
    shared.reads.starts.forget(topic);
    // After a kill, old offsets would make groups skip the messages of a new topic of this name.
    shared.tables.offsets().flush(shared.now())?;
    if was_known || had_files {
        tracing::info!(topic, "topic deleted");
    }
    Ok(())
}
