//! `CutOver` and `AbortCutOver`: the group's master does the work, and is asked how far it is.
//!
//! **Invariant:** a cut-over that is known to have begun is never asked for again, so an abort stays one. Groups cut
//! over one at a time. The master goes on whatever becomes of the operation or the operator.

use super::Standing;
use crate::build::labels::Component;
use crate::build::migrate::record;
use crate::live::addresses::broker_address;
use crate::live::objects::ClusterHandle;
use crate::live::workloads::is_of;
use crate::model::observed::{KEY_PERMISSION, PERMISSION_WRITE};
use crate::model::units::sized;
use crate::runtime::context::Context;
use crate::status::migration_problem;
use kube::ResourceExt as _;
use rmq_admin::{AdminClient, Report};
use rmq_operator_api::keys::LABEL_GROUP;
use rmq_operator_api::{ConditionReason as R, Operation, OperationType, RocketMQCluster};
use rmq_protocol::body::{CutOver, MigrationPhase as Phase, MigrationStatus};

/// Problems that no waiting ends.
const HOPELESS: [&str; 3] = ["ControllerMode", "DLedger", "SettingsDiffer"];

/// One look.
pub(super) async fn work(
    operation: &Operation,
    context: &Context,
    cluster: &RocketMQCluster,
) -> Standing {
    let spec = &operation.spec;
    let handle = ClusterHandle { context, cluster };
    let index = spec.group.unwrap_or_default();
    let name = cluster.spec.brokers.broker_name(index);
    let admin = handle.identified_admin().await;
    let members = members(handle, index);
    let group = admin.group_migration(&name, &members, None).await;
    let status = match &group.report {
        Report::Given(status) => status,
        Report::Silent(why) => return Standing::Running(format!("waiting for {name}: {why}")),
        Report::Absent => {
            let text =
                format!("{name} does not migrate: that takes a new cluster with spec.migrateFrom");
            return Standing::Failed(R::InvalidSpec, text);
        }
    };
    let aborts = spec.kind == OperationType::AbortCutOver;
    let has_begun = (operation.status.as_ref()).is_some_and(|it| !it.applied.is_empty());
    let judged = if aborts {
        judge_abort(&name, status)
    } else {
        judge(&name, status, has_begun)
    };
    if !aborts && !has_begun && status.phase <= Phase::Aborting && is_called_off(operation, context)
    {
        let text = format!("a later AbortCutOver has called off the cut-over of {name}");
        return Standing::Failed(R::NameConflict, text);
    }
    if let Some(standing) = judged {
        return standing;
    }
    let answer = if aborts {
        admin.abort_cut_over(&group).await
    } else {
        if let Some(other) = earlier(operation, handle, &name) {
            return Standing::Running(format!(
                "waiting for {other}: groups cut over one at a time"
            ));
        }
        if let Some(address) = closed_member(&admin, &members).await {
            return Standing::Running(format!(
                "waiting until {address} may accept sends: the cluster must not be paused, nor {name} cordoned"
            ));
        }
        let refresh = spec.route_refresh.as_ref().map(|it| it.get().as_millis());
        let wanted = CutOver {
            ordered_topics: spec.ordered_topics.clone().unwrap_or_default(),
            route_refresh_millis: refresh.map(|it| u64::try_from(it).unwrap_or(u64::MAX)),
        };
        Box::pin(admin.cut_over(&group, &wanted)).await
    };
    match answer {
        Ok(status) => under_way(&name, &status),
        Err(error) if error.is_retryable() => {
            Standing::Running(format!("waiting for {name}: {error}"))
        }
        Err(error) => Standing::Failed(R::RefusedByBroker, error.to_string()),
    }
}

/// Where the pods of a group listen.
fn members(handle: ClusterHandle<'_>, index: i32) -> Vec<String> {
    let pods = &handle.context.stores.pods;
    let label = index.to_string();
    let mut pods = pods.of_cluster(handle.namespace(), &handle.cluster.name_any());
    pods.retain(|pod| {
        is_of(pod, Component::Broker) && pod.labels().get(LABEL_GROUP) == Some(&label)
    });
    pods.iter()
        .filter_map(|pod| broker_address(pod).ok())
        .collect()
}

/// A member that would refuse sends as the promoted master.
async fn closed_member<'a>(admin: &AdminClient, members: &'a [String]) -> Option<&'a String> {
    for address in members {
        let config = admin.broker_config(address).await.unwrap_or_default();
        let permission = config
            .get(KEY_PERMISSION)
            .and_then(|it| it.trim().parse::<i32>().ok());
        if permission.is_some_and(|it| it & PERMISSION_WRITE == 0) {
            return Some(address);
        }
    }
    None
}

/// The operations of one type on the same cluster.
fn others(operation: &Operation, context: &Context, kind: OperationType) -> Vec<Operation> {
    let all = context.stores.operations.state();
    let parsed = all.iter().filter_map(|it| it.0.as_ref().ok());
    let wanted = (operation.namespace(), &operation.spec.cluster, kind);
    let same = parsed.filter(|it| (it.namespace(), &it.spec.cluster, it.spec.kind) == wanted);
    same.cloned().collect()
}

fn is_called_off(operation: &Operation, context: &Context) -> bool {
    let aborts = others(operation, context, OperationType::AbortCutOver);
    aborts.iter().any(|it| {
        it.spec.group == operation.spec.group
            && it.creation_timestamp() > operation.creation_timestamp()
    })
}

/// What comes first: an older operation, or a cut-over that was begun without one.
fn earlier(operation: &Operation, handle: ClusterHandle<'_>, name: &str) -> Option<String> {
    let age = |it: &Operation| (it.creation_timestamp(), it.name_any());
    let is_open = |it: &Operation| it.status.as_ref().is_none_or(|it| it.finished_at.is_none());
    let all = others(operation, handle.context, OperationType::CutOver);
    let older = all
        .iter()
        .filter(|it| is_open(it) && age(it) < age(operation));
    if let Some(first) = older.min_by_key(|it| age(it)) {
        return Some(format!("Operation {}", first.name_any()));
    }
    let mut groups = record(handle.cluster)?.groups.iter();
    let busy = groups.find(|it| it.name != name && it.phase.is_cutting_over())?;
    Some(busy.name.clone())
}

/// How a `CutOver` stands; none if it is to be asked for now.
fn judge(name: &str, status: &MigrationStatus, has_begun: bool) -> Option<Standing> {
    let problem = status.problem.as_ref();
    Some(match status.phase {
        Phase::Completed if status.stray_bytes > 0 => Standing::Failed(
            R::StrayMessages,
            format!(
                "{name} has taken over, but its old master has stored messages since: see status.migration"
            ),
        ),
        Phase::Completed => Standing::Succeeded(format!(
            "{name} has taken over from {}; stop that master and its slaves",
            status.source
        )),
        Phase::Draining | Phase::Fencing | Phase::Promoting | Phase::Merging => {
            under_way(name, status)
        }
        Phase::Aborting => Standing::Running(progress(name, status)),
        _ if has_begun => {
            let why = status.notes.iter().rfind(|note| note.contains("aborted"));
            let why = why.map_or("the cut-over was aborted", String::as_str);
            Standing::Failed(
                R::RefusedByBroker,
                format!("{name} follows its old master again: {why}"),
            )
        }
        _ if problem.is_some_and(|it| HOPELESS.contains(&it.reason.as_str())) => {
            Standing::Failed(R::InvalidSpec, progress(name, status))
        }
        Phase::Following if problem.is_none() => return None,
        _ => Standing::Running(format!(
            "waiting for the copy to catch up; {}",
            progress(name, status)
        )),
    })
}

/// The same for an `AbortCutOver`.
fn judge_abort(name: &str, status: &MigrationStatus) -> Option<Standing> {
    Some(match status.phase {
        Phase::Draining | Phase::Fencing => return None,
        Phase::Aborting => Standing::Running(progress(name, status)),
        Phase::None | Phase::Copying | Phase::Following => Standing::Succeeded(format!(
            "{name} follows its old master, and no cut-over is under way"
        )),
        Phase::Promoting | Phase::Merging | Phase::Completed => Standing::Failed(
            R::RefusedByBroker,
            format!(
                "{name} has taken over, which cannot be aborted: the migration guide describes the way back"
            ),
        ),
    })
}

fn under_way(name: &str, status: &MigrationStatus) -> Standing {
    Standing::Partly {
        applied: vec![name.to_owned()],
        done: false,
        text: format!(
            "{}; the group continues even if this operation ends",
            progress(name, status)
        ),
    }
}

fn progress(name: &str, status: &MigrationStatus) -> String {
    let behind = sized(i64::try_from(status.behind_bytes).unwrap_or(i64::MAX));
    let why = match &status.problem {
        Some(problem) => format!(": {}", migration_problem(problem)),
        None if status.phase == Phase::Copying => format!(": {behind} behind"),
        None if status.detail.is_empty() => String::new(),
        None => format!(": {}", status.detail),
    };
    format!("{name} is in phase {:?}{why}", status.phase)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_protocol::body::ArchiveProblem;

    fn at(phase: Phase) -> MigrationStatus {
        MigrationStatus {
            phase,
            ..MigrationStatus::default()
        }
    }

    fn failure(standing: Option<Standing>) -> String {
        match standing {
            Some(Standing::Failed(_, text)) => text,
            other => panic!("it has not failed: {other:?}"),
        }
    }

    #[test]
    fn a_cut_over_is_asked_for_once_and_only_of_a_group_that_has_caught_up() {
        assert!(matches!(
            judge("a", &at(Phase::Copying), false),
            Some(Standing::Running(_))
        ));
        assert_eq!(judge("a", &at(Phase::Following), false), None);
        // The operator ended before it could write down that it had asked.
        let found = judge("a", &at(Phase::Draining), false);
        assert!(matches!(found, Some(Standing::Partly { applied, .. }) if applied == ["a"]));
        let mut aborted = at(Phase::Following);
        aborted
            .notes
            .push("the cut-over was aborted: it took too long".to_owned());
        assert!(failure(judge("a", &aborted, true)).ends_with("it took too long"));
    }

    #[test]
    fn stray_messages_and_a_source_in_controller_mode_fail_a_cut_over_by_name() {
        let mut status = at(Phase::Completed);
        assert!(matches!(
            judge("a", &status, true),
            Some(Standing::Succeeded(_))
        ));
        status.stray_bytes = 1;
        assert!(failure(judge("a", &status, true)).contains("stored messages since"));
        let mut status = at(Phase::Copying);
        status.problem = Some(ArchiveProblem {
            reason: "ControllerMode".to_owned(),
            ..ArchiveProblem::default()
        });
        assert!(
            failure(judge("a", &status, false)).contains("rocketmq migrate cutover --controllers")
        );
    }

    #[test]
    fn an_abort_is_possible_until_the_promotion() {
        assert_eq!(judge_abort("a", &at(Phase::Fencing)), None);
        assert!(matches!(
            judge_abort("a", &at(Phase::Aborting)),
            Some(Standing::Running(_))
        ));
        assert!(matches!(
            judge_abort("a", &at(Phase::Following)),
            Some(Standing::Succeeded(_))
        ));
        assert!(failure(judge_abort("a", &at(Phase::Promoting))).contains("way back"));
    }
}
