//! Subscription groups: create or change one (200) or many (225), look at one (352) or all (201),
//! delete one (207) or many (5003), forbid one to read a topic (353).
//!
//! **Invariant:** looking never makes a group, and a change is on disk before it is answered.

use std::{collections::BTreeMap, sync::Arc};

use rmq_protocol::{
    body::{
        DeleteGroupList, GroupConfigList, GroupForbidden, QuotaKind, SubscriptionGroupConfig,
        SubscriptionGroupWrapper,
    },
    header::{self, DeleteGroup, GetAllGroups, GroupHeader},
    lite::Binding,
};
use rmq_types::{GroupName, TopicName, limits, system};

use super::{
    names_of,
    page::{self, Asked},
    topic::delete_pop_retries,
};
use crate::{
    metadata::{GroupProblem, change_group_attributes},
    shared::{
        Answer, Call, Capability, Failure, Shared, Tables,
        ledger::{Kept, SETTING_BYTES, group_bytes, key},
        light::is_light_group,
        namespace, success,
    },
};

/// Code 200.
pub(crate) fn create(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let body = call.body_of("groupName and its settings")?;
    let mut config = SubscriptionGroupConfig::from_json(body)?;
    namespace::group(shared, call, &mut config.group_name);
    let system = system::is_system_group(&config.group_name);
    shared.stats.group_creation().measure(system, || {
        prepare(shared, &mut config)?;
        put(shared, call, vec![config])
    })
}

/// Code 225: all groups, or none.
pub(crate) fn create_list(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut body = GroupConfigList::from_json(call.body_of("groupConfigList")?)?;
    if body.group_config_list.is_empty() {
        return Ok(success());
    }
    for config in &mut body.group_config_list {
        namespace::group(shared, call, &mut config.group_name);
    }
    shared.stats.group_creation().measure(false, || {
        for config in &mut body.group_config_list {
            prepare(shared, config).map_err(|refused| refused.about(&config.group_name))?;
        }
        put(shared, call, body.group_config_list)
    })
}

fn put(shared: &Shared, call: &Call<'_>, groups: Vec<SubscriptionGroupConfig>) -> Answer {
    let names: Vec<_> = groups.iter().map(|it| it.group_name.clone()).collect();
    shared.create_within_quota(call, (QuotaKind::ConsumerGroup, &names), || {
        let size_of = |name| shared.tables.groups().get(name).map(|it| group_bytes(&it));
        let sizes = names.iter().zip(groups.iter().map(group_bytes));
        let grown = sizes.filter(|it| size_of(it.0.as_str()) < Some(it.1));
        shared.charge(call, Kept::Group, grown.map(|it| (key(&[it.0]), it.1)))?;
        for new in &groups {
            // A group would otherwise keep statistics for every parent that it was ever bound to.
            if let Some(old) = shared.tables.groups().get(new.group_name.as_str())
                && let Some(was) = Binding::of(&old.attributes)
                && Binding::of(&new.attributes).is_none_or(|it| it.parent != was.parent)
            {
                shared.stats.forget(&new.group_name);
            }
        }
        shared.tables.groups().put(groups, shared.now())?;
        Ok(success())
    })
}

fn prepare(shared: &Shared, config: &mut SubscriptionGroupConfig) -> Result<(), Failure> {
    let current = shared.tables.groups().get(&config.group_name);
    check(&shared.tables, config)?;
    let before = current.as_ref().map(|group| &group.attributes);
    config.attributes =
        change_group_attributes(&config.attributes, before).map_err(|problem| match problem {
            GroupProblem::Unknown(_) => Failure::system(problem.to_string()),
            GroupProblem::Value { .. } => Failure::parameter(problem.to_string()),
        })?;
    if is_lite(config) && !current.as_deref().is_some_and(is_lite) {
        shared.role.require(Capability::Native, "lite topics")?;
    }
    // A Java member would ignore the mode after a failover.
    if config.mode().is_some() && config.mode() != current.and_then(|it| it.mode()) {
        shared
            .role
            .require(Capability::Native, "a consumer group's mode")?;
    }
    Ok(())
}

fn is_lite(config: &SubscriptionGroupConfig) -> bool {
    Binding::of(&config.attributes).is_some()
}

fn check(tables: &Tables, config: &SubscriptionGroupConfig) -> Result<(), Failure> {
    let name = config.group_name.as_str();
    GroupName::check(name)?;
    // A store may hold longer names, because Java allowed 255 bytes in earlier releases.
    if name.len() > limits::GROUP_BYTES_MAX && !tables.groups().contains(name) {
        return Err(Failure::parameter(format!(
            "the specified group is longer than group max length {}",
            limits::GROUP_BYTES_MAX
        )));
    }
    let queues = config.retry_queue_nums;
    if !u32::try_from(queues).is_ok_and(|count| count <= limits::QUEUES_MAX) {
        return Err(Failure::parameter(format!(
            "retryQueueNums {queues} must be between 0 and {}",
            limits::QUEUES_MAX
        )));
    }
    Ok(())
}

/// Code 352.
pub(crate) fn one(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: GroupHeader<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.group);
    let group = shared.tables.group(&header.group)?;
    Ok(success().with_body(group.to_json()))
}

/// Code 201.
pub(crate) fn all(tables: &Tables, call: &Call<'_>) -> Answer {
    let header: GetAllGroups<'_> = call.decode()?;
    let asked = Asked {
        seq: call.header.ext.get("groupSeq").map(|_| header.group_seq),
        max: header.max_group_num,
        version: header.data_version.as_deref(),
    };
    let page = page::of_table(tables.groups(), call, asked)?;
    let table: BTreeMap<_, _> = page
        .rows
        .iter()
        .map(|group| {
            (
                group.group_name.clone(),
                SubscriptionGroupConfig::clone(group),
            )
        })
        .collect();
    let mut forbidden_table = tables.groups().forbidden();
    forbidden_table.retain(|group, _| table.contains_key(group));
    let body = SubscriptionGroupWrapper {
        data_version: page.version,
        forbidden_table,
        subscription_group_table: table,
    };
    Ok(page
        .response
        .with_ext("totalGroupNum", page.total.to_string())
        .with_body(body.to_json()))
}

/// Code 207. The retry topic of pulls and the dead letters stay: tools delete them with code 215.
pub(crate) fn delete(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let mut header: DeleteGroup<'_> = call.decode()?;
    namespace::group(shared, call, &mut header.group_name);
    delete_all(
        shared,
        &[header.group_name.into_owned()],
        header.clean_offset,
    )
}

/// Code 5003.
pub(crate) fn delete_list(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let body = DeleteGroupList::from_json(call.body_of("groupNameList")?)?;
    let groups = names_of("groupNameList", &body.group_name_list, |name| {
        namespace::group(shared, call, name);
    })?;
    delete_all(shared, &groups, body.clean_offset)
}

/// Deletes nothing if a name is illegal.
pub(super) fn delete_all(shared: &Arc<Shared>, groups: &[String], clean_offset: bool) -> Answer {
    for group in groups.iter().filter(|it| !is_light_group(it)) {
        GroupName::check(group).map_err(|error| Failure::from(error).about(group))?;
    }
    let mut has_cleaned = false;
    for group in groups {
        let config = shared.tables.groups().get(group);
        // Nothing else would ever remove the offsets of these.
        let clean_offset = clean_offset
            || config
                .as_deref()
                .map_or_else(|| is_light_group(group), is_lite);
        has_cleaned |= clean_offset;
        shared.tables.groups().remove(group, shared.now())?;
        shared.tables.groups().allow_all(group, shared.now())?;
        shared.each_subsystem(|it| it.group_deleted(group));
        if clean_offset {
            delete_pop_retries(shared, group)?;
            shared.tables.offsets().remove_group(group);
            shared.tables.modes().remove_group(group)?;
        }
        shared.stats.forget(group);
        tracing::info!(group, clean_offset, "group deleted");
    }
    if has_cleaned {
        shared.tables.offsets().flush(shared.now())?;
    }
    Ok(success())
}

/// Code 353: without `readable` it only tells.
pub(crate) fn forbid(shared: &Arc<Shared>, call: &Call<'_>) -> Answer {
    let groups = shared.tables.groups();
    let mut header: header::GroupForbidden<'_> = call.decode()?;
    namespace::pair(shared, call, &mut header.topic, &mut header.group);
    let (group, topic) = (header.group.as_ref(), header.topic.as_ref());
    GroupName::check(group)?;
    TopicName::check(topic)?;
    if let Some(readable) = header.readable {
        // Only of groups that exist, so that the table cannot grow by made-up names.
        shared.tables.group(group)?;
        if !shared.tables.topics().contains(topic) {
            return Err(Failure::no_topic(topic));
        }
        let ban = (!readable).then(|| (key(&["ban", topic, group]), SETTING_BYTES));
        shared.charge(call, Kept::Setting, ban)?;
        groups.set_readable((group, topic), readable, shared.now())?;
    }
    let body = GroupForbidden {
        group: group.to_owned(),
        readable: Some(!groups.is_unreadable(group, topic)),
        topic: topic.to_owned(),
    };
    Ok(success().with_body(body.to_json()))
}
