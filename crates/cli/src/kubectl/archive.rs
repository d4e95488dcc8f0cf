//! The lines of `kubectl rmq status` about the archive and a restore.
//!
//! **Invariant:** figures come with the time at which the operator read them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use rmq_admin::text::{duration, size};
use rmq_operator_api::{
    ClusterArchiveStatus, ClusterRestoreStatus, GapStatus, RocketMQClusterStatus,
};

pub(super) fn lines(status: &RocketMQClusterStatus) -> Vec<String> {
    let mut lines = status.archive.as_deref().map(archive).unwrap_or_default();
    lines.extend(status.restore.as_deref().map(restore).unwrap_or_default());
    lines
}

fn archive(status: &ClusterArchiveStatus) -> Vec<String> {
    let window = (status.recoverable_from.as_ref()).zip(status.recoverable_to.as_ref());
    let mut parts = vec![
        window.map_or_else(
            || "no recoverable window is known".to_owned(),
            |(from, to)| format!("recoverable from {} to {}", from.0, to.0),
        ),
        format!("{} behind", seconds(status.behind_seconds)),
        format!("{} stored", size(status.stored_bytes.unsigned_abs())),
    ];
    parts.extend(status.sealed.then(|| "sealed".to_owned()));
    let head = format!("archive {}", status.incarnation);
    let mut lines = vec![line(&head, &parts, status.updated_at.as_ref())];
    if !status.silent_groups.is_empty() {
        let names = status.silent_groups.join(", ");
        lines.push(format!("archive: no report from {names}"));
    }
    lines.extend(status.gaps.iter().map(|it| gap("archive", it)));
    lines
}

fn restore(status: &ClusterRestoreStatus) -> Vec<String> {
    let time = |words: &str, time: &Option<Time>| Some(format!("{words} {}", time.as_ref()?.0));
    let parts = [
        status.phase.map(|phase| phase.to_string()),
        status.promotion.map(|it| format!("promotion: {it}")),
        status.percent.map(|it| format!("{it} % copied")),
        (status.seconds_left).map(|it| format!("about {} left", seconds(it))),
        (status.behind_seconds).map(|it| format!("{} behind", seconds(it))),
        time("data up to", &status.restored_to),
        time("the source last wrote at", &status.source_written_at),
        status.sealed.then(|| "the source is sealed".to_owned()),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    let mut lines = vec![line("restore", &parts, status.updated_at.as_ref())];
    if !status.missing_groups.is_empty() {
        let names = status.missing_groups.join(", ");
        lines.push(format!("restore: the source's {names} are left out"));
    }
    lines.extend(status.gaps.iter().map(|it| gap("restore", it)));
    lines.extend(status.notes.iter().map(|note| format!("restore: {note}")));
    lines
}

fn line(head: &str, parts: &[String], read_at: Option<&Time>) -> String {
    format!("{head}: {}{}", parts.join(", "), as_of(read_at))
}

pub(super) fn as_of(read_at: Option<&Time>) -> String {
    read_at.map_or_else(String::new, |time| format!(" (as of {})", time.0))
}

fn gap(head: &str, gap: &GapStatus) -> String {
    let (from, to) = (gap.from.0, gap.to.0);
    format!(
        "{head}: {} has a gap from {from} to {to}: {}",
        gap.group, gap.reason
    )
}

fn seconds(count: i64) -> String {
    duration(count.unsigned_abs().saturating_mul(1000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_window_its_gaps_and_a_standbys_lag_each_have_a_line() {
        let (from, to) = ("2030-01-24T09:00:00Z", "2030-01-31T09:00:00Z");
        let status = json!({
            "archive": {
                "incarnation": "a", "recoverableFrom": from, "recoverableTo": to, "updatedAt": to,
                "gaps": [{"group": "broker-1", "from": from, "to": from, "reason": "full"}],
            },
            "restore": {"phase": "Standby", "behindSeconds": 3720},
        });
        let shown = lines(&serde_json::from_value(status).unwrap());
        assert!(shown[0].starts_with(&format!("archive a: recoverable from {from} to {to}")));
        assert!(shown[0].ends_with(&format!("(as of {to})")));
        assert!(shown[1].starts_with("archive: broker-1 has a gap"));
        assert_eq!(shown[2], "restore: Standby, 1 h 2 min behind");
        assert!(lines(&RocketMQClusterStatus::default()).is_empty());
    }
}
