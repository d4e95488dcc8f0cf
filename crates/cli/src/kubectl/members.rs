//! The members of broker groups and what is wrong with them, as `kubectl rmq status`, `rocketmq up` and
//! `rocketmq admin status` print it.
//!
//! **Invariant:** a healthy group gives no notes.

use crate::text_table;
use rmq_operator_api::{BrokerGroupStatus, LogStatus};
use rmq_types::build;

/// A row for each member of the groups that have controllers; none without such a group.
pub(crate) fn table<'a>(groups: impl Iterator<Item = &'a BrokerGroupStatus>) -> Option<String> {
    let replicated = groups.filter(|group| group.epoch > 0 || group.waiting.is_some());
    let members: Vec<_> = replicated.flat_map(|group| &group.members).collect();
    let has_zones = members.iter().any(|member| member.zone.is_some());
    let has_versions = members.iter().any(|member| member.version.is_some());
    let rows: Vec<Vec<String>> = members
        .iter()
        .map(|member| {
            let unknown = LogStatus::default();
            let log = member.log.as_ref().unwrap_or(&unknown);
            let mut row = vec![
                member.pod.clone(),
                member.role.to_string(),
                if member.in_sync { "yes" } else { "no" }.to_owned(),
                log.end.map(|end| end.to_string()).unwrap_or_default(),
                log.trust.map(|trust| trust.to_string()).unwrap_or_default(),
            ];
            row.extend(has_zones.then(|| member.zone.clone().unwrap_or_default()));
            let version = member.version.as_deref().unwrap_or_default();
            row.extend(has_versions.then(|| build::describe(version, member.commit.as_deref())));
            row
        })
        .collect();
    let mut head = vec!["MEMBER", "ROLE", "INSYNC", "LOG END", "TRUST"];
    head.extend(has_zones.then_some("ZONE"));
    head.extend(has_versions.then_some("VERSION"));
    (!rows.is_empty()).then(|| text_table::render(&head, rows))
}

/// What has happened to the logs of a group and what needs a person, a line each. Why it takes no sends
/// is not among them.
pub(crate) fn notes(name: &str, group: &BrokerGroupStatus) -> Vec<String> {
    let mut lines = Vec::new();
    if let (true, Some(waiting)) = (group.writable, &group.waiting) {
        lines.push(format!("the master accepts sends while {waiting}"));
    }
    if let Some(at) = &group.rebuilt_at {
        lines.push(format!(
            "the controllers lost their state and rebuilt it from the members at {}",
            at.0
        ));
    }
    if let Some(epoch) = group.lossy_epoch {
        lines.push(format!(
            "the election of epoch {epoch} may have lost acknowledged messages"
        ));
    }
    for member in &group.members {
        let (Some(log), pod) = (&member.log, &member.pod) else {
            continue;
        };
        lines.extend(log.problem.iter().map(|problem| format!("{pod} {problem}")));
        lines.extend(log.impairment.iter().map(|it| it.message.clone()));
        if log.damage_found > 0 {
            lines.push(format!(
                "{pod} has found damage since it started (ranges found: {}, repaired: {})",
                log.damage_found, log.damage_repaired
            ));
        }
        if log.saved_tails > 0 {
            lines.push(format!(
                "{pod} has saved truncated messages (tails: {}); `rocketmq admin truncated list` shows them",
                log.saved_tails
            ));
        }
    }
    lines.iter().map(|line| format!("{name}: {line}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn group(log: &Value) -> BrokerGroupStatus {
        let member = json!({
            "pod": "p-0", "ordinal": 0, "role": "Replica", "inSync": false, "readable": true,
            "lagBytes": 0, "restarts": 0, "safety": {}, "log": log,
        });
        serde_json::from_value(json!({"epoch": 3, "members": [member]})).unwrap()
    }

    #[test]
    fn each_member_has_a_row_with_its_log_end_and_trust() {
        let healthy = group(&json!({"end": 4096, "trust": "Restarted"}));
        assert_eq!(
            table([&healthy].into_iter()).unwrap(),
            "MEMBER  ROLE     INSYNC  LOG END  TRUST\np-0     Replica  no      4096     Restarted"
        );
        assert!(notes("g", &healthy).is_empty());
    }

    #[test]
    fn a_member_is_shown_with_its_version_and_commit() {
        let mut group = group(&json!({}));
        group.members[0].version = Some("1.2.3".to_owned());
        group.members[0].commit = Some("0123456789".to_owned());
        let table = table([&group].into_iter()).unwrap();
        assert!(table.contains("  VERSION\n"), "{table}");
        assert!(table.ends_with("  1.2.3 (01234567)"), "{table}");
    }

    #[test]
    fn problems_repairs_and_rebuilt_controllers_are_noted() {
        let log = json!({"problem": "has diverged", "damageFound": 2, "damageRepaired": 1});
        let mut group = group(&log);
        group.rebuilt_at = serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap();
        assert_eq!(
            notes("g", &group),
            [
                "g: the controllers lost their state and rebuilt it from the members at 2026-01-01T00:00:00Z",
                "g: p-0 has diverged",
                "g: p-0 has found damage since it started (ranges found: 2, repaired: 1)",
            ]
        );
    }
}
