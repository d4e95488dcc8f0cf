//! The lines of `kubectl rmq status` about a migration.
//!
//! **Invariant:** what could not be asked is listed, and never counts as done.

use super::archive::as_of;
use rmq_admin::text::size;
use rmq_operator_api::{
    ConditionType, GroupMigrationStatus, MigrationConsumers, RocketMQClusterStatus,
};

/// None once `migrateFrom` is removed.
pub(super) fn lines(status: &RocketMQClusterStatus) -> Vec<String> {
    let is_on = (status.conditions.iter()).any(|it| it.type_ == ConditionType::Migrated.as_str());
    let Some(migration) = status.migration.as_ref().filter(|_| is_on) else {
        return Vec::new();
    };
    let read_at = as_of(migration.updated_at.as_ref());
    let mut lines = vec![format!("migration{read_at}:")];
    lines.extend(migration.groups.iter().flat_map(group));
    lines.extend(migration.consumers.iter().flat_map(consumers));
    // Clients choose their own ids.
    let printable = |line: String| line.replace(char::is_control, "\u{fffd}");
    lines.into_iter().map(printable).collect()
}

fn group(group: &GroupMigrationStatus) -> Vec<String> {
    let parts = [
        Some(group.phase.to_string()),
        group.source.as_ref().map(|it| format!("old master {it}")),
        group
            .behind_bytes
            .map(|it| format!("{} behind", size(it.unsigned_abs()))),
        group
            .promoted_at
            .as_ref()
            .map(|at| format!("took over at {}", at.0)),
        group.detail.clone(),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    let strays = group.stray_bytes.map(|bytes| {
        let (bytes, ids) = (size(bytes.unsigned_abs()), group.stray_messages.join(", "));
        format!("the old master has stored {bytes} that this group lacks, beginning with {ids}")
    });
    let more = group.problem.iter().chain(&strays).chain(&group.notes);
    let mut lines = vec![format!("  {}: {}", group.name, parts.join(", "))];
    lines.extend(more.map(|text| format!("    {text}")));
    lines
}

fn consumers(found: &MigrationConsumers) -> Vec<String> {
    let read_at = as_of(found.checked_at.as_ref());
    let mut lines = vec![format!(
        "  consumers on the old NameServers: {}, not known: {}{read_at}",
        found.on_old_count, found.unknown_count,
    )];
    lines.extend(found.on_old.iter().map(|it| format!("    {it}")));
    lines.extend(
        found
            .unknown
            .iter()
            .map(|it| format!("    not known: {it}")),
    );
    if !found.other_addresses.is_empty() {
        lines.push(format!(
            "  the others use {}",
            found.other_addresses.join(", ")
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn groups_strays_and_consumers_each_have_a_line_while_the_cluster_migrates() {
        let condition = json!({
            "type": "Migrated", "status": "False", "reason": "StrayMessages", "message": "",
            "lastTransitionTime": "2030-01-31T09:00:00Z",
        });
        let mut status = json!({"conditions": [condition], "migration": {
            "groups": [
                {"name": "a", "phase": "Copying", "behindBytes": 2048},
                {"name": "b", "phase": "Completed", "strayBytes": 9, "strayMessages": ["0A"]},
            ],
            "consumers": {"onOldCount": 1, "onOld": ["billing x\u{1b}"], "unknownCount": 1, "unknown": ["a"]},
        }});
        let shown = super::lines(&serde_json::from_value(status.clone()).unwrap());
        assert_eq!(shown[1], "  a: Copying, 2.0 KiB behind");
        assert!(shown[3].ends_with("beginning with 0A"));
        assert_eq!(shown[5..], ["    billing x\u{fffd}", "    not known: a"]);
        status["conditions"] = json!([]);
        assert!(super::lines(&serde_json::from_value(status).unwrap()).is_empty());
    }
}
