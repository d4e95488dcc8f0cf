//! The warnings of `admin status` about groups that lack changes of users.
//!
//! **Invariant:** a group that works and can read the others is not named, because it catches up within seconds.

use std::collections::BTreeMap;

use rmq_admin::{BrokerRuntime, GroupSight, Survey};
use rmq_auth::{USERS_COPIED_TO, USERS_COPY_PROBLEM};

fn master_of(group: &GroupSight) -> Option<&BrokerRuntime> {
    group.master()?.runtime.as_ref().ok()
}

/// Why `reader` cannot copy the users of `source`.
fn problem(reader: &GroupSight, source: &GroupSight) -> Option<String> {
    let text = master_of(reader)?.get(USERS_COPY_PROBLEM)?;
    serde_json::from_str::<BTreeMap<String, String>>(text)
        .ok()?
        .remove(&source.broker)
}

/// Why `group` is not known to have the changes that `source` has, if that will last.
fn delay(group: &GroupSight, source: &GroupSight) -> Option<String> {
    let copied_to = master_of(source)?.get(USERS_COPIED_TO)?;
    if copied_to.split(',').any(|name| name == group.broker) {
        return None;
    }
    if master_of(group).is_none() || group.is_writable() == Some(false) {
        return Some("it copies them when it has a writable master again".to_owned());
    }
    let mut directions = [(group, source), (source, group)].into_iter();
    directions.find_map(|(reader, source)| {
        let cause = problem(reader, source)?;
        Some(format!(
            "{} cannot copy from {}: {cause}",
            reader.broker, source.broker
        ))
    })
}

pub(in crate::admin) fn warnings(survey: &Survey) -> Vec<String> {
    let warning = |group: &GroupSight| {
        let mut others = survey
            .groups
            .iter()
            .filter(|other| other.cluster == group.cluster && other.broker != group.broker);
        let delay = others.find_map(|source| delay(group, source))?;
        Some(format!(
            "{}: changes of users and permissions may not have reached it; {delay}",
            group.broker
        ))
    };
    survey.groups.iter().filter_map(warning).collect()
}
