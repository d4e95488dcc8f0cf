//! The warnings of `admin status` about groups that lack changes of users.
//!
//! **Invariant:** a group that works and can read the others is not named, because it catches up within seconds.

use rmq_admin::{GroupSight, Survey};

/// Why `group` is not known to have the changes that `source` has, if that will last.
fn delay(group: &GroupSight, source: &GroupSight) -> Option<String> {
    let copied_to = source.master_runtime()?.users_copied_to.as_ref()?;
    if copied_to.contains(&group.broker) {
        return None;
    }
    if group.master_runtime().is_none() || group.is_writable() == Some(false) {
        return Some("it copies them when it has a writable master again".to_owned());
    }
    let mut directions = [(group, source), (source, group)].into_iter();
    directions.find_map(|(reader, source)| {
        let cause = reader
            .master_runtime()?
            .user_copy_problems
            .get(&source.broker)?;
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
