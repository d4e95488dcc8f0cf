//! `Switchover` and `ForceElect`: a pod is asked to be master, in the epoch that is in force.
//!
//! **Invariant:** pod and epoch are written into the operation's status before anything is asked for.
//! Whoever goes on with it asks for the same again, and an epoch that has ended can be ended no second
//! time. The plan decides whether it is safe, and the controllers whether it is done.

use super::{Standing, annotate};
use crate::build::Kind;
use crate::runtime::context::{Context, ReconcileError};
use kube::ResourceExt as _;
use rmq_operator_api::keys::{ANNOTATION_ALLOW_DATA_LOSS, ANNOTATION_PROMOTE};
use rmq_operator_api::{
    BrokerGroupStatus, ConditionReason, MemberRole, MemberStatus, Operation, OperationType,
};
use rmq_types::health::ImpairmentKind;

/// The annotation of a pod by which it is asked.
pub(super) const fn word(kind: OperationType) -> &'static str {
    match kind {
        OperationType::ForceElect => ANNOTATION_ALLOW_DATA_LOSS,
        _ => ANNOTATION_PROMOTE,
    }
}

/// One look; `group` is the name of the `BrokerGroup`.
pub(super) async fn work(
    operation: &Operation,
    context: &Context,
    group: &str,
) -> Result<Standing, ReconcileError> {
    let namespace = operation.namespace().unwrap_or_default();
    let found = context.stores.groups.parsed(&namespace, group);
    let Some(status) = found.and_then(|found| found.status) else {
        let text = format!("BrokerGroup {group} does not exist");
        return Ok(Standing::Failed(ConditionReason::InvalidSpec, text));
    };
    let before = operation.status.clone().unwrap_or_default();
    let next = next(operation, before.pod.as_deref().zip(before.epoch), &status);
    let (pod, epoch) = match next {
        Next::Is(standing) => {
            let ended = matches!(standing, Standing::Succeeded(_) | Standing::Failed(..));
            if ended && before.pod.is_some() && operation.spec.kind == OperationType::ForceElect {
                // Controllers that lose their state pass through earlier epochs again, and the consent to a
                // loss must not apply a second time.
                Box::pin(super::withdraw(operation, context)).await?;
            }
            return Ok(standing);
        }
        Next::Ask { pod, epoch } => (pod, epoch),
    };
    let key = word(operation.spec.kind);
    let Some(there) = context.stores.pods.named(&namespace, &pod) else {
        return Ok(Standing::Running(format!("pod {pod} is unavailable")));
    };
    let value = epoch.to_string();
    if there.annotations().get(key) != Some(&value) {
        annotate(context, &namespace, (Kind::Pod, &pod), (key, Some(&value))).await?;
    }
    Ok(Standing::Running(why(&pod, &status)))
}

/// What is left to do.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    Is(Standing),
    /// The pod is to be asked, in this epoch.
    Ask {
        pod: String,
        epoch: i64,
    },
}

fn next(operation: &Operation, chosen: Option<(&str, i64)>, group: &BrokerGroupStatus) -> Next {
    let forced = operation.spec.kind == OperationType::ForceElect;
    // What only a forced election decides.
    let undecided = forced && (group.waiting.is_some() || !group.diverged.is_empty());
    if group.epoch == 0 && !undecided && chosen.is_none() {
        let text = "the controllers have not elected a master for the group".to_owned();
        return Next::Is(Standing::Failed(ConditionReason::NeedsController, text));
    }
    let master = group.current_master.as_ref().map(|master| &master.pod);
    let Some((pod, epoch)) = chosen else {
        let learns = |pod: &str| {
            let mut members = group.members.iter();
            members.any(|member| member.pod == pod && member.role == MemberRole::Learner)
        };
        let wanted = operation.spec.pod.clone().or_else(|| fittest(group));
        return Next::Is(match wanted {
            Some(pod) if Some(&pod) == master && group.is_working() && !undecided => {
                Standing::Succeeded(format!("pod {pod} is already master"))
            }
            Some(pod) if forced && group.is_working() && is_bystander(group, &pod) => {
                let text = format!(
                    "the group accepts sends, and pod {pod} is neither its master nor \
                         diverged: use a Switchover, which changes the master without data loss"
                );
                Standing::Failed(ConditionReason::InvalidSpec, text)
            }
            Some(pod) if operation.spec.kind == OperationType::Switchover && learns(&pod) => {
                let text = format!("pod {pod} is a learner, which is never elected");
                Standing::Failed(ConditionReason::InvalidSpec, text)
            }
            Some(pod) => Standing::Chosen {
                pod,
                epoch: group.epoch,
            },
            None => Standing::Running("no member is in sync to take over".to_owned()),
        });
    };
    if group.epoch == epoch {
        let pod = pod.to_owned();
        return Next::Ask { pod, epoch };
    }
    let now = group.epoch;
    let ended_hang = group.history.first().is_some_and(|last| {
        last.epoch == now && last.cause.as_deref() == Some(ImpairmentKind::HungVolume.name())
    });
    Next::Is(match master {
        Some(master) if master == pod => {
            Standing::Succeeded(format!("pod {pod} is master in epoch {now}"))
        }
        Some(master) if ended_hang => Standing::Succeeded(format!(
            "the controllers replaced the hung master by pod {master} in epoch {now}"
        )),
        None => Standing::Running(format!("no master has been elected in epoch {now} yet")),
        Some(_) => Standing::Failed(
            ConditionReason::NameConflict,
            format!("another member became master in the meantime, in epoch {now}"),
        ),
    })
}

/// Whether a forced election of a pod would settle nothing in a group that has a master.
fn is_bystander(group: &BrokerGroupStatus, pod: &str) -> bool {
    let member = group.members.iter().find(|member| member.pod == pod);
    let party = member.is_some_and(|member| {
        member.role == MemberRole::Master || group.diverged.contains(&member.ordinal)
    });
    !party && group.waiting.is_none()
}

/// Orders members by health: one that is impaired now comes after one that was replaced for an impairment.
fn doubts(group: &BrokerGroupStatus, member: &MemberStatus) -> (bool, bool) {
    let is_impaired = member
        .log
        .as_ref()
        .is_some_and(|log| log.impairment.is_some());
    let left = group
        .history
        .iter()
        .find(|it| it.from.as_ref() == Some(&member.pod));
    (is_impaired, left.is_some_and(|it| it.cause.is_some()))
}

/// The healthiest replica in sync, and among those the least behind.
fn fittest(group: &BrokerGroupStatus) -> Option<String> {
    let members = group.members.iter();
    let fit = members.filter(|member| member.role == MemberRole::Replica && member.in_sync);
    let best = fit.min_by_key(|member| (doubts(group, member), member.lag_bytes, member.ordinal));
    best.map(|member| member.pod.clone())
}

fn why(pod: &str, group: &BrokerGroupStatus) -> String {
    match &group.transition {
        Some(transition) => format!("making pod {pod} master: {}", transition.reason),
        None => format!("making pod {pod} master"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::{MasterStatus, OperationSpec, SafetyStatus};
    use serde_json::json;

    fn operation(pod: Option<&str>) -> Operation {
        let spec = json!({"cluster": "c", "type": "Switchover", "group": 0, "pod": pod});
        let spec: OperationSpec = serde_json::from_value(spec).unwrap();
        Operation::new("o", spec)
    }

    fn group(epoch: i64, master: i32) -> BrokerGroupStatus {
        let member = |ordinal: i32| MemberStatus {
            pod: format!("c-{ordinal}"),
            ordinal,
            broker_id: Some(i64::from(ordinal) + 1),
            role: if ordinal == master {
                MemberRole::Master
            } else {
                MemberRole::Replica
            },
            in_sync: true,
            readable: true,
            lag_bytes: i64::from(ordinal),
            lag_millis: None,
            version: None,
            commit: None,
            revision: None,
            node: None,
            zone: None,
            pvc: None,
            restarts: 0,
            safety: SafetyStatus::default(),
            log: None,
        };
        BrokerGroupStatus {
            epoch,
            writable: true,
            members: vec![member(0), member(1), member(2)],
            current_master: Some(MasterStatus {
                pod: format!("c-{master}"),
                broker_id: 1,
                address: String::new(),
                since: crate::model::units::time(rmq_types::Timestamp::default()),
            }),
            ..BrokerGroupStatus::default()
        }
    }

    #[test]
    fn pod_and_epoch_are_chosen_first_and_kept_whoever_goes_on() {
        let free = operation(None);
        let chosen = Standing::Chosen {
            pod: "c-1".to_owned(),
            epoch: 4,
        };
        assert_eq!(next(&free, None, &group(4, 0)), Next::Is(chosen));
        let ask = Next::Ask {
            pod: "c-1".to_owned(),
            epoch: 4,
        };
        assert_eq!(next(&free, Some(("c-1", 4)), &group(4, 0)), ask);
    }

    #[test]
    fn it_ends_with_the_epoch_whoever_became_master() {
        let named = operation(Some("c-2"));
        let done = next(&named, Some(("c-2", 4)), &group(5, 2));
        assert!(matches!(done, Next::Is(Standing::Succeeded(text)) if text.contains("epoch 5")));
        let other = next(&named, Some(("c-2", 4)), &group(5, 1));
        assert!(matches!(other, Next::Is(Standing::Failed(..))));
        let already = next(&named, None, &group(5, 2));
        assert!(matches!(already, Next::Is(Standing::Succeeded(_))));
        let mut nobody = group(5, 1);
        nobody.current_master = None;
        let waits = next(&named, Some(("c-2", 4)), &nobody);
        assert!(matches!(waits, Next::Is(Standing::Running(_))));
    }

    #[test]
    fn a_switchover_to_a_learner_is_refused_at_once() {
        let mut group = group(4, 0);
        group.members[2].role = MemberRole::Learner;
        let refused = next(&operation(Some("c-2")), None, &group);
        assert!(matches!(refused, Next::Is(Standing::Failed(_, text)) if text.contains("learner")));
    }

    #[test]
    fn a_group_that_no_controller_rules_has_nobody_to_switch_to() {
        let standing = next(&operation(None), None, &group(0, 0));
        let Next::Is(Standing::Failed(reason, _)) = standing else {
            panic!("{standing:?}");
        };
        assert_eq!(reason, ConditionReason::NeedsController);
    }

    fn forced(pod: &str) -> Operation {
        let mut forced = operation(Some(pod));
        forced.spec.kind = OperationType::ForceElect;
        forced
    }

    fn is_chosen(next: &Next) -> bool {
        matches!(next, Next::Is(Standing::Chosen { .. }))
    }

    #[test]
    fn a_forced_election_may_name_the_master_or_the_diverged_member_and_no_other() {
        let mut split = group(4, 0);
        let already = next(&forced("c-0"), None, &split);
        assert!(matches!(already, Next::Is(Standing::Succeeded(_))));
        split.diverged = vec![2];
        assert!(is_chosen(&next(&forced("c-0"), None, &split)));
        assert!(is_chosen(&next(&forced("c-2"), None, &split)));
        let other = next(&forced("c-1"), None, &split);
        assert!(matches!(other, Next::Is(Standing::Failed(_, why)) if why.contains("Switchover")));
    }

    #[test]
    fn a_forced_election_ends_the_wait_of_a_group_that_never_had_a_master() {
        let first = BrokerGroupStatus {
            current_master: None,
            writable: false,
            waiting: Some(rmq_operator_api::WaitingStatus::default()),
            ..group(0, 9)
        };
        assert!(is_chosen(&next(&forced("c-1"), None, &first)));
        let asked = next(&forced("c-1"), Some(("c-1", 0)), &first);
        assert!(matches!(asked, Next::Ask { epoch: 0, .. }));
    }

    /// Pod `c-0` has replaced `c-1` in epoch 5.
    fn after_move(cause: &str) -> BrokerGroupStatus {
        let record = json!({
            "group": "g", "from": "c-1", "to": "c-0", "epoch": 5, "reason": "", "cause": cause,
            "detectedAt": "2026-01-01T00:00:00Z", "planned": false,
        });
        BrokerGroupStatus {
            history: vec![serde_json::from_value(record).unwrap()],
            ..group(5, 0)
        }
    }

    #[test]
    fn a_switchover_without_a_target_avoids_a_member_that_is_or_was_slow() {
        let mut group = after_move("SlowVolume");
        assert_eq!(fittest(&group).unwrap(), "c-2");
        group.members[2].log = serde_json::from_value(json!({"impairment": {}})).unwrap();
        assert_eq!(fittest(&group).unwrap(), "c-1");
    }

    #[test]
    fn any_successor_of_a_hung_master_completes_the_switchover() {
        let done = next(
            &operation(None),
            Some(("c-2", 4)),
            &after_move("HungVolume"),
        );
        assert!(matches!(done, Next::Is(Standing::Succeeded(text)) if text.contains("pod c-0")));
    }
}
