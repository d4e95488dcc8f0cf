//! `Seal` and `Unseal`: the groups stop their writes and archive their ends, or accept writes again.
//!
//! **Invariant:** each group is asked once, so a `Seal` that still waits never undoes an `Unseal`. A `Seal` that runs
//! out of time is not taken back, because a standby may already have been promoted on it.

use super::Standing;
use crate::build::archive::restore_record;
use crate::live::masters::{masters, masters_that_go};
use crate::live::objects::ClusterHandle;
use crate::resources::brokers::Master;
use crate::runtime::context::Context;
use crate::status::by_group;
use futures::future::join_all;
use rmq_admin::AdminClient;
use rmq_operator_api::{ConditionReason, Operation, OperationType, RocketMQCluster};
use rmq_protocol::body::{ArchiveStatus, SealState};

/// One look.
pub(super) async fn work(
    operation: &Operation,
    context: &Context,
    cluster: &RocketMQCluster,
) -> Standing {
    let (name, seals) = (
        &operation.spec.cluster,
        operation.spec.kind == OperationType::Seal,
    );
    if seals && cluster.spec.archive.is_none() {
        let text = format!("{name} has no archive: set spec.archive first");
        return Standing::Failed(ConditionReason::InvalidSpec, text);
    }
    if restore_record(cluster).is_some_and(|record| !record.is_completed()) {
        let text = format!("{name} is a standby or is being restored: name its source instead");
        return Standing::Failed(ConditionReason::InvalidSpec, text);
    }
    let admin = ClusterHandle { context, cluster }.identified_admin().await;
    let mut all = masters(context, cluster);
    all.extend(masters_that_go(context, cluster));
    let status = operation.status.as_ref();
    let applied = status.map(|it| it.applied.clone()).unwrap_or_default();
    let mut calls = Vec::new();
    for master in &all {
        calls.push(ask(&admin, master, seals, applied.contains(&master.broker)));
    }
    let answers = join_all(calls).await;
    let names = all.into_iter().map(|master| master.broker);
    judge(seals, applied, &names.zip(answers).collect::<Vec<_>>())
}

async fn ask(
    admin: &AdminClient,
    master: &Master,
    seals: bool,
    was_asked: bool,
) -> Result<ArchiveStatus, String> {
    let address = master.address.as_ref().map_err(String::clone)?;
    let answer = if was_asked {
        let status = admin.archive_status(address).await;
        status.map(Option::unwrap_or_default)
    } else if seals {
        admin.seal_archive(address).await
    } else {
        admin.unseal_archive(address).await
    };
    answer.map_err(|error| error.to_string())
}

fn judge(
    seals: bool,
    mut applied: Vec<String>,
    answers: &[(String, Result<ArchiveStatus, String>)],
) -> Standing {
    let mut waiting = Vec::new();
    for (name, answer) in answers {
        let status = match answer {
            Ok(status) => status,
            Err(why) => {
                waiting.push((name.as_str(), why.clone()));
                continue;
            }
        };
        let is_open = status.seal == SealState::Open;
        if !applied.contains(name) {
            applied.extend((is_open != seals).then(|| name.clone()));
        } else if is_open == seals && status.is_uploading {
            let text =
                format!("another request or a failover has changed the seal of {name} again");
            return Standing::Failed(ConditionReason::NameConflict, text);
        }
        let why = match (&status.problem, status.seal) {
            (_, SealState::Sealed) if seals => continue,
            (_, SealState::Open) if !seals => continue,
            (Some(problem), _) => &problem.message,
            (None, _) if seals => "the end of the log is being uploaded",
            (None, _) => "the seal is being taken back",
        };
        waiting.push((name.as_str(), why.to_owned()));
    }
    let (done, all) = (waiting.is_empty(), answers.len());
    let text = match (done, seals) {
        (true, true) => {
            format!("all {all} groups are sealed, and accept no writes until an Unseal")
        }
        (true, false) => format!("all {all} groups accept writes again"),
        (false, true) => format!(
            "waiting for {}; groups that were asked accept no writes until an Unseal",
            by_group(waiting)
        ),
        (false, false) => format!("waiting for {}", by_group(waiting)),
    };
    Standing::Partly {
        applied,
        done,
        text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(seals: bool, applied: &[&str], states: [Option<SealState>; 2]) -> Standing {
        let answer = |seal| ArchiveStatus {
            seal,
            is_uploading: true,
            ..ArchiveStatus::default()
        };
        let answers = states.map(|seal| {
            seal.map(answer)
                .ok_or_else(|| "it has no master".to_owned())
        });
        let answers: Vec<_> = ["a", "b"]
            .map(str::to_owned)
            .into_iter()
            .zip(answers)
            .collect();
        judge(
            seals,
            applied.iter().map(ToString::to_string).collect(),
            &answers,
        )
    }

    #[test]
    fn a_seal_is_done_when_every_group_has_archived_its_end() {
        let Standing::Partly {
            applied,
            done,
            text,
        } = judged(true, &[], [Some(SealState::Sealing), None])
        else {
            panic!("it has ended");
        };
        assert_eq!((applied, done), (vec!["a".to_owned()], false));
        assert!(text.contains("b: it has no master") && text.contains("until an Unseal"));
        let end = judged(true, &["a"], [Some(SealState::Sealed); 2]);
        assert!(matches!(end, Standing::Partly { done: true, .. }));
        let end = judged(false, &[], [Some(SealState::Open); 2]);
        assert!(matches!(end, Standing::Partly { done: true, .. }));
    }

    #[test]
    fn a_seal_that_somebody_takes_back_fails_instead_of_sealing_again() {
        let end = judged(true, &["a"], [Some(SealState::Open), None]);
        assert!(matches!(end, Standing::Failed(..)), "{end:?}");
    }
}
