//! `spec.migrateFrom` under `rocketmq up`: says how far each group is until all have taken over.
//!
//! **Invariant:** a group has its users before the command for its cut-over is printed. The brokers do the rest.

use super::{Objects, apply_users};
use crate::say::say;
use rmq_admin::text::size;
use rmq_admin::{GroupMigration, MigrationRoute, Report};
use rmq_operator::status::migration_problem;
use rmq_protocol::body::MigrationPhase;
use rmq_up::LocalCluster;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The lag of a group that copies is repeated this often.
const PROGRESS_EVERY: Duration = Duration::from_secs(10);

/// Returns once no group follows any more. Sets `follows` while one reports that it does: stopping is no failure then.
pub(super) async fn attend(
    cluster: &mut LocalCluster,
    objects: &Objects,
    follows: &Cell<bool>,
) -> anyhow::Result<()> {
    let mut said: BTreeMap<String, (String, Instant)> = BTreeMap::new();
    loop {
        let groups = cluster.migration_view().await?;
        for group in &groups {
            let (state, lag) = describe(group);
            let is_news = said.get(&group.name).is_none_or(|(before, at)| {
                *before != state || (!lag.is_empty() && at.elapsed() >= PROGRESS_EVERY)
            });
            if is_news {
                // Again after a failover, which may have come before the replicas had them.
                if let Some(master) = following_master(group) {
                    apply_users(cluster, objects, Some(master)).await;
                }
                say!("{}: {state}{lag}", group.name);
                said.insert(group.name.clone(), (state, Instant::now()));
            }
        }
        if groups.iter().all(serves) {
            follows.set(false);
            return Ok(());
        }
        follows.set(groups.iter().any(|it| it.report.status().is_some()));
        sleep(LOOK_EVERY).await;
    }
}

fn following_master(group: &GroupMigration) -> Option<&str> {
    let follows = group.report.status()?.phase == MigrationPhase::Following;
    match &group.route {
        MigrationRoute::Follower { master } if follows => Some(master),
        _ => None,
    }
}

fn serves(group: &GroupMigration) -> bool {
    match &group.report {
        Report::Given(status) => status.phase >= MigrationPhase::Promoting,
        Report::Absent => true,
        Report::Silent(_) => false,
    }
}

/// A group's state, and its lag while it copies.
fn describe(group: &GroupMigration) -> (String, String) {
    let status = match &group.report {
        Report::Given(status) => status,
        Report::Absent => return ("it does not migrate".to_owned(), String::new()),
        Report::Silent(_) => return ("waiting for its master".to_owned(), String::new()),
    };
    let (phase, mut lag) = (status.phase, String::new());
    let more = match &status.problem {
        Some(problem) => format!("; {}", migration_problem(problem)),
        None if status.stray_bytes > 0 => {
            "; its old master has stored messages since the cut-over: see rocketmq migrate status"
                .to_owned()
        }
        None if phase == MigrationPhase::Following => format!(
            "; to take over, run rocketmq migrate cutover --broker {} with --ordered-topics or --no-ordered-topics",
            group.members.join(" --broker ")
        ),
        None if phase == MigrationPhase::Copying => format!(
            " (rocketmq migrate status --broker {})",
            group.members.join(" --broker ")
        ),
        None => String::new(),
    };
    if phase == MigrationPhase::Copying && status.problem.is_none() {
        lag = format!(", {} behind", size(status.behind_bytes));
    }
    (format!("migration phase {phase:?}{more}"), lag)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_protocol::body::MigrationStatus;

    fn group(phase: MigrationPhase) -> GroupMigration {
        GroupMigration {
            name: "broker-a".to_owned(),
            report: Report::Given(MigrationStatus {
                phase,
                behind_bytes: 2048,
                ..MigrationStatus::default()
            }),
            route: MigrationRoute::Unknown,
            members: vec!["a:1".to_owned(), "b:1".to_owned()],
            silent_members: Vec::new(),
        }
    }

    #[test]
    fn a_group_shows_its_lag_then_the_command_and_serves_from_its_promotion() {
        let (state, lag) = describe(&group(MigrationPhase::Copying));
        assert_eq!(lag, ", 2.0 KiB behind");
        assert!(state.contains("status --broker a:1"), "{state}");
        let (state, _) = describe(&group(MigrationPhase::Following));
        assert!(
            state.contains("cutover --broker a:1 --broker b:1"),
            "{state}"
        );
        assert!(
            !serves(&group(MigrationPhase::Fencing)) && serves(&group(MigrationPhase::Merging))
        );
    }
}
